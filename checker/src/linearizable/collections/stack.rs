//! The stack: the value that was inserted last is removed first.
//!
//! Removes that found nothing are checked separately ([`cover`]); the rest is decided by decrease and conquer
//! ([`peel`]). Source: Lee and Mathur, *Efficient Decrease-and-Conquer Linearizability Monitoring*, OOPSLA
//! 2025, arXiv 2410.04581; also Abdulla et al., *Efficient Linearizability Monitoring*, PLDI 2025, arXiv
//! 2509.17795.
//!
//! Pending removes can leave a stack undecided, see [`pending`].
//!
//! The general search does not replace it: `generate --model stack --concurrency 5 --operations 1000 --unknown 2 --seed 3` is undecided
//! after 25 s of it (without optimization), and decided here in a few milliseconds.

use super::spans::{Span, Spans};
use super::{Decision, cover, illegal};
use crate::meter::{Limit, Poller};

mod deadlines;
mod peel;
mod pending;
mod stays;
mod tree;

pub(super) fn decide(spans: &mut Spans<'_>, poller: &mut Poller<'_>) -> Result<Option<Decision>, Limit> {
    if spans.has_choice() {
        return pending::decide(spans, poller);
    }
    let proof = violation(spans, &spans.all, poller)?;
    Ok(Some(proof.map_or(Decision::Legal, illegal)))
}

/// The proof that some of the spans are illegal, without a choice between pending removes.
fn violation(spans: &Spans<'_>, some: &[Span], poller: &mut Poller<'_>) -> Result<Option<Vec<u32>>, Limit> {
    if let Some(proof) = cover::filled(spans, some, poller)? {
        return Ok(Some(proof));
    }
    let stuck = peel::stuck(some, poller)?;
    Ok(stuck.map(|stuck| spans.proof(&peel::shrink(stuck, poller), u64::MAX)))
}
