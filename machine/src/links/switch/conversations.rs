//! Recognizes replies among the TCP segments that one node sends to another.
//!
//! A segment with data begins a reply if it acknowledges more than the last such segment did. So the request
//! of a lost reply has certainly arrived, and the segments of the other direction are not needed.

use std::collections::HashMap;

use super::frame;
use crate::links::replies::Replies;
use crate::links::table::LinkView;
use crate::rng::SeededRng;

/// The connections that one node has accepted from another.
#[derive(Debug)]
pub(super) struct Conversations {
    /// The link of their requests.
    requests: LinkView,
    by_ports: HashMap<[u8; 4], Conversation>,
    rng: SeededRng,
}

#[derive(Debug)]
struct Conversation {
    /// The end of the requests that had arrived at the last reply.
    answered: u32,
    replies: Replies,
    /// A reply was lost. Its other segments and its retransmissions must not arrive either.
    is_broken: bool,
}

impl Conversations {
    pub(super) fn new(requests: LinkView, seed: u64) -> Self {
        Self { requests, by_ports: HashMap::new(), rng: SeededRng::new(seed) }
    }

    /// Whether a packet belongs to a lost reply.
    pub(super) fn loses(&mut self, packet: &[u8]) -> bool {
        let Some(segment) = frame::segment(packet) else { return false };
        if segment.is_first || segment.is_reset {
            self.by_ports.remove(&segment.ports);
        }
        let Some(acknowledged) = segment.acknowledged else { return false };

        if segment.is_first {
            let replies = Replies::new(self.rng.fraction(), frame::is_probe(packet));
            let accepted = Conversation { answered: acknowledged, replies, is_broken: false };
            self.by_ports.insert(segment.ports, accepted);
        }

        let Some(conversation) = self.by_ports.get_mut(&segment.ports) else { return false };
        let is_reply = frame::carried_bytes(packet) > 0 && acknowledged != conversation.answered;
        if is_reply && !conversation.is_broken {
            conversation.answered = acknowledged;
            conversation.is_broken = conversation.replies.loses_next(&self.requests);
        }
        conversation.is_broken
    }
}
