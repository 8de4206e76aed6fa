//! The leader: proposals, replication, commit, heartbeats and check-quorum.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::leader_transfer::LeaderTransfer;
use super::membership::majority;
use super::message::{AppendReply, Body, Message};
use super::progress::{Progress, Source};
use super::reads::Reads;
use super::types::{Entry, Index, LogPosition, Millis, NodeId, Payload, RequestId, Round};
use super::{Core, Counted, Response, Role};
use crate::mutant::mutant;

/// The volatile state of a leader, dropped when it steps down.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Leadership {
    /// The replication progress of every other member.
    pub(super) progress: BTreeMap<NodeId, Progress>,
    /// How far its own log is durable. A leader counts itself for an entry only when that entry is stored
    /// (thesis, section 10.2.1).
    pub(super) own_durable: Index,
    pub(super) reads: Reads,
    /// The request that started the current membership change.
    pub(super) change: Option<RequestId>,
    pub(super) leader_transfer: Option<LeaderTransfer>,
    /// The number of snapshot transfers started so far.
    transfers: u64,
    last_heartbeat: Millis,
    /// Pending proposals by the position of their entry. The term is part of the key because another leader
    /// may have replaced the entry at the same index.
    proposals: BTreeMap<LogPosition, RequestId>,
    proposal_bytes: usize,
}

impl Leadership {
    /// How far a member, which may be the leader itself, has stored the log and counts for a commit.
    pub(super) fn stored_by(&self, id: NodeId) -> Index {
        self.progress.get(&id).map_or(self.own_durable, Progress::counted_index)
    }

    /// Sets all remembered times to zero.
    pub(super) fn reset_times(&mut self) {
        self.last_heartbeat = Millis(0);
        self.progress.values_mut().for_each(|progress| progress.last_contact = Millis(0));
        if let Some(transfer) = &mut self.leader_transfer {
            transfer.deadline = Millis(0);
        }
    }
}

impl Core {
    pub(super) fn become_leader(&mut self) {
        self.role = Role::Leader(Box::new(Leadership {
            // Entries of earlier terms need not be durable here: they are committed together with an entry of
            // this term.
            own_durable: self.log.last_index(),
            last_heartbeat: self.now,
            ..Leadership::default()
        }));
        self.leader = Some(self.config.id);
        self.track_members();
        if !mutant!(self.config, B22) {
            self.log.append(self.hard_state.term, Payload::Noop);
        }
    }

    /// Adds and removes [`Progress`] entries to match the current members.
    pub(super) fn track_members(&mut self) {
        let Role::Leader(leadership) = &mut self.role else { return };
        let (members, last) = (self.log.members(), self.log.last_index());
        leadership.progress.retain(|peer, _| members.contains(*peer));
        for peer in members.members().into_iter().filter(|id| *id != self.config.id) {
            leadership.progress.entry(peer).or_insert_with(|| Progress::new(last, self.now));
        }
    }

    /// The followers from which this leader has heard within an election timeout.
    pub(super) fn active_followers(&self) -> impl Iterator<Item = (NodeId, &Progress)> {
        self.role.followers().filter(|(_, known)| self.now.since(known.last_contact) < self.config.election)
    }

    /// Answers all pending requests of a leader that stepped down.
    pub(super) fn fail_pending_requests(&mut self, leadership: Leadership) {
        for (_position, request) in leadership.proposals {
            #[cfg(feature = "mutants")]
            if mutant!(self.config, B7) {
                self.orphans.insert(_position.index, request);
                continue;
            }
            self.outbox.respond(request, Response::UnknownOutcome);
        }
        for request in leadership.reads.into_requests() {
            self.outbox.respond(request, Response::NoQuorum);
        }
        if let Some(request) = leadership.change {
            self.outbox.respond(request, Response::UnknownOutcome);
        }
        if let Some(transfer) = leadership.leader_transfer {
            self.outbox.respond(transfer.request, Response::Transferred);
        }
    }

    pub(super) fn propose(&mut self, request: RequestId, command: Bytes) {
        let Role::Leader(leadership) = &mut self.role else {
            return self.outbox.respond(request, Response::NotLeader(self.leader));
        };
        let size_bytes = command.len();
        let limits = &self.config.limits;
        // During a transfer the log must not grow: the new leader would overwrite entries that it lacks.
        let too_many =
            leadership.proposals.len() >= limits.pending_proposals || leadership.leader_transfer.is_some();
        if too_many || leadership.proposal_bytes + size_bytes > limits.pending_bytes {
            return self.outbox.respond(request, Response::Overloaded);
        }
        let position = self.log.append(self.hard_state.term, Payload::Command(command));
        #[cfg(feature = "mutants")]
        if mutant!(self.config, B6) {
            return self.outbox.respond(request, Response::Appended(position.index));
        }
        leadership.proposal_bytes += size_bytes;
        leadership.proposals.insert(position, request);
    }

    /// The request that proposed this entry.
    pub(super) fn take_proposal(&mut self, entry: &Entry) -> Option<RequestId> {
        #[cfg(feature = "mutants")]
        if let Some(request) = self.orphans.remove(&entry.index) {
            return Some(request);
        }
        let Role::Leader(leadership) = &mut self.role else { return None };
        let request = leadership.proposals.remove(&entry.position())?;
        leadership.proposal_bytes -= entry.payload.size_bytes();
        Some(request)
    }

    /// Handles a leader's tick: steps down without a quorum (check-quorum, thesis section 6.2) or if its disk
    /// hangs, else sends heartbeats when they are due.
    ///
    /// The check-quorum timeout is the maximum election timeout, so that a short delay does not depose a leader that
    /// its followers still accept. Reads do not depend on it: each has its own round.
    pub(super) fn tick_leader(&mut self) {
        let Role::Leader(leadership) = &mut self.role else { return };
        let (me, now, quorum_timeout) = (self.config.id, self.now, Millis(2 * self.config.election.0));
        let alive =
            |id: NodeId| id == me || now.since(leadership.progress[&id].last_contact) < quorum_timeout;
        // Followers may commit while this disk hangs. Entries that are not stored here stay in memory, so
        // their size is limited.
        let last = self.log.last_index();
        let unstored = last.0 - leadership.own_durable.max(self.log.base().index).0;
        let has_slow_disk = self.log.count_back(last, unstored, self.config.limits.pending_bytes) < unstored;
        if !self.log.members().has_quorum(alive) || has_slow_disk {
            return self.become_follower(None);
        }
        if now.since(leadership.last_heartbeat) >= self.config.heartbeat {
            leadership.last_heartbeat = now;
            if self.config.lease_reads {
                leadership.reads.begin_round(now);
            }
            self.send_heartbeats();
            self.send_to_followers(1, |progress, source, _| progress.heartbeat_probe(source));
        }
        self.abort_expired_transfer();
    }

    /// Sends a heartbeat with the latest read round to every follower.
    pub(super) fn send_heartbeats(&mut self) {
        let Role::Leader(leadership) = &self.role else { return };
        let (term, round) = (self.hard_state.term, leadership.reads.latest);
        for (&peer, progress) in &leadership.progress {
            let body = Body::Heartbeat { commit: self.commit.min(progress.matched), round };
            self.outbox.send(peer, Message { term, body });
        }
    }

    /// Sends every follower the entries or snapshot chunks that its flow control allows.
    pub(super) fn replicate(&mut self) {
        self.send_to_followers(usize::MAX, Progress::next_message);
    }

    /// Sends every follower the messages that `next` produces, at most `limit`.
    fn send_to_followers(
        &mut self,
        limit: usize,
        next: impl Fn(&mut Progress, Source<'_>, &mut u64) -> Option<Body>,
    ) {
        let Role::Leader(leadership) = &mut self.role else { return };
        let snapshot = self.snapshots.latest.as_ref();
        let source = Source { log: &self.log, commit: self.commit, snapshot, limits: &self.config.limits };
        for (&peer, progress) in &mut leadership.progress {
            for body in std::iter::from_fn(|| next(progress, source, &mut leadership.transfers)).take(limit) {
                self.outbox.send(peer, Message { term: self.hard_state.term, body });
            }
        }
    }

    pub(super) fn on_append_reply(&mut self, from: NodeId, reply: AppendReply) {
        let Some(progress) = self.role.progress(from) else {
            return;
        };
        match reply {
            AppendReply::Accepted { matched } => {
                assert!(
                    matched <= self.log.last_index(),
                    "invariant: followers acknowledge only entries that this leader sent"
                );
                if progress.accepted(matched) {
                    self.advance_commit();
                    self.send_timeout_now_if_ready();
                }
            }
            AppendReply::Rejected { previous, hint } => {
                let hint = self.log.match_hint(hint).index;
                progress.rejected(previous, hint);
                // This control goes back even after a stale rejection, and sends entries again.
                if mutant!(self.config, B21) {
                    progress.probe_from(previous.min(hint.next()));
                }
            }
        }
    }

    pub(super) fn on_heartbeat_reply(&mut self, from: NodeId, round: Round) {
        if let Role::Leader(leadership) = &mut self.role
            && let Some(progress) = leadership.progress.get_mut(&from)
        {
            let round = if mutant!(self.config, C4) { leadership.reads.latest } else { round };
            progress.confirmed = progress.confirmed.max(round);
        }
    }

    /// Commits the entries that a majority has stored, provided that the last one is of the current term: an
    /// older entry can be on a majority and still be replaced (Raft, section 5.4.2, figure 8).
    pub(super) fn advance_commit(&mut self) {
        let Role::Leader(leadership) = &self.role else { return };
        let is_mutant = mutant!(self.config, B14);
        let needed = |voters: usize| if is_mutant { (voters / 2).max(1) } else { majority(voters) };
        let members = self.log.members();
        let voters = members.voters.union(&members.outgoing);
        #[cfg(feature = "mutants")]
        let members = match self.config.mutant {
            Some(crate::mutant::Mutant::F2) => &members.leave_joint(),
            Some(crate::mutant::Mutant::F6) => &members.with_learners_voting(),
            _ => members,
        };
        let Some(stored) = members.quorum_value_with(needed, |id| leadership.stored_by(id)) else {
            return;
        };
        let current = self.log.term_at(stored) == Some(self.hard_state.term) || mutant!(self.config, B1);
        if stored > self.commit && current {
            self.commit = stored;
            let stored = voters.map(|&id| (id, leadership.stored_by(id))).collect();
            let counted = Counted { term: self.hard_state.term, index: self.commit, stored };
            self.outbox.effects.counted = Some(counted);
        }
    }

    /// The number of entries that each follower lacks, as far as this leader knows; empty on other nodes.
    pub fn lags(&self) -> impl Iterator<Item = (NodeId, u64)> {
        self.role.followers().map(|(id, known)| (id, self.log.last_index().0.saturating_sub(known.matched.0)))
    }
}
