//! Client programs: small programs in any language that stand between shakedown and a system.
//!
//! shakedown writes an operation as a line of JSON to the standard input of a program, and reads its outcome from the standard
//! output (`docs/client-programs.md`). [`ClientPrograms`] has one program for each worker, or one for each node if the program
//! offers that. It keeps them while the harness replaces clients, because an interpreter takes up to seconds to start.
//!
//! Guarantees: a request is sent to a program once. The time limit holds however the program behaves, and a program that breaks
//! the protocol is replaced. No program outlives shakedown if its command names a supervisor.
//!
//! Start reading at [`ClientPrograms`], then `exchange`.

mod exchange;
mod pool;
mod process;
mod protocol;
#[cfg(test)]
mod tests;

pub use pool::ClientPrograms;
pub use process::ProgramCommand;
pub(crate) use protocol::result as validated;
pub use protocol::{Functions, Offer};

use std::mem::discriminant;
use std::time::Duration;

use tempfile::NamedTempFile;

use process::{LINE_LIMIT_MIB, Program};

/// What is wrong with a client program, as opposed to the system that it uses. Lines are shortened and quoted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ProgramError {
    #[error("the client program cannot be started: {0}")]
    Start(String),
    #[error(
        "the client program did not answer the greeting within {} s; does it flush its standard output after each line?",
        .0.as_secs_f64()
    )]
    NoGreeting(Duration),
    #[error("the client program speaks version {0} of the protocol; this shakedown speaks version 1")]
    Version(u64),
    #[error(
        "the client program offers the unknown function `{0}`; the functions are {list}, and those of the workloads in this file",
        list = Vec::from_iter(Functions::all()).join(", ")
    )]
    UnknownFunction(String),
    #[error("the client program did not answer within {} s; set the time limits of its driver", .0.as_secs_f64())]
    NoAnswer(Duration),
    #[error("the client program exited ({status}); its last message is {message}")]
    Exited { status: String, message: String },
    #[error("the client program wrote {0}, which is no JSON; its own messages belong to standard error")]
    NoJson(String),
    #[error("the client program wrote a line of more than {LINE_LIMIT_MIB} MiB that begins with {0}")]
    LongLine(String),
    #[error("the client program wrote {line}: {reason}")]
    Unexpected { line: String, reason: String },
    #[error("the client program answered `{function}` with {line}: {reason}")]
    Invalid { function: &'static str, line: String, reason: String },
}

impl ProgramError {
    /// Whether the program breaks the protocol. Other errors can also follow from the state of the system.
    fn breaks_protocol(&self) -> bool {
        matches!(self, Self::NoJson(_) | Self::LongLine(_) | Self::Unexpected { .. } | Self::Invalid { .. })
    }

    /// Whether both have the same reason, apart from what the program wrote.
    fn is_like(&self, other: &Self) -> bool {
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

/// Starts a client program without a system, reads its greeting, and ends it. Blocks. Its standard error is only used for the error.
///
/// # Errors
/// When it cannot be started, or does not answer with a greeting within the limit.
///
/// # Panics
/// When no thread can be started.
pub fn greeting(command: &ProgramCommand, limit: Duration) -> Result<Offer, String> {
    let cannot = |error: std::io::Error| ProgramError::Start(error.to_string());
    let greet = || -> Result<Offer, ProgramError> {
        let log = NamedTempFile::new().map_err(cannot)?;
        let command = ProgramCommand { log: log.path().to_owned(), ..command.clone() };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.map_err(cannot)?.block_on(async {
            let program = Program::start(&command, limit, limit).await?;
            let offer = program.offer.clone();
            program.end().await;
            Ok(offer)
        })
    };
    // A runtime cannot block a thread that belongs to another one.
    let greeted = std::thread::scope(|scope| scope.spawn(greet).join());
    greeted.expect("invariant: no step panics").map_err(|error| error.to_string())
}
