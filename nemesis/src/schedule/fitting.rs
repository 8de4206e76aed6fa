//! Chooses the steps of the first round that a load has time for, and shortens them.
//!
//! A fault that ends before the system notices it tests little. So no step gets shorter than its least length, unless it
//! is the only one, or has a kind that must not be left out.

use internal::lists::Order;

use super::layout::{DraftedStep, Priority};
use crate::setting::Setting;

/// The part of the time that compositions get if the kinds do not all fit anyway.
const COMPOSITION_SHARE: f64 = 1.0 / 3.0;
/// The multiples of this fraction of 2^64 are spread evenly, however many consecutive ones are taken (Fibonacci hashing).
const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;
/// The steps of a bisection, which then ends far below a millisecond.
const BISECTIONS: u32 = 40;

/// Some of the steps, by their positions.
#[derive(Clone)]
struct Choice<'a> {
    steps: &'a [DraftedStep],
    chosen: Vec<usize>,
}

impl<'a> Choice<'a> {
    fn none(steps: &'a [DraftedStep]) -> Self {
        Self { steps, chosen: Vec::new() }
    }

    fn with(&self, more: &[usize]) -> Self {
        Self { steps: self.steps, chosen: [&self.chosen, more].concat() }
    }

    /// The steps with this priority that it lacks.
    fn others(&self, priority: Priority) -> Vec<usize> {
        let is_other = |at: &usize| self.steps[*at].priority == priority && !self.chosen.contains(at);
        (0..self.steps.len()).filter(is_other).collect()
    }

    /// The steps for the kinds that it lacks. A composition stands for all of its kinds.
    fn missing_kinds(&self) -> Vec<usize> {
        let faults = || self.chosen.iter().flat_map(|at| &self.steps[*at].faults);
        let mut missing = self.others(Priority::Kind);
        missing.retain(|at| faults().all(|fault| fault.kind != self.steps[*at].kind));
        missing
    }

    fn with_all_kinds(&self) -> Self {
        self.with(&self.missing_kinds())
    }

    fn least_time(&self) -> f64 {
        self.chosen.iter().map(|at| self.steps[*at].time(0.0)).sum()
    }
}

/// The least time for every kind, in seconds.
pub(super) fn time_of_kinds(steps: &[DraftedStep]) -> f64 {
    Choice::none(steps).with_all_kinds().least_time()
}

/// The same with the compositions.
pub(super) fn time_of_round(steps: &[DraftedStep]) -> f64 {
    let kinds = Choice::none(steps).with_all_kinds();
    kinds.with(&kinds.others(Priority::Composition)).least_time()
}

/// Moves the steps that are to be in `room` to the front, and shortens them until they fit. The others become the rest.
pub(super) fn fit(steps: &mut [DraftedStep], room: f64, setting: &Setting) {
    let chosen = choose(steps, room, setting).chosen;
    for (at, step) in steps.iter_mut().enumerate() {
        if !chosen.contains(&at) {
            step.priority = Priority::Rest;
        }
    }

    steps.order_by_key(|step| step.priority.turn());
    shorten(&mut steps[..chosen.len()], room);
}

fn choose<'a>(steps: &'a [DraftedStep], room: f64, setting: &Setting) -> Choice<'a> {
    let rotates = setting.rotates && time_of_kinds(steps) > room;
    let mut choice = Choice::none(steps);

    for at in choice.others(Priority::Composition) {
        let more = choice.with(&[at]);
        if more.with_all_kinds().least_time() <= room
            || rotates && more.least_time() <= room * COMPOSITION_SHARE
        {
            choice = more;
        }
    }

    let mut kinds = choice.missing_kinds();
    kinds.order_by(|one, other| steps[*one].kind.cmp(&steps[*other].kind));
    let first = (u128::from(setting.seed.wrapping_mul(GOLDEN_RATIO)) * kinds.len() as u128) >> u64::BITS;
    kinds.rotate_left(first as usize);
    for at in kinds {
        let more = choice.with(&[at]);
        if !rotates || choice.chosen.is_empty() || more.least_time() <= room {
            choice = more;
        }
    }

    let optional = [Priority::Kind, Priority::SecondAttempt, Priority::Place, Priority::Overlap];
    for at in optional.map(|priority| choice.others(priority)).concat() {
        let more = choice.with(&[at]);
        if more.least_time() <= room {
            choice = more;
        }
    }
    choice
}

/// Shortens all steps alike, each until it has its least length.
fn shorten(steps: &mut [DraftedStep], room: f64) {
    // The last step needs no gap.
    let time = |factor: f64| {
        let gap = steps.last().map_or(0.0, |last| last.time(factor) * (1.0 - last.length / last.until_next));
        steps.iter().map(|step| step.time(factor)).sum::<f64>() - gap
    };
    if time(1.0) <= room {
        return;
    }

    let mut fitting = 0.0_f64;
    let mut too_long = 1.0;
    for _ in 0..BISECTIONS {
        let factor = fitting.midpoint(too_long);
        if time(factor) <= room { fitting = factor } else { too_long = factor }
    }

    let below_least = (room / time(fitting)).min(1.0);
    for step in steps {
        step.multiply(fitting.max(step.least_factor) * below_least);
    }
}
