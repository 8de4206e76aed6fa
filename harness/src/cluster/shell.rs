//! Runs the commands of a description in the container of a node, where their tools are: `init`, health checks, `[status]`
//! and operations.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use history::NodeId;
use internal::cluster::Reply;
use internal::cluster::RequestError::Unanswered;
use machine::guardian::{ExitStatus, OpenExecutable, SpawnCommand};
use machine::process::Processes;
use nemesis::async_trait;
use targets::ContainerShell;
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe::Receiver;

/// How much of the output of a command is kept.
const OUTPUT_LIMIT_BYTES: u64 = 1 << 20;

/// The number in the name of the next command.
static NEXT: AtomicU64 = AtomicU64::new(0);

pub(super) struct NodeShell {
    pub(super) processes: Arc<Processes>,
    pub(super) node: NodeId,
}

#[async_trait]
impl ContainerShell for NodeShell {
    async fn run(&self, words: &[String], limit: Duration) -> Reply<String> {
        let program = words.first().ok_or("the command is empty")?.clone();
        let name = NodeId(format!("tool-{}", NEXT.fetch_add(1, Ordering::Relaxed)));
        let command = SpawnCommand::new(OpenExecutable::default(), words.to_vec());
        let processes = self.processes.clone();
        let node = self.node.clone();

        // A task of its own kills a late command, also if the caller has given up by then.
        let run = tokio::spawn(async move {
            let started =
                processes.start_tool(name, command, Some(&node)).await.map_err(|error| error.to_string())?;
            let (running, pipe) = started.ok_or_else(|| format!("{node} is down or paused"))?;
            let pipe = Receiver::from_owned_fd(pipe).map_err(|error| error.to_string())?;

            let ended =
                tokio::time::timeout(limit, async { tokio::join!(running.ended(), read(pipe)) }).await;
            match ended {
                Ok((Some(ExitStatus::Code(0)), output)) => Ok(output),
                Ok((Some(status), output)) if !running.has_lost_its_node() => {
                    Err(format!("{program}: {status}: {output}").into())
                }
                Ok(_) => Err(Unanswered(format!("{program} ended with its node"))),
                Err(_) => {
                    running.kill().await;
                    Err(Unanswered(format!("{program} took longer than {:.1} s", limit.as_secs_f64())))
                }
            }
        });
        run.await.map_err(|error| error.to_string())?
    }
}

/// Reads to the end, so that the command never waits for its reader.
async fn read(mut pipe: Receiver) -> String {
    let mut kept = Vec::new();
    let _cut_short = (&mut pipe).take(OUTPUT_LIMIT_BYTES).read_to_end(&mut kept).await;
    let _cut_short = tokio::io::copy(&mut pipe, &mut tokio::io::sink()).await;
    String::from_utf8_lossy(&kept).trim().to_owned()
}
