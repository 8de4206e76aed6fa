//! What the nodes have applied when the load is over: whether they hold the same data, and whether one stays behind.

use std::time::{Duration, Instant};

use checker::run_health::PATIENCE;
use history::{NodeId, Role};
use targets::Replica;

use super::{RunCluster, WRITE_PAUSE};
use crate::recorder::stall::StallDetector;

/// The time limit for replicas to reach the same log index after the last write.
const REPLICA_LIMIT: Duration = Duration::from_secs(5);
/// The interval of looking at a node that is behind.
const BEHIND_PERIOD: Duration = Duration::from_millis(200);

impl RunCluster {
    /// Whether a write is acknowledged through a leader or, if that serves no clients, through any node.
    async fn writes_under(&self, leader: &NodeId) -> bool {
        if self.serving.contains(leader) {
            return self.write_through(leader).await.is_ok();
        }
        self.recovery(Duration::ZERO).await.is_ok()
    }

    /// The replica of the leader before a write that was acknowledged while it led. All voting members must get there: an index
    /// that is not confirmed by a later write may belong to entries that are lost with the leader.
    pub(crate) async fn leading_replica(&self, role: &Role) -> Option<(NodeId, Replica)> {
        let can_write = self.own_requests.len() > 1;
        if !self.reports_of(role).progress || !can_write || !self.reports_of(role).leader {
            return None;
        }
        let deadline = Instant::now() + REPLICA_LIMIT;
        while Instant::now() < deadline {
            let before = self.leadership(role).await;
            if let Some((leader, _)) = &before
                && let Some(replica) = self.probe_of(leader).replica(self.direct[leader]).await
                && self.writes_under(leader).await
                && self.leadership(role).await == before
            {
                return Some((leader.clone(), replica));
            }
            tokio::time::sleep(WRITE_PAUSE).await;
        }
        None
    }

    /// The replicas of the voting members when all are at the same index or, if they cannot be compared, at least at `wanted`; at
    /// the time limit their last known states.
    pub(crate) async fn replicas(&self, role: &Role, wanted: u64) -> Vec<(NodeId, Replica)> {
        if !self.reports_of(role).progress {
            return Vec::new();
        }
        let deadline = Instant::now() + REPLICA_LIMIT;
        loop {
            let voters: Vec<&NodeId> = role.nodes.iter().filter(|node| self.processes.votes(node)).collect();
            let mut replicas = Vec::new();
            for node in &voters {
                let replica = self.probe_of(node).replica(self.direct[*node]).await;
                replicas.extend(replica.map(|replica| ((*node).clone(), replica)));
            }
            let is_level = if self.reports_of(role).digest {
                replicas.windows(2).all(|pair| pair[0].1.applied == pair[1].1.applied)
            } else {
                replicas.iter().all(|(_, replica)| replica.applied >= wanted)
            };
            if is_level && replicas.len() == voters.len() || Instant::now() > deadline {
                return replicas;
            }
            tokio::time::sleep(WRITE_PAUSE).await;
        }
    }

    /// The earlier states of the replicas at their highest common index, from nodes that keep them.
    pub(crate) async fn replicas_at_common_index(
        &self,
        replicas: &[(NodeId, Replica)],
    ) -> Vec<(NodeId, Replica)> {
        let common = replicas.iter().map(|(_, replica)| replica.applied).min().unwrap_or(0);
        let mut earlier = Vec::new();
        for (node, _) in replicas.iter().filter(|(_, replica)| replica.applied > common) {
            let replica = self.probe_of(node).replica_at(self.direct[node], common).await;
            earlier.extend(replica.map(|replica| (node.clone(), replica)));
        }
        earlier
    }

    /// Waits until each of some members has applied more. Returns those that have not within [`PATIENCE`], without the time in which
    /// the test machine stalled.
    pub(crate) async fn stuck(
        &self,
        mut behind: Vec<(NodeId, Replica)>,
        stalls: &StallDetector,
    ) -> Vec<(NodeId, Replica)> {
        let (start, stalled) = (Instant::now(), stalls.length());
        while !behind.is_empty() {
            tokio::time::sleep(BEHIND_PERIOD).await;
            let is_over = start.elapsed().saturating_sub(stalls.length() - stalled) > PATIENCE.into();
            let mut left = Vec::new();
            for (node, before) in behind {
                let now = self.probe_of(&node).replica(self.direct[&node]).await;
                // A node that does not answer may answer later, but is not reported.
                if now.as_ref().map_or(!is_over, |now| now.applied == before.applied) {
                    left.push((node, now.unwrap_or(before)));
                }
            }
            behind = left;
            if is_over {
                break;
            }
        }
        behind
    }
}
