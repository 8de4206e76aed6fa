//! Linearizability: there is one order of all operations in which every result is correct, and in which each operation
//! takes effect between its invocation and its completion.
//!
//! The history is split by key, and a set by element (`partition`). Every part is tried in rounds with growing limits
//! (`rounds`). The first method with an answer decides it:
//!
//! | round | method | files | measured case that needs it |
//! |---|---|---|---|
//! | first | a long part is legal if short pieces of it are, by the next methods | `pieces` | 50 million operations on 100 registers |
//! | first | unique values of a register show which operations are adjacent | `objects/register/clusters` | registers of up to 200 clients under kills (`tests/large.rs`) |
//! | first | versions, lists and growing sets show the order of the changes | `known_order` | `append-list-c20-n1k-k1-u0-v0` |
//! | first | every value of a queue or a stack has one lifetime | `collections` | 250 operations on one queue |
//! | first | up to 1,000 operations may be legal in the order of their ends | `numbers` | none, but a set with 10,000 keys takes two thirds of the time |
//! | all | search for an order of the open operations | `search`, `problem`, `window`, `successors`, `antichain` | all others, such as `kv-c20-n1k-k1-u0-v0` |
//! | all | a long part is legal if its unknown outcomes took effect soon or never, and else shows where to look | `horizon` | 100,000 operations on a lock, 2 % of them unknown |
//! | later | some slice of time is illegal whatever happened before | `time_slices` | one wrong result among 12 clients on one key of `kv` |
//!
//! The names are those of `cargo xtask bench checker`; Porcupine, a search without these methods, has no answer there in a minute.
//! A second method for a question that has one must name the measured case that the first cannot decide.
//!
//! A violated part is reduced to a few operations that are illegal by themselves (`shrink`), which are then explained
//! (`explain`, `orders`, `excerpt`). Its other wrong results and its lost writes are found by one more pass (`scan`,
//! `findings`), and counted by their titles (`tally`). Growing files are checked without their past (`stream`, `frontier`).
//!
//! Guarantees: `valid` and `violation` are certain, also with operations of unknown outcome; the check stays within its
//! time and memory; the same history has the same finding. Linearizability of registers is NP-complete (Gibbons and
//! Korach, *Testing Shared Memories*), so some histories end as `unknown`; the note then contains the limit that was
//! reached. A violation says whether the history is [regular](mod@crate::regular). Replicas are not compared.

use history::{History, Operations, Outcome};

use crate::meter::{ALLOCATION_BYTES, Meter};
use crate::regular::is_regular;
use crate::spec::Spec;
use crate::text::{count, notes};
use crate::total_queue::{never_removed, unchecked_note};
use crate::transactions::{self, Isolation};
use crate::{Budget, CheckError, CheckOutcome, Finding};

pub(crate) use calls::completion;
pub(crate) use findings::counts_keys;
use findings::{Classified, classify, undecided_note};
use numbers::AnyObject;
use objects::object;
use partition::{Partition, split};
use rounds::{LAST_ROUND_BESIDE_VIOLATION, PartitionResult, decide};

mod antichain;
pub(crate) mod bits;
pub(crate) mod calls;
mod collections;
mod excerpt;
mod explain;
mod findings;
mod freshness;
mod frontier;
mod horizon;
mod known_order;
mod loss;
pub(crate) mod noun;
pub(crate) mod numbers;
pub(crate) mod object;
pub(crate) mod objects;
mod orders;
pub(crate) mod partition;
mod pieces;
mod problem;
mod rounds;
pub(crate) mod scan;
mod search;
mod shrink;
pub(crate) mod stream;
mod successors;
pub(crate) mod tally;
mod time_slices;
mod window;
pub(crate) mod writers;

/// The name of the check in verdicts.
const NAME: &str = "linearizable";

/// The percentage of the time for the search; the rest is for the explanation.
const SEARCH_PERCENT: u32 = 90;

pub(crate) const NOTHING_COMPLETED: &str = "no operation completed, so there is nothing to check";

/// Checks a history against a model, key by key. [`Spec::functions`] lists the functions of each model.
///
/// # Errors
/// When an operation does not belong to the model: an unknown function, or a malformed input or output.
pub fn linearizable(spec: Spec, history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let operations = &history.operations;

    // The preparation of the object counts as time of the check.
    let meter = Meter::start(budget);
    let Some(object) = object(spec, operations) else {
        // Linearizability of transactions is strict serializability.
        return transactions::judge(spec, Isolation::StrictSerializable, history, budget);
    };
    let mut finding = check(&*object, Some(spec), operations, budget, meter)?;

    if !finding.anomalies.is_empty() {
        finding.set_regular(is_regular(spec, history, budget));
    }

    let is_collection = matches!(spec, Spec::Queue | Spec::UnorderedQueue | Spec::Stack);
    if is_collection && finding.result.outcome == CheckOutcome::Valid {
        // A legal history does not show whether values that were never removed are lost.
        let remaining = never_removed(operations);
        finding.result.note = (remaining > 0).then(|| unchecked_note(remaining));
    }
    Ok(finding)
}

/// Whether a history is known to be linearizable, and the peak of the memory in bytes. Nothing is explained.
pub(crate) fn is_legal(
    object: &dyn AnyObject,
    operations: &Operations,
    budget: &Budget,
) -> Result<(bool, u64), CheckError> {
    let mut meter = Meter::start(budget);
    let partitions = split(&*object.numbered(), operations)?;
    let results = decide_within(object, operations, &partitions, budget, 1, &mut meter);
    Ok((results.iter().all(|result| matches!(result, Ok(None))), meter.peak_bytes()))
}

fn decide_within<'a>(
    object: &'a dyn AnyObject,
    operations: &Operations,
    partitions: &[Partition],
    budget: &Budget,
    last_round: u32,
    meter: &mut Meter,
) -> Vec<PartitionResult<'a>> {
    match meter.hold(object.numbered().object_bytes() + held_by(partitions)) {
        Ok(()) => decide(object, operations, partitions, last_round, &meter.until(budget, SEARCH_PERCENT)),
        Err(limit) => partitions.iter().map(|_| Err(limit)).collect(),
    }
}

/// `spec` is the model of the object, if it is one of those.
pub(crate) fn check(
    object: &dyn AnyObject,
    spec: Option<Spec>,
    operations: &Operations,
    budget: &Budget,
    mut meter: Meter,
) -> Result<Finding, CheckError> {
    let partitions = split(&*object.numbered(), operations)?;
    let results =
        decide_within(object, operations, &partitions, budget, LAST_ROUND_BESIDE_VIOLATION, &mut meter);

    let Classified { anomalies, tally, unfinished } =
        classify(object, spec, operations, &partitions, &results, &meter);
    let unclassified = unfinished.map(|(keys, limit)| {
        format!("{} may have further violations: {}", count(keys, "violated key"), limit.note(budget))
    });
    let nothing_completed = (0..operations.len()).all(|at| operations.outcome(at) != Outcome::Ok);
    let doubt = undecided_note(operations, &partitions, &results, budget)
        .or_else(|| nothing_completed.then(|| NOTHING_COMPLETED.to_owned()));

    let finding = Finding::new(NAME, operations.len() as u64, anomalies, notes([doubt, unclassified]));
    Ok(Finding { tally, ..finding }.measured_by(&meter))
}

/// The memory of the partitions and their results, in bytes.
fn held_by(partitions: &[Partition]) -> u64 {
    let positions: usize = partitions.iter().map(|partition| partition.positions.capacity()).sum();
    let each = size_of::<Partition>() + ALLOCATION_BYTES + size_of::<PartitionResult<'_>>();
    (positions * size_of::<u32>() + partitions.len() * each) as u64
}

#[cfg(test)]
pub(crate) mod tests;
