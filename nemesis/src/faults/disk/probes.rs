//! Short processes that use the disk of a node as the node does. They run below the guardian, which sees the disk.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use history::NodeId;
use machine::guardian::{ExitStatus, SpawnCommand};

use crate::Cluster;
use crate::faults::fault::{EVIDENCE_LIMIT, FaultError};

/// The number of probes so far, which makes their names unique.
static SENT: AtomicU32 = AtomicU32::new(0);

#[derive(Debug)]
pub(crate) struct ProbeOutput {
    pub(crate) succeeded: bool,
    pub(crate) printed: String,
    /// The time from its start to its exit.
    pub(crate) took: Duration,
}

/// Executes a shell script whose `$0` is a path on the disk of a node. A script that does not end in time shows nothing:
/// that is an error, or a lost precondition if a fault has made the disk slow.
pub(crate) async fn send(
    cluster: &dyn Cluster,
    node: &NodeId,
    script: &str,
    path: &str,
) -> Result<ProbeOutput, FaultError> {
    let processes = cluster.processes();
    let Some(disk) = processes.disk(node) else {
        return Err(FaultError::NotVerified(format!("{node} has no simulated disk")));
    };
    let name = NodeId(format!("probe-{}-{node}", SENT.fetch_add(1, Ordering::Relaxed)));
    let output = cluster.directory().join(format!("{name}.log"));
    let file = disk.mount_point.join(path).display().to_string();
    let executable = processes.open("/bin/sh".as_ref()).await;
    let executable = executable.map_err(|source| FaultError::NotVerified(source.to_string()))?;
    let command = SpawnCommand {
        environment: vec![("PATH".to_owned(), std::env::var("PATH").unwrap_or_default())],
        ..SpawnCommand::new(executable, ["sh", "-c", script, &file].map(str::to_owned).to_vec())
    };
    let (begin, was_slow) = (Instant::now(), disk.failures.is_slow());
    let status = processes.execute(&name, command.logged_to(&output), EVIDENCE_LIMIT).await?;
    let took = begin.elapsed();
    let printed = std::fs::read_to_string(&output).unwrap_or_default();
    // The recorded event has the output.
    let _ = std::fs::remove_file(&output);
    if status.is_none() {
        let late = format!("a probe on the disk of {node} was not over after {} s", EVIDENCE_LIMIT.as_secs());
        let is_slow = was_slow || disk.failures.is_slow();
        return Err(if is_slow { FaultError::NotApplicable(late) } else { FaultError::NotVerified(late) });
    }
    Ok(ProbeOutput { succeeded: status == Some(ExitStatus::Code(0)), printed, took })
}
