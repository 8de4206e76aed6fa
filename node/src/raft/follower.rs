//! Log replication at a follower: check, truncate, append, acknowledge.

use super::message::{Append, AppendReply, Body};
use super::types::{Entry, HardState, Index, LogPosition, NodeId, Round};
use super::{Core, Role};
use crate::mutant::mutant;

impl Core {
    /// Accepts `from` as the leader of the current term.
    pub(super) fn follow(&mut self, from: NodeId) {
        assert!(!matches!(self.role, Role::Leader(_)), "invariant: a term has one leader (election safety)");
        if mutant!(self.config, A8) && matches!(self.role, Role::Candidate { .. }) {
            self.set_hard_state(HardState { vote: None, ..self.hard_state });
        }
        self.become_follower(Some(from));
        self.last_leader_contact = self.now;
        self.reset_election_deadline();
    }

    pub(super) fn on_heartbeat(&mut self, from: NodeId, commit: Index, round: Round) {
        self.follow(from);
        if let Some(nonce) = self.damaged {
            return self.send(from, Body::Damaged { nonce, matched: None });
        }
        // The leader limits `commit` to what this node has acknowledged as durable in this term. Only a new member without a log
        // may get a heartbeat that was sent to its removed predecessor of the same name.
        let last = self.log.last_index();
        let is_new_member = last == Index(0) && self.log.members().voters.is_empty();
        assert!(
            commit <= last || is_new_member,
            "invariant: this node's log lacks entries that it acknowledged; its data was lost or replaced"
        );
        self.commit = self.commit.max(commit.min(last));
        self.send(from, Body::HeartbeatReply { round });
    }

    /// `AppendEntries` (Raft, figure 2, rules 2 to 5).
    pub(super) fn on_append(&mut self, from: NodeId, append: Append) {
        self.follow(from);
        if !self.has_previous(append.previous) {
            let (previous, hint) = (append.previous.index, self.log.match_hint(append.previous));
            return self.send(from, Body::AppendReply(AppendReply::Rejected { previous, hint }));
        }
        if mutant!(self.config, B3) && append.previous.index >= self.log.base().index {
            self.log.truncate_from(append.previous.index.next());
        }
        let base = self.log.base().index;
        // Entries covered by the snapshot are committed, so the leader has the same ones.
        let matched = Index(append.previous.index.0 + append.entries.len() as u64).max(base);
        for entry in append.entries.into_iter().filter(|entry| entry.index > base) {
            self.store_entry(entry);
        }
        // Entries after `matched` may conflict with the leader's log, so they are not committed.
        let compared = if mutant!(self.config, B2) { self.log.last_index() } else { matched };
        self.commit = self.commit.max(append.commit.min(compared));
        let matched = if mutant!(self.config, B12) { self.log.last_index() } else { matched };
        if mutant!(self.config, B8) {
            return self.send(from, Body::AppendReply(AppendReply::Accepted { matched }));
        }
        self.acknowledge(from, matched);
    }

    fn has_previous(&self, previous: LogPosition) -> bool {
        if mutant!(self.config, B5) {
            return previous.index <= self.log.last_index();
        }
        previous.index < self.log.base().index || self.log.term_at(previous.index) == Some(previous.term)
    }

    /// Appends an entry unless the log has it. Only a conflict truncates the log: a delayed append must not
    /// remove the entries of a newer one.
    fn store_entry(&mut self, entry: Entry) {
        match self.log.term_at(entry.index) {
            Some(term) if term == entry.term => return,
            Some(_) => {
                assert!(entry.index > self.commit, "invariant: a committed entry is never replaced");
                #[cfg(feature = "mutants")]
                if mutant!(self.config, B4) {
                    return self.log.overwrite(entry);
                } else if mutant!(self.config, F5) {
                    self.log.truncate_keeping_members(entry.index);
                    return self.log.push(entry);
                }
                self.log.truncate_from(entry.index);
            }
            None => {}
        }
        self.log.push(entry);
    }
}
