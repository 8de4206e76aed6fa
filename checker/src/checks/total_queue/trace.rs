//! What was put into queues and taken out of them, and when a queue was empty.

use history::{NameId, Nanos, Operations, Outcome, ValueId};
use rustc_hash::FxHashMap;

use super::{Delivery, REDELIVERY};
use crate::CheckError;
use crate::checks::writer_index::WriterIndex;
use crate::linearizable::completion;
use crate::linearizable::object::{function, malformed_input, malformed_output, unknown_function};

/// The enqueued and the dequeued values.
#[derive(Debug)]
pub(super) struct Trace {
    pub(super) delivery: Delivery,
    /// The positions of acknowledged enqueues.
    pub(super) enqueued: Vec<usize>,
    pub(super) writers: WriterIndex,
    /// Every removed value, with the position of the operation.
    pub(super) removed: Vec<(ValueId, usize)>,
    /// The same for values that their consumer returned.
    pub(super) returned: Vec<(ValueId, usize)>,
    pub(super) ends: FxHashMap<NameId, End>,
}

/// The end of a queue's history. All times are those of calls, some with the position of the operation.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct End {
    /// The last operation that shows that the queue was empty.
    empty: Option<(Nanos, usize)>,
    /// The last dequeue without a value that shows this only if no later one returned a value.
    found_nothing: Option<(Nanos, usize)>,
    /// The last dequeue with a value.
    found_something: Option<Nanos>,
    /// The number of values that operations of unknown outcome can have removed.
    pub(super) maybe_removed: usize,
    /// Until when a consumer without an answer may hold a value.
    pub(super) held: Nanos,
    /// The consumers of the final phase.
    pub(super) last_consumers: Option<LastConsumers>,
}

/// The consumers of the final phase of a queue.
#[derive(Debug, Clone, Copy)]
pub(super) struct LastConsumers {
    /// The position of the first operation …
    pub(super) first: usize,
    /// … and of the last one.
    pub(super) last: usize,
    pub(super) are_answered: bool,
}

impl End {
    /// The last time at which the queue was empty, and the operation that shows it.
    pub(super) fn empty(self) -> Option<(Nanos, usize)> {
        self.empty.max(self.found_nothing.filter(|(nothing, _)| Some(*nothing) > self.found_something))
    }
}

impl Trace {
    pub(super) fn read(delivery: Delivery, operations: &Operations) -> Result<Self, CheckError> {
        let mut trace = Self {
            delivery,
            enqueued: Vec::new(),
            writers: WriterIndex::default(),
            removed: Vec::new(),
            returned: Vec::new(),
            ends: FxHashMap::default(),
        };
        for at in 0..operations.len() {
            completion(operations, at)?;
            match function(operations, at) {
                "enqueue" | "publish" => trace.enqueue(operations, at)?,
                "receive" | "requeue" => trace.receive(operations, at),
                "dequeue" => trace.dequeue(operations, at),
                "drain" => trace.drain(operations, at)?,
                _ => return Err(unknown_function(operations, at, "queue", FUNCTIONS)),
            }
        }
        Ok(trace)
    }

    pub(super) fn end(&self, key: NameId) -> End {
        self.ends.get(&key).copied().unwrap_or_default()
    }

    fn enqueue(&mut self, operations: &Operations, at: usize) -> Result<(), CheckError> {
        if !self.writers.add(operations, operations.key(at).0, operations.input(at), at) {
            return Err(malformed_input(operations, at, "a value that is unique within the queue"));
        }
        if operations.outcome(at) == Outcome::Ok {
            self.enqueued.push(at);
        }
        Ok(())
    }

    fn dequeue(&mut self, operations: &Operations, at: usize) {
        let (value, begin) = (operations.output(at), operations.call(at));
        let found_nothing = Some((begin, at));
        let has_final_phase = self.delivery != Delivery::Unstated;
        let end = self.ends.entry(operations.key(at)).or_default();
        match operations.outcome(at) {
            Outcome::Ok if !value.is_absent() => {
                end.found_something = end.found_something.max(Some(begin));
                self.removed.push((value, at));
            }
            Outcome::Ok if operations.is_final(at) => end.empty = end.empty.max(found_nothing),
            Outcome::Ok if !has_final_phase => {
                end.found_nothing = end.found_nothing.max(found_nothing);
            }
            Outcome::Ok | Outcome::Fail => {}
            Outcome::Info => end.maybe_removed = end.maybe_removed.saturating_add(1),
        }
    }

    fn receive(&mut self, operations: &Operations, at: usize) {
        let (value, outcome) = (operations.output(at), operations.outcome(at));
        let end = self.ends.entry(operations.key(at)).or_default();
        if operations.is_final(at) {
            let none = LastConsumers { first: at, last: at, are_answered: false };
            let consumers = end.last_consumers.get_or_insert(none);
            consumers.last = at;
            consumers.are_answered |= outcome == Outcome::Ok;
        }
        match outcome {
            Outcome::Ok if value.is_absent() && operations.is_final(at) => {
                end.empty = end.empty.max(Some((operations.call(at), at)));
            }
            Outcome::Ok if value.is_absent() => {}
            Outcome::Ok if function(operations, at) == "receive" => self.removed.push((value, at)),
            Outcome::Ok => self.returned.push((value, at)),
            Outcome::Fail => {}
            Outcome::Info => end.held = end.held.max(held_until(operations, at)),
        }
    }

    fn drain(&mut self, operations: &Operations, at: usize) -> Result<(), CheckError> {
        let end = self.ends.entry(operations.key(at)).or_default();
        match operations.outcome(at) {
            Outcome::Ok => {
                let list = operations.values().list(operations.output(at));
                let list = list.ok_or_else(|| malformed_output(operations, at, "a list of values"))?;
                self.removed.extend(list.iter().map(|value| (*value, at)));
                if operations.is_final(at) || self.delivery == Delivery::Unstated {
                    end.empty = end.empty.max(Some((operations.call(at), at)));
                }
            }
            Outcome::Fail => {}
            Outcome::Info => end.maybe_removed = usize::MAX,
        }
        Ok(())
    }
}

/// Until when the consumer of an operation may hold a value.
pub(super) fn held_until(operations: &Operations, at: usize) -> Nanos {
    operations.ret(at).map_or(Nanos(u64::MAX), |end| end + REDELIVERY)
}

const FUNCTIONS: &str = "`enqueue`, `dequeue` and `drain`, or `publish`, `receive` and `requeue`";
