//! Recovery of a node that has lost data which it had acknowledged.
//!
//! A damaged node neither votes nor campaigns, and its acknowledgements do not count. Instead of the usual
//! replies its leader gets [`Body::Damaged`]: a nonce of this process, and how far the log matches. On a new
//! nonce the leader resets its progress of that node, stops counting it, and appends a no-op entry, the
//! *barrier*. The leader sends [`Body::Restored`] once the barrier is stored by the node and by so many other
//! voters that every quorum contains one of them. From then on the node is a full member again.
//!
//! # Why this is safe
//! To the other nodes the damaged node looks like one that is partitioned and has an intact disk. Their
//! actions are therefore a valid run of Raft. A leader of a later term than the barrier's was elected with
//! the vote of a node that had stored the barrier, so it has the barrier too. This is the argument for leader
//! completeness (Raft, section 5.4.3). It does not need a majority: half of an even number of voters
//! suffices.
//! * *Lost entries that were acknowledged.* The leaders that received such acknowledgements led before the
//!   barrier was created, hence not in a later term. Entries that are committed with the help of these
//!   acknowledgements, even afterwards, precede the barrier in the log, which the node has stored.
//! * *Lost votes in later terms.* The candidate requested the vote before the barrier was created, and its
//!   log does not change during its campaign. It lacks the barrier, so it is never elected, and a second vote
//!   in its term does not create a second leader.
//! * *Lost votes in the barrier's term or earlier.* The node records a vote for its leader in this term, and
//!   votes in no earlier term.
//!
//! Neither the log nor the term needs to survive.
//!
//! # Limits
//! If a majority is damaged, no barrier can be committed and the cluster is unavailable until an operator
//! decides which data to keep. The leader rejects a membership change whose majority would need a node that
//! it knows to be damaged. A change that began earlier is committed when that node has recovered. If the
//! leader fails first, no leader can be elected without that node: the cluster is safe but unavailable.

use super::message::{AppendReply, Body};
use super::types::{HardState, Index, NodeId, Nonce, Payload};
use super::{Core, Role};

/// The entry that a damaged follower must store before its acknowledgements count again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Barrier {
    /// The process that reported the damage.
    pub(crate) nonce: Nonce,
    pub(crate) index: Index,
    /// Whether the follower counts again.
    pub(crate) is_passed: bool,
}

impl Core {
    /// Marks the recovered state as possibly incomplete; call it before the first step. Every process of a
    /// node needs a different nonce.
    pub fn mark_damaged(&mut self, nonce: Nonce) {
        self.damaged = Some(nonce);
    }

    /// Whether this node may have lost data that it acknowledged.
    pub fn is_damaged(&self) -> bool {
        self.damaged.is_some()
    }

    /// Acknowledges the log up to `matched` to the leader, once it is durable.
    pub(super) fn acknowledge(&mut self, leader: NodeId, matched: Index) {
        let reply = match self.damaged {
            Some(nonce) => Body::Damaged { nonce, matched: Some(matched) },
            None => Body::AppendReply(AppendReply::Accepted { matched }),
        };
        self.send_when_durable(leader, reply);
    }

    /// Handles the report of a damaged follower whose log matches up to `matched`.
    pub(super) fn on_damaged(&mut self, from: NodeId, nonce: Nonce, matched: Option<Index>) {
        let Role::Leader(leadership) = &mut self.role else { return };
        let Some(progress) = leadership.progress.get_mut(&from) else {
            return;
        };
        let Some(barrier) = progress.barrier.filter(|barrier| barrier.nonce == nonce) else {
            // The log must not grow during a leadership transfer. The follower repeats its report.
            if leadership.leader_transfer.is_none() {
                let last = self.log.last_index();
                let index = self.log.append(self.hard_state.term, Payload::Noop).index;
                progress.reset_after_data_loss(Barrier { nonce, index, is_passed: false }, last);
            }
            return;
        };
        if let Some(matched) = matched {
            progress.accepted(matched);
        }
        let is_stored = progress.matched >= barrier.index;
        // Every future leader must have the barrier, which is an entry of the current term.
        let is_in_every_quorum = self.commit >= barrier.index
            || self.log.members().every_quorum_has(|id| leadership.stored_by(id) >= barrier.index);
        if let Some(progress) = self.role.progress(from).filter(|_| is_stored && is_in_every_quorum) {
            progress.barrier = Some(Barrier { is_passed: true, ..barrier });
            self.advance_commit();
            self.send(from, Body::Restored { nonce });
        }
    }

    /// The leader confirms that this node has recovered.
    pub(super) fn on_restored(&mut self, from: NodeId, nonce: Nonce) {
        if self.damaged == Some(nonce) && self.leader == Some(from) {
            self.damaged = None;
            self.set_hard_state(HardState { vote: Some(from), ..self.hard_state });
            self.outbox.restored = true;
        }
    }
}
