//! What can be asked of a cluster, or ordered: status, members, operations, and the user's own faults.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Instant;

use async_trait::async_trait;
use history::NodeId;
use internal::cluster::{CustomFault, Reply};
use regex_lite::Regex;
use serde::Deserialize;

use super::Routes;

/// Everything but the status probe is optional.
pub trait Control: Send + Sync {
    /// Creates a client for the status of nodes. The routes bypass the links.
    fn status_probe(&self, routes: &Routes) -> Box<dyn StatusProbe>;

    /// What that probe can tell.
    fn reports(&self) -> StatusFields;

    /// Whether its nodes are divided into shards; `None` if a run has to find that out.
    fn has_shards(&self) -> Option<bool> {
        None
    }

    /// The line by which the logs show the leader, if the probe does not.
    fn leader_line(&self) -> Option<&LeaderLine> {
        None
    }

    /// The names of the administrative operations, other than leadership transfer.
    fn operations(&self) -> Vec<&str> {
        Vec::new()
    }

    /// Those that are among the default faults.
    fn default_operations(&self) -> Vec<&str> {
        self.operations()
    }

    /// Whether the leader can be asked to transfer its leadership.
    fn offers_transfer(&self) -> bool {
        self.operator().is_some()
    }

    /// Creates a client for administrative operations; `None` when there are none.
    fn operator(&self) -> Option<Box<dyn Operator>> {
        None
    }

    /// Creates a client for membership changes; `None` when the members are fixed.
    fn membership(&self) -> Option<Box<dyn Membership>> {
        None
    }

    /// The list by which a run verifies that all nodes have joined; `None` if there is none, or no need.
    fn member_list(&self) -> Option<&dyn Membership> {
        None
    }

    /// How nodes join one by one; `None` if they start together.
    fn joins(&self) -> Option<&dyn Joins> {
        None
    }

    /// What the terms of [`StatusProbe::last_poll`] mean; `None` if it has none.
    fn terms(&self) -> Option<Terms> {
        None
    }

    /// Why a node cannot be made to catch up in this way, and what to do; `None` if nothing is known against it.
    fn obstacle(&self, _catch_up: CatchUp) -> Option<String> {
        None
    }

    /// The names of the faults that the user has defined.
    fn custom_faults(&self) -> Vec<&str> {
        Vec::new()
    }

    /// Whether such a fault deletes the data of a node.
    fn loses_data(&self, _fault: &str) -> bool {
        false
    }

    /// The commands of such a fault, for a node that clients reach at an address.
    fn fault_commands(
        &self,
        _fault: &str,
        _node: &NodeId,
        _address: SocketAddr,
        _process: Option<NodeProcess<'_>>,
    ) -> Option<CustomFault> {
        None
    }
}

/// What the commands of a fault know of a started node.
#[derive(Debug, Clone, Copy)]
pub struct NodeProcess<'a> {
    pub pid: i32,
    /// Its data directory.
    pub data: &'a Path,
}

/// What the nodes report about themselves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StatusFields {
    /// Which of them leads.
    pub leader: bool,
    /// How much of the log each has applied.
    pub progress: bool,
    /// A digest by which their data can be compared.
    pub digest: bool,
}

impl StatusFields {
    pub(crate) const ALL: Self = Self { leader: true, progress: true, digest: true };
    pub(crate) const NONE: Self = Self { leader: false, progress: false, digest: false };
}

/// Why a node has to get all data from the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CatchUp {
    AfterWipe,
    AsNewMember,
}

/// A node's view of the leadership.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leadership {
    /// Whether the node is the leader.
    pub leads: bool,
    pub term: u64,
}

/// A regular expression for the line that a node logs when it becomes the leader. Its first group is the term.
#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "String")]
pub struct LeaderLine(Regex);

impl TryFrom<String> for LeaderLine {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let pattern =
            Regex::new(&text).map_err(|error| format!("`{text}` is not a regular expression: {error}"))?;
        if pattern.is_match("") {
            return Err(format!("`{text}` matches every line; write a part of the leader's line"));
        }
        Ok(Self(pattern))
    }
}

impl LeaderLine {
    /// The term in a line that matches; 0 if it has none.
    pub fn term_in(&self, line: &str) -> Option<u64> {
        // Most lines do not match, which is found faster without the groups.
        let groups = self.0.captures(self.0.is_match(line).then_some(line)?)?;
        Some(groups.get(1).and_then(|term| term.as_str().parse().ok()).unwrap_or(0))
    }

    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }
}

/// What a system promises about its terms.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Terms {
    /// Only that the later of two leaders usually has the higher one.
    Informal,
    /// A term has at most one leader, and a node never forgets its term.
    Raft,
}

/// What was read from one response to `[status]`. A number that could not be read is `None`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReportedStatus {
    pub leads: bool,
    pub term: Option<u64>,
    pub applied: Option<u64>,
}

/// A status that a node had at some time between a request and its response.
#[derive(Debug, Clone, Copy)]
pub struct StatusPoll {
    pub sent: Instant,
    pub received: Instant,
    pub status: ReportedStatus,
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

    /// The index of that state, from a request that is sent after this call.
    async fn position(&self, client: SocketAddr) -> Option<u64> {
        Some(self.replica(client).await?.applied)
    }

    /// The state with a digest that takes a request of its own, or why that failed. `None` if there is no such request.
    async fn digest(&self, _client: SocketAddr) -> Option<Result<Replica, String>> {
        None
    }

    /// Whether the node calls itself healthy, or why not. `None` if it has no health check.
    ///
    /// The error is `Unanswered` only if a command took too long, which may not be the node's fault.
    async fn health(&self, _client: SocketAddr) -> Option<Reply<()>> {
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

    /// Asks a node for its `[status]`; `None` when it did not respond, or the target has no such table.
    async fn reported(&self, _client: SocketAddr) -> Option<ReportedStatus> {
        None
    }

    /// The same in words, with what could not be read and the response itself; or the error.
    async fn explanation(&self, _client: SocketAddr) -> Option<String> {
        None
    }

    /// The last such response. It sends no request.
    fn last_poll(&self, _client: SocketAddr) -> Option<StatusPoll> {
        None
    }

    /// Why the node did not count as the leader when it was asked last; `None` if that is unknown.
    fn why_no_leader(&self, _client: SocketAddr) -> Option<String> {
        None
    }

    /// Whether [`Self::why_no_leader`] gives a reason once a node has responded.
    fn has_reasons(&self) -> bool {
        true
    }

    /// Whether the node serves requests.
    async fn is_ready(&self, client: SocketAddr) -> bool {
        self.leadership(client).await.is_some()
    }

    /// Asks the node again, and describes its response or the error; `None` if there is nothing to tell.
    async fn why_not_ready(&self, _client: SocketAddr) -> Option<String> {
        None
    }

    /// Whether [`Self::is_ready`] only tests that a connection stays open, which every response shows too.
    fn only_connects(&self) -> bool {
        false
    }

    /// Whether the node has all data that it has acknowledged. The default is for systems that exit when they detect lost data.
    async fn is_intact(&self, _client: SocketAddr) -> bool {
        true
    }
}

/// Performs administrative operations, over connections that faults do not affect. Each returns what it did, or why it failed.
#[async_trait]
pub trait Operator: Send + Sync {
    /// Requests a leadership transfer from `leader`. It does not wait for the new leader.
    async fn transfer(&self, leader: &Peer, to: &Peer) -> Reply<String>;

    /// Performs one of the [`Control::operations`] on a node. `nodes` are all of its role.
    async fn operate(&self, operation: &str, node: &Peer, nodes: &[Peer]) -> Reply<String>;
}

/// The requests by which running nodes become a cluster. Each succeeds at once if arguments are enough for that.
#[async_trait]
pub trait Joins: Send + Sync {
    /// Makes the first node a cluster of one.
    async fn bootstrap(&self, first: &Peer) -> Reply<()>;

    /// Makes a node a member of the cluster of `contact`. `members` include the new one.
    async fn join(&self, contact: &Peer, member: &Peer, members: &[Peer]) -> Reply<()>;

    /// The same for a node that has lost its data, and that the others know as a member.
    async fn rejoin(&self, contact: &Peer, member: &Peer, members: &[Peer]) -> Reply<()>;
}

/// A node and its addresses.
#[derive(Debug, Clone)]
pub struct Peer {
    /// Its name.
    pub node: NodeId,
    /// The address that it advertises to its peers.
    pub address: SocketAddr,
    /// The address for clients.
    pub client: SocketAddr,
    /// Set if it runs from an image.
    pub inside: Option<super::Inside>,
}

/// Changes the members of the cluster, over connections that faults do not affect. Requests are sent to the node `contact`.
#[async_trait]
pub trait Membership: Send + Sync {
    /// Whether [`Self::members`] includes all changes that were committed before.
    fn lists_linearizably(&self) -> bool {
        true
    }

    /// The members, all of which must be among `nodes`.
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
