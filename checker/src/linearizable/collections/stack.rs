//! The stack: the value that was inserted last is removed first.
//!
//! Removes that found nothing are checked separately ([`filled`]); the rest is decided by decrease and conquer
//! ([`peel`]). Source: Lee and Mathur, *Efficient Decrease-and-Conquer Linearizability Monitoring*, OOPSLA
//! 2025, arXiv 2410.04581; also Abdulla et al., *Efficient Linearizability Monitoring*, PLDI 2025, arXiv
//! 2509.17795.
//!
//! In a stack, unlike in a queue or a bag, no order of the values settles which pending remove took which
//! value. But an earlier removal always makes a history easier to explain, so each unremoved value only needs
//! the latest time by which its pending remove must have started. [`necessary_deadlines`] gives a first
//! bound. Pending removes are assigned by deadline. If the history is still stuck, a small stuck set of values
//! is examined: if exactly one of them is unremoved, its deadline becomes the latest time at which the set is
//! not stuck, which is certain. If there are more, one of them is chosen, and the deadlines are guesses from
//! then on. This is repeated in rounds.
//!
//! The history is legal when some assignment is, however it was found. It is illegal when it is illegal as a bag,
//! or without its unremoved values, or when more values have certain deadlines than pending removes have started
//! by then. Otherwise the result is unknown.
//!
//! The general search does not replace it: `generate --model stack --concurrency 5 --operations 1000 --unknown 2 --seed 3` is undecided
//! after 25 s of it (without optimization), and decided here in a few milliseconds.

use std::collections::BTreeMap;

use super::{Decision, STEP, Span, Spans, filled, illegal, sorted};
use crate::meter::{Limit, Poller};
use peel::{Peeling, Stays, shrink, stuck};

mod peel;

/// The maximum number of rounds before the result is unknown.
const MAX_ROUNDS: u32 = 64;

pub(super) fn decide(spans: &mut Spans<'_>, poller: &mut Poller<'_>) -> Result<Option<Decision>, Limit> {
    if let Some(proof) = filled(spans, &spans.all, poller)? {
        return Ok(Some(illegal(proof)));
    }
    if !spans.has_choice() {
        return Ok(Some(out_of_order(spans, &spans.all, poller)?.unwrap_or(Decision::Legal)));
    }
    let mut deadlines = necessary_deadlines(spans, poller)?;
    let mut progress = Progress::Certain;
    for _ in 0..MAX_ROUNDS {
        deadlines.sort_by_key(|deadline| (deadline.time, spans.all[deadline.unremoved as usize].insert_end));
        spans.assign(deadlines.iter().map(|deadline| deadline.unremoved).collect());
        match missed(spans, &deadlines) {
            Some(proof) if progress == Progress::Certain => return Ok(Some(illegal(proof))),
            Some(_) => break,
            None => {}
        }
        let Some(tightened) = tighten(spans, &mut deadlines, poller)? else {
            let is_filled = filled(spans, &spans.all, poller)?.is_some();
            if is_filled { break } else { return Ok(Some(Decision::Legal)) }
        };
        progress = progress.max(tightened);
        if progress == Progress::Impossible {
            break;
        }
    }
    // These cover no remove that found nothing, because all values together did not.
    out_of_order(spans, &spans.removed(), poller)
}

/// The proof that some of the spans are illegal, without a choice between pending removes.
fn out_of_order(
    spans: &Spans<'_>,
    some: &[Span],
    poller: &mut Poller<'_>,
) -> Result<Option<Decision>, Limit> {
    Ok(stuck(some, poller)?.map(|stuck| illegal(spans.proof(&shrink(stuck, poller), u64::MAX))))
}

/// Whether the deadlines are certain after some rounds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Progress {
    /// All deadlines are necessary.
    Certain,
    /// Some may not be.
    Guessed,
    /// No deadline would help.
    Impossible,
}

/// Finds all stuck segments and gives one unremoved value in each an earlier deadline.
fn tighten(
    spans: &Spans<'_>,
    deadlines: &mut [Deadline],
    poller: &mut Poller<'_>,
) -> Result<Option<Progress>, Limit> {
    let stays = Stays::new(&spans.all, poller)?;
    let mut peeling = Peeling::new(&stays);
    let mut progress = None;
    while let Some(segment) = peeling.next_stuck(poller)? {
        let chain = peeling.chain(segment);
        let span = |stay: &usize| spans.all[stays.span(*stay)];
        let mut others = shrink(chain.iter().map(span).collect(), poller);
        others.sort_by_key(|other| (other.is_unremoved(), other.rank));
        let Some(chosen) = others.pop_if(|last| last.is_unremoved()) else {
            return Ok(Some(Progress::Impossible));
        };
        let is_certain = !others.iter().any(Span::is_unremoved);
        progress = progress.max(Some(if is_certain { Progress::Certain } else { Progress::Guessed }));
        let time = latest(chosen, &others, poller)?;
        let deadline = &mut deadlines[chosen.rank as usize];
        (deadline.time, deadline.reason) = (time, Reason::Stuck(others));
        let stay = chain.iter().find(|stay| span(stay).rank == chosen.rank);
        peeling.leave_out(*stay.expect("invariant: it is one of the chain"), segment);
    }
    Ok(progress)
}

/// The latest start of the unremoved value's remove with which it is not stuck with the others.
fn latest(unremoved: Span, others: &[Span], poller: &mut Poller<'_>) -> Result<u64, Limit> {
    let mut times: Vec<u64> = others.iter().flat_map(|other| [other.insert_end, other.remove_end]).collect();
    times.sort_unstable();
    let mut latest = unremoved.insert_end;
    for time in times.into_iter().filter(|time| *time < unremoved.remove_start) {
        let mut sooner = unremoved;
        sooner.remove_start = time;
        if stuck(&[others, &[sooner]].concat(), poller)?.is_some() {
            break;
        }
        latest = time.max(latest);
    }
    Ok(latest)
}

/// The time by which the remove of an unremoved value must have started.
#[derive(Debug)]
struct Deadline {
    /// The index of its span.
    unremoved: u32,
    time: u64,
    reason: Reason,
}

/// What causes a deadline.
#[derive(Debug)]
enum Reason {
    None,
    /// The remove at this position found nothing.
    Empty(u32),
    /// The stack would be stuck with these values.
    Stuck(Vec<Span>),
    /// The value with this span was below it, and was removed.
    Below(u32),
}

/// Necessary deadlines by which unremoved values of a stack must be popped.
///
/// Values that were certainly inside from before the push of a value began until it ended are below it, so it
/// must be popped before they are. It must also be popped before a pop that began after its push found nothing.
/// These deadlines are necessary but not sufficient, because longer chains of values can force a pop as well.
fn necessary_deadlines(spans: &Spans<'_>, poller: &mut Poller<'_>) -> Result<Vec<Deadline>, Limit> {
    let span = |at: &u32| &spans.all[*at as usize];
    let mut unremoved = spans.unremoved.clone();
    unremoved.sort_by_key(|at| span(at).insert_start);
    poller.check()?;
    let removed = sorted(&spans.all, |span| !span.is_unremoved(), |span| span.insert_end);
    let mut removed = removed.iter().peekable();
    // The removes of the values that are certainly below the next push, and those that found nothing.
    let (mut below, mut empty) = (Removes::default(), Removes::default());
    spans.lifetimes.empty_removes.iter().for_each(|remove| empty.add(remove.start, remove.end, remove.id));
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
fn missed(spans: &Spans<'_>, deadlines: &[Deadline]) -> Option<Vec<u32>> {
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
