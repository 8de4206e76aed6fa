//! Shows that a long partition with many unknown outcomes is legal, by assuming that these took effect soon or never.
//!
//! An operation of unknown outcome stays open to the end, so the search has more of them to try at every step. Within a *horizon* it is open
//! only until so many others have returned. That only takes possibilities away, so an order that is found is also one of the whole
//! history. If there is none, nothing is proven: the operation may have taken effect later.
//!
//! The case that needs it: `generate --model mutex --unknown 2`, for which the time of the search grows with the square of the length.

use super::numbers::{Numbered, NumberedCall};
use super::problem::Problem;
use super::search::{Answer, search};
use crate::meter::{Limit, Meter};

/// The first horizon, in returns, and the factor from each to the next.
const NEAREST: usize = 48;
const GROWTH: usize = 8;

/// So few operations that stay open hardly slow down the search.
const FEW_PENDING: usize = 8;

/// Whether some horizon shows that the calls are legal. Each round tries one more, and `steps` is the limit of each search.
pub(super) fn are_legal(
    object: &dyn Numbered,
    calls: &[NumberedCall],
    round: u32,
    steps: u64,
    meter: &mut Meter,
) -> Result<bool, Limit> {
    let returns = calls.iter().filter_map(NumberedCall::end).count();
    if calls.len() - returns <= FEW_PENDING {
        return Ok(false);
    }

    let horizons = std::iter::successors(Some(NEAREST), |horizon| Some(horizon * GROWTH));
    for horizon in horizons.take(round as usize + 1).take_while(|horizon| horizon * GROWTH <= returns) {
        match search(&Problem::new(object, &within(calls, horizon)), object.initial(), steps, meter) {
            Ok(Answer::Legal) => return Ok(true),
            Ok(Answer::Illegal { .. }) => {}
            Err(Limit::Steps) => break,
            Err(limit) => return Err(limit),
        }
    }
    Ok(false)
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
