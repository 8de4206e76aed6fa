//! The rate that clients could have reached, and advice for a run with too little coverage. The advice follows from
//! the missing requirement, and from the operations that succeeded with and without faults.

use history::{Operations, Outcome, RunEvent, RunInfo};

use super::{Calls, Measured, Need, Requirements, Times, function_counts, windows};

/// If the load started at least this share of the requested operations, the system did not slow it down.
const STARTED_SHARE: f64 = 0.9;
/// Fewer faults help if the share of successful operations during faults is less than this part of the share
/// without faults.
const HARMED_PART: f64 = 0.7;

/// What happened to the operations of a load.
#[derive(Debug, Clone, Copy, Default)]
struct Load {
    /// Operations that began while a fault was active, and all others.
    during_faults: Calls,
    without_faults: Calls,
    /// The operations per second that the clients could have reached.
    possible_rate: Option<f64>,
    /// Whether the missing function was called often enough, but never ended `ok`.
    is_refused: bool,
}

/// One or two sentences; `None` when nothing is missing.
pub(crate) fn advice(
    info: &RunInfo,
    operations: &Operations,
    events: &[RunEvent],
    required: &Requirements,
    measured: &[Measured],
) -> Option<String> {
    let at = measured.iter().position(|one| !one.is_met())?;
    let missing = &measured[at];
    let mut load = Load {
        possible_rate: possible_rate(info.concurrency, operations, events),
        // The requirements on functions are the first ones, in the same order.
        is_refused: missing.need == Need::Operations
            && missing.found == 0
            && function_counts(operations, &[], required)[at][0].all >= missing.least,
        ..Load::default()
    };
    let faults = Times::of(&windows(operations, events));
    for at in (0..operations.len()).filter(|at| !operations.is_final(*at)) {
        let call = operations.call(at);
        let calls = if faults.meet(call, call) { &mut load.during_faults } else { &mut load.without_faults };
        calls.add(operations.outcome(at));
    }
    Some(load.advice(info, &missing.need))
}

impl Load {
    fn advice(&self, info: &RunInfo, missing: &Need) -> String {
        if matches!(missing, Need::FinalReads | Need::Replicas) {
            return "See the logs of the nodes (nodes/*/*.log).".to_owned();
        }
        if self.is_refused {
            return "See the most frequent errors of the clients.".to_owned();
        }
        let is_about_clients =
            matches!(missing, Need::Operations | Need::OperationsUnderFaults | Need::Overlaps);
        let is_harmed = is_about_clients && self.is_harmed_by_faults();
        let (mut sentence, mut changes) = (String::new(), Vec::new());
        if is_harmed {
            sentence = self.shares() + " ";
            changes.push("fewer faults (--nemesis-interval)".to_owned());
        }
        let lower = self.lower_rate(info).filter(|_| is_about_clients);
        changes
            .extend(lower.map(|rate| format!("a lower --rate (the clients could have kept up with {rate})")));
        changes.push("a longer --time-limit".to_owned());
        if is_about_clients && !is_harmed && info.rate > 0.0 && self.has_started_enough(info) {
            changes.push("a higher --rate".to_owned());
        }
        if *missing == Need::Overlaps {
            changes.push("more clients (--concurrency)".to_owned());
        }
        if matches!(missing, Need::Verified(_) | Need::Effect(_)) && info.nemesis.len() > 1 {
            changes.push("fewer kinds of faults (--nemesis)".to_owned());
        }
        let last = changes.pop().unwrap_or_default();
        let others = if changes.is_empty() { String::new() } else { changes.join(", ") + " or " };
        format!("{sentence}Use {others}{last}.")
    }

    fn is_harmed_by_faults(&self) -> bool {
        let without = if self.without_faults.all == 0 { 1.0 } else { self.without_faults.share() };
        self.during_faults.all > 0 && self.during_faults.share() < HARMED_PART * without
    }

    /// `12 % of the operations during faults succeeded, and 97 % of the others.`
    fn shares(&self) -> String {
        let percent = |calls: Calls| (100.0 * calls.share()).round();
        let others = match self.without_faults.all {
            0 => String::new(),
            _ => format!(", and {} % of the others", percent(self.without_faults)),
        };
        format!("{} % of the operations during faults succeeded{others}.", percent(self.during_faults))
    }

    /// The rate that the clients could have kept up with, if they did not keep up with the requested one.
    fn lower_rate(&self, info: &RunInfo) -> Option<u64> {
        let possible = self.possible_rate.filter(|rate| (1.0..info.rate).contains(rate))?;
        (!self.has_started_enough(info)).then_some(possible as u64)
    }

    fn has_started_enough(&self, info: &RunInfo) -> bool {
        let load_ms = info.load_ms.unwrap_or(info.time_limit_ms);
        let started = self.during_faults.all + self.without_faults.all;
        started as f64 >= STARTED_SHARE * info.rate * load_ms as f64 / 1000.0
    }
}

impl Calls {
    /// The share that ended `ok`.
    fn share(self) -> f64 {
        self.ok as f64 / self.all.max(1) as f64
    }
}

/// The rate at which clients can execute sequential operations, in operations per second; `None` when no operation
/// of the load ended ok.
///
/// It follows from the median duration without faults, because clients that were blocked by a fault catch up
/// afterwards. If all operations were during faults, their median is used.
pub fn possible_rate(clients: u32, operations: &Operations, events: &[RunEvent]) -> Option<f64> {
    let faults = Times::of(&windows(operations, events));
    let durations = |with_faults: bool| -> Vec<u64> {
        let counts = |at: &usize| {
            let call = operations.call(*at);
            operations.outcome(*at) == Outcome::Ok
                && !operations.is_final(*at)
                && (with_faults || !faults.meet(call, call))
        };
        let ended = (0..operations.len()).filter(counts);
        ended.filter_map(|at| Some(operations.ret(at)?.saturating_sub(operations.call(at)).0)).collect()
    };
    let mut sample = durations(false);
    if sample.is_empty() {
        sample = durations(true);
    }
    sample.sort_unstable();
    let median = sample.get(sample.len().saturating_sub(1) / 2)?;
    Some(f64::from(clients) * 1e9 / (*median).max(1) as f64)
}
