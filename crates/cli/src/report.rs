//! `shakedown report`: write the report of a run again, or for the first time if the run was killed; or the report of any history
//! that `check` reads.

use std::path::{Path, PathBuf};

use anyhow::ensure;
use checker::Budget;
use harness::check::{CheckReport, run_of};
use harness::exit::{self, usage};
use harness::own_files::{self, Kind};
use harness::plan::NodeVariable;
use harness::{Progress, judge, perform, store};
use history::RunPaths;
use reports::HistoryInfo;

use super::check;

#[derive(Debug, clap::Args)]
#[group(id = "report")]
#[command(
    override_usage = "shakedown report [RUN_DIR]\n       shakedown report [OPTIONS] <FILE>",
    mut_arg("files", |arg| arg.num_args(1).required(false).default_value(super::recording::LATEST).value_name("RUN_DIR|FILE").help("A run directory, or a history in any format")),
    mut_arg("json", |arg| arg.hide(true)),
    mut_arg("verbose", |arg| arg.hide(true)),
    mut_arg("draw", |arg| arg.hide(true)),
    mut_arg("follow", |arg| arg.hide(true)),
    mut_arg("merge", |arg| arg.hide(true)),
    mut_arg("common_clock", |arg| arg.hide(true)),
    mut_arg("until_idle", |arg| arg.hide(true))
)]
pub(super) struct Args {
    /// How to check a history. A run already has a verdict.
    #[command(flatten)]
    check: check::Args,
    /// For a history: the report file (`….html`) or its directory [default: next to the history]
    #[arg(long, value_name = "PATH")]
    out: Option<PathBuf>,
}

pub(super) fn main(args: &Args) -> anyhow::Result<u8> {
    args.check.choose_threads();
    let path = args.check.only_file()?;
    match run_of(path) {
        Some(run) if args.check.says_nothing() && args.out.is_none() => of_run(&run),
        Some(run) if path.is_dir() => Err(usage(format!(
            "the report of a run checks the consistency level of the run, and is {}; for another one, pass its history, {}",
            run.report().display(),
            run.history().display()
        ))),
        _ => of_history(path, args),
    }
}

fn of_run(paths: &RunPaths) -> anyhow::Result<u8> {
    // Removing secrets replaces files, and what the run writes to them afterwards would be lost.
    let running = format!("{} is still running, and writes its report when it ends", paths.dir.display());
    ensure!(!store::is_locked(&paths.dir), usage(running));
    store::withheld::require_evidence(paths)?;
    let mut history = None;
    let has_verdict = paths.verdict().exists();
    if !has_verdict {
        // A run that was killed still has its secrets.
        let target = perform::described_target(paths).map_err(|error| {
            usage(format!("the report must not contain secrets, but they cannot be determined: {error}"))
        })?;
        let passed = perform::node_env(paths)?;
        let mut secrets = target.as_ref().map(|target| target.configuration().secrets()).unwrap_or_default();
        secrets.extend(passed.iter().flat_map(NodeVariable::secrets));

        let unrecorded = perform::search_killed_run(paths).with_secrets(&secrets);
        let checked = judge::with_progress(&Progress::new(), Budget::default(), |budget| {
            judge::run_as(paths, None, budget, &unrecorded)
        });
        let (checked, recorded) = checked.map_err(exit::unreadable)?;
        check::tell_remarks(&checked.remarks);

        store::redact_directory(&paths.dir, &secrets)?;
        judge::write_verdict(paths, &checked.without(&secrets))?;
        history = secrets.is_empty().then_some(recorded);
        eprintln!("{:>12} the run did not finish; its history and its logs were checked now", "note:");
    }
    let render = if has_verdict { perform::render_report } else { perform::render_first_report };
    for problem in render(paths, history).map_err(usage)? {
        eprintln!("{:>12} {problem}", "note:");
    }
    println!("{:>12} {}", "report:", paths.report().display());
    Ok(exit::VALID)
}

fn of_history(path: &Path, args: &Args) -> anyhow::Result<u8> {
    let page = page_path(path, args.out.as_deref());
    own_files::check(&page, Kind::HistoryPage)?;
    let CheckReport { verdict, reason, remarks, how_checked, .. } = args.check.judge_alone(path)?;
    let how_checked = how_checked
        .ok_or_else(|| usage(format!("{} is part of a run; name its directory", path.display())))?;
    let proof = how_checked.proof();
    let recording = how_checked.recording();
    let info = HistoryInfo { reason, remarks, ..how_checked.info };
    let html = reports::history_page(&verdict, &info, &proof, recording)?;
    own_files::write(&page, &html, Kind::HistoryPage)
        .map_err(|error| usage(format!("{error:#}; choose another file with --out")))?;
    print!("{}", reports::headline(&verdict));
    println!("{:>12} {}", "report:", page.display());
    Ok(exit::VALID)
}

fn page_path(history: &Path, out: Option<&Path>) -> PathBuf {
    let mut name = history.file_name().unwrap_or("history".as_ref()).to_owned();
    name.push(".html");
    match out {
        Some(page) if page.extension().is_some_and(|end| end == "html") && !page.is_dir() => page.to_owned(),
        Some(folder) => folder.join(name),
        None => history.with_file_name(name),
    }
}
