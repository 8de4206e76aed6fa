//! `metrics.json`: the metrics of a run for programs, in a stable order, with units in the names.
//!
//! Latency is measured from the *intended* start of an operation. A system that stops for a second therefore cannot hide it by
//! making clients wait (coordinated omission). Quantiles are exact, by sorting and nearest rank. Operations of the final phase
//! are counted, but they are not part of latency and availability.

use std::collections::BTreeMap;
use std::fs;

use checker::{Counts, RunOutcome};
use history::{Nanos, NodeId, Outcome, RunEvent, RunPaths};
use serde::{Deserialize, Serialize};

use crate::events::leaders;
use crate::load::{Run, is_inside, is_read, latency, outcome_word, rank};
use crate::load_rate::LoadRate;
use crate::traffic::Traffic;

/// The content of `metrics.json`.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(crate) struct Metrics {
    schema: u32,
    run_id: String,
    outcome: RunOutcome,
    /// From the start of the run to the last event.
    run_s: f64,
    load_start_s: f64,
    load_end_s: f64,
    operations: Counts,
    final_operations: u64,
    /// Operations per second during the load, without the final phase.
    ok_per_s: f64,
    fail_per_s: f64,
    info_per_s: f64,
    #[serde(rename = "pace")]
    pub(crate) load_rate: LoadRate,
    /// Per function and outcome.
    pub(crate) latency: Vec<LatencyRow>,
    pub(crate) availability: Availability,
    pub(crate) faults: Vec<FaultRow>,
    /// `null` for a system whose leader is not known.
    pub(crate) leader_changes: Option<u64>,
    /// Only for nodes that exchange messages over a router.
    #[serde(rename = "messages", skip_serializing_if = "Option::is_none")]
    pub(crate) traffic: Option<Traffic>,
    stalls: u64,
    stalled_ms: f64,
}

/// The part of `metrics.json` that the summary of a run shows.
#[derive(Deserialize)]
pub(crate) struct Stored {
    pub(crate) pace: Option<LoadRate>,
    pub(crate) messages: Option<Traffic>,
}

impl Stored {
    pub(crate) fn read(dir: &RunPaths) -> Option<Self> {
        serde_json::from_slice(&fs::read(dir.metrics()).ok()?).ok()
    }
}

/// Latency of one function with one outcome.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(crate) struct LatencyRow {
    pub(crate) function: String,
    pub(crate) outcome: &'static str,
    pub(crate) count: u64,
    /// Without operations that have no completion.
    #[serde(flatten)]
    pub(crate) quantiles: Option<Quantiles>,
}

/// Exact quantiles, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub(crate) struct Quantiles {
    pub(crate) p50_ms: f64,
    pub(crate) p95_ms: f64,
    pub(crate) p99_ms: f64,
    pub(crate) max_ms: f64,
}

/// The times at which the system acknowledged no writes.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(crate) struct Availability {
    /// The longest interval of the load without an acknowledged write; `null` when no client tried to write.
    pub(crate) longest_without_ok_write_ms: Option<f64>,
    pub(crate) from_s: Option<f64>,
    pub(crate) to_s: Option<f64>,
    /// The same interval.
    #[serde(skip)]
    pub(crate) longest: Option<(Nanos, Nanos)>,
    /// All intervals that are long enough for the timeline, in ascending order.
    #[serde(skip)]
    pub(crate) gaps: Vec<(Nanos, Nanos)>,
    /// Latency of acknowledged operations that started while no fault was active.
    pub(crate) outside_faults: Option<Quantiles>,
}

/// The impact of a fault on clients.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(crate) struct FaultRow {
    pub(crate) fault: u32,
    pub(crate) kind: String,
    pub(crate) nodes: Vec<String>,
    pub(crate) injected_s: Option<f64>,
    pub(crate) healed_s: Option<f64>,
    /// From the verified heal to the first completion of an acknowledged write.
    pub(crate) recovery_ms: Option<f64>,
    /// The longest interval without an acknowledged write that overlaps the fault.
    pub(crate) longest_without_ok_write_ms: Option<f64>,
    /// Latency of acknowledged operations that started during the fault.
    #[serde(flatten)]
    pub(crate) quantiles: Option<Quantiles>,
}

impl Metrics {
    /// Measures a run.
    pub(crate) fn of(run: &Run) -> Self {
        let counts = Counts::of(&run.history);
        let by_phase = load_counts(run);
        let load_s = run.load.1.saturating_sub(run.load.0).as_secs_f64();
        let per_s = |n: u64| if load_s > 0.0 { thousandths(n as f64 / load_s) } else { 0.0 };
        let stalls = run.stalls();
        let stalled: u64 = stalls.iter().fold(0, |sum, (from, to)| sum.saturating_add(to.0 - from.0));
        let (writes, latencies) = (ok_writes(run), ok_latencies(run));
        Self {
            schema: 1,
            run_id: run.info.run_id.clone(),
            outcome: run.verdict.outcome,
            run_s: seconds(run.end),
            load_start_s: seconds(run.load.0),
            load_end_s: seconds(run.load.1),
            operations: counts,
            final_operations: run.history.operations.iter().filter(|o| o.is_final).count() as u64,
            ok_per_s: per_s(by_phase.ok),
            fail_per_s: per_s(by_phase.fail),
            info_per_s: per_s(by_phase.info),
            load_rate: LoadRate::measure(run),
            latency: latency_rows(run),
            availability: availability(run, &writes, &latencies),
            faults: fault_rows(run, &writes, &latencies),
            leader_changes: leader_changes(run),
            traffic: Traffic::measure(run),
            stalls: stalls.len() as u64,
            stalled_ms: ms(Nanos(stalled)),
        }
    }

    /// Acknowledged operations per second during the load.
    pub(crate) fn ok_per_s(&self) -> f64 {
        self.ok_per_s
    }
}

impl Quantiles {
    /// The quantiles of durations in nanoseconds, in any order; `None` when there are none.
    pub(crate) fn of(mut sample: Vec<u64>) -> Option<Self> {
        sample.sort_unstable();
        let max = *sample.last()?;
        let at = |p| ms(Nanos(nearest_rank(&sample, p)));
        Some(Self { p50_ms: at(0.5), p95_ms: at(0.95), p99_ms: at(0.99), max_ms: ms(Nanos(max)) })
    }
}

/// The quantile `p` of a sorted, non-empty sample, by the nearest-rank method.
pub(crate) fn nearest_rank(sorted: &[u64], p: f64) -> u64 {
    let rank = (p * sorted.len() as f64).ceil() as usize;
    sorted[rank.clamp(1, sorted.len()) - 1]
}

/// The number of changes from one known leader to another; `None` if none was ever detected. It does not count a leader that was
/// lost and detected again.
fn leader_changes(run: &Run) -> Option<u64> {
    let mut leaders: Vec<&NodeId> = leaders(&run.events).filter_map(|(_, node, _)| node).collect();
    leaders.dedup();
    (leaders.len() as u64).checked_sub(1)
}

fn thousandths(x: f64) -> f64 {
    (x * 1e3).round() / 1e3
}

/// Milliseconds, rounded to microseconds.
pub(crate) fn ms(nanos: Nanos) -> f64 {
    thousandths(nanos.as_millis_f64())
}

/// Seconds, rounded to milliseconds.
fn seconds(nanos: Nanos) -> f64 {
    thousandths(nanos.as_secs_f64())
}

fn load_counts(run: &Run) -> Counts {
    let mut counts = [0; 3];
    for operation in run.history.operations.iter().filter(|o| !o.is_final) {
        counts[rank(operation.outcome)] += 1;
    }
    Counts { ok: counts[0], fail: counts[1], info: counts[2] }
}

fn latency_rows(run: &Run) -> Vec<LatencyRow> {
    let mut groups: BTreeMap<(String, usize), (u64, Vec<u64>, Outcome)> = BTreeMap::new();
    for operation in run.history.operations.iter().filter(|o| !o.is_final) {
        let group = groups
            .entry((operation.f.clone(), rank(operation.outcome)))
            .or_insert_with(|| (0, Vec::new(), operation.outcome));
        group.0 += 1;
        group.1.extend(latency(&operation).map(|latency| latency.0));
    }
    let row = |((function, _), (count, sample, outcome)): ((String, usize), (u64, Vec<u64>, Outcome))| {
        LatencyRow { function, outcome: outcome_word(outcome), count, quantiles: Quantiles::of(sample) }
    };
    groups.into_iter().map(row).collect()
}

/// The times at which writes were acknowledged, in ascending order; `None` when no client tried to write.
fn ok_writes(run: &Run) -> Option<Vec<Nanos>> {
    let writes = || run.history.operations.iter().filter(|operation| !is_read(operation));
    writes().next()?;
    let mut times: Vec<Nanos> =
        writes().filter(|o| o.outcome == Outcome::Ok).filter_map(|operation| operation.ret).collect();
    times.sort_unstable();
    Some(times)
}

/// The time in which the system was asked to write: the load and, if it did not recover afterwards, the wait for it.
fn tried(run: &Run) -> (Nanos, Nanos) {
    let given_up = run.events.iter().filter_map(|event| match event {
        RunEvent::NotRecovered { time, .. } => Some(*time),
        _ => None,
    });
    (run.load.0, given_up.fold(run.load.1, Nanos::max))
}

/// The intervals between acknowledged writes, from the start of the load to its end.
fn intervals(times: &[Nanos], load: (Nanos, Nanos)) -> Vec<(Nanos, Nanos)> {
    let inside = times.iter().copied().filter(|time| (load.0..=load.1).contains(time));
    let times: Vec<Nanos> = std::iter::once(load.0).chain(inside).chain([load.1]).collect();
    times.windows(2).map(|pair| (pair[0], pair[1])).collect()
}

fn longest(intervals: &[(Nanos, Nanos)]) -> Option<(Nanos, Nanos)> {
    // The first one if several have the same length.
    intervals.iter().copied().max_by_key(|(from, to)| (to.0 - from.0, std::cmp::Reverse(from.0)))
}

/// The minimum length of an interval without an acknowledged write in the timeline.
const MIN_GAP: Nanos = Nanos::from_millis(100);

fn availability(run: &Run, writes: &Option<Vec<Nanos>>, latencies: &[(Nanos, u64)]) -> Availability {
    let all = writes.as_ref().map(|times| intervals(times, tried(run))).unwrap_or_default();
    let found = longest(&all).filter(|(from, to)| to > from);
    let mut lengths: Vec<u64> = all.iter().map(|(from, to)| to.0 - from.0).collect();
    lengths.sort_unstable();
    let median = if lengths.is_empty() { 0 } else { nearest_rank(&lengths, 0.5) };
    let floor = MIN_GAP.0.max(median.saturating_mul(10));
    Availability {
        longest_without_ok_write_ms: found.map(|(from, to)| ms(to - from)),
        from_s: found.map(|(from, _)| seconds(from)),
        to_s: found.map(|(_, to)| seconds(to)),
        longest: found,
        gaps: all.into_iter().filter(|(from, to)| to.0 - from.0 >= floor).collect(),
        outside_faults: outside(run, latencies),
    }
}

fn outside(run: &Run, latencies: &[(Nanos, u64)]) -> Option<Quantiles> {
    let windows = run.fault_windows();
    let outside = latencies.iter().filter(|(start, _)| !is_inside(&windows, *start));
    Quantiles::of(outside.map(|(_, latency)| *latency).collect())
}

/// The start and the latency of each acknowledged operation, in ascending order.
fn ok_latencies(run: &Run) -> Vec<(Nanos, u64)> {
    let acknowledged = run.history.operations.iter().filter(|o| !o.is_final && o.outcome == Outcome::Ok);
    let mut latencies: Vec<_> = acknowledged.filter_map(|o| Some((o.call, latency(&o)?.0))).collect();
    latencies.sort_unstable();
    latencies
}

/// A long run has thousands of faults and millions of operations, so binary searches find the operations of each fault.
fn fault_rows(run: &Run, writes: &Option<Vec<Nanos>>, latencies: &[(Nanos, u64)]) -> Vec<FaultRow> {
    let all = writes.as_ref().map(|times| intervals(times, tried(run))).unwrap_or_default();
    let inside = |(from, to)| {
        let [first, end] = [from, to].map(|time| latencies.partition_point(|(start, _)| *start < time));
        latencies[first..end].iter().map(|(_, latency)| *latency).collect()
    };
    let row = |fault: &crate::faults::Fault| {
        let window = fault.window;
        let overlapping: Vec<(Nanos, Nanos)> = window.map_or_else(Vec::new, |(from, to)| {
            let first = all.partition_point(|gap| gap.1 <= from);
            all[first..].iter().copied().take_while(|gap| gap.0 < to).collect()
        });
        FaultRow {
            fault: fault.id,
            kind: fault.kind.clone(),
            nodes: fault.nodes.iter().map(|node| node.0.clone()).collect(),
            injected_s: fault.window.map(|(from, _)| from).map(seconds),
            healed_s: fault.healed.map(seconds),
            recovery_ms: fault.healed.and_then(|healed| recovery(run, writes, healed)).map(ms),
            longest_without_ok_write_ms: longest(&overlapping).map(|(from, to)| ms(to - from)),
            quantiles: window.and_then(|window| Quantiles::of(inside(window))),
        }
    };
    run.faults.iter().map(row).collect()
}

/// The time from the heal to the first acknowledged write. If the fault was healed at the end of the load, it is the result of
/// the recovery check.
fn recovery(run: &Run, writes: &Option<Vec<Nanos>>, healed: Nanos) -> Option<Nanos> {
    let write = writes.as_ref().and_then(|times| times.get(times.partition_point(|time| *time < healed)));
    write.map(|time| *time - healed).or_else(|| {
        run.events.iter().find_map(|event| match event {
            RunEvent::Recovered { time, .. } if *time >= healed => Some(*time - healed),
            _ => None,
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_exact_by_nearest_rank() {
        let sample: Vec<u64> = (1..=100).rev().map(|n| n * 1_000_000).collect();
        let quantiles = Quantiles::of(sample).unwrap();
        assert_eq!((quantiles.p50_ms, quantiles.p95_ms), (50.0, 95.0));
        assert_eq!((quantiles.p99_ms, quantiles.max_ms), (99.0, 100.0));
        assert_eq!(Quantiles::of(Vec::new()), None);
    }

    #[test]
    fn intervals_without_writes_are_limited_to_the_load() {
        let load = (Nanos(10), Nanos(100));
        assert_eq!(intervals(&[], load), vec![load]);
        let all = intervals(&[Nanos(5), Nanos(20), Nanos(90), Nanos(120)], load);
        assert_eq!(longest(&all), Some((Nanos(20), Nanos(90))));
    }
}
