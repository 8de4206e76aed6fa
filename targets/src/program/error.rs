//! What can go wrong with a client program itself.

use std::mem::discriminant;
use std::time::Duration;

use super::functions::Functions;

/// What is wrong with a client program, as opposed to the system that it uses.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProgramError {
    /// It could not be started.
    #[error("the client program cannot be started: {0}")]
    Start(String),
    /// It answers no greeting.
    #[error(
        "the client program did not answer the greeting within {} s; does it flush its standard output after each line?",
        .0.as_secs_f64()
    )]
    NoGreeting(Duration),
    /// It speaks another version of the protocol.
    #[error("the client program speaks version {0} of the protocol; this shakedown speaks version 1")]
    Version(u64),
    /// It offers a function that does not exist.
    #[error(
        "the client program offers the unknown function `{0}`; the functions are {list}, and those of the workloads in this file",
        list = all_functions()
    )]
    UnknownFunction(String),
    /// It did not answer an operation in time.
    #[error("the client program did not answer within {} s; set the time limits of its driver", .0.as_secs_f64())]
    NoAnswer(Duration),
    /// It exited.
    #[error("the client program exited ({status}); its last message is {message}")]
    Exited {
        /// Its exit status.
        status: String,
        /// The last line of its standard error.
        message: String,
    },
    /// It wrote something else than JSON.
    #[error("the client program wrote {0}, which is no JSON; its own messages belong to standard error")]
    NoJson(String),
    /// Its line is longer than the limit.
    #[error("the client program wrote a line of more than {limit_mib} MiB that begins with {line}")]
    LongLine {
        /// The limit, in MiB.
        limit_mib: usize,
        /// The beginning of the line.
        line: String,
    },
    /// It wrote something else than the answer to an operation.
    #[error("the client program wrote {line}: {reason}")]
    Unexpected {
        /// The beginning of the line.
        line: String,
        /// What is wrong with it.
        reason: String,
    },
    /// Its answer is not one to the request.
    #[error("the client program answered `{function}` with {line}: {reason}")]
    Invalid {
        /// The function that was requested.
        function: &'static str,
        /// The beginning of the answer.
        line: String,
        /// What is wrong with it.
        reason: String,
    },
}

impl ProgramError {
    /// Whether the program breaks the protocol. Other errors can also follow from the state of the system.
    pub(super) fn breaks_protocol(&self) -> bool {
        matches!(
            self,
            Self::NoJson(_) | Self::LongLine { .. } | Self::Unexpected { .. } | Self::Invalid { .. }
        )
    }

    /// Whether both have the same reason, apart from what the program wrote.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        match (self, other) {
            (
                Self::Invalid { function, reason, .. },
                Self::Invalid { function: other, reason: other_reason, .. },
            ) => (function, reason) == (other, other_reason),
            (Self::Unexpected { reason, .. }, Self::Unexpected { reason: other, .. }) => reason == other,
            _ => discriminant(self) == discriminant(other),
        }
    }
}

fn all_functions() -> String {
    Functions::all().into_iter().collect::<Vec<_>>().join(", ")
}
