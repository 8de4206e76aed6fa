//! A network that loses, duplicates, delays and reorders messages, and can be partitioned.

use std::collections::BTreeSet;

use super::rng::Rng;
use node::raft::{Message, NodeId};

/// The maximum number of messages in flight; further ones are lost.
const MESSAGES: usize = 200;
const LOST_PERCENT: usize = 3;
const DUPLICATED_PERCENT: usize = 3;

type Packet = (NodeId, NodeId, Message);

#[derive(Default)]
pub(crate) struct Network {
    in_flight: Vec<Packet>,
    /// One side of a partition; empty if there is none.
    isolated: BTreeSet<NodeId>,
    /// Whether the partition delays messages, as TCP does, instead of dropping them.
    delays: bool,
    delayed: Vec<Packet>,
}

impl Network {
    pub(crate) fn send(&mut self, from: NodeId, to: NodeId, message: Message) {
        if self.in_flight.len() < MESSAGES {
            self.in_flight.push((from, to, message));
        }
    }

    /// The number of messages in flight.
    pub(crate) fn load(&self) -> usize {
        self.in_flight.len()
    }

    /// Delivers a random message, unless it is lost or delayed.
    pub(crate) fn deliver(&mut self, rng: &mut Rng) -> Option<Packet> {
        if self.in_flight.is_empty() {
            return None;
        }
        let packet = self.in_flight.swap_remove(rng.below(self.in_flight.len()));
        if self.isolated.contains(&packet.0) != self.isolated.contains(&packet.1) {
            if self.delays && self.delayed.len() < MESSAGES {
                self.delayed.push(packet);
            }
            return None;
        }
        if rng.percent(DUPLICATED_PERCENT) {
            self.in_flight.push(packet.clone());
        }
        (!rng.percent(LOST_PERCENT)).then_some(packet)
    }

    pub(crate) fn split(&mut self, nodes: &[NodeId], rng: &mut Rng) {
        self.heal();
        self.delays = rng.percent(50);
        self.isolated = nodes.iter().copied().filter(|_| rng.percent(50)).collect();
    }

    /// Ends the partition and releases delayed messages.
    pub(crate) fn heal(&mut self) {
        self.isolated.clear();
        self.in_flight.append(&mut self.delayed);
    }

    /// Drops all messages in flight.
    pub(crate) fn clear(&mut self) {
        self.in_flight.clear();
        self.delayed.clear();
    }
}
