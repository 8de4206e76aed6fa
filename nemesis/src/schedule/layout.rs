//! Gives the steps of a schedule their times.
//!
//! Generated scenarios get the end of the load. The other steps follow each other in the time before. If that is too short,
//! [`fitting`] shortens them or leaves some out, by their [`Priority`].

use std::ops::Range;
use std::time::Duration;

use history::{Nanos, ScheduledFault};
use internal::lists::Order;

use super::{Lacking, fitting, in_order};
use crate::setting::Setting;
use crate::situations::Walk;
use crate::terms::timing::Quiet;

/// The fault-free time at the beginning, or a tenth of a short run.
pub(super) const QUIET_HEAD: Duration = Duration::from_secs(1);
/// The time without random faults at the end, or three election timeouts, or a quarter of a short run.
pub(super) const QUIET_TAIL: Duration = Duration::from_millis(1500);
const QUIET_TAIL_UNITS: u32 = 3;
/// What rounding errors may add to a time, in seconds.
const ROUNDING: f64 = 1e-9;

/// Why a schedule has a step, the most important reason first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Priority {
    /// The verdict depends on its length. It is never shortened, and cases get their share of the time after it.
    Required,
    /// It stands for a kind of fault.
    Kind,
    /// A composition of the first round in which a node falls behind.
    Composition,
    /// The second fault of a kind that can miss its event.
    SecondAttempt,
    /// The first visit of a role or a link.
    Place,
    /// Any other composition of the first round. Their number grows with that of the kinds.
    Overlap,
    /// It fills the time that is left. Nothing is shortened for it.
    Rest,
}

impl Priority {
    /// The part of the load in which such steps come. Kinds and compositions are mixed, so that each follows any other.
    pub(super) fn turn(self) -> u8 {
        match self {
            Self::Required => 0,
            Self::Kind | Self::Composition | Self::SecondAttempt | Self::Overlap => 1,
            Self::Place => 2,
            Self::Rest => 3,
        }
    }
}

/// A fault, with times in seconds from the start of its step.
pub(super) struct Drafted {
    pub(super) at: f64,
    pub(super) duration: f64,
    pub(super) kind: String,
    pub(super) selector: String,
    pub(super) seed: u64,
}

pub(super) struct DraftedStep {
    pub(super) faults: Vec<Drafted>,
    /// The time from its start until its last fault is over, and until the next step.
    pub(super) length: f64,
    pub(super) until_next: f64,
    pub(super) priority: Priority,
    /// The kind that a round has it for; empty for a composition.
    pub(super) kind: String,
    /// The part of its length to which it can be shortened.
    pub(super) least_factor: f64,
    /// Whether one of its faults has a length as its size. It is left out rather than shortened.
    pub(super) has_length: bool,
}

/// The part of a load in which random faults can be, in seconds.
pub(super) fn random_time(setting: &Setting) -> Range<f64> {
    let time_limit = setting.time_limit;
    let head = QUIET_HEAD.min(time_limit / 10);
    let tail = quiet_tail(setting).min(time_limit / 4);
    head.as_secs_f64()..(time_limit - tail).as_secs_f64()
}

pub(super) fn quiet_tail(setting: &Setting) -> Duration {
    QUIET_TAIL.max(setting.election_timeout * QUIET_TAIL_UNITS)
}

pub(super) fn lay_out(
    mut steps: Vec<DraftedStep>,
    walk: Option<&Walk>,
    setting: &Setting,
) -> (Vec<ScheduledFault>, Lacking) {
    let load = random_time(setting);
    let required = steps.iter().filter(|step| step.priority == Priority::Required);
    let start = load.start + required.map(|step| step.until_next).sum::<f64>();

    // Cases begin where the random faults end, even if their share is smaller.
    let cases_from = |earliest: f64| {
        let start = Duration::from_millis((earliest.min(load.end) * 1e3 - ROUNDING).ceil() as u64);
        walk.map(|walk| walk.cases(start)).unwrap_or_default()
    };
    let end_before =
        |cases: &[ScheduledFault]| cases.first().map_or(load.end, |case| case.at.as_secs_f64().min(load.end));
    let shared_from = if start > load.start { start } else { 0.0 };
    let share_start = walk.map_or(load.end, |walk| walk.start_after(shared_from));

    let mut cases = cases_from(share_start);
    steps.order_by_key(|step| step.priority.turn());

    let mut lacking = Lacking::default();
    if setting.timing.is_free() {
        let first = steps.partition_point(|step| step.priority == Priority::Required);
        let steps = &mut steps[first..];

        let end_of_kinds = start + fitting::time_of_kinds(steps);
        let end_of_round = start + fitting::time_of_round(steps);
        lacking = Lacking {
            for_kinds: Duration::from_secs_f64((end_of_kinds - load.end).max(0.0)),
            for_round: Duration::from_secs_f64((end_of_round - end_before(&cases)).max(0.0)),
        };

        if !setting.rotates {
            cases = cases_from(share_start.max(end_of_kinds));
        }
        fitting::fit(steps, (end_before(&cases) - start).max(0.0), setting);
    }

    let mut placed = in_sequence(steps, load.start, setting.timing.quiet);
    placed.retain(|(at, step)| at + step.length <= load.end + ROUNDING);

    // At times that the user has set nothing is shortened, so the cases wait until every kind has occurred.
    if !setting.timing.is_free() {
        let kinds = placed.iter().filter(|(_, step)| {
            matches!(step.priority, Priority::Required | Priority::Kind | Priority::SecondAttempt)
        });
        let end = kinds.map(|(at, step)| at + step.length).fold(share_start, f64::max);
        cases = cases_from(end);
    }
    let end = end_before(&cases);
    placed.retain(|(at, step)| at + step.length <= end + ROUNDING);

    // Only now, so that the order has no effect on which steps have room.
    if placed.iter().any(|(_, step)| step.restarts_dependent(&setting.roles)) {
        let mut steps = Vec::from_iter(placed.into_iter().map(|(_, step)| step));
        steps.order_by_key(|step| !step.restarts_dependent(&setting.roles));

        placed = in_sequence(steps, load.start, setting.timing.quiet);
        placed.retain(|(at, _)| *at < setting.time_limit.as_secs_f64());
    }

    let faults = placed.into_iter().flat_map(|(start, step)| {
        step.faults.into_iter().map(move |Drafted { at, duration, kind, selector, seed }| ScheduledFault {
            at: milliseconds(start + at),
            duration: milliseconds(duration),
            kind,
            selector,
            seed,
        })
    });
    (in_order(faults.chain(cases).collect()), lacking)
}

impl DraftedStep {
    /// Its time with the gap, if it is shortened by this factor as far as it can be.
    pub(super) fn time(&self, factor: f64) -> f64 {
        self.until_next * factor.max(self.least_factor)
    }

    pub(super) fn multiply(&mut self, factor: f64) {
        if self.has_length {
            return;
        }

        self.length *= factor;
        self.until_next *= factor;
        for fault in &mut self.faults {
            fault.at *= factor;
            fault.duration *= factor;
        }
    }
}

/// Each step with its start. One that would overlap a fault-free time moves to the next period, and is shortened or left out if
/// it is longer than that. The first period begins with the load.
fn in_sequence(steps: Vec<DraftedStep>, start: f64, quiet: Option<Quiet>) -> Vec<(f64, DraftedStep)> {
    let mut next = start;
    let place = |mut step: DraftedStep| {
        let mut at = next;
        let until_next = step.until_next;

        if let Some(quiet) = quiet {
            let period = quiet.period.as_secs_f64();
            let active = (quiet.period - quiet.quiet).as_secs_f64();
            step.multiply((active / step.length).min(1.0));
            if step.length > active + ROUNDING {
                return None;
            }
            if at % period + step.length > active + ROUNDING {
                at = (at / period).floor() * period + period + ROUNDING;
            }
        }
        next = at + until_next;
        Some((at, step))
    };
    steps.into_iter().filter_map(place).collect()
}

/// Whole milliseconds, so that rounding errors of floating point never show in a schedule.
fn milliseconds(seconds: f64) -> Nanos {
    Nanos::from_millis((seconds * 1e3) as u64)
}
