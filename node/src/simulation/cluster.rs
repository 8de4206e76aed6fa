//! A simulated cluster on one thread in virtual time. It steps the nodes, carries out their effects, and
//! checks them against a global view of the cluster (`oracle`).

use std::collections::BTreeMap;

use super::clients::Clients;
use super::coverage::Coverage;
use super::disk::SimulatedDisk;
use super::member::Member;
use super::network::Network;
use super::oracle::{Oracle, Violation};
use super::rng::Rng;
use crate::raft::{
    Committed, Config, Effects, Index, Input, Limits, Membership, Millis, NodeId, Payload, RequestId,
    Response, RoleName, Snapshot, Status,
};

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

/// One simulation run.
pub(crate) struct Cluster {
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
    pub(crate) oracle: Oracle,
    pub(crate) coverage: Coverage,
}

fn settings(id: NodeId, lease_reads: bool) -> Config {
    let mut config = Config::new(id, Millis(20), Millis(150));
    config.limits = Limits {
        append_bytes: 200,
        inflight_messages: 3,
        chunk_bytes: 300,
        retained_entries: 3,
        needed_entries: 10,
        promotion_lag: 5,
        ..Limits::default()
    };
    if lease_reads {
        config.lease_reads = true;
        config.election = LEASED_ELECTION;
    }
    config
}

impl Cluster {
    /// Creates a cluster of three to seven nodes, some of which wait to be added.
    pub(crate) fn new(seed: u64, adapt: impl Fn(&mut Config)) -> Result<Self, Violation> {
        let mut rng = Rng::new(seed);
        let founders = [3, 5, 4][rng.below(3)];
        let count = founders + rng.below(3);
        let ids: Vec<NodeId> = (1..=count).filter_map(|n| NodeId::new(&format!("n{n}"))).collect();
        let lease_reads = rng.percent(30);
        let mut new = |&id: &NodeId| {
            let mut config = settings(id, lease_reads);
            adapt(&mut config);
            let rate_percent = CLOCK_RATES.start() + rng.next_u64() % CLOCK_RATES.count() as u64;
            (id, Member::new(config, SimulatedDisk::new(rng.split()), rate_percent))
        };
        let mut cluster = Self {
            founders: Membership::of_voters(ids[..founders].iter().copied()),
            now: Millis(0),
            members: ids.iter().map(&mut new).collect(),
            ids,
            network: Network::default(),
            requests: 0,
            clients: Clients::default(),
            snapshot_entries: rng.percent(50).then(|| 3 + rng.next_u64() % 20),
            faults_last: rng.percent(50),
            oracle: Oracle::default(),
            coverage: Coverage::default(),
            rng,
        };
        for position in 0..count {
            cluster.start(cluster.ids[position])?;
        }
        Ok(cluster)
    }

    /// Injects faults, heals them, and checks that the cluster works again and has lost no data.
    pub(crate) fn run(&mut self) -> Result<(), Violation> {
        for _ in 0..STEPS {
            self.random_event()?;
        }
        self.recover()?;
        self.coverage.elections += self.oracle.safety.leaders.len();
        self.coverage.replaced +=
            self.oracle.entries.len().saturating_sub(self.oracle.safety.committed.len());
        self.coverage.reads += self.oracle.answered_reads;
        Ok(())
    }

    pub(super) fn member(&mut self, node: NodeId) -> &mut Member {
        self.members.get_mut(&node).expect("a member")
    }

    pub(super) fn new_request(&mut self) -> RequestId {
        self.requests += 1;
        RequestId(self.requests)
    }

    pub(super) fn lose_power(&mut self, node: NodeId) {
        let member = self.member(node);
        let ran = member.kill();
        let lost = member.disk.lose_power();
        member.disk.repair();
        self.coverage.crashes += usize::from(ran);
        self.coverage.power_losses += 1;
        self.coverage.lost_bytes += lost;
    }

    /// Handles a process that ended because its disk failed.
    fn handle_disk_failure(&mut self, node: NodeId) {
        if self.members[&node].process.is_some() {
            return;
        }
        match self.members[&node].disk.has_lost_power() {
            true => self.lose_power(node),
            false => self.coverage.disk_errors += 1,
        }
        self.coverage.crashes += 1;
    }

    pub(super) fn start(&mut self, node: NodeId) -> Result<(), Violation> {
        if self.members[&node].process.is_some() {
            return Ok(());
        }
        let is_founder = self.founders.votes(node);
        let founders = if is_founder { self.founders.clone() } else { Membership::default() };
        let (now, jitter) = (self.now, self.rng.jitter());
        let member = self.member(node);
        member.disk.repair();
        member.start(&founders, now, jitter)?;
        if let Some(process) = &self.members[&node].process {
            self.coverage.damaged += usize::from(process.core.is_damaged());
            self.oracle.check_members(node, process.core.log())?;
        }
        self.handle_disk_failure(node);
        Ok(())
    }

    pub(super) fn tick(&mut self) -> Result<(), Violation> {
        self.now.0 += TICK_MS;
        for position in 0..self.ids.len() {
            let jitter = self.rng.jitter();
            self.step(self.ids[position], Input::Tick { jitter })?;
        }
        Ok(())
    }

    /// Makes some queued writes durable as one batch. The writes of a paused process wait.
    pub(super) fn sync(&mut self, node: NodeId) -> Result<(), Violation> {
        let member = &self.members[&node];
        let queued = member.queued();
        if member.paused || queued == 0 {
            return Ok(());
        }
        let writes = 1 + self.rng.below(queued);
        let was_damaged = self.members[&node].may_be_damaged;
        let synced = self.member(node).sync(writes)?;
        self.coverage.restored += usize::from(was_damaged && !self.members[&node].may_be_damaged);
        match synced {
            Some(io) => self.step(node, Input::Persisted(io)),
            None => {
                self.handle_disk_failure(node);
                Ok(())
            }
        }
    }

    /// Executes the next task of the snapshot thread.
    pub(super) fn run_snapshot_task(&mut self, node: NodeId) -> Result<(), Violation> {
        let member = self.member(node);
        if member.paused || member.process.as_ref().is_none_or(|process| process.tasks.is_empty()) {
            return Ok(());
        }
        match member.run_snapshot_task()? {
            Some(input) => self.step(node, input),
            None => {
                self.handle_disk_failure(node);
                Ok(())
            }
        }
    }

    pub(super) fn begin_snapshot(&mut self, node: NodeId) {
        if let Some(process) = &mut self.member(node).process {
            process.begin_snapshot();
        }
    }

    pub(super) fn step(&mut self, node: NodeId, input: Input) -> Result<(), Violation> {
        let now = self.now;
        let member = self.member(node);
        if member.paused {
            member.queue_input(input);
            return Ok(());
        }
        let now = member.clock(now);
        let Some(process) = &mut member.process else {
            return Ok(());
        };
        let effects = process.core.step(now, [input]);
        let status = process.core.status();
        if status.term < std::mem::replace(&mut member.term, status.term) {
            return Err(format!("the term of {node} decreased"));
        }
        if status.role == RoleName::Leader {
            self.check_leader(node, status)?;
        }
        self.perform(node, effects, status)
    }

    fn check_leader(&mut self, node: NodeId, Status { term, .. }: Status) -> Result<(), Violation> {
        let committed = self.oracle.safety.committed.len();
        let (compared_in, compared) = std::mem::replace(&mut self.member(node).compared, (term, committed));
        let compared = if compared_in == term { compared } else { 0 };
        let log = self.members[&node].process.as_ref().expect("it has just stepped").core.log();
        let votes = |id| self.members[&id].durable.may_have_voted_for(node, term);
        if !self.oracle.safety.leaders.contains_key(&term) && !log.members().has_quorum(votes) {
            return Err(format!("{node} leads {term:?} without votes of a majority"));
        }
        self.oracle.check_leader(node, term, log, compared)
    }

    fn perform(&mut self, node: NodeId, effects: Effects, status: Status) -> Result<(), Violation> {
        if let Some(write) = effects.persist {
            let process = self.members[&node].process.as_ref().expect("it has just stepped");
            self.oracle.check_entries(&write.entries, process.core.log())?;
            if write.truncate_from.is_some() || write.reset_after.is_some() {
                self.oracle.check_members(node, process.core.log())?;
            }
            self.member(node).write(write);
        }
        for (to, message) in effects.messages {
            self.network.send(node, to, message);
        }
        if let Some(store) = effects.store {
            self.coverage.snapshots += 1;
            self.member(node).store(store);
        }
        if let Some(snapshot) = effects.install {
            self.install(node, &snapshot)?;
        }
        for committed in effects.committed {
            self.committed(node, &committed, status)?;
        }
        effects
            .responses
            .into_iter()
            .try_for_each(|(request, response)| self.answered(request, response, status.applied))?;
        self.snapshot_if_due(node);
        Ok(())
    }

    fn snapshot_if_due(&mut self, node: NodeId) {
        let Some(process) = &self.members[&node].process else {
            return;
        };
        let due = |entries: u64| process.applied.0 >= process.snapshot_at.0 + entries;
        if self.snapshot_entries.is_some_and(due) {
            self.begin_snapshot(node);
        }
    }

    fn install(&mut self, node: NodeId, snapshot: &Snapshot) -> Result<(), Violation> {
        self.coverage.installs += 1;
        let last = snapshot.last.index;
        let process = self.member(node).process.as_mut().expect("it has just stepped");
        let before = process.applied;
        let machine =
            process.received.take().ok_or("the installed snapshot is not the one that was stored last")?;
        let machine = machine.with_mutant(process.core.config().mutant);
        process.machine = machine;
        (process.applied, process.snapshot_at) = (last, last);
        if last <= before || last.0 as usize > self.oracle.safety.committed.len() {
            return Err(format!("{node} has applied {before:?} and installs a snapshot up to {last:?}"));
        }
        self.oracle.check_state(last, &snapshot.state)
    }

    fn committed(&mut self, node: NodeId, committed: &Committed, status: Status) -> Result<(), Violation> {
        let entry = &committed.entry;
        let is_new = self.oracle.check_committed(entry, status.term)?;
        let process = self.member(node).process.as_mut().expect("it has just stepped");
        if entry.index != process.applied.next() {
            return Err(format!("{node} applies {entry:?} after {:?}", process.applied));
        }
        process.applied = entry.index;
        let result = process.machine.apply(committed);
        let state = entry.index.0.is_multiple_of(COMPARED_INTERVAL).then(|| process.machine.view().encode());
        self.oracle.check_result(entry, result.as_ref())?;
        state.map_or(Ok(()), |state| self.oracle.check_state(entry.index, &state))?;
        let core = &self.members[&node].process.as_ref().expect("it has just stepped").core;
        if is_new && !core.log().members().has_quorum(|id| self.members[&id].durable.has(entry)) {
            return Err(format!("{entry:?} is committed but not durable on a majority"));
        }
        if matches!(entry.payload, Payload::Members(_)) && is_new {
            self.coverage.changes += 1;
        }
        match (committed.request, result) {
            (Some(request), Some(applied)) => {
                self.clients.answered(request, applied, &self.oracle, &mut self.coverage)
            }
            _ => Ok(()),
        }
    }

    fn answered(&mut self, request: RequestId, response: Response, applied: Index) -> Result<(), Violation> {
        match response {
            Response::ReadReady => return self.oracle.check_read(request, applied),
            Response::Transferred => self.coverage.transfers += 1,
            #[cfg(feature = "mutants")]
            Response::Appended(_) => self.clients.acknowledged_early(request),
            _ => self.clients.unanswered(request),
        }
        Ok(())
    }
}
