//! What a mechanism costs the nodes: `cargo run --release -p benchmarks --features enabled --bin cost -- link|switch|disk|clock`.
//!
//! Prints figures for `cargo xtask bench nemesis`: row, column, value, unit. The guardian and the nodes are this program in other
//! roles.

mod clock;
mod connections;
mod disk;

use std::error::Error;
use std::net::TcpListener;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use history::{Clock, NodeId};
use machine::EventSink;
use machine::guardian::SpawnCommand;
use machine::process::Processes;

type Result<T = ()> = std::result::Result<T, Box<dyn Error>>;

/// The time limit of a process.
const LIMIT: Duration = Duration::from_secs(600);

fn main() -> Result {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let runtime = || tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["link"] => runtime()?.block_on(connections::compare_link())?,
        ["switch"] => runtime()?.block_on(connections::compare_switch())?,
        ["disk"] => runtime()?.block_on(disk::compare())?,
        ["clock"] => runtime()?.block_on(clock::compare())?,
        ["guardian"] => machine::guardian::serve(),
        ["wait", _] => std::thread::sleep(LIMIT),
        ["answer", address] => connections::answer_all(&TcpListener::bind(address)?),
        ["ask", address] => connections::alternate("loopback of a node", "switch", address.parse()?)?,
        ["append", place] => disk::measure(place.as_ref())?,
        ["read-clocks", _] => clock::measure(),
        _ => return Err("name a mechanism: link, switch, disk or clock".into()),
    }
    Ok(())
}

/// Starts this program in the role `guardian`. Events are not recorded.
fn start() -> Result<Arc<Processes>> {
    let mut guardian = Command::new(std::env::current_exe()?);
    guardian.arg("guardian");
    let (events, _) = tokio::sync::mpsc::channel(1);
    Ok(Processes::start(guardian, EventSink::new(Clock::start(), events))?)
}

/// The command of this program in a role.
async fn command(processes: &Processes, role: &str, argument: &str) -> Result<SpawnCommand> {
    let own = processes.open(&std::env::current_exe()?).await?;
    Ok(SpawnCommand::new(own, ["cost", role, argument].map(str::to_owned).to_vec()))
}

/// Executes a command, and returns what it has printed.
async fn output(processes: &Processes, node: &NodeId, command: SpawnCommand) -> Result<String> {
    let log = tempfile::NamedTempFile::new()?;
    let command = command.logged_to(log.path());
    match (processes.execute(node, command, LIMIT).await?, std::fs::read_to_string(&log)?) {
        (Some(status), printed) if status.class() == machine::guardian::ExitClass::Orderly => Ok(printed),
        (status, printed) => Err(format!("the measuring process ended with {status:?}: {printed}").into()),
    }
}
