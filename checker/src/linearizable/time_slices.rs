//! Finds violations that do not depend on earlier operations.
//!
//! A search from the beginning finds such a violation only after it has tried everything before it. That takes too long
//! for one wrong result among 1,000 operations of 12 clients on one key of a key-value store, which a slice proves.
//!
//! A *slice* of time is a relaxation of the whole history: operations that ended before it are left out, operations that
//! were open at its start may or may not have taken effect by then, and operations that had not ended at its end may never
//! take effect. So a slice that is illegal from every state proves that the history is illegal. A legal slice proves
//! nothing.

use std::iter::{from_fn, successors};

use history::Nanos;

use super::calls::by_start;
use super::numbers::{Numbered, NumberedCall};
use super::search::failing_from;
use crate::meter::{Limit, Meter};
use crate::model::Effect;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TimeSlice {
    /// Operations that ended by then are left out; `None` is the beginning of the history.
    pub after: Option<Nanos>,
    /// Operations that ended later count as pending.
    pub last: Nanos,
}

/// Checks slices with `width` completed operations, each of which overlaps the next by half, until one is
/// illegal, all are legal (`None`), or the steps are used up.
pub(super) fn find(
    object: &dyn Numbered,
    calls: &[NumberedCall],
    width: usize,
    steps: u64,
    meter: &mut Meter,
) -> Result<Option<TimeSlice>, Limit> {
    let mut ends: Vec<Nanos> = calls.iter().filter_map(NumberedCall::end).collect();
    ends.sort_unstable();
    let mut by_start = by_start(calls).into_iter().peekable();
    let last_step = meter.steps().saturating_add(steps);
    let mut open: Vec<NumberedCall> = Vec::new();
    for first in (0..ends.len().saturating_sub(width / 2)).step_by(width.div_ceil(2)) {
        let (after, last) = (ends[first], ends[(first + width).min(ends.len() - 1)]);
        let slice = TimeSlice { after: Some(after), last };
        open.retain(|call| call.end_or_never() > after);
        open.extend(from_fn(|| by_start.next_if(|call| call.start <= last)).cloned());
        let inside = inside(object, &open, slice);
        if failing_from(object, &inside, &object.any_start(&inside), u64::MAX, meter)?.is_some() {
            return Ok(Some(slice));
        }
        if meter.steps() > last_step {
            return Err(Limit::Steps);
        }
    }
    Ok(None)
}

/// The largest number of completed operations in a slice that [`illegal_until`] tries.
const WIDEST: usize = 256;

/// The calls up to a return, if a slice that ends there proves within the steps that they are illegal.
///
/// One wrong result often contradicts the changes alone, so the other results that change nothing are left out at first. That is a
/// relaxation too, and makes most unknown outcomes equivalent.
pub(super) fn illegal_until(
    object: &dyn Numbered,
    calls: &[NumberedCall],
    last: Nanos,
    steps: u64,
    meter: &mut Meter,
) -> Result<Option<Vec<NumberedCall>>, Limit> {
    let all = inside(object, calls, TimeSlice { after: None, last });
    let mut changes = all.clone();
    changes.retain(|call| call.end() == Some(last) || object.effect(call.op) != Effect::Pure);

    for calls in [changes, all] {
        let mut ends = Vec::from_iter(calls.iter().filter_map(NumberedCall::end));
        ends.sort_unstable();
        let last_step = meter.steps().saturating_add(steps / 2);

        let widths = successors(Some(2), |width| Some(2 * width)).take_while(|width| *width <= WIDEST);
        for after in widths.filter_map(|width| ends.iter().nth_back(width)) {
            let inside = inside(object, &calls, TimeSlice { after: Some(*after), last });
            match failing_from(object, &inside, &object.any_start(&inside), last_step, meter) {
                Ok(Some(_)) => return Ok(Some(calls)),
                Ok(None) => {}
                Err(Limit::Steps) => break,
                Err(limit) => return Err(limit),
            }
        }
    }
    Ok(None)
}

/// The calls as far as they matter within a slice. Those that are open at its end may never take effect, but if they do, they have the
/// recorded result.
pub(super) fn inside(object: &dyn Numbered, calls: &[NumberedCall], slice: TimeSlice) -> Vec<NumberedCall> {
    let overlaps = |call: &&NumberedCall| Some(call.end_or_never()) > slice.after && call.start <= slice.last;
    let mut calls: Vec<NumberedCall> = calls.iter().filter(overlaps).cloned().collect();
    for call in &mut calls {
        if call.end_or_never() > slice.last {
            call.may_happen();
        } else if Some(call.start) <= slice.after {
            call.make_optional();
        }
    }
    calls.retain(|call| call.matters(object.effect(call.op)));
    calls
}
