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
/// Just after a start or a heal, a difference of digests counts only if it is still there after this time.
pub(crate) const CONFIRMATION: Duration = Duration::from_secs(1);

/// Two replicas that have different digests at the same index.
pub(crate) fn differing(replicas: &[(NodeId, Replica)]) -> Option<[&(NodeId, Replica); 2]> {
    let digests = || replicas.iter().filter(|(_, replica)| !replica.digest.is_empty());
    digests().find_map(|one| {
        let other =
            digests().find(|(_, other)| one.1.applied == other.applied && one.1.digest != other.digest)?;
        Some([one, other])
    })
}

/// Sentences on digests that differ before the load. They cannot show what the load or a fault has done.
pub(crate) fn incomparable(replicas: &[(NodeId, Replica)]) -> Option<String> {
    let [(node, own), (other_node, other)] = differing(replicas)?;
    Some(format!(
        "The data of the nodes cannot be compared: their digests differ even before the load. At index {}, {node} has `{}`, and \
         {other_node} has `{}`. If the response has more than the digest, such as the name of the node, add `digest_after` to [status].",
        own.applied, own.digest, other.digest
    ))
}

impl RunCluster {
    /// Call it before the load. Returns sentences if the digests that a description asks for differ already.
    pub(crate) async fn incomparable_digests(&self, role: &Role) -> Option<String> {
        if role.nodes.len() < 2 || !self.reports_of(role).digest {
            return None;
        }
        self.requested_digest(&role.nodes[0]).await?.ok()?;
        incomparable(&self.replicas(role).await)?;

        tokio::time::sleep(CONFIRMATION).await;
        incomparable(&self.replicas(role).await)
    }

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
        let claimants = self.claimants(role).await;
        if claimants.len() > 1 && role.serves_clients {
            return self.rising_replica(&claimants, &before.0).await;
        }

        let replica = self.replica_of(&before.0).await?;

        let is_confirmed = self.writes_under(&before.0).await && self.leadership(role).await? == before;
        is_confirmed.then_some((before.0, replica))
    }

    /// The same among several nodes that say that they lead. The `preferred` one could be stuck, so the write has to raise its index.
    async fn rising_replica(&self, claimants: &[NodeId], preferred: &NodeId) -> Option<(NodeId, Replica)> {
        let before = join_all(claimants.iter().map(|node| self.replica_of(node))).await;
        if !self.write_through_any().await {
            return None;
        }

        let after =
            join_all(claimants.iter().map(|node| self.probe_of(node).position(self.direct[node]))).await;
        let pairs = claimants.iter().zip(before).zip(after);
        let risen = pairs.filter_map(|((node, before), after)| {
            let before = before?;
            (after? > before.applied).then(|| (node.clone(), before))
        });
        risen.max_by_key(|(node, replica)| (node == preferred, replica.applied))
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
