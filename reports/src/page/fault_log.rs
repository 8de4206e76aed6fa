//! The faults of a run, their impact on clients, and all other events of the cluster.
//!
//! A long run has hundreds of faults. The page shows those with the longest time without service, and `nemesis.jsonl` has all.

use std::cmp::Reverse;

use history::{FaultPhase, Nanos, RunEvent};

use crate::faults::{Fault, fault_name};
use crate::load::Run;
use crate::metrics::{FaultRow, Metrics, Quantiles};
use crate::partition::fault_words;
use crate::text::{at, clip, span};

/// How many faults are compared.
pub(super) const WORST: usize = 10;
/// How many faults the log has. With more faults it has only the compared ones, and those that failed.
const MAX_FAULTS: usize = 100;
/// How many events are listed.
const MAX_EVENTS: usize = 300;
/// The maximum length of a text, in characters.
const TEXT_CHARACTERS: usize = 500;

/// A row of the table of faults.
pub(super) struct FaultView {
    pub(super) id: u32,
    pub(super) style: usize,
    pub(super) kind: String,
    pub(super) nodes: String,
    /// A description of the injected fault, or why it was skipped or failed.
    pub(super) details: String,
    pub(super) from: String,
    pub(super) to: String,
    pub(super) duration: String,
    pub(super) status: &'static str,
    pub(super) verification: String,
    pub(super) effect: String,
}

/// Latency and availability during one fault.
pub(super) struct BehaviourRow {
    pub(super) name: String,
    pub(super) style: Option<usize>,
    /// Median, 95 %, 99 %, max.
    pub(super) latency: [String; 4],
    pub(super) gap: String,
    pub(super) recovery: String,
}

/// An event that does not belong to a fault.
pub(super) struct EventRow {
    pub(super) time: String,
    pub(super) text: String,
    /// Whether it indicates a failure.
    pub(super) is_problem: bool,
}

/// The faults in the order of the schedule. The second value is the number of omitted faults.
pub(super) fn faults(run: &Run, metrics: &Metrics) -> (Vec<FaultView>, usize) {
    let worst: Vec<u32> = worst(metrics).iter().map(|row| row.fault).collect();
    let is_listed = |fault: &&Fault| {
        run.faults.len() <= MAX_FAULTS || worst.contains(&fault.id) || fault.reached(FaultPhase::Failed)
    };
    let listed = run.faults.iter().filter(is_listed).take(MAX_FAULTS);
    let rows: Vec<FaultView> = listed.map(view).collect();
    let hidden = run.faults.len() - rows.len();
    (rows, hidden)
}

/// The faults with the longest time without an acknowledged write, the longest first.
fn worst(metrics: &Metrics) -> Vec<&FaultRow> {
    let mut rows: Vec<&FaultRow> = metrics.faults.iter().filter(|row| row.injected_s.is_some()).collect();
    let microseconds = |ms: Option<f64>| (ms.unwrap_or_default() * 1e3) as u64;
    rows.sort_by_key(|row| (Reverse(microseconds(row.longest_without_ok_write_ms)), row.fault));
    rows.truncate(WORST);
    rows
}

fn view(fault: &Fault) -> FaultView {
    let window = fault.window;
    let or_dash =
        |text: String| if text.is_empty() { "–".to_owned() } else { clip(&text, TEXT_CHARACTERS) };
    let phases = [FaultPhase::Skipped, FaultPhase::Failed, FaultPhase::Injected];
    let description = |phase: &FaultPhase| fault_words(&fault.kind, &fault.details(*phase));
    let mut details: Vec<String> = phases.iter().map(description).filter(|text| !text.is_empty()).collect();
    if fault.leaves_quorum == Some(false) {
        details.push("leaves no quorum".to_owned());
    }
    FaultView {
        id: fault.id,
        style: fault.style,
        kind: clip(fault_name(&fault.kind), 60),
        nodes: or_dash(fault.node_list()),
        details: or_dash(details.join("; ")),
        from: window.map_or_else(|| "–".to_owned(), |(from, _)| at(from)),
        to: fault.healed.map_or_else(|| "–".to_owned(), at),
        duration: window.map_or_else(|| "–".to_owned(), |(from, to)| span(to - from)),
        status: status(fault),
        verification: or_dash(fault.details(FaultPhase::Verified)),
        effect: or_dash(fault.details(FaultPhase::Effect)),
    }
}

fn status(fault: &Fault) -> &'static str {
    if fault.reached(FaultPhase::Failed) {
        "failed"
    } else if fault.window.is_none() {
        "skipped"
    } else if fault.healed.is_none() {
        "not healed"
    } else if !fault.reached(FaultPhase::Verified) {
        "not verified"
    } else {
        "healed"
    }
}

/// Latency and availability during the worst faults, after a row for the time without faults as the baseline. The second value is
/// the number of omitted faults.
pub(super) fn behaviour(run: &Run, metrics: &Metrics) -> (Vec<BehaviourRow>, usize) {
    let baseline = BehaviourRow {
        name: format!("no fault{}", metrics.load_rate.remark()),
        style: None,
        latency: cells(metrics.availability.outside_faults),
        gap: "–".to_owned(),
        recovery: "–".to_owned(),
    };
    let worst = worst(metrics);
    let injected = metrics.faults.iter().filter(|row| row.injected_s.is_some()).count();
    let rows = worst.iter().filter_map(|row| {
        let fault = run.faults.iter().find(|fault| fault.id == row.fault)?;
        let from =
            fault.window.map(|(from, _)| from).map_or_else(String::new, |from| format!(", {}", at(from)));
        Some(BehaviourRow {
            name: format!("#{} {}{from}", fault.id, clip(&fault.label(), 80)),
            style: Some(fault.style),
            latency: cells(row.quantiles),
            gap: duration(row.longest_without_ok_write_ms),
            recovery: duration(row.recovery_ms),
        })
    });
    (std::iter::once(baseline).chain(rows).collect(), injected - worst.len())
}

fn cells(quantiles: Option<Quantiles>) -> [String; 4] {
    let values = quantiles.map(|q| [q.p50_ms, q.p95_ms, q.p99_ms, q.max_ms]);
    values.map_or_else(
        || [const { String::new() }; 4].map(|_| "–".to_owned()),
        |v| v.map(|ms| duration(Some(ms))),
    )
}

fn duration(ms: Option<f64>) -> String {
    ms.map_or_else(|| "–".to_owned(), |ms| span(Nanos((ms * 1e6).round() as u64)))
}

/// All other events, in the recorded order. The second value is the number of omitted events. Events that indicate failures are
/// omitted last.
pub(super) fn events(run: &Run) -> (Vec<EventRow>, usize) {
    let all: Vec<EventRow> = run.events.iter().filter_map(event).collect();
    let hidden = all.len().saturating_sub(MAX_EVENTS);
    let mut room = MAX_EVENTS.saturating_sub(all.iter().filter(|row| row.is_problem).count());
    let is_shown = |row: &EventRow| {
        let fits = row.is_problem || room > 0;
        room = room.saturating_sub(usize::from(!row.is_problem));
        fits
    };
    (all.into_iter().filter(is_shown).take(MAX_EVENTS).collect(), hidden)
}

fn event(event: &RunEvent) -> Option<EventRow> {
    let normal = |text: String| Some((text, false));
    let problem = |text: String| Some((text, true));
    let (text, is_problem) = match event {
        RunEvent::Fault { .. } => None,
        RunEvent::Phase { name, .. } => normal(format!("phase {name}")),
        RunEvent::Held { detail, .. } => normal(detail.clone()),
        RunEvent::Started { node, pid, generation, .. } if *generation == 0 => {
            normal(format!("{node} started, pid {pid}"))
        }
        RunEvent::Started { node, pid, generation, .. } => {
            normal(format!("{node} restarted, pid {pid}, start number {}", generation + 1))
        }
        RunEvent::Exited { node, pid, status, licensed: true, .. } => {
            normal(format!("{node} exited as expected: {status}, pid {pid}"))
        }
        RunEvent::Exited { node, pid, status, .. } => {
            problem(format!("{node} exited unexpectedly: {status}, pid {pid}"))
        }
        RunEvent::RestartFailed { node, detail, .. } => problem(format!("{node} did not restart: {detail}")),
        RunEvent::ForbiddenLog { node, file, line, text, .. } => {
            problem(format!("{node} {file}:{line} contains a forbidden message: {text}"))
        }
        RunEvent::Protocol { detail, .. } => problem(detail.clone()),
        RunEvent::Messages { between_nodes, .. } => {
            normal(format!("the nodes have exchanged {between_nodes} messages"))
        }
        RunEvent::LogsSearched { lines, .. } => normal(format!("{lines} log lines searched")),
        RunEvent::Leader { node: Some(node), term, .. } => {
            normal(format!("{node} is the leader, term {term}"))
        }
        RunEvent::Leader { node: None, .. } => normal("no leader detected".to_owned()),
        RunEvent::FirstAcknowledged { .. } => normal("first acknowledged write".to_owned()),
        RunEvent::Asked { functions, .. } => normal(format!("asked after healing: {}", functions.join(", "))),
        RunEvent::Recovered { after, .. } => normal(format!("recovered {} after healing", span(*after))),
        RunEvent::NotRecovered { limit, .. } => problem(format!("not recovered within {}", span(*limit))),
        RunEvent::Replica { node, applied, digest, .. } => {
            normal(format!("{node} has applied {applied}, digest {digest}"))
        }
        RunEvent::Stall { length, .. } => {
            normal(format!("the test harness was stalled for {}", span(*length)))
        }
        RunEvent::Bypass { detail, .. } => {
            problem(format!("a connection between nodes bypasses the links: {detail}"))
        }
        RunEvent::Infrastructure { detail, .. } => problem(format!("infrastructure: {detail}")),
        RunEvent::FailedFast { .. } => problem("found a violation; the load was stopped".to_owned()),
        RunEvent::Interrupted { .. } => problem("interrupted by the user".to_owned()),
    }?;
    Some(EventRow { time: at(event.time()), text: clip(&text, TEXT_CHARACTERS), is_problem })
}
