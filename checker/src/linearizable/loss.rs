//! Tells a lost write from a stale read. Both are a read that misses an acknowledged write.
//!
//! The write is lost if all later reads miss it too, up to the final reads after healing. A history without
//! final reads does not show that, and neither does one in which another change may have replaced the value.

use history::{Operations, Outcome};

use super::noun::Noun;
use super::numbers::{Numbered, NumberedCall};
use super::partition::Partition;
use super::shrink::Core;
use crate::model::Effect;

/// Whether a call is a final one, and all final calls with its function and argument have its result.
pub(super) fn is_final_state(operations: &Operations, partition: &Partition, call: &NumberedCall) -> bool {
    let own = call.position as usize;
    let asks_the_same = |at: &usize| {
        operations.is_final(*at)
            && operations.outcome(*at) == Outcome::Ok
            && operations.function(*at) == operations.function(own)
            && operations.input(*at) == operations.input(own)
    };

    let mut finals = partition.positions.iter().map(|at| *at as usize).filter(asks_the_same);
    operations.is_final(own) && finals.all(|at| operations.output(at) == operations.output(own))
}

/// Whether the failing call of a core misses a write that is gone. `is_stale`: its result was right earlier.
pub(super) fn is_lost(
    object: &dyn Numbered,
    operations: &Operations,
    partition: &Partition,
    core: &Core,
    is_stale: bool,
) -> bool {
    let read = &core.calls[core.failing];
    let read_at = read.position as usize;
    let is_change = |call: &NumberedCall| object.effect(call.op) != Effect::Pure;

    let mut later_reads = partition.positions.iter().map(|at| *at as usize).filter(|at| {
        operations.outcome(*at) == Outcome::Ok
            && operations.function(*at) == operations.function(read_at)
            && operations.input(*at) == operations.input(read_at)
            && (operations.is_final(*at) || operations.ret(*at) >= Some(read.start))
    });
    if is_change(read) || !later_reads.clone().any(|at| operations.is_final(at)) {
        return false;
    }

    let calls = partition.positions.iter().filter_map(|at| object.call(operations, *at as usize).ok()?);
    let changes: Vec<NumberedCall> = calls.filter(is_change).collect();
    let mut acknowledged = core.calls.iter().filter(|call| is_change(call) && call.ended_before(read.start));

    // A set or a list that only grows has lost the element, whatever was added later.
    let values = operations.values();
    let is_addition = |call: &NumberedCall| {
        matches!(operations.names().get(operations.function(call.position as usize)), Some("add" | "append"))
    };
    if matches!(object.noun(), Noun::Set | Noun::List) && changes.iter().all(is_addition) {
        return acknowledged.any(|addition| {
            let element = operations.input(addition.position as usize);
            let lacks = |at| values.list(operations.output(at)).is_some_and(|all| !all.contains(&element));
            later_reads.clone().all(lacks)
        });
    }

    // A read can also be stale because another read saw a write that was never acknowledged.
    let last = core.calls.iter().filter(|call| call.ended_before(read.start)).max_by_key(|call| call.start);
    is_stale
        && last.is_some_and(is_change)
        && changes.iter().all(|change| change.start < read.start)
        && later_reads.all(|at| operations.output(at) == operations.output(read_at))
}
