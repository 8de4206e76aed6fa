//! What a run and a crash test have in common: plan → run directory → run or crash test → verdict → report.
//!
//! After an error everything that was recorded is kept, checked as far as possible, and reported.

mod killed_logs;
mod log_sources;
mod needs;
pub(crate) mod private_values;
mod record;
pub(crate) mod survey;

use std::io;
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, ensure};
use checker::{Budget, RunOutcome, Verdict};
use history::{History, MissingFault, RunInfo, RunPaths, RunPhase};
use internal::shell::quoted_path;
use internal::text::count;
use rustix::process::{Resource, getrlimit};
use targets::Situation;
use tokio::sync::watch;

use self::survey::Survey;
use crate::cluster::lock;
use crate::judge::{self, check_progress};
use crate::load::runtime;
use crate::plan::binary::Binaries;
use crate::plan::{self, Plan, addresses};
use crate::progress::Progress;
use crate::run::execute;
use crate::store::{self, OpenRun, redact};
use crate::{crash_test, exit, interrupts, print};

pub use self::killed_logs::unrecorded as search_killed_run;
pub(crate) use self::log_sources::secrets as stored_secrets;
pub use self::log_sources::{
    described as described_target, node_env, nodes as stored_nodes, render as render_report,
    render_first as render_first_report, sources as log_sources,
};
pub use self::record::environment;

pub struct Outcome {
    pub verdict: Verdict,
    pub code: u8,
    pub paths: RunPaths,
    /// The time of the first anomaly, in seconds since the start of the load.
    pub first_anomaly_seconds: Option<f64>,
    pub interrupted: bool,
}

/// A run whose nodes have stopped, and that has no verdict yet.
struct Executed {
    open: OpenRun,
    info: RunInfo,
    unrecorded: judge::Unrecorded,
}

/// Runs a plan, judges it, writes the report, and prints the summary unless the progress is silent.
pub fn perform(plan: Plan, store: &Path, progress: Progress) -> anyhow::Result<Outcome> {
    let plan = Plan { target: plan.target.for_new_run(), ..plan };

    let shown = progress.clone();
    let rest = match plan.sweep {
        Some(_) => "reporting the states that were tried; interrupt again to stop at once",
        None => "healing, then checking and reporting what was recorded; interrupt again to stop at once",
    };
    let interrupted = interrupts::listen(move || shown.line("Interrupted", rest))?;

    let binaries = prepare(&plan, &progress)?;
    machine::starvation::watch();
    let executed = run(&plan, &binaries, store, &progress, &interrupted)?;
    machine::shortage::forget();
    let outcome = conclude(&plan, &binaries, executed, &progress, &interrupted);

    progress.clear();
    outcome
}

/// Checks that this machine has what the plan needs.
fn prepare(plan: &Plan, progress: &Progress) -> anyhow::Result<Binaries> {
    for warning in plan.warnings() {
        progress.line("Warning", &warning);
    }
    for (word, note) in plan.required_fault_notes() {
        progress.line(word, &note);
    }
    for note in plan.target.configuration().notes() {
        progress.line("note:", note);
    }

    let binaries = Binaries::find(plan)?;
    plan::missing::check(plan)?;
    check_descriptors(plan)?;
    for warning in binaries.upgrade_notes() {
        progress.line("Warning", &warning);
    }

    for group in MissingFault::grouped(&plan.left_out) {
        progress.line("Left out", &group);
    }
    for role in plan.roles().all().iter().filter(|role| role.is_spared && !plan.nemesis.is_empty()) {
        let name = &role.name;
        let why = if role.has_spared_links { "is spared" } else { "only holds commands" };
        progress.line(
            "note:",
            &format!("`{name}` {why}, so it gets only the faults that name it, such as 'kill {name}'"),
        );
    }
    if plan.target.configuration().skips_verification() {
        progress.line("Warning", plan::access::UNVERIFIED);
    }
    Ok(binaries)
}

/// The included server inherits the limit, and takes only as many connections as fit beside its files. Below this limit it would
/// refuse clients before the harness notices a shortage.
fn check_descriptors(plan: &Plan) -> anyhow::Result<()> {
    const LEAST: u64 = 192;

    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    ensure!(
        limit >= LEAST || !plan.target.provider().executable().is_shakedown(),
        "`{}` needs at least {LEAST} file descriptors, and the limit of open files is {limit}; raise `ulimit -n`",
        plan.target.name()
    );
    Ok(())
}

/// Records the run in a new directory of the store.
fn run(
    plan: &Plan,
    binaries: &Binaries,
    store: &Path,
    progress: &Progress,
    interrupted: &watch::Receiver<bool>,
) -> anyhow::Result<Executed> {
    // The lock outlives the runtime, so that no task uses the cluster when the next run gets it.
    let _cluster_lock = lock::acquire(&*plan.target, progress, interrupted)?;
    let runtime = runtime(plan.target.properties().clients.is_concurrent, plan.rate)?;
    let (open, record) = runtime.block_on(record::begin(plan, binaries, store))?;
    if plan.labels.campaign.is_some() {
        Survey::begin(&open.paths, plan, binaries.upgrade.as_deref())?;
    }

    let nodes = count(plan.nodes.len(), "node");
    let ends = if plan.sweep.is_some() { String::new() } else { format!("; {}", plan.ends()) };
    progress.line("Starting", &format!("{} ({nodes}, seed {}){ends}", open.run_id, plan.seed));
    if let Some(load) = addresses::load(plan) {
        progress.line("Loading", &load);
    }

    if plan.sweep.is_some() {
        let began = std::time::Instant::now();
        let swept = crash_test::sweep(plan, binaries, &open.paths, &record, progress, interrupted);
        if let (Err(error), Some(mut larger)) = (&swept, plan.with_usual_nodes())
            && error.is::<crash_test::NotStarted>()
        {
            let why = redact::text(&print::with_causes(error), &plan.secrets());
            progress.line(
                "note:",
                &format!("with {nodes} {why}\nTrying the usual number, as `--nodes` does at once."),
            );
            std::fs::remove_dir_all(&open.paths.dir)?;
            if let Some(left_ms) =
                larger.labels.campaign.as_mut().and_then(|campaign| campaign.time_left_ms.as_mut())
            {
                *left_ms = left_ms.saturating_sub(began.elapsed().as_millis() as u64);
            }
            return run(&larger, &Binaries::find(&larger)?, store, progress, interrupted);
        }
        return swept.map(|()| Executed {
            open,
            info: record.info,
            unrecorded: judge::Unrecorded::default(),
        });
    }

    let unrecorded =
        runtime.block_on(execute::execute(plan, binaries, &open.paths, &record, progress, interrupted));
    Ok(Executed { open, info: record.info, unrecorded })
}

/// Judges the run from its files, stores verdict and report, and prints the summary.
fn conclude(
    plan: &Plan,
    binaries: &Binaries,
    Executed { open, info, unrecorded }: Executed,
    progress: &Progress,
    interrupted: &watch::Receiver<bool>,
) -> anyhow::Result<Outcome> {
    let mut paths = open.paths.clone();
    let dir = quoted_path(&paths.dir);
    let kept =
        || format!("the recorded files are kept in {dir}; `shakedown report {dir}` completes the report");

    progress.now("Judging", "");
    let mut secrets = plan.secrets();
    secrets.extend(binaries.upgrade.iter().flat_map(|builds| builds.secrets()));

    let unrecorded = judge::Unrecorded { ignores_traces: plan.options.ignore_traces, ..unrecorded };
    let unrecorded = unrecorded.with_secrets(&secrets);
    let checked = check_progress::with_progress(progress, Budget::default(), |budget| {
        judge::run_as(&paths, None, budget, &unrecorded)
    });

    // Secrets are removed from the files after the check, which may need them, and also if it has failed.
    let redacted = redact::directory(&paths.dir, &secrets).and(store::private_keys::unlink(&paths.dir));
    let mut remarks = Vec::new();
    if let Err(error) = store::compress(&paths, &info.nodes) {
        remarks.push(format!("some recorded files stay uncompressed: {error}"));
    }

    let (checked, recorded) = checked.with_context(kept)?;
    let mut checked = checked.without(&secrets);
    remarks.append(&mut checked.remarks);

    let first_anomaly_seconds = first_anomaly(&recorded.0, &paths, &only_sought(plan, &checked.verdict));
    let last_operation = last_operation(&recorded.0).filter(|_| plan.sweep.is_none());

    // The history in memory still has the secrets, so the report has to read the file again.
    let recorded = secrets.is_empty().then_some(recorded);
    match report(open, &info, &checked, recorded, redacted, &mut remarks).with_context(kept) {
        Ok(renamed) => paths = renamed,
        // A verdict that cannot be stored is still printed.
        Err(error) => remarks.push(print::with_causes(&error)),
    }
    remarks.extend(Survey::complete(&paths, &secrets).err().map(|error| print::with_causes(&error)));

    progress.clear();
    for remark in remarks {
        progress.line("note:", &redact::text(&remark, &secrets));
    }
    if let Some(elapsed) = last_operation.and_then(|ended| ended.elapsed().ok()) {
        progress.line("Judged", &format!("{:.1} s after the last operation", elapsed.as_secs_f64()));
    }

    let verdict = checked.verdict;
    let (code, expectation) = exit::expected(&plan.expect, &verdict);
    if !progress.is_silent {
        print_summary(plan, &paths, &verdict, expectation, progress.is_verbose);
    }
    Ok(Outcome { verdict, code, paths, first_anomaly_seconds, interrupted: *interrupted.borrow() })
}

/// Stores the verdict, writes the report, and renames the directory to its final name, unless it still has secrets.
fn report(
    open: OpenRun,
    info: &RunInfo,
    checked: &judge::RunVerdict,
    recorded: Option<judge::Recorded>,
    redacted: io::Result<()>,
    remarks: &mut Vec<String>,
) -> anyhow::Result<RunPaths> {
    if let Err(error) = store::prune_data(&open.paths, &info.nodes, checked.verdict.outcome) {
        remarks.push(format!("the data directories are kept: {error}"));
    }

    judge::write_verdict(&open.paths, checked)?;
    match log_sources::render_first(&open.paths, recorded) {
        Ok(problems) => remarks.extend(problems),
        Err(error) => remarks.push(format!("cannot write the report: {error}")),
    }

    if let Err(error) = redacted {
        remarks.push(format!("the run keeps the name {}, because {error}", open.paths.dir.display()));
        return Ok(open.paths);
    }
    let (paths, not_latest) = open.finish()?;
    remarks.extend(not_latest);
    Ok(paths)
}

fn print_summary(
    plan: &Plan,
    paths: &RunPaths,
    verdict: &Verdict,
    expectation: Option<String>,
    is_verbose: bool,
) {
    let mut layout = print::layout(is_verbose);
    layout.rows.extend(expectation.map(|words| ("expect", words)));
    layout.rows.extend(next_step(plan, verdict).map(|step| ("next", step)));
    layout.rows.extend(
        paths.dir.parent().and_then(|store| other_outcomes(store, verdict)).map(|words| ("flaky", words)),
    );

    print!("{}", reports::summary(verdict, Some(paths), &layout));
}

/// What the target has not been tested with yet, if its runs have no faults unless they are named.
fn next_step(plan: &Plan, verdict: &Verdict) -> Option<String> {
    if verdict.outcome != RunOutcome::Valid || !plan.nemesis.is_empty() {
        return None;
    }
    plan.target.hint(Situation::ValidWithoutFaults { nodes: plan.nodes.len() })
}

/// Says which runs with the same plan had another outcome.
fn other_outcomes(store: &Path, verdict: &Verdict) -> Option<String> {
    let others = store::other_verdicts(store, &verdict.plan_id, &verdict.run_id);
    let shown = |other: &Verdict| format!("{} was {:?}", other.run_id, other.outcome).to_lowercase();
    let different =
        Vec::from_iter(others.iter().filter(|other| other.outcome != verdict.outcome).map(shown)).join(", ");
    (!different.is_empty()).then(|| format!("other runs with the same plan had another outcome: {different}"))
}

/// The verdict without anomalies of other kinds than the one that the plan seeks.
fn only_sought(plan: &Plan, verdict: &Verdict) -> Verdict {
    let mut sought = verdict.clone();
    if let Some(kind) = &plan.sought_kind {
        sought.anomalies.retain(|anomaly| anomaly.kind == *kind);
    }
    sought
}

/// The end of the operations that prove the first anomaly, in seconds since the start of the load.
pub fn first_anomaly(history: &History, paths: &RunPaths, verdict: &Verdict) -> Option<f64> {
    let (events, _) = history::read_run_events(&paths.nemesis()).ok()?;
    let load = RunPhase::Load.began(&events)?;
    let operations = &history.operations;
    let end = |index: &u64| {
        let at = operations.position_of(*index)?;
        Some(operations.ret(at).unwrap_or(operations.call(at)))
    };
    let ends = verdict.anomalies.iter().filter_map(|anomaly| anomaly.operations.iter().filter_map(end).max());
    ends.min().map(|end| (end - load).as_secs_f64())
}

/// The end of the last operation of a run.
fn last_operation(history: &History) -> Option<SystemTime> {
    let operations = &history.operations;
    let ends = (0..operations.len()).map(|at| operations.ret(at).unwrap_or(operations.call(at)));
    let origin = Duration::from_millis(history.header.as_ref()?.wall_origin_ms);
    UNIX_EPOCH.checked_add(origin + ends.max()?.into())
}
