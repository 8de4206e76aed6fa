//! Removes that found nothing: could the collection have been empty at that time?
//!
//! A value is certainly inside between the end of its insert and the start of its remove. A remove that found
//! nothing needs a moment in its interval at which no value is certainly inside. For all three kinds of
//! collections this condition is sufficient, and each such remove can be checked separately: it splits the
//! history into values that are inserted and removed before it and values that are inserted and removed after
//! it. No operation of the second part ends before one of the first part starts, so the parts can be ordered
//! one after the other. Both parts are legal if the whole is, because leaving out values preserves legality.
//! Source: the condition `VWit` of Henzinger, Sezgin and Vafeiadis, *Aspect-oriented linearizability proofs*,
//! CONCUR 2013.
//!
//! Pending removes of a queue or a bag: a remove that found nothing at time `t` requires that every unremoved value
//! whose insert ended before `t` is taken by a pending remove that starts by `t`. So the deadline of a value is no
//! later than that of a value whose insert ended later. If some assignment meets all deadlines, at least `k` pending
//! removes start by the `k`-th deadline, so assigning the `k`-th pending remove to the `k`-th value meets them
//! as well. That assignment is therefore sufficient.

use super::spans::{Span, Spans, sorted};
use super::{Interval, STEP};
use crate::meter::{Limit, Poller};

/// The proof for the first remove, by its end, that found nothing although some of the spans were inside all
/// the time.
pub(super) fn filled(
    spans: &Spans<'_>,
    some: &[Span],
    poller: &mut Poller<'_>,
) -> Result<Option<Vec<u32>>, Limit> {
    let empty_removes = spans.empty_removes();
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
    let mut proof = spans.proof(&chain(stays, empty.start, empty.end), empty.end);
    proof.push(empty.id);
    Ok(Some(proof))
}

/// The fewest items that together cover all times from `first` to `last`. Each covers those strictly between its beginning and its
/// end, and they are sorted by their beginning.
pub(super) fn chain<N: Ord + Copy, T: Copy>(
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
