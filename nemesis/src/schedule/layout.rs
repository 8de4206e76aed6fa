//! Gives the steps of a schedule their times.
//!
//! Generated scenarios get the end of the load. The other steps follow each other in the time before. If that is too short,
//! they are shortened alike. But a fault that ends before an election tests little, so each [`Priority`] has a limit for
//! that, and a step that would need more is left out.

use std::ops::Range;
use std::time::Duration;

use history::{Nanos, ScheduledFault};
use internal::lists::Order;

use super::{Quiet, Setting, in_order};
use crate::situations::Walk;

/// The fault-free time at the beginning, or a tenth of a short run.
pub(super) const QUIET_HEAD: Duration = Duration::from_secs(1);
/// The time without random faults at the end, or three election timeouts, or a quarter of a short run.
pub(super) const QUIET_TAIL: Duration = Duration::from_millis(1500);
const QUIET_TAIL_UNITS: u32 = 3;
/// How short faults may get for a composition, as a part of their length in a load without cases.
const COMPOSITION_SCALE: f64 = 0.8;
/// How short they may get for a role or a link. Cases do not bring them below this for a composition either.
const LEAST_SCALE: f64 = 0.5;
/// The part of the time up to which timed steps keep their length.
const TIMED_SHARE: f64 = 1.0 / 3.0;
/// What rounding errors may add to a time, in seconds.
const ROUNDING: f64 = 1e-9;

/// Why a schedule has a step, the most important reason first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Priority {
    /// The verdict depends on its length. It is never shortened, and cases get their share of the time after it.
    Required,
    /// It stands for a kind of fault. It is never left out for cases.
    Kind,
    /// A composition of the first round.
    Composition,
    /// The first visit of a role or a link.
    Place,
    /// It fills the time that is left. Nothing is shortened for it.
    Rest,
}

impl Priority {
    /// The part of the load in which such steps come. Kinds and compositions are mixed, so that each follows any other.
    pub(super) fn turn(self) -> u8 {
        match self {
            Self::Required => 0,
            Self::Kind | Self::Composition => 1,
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
    /// Whether it is shortened only after the others.
    pub(super) is_timed: bool,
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
) -> Vec<ScheduledFault> {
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
    if setting.timing.is_free() {
        fit(&mut steps, (end_before(&cases) - start).max(0.0), (load.end - start).max(0.0));
    }

    let mut placed = in_sequence(steps, load.start, setting.timing.quiet);
    placed.retain(|(at, step)| at + step.length <= load.end + ROUNDING);

    // At times that the user has set nothing is shortened, so the cases wait until every kind has occurred.
    if !setting.timing.is_free() {
        let kinds =
            placed.iter().filter(|(_, step)| matches!(step.priority, Priority::Required | Priority::Kind));
        let end = kinds.map(|(at, step)| at + step.length).fold(share_start, f64::max);
        cases = cases_from(end);
    }
    let end = end_before(&cases);
    placed.retain(|(at, step)| at + step.length <= end + ROUNDING);

    let faults = placed.into_iter().flat_map(|(start, step)| {
        step.faults.into_iter().map(move |Drafted { at, duration, kind, selector, seed }| ScheduledFault {
            at: milliseconds(start + at),
            duration: milliseconds(duration),
            kind,
            selector,
            seed,
        })
    });
    in_order(faults.chain(cases).collect())
}

/// Chooses the steps that have to be in `room`, moves them to the front, and shortens them until they fit. `whole` is the
/// room that they would have without cases.
fn fit(steps: &mut [DraftedStep], room: f64, whole: f64) {
    let first = steps.partition_point(|step| step.priority == Priority::Required);
    let steps = &mut steps[first..];
    let ranked = steps.partition_point(|step| step.priority != Priority::Rest);

    let usual = scale(steps[..ranked].iter().filter(|step| step.priority != Priority::Place), whole);
    let mut is_chosen = Vec::from_iter(steps[..ranked].iter().map(|step| step.priority == Priority::Kind));
    for index in 0..ranked {
        let least = match steps[index].priority {
            Priority::Composition => (usual * COMPOSITION_SCALE).max(LEAST_SCALE).min(usual),
            Priority::Place => LEAST_SCALE,
            _ => continue,
        };

        is_chosen[index] = true;
        let chosen = steps.iter().zip(&is_chosen).filter(|(_, is_chosen)| **is_chosen);
        if scale(chosen.map(|(step, _)| step), room) < least {
            is_chosen[index] = false;
            steps[index].priority = Priority::Rest;
        }
    }

    steps.order_by_key(|step| step.priority.turn());
    let chosen = steps.partition_point(|step| step.priority != Priority::Rest);
    shorten(&mut steps[..chosen], room);
}

/// The time that each of these steps takes if they follow each other: with its gap, unless it is the last.
fn times<'a>(steps: impl Iterator<Item = &'a DraftedStep>) -> impl Iterator<Item = (&'a DraftedStep, f64)> {
    let mut steps = steps.peekable();
    std::iter::from_fn(move || {
        let step = steps.next()?;
        Some((step, if steps.peek().is_some() { step.until_next } else { step.length }))
    })
}

/// The factor for times with which these steps fit into `room`.
fn scale<'a>(steps: impl Iterator<Item = &'a DraftedStep>, room: f64) -> f64 {
    let needed: f64 = times(steps).map(|(_, time)| time).sum();
    if needed > room { room / needed } else { 1.0 }
}

fn shorten(steps: &mut [DraftedStep], room: f64) {
    let common = scale(steps.iter(), room);
    let time_of = |is_timed: bool| -> f64 {
        times(steps.iter()).filter(|(step, _)| step.is_timed == is_timed).map(|(_, time)| time).sum()
    };
    let timed = time_of(true);
    let others = time_of(false);

    let granted = timed.min(room * TIMED_SHARE).max(timed * common);
    for step in steps.iter_mut().filter(|_| common < 1.0) {
        step.multiply(if step.is_timed { granted / timed } else { (room - granted) / others });
    }
}

impl DraftedStep {
    fn multiply(&mut self, factor: f64) {
        self.length *= factor;
        self.until_next *= factor;
        for fault in &mut self.faults {
            fault.at *= factor;
            fault.duration *= factor;
        }
    }
}

/// Each step with its start. One that would overlap a fault-free time moves to the next period, and is shortened if it is
/// longer than that. The first period begins with the load.
fn in_sequence(steps: Vec<DraftedStep>, start: f64, quiet: Option<Quiet>) -> Vec<(f64, DraftedStep)> {
    let mut next = start;
    let place = |mut step: DraftedStep| {
        let mut at = next;
        let until_next = step.until_next;

        if let Some(quiet) = quiet {
            let period = quiet.period.as_secs_f64();
            let active = (quiet.period - quiet.quiet).as_secs_f64();
            step.multiply((active / step.length).min(1.0));
            if at % period + step.length > active + ROUNDING {
                at = (at / period).floor() * period + period + ROUNDING;
            }
        }
        next = at + until_next;
        (at, step)
    };
    steps.into_iter().map(place).collect()
}

/// Whole milliseconds, so that rounding errors of floating point never show in a schedule.
fn milliseconds(seconds: f64) -> Nanos {
    Nanos::from_millis((seconds * 1e3) as u64)
}
