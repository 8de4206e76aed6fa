//! The results of log entries, as returned to clients and kept for repeated writes.

use std::sync::Arc;

use super::sessions::SessionError;
use super::value::{Revision, Stored};
use crate::codec::codec;
use crate::raft::LogPosition;

/// The result of a proposal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Applied {
    /// A session with this id was opened.
    Registered(u64),
    /// The write was applied, by this entry or by an earlier one of the same session and number.
    Written(Outcome),
    /// The proposal had no effect.
    Rejected(SessionError),
}

/// The result of a write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Outcome {
    /// The entry that applied the write.
    pub(crate) position: LogPosition,
    /// The revision after the write: the index of the entry if it changed data.
    pub(crate) revision: Revision,
    pub(crate) effect: Effect,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// A single write; if the condition did not match, nothing changed.
    Single {
        matched: bool,
    },
    Transaction(Arc<Transacted>),
    /// A transaction that failed; nothing changed.
    Failed(TransactionError),
}

/// The result of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Transacted {
    /// Whether the guards held.
    pub(crate) matched: bool,
    /// The number of bytes read.
    pub(crate) size_bytes: u64,
    /// One result for each executed step.
    pub(crate) results: Vec<StepResult>,
}

/// Versions and lengths are those after the step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum StepResult {
    Read(Option<Stored>),
    Put { version: u64 },
    Deleted { existed: bool },
    Appended { length: u64 },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TransactionError {
    /// An append to a key with a value.
    NotAList,
    /// A list would exceed the maximum size.
    ListTooLarge,
    ReadTooLarge,
}

/// The approximate memory of an outcome without the values in it.
const OUTCOME_BYTES: usize = 128;
const RESULT_BYTES: usize = 64;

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
