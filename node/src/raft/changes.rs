//! Membership changes by joint consensus (Raft, section 6).
//!
//! The leader appends the joint configuration, which needs both majorities. When it is committed, the leader
//! appends the new configuration; when that is committed, the change is complete. Learners are added and
//! removed in one step, because they do not vote. A new leader completes an unfinished change. A
//! configuration takes effect as soon as it is in a log (see `log`).
//!
//! A removed leader stays in office until the change is committed, without counting itself, and then steps
//! down.

use super::membership::{Change, ChangeError, Membership};
use super::types::{Entry, Index, Payload, RequestId};
use super::{Core, Response, Role};
use crate::mutant::mutant;

impl Core {
    pub(super) fn change(&mut self, request: RequestId, change: &Change) {
        let Role::Leader(leadership) = &self.role else {
            return self.outbox.respond(request, Response::NotLeader(self.leader));
        };
        if leadership.leader_transfer.is_some() {
            return self.outbox.respond(request, Response::Overloaded);
        }
        match self.changed_members(change) {
            Ok(members) => {
                self.append_members(members);
                if let Role::Leader(leadership) = &mut self.role {
                    leadership.change = Some(request);
                }
            }
            Err(error) => self.outbox.respond(request, Response::ChangeRejected(error)),
        }
    }

    fn changed_members(&self, change: &Change) -> Result<Membership, ChangeError> {
        // Without an entry of its own term, a leader may not know the latest committed members (Ongaro,
        // raft-dev, 2015).
        let is_early = self.log.term_at(self.commit) != Some(self.hard_state.term);
        if is_early && !mutant!(self.config, F1) {
            return Err(ChangeError::TooEarly);
        }
        // A change that is committed but not applied has not been answered yet.
        if self.log.members_since() > self.applied && !mutant!(self.config, F7) {
            return Err(ChangeError::Pending);
        }
        let before = self.log.members();
        let members = if mutant!(self.config, F7) { &before.leave_joint() } else { before };
        let members = members.with_change(change)?;
        let at_once =
            mutant!(self.config, F1) && members.voters.symmetric_difference(&before.voters).count() == 1;
        let uncounted = self.role.followers().filter(|(_, progress)| !progress.is_counted());
        let uncounted: Vec<_> = uncounted.map(|(id, _)| id).collect();
        if !uncounted.is_empty() && !members.has_quorum(|id| !uncounted.contains(&id)) {
            return Err(ChangeError::Behind(uncounted[0]));
        }
        match change.promote.iter().find(|&&id| !self.has_caught_up(id)) {
            Some(&behind) => Err(ChangeError::Behind(behind)),
            None if at_once => Ok(members.leave_joint()),
            None => Ok(members),
        }
    }

    /// Whether a learner is so close to the end of the log that commits will not wait for it after its
    /// promotion.
    fn has_caught_up(&self, learner: super::NodeId) -> bool {
        let needed = Index(self.log.last_index().0.saturating_sub(self.config.limits.promotion_lag).max(1));
        self.active_followers().any(|(id, progress)| id == learner && progress.matched >= needed)
    }

    fn append_members(&mut self, members: Membership) {
        self.log.append(self.hard_state.term, Payload::Members(members));
        self.track_members();
    }

    /// Leaves a committed joint configuration, also one of an earlier leader.
    pub(super) fn complete_change(&mut self) {
        let committed = self.log.members_since() <= self.commit;
        if matches!(self.role, Role::Leader(_)) && committed && self.log.members().is_joint() {
            self.append_members(self.log.members().leave_joint());
        }
    }

    /// The request whose change is completed by this entry.
    pub(super) fn take_change(&mut self, entry: &Entry) -> Option<RequestId> {
        let completes = matches!(&entry.payload, Payload::Members(members) if !members.is_joint());
        match &mut self.role {
            Role::Leader(leadership) if completes => leadership.change.take(),
            _ => None,
        }
    }

    /// Steps down when the removal of this leader is committed. Runs after `replicate`, so that the followers
    /// learn of the commit.
    pub(super) fn step_down_if_removed(&mut self) {
        let committed = self.log.members_since() <= self.commit;
        let removed = !self.log.members().votes(self.config.id);
        if matches!(self.role, Role::Leader(_)) && committed && removed {
            self.send_heartbeats();
            self.become_follower(None);
        }
    }
}
