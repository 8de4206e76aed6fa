//! The parts of a load, in seconds since its start, and the fault-free times of `--quiet`.

use std::time::Duration;

use super::Demands;
use super::cases::Cases;
use super::drafted::DraftedStep;
use crate::setting::Setting;
use crate::terms::timing::Quiet;

/// The fault-free time at the beginning, or a tenth of a short load.
pub(super) const QUIET_HEAD: Duration = Duration::from_secs(1);
/// The time without random faults at the end, or a quarter of a short load.
pub(super) const QUIET_TAIL: Duration = Duration::from_millis(1500);
/// What rounding errors may add to a time.
pub(super) const ROUNDING: f64 = 1e-6;
/// The kinds that have not occurred get at most this part of the extension. The rest is for scenarios and coverage.
const KINDS_SHARE: f64 = 0.5;
/// After this part of the extension, missing coverage comes before scenarios.
const CASES_SHARE: f64 = 0.75;

pub(super) struct Times {
    /// The start of the first step.
    pub(super) head: f64,
    /// The planned end of the load.
    pub(super) end: f64,
    pub(super) extension: f64,
    /// The end of the opening. The time after it is shared by random steps and generated scenarios.
    pub(super) opened: f64,
    /// Whether steps may get shorter so that more of them fit.
    pub(super) may_shorten: bool,
    /// Whether the load waits for the kinds that have not occurred. Test commands have their own limit for that.
    pub(super) waits_for_kinds: bool,
    tail: f64,
    case_share: f64,
    /// Whether the load waits for generated scenarios, and so may be extended for the kinds that shakedown chose.
    pub(super) has_open_end: bool,
    has_typed_kinds: bool,
    quiet: Option<Quiet>,
}

impl Times {
    pub(super) fn new(setting: &Setting, demands: &Demands, cases: &Cases) -> Self {
        let (head, tail) = quiet_ends(setting.time_limit);
        Self {
            head: head.as_secs_f64(),
            end: setting.time_limit.as_secs_f64(),
            extension: demands.extension.as_secs_f64(),
            opened: 0.0,
            may_shorten: setting.timing.is_free(),
            waits_for_kinds: setting.timing.is_free() && !demands.is_gated,
            tail: tail.as_secs_f64(),
            case_share: cases.share(),
            has_open_end: cases.is_due(),
            has_typed_kinds: !setting.rotates,
            quiet: setting.timing.quiet,
        }
    }

    /// By this time the last random step of a load is over, unless the load is extended.
    pub(super) fn random_end(&self) -> f64 {
        self.end - self.tail
    }

    /// From this time on the load belongs to generated scenarios.
    pub(super) fn cases_start(&self) -> f64 {
        let shared = (self.end - self.opened).max(0.0);
        (self.end - shared * self.case_share).min(self.random_end())
    }

    /// Until this time a kind that has not occurred comes before generated scenarios, and before the end of the load.
    pub(super) fn kinds_end(&self) -> f64 {
        if self.has_typed_kinds {
            return self.random_end() + self.extension * KINDS_SHARE;
        }
        let share = if self.has_open_end { KINDS_SHARE.min(1.0 - self.case_share) } else { 0.0 };
        self.cases_start() + self.extension * share
    }

    pub(super) fn last_for_cases(&self) -> f64 {
        self.end + self.extension * CASES_SHARE
    }

    /// The longest time between two fault-free times.
    pub(super) fn window(&self) -> Option<f64> {
        self.quiet.map(|quiet| (quiet.period - quiet.quiet).as_secs_f64())
    }

    /// The start of the fault-free time in the period of `now`.
    pub(super) fn window_end(&self, now: f64) -> Option<f64> {
        let period = self.quiet?.period.as_secs_f64();
        Some(((now + ROUNDING) / period).floor() * period + self.window()?)
    }

    /// The first time from `now` on at which something of this length meets no fault-free time.
    pub(super) fn start_for(&self, now: f64, length: f64) -> f64 {
        match self.window_end(now).zip(self.quiet) {
            Some((end, quiet)) if now + length > end + ROUNDING => end + quiet.quiet.as_secs_f64(),
            _ => now,
        }
    }

    /// Shortens a step that is longer than the time between two fault-free times. Returns whether it fits then.
    pub(super) fn fit_into_window(&self, step: &mut DraftedStep) -> bool {
        let Some(window) = self.window() else { return true };
        let until_next = step.until_next;
        step.multiply((window / step.length).min(1.0));
        step.until_next = until_next;
        step.length <= window + ROUNDING
    }

    /// An error has the later time at which a step has to begin, because it would meet a fault-free time.
    pub(super) fn admit(&self, now: f64, step: &DraftedStep) -> Result<(), f64> {
        let start = self.start_for(now, step.length);
        if start > now { Err(start) } else { Ok(()) }
    }
}

/// The fault-free times at the beginning and at the end of a load.
pub(super) fn quiet_ends(time_limit: Duration) -> (Duration, Duration) {
    (QUIET_HEAD.min(time_limit / 10), QUIET_TAIL.min(time_limit / 4))
}
