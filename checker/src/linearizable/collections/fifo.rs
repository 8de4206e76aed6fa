//! The queue: values are removed in the order in which they were inserted.
//!
//! The history is linearizable exactly when no value is removed before it is inserted, every remove that found
//! nothing has a moment at which no value is certainly inside ([`cover`](super::cover)), and no value
//! *overtakes* another: the insert of `a` ended before that of `b` began, and the remove of `b` ended before
//! that of `a` began (or `a` was never removed). Source: Henzinger, Sezgin and Vafeiadis, *Aspect-oriented
//! linearizability proofs*, CONCUR 2013 (`VOrd`); also Gibbons, Bruno and Phillips, *Black-box correctness
//! tests for basic parallel data structures*, SPAA 2002.
//!
//! Why pairs are sufficient: `a` must precede `b` when their inserts or their removes are in that order. Take a
//! cycle of this relation. Two neighbouring steps of the same sort can be merged into one. Otherwise both sorts
//! alternate; of two steps of one sort, `a` to `b` and `c` to `d`, the intervals imply `a` to `d` or `c` to
//! `b`. Either way a shorter cycle exists, down to two values of which one overtakes the other. Without cycles,
//! one order of the values fits all inserts and all removes.
//!
//! Pending removes: an unremoved value `a` must be taken by a pending remove that starts before the earliest
//! end of a remove whose value was inserted after `a`. This deadline is no earlier for a value whose insert
//! ended later, as in [`cover`](super::cover), so the same assignment is sufficient.

use super::STEP;
use super::spans::{Span, Spans, sorted};
use crate::meter::{Limit, Poller};

/// The proof that a value was removed before one that had been inserted earlier.
/// Of all such pairs it has the one that shows it first.
pub(super) fn out_of_order(spans: &Spans<'_>, poller: &mut Poller<'_>) -> Result<Option<Vec<u32>>, Limit> {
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
