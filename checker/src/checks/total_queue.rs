//! Queues that deliver every enqueued value and no others, in any order.
//!
//! | function | input | output |
//! |---|---|---|
//! | `enqueue` | a value that is unique within the queue | none |
//! | `dequeue` | none | a value, or `null` when the queue was empty |
//! | `drain` | none | the list of all remaining values |
//! | `publish` | as `enqueue` | none |
//! | `receive` | none | a value, which the consumer then acknowledged, or `null` when the queue was empty |
//! | `requeue` | none | the same, but the consumer returned the value to the queue |
//!
//! The final phase dequeues until the queue is empty, or drains it. If deliveries need an acknowledgement, it must
//! start after unacknowledged values were delivered again.
//!
//! * `unexpected`: a value was dequeued that was never enqueued, or whose enqueue failed;
//! * `duplicate`: a value was dequeued twice, which [at-least-once delivery](Delivery::AtLeastOnce) allows;
//! * `lost`: an acknowledged value was never dequeued, although the queue was empty later.
//!
//! A dequeue of unknown outcome may have removed one value, and such a drain any number of them. So with exactly-once
//! delivery, values are lost only when more are missing than these operations can have removed. Jepsen's `total-queue`
//! counts all missing values as lost, and allows duplicates. The order is checked by
//! [`linearizable`](crate::linearizable()) queues.
//!
//! What [`message_queue`] checks is delivered until it is acknowledged. A consumer that did not answer, or returned a
//! value, may hold it for up to [`REDELIVERY`] longer. So a value is lost only if the queue was empty after that.
//! `unavailable` means that a queue answered no consumer for so long in the final phase.
//!
//! If the queue was never found empty, a value that was not dequeued may be lost or still in the queue. The note of
//! the result contains the number of these values.

#[cfg(test)]
mod tests;

use history::{History, NameId, Nanos, Operations, Outcome, ValueId};
use internal::lists::Order;
use rustc_hash::FxHashMap;

use crate::checks::inspection::{Doubt, Inspection, Proof, Row, inspect};
use crate::checks::writer_index::{PerValue, WriterIndex};
use crate::grouping::Keyed;
use crate::linearizable::object::function;
use crate::text::{Text, count, grouped, notes};
use crate::verdict::Unchecked;
use crate::{Budget, CheckError, Finding};

/// The number of times that a queue may deliver a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Delivery {
    /// Exactly once.
    Once,
    /// Until the delivery is acknowledged. A value that a dequeue of unknown outcome removed is delivered again.
    AtLeastOnce,
    /// Unknown, for histories without a final phase: a value may be delivered again, and a dequeue of unknown outcome
    /// may have removed one for good. The queue was empty after every drain, and at a dequeue without a value when no
    /// later one returned a value.
    Unstated,
}

/// The time limit for a value to return to the queue after its consumer has gone, and for a queue to answer after all
/// faults were healed. A run empties its queues for longer.
pub const REDELIVERY: Nanos = Nanos::from_millis(10_000);

/// Checks message queues, one per key: every acknowledged value is received at least once.
///
/// # Errors
/// Those of [`total_queue`].
pub fn message_queue(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let trace = Trace::read(Delivery::AtLeastOnce, &history.operations)?;
    Ok(inspect("message-queue", history, budget, |inspection| trace.judge(inspection)))
}

/// Checks queues, one per key.
///
/// # Errors
/// When an operation is not one of a queue, or a value is enqueued twice.
pub fn total_queue(delivery: Delivery, history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let trace = Trace::read(delivery, &history.operations)?;
    Ok(inspect("total-queue", history, budget, |inspection| trace.judge(inspection)))
}

/// The number of acknowledged values that were never removed from queues and stacks with a linearizable history. There,
/// every removed value was inserted before, so it is the difference of two counts, except for values that were inserted
/// with an unknown outcome.
pub(crate) fn never_removed(operations: &Operations) -> usize {
    let [enqueue, push] =
        ["enqueue", "push"].map(|name| operations.names().find(name).unwrap_or(NameId::NONE));
    let inserts = |at: usize| [enqueue, push].contains(&operations.function(at));
    let (mut remaining, mut unknown) = (0_i64, Vec::new());
    for at in 0..operations.len() {
        match operations.outcome(at) {
            // Whether an operation inserts cannot be predicted, so there is no branch on it.
            Outcome::Ok => {
                let (inserts, found_nothing) = (inserts(at), operations.output(at).is_absent());
                remaining += i64::from(inserts) - i64::from(!inserts & !found_nothing);
            }
            Outcome::Info if inserts(at) => unknown.push(at),
            Outcome::Info | Outcome::Fail => {}
        }
    }
    if unknown.is_empty() {
        return usize::try_from(remaining).unwrap_or(0);
    }
    // Values that operations of unknown outcome may have inserted are counted one by one.
    let value = |at: &usize| (operations.key(*at), operations.input(*at));
    let mut uncertain: FxHashMap<_, i64> = unknown.iter().map(|at| (value(at), 0)).collect();
    for at in (0..operations.len()).filter(|at| operations.outcome(*at) == Outcome::Ok) {
        let (value, change) =
            if inserts(at) { (operations.input(at), 1) } else { (operations.output(at), -1) };
        let found_nothing = change < 0 && value.is_absent();
        if !found_nothing && let Some(values) = uncertain.get_mut(&(operations.key(at), value)) {
            *values += change;
            remaining -= change;
        }
    }
    uncertain.into_values().chain([remaining]).filter_map(|values| usize::try_from(values).ok()).sum()
}

/// The note about acknowledged values that were never removed.
pub(crate) fn unchecked_note(values: usize) -> String {
    let (were, are) = if values == 1 { ("was", "is") } else { ("were", "are") };
    let values = count(values, "acknowledged value");
    Unchecked(&format!("whether {values} that {were} never removed {are} lost")).note()
}

/// A value with its queue.
type Queued = (NameId, ValueId);

/// The enqueued and the dequeued values.
#[derive(Debug)]
struct Trace {
    delivery: Delivery,
    /// The positions of acknowledged enqueues.
    enqueued: Vec<usize>,
    writers: WriterIndex,
    /// Every removed value, with the position of the operation.
    removed: Vec<(ValueId, usize)>,
    /// The same for values that their consumer returned.
    returned: Vec<(ValueId, usize)>,
    ends: FxHashMap<NameId, End>,
}

/// The end of a queue's history. All times are those of calls, some with the position of the operation.
#[derive(Debug, Clone, Copy, Default)]
struct End {
    /// The last operation that shows that the queue was empty.
    empty: Option<(Nanos, usize)>,
    /// The last dequeue without a value that shows this only if no later one returned a value.
    found_nothing: Option<(Nanos, usize)>,
    /// The last dequeue with a value.
    found_something: Option<Nanos>,
    /// The number of values that operations of unknown outcome can have removed.
    maybe_removed: usize,
    /// Until when a consumer without an answer may hold a value.
    held: Nanos,
    /// The positions of the first and the last consumer of the final phase, and whether any was answered.
    last_consumers: Option<(usize, usize)>,
    is_answered: bool,
}

impl Trace {
    fn read(delivery: Delivery, operations: &Operations) -> Result<Self, CheckError> {
        let (enqueued, writers, removed, returned, ends) = Default::default();
        let mut trace = Self { delivery, enqueued, writers, removed, returned, ends };
        for at in 0..operations.len() {
            let row = Row::read(operations, at)?;
            match row.function() {
                "enqueue" | "publish" => {
                    let is_unique = trace.writers.add(&row, row.key().0, row.input);
                    row.takes(is_unique, "a value that is unique within the queue")?;
                    trace.enqueued.extend(row.is_ok.then_some(at));
                }
                "dequeue" | "drain" | "receive" | "requeue" => trace.consume(&row)?,
                _ => return Err(row.unknown("queue", FUNCTIONS)),
            }
        }
        Ok(trace)
    }

    fn consume(&mut self, row: &Row) -> Result<(), CheckError> {
        let Row { operations, at, output, .. } = *row;
        let (begin, is_final) = (operations.call(at), operations.is_final(at));
        let (now, is_unstated) = (Some((begin, at)), self.delivery == Delivery::Unstated);
        let end = self.ends.entry(row.key()).or_default();
        if is_final && matches!(row.function(), "receive" | "requeue") {
            end.last_consumers.get_or_insert((at, at)).1 = at;
            end.is_answered |= row.is_ok;
        }
        match (row.outcome, row.function()) {
            (Outcome::Fail, _) => {}
            (Outcome::Info, "dequeue") => end.maybe_removed = end.maybe_removed.saturating_add(1),
            (Outcome::Info, "drain") => end.maybe_removed = usize::MAX,
            (Outcome::Info, _) => end.held = end.held.max(held_until(operations, at)),
            (Outcome::Ok, "drain") => {
                let values = row.observes(row.values.list(output), "a list of values")?;
                self.removed.extend(values.iter().map(|value| (*value, at)));
                end.empty = end.empty.max(now.filter(|_| is_final || is_unstated));
            }
            (Outcome::Ok, function) if output.is_absent() => {
                if is_final {
                    end.empty = end.empty.max(now);
                } else if is_unstated && function == "dequeue" {
                    end.found_nothing = end.found_nothing.max(now);
                }
            }
            (Outcome::Ok, "requeue") => self.returned.push((output, at)),
            (Outcome::Ok, "receive") => self.removed.push((output, at)),
            (Outcome::Ok, _) => {
                end.found_something = end.found_something.max(Some(begin));
                self.removed.push((output, at));
            }
        }
        Ok(())
    }

    fn judge(&self, inspection: &mut Inspection) -> Doubt {
        inspection.room_for::<(PerValue, usize)>(self.enqueued.len())?;
        let (operations, deliveries) = (inspection.text.operations, self.returned.len() + self.removed.len());
        inspection.room_for::<[Queued; 3]>(deliveries)?;
        // Every value that a consumer returned, and until when the last one may have held it.
        let mut returned: FxHashMap<Queued, Nanos> = FxHashMap::default();
        for &(value, at) in &self.returned {
            self.check_enqueued(value, at, inspection);
            let held = returned.entry((operations.key(at), value)).or_default();
            *held = held_until(operations, at).max(*held);
        }
        let removed = self.removed(inspection);
        let values = removed.len() + returned.keys().filter(|value| !removed.contains_key(value)).count();
        if self.delivery == Delivery::AtLeastOnce && deliveries > values {
            inspection.remark =
                Some(format!("{} of {deliveries} deliveries were repeated", deliveries - values));
        }
        let left = self.enqueued.iter().filter_map(|&at| {
            let value = (operations.key(at), operations.input(at));
            (!removed.contains_key(&value)).then(|| (at, returned.get(&value).copied().unwrap_or_default()))
        });
        let unchecked = self.check_left(left, inspection);
        Ok(notes([self.check_availability(inspection), (unchecked > 0).then(|| unchecked_note(unchecked))]))
    }

    /// Every removed value, with the position of the operation.
    fn removed(&self, inspection: &mut Inspection) -> FxHashMap<Queued, usize> {
        let mut removed = FxHashMap::default();
        for &(value, at) in &self.removed {
            self.check_enqueued(value, at, inspection);
            let key = inspection.text.operations.key(at);
            if let (Some(before), Delivery::Once) = (removed.insert((key, value), at), self.delivery) {
                inspection.report("duplicate", at, |text| {
                    let both = [before, at].map(|at| (at, format!("by {}", text.who_when(at))));
                    Proof::by_both(&format!("value {} was dequeued twice", text.show(value)), both)
                        .of_key(key)
                });
            }
        }
        removed
    }

    /// Takes the enqueues of values that were never removed, each with the time until which a consumer may have held it. Reports
    /// those whose queue was empty later, and returns the number of those that may still be in their queue.
    fn check_left(&self, left: impl Iterator<Item = (usize, Nanos)>, inspection: &mut Inspection) -> usize {
        let (mut missing, mut unchecked) = (Keyed::<_, Vec<usize>>::new(), 0);
        for (at, held) in left {
            let key = inspection.text.operations.key(at);
            let end = self.ends.get(&key).copied().unwrap_or_default();
            let empty =
                end.empty.max(end.found_nothing.filter(|(begin, _)| Some(*begin) > end.found_something));
            match empty.filter(|(begin, _)| inspection.text.end(at).max(end.held).max(held) < *begin) {
                Some((_, empty)) => missing.entry((key, empty)).push(at),
                None => unchecked += 1,
            }
        }
        for ((key, empty), missing) in missing.sorted() {
            let allowed =
                if self.delivery == Delivery::AtLeastOnce { 0 } else { self.ends[&key].maybe_removed };
            if missing.len() > allowed {
                let proof = |text: Text| proof_of_loss(text, &missing, allowed, empty).of_key(key);
                missing.iter().for_each(|at| inspection.report("lost", *at, proof));
            } else if self.delivery == Delivery::Unstated {
                unchecked += missing.len();
            }
        }
        unchecked
    }

    /// Reports queues that answered no consumer of the final phase. If it was too short, they are a note.
    fn check_availability(&self, inspection: &mut Inspection) -> Option<String> {
        let silent = self.ends.values().filter(|end| !end.is_answered).filter_map(|end| end.last_consumers);
        let (mut unavailable, undecided): (Vec<_>, _) = silent.partition(|(first, last)| {
            inspection.text.end(*last) - inspection.text.begin(*first) >= REDELIVERY
        });
        unavailable.order_by_key(|(first, _)| *first);
        for (first, last) in unavailable {
            inspection.report("unavailable", last, |text| {
                let (from, to, key) = (text.began(first), text.ended(last), text.operations.key(last));
                let damage =
                    format!("no consumer was answered from {from} to {to}, after all faults were healed");
                Proof::by(&[first, last], damage).of_key(key).of_many("queues are unavailable")
            });
        }
        let queues = count(undecided.len(), "queue");
        (!undecided.is_empty()).then(|| format!("{queues} answered no consumer in the end"))
    }

    /// Reports a dequeued value that was not enqueued before.
    fn check_enqueued(&self, value: ValueId, at: usize, inspection: &mut Inspection) {
        let key = inspection.text.operations.key(at);
        let Err(unwritten) = self.writers.source(inspection.text, key.0, value, at) else { return };
        inspection.report("unexpected", at, |text| {
            let [added, seen, _] = participles(text, at);
            unwritten.proof(text, at, &format!("value {} was {seen}", text.show(value)), added).of_key(key)
        });
    }
}

const FUNCTIONS: &str = "`enqueue`, `dequeue` and `drain`, or `publish`, `receive` and `requeue`";

/// The enqueues of missing values are more than operations of unknown outcome can have removed, and the operation at `empty`
/// found the queue empty.
fn proof_of_loss(text: Text, missing: &[usize], maybe_removed: usize, empty: usize) -> Proof {
    let value = text.show(text.operations.input(missing[0]));
    let (lost, all) = (grouped((missing.len() - maybe_removed) as u64), grouped(missing.len() as u64));
    let others =
        format!("{} of unknown outcome can have removed the others", count(maybe_removed, "dequeue"));
    let damage = match (missing.len(), maybe_removed) {
        (1, _) => format!("the acknowledged value {value} is lost"),
        (_, 0) => format!("{all} acknowledged values are lost, the first of them {value}"),
        _ => format!("of {all} missing values, such as {value}, at least {lost} must be lost: {others}"),
    };
    let [added, _, removed] = participles(text, missing[0]);
    let enqueued = format!("Value {value} was {added} by {}", text.who_when(missing[0]));
    let found = format!("{} found the queue empty at {}", text.who(empty), text.ended(empty));
    Proof::by(&[missing[0], empty], format!("{damage}. {enqueued} and never {removed}, but {found}"))
}

/// How the queue of an operation says that a value was added, seen and removed.
fn participles(text: Text, at: usize) -> [&'static str; 3] {
    match function(text.operations, at) {
        "publish" | "receive" | "requeue" => ["published", "received", "acknowledged by a consumer"],
        _ => ["enqueued", "dequeued", "dequeued"],
    }
}

/// Until when the consumer of an operation may hold a value.
fn held_until(operations: &Operations, at: usize) -> Nanos {
    operations.ret(at).map_or(Nanos(u64::MAX), |end| end + REDELIVERY)
}
