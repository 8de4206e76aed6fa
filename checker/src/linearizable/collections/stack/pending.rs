//! Stacks with pops of unknown outcome that may have taken unremoved values.
//!
//! In a stack, unlike in a queue or a bag, no order of the values settles which pending remove took which
//! value. But an earlier removal always makes a history easier to explain, so each unremoved value only needs
//! the latest time by which its pending remove must have started. [`deadlines`](super::deadlines) gives a first
//! bound. Pending removes are assigned by deadline. If the history is still stuck, a small stuck set of values
//! is examined: if exactly one of them is unremoved, its deadline becomes the latest time at which the set is
//! not stuck, which is certain. If there are more, one of them is chosen, and the deadlines are guesses from
//! then on. This is repeated in rounds.
//!
//! The history is legal when some assignment is, however it was found. It is illegal when it is illegal as a bag,
//! or without its unremoved values, or when more values have certain deadlines than pending removes have started
//! by then. Otherwise the result is unknown.

use super::super::spans::{Span, Spans};
use super::super::{Decision, cover, illegal};
use super::deadlines::{Deadline, Reason, missed, of_unremoved};
use super::peel::{Peeling, shrink, stuck};
use super::stays::Stays;
use super::violation;
use crate::meter::{Limit, Poller};
use crate::sorting::sort_by_key;

/// The maximum number of rounds before the result is unknown.
const MAX_ROUNDS: u32 = 64;

pub(super) fn decide(spans: &mut Spans<'_>, poller: &mut Poller<'_>) -> Result<Option<Decision>, Limit> {
    if let Some(proof) = cover::filled(spans, &spans.all, poller)? {
        return Ok(Some(illegal(proof)));
    }
    let mut deadlines = of_unremoved(spans, poller)?;
    let mut progress = Progress::Certain;
    for _ in 0..MAX_ROUNDS {
        sort_by_key(&mut deadlines, |one| (one.time, spans.all[one.unremoved as usize].insert_end));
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
    Ok(violation(spans, &spans.removed(), poller)?.map(illegal))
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
