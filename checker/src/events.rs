//! The events of a run by their kinds. For the crates of shakedown; not part of the public API.

use history::{FaultPhase, Nanos, NodeId, Operations, Outcome, RunEvent, RunPhase};
use rustc_hash::FxHashSet;

use crate::grouping::Keyed;

/// Whether the operation at a position is a `crash` of the workload `log`, which replaces a client. It ends
/// `info` because its process must end, and sends no request.
pub fn is_client_replacement(operations: &Operations, at: usize) -> bool {
    let names = operations.names();
    operations.outcome(at) == Outcome::Info
        && names.find("crash") == Some(operations.function(at))
        && names.find("poll").is_some()
}

/// The fields of [`RunEvent::Fault`].
pub struct FaultEvent<'a> {
    pub time: Nanos,
    pub fault: u32,
    pub kind: &'a str,
    pub phase: FaultPhase,
    pub nodes: &'a [NodeId],
    pub leaves_quorum: Option<bool>,
    pub detail: &'a str,
}

pub fn fault_events(events: &[RunEvent]) -> impl Iterator<Item = FaultEvent<'_>> {
    events.iter().filter_map(|event| match *event {
        RunEvent::Fault { time, fault, ref kind, phase, ref nodes, leaves_quorum, ref detail } => {
            Some(FaultEvent { time, fault, kind, phase, nodes, leaves_quorum, detail })
        }
        _ => None,
    })
}

/// Whether it is a fault like `power@acked`. What follows a colon may be any text.
pub fn waits_for_event(kind: &str) -> bool {
    kind.split(':').next().is_some_and(|name| name.contains('@'))
}

/// The numbers of the faults that have such an event.
pub fn faults(events: &[RunEvent], is_wanted: &dyn Fn(&FaultEvent) -> bool) -> FxHashSet<u32> {
    fault_events(events).filter(is_wanted).map(|event| event.fault).collect()
}

/// A time in which a fault was active.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Window {
    /// The position of the fault in the schedule.
    pub fault: u32,
    pub from: Nanos,
    pub to: Nanos,
    pub leaves_quorum: bool,
}

/// The windows of all injected faults. The window of a fault that was never healed extends to the end.
pub fn windows(operations: &Operations, events: &[RunEvent]) -> Vec<Window> {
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

/// The fields of [`RunEvent::Replica`].
#[derive(Clone, Copy)]
pub struct Replica<'a> {
    pub time: Nanos,
    pub node: &'a NodeId,
    pub applied: u64,
    pub digest: &'a str,
}

/// The replicas of each examination that has any. Between two examinations a fault or a phase begins.
pub fn replicas(events: &[RunEvent]) -> Vec<Vec<Replica<'_>>> {
    let is_boundary = |event: &RunEvent| {
        matches!(event, RunEvent::Phase { .. } | RunEvent::Fault { phase: FaultPhase::Injected, .. })
    };
    let examinations = events.split(is_boundary).map(|events| {
        Vec::from_iter(events.iter().filter_map(|event| {
            let RunEvent::Replica { time, ref node, applied, ref digest } = *event else { return None };
            Some(Replica { time, node, applied, digest })
        }))
    });
    examinations.filter(|replicas| !replicas.is_empty()).collect()
}

/// The times in which the load paused for an examination of the nodes.
#[doc(hidden)]
pub fn pauses(events: &[RunEvent]) -> Vec<(Nanos, Nanos)> {
    let mut pauses = Vec::new();
    for (at, event) in events.iter().enumerate().filter(|(_, event)| RunPhase::Pause.begins_with(event)) {
        let next = events[at + 1..].iter().find(|later| matches!(later, RunEvent::Phase { .. }));
        let end = next.or(events.last()).unwrap_or(event);
        pauses.push((event.time(), end.time().max(event.time())));
    }
    pauses
}

/// The times in which the harness was stalled.
pub fn stalls(events: &[RunEvent]) -> Vec<(Nanos, Nanos)> {
    Vec::from_iter(events.iter().filter_map(|event| match *event {
        RunEvent::Stall { time, length } => Some((time, time + length)),
        _ => None,
    }))
}

/// How much of a time lies in stalls.
pub fn stalled(stalls: &[(Nanos, Nanos)], from: Nanos, to: Nanos) -> Nanos {
    Nanos(stalls.iter().map(|(begin, end)| (to.min(*end) - from.max(*begin)).0).sum())
}
