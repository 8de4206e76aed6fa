//! What a run records about the end of a command.
//!
//! An ordinary test fails at any broken connection. So each failure has its place among the faults, and after a heal a [`Cause`]. This
//! file has no rule for them: the judge has.

use std::time::Duration;

use history::{EventKind, Nanos, Operation};
use serde::{Deserialize, Serialize};

use super::Step;
use super::results::TestResults;

/// The statuses by which a shell, or `env`, says that it could not execute a program.
const NOT_EXECUTED: [i32; 2] = [126, 127];

/// How the status of a command begins that has used up its time. It is a stored format.
const LATE: &str = "killed after";

/// The status of [`Outcome::NoTestPassed`]. It is a stored format.
pub const NO_TEST_PASSED: &str = "exit status 0, but no test passed: all were skipped, or none was found";

/// The first line of the error of an execution.
pub fn status(execution: &Operation) -> Option<&str> {
    execution.error.as_deref()?.lines().next()
}

/// Whether it has ended as [`Cut::Late`].
pub fn was_late(execution: &Operation) -> bool {
    status(execution).is_some_and(|status| status.starts_with(LATE))
}

/// Whether it has worked until the end of the load, or until the build that it was written for was gone.
pub fn was_outlasted(execution: &Operation) -> bool {
    let cuts = [Cut::ForEventually, Cut::ByOtherBuild];
    status(execution).is_some_and(|status| cuts.iter().any(|cut| cut.to_string() == status))
}

/// What follows [`Cut::Late`] in a status, if the command was waiting on a connection that a fault had left silent. It is a
/// stored format.
const WAITING: &str = ", while it waited for a reply on ";

/// The status of a command that has used up its time on this connection.
pub fn late_on(cut: Cut, connection: &str) -> String {
    format!("{cut}{WAITING}{connection}")
}

/// The two parts of [`late_on`].
pub fn silent_connection(execution: &Operation) -> Option<(&str, &str)> {
    status(execution)?.split_once(WAITING)
}

pub fn has_passed_no_test(execution: &Operation) -> bool {
    status(execution) == Some(NO_TEST_PASSED)
}

/// Why a success shows nothing. It is displayed as the status of the execution, which is a stored format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub enum NoContact {
    #[display("exit status 0, but it did not connect to any node")]
    Untried,
    #[display("exit status 0, but no node accepted its connections")]
    Refused,
}

impl NoContact {
    pub fn of(execution: &Operation) -> Option<Self> {
        let status = status(execution)?;
        [Self::Untried, Self::Refused].into_iter().find(|one| one.to_string() == status)
    }
}

/// Why a command has no result of its own. It is displayed as the status of the execution, which is a stored format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub enum Cut {
    #[display("ended by a fault of its node")]
    WithNode,
    #[display("{LATE} {_0:?}")]
    Late(Duration),
    #[display("killed before the `eventually_` command")]
    ForEventually,
    #[display("killed when the run was stopped")]
    Stopped,
    /// It has ended by itself. Its tests are those of one build, and the other build has other tests.
    #[display("failed while it could reach the other build")]
    ByOtherBuild,
}

/// What an end means for the course of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    Success,
    /// Status 0 of a command that has to use the nodes, and has not.
    NoContact(NoContact),
    /// Status 0 of a runner that has skipped all its tests, or found none.
    NoTestPassed,
    /// Status 0 with results that cannot be told, where a failure would count.
    Unread,
    /// A violation, unless it lasts and leftovers can explain it.
    Failure,
    /// A failure that a fault may have caused.
    Excused,
    /// A failure after a heal that is neither excused nor proven.
    Doubtful,
    /// The command has said that it could not tell.
    Inconclusive,
    Cut(Cut),
    /// The test does not work even without faults, so nothing can be concluded from it.
    FailedWithoutFault,
    NotStarted,
}

impl Outcome {
    pub fn kind(self) -> EventKind {
        match self {
            Self::Success => EventKind::Ok,
            Self::Failure => EventKind::Fail,
            _ => EventKind::Info,
        }
    }

    /// A sentence after a space, if there is something to change.
    pub fn advice(self) -> &'static str {
        match self {
            Self::Cut(Cut::Late(_)) => {
                " If it needs longer, raise --test-timeout, or `timeout` of the workload."
            }
            _ => "",
        }
    }
}

/// What is known about an execution that has ended by itself.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Exit {
    /// `None` after a signal.
    pub code: Option<i32>,
    pub step: Step,
    /// Whether the system had had its time to recover at its start, and no fault has come since.
    pub is_undisturbed: bool,
    pub is_before_faults: bool,
    /// Whether the same command has succeeded before.
    pub has_worked: bool,
}

/// What a run has seen of the system while an execution failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cause {
    /// After a heal, no probe or link explains it, but several nodes may still have been electing a leader.
    Election,
    /// After a heal, a probe said that the system did not serve yet.
    NotServing,
    /// A link on its path had a refused, broken or unanswered connection. Unless it met the fault, nothing more was answered.
    Connection,
    /// It waited through a part of the long outage, whose length the user had not chosen.
    LongOutage,
    /// It met a fault and went on after the heal. No probe or link explains it.
    Fault,
    /// After a heal, and none of the above.
    Unexplained,
    /// It could not tell, and no execution had passed in the whole time to recover after a heal.
    NotRecovered,
}

/// A [`Cause`] with its evidence, as a clause.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Circumstance {
    pub cause: Cause,
    pub detail: String,
}

/// The value of a completion that is no success.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct End {
    #[serde(flatten)]
    pub exit: Exit,
    /// `None` if the history has only the output of the command.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tests: Option<TestResults>,
    /// Whether shakedown has ended the command after a test had failed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub was_cut: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub circumstance: Option<Circumstance>,
    /// The end of an interrupted execution since which the test has not passed, if the system has served this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interruption: Option<Nanos>,
}

impl End {
    /// A pipe can hide the status of a runner, so a failed test counts after status 0 too.
    pub fn has_failed(&self) -> bool {
        self.exit.code != Some(0) || self.tests.as_ref().is_some_and(|tests| tests.has_failure)
    }

    /// Whether it has status 0, and results that cannot be told.
    pub fn is_unread(&self) -> bool {
        !self.has_failed() && self.tests.as_ref().is_some_and(|tests| tests.unread.is_some())
    }

    pub fn cause(&self) -> Option<Cause> {
        self.circumstance.as_ref().map(|circumstance| circumstance.cause)
    }
}

impl Exit {
    /// Whether a shell has not found a program of a command that has never worked.
    pub fn was_not_started(&self) -> bool {
        !self.has_worked && self.code.is_some_and(|code| NOT_EXECUTED.contains(&code))
    }
}
