//! The bounds and the initial state of a model.

use node::raft::{Config, Jitter, Membership, Millis};

use crate::cluster::{Condition, Operation};
use crate::host::{Host, Storage, id};
use crate::step::Event;

pub(crate) const HEARTBEAT: Millis = Millis(1);
/// The election timeout; the check-quorum timeout of a leader is twice as long.
pub(crate) const ELECTION: Millis = Millis(10);

#[derive(Clone, Debug, Default)]
pub(crate) struct Scope {
    pub(crate) servers: usize,
    /// The founders, which are the first servers.
    pub(crate) founders: Membership,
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
    pub(crate) clients: &'static [&'static [Operation]],
    /// The membership change that operators may request, until the voters have changed.
    pub(crate) change: Option<&'static str>,
    /// The initial content of the disks.
    pub(crate) disks: Vec<Storage>,
    /// The events at the first server before the initial state. The cluster settles after each of them.
    pub(crate) prologue: Vec<Event>,
    /// Conditions that some state must satisfy, to show that the scope covers them.
    pub(crate) goals: &'static [Condition],
    pub(crate) mutant: Option<node::Mutant>,
}

impl Scope {
    /// A new cluster with elections only, up to a number of terms.
    pub(crate) fn elections(servers: usize, terms: u64) -> Self {
        let founders = Membership::of_voters((1..=servers).map(id));
        Self { servers, founders, terms, old_requests: true, ..Self::default() }
    }

    /// Starts with the first server as leader, after its first entry is replicated.
    pub(crate) fn led(servers: usize, terms: u64) -> Self {
        Self { prologue: vec![Event::Election], ..Self::elections(servers, terms) }
    }

    /// The leader has added further servers as learners, such as `+4 +5`, and another change may follow.
    pub(crate) fn changing(mut self, learners: &'static str, change: &'static str) -> Self {
        self.prologue.push(Event::Change(learners));
        Self { servers: self.servers + learners.split(' ').count(), change: Some(change), ..self }
    }

    /// Starts a server from this disk.
    pub(crate) fn start(&self, server: usize, storage: Storage) -> Host {
        let mut config = Config { mutant: self.mutant, ..Config::new(id(server), HEARTBEAT, ELECTION) };
        if self.one_by_one {
            (config.limits.append_bytes, config.limits.inflight_messages) = (1, 1);
        }
        let mut host = Host { storage, ..Host::default() };
        host.start(config, &self.founders, Millis(0), Jitter(0));
        host.core.iter_mut().for_each(|core| core.rebase());
        host
    }
}
