//! Lifetimes with every unknown outcome resolved as far as possible, and proofs about them.
//!
//! **Inserts of unknown outcome.** When the value was removed, its insert took effect before the remove ended.
//! When no remove is known to have returned the value, the insert is left out: if the rest is legal, so is the
//! whole, in which the insert need not happen. If the whole is legal, leaving out the value, together with a
//! remove of unknown outcome that may have taken it, leaves a legal sequence.
//!
//! **Removes of unknown outcome** (*pending removes*) matter only when they take a value that was certainly
//! inserted and that no other remove returned (an *unremoved* value). So the history is legal exactly when it
//! is legal for some assignment of pending removes to unremoved values, where a pending remove with start `u`
//! becomes a remove in `[u, infinity]`. An unremoved value without a pending remove is removed at the end of
//! time. That is equivalent to no remove at all: after all other operations, the remaining values can be
//! removed in the order that the collection requires.
//!
//! **Proofs** name whole values. A proof that contains an unremoved value must contain the pending removes that
//! start by the time which the proof is about; later ones can be left out.

use super::{Interval, Lifetime, Lifetimes, UNKNOWN};
use crate::sorting::{sort_by_key, sort_by_number};

/// A value that was certainly inserted, with the intervals of its insert and remove.
#[derive(Debug, Clone, Copy)]
pub(super) struct Span {
    pub(super) insert_start: u64,
    pub(super) insert_end: u64,
    /// [`UNKNOWN`] when it is never removed.
    pub(super) remove_start: u64,
    pub(super) remove_end: u64,
    value: u32,
    /// Its rank among the unremoved values, or [`REMOVED`].
    pub(super) rank: u32,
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
    pub(super) fn is_inside(&self) -> bool {
        self.insert_end < self.remove_start
    }

    /// Whether no remove is known to have returned the value.
    pub(super) fn is_unremoved(&self) -> bool {
        self.rank != REMOVED
    }
}

/// The indices of some spans, by one of their times.
pub(super) fn sorted(spans: &[Span], keep: impl Fn(&Span) -> bool, time: impl Fn(&Span) -> u64) -> Vec<u32> {
    let mut indices: Vec<u32> = (0..).zip(spans).filter(|(_, span)| keep(span)).map(|(at, _)| at).collect();
    sort_by_number(&mut indices, |at| time(&spans[at as usize]));
    indices
}

pub(super) struct Spans<'a> {
    lifetimes: &'a Lifetimes,
    pub(super) all: Vec<Span>,
    /// The unremoved spans by rank, initially by the end of their insert.
    pub(super) unremoved: Vec<u32>,
    /// Sorted by start.
    pending_removes: Vec<Interval>,
}

impl<'a> Spans<'a> {
    pub(super) fn new(lifetimes: &'a Lifetimes) -> Self {
        let mut all = Vec::with_capacity(lifetimes.values.len());
        all.extend((0..).zip(&lifetimes.values).filter_map(Span::new));
        let unremoved = sorted(&all, Span::is_unremoved, |span| span.insert_end);
        let mut pending_removes = lifetimes.pending_removes.clone();
        sort_by_key(&mut pending_removes, |remove| (remove.start, remove.id));
        let mut spans = Self { lifetimes, all, unremoved: Vec::new(), pending_removes };
        spans.assign(unremoved);
        spans
    }

    /// Assigns the first pending remove to the first of these values, the second to the second, and so on.
    pub(super) fn assign(&mut self, unremoved: Vec<u32>) {
        for (rank, at) in (0..).zip(&unremoved) {
            let span = &mut self.all[*at as usize];
            span.rank = rank;
            span.remove_start =
                self.pending_removes.get(rank as usize).map_or(UNKNOWN, |remove| remove.start);
        }
        self.unremoved = unremoved;
    }

    pub(super) fn empty_removes(&self) -> &'a [Interval] {
        &self.lifetimes.empty_removes
    }

    /// Whether some pending remove may have taken some value.
    pub(super) fn has_choice(&self) -> bool {
        !self.unremoved.is_empty() && !self.pending_removes.is_empty()
    }

    /// The number of pending removes that start at this time or before.
    pub(super) fn pending_until(&self, time: u64) -> usize {
        self.pending_removes.partition_point(|remove| remove.start <= time)
    }

    /// The spans that a known remove ended.
    pub(super) fn removed(&self) -> Vec<Span> {
        self.all.iter().copied().filter(|span| !span.is_unremoved()).collect()
    }

    /// The operations of some spans, of which not all unremoved ones can have been removed by `time`. Together
    /// with the values of lower rank they outnumber the pending removes that start by then, so those are part
    /// of the proof.
    pub(super) fn proof(&self, spans: &[Span], time: u64) -> Vec<u32> {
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
