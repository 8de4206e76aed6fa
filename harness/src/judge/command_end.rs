//! What the end of a command says about the system.
//!
//! An ordinary test fails at any broken connection. So its failure counts only if the system was known to serve when it began,
//! and no fault came before its end.
//!
//! A run records an [`Exit`] as the value of each completion with an error status. The type of that event is for other readers
//! of the history: the judge derives it again, so that `check` can correct a stored run.

use std::collections::HashMap;
use std::path::Path;
use std::time::Duration;

use history::{EventKind, EventReader, Format, Operation, Operations};
use serde::{Deserialize, Serialize};
use workloads::commands::{Commands, Step};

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
    pub(crate) fn kind(self) -> EventKind {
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
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Exit {
    /// `None` after a signal.
    pub(crate) code: Option<i32>,
    pub(crate) step: Step,
    /// Whether the system served at its start, and no fault has come since.
    pub(crate) is_undisturbed: bool,
    pub(crate) is_before_faults: bool,
    /// Whether the same command has succeeded before.
    pub(crate) has_worked: bool,
}

impl Exit {
    pub(crate) fn outcome(&self, commands: &Commands) -> Outcome {
        let is_inconclusive =
            commands.inconclusive.iter().any(|status| Some(i32::from(*status)) == self.code);
        let is_not_executed = self.code.is_some_and(|code| NOT_EXECUTED.contains(&code));

        match self.step {
            _ if self.code == Some(0) => Outcome::Success,
            _ if is_inconclusive => Outcome::Inconclusive,
            _ if is_not_executed && !self.has_worked => Outcome::NotStarted,
            Step::Setup if !commands.is_template() => Outcome::FailedWithoutFault,
            Step::Setup | Step::Final => Outcome::Failure,
            Step::Run if commands.expects_faults => Outcome::Failure,
            Step::Run if self.is_before_faults => Outcome::FailedWithoutFault,
            Step::Run if self.is_undisturbed => Outcome::Failure,
            Step::Run => Outcome::Excused,
        }
    }
}

/// Decides which failures count. Runs of earlier versions have no exits in their `file`, and keep their outcomes.
pub(super) fn judge(commands: &Commands, executions: &Operations, file: &Path) -> anyhow::Result<Operations> {
    // The reader of the operations has already reported a damaged end of the file.
    let mut reader = EventReader::open(file, Some(Format::Jsonl))?;
    let events = std::iter::from_fn(|| reader.next_event().ok().flatten());
    let exits: HashMap<_, _> = events
        .filter_map(|event| Some(((event.process, Some(event.time)), Exit::deserialize(&event.value).ok()?)))
        .collect();

    let judged = executions.iter().map(|execution| {
        let outcome = match exits.get(&(execution.process, execution.ret)) {
            Some(exit) if exit.outcome(commands) == Outcome::Failure => history::Outcome::Fail,
            Some(_) => history::Outcome::Info,
            None => execution.outcome,
        };
        Operation { outcome, ..execution }
    });
    Ok(judged.collect())
}
