//! Tells by the traffic whether a node that was away has got the writes that it missed, or something else.
//!
//! The missed writes replace each other. So a snapshot is much smaller than they are, unless it has much other data.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use history::{NodeId, Role};
use machine::links::{Link, Links};

/// What a node receives that gets the missed writes, as a share of what another node received for them. It gets them in
/// larger batches, and without heartbeats.
const USUAL_SHARE: RangeInclusive<f64> = 0.2..=2.0;

/// The bytes that each node of a role has received from the others. All are zero without proxies or a switch.
pub(super) struct Received(BTreeMap<NodeId, usize>);

impl Received {
    pub(super) fn now(links: &Links, role: &Role) -> Self {
        let of_node = |node: &NodeId| {
            let is_from_peer = |link: &Link| {
                link.destination.node() == Some(node)
                    && link.source.node().is_some_and(|source| role.nodes.contains(source))
            };
            (node.clone(), links.total(&is_from_peer, |counters| counters.bytes_out))
        };
        Self(role.nodes.iter().map(of_node).collect())
    }

    /// Whether a node has received far less or far more than its peers since it left.
    pub(super) fn is_unusual(&self, at_departure: &Self, absent: &NodeId) -> bool {
        let since = |node: &NodeId| self.0[node] - at_departure.0[node];
        let of_peers = self.0.keys().filter(|node| *node != absent).map(since).max().unwrap_or(0);
        of_peers > 0 && since(absent) > 0 && !USUAL_SHARE.contains(&(since(absent) as f64 / of_peers as f64))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_much_smaller_or_larger_transfer_is_unusual() {
        let received = |bytes: [usize; 3]| Received((1..).map(NodeId::numbered).zip(bytes).collect());
        let is_unusual = |bytes| received(bytes).is_unusual(&received([100; 3]), &NodeId::numbered(1));

        assert!(is_unusual([150, 1100, 200]) && is_unusual([5000, 1100, 200]));
        assert!(!is_unusual([700, 1100, 200]));
        assert!(!is_unusual([100, 1100, 200]) && !is_unusual([100; 3]));
    }
}
