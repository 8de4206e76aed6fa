//! `shakedown rerun`: repeat a run with the same operations and faults.
//!
//! The interleaving may differ: a rerun reports how many of its attempts had the same outcome. `--shrink` searches for the
//! smallest run that still shows the violation.

mod search;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::ensure;
use checker::{Expect, Verdict};
use harness::exit::{most_severe, usage};
use harness::plan::{self, Named, Net, NodeCounts, Plan, of_the_load};
use harness::store::Record;
use harness::{Progress, duration, perform, print};
use history::{RunEntry, RunInfo, RunPaths, RunPhase, ScheduledFault, read_run_entries};
use judge::run::stored::read_verdict;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The run directory, such as `store/latest`
    run_dir: PathBuf,
    /// The number of attempts; with --shrink, the attempts per smaller run [default: 1; 3 with --shrink]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=1000))]
    times: Option<u32>,
    /// Inject the faults into the same nodes and links as in the run, even if another node leads this time
    #[arg(long)]
    resolved: bool,
    /// Search for a smaller run with the same violation: shorter, with fewer faults, keys and clients
    #[arg(long)]
    shrink: bool,
    /// With --shrink: the number of attempts that must show the violation
    #[arg(long, default_value_t = 1, requires = "shrink", value_name = "K", value_parser = crate::limits::runs::<u32>())]
    at_least: u32,
    /// With --shrink: the time limit of the search
    #[arg(long, default_value = "10m", requires = "shrink", value_parser = duration)]
    budget: Duration,
    /// Another build of the target, to compare [default: that of the run]
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
    /// Another image of the target, to compare [default: that of the run, if the cache still has it]
    #[arg(long, value_name = "IMAGE", conflicts_with = "binary")]
    image: Option<String>,
    /// Another build for the fault `upgrade` [default: that of the run]
    #[arg(long, value_name = "PATH")]
    upgrade_to: Option<PathBuf>,
    /// What connects the nodes, if this machine lacks the network of the run: `links` or `switch` [default: that of the run]
    #[arg(long)]
    net: Option<Named<Net>>,
    /// Accept addresses that may lead to other machines, as for `run`
    #[arg(long)]
    yes: bool,
    /// The directory for run directories [default: that of the run]
    #[arg(long, value_name = "STORE")]
    out: Option<PathBuf>,
    /// Print more before the verdict: further proofs, and the tables of checks and faults
    #[arg(short, long)]
    verbose: bool,
}

pub(super) fn main(args: &Args) -> anyhow::Result<u8> {
    let dir = args.run_dir.canonicalize().map_err(|e| usage(format!("{}: {e}", args.run_dir.display())))?;
    let paths = RunPaths::new(&dir);
    let record = Record::read(&paths).map_err(usage)?;
    harness::store::withheld::require_inputs(&paths, &record, args.binary.is_some())?;

    let files = record.files();
    files.iter().for_each(|files| files.restore_modes(&dir));
    let absent = files.map(|files| files.absent(&dir)).unwrap_or_default();

    repeat(args, &paths, record).map_err(|error| match absent.first().filter(|_| args.binary.is_none()) {
        Some(path) => usage(format!(
            "{}. An artifact has no folders and no large files of the system: pass your build of the server with --binary PATH, \
             or put it at {}",
            print::with_causes(&error),
            path.display()
        )),
        None => error,
    })
}

fn repeat(args: &Args, paths: &RunPaths, mut record: Record) -> anyhow::Result<u8> {
    if let Some(image) = &args.image {
        // Tonight's image may have the name of the recorded one.
        for (_, name) in targets::ImageChoice::parts(image) {
            record.images.remove(name);
        }
        record.options.image = Some(image.clone());
    }
    let mut before: Verdict = read_verdict(paths).map_err(usage)?;
    let mut plan = Plan::of_run(&record, paths).map_err(usage)?;
    let info = record.info;

    // Verdicts list an expected kind last, but it is the one that the run was made for.
    if let Expect::Violation(Some(expected)) = &*plan.expect {
        before.anomalies.sort_by_key(|anomaly| anomaly.kind != *expected);
    }

    for (name, id) in plan::image_ids(&*plan.target) {
        if record.images.get(&name).is_some_and(|recorded| *recorded != id) {
            eprintln!(
                "{:>12} the cache no longer has the image that {name} was in this run; using the present one",
                "note:"
            );
        }
    }

    plan.options.net = args.net.clone().or(plan.options.net);
    plan::check_addresses(&plan, args.yes)?;
    let why = "a crash test has no sequence of faults, and its findings have the weakest crash already";
    ensure!(
        plan.sweep.is_none() || !(args.shrink || args.resolved),
        usage(format!("--shrink, --resolved: {why}"))
    );

    if let Some(binary) = &args.binary {
        // A description may name its server apart from the command.
        plan.target =
            plan.target.with_choice(plan.options.setting.as_deref(), Some(binary)).map_err(usage)?;
        plan.nodes =
            NodeCounts::of(&record.origin.roles, plan.nodes.len()).nodes(&*plan.target).map_err(usage)?;
        plan.binary = Some(binary.clone());
    }
    let has_upgrade = plan.upgrade_to.is_some();
    ensure!(has_upgrade || args.upgrade_to.is_none(), usage("--upgrade-to: the run has no fault `upgrade`"));
    plan.upgrade_to = args.upgrade_to.clone().or(plan.upgrade_to);
    if args.resolved {
        plan = Plan { schedule: resolved(paths, &info)?, ..plan.without_extension() };
    }
    let out =
        args.out.clone().or_else(|| paths.dir.parent().map(PathBuf::from)).unwrap_or_else(|| "store".into());
    if args.shrink {
        // A smaller run covers less on purpose, so it is not extended.
        return search::main(args, plan.without_extension(), &before, &out);
    }
    let times = args.times.unwrap_or(1);
    let (mut codes, mut reproduced, mut failed) = (Vec::new(), 0, None);
    for _ in 0..times {
        let outcome = match perform::perform(plan.clone(), &out, Progress::new().verbose(args.verbose)) {
            Ok(outcome) => outcome,
            Err(error) => {
                failed = Some(error);
                break;
            }
        };
        reproduced += u32::from(same(&before, &outcome.verdict));
        codes.push(outcome.code);
        if outcome.interrupted {
            break;
        }
    }
    let tried = codes.len();
    if tried > 0 {
        let outcome = before.outcome;
        println!("{:>12} {reproduced} of {tried} reproduced {} ({outcome:?})", "rerun:", info.run_id);
    }
    failed.map_or_else(|| Ok(most_severe(&codes)), Err)
}

/// The faults of a run with the nodes and links that were chosen when they started.
fn resolved(paths: &RunPaths, info: &RunInfo) -> anyhow::Result<Vec<ScheduledFault>> {
    let (entries, _) = read_run_entries(&paths.nemesis()).map_err(usage)?;
    let events = RunEntry::events(&entries);
    let planned = of_the_load(info);
    let load = RunPhase::Load.began(&events);
    let faults = load.map_or_else(Vec::new, |load| nemesis::queue::resolved(&planned, &entries, load));
    if faults.is_empty() && !planned.is_empty() {
        let file = paths.nemesis();
        return Err(usage(format!("{}: no fault was injected; leave --resolved out", file.display())));
    }
    Ok(faults)
}

/// Whether the outcome is the same. For a violation: whether its first kind of anomaly occurs again, on any key.
fn same(before: &Verdict, again: &Verdict) -> bool {
    match before.anomalies.first() {
        Some(first) => Expect::Violation(Some(first.kind.clone())).is_met_by(again),
        None => again.outcome == before.outcome,
    }
}
