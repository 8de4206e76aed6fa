//! Rules of the protocol at one node, for inputs that a scenario cannot arrange: late, repeated and damaged
//! messages, and writes that become durable one by one. The node is always 1; the test plays the others.

mod election;
mod follower;
mod leader;
mod snapshots;

use node::raft::{
    Append, AppendReply, Body, Config, Entry, Index, Input, Jitter, LogPosition, Membership, Message, Millis,
    Payload, RoleName, Round, Term,
};

use crate::core::describe;
use crate::core::host::{Host, Storage, id};
use crate::core::safety::Safety;

const ELECTION_MS: u64 = 150;
const TICK_MS: u64 = 10;
const NOTHING: [&str; 0] = [];

/// Node 1 with its clock. The methods return the effects, as text.
struct Node {
    host: Host,
    now: Millis,
}

impl Node {
    /// One of `voters` founders, started from this disk.
    fn start(voters: usize, storage: Storage, configure: impl FnOnce(&mut Config)) -> Self {
        let mut config = Config::new(id(1), Millis(20), Millis(ELECTION_MS));
        configure(&mut config);
        let mut host = Host { storage, ..Host::default() };
        host.start(config, &Membership::of_voters((1..=voters).map(id)), Millis(0), Jitter(0));
        Self { host, now: Millis(0) }
    }

    /// One of three voters, in `term` and with entries of these terms.
    fn follower(term: u64, entries: &[u64]) -> Self {
        Self::start(3, Storage::with(term, None, entries), |_| {})
    }

    /// The leader of three voters in term 1. All have stored its first entry.
    fn leader(configure: impl FnOnce(&mut Config)) -> Self {
        let mut node = Self::start(3, Storage::default(), configure);
        node.pass(ELECTION_MS);
        node.receive(2, 0, Body::PreVoteReply { granted: true });
        node.sync();
        node.receive(2, 1, Body::VoteReply { granted: true });
        node.sync();
        node.receive(2, 1, accepted(1));
        node.receive(3, 1, accepted(1));
        assert_eq!(node.state(), "Leader term 1 vote 1 commit 1 [1/1 noop]");
        node
    }

    fn step(&mut self, inputs: impl IntoIterator<Item = Input>) -> Vec<String> {
        let mut safety = Safety::default();
        let effects = self.host.step(self.now, inputs, &mut safety);
        assert_eq!(safety.violations, []);
        let sent = effects.messages.iter().map(|(to, sent)| format!("to {to}: {}", describe::message(sent)));
        let mut lines: Vec<String> = sent.collect();
        lines.extend(effects.store.map(|store| format!("stores {}", store.snapshot.state.escape_ascii())));
        lines.extend(effects.install.map(|snapshot| format!("installs {}", snapshot.state.escape_ascii())));
        lines.extend(effects.responses.iter().map(|(request, reply)| format!("{}: {reply:?}", request.0)));
        lines
    }

    fn receive(&mut self, from: usize, term: u64, body: Body) -> Vec<String> {
        self.step([message(from, term, body)])
    }

    /// Makes the oldest write durable.
    fn sync(&mut self) -> Vec<String> {
        let persisted = self.host.sync().expect("a pending write");
        self.step([persisted])
    }

    fn sync_snapshot(&mut self) -> Vec<String> {
        let stored = self.host.sync_snapshot().expect("a pending snapshot");
        self.step([stored])
    }

    fn pass(&mut self, duration_ms: u64) -> Vec<String> {
        (0..duration_ms / TICK_MS).flat_map(|_| self.tick_after(TICK_MS)).collect()
    }

    fn tick_after(&mut self, gap_ms: u64) -> Vec<String> {
        self.now.0 += gap_ms;
        self.step([Input::Tick(Jitter(0))])
    }

    fn is(&self, role: RoleName) -> bool {
        self.host.is(role)
    }

    fn state(&self) -> String {
        describe::node(self.host.core())
    }
}

fn message(from: usize, term: u64, body: Body) -> Input {
    Input::Receive { from: id(from), message: Message { term: Term(term), body } }
}

fn at(index: u64, term: u64) -> LogPosition {
    LogPosition { index: Index(index), term: Term(term) }
}

/// An append of entries of these terms.
fn append(previous: LogPosition, terms: &[u64], commit: u64) -> Body {
    let entry = |(index, &term)| Entry { index: Index(index), term: Term(term), payload: Payload::Noop };
    let entries = (previous.index.0 + 1..).zip(terms).map(entry).collect();
    Body::Append(Append { previous, entries, commit: Index(commit) })
}

fn accepted(matched: u64) -> Body {
    Body::AppendReply(AppendReply::Accepted { matched: Index(matched) })
}

fn heartbeat(commit: u64) -> Body {
    Body::Heartbeat { commit: Index(commit), round: Round(0) }
}

fn vote_request(last: LogPosition) -> Body {
    Body::Vote { last, transferred: false }
}
