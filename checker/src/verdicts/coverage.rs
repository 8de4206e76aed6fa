//! Measures whether a run exercised the system enough. A valid run with idle clients or faults without effect
//! proves nothing.
//!
//! Unmet requirements are listed as missing, and make the outcome `unknown`. A transaction counts once for each
//! of its micro-operations, so a requirement of `r` and `append` is not met by transactions that only read.
//!
//! [`measure`] can also be called during a run, with the history so far: coverage never decreases.

mod final_reads;
#[cfg(test)]
mod tests;

use history::{
    Caveat, FaultPhase, History, Nanos, NodeId, Operation, Operations, Outcome, RunEvent, RunInfo, RunPhase,
};
use internal::lists::merge_ranges;
use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::Value;

use self::final_reads::FinalReads;
pub use self::final_reads::is_same_refusal;
use crate::events::{self, FaultEvent, fault_events, faults};
use crate::grouping::Keyed;
use crate::{Counts, Coverage, FaultTally};

/// The minimum coverage of a workload.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Requirements {
    /// Functions and micro-operations with the number of required `ok` completions, which also applies within
    /// fault windows.
    pub functions: Vec<(&'static str, u64)>,
    /// The functions that read.
    pub readers: Vec<&'static str>,
    /// The functions that write.
    pub writers: Vec<&'static str>,
    /// The number of overlapping pairs of a read and a write of the same key within fault windows.
    pub overlaps: u64,
    /// Whether every node must have answered a final read.
    pub final_reads: bool,
    /// Whether the state of all nodes must have been compared.
    pub replicas: bool,
}

/// The subject of a requirement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Need {
    /// Operations of a function that ended `ok`.
    Operations,
    /// The same, while an active fault left a quorum.
    OperationsUnderFaults,
    /// Concurrent reads and writes of one key.
    Overlaps,
    /// Faults of this kind that were verified.
    Verified(String),
    /// Faults of this kind that had an effect.
    Effect(String),
    /// Final reads through every node.
    FinalReads,
    /// Replicas that were compared.
    Replicas,
}

/// The measured value of one requirement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Measured {
    /// The subject of the requirement.
    pub need: Need,
    /// The measured number.
    pub found: u64,
    /// The minimum number.
    pub least: u64,
    /// The result as text, with the numbers.
    pub words: String,
}

impl Measured {
    fn new(need: Need, found: u64, least: u64, what: &str) -> Self {
        let words = if found >= least {
            format!("{found} {what} (at least {least} needed)")
        } else {
            format!("only {found} {what}, at least {least} needed")
        };
        Self { need, found, least, words }
    }

    /// Whether the requirement is met.
    pub fn is_met(&self) -> bool {
        self.found >= self.least
    }
}

/// A time in which a fault was active.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Window {
    /// The position of the fault in the schedule.
    pub(crate) fault: u32,
    pub(crate) from: Nanos,
    pub(crate) to: Nanos,
    pub(crate) leaves_quorum: bool,
}

/// Measures a run, or its part so far, against the requirements of its workload.
pub fn measure(
    info: &RunInfo,
    history: &History,
    events: &[RunEvent],
    required: &Requirements,
) -> Vec<Measured> {
    measure_operations(info, &history.operations, events, required)
}

/// The same for operations that still belong to a [`Pairing`](history::operation::Pairing).
pub fn measure_operations(
    info: &RunInfo,
    operations: &Operations,
    events: &[RunEvent],
    required: &Requirements,
) -> Vec<Measured> {
    measure_with_caveats(info, operations, events, required, &[])
}

pub(super) fn measure_with_caveats(
    info: &RunInfo,
    operations: &Operations,
    events: &[RunEvent],
    required: &Requirements,
    caveats: &[Caveat],
) -> Vec<Measured> {
    let skipped = skipped_late(events);
    let mut windows = windows(operations, events);
    windows.retain(|window| !skipped.contains(&window.fault));
    drop_lone_maintenance(&mut windows, events);
    let mut measured = Vec::new();
    let counts = function_counts(operations, events, &windows, required);
    for ((function, least), [load, _]) in required.functions.iter().zip(&counts) {
        let what = format!("of {} `{function}` operations ended ok", load.all());
        measured.push(Measured::new(Need::Operations, load.ok, *least, &what));
    }
    if !info.nemesis.is_empty() {
        measured.extend(effects(info, events));
        if windows.iter().any(|window| window.leaves_quorum) {
            for ((function, least), [_, inside]) in required.functions.iter().zip(&counts) {
                let ended = format!("of {} `{function}` operations ended ok", inside.all());
                let what = format!("{ended} while a fault was active that left a quorum");
                measured.push(Measured::new(Need::OperationsUnderFaults, inside.ok, *least, &what));
            }
        }
        measured.push(overlaps(operations, &windows, required));
    }
    if required.final_reads {
        measured.push(FinalReads::of(info, operations, events, caveats).measured());
    }
    if required.replicas {
        measured.push(replicas(info.nodes.len(), events));
    }
    measured
}

/// A single node serves only between its faults, so its whole load counts. A maintenance operation among these faults
/// must not reduce that to the few seconds of its own window.
fn drop_lone_maintenance(windows: &mut Vec<Window>, events: &[RunEvent]) {
    let maintenance = faults(events, &|event| event.kind.starts_with("operation:"));
    let others =
        Vec::from_iter(windows.iter().copied().filter(|window| !maintenance.contains(&window.fault)));

    if !others.is_empty() && others.iter().all(|window| !window.leaves_quorum) {
        *windows = others;
    }
}

impl From<&[Measured]> for Coverage {
    fn from(measured: &[Measured]) -> Self {
        let words =
            |is_met| measured.iter().filter(move |one| one.is_met() == is_met).map(|one| one.words.clone());
        Self { met: words(true).collect(), missing: words(false).collect() }
    }
}

/// The calls of each required function during the load: all, and those that ended while an active fault left a
/// quorum.
fn function_counts(
    operations: &Operations,
    events: &[RunEvent],
    windows: &[Window],
    required: &Requirements,
) -> Vec<[Counts; 2]> {
    let quorate = Times::of(windows.iter().filter(|window| window.leaves_quorum));
    let mut counts = vec![[Counts::default(); 2]; required.functions.len()];
    // Operations after the load must not compensate for an idle load.
    let early_reads = RunPhase::FinalReads.began(events).unwrap_or(Nanos(u64::MAX));
    for operation in operations.iter().filter(|o| !o.is_final && o.call < early_reads) {
        let is_inside = operation.ret.is_some_and(|end| quorate.meet(end, end));
        for ((function, _), [load, inside]) in required.functions.iter().zip(&mut counts) {
            if does(&operation, &[*function], None) {
                load.add(operation.outcome);
                if is_inside {
                    inside.add(operation.outcome);
                }
            }
        }
    }
    counts
}

/// Whether faults of every kind were active and had an effect. An event that a fault waits for may not come, or come at a bad
/// moment, so such faults are required only if the run has no others.
fn effects(info: &RunInfo, events: &[RunEvent]) -> Vec<Measured> {
    let has_others = info.nemesis.iter().any(|kind| !waits_for_event(kind));
    let of_kind = |FaultTally { kind, evidenced, effective, .. }| {
        let skipped = usual_reason(&kind, events).filter(|_| evidenced == 0);
        let reason = skipped.map_or_else(String::new, |reason| format!(" (skipped: {reason})"));
        let faults_were = if evidenced == 1 { "fault was" } else { "faults were" };
        let verified = format!("`{kind}` {faults_were} verified to be active{reason}");
        let faults = if effective == 1 { "fault" } else { "faults" };
        let effect = format!("`{kind}` {faults} had an effect on the system");
        [
            Measured::new(Need::Verified(kind.clone()), evidenced, 1, &verified),
            Measured::new(Need::Effect(kind), effective, 1, &effect),
        ]
    };
    let is_required = |tally: &FaultTally| !has_others || !waits_for_event(&tally.kind);
    tallies(info, events).into_iter().filter(is_required).flat_map(of_kind).collect()
}

/// Counts the faults of each requested kind by phase, in the order of the request.
pub(crate) fn tallies(info: &RunInfo, events: &[RunEvent]) -> Vec<FaultTally> {
    let skipped_late = skipped_late(events);
    let tally = |kind: &String| {
        let reached = |phase| faults(events, &|event| event.phase == phase && event.kind == kind);
        FaultTally {
            kind: kind.clone(),
            planned: info.schedule.iter().filter(|fault| fault.kind == *kind).count() as u64,
            skipped: reached(FaultPhase::Skipped).len() as u64,
            injected: reached(FaultPhase::Injected).difference(&skipped_late).count() as u64,
            evidenced: reached(FaultPhase::Verified).len() as u64,
            effective: reached(FaultPhase::Effect).len() as u64,
        }
    };
    info.nemesis.iter().map(tally).collect()
}

/// Faults that were injected and then skipped, because their precondition no longer held. Verified faults with
/// skipped parts are not included.
fn skipped_late(events: &[RunEvent]) -> FxHashSet<u32> {
    let reached = |phase| faults(events, &|event| event.phase == phase);
    &(&reached(FaultPhase::Skipped) & &reached(FaultPhase::Injected)) - &reached(FaultPhase::Verified)
}

/// The most frequent reason why faults of a kind were skipped during the load.
fn usual_reason<'a>(kind: &str, events: &'a [RunEvent]) -> Option<&'a str> {
    let mut reasons = Keyed::<&str, usize>::new();
    let over = RunPhase::Heal.began(events).unwrap_or(Nanos(u64::MAX));
    let skipped =
        fault_events(events).filter(|event| event.phase == FaultPhase::Skipped && event.kind == kind);
    skipped.filter(|event| event.time < over).for_each(|event| *reasons.entry(event.detail) += 1);
    reasons.into_entries().max_by_key(|(reason, count)| (*count, *reason)).map(|(reason, _)| reason)
}

/// Whether it is a fault like `power@acked`. What follows a colon may be any text.
fn waits_for_event(kind: &str) -> bool {
    kind.split(':').next().is_some_and(|name| name.contains('@'))
}

/// Counts overlaps within fault windows. When no fault leaves a quorum, operations cannot overlap there, so
/// the whole load counts.
fn overlaps(operations: &Operations, windows: &[Window], required: &Requirements) -> Measured {
    const PAIRS: &str = "pairs of a read and a write of one key overlapped";
    if windows.iter().any(|window| window.leaves_quorum) {
        let inside = overlapping_pairs(operations, windows, required);
        let what = format!("{PAIRS} inside fault windows");
        return Measured::new(Need::Overlaps, inside, required.overlaps, &what);
    }
    let always = Window { fault: 0, from: Nanos(0), to: Nanos(u64::MAX), leaves_quorum: false };
    let pairs = overlapping_pairs(operations, &[always], required);
    Measured::new(Need::Overlaps, pairs, required.overlaps, PAIRS)
}

/// Replicas can be compared only after applying the same part of the log; at least two are needed.
fn replicas(nodes: usize, events: &[RunEvent]) -> Measured {
    let mut by_applied: FxHashMap<u64, FxHashSet<&NodeId>> = FxHashMap::default();
    for replica in events::replicas(events) {
        by_applied.entry(replica.applied).or_default().insert(replica.node);
    }
    let compared = by_applied.values().map(FxHashSet::len).max().unwrap_or_default();
    let what = "replicas were compared at the same index of the log";
    Measured::new(Need::Replicas, compared as u64, nodes.max(2) as u64, what)
}

/// The windows of all injected faults. The window of a fault that was never healed extends to the end.
pub(crate) fn windows(operations: &Operations, events: &[RunEvent]) -> Vec<Window> {
    let ends = (0..operations.len()).map(|at| operations.ret(at).unwrap_or(operations.call(at)));
    let end = ends.max().unwrap_or_default();
    let (mut open, mut closed) = (Keyed::<u32, Option<Window>>::new(), Vec::new());
    for FaultEvent { time, fault, phase, leaves_quorum, .. } in fault_events(events) {
        let window =
            Window { fault, from: time, to: end.max(time), leaves_quorum: leaves_quorum == Some(true) };
        match phase {
            FaultPhase::Injected => *open.entry(fault) = Some(window),
            FaultPhase::Healed => {
                closed.extend(open.entry(fault).take().map(|open| Window { to: time, ..open }))
            }
            _ => {}
        }
    }
    closed.extend(open.sorted().into_iter().filter_map(|(_, window)| window));
    closed
}

/// Whether an operation, or one of its micro-operations, calls one of some functions; with a key, on that key.
fn does(operation: &Operation, functions: &[&str], key: Option<&str>) -> bool {
    let is_one = |function: &str| functions.contains(&function);
    match micro_operations(operation) {
        Some(parts) => parts.iter().any(|part| {
            part[0].as_str().is_some_and(is_one) && key.is_none_or(|key| part[1].as_str() == Some(key))
        }),
        None => is_one(&operation.f),
    }
}

/// The micro-operations of a transaction: `[function, key, value]` each.
fn micro_operations(operation: &Operation) -> Option<&[Value]> {
    (operation.f == "txn").then(|| operation.input.as_array().map_or(&[][..], Vec::as_slice))
}

struct Access {
    end: Nanos,
    reads: bool,
    writes: bool,
}

/// Counts overlapping pairs in one pass over the operations, keeping the open ones of each key.
fn overlapping_pairs(operations: &Operations, windows: &[Window], required: &Requirements) -> u64 {
    let windows = Times::of(windows);
    let mut open: FxHashMap<Option<String>, Vec<Access>> = FxHashMap::default();
    let mut pairs = 0;
    for operation in operations.iter().filter(|o| o.outcome != Outcome::Fail) {
        let keys: FxHashSet<Option<&str>> = match micro_operations(&operation) {
            Some(parts) => parts.iter().map(|part| part[1].as_str()).collect(),
            None => [operation.key.as_deref()].into_iter().collect(),
        };
        for key in keys {
            let access = Access {
                end: operation.ret.unwrap_or(operation.call),
                reads: operation.outcome == Outcome::Ok && does(&operation, &required.readers, key),
                writes: does(&operation, &required.writers, key),
            };
            let beside = open.entry(key.map(str::to_owned)).or_default();
            beside.retain(|other| other.end > operation.call);
            let overlaps = |other: &&Access| {
                (access.reads && other.writes || access.writes && other.reads)
                    && windows.meet(operation.call, access.end.min(other.end))
            };
            pairs += beside.iter().filter(overlaps).count() as u64;
            beside.push(access);
        }
    }
    pairs
}

/// The union of some windows as sorted, disjoint intervals: a long run has thousands of faults and millions of
/// operations.
struct Times(Vec<(Nanos, Nanos)>);

impl Times {
    fn of<'a>(windows: impl IntoIterator<Item = &'a Window>) -> Self {
        let mut all = windows.into_iter().map(|window| (window.from, window.to)).collect();
        merge_ranges(&mut all, |end, next| next <= end);
        Self(all)
    }

    /// Whether an interval, both ends included, intersects one of them.
    fn meet(&self, from: Nanos, to: Nanos) -> bool {
        let next = self.0.partition_point(|time| time.1 < from);
        self.0.get(next).is_some_and(|time| time.0 <= to)
    }
}

const SEE_LOGS: &str = "See the logs of the nodes (nodes/*/*.log).";
/// If the load started at least this share of the requested operations, the system did not slow it down.
const STARTED_SHARE: f64 = 0.9;
/// Fewer faults help if the share of successful operations during faults is less than this part of the share
/// without faults.
const HARMED_PART: f64 = 0.7;

/// Advice for a run with too little coverage, in one or two sentences; `None` when nothing is missing. It follows from the
/// missing requirement, and from the operations that succeeded with and without faults.
pub(crate) fn advice(
    info: &RunInfo,
    operations: &Operations,
    events: &[RunEvent],
    required: &Requirements,
    measured: &[Measured],
    caveats: &[Caveat],
) -> Option<String> {
    let at = measured.iter().position(|one| !one.is_met())?;
    let Measured { need, found, least, .. } = &measured[at];
    // The requirements on functions are the first ones, in the same order.
    let calls = || function_counts(operations, events, &[], required)[at][0].all();
    let advice = match need {
        Need::FinalReads => {
            let cause = FinalReads::of(info, operations, events, caveats).first_failure();
            &cause.map_or_else(|| SEE_LOGS.to_owned(), |cause| format!("{cause} {SEE_LOGS}"))
        }
        Need::Replicas => SEE_LOGS,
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
