//! What shows that a command of the user has disturbed a node.
//!
//! Its exit status and its output do not: `kubectl delete pod` succeeds, and prints a line, when it finds no pod.
//! Output counts only if it has a text that the user has named for this.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;

use history::NodeId;
use internal::text::{end_of, shortened};
use machine::procfs::{Identity, TaskCount};
use tokio::time::timeout;

use crate::Cluster;
use crate::faults::fault::Activity;

/// The time limit for a connection that shows whether a node closes it.
const CONNECT_LIMIT: Duration = Duration::from_millis(500);
/// A node that is not ready for so long has been disturbed.
const SILENCE: Duration = Duration::from_secs(1);
/// The end of an output that is searched, and the part of a line that is quoted.
const SEARCHED_BYTES: u64 = 1 << 20;
const QUOTED_CHARS: usize = 200;

/// Compares a node with what it was before a fault.
pub(super) struct NodeWatch {
    node: NodeId,
    /// An idle connection to it.
    connection: Option<TcpStream>,
    /// Its process, if the run has started it.
    process: Option<Identity>,
    was_silent: bool,
}

impl NodeWatch {
    pub(super) async fn begin(cluster: &dyn Cluster, node: &NodeId) -> Self {
        let process = cluster.processes().identity(node);
        Self { node: node.clone(), connection: connected(cluster, node).await, process, was_silent: false }
    }

    /// Asks the node while the fault is active. Dropped packets, and a pause on another machine, close no connection.
    pub(super) async fn probe(&mut self, cluster: &dyn Cluster, activity: &Activity) {
        tokio::select! {
            ready = timeout(SILENCE, cluster.wait_ready(&self.node, SILENCE)) => self.was_silent = !matches!(ready, Ok(Ok(()))),
            _ = activity.lasts(Duration::MAX) => {}
        }
    }

    pub(super) fn effects(&self, cluster: &dyn Cluster) -> Vec<String> {
        let node = &self.node;
        let is_closed = self.connection.as_ref().is_some_and(is_closed);

        let mut effects = Vec::from_iter(self.process_change(cluster));
        effects.extend(is_closed.then(|| format!("connections of {node} broke")));
        if effects.is_empty() && self.was_silent {
            effects.push(format!("{node} did not answer"));
        }
        effects
    }

    fn process_change(&self, cluster: &dyn Cluster) -> Option<String> {
        let node = &self.node;
        if let Some(status) = cluster.processes().status_of(node, self.process?) {
            return Some(format!("{node} ended with {status}"));
        }
        (TaskCount::of(&cluster.processes().tree(node)).stopped > 0).then(|| format!("{node} is stopped"))
    }
}

/// The first line of a command's output that proves its effect.
pub(super) fn line_in(output: &Path, is_proof: impl Fn(&str) -> bool) -> Option<String> {
    let text = end_of(&File::open(output).ok()?, SEARCHED_BYTES).ok()?;
    text.lines().find(|line| is_proof(line)).map(|line| shortened(line.trim(), QUOTED_CHARS))
}

/// The evidence of a command with the end of its output, which may say why it had no effect.
pub(crate) fn with_output(evidence: String, printed: &str) -> String {
    if printed.is_empty() { evidence } else { format!("{evidence}; it printed: {printed}") }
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
