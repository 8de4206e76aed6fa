//! A simulated cluster on one thread in virtual time. It steps the nodes, carries out their effects, and
//! checks them against a global view of the cluster (`oracle`).

use std::collections::BTreeMap;

use super::Coverage;
use super::clients::Clients;
use super::disk::SimulatedDisk;
use super::member::Member;
use super::network::Network;
use super::oracle::{Oracle, check_members};
use super::rng::Rng;
use super::safety::Safety;
use node::Mutant;
use node::raft::{
    Committed, Config, Core, Effects, Input, Limits, Membership, Millis, NodeId, Payload, RequestId,
    Response, RoleName, Snapshot,
};
use node::server::SnapshotTask;

const TICK_MS: u64 = 10;
const STEPS: usize = 20_000;
/// The states of nodes are compared at multiples of this index.
const COMPARED_INTERVAL: u64 = 4;
/// The rates of clocks in percent of the true time. The slowest has 91 percent of the fastest, which leases
/// tolerate.
const CLOCK_RATES: std::ops::RangeInclusive<u64> = 95..=104;
/// The election timeout with leases: long enough that a lease is still valid when its heartbeat responses
/// arrive in this slow network.
const LEASED_ELECTION: Millis = Millis(300);
/// The capacity of the inbox of a paused process; further messages are lost.
const INBOX_INPUTS: usize = 50;
const LIMITS: Limits = Limits {
    append_bytes: 200,
    inflight_messages: 3,
    chunk_bytes: 300,
    retained_entries: 3,
    needed_entries: 10,
    promotion_lag: 5,
    ..Limits::DEFAULT
};

/// One simulation run.
#[derive(Default)]
pub(crate) struct Cluster {
    mutant: Option<Mutant>,
    lease_reads: bool,
    pub(super) rng: Rng,
    founders: Membership,
    now: Millis,
    pub(super) ids: Vec<NodeId>,
    pub(super) members: BTreeMap<NodeId, Member>,
    pub(super) network: Network,
    requests: u64,
    pub(super) clients: Clients,
    /// The number of entries between snapshots; `None` for occasional snapshots.
    snapshot_entries: Option<u64>,
    /// Whether pauses and partitions last long.
    pub(super) faults_last: bool,
    pub(crate) safety: Safety,
    pub(crate) oracle: Oracle,
    pub(crate) coverage: Coverage,
}

impl Cluster {
    /// Creates a cluster of three to seven nodes, some of which wait to be added.
    pub(crate) fn new(seed: u64, mutant: Option<Mutant>, coverage: Coverage) -> Self {
        let mut rng = Rng::new(seed);
        let founders = [3, 5, 4][rng.below(3)];
        let count = founders + rng.below(3);
        let ids: Vec<NodeId> = (1..=count).filter_map(|n| NodeId::new(&format!("n{n}"))).collect();
        let lease_reads = rng.percent(30);
        let mut new = |&id: &NodeId| {
            let rate_percent = CLOCK_RATES.start() + rng.next_u64() % CLOCK_RATES.count() as u64;
            (id, Member::new(SimulatedDisk::new(rng.split()), rate_percent))
        };
        Self {
            mutant,
            lease_reads,
            founders: Membership::of_voters(ids[..founders].iter().copied()),
            members: ids.iter().map(&mut new).collect(),
            ids,
            snapshot_entries: rng.percent(50).then(|| 3 + rng.next_u64() % 20),
            faults_last: rng.percent(50),
            coverage,
            rng,
            ..Self::default()
        }
    }

    /// Injects faults, heals them, and checks that the cluster works again and has lost no data.
    pub(crate) fn run(mut self) -> Coverage {
        self.for_all(Self::start);
        (0..STEPS).for_each(|_| self.random_event());
        self.recover();
        self.coverage.acknowledged += self.clients.acknowledged.len();
        self.coverage.elections += self.safety.leaders.len();
        self.coverage.replaced += self.oracle.entries.len().saturating_sub(self.safety.committed.len());
        self.coverage
    }

    pub(super) fn for_all(&mut self, act: impl Fn(&mut Self, NodeId)) {
        (0..self.ids.len()).for_each(|position| act(self, self.ids[position]));
    }

    /// The cores of the nodes that run.
    pub(super) fn cores(&self) -> impl Iterator<Item = &Core> {
        self.members.values().filter_map(|member| member.host.core.as_ref())
    }

    pub(super) fn member(&mut self, node: NodeId) -> &mut Member {
        self.members.get_mut(&node).expect("a member")
    }

    pub(super) fn new_request(&mut self) -> RequestId {
        self.requests += 1;
        RequestId(self.requests)
    }

    pub(super) fn lose_power(&mut self, node: NodeId) {
        self.kill(node);
        self.coverage.power_losses += 1;
        self.coverage.lost_bytes += self.members[&node].disk.lose_power();
        self.members[&node].disk.repair();
    }

    /// Handles a process that ended because its disk failed.
    fn handle_disk_failure(&mut self, node: NodeId) {
        if self.members[&node].disk.state().has_lost_power {
            self.lose_power(node);
        } else {
            self.coverage.disk_errors += 1;
        }
        self.coverage.crashes += 1;
    }

    pub(super) fn start(&mut self, node: NodeId) {
        let Some(member) = self.members.get_mut(&node).filter(|member| member.process.is_none()) else {
            return;
        };
        let (lease_reads, mutant) = (self.lease_reads, self.mutant);
        let election = if lease_reads { LEASED_ELECTION } else { Millis(150) };
        let config =
            Config { limits: LIMITS, lease_reads, mutant, ..Config::new(node, Millis(20), election) };
        member.start(config, &self.founders, self.now, self.rng.jitter());
        let Some(core) = &member.host.core else { return self.handle_disk_failure(node) };
        assert!(core.hard_state().term >= member.host.storage.hard_state.term, "{node} lost its term");
        self.coverage.damaged += usize::from(core.is_damaged());
        check_members(core, &self.safety);
    }

    pub(super) fn tick(&mut self) {
        self.now.0 += TICK_MS;
        self.for_all(|cluster, node| {
            let jitter = cluster.rng.jitter();
            cluster.step(node, Input::Tick(jitter));
        });
    }

    /// Makes some queued writes durable as one batch. The writes of a paused process wait.
    pub(super) fn sync(&mut self, node: NodeId) {
        let member = self.members.get_mut(&node).expect("a member");
        let (queued, was_damaged) = (member.host.writes.len(), member.may_be_damaged);
        if member.paused || queued == 0 {
            return;
        }
        let Some(input) = member.sync(1 + self.rng.below(queued)) else {
            return self.handle_disk_failure(node);
        };
        self.coverage.restored += usize::from(was_damaged && !member.may_be_damaged);
        self.step(node, input);
    }

    /// Executes the next task of the snapshot thread.
    pub(super) fn run_snapshot_task(&mut self, node: NodeId) {
        let member = self.member(node);
        let process = member.process.as_mut().filter(|_| !member.paused);
        let Some(task) = process.and_then(|process| process.tasks.pop_front()) else { return };
        match member.run_snapshot_task(task) {
            Some(input) => self.step(node, input),
            None => self.handle_disk_failure(node),
        }
    }

    pub(super) fn step(&mut self, node: NodeId, input: Input) {
        let member = self.members.get_mut(&node).expect("a member");
        if member.paused || member.process.is_none() {
            if member.paused && !matches!(input, Input::Tick(..)) && member.inbox.len() < INBOX_INPUTS {
                member.inbox.push(input);
            }
            return;
        }
        let (now, host) = (member.clock(self.now), &mut member.host);
        let (term, queued, known) = (host.term(), host.writes.len(), self.safety.committed.len() as u64);
        let effects = host.step(now, [input], &mut self.safety);
        assert!(self.safety.violations.is_empty(), "{node} violates {:?}", self.safety.violations);
        assert!(host.term() >= term, "the term of {node} decreased");
        if let Some(write) = host.writes.get(queued) {
            self.oracle.check_entries(&write.entries, host.core().log());
            if write.truncate_from.is_some() || write.reset_after.is_some() {
                check_members(host.core(), &self.safety);
            }
        }
        if host.is(RoleName::Leader) {
            self.check_leader(node);
        }
        self.perform(node, effects, known);
    }

    /// Checks the votes of a new leader, and later the entries that earlier leaders still commit.
    fn check_leader(&mut self, node: NodeId) {
        let (term, committed) = (self.members[&node].host.term(), self.safety.committed.len());
        let (compared_in, compared) = std::mem::replace(&mut self.member(node).compared, (term, committed));
        let core = self.members[&node].host.core();
        if compared_in == term {
            assert_eq!(self.safety.missing(core, compared), None, "{node} leads {term:?} without this entry");
        } else {
            let votes = |id| self.members[&id].may_have_voted_for(node, term);
            assert!(core.log().members().has_quorum(votes), "{node} leads {term:?} without a majority");
        }
    }

    /// Carries out the effects of a step, before which `known` entries were committed.
    fn perform(&mut self, node: NodeId, effects: Effects, known: u64) {
        for (to, message) in effects.messages {
            self.network.send(node, to, message);
        }
        if let Some(store) = effects.store {
            self.coverage.snapshots += 1;
            self.member(node).running().tasks.push_back(SnapshotTask::Store(store));
        }
        if let Some(snapshot) = effects.install {
            self.install(node, &snapshot, known);
        }
        for committed in effects.committed {
            self.apply(node, &committed, known);
        }
        for (request, response) in effects.responses {
            self.answered(request, response);
        }
        let (interval, process) = (self.snapshot_entries, self.member(node).running());
        if interval.is_some_and(|entries| process.applied.0 >= process.snapshot_at.0 + entries) {
            process.begin_snapshot();
        }
    }

    fn install(&mut self, node: NodeId, snapshot: &Snapshot, known: u64) {
        self.coverage.installs += 1;
        let (mutant, process) = (self.mutant, self.member(node).running());
        let (before, last) = (process.applied, snapshot.last.index);
        assert!(before < last && last.0 <= known, "{node} has applied {before:?} and installs {last:?}");
        let machine = process.received.take().expect("the installed snapshot was stored last");
        (process.machine, process.applied, process.snapshot_at) = (machine.with_mutant(mutant), last, last);
        self.oracle.check_state(last, &snapshot.state);
    }

    fn apply(&mut self, node: NodeId, committed: &Committed, known: u64) {
        let (entry, process) = (&committed.entry, self.members.get_mut(&node).expect("a member").running());
        assert_eq!(entry.index, process.applied.next(), "{node} applies entries out of order");
        process.applied = entry.index;
        let result = process.machine.apply(committed);
        self.oracle.check_result(entry, result.as_ref());
        if entry.index.0.is_multiple_of(COMPARED_INTERVAL) {
            self.oracle.check_state(entry.index, &process.machine.view().encode());
        }
        if entry.index.0 > known {
            let members = self.members[&node].host.core().log().members();
            let is_durable = members.has_quorum(|id| self.members[&id].has(entry));
            assert!(is_durable, "{entry:?} is committed but not durable on a majority");
            self.coverage.changes += usize::from(matches!(entry.payload, Payload::Members(_)));
        }
        if let (Some(request), Some(applied)) = (committed.request, result) {
            self.clients.answered(request, applied, &self.oracle);
        }
    }

    fn answered(&mut self, request: RequestId, response: Response) {
        match response {
            Response::ReadReady => {
                self.safety.reads.remove(&request).expect("reads are answered once");
                self.coverage.reads += 1;
            }
            Response::Transferred => self.coverage.transfers += 1,
            #[cfg(feature = "mutants")]
            Response::Appended(_) => self.clients.acknowledged_early(request),
            _ => self.clients.unanswered(request),
        }
    }
}
