//! What to change when the coverage of a run is too low.

use history::{Caveat, Operations, RunEvent, RunInfo};

use super::faults::{is_command, last_halt};
use super::{
    Calls, FinalReads, Measured, Need, Requirements, Times, function_counts, possible_rate,
    share_of_successes, windows,
};
use checker::Counts;

const SEE_LOGS: &str = "See the logs of the nodes (nodes/*/*.log).";
/// If the load started at least this share of the requested operations, the system did not slow it down.
const STARTED_SHARE: f64 = 0.9;
/// Fewer faults help if the share of successful operations during faults is less than this part of the share
/// without faults.
const HARMED_PART: f64 = 0.7;
/// With a lower share of successes a function is failing, if it had so many calls.
const FAILING_SHARE: f64 = 0.5;
const LEAST_CALLS: u64 = 10;

/// Advice for a run with too little coverage, in a few sentences; `None` when nothing is missing. It follows from the
/// missing requirement, and from the operations that succeeded with and without faults.
pub(crate) fn advice(
    info: &RunInfo,
    operations: &Operations,
    events: &[RunEvent],
    required: &Requirements,
    measured: &[Measured],
    caveats: &[Caveat],
) -> Option<String> {
    let need = &measured.iter().find(|one| !one.is_met())?.need;
    let advice = match need {
        Need::FinalReads => {
            let cause = FinalReads::of(info, operations, events, caveats).first_failure();
            &cause.map_or_else(|| SEE_LOGS.to_owned(), |cause| format!("{cause} {SEE_LOGS}"))
        }
        Need::Replicas => SEE_LOGS,
        Need::Effect(kind) if is_command(kind) => {
            "No process or connection of the node changed. Correct the command. If its output proves the effect, name \
             that text in `effect` of [fault.NAME], or let the file of `command` print a line that begins with `effect:`."
        }
        Need::Effect(kind) if last_halt(kind, events).is_some() => {
            "No round of the scenario reached its end. If that step may fail, use its form with `try`, such as `try inject \
             operation:NAME at L`. A longer --time-limit helps only if the step can succeed."
        }
        Need::Verified(_) | Need::Effect(_) => "Use a longer --time-limit.",
        Need::Operations(_) | Need::OperationsUnderFaults(_) | Need::Overlaps => {
            let functions = function_counts(operations, events, &windows(operations, events), required);
            &for_failing(info, &functions).unwrap_or_else(|| for_clients(info, operations, events, need))
        }
    };
    Some(advice.to_owned())
}

/// Names the function that fails most often, if it also does so between the faults. No rate or duration helps then,
/// and the other functions would hide it in a share of all operations.
fn for_failing(info: &RunInfo, functions: &[Calls]) -> Option<String> {
    let is_failing = |calls: &&Calls| {
        let has_enough = calls.load.all() >= calls.least.clamp(1, LEAST_CALLS);
        let between_faults = share_of_successes(calls.undisturbed);
        has_enough && (calls.load.ok == 0 || between_faults.is_some_and(|share| share < FAILING_SHARE))
    };
    let by_share =
        |one: &&Calls, other: &&Calls| one.share_of_successes().total_cmp(&other.share_of_successes());
    let Calls { name, load, last_success, .. } = functions.iter().filter(is_failing).min_by(by_share)?;

    let facts = match last_success {
        None => format!("No `{name}` succeeded."),
        Some(last) => format!(
            "`{name}` also failed without faults: {} of {} succeeded, the last at {:.1} s.",
            load.ok,
            load.all(),
            last.as_secs_f64()
        ),
    };
    let with_faults = " `--faults none` shows whether the faults are the cause; a system that recovers slowly needs a \
                       longer `election_timeout`.";
    let with_faults = if info.nemesis.is_empty() { "" } else { with_faults };
    Some(format!("{facts} See the most frequent errors of the clients.{with_faults}"))
}

/// The one change that helps clients most to do more.
fn for_clients(info: &RunInfo, operations: &Operations, events: &[RunEvent], need: &Need) -> String {
    // Operations that began while a fault was active, and all others.
    let mut during = Counts::default();
    let mut without = Counts::default();
    let faults = Times::of(&windows(operations, events));
    for at in (0..operations.len()).filter(|at| !operations.is_final(*at)) {
        let call = operations.call(at);
        let counts = if faults.meet(call, call) { &mut during } else { &mut without };
        counts.add(operations.outcome(at));
    }
    let share = share_of_successes;
    let harmed = share(during).filter(|during| *during < HARMED_PART * share(without).unwrap_or(1.0));
    let shares = harmed.map_or_else(String::new, |during| {
        let percent = |share: f64| (100.0 * share).round();
        let others = |share| format!(", and {} % of the others", percent(share));
        let others = share(without).map_or_else(String::new, others);
        format!("{} % of the operations during faults succeeded{others}. ", percent(during))
    });
    let load_ms = info.load_ms.unwrap_or(info.time_limit_ms) as f64;
    let has_kept_up = (during.all() + without.all()) as f64 >= STARTED_SHARE * info.rate * load_ms / 1000.0;
    let possible = possible_rate(info.concurrency, operations, events).unwrap_or(0.0);

    let change = match need {
        Need::Overlaps => return "Use more clients (--concurrency).".to_owned(),
        _ if harmed.is_some() => "fewer faults (--nemesis-interval)",
        _ if !has_kept_up && (1.0..info.rate).contains(&possible) => {
            &format!("a lower --rate (the clients could have kept up with {})", possible as u64)
        }
        _ => "a longer --time-limit",
    };
    format!("{shares}Use {change}.")
}
