//! The stack: the value that was inserted last is removed first.
//!
//! Removes that found nothing are checked separately ([`cover`]); the rest is decided by decrease and conquer
//! ([`peel`]). Source: Lee and Mathur, *Efficient Decrease-and-Conquer Linearizability Monitoring*, OOPSLA
//! 2025, arXiv 2410.04581; also Abdulla et al., *Efficient Linearizability Monitoring*, PLDI 2025, arXiv
//! 2509.17795.
//!
//! In a stack, unlike in a queue or a bag, no order of the values settles which pending remove took which
//! value. But an earlier removal always makes a history easier to explain, so each unremoved value only needs
//! the latest time by which its pending remove must have started. [`deadlines`] gives a first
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

use super::spans::{Span, Spans};
use super::{Decision, cover, illegal};
use crate::meter::{Limit, Poller};
use crate::sorting::sort_by_key;
use deadlines::{Deadline, Reason, missed, of_unremoved};
use peel::{Peeling, shrink, stuck};
use stays::Stays;

mod deadlines;
mod peel;
mod stays;
mod tree;

/// The maximum number of rounds before the result is unknown.
const MAX_ROUNDS: u32 = 64;

pub(super) fn decide(spans: &mut Spans<'_>, poller: &mut Poller<'_>) -> Result<Option<Decision>, Limit> {
    if let Some(proof) = cover::filled(spans, &spans.all, poller)? {
        return Ok(Some(illegal(proof)));
    }
    if !spans.has_choice() {
        return Ok(Some(out_of_order(spans, &spans.all, poller)?.unwrap_or(Decision::Legal)));
    }
    let mut deadlines = of_unremoved(spans, poller)?;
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
            let is_filled = cover::filled(spans, &spans.all, poller)?.is_some();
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
        sort_by_key(&mut others, |other| (other.is_unremoved(), other.rank));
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
