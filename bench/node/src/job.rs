//! What the generator can be asked to do.

use std::net::SocketAddr;

use serde::Deserialize;

/// A task, and the cluster that it is done on.
#[derive(Debug, Deserialize)]
pub(crate) struct Job {
    pub(crate) task: Task,
    pub(crate) protocol: Protocol,
    /// Where the servers serve clients.
    pub(crate) addresses: Vec<SocketAddr>,
    /// The processes of the servers, if they are started.
    pub(crate) processes: Vec<u32>,
    /// The position of the leader in both lists.
    pub(crate) leader: usize,
    pub(crate) space: Space,
}

/// The answer to each task is a list with name, value and unit of what it measured.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Task {
    /// Write every key once.
    Fill,
    /// Operate for a while, and measure.
    Load(Load),
    /// Write until a write is acknowledged. Prints `ready` when it begins, and its answer at the first acknowledgement.
    FirstWrite,
    /// Kill the leader, and measure for how long nothing is acknowledged.
    Outage,
}

/// How to talk to the servers.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Protocol {
    /// shakedown's own API over HTTP/1.1, a connection per client.
    Http,
    /// etcd's `KV` service, clients share up to [`crate::connection::MAX_GRPC_CONNECTIONS`] connections.
    Grpc,
}

#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Operation {
    /// A durable write of one key.
    Put,
    /// A linearizable read of one key.
    Get,
}

#[derive(Debug, Clone, Copy, Deserialize)]
pub(crate) struct Space {
    pub(crate) keys: u64,
    pub(crate) value_bytes: usize,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Load {
    pub(crate) operation: Operation,
    pub(crate) clients: usize,
    pub(crate) warm_up_ms: u64,
    pub(crate) measure_ms: u64,
}
