//! The random faults, and the requests of clients and operators.

use super::cluster::Cluster;
use node::raft::{Change, Input, Membership, NodeId, RoleName};

/// A power failure happens within this number of disk operations, which is more than any write or start
/// needs.
const MAX_OPERATIONS_LEFT: usize = 40;

impl Cluster {
    pub(super) fn random_event(&mut self) {
        let node = self.any_node();
        match self.rng.below(2000) {
            0..4 => self.kill(node),
            4..7 => self.cut_power(node),
            7 => self.cut_power_everywhere(),
            8..10 => self.fail_disk(node),
            10..26 => self.start(node),
            26..32 => self.member(node).paused = true,
            32..56 if self.ends() => self.resume(node),
            56..68 => self.network.split(&self.ids, &mut self.rng),
            68..88 if self.ends() => self.network.heal(),
            32..88 => {}
            88..108 => self.change(),
            108..120 => self.transfer(),
            120..124 => self.member(node).process.iter_mut().for_each(|process| process.begin_snapshot()),
            124..168 => self.run_snapshot_task(node),
            168..170 => self.damage(node),
            170..280 => self.tick(),
            280..730 => self.sync(node),
            730..890 => self.ask(node),
            _ => self.deliver(),
        }
    }

    pub(super) fn any_node(&mut self) -> NodeId {
        self.ids[self.rng.below(self.ids.len())]
    }

    /// Whether a pause or a partition ends. With `faults_last` they are longer, so that leaders are replaced
    /// meanwhile.
    fn ends(&mut self) -> bool {
        !self.faults_last || self.rng.percent(25)
    }

    /// Kills a process; its page cache survives.
    pub(super) fn kill(&mut self, node: NodeId) {
        self.coverage.crashes += usize::from(self.member(node).kill());
    }

    /// Cuts the power of a node, at once or during one of the next disk operations.
    fn cut_power(&mut self, node: NodeId) {
        if self.rng.percent(70) {
            let operations = self.rng.below(MAX_OPERATIONS_LEFT);
            self.members[&node].disk.state().power_left = Some(operations);
        } else {
            self.lose_power(node);
        }
    }

    /// Cuts the power of all nodes, which restart at once.
    fn cut_power_everywhere(&mut self) {
        self.for_all(Self::lose_power);
        self.network.clear();
        self.for_all(Self::start);
    }

    /// Makes the next sync fail, or fills the disk until the next start.
    fn fail_disk(&mut self, node: NodeId) {
        let disk = &self.members[&node].disk;
        match self.rng.percent(50) {
            true => disk.state().sync_fails = true,
            false => disk.state().is_full = true,
        }
    }

    /// Flips a bit on a voter's disk, unless a majority would then need a damaged node: the cluster could not
    /// commit any more.
    fn damage(&mut self, node: NodeId) {
        let is_sound = |id: NodeId| id != node && !self.members[&id].may_be_damaged;
        let allows = |members: &Membership| members.all_voters().is_empty() || members.has_quorum(is_sound);
        let logs = || self.cores().map(|core| core.log());
        let votes = logs().any(|log| log.members().votes(node));
        let is_known = logs().count() == self.ids.len() && logs().all(|log| allows(log.members()));
        // A paused leader may have such a request in its inbox, and does not know about the damage when it
        // resumes.
        let mut waiting = self.members.values().flat_map(|member| &member.inbox);
        let is_ordered = waiting.any(|input| matches!(input, Input::Change(..)));
        if votes && is_known && !is_ordered && self.members[&node].disk.flip_bit() {
            self.kill(node);
            self.member(node).may_be_damaged = true;
        }
    }

    /// Resumes a paused process, which then receives the queued messages.
    pub(super) fn resume(&mut self, node: NodeId) {
        let member = self.member(node);
        member.paused = false;
        std::mem::take(&mut member.inbox).into_iter().for_each(|input| self.step(node, input));
    }

    /// Requests a membership change, and possibly a second one before the first is complete.
    fn change(&mut self) {
        self.request_change();
        if self.rng.percent(50) {
            self.request_change();
        }
    }

    /// Requests a random change, which may be invalid.
    fn request_change(&mut self) {
        let (one, other) = (self.any_node(), self.any_node());
        let change = match self.rng.below(4) {
            0 => Change { add: [(one, None)].into(), ..Change::default() },
            1 => Change { promote: [one].into(), ..Change::default() },
            2 => Change { remove: [one].into(), ..Change::default() },
            _ => Change { promote: [one].into(), remove: [other].into(), ..Change::default() },
        };
        // A leader that does not know about the damage could remove so many voters that the majority needs
        // the damaged one.
        if !change.remove.is_empty() && self.members.values().any(|member| member.may_be_damaged) {
            return;
        }
        let request = self.new_request();
        let leader = self.some_leader(one);
        self.step(leader, Input::Change(request, change));
    }

    fn transfer(&mut self) {
        let to = self.any_node();
        let (request, leader) = (self.new_request(), self.some_leader(to));
        self.step(leader, Input::Transfer(request, Some(to)));
    }

    /// The nodes in the leader role; there may be several.
    pub(super) fn leaders(&self) -> Vec<NodeId> {
        self.ids.iter().copied().filter(|id| self.members[id].host.is(RoleName::Leader)).collect()
    }

    /// One of the leaders, or `node` if there is none.
    pub(super) fn some_leader(&mut self, node: NodeId) -> NodeId {
        let leaders = self.leaders();
        if leaders.is_empty() { node } else { leaders[self.rng.below(leaders.len())] }
    }

    /// Sends a read or a write to a leader, or to `node` if there is none.
    pub(super) fn ask(&mut self, node: NodeId) {
        let node = self.some_leader(node);
        if self.rng.percent(30) {
            return self.send_read(node);
        }
        let request = self.new_request();
        let command = self.clients.next(request, &mut self.rng, &mut self.coverage);
        #[cfg(feature = "mutants")]
        if let Some(applied) =
            self.members[&node].process.as_ref().and_then(|p| p.machine.earlier_result(&command))
        {
            return self.clients.answered(request, applied, &self.oracle);
        }
        self.step(node, Input::Propose(request, command));
    }

    pub(super) fn send_read(&mut self, node: NodeId) {
        let (request, answered) = (self.new_request(), self.coverage.reads);
        self.safety.reads.insert(request, self.safety.committed.len());
        self.step(node, Input::Read(request));
        self.coverage.leased_reads += self.coverage.reads - answered;
    }

    pub(super) fn deliver(&mut self) {
        if let Some((from, to, message)) = self.network.deliver(&mut self.rng) {
            self.step(to, Input::Receive { from, message });
        }
    }
}
