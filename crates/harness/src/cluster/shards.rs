//! Whether a role has shards: several of its nodes lead steadily before the first fault.
//!
//! Which nodes belong to which shard stays unknown. So such a role keeps its quorum only while it lacks at most one node, and the
//! indexes and digests of its nodes are not compared, unless its description says that all hold the same data.

use std::time::{Duration, Instant};

use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use history::{NodeId, Role};
use workloads::Request;

use super::RunCluster;

/// Several nodes have to lead together for so many election timeouts, and at least for this time. A deposed leader, or a replica
/// that has just started, stops claiming that earlier: timeouts are drawn at random, up to twice the declared one.
const STEADY_TIMEOUTS: u32 = 2;
const LEAST_STEADY: Duration = Duration::from_secs(1);
const PERIOD: Duration = Duration::from_millis(100);
/// A question without an answer is repeated, unless it has failed too soon for a timeout.
const ATTEMPTS: u32 = 3;
const ATTEMPT_LIMIT: Duration = Duration::from_secs(5);
const PROMPT: Duration = Duration::from_millis(400);

impl RunCluster {
    /// Call it before the first fault, when the nodes are known to have joined. Returns a sentence for each role that has shards.
    pub(crate) async fn find_shards(&self) -> Vec<String> {
        let mut found = Vec::new();
        for role in self.present_roles().all() {
            let Some(leaders) = self.steady_leaders(role).await else { continue };

            let subject = if role.name.is_empty() {
                "The system".to_owned()
            } else {
                format!("The role `{}`", role.name)
            };
            let names = Vec::from_iter(leaders.iter().map(ToString::to_string)).join(", ");
            let uncompared = match self.reports_of(role).progress && !self.has_equal_copies(role) {
                true => " Its replicas are not compared, because the members of each shard are unknown.",
                false => "",
            };
            found.push(format!("{subject} has shards: {names} lead.{uncompared}"));
            self.shards.lock().insert(role.name.clone(), leaders);
        }
        found
    }

    /// The leaders before the first fault, if the role has shards.
    pub(crate) fn shards_of(&self, role: &str) -> Option<Vec<NodeId>> {
        self.shards.lock().get(role).cloned()
    }

    pub(crate) fn roles_with_shards(&self) -> Vec<String> {
        self.shards.lock().keys().cloned().collect()
    }

    /// `None` at once if fewer than two nodes lead.
    async fn steady_leaders(&self, role: &Role) -> Option<Vec<NodeId>> {
        if role.nodes.len() < 2 || !self.reports_of(role).leader {
            return None;
        }

        let end = Instant::now()
            + LEAST_STEADY.max(STEADY_TIMEOUTS * self.part_of(&role.nodes[0]).election_timeout());
        let mut steady = self.patient_claimants(role).await;
        let mut last = steady.clone();
        while steady.len() > 1 && Instant::now() < end {
            tokio::time::sleep(PERIOD).await;
            last = self.patient_claimants(role).await;
            steady.retain(|node| last.contains(node));
        }
        (steady.len() > 1).then_some(last)
    }

    /// On a busy machine a status can be late, and a late one is no denial: the run would take its shards for one group.
    async fn patient_claimants(&self, role: &Role) -> Vec<NodeId> {
        let active = role.nodes.iter().filter(|node| self.processes.is_active(node));
        let claims = Vec::from_iter(active.map(|node| self.claim_of(node)));
        join_all(claims).await.into_iter().flatten().collect()
    }

    /// The node, if it says that it leads.
    async fn claim_of(&self, node: &NodeId) -> Option<NodeId> {
        for _ in 0..ATTEMPTS {
            let began = Instant::now();
            match tokio::time::timeout(ATTEMPT_LIMIT, self.leadership_of(node)).await {
                Ok(Some(response)) => return response.leads.then(|| node.clone()),
                _ if began.elapsed() < PROMPT => break,
                _ => {}
            }
        }
        None
    }

    /// A description has a digest only with `equal_copies`.
    pub(super) fn has_equal_copies(&self, role: &Role) -> bool {
        self.control_of(&role.nodes[0]).reports().digest
    }

    /// Whether each key on which the load has lately failed can be read through some node. Cancel-safe.
    pub(super) async fn serves_failed_keys(&self) -> bool {
        for key in self.key_client().map(|client| client.failed_keys()).unwrap_or_default() {
            let read = Request::Read { key };
            let active = self.serving.iter().filter(|node| self.processes.is_active(node));
            let reads = active.map(|node| self.perform_unlinked(node, read.clone()));

            if !FuturesUnordered::from_iter(reads).any(std::future::ready).await {
                return false;
            }
        }
        true
    }
}
