//! Recognizes replies among the TCP segments that one node sends to another.
//!
//! A segment with data begins a reply if it acknowledges more than the last such segment did. So the request
//! of a lost reply has certainly arrived, and the segments of the other direction are not needed.

use std::collections::HashMap;

use super::frame;
use crate::links::replies::{Loss, Replies};
use crate::links::table::LinkView;
use crate::rng::SeededRng;

/// The connections that one node has accepted from another.
#[derive(Debug)]
pub(super) struct Conversations {
    /// The link of their requests.
    pub(super) requests: LinkView,
    by_ports: HashMap<[u8; 4], Conversation>,
    rng: SeededRng,
}

#[derive(Debug)]
struct Conversation {
    /// The end of the requests that had arrived at the last reply.
    answered: u32,
    replies: Replies,
    /// A reply was lost. Its other segments and its retransmissions must not arrive either.
    loss: Option<Loss>,
}

impl Conversations {
    pub(super) fn new(requests: LinkView, seed: u64) -> Self {
        Self { requests, by_ports: HashMap::new(), rng: SeededRng::new(seed) }
    }

    /// Whether a packet belongs to a lost reply.
    pub(super) fn loss(&mut self, packet: &[u8]) -> Option<Loss> {
        let segment = frame::segment(packet)?;
        if segment.is_first || segment.is_reset {
            self.by_ports.remove(&segment.ports);
        }
        let acknowledged = segment.acknowledged?;

        if segment.is_first {
            let replies = Replies::new(&mut self.rng, frame::is_probe(packet));
            let accepted = Conversation { answered: acknowledged, replies, loss: None };
            self.by_ports.insert(segment.ports, accepted);
            self.requests.counters.lock().switched.made += usize::from(!frame::is_probe(packet));
        }

        let conversation = self.by_ports.get_mut(&segment.ports)?;
        if acknowledged != conversation.answered && conversation.loss.is_none() {
            conversation.replies.asked_again();
            if frame::carried_bytes(packet) > 0 {
                conversation.answered = acknowledged;
                conversation.loss =
                    conversation.replies.begin_next(&self.requests, frame::carried_bytes(packet));
            }
            if conversation.loss.is_some() {
                self.requests.tracker.broken(segment.as_reply());
            }
            if conversation.loss == Some(Loss::Reset) {
                self.requests.tracker.closed(segment.as_reply());
            }
        }
        conversation.loss
    }

    /// Whether a packet has to wait with a late reply. Bare acknowledgements pass, as they do from a slow server.
    pub(super) fn hold(&self, packet: &[u8]) -> bool {
        let Some(segment) = frame::segment(packet).filter(|_| frame::carried_bytes(packet) > 0) else {
            return false;
        };
        let is_held = |one: &Conversation| {
            one.replies.are_held(&self.requests) || self.requests.tracker.is_silent(segment.as_reply())
        };
        self.by_ports.get(&segment.ports).is_some_and(is_held)
    }

    /// Reports what a client has received.
    pub(super) fn delivered(&self, packet: &[u8]) {
        let Some(segment) = frame::segment(packet).filter(|_| !frame::is_probe(packet)) else { return };
        let tracker = &self.requests.tracker;
        let id = segment.as_reply();

        if segment.is_first && segment.acknowledged.is_some() {
            tracker.accepted(id);
        }
        if frame::carried_bytes(packet) > 0 && self.by_ports.contains_key(&segment.ports) {
            tracker.answered(id);
        }
        if segment.is_last || segment.is_reset {
            tracker.ended(id);
        }
        if segment.is_reset {
            tracker.closed(id);
        }
    }
}
