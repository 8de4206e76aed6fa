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

mod answer;
mod call;
mod error;
mod exchange;
mod functions;
mod in_flight;
mod pool;
mod process;
#[cfg(test)]
mod tests;

pub(crate) use answer::result as validated;
pub use error::ProgramError;
pub use functions::{Functions, Offer};
pub use pool::ClientPrograms;
pub use process::ProgramCommand;

use std::time::Duration;

use process::Program;
use tempfile::NamedTempFile;

/// Starts a client program without a system, reads its greeting, and ends it. Blocks. Its standard error is only used for the error.
///
/// # Errors
/// When it cannot be started, or does not answer with a greeting within the limit.
///
/// # Panics
/// When no thread can be started.
pub fn greeting(command: &ProgramCommand, limit: Duration) -> Result<Offer, ProgramError> {
    let log = NamedTempFile::new().map_err(|error| ProgramError::Start(error.to_string()))?;
    let command = ProgramCommand { log: log.path().to_owned(), ..command.clone() };
    let greet = || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.map_err(|error| ProgramError::Start(error.to_string()))?.block_on(async {
            let program = Program::start(&command, limit, limit).await?;
            let offer = program.offer.clone();
            program.end().await;
            Ok(offer)
        })
    };
    // A runtime cannot block a thread that belongs to another one.
    std::thread::scope(|scope| scope.spawn(greet).join()).expect("invariant: no step panics")
}
