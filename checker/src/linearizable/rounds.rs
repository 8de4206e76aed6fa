//! Schedules the work on the partitions of a history: which method is tried when, with which limit, and in
//! how many threads. Start reading at [`decide`].

use history::{Operations, Outcome};

use super::numbers::{AnyObject, Numbered, NumberedCall, Prepared};
use super::object::Shortcut;
use super::partition::{IllegalPart, Partition};
use super::problem::Problem;
use super::search::{Answer, search};
use super::{NAME, horizon, time_slices};
use crate::meter::{Limit, Meter, Poller};
use crate::parallel::{in_parallel, threads_for};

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

/// The last round once a violation is proven. It allows about a second for a key. Its user waits for the proof, and the keys that
/// are left make the finding partial.
pub(super) const LAST_ROUND_BESIDE_VIOLATION: u32 = 3;

/// The violation of a partition, if there is one, or the limit that its last search reached.
pub(super) type PartitionResult<'a> = Result<Option<Violation<'a>>, Limit>;

/// A part that no order explains.
pub(super) struct Violation<'a> {
    pub(super) part: IllegalPart,
    /// The object whose numbers the part has.
    pub(super) object: Box<dyn Numbered + Send + 'a>,
}

/// Decides as many partitions as the meter allows, in their order and in rounds: shortcuts and short searches first, then searches
/// whose step limit grows from round to round. Partitions that a search from the beginning does not decide are also checked slice by
/// slice (`time_slices`).
///
/// So a hard partition does not delay the detection of a violation in another one, and the order of the
/// partitions hardly matters. A search starts afresh in every round, so only running searches use memory;
/// because the limits grow eightfold, that costs at most a seventh more. After a violation is proven, no
/// round after `last_round` is started. Several threads take partitions from one list when
/// there is enough work; the results do not depend on the timing of the threads.
pub(super) fn decide<'a>(
    object: &'a dyn AnyObject,
    operations: &Operations,
    partitions: &[Partition],
    last_round: u32,
    meter: &Meter,
) -> Vec<PartitionResult<'a>> {
    let mut results: Vec<PartitionResult<'a>> = partitions.iter().map(|_| Err(Limit::Steps)).collect();
    let progress = meter.progress();
    let is_remote = object.numbered().is_remote();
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
            for (at, result) in in_parallel(threads, &open, || object.numbered(), work) {
                results[at] = result;
            }

            // Searches that run at once may need too much memory together. Each of them then gets all of it.
            open.retain(|at| threads > 1 && matches!(results[*at], Err(Limit::Memory)));
            threads = 1;
        }

        let ends_at_violation = round >= last_round && results.iter().any(is_illegal);
        if ends_at_violation || !results.iter().any(is_open) {
            break;
        }
    }
    results
}

/// Tries a shortcut and a guess in round 0, then searches from the beginning, also within horizons, and in later rounds slice by slice.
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

    // Most partitions need no horizon. One that the first search has not decided gets it before any further search.
    let recorded = || partition.calls(object, operations);
    let within_horizon = |meter: &mut Meter| {
        let illegal =
            horizon::decide(object, &calls, &recorded, round, share(calls.len(), round + 1), meter)?;
        Ok(illegal.map(IllegalPart::Calls))
    };
    if round > 0 {
        match within_horizon(meter) {
            Err(Limit::Steps) => {}
            decided => return decided,
        }
    }

    let problem = Problem::new(object, &calls);
    let width = match search(&problem, object.initial(), share(calls.len(), round), meter) {
        Ok(Answer::Legal) => return Ok(None),
        Ok(Answer::Illegal { call }) => return Ok(Some(IllegalPart::until(&calls[call]))),
        Err(Limit::Steps) if round > 0 => MIN_SLICE.max(problem.slots),
        Err(Limit::Steps) => return within_horizon(meter),
        Err(limit) => return Err(limit),
    };
    drop(problem);

    let mut meter = meter.holding(partition.bytes())?;
    let calls = recorded();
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

/// The step limit of a search in a round.
fn share(calls: usize, round: u32) -> u64 {
    let first = FIRST_SHARE.saturating_add(FIRST_SHARE_PER_CALL * calls as u64);
    first.saturating_mul(GROWTH.saturating_pow(round))
}

fn threads(partitions: &[Partition], open: &[usize]) -> usize {
    let operations: usize = open.iter().map(|at| partitions[*at].positions.len()).sum();
    threads_for(open.len(), operations)
}

fn is_open(result: &PartitionResult<'_>) -> bool {
    matches!(result, Err(Limit::Steps))
}

pub(super) fn is_illegal(result: &PartitionResult<'_>) -> bool {
    matches!(result, Ok(Some(_)))
}
