//! Faults of nodes that run already, by commands that the description of the system names: `start`, `heal` and `check`.
//!
//! `start` applies the fault to a node, `heal` ends it, and then `check` is repeated until it succeeds. Without `check` the
//! node has to answer as at the start of the run. The evidence is the exit status of `start`. A node is affected if it
//! closes a connection that was open before; what `start` prints counts as an effect too, because not every fault ends
//! connections.
//!
//! A command that fails is a failure of the harness, never of the system. The commands do not run below the guardian,
//! because a server that they start must outlive the run.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use async_trait::async_trait;
use history::NodeId;
use internal::cluster::CustomFault;
use internal::text::last_lines;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::time::{Instant, sleep, timeout};

use crate::Cluster;
use crate::fault::{Fault, FaultError, Request, Resolved, Scope, Skip, list};
use crate::faults::description::{Argument, Description, Need, resolve};
use crate::process::kill::KILL;
use crate::recovery::external_answers;
use crate::selection::Victims;

pub(crate) const CUSTOM: Description = Description {
    name: "custom",
    summary: "executes the commands of [fault.NAME] in the description of a cluster that runs already",
    argument: Argument::Required("NAME"),
    needs: &[Need::Other("`nodes` as a list of addresses")],
    is_fast: false,
    resolve: resolve::<Custom>,
    ..KILL
};

const CHECK_PAUSE: Duration = Duration::from_millis(200);
/// The time limit for a connection that shows whether a node closes it.
const CONNECT_LIMIT: Duration = Duration::from_millis(500);

struct Custom {
    victims: Victims,
    nodes: Vec<Affected>,
    /// What `start` printed.
    printed: Vec<String>,
}

/// One node of a [`Custom`] fault.
struct Affected {
    node: NodeId,
    commands: CustomFault,
    /// The beginning of the paths of its logs.
    logs: PathBuf,
    /// An idle connection to the node, from before the fault.
    connection: Option<TcpStream>,
}

#[async_trait]
impl Fault for Custom {
    async fn resolve(request: &Request<'_>, cluster: &dyn Cluster) -> Resolved {
        let name = request.argument.ok_or_else(|| Skip("it names no fault".into()))?;
        let victims = Victims::active(request, cluster).await?;
        let mut nodes = Vec::new();
        for node in &victims.nodes {
            let commands = cluster.custom_fault(name, node);
            let commands = commands.ok_or_else(|| Skip(format!("the system has no fault `{name}`")))?;
            let logs = cluster.directory().join("commands").join(format!("{name}-{}-{node}", request.id.0));
            nodes.push(Affected { node: node.clone(), commands, logs, connection: None });
        }
        let scope = Scope::of_nodes(request, cluster, &victims.nodes, &victims.nodes);
        Ok((scope, Box::new(Self { victims, nodes, printed: Vec::new() })))
    }

    async fn evidence(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        for Affected { node, connection, .. } in &mut self.nodes {
            *connection = connected(cluster, node).await;
            cluster.processes().set_affected(node, true);
        }
        for node in &self.nodes {
            let printed = node.execute("start", &node.commands.start).await?;
            self.printed.extend(Some(printed).filter(|text| !text.is_empty()));
        }
        Ok(format!("exit status 0: {}", list(self.nodes.iter().map(|node| shown(&node.commands.start)))))
    }

    fn effect(&self, _cluster: &dyn Cluster) -> Option<String> {
        let closed = self.nodes.iter().filter(|node| node.connection.as_ref().is_some_and(is_closed));
        let closed = list(closed.map(|affected| &affected.node));
        let closed = (!closed.is_empty()).then(|| format!("connections of {closed} broke"));
        let effects: Vec<String> = closed.into_iter().chain(self.printed.clone()).collect();
        (!effects.is_empty()).then(|| effects.join("; "))
    }

    /// Ends the fault on every node, also after an error, and waits until all nodes serve.
    async fn heal(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let mut error = None;
        for node in self.nodes.iter().filter(|node| !node.commands.heal.is_empty()) {
            error = error.or(node.execute("heal", &node.commands.heal).await.err());
        }
        for node in &self.nodes {
            if error.is_none() {
                error = node.serves(cluster).await.err();
            }
        }
        self.victims.nodes.iter().for_each(|node| cluster.processes().set_affected(node, false));
        error.map_or(Ok(format!("serving again: {}", list(&self.victims.nodes))), Err)
    }
}

impl Affected {
    async fn serves(&self, cluster: &dyn Cluster) -> Result<(), FaultError> {
        if self.commands.check.is_empty() {
            return external_answers(cluster, &self.node, self.commands.timeout).await;
        }
        let deadline = Instant::now() + self.commands.timeout;
        loop {
            match self.execute("check", &self.commands.check).await {
                Err(_) if Instant::now() <= deadline => sleep(CHECK_PAUSE).await,
                checked => return checked.map(drop),
            }
        }
    }

    /// Executes a command, and returns what it printed, shortened. Its output goes to a file and not to a pipe, which a
    /// server that it starts would keep open.
    async fn execute(&self, step: &str, words: &[String]) -> Result<String, FaultError> {
        let CustomFault { directory, timeout: limit, .. } = &self.commands;
        let failed = |reason: String| FaultError::NotVerified(format!("{}: {reason}", shown(words)));
        let mut log = self.logs.clone();
        log.as_mut_os_string().push(format!("-{step}.log"));
        let mut child = spawn(words, directory, &log).map_err(|error| failed(error.to_string()))?;
        let Ok(ended) = timeout(*limit, child.wait()).await else {
            // What it has started must not apply the fault after the heal. It may have ended meanwhile.
            let group = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
            let _ = group.map(|group| kill_process_group(group, Signal::KILL));
            let _ = child.wait().await;
            return Err(failed(format!("not over after {} s (`timeout`)", limit.as_secs_f64())));
        };
        let (status, printed) = (ended.map_err(|error| failed(error.to_string()))?, last_lines(&log));
        match status.success() {
            true => Ok(printed),
            false if printed.is_empty() => Err(failed(status.to_string())),
            false => Err(failed(format!("{status}; it printed: {printed}"))),
        }
    }
}

/// Starts a command in a process group of its own, so that an interrupt of the terminal does not reach it or a server that it
/// starts.
fn spawn(words: &[String], directory: &Path, log: &Path) -> io::Result<tokio::process::Child> {
    let (program, arguments) = words.split_first().ok_or(ErrorKind::InvalidInput)?;
    std::fs::create_dir_all(log.parent().unwrap_or(directory))?;
    let output = File::create(log)?;
    let mut command = tokio::process::Command::new(program);
    command.args(arguments).current_dir(directory).process_group(0).stdin(Stdio::null());
    command.stdout(output.try_clone()?).stderr(output).kill_on_drop(true).spawn()
}

/// A command without its arguments, which may be secrets.
fn shown(words: &[String]) -> String {
    let program = words.first().and_then(|program| Path::new(program).file_name());
    program.unwrap_or_default().to_string_lossy().into_owned()
}

async fn connected(cluster: &dyn Cluster, node: &NodeId) -> Option<TcpStream> {
    let connecting = tokio::net::TcpStream::connect(cluster.address(node)?);
    let stream = timeout(CONNECT_LIMIT, connecting).await.ok()?.ok()?;
    // It stays non-blocking.
    stream.into_std().ok()
}

/// Whether the other end has closed an idle connection. What it sent before is skipped.
fn is_closed(mut connection: &TcpStream) -> bool {
    !io::copy(&mut connection, &mut io::sink()).is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
}
