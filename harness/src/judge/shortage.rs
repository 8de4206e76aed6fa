//! What it means that shakedown ran out of descriptors, threads or memory, or lost its guardian.
//!
//! From then on a failure to serve says nothing about the system, because clients, links and disks fail by themselves. What the
//! system has answered is still evidence, and so is everything before.

use checker::incident::{Excuse, Incident};
use history::{Caveat, History, Nanos, Operation, Outcome, RunEntry, RunEvent};

/// When the first one began, and the caveat that excuses the failures of nodes from then on.
pub(super) fn first(entries: &[RunEntry]) -> Option<(Nanos, Caveat)> {
    let marked = entries.iter().filter(|entry| entry.explains_failures);
    let RunEvent::Infrastructure { time, detail } = &marked.min_by_key(|entry| entry.event.time())?.event
    else {
        return None;
    };
    Some((*time, Caveat::MachineFailure { time: *time, node: None, detail: detail.clone() }))
}

/// Whether an operation had not ended when the shortage began.
pub(super) fn has_met(operation: &Operation, since: Nanos) -> bool {
    operation.ret.is_none_or(|end| end >= since)
}

/// History and events as they would be if the run had been killed at that time.
pub(super) fn before(history: &History, events: &[RunEvent], since: Nanos) -> (History, Vec<RunEvent>) {
    let cut = |operation: Operation| match has_met(&operation, since) {
        true => Operation { ret: None, outcome: Outcome::Info, ..operation },
        false => operation,
    };
    let operations = history.operations.iter().filter(|operation| operation.call < since).map(cut).collect();

    let events = events.iter().filter(|event| event.time() < since).cloned().collect();
    (History { operations, ..History::default() }, events)
}

/// Excuses the doubts that had not arisen before the shortage, if there was one.
pub(super) fn excuse_doubts(incidents: &mut [Incident], shortage: Option<Nanos>) {
    let Some(since) = shortage else { return };

    for doubt in incidents.iter_mut().filter(|incident| incident.standing.is_doubt()) {
        if doubt.first().is_none_or(|occurrence| occurrence.to >= since) {
            *doubt = std::mem::take(doubt).excused(Excuse::Machine);
        }
    }
}
