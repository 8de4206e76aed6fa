//! The interface of a system under test: [`Target`], and the values that it exchanges with the run.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use async_trait::async_trait;
use checker::{AvailabilityLimits, Claim, Isolation};
use history::cluster::Reply;
use history::{Framing, NodeId};
use serde::Serialize;
use workloads::{Client, Feature, Reads, Workload};

use crate::etcd::Etcd;
use crate::liar::Liar;
use crate::maelstrom::Maelstrom;
use crate::postgres::Postgres;
use crate::raft::Raft;
use crate::system::System;

/// Where a target's executable comes from when the user does not specify one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Executable {
    /// The binary of shakedown itself.
    This,
    /// A program of the user, whose path takes the place of the target's name.
    Given(Option<PathBuf>),
    /// None is started: the nodes run already.
    Running,
    /// The program that the file of a system names.
    Named {
        /// A path, or the name of a program on the search path.
        program: PathBuf,
        /// The place in the file, for messages.
        place: String,
    },
    /// A program on the search path.
    InPath {
        /// Its name.
        name: &'static str,
        /// The Debian package that contains it.
        package: &'static str,
        /// A directory with one subdirectory per installed version. If the program is not on the search path, it is in the `bin`
        /// directory of a version.
        versions: Option<&'static str>,
    },
}

/// How a node knows the addresses of its peers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Peering {
    /// Each node can have its own address for every peer. The links have one listener per ordered pair of nodes.
    PerSource,
    /// A node has one advertised address for all peers. The links attribute connections when they accept them.
    Advertised,
    /// It knows none: nodes exchange messages over their standard input and output.
    Messages,
}

/// The configuration of a node.
#[derive(Debug, Clone)]
pub struct Launch {
    pub node: NodeId,
    /// Its data directory.
    pub data: PathBuf,
    /// The file for a trace of its protocol, one event per line. Disk faults do not affect it.
    pub trace: PathBuf,
    /// The address on which it listens for clients.
    pub client_listen: SocketAddr,
    /// The address on which it listens for peers.
    pub peer_listen: SocketAddr,
    /// The address by which it reaches each node, including itself. Under [`Peering::Advertised`] it is the same for all nodes.
    pub peers: BTreeMap<NodeId, SocketAddr>,
    /// The mutant to run, for targets that have mutants.
    pub mutant: Option<String>,
    /// The members, including this node, when it joins an existing cluster with an empty data directory; `None` when it starts a
    /// new cluster together with the other nodes.
    pub joins: Option<BTreeSet<NodeId>>,
    /// Whether its disk can lose unsynced data.
    pub loses_power: bool,
}

impl Launch {
    /// The peers that are members.
    pub(crate) fn members(&self) -> impl Iterator<Item = (&NodeId, &SocketAddr)> {
        self.peers.iter().filter(|(node, _)| self.joins.as_ref().is_none_or(|members| members.contains(node)))
    }
}

/// The command line and environment of a node, without its executable.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodeCommand {
    /// The arguments, without the name of the program.
    pub args: Vec<String>,
    /// Environment variables in addition to those that every node has.
    pub env: BTreeMap<String, String>,
    /// Files that are written into the directory of the node before its first start, by their path in it.
    pub files: BTreeMap<PathBuf, String>,
}

/// The number of consecutive failed elections after which a system counts as unavailable.
const ELECTIONS: u32 = 10;

/// An isolation level for transactions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IsolationLevel {
    /// The system's own name for it, with hyphens.
    pub name: &'static str,
    /// The isolation that the system guarantees at this level.
    pub promises: Isolation,
}

/// Something that clients have seen, and that a history cannot express.
#[derive(Debug)]
pub enum ClientFinding {
    Caveat(history::Caveat),
    /// A response that the protocol forbids. The sentence in `detail` begins with the node.
    ProtocolViolation {
        time: std::time::Instant,
        node: NodeId,
        detail: String,
    },
}

/// What a system promises its users.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Promise {
    /// A sentence.
    pub text: String,
    /// The URL of the documentation that says so.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
}

impl Promise {
    /// A promise that is documented at this URL.
    pub fn documented(text: impl Into<String>, source: &str) -> Self {
        Self { text: text.into(), source: Some(source.to_owned()) }
    }
}

/// The options of a process's client.
#[derive(Debug, Clone)]
pub struct ClientOptions {
    /// The node that the process is pinned to.
    pub home: NodeId,
    /// The client address of each node.
    pub endpoints: BTreeMap<NodeId, SocketAddr>,
    /// The consistency of reads.
    pub reads: Reads,
    /// The isolation level of transactions; `None` for the target's default.
    pub isolation: Option<IsolationLevel>,
    /// Whether a request that a follower rejects is sent to the leader that the follower names.
    pub follow_hints: bool,
}

/// A node's view of the leadership.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leadership {
    /// Whether the node is the leader.
    pub leads: bool,
    pub term: u64,
}

/// The state of a node's replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Replica {
    /// The index of the last applied log entry, or the revision.
    pub applied: u64,
    /// A digest of the replicated data, or of the applied entries. Nodes with equal `applied` must have equal digests.
    pub digest: String,
}

/// Requests the status of nodes, over connections that faults do not affect. The parameter `client` is the node's client address.
#[async_trait]
pub trait StatusProbe: Send + Sync {
    /// Whether the node leads, and its term; `None` when it did not answer.
    async fn leadership(&self, client: SocketAddr) -> Option<Leadership>;

    /// The current state of the replica; `None` when the node did not answer, was still applying entries, or cannot be compared.
    async fn replica(&self, _client: SocketAddr) -> Option<Replica> {
        None
    }

    /// The state that the replica had when `_applied` was its last applied entry. Few systems support this.
    async fn replica_at(&self, _client: SocketAddr, _applied: u64) -> Option<Replica> {
        None
    }

    /// The number of log entries that the node does not know to be committed. Few systems report this.
    async fn uncommitted(&self, _client: SocketAddr) -> Option<u64> {
        None
    }

    /// Why the node did not count as the leader when it was asked last; `None` if that is unknown.
    fn why_no_leader(&self, _client: SocketAddr) -> Option<String> {
        None
    }

    /// Whether the node serves requests.
    async fn is_ready(&self, client: SocketAddr) -> bool {
        self.leadership(client).await.is_some()
    }

    /// Whether the node has all data that it has acknowledged. The default is for systems that exit when they detect lost data.
    async fn is_intact(&self, _client: SocketAddr) -> bool {
        true
    }
}

/// Performs administrative operations, over connections that faults do not affect. Each returns what it did, or why it failed.
#[async_trait]
pub trait Operator: Send + Sync {
    /// Requests a leadership transfer from the node with the client address `leader`. It does not wait for the new leader.
    async fn transfer(&self, leader: SocketAddr, to: &Peer) -> Reply<String>;

    /// Performs one of the [`Properties::operations`] on the node with the client address `node`.
    async fn operate(&self, operation: &str, node: SocketAddr) -> Reply<String>;
}

/// A node and its addresses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    /// Its name.
    pub node: NodeId,
    /// The address that it advertises to its peers.
    pub address: SocketAddr,
    /// The address for clients.
    pub client: SocketAddr,
}

/// Changes the members of the cluster, over connections that faults do not affect. Requests are sent to the node `contact`.
#[async_trait]
pub trait Membership: Send + Sync {
    /// The members, by a linearizable read: it includes all changes that were committed before. All members must be among
    /// `nodes`.
    async fn members(&self, contact: &Peer, nodes: &[Peer]) -> Reply<BTreeSet<NodeId>>;

    /// Adds a member.
    async fn add(&self, contact: &Peer, member: &Peer) -> Reply<String>;

    /// Removes a member.
    async fn remove(&self, contact: &Peer, member: &Peer) -> Reply<String>;

    /// Makes a running learner a voter. It fails while the learner is not up to date. The default is for systems without
    /// learners.
    async fn promote(&self, _contact: &Peer, member: &Peer) -> Reply<String> {
        Ok(format!("{} votes", member.node))
    }
}

/// What is known about a target before a run.
#[derive(Debug, Clone, Copy)]
pub struct Properties<'a> {
    /// The name on the command line and in reports.
    pub name: &'a str,
    /// One line for `list targets`.
    pub description: &'a str,
    /// A shell script that starts the program, for systems that need more than arguments. `$0` is the path of the program, and
    /// `$@` has the arguments of [`Target::command`].
    pub launcher: Option<&'static str>,
    /// Whether the program refuses to run as root.
    pub refuses_root: bool,
    /// The nodes of a cluster by default; 1 if it cannot have more.
    pub default_nodes: usize,
    /// How a node knows the addresses of its peers.
    pub peering: Peering,
    /// The format of messages between nodes; `None` when single messages cannot be distinguished.
    pub framing: Option<Framing>,
    /// The time limit for the start of a node.
    pub start_timeout: Duration,
    /// The election timeout of the nodes. Fault durations scale with it.
    pub election_timeout: Duration,
    /// How long a client waits for a response.
    pub request_timeout: Duration,
    /// The names of its administrative operations, other than leadership transfer.
    pub operations: &'static [&'static str],
    /// Whether the data of replicas can be compared.
    pub compares_replicas: bool,
    /// Whether nodes report which of them leads.
    pub reports_leader: bool,
    /// The consistency of single operations, if it is weaker than that of the workloads.
    pub claim: Option<Claim>,
    /// Whether a node detects corrupted data on its disk and continues to run. If not, its exit after such a fault is expected.
    pub survives_wrong_bytes: bool,
    /// The features that the system supports natively.
    pub offers: &'a [Feature],
    /// The isolation levels of its transactions, the default first. Empty when the level is fixed.
    pub isolation_levels: &'a [IsolationLevel],
    /// Whether a node can answer reads from its own data, which may be stale.
    pub has_local_reads: bool,
    /// Log messages of a node whose version is too old for data, or for a cluster, that a newer version has used. An exit with
    /// one of these messages is expected when an upgrade is reverted.
    pub downgrade_refusals: &'static [&'static str],
}

impl Properties<'static> {
    /// What most targets have in common.
    pub(crate) const USUAL: Self = Self {
        name: "",
        description: "",
        launcher: None,
        refuses_root: false,
        default_nodes: 5,
        peering: Peering::Advertised,
        framing: None,
        start_timeout: Duration::from_secs(30),
        election_timeout: Duration::from_secs(1),
        request_timeout: Duration::from_secs(1),
        operations: &[],
        compares_replicas: true,
        reports_leader: true,
        claim: None,
        survives_wrong_bytes: false,
        offers: &[],
        isolation_levels: &[],
        has_local_reads: false,
        downgrade_refusals: &[],
    };
}

/// A system under test. One file implements it per system.
pub trait Target: Send + Sync {
    /// Everything about it that does not depend on a run.
    fn properties(&self) -> Properties<'_>;

    fn name(&self) -> &str {
        self.properties().name
    }

    /// The system, if a file of the user describes it.
    fn system(&self) -> Option<&System> {
        None
    }

    /// Where the executable comes from.
    fn executable(&self) -> Executable;

    /// The command line that prints the version; `None` for shakedown's own executable.
    fn version_command(&self, executable: &Path) -> Option<Vec<String>> {
        (self.executable() != Executable::This)
            .then(|| vec![executable.display().to_string(), "--version".to_owned()])
    }

    /// Whether a cluster can have more than one node.
    fn is_replicated(&self) -> bool {
        self.properties().default_nodes > 1
    }

    fn start_timeout(&self) -> Duration {
        self.properties().start_timeout
    }

    fn election_timeout(&self) -> Duration {
        self.properties().election_timeout
    }

    fn request_timeout(&self) -> Duration {
        self.properties().request_timeout
    }

    /// How long the system may be unavailable: while faults leave a majority, and after they were healed. The limits include a
    /// request timeout, because a client that waits for a lost response sends no other request.
    fn availability(&self) -> AvailabilityLimits {
        let limit = ELECTIONS * self.election_timeout() + self.request_timeout();
        AvailabilityLimits { gap: limit, recovery: limit }
    }

    /// The command line and environment of a node.
    fn command(&self, launch: &Launch) -> NodeCommand;

    /// Creates the client of a process. It does not connect yet.
    fn client(&self, options: &ClientOptions) -> Box<dyn Client>;

    /// What its clients have found since the last call, beside the operations of the history.
    fn take_client_findings(&self) -> Vec<ClientFinding> {
        Vec::new()
    }

    /// Creates a client for the status of nodes.
    fn status_probe(&self) -> Box<dyn StatusProbe>;

    /// Creates a client for administrative operations; `None` when there are none.
    fn operator(&self) -> Option<Box<dyn Operator>> {
        None
    }

    /// Creates a client for membership changes; `None` when the members are fixed.
    fn membership(&self) -> Option<Box<dyn Membership>> {
        None
    }

    /// What the system promises, with transactions at this level; `None` if that is unknown.
    fn promise(&self, _isolation: Option<IsolationLevel>) -> Option<Promise> {
        None
    }

    fn offers(&self) -> &[Feature] {
        self.properties().offers
    }

    /// The features that a workload needs and the system does not support.
    fn lacks(&self, workload: &dyn Workload) -> Vec<Feature> {
        if workload.native().is_some_and(|native| self.offers().contains(&native)) {
            return Vec::new();
        }
        workload.needs().iter().copied().filter(|feature| !self.offers().contains(feature)).collect()
    }

    /// What it offers, without transactions if they are not strictly serializable.
    fn strict_features(&self) -> Vec<Feature> {
        let is_strict = self.properties().isolation_levels.is_empty();
        let is_kept = |feature: &&Feature| is_strict || !Feature::OF_TRANSACTIONS.contains(feature);
        self.offers().iter().filter(is_kept).copied().collect()
    }

    /// Texts that must not occur in a node's log, such as the beginnings of panics and failed assertions.
    fn forbidden_log(&self) -> Vec<&str>;
}

/// Every target, in the order of `list targets`.
pub fn all() -> Vec<Box<dyn Target>> {
    vec![Box::new(Raft), Box::new(Etcd), Box::new(Postgres), Box::new(Liar), Box::new(Maelstrom::default())]
}

/// The target with that name.
pub fn find(name: &str) -> Option<Box<dyn Target>> {
    all().into_iter().find(|target| target.name() == name)
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// The second of three nodes.
    pub(crate) fn launch() -> Launch {
        let address = |n: usize| SocketAddr::from(([127, 0, 0, n as u8], 8001));
        Launch {
            node: NodeId::numbered(2),
            data: "/run/nodes/n2/data".into(),
            trace: "trace".into(),
            client_listen: address(2),
            peer_listen: address(2),
            peers: (1..=3).map(|n| (NodeId::numbered(n), address(50 + n))).collect(),
            mutant: None,
            joins: None,
            loses_power: false,
        }
    }

    #[test]
    fn every_second_raft_node_makes_snapshots_early() {
        let args = |n| Raft.command(&Launch { node: NodeId::numbered(n), ..launch() }).args;
        assert_eq!([1, 2, 3].map(|n| args(n).contains(&"--snapshot-entries".into())), [true, false, true]);
    }

    #[test]
    fn joining_etcd_node_lists_only_current_members() {
        let args =
            Etcd.command(&Launch { joins: Some([1, 2].map(NodeId::numbered).into()), ..launch() }).args;
        let has = |wanted: &str| args.iter().any(|arg| arg == wanted);
        assert!(has("--initial-cluster-state=existing"), "{args:?}");
        assert!(has("--initial-cluster=n1=http://127.0.0.51:8001,n2=http://127.0.0.52:8001"), "{args:?}");
    }
}
