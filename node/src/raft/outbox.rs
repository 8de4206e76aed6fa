//! Collects the effects of a step, and holds messages that must wait for the disk.
//!
//! A vote or an acknowledgement may be sent only when the state that it confirms is durable. Held messages of
//! an earlier term are dropped: the entry that they acknowledge may have been replaced before it was written.

use std::collections::VecDeque;

use super::message::{Body, Message};
use super::types::{HardState, Index, IoId, NodeId, Round};
use super::{AppendReply, Effects, Persist, ReadBasis, RequestId, Response};

/// A message that waits until the write with this sequence number is durable.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Held {
    sequence: u64,
    to: NodeId,
    message: Message,
}

/// The effects of the current step, and the held messages.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Outbox {
    pub(super) effects: Effects,
    held: VecDeque<Held>,
    issued: u64,
    durable: u64,
    /// Term or vote changed and must be written in this step.
    pub(super) hard_state_changed: bool,
    /// Storage may discard the entries up to here, with the write of this step.
    pub(super) compact_to: Option<Index>,
    /// Storage may clear its damage mark, with the write of this step.
    pub(super) restored: bool,
}

impl Outbox {
    /// Sends the message at the end of the step.
    pub(crate) fn send(&mut self, to: NodeId, message: Message) {
        self.effects.messages.push((to, message));
    }

    /// Holds the message until all issued writes, including that of this step, are durable.
    pub(crate) fn hold(&mut self, to: NodeId, message: Message, log_changed: bool) {
        let upcoming = u64::from(log_changed || self.hard_state_changed);
        self.held.push_back(Held { sequence: self.issued + upcoming, to, message });
    }

    /// Whether the step must write something other than entries.
    pub(crate) fn has_changes(&self) -> bool {
        self.hard_state_changed || self.compact_to.is_some() || self.restored
    }

    /// Drops the held messages of the term that ends.
    pub(crate) fn term_ended(&mut self) {
        self.held.clear();
    }

    /// Issues the write of this step, which includes the changes of the log.
    pub(crate) fn persist(&mut self, hard_state: HardState, last: Index, log_changes: Persist) {
        self.issued += 1;
        let changed = std::mem::take(&mut self.hard_state_changed);
        self.effects.persist = Some(Persist {
            io: IoId { sequence: self.issued, term: hard_state.term, last },
            hard_state: changed.then_some(hard_state),
            compact_to: self.compact_to.take(),
            restored: std::mem::take(&mut self.restored),
            ..log_changes
        });
    }

    pub(crate) fn durable(&mut self, io: IoId) {
        assert!(io.sequence <= self.issued, "invariant: only issued writes become durable");
        self.durable = self.durable.max(io.sequence);
    }

    /// Mutant B17 regards all entries up to `last` as durable, even if they have replaced the written ones.
    #[cfg(feature = "mutants")]
    pub(crate) fn durable_up_to(&mut self, last: Index) {
        let durable = self.durable;
        let covered = |held: &&mut Held| held.acknowledged().is_some_and(|matched| matched <= last);
        self.held.iter_mut().filter(covered).for_each(|held| held.sequence = held.sequence.min(durable));
    }

    /// Sends the held messages whose writes are durable. Of several acknowledgements to one leader only the
    /// last is sent.
    pub(crate) fn release(&mut self) {
        while let Some(held) = self.held.pop_front_if(|held| held.sequence <= self.durable) {
            let superseded =
                self.held.front().is_some_and(|next| next.sequence <= self.durable && next.supersedes(&held));
            if !superseded {
                self.send(held.to, held.message);
            }
        }
    }

    pub(crate) fn respond(&mut self, request: RequestId, response: Response) {
        self.effects.responses.push((request, response));
    }

    /// Answers reads at the commit index `index`, after a confirmed round or under a lease.
    pub(crate) fn answer_reads(&mut self, round: Option<Round>, index: Index, requests: &[RequestId]) {
        self.effects.reads.push(ReadBasis { round, index, requests: requests.len() });
        requests.iter().for_each(|&request| self.respond(request, Response::ReadReady));
    }

    /// Renumbers pending writes from 1 and removes duplicates of held messages: the network may duplicate
    /// messages anyway.
    pub(crate) fn rebase(&mut self) {
        for held in std::mem::take(&mut self.held) {
            if !self.held.iter().any(|earlier| (earlier.to, &earlier.message) == (held.to, &held.message)) {
                self.held.push_back(Held { sequence: held.sequence - self.durable, ..held });
            }
        }
        self.issued -= self.durable;
        self.durable = 0;
    }
}

impl Held {
    fn supersedes(&self, earlier: &Held) -> bool {
        self.to == earlier.to && earlier.acknowledged().is_some_and(|old| self.acknowledged() >= Some(old))
    }

    fn acknowledged(&self) -> Option<Index> {
        match self.message.body {
            Body::AppendReply(AppendReply::Accepted { matched }) => Some(matched),
            _ => None,
        }
    }
}
