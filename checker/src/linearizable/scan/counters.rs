//! Scans a counter that only grows: a read lies between the additions that had completed and those that had begun.

use history::{Nanos, Operations, Outcome};

use super::{IMPOSSIBLE, STALE_READ, Scanned, Why, Wrong, end};
use crate::linearizable::object::function;
use crate::verdict::LOST_WRITE;

/// `None` if the counter can fall or overflow, so that a small sum need not lack anything.
pub(super) fn scan(operations: &Operations, positions: &[usize]) -> Option<Scanned> {
    let number = |value| operations.values().integer(value).unwrap_or_default();
    let counted = positions.iter().copied().filter(|at| operations.outcome(*at) != Outcome::Fail);
    let (additions, mut reads): (Vec<usize>, Vec<usize>) =
        counted.partition(|at| function(operations, *at) == "add");
    reads.retain(|at| operations.is_ok(*at));

    let amounts = additions.iter().map(|at| number(operations.input(*at)));
    if amounts.clone().any(i64::is_negative) {
        return None;
    }
    let begun = sums(additions.iter().map(|at| operations.call(*at)).zip(amounts.clone()))?;
    let ended = sums(additions.iter().map(|at| end(operations, *at)).zip(amounts.clone()))?;

    let last = |sums: &[(Nanos, i64)]| sums.last().map_or(0, |(_, sum)| *sum);
    let least = |read| last(&ended[..ended.partition_point(|(time, _)| *time < operations.call(read))]);
    let most = |read| last(&begun[..begun.partition_point(|(time, _)| *time <= end(operations, read))]);
    let deficit = |read| least(read).saturating_sub(number(operations.output(read)));

    let finals = reads.iter().copied().filter(|at| operations.is_final(*at));
    let lost = finals.map(deficit).min().unwrap_or(0).max(0);

    // A read lacks what is lost only if no later read has everything.
    let complete = reads.iter().copied().filter(|at| deficit(*at) <= 0 && !operations.is_final(*at));
    let since = complete.map(|at| operations.call(at)).max();
    let judge = |at: usize| {
        if number(operations.output(at)) > most(at) {
            return Some(Wrong { title: IMPOSSIBLE, at, why: Why::Above(most(at)) });
        }
        let is_loss = deficit(at) <= lost && (operations.is_final(at) || since <= Some(end(operations, at)));
        let title = if is_loss { LOST_WRITE } else { STALE_READ };
        (deficit(at) > 0).then(|| Wrong { title, at, why: Why::Below(least(at)) })
    };

    let largest = amounts.max().unwrap_or(0).max(1).unsigned_abs();
    let lost_writes = (lost.unsigned_abs().div_ceil(largest) as usize).min(additions.len());
    Some(Scanned {
        wrong: reads.iter().copied().filter_map(judge).collect(),
        lost_writes,
        ..Scanned::default()
    })
}

/// For each time, ascending, the sum of the amounts up to it.
fn sums(amounts: impl Iterator<Item = (Nanos, i64)>) -> Option<Vec<(Nanos, i64)>> {
    let mut sums = Vec::from_iter(amounts);
    sums.sort_unstable();
    for next in 1..sums.len() {
        sums[next].1 = sums[next].1.checked_add(sums[next - 1].1)?;
    }
    Some(sums)
}
