//! `shakedown rerun`: repeat a run with the same operations and faults.
//!
//! The interleaving may differ: a rerun reports how many of its attempts had the same outcome. `--shrink` searches for the
//! smallest run that still shows the violation.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::ensure;
use checker::{Expect, RunOutcome, Verdict};
use history::{RunInfo, RunPaths, ScheduledFault, read_run_events};

use crate::exit::{self, most_severe, usage};
use crate::plan::arguments::duration;
use crate::plan::{Plan, addresses, of_the_load, quoted_path};
use crate::print;
use crate::run::progress::Progress;
use crate::run::{self, Outcome};
use crate::shrink::{self, Probe, Seen};
use crate::store::{Record, read_json};

/// The attempts per smaller run.
const SHRINK_TIMES: u32 = 3;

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
    #[arg(long, default_value_t = 1, requires = "shrink", value_name = "K")]
    at_least: u32,
    /// With --shrink: the time limit of the search
    #[arg(long, default_value = "10m", requires = "shrink", value_parser = duration)]
    budget: Duration,
    /// Another build of the target, to compare [default: that of the run]
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
    /// Another build for the fault `upgrade` [default: that of the run]
    #[arg(long, value_name = "PATH")]
    upgrade_to: Option<PathBuf>,
    /// Load a cluster that runs already on other machines, as for `run`
    #[arg(long)]
    yes: bool,
    /// The directory for run directories [default: that of the run]
    #[arg(long, value_name = "STORE")]
    out: Option<PathBuf>,
}

pub(super) fn main(args: &Args) -> anyhow::Result<u8> {
    let dir = args.run_dir.canonicalize().map_err(|e| usage(format!("{}: {e}", args.run_dir.display())))?;
    let paths = RunPaths::new(&dir);
    let Record { info, .. } = read_json(&paths.run()).map_err(usage)?;
    let before: Verdict = read_json(&paths.verdict()).map_err(usage)?;
    let mut plan = Plan::of_run(&paths.run()).map_err(usage)?;
    addresses::check(&plan, args.yes)?;
    plan.binary = args.binary.clone().or(plan.binary);
    let has_upgrade = plan.upgrade_to.is_some();
    ensure!(has_upgrade || args.upgrade_to.is_none(), usage("--upgrade-to: the run has no fault `upgrade`"));
    plan.upgrade_to = args.upgrade_to.clone().or(plan.upgrade_to);
    if args.resolved {
        plan = Plan { schedule: resolved(&paths, &info)?, ..plan.without_extension() };
    }
    let out = args.out.clone().or_else(|| dir.parent().map(PathBuf::from)).unwrap_or_else(|| "store".into());
    if args.shrink {
        // A smaller run covers less on purpose, so it is not extended.
        return shrink(args, plan.without_extension(), &before, &out);
    }
    let times = args.times.unwrap_or(1);
    let (mut codes, mut reproduced, mut failed) = (Vec::new(), 0, None);
    for _ in 0..times {
        let outcome = match run::perform(plan.clone(), &out, Progress::new()) {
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
    let (events, _) = read_run_events(&paths.nemesis()).map_err(usage)?;
    let planned = of_the_load(info);
    let load = checker::events::phase(&events, "load");
    let faults = load.map_or_else(Vec::new, |load| nemesis::schedule::resolved(&planned, &events, load));
    if faults.is_empty() && !planned.is_empty() {
        let file = paths.nemesis();
        return Err(usage(format!("{}: no fault was injected; leave --resolved out", file.display())));
    }
    Ok(faults)
}

/// Searches for the smallest run that shows the violation.
fn shrink(args: &Args, plan: Plan, before: &Verdict, out: &Path) -> anyhow::Result<u8> {
    if before.outcome != RunOutcome::Violation {
        return Err(usage(format!("{}: --shrink needs a run with a violation", args.run_dir.display())));
    }
    let (times, at_least) = (args.times.unwrap_or(SHRINK_TIMES), args.at_least);
    let why = format!("must be between 1 and {times}, the number of attempts");
    ensure!((1..=times).contains(&at_least), usage(format!("--at-least {at_least}: {why}")));
    let (store, deadline) = (out.join(format!("{}.shrunk", before.run_id)), Instant::now() + args.budget);
    let mut probes = Probes { store, before, times, at_least, deadline, number: 0, smallest: None };
    match probes.perform(&plan)? {
        Probe::Violates(seen) => {
            _ = shrink::shrink(plan.clone(), seen, |plan| probes.perform(plan).unwrap_or_else(give_up))
        }
        Probe::Holds => {
            let what = format!("the violation did not appear again in {at_least} of {times} tries");
            println!("{:>12} {what}; try more --times", "shrink:");
            return Ok(exit::UNKNOWN);
        }
        Probe::Over => {}
    }
    let nothing_smaller = format!("{:>12} no smaller run with the violation was found", "shrink:");
    let Some((smallest, outcome)) = probes.smallest else {
        println!("{nothing_smaller}");
        return Ok(exit::UNKNOWN);
    };
    println!();
    let width = print::width(std::io::stdout());
    print!("{}", reports::summary_within(&outcome.verdict, Some(&outcome.paths), width));
    if smallest == plan {
        println!("{nothing_smaller}");
        return Ok(outcome.code);
    }
    println!("{:>12} {}", "smallest:", shrink::size(&smallest));
    for fault in &smallest.schedule {
        let (at, duration) = (fault.at.as_secs_f64(), fault.duration.as_secs_f64());
        let what = reports::fault_words(&fault.kind, &fault.selector);
        println!("{:>12} at {at:.3} s for {duration:.3} s: {} {what}", "", fault.kind);
    }
    println!("{:>12} shakedown rerun {} --times {times}", "repeat:", quoted_path(&outcome.paths.dir));
    Ok(outcome.code)
}

/// Ends the search after an error. The smallest run so far is still reported.
fn give_up(error: anyhow::Error) -> Probe {
    println!("{:>12} {}", "shrink:", print::with_causes(&error));
    Probe::Over
}

/// Runs plans several times each, and keeps the last one with the violation: each is smaller than the one before.
struct Probes<'a> {
    store: PathBuf,
    before: &'a Verdict,
    times: u32,
    at_least: u32,
    deadline: Instant,
    number: u32,
    smallest: Option<(Plan, Outcome)>,
}

impl Probes<'_> {
    fn perform(&mut self, plan: &Plan) -> anyhow::Result<Probe> {
        let mut tried = 0;
        let mut violating: Vec<Outcome> = Vec::new();
        let mut last = PathBuf::new();
        let enough = self.at_least as usize;
        // Stops as soon as the result is certain.
        while violating.len() < enough && violating.len() + (self.times - tried) as usize >= enough {
            if Instant::now() > self.deadline {
                println!("{:>12} stopped at the time limit; see --budget", "shrink:");
                return Ok(Probe::Over);
            }
            let outcome = run::perform(plan.clone(), &self.store, Progress::silent())?;
            tried += 1;
            if outcome.interrupted {
                println!("{:>12} interrupted", "shrink:");
                return Ok(Probe::Over);
            }
            last.clone_from(&outcome.paths.dir);
            if same(self.before, &outcome.verdict) {
                violating.push(outcome);
            }
        }
        let (appeared, kept) = (violating.len(), violating.len() >= enough);
        let result = format!("{appeared} of {tried} violated, {}", if kept { "kept" } else { "not kept" });
        let (word, size) = (format!("try {}", self.number), shrink::size(plan));
        println!("{word:>12} {size}: {result}; shakedown rerun {}", quoted_path(&last));
        self.number += 1;
        let Some(outcome) = violating.pop().filter(|_| kept) else { return Ok(Probe::Holds) };
        let after = outcome.first_anomaly_seconds.map(Duration::from_secs_f64);
        let kind = self.before.anomalies.first().map(|anomaly| &anomaly.kind);
        let seen = outcome.verdict.anomalies.iter().find(|anomaly| Some(&anomaly.kind) == kind);
        let key = seen.and_then(|anomaly| anomaly.key.clone());
        self.smallest = Some((plan.clone(), outcome));
        Ok(Probe::Violates(Seen { after, key }))
    }
}

/// Whether the outcome is the same. For a violation: whether its first kind of anomaly occurs again, on any key.
fn same(before: &Verdict, again: &Verdict) -> bool {
    match before.anomalies.first() {
        Some(first) => Expect::Violation(Some(first.kind.clone())).is_met_by(again),
        None => again.outcome == before.outcome,
    }
}
