//! When a job stops trying states.
//!
//! The budget begins with the first recording. A job exceeds it only by what it has waited for failing states, to reach
//! the states that a verdict needs, or to finish its last state. Each has a limit, and the end of a campaign comes first.

use std::time::Duration;

use super::job::Job;
use super::trial::{Mode, Outcome};
use super::{POLL_PERIOD, Shared};

/// The states that a verdict lacks are tried until so many budgets after the first recording.
const MOST_BUDGETS: u32 = 3;
/// The whole waits of a job are free up to so many time limits of a start. A symptom needs two of those.
const FREE_LIMITS: u32 = 6;
/// No state begins in this last part of a campaign.
pub(super) const CLOSING_TIME: Duration = Duration::from_secs(8);
/// In this part all waits end, so that a trial can still keep what it has seen.
const REPORTING_TIME: Duration = Duration::from_secs(4);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    InBudget,
    LackingStates,
    Over,
}

/// What a job has spent on failing states. That is not charged to the budget.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Waits {
    /// For new symptoms and their second tries.
    whole: Duration,
    /// For states that were given up. A frequent failure has any number of them, so they have their own limit.
    cut: Duration,
}

impl Waits {
    pub(super) fn sum(self) -> Duration {
        self.whole + self.cut
    }
}

/// The times of one job.
#[derive(Debug, Clone, Copy)]
struct Times {
    budget: Duration,
    /// Until the first state; so far, if there has been none.
    recording: Duration,
    /// Since then.
    sweeping: Duration,
    /// What is not charged.
    waited: Duration,
    /// The mean of the trials that have passed.
    of_state: Duration,
    night_left: Duration,
}

impl Times {
    fn left(self) -> Duration {
        self.budget.saturating_add(self.waited).saturating_sub(self.recording + self.sweeping)
    }

    fn stage(self, lacking_states: impl FnOnce() -> u32) -> Stage {
        let fit_into_night =
            |states: u32| self.of_state * states <= self.night_left.saturating_sub(CLOSING_TIME);
        if !fit_into_night(1) {
            return Stage::Over;
        }

        // A trial is never cut short for the budget, so the last one has to fit.
        if self.left() > self.of_state {
            return Stage::InBudget;
        }

        let lacking = lacking_states();
        let is_in_limit =
            self.sweeping.saturating_sub(self.waited) < self.budget.saturating_mul(MOST_BUDGETS);
        if lacking > 0 && is_in_limit && fit_into_night(lacking) { Stage::LackingStates } else { Stage::Over }
    }
}

impl Shared<'_> {
    pub(super) fn budget(&self) -> Duration {
        Duration::from_millis(self.options.budget_ms)
    }

    /// The time from the end of the first recording and its controls.
    pub(super) fn elapsed(&self) -> Duration {
        self.began.get().map_or(Duration::ZERO, std::time::Instant::elapsed)
    }

    pub(super) fn recording_time(&self) -> Duration {
        self.began.get().map_or_else(|| self.opened.elapsed(), |began| *began - self.opened)
    }

    /// What is left of the campaign that it is a part of.
    pub(super) fn night_left(&self) -> Duration {
        self.plan.time_left(self.opened.elapsed())
    }

    pub(super) fn must_end_waits(&self) -> bool {
        self.night_left() < REPORTING_TIME
    }

    /// That of the job that has most.
    pub(super) fn time_left(&self) -> Duration {
        let waits = self.tally.lock().longest_waits;
        self.times(waits).left()
    }

    fn times(&self, waits: Waits) -> Times {
        // The end of its share lets no state begin, but cuts no wait short.
        let share = self.plan.labels.campaign.as_ref().and_then(|campaign| campaign.share_left_ms);
        let share_left = share.map(|ms| Duration::from_millis(ms).saturating_sub(self.opened.elapsed()));

        Times {
            budget: self.budget(),
            recording: self.recording_time(),
            sweeping: self.elapsed(),
            waited: waits.sum(),
            of_state: self.tally.lock().time_of_state(),
            night_left: self.night_left().min(share_left.unwrap_or(Duration::MAX)),
        }
    }

    /// The stage of a job that has waited so long.
    pub(super) fn stage(&self, waits: Waits) -> Stage {
        if self.stop.is_load_over() {
            return Stage::Over;
        }
        self.times(waits).stage(|| self.tally.lock().lacking_states(self.plan.is_decided_by_violation()))
    }
}

impl Job<'_> {
    pub(super) fn stage(&self) -> Stage {
        self.shared.stage(self.waits.get())
    }

    /// Whether there is time for work that a verdict does not need.
    pub(super) fn is_in_budget(&self) -> bool {
        self.stage() == Stage::InBudget
    }

    /// Ends when another recording would be in vain. The first one is needed for any verdict.
    pub(super) async fn end_of_recording_time(&self) {
        if self.is_first {
            return self.shared.stop.load_over().await;
        }
        while self.stage() != Stage::Over {
            tokio::time::sleep(POLL_PERIOD).await;
        }
    }

    pub(super) fn count_time(&self, mode: Mode, outcome: &Outcome, taken: Duration) {
        match (mode, outcome) {
            (Mode::Confirming, _) => self.add_wait(taken),
            (Mode::Quick, Outcome::Passed) => self.shared.tally.lock().add_passed_trial(taken),
            (_, Outcome::GivenUp(_)) => {
                let waits = self.waits.get();
                self.set_waits(Waits { cut: (waits.cut + taken).min(self.shared.budget()), ..waits });
            }
            (Mode::Quick | Mode::Reading(_), Outcome::Failed(evidence))
                if evidence.failures.iter().any(|failure| failure.proof.may_be_slow()) =>
            {
                self.add_wait(taken);
            }
            _ => {}
        }
    }

    /// Gives the job this time back.
    pub(super) fn add_wait(&self, time: Duration) {
        let most = self.full_limit().saturating_mul(FREE_LIMITS);
        let waits = self.waits.get();
        self.set_waits(Waits { whole: (waits.whole + time).min(most), ..waits });
    }

    fn set_waits(&self, waits: Waits) {
        self.waits.set(waits);

        let longest = &mut self.shared.tally.lock().longest_waits;
        if waits.sum() > longest.sum() {
            *longest = waits;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With a budget of 30 s, and 2 s for each state.
    fn times(recording_s: u64, sweeping_s: u64, waited_s: u64) -> Times {
        Times {
            budget: Duration::from_secs(30),
            recording: Duration::from_secs(recording_s),
            sweeping: Duration::from_secs(sweeping_s),
            waited: Duration::from_secs(waited_s),
            of_state: Duration::from_secs(2),
            night_left: Duration::MAX,
        }
    }

    #[test]
    fn recording_and_last_state_are_inside_the_budget() {
        assert_eq!(times(10, 17, 0).stage(|| 0), Stage::InBudget);
        assert_eq!(times(10, 19, 0).stage(|| 0), Stage::Over);
    }

    #[test]
    fn waits_are_not_charged() {
        assert_eq!(times(10, 77, 60).stage(|| 0), Stage::InBudget);
        assert_eq!(times(10, 79, 60).stage(|| 0), Stage::Over);
    }

    #[test]
    fn lacking_states_get_a_limited_time_also_after_a_long_recording() {
        assert_eq!(times(200, 0, 0).stage(|| 10), Stage::LackingStates);
        assert_eq!(times(200, 149, 60).stage(|| 1), Stage::LackingStates);
        assert_eq!(times(200, 150, 60).stage(|| 1), Stage::Over);
    }

    #[test]
    fn states_that_do_not_fit_into_the_night_get_no_extra_time() {
        let late = Times { night_left: CLOSING_TIME + Duration::from_secs(10), ..times(30, 0, 0) };
        assert_eq!([5, 6].map(|lacking| late.stage(|| lacking)), [Stage::LackingStates, Stage::Over]);
        assert_eq!(Times { night_left: CLOSING_TIME, ..times(1, 1, 0) }.stage(|| 0), Stage::Over);
    }
}
