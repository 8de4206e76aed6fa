//! The steps that come before all random ones: the upgrade, the faults of dependent roles, and the required faults.

use std::collections::VecDeque;

use history::ScheduledFault;

use super::dependents;
use super::drafted::{DraftedStep, Priority};
use super::random::RandomSteps;
use super::rounds::{Placed, Rounds};
use super::times::Times;

/// A step of a dependent role that is never left out takes at most this part of the load, so that a short one has other faults too.
const CERTAIN_STEP_SHARE: f64 = 0.1;

pub(super) struct Opening {
    upgrade: Option<DraftedStep>,
    /// Each with the part of the load after which it is left out.
    of_dependents: VecDeque<(DraftedStep, f64)>,
    /// The part of a round that restarts dependent roles. Such steps get that part of the load, at its beginning.
    pub(super) restart_share: f64,
    required: VecDeque<DraftedStep>,
    is_over: bool,
}

impl Opening {
    pub(super) fn new(rounds: &mut Rounds, required: Vec<Placed>, upgrade: Option<ScheduledFault>) -> Self {
        let of_dependents = dependents::first_steps(&rounds.nemeses, &rounds.setting);
        let of_dependents = of_dependents.into_iter().map(|(placed, until)| (rounds.early(placed), until));
        let of_dependents = of_dependents.collect();

        Self {
            upgrade: upgrade.map(|fault| DraftedStep::exactly(&[fault], Priority::Required)),
            of_dependents,
            restart_share: 0.0,
            required: required.into_iter().map(|placed| rounds.required(placed)).collect(),
            is_over: false,
        }
    }

    /// Adds a step of the first round that restarts a dependent role.
    pub(super) fn add_restart(&mut self, step: DraftedStep) {
        self.of_dependents.push_back((step, f64::INFINITY));
    }

    pub(super) fn need(&self) -> Option<String> {
        let fault = self.upgrade.iter().chain(&self.required).flat_map(|step| &step.faults).next()?;
        Some(format!("the required fault `{}` is not over", fault.kind))
    }

    /// # Errors
    /// The later time at which its next step begins.
    pub(super) fn next(
        &mut self,
        now: f64,
        times: &mut Times,
        random: &mut RandomSteps,
    ) -> Result<Option<DraftedStep>, f64> {
        if self.is_over {
            return Ok(None);
        }

        // Other faults meet nodes of both builds only while the upgrade goes on.
        if let Some(mut upgrade) = self.upgrade.take() {
            let has_others = !self.of_dependents.is_empty() || !self.required.is_empty();
            if !has_others && let Ok(Some(first)) = random.before_cases(times.head, times, 1.0) {
                upgrade.overlap(first, times.head);
            }
            return Ok(Some(upgrade));
        }

        while let Some((step, until)) = self.of_dependents.front_mut() {
            if until.is_infinite() && times.may_shorten {
                step.multiply((times.end * CERTAIN_STEP_SHARE / step.until_next).min(1.0));
            }
            let latest = if step.has_length { times.kinds_end() } else { *until * times.end };
            if now + step.length < latest && times.fit_into_window(step) {
                times.admit(now, step)?;
                return Ok(self.of_dependents.pop_front().map(|(step, _)| step));
            }
            self.of_dependents.pop_front();
        }
        if now < self.restart_share * times.random_end()
            && let Some(step) = random.restart_of_dependent(now, times)?
        {
            return Ok(Some(step));
        }

        if let Some(step) = self.required.front() {
            times.admit(now, step)?;
            return Ok(self.required.pop_front());
        }

        self.is_over = true;
        if now > times.head + super::IDLE_PERIOD {
            times.opened = now;
        }
        Ok(None)
    }
}
