//! What the end of a command says about the system.
//!
//! An ordinary test fails at any broken connection. So its failure counts only if the system was known to serve when it began,
//! and no fault came before its end.

use std::time::Duration;

use history::{EventKind, Nanos};
use machine::FaultPeriod;
use machine::guardian::ExitStatus;
use parking_lot::Mutex;
use workloads::commands::{Commands, Step};

use super::choice::Command;
use crate::plan::Plan;

/// A healed node can cause another election, also after a first success. One takes up to two election timeouts.
const CALM_TIMEOUTS: u32 = 3;
/// The statuses by which a shell, or `env`, says that it could not execute a program.
const NOT_EXECUTED: [i32; 2] = [126, 127];

/// Why shakedown has ended a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub(crate) enum Cut {
    #[display("ended by a fault of its node")]
    WithNode,
    #[display("killed after {_0:?}")]
    Late(Duration),
    #[display("killed before the `eventually_` command")]
    ForEventually,
    #[display("killed when the run was stopped")]
    Stopped,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Success,
    /// A violation.
    Failure,
    /// A failure that a fault may have caused.
    Excused,
    /// The command has said that it could not tell.
    Inconclusive,
    Cut(Cut),
    /// The test does not work even without faults, so nothing can be concluded from it.
    FailedWithoutFault,
    NotStarted,
}

impl Outcome {
    pub(super) fn kind(self) -> EventKind {
        match self {
            Self::Success => EventKind::Ok,
            Self::Failure => EventKind::Fail,
            _ => EventKind::Info,
        }
    }

    /// A sentence after a space, if there is something to change.
    pub(crate) fn advice(self) -> &'static str {
        match self {
            Self::Cut(Cut::Late(_)) => {
                " If it needs longer, raise --test-timeout, or `timeout` of the workload."
            }
            _ => "",
        }
    }
}

/// What is known about an execution that has ended by itself.
pub(super) struct Exit {
    pub(super) status: ExitStatus,
    /// Whether the system served at its start, and no fault has come since.
    pub(super) is_undisturbed: bool,
    pub(super) is_before_faults: bool,
    /// Whether the same command has succeeded before.
    pub(super) has_worked: bool,
}

impl Exit {
    pub(super) fn outcome(&self, commands: &Commands, command: &Command) -> Outcome {
        let code = if let ExitStatus::Code(code) = self.status { Some(code) } else { None };
        let is_inconclusive = commands.inconclusive.iter().any(|status| Some(i32::from(*status)) == code);
        let is_of_template = command.prefix.is_some();

        match command.step {
            _ if code == Some(0) => Outcome::Success,
            _ if is_inconclusive => Outcome::Inconclusive,
            _ if !self.has_worked && code.is_some_and(|code| NOT_EXECUTED.contains(&code)) => {
                Outcome::NotStarted
            }
            Step::Setup if !is_of_template => Outcome::FailedWithoutFault,
            Step::Setup | Step::Final => Outcome::Failure,
            Step::Run if commands.expects_faults => Outcome::Failure,
            Step::Run if self.is_before_faults => Outcome::FailedWithoutFault,
            Step::Run if self.is_undisturbed => Outcome::Failure,
            Step::Run => Outcome::Excused,
        }
    }
}

/// Tells whether the system serves again after its last fault.
pub(super) struct Recovery {
    /// The time after a heal in which a success proves nothing about the next request.
    calm: Duration,
    /// The time after a heal within which the system has to serve.
    limit: Duration,
    /// The last period in which something succeeded from its start to its end.
    served: Mutex<Option<FaultPeriod>>,
}

impl Recovery {
    pub(super) fn new(plan: &Plan) -> Self {
        let has_elections = plan.nodes.len() > 1;
        let calm =
            if has_elections { CALM_TIMEOUTS * plan.target.election_timeout() } else { Duration::ZERO };
        Self { calm, limit: plan.recovery_limit().max(calm), served: Mutex::default() }
    }

    pub(super) fn served(&self, period: FaultPeriod) {
        *self.served.lock() = Some(period);
    }

    /// How long it takes until a success counts.
    pub(super) fn calm_in(&self, period: FaultPeriod, now: Nanos) -> Duration {
        let FaultPeriod::Healed { since } = period else { return Duration::ZERO };
        self.calm.saturating_sub(now.saturating_sub(since).into())
    }

    /// Whether the system serves, or has had all its time to do so.
    pub(super) fn serves(&self, period: FaultPeriod, now: Nanos) -> bool {
        match period {
            FaultPeriod::BeforeFaults => true,
            FaultPeriod::Active { .. } => false,
            FaultPeriod::Healed { since } => {
                let is_served = *self.served.lock() == Some(period) && self.calm_in(period, now).is_zero();
                is_served || Duration::from(now.saturating_sub(since)) >= self.limit
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn system_serves_after_a_success_and_the_elections_or_at_the_limit() {
        let second = |second: u64| Nanos::from_millis(1000 * second);
        let recovery = Recovery {
            calm: Duration::from_secs(3),
            limit: Duration::from_secs(15),
            served: Mutex::default(),
        };
        let healed = FaultPeriod::Healed { since: second(10) };
        let serves = || [12, 13, 25].map(|now| recovery.serves(healed, second(now)));

        recovery.served(FaultPeriod::Healed { since: second(5) });
        assert_eq!(serves(), [false, false, true], "the success came before the last fault");
        recovery.served(healed);
        assert_eq!(serves(), [false, true, true]);
        assert!(!recovery.serves(FaultPeriod::Active { since: second(10) }, second(99)));
    }
}
