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

mod explain;
#[cfg(test)]
mod tests;
mod trace;

use std::collections::BTreeMap;

use history::{History, NameId, Nanos, Operations, Outcome, ValueId};
use rustc_hash::FxHashMap;

use self::explain::{Missing, Words, report_duplicate, report_lost, report_unavailable};
use self::trace::{LastConsumers, Trace, held_until};
use crate::checks::inspection::{Inspection, inspect};
use crate::checks::writer_index::PerValue;
use crate::meter::Limit;
use crate::sorting::sort_by_key;
use crate::text::count;
use crate::verdict::NOT_CHECKED;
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
        usize::try_from(remaining).unwrap_or(0)
    } else {
        remaining_of_each(operations, inserts, &unknown, remaining)
    }
}

/// The same where values may have been inserted by operations of unknown outcome: these values are counted one by one.
fn remaining_of_each(
    operations: &Operations,
    inserts: impl Fn(usize) -> bool,
    unknown: &[usize],
    mut remaining: i64,
) -> usize {
    let value = |at: &usize| (operations.key(*at), operations.input(*at));
    let mut uncertain: FxHashMap<_, i64> = unknown.iter().map(|at| (value(at), 0)).collect();
    for at in (0..operations.len()).filter(|at| operations.outcome(*at) == Outcome::Ok) {
        let inserts = inserts(at);
        let value = if inserts { operations.input(at) } else { operations.output(at) };
        let found_nothing = !inserts && value.is_absent();
        if !found_nothing && let Some(values) = uncertain.get_mut(&(operations.key(at), value)) {
            let change = if inserts { 1 } else { -1 };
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
    format!("whether {values} that {were} never removed {are} lost {NOT_CHECKED}")
}

/// A value with its queue.
type Queued = (NameId, ValueId);

impl Trace {
    fn judge(&self, inspection: &mut Inspection<'_>) -> Result<Option<String>, Limit> {
        inspection.room_for::<(PerValue, usize)>(self.enqueued.len())?;
        inspection.room_for::<[Queued; 3]>(self.removed.len() + self.returned.len())?;
        let returned = self.returned(inspection);
        let removed = self.removed(inspection);
        let (missing, mut unchecked) = self.missing(&removed, &returned, inspection);
        for (key, (empty, missing)) in missing {
            let maybe_removed =
                if self.delivery == Delivery::AtLeastOnce { 0 } else { self.end(key).maybe_removed };
            if missing.len() > maybe_removed {
                report_lost(key, &(empty, missing), maybe_removed, inspection);
            } else if self.delivery == Delivery::Unstated {
                unchecked += missing.len();
            }
        }
        let deliveries = self.returned.len() + self.removed.len();
        let values = removed.len() + returned.keys().filter(|value| !removed.contains_key(value)).count();
        if self.delivery == Delivery::AtLeastOnce && deliveries > values {
            inspection.remark(format!("{} of {deliveries} deliveries were repeated", deliveries - values));
        }
        let unchecked = (unchecked > 0).then(|| unchecked_note(unchecked));
        let doubts: Vec<String> = self.check_availability(inspection).into_iter().chain(unchecked).collect();
        Ok((!doubts.is_empty()).then(|| doubts.join("; ")))
    }

    /// Every value that a consumer returned, and until when the last one may have held it.
    fn returned(&self, inspection: &mut Inspection<'_>) -> FxHashMap<Queued, Nanos> {
        let (operations, mut returned) = (inspection.operations(), FxHashMap::default());
        for (value, at) in self.returned.iter().copied() {
            self.check_enqueued(value, at, inspection);
            let held: &mut Nanos = returned.entry((operations.key(at), value)).or_default();
            *held = held_until(operations, at).max(*held);
        }
        returned
    }

    /// Every removed value, with the position of the operation.
    fn removed(&self, inspection: &mut Inspection<'_>) -> FxHashMap<Queued, usize> {
        let (operations, mut removed) = (inspection.operations(), FxHashMap::default());
        for (value, at) in self.removed.iter().copied() {
            self.check_enqueued(value, at, inspection);
            let before = removed.insert((operations.key(at), value), at);
            if let Some(before) = before.filter(|_| self.delivery == Delivery::Once) {
                report_duplicate(value, before, at, inspection);
            }
        }
        removed
    }

    /// The acknowledged values that were never removed from a queue that was empty later, and the number of those that may still be
    /// in their queue.
    fn missing(
        &self,
        removed: &FxHashMap<Queued, usize>,
        returned: &FxHashMap<Queued, Nanos>,
        inspection: &Inspection<'_>,
    ) -> (BTreeMap<NameId, Missing>, usize) {
        let (operations, mut missing, mut unchecked) = (inspection.operations(), BTreeMap::new(), 0);
        for at in self.enqueued.iter().copied() {
            let (key, value) = (operations.key(at), operations.input(at));
            if removed.contains_key(&(key, value)) {
                continue;
            }
            let (end, held) = (self.end(key), returned.get(&(key, value)).copied().unwrap_or_default());
            let there_at = inspection.text.end(at).max(end.held).max(held);
            match end.empty().filter(|(begin, _)| there_at < *begin) {
                Some((_, empty)) => missing.entry(key).or_insert((empty, Vec::new())).1.push(at),
                None => unchecked += 1,
            }
        }
        (missing, unchecked)
    }

    /// Reports queues that answered no consumer of the final phase. If it was too short, they are a note.
    fn check_availability(&self, inspection: &mut Inspection<'_>) -> Option<String> {
        let consumers = self.ends.iter().filter_map(|(key, end)| Some((*key, end.last_consumers?)));
        let mut silent: Vec<(NameId, LastConsumers)> =
            consumers.filter(|(_, consumers)| !consumers.are_answered).collect();
        sort_by_key(&mut silent, |(_, consumers)| consumers.first);
        let mut undecided = 0;
        for (key, LastConsumers { first, last, .. }) in silent {
            if inspection.text.end(last) - inspection.text.begin(first) >= REDELIVERY {
                report_unavailable(key, first, last, inspection);
            } else {
                undecided += 1;
            }
        }
        (undecided > 0).then(|| format!("{} answered no consumer in the end", count(undecided, "queue")))
    }

    /// Reports a dequeued value that was not enqueued before.
    fn check_enqueued(&self, value: ValueId, at: usize, inspection: &mut Inspection<'_>) {
        let (operations, key) = (inspection.operations(), inspection.operations().key(at));
        let unwritten = self.writers.unwritten(operations, key.0, value, inspection.text.end(at));
        let Some(unwritten) = unwritten else { return };
        inspection.report("unexpected", at, |text| {
            let words = Words::of(operations, at);
            let seen = format!("value {} was {}", text.show(value), words.seen);
            unwritten.proof(text, at, &seen, words.added).of_key(key)
        });
    }
}
