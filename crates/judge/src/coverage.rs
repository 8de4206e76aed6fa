//! Measures whether a run exercised the system enough. A valid run with idle clients or faults without effect
//! proves nothing.
//!
//! Unmet requirements are listed as missing, and make the outcome `unknown`. A transaction counts once for each
//! of its micro-operations, so a requirement of `r` and `append` is not met by transactions that only read.
//!
//! The measurement also works during a run, with the history so far: its counts never decrease.

mod advice;
mod faults;
mod final_reads;
mod outages;
#[cfg(test)]
mod tests;

use checker::events::{self, Window, faults, windows};
use checker::{Counts, Requirements};
use history::{Caveat, Nanos, NodeId, Operation, Operations, Outcome, RunEvent, RunInfo, RunPhase};
use internal::lists::{Order, merge_ranges};
use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::Value;

pub(crate) use self::advice::advice;
use self::faults::{effects, last_halt, skipped_late};
pub(crate) use self::faults::{tallies, without_effect};
pub use self::final_reads::is_same_refusal;
pub(crate) use self::final_reads::{FinalReads, quoted_requirement};
pub use self::outages::faults_without_service;
use crate::{Evidence, Span};

/// It is enough that this part of the operations succeeds during an upgrade without other faults.
const UPGRADE_SHARE: u64 = 4;

/// A function that has less than this share of all calls needs proportionally fewer: no rate or duration would
/// make the generator send it more often than the others.
const RARE_SHARE: f64 = 0.05;

/// The subject of a requirement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Need {
    /// Operations of a function that ended `ok`.
    Operations(&'static str),
    /// The same, while an active fault left a quorum.
    OperationsUnderFaults(&'static str),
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

/// Measures a run, or its part so far, against the requirements of its workload.
pub(super) fn measure_with_caveats(
    info: &RunInfo,
    operations: &Operations,
    events: &[RunEvent],
    required: &Requirements,
    named_faults: &[String],
    caveats: &[Caveat],
) -> Vec<Measured> {
    let skipped = skipped_late(events);
    let mut windows = windows(operations, events);
    windows.retain(|window| !skipped.contains(&window.fault));
    drop_incidental(&mut windows, info, events);

    // The function that fails most often comes first, because it explains the others.
    let mut functions = function_counts(operations, events, &windows, required);
    functions.order_by(|one, other| one.share_of_successes().total_cmp(&other.share_of_successes()));

    let mut measured = Vec::new();
    for Calls { function, name, least, load, .. } in &functions {
        measured.push(Measured::new(Need::Operations(function), load.ok, *least, &ended_ok(name, *load)));
    }
    if !info.nemesis.is_empty() {
        measured.extend(effects(info, events, named_faults, caveats));

        // The upgrade from a baseline comes once, so no longer load adds to the few operations that have met it.
        let has_only_upgrade = info.upgrade.is_none() && info.nemesis == ["upgrade"];
        if windows.iter().any(|window| window.leaves_quorum) {
            for Calls { function, name, least, inside, .. } in &functions {
                let most = if has_only_upgrade { inside.all() / UPGRADE_SHARE } else { *least };
                let ended = ended_ok(name, *inside);
                let what = format!("{ended} while a fault was active that left a quorum");
                measured.push(Measured::new(
                    Need::OperationsUnderFaults(function),
                    inside.ok,
                    most.min(*least),
                    &what,
                ));
            }
        }
        measured.push(overlaps(operations, if has_only_upgrade { &[] } else { &windows }, required));
    }
    if required.final_reads {
        measured.push(FinalReads::of(info, operations, events, caveats).measured());
    }
    if required.replicas {
        measured.push(replicas(info.nodes.len(), events));
    }

    // A scenario that waits at a step keeps its faults, and perhaps the clients paused. That explains why few operations
    // succeeded, but not why a function also fails without faults.
    let fails_alone = functions.iter().any(|calls| calls.load.ok == 0 && calls.undisturbed.all() > 0);
    let is_halted = |one: &Measured| {
        !one.is_met() && matches!(&one.need, Need::Effect(kind) if last_halt(kind, events).is_some())
    };
    measured.order_by_key(|one| fails_alone || !is_halted(one));
    measured
}

/// What follows the number of successes: ``of 50 `read` operations ended ok``.
fn ended_ok(function: &str, counts: Counts) -> String {
    let of_all = if counts.ok < counts.all() { format!("of {} ", counts.all()) } else { String::new() };
    format!("{of_all}`{function}` operations ended ok")
}

/// A system whose faults take the quorum serves only between them, so its whole load counts. The few seconds in which
/// it is under maintenance, or in which a single node is merely slowed down, must not replace that.
fn drop_incidental(windows: &mut Vec<Window>, info: &RunInfo, events: &[RunEvent]) {
    let maintenance = faults(events, &|event| event.kind.starts_with("operation:"));
    let is_incidental = |window: &Window| {
        maintenance.contains(&window.fault) || info.nodes.len() == 1 && window.leaves_quorum
    };
    let others = Vec::from_iter(windows.iter().copied().filter(|window| !is_incidental(window)));

    if !others.is_empty() && others.iter().all(|window| !window.leaves_quorum) {
        *windows = others;
    }
}

/// Whether the first missing requirement is that of a function without any success.
pub(crate) fn never_succeeded(measured: &[Measured]) -> bool {
    measured
        .iter()
        .find(|one| !one.is_met())
        .is_some_and(|one| matches!(one.need, Need::Operations(_)) && one.found == 0)
}

/// Whether most calls of a function failed in the load while no fault was active, and outside these times.
pub(crate) fn fails_beside(function: &str, outages: &[Span], evidence: &Evidence<'_>) -> bool {
    let operations = &evidence.history.operations;
    let faults = Times::of(&windows(operations, evidence.events));
    let load = evidence.load();

    let mut calls = Counts::default();
    for operation in operations.iter().filter(|one| load.contains(one.call) && does(one, &[function], None)) {
        let span = Span { from: operation.call, to: operation.ret.unwrap_or(Span::END) };
        if !faults.meet(span.from, span.to) && !outages.iter().any(|outage| outage.overlaps(span)) {
            calls.add(operation.outcome);
        }
    }
    2 * calls.ok < calls.all()
}

/// The calls of a required function during the load.
#[derive(Debug, Clone, Copy, Default)]
struct Calls {
    function: &'static str,
    /// The name of the function as its users know it.
    name: &'static str,
    least: u64,
    load: Counts,
    /// Those that ended while an active fault left a quorum.
    inside: Counts,
    /// Those that began while no fault was active.
    undisturbed: Counts,
    last_success: Option<Nanos>,
}

impl Calls {
    /// 1 if there was no call.
    fn share_of_successes(&self) -> f64 {
        share_of_successes(self.load).unwrap_or(1.0)
    }
}

fn share_of_successes(counts: Counts) -> Option<f64> {
    (counts.all() > 0).then(|| counts.ok as f64 / counts.all() as f64)
}

fn function_counts(
    operations: &Operations,
    events: &[RunEvent],
    windows: &[Window],
    required: &Requirements,
) -> Vec<Calls> {
    let quorate = Times::of(windows.iter().filter(|window| window.leaves_quorum));
    let faults = Times::of(windows);
    let of_function = |&(name, least): &(_, u64)| Calls { function: name, name, least, ..Calls::default() };
    let mut functions = Vec::from_iter(required.functions.iter().map(of_function));
    let mut all = 0;
    let mut has_swaps = false;

    // Operations before and after the load must not compensate for an idle load.
    let load = RunPhase::Load.began(events).unwrap_or_default();
    let early_reads = RunPhase::FinalReads.began(events).unwrap_or(Nanos(u64::MAX));
    for operation in operations.iter().filter(|o| !o.is_final && (load..early_reads).contains(&o.call)) {
        all += 1;
        has_swaps |= operation.f == "cas" && operation.input.get(0) != Some(&Value::Null);

        for calls in functions.iter_mut().filter(|calls| does(&operation, &[calls.name], None)) {
            calls.load.add(operation.outcome);
            if operation.ret.is_some_and(|end| quorate.meet(end, end)) {
                calls.inside.add(operation.outcome);
            }
            if !faults.meet(operation.call, operation.call) {
                calls.undisturbed.add(operation.outcome);
            }
            if operation.outcome == Outcome::Ok {
                calls.last_success = calls.last_success.max(operation.ret);
            }
        }
    }

    for calls in functions.iter_mut().filter(|calls| calls.load.all() > 0) {
        let share = calls.load.all() as f64 / f64::from(all);
        calls.least = (calls.least as f64 * (share / RARE_SHARE).min(1.0)).ceil() as u64;

        // A creation is recorded as a compare-and-set from `null`.
        if calls.name == "cas" && !has_swaps {
            calls.name = "create";
        }
    }
    functions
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
    for replica in events::replicas(events).pop().unwrap_or_default() {
        by_applied.entry(replica.applied).or_default().insert(replica.node);
    }
    let compared = by_applied.values().map(FxHashSet::len).max().unwrap_or_default();
    let what = "replicas were compared at the same index of the log";
    Measured::new(Need::Replicas, compared as u64, nodes.max(2) as u64, what)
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
