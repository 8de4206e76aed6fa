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
        self.execute(SpawnCommand::new(OpenExecutable::default(), words.to_vec()), limit).await
    }
}

impl NodeShell {
    pub(super) async fn execute(&self, command: SpawnCommand, limit: Duration) -> Reply<String> {
        let program = command.arguments.first().ok_or("the command is empty")?.clone();
        let name = NodeId(format!("tool-{}", NEXT.fetch_add(1, Ordering::Relaxed)));
        let is_outlived = command.is_outlived;
        let processes = self.processes.clone();
        let node = self.node.clone();

        // A task of its own kills a late command, also if the caller has given up by then.
        let run = tokio::spawn(async move {
            let started =
                processes.start_tool(name, command, Some(&node)).await.map_err(|error| error.to_string())?;
            let (running, pipe) = started.ok_or_else(|| format!("{node} is down or paused"))?;
            let pipe = Receiver::from_owned_fd(pipe).map_err(|error| error.to_string())?;

            // What a command leaves running keeps the pipe open, and needs a reader.
            let output = tokio::spawn(read(pipe));
            let ended = async {
                match running.ended().await {
                    status @ Some(ExitStatus::Code(0)) if is_outlived => (status, String::new()),
                    status => (status, output.await.unwrap_or_default()),
                }
            };
            match tokio::time::timeout(limit, ended).await {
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
