//! The commands of the state machine, and their replicated encoding.

use bytes::Bytes;

use super::sessions::SessionWrite;
use super::value::Revision;
use crate::codec::codec;

/// The condition of a compare-and-set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Expected {
    Anything,
    Absent,
    /// The key must have this value; a list never equals a value.
    Value(Bytes),
    /// The key must have been modified last at this revision.
    Revision(Revision),
}

/// One atomic write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Command {
    /// Sets a key if the condition holds.
    Put { key: Bytes, expected: Expected, value: Bytes },
    /// Deletes a key if the condition holds; an absent key is not an error.
    Delete { key: Bytes, expected: Expected },
    /// Reads and writes several keys.
    Transaction(Transaction),
}

/// Executes `then` if all guards hold, else `otherwise`. A step sees the effects of earlier steps.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Transaction {
    pub(crate) guards: Vec<Guard>,
    pub(crate) then: Vec<Step>,
    pub(crate) otherwise: Vec<Step>,
}

/// A condition of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Guard {
    pub(crate) key: Bytes,
    pub(crate) expected: Expected,
}

/// One operation of a transaction. An append makes a list of an absent key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Read { key: Bytes },
    Put { key: Bytes, value: Bytes },
    Delete { key: Bytes },
    Append { key: Bytes, element: Bytes },
}

/// The payload of a log entry for the state machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Proposal {
    /// The time since the leader's last proposal.
    pub(crate) elapsed_ms: u64,
    pub(crate) action: Action,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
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
