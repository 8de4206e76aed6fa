//! Necessary deadlines by which unremoved values of a stack must be popped.
//!
//! Values that were certainly inside from before the push of a value began until it ended are below it, so it
//! must be popped before they are. It must also be popped before a pop that began after its push found nothing.
//! These deadlines are necessary but not sufficient, because longer chains of values can force a pop as well.

use std::collections::BTreeMap;

use super::super::STEP;
use super::super::spans::{Span, Spans, sorted};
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
    /// The remove at this position found nothing.
    Empty(u32),
    /// The stack would be stuck with these values.
    Stuck(Vec<Span>),
    /// The value with this span was below it, and was removed.
    Below(u32),
}

pub(super) fn of_unremoved(spans: &Spans<'_>, poller: &mut Poller<'_>) -> Result<Vec<Deadline>, Limit> {
    let span = |at: &u32| &spans.all[*at as usize];
    let mut unremoved = spans.unremoved.clone();
    sort_by_number(&mut unremoved, |at| span(&at).insert_start);
    poller.check()?;
    let removed = sorted(&spans.all, |span| !span.is_unremoved(), |span| span.insert_end);
    let mut removed = removed.iter().peekable();
    // The removes of the values that are certainly below the next push, and those that found nothing.
    let (mut below, mut empty) = (Removes::default(), Removes::default());
    spans.empty_removes().iter().for_each(|remove| empty.add(remove.start, remove.end, remove.id));
    let mut deadlines = Vec::with_capacity(unremoved.len());
    for at in unremoved {
        while let Some(removed) = removed.next_if(|removed| span(removed).insert_end < span(&at).insert_start)
        {
            poller.spend(STEP)?;
            below.add(span(removed).remove_start, span(removed).remove_end, *removed);
        }
        poller.spend(STEP)?;
        let pushed = span(&at).insert_end;
        let below = below.first_to_end(pushed).map(|(end, at)| (end, Reason::Below(at)));
        let empty = empty.first_to_end(pushed).map(|(end, id)| (end, Reason::Empty(id)));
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
            Reason::Below(at) => values.push(spans.all[*at as usize]),
            Reason::Empty(id) => empty_removes.push(*id),
            Reason::Stuck(others) => values.extend(others),
        }
    }
    Some([spans.proof(&values, missed.time), empty_removes].concat())
}

/// Removes by their start, each with its end and a number. One that starts earlier than another is kept only if it also ends
/// earlier.
#[derive(Default)]
struct Removes(BTreeMap<u64, (u64, u32)>);

impl Removes {
    fn add(&mut self, start: u64, end: u64, number: u32) {
        if self.0.range(start..).next().is_some_and(|(_, (later_end, _))| *later_end <= end) {
            return;
        }
        while let Some((&earlier, &(earlier_end, _))) = self.0.range(..=start).next_back()
            && earlier_end >= end
        {
            self.0.remove(&earlier);
        }
        self.0.insert(start, (end, number));
    }

    /// Of those that began after a time, the end and the number of the one that ended first.
    fn first_to_end(&self, time: u64) -> Option<(u64, u32)> {
        self.0.range(time + 1..).next().map(|(_, first)| *first)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_value_to_leave_is_known() {
        let pops = [(5, 9), (3, 12), (7, 8), (2, 4), (7, 20), (4, 7), (10, 11), (1, 30)];
        let mut below = Removes::default();
        for count in 1..=pops.len() {
            below.add(pops[count - 1].0, pops[count - 1].1, 0);
            for time in 0..12 {
                let later = pops[..count].iter().filter(|pop| pop.0 > time);
                let expected = later.map(|pop| pop.1).min();
                assert_eq!(below.first_to_end(time).map(|(end, _)| end), expected);
            }
        }
    }
}
