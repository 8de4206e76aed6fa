//! Processes of the same program in other roles, below a guardian.

use std::error::Error;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use history::{Clock, NodeId};
use nemesis::guardian::SpawnCommand;
use nemesis::{EventSink, Processes};

pub(crate) type Result<T = ()> = std::result::Result<T, Box<dyn Error>>;

/// The time limit of a process.
pub(crate) const LIMIT: Duration = Duration::from_secs(600);

/// Starts this program in the role `guardian`. Events are not recorded.
pub(crate) fn start() -> Result<Arc<Processes>> {
    let mut guardian = Command::new(std::env::current_exe()?);
    guardian.arg("guardian");
    let (events, _) = tokio::sync::mpsc::channel(1);
    Ok(Processes::start(guardian, EventSink::new(Clock::start(), events))?)
}

/// The command of this program in a role.
pub(crate) async fn command(processes: &Processes, role: &str, argument: &str) -> Result<SpawnCommand> {
    let own = processes.open(&std::env::current_exe()?).await?;
    Ok(SpawnCommand::new(own, ["cost", role, argument].map(str::to_owned).to_vec()))
}

/// Executes a command, and returns what it has printed.
pub(crate) async fn output(processes: &Processes, node: &NodeId, command: SpawnCommand) -> Result<String> {
    let log = tempfile::NamedTempFile::new()?;
    let command = command.logged_to(log.path());
    match (processes.execute(node, command, LIMIT).await?, std::fs::read_to_string(&log)?) {
        (Some(status), printed) if status.is_orderly() => Ok(printed),
        (status, printed) => Err(format!("the measuring process ended with {status:?}: {printed}").into()),
    }
}
