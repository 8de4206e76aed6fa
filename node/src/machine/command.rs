//! The commands of the state machine and their results, with their encodings. Results are returned to
//! clients, and kept for repeated writes.

use std::sync::Arc;

use bytes::Bytes;

use super::sessions::{SessionError, SessionWrite};
use super::value::{Revision, Stored};
use crate::codec::codec;
use crate::raft::LogPosition;

/// The condition of a compare-and-set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Expected {
    Anything,
    Absent,
    /// The key must have this value; a list never equals a value.
    Value(Bytes),
    /// The key must have been modified last at this revision.
    Revision(Revision),
}

/// One atomic write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Sets a key if the condition holds.
    Put { key: Bytes, expected: Expected, value: Bytes },
    /// Deletes a key if the condition holds; an absent key is not an error.
    Delete { key: Bytes, expected: Expected },
    /// Reads and writes several keys.
    Transaction(Transaction),
}

/// Executes `then` if all guards hold, else `otherwise`. A step sees the effects of earlier steps.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Transaction {
    pub(crate) guards: Vec<Guard>,
    pub then: Vec<Step>,
    pub(crate) otherwise: Vec<Step>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Guard {
    pub key: Bytes,
    pub expected: Expected,
}

/// One operation of a transaction. An append makes a list of an absent key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    Read { key: Bytes },
    Put { key: Bytes, value: Bytes },
    Delete { key: Bytes },
    Append { key: Bytes, element: Bytes },
}

/// The payload of a log entry for the state machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal {
    /// The time since the leader's last proposal.
    pub elapsed_ms: u64,
    pub action: Action,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Opens a session.
    Register,
    /// A write, applied at most once if it belongs to a session.
    Write { in_session: Option<SessionWrite>, command: Command },
}

codec!(Proposal { elapsed_ms, action });
codec! { Action, "proposal";
    1 [] { Action::Register }
    2 [command] { Action::Write { in_session: None, command } }
    3 [write, command] { Action::Write { in_session: Some(write), command } }
}
codec! { Command, "command";
    1 [key, expected, value] { Command::Put { key, expected, value } }
    2 [key, expected] { Command::Delete { key, expected } }
    3 [transaction] { Command::Transaction(transaction) }
}
codec!(Transaction { guards, then, otherwise });
codec!(Guard { key, expected });
codec! { Step, "step";
    1 [key] { Step::Read { key } }
    2 [key, value] { Step::Put { key, value } }
    3 [key] { Step::Delete { key } }
    4 [key, element] { Step::Append { key, element } }
}
codec! { Expected, "condition";
    0 [] { Expected::Anything }
    1 [] { Expected::Absent }
    2 [value] { Expected::Value(value) }
    3 [revision] { Expected::Revision(revision) }
}

/// The approximate memory of an outcome without the values in it.
const OUTCOME_BYTES: usize = 128;
const RESULT_BYTES: usize = 64;

/// The result of a proposal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Applied {
    /// A session with this id was opened.
    Registered(u64),
    /// The write was applied, by this entry or by an earlier one of the same session and number.
    Written(Outcome),
    /// The proposal had no effect.
    Rejected(SessionError),
}

/// The result of a write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The entry that applied the write.
    pub position: LogPosition,
    /// The revision after the write: the index of the entry if it changed data.
    pub(crate) revision: Revision,
    pub effect: Effect,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// A single write; if the condition did not match, nothing changed.
    Single { matched: bool },
    /// Shared with the session that keeps it for a repeated write.
    Transaction(Arc<Transacted>),
    /// A transaction that failed; nothing changed.
    Failed(TransactionError),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transacted {
    /// Whether the guards held.
    pub matched: bool,
    /// The number of bytes read.
    pub(crate) size_bytes: u64,
    /// One result for each executed step.
    pub results: Vec<StepResult>,
}

/// Versions and lengths are those after the step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StepResult {
    Read(Option<Stored>),
    Put { version: u64 },
    Deleted { existed: bool },
    Appended { length: u64 },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionError {
    /// An append to a key with a value.
    NotAList,
    /// A list would exceed the maximum size.
    ListTooLarge,
    ReadTooLarge,
}

impl Outcome {
    /// The approximate memory that it uses.
    pub(super) fn size_bytes(&self) -> usize {
        match &self.effect {
            Effect::Single { .. } | Effect::Failed(_) => OUTCOME_BYTES,
            Effect::Transaction(transacted) => {
                OUTCOME_BYTES + transacted.size_bytes as usize + transacted.results.len() * RESULT_BYTES
            }
        }
    }
}

codec!(Outcome { position, revision, effect });
codec! { Effect, "outcome";
    1 [matched] { Effect::Single { matched } }
    2 [transacted] { Effect::Transaction(transacted) }
    3 [error] { Effect::Failed(error) }
}
codec! { TransactionError, "transaction error";
    0 [] { TransactionError::NotAList }
    1 [] { TransactionError::ListTooLarge }
    2 [] { TransactionError::ReadTooLarge }
}
codec!(Transacted { matched, size_bytes, results });
codec! { StepResult, "result";
    1 [] { StepResult::Read(None) }
    2 [stored] { StepResult::Read(Some(stored)) }
    3 [version] { StepResult::Put { version } }
    4 [existed] { StepResult::Deleted { existed } }
    5 [length] { StepResult::Appended { length } }
}
