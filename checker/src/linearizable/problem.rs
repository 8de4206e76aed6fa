//! One partition as the search sees it: calls and returns in real-time order, with a slot or a counter for
//! every open operation.
//!
//! Equal timestamps are concurrent, so calls come before returns at the same time. An operation that returns
//! has a *slot* while it is open. An operation of unknown outcome never returns and stays *pending*. Equivalent
//! pending operations, with the same input, are interchangeable, so only their number is kept, in a *counter*;
//! one without an equivalent keeps its slot to the end. So the search needs one number per kind of pending
//! operation, however many there are.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use history::Nanos;
use rustc_hash::FxHashMap;

use super::bits::{COUNTERS_PER_WORD, WORD_BITS};
use super::numbers::{Kind, Numbered, NumberedCall, Transitions};
use crate::model::Effect;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum EventKind {
    /// An operation is invoked and takes a slot.
    Call,
    /// It returns and frees the slot.
    Return,
    /// An operation of unknown outcome is invoked and counted.
    Pending,
}

/// A call or a return.
#[derive(Debug, Clone, Copy)]
pub(super) struct Event {
    pub call: u32,
    /// A slot or a counter.
    pub place: u32,
    pub kind: EventKind,
}

impl Event {
    pub(super) fn is_return(self) -> bool {
        self.kind == EventKind::Return
    }
}

/// The maximum of one counter; further equivalent operations use another counter.
const MAX_COUNT: u32 = u16::MAX as u32;

/// What the search needs to know of a call.
#[derive(Debug, Clone, Copy)]
pub(super) struct Operation {
    pub kind: Kind,
    /// The index of the event of its return, or [`NEVER`].
    pub returns: u32,
    pub effect: Effect,
    /// Whether it has to take effect before it returns.
    pub is_certain: bool,
}

/// The return of an operation that never returns.
const NEVER: u32 = u32::MAX;

impl Operation {
    /// Takes the place of operations that are not known yet.
    pub(super) const NONE: Self =
        Self { kind: Kind(0), returns: NEVER, effect: Effect::General, is_certain: false };
}

/// The calls of a partition in real-time order.
pub(super) struct Problem<'a> {
    /// See [`Object::is_remote`](super::object::Object::is_remote).
    pub is_remote: bool,
    pub transitions: Transitions<'a>,
    /// The calls, by index.
    pub operations: Vec<Operation>,
    pub events: Vec<Event>,
    /// The maximum number of slots in use at once.
    pub slots: usize,
    /// For every counter one of its operations.
    pub counters: Vec<Operation>,
}

impl<'a> Problem<'a> {
    pub(super) fn new(object: &'a dyn Numbered, calls: &[NumberedCall]) -> Self {
        let operation = |call: &NumberedCall| Operation {
            kind: call.op,
            returns: NEVER,
            effect: object.effect(call.op),
            is_certain: call.is_certain(),
        };
        let mut operations: Vec<Operation> = calls.iter().map(operation).collect();
        let order = order(calls);
        for ((_, _, call), at) in order.iter().zip(0..).filter(|((_, is_return, _), _)| *is_return) {
            operations[*call as usize].returns = at;
        }
        let (counter_of, counters) = assign_counters(&operations);
        let (events, slots) = assign_slots(&order, &counter_of);
        let transitions = Transitions::new(object, calls.len(), slots + counters.len());
        Self { is_remote: object.is_remote(), transitions, operations, events, slots, counters }
    }

    pub(super) fn slot_words(&self) -> usize {
        self.slots.div_ceil(WORD_BITS).max(1)
    }

    /// The number of words for slots and counters.
    pub(super) fn words(&self) -> usize {
        self.slot_words() + self.counters.len().div_ceil(COUNTERS_PER_WORD)
    }

    /// The memory that it uses beside the calls, in bytes, after `more` further states.
    pub(super) fn projected_bytes(&self, more: usize) -> u64 {
        let per_event = size_of::<Event>() + size_of::<(Nanos, bool, u32)>();
        let per_call = size_of::<Operation>() + 2 * size_of::<u32>();
        let calls = self.events.len() * per_event + self.operations.len() * per_call;
        calls as u64 + self.transitions.projected_bytes(more)
    }
}

fn order(calls: &[NumberedCall]) -> Vec<(Nanos, bool, u32)> {
    let mut order: Vec<(Nanos, bool, u32)> = Vec::with_capacity(calls.len() * 2);
    for (at, call) in calls.iter().enumerate() {
        let at = u32::try_from(at).expect("invariant: fewer than 2^32 operations in a history");
        order.push((call.start, false, at));
        order.extend(call.end().map(|end| (end, true, at)));
    }
    order.sort_unstable();
    order
}

/// The counter of an operation that has a slot.
const NO_COUNTER: u32 = u32::MAX;

/// Assigns a counter to every pending operation that has an equivalent.
fn assign_counters(operations: &[Operation]) -> (Vec<u32>, Vec<Operation>) {
    let mut counter_of = vec![NO_COUNTER; operations.len()];
    let mut members: FxHashMap<Kind, Vec<u32>> = FxHashMap::default();
    for (operation, at) in operations.iter().zip(0..).filter(|(operation, _)| operation.returns == NEVER) {
        members.entry(operation.kind).or_default().push(at);
    }
    let mut groups: Vec<Vec<u32>> = members.into_values().filter(|group| group.len() > 1).collect();
    groups.sort_by_key(|group| group[0]);
    let mut counters = Vec::new();
    for chunk in groups.iter().flat_map(|group| group.chunks(MAX_COUNT as usize)) {
        chunk.iter().for_each(|at| counter_of[*at as usize] = counters.len() as u32);
        counters.push(operations[chunk[0] as usize]);
    }
    (counter_of, counters)
}

/// Assigns every operation without a counter the lowest slot that is free while it is open.
fn assign_slots(order: &[(Nanos, bool, u32)], counter_of: &[u32]) -> (Vec<Event>, usize) {
    let mut slot_of = vec![0; counter_of.len()];
    let mut free = BinaryHeap::new();
    let mut slots = 0;
    let mut events = Vec::with_capacity(order.len());
    for &(_, is_return, call) in order {
        let (counter, slot) = (counter_of[call as usize], &mut slot_of[call as usize]);
        let (place, kind) = if counter != NO_COUNTER {
            (counter, EventKind::Pending)
        } else if is_return {
            free.push(Reverse(*slot));
            (*slot, EventKind::Return)
        } else {
            *slot = free.pop().map_or(slots, |Reverse(slot)| slot);
            slots = slots.max(*slot + 1);
            (*slot, EventKind::Call)
        };
        events.push(Event { call, place, kind });
    }
    (events, slots as usize)
}
