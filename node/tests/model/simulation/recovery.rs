//! The end of a run: after all faults are healed, the cluster must work again, keep working, and have lost no
//! data.

use super::cluster::Cluster;
use node::raft::{Core, Index, NodeId};

/// The time limit in rounds. A round is 10 ms, and the maximum election timeout is 600 ms.
const MAX_ROUNDS: usize = 400;
const STABLE_ROUNDS: usize = 200;
/// The network still loses single heartbeats, so one change of leader is tolerated.
const MAX_LEADER_CHANGES: usize = 1;

impl Cluster {
    /// Checks that the cluster works without one node (if there is still a majority), works with all nodes,
    /// keeps its leader, and answers reads without writes after that leader is killed.
    pub(super) fn recover(&mut self) {
        self.heal();
        if let Some(node) = self.any_dispensable() {
            self.kill(node);
            self.check_progress(&format!("without {node}"));
        }
        self.heal();
        self.check_progress("when all is healed");
        self.check_stable_leader();
        self.check_all_recovered();
        if let Some(leader) = self.leaders().first().copied().filter(|&leader| self.is_dispensable(leader)) {
            self.kill(leader);
        }
        self.check_reads_without_writes();
        self.check_no_data_lost();
    }

    fn heal(&mut self) {
        self.network.heal();
        for node in self.ids.clone() {
            self.members[&node].disk.repair();
            self.resume(node);
            self.start(node);
        }
    }

    /// One round without faults: time passes, all writes become durable, all messages are delivered.
    fn fair_round(&mut self) {
        self.tick();
        for node in self.ids.clone() {
            self.sync(node);
            self.run_snapshot_task(node);
        }
        (0..self.network.load()).for_each(|_| self.deliver());
    }

    /// One round with a client request.
    fn round_with_request(&mut self) {
        self.fair_round();
        let node = self.any_node();
        self.ask(node);
    }

    fn check_progress(&mut self, when: &str) {
        let (acknowledged, reads) = (self.clients.acknowledged.len(), self.coverage.reads);
        for _ in 0..MAX_ROUNDS {
            self.round_with_request();
            if self.clients.acknowledged.len() > acknowledged && self.coverage.reads > reads {
                return;
            }
        }
        panic!("the cluster does not make progress {when}:\n{}", self.describe());
    }

    fn check_stable_leader(&mut self) {
        (0..STABLE_ROUNDS).for_each(|_| self.round_with_request());
        let before = self.safety.leaders.len();
        (0..STABLE_ROUNDS).for_each(|_| self.round_with_request());
        let changes = self.safety.leaders.len() - before;
        assert!(changes <= MAX_LEADER_CHANGES, "{changes} changes of leader without a fault");
    }

    /// Checks that all damaged members have recovered.
    fn check_all_recovered(&self) {
        let Some(&leader) = self.leaders().first() else {
            panic!("there is no leader:\n{}", self.describe())
        };
        let members = self.members[&leader].host.core().log().members();
        let is_damaged = self.cores().any(|core| core.is_damaged() && members.contains(core.config().id));
        assert!(!is_damaged, "a member does not recover from its data loss:\n{}", self.describe());
    }

    fn check_reads_without_writes(&mut self) {
        let reads = self.coverage.reads;
        for _ in 0..MAX_ROUNDS {
            self.fair_round();
            let node = self.any_node();
            let leader = self.some_leader(node);
            self.send_read(leader);
            if self.coverage.reads > reads {
                return;
            }
        }
        panic!("no read is answered without writes:\n{}", self.describe());
    }

    /// Checks that up-to-date nodes have the expected data, and that no acknowledged write is lost.
    fn check_no_data_lost(&mut self) {
        let all = Index(self.safety.committed.len() as u64);
        let processes = self.members.values().filter_map(|member| member.process.as_ref());
        for process in processes.filter(|process| process.applied == all) {
            self.oracle.check_state(all, &process.machine.view().encode());
            self.oracle.check_data(&process.machine);
        }
        for id in &self.clients.acknowledged {
            assert!(self.oracle.effects.contains_key(id), "{id:?} was acknowledged and is lost");
        }
    }

    fn any_dispensable(&mut self) -> Option<NodeId> {
        let nodes: Vec<NodeId> = self.ids.iter().copied().filter(|&id| self.is_dispensable(id)).collect();
        (!nodes.is_empty()).then(|| nodes[self.rng.below(nodes.len())])
    }

    /// Whether there is a majority of undamaged nodes without `node`, for every membership in any log.
    fn is_dispensable(&self, node: NodeId) -> bool {
        let mut memberships = self.cores().map(|core| core.log()).flat_map(|log| {
            (log.base().index.0..=log.last_index().0).map(|index| log.members_at(Index(index)))
        });
        let is_sound = |id: NodeId| id != node && !self.members[&id].may_be_damaged;
        memberships.all(|members| members.voters.is_empty() || members.has_quorum(is_sound))
    }

    /// The nodes that run.
    fn describe(&self) -> String {
        let line = |core: &Core| {
            let (id, status, log) = (core.config().id, core.status(), core.log());
            format!("{id} {status:?}, {:?} since {:?}\n", log.members(), log.members_since())
        };
        self.cores().map(line).collect()
    }
}
