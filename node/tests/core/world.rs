//! A cluster of protocol cores that executes scenarios one command at a time, and prints what happens.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use node::Mutant;
use node::raft::{
    Committed, Config, Effects, Input, Jitter, Limits, Membership, Message, Millis, RequestId, RoleName,
};

use super::describe;
use super::host::{Host, Storage, id, number_of};
use super::safety::{ASSERTIONS, Safety};

const TICK_MS: usize = 10;
const JITTER_STEP: u16 = 0x2000;
/// More deliveries than any scenario needs.
const MAX_DELIVERIES: usize = 1_000;
/// No entries are retained after a snapshot, and chunks are small.
const LIMITS: Limits =
    Limits { retained_entries: 0, needed_entries: 0, chunk_bytes: 16, promotion_lag: 1, ..Limits::DEFAULT };

#[derive(Default)]
struct Member {
    host: Host,
    slow_disk: bool,
    slow_snapshots: bool,
    is_paused: bool,
    /// The inputs of the next step.
    inbox: Vec<Input>,
    now: Millis,
}

#[derive(Default)]
pub(crate) struct World {
    members: BTreeMap<usize, Member>,
    network: VecDeque<(usize, usize, Message)>,
    cut: BTreeSet<(usize, usize)>,
    held: BTreeSet<(usize, usize)>,
    founders: Membership,
    requests: u64,
    /// `None` for [`LIMITS`].
    limits: Option<Limits>,
    lease_reads: bool,
    mutant: Option<Mutant>,
    safety: Safety,
    output: Vec<String>,
}

impl World {
    /// Executes a command, and returns its effects as indented lines.
    pub(crate) fn run(&mut self, command: &str) -> String {
        let words: Vec<&str> = command.split_whitespace().collect();
        let number = |at: usize| -> usize { words[at].parse().expect("a number") };
        let all: Vec<usize> = self.members.keys().copied().collect();
        let limits = self.limits.get_or_insert(LIMITS);
        match words[..] {
            #[cfg(feature = "mutants")]
            ["mutant", id] => self.mutant = Some(Mutant::parse(id).expect("a catalogued id")),
            ["limit", "pending-proposals", _] => limits.pending_proposals = number(2),
            ["limit", "pending-reads", _] => limits.pending_reads = number(2),
            ["limit", "pending-bytes", _] => limits.pending_bytes = number(2),
            ["limit", "inflight-messages", _] => limits.inflight_messages = number(2),
            ["limit", "needed-entries", _] => limits.needed_entries = number(2) as u64,
            ["cluster", _] => self.create(number(1)),
            ["cluster", _, "one-by-one"] => {
                (limits.append_bytes, limits.inflight_messages) = (1, 1);
                self.create(number(1));
            }
            ["cluster", _, "leases"] => {
                self.lease_reads = true;
                self.create(number(1));
                // Wait until the nodes may vote: a restart counts as a lease.
                return self.run("pass 150");
            }
            ["pass", _] => all.iter().for_each(|&node| self.pass(node, number(1))),
            ["pass", _, _] => self.pass(number(2), number(1)),
            ["turn-back", _, _] => self.member(number(1)).now.0 -= number(2) as u64,
            ["campaign", _] => self.campaign(number(1)),
            ["deliver"] => self.deliver(MAX_DELIVERIES),
            ["deliver", _] => self.deliver(number(1)),
            ["elect", _] => self.elect(number(1)),
            ["leader", _] => self.elect_silently(number(1)),
            ["cut", _, _] => drop(self.cut.insert((number(1), number(2)))),
            ["isolate", _] => self.cut.extend(all.iter().map(|&other| (number(1), other))),
            ["heal"] => self.cut.clear(),
            ["hold", _, _] => drop(self.held.insert((number(1), number(2)))),
            ["release", _, _] => drop(self.held.remove(&(number(1), number(2)))),
            ["disk", _, speed] => {
                let member = self.member(number(1));
                (member.slow_disk, member.slow_snapshots) = (speed == "slow", speed != "ok");
            }
            ["pause", _] => self.member(number(1)).is_paused = true,
            ["resume", _] => self.resume(number(1)),
            ["join", _] => self.join(number(1)),
            ["crash", _] => self.crash(number(1)),
            ["restart", _] => self.restart(number(1)),
            ["lose", _] => self.replace_disk(number(1), self.members[&number(1)].host.storage.lost()),
            ["log", _, _, ..] => {
                let terms: Vec<u64> = (2..words.len()).map(|at| number(at) as u64).collect();
                self.replace_disk(number(1), Storage::with(terms[terms.len() - 1], None, &terms));
            }
            ["snapshot", _] => self.snapshot(number(1)),
            ["show"] => self.show(),
            _ => self.request(words[0], number(1), words[2..].join(" ")),
        }
        self.output.drain(..).map(|line| format!("  {line}\n")).collect()
    }

    fn member(&mut self, node: usize) -> &mut Member {
        self.members.get_mut(&node).expect("a node of the cluster")
    }

    /// Sends the request of a client or an operator.
    fn request(&mut self, command: &str, node: usize, argument: String) {
        self.requests += 1;
        let request = RequestId(self.requests);
        self.safety.reads.insert(request, self.safety.committed.len());
        let input = match command {
            "read" => Input::Read(request),
            "propose" => Input::Propose(request, argument.into()),
            "change" => Input::Change(request, describe::parse_change(&argument)),
            "transfer" => Input::Transfer(request, Some(id(argument.parse().expect("a number")))),
            _ => panic!("unknown command: {command}"),
        };
        self.step(node, input);
    }

    /// Makes a snapshot of the applied state, which is represented by a text.
    fn snapshot(&mut self, node: usize) {
        let applied = self.member(node).host.core().status().applied;
        self.step(node, Input::Snapshot { applied, state: format!("everything up to {}", applied.0).into() });
    }

    fn create(&mut self, count: usize) {
        self.founders = Membership::of_voters((1..=count).map(id));
        (1..=count).for_each(|node| self.join(node));
    }

    fn join(&mut self, node: usize) {
        let now = self.members.values().map(|member| member.now).max().unwrap_or_default();
        self.members.insert(node, Member { now, ..Member::default() });
        self.restart(node);
    }

    fn restart(&mut self, node: usize) {
        let (limits, lease_reads, mutant) = (self.limits.unwrap_or(LIMITS), self.lease_reads, self.mutant);
        let config = Config { limits, lease_reads, mutant, ..Config::new(id(node), Millis(20), Millis(150)) };
        let member = self.members.get_mut(&node).expect("a node of the cluster");
        member.host.start(config, &self.founders, member.now, Jitter(node as u16 * JITTER_STEP));
    }

    fn crash(&mut self, node: usize) {
        self.member(node).host.crash();
        self.network.retain(|(_, to, _)| *to != node);
    }

    fn replace_disk(&mut self, node: usize, storage: Storage) {
        self.crash(node);
        self.member(node).host.storage = storage;
        self.restart(node);
    }

    fn pass(&mut self, node: usize, duration_ms: usize) {
        for _ in 0..duration_ms / TICK_MS {
            self.member(node).now.0 += TICK_MS as u64;
            self.step(node, Input::Tick(Jitter(node as u16 * JITTER_STEP)));
        }
    }

    fn campaign(&mut self, node: usize) {
        while self.member(node).host.is(RoleName::Follower) {
            self.pass(node, TICK_MS);
        }
    }

    /// Campaigns again if the node learns of a later term.
    fn elect(&mut self, node: usize) {
        for _ in 0..MAX_DELIVERIES {
            if self.members[&node].host.is(RoleName::Leader) {
                return;
            }
            self.campaign(node);
            self.deliver(1);
        }
        panic!("{node} is not elected");
    }

    fn elect_silently(&mut self, node: usize) {
        self.elect(node);
        self.deliver(MAX_DELIVERIES);
        self.pass(node, 2 * TICK_MS);
        self.deliver(MAX_DELIVERIES);
        self.output.clear();
    }

    /// Syncs writes and delivers messages, oldest first, until there are none left or `limit` messages were
    /// delivered.
    fn deliver(&mut self, limit: usize) {
        for _ in 0..limit {
            while self.sync_one() {}
            if !self.deliver_one() {
                return;
            }
        }
        assert!(limit < MAX_DELIVERIES, "the scenario does not end");
    }

    fn sync_one(&mut self) -> bool {
        let synced = self.members.iter_mut().find_map(|(&node, member)| {
            let written = if member.slow_disk { None } else { member.host.sync() };
            let store = || if member.slow_snapshots { None } else { member.host.sync_snapshot() };
            Some((node, written.or_else(store)?))
        });
        let Some((node, input)) = synced else { return false };
        if let Input::Stored(last) = input {
            self.output.push(format!("{node} has stored a snapshot of {}", describe::position(last)));
        }
        self.step(node, input);
        true
    }

    /// Delivers the oldest message that is not delayed. Messages on cut links and to crashed nodes are
    /// dropped.
    fn deliver_one(&mut self) -> bool {
        let oldest = self.network.iter().position(|(from, to, _)| !self.held.contains(&(*from, *to)));
        let Some((from, to, message)) = oldest.and_then(|at| self.network.remove(at)) else { return false };
        let is_cut = self.cut.contains(&(from, to)) || self.cut.contains(&(to, from));
        if is_cut || self.member(to).host.core.is_none() {
            return self.deliver_one();
        }
        self.output.push(format!("{from} -> {to} {}", describe::message(&message)));
        self.step(to, Input::Receive { from: id(from), message });
        true
    }

    fn step(&mut self, node: usize, input: Input) {
        self.member(node).inbox.push(input);
        if !self.member(node).is_paused {
            self.resume(node);
        }
    }

    /// Processes all inputs that have arrived in one step.
    fn resume(&mut self, node: usize) {
        let member = self.members.get_mut(&node).expect("a node of the cluster");
        member.is_paused = false;
        let inputs = std::mem::take(&mut member.inbox);
        let Some(before) = member.host.core.as_ref().map(|core| core.status().role) else { return };
        let effects = member.host.step(member.now, inputs, &mut self.safety);
        if let Some((_, reason)) = self.safety.violations.pop_if(|(property, _)| *property == ASSERTIONS) {
            member.host.crash();
            return self.output.push(format!("{node} stops: {reason}"));
        }
        let status = member.host.core().status();
        if status.role != before {
            self.output.push(format!("{node} becomes {:?} in term {}", status.role, status.term.0));
        }
        self.perform(node, effects);
        self.output.extend(self.safety.violations.drain(..).map(|(_, wrong)| format!("WRONG: {wrong}")));
    }

    fn perform(&mut self, node: usize, effects: Effects) {
        self.network.extend(effects.messages.into_iter().map(|(to, message)| (node, number_of(to), message)));
        if let Some(snapshot) = effects.install {
            self.output.push(format!("{node} installs the snapshot `{}`", snapshot.state.escape_ascii()));
        }
        for Committed { entry, request } in effects.committed {
            let suffix = request.map_or(String::new(), |request| format!(" of request {}", request.0));
            self.output.push(format!("{node} applies {}{suffix}", describe::entry(&entry)));
        }
        for (request, response) in effects.responses {
            self.output.push(format!("{node} answers request {}: {response:?}", request.0));
        }
    }

    fn show(&mut self) {
        for (node, member) in &self.members {
            let state = member.host.core.as_ref().map_or("down".to_owned(), describe::node);
            self.output.push(format!("{node} {state}"));
        }
    }
}
