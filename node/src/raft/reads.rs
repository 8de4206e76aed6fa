//! Linearizable reads without a log entry: ReadIndex (thesis, section 6.4) and optional lease reads (section
//! 6.4.1).
//!
//! A read records the commit index. After a majority has confirmed that this node was still the leader when
//! the read arrived, and after that index is applied, the read is answered. Waiting reads share one round of
//! heartbeats. A round confirms only the reads that arrived before it was sent: a response to an older
//! heartbeat says nothing about later reads (etcd-io/etcd#20418). The commit index of a new leader may be too
//! old until an entry of its own term is committed, so reads wait for that.
//!
//! # Leases
//! With `Config::lease_reads` every heartbeat starts a round. A follower that answers it does not vote for
//! another node for one election timeout (`Core::is_bound_by_lease`). So a leader whose round was answered by
//! a majority may answer reads from its own state for nearly one election timeout, **counted from when the
//! round was sent**. After the lease has expired, reads use ReadIndex.
//!
//! **Assumption about clocks:** within one election timeout, the clocks of any two nodes advance at rates
//! that differ by at most [`DRIFT_PERCENT`] percent, also while a machine is suspended. The clock must be
//! monotonic, not the time of day. If this does not hold, reads may be stale; nothing else depends on it.
//!
//! A lease ends when the leader steps down, and when it sends `TimeoutNow`: voters then ignore the lease, and
//! the message may be delayed (tikv/raft-rs#234). After that the leader uses no lease for the rest of its
//! term.

use std::collections::VecDeque;

use super::types::{Index, Millis, NodeId, RequestId, Round};
use super::{Core, Response, Role};
use crate::mutant::mutant;

/// The maximum difference between the rates of two clocks.
const DRIFT_PERCENT: u64 = 10;
/// The rounding error of two times in whole milliseconds.
const ROUNDING_MS: u64 = 2;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Reads {
    /// Reads that arrived after the latest round was sent.
    waiting: Vec<RequestId>,
    /// Unconfirmed rounds, oldest first.
    rounds: VecDeque<ReadRound>,
    /// The latest round that was sent.
    pub(super) latest: Round,
    /// When unconfirmed rounds were sent, oldest first; each may start a lease.
    sent: VecDeque<(Round, Millis)>,
    /// When the latest confirmed round was sent.
    lease_began: Option<Millis>,
    /// Whether the leader uses no lease for the rest of its term.
    pub(super) lease_disabled: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct ReadRound {
    round: Round,
    /// The commit index when the round was sent.
    index: Index,
    requests: Vec<RequestId>,
}

impl Reads {
    /// All unanswered reads.
    pub(super) fn into_requests(self) -> impl Iterator<Item = RequestId> {
        self.rounds.into_iter().flat_map(|round| round.requests).chain(self.waiting)
    }

    /// Starts a new round, which the caller sends.
    pub(super) fn begin_round(&mut self, now: Millis) {
        self.latest = Round(self.latest.0 + 1);
        self.sent.push_back((self.latest, now));
    }

    fn has_lease(&self, now: Millis, election: Millis) -> bool {
        let lasts = Millis((election.0 * (100 - DRIFT_PERCENT) / 100).saturating_sub(ROUNDING_MS));
        !self.lease_disabled && self.lease_began.is_some_and(|began| now.since(began) < lasts)
    }
}

impl Core {
    pub(super) fn read(&mut self, request: RequestId) {
        if mutant!(self.config, C10) && self.applied == self.snapshots.last_index() {
            return self.outbox.respond(request, Response::ReadReady);
        }
        let Role::Leader(leadership) = &mut self.role else {
            return self.outbox.respond(request, Response::NotLeader(self.leader));
        };
        if mutant!(self.config, C1) {
            return self.outbox.respond(request, Response::ReadReady);
        }
        let in_rounds: usize = leadership.reads.rounds.iter().map(|round| round.requests.len()).sum();
        if leadership.reads.waiting.len() + in_rounds >= self.config.limits.pending_reads {
            return self.outbox.respond(request, Response::Overloaded);
        }
        leadership.reads.waiting.push(request);
    }

    /// Answers the waiting reads if the lease is valid, else sends a heartbeat round for them. Runs after
    /// `apply`.
    pub(super) fn open_read_round(&mut self) {
        let Role::Leader(leadership) = &mut self.role else { return };
        let reads = &mut leadership.reads;
        let current = self.log.term_at(self.commit) == Some(self.hard_state.term) || mutant!(self.config, C3);
        if reads.waiting.is_empty() || !current {
            return;
        }
        if self.config.lease_reads && reads.has_lease(self.now, self.config.election) {
            self.outbox.answer_reads(None, self.commit, &reads.waiting);
            return reads.waiting.clear();
        }
        if reads.rounds.len() >= self.config.limits.read_rounds {
            return;
        }
        reads.begin_round(self.now);
        let requests = std::mem::take(&mut reads.waiting);
        reads.rounds.push_back(ReadRound { round: reads.latest, index: self.commit, requests });
        self.send_heartbeats();
        // A single voter is a majority on its own and receives no replies.
        self.respond_to_reads();
    }

    /// Answers the reads of confirmed rounds. Runs after `apply`, so that their index is applied.
    pub(super) fn respond_to_reads(&mut self) {
        let Role::Leader(leadership) = &mut self.role else { return };
        if leadership.reads.sent.is_empty() {
            return;
        }
        let (progress, latest) = (&leadership.progress, leadership.reads.latest);
        let round_of = |id: NodeId| progress.get(&id).map_or(latest, |peer| peer.confirmed);
        let Some(confirmed) = self.log.members().quorum_value(round_of) else {
            return;
        };
        let reads = &mut leadership.reads;
        while let Some((_, sent)) = reads.sent.pop_front_if(|(round, _)| *round <= confirmed) {
            reads.lease_began = Some(sent);
        }
        while let Some(round) = reads.rounds.pop_front_if(|round| round.round <= confirmed) {
            let is_applied = round.index <= self.applied || mutant!(self.config, C5);
            assert!(is_applied, "invariant: committed entries are applied before reads");
            self.outbox.answer_reads(Some(round.round), round.index, &round.requests);
        }
    }
}
