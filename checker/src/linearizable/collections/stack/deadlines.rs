//! Necessary deadlines by which unremoved values of a stack must be popped.
//!
//! Values that were certainly inside from before the push of a value began until it ended are below it, so it
//! must be popped before they are. It must also be popped before a pop that began after its push found nothing.
//! These deadlines are necessary but not sufficient, because longer chains of values can force a pop as well.

use std::collections::BTreeMap;

use super::super::spans::{Span, Spans, sorted};
use super::super::{Interval, STEP};
use crate::meter::{Limit, Poller};
use crate::sorting::sort_by_number;

/// The time by which the remove of an unremoved value must have started.
#[derive(Debug)]
pub(super) struct Deadline {
    /// The index of its span.
    pub(super) unremoved: u32,
    pub(super) time: u64,
    pub(super) reason: Reason,
}

/// What causes a deadline.
#[derive(Debug)]
pub(super) enum Reason {
    /// There is no deadline.
    None,
    /// A value below it was removed.
    ValuesBelow(Span),
    /// A remove found nothing.
    Empty(Interval),
    /// The stack would be stuck with these values.
    Stuck(Vec<Span>),
}

pub(super) fn of_unremoved(spans: &Spans<'_>, poller: &mut Poller<'_>) -> Result<Vec<Deadline>, Limit> {
    let span = |at: &u32| &spans.all[*at as usize];
    let mut unremoved = spans.unremoved.clone();
    sort_by_number(&mut unremoved, |at| span(&at).insert_start);
    poller.check()?;
    let removed = sorted(&spans.all, |span| !span.is_unremoved(), |span| span.insert_end);
    let mut removed = removed.iter().map(span).peekable();
    let mut below = ValuesBelow::default();
    let empty_removes = EmptyRemoves::new(spans.empty_removes());
    let mut deadlines = Vec::with_capacity(unremoved.len());
    for at in unremoved {
        while let Some(removed) = removed.next_if(|removed| removed.insert_end < span(&at).insert_start) {
            poller.spend(STEP)?;
            below.add(removed);
        }
        poller.spend(STEP)?;
        let pushed = span(&at).insert_end;
        let below = below.first_to_leave(pushed).map(|below| (below.remove_end, Reason::ValuesBelow(*below)));
        let empty = empty_removes.first_to_end(pushed).map(|empty| (empty.end, Reason::Empty(*empty)));
        let first = below.into_iter().chain(empty).min_by_key(|(time, _)| *time);
        let (time, reason) = first.unwrap_or((u64::MAX, Reason::None));
        deadlines.push(Deadline { unremoved: at, time, reason });
    }
    Ok(deadlines)
}

/// The proof that more values must be popped by some time than pending removes have started. Spans are assigned
/// by deadline.
pub(super) fn missed(spans: &Spans<'_>, deadlines: &[Deadline]) -> Option<Vec<u32>> {
    let is_missed = |(rank, deadline): &(usize, &Deadline)| {
        deadline.time < u64::MAX && spans.pending_until(deadline.time) <= *rank
    };
    let (rank, missed) = deadlines.iter().enumerate().find(is_missed)?;
    let mut values = vec![spans.all[missed.unremoved as usize]];
    let mut empty_removes = Vec::new();
    for deadline in &deadlines[..=rank] {
        match &deadline.reason {
            Reason::None => {}
            Reason::ValuesBelow(below) => values.push(*below),
            Reason::Empty(empty) => empty_removes.push(empty.id),
            Reason::Stuck(others) => values.extend(others),
        }
    }
    Some([spans.proof(&values, missed.time), empty_removes].concat())
}

/// Values that are certainly below the next push, by the start of their pop. A value whose pop starts later
/// than another's is kept only if its pop also ends later.
#[derive(Default)]
struct ValuesBelow(BTreeMap<u64, Span>);

impl ValuesBelow {
    fn add(&mut self, span: &Span) {
        let later = self.0.range(span.remove_start..).next();
        if later.is_some_and(|(_, later)| later.remove_end <= span.remove_end) {
            return;
        }
        while let Some((&start, earlier)) = self.0.range(..=span.remove_start).next_back() {
            if earlier.remove_end < span.remove_end {
                break;
            }
            self.0.remove(&start);
        }
        self.0.insert(span.remove_start, *span);
    }

    /// Of the values whose pop began after a time, the one whose pop ended first.
    fn first_to_leave(&self, time: u64) -> Option<&Span> {
        self.0.range(time + 1..).next().map(|(_, span)| span)
    }
}

/// Removes that found nothing, by start, each replaced by the one that ends first among those with the same or
/// a later start.
struct EmptyRemoves(Vec<(u64, Interval)>);

impl EmptyRemoves {
    fn new(empty_removes: &[Interval]) -> Self {
        let mut by_start: Vec<(u64, Interval)> =
            empty_removes.iter().map(|empty| (empty.start, *empty)).collect();
        by_start.sort_by_key(|(start, _)| *start);
        for at in (1..by_start.len()).rev() {
            if by_start[at].1.end < by_start[at - 1].1.end {
                by_start[at - 1].1 = by_start[at].1;
            }
        }
        Self(by_start)
    }

    /// Of those that began after a time, the one that ended first.
    fn first_to_end(&self, time: u64) -> Option<&Interval> {
        let after = self.0.partition_point(|(start, _)| *start <= time);
        self.0.get(after).map(|(_, first)| first)
    }
}

#[cfg(test)]
mod tests {
    use super::super::super::{Lifetime, Lifetimes};
    use super::*;

    fn removed(pop: (u64, u64)) -> Span {
        let insert = Some(Interval { start: 0, end: 1, id: 0 });
        let remove = Some(Interval { start: pop.0, end: pop.1, id: 1 });
        let values = vec![Lifetime { insert, remove }];
        Spans::new(&Lifetimes { values, ..Lifetimes::default() }).all[0]
    }

    #[test]
    fn first_value_to_leave_is_known() {
        let pops = [(5, 9), (3, 12), (7, 8), (2, 4), (7, 20), (4, 7), (10, 11), (1, 30)];
        let mut below = ValuesBelow::default();
        for count in 1..=pops.len() {
            below.add(&removed(pops[count - 1]));
            for time in 0..12 {
                let later = pops[..count].iter().filter(|pop| pop.0 > time);
                let expected = later.map(|pop| pop.1).min();
                assert_eq!(below.first_to_leave(time).map(|span| span.remove_end), expected);
            }
        }
    }
}
