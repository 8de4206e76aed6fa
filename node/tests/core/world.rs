//! A cluster of protocol cores that executes scenarios one command at a time, and prints what happens.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Write as _;
use std::panic::{AssertUnwindSafe, catch_unwind};

use node::raft::{
    Change, Committed, Config, Core, Effects, Entry, HardState, Index, Input, Jitter, Limits, Membership,
    Message, Millis, NodeId, Payload, Persist, RequestId, Response, RoleName, Snapshot, Status, Term,
};

use crate::describe;
use crate::safety::Safety;
use crate::storage::Storage;

const TICK_MS: u64 = 10;
const JITTER_STEP: u16 = 0x2000;
/// More deliveries than any scenario needs.
pub(crate) const MAX_DELIVERIES: usize = 1_000;

#[derive(Debug, Default)]
pub(crate) struct Member {
    core: Option<Core>,
    storage: Storage,
    /// Writes that are not durable, oldest first.
    writes: VecDeque<Persist>,
    /// The snapshot that is being stored, independently of the writes.
    storing: Option<Snapshot>,
    pub(crate) slow_disk: bool,
    pub(crate) slow_snapshots: bool,
    pub(crate) is_paused: bool,
    /// The inputs of the next step.
    inbox: Vec<Input>,
    pub(crate) now: Millis,
    role: RoleName,
}

#[derive(Debug, Default)]
pub(crate) struct World {
    members: BTreeMap<u16, Member>,
    network: VecDeque<(u16, u16, Message)>,
    pub(crate) cut: BTreeSet<(u16, u16)>,
    pub(crate) held: BTreeSet<(u16, u16)>,
    founders: BTreeSet<u16>,
    requests: u64,
    pub(crate) limits: Limits,
    pub(crate) lease_reads: bool,
    pub(crate) mutant: Option<node::Mutant>,
    safety: Safety,
    /// The number of entries that were applied on any node when a read arrived.
    reads: BTreeMap<RequestId, usize>,
    pub(crate) output: String,
}

/// No entries are retained after a snapshot, and chunks are small.
const LIMITS: Limits =
    Limits { retained_entries: 0, needed_entries: 0, chunk_bytes: 16, promotion_lag: 1, ..Limits::DEFAULT };

fn id(number: u16) -> NodeId {
    NodeId::new(&number.to_string()).expect("a number is a legal name")
}

fn number(id: NodeId) -> u16 {
    id.as_str().parse().expect("names are numbers")
}

impl World {
    pub(crate) fn new() -> Self {
        Self { limits: LIMITS, ..Self::default() }
    }

    pub(crate) fn limit(&mut self, name: &str, value: usize) {
        match name {
            "pending-proposals" => self.limits.pending_proposals = value,
            "pending-bytes" => self.limits.pending_bytes = value,
            "inflight-messages" => self.limits.inflight_messages = value,
            "needed-entries" => self.limits.needed_entries = value as u64,
            _ => panic!("unknown limit: {name}"),
        }
    }

    pub(crate) fn each(&mut self, mut act: impl FnMut(&mut Self, u16)) {
        let numbers: Vec<u16> = self.members.keys().copied().collect();
        for number in numbers {
            act(self, number);
        }
    }

    pub(crate) fn member(&mut self, number: u16) -> &mut Member {
        self.members.get_mut(&number).expect("a node of the cluster")
    }

    fn print(&mut self, line: std::fmt::Arguments<'_>) {
        writeln!(self.output, "  {line}").expect("writing to a string cannot fail");
    }

    pub(crate) fn create(&mut self, count: u16) {
        self.founders = (1..=count).collect();
        (1..=count).for_each(|number| self.join(number));
    }

    pub(crate) fn join(&mut self, number: u16) {
        let now = self.members.values().map(|member| member.now).max().unwrap_or_default();
        self.members.insert(number, Member { now, ..Member::default() });
        self.restart(number);
    }

    /// `+4` adds a learner, `^4` makes it a voter, `-4` removes a member.
    pub(crate) fn change(&mut self, number: u16, words: &[&str]) {
        let mut change = Change::default();
        for word in words {
            let (sign, member) = word.split_at(1);
            let member = id(member.parse().expect("a node number"));
            match sign {
                "+" => drop(change.add.insert(member, None)),
                "^" => drop(change.promote.insert(member)),
                "-" => drop(change.remove.insert(member)),
                _ => panic!("invalid change: {word}"),
            }
        }
        self.requests += 1;
        self.step(number, Input::Change { request: RequestId(self.requests), change });
    }

    pub(crate) fn transfer(&mut self, number: u16, to: u16) {
        self.requests += 1;
        self.step(number, Input::Transfer { request: RequestId(self.requests), to: Some(id(to)) });
    }

    /// Makes a snapshot of the applied state, which is represented by a text.
    pub(crate) fn snapshot(&mut self, number: u16) {
        let core = self.member(number).core.as_ref().expect("a node that runs");
        let applied = core.status().applied;
        let state = format!("everything up to {}", applied.0).into();
        self.step(number, Input::Snapshot { applied, state });
    }

    pub(crate) fn restart(&mut self, number: u16) {
        let is_founder = self.founders.contains(&number);
        let founders = Membership::of_voters(self.founders.iter().filter(|_| is_founder).copied().map(id));
        let config = Config {
            limits: self.limits,
            lease_reads: self.lease_reads,
            mutant: self.mutant,
            ..Config::new(id(number), Millis(20), Millis(150))
        };
        let member = self.member(number);
        let jitter = Jitter(number * JITTER_STEP);
        member.core = Some(member.storage.start(config, founders, member.now, jitter));
        member.role = RoleName::Follower;
    }

    pub(crate) fn start_with(&mut self, number: u16, terms: impl Iterator<Item = u64>) {
        let entry =
            |(before, term)| Entry { index: Index(before + 1), term: Term(term), payload: Payload::Noop };
        let entries: Vec<Entry> = (0_u64..).zip(terms).map(entry).collect();
        let term = entries.last().expect("a term").term;
        let hard_state = Some(HardState { term, vote: None });
        self.member(number).storage.write(Persist { hard_state, entries, ..Persist::default() });
        self.restart(number);
    }

    pub(crate) fn crash(&mut self, number: u16) {
        let member = self.member(number);
        (member.core, member.storing) = (None, None);
        member.writes.clear();
        self.network.retain(|(_, to, _)| *to != number);
    }

    pub(crate) fn lose(&mut self, number: u16) {
        self.crash(number);
        let member = self.member(number);
        member.storage = member.storage.lost();
        self.restart(number);
    }

    pub(crate) fn cut_link(&mut self, one: u16, other: u16) {
        self.cut.extend([(one, other), (other, one)]);
    }

    pub(crate) fn pass(&mut self, number: u16, duration_ms: u64) {
        for _ in 0..duration_ms / TICK_MS {
            self.member(number).now.0 += TICK_MS;
            self.step(number, Input::Tick { jitter: Jitter(number * JITTER_STEP) });
        }
    }

    pub(crate) fn campaign(&mut self, number: u16) {
        while self.members[&number].role == RoleName::Follower {
            self.pass(number, TICK_MS);
        }
    }

    pub(crate) fn elect_silently(&mut self, number: u16) {
        self.elect(number);
        self.deliver(MAX_DELIVERIES);
        self.pass(number, 2 * TICK_MS);
        self.deliver(MAX_DELIVERIES);
        self.output.clear();
    }

    pub(crate) fn propose(&mut self, number: u16, command: &str) {
        self.requests += 1;
        let request = RequestId(self.requests);
        self.step(number, Input::Propose { request, command: command.to_owned().into() });
    }

    pub(crate) fn read(&mut self, number: u16) {
        self.requests += 1;
        let request = RequestId(self.requests);
        self.reads.insert(request, self.safety.committed.len());
        self.step(number, Input::Read { request });
    }

    /// Syncs writes and delivers messages, oldest first, until there are none left or `limit` messages were
    /// delivered.
    pub(crate) fn deliver(&mut self, limit: usize) {
        for _ in 0..limit {
            while self.sync_one() {}
            if !self.deliver_one() {
                return;
            }
        }
        assert!(limit < MAX_DELIVERIES, "the scenario does not end");
    }

    /// Campaigns again if the node learns of a later term.
    pub(crate) fn elect(&mut self, number: u16) {
        for _ in 0..MAX_DELIVERIES {
            if self.members[&number].role == RoleName::Leader {
                return;
            }
            self.campaign(number);
            self.deliver(1);
        }
        panic!("{number} is not elected");
    }

    fn sync_one(&mut self) -> bool {
        let numbers: Vec<u16> = self.members.keys().copied().collect();
        for number in numbers {
            let member = self.member(number);
            if let Some(write) = member.writes.pop_front_if(|_| !member.slow_disk) {
                let io = write.io;
                member.storage.write(write);
                self.step(number, Input::Persisted(io));
                return true;
            }
            if let Some(snapshot) = member.storing.take_if(|_| !member.slow_snapshots) {
                let last = snapshot.last;
                member.storage.store(snapshot);
                self.print(format_args!("{number} has stored a snapshot of {}", describe::position(last)));
                self.step(number, Input::Stored(last));
                return true;
            }
        }
        false
    }

    /// Delivers the oldest message that is not delayed. Messages on cut links and to crashed nodes are
    /// dropped.
    fn deliver_one(&mut self) -> bool {
        let free = |(from, to, _): &(u16, u16, Message)| !self.held.contains(&(*from, *to));
        let Some(position) = self.network.iter().position(free) else {
            return false;
        };
        let (from, to, message) = self.network.remove(position).expect("the position was just found");
        if self.cut.contains(&(from, to)) || self.members[&to].core.is_none() {
            return self.deliver_one();
        }
        self.print(format_args!("{from} -> {to} {}", describe::message(&message)));
        self.step(to, Input::Receive { from: id(from), message });
        true
    }

    fn step(&mut self, number: u16, input: Input) {
        let member = self.member(number);
        member.inbox.push(input);
        if !member.is_paused {
            self.resume(number);
        }
    }

    /// Processes all inputs that have arrived in one step.
    pub(crate) fn resume(&mut self, number: u16) {
        let member = self.member(number);
        member.is_paused = false;
        let (now, inputs) = (member.now, std::mem::take(&mut member.inbox));
        let Some(core) = &mut member.core else {
            return;
        };
        let effects = match catch_unwind(AssertUnwindSafe(|| core.step(now, inputs))) {
            Ok(effects) => effects,
            Err(panic) => {
                member.core = None;
                let reason = panic.downcast_ref::<&str>().copied().unwrap_or_default();
                return self.print(format_args!("{number} stops: {reason}"));
            }
        };
        let status = core.status();
        if std::mem::replace(&mut member.role, status.role) != status.role {
            self.print(format_args!("{number} becomes {:?} in term {}", status.role, status.term.0));
            if status.role == RoleName::Leader {
                self.check_leader(number, status.term);
            }
        }
        self.perform(number, effects, status);
    }

    fn check_leader(&mut self, number: u16, term: Term) {
        if let Err(leader) = self.safety.elected(id(number), term) {
            self.print(format_args!("WRONG: {leader} leads this term"));
        }
        let core = self.members[&number].core.as_ref().expect("it has just stepped");
        if let Some(entry) = self.safety.missing(core.log(), term, 0).map(describe::entry) {
            self.print(format_args!("WRONG: its log lacks the committed {entry}"));
        }
    }

    fn perform(&mut self, number: u16, effects: Effects, status: Status) {
        let member = self.member(number);
        member.writes.extend(effects.persist);
        if let Some(store) = effects.store {
            assert!(member.storing.replace(store.snapshot).is_none(), "one snapshot at a time");
        }
        if let Some(snapshot) = effects.install {
            let state = String::from_utf8_lossy(&snapshot.state).into_owned();
            self.print(format_args!("{number} installs the snapshot `{state}`"));
        }
        for (to, message) in effects.messages {
            self.network.push_back((number, crate::world::number(to), message));
        }
        for Committed { entry, request } in effects.committed {
            let suffix = request.map_or(String::new(), |request| format!(" of request {}", request.0));
            self.print(format_args!("{number} applies {}{suffix}", describe::entry(&entry)));
            if let Err(other) = self.safety.applied(&entry, status.term) {
                self.print(format_args!("WRONG: another node has applied {}", describe::entry(&other)));
            }
        }
        for (request, response) in effects.responses {
            self.print(format_args!("{number} answers request {}: {response:?}", request.0));
            let due = self.reads.get(&request).copied().unwrap_or_default();
            if response == Response::ReadReady && (status.applied.0 as usize) < due {
                self.print(format_args!("WRONG: another node had applied {due} entries when it was asked"));
            }
        }
    }

    pub(crate) fn show(&mut self) {
        self.each(|world, number| {
            let line = match &world.member(number).core {
                Some(core) => describe::node(core),
                None => "down".to_owned(),
            };
            world.print(format_args!("{number} {line}"));
        });
    }
}
