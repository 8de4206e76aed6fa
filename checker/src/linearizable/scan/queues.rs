//! Scans a queue or a stack: each value leaves at most as often as it came, and has left before the queue is empty.

use history::{Nanos, Operations, Outcome, ValueId};
use rustc_hash::FxHashMap;

use super::{NEVER, Origins, Scanned, Why, Wrong, end};
use crate::linearizable::object::function;
use crate::verdict::LOST_WRITE;

pub(super) fn scan(operations: &Operations, positions: &[usize]) -> Scanned {
    let (insertions, removals): (Vec<usize>, Vec<usize>) =
        positions.iter().partition(|at| matches!(function(operations, **at), "enqueue" | "push"));
    let origins = Origins::of(operations, insertions.iter().map(|at| (*at, operations.input(*at))));

    let completed = removals.iter().copied().filter(|at| operations.is_ok(*at));
    let (empty, mut returned): (Vec<usize>, Vec<usize>) =
        completed.partition(|at| operations.output(*at).is_absent());
    returned.sort_by_key(|at| end(operations, *at));

    let mut wrong = Vec::new();
    let mut removers: FxHashMap<ValueId, Vec<usize>> = FxHashMap::default();
    for &at in &returned {
        let value = operations.output(at);
        let earlier = removers.entry(value).or_default();
        let is_used_up = earlier.len() >= origins.begun_by(operations, value, end(operations, at)).len();
        let repeated = earlier.last().filter(|_| is_used_up).map(|other| Why::Repeats(*other));

        let duplicate = repeated.map(|why| Wrong { title: "duplicate", at, why });
        wrong.extend(origins.unwritten(operations, at, value).or(duplicate));
        earlier.push(at);
    }

    let mut inserted = Vec::from_iter(insertions.into_iter().filter(|at| operations.is_ok(*at)));
    inserted.sort_by_key(|at| end(operations, *at));
    let (delivered, mut missing): (Vec<usize>, Vec<usize>) =
        inserted.into_iter().partition(|at| removers.contains_key(&operations.input(*at)));
    wrong.extend(wrongly_empty(operations, &origins, &delivered, &empty, &removers));

    // Each removal of unknown outcome may have taken one of the values that never came out.
    let unknown = removals.iter().filter(|at| operations.outcome(**at) == Outcome::Info).count();
    let finals = empty.iter().copied().filter(|at| operations.is_final(*at));
    let mut lost_writes = 0;
    if let Some(at) = finals.max_by_key(|at| operations.call(*at)) {
        missing.retain(|insertion| end(operations, *insertion) < operations.call(at));
        lost_writes = missing.len().saturating_sub(unknown);
        wrong.extend((lost_writes > 0).then(|| Wrong {
            title: LOST_WRITE,
            at,
            why: Why::Misses(missing[0]),
        }));
    }
    Scanned { wrong, lost_writes, ..Scanned::default() }
}

/// The `empty` results that lie between the insertion of a value and its removal. `delivered` is sorted by ends.
fn wrongly_empty(
    operations: &Operations,
    origins: &Origins,
    delivered: &[usize],
    empty: &[usize],
    removers: &FxHashMap<ValueId, Vec<usize>>,
) -> Vec<Wrong> {
    // A value that was inserted several times may have left by a removal of unknown outcome in between.
    let is_unique = |at: &&usize| origins.begun_by(operations, operations.input(**at), NEVER).len() == 1;

    // For each insertion, the value up to it that stays longest.
    let mut longest: Vec<(Nanos, (Nanos, usize))> = Vec::new();
    for &at in delivered.iter().filter(is_unique) {
        let own = (operations.call(removers[&operations.input(at)][0]), at);
        let best = longest.last().map_or(own, |(_, best)| own.max(*best));
        longest.push((end(operations, at), best));
    }

    let judge = |&at: &usize| {
        let before = longest.partition_point(|(inserted, _)| *inserted < operations.call(at));
        let (_, (leaves, insertion)) = *longest[..before].last()?;
        let is_inside = end(operations, at) < leaves;
        is_inside.then_some(Wrong { title: "wrongly empty", at, why: Why::Misses(insertion) })
    };
    empty.iter().filter_map(judge).collect()
}
