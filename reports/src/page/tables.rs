//! The tables of a run's page: its coverage, its faults and their impact on clients, and all other events of the cluster.
//!
//! A long run has hundreds of faults. The page shows those with the longest time without service, and `nemesis.jsonl` has all.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use checker::{CheckOutcome, Counts, FaultTally, Verdict};
use history::{FaultPhase, Nanos, RunEntry};
use internal::lists::Order;
use judge::text::fault_name;

use crate::events::{describe, describe_entry, incident};
use crate::faults::{Fault, IDLE, Role};
use crate::latency::impact::KindRow;
use crate::latency::millis;
use crate::load::{Run, meets};
use crate::metrics::{LatencyRow, Metrics, Quantiles};

use crate::text::{clip, grouped, joined, or_dash, span};

const MAX_FUNCTIONS: usize = 40;
/// How many of the faults with the longest time to recover are always listed.
const WORST: usize = 10;
/// How many faults the log has. With more faults it has only the worst ones, and those that failed.
const MAX_FAULTS: usize = 100;
const MAX_EVENTS: usize = 300;
/// The maximum length of a text, in characters.
const TEXT_CHARACTERS: usize = 500;

/// The rows that a table shows, and the number of the others.
type Rows<T> = (Vec<T>, usize);

/// The operations of each function, and their total at the end: all of them, and those that started while a fault was active.
pub(super) fn functions(run: &Run) -> Rows<(String, [Counts; 2])> {
    let windows = run.fault_windows();
    let (mut table, mut total) = (BTreeMap::new(), [Counts::default(); 2]);
    for operation in run.history.operations.iter() {
        let columns = 1 + usize::from(meets(&windows, operation.call, operation.call));
        for row in [&mut total, table.entry(operation.f).or_default()] {
            row[..columns].iter_mut().for_each(|counts| counts.add(operation.outcome));
        }
    }
    let hidden = table.len().saturating_sub(MAX_FUNCTIONS);
    (table.into_iter().take(MAX_FUNCTIONS).chain([("total".to_owned(), total)]).collect(), hidden)
}

pub(super) fn with_total(counts: Counts) -> [String; 4] {
    [counts.ok, counts.fail, counts.info, counts.all()].map(grouped)
}

/// A warning when a kind of fault was not verified or had no effect.
pub(super) fn remark(tally: &FaultTally) -> &'static str {
    match tally {
        _ if tally.evidenced < tally.injected => "not all verified",
        FaultTally { injected: 0, .. } => "never injected",
        FaultTally { effective: 0, .. } => "no effect observed",
        _ => "",
    }
}

pub(super) fn has_remarks(tallies: &[FaultTally]) -> bool {
    tallies.iter().any(|tally| !remark(tally).is_empty())
}

pub(super) fn has_notes(verdict: &Verdict) -> bool {
    verdict.checks.iter().flat_map(|check| &check.note).any(|note| !note.is_empty())
}

/// Whether a check may have reached a limit, so that its time and memory matter.
pub(super) fn has_limits(verdict: &Verdict) -> bool {
    verdict.checks.iter().any(|check| check.outcome == CheckOutcome::Unknown && !check.is_untested())
}

/// The ids of the faults of the load with the longest time to recover.
fn worst(metrics: &Metrics) -> Vec<u32> {
    let mut rows = Vec::from_iter(metrics.faults.iter().filter(|row| row.is_in_load));
    rows.order_by_key(|row| Reverse(row.time_to_serve_ms.map_or(u64::MAX, |ms| (ms * 1e3) as u64)));
    rows.iter().take(WORST).map(|row| row.fault).collect()
}

/// Median, 95 %, 99 % and maximum.
pub(super) fn latencies(quantiles: &Option<Quantiles>) -> [String; 4] {
    quantiles.map_or([None; 4], |q| [q.p50_ms, q.p95_ms, q.p99_ms, q.max_ms].map(Some)).map(duration)
}

fn duration(ms: Option<f64>) -> String {
    or_dash(ms.map(millis))
}

/// Response times by function and outcome.
pub(super) fn response_times(metrics: &Metrics) -> Rows<&LatencyRow> {
    let functions = metrics.latency.chunk_by(|one, next| one.function == next.function);
    let rows: Vec<_> = functions.take(MAX_FUNCTIONS).flatten().collect();
    let hidden = metrics.latency.len() - rows.len();
    (rows, hidden)
}

/// `kill, leader ★`.
pub(super) fn kind_name(row: &KindRow, metrics: &Metrics) -> String {
    let name = clip(fault_name(&row.kind), 60);
    let is_split = metrics.fault_kinds.iter().any(|other| other.kind == row.kind && other.hit.is_some());
    match row.hit {
        Some(Role::Leader) => format!("{name}, leader\u{a0}★"),
        Some(Role::Majority) => format!("{name}, majority"),
        Some(Role::Followers) => format!("{name}, followers"),
        None if is_split => format!("{name}, other"),
        None => name,
    }
}

/// The kinds of faults that have figures of their own. A pause of all clients costs the system nothing.
pub(super) fn costs(metrics: &Metrics) -> Vec<&KindRow> {
    metrics.fault_kinds.iter().filter(|row| row.count > row.overlapping && row.kind != IDLE).collect()
}

/// The row of [`costs`] with the longest time to recover, unless none had an outage.
pub(super) fn costliest(metrics: &Metrics) -> Option<String> {
    let longest = |row: &&KindRow| row.time_to_serve.max_ms.unwrap_or(f64::INFINITY);
    let rows = costs(metrics).into_iter().filter(|row| longest(row) > 0.0);
    let row = rows.max_by(|one, other| longest(one).total_cmp(&longest(other)))?;
    Some(format!("{}: {}", kind_name(row, metrics), time_to_recover(row.time_to_serve.max_ms)))
}

/// The median response time, and its 99th percentile with waiting.
pub(super) fn during(KindRow { during, .. }: &KindRow) -> [String; 2] {
    [during.with_timeouts.map(|all| all.p50_ms), during.with_waiting.map(|all| all.p99_ms)].map(duration)
}

fn time_to_recover(ms: Option<f64>) -> String {
    match ms {
        None => "not recovered".to_owned(),
        Some(ms) if ms > 0.0 => millis(ms),
        Some(_) => "no outage".to_owned(),
    }
}

/// The median and the longest time to recover, each with its percentage of the longest one of the run.
pub(super) fn recoveries(row: &KindRow, metrics: &Metrics) -> [(String, f64); 2] {
    let all = metrics.fault_kinds.iter().flat_map(|row| [row.time_to_serve.p50_ms, row.time_to_serve.max_ms]);
    let scale_ms = all.flatten().fold(1.0, f64::max);

    let median = row.time_to_serve.p50_ms;
    let longest = row.time_to_serve.max_ms;
    [median, longest].map(|ms| (time_to_recover(ms), (100.0 * ms.unwrap_or(scale_ms) / scale_ms).round()))
}

/// The faults in the order of the schedule.
pub(super) fn faults<'a>(run: &'a Run, metrics: &Metrics) -> Rows<&'a Fault> {
    let worst = worst(metrics);
    let is_listed = |fault: &&Fault| {
        run.faults.len() <= MAX_FAULTS || worst.contains(&fault.id) || fault.reached(FaultPhase::Failed)
    };
    let rows: Vec<_> = run.faults.iter().filter(is_listed).take(MAX_FAULTS).collect();
    let hidden = run.faults.len() - rows.len();
    (rows, hidden)
}

/// A cell with a text of any length.
pub(super) fn cell(text: String) -> String {
    or_dash((!text.is_empty()).then(|| clip(&text, TEXT_CHARACTERS)))
}

/// A description of the injected fault, or why it was skipped or failed.
pub(super) fn details(fault: &Fault) -> String {
    let phases = [FaultPhase::Skipped, FaultPhase::Failed, FaultPhase::Injected];
    let [skipped, failed, injected] = phases.map(|phase| fault.details_with_groups(phase));
    let quorum = if fault.leaves_quorum == Some(false) { "leaves no quorum" } else { "" };
    cell(joined(&[&skipped, &failed, &injected, quorum], "; "))
}

/// The start, the end and the duration.
pub(super) fn times(Fault { window, healed, .. }: &Fault) -> [String; 3] {
    let [start, end] = [window.map(|(from, _)| from), *healed].map(|time| Some(time?.to_string()));
    [start, end, window.map(|(from, to)| span(to - from))].map(or_dash)
}

pub(super) fn status(fault: &Fault) -> &'static str {
    match fault {
        _ if fault.reached(FaultPhase::Failed) => "failed",
        Fault { window: None, .. } => "skipped",
        Fault { healed: None, .. } => "not healed",
        _ if fault.reached(FaultPhase::Verified) => "healed",
        _ => "not verified",
    }
}

/// All other events in the recorded order, each with its time and whether it indicates a failure. Those are omitted last.
pub(super) fn events(run: &Run) -> Rows<(Nanos, String, bool)> {
    let row = |entry: &RunEntry| {
        let event = &entry.event;
        let text = describe_entry(entry).or_else(|| describe(event))?;
        Some((event.time(), clip(&text, TEXT_CHARACTERS), incident(event).is_some()))
    };
    let mut rows: Vec<_> = run.entries.iter().filter_map(row).collect();
    let hidden = rows.len().saturating_sub(MAX_EVENTS);
    let mut taken = rows.iter().filter(|(.., is_problem)| *is_problem).count();
    rows.retain(|(.., is_problem)| {
        taken += usize::from(!is_problem);
        *is_problem || taken <= MAX_EVENTS
    });
    rows.truncate(MAX_EVENTS);
    (rows, hidden)
}
