//! Linearizability: there is one order of all operations in which every result is correct, and in which each operation
//! takes effect between its invocation and its completion.
//!
//! The history is split by key, and a set by element (`partition`). Every part is tried in rounds with growing limits
//! (`decide`). The first method with an answer decides it:
//!
//! | round | method | files | measured case that needs it |
//! |---|---|---|---|
//! | first | a long part is legal if short pieces of it are, by the next methods | `pieces` | 50 million operations on 100 registers |
//! | first | unique values of a register show which operations are adjacent | `objects/register/clusters` | registers of up to 200 clients under kills (`tests/large.rs`) |
//! | first | versions, lists and growing sets show the order of the changes | `known_order` | `append-list-c20-n1k-k1-u0-v0` |
//! | first | every value of a queue or a stack has one lifetime | `collections` | 250 operations on one queue |
//! | first | up to 1,000 operations may be legal in the order of their ends | `numbers` | none, but a set with 10,000 keys takes two thirds of the time |
//! | all | search for an order of the open operations | `search`, `problem`, `window`, `successors`, `antichain` | all others, such as `kv-c20-n1k-k1-u0-v0` |
//! | later | some slice of time is illegal whatever happened before | `time_slices` | one wrong result among 12 clients on one key of `kv` |
//!
//! The names are those of `bench/checker.md`; Porcupine, a search without these methods, has no answer there in a minute.
//! A second method for a question that has one must name the measured case that the first cannot decide.
//!
//! A violated part is reduced to a few operations that are illegal by themselves (`shrink`), which are then explained
//! (`explain`, `orders`, `excerpt`). Growing files are checked without their past (`stream`, `frontier`).
//!
//! Guarantees: `valid` and `violation` are certain, also with operations of unknown outcome; the check stays within its
//! time and memory; the same history has the same finding. Linearizability of registers is NP-complete (Gibbons and
//! Korach, *Testing Shared Memories*), so some histories end as `unknown`; the note then contains the limit that was
//! reached. Weaker models are not checked, and replicas are not compared.

use history::{History, Operations, Outcome};
use internal::lists::best_places;

use crate::meter::{ALLOCATION_BYTES, Limit, Meter, Poller};
use crate::parallel::{OPERATIONS_PER_THREAD, in_parallel};
use crate::spec::Spec;
use crate::text::{count, grouped, notes};
use crate::total_queue::{never_removed, unchecked_note};
use crate::transactions::{self, Isolation};
use crate::verdicts::order::{TimeSpan, repetitions};
use crate::{Anomaly, Budget, CheckError, CheckOutcome, Finding};

pub(crate) use calls::completion;
use excerpt::excerpt;
use explain::explain;
use numbers::{AnyObject, Numbered, NumberedCall, Prepared};
use object::Shortcut;
use objects::object;
use partition::{IllegalPart, Partition, split};
use problem::Problem;
use search::{Answer, search};
use shrink::{shrink, without_reads};

mod antichain;
pub(crate) mod bits;
pub(crate) mod calls;
mod collections;
mod excerpt;
mod explain;
mod frontier;
mod known_order;
mod loss;
pub(crate) mod numbers;
pub(crate) mod object;
pub(crate) mod objects;
mod orders;
mod partition;
mod pieces;
mod problem;
mod search;
mod shrink;
pub(crate) mod stream;
mod successors;
mod time_slices;
mod window;

/// The name of the check in verdicts.
const NAME: &str = "linearizable";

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
    let mut finding = check(&*object, operations, budget, meter)?;
    let is_collection = matches!(spec, Spec::Queue | Spec::UnorderedQueue | Spec::Stack);
    if is_collection && finding.result.outcome == CheckOutcome::Valid {
        // A legal history does not show whether values that were never removed are lost.
        let remaining = never_removed(operations);
        finding.result.note = (remaining > 0).then(|| unchecked_note(remaining));
    }
    Ok(finding)
}

/// Checks registers: [`linearizable`] with [`Spec::Register`].
///
/// # Errors
/// When an operation is not one of a register.
pub fn linearizable_register(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    linearizable(Spec::Register, history, budget)
}

/// The percentage of the time for the search; the rest is for the explanation.
const SEARCH_PERCENT: u32 = 90;

/// What to do when the time was too short for some keys. A check repeats what an earlier one decided, and no more.
const ADVICE: &str = "; a longer --check-time-limit spends the additional time on the undecided keys";

pub(crate) const NOTHING_COMPLETED: &str = "no operation completed, so there is nothing to check";

/// The maximum number of violated keys in a finding.
const MAX_ANOMALIES: usize = 5;

/// The maximum number of violated keys that are reduced to find those with the shortest proofs.
const MAX_SHRUNK: usize = 20;

pub(crate) fn check(
    object: &dyn AnyObject,
    operations: &Operations,
    budget: &Budget,
    mut meter: Meter,
) -> Result<Finding, CheckError> {
    let numbered = object.numbered();
    let partitions = split(&*numbered, operations)?;
    let results = match meter.hold(numbered.object_bytes() + held_by(&partitions)) {
        Ok(()) => decide(object, operations, &partitions, &meter.until(budget, SEARCH_PERCENT)),
        Err(limit) => partitions.iter().map(|_| Err(limit)).collect(),
    };
    let anomalies = explain_all(operations, &partitions, &results, &meter);
    let violated = results.iter().filter(|result| is_illegal(result)).count();
    let shown = (violated > MAX_ANOMALIES)
        .then(|| format!("{violated} keys are violated, {MAX_ANOMALIES} of them are shown"));
    let nothing_completed = (0..operations.len()).all(|at| operations.outcome(at) != Outcome::Ok);
    let doubt = undecided_note(operations, &partitions, &results, budget)
        .or_else(|| nothing_completed.then(|| NOTHING_COMPLETED.to_owned()));
    Ok(Finding::new(NAME, operations.len() as u64, anomalies, notes([shown, doubt])).measured_by(&meter))
}

/// The memory of the partitions and their results, in bytes.
fn held_by(partitions: &[Partition]) -> u64 {
    let positions: usize = partitions.iter().map(|partition| partition.positions.capacity()).sum();
    let each = size_of::<Partition>() + ALLOCATION_BYTES + size_of::<PartitionResult<'_>>();
    (positions * size_of::<u32>() + partitions.len() * each) as u64
}

/// Explains violated partitions. Proofs that are short in time come first, then those with few operations,
/// then those [`without_reads`]. Each title is kept before a second anomaly with another one.
fn explain_all(
    operations: &Operations,
    partitions: &[Partition],
    results: &[PartitionResult<'_>],
    meter: &Meter,
) -> Vec<Anomaly> {
    let violated = partitions.iter().zip(results).filter_map(|(partition, result)| match result {
        Ok(Some(violation)) => Some((partition, violation)),
        _ => None,
    });
    let violated = Vec::from_iter(violated);
    let seconds = violated.iter().map(|(partition, found)| found.part.seconds(partition, operations));
    let seconds = Vec::from_iter(seconds);

    let explained = best_places(violated.len(), MAX_SHRUNK, |at| seconds[at]).into_iter().map(|at| {
        let (partition, Violation { part, object }) = violated[at];
        // Without memory for the reduction the explanation is longer than necessary, but still reported.
        let mut meter = meter.holding(partition.bytes()).unwrap_or_else(|_| meter.clone());
        let calls = match part {
            IllegalPart::Calls(calls) => calls.clone(),
            _ => partition.calls(&**object, operations),
        };
        let changes = without_reads(&**object, &calls, &mut meter);
        let (calls, part) = changes.as_ref().map_or((&calls, part), |(changes, part)| (changes, part));
        let core = shrink(&**object, calls, part, &mut meter);
        let excerpt = if object.is_opaque() { excerpt(&**object, &core, &mut meter) } else { None };

        let anomaly = explain(&**object, operations, partition, &core, excerpt.as_ref());
        let seconds = TimeSpan::of(&anomaly, operations).map(TimeSpan::seconds);
        ((seconds, anomaly.operations.len(), changes.is_none()), anomaly)
    });
    let mut explained = Vec::from_iter(explained);
    explained.sort_by_key(|(rank, _)| *rank);

    let repeated = repetitions(explained.iter().map(|(_, anomaly)| anomaly.name()));
    let kept = best_places(explained.len(), MAX_ANOMALIES, |at| repeated[at] > 0);
    kept.into_iter().map(|at| explained[at].1.clone()).collect()
}

/// Why some keys are undecided, and the numbers of keys by result: `999 of 1,000 keys are valid, 1 undecided`.
fn undecided_note(
    operations: &Operations,
    partitions: &[Partition],
    results: &[PartitionResult<'_>],
    budget: &Budget,
) -> Option<String> {
    let mut all = partitions.iter().zip(results);
    let (first, limit) = all.find_map(|(partition, result)| Some((partition, result.as_ref().err()?)))?;
    let (reason, advice) = match limit {
        Limit::Steps => ("the search ended when a violation was found".to_owned(), ""),
        Limit::Time => (limit.note(budget), ADVICE),
        Limit::Memory => (limit.note(budget), ""),
    };
    let name = first.key(operations).map_or_else(|| "the object".to_owned(), |key| format!("key {key}"));
    let first = format!("{name} with {}", count(first.positions.len(), "operation"));
    if results.len() == 1 {
        return Some(format!("{first} is undecided: {reason}"));
    }
    let (keys, decided) = (results.len() as u64, results.iter().flatten().count() as u64);
    let violated = results.iter().filter(|result| is_illegal(result)).count() as u64;
    let are = if decided - violated == 1 { "is" } else { "are" };
    let [valid, undecided, keys] = [decided - violated, keys - decided, keys].map(grouped);
    let violated = if violated > 0 { format!("{} violated, ", grouped(violated)) } else { String::new() };
    let tally = format!("{valid} of {keys} keys {are} valid, {violated}{undecided} undecided");
    Some(format!("{tally}, first {first}: {reason}{advice}"))
}

#[cfg(test)]
pub(crate) mod tests;

/// The step limit of the first round: one millisecond, and for every operation its cost when few are open at
/// once. A larger limit would delay later partitions that a shortcut decides.
const FIRST_SHARE: u64 = 12_500;
const FIRST_SHARE_PER_CALL: u64 = 8;

/// The growth of the step limit per round.
const GROWTH: u64 = 8;

/// The minimum number of completed operations per time slice in the second round. It grows by a factor in every
/// round.
const MIN_SLICE: usize = 16;
const SLICE_GROWTH: usize = 4;

/// The number of slice sizes that a round tries.
const SLICE_SIZES: u32 = 3;

/// An upper estimate of a shortcut's memory per call.
const SHORTCUT_BYTES_PER_CALL: u64 = 128;

/// The threads that ask a remote object. They need no processor while they wait.
const REMOTE_THREADS: usize = 32;

/// The violation of a partition, if there is one, or the limit that its last search reached.
type PartitionResult<'a> = Result<Option<Violation<'a>>, Limit>;

/// A part that no order explains.
struct Violation<'a> {
    part: IllegalPart,
    /// The object whose numbers the part has.
    object: Box<dyn Numbered + Send + 'a>,
}

/// Decides as many partitions as the meter allows, in their order and in rounds: shortcuts and short searches first, then searches
/// whose step limit grows from round to round. Partitions that a search from the beginning does not decide are also checked slice by
/// slice (`time_slices`).
///
/// So a hard partition does not delay the detection of a violation in another one, and the order of the
/// partitions hardly matters. A search starts afresh in every round, so only running searches use memory;
/// because the limits grow eightfold, that costs at most a seventh more. After a violation is proven, the
/// current round is finished and no further one is started. Several threads take partitions from one list when
/// there is enough work; the results do not depend on the timing of the threads.
fn decide<'a>(
    object: &'a dyn AnyObject,
    operations: &Operations,
    partitions: &[Partition],
    meter: &Meter,
) -> Vec<PartitionResult<'a>> {
    let mut results: Vec<PartitionResult<'a>> = partitions.iter().map(|_| Err(Limit::Steps)).collect();
    let (progress, is_remote) = (meter.progress(), object.numbered().is_remote());
    progress.begin(NAME, partitions.len(), operations.len());
    for round in 0.. {
        progress.enter_round(round);
        let mut open: Vec<usize> = (0..results.len()).filter(|at| is_open(&results[*at])).collect();
        // A thread uses its numbers again for the next partition, unless a violation needs them.
        let work = |at: usize, numbered: &mut Box<dyn Numbered + Send + 'a>| {
            meter.check_time()?;
            let mut meter = meter.holding(partitions[at].bytes())?;
            let part = illegal_part(&**numbered, operations, &partitions[at], round, &mut meter);
            let violation = part.inspect_err(|_| numbered.forget())?.map(|part| {
                numbered.forget_states(0);
                Violation { part, object: std::mem::replace(numbered, object.numbered()) }
            });
            numbered.forget();
            progress.settle(partitions[at].positions.len(), violation.is_some());
            Ok(violation)
        };
        let mut threads = if is_remote { open.len().min(REMOTE_THREADS) } else { threads(partitions, &open) };
        while !open.is_empty() {
            let decided = in_parallel(threads, &open, || object.numbered(), work);
            decided.into_iter().for_each(|(at, result)| results[at] = result);
            // Searches that run at once may need too much memory together. Each of them then gets all of it.
            open.retain(|at| threads > 1 && matches!(results[*at], Err(Limit::Memory)));
            threads = 1;
        }
        if results.iter().any(is_illegal) && round > 0 || !results.iter().any(is_open) {
            break;
        }
    }
    results
}

/// Tries a shortcut and a guess in round 0, then searches from the beginning, and in later rounds slice by slice.
fn illegal_part(
    object: &dyn Numbered,
    operations: &Operations,
    partition: &Partition,
    round: u32,
    meter: &mut Meter,
) -> Result<Option<IllegalPart>, Limit> {
    if round == 0 {
        meter.check_memory(partition.positions.len() as u64 * SHORTCUT_BYTES_PER_CALL)?;
    }
    let poller = &mut Poller::new(meter);
    let prepared = object.prepare(operations, &partition.positions, (round == 0).then_some(poller));
    let Prepared { calls, likely } = match prepared {
        Ok(prepared) => prepared,
        Err(Shortcut::Legal) => return Ok(None),
        Err(Shortcut::Illegal(proof)) => {
            return Ok(Some(IllegalPart::Calls(as_recorded(proof, operations))));
        }
    };
    if let Some(likely) = likely {
        match search(&Problem::new(object, &likely), object.initial(), share(likely.len(), round), meter) {
            Ok(Answer::Legal) => return Ok(None),
            Ok(Answer::Illegal { .. }) | Err(Limit::Steps) => {}
            Err(limit) => return Err(limit),
        }
    }
    let problem = Problem::new(object, &calls);
    let width = match search(&problem, object.initial(), share(calls.len(), round), meter) {
        Ok(Answer::Legal) => return Ok(None),
        Ok(Answer::Illegal { call }) => return Ok(Some(IllegalPart::until(&calls[call]))),
        Err(Limit::Steps) if round > 0 => MIN_SLICE.max(problem.slots),
        Err(limit) => return Err(limit),
    };
    drop(problem);
    let (mut meter, calls) = (meter.holding(partition.bytes())?, partition.calls(object, operations));
    for size in 0..SLICE_SIZES {
        let width = width.saturating_mul(SLICE_GROWTH.saturating_pow(round - 1 + size));
        match time_slices::find(object, &calls, width, share(calls.len(), round), &mut meter) {
            Ok(Some(slice)) => return Ok(Some(IllegalPart::TimeSlice(slice))),
            Ok(None) | Err(Limit::Steps) => {}
            Err(limit) => return Err(limit),
        }
    }
    Err(Limit::Steps)
}

/// Removes the ends that simplifying derived from other operations, because the proof may not contain those.
fn as_recorded(mut proof: Vec<NumberedCall>, operations: &Operations) -> Vec<NumberedCall> {
    let is_unknown = |call: &&mut NumberedCall| operations.outcome(call.position as usize) != Outcome::Ok;
    proof.iter_mut().filter(is_unknown).for_each(NumberedCall::may_happen);
    proof
}

fn share(calls: usize, round: u32) -> u64 {
    let first = FIRST_SHARE.saturating_add(FIRST_SHARE_PER_CALL * calls as u64);
    first.saturating_mul(GROWTH.saturating_pow(round))
}

fn threads(partitions: &[Partition], open: &[usize]) -> usize {
    let operations: usize = open.iter().map(|at| partitions[*at].positions.len()).sum();
    history::threads::for_work(open.len().min(operations / OPERATIONS_PER_THREAD)).min(open.len()).max(1)
}

fn is_open(result: &PartitionResult<'_>) -> bool {
    matches!(result, Err(Limit::Steps))
}

fn is_illegal(result: &PartitionResult<'_>) -> bool {
    matches!(result, Ok(Some(_)))
}
