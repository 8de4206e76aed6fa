//! Decides queues, bags and stacks with unique values without a search, in O(n log n).
//!
//! Unique values show which remove took which value, so a history is a set of *lifetimes*: each value is
//! inserted during one interval and removed during another. Every kind of collection has a condition on
//! lifetimes that holds exactly when some order explains every result. Shared by all kinds are the conditions on
//! a single lifetime ([`Lifetimes::impossible`]), the treatment of operations of unknown outcome ([`Spans`]), and
//! removes that found nothing ([`filled`]). Beside these a bag has no condition, a queue has one on the order of two
//! values ([`out_of_order`]), and a [`stack`] one on any number of them.
//!
//! Guarantees: `Legal` and `Illegal` are certain. The operations named by `Illegal` are a violation by
//! themselves, whatever else the history contains, because only *whole values* and removes that found nothing
//! are left out. Removing all operations on a value from a legal sequence leaves a legal sequence for all three
//! kinds: the order of the others stays the same, and an empty collection stays empty.
//!
//! Returns `None` when a value was inserted twice, or when removes of unknown outcome leave a stack undecided;
//! a general search decides these. Start reading at [`decide`].

use history::ValueId;
use internal::lists::distinct;

use super::objects::collection::CollectionCall;
use crate::grouping::Keyed;
use crate::meter::{Limit, Poller};
use crate::model::collection::Kind;
use crate::model::{CollectionOp, CollectionRet};

mod stack;

/// The work of a step that searches a list or a tree, for [`Poller::spend`].
const STEP: usize = 1 << 8;

/// The end of an operation that takes effect at any later time, or never.
const UNKNOWN: u64 = u64::MAX;

/// When an operation ran. It precedes another operation when its end is less than the other's start; equal
/// timestamps are concurrent.
#[derive(Debug, Clone, Copy)]
struct Interval {
    start: u64,
    /// The time of its completion, or [`UNKNOWN`].
    end: u64,
    /// The position of the operation, used in proofs.
    id: u32,
}

/// When a value was inserted and removed.
#[derive(Debug, Clone, Copy, Default)]
struct Lifetime {
    insert: Option<Interval>,
    remove: Option<Interval>,
}

/// The verdict on a collection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Decision {
    /// Some order explains every result.
    Legal,
    /// No order does, not even of the operations at these positions, which are sorted.
    Illegal(Vec<u32>),
}

fn illegal(ids: Vec<u32>) -> Decision {
    Decision::Illegal(distinct(ids))
}

/// Decides whether some order of the operations explains every result.
///
/// # Errors
/// When the time is over.
pub(super) fn decide(
    kind: Kind,
    calls: &[CollectionCall],
    poller: &mut Poller<'_>,
) -> Result<Option<Decision>, Limit> {
    let Some(lifetimes) = Lifetimes::of(calls) else { return Ok(None) };
    if let Some(proof) = lifetimes.impossible() {
        return Ok(Some(illegal(proof)));
    }
    poller.check()?;
    let mut spans = Spans::new(&lifetimes);
    let proof = match kind {
        Kind::Stack => return stack::decide(&mut spans, poller),
        Kind::Fifo => out_of_order(&spans, poller)?,
        Kind::Bag => None,
    };
    let proof = if proof.is_some() { proof } else { filled(&spans, &spans.all, poller)? };
    Ok(Some(proof.map_or(Decision::Legal, illegal)))
}

/// The operations on one collection.
#[derive(Debug, Default)]
struct Lifetimes {
    /// The values, in the order in which they first occur.
    values: Vec<Lifetime>,
    /// Removes of values that were removed before, with the numbers of the values.
    second_removes: Vec<(usize, Interval)>,
    /// Removes that found nothing.
    empty_removes: Vec<Interval>,
    /// Removes of unknown outcome: at any time after its start each may take one value, find the collection
    /// empty, or never happen.
    pending_removes: Vec<Interval>,
}

impl Lifetimes {
    /// `None` when a value was inserted twice.
    fn of(calls: &[CollectionCall]) -> Option<Self> {
        let (mut lifetimes, mut by_value) = (Self::default(), Keyed::<ValueId, Lifetime>::new());
        by_value.values.reserve(calls.len() / 2);
        for call in calls {
            assert!(
                call.ret.is_none() || call.is_certain(),
                "invariant: only completed operations have results"
            );
            let interval = Interval { start: call.start.0, end: call.end_or_never().0, id: call.position };
            match (call.op, call.ret) {
                (CollectionOp::Insert(value), _) => {
                    if by_value.entry(value).insert.replace(interval).is_some() {
                        return None;
                    }
                }
                (CollectionOp::Remove, Some(CollectionRet::Removed(value))) => {
                    let number = by_value.number(value) as usize;
                    let lifetime = &mut by_value.values[number];
                    match lifetime.remove {
                        None => lifetime.remove = Some(interval),
                        Some(_) => lifetimes.second_removes.push((number, interval)),
                    }
                }
                (CollectionOp::Remove, Some(_)) => lifetimes.empty_removes.push(interval),
                (CollectionOp::Remove, None) => lifetimes.pending_removes.push(interval),
            }
        }
        Some(Self { values: by_value.values, ..lifetimes })
    }

    /// A value that was removed without an insert, before its insert, or twice.
    fn impossible(&self) -> Option<Vec<u32>> {
        let too_early = self.values.iter().find_map(|lifetime| match (lifetime.insert, lifetime.remove) {
            (None, Some(remove)) => Some(vec![remove.id]),
            (Some(insert), Some(remove)) if remove.end < insert.start => Some(vec![insert.id, remove.id]),
            _ => None,
        });
        too_early.or_else(|| {
            let (value, second) = self.second_removes.first()?;
            let Lifetime { insert, remove } = self.values[*value];
            Some([insert, remove, Some(*second)].into_iter().flatten().map(|of| of.id).collect())
        })
    }
}

/// A value that was certainly inserted, with the intervals of its insert and remove.
#[derive(Debug, Clone, Copy)]
struct Span {
    insert_start: u64,
    insert_end: u64,
    /// [`UNKNOWN`] when it is never removed.
    remove_start: u64,
    remove_end: u64,
    value: u32,
    /// Its rank among the unremoved values, or [`REMOVED`].
    rank: u32,
}

/// The rank of removed values.
const REMOVED: u32 = u32::MAX;

impl Span {
    /// `None` for a value that may never have been inserted.
    fn new((value, lifetime): (u32, &Lifetime)) -> Option<Self> {
        let (insert, remove) = (lifetime.insert?, lifetime.remove);
        let (remove_start, remove_end) = remove.map_or((UNKNOWN, UNKNOWN), |of| (of.start, of.end));
        let (insert_end, rank) = (insert.end.min(remove_end), if remove.is_some() { REMOVED } else { 0 });
        let span = Self { insert_start: insert.start, insert_end, remove_start, remove_end, value, rank };
        (remove.is_some() || insert.end != UNKNOWN).then_some(span)
    }

    /// Whether the value is certainly inside at some time, after the end of its insert and before the start of
    /// its remove.
    fn is_inside(&self) -> bool {
        self.insert_end < self.remove_start
    }

    /// Whether no remove is known to have returned the value.
    fn is_unremoved(&self) -> bool {
        self.rank != REMOVED
    }
}

/// The indices of some spans, by one of their times.
fn sorted(spans: &[Span], keep: impl Fn(&Span) -> bool, time: impl Fn(&Span) -> u64) -> Vec<u32> {
    let mut indices: Vec<u32> = (0..).zip(spans).filter(|(_, span)| keep(span)).map(|(at, _)| at).collect();
    indices.sort_by_key(|&at| time(&spans[at as usize]));
    indices
}

/// Lifetimes with every unknown outcome resolved as far as possible, and proofs about them.
///
/// **Inserts of unknown outcome.** When the value was removed, its insert took effect before the remove ended.
/// When no remove is known to have returned the value, the insert is left out: if the rest is legal, so is the
/// whole, in which the insert need not happen. If the whole is legal, leaving out the value, together with a
/// remove of unknown outcome that may have taken it, leaves a legal sequence.
///
/// **Removes of unknown outcome** (*pending removes*) matter only when they take a value that was certainly
/// inserted and that no other remove returned (an *unremoved* value). So the history is legal exactly when it
/// is legal for some assignment of pending removes to unremoved values, where a pending remove with start `u`
/// becomes a remove in `[u, infinity]`. An unremoved value without a pending remove is removed at the end of
/// time. That is equivalent to no remove at all: after all other operations, the remaining values can be
/// removed in the order that the collection requires.
///
/// **Proofs** name whole values. A proof that contains an unremoved value must contain the pending removes that
/// start by the time which the proof is about; later ones can be left out.
struct Spans<'a> {
    lifetimes: &'a Lifetimes,
    all: Vec<Span>,
    /// The unremoved spans by rank, initially by the end of their insert.
    unremoved: Vec<u32>,
    /// Sorted by start.
    pending_removes: Vec<Interval>,
}

impl<'a> Spans<'a> {
    fn new(lifetimes: &'a Lifetimes) -> Self {
        let mut all = Vec::with_capacity(lifetimes.values.len());
        all.extend((0..).zip(&lifetimes.values).filter_map(Span::new));
        let unremoved = sorted(&all, Span::is_unremoved, |span| span.insert_end);
        let mut pending_removes = lifetimes.pending_removes.clone();
        pending_removes.sort_by_key(|remove| (remove.start, remove.id));
        let mut spans = Self { lifetimes, all, unremoved: Vec::new(), pending_removes };
        spans.assign(unremoved);
        spans
    }

    /// Assigns the first pending remove to the first of these values, the second to the second, and so on.
    fn assign(&mut self, unremoved: Vec<u32>) {
        for (rank, at) in (0..).zip(&unremoved) {
            let span = &mut self.all[*at as usize];
            span.rank = rank;
            span.remove_start =
                self.pending_removes.get(rank as usize).map_or(UNKNOWN, |remove| remove.start);
        }
        self.unremoved = unremoved;
    }

    /// Whether some pending remove may have taken some value.
    fn has_choice(&self) -> bool {
        !self.unremoved.is_empty() && !self.pending_removes.is_empty()
    }

    /// The number of pending removes that start at this time or before.
    fn pending_until(&self, time: u64) -> usize {
        self.pending_removes.partition_point(|remove| remove.start <= time)
    }

    /// The spans that a known remove ended.
    fn removed(&self) -> Vec<Span> {
        self.all.iter().copied().filter(|span| !span.is_unremoved()).collect()
    }

    /// The operations of some spans, of which not all unremoved ones can have been removed by `time`. Together
    /// with the values of lower rank they outnumber the pending removes that start by then, so those are part
    /// of the proof.
    fn proof(&self, spans: &[Span], time: u64) -> Vec<u32> {
        let mut ids: Vec<u32> = spans.iter().flat_map(|span| self.ids(span)).collect();
        if let Some(rank) = spans.iter().filter(|span| span.is_unremoved()).map(|span| span.rank).max() {
            let pending_removes = self.pending_until(time);
            let before = &self.unremoved[..pending_removes.min(rank as usize)];
            ids.extend(before.iter().flat_map(|at| self.ids(&self.all[*at as usize])));
            ids.extend(self.pending_removes[..pending_removes].iter().map(|remove| remove.id));
        }
        ids
    }

    fn ids(&self, span: &Span) -> impl Iterator<Item = u32> {
        let lifetime = self.lifetimes.values[span.value as usize];
        [lifetime.insert, lifetime.remove].into_iter().flatten().map(|of| of.id)
    }
}

/// The proof for the first remove, by its end, that found nothing although some of the spans were inside all
/// the time.
///
/// A value is certainly inside between the end of its insert and the start of its remove. A remove that found
/// nothing needs a moment in its interval at which no value is certainly inside. For all three kinds of
/// collections this condition is sufficient, and each such remove can be checked separately: it splits the
/// history into values that are inserted and removed before it and values that are inserted and removed after
/// it. No operation of the second part ends before one of the first part starts, so the parts can be ordered
/// one after the other. Both parts are legal if the whole is, because leaving out values preserves legality.
/// Source: the condition `VWit` of Henzinger, Sezgin and Vafeiadis, *Aspect-oriented linearizability proofs*,
/// CONCUR 2013.
///
/// Pending removes of a queue or a bag: a remove that found nothing at time `t` requires that every unremoved value
/// whose insert ended before `t` is taken by a pending remove that starts by `t`. So the deadline of a value is no
/// later than that of a value whose insert ended later. If some assignment meets all deadlines, at least `k` pending
/// removes start by the `k`-th deadline, so assigning the `k`-th pending remove to the `k`-th value meets them
/// as well. That assignment is therefore sufficient.
fn filled(spans: &Spans<'_>, some: &[Span], poller: &mut Poller<'_>) -> Result<Option<Vec<u32>>, Limit> {
    let empty_removes = &spans.lifetimes.empty_removes;
    if empty_removes.is_empty() {
        return Ok(None);
    }
    poller.check()?;
    let inside = sorted(some, Span::is_inside, |span| span.insert_end);
    let in_order = || inside.iter().map(|at| &some[*at as usize]);
    // The longest open intervals during which some value is certainly inside.
    let mut covered: Vec<(u64, u64)> = Vec::new();
    for span in in_order() {
        poller.spend(STEP)?;
        match covered.last_mut() {
            Some((_, until)) if span.insert_end < *until => *until = span.remove_start.max(*until),
            _ => covered.push((span.insert_end, span.remove_start)),
        }
    }
    let is_covered = |empty: &Interval| {
        let begun = covered.partition_point(|(after, _)| *after < empty.start);
        begun > 0 && empty.end < covered[begun - 1].1
    };
    let mut first: Option<&Interval> = None;
    for empty in empty_removes {
        poller.spend(STEP)?;
        if first.is_none_or(|first| (empty.end, empty.id) < (first.end, first.id)) && is_covered(empty) {
            first = Some(empty);
        }
    }
    let Some(empty) = first else { return Ok(None) };
    let stays = in_order().map(|span| (span.insert_end, span.remove_start, *span));
    let mut proof = spans.proof(&shortest_cover(stays, empty.start, empty.end), empty.end);
    proof.push(empty.id);
    Ok(Some(proof))
}

/// The fewest items that together cover all times from `first` to `last`. Each covers those strictly between its beginning and its
/// end, and they are sorted by their beginning.
fn shortest_cover<N: Ord + Copy, T: Copy>(
    items: impl Iterator<Item = (N, N, T)>,
    first: N,
    last: N,
) -> Vec<T> {
    let (mut chain, mut uncovered) = (Vec::new(), first);
    let mut longest: Option<(N, T)> = None;
    for (begin, end, item) in items {
        if begin >= uncovered {
            let (reach, link) = longest.expect("invariant: the items cover the interval");
            if reach > last {
                break;
            }
            uncovered = reach;
            chain.push(link);
        }
        if longest.is_none_or(|(reach, _)| reach < end) {
            longest = Some((end, item));
        }
    }
    chain.extend(longest.map(|(_, link)| link));
    chain
}

/// The proof that a value of a queue was removed before one that had been inserted earlier.
/// Of all such pairs it has the one that shows it first.
///
/// A queue is linearizable exactly when no value is removed before it is inserted, every remove that found
/// nothing has a moment at which no value is certainly inside ([`filled`]), and no value
/// *overtakes* another: the insert of `a` ended before that of `b` began, and the remove of `b` ended before
/// that of `a` began (or `a` was never removed). Source: Henzinger, Sezgin and Vafeiadis, *Aspect-oriented
/// linearizability proofs*, CONCUR 2013 (`VOrd`); also Gibbons, Bruno and Phillips, *Black-box correctness
/// tests for basic parallel data structures*, SPAA 2002.
///
/// Why pairs are sufficient: `a` must precede `b` when their inserts or their removes are in that order. Take a
/// cycle of this relation. Two neighbouring steps of the same sort can be merged into one. Otherwise both sorts
/// alternate; of two steps of one sort, `a` to `b` and `c` to `d`, the intervals imply `a` to `d` or `c` to
/// `b`. Either way a shorter cycle exists, down to two values of which one overtakes the other. Without cycles,
/// one order of the values fits all inserts and all removes.
///
/// Pending removes: an unremoved value `a` must be taken by a pending remove that starts before the earliest
/// end of a remove whose value was inserted after `a`. This deadline is no earlier for a value whose insert
/// ended later, as in [`filled`], so the same assignment is sufficient.
fn out_of_order(spans: &Spans<'_>, poller: &mut Poller<'_>) -> Result<Option<Vec<u32>>, Limit> {
    let by_end = sorted(&spans.all, |_| true, |span| span.insert_end);
    poller.check()?;
    let by_start = sorted(&spans.all, |_| true, |span| span.insert_start);
    let mut later = by_start.iter().rev().map(|at| &spans.all[*at as usize]).peekable();
    let mut first_to_leave: Option<&Span> = None;
    let mut found: Option<[Span; 2]> = None;
    for span in by_end.iter().rev().map(|at| &spans.all[*at as usize]) {
        poller.spend(STEP)?;
        while let Some(other) = later.next_if(|other| span.insert_end < other.insert_start) {
            if first_to_leave.is_none_or(|first| other.remove_end < first.remove_end) {
                first_to_leave = Some(other);
            }
        }
        let left_first = first_to_leave.filter(|first| first.remove_end < span.remove_start);
        let is_earlier =
            |left_first: &&Span| found.is_none_or(|[_, known]| left_first.remove_end < known.remove_end);
        if let Some(left_first) = left_first.filter(is_earlier) {
            found = Some([*span, *left_first]);
        }
    }
    Ok(found.map(|pair| spans.proof(&pair, pair[1].remove_end)))
}

#[cfg(test)]
mod tests;
