//! The rest of the clients around each restart of an upgrade.
//!
//! A system with asynchronous replication loses the writes that a failover meets, and its description then lists no restart of
//! the leader. Its operators stop the clients, let the replicas catch up, restart a node, and wait until the cluster has settled.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use history::{Caveat, NodeId, Role};
use machine::Answer;
use nemesis::Cluster;
use tokio::sync::{OnceCell, RwLock, RwLockReadGuard, RwLockWriteGuard};
use tokio::time::{Instant, sleep, timeout};

use super::RunCluster;
use crate::plan::Plan;
use crate::recorder::stall::Patience;

/// A failover can still begin after the leader has returned. So the leaders have to stay for so many election timeouts.
const STABLE_UNITS: u32 = 2;
/// The limit of a wait for the cluster, as a multiple of the time to recover.
const RECOVERY_TIMES: u32 = 4;
const POLL_PERIOD: Duration = Duration::from_millis(100);

pub(super) struct Rest {
    limit: Duration,
    /// What the roles have shown before the first restart. They are not waited for to show more.
    usual: OnceCell<Vec<Usual>>,
    /// Commands share it while they run.
    executions: RwLock<()>,
    /// Whether a wait has reached its limit. Further ones would only take time.
    has_given_up: AtomicBool,
}

struct Usual {
    state: RoleState,
    catches_up: bool,
}

#[derive(Debug, Clone, PartialEq)]
struct RoleState {
    leaders: Vec<NodeId>,
    /// The number of nodes that run, answer for their status, and pass their health check.
    working: usize,
}

impl RoleState {
    /// The role may have several leaders only if it had them before, as shards do.
    fn is_settled(&self, usual: &Self) -> bool {
        let least = usual.leaders.len().min(1);
        (least..=usual.leaders.len().max(1)).contains(&self.leaders.len()) && self.working >= usual.working
    }
}

/// The index that the followers of a role have to reach during one rest.
#[derive(Debug, Default, Clone, Copy)]
struct Goal {
    /// The first index that a leader has reported. It includes all writes, because the clients rest.
    written: Option<u64>,
}

impl Goal {
    /// An election can raise the index of the leader alone until the next write, as in `ZooKeeper`. A restart can lower it.
    fn with_leader_at(&mut self, index: u64) -> u64 {
        index.min(*self.written.get_or_insert(index))
    }
}

impl Rest {
    /// `None` if the clients of the plan go on during restarts.
    pub(super) fn of(plan: &Plan) -> Option<Self> {
        plan.rests_clients().then(|| Self {
            limit: plan.recovery_limit() * RECOVERY_TIMES,
            usual: OnceCell::new(),
            executions: RwLock::default(),
            has_given_up: AtomicBool::new(false),
        })
    }

    fn has_given_up(&self) -> bool {
        self.has_given_up.load(Ordering::Relaxed)
    }
}

impl RunCluster {
    /// Waits for the end of a rest. The next one waits until the result is dropped.
    pub(crate) async fn turn_of_command(&self) -> Option<RwLockReadGuard<'_, ()>> {
        Some(self.rest.as_ref()?.executions.read().await)
    }

    /// Performs a restart, with a rest around it if the system needs one.
    pub(crate) async fn with_rest(&self, restart: Answer<'_, ()>) {
        let Some(rest) = &self.rest else { return restart.await };

        let guarded = Box::pin(async {
            let usual = rest.usual.get_or_init(|| self.usual_states()).await;
            let mut goals = vec![Goal::default(); usual.len()];
            let before = self.until_settled(rest, usual, &mut goals, None).await;
            if !usual.iter().any(|role| role.catches_up) {
                sleep(self.election_timeout()).await;
            }

            let leaders = Vec::from_iter(before.iter().flat_map(|role| &role.leaders));
            let processes = || Vec::from_iter(leaders.iter().map(|node| self.processes.identity(node)));
            let earlier = processes();
            restart.await;

            let may_elect = leaders.is_empty() || processes() != earlier;
            let stable = may_elect.then(|| self.election_timeout() * STABLE_UNITS);
            self.until_settled(rest, usual, &mut goals, stable).await;
        });

        let _no_commands = self.without_commands(rest).await;
        match self.key_client() {
            Some(client) => client.with_paused_load(guarded).await,
            None => guarded.await,
        }
    }

    /// A command cannot be paused, so this waits for the end of those that run.
    async fn without_commands<'a>(&self, rest: &'a Rest) -> Option<RwLockWriteGuard<'a, ()>> {
        let limit = self.commands.as_ref().filter(|_| !rest.has_given_up())?.timeout();
        let alone = timeout(limit, rest.executions.write()).await.ok();
        if alone.is_none() {
            self.give_up(rest, &format!("a command did not end within {} s", limit.as_secs()));
        }
        alone
    }

    async fn usual_states(&self) -> Vec<Usual> {
        let of_role = async |role: &Role| {
            let deadline = Instant::now() + self.election_timeout() * STABLE_UNITS;
            loop {
                let state = self.state_of(role).await;
                let catches_up = self.has_caught_up(role, &state, &mut Goal::default()).await;
                if catches_up || !self.reports_of(role).progress || Instant::now() > deadline {
                    return Usual { state, catches_up };
                }
                sleep(POLL_PERIOD).await;
            }
        };

        let mut all = Vec::new();
        for role in self.roles.all() {
            all.push(of_role(role).await);
        }
        all
    }

    /// Waits until all nodes follow their leader and have its writes. With a time, that has to stay so for that long.
    async fn until_settled(
        &self,
        rest: &Rest,
        usual: &[Usual],
        goals: &mut [Goal],
        stable: Option<Duration>,
    ) -> Vec<RoleState> {
        let roles = self.roles.all();
        let mut patience = Patience::new(rest.limit);
        let mut last = Vec::new();
        let mut since = Instant::now();

        // A crash is a failure of its own, and that node may never return.
        let is_lost = |node: &NodeId| self.processes.has_crashed(node) && !self.processes.is_running(node);
        while !rest.has_given_up() && !self.nodes.iter().any(is_lost) {
            let states = join_all(roles.iter().map(|role| self.state_of(role))).await;
            if states != last {
                since = Instant::now();
                last = states;
            }

            let mut is_settled = since.elapsed() >= stable.unwrap_or_default();
            for ((role, goal), (state, usual)) in roles.iter().zip(&mut *goals).zip(last.iter().zip(usual)) {
                if role.nodes.iter().any(|node| self.processes.is_absent(node)) {
                    continue;
                }
                let has_caught_up = !usual.catches_up || self.has_caught_up(role, state, goal).await;
                is_settled = is_settled && state.is_settled(&usual.state) && has_caught_up;
            }
            if is_settled {
                break;
            }

            if patience.is_over() {
                let seconds = rest.limit.as_secs();
                self.give_up(rest, &format!("the nodes did not all follow one leader within {seconds} s"));
            }
            sleep(POLL_PERIOD).await;
        }
        last
    }

    fn give_up(&self, rest: &Rest, why: &str) {
        rest.has_given_up.store(true, Ordering::Relaxed);
        let detail =
            format!("The clients could not rest around every restart of the upgrade, because {why}.");
        self.sink.caveat(Caveat::Untested { detail });
    }

    async fn state_of(&self, role: &Role) -> RoleState {
        let answers = join_all(role.nodes.iter().map(|node| self.standing_of(role, node))).await;

        let leading = role.nodes.iter().zip(&answers).filter(|(_, (leads, _))| *leads);
        RoleState {
            leaders: leading.map(|(node, _)| node.clone()).collect(),
            working: answers.iter().filter(|(_, works)| *works).count(),
        }
    }

    /// Whether a node leads, and whether it works.
    async fn standing_of(&self, role: &Role, node: &NodeId) -> (bool, bool) {
        if !self.processes.is_active(node) {
            return (false, false);
        }

        let is_healthy = self.is_healthy(node).await;
        if !self.reports_of(role).leader {
            return (false, is_healthy);
        }
        self.leadership_of(node).await.map_or((false, false), |answer| (answer.leads, is_healthy))
    }

    /// Whether every node of a role reports that it has the writes of its only leader.
    async fn has_caught_up(&self, role: &Role, state: &RoleState, goal: &mut Goal) -> bool {
        let [leader] = &state.leaders[..] else { return false };
        let Some(index) = self.applied(leader).await else { return false };
        let goal = goal.with_leader_at(index);

        let others = role.nodes.iter().filter(|node| *node != leader);
        join_all(others.map(|node| self.applied(node))).await.iter().all(|applied| *applied >= Some(goal))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn followers_need_only_what_was_written_before_the_rest() {
        let mut goal = Goal::default();
        let goals = [0x1_0000_011d, 0x2_0000_0000, 7].map(|index| goal.with_leader_at(index));

        assert_eq!(goals, [0x1_0000_011d, 0x1_0000_011d, 7]);
    }

    #[test]
    fn role_is_settled_when_all_its_nodes_work_and_no_further_one_leads() {
        let state = |leaders: usize, working| RoleState {
            leaders: (1..=leaders).map(NodeId::numbered).collect(),
            working,
        };
        let settled = |usual| [0, 1, 2, 3].map(|leaders| state(leaders, 3).is_settled(&state(usual, 3)));

        assert_eq!(settled(1), [false, true, false, false]);
        assert_eq!(settled(2), [false, true, true, false], "each shard has a leader");
        assert!(settled(0)[0], "the role reports no leader");
        assert!(!state(1, 2).is_settled(&state(1, 3)));
    }
}
