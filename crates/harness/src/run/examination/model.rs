//! A cluster of three nodes whose behaviour is a function of time, for tests in tokio's paused time. `n1` leads.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use history::{Nanos, NodeId};
use internal::cluster::{Reply, RequestError};
use machine::procfs::Identity;
use parking_lot::Mutex;
use targets::{Replica, StatusFields};
use tokio::time::{Instant, sleep};

use super::{ExaminedRole, ExaminedSystem, LastHeal, NoResponse, Observation};
use crate::load::probes::{Attempt, Probe, ProbedKey, Refusal, Sample};
use crate::load::served::Usual;

pub(super) const NEVER: Duration = Duration::MAX;
pub(super) const LEADER_INDEX: u64 = 1000;
pub(super) const SAMPLED_KEYS: u64 = 16;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// The default is a node that has nothing to recover from. Times count from the creation of the model, without stalls.
#[derive(Debug, Clone, Default)]
pub(super) struct Node {
    pub(super) silent_until: Duration,
    pub(super) refuses_until: Duration,
    pub(super) unhealthy_until: Duration,
    /// It is healthy only in this part of every ten seconds.
    pub(super) flaps: Option<Range<Duration>>,
    /// The entries that it lacks at first, and the time for each. It is unhealthy meanwhile if it `reports_lag`.
    pub(super) lag: u64,
    pub(super) time_per_entry: Duration,
    pub(super) reports_lag: bool,
    pub(super) other_digest_until: Duration,
    pub(super) forgets_n2_until: Duration,
    pub(super) may_have_exited: bool,
    /// Since a fault under which it could have exited.
    pub(super) has_worked_again: bool,
    /// Until then, it refuses `cas` on these keys, or leaves it unanswered.
    pub(super) stuck_until: Duration,
    pub(super) stuck_keys: Range<u64>,
    pub(super) hangs_on_stuck_keys: bool,
    /// Whether it gave the same error before the faults.
    pub(super) usual: Usual,
    pub(super) is_down: bool,
    pub(super) restarts: i32,
}

/// What the requests through the other nodes need of `n3`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Dependence {
    None,
    /// They fail while it runs and refuses, as if it held a lock.
    WhileItRuns,
    /// They also fail while it is down, as with a primary without failover or a shard.
    Always,
}

pub(super) struct Model {
    began: Instant,
    pub(super) latency: Duration,
    /// A time in which the whole machine stands still.
    pub(super) stall: Range<Duration>,
    /// A time that is lost to other processes. The nodes do not get on in it, but they answer.
    pub(super) starved: Range<Duration>,
    pub(super) has_leader: bool,
    pub(super) names_leader: bool,
    pub(super) dependence: Dependence,
    pub(super) quorum: usize,
    /// Whether all nodes have served each function before the faults.
    pub(super) all_have_served: bool,
    pub(super) n2_was_added_again: Option<bool>,
    pub(super) heal: Mutex<LastHeal>,
    pub(super) last_write: Mutex<Option<Nanos>>,
    pub(super) nodes: Mutex<[Node; 3]>,
    pub(super) recorded: Mutex<Vec<Observation>>,
}

impl Model {
    pub(super) fn new(latency: Duration) -> Self {
        Self {
            began: Instant::now(),
            latency,
            stall: Range::default(),
            starved: Range::default(),
            has_leader: true,
            names_leader: true,
            dependence: Dependence::None,
            quorum: 2,
            all_have_served: true,
            n2_was_added_again: None,
            heal: Mutex::default(),
            last_write: Mutex::default(),
            nodes: Mutex::default(),
            recorded: Mutex::default(),
        }
    }

    pub(super) fn restart_all(&self) {
        all_nodes().iter().for_each(|node| self.replace_process(node));
    }

    fn replace_process(&self, node: &NodeId) {
        let node = &mut self.nodes.lock()[position(node)];
        *node = Node { restarts: node.restarts + 1, ..Node::default() };
        *self.heal.lock() = LastHeal { time: self.now(), backoff_end: self.now() };
    }

    fn node(&self, node: &NodeId) -> Node {
        self.nodes.lock()[position(node)].clone()
    }

    /// The node and its time when it answers; `None` after a timeout.
    async fn ask(&self, node: &NodeId) -> Option<(Node, Duration)> {
        let is_silent = self.time() < self.node(node).silent_until;
        sleep(if is_silent { REQUEST_TIMEOUT } else { self.latency }).await;
        if self.stall.contains(&self.began.elapsed()) {
            sleep(self.stall.end - self.began.elapsed()).await;
        }
        (!is_silent).then(|| (self.node(node), self.time()))
    }

    /// The node whose behaviour a request through this one meets.
    fn deciding(&self, own: Node) -> Node {
        let n3 = self.node(&NodeId::numbered(3));
        match self.dependence {
            _ if own.is_down => own,
            Dependence::Always => n3,
            Dependence::WhileItRuns if !n3.is_down => n3,
            Dependence::WhileItRuns | Dependence::None => own,
        }
    }

    fn time(&self) -> Duration {
        self.began.elapsed() - self.stalled().max(self.lost_since(Nanos(0)))
    }
}

impl Node {
    fn applied(&self, time: Duration) -> u64 {
        let copied = time.as_nanos().checked_div(self.time_per_entry.as_nanos()).unwrap_or(u128::MAX);
        LEADER_INDEX - u128::from(self.lag).saturating_sub(copied) as u64
    }
}

fn all_nodes() -> Vec<NodeId> {
    (1..=3).map(NodeId::numbered).collect()
}

fn position(node: &NodeId) -> usize {
    all_nodes().iter().position(|known| known == node).unwrap()
}

impl ExaminedSystem for Model {
    fn now(&self) -> Nanos {
        self.began.elapsed().into()
    }

    fn stalled(&self) -> Duration {
        self.began.elapsed().min(self.stall.end).saturating_sub(self.stall.start)
    }

    fn lost_since(&self, moment: Nanos) -> Duration {
        self.began.elapsed().min(self.starved.end).saturating_sub(self.starved.start.max(moment.into()))
    }

    fn last_heal(&self) -> LastHeal {
        *self.heal.lock()
    }

    fn last_write(&self) -> Option<Nanos> {
        *self.last_write.lock()
    }

    fn roles(&self) -> Vec<ExaminedRole> {
        let reports = StatusFields { leader: self.has_leader, progress: true, digest: true };
        vec![ExaminedRole {
            nodes: all_nodes(),
            serves_clients: true,
            quorum: self.quorum,
            reports,
            confirms_index: self.has_leader,
        }]
    }

    fn is_member(&self, node: &NodeId) -> bool {
        !self.node(node).is_down
    }

    fn process(&self, node: &NodeId) -> Option<Identity> {
        Some(Identity { pid: self.node(node).restarts, start_time: 0 })
    }

    fn was_exposed(&self, node: &NodeId) -> bool {
        self.node(node).may_have_exited || self.node(node).has_worked_again
    }

    fn may_have_exited(&self, node: &NodeId) -> bool {
        self.node(node).may_have_exited
    }

    fn was_added_again(&self, node: &NodeId) -> Option<bool> {
        self.n2_was_added_again.filter(|_| position(node) == 1)
    }

    fn failing_container(&self) -> Option<String> {
        None
    }

    fn requests(&self) -> Vec<String> {
        vec!["read".to_owned(), "write".to_owned()]
    }

    async fn request(&self, _: usize, node: &NodeId) -> Result<(), String> {
        match self.ask(node).await.map(|(own, time)| (self.deciding(own), time)) {
            Some((own, time)) if time >= own.refuses_until && !own.is_down => Ok(()),
            Some(_) => Err(format!("{node}: 503")),
            None => Err(format!("{node}: timeout")),
        }
    }

    fn awaits_load(&self, _: Nanos) -> bool {
        false
    }

    fn failure_of_load(&self, _: Nanos) -> Option<(String, String)> {
        None
    }

    fn own_functions(&self) -> bool {
        false
    }

    fn client_nodes(&self) -> Vec<NodeId> {
        all_nodes()
    }

    fn probes(&self, _: Sample) -> Vec<Probe> {
        let on_keys = (0..SAMPLED_KEYS).map(|key| (ProbedKey::New(key), None, key >= SAMPLED_KEYS / 2));
        let nodes = all_nodes().into_iter().filter(|_| self.all_have_served);
        let places = on_keys.chain(nodes.map(|node| (ProbedKey::Any, Some(node), false)));

        let of_place = |(key, node, is_optional): (ProbedKey, Option<NodeId>, bool)| {
            [(0, "write"), (1, "cas")].map(|(kind, function)| Probe {
                kind,
                function,
                key,
                node: node.clone(),
                is_optional,
            })
        };
        places.flat_map(of_place).collect()
    }

    fn probes_at_once(&self) -> usize {
        6
    }

    async fn attempt(&self, probe: &Probe, node: &NodeId) -> Attempt {
        let key = if let ProbedKey::New(key) = probe.key { key } else { SAMPLED_KEYS - 1 };
        let refusal = |error: &str| Refusal {
            key: Some(format!("k{key}")),
            error: error.to_owned(),
            ..Refusal::default()
        };
        let Some((own, time)) = self.ask(node).await else { return Attempt::Refused(refusal("timeout")) };

        let own = self.deciding(own);
        let is_stuck = probe.function == "cas" && own.stuck_keys.contains(&key) && time < own.stuck_until;
        if is_stuck && own.hangs_on_stuck_keys {
            sleep(REQUEST_TIMEOUT).await;
            return Attempt::Refused(refusal("timeout"));
        }
        if is_stuck || own.is_down || time < own.refuses_until {
            return Attempt::Refused(Refusal { is_prompt: true, usual: own.usual, ..refusal("503") });
        }
        Attempt::Served
    }

    async fn error_of(&self, node: &NodeId) -> Option<String> {
        let (own, time) = self.ask(node).await?;
        (time < own.refuses_until.max(own.unhealthy_until)).then(|| "503".to_owned())
    }

    async fn response(&self, node: &NodeId) -> Option<Result<(), NoResponse>> {
        Some(self.ask(node).await.map(drop).ok_or_else(|| NoResponse::Silence("timeout".to_owned())))
    }

    async fn health(&self, node: &NodeId) -> Option<Reply<()>> {
        let Some((own, time)) = self.ask(node).await else {
            return Some(Err(RequestError::Unanswered("timeout".to_owned())));
        };

        let phase = Duration::from_millis(time.as_millis() as u64 % 10_000);
        let is_healthy = time >= own.unhealthy_until
            && own.flaps.as_ref().is_none_or(|healthy| healthy.contains(&phase))
            && !(own.reports_lag && own.applied(time) < LEADER_INDEX);
        Some(if is_healthy { Ok(()) } else { Err("503".into()) })
    }

    async fn leader(&self, _: &ExaminedRole) -> Option<NodeId> {
        Some(NodeId::numbered(1))
    }

    async fn leading_replica(&self, role: &ExaminedRole) -> Option<(NodeId, Replica)> {
        let leader = self.leader(role).await.filter(|_| self.names_leader)?;
        let replica = self.replica(&leader).await?;
        Some((leader, replica))
    }

    async fn look_for_shards(&self, _: &ExaminedRole) {}

    async fn replica(&self, node: &NodeId) -> Option<Replica> {
        Some(Replica { digest: String::new(), ..self.digest(node).await?.ok()? })
    }

    async fn digest(&self, node: &NodeId) -> Option<Result<Replica, String>> {
        let Some((own, time)) = self.ask(node).await else { return Some(Err("timeout".to_owned())) };
        let applied = own.applied(time);
        let digest = if time < own.other_digest_until { "other".to_owned() } else { applied.to_string() };
        Some(Ok(Replica { applied, digest }))
    }

    async fn replica_at(&self, _: &NodeId, _: u64) -> Option<Replica> {
        None
    }

    async fn members(&self, node: &NodeId) -> Option<Reply<BTreeSet<NodeId>>> {
        let Some((own, time)) = self.ask(node).await else {
            return Some(Err(RequestError::Unanswered("timeout".to_owned())));
        };
        let is_listed = |member: &NodeId| position(member) != 1 || time >= own.forgets_n2_until;
        Some(Ok(all_nodes().into_iter().filter(is_listed).collect()))
    }

    async fn while_down<T>(&self, nodes: &[NodeId], questions: impl Future<Output = T>) -> T {
        nodes.iter().for_each(|node| self.nodes.lock()[position(node)].is_down = true);
        let result = questions.await;
        nodes.iter().for_each(|node| self.replace_process(node));
        result
    }

    async fn record(&self, observation: Observation) {
        self.recorded.lock().push(observation);
    }
}
