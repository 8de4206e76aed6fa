//! The proofs of anomalies.

use history::{NameId, Operations, ValueId};

use crate::checks::inspection::{Inspection, Proof};
use crate::linearizable::object::function;
use crate::text::{count, grouped};

pub(super) fn report_duplicate(value: ValueId, before: usize, at: usize, inspection: &mut Inspection<'_>) {
    inspection.report("duplicate", at, |text| {
        let [first, second] = [before, at].map(|at| format!("by {} at {}", text.who(at), text.ended(at)));
        let sentence = format!("value {} was dequeued twice: {first}, and {second}", text.show(value));
        Proof::by(&[before, at], sentence).of_key(text.operations.key(at))
    });
}

/// An operation that found a queue empty, and the enqueues of values that are missing then.
pub(super) type Missing = (usize, Vec<usize>);

/// Reports missing values, which are more than operations of unknown outcome can have removed.
pub(super) fn report_lost(
    key: NameId,
    (empty, missing): &Missing,
    maybe_removed: usize,
    inspection: &mut Inspection<'_>,
) {
    for at in missing.iter().copied() {
        inspection.report("lost", at, |text| {
            let value = text.show(text.operations.input(at));
            let (lost, all) = (grouped((missing.len() - maybe_removed) as u64), grouped(missing.len() as u64));
            let damage = match (missing.len(), maybe_removed) {
                (1, _) => format!("the acknowledged value {value} is lost"),
                (_, 0) => format!("{all} acknowledged values are lost, the first of them {value}"),
                _ => format!(
                    "of {all} missing values, such as {value}, at least {lost} must be lost: {} of unknown outcome can have \
                     removed the others",
                    count(maybe_removed, "dequeue")
                ),
            };
            let Words { added, removed, .. } = Words::of(text.operations, at);
            let enqueued = format!("Value {value} was {added} by {} at {}", text.who(at), text.ended(at));
            let found = format!("{} found the queue empty at {}", text.who(*empty), text.ended(*empty));
            let sentence = format!("{damage}. {enqueued} and never {removed}, but {found}");
            Proof::by(&[at, *empty], sentence).of_key(key)
        });
    }
}

/// Reports a queue that answered no consumer from the first to the last of the final phase.
pub(super) fn report_unavailable(key: NameId, first: usize, last: usize, inspection: &mut Inspection<'_>) {
    inspection.report("unavailable", last, |text| {
        let (from, to) = (text.began(first), text.ended(last));
        let sentence = format!("no consumer was answered from {from} to {to}, after all faults were healed");
        Proof::by(&[first, last], sentence).of_key(key).of_many("queues are unavailable")
    });
}

/// What happened to a value, as participles.
pub(super) struct Words {
    pub(super) added: &'static str,
    pub(super) seen: &'static str,
    removed: &'static str,
}

impl Words {
    pub(super) fn of(operations: &Operations, at: usize) -> Self {
        match function(operations, at) {
            "publish" | "receive" | "requeue" => {
                Self { added: "published", seen: "received", removed: "acknowledged by a consumer" }
            }
            _ => Self { added: "enqueued", seen: "dequeued", removed: "dequeued" },
        }
    }
}
