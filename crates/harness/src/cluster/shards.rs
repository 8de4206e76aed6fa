//! Whether a role has shards: its description says so, or several of its nodes lead steadily before the first fault.
//!
//! Which nodes belong to which shard stays unknown. So such a role keeps its quorum only while it lacks at most one node, and the
//! indexes and digests of its nodes are not compared, unless its description or its indexes show that all hold the same data.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use history::{Caveat, NodeId, Role};
use machine::FaultPeriod;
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

/// So many writes to one key show whether the nodes share a log.
const COMMON_WRITES: u32 = 10;
/// The time for the nodes to apply them.
const COMMON_LIMIT: Duration = Duration::from_secs(2);
/// Followers may trail by one part in so many of what these writes have added.
const TRAILING_PARTS: u64 = 4;

/// The nodes of a role that led together before the first fault.
#[derive(Clone)]
pub(super) struct Leaders {
    nodes: Vec<NodeId>,
    /// Whether all nodes seem to lead, and yet share one log.
    share_log: bool,
}

impl RunCluster {
    /// Call it before the first fault, when the nodes are known to have joined. Returns a sentence for each role with several leaders.
    pub(crate) async fn find_shards(&self) -> Vec<String> {
        let mut found = Vec::new();
        for role in self.present_roles().all() {
            let Some(leaders) = self.first_leaders(role).await else { continue };
            let names = checker::text::joined(&leaders.nodes, ", ");
            self.shards.lock().insert(role.name.clone(), leaders);

            let subject = if role.name.is_empty() {
                "The system".to_owned()
            } else {
                format!("The role `{}`", role.name)
            };
            let has_indexes = self.control_of(&role.nodes[0]).reports().progress;
            let uncompared = match has_indexes && !self.are_comparable(role) {
                true => " Its replicas are not compared, because the members of each shard are unknown.",
                false => "",
            };
            found.push(
                self.loose_leader(role)
                    .unwrap_or_else(|| format!("{subject} has shards: {names} lead.{uncompared}")),
            );
        }
        found
    }

    /// `None` for one group with one leader.
    async fn first_leaders(&self, role: &Role) -> Option<Leaders> {
        let stated = self.stated_shards(role);
        let nodes = self.steady_leaders(role).await?;
        let do_all_lead =
            role.nodes.iter().all(|node| nodes.contains(node) || !self.processes.is_active(node));

        let share_log = match stated {
            Some(true) => false,
            Some(false) => do_all_lead.then_some(true)?,
            None => do_all_lead && self.do_indexes_rise_together(role, &nodes).await,
        };
        Some(Leaders { nodes, share_log })
    }

    /// Whether writes to one key, and so to at most one shard, take all nodes to nearly the same higher index.
    async fn do_indexes_rise_together(&self, role: &Role, nodes: &[NodeId]) -> bool {
        if !self.confirms_index(role) {
            return false;
        }

        let range = async || {
            let replicas = join_all(nodes.iter().map(|node| self.replica_of(node))).await;
            let indexes: Vec<u64> =
                replicas.into_iter().map(|replica| Some(replica?.applied)).collect::<Option<_>>()?;
            Some(*indexes.iter().min()?..=*indexes.iter().max()?)
        };
        let Some(before) = range().await else { return false };
        for _ in 0..COMMON_WRITES {
            if !self.write_through_any().await {
                return false;
            }
        }

        // The indexes of shards may also rise with time, so only the first rise is the measure.
        let mut rise = 0;
        let end = Instant::now() + COMMON_LIMIT;
        while Instant::now() < end {
            if let Some(after) = range().await {
                if rise == 0 {
                    rise = after.end().saturating_sub(*before.end());
                }
                if after.start() > before.end() && after.end() - after.start() <= rise / TRAILING_PARTS {
                    return true;
                }
            }
            tokio::time::sleep(PERIOD).await;
        }
        false
    }

    /// Sentences on a role whose nodes all seem to lead, and share one log.
    pub(crate) fn loose_leader(&self, role: &Role) -> Option<String> {
        let of_role = if role.name.is_empty() { String::new() } else { format!(" of `{}`", role.name) };
        let (sign, otherwise) = match self.stated_shards(role) {
            Some(_) => ("the description says that they are one group", ""),
            None => ("their indexes rise together", " If every node leads a shard, add `shards = true`."),
        };
        self.shares_log(role).then(|| {
            format!(
                "All nodes{of_role} seem to lead, but {sign}, so `leader` matches too much: write a string that only the leader's \
                 response has. Their replicas are compared as one group.{otherwise}"
            )
        })
    }

    fn shares_log(&self, role: &Role) -> bool {
        self.shards.lock().get(&role.name).is_some_and(|leaders| leaders.share_log)
    }

    pub(crate) fn stated_shards(&self, role: &Role) -> Option<bool> {
        self.control_of(role.nodes.first()?).has_shards()
    }

    /// The leaders before the first fault, as far as they are known, if faults have to treat the role as one with shards.
    pub(crate) fn shards_of(&self, role: &str) -> Option<Vec<NodeId>> {
        let found = self.shards.lock().get(role).map(|leaders| leaders.nodes.clone());
        match self.roles.named(role).and_then(|role| self.stated_shards(role)) {
            Some(has_shards) => has_shards.then(|| found.unwrap_or_default()),
            None => found,
        }
    }

    pub(crate) fn roles_with_shards(&self) -> Vec<String> {
        let names = self.roles.all().iter().map(|role| role.name.clone());
        names.filter(|name| self.shards_of(name).is_some()).collect()
    }

    /// Records the roles that have several leaders only later, until it is aborted. A deposed leader has the time to recover.
    pub(crate) async fn watch_for_shards(self: Arc<Self>, time_to_recover: Duration) {
        loop {
            tokio::time::sleep(PERIOD).await;

            let activity = self.sink.activity();
            let has_recovered = match activity.period() {
                FaultPeriod::BeforeFaults => true,
                FaultPeriod::Active { .. } => false,
                FaultPeriod::Healed { since } => self.sink.now() >= since + time_to_recover.into(),
            };
            for role in self.roles.all().iter().filter(|role| has_recovered && self.has_several_claims(role))
            {
                self.look_for_shards(role).await;
            }
        }
    }

    /// Records it if several nodes lead steadily in a role that was guessed to be one group. Call it only outside faults and their
    /// time to recover.
    pub(crate) async fn look_for_shards(&self, role: &Role) {
        let is_recorded = |caveat: &Caveat| matches!(caveat, Caveat::SeveralLeaders { nodes, .. } if nodes.iter().any(|node| role.nodes.contains(node)));
        let is_open = || !self.sink.caveats().iter().any(is_recorded);

        let is_guessed = self.stated_shards(role).is_none() && self.shards_of(&role.name).is_none();
        if !is_guessed || !self.reports_of(role).progress || self.has_equal_copies(role) || !is_open() {
            return;
        }

        let period = self.sink.activity().period();
        let leaders = self.steady_leaders(role).await;
        if let Some(nodes) = leaders.filter(|_| self.sink.activity().period() == period && is_open()) {
            self.sink.caveat(Caveat::SeveralLeaders { time: self.sink.now(), nodes });
        }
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

    /// Each shard has indexes and data of its own.
    pub(super) fn are_comparable(&self, role: &Role) -> bool {
        self.shards_of(&role.name).is_none() || self.has_equal_copies(role) || self.shares_log(role)
    }

    /// A description has a digest only with `equal_copies`.
    fn has_equal_copies(&self, role: &Role) -> bool {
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
