//! The rate that clients could have reached, and advice for a run with too little coverage. The advice follows from
//! the missing requirement, and from the operations that succeeded with and without faults.

use history::{Nanos, Operations, Outcome, RunEvent, RunInfo};

use super::{Measured, Need, Requirements, Times, function_counts, windows};
use crate::Counts;

/// If the load started at least this share of the requested operations, the system did not slow it down.
const STARTED_SHARE: f64 = 0.9;
/// Fewer faults help if the share of successful operations during faults is less than this part of the share
/// without faults.
const HARMED_PART: f64 = 0.7;

/// One or two sentences; `None` when nothing is missing.
pub(crate) fn advice(
    info: &RunInfo,
    operations: &Operations,
    events: &[RunEvent],
    required: &Requirements,
    measured: &[Measured],
) -> Option<String> {
    let at = measured.iter().position(|one| !one.is_met())?;
    let Measured { need, found, least, .. } = &measured[at];
    // The requirements on functions are the first ones, in the same order.
    let calls = || function_counts(operations, &[], required)[at][0].all();
    let advice = match need {
        Need::FinalReads | Need::Replicas => "See the logs of the nodes (nodes/*/*.log).",
        Need::Operations if *found == 0 && calls() >= *least => {
            "See the most frequent errors of the clients."
        }
        Need::Verified(_) | Need::Effect(_) if info.nemesis.len() > 1 => {
            "Use a longer --time-limit or fewer kinds of faults (--nemesis)."
        }
        Need::Verified(_) | Need::Effect(_) => "Use a longer --time-limit.",
        Need::Operations | Need::OperationsUnderFaults | Need::Overlaps => {
            &for_clients(info, operations, events, need)
        }
    };
    Some(advice.to_owned())
}

/// What helps clients to do more.
fn for_clients(info: &RunInfo, operations: &Operations, events: &[RunEvent], need: &Need) -> String {
    // Operations that began while a fault was active, and all others.
    let (mut during, mut without) = (Counts::default(), Counts::default());
    let faults = Times::of(&windows(operations, events));
    for at in (0..operations.len()).filter(|at| !operations.is_final(*at)) {
        let call = operations.call(at);
        let counts = if faults.meet(call, call) { &mut during } else { &mut without };
        counts.add(operations.outcome(at));
    }
    let share = |counts: Counts| (counts.all() > 0).then(|| counts.ok as f64 / counts.all() as f64);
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
    let lower = format!("a lower --rate (the clients could have kept up with {})", possible as u64);
    let changes = [
        (harmed.is_some(), "fewer faults (--nemesis-interval)"),
        (!has_kept_up && (1.0..info.rate).contains(&possible), &lower),
        (true, "a longer --time-limit"),
        (has_kept_up && harmed.is_none() && info.rate > 0.0, "a higher --rate"),
        (*need == Need::Overlaps, "more clients (--concurrency)"),
    ];
    let mut changes =
        Vec::from_iter(changes.into_iter().filter_map(|(helps, change)| helps.then_some(change)));
    let last = changes.pop().unwrap_or_default();
    format!("{shares}Use {}{}{last}.", changes.join(", "), if changes.is_empty() { "" } else { " or " })
}

/// The rate at which clients can execute sequential operations, in operations per second; `None` when no operation
/// of the load ended ok.
///
/// It follows from the median duration without faults, because clients that were blocked by a fault catch up
/// afterwards. If all operations were during faults, their median is used.
pub fn possible_rate(clients: u32, operations: &Operations, events: &[RunEvent]) -> Option<f64> {
    let faults = Times::of(&windows(operations, events));
    let durations = |with_faults: bool| -> Vec<Nanos> {
        let ok = (0..operations.len())
            .filter(|at| operations.outcome(*at) == Outcome::Ok && !operations.is_final(*at));
        let times = ok.filter_map(|at| Some((operations.call(at), operations.ret(at)?)));
        let counted = times.filter(|(call, _)| with_faults || !faults.meet(*call, *call));
        counted.map(|(call, end)| end - call).collect()
    };
    let mut sample = durations(false);
    if sample.is_empty() {
        sample = durations(true);
    }
    sample.sort_unstable();
    let median = sample.get(sample.len().saturating_sub(1) / 2)?;
    Some(f64::from(clients) * 1e9 / median.0.max(1) as f64)
}
