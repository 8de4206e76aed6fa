//! What the nodes say about themselves: their health, how much they have applied, and the digest of their data.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use history::{NodeId, Role};
use internal::cluster::Reply;
use targets::Replica;

use super::{RunCluster, WRITE_PAUSE};

/// The time limit for the replicas of a crash state to reach the same log index.
const REPLICA_LIMIT: Duration = Duration::from_secs(5);
/// The same while the last of them makes progress.
const CATCH_UP_LIMIT: Duration = Duration::from_secs(60);

impl RunCluster {
    /// Whether a write is acknowledged through a leader or, if that serves no clients, through any node.
    async fn writes_under(&self, leader: &NodeId) -> bool {
        if self.serving.contains(leader) {
            return self.write_through(leader).await.is_ok();
        }
        self.recovery(Duration::ZERO).await.is_ok()
    }

    /// Whether [`Self::leading_replica`] can succeed.
    pub(crate) fn confirms_index(&self, role: &Role) -> bool {
        let reports = self.reports_of(role);
        reports.progress && reports.leader && self.own_requests.len() > 1
    }

    /// The replica of the leader before a write that was acknowledged while it led.
    pub(crate) async fn leading_replica(&self, role: &Role) -> Option<(NodeId, Replica)> {
        let before = self.leadership(role).await?;
        let replica = self.replica_of(&before.0).await?;

        let is_confirmed = self.writes_under(&before.0).await && self.leadership(role).await? == before;
        is_confirmed.then_some((before.0, replica))
    }

    /// For a crash state: the replicas of the voting members when all are at the same index, or else their last known states.
    /// These are followed by the earlier states at their highest common index, from nodes that keep them.
    pub(crate) async fn replicas(&self, role: &Role) -> Vec<(NodeId, Replica)> {
        let began = Instant::now();
        let mut deadline = began + REPLICA_LIMIT;
        let mut lowest = None;
        let mut goal = None;

        let mut replicas = loop {
            let voters = Vec::from_iter(role.nodes.iter().filter(|node| self.processes.votes(node)));
            let answers = join_all(voters.iter().map(|node| self.comparable_replica(node))).await;
            let replicas = Vec::from_iter(answers.into_iter().flatten());

            let indexes = || replicas.iter().map(|(_, replica)| replica.applied);
            let last = indexes().min();
            if replicas.len() == voters.len() && last == indexes().max() {
                break replicas;
            }

            // A member that is catching up can be compared later.
            let goal = *goal.get_or_insert_with(|| indexes().max());
            if std::mem::replace(&mut lowest, last) < last && last < goal {
                deadline = (Instant::now() + REPLICA_LIMIT).min(began + CATCH_UP_LIMIT);
            }
            if Instant::now() > deadline {
                break replicas;
            }
            tokio::time::sleep(WRITE_PAUSE).await;
        };

        let common = replicas.iter().map(|(_, replica)| replica.applied).min().unwrap_or(0);
        for (node, _) in replicas.clone().into_iter().filter(|(_, replica)| replica.applied > common) {
            replicas.extend(self.replica_at(&node, common).await.map(|replica| (node, replica)));
        }
        replicas
    }

    async fn comparable_replica(&self, node: &NodeId) -> Option<(NodeId, Replica)> {
        let replica = match self.requested_digest(node).await {
            Some(requested) => requested.ok(),
            None => self.replica_of(node).await,
        };
        Some((node.clone(), replica?))
    }

    /// `None` if the node has no request for it.
    pub(crate) async fn requested_digest(&self, node: &NodeId) -> Option<Result<Replica, String>> {
        self.probe_of(node).digest(*self.direct.get(node)?).await
    }

    pub(crate) async fn replica_of(&self, node: &NodeId) -> Option<Replica> {
        self.probe_of(node).replica(*self.direct.get(node)?).await
    }

    pub(crate) async fn replica_at(&self, node: &NodeId, index: u64) -> Option<Replica> {
        self.probe_of(node).replica_at(*self.direct.get(node)?, index).await
    }

    /// `None` if the node has no health check.
    pub(crate) async fn health_of(&self, node: &NodeId) -> Option<Reply<()>> {
        self.probe_of(node).health(*self.direct.get(node)?).await
    }
}
