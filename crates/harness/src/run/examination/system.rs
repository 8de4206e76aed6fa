//! What an examination needs of a system. The cluster of a run implements it, and so does the model of the tests.
//!
//! A method that asks a node makes one attempt, and ends within the timeout of its request.

use std::collections::BTreeSet;
use std::time::Duration;

use history::{Caveat, Nanos, NodeId};
use internal::cluster::Reply;
use machine::procfs::Identity;
use targets::{Replica, StatusFields};

use crate::load::probes::{Attempt, Probe, Sample};

pub(in crate::run) trait ExaminedSystem {
    fn now(&self) -> Nanos;

    /// The length of all stalls of the test machine so far.
    fn stalled(&self) -> Duration;

    /// The time since a moment that the run has lost to other processes which held the CPUs.
    fn lost_since(&self, moment: Nanos) -> Duration;

    fn last_heal(&self) -> LastHeal;

    /// When a write of the load last succeeded.
    fn last_write(&self) -> Option<Nanos>;

    fn roles(&self) -> Vec<ExaminedRole>;

    /// Whether a node is a voting member that runs.
    fn is_member(&self, node: &NodeId) -> bool;

    /// `None` also for a node that the run has not started.
    fn process(&self, node: &NodeId) -> Option<Identity>;

    /// Whether the present process of a node has outlived a fault under which it may exit.
    fn was_exposed(&self, node: &NodeId) -> bool;

    /// The same, unless it was seen to work again.
    fn may_have_exited(&self, node: &NodeId) -> bool;

    /// `None` if the run has not tried to change that member. Otherwise whether its last request added it, and succeeded.
    fn was_added_again(&self, node: &NodeId) -> Option<bool>;

    /// A sentence, if a container has not passed the health check of its image since its start.
    fn failing_container(&self) -> Option<String>;

    /// The functions of the requests that show that the system serves, in their order.
    fn requests(&self) -> Vec<String>;

    /// Sends one of these requests through a node. The error begins with the name of the node.
    async fn request(&self, position: usize, node: &NodeId) -> Result<(), String>;

    /// Whether only the running load can show that a user's workload is served, and has got no answer since a time.
    fn awaits_load(&self, since: Nanos) -> bool;

    /// The function of the load's last write, and its node with the error, if writes were sent after a time and none was answered.
    fn failure_of_load(&self, since: Nanos) -> Option<(String, String)>;

    /// Whether probes have to show that a user's workload is served.
    fn own_functions(&self) -> bool;

    /// The nodes to which the load has sent requests.
    fn client_nodes(&self) -> Vec<NodeId>;

    /// None while the load runs.
    fn probes(&self, sample: Sample) -> Vec<Probe>;

    fn probes_at_once(&self) -> usize;

    async fn attempt(&self, probe: &Probe, node: &NodeId) -> Attempt;

    /// The error with which a node answers its clients or its health check. `None` if it serves, or is silent.
    async fn error_of(&self, node: &NodeId) -> Option<String>;

    /// Whether a node responds to a read, even with a refusal. `None` if its silence could not be judged.
    async fn response(&self, node: &NodeId) -> Option<Result<(), NoResponse>>;

    /// `None` if the node has no health check.
    async fn health(&self, node: &NodeId) -> Option<Reply<()>>;

    async fn leader(&self, role: &ExaminedRole) -> Option<NodeId>;

    /// The replica of the leader before a write that was acknowledged while it led.
    async fn leading_replica(&self, role: &ExaminedRole) -> Option<(NodeId, Replica)>;

    /// Records it if several nodes of the role lead steadily. Call it only after the time to recover.
    async fn look_for_shards(&self, role: &ExaminedRole);

    /// What the status of a node says.
    async fn replica(&self, node: &NodeId) -> Option<Replica>;

    /// `None` if the description has no request for it.
    async fn digest(&self, node: &NodeId) -> Option<Result<Replica, String>>;

    /// An earlier state, from a node that keeps it.
    async fn replica_at(&self, node: &NodeId, index: u64) -> Option<Replica>;

    /// `None` if the node has no request for them.
    async fn members(&self, node: &NodeId) -> Option<Reply<BTreeSet<NodeId>>>;

    /// Ends these nodes, and starts them again after the questions.
    async fn while_down<T>(&self, nodes: &[NodeId], questions: impl Future<Output = T>) -> T;

    async fn record(&self, observation: Observation);
}

pub(in crate::run) struct ExaminedRole {
    pub(in crate::run) nodes: Vec<NodeId>,
    pub(in crate::run) serves_clients: bool,
    /// How many of its nodes must be up.
    pub(in crate::run) quorum: usize,
    pub(in crate::run) reports: StatusFields,
    /// Whether [`ExaminedSystem::leading_replica`] can succeed.
    pub(in crate::run) confirms_index: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::run) struct LastHeal {
    /// When a fault last ended, or a node last started.
    pub(in crate::run) time: Nanos,
    /// When a client that doubles its pauses has tried again at the latest.
    pub(in crate::run) backoff_end: Nanos,
}

impl LastHeal {
    /// The time that a system gets from a moment on, in whole seconds more than `usual`.
    pub(in crate::run) fn time_to_recover(self, from: Nanos, usual: Duration) -> Duration {
        let backoff = Duration::from(self.backoff_end.saturating_sub(from));
        usual + Duration::from_secs(backoff.as_secs())
    }
}

/// Why a node gave no response.
pub(in crate::run) enum NoResponse {
    Silence(String),
    /// The client itself was not ready, so the attempt says nothing about the node.
    NotAsked,
}

/// The state of a replica at a time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::run) struct Report {
    pub(in crate::run) time: Nanos,
    pub(in crate::run) node: NodeId,
    pub(in crate::run) replica: Replica,
}

/// What an examination records. Only the judge decides what it means.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::run) enum Observation {
    /// `detail` has sentences on the last attempts.
    NotServed {
        limit: Duration,
        detail: String,
    },
    /// The functions that decide whether the system serves.
    Asked(Vec<String>),
    /// Sentences on a function of the user whose refusal may be a result.
    Declined(String),
    Replicas(Vec<Report>),
    Caveat(Caveat),
}
