//! What faults need to know of a running cluster.
//!
//! Processes and links are the same for every system. What differs between systems (who leads, whether a node is up,
//! how fast a failure is noticed) comes from the [`Cluster`] trait.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU32;
use std::time::Duration;

use async_trait::async_trait;
use history::{NodeId, Roles};
use internal::cluster::{CustomFault, Reply};
use machine::Answer;
use machine::links::Links;
use machine::process::{Age, Processes};
use machine::tap::Observation;

/// Is called with the emptied data directory of a node that has no process.
pub type Refill = Box<dyn FnOnce(&Path) -> io::Result<()> + Send>;

/// An operation of an operator on a running system.
#[derive(Debug, Clone, PartialEq, Eq, derive_more::Display)]
pub enum Operation {
    /// Transfers leadership to a node.
    #[display("transfer to {_0}")]
    Transfer(NodeId),
    /// Adds a node, which has no process yet, as a new member.
    #[display("add {_0}")]
    Add(NodeId),
    /// Gives a vote to a member that joined without one.
    #[display("promote {_0}")]
    Promote(NodeId),
    #[display("remove {_0}")]
    Remove(NodeId),
    /// An operation with a name of the system's own.
    Named(String),
}

/// What the client of scenarios does with keys that no other client uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyStep {
    /// Creates new keys.
    Write,
    /// Changes each of them in another way.
    Change,
    /// Asks about them with every kind of operation.
    Ask,
    /// Only reads them.
    Read,
    /// Writes a key that is not written again.
    WriteNew,
    /// Reads all of these.
    ReadNew,
    /// Reads the keys that the load is writing, and writes some new ones.
    ReadOpen,
    /// The same, after changes of some that were new earlier.
    ChangeResting,
}

/// How scenarios learn which node of a role leads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaderSource {
    /// [`Cluster::leader_of`] and [`Cluster::status`].
    Reported,
    /// The leader is the node that [accepts a write](Cluster::accepts_write), as long as only one does.
    Writes,
    /// The role reports no leader, and writes do not show one.
    Unknown,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NodeStatus {
    pub leads: bool,
    /// The number of its log entries that it does not know to be committed; `None` when the system does not report it.
    pub uncommitted: Option<u64>,
}

/// The builds with which an upgrade restarts the nodes, one for each pass.
#[derive(Debug, Clone)]
pub struct UpgradePasses {
    pub while_active: Vec<Age>,
    /// These concern only the nodes that have got the new build.
    pub at_heal: Vec<Age>,
    /// Whether it goes on after its time, until every node has had its turn.
    pub is_whole: bool,
    pub mixes_versions: bool,
}

/// A job of the new build, such as a migration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewJob {
    pub id: NodeId,
    /// The nodes that have to be up while it runs.
    pub needs: Vec<NodeId>,
    /// The nodes that start only after it.
    pub awaited_by: Vec<NodeId>,
}

/// Performs an operation on a node, and shows triggers that it is asked.
pub(crate) async fn operate(cluster: &dyn Cluster, operation: &Operation, node: &NodeId) -> Reply<String> {
    cluster.links().tap().show(|| Observation::Asked(node));
    cluster.operate(operation, node).await
}

/// A running cluster. Faults use it as a trait object, so that each is compiled once and not for every cluster.
#[async_trait]
pub trait Cluster: Send + Sync + 'static {
    fn processes(&self) -> &Processes;

    fn roles(&self) -> Roles {
        Roles::uniform(self.processes().nodes())
    }

    /// The nodes of other roles that are usually deployed on one host with this node of the main role.
    fn colocated(&self, _node: &NodeId) -> Vec<NodeId> {
        Vec::new()
    }

    /// The nodes whose links the faults of clients hit, unless they name one.
    fn client_nodes(&self) -> Vec<NodeId> {
        self.roles().serving_nodes()
    }

    /// Whether the clients are written for faults, and so have to give up a connection that stays silent.
    fn expects_timeouts(&self) -> bool {
        false
    }

    /// Whether the fault with this text, such as `kill db 8s`, is the long outage that shakedown chose, in which nodes may
    /// give up.
    fn is_own_outage(&self, _fault: &str) -> bool {
        false
    }

    /// The largest difference between the wall clocks of two nodes that the system tolerates.
    fn clock_offset(&self) -> Option<Duration> {
        None
    }

    /// The links between nodes, and between clients and nodes.
    fn links(&self) -> &Links;

    /// The directory of the run.
    fn directory(&self) -> &Path;

    /// The address at which the harness reaches a node without the links.
    fn address(&self, node: &NodeId) -> Option<SocketAddr>;

    /// `None` if the nodes have only one build.
    fn upgrade_passes(&self) -> Option<UpgradePasses>;

    /// The jobs of the new build that have not succeeded yet, in their order.
    fn new_jobs(&self) -> Vec<NewJob> {
        Vec::new()
    }

    /// Runs one of them.
    ///
    /// # Errors
    /// A sentence on how it has failed.
    async fn run_new_job(&self, _job: &NodeId) -> Result<(), String> {
        Ok(())
    }

    /// The absent nodes of a role that this build has, if what they wait for has that build.
    fn next_added_nodes(&self, _age: Age) -> Option<Vec<NodeId>> {
        None
    }

    /// Does what such nodes need beside a usual start, such as `init`. That may start them.
    ///
    /// # Errors
    /// A clause on how it has failed.
    async fn prepare_added_nodes(&self, _nodes: &[NodeId]) -> Result<(), String> {
        Ok(())
    }

    /// The nodes that this build lacks, unless they are absent.
    fn removed_nodes(&self, _age: Age) -> Vec<NodeId> {
        Vec::new()
    }

    /// Awaits a restart of an upgrade. If the system does not promise to survive that under load, the clients rest from before
    /// it until all nodes follow one leader again.
    async fn while_clients_rest(&self, restart: Answer<'_, ()>) {
        restart.await;
    }

    /// Whether the role of a node offers [`Operation::Transfer`].
    fn offers_transfer(&self, _node: &NodeId) -> bool {
        false
    }

    /// The commands of a fault that the user describes, for a node; `None` if there is no such fault.
    fn custom_fault(&self, name: &str, node: &NodeId) -> Option<CustomFault>;

    /// Whether those faults together may hit only one node, and have to leave a quorum, whatever other faults may do.
    fn keeps_quorum(&self) -> bool {
        false
    }

    /// Performs an operation on a node; returns a description of what it did.
    ///
    /// # Errors
    /// The reason why nothing was done. A later attempt may succeed.
    async fn operate(&self, operation: &Operation, node: &NodeId) -> Reply<String>;

    /// Sends a read to a node, for one that does nothing without requests. It changes no data, and its result does not
    /// matter.
    async fn read(&self, node: &NodeId);

    /// Performs the operations of a step through a node, as a part of the history, and returns their number. An attempt
    /// that `resumes` begins with the operation at which the one before failed.
    /// Cancel-safe: they go on without the caller.
    ///
    /// # Errors
    /// That of the first operation that did not succeed.
    async fn use_keys(&self, _step: KeyStep, _node: &NodeId, _resumes: bool) -> Result<usize, String> {
        Err("there are no clients".to_owned())
    }

    /// Begins a step without waiting for it, unless the one before is not over.
    fn begin_keys(&self, _step: KeyStep, _node: &NodeId) {}

    /// Whether the workload has registers for these steps.
    fn has_keys(&self) -> bool {
        false
    }

    /// Lets the load begin some writes, because a fault is about to hit. If the fault `may_wait` for the time of one write,
    /// they are spread over that time.
    async fn open_writes(&self, _may_wait: bool) {}

    /// For how many keys a node was not asked since their last write.
    fn owed_reads(&self, _node: &NodeId) -> usize {
        0
    }

    /// Sends a write to a node without the links, and returns whether it was acknowledged. It changes no data of the
    /// workload, and is not in the history. Cancel-safe.
    async fn accepts_write(&self, _node: &NodeId) -> bool {
        false
    }

    /// Whether these writes replace each other, so that thousands of them leave nothing behind.
    fn can_overwrite(&self) -> bool {
        false
    }

    fn leader_source(&self, _role: &str) -> LeaderSource {
        LeaderSource::Reported
    }

    /// Whether no other node of its role accepts a write. If one does, the [`LeaderSource`] is unknown from then on.
    async fn is_only_writer(&self, _node: &NodeId) -> bool {
        true
    }

    /// Whether a node continues when its disk returns corrupt data. If not, its exits are tolerated.
    fn survives_wrong_bytes(&self) -> bool {
        false
    }

    /// Whether a node has everything that it acknowledged, as far as it can be asked. After disk corruption other nodes
    /// may have to restore it.
    async fn is_whole(&self, node: &NodeId) -> bool;

    /// The index up to which a node has applied the log; `None` if it does not report one, or does not answer.
    async fn applied(&self, _node: &NodeId) -> Option<u64> {
        None
    }

    /// Whether the role of a node reports that index. Otherwise [`Self::settle`] shows only that the cluster serves.
    fn reports_progress(&self, node: &NodeId) -> bool;

    /// Whether a node passes its health check, or has none.
    async fn is_healthy(&self, _node: &NodeId) -> bool {
        true
    }

    /// Counts how often the generated scenarios of this run have halved their delays.
    fn delay_halvings(&self) -> Option<&AtomicU32> {
        None
    }

    fn offers_membership(&self) -> bool;

    /// Whether the role of a node offers membership changes.
    fn can_remove(&self, _node: &NodeId) -> bool {
        self.offers_membership()
    }

    /// The members, by a linearizable read from `asked` without the links: every change that was committed before is
    /// included.
    ///
    /// # Errors
    /// The reason why the node does not answer such a read.
    async fn members(&self, asked: &NodeId) -> Reply<BTreeSet<NodeId>>;

    /// Whether [`Self::members`] keeps that promise. The command of a user may print what the node believes.
    fn lists_linearizably(&self) -> bool {
        true
    }

    /// Makes the next start of a node without data a join to a cluster of `members`, itself included.
    async fn prepare_join(&self, node: &NodeId, members: &BTreeSet<NodeId>);

    /// Tells that node to join once it runs, if its arguments are not enough.
    async fn request_join(&self, _node: &NodeId) -> Reply<()> {
        Ok(())
    }

    /// Makes its further starts ordinary restarts.
    fn complete_join(&self, _node: &NodeId) {}

    /// What gives a node the files of its first start again.
    fn refill(&self, _node: &NodeId) -> Refill {
        Box::new(|_| Ok(()))
    }

    /// The data directory of a node.
    fn data(&self, node: &NodeId) -> PathBuf;

    /// Waits until each of these nodes has applied every write that was acknowledged before the call, and a write of
    /// the harness itself.
    ///
    /// # Errors
    /// The last observed state, when `limit` is over.
    async fn settle(&self, nodes: &[NodeId], limit: Duration) -> Result<(), String>;

    /// The time in which the system notices a failure: its election timeout. Durations of faults scale with it.
    fn election_timeout(&self) -> Duration;

    /// The longest time that this run has seen from the loss of a leader to the first write that its successor served. Before
    /// the first failover it is `None`.
    fn slowest_failover(&self) -> Option<Duration> {
        None
    }

    /// How long a healing change of members may be refused because other faults have broken the quorum.
    fn change_limit(&self) -> Duration {
        Duration::from_secs(30)
    }

    /// How long clients wait for an answer. No trigger holds one that long.
    fn request_timeout(&self) -> Duration {
        Duration::from_secs(1)
    }

    /// The leader, as reported by the nodes; `None` when there is none or it is unknown. Called several times a second,
    /// so it should return the last result of a monitor. Of several roles that report a leader, the one nearest
    /// to the clients counts.
    async fn leader(&self) -> Option<NodeId>;

    /// The same for the role with this name.
    async fn leader_of(&self, role: &str) -> Option<NodeId> {
        let leader = self.leader().await?;
        self.roles().named(role)?.nodes.contains(&leader).then_some(leader)
    }

    /// All leaders of a role. If it has shards, [`Self::leader_of`] is one of them.
    async fn leaders_of(&self, role: &str) -> Vec<NodeId> {
        self.leader_of(role).await.into_iter().collect()
    }

    /// Whether the keys on which the clients have lately failed can be read. One key shows nothing about other shards. Cancel-safe.
    async fn serves_failed_keys(&self) -> bool {
        true
    }

    /// The current status of a node, asked without the links; `None` when it does not answer.
    async fn status(&self, node: &NodeId) -> Option<NodeStatus>;

    /// Waits until a started node answers. The request must not use the links, which another fault may hold, and must
    /// not need a quorum, which another fault may have broken.
    ///
    /// # Errors
    /// The last observed state.
    async fn wait_ready(&self, node: &NodeId, limit: Duration) -> Result<(), String>;

    /// Whether a node that has outlived a fault under which it may exit, and is not ready, answers with errors rather than hangs.
    /// That is recorded, and the node may then be restarted.
    async fn excuses_errors(&self, _node: &NodeId) -> bool {
        false
    }
}
