//! `--fail-fast`: a thread that checks the history during the load, and ends the load at the first violation or crash.
//!
//! It only reads the files, so recording does not depend on it. The verdict is made after the run as usual.

use std::num::NonZeroUsize;
use std::time::{Duration, Instant};

use anyhow::Context;
use checker::{Budget, CheckOutcome, Claim, RunOutcome, Verdict, raft_trace, run_health};
use history::{RunPaths, read_run_events};

use super::stop::{Reason, Stop};
use crate::judge;
use crate::judge::follow::Follow;
use crate::plan::Plan;
use crate::progress::Progress;

const CRASH_PERIOD: Duration = Duration::from_secs(1);

/// Starts checking the run in `paths`. The thread ends soon after the load.
pub(super) fn start(plan: &Plan, paths: &RunPaths, stop: &Stop, progress: &Progress) -> anyhow::Result<()> {
    // The incremental check knows only linearizability, and a system may claim less.
    let model = plan.workload.model().filter(|_| plan.claim() == Claim::Linearizable.name());
    let paths = paths.clone();
    let stop = stop.clone();
    let progress = progress.clone();
    let ignores_traces = plan.options.ignore_traces;

    let judge = move || {
        // The other processors are needed for the run.
        history::threads::choose(NonZeroUsize::MIN);
        let budget = Budget::default();
        let follow = Follow {
            path: &paths.history_plain(),
            model: &|_| Ok(model),
            budget: &budget,
            full_check: &|| {
                let (mut checked, _) = judge::run_as(&paths, None, &budget, &judge::Unrecorded::default())?;
                if ignores_traces && !is_seen_from_outside(&checked.verdict) {
                    checked.verdict.outcome = RunOutcome::Unknown;
                }
                Ok(checked)
            },
        };
        let mut searched = Instant::now();
        let mut search_crashes = |_, _| {
            if searched.elapsed() >= CRASH_PERIOD {
                if has_crash(&paths) {
                    stop.request(Reason::Violated);
                }
                searched = Instant::now();
            }
        };

        let watched = stop.clone();
        match follow.run(move || watched.is_load_over(), &mut search_crashes) {
            Ok(followed) if followed.is_violation() => stop.request(Reason::Violated),
            Ok(_) => {}
            Err(error) => {
                let why = crate::print::with_causes(&error);
                progress.line("note:", &format!("the history is checked only after the run: {why}"));
            }
        }
    };
    let thread = std::thread::Builder::new().name("fail-fast".into()).spawn(judge);
    thread.map(drop).context("cannot start the thread that checks the run")
}

/// Whether a node has crashed. If the events cannot be read, the verdict says so.
fn has_crash(paths: &RunPaths) -> bool {
    read_run_events(&paths.nemesis())
        .is_ok_and(|(events, _)| !run_health::crash(&events).anomalies.is_empty())
}

/// Whether a check without the traces of the nodes has found a violation.
fn is_seen_from_outside(verdict: &Verdict) -> bool {
    let mut found = verdict.checks.iter().filter(|check| check.outcome == CheckOutcome::Violation);
    found.any(|check| check.name != raft_trace::NAME)
}
