//! The protocol core: inputs in, effects out, no I/O.
//!
//! [`Core::step`] takes the time and all inputs since the last call, and returns the effects that the driver
//! must carry out. The core reads no clock, draws no random number, does no I/O and iterates over no hash
//! map, so it is deterministic: the same calls return the same effects.
//!
//! # Order
//! The driver carries out the [`Effects`] of one step in this order: start the write, send the messages,
//! apply the entries, answer the requests. It does not wait for the write: a leader sends entries while it
//! writes them itself (thesis, section 10.2.1). Messages that depend on durability (votes, acknowledgements
//! of appends) are held back until [`Input::Persisted`] reports the write; only then does a leader count
//! itself for a commit. Writes must become durable in the order in which they were issued.
//!
//! # What it guarantees
//! The safety properties of Raft (figure 3) and linearizable reads. A read is answered only after a majority
//! has confirmed the leader in a heartbeat round that started after the read arrived, or under a leader lease
//! if `lease_reads` is set. A proposal is answered with the applied entry, or with "unknown outcome" if the
//! leader loses its leadership first; never with a failure once it is in the log.
//!
//! # Limits
//! Client sessions are part of the state machine, not of the core.
//!
//! Start reading at [`Core::step`], then `election`, `follower`, `leader`, `reads`, `changes`, `snapshots`,
//! `leader_transfer`, `data_loss`.

mod changes;
mod data_loss;
mod election;
mod follower;
mod interface;
mod leader;
mod leader_transfer;
mod log;
mod membership;
mod message;
mod outbox;
mod progress;
mod reads;
mod snapshots;
mod types;

use std::collections::BTreeSet;

pub use self::interface::{
    Committed, Config, Counted, Effects, Input, Limits, Persist, ReadBasis, Response, RoleName, Status, Store,
};
use self::leader::Leadership;
pub use self::log::Log;
pub use self::membership::{Change, ChangeError, Membership};
pub use self::message::{Append, AppendReply, Body, Chunk, Message};
use self::outbox::Outbox;
use self::progress::Progress;
use self::snapshots::Snapshots;
pub use self::types::{
    Entry, HardState, Index, IoId, Jitter, LogPosition, Millis, NODE_ID_BYTES, NodeId, Nonce, Payload,
    RequestId, Round, Snapshot, Term,
};
use crate::mutant::mutant;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Role {
    Follower,
    PreCandidate { granted: BTreeSet<NodeId> },
    Candidate { granted: BTreeSet<NodeId> },
    Leader(Box<Leadership>),
}

impl Role {
    /// What a leader knows of its followers; nothing in other roles.
    fn followers(&self) -> impl Iterator<Item = (NodeId, &Progress)> {
        let known = if let Self::Leader(leadership) = self { Some(&leadership.progress) } else { None };
        known.into_iter().flatten().map(|(id, progress)| (*id, progress))
    }

    /// What a leader knows of a follower.
    fn progress(&mut self, follower: NodeId) -> Option<&mut Progress> {
        match self {
            Self::Leader(leadership) => leadership.progress.get_mut(&follower),
            _ => None,
        }
    }
}

/// The Raft state machine of one node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Core {
    config: Config,
    /// Term and vote in memory. The durable values are older while writes are in flight.
    hard_state: HardState,
    log: Log,
    snapshots: Snapshots,
    commit: Index,
    applied: Index,
    role: Role,
    /// The leader of the current term.
    leader: Option<NodeId>,
    /// When the last message from that leader arrived.
    last_leader_contact: Millis,
    now: Millis,
    last_tick: Millis,
    jitter: Jitter,
    /// When this node starts a pre-vote if it has not heard from a leader.
    election_deadline: Millis,
    /// Set while this node may have lost entries or votes that it acknowledged.
    damaged: Option<Nonce>,
    outbox: Outbox,
    /// Pending proposals of earlier terms, by index; only mutant B7 keeps them.
    #[cfg(feature = "mutants")]
    orphans: std::collections::BTreeMap<Index, RequestId>,
}

impl Core {
    /// Creates a node from recovered storage. The log of a new node is empty and has the founders as members,
    /// or no members if the node waits to be added. `snapshot` is required if the log does not begin at index
    /// 1.
    ///
    /// # Panics
    /// If the log has a later term than `hard_state`, or begins after the end of the snapshot.
    pub fn new(
        config: Config,
        hard_state: HardState,
        log: Log,
        snapshot: Option<Snapshot>,
        now: Millis,
        jitter: Jitter,
    ) -> Self {
        #[cfg(feature = "mutants")]
        let (hard_state, log) = Self::recover_as_mutant(&config, hard_state, log);
        let applied = snapshot.as_ref().map_or(LogPosition::default(), |snapshot| snapshot.last);
        assert!(log.base().index <= applied.index, "invariant: the snapshot covers the compacted entries");
        assert!(
            log.last().term <= hard_state.term,
            "invariant: the term is stored before entries of that term"
        );
        let mut core = Self {
            config,
            hard_state,
            log,
            snapshots: Snapshots::recovered(snapshot),
            commit: applied.index,
            applied: applied.index,
            role: Role::Follower,
            leader: None,
            last_leader_contact: now,
            now,
            last_tick: now,
            jitter,
            election_deadline: now,
            damaged: None,
            outbox: Outbox::default(),
            #[cfg(feature = "mutants")]
            orphans: std::collections::BTreeMap::new(),
        };
        core.reset_election_deadline();
        core
    }

    /// Drops the recovered state that mutants lose.
    #[cfg(feature = "mutants")]
    fn recover_as_mutant(config: &Config, hard_state: HardState, mut log: Log) -> (HardState, Log) {
        if mutant!(config, F10) {
            log.truncate_from(log.base().index.next());
        }
        let stored = log.last().term;
        let forgets = mutant!(config, F10) || mutant!(config, A2) && stored < hard_state.term;
        (if forgets { HardState { term: stored, vote: None } } else { hard_state }, log)
    }

    /// Processes the inputs that arrived until `now` and returns their effects.
    pub fn step(&mut self, now: Millis, inputs: impl IntoIterator<Item = Input>) -> Effects {
        self.now = self.now.max(now);
        for input in inputs {
            self.handle(input);
        }
        self.apply();
        self.complete_change();
        self.respond_to_reads();
        self.open_read_round();
        self.replicate();
        self.step_down_if_removed();
        self.write();
        self.outbox.release();
        std::mem::take(&mut self.outbox.effects)
    }

    pub fn status(&self) -> Status {
        let role = match self.role {
            Role::Follower => RoleName::Follower,
            Role::PreCandidate { .. } => RoleName::PreCandidate,
            Role::Candidate { .. } => RoleName::Candidate,
            Role::Leader(_) => RoleName::Leader,
        };
        let (term, leader) = (self.hard_state.term, self.leader);
        let (last, base) = (self.log.last(), self.log.base());
        let (commit, applied, damaged) = (self.commit, self.applied, self.is_damaged());
        Status { role, term, leader, commit, applied, last, base, damaged }
    }

    pub fn config(&self) -> &Config {
        &self.config
    }

    pub fn log(&self) -> &Log {
        &self.log
    }

    pub fn hard_state(&self) -> HardState {
        self.hard_state
    }

    /// Sets all remembered times to zero, so that the time of the next step decides which timeouts have
    /// passed. Renumbers pending writes from 1 and merges equal messages that wait for the disk.
    ///
    /// The core only compares times with times and write numbers with write numbers. A model checker
    /// recognizes a visited state by equality, so states that differ only in absolute values must be equal.
    pub fn rebase(&mut self) {
        [self.now, self.last_tick, self.last_leader_contact, self.election_deadline] = [Millis(0); 4];
        if let Role::Leader(leadership) = &mut self.role {
            leadership.reset_times();
        }
        self.outbox.rebase();
    }

    fn handle(&mut self, input: Input) {
        match input {
            Input::Tick(jitter) => self.tick(jitter),
            Input::Receive { from, message } => self.receive(from, message),
            Input::Persisted(io) => self.persisted(io),
            Input::Propose(request, command) => self.propose(request, command),
            Input::Read(request) => self.read(request),
            Input::Change(request, change) => self.change(request, &change),
            Input::Transfer(request, to) => self.transfer(request, to),
            Input::Snapshot { applied, state } => self.snapshot(applied, state),
            Input::Stored(last) => self.stored(last),
        }
    }

    fn tick(&mut self, jitter: Jitter) {
        self.jitter = jitter;
        let gap = self.now.since(self.last_tick);
        self.last_tick = self.now;
        if matches!(self.role, Role::Leader(_)) {
            return self.tick_leader();
        }
        // After a pause of this process, messages of the leader may still wait in the socket buffers.
        if gap >= self.config.election || !self.may_campaign() {
            return self.reset_election_deadline();
        }
        if self.now >= self.election_deadline {
            self.start_pre_vote();
        }
    }

    fn receive(&mut self, from: NodeId, message: Message) {
        // Messages from non-members are processed too: this node may lack the entry that adds the sender
        // (thesis, section 4.1). Only votes and acknowledgements of members are counted.
        if from == self.config.id {
            return;
        }
        if message.term > self.hard_state.term {
            if self.is_disruptive(&message.body) {
                return;
            }
            self.adopt_term(message.term);
        }
        if message.term < self.hard_state.term {
            if message.body.is_request() {
                self.send(from, Body::Outdated);
            }
            return;
        }
        if let Some(progress) = self.role.progress(from) {
            progress.last_contact = self.now;
        }
        match message.body {
            Body::PreVote { last } => self.on_pre_vote(from, last),
            Body::PreVoteReply { granted } => self.on_pre_vote_reply(from, granted),
            Body::Vote { last, transferred } => self.on_vote(from, last, transferred),
            Body::VoteReply { granted } => self.on_vote_reply(from, granted),
            Body::Append(append) => self.on_append(from, append),
            Body::AppendReply(reply) => self.on_append_reply(from, reply),
            Body::Heartbeat { commit, round } => self.on_heartbeat(from, commit, round),
            Body::HeartbeatReply { round } => self.on_heartbeat_reply(from, round),
            Body::Chunk(chunk) => self.on_chunk(from, chunk),
            Body::ChunkReply { transfer, received } => self.on_chunk_reply(from, transfer, received),
            Body::TimeoutNow => self.on_timeout_now(from),
            Body::Damaged { nonce, matched } => self.on_damaged(from, nonce, matched),
            Body::Restored { nonce } => self.on_restored(from, nonce),
            Body::Outdated => {}
        }
    }

    fn send(&mut self, to: NodeId, body: Body) {
        self.outbox.send(to, Message { term: self.hard_state.term, body });
    }

    /// Sends the message once the current log, term and vote are durable.
    fn send_when_durable(&mut self, to: NodeId, body: Body) {
        let message = Message { term: self.hard_state.term, body };
        self.outbox.hold(to, message, self.log.has_unwritten());
    }

    fn write(&mut self) {
        if self.log.has_unwritten() || self.outbox.has_changes() {
            let unwritten = self.log.take_unwritten();
            let vote = self.hard_state.vote.filter(|_| !mutant!(self.config, A1));
            let stored = HardState { vote, ..self.hard_state };
            self.outbox.persist(stored, self.log.last_index(), unwritten);
            if mutant!(self.config, B11)
                && let Role::Leader(leadership) = &mut self.role
            {
                leadership.own_durable = self.log.last_index();
            }
        }
    }

    fn persisted(&mut self, io: IoId) {
        self.outbox.durable(io);
        #[cfg(feature = "mutants")]
        if mutant!(self.config, B17) {
            self.outbox.durable_up_to(io.last);
        }
        if io.term != self.hard_state.term {
            return;
        }
        match &mut self.role {
            Role::Candidate { granted } => {
                granted.insert(self.config.id);
                self.become_leader_if_elected();
            }
            Role::Leader(leadership) => {
                leadership.own_durable = leadership.own_durable.max(io.last);
                self.advance_commit();
            }
            Role::Follower | Role::PreCandidate { .. } => {}
        }
    }

    fn apply(&mut self) {
        while self.applied < self.commit {
            self.applied = self.applied.next();
            let entry =
                self.log.get(self.applied).expect("invariant: a committed entry is in the log").clone();
            let request = self.take_proposal(&entry).or_else(|| self.take_change(&entry));
            self.outbox.effects.committed.push(Committed { entry, request });
            // The core applies entries in the step that commits them. This mutant applies one entry per step,
            // so that reads can overtake.
            if mutant!(self.config, C5) {
                break;
            }
        }
    }
}
