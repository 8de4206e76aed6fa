//! Runs the commands of a description in the container of a node, where their tools are: `init`, health checks, `[status]`
//! and operations.

use std::hash::{DefaultHasher, Hasher};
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
use targets::matching::text_of;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::net::unix::pipe::Receiver;

/// How much of the output of a command is kept.
const OUTPUT_LIMIT_BYTES: u64 = 1 << 20;
const BUFFER_BYTES: usize = 8 << 10;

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

/// Reads to the end, so that the command never waits for its reader. A hash stands for what exceeds the limit, because two
/// digests may differ only there.
async fn read(mut pipe: impl AsyncRead + Unpin) -> String {
    let mut kept = Vec::new();
    let _cut_short = (&mut pipe).take(OUTPUT_LIMIT_BYTES).read_to_end(&mut kept).await;

    let mut rest: Option<DefaultHasher> = None;
    let mut buffer = vec![0; BUFFER_BYTES];
    while let Ok(length @ 1..) = pipe.read(&mut buffer).await {
        rest.get_or_insert_default().write(&buffer[..length]);
    }

    match rest {
        Some(rest) => format!("{}… {:016x}", text_of(&kept), rest.finish()),
        None => text_of(&kept),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn outputs_that_differ_after_the_limit_stay_different() {
        let start = vec![b'x'; OUTPUT_LIMIT_BYTES as usize];
        let whole = read(&[&start[..], b"ab"].concat()[..]).await;

        assert!(whole == read(start.as_slice().chain(&b"a"[..]).chain(&b"b"[..])).await);
        assert!(whole != read(start.as_slice().chain(&b"ac"[..])).await);
    }
}
