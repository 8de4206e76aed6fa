//! The bounds and the initial state of a model.

use std::collections::BTreeSet;

use node::raft::{Change, Config, Entry, HardState, Index, Limits, Membership, NodeId, Payload, Term};

use crate::actor::Timer;
use crate::node::config;
use crate::storage::Storage;

/// The bounds and the initial state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Scope {
    pub(crate) servers: usize,
    /// The number of founders, which are the first servers.
    pub(crate) founders: usize,
    /// The highest term.
    pub(crate) terms: u64,
    /// The maximum number of crashes, of all servers together.
    pub(crate) crashes: u64,
    /// The maximum number of lost disks, of all servers together.
    pub(crate) damages: u64,
    /// Whether writes become durable at any later time, or at once.
    pub(crate) slow_disks: bool,
    /// Whether pre-votes are sent as messages, or always granted at once. The latter covers more behaviours,
    /// because a pre-vote can only prevent an election.
    pub(crate) pre_votes: bool,
    /// Whether leaders send heartbeats when their whole log is committed, from which followers learn the
    /// commit index.
    pub(crate) heartbeats: bool,
    /// Whether an append has one entry and waits for the response to the previous append.
    pub(crate) one_by_one: bool,
    /// Whether leaders step down without a quorum.
    pub(crate) check_quorum: bool,
    /// Whether requests of old terms are delivered and answered with the new term, or dropped. Dropping them
    /// only excludes leaders that step down because of such a response: other nodes learn the term from the
    /// requests of that term.
    pub(crate) old_requests: bool,
    /// The operations of each client, in order.
    pub(crate) clients: Vec<Vec<Operation>>,
    /// The membership changes that operators may request, until the voters have changed.
    pub(crate) changes: Vec<Change>,
    /// The initial content of the disks.
    pub(crate) disks: Vec<Storage>,
    /// The steps before the initial state.
    pub(crate) prologue: Vec<Step>,
    pub(crate) mutant: Option<node::Mutant>,
}

/// An operation of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Operation {
    Put(u8),
    Get,
}

/// One step of a prologue.
#[derive(Clone, Debug)]
pub(crate) enum Step {
    /// A timer of a server fires.
    Fire(usize, Timer),
    /// Messages between servers are delivered and writes become durable until no action changes a server.
    Settle,
    /// Messages in flight are dropped.
    DropMessages,
}

impl Scope {
    /// A new cluster with elections only, up to a number of terms.
    pub(crate) fn elections(servers: usize, terms: u64) -> Self {
        Self { servers, founders: servers, terms, old_requests: true, ..Self::default() }
    }

    /// The first server leads a cluster of `founders` voters, and the first change has added the other
    /// servers as learners.
    pub(crate) fn with_learners(servers: usize, founders: usize, terms: u64) -> Self {
        let learners: Vec<usize> = (founders..servers).collect();
        let fire = |timer| [Step::Fire(0, timer), Step::Settle];
        let mut prologue = [fire(Timer::Election), fire(Timer::Change(0))].concat();
        prologue.push(Step::DropMessages);
        Self {
            founders,
            changes: vec![change(&learners, &[], &[])],
            prologue,
            ..Self::elections(servers, terms)
        }
    }

    /// Adds a membership change.
    pub(crate) fn changing(mut self, change: Change) -> Self {
        self.changes.push(change);
        self
    }

    /// Starts with the first server as leader, after its first entry is replicated.
    pub(crate) fn led(self) -> Self {
        let prologue = vec![Step::Fire(0, Timer::Election), Step::Settle, Step::DropMessages];
        Self { prologue, ..self }
    }

    pub(crate) fn config(&self, server: usize) -> Config {
        let config = config(node_id(server));
        let one_by_one = Limits { append_bytes: 1, inflight_messages: 1, ..config.limits };
        Config {
            limits: if self.one_by_one { one_by_one } else { config.limits },
            mutant: self.mutant,
            ..config
        }
    }

    /// The founders.
    pub(crate) fn founders(&self) -> Membership {
        Membership::of_voters((0..self.founders).map(node_id))
    }

    /// The initial members of a server with an empty log.
    pub(crate) fn members(&self, server: usize) -> Membership {
        if server < self.founders { self.founders() } else { Membership::default() }
    }
}

/// The name of a server.
pub(crate) fn node_id(server: usize) -> NodeId {
    NodeId::new(&(server + 1).to_string()).expect("a number is a legal name")
}

/// The server of this name.
pub(crate) fn server_of(id: NodeId) -> usize {
    id.as_str().parse::<usize>().expect("names are numbers") - 1
}

/// A disk in `term`, with a vote, and with entries of these terms.
#[cfg_attr(not(feature = "mutants"), expect(dead_code, reason = "only scopes of mutants use it"))]
pub(crate) fn disk(term: u64, vote: Option<usize>, entries: &[u64]) -> Storage {
    let entry = |(index, &term)| Entry { index: Index(index), term: Term(term), payload: Payload::Noop };
    let hard_state = HardState { term: Term(term), vote: vote.map(node_id) };
    Storage { hard_state, entries: (1..).zip(entries).map(entry).collect(), ..Storage::default() }
}

/// A change that adds, promotes and removes these servers.
pub(crate) fn change(add: &[usize], promote: &[usize], remove: &[usize]) -> Change {
    let ids = |servers: &[usize]| servers.iter().copied().map(node_id).collect::<BTreeSet<_>>();
    let add = ids(add).into_iter().map(|id| (id, None)).collect();
    Change { add, promote: ids(promote), remove: ids(remove) }
}
