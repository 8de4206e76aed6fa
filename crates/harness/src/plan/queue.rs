//! The queue of a plan's faults, its forecast, and the times that follow from it.

use std::time::Duration;

use history::ScheduledFault;
use judge::requirement::Requirement;
use nemesis::queue::{self, CaseQuota, Demands, Forecast, Lack, Queue, Setting};
use nemesis::{HitCounts, Kind};

use super::Plan;
use super::required_faults::required_fault;

/// What the start of a cluster usually takes, and what the restart and the final reads do: a time and so many election timeouts.
const START_TIME: Duration = Duration::from_secs(1);
const CLOSING_TIME: Duration = Duration::from_secs(4);
const START_UNITS: u32 = 3;

/// What the schedule of a plan is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ScheduleKind {
    /// What the queue is expected to do. The run draws its steps from the seed as it goes.
    Forecast,
    /// The steps that a run with this seed has drawn.
    Repeated,
    /// Steps that the seed does not give: those of a stored run with other seeds, of `--resolved`, or of `--shrink`.
    Listed,
}

impl Plan {
    /// The queue of a run whose first fault has been delayed, and how long after the start of the load its times begin.
    pub(crate) fn queue(&self, delay: Duration) -> anyhow::Result<(Queue, Duration)> {
        let cases = if self.has_cases() { self.case_quota() } else { CaseQuota::default() };
        if self.schedule_kind == ScheduleKind::Forecast {
            let delay = delay + self.time_before_upgrade();
            return Ok((self.drawing_queue(self.setting()?, cases, delay), delay));
        }

        // A schedule has the scripts of its scenarios, whose files may be gone.
        let mut plan = self.clone();
        if plan.setting().is_err() {
            plan.nemesis.retain(|fault| fault.kind() != Kind::Scenario);
        }
        Ok((plan.drawing_queue(plan.setting()?, cases, delay).repeating(&self.schedule), delay))
    }

    fn drawing_queue(&self, setting: Setting, cases: CaseQuota, delay: Duration) -> Queue {
        let demands = Demands {
            required: self.required_faults(),
            cases,
            upgrade: self.upgrade_fault(),
            extension: self.extension(),
            is_gated: self.is_paced_by_commands(),
        };
        let setting = Setting { time_limit: self.load_time().saturating_sub(delay), ..setting };
        Queue::new(&self.drawn_faults(), &setting, &demands)
    }

    /// What the queue would do if the system behaved as described, with times since the start of the load.
    pub(super) fn forecast(&self, setting: &Setting) -> Forecast {
        let delay = self.time_before_upgrade();
        let mut forecast =
            self.drawing_queue(setting.clone(), self.case_quota(), delay).forecast(Duration::ZERO);

        delay_faults(&mut forecast.faults, delay);
        forecast.end += delay;
        forecast
    }

    /// See [`nemesis::situations::cycle_of_cases`].
    pub(crate) fn cycle_of_cases(&self) -> Option<(Vec<ScheduledFault>, usize)> {
        let setting = self.setting().ok().filter(|_| self.has_cases())?;
        let time_limit = self.load_time().saturating_sub(self.time_before_upgrade());
        let setting = Setting { time_limit, ..setting };
        nemesis::situations::cycle_of_cases(&self.drawn_faults(), &setting, self.case_quota())
    }

    /// The dependent roles that have not had the kill or the pause that opens a load.
    pub(crate) fn missed_dependents(&self, hits: &[HitCounts]) -> Vec<(String, Kind)> {
        let setting = self.setting().ok().filter(|_| self.schedule_kind != ScheduleKind::Listed);
        setting
            .map(|setting| queue::missed_dependents(&self.drawn_faults(), &setting, hits))
            .unwrap_or_default()
    }

    /// The time at which the load ends at the latest.
    pub fn latest_load_end(&self) -> Duration {
        self.load_time() + self.extension()
    }

    /// How long the load lasts if the system behaves as described.
    pub(crate) fn expected_load_time(&self) -> Duration {
        let setting = self.setting().ok().filter(|_| self.schedule_kind == ScheduleKind::Forecast);
        setting.map_or(self.load_time(), |setting| self.forecast(&setting).end)
    }

    /// What a run usually takes after its load.
    pub(crate) fn closing_time(&self) -> Duration {
        let restart = self.last_restart(Duration::ZERO).map(|_| self.target.election_timeout() * START_UNITS);
        CLOSING_TIME + restart.unwrap_or_default() + self.settle().unwrap_or_default()
    }

    /// A clause on when the load ends at the latest, and when the run is expected to.
    pub fn ends(&self) -> String {
        let start =
            if self.starts_nodes() { self.target.election_timeout() * START_UNITS } else { Duration::ZERO };
        let run = START_TIME + start + self.expected_load_time() + self.closing_time();

        let latest = self.latest_load_end().as_secs_f64();
        format!(
            "the run should take about {} s, and its load ends after {latest} s at the latest",
            run.as_secs_f64().ceil()
        )
    }
}

pub(crate) fn delay_faults(faults: &mut [ScheduledFault], delay: Duration) {
    faults.iter_mut().for_each(|fault| fault.at = fault.at + delay.into());
}

/// What the queue can do for requirements that a load has not met.
pub(crate) fn lack_of(unmet: &[Requirement]) -> Lack {
    let effect = |requirement: &Requirement| match requirement {
        Requirement::Effect { fault } => Some(fault.clone()),
        _ => None,
    };
    Lack {
        required: unmet.iter().filter_map(required_fault).collect(),
        effects: internal::lists::distinct(unmet.iter().filter_map(effect)),
        operations: unmet.iter().any(|one| matches!(one, Requirement::Operations { .. })),
    }
}
