//! Leadership transfer (thesis, section 3.10).
//!
//! The leader rejects new proposals, waits until the target has its whole log, and sends it `TimeoutNow` to
//! start an election at once. Voters grant that election although the old leader is active, so the leader
//! uses no lease from then on. If the target is not elected within an election timeout, the leader resumes
//! normal operation.

use super::message::Body;
use super::types::{Millis, NodeId, RequestId};
use super::{Core, Response, Role};

/// A leadership transfer in progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct LeaderTransfer {
    pub(super) request: RequestId,
    to: NodeId,
    /// When the leader gives up and accepts proposals again.
    pub(super) deadline: Millis,
    sent: bool,
}

impl Core {
    pub(super) fn transfer(&mut self, request: RequestId, to: Option<NodeId>) {
        let may_lead = |id: &NodeId| self.log.members().voters.contains(id) && *id != self.config.id;
        let eligible = self.active_followers().filter(|(id, progress)| may_lead(id) && progress.is_counted());
        let most_recent = eligible.max_by_key(|(_, progress)| progress.matched).map(|(id, _)| id);
        let to = to.or(most_recent).filter(may_lead);
        let Role::Leader(leadership) = &mut self.role else {
            return self.outbox.respond(request, Response::NotLeader(self.leader));
        };
        if leadership.leader_transfer.is_some() {
            return self.outbox.respond(request, Response::Overloaded);
        }
        let Some(to) = to else {
            return self.outbox.respond(request, Response::NotTransferred);
        };
        let deadline = self.now.plus(self.config.election);
        leadership.leader_transfer = Some(LeaderTransfer { request, to, deadline, sent: false });
        self.send_timeout_now_if_ready();
    }

    /// Sends `TimeoutNow` to the target once it has the whole log.
    pub(super) fn send_timeout_now_if_ready(&mut self) {
        let Role::Leader(leadership) = &mut self.role else { return };
        let Some(transfer) = leadership.leader_transfer.as_mut().filter(|transfer| !transfer.sent) else {
            return;
        };
        let matched = leadership.progress.get(&transfer.to).map(|progress| progress.matched);
        if matched == Some(self.log.last_index()) {
            transfer.sent = true;
            let to = transfer.to;
            // The message may be delayed, and the election that it starts ignores leases.
            leadership.reads.lease_disabled = true;
            self.send(to, Body::TimeoutNow);
        }
    }

    /// Ends a transfer whose deadline has passed; this node continues to lead.
    pub(super) fn abort_expired_transfer(&mut self) {
        let now = self.now;
        if let Role::Leader(leadership) = &mut self.role
            && let Some(transfer) = leadership.leader_transfer.take_if(|transfer| transfer.deadline <= now)
        {
            self.outbox.respond(transfer.request, Response::NotTransferred);
        }
    }

    /// The leader transfers its leadership to this node.
    pub(super) fn on_timeout_now(&mut self, from: NodeId) {
        if self.leader == Some(from) && self.may_campaign() {
            self.campaign(true);
        }
    }
}
