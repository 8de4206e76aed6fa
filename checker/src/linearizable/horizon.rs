//! Decides a long partition with many unknown outcomes, by assuming that these took effect soon or never.
//!
//! An operation of unknown outcome stays open to the end, so the search has more of them to try at every step. Within a *horizon* it is open
//! only until so many others have returned. That only takes possibilities away, so an order that is found is also one of the whole
//! history. If there is none, nothing is proven: the operation may have taken effect later. But the search then shows where to look, and a
//! slice of time that ends there, with all unknown outcomes open, can prove a violation.
//!
//! The case that needs it: `generate --model mutex --unknown 2`, for which the time of the search grows with the square of the length.

use super::numbers::{Numbered, NumberedCall};
use super::problem::Problem;
use super::search::{Answer, Attempt, attempt};
use super::time_slices;
use crate::meter::{Limit, Meter};

/// The first horizon, in returns, and the factor from each to the next.
const NEAREST: usize = 96;
const GROWTH: usize = 8;

/// So few operations that stay open hardly slow down the search.
const FEW_PENDING: usize = 8;

/// An illegal part of the `recorded` calls, or `None` if the simplified `calls` are legal. Each round tries one more horizon, and `steps`
/// is the limit of each search.
///
/// # Errors
/// [`Limit::Steps`] if nothing is proven.
pub(super) fn decide(
    object: &dyn Numbered,
    calls: &[NumberedCall],
    recorded: &dyn Fn() -> Vec<NumberedCall>,
    round: u32,
    steps: u64,
    meter: &mut Meter,
) -> Result<Option<Vec<NumberedCall>>, Limit> {
    let returns = calls.iter().filter_map(NumberedCall::end).count();
    if calls.len() - returns <= FEW_PENDING {
        return Err(Limit::Steps);
    }

    let horizons = std::iter::successors(Some(NEAREST), |horizon| Some(horizon * GROWTH));
    for horizon in horizons.take(round as usize + 1).take_while(|horizon| horizon * GROWTH <= returns) {
        let calls = within(calls, horizon);
        let Attempt { answer, furthest } =
            attempt(&Problem::new(object, &calls), object.initial(), steps, meter);
        match answer {
            Ok(Answer::Legal) => return Ok(None),
            Ok(Answer::Illegal { .. }) | Err(Limit::Steps) => {}
            Err(limit) => return Err(limit),
        }

        if let Some(last) = furthest.and_then(|call| calls[call].end())
            && let Some(illegal) = time_slices::illegal_until(object, &recorded(), last, steps, meter)?
        {
            return Ok(Some(illegal));
        }
        // A wider horizon would need even more steps.
        answer?;
    }
    Err(Limit::Steps)
}

pub(super) fn within(calls: &[NumberedCall], horizon: usize) -> Vec<NumberedCall> {
    let mut ends = Vec::from_iter(calls.iter().filter_map(NumberedCall::end));
    ends.sort_unstable();

    let mut calls = calls.to_vec();
    for call in calls.iter_mut().filter(|call| call.end().is_none()) {
        if let Some(end) = ends.get(ends.partition_point(|end| *end < call.start) + horizon) {
            call.happens_by(*end);
            call.make_optional();
        }
    }
    calls
}
