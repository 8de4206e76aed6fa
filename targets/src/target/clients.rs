//! How clients talk to a cluster, however its nodes are provided.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use async_trait::async_trait;
use history::NodeId;
use workloads::{Client, Reads, Transcript};

use super::{Inside, IsolationLevel};
use crate::access::{Connections, Hosts, NotAdmitted};
use crate::node_names::NodeNames;

/// Creates the clients of one cluster.
#[async_trait]
pub trait Clients: Send + Sync {
    /// Creates the client of a process. It does not connect yet.
    fn client(&self, options: &ClientOptions) -> Box<dyn Client>;

    /// Tests TLS and the login at a node before the load, where there are any. The route bypasses the links.
    async fn check_admission(&self, _node: &NodeId, _route: SocketAddr) -> Result<(), NotAdmitted> {
        Ok(())
    }

    /// Does in advance what would delay the first requests of so many clients of a node.
    async fn prepare(&self, _node: &NodeId, _clients: usize) -> Result<(), String> {
        Ok(())
    }

    /// Forgets the connections and sessions of earlier clients, which must all be dropped.
    fn end_sessions(&self) {}

    /// What it means if a request fails that tests whether a node serves.
    fn classify(&self, _error: &str, _transcript: &Transcript) -> ProbeFailure {
        ProbeFailure::NotServing
    }

    /// What [hints](Client::leader_hint) call the serving node at this position, if not by its name.
    fn name_in_hints(&self, _position: usize) -> Option<String> {
        None
    }

    /// What the clients have found since the last call, beside the operations of the history.
    fn take_findings(&self) -> Vec<ClientFinding> {
        Vec::new()
    }

    /// What was wrong with the clients themselves.
    fn problems(&self) -> Vec<String> {
        Vec::new()
    }

    /// Those of the problems that have to be corrected before a result counts.
    fn protocol_errors(&self) -> Vec<String> {
        Vec::new()
    }
}

/// One way to reach the nodes of a cluster: through the links, or past them.
#[derive(Debug, Clone, Default)]
pub struct Routes {
    /// The client address of each node.
    pub endpoints: BTreeMap<NodeId, SocketAddr>,
    /// The addresses that nodes advertise, and that drivers learn when they ask one node for the others.
    pub advertised: BTreeMap<NodeId, SocketAddr>,
    /// The names of existing nodes.
    pub hosts: Hosts,
    /// The folder for the messages of client programs.
    pub logs: PathBuf,
    /// The nodes that run from an image.
    pub containers: BTreeMap<NodeId, Inside>,
}

/// What is known about the clients before a run.
#[derive(Debug, Clone, Copy)]
pub struct ClientProperties {
    /// Whether they declare their functions one by one. Users can then add more, and `try` tests them.
    pub declares_functions: bool,
    /// Whether they follow [`ClientOptions::timeouts`]. A client program has one time limit for all.
    pub can_wait_longer: bool,
    /// Whether one program serves all of them.
    pub is_concurrent: bool,
    /// Whether they have a set, but that of all runs.
    pub shares_set: bool,
    /// Whether they may take the response for an absent key for an error.
    pub lacks_absent: bool,
    /// Whether they can send [`Request::Text`](workloads::Request::Text).
    pub sends_any_value: bool,
    /// Whether they can send keys of any length and with any characters.
    pub sends_any_key: bool,
}

impl ClientProperties {
    /// Those of built-in clients that pass on any bytes.
    pub(crate) const ANY_BYTES: Self =
        Self { sends_any_value: true, sends_any_key: true, ..super::Properties::USUAL.clients };
}

/// Why a request did not succeed that tests whether a node serves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProbeFailure {
    NotServing,
    /// The node serves, and has no data yet.
    NoData,
    /// A write of the load could end the error.
    MayNeedWrite,
    /// The response breaks the protocol for this reason, and would do so again.
    Malformed(String),
}

/// The options of a process's client.
#[derive(Debug, Clone)]
pub struct ClientOptions {
    /// The node that the process is pinned to.
    pub home: NodeId,
    /// The client address of each node.
    pub endpoints: BTreeMap<NodeId, SocketAddr>,
    /// What redirects may call the nodes.
    pub names: Arc<NodeNames>,
    /// The consistency of reads.
    pub reads: Reads,
    /// The isolation level of transactions; `None` for the target's default.
    pub isolation: Option<IsolationLevel>,
    /// Whether a request that a follower rejects is sent to the leader that the follower names.
    pub follow_hints: bool,
    /// How long it waits for a response, in request timeouts.
    pub timeouts: u32,
    pub connections: Connections,
}

/// Something that clients have seen, and that a history cannot express.
#[derive(Debug)]
pub enum ClientFinding {
    /// A sentence for the verdict that does not change its outcome.
    Remark(String),
    /// A sentence about a request that is not in the history, and that has always failed.
    AlwaysFailed(String),
    /// A sentence about a response that is described both as a result and as an error. It may contain secrets.
    AmbiguousResponse(String),
    /// A response that the protocol forbids. The sentence in `detail` begins with the node.
    ProtocolViolation { time: std::time::Instant, node: NodeId, detail: String },
}
