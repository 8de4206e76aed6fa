//! What it means that shakedown ran out of descriptors, threads or memory, or lost its guardian.
//!
//! From then on a failure to serve says nothing about the system, because clients, links and disks fail by themselves. What the
//! system has answered is still evidence, and so is everything before.

use history::{History, Nanos, Operation, Outcome, RunEvent};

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
