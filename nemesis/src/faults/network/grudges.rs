//! Grudges: which node receives nothing from which other, as sets of directed links.

use std::collections::BTreeSet;

use history::NodeId;
use machine::links::{Endpoint, Link};

use crate::terms::quorum::{majority, minority};

/// The links that a partition cuts.
pub(crate) type Grudges = BTreeSet<Link>;

/// Two groups without any link between them.
pub(crate) fn split(one: &[NodeId], other: &[NodeId]) -> Grudges {
    one.iter().flat_map(|a| other.iter().flat_map(move |b| Link::both(a, b))).collect()
}

/// The first half against the rest, in the given order.
pub(crate) fn halves(nodes: &[NodeId]) -> Grudges {
    let (one, other) = nodes.split_at(nodes.len() / 2);
    split(one, other)
}

/// One node against all others.
pub(crate) fn isolate(node: &NodeId, nodes: &[NodeId]) -> Grudges {
    split(std::slice::from_ref(node), &others(node, nodes))
}

/// Two separate halves, and the first node, which stays connected to both.
pub(crate) fn bridge(nodes: &[NodeId]) -> Grudges {
    nodes.split_first().map_or_else(Grudges::new, |(_, rest)| halves(rest))
}

/// Every node receives from a majority, itself included, and no two from the same one: each from its neighbours on a
/// ring, in the given order.
pub(crate) fn majorities_ring(nodes: &[NodeId]) -> Grudges {
    let (count, senders) = (nodes.len(), majority(nodes.len()));
    let first = (senders - 1) / 2;
    let mut grudges = Grudges::new();
    for (receiver, destination) in nodes.iter().enumerate() {
        let receives = |source: usize| (source + count - receiver + first) % count < senders;
        let cut = (0..count).filter(|&source| !receives(source));
        grudges.extend(cut.map(|source| Link::new(&nodes[source], destination)));
    }
    grudges
}

/// A node that sends but does not receive.
pub(crate) fn deaf(node: &NodeId, nodes: &[NodeId]) -> Grudges {
    others(node, nodes).iter().map(|other| Link::new(other, node)).collect()
}

/// A node that receives but does not send.
pub(crate) fn mute(node: &NodeId, nodes: &[NodeId]) -> Grudges {
    others(node, nodes).iter().map(|other| Link::new(node, other)).collect()
}

/// Beside its isolation, the answers of the node do not reach the clients: it accepts requests that it cannot complete.
pub(crate) fn strand(node: &NodeId, isolation: Grudges) -> Grudges {
    isolation.into_iter().chain([Link::new(node, Endpoint::Clients)]).collect()
}

/// The node with a minority of the others against the rest.
pub(crate) fn minority_of(node: &NodeId, nodes: &[NodeId]) -> Grudges {
    let others = others(node, nodes);
    let (few, rest) = others.split_at(minority(nodes.len()).saturating_sub(1).min(others.len()));
    let with_node: Vec<NodeId> = few.iter().chain([node]).cloned().collect();
    split(&with_node, rest)
}

/// A minority of the others against the node with the rest.
pub(crate) fn minority_without(node: &NodeId, nodes: &[NodeId]) -> Grudges {
    let others = others(node, nodes);
    let (few, rest) = others.split_at(minority(nodes.len()).min(others.len()));
    let with_node: Vec<NodeId> = rest.iter().chain([node]).cloned().collect();
    split(few, &with_node)
}

/// The node is cut off from all clients.
pub(crate) fn cut_clients(node: &NodeId) -> Grudges {
    Link::both(Endpoint::Clients, node).into()
}

fn others(node: &NodeId, nodes: &[NodeId]) -> Vec<NodeId> {
    nodes.iter().filter(|other| *other != node).cloned().collect()
}

#[cfg(test)]
mod tests {
    use machine::SeededRng;

    use super::*;

    fn nodes(count: usize) -> Vec<NodeId> {
        (1..=count).map(NodeId::numbered).collect()
    }

    /// The nodes from which a node receives, itself included.
    fn senders(receiver: &NodeId, nodes: &[NodeId], grudges: &Grudges) -> BTreeSet<NodeId> {
        nodes.iter().filter(|source| !grudges.contains(&Link::new(*source, receiver))).cloned().collect()
    }

    #[test]
    fn each_node_receives_from_those_of_its_shape() {
        let [three, four, five, six, seven] = [3, 4, 5, 6, 7].map(nodes);
        for (all, grudges, expected) in [
            (&five, halves(&five), "12 12 345 345 345"),
            (&five, isolate(&five[4], &five), "1234 1234 1234 1234 5"),
            (&three, bridge(&three), "123 12 13"),
            (&five, bridge(&five), "12345 123 123 145 145"),
            (&six, bridge(&six), "123456 123 123 1456 1456 1456"),
            (&three, deaf(&three[0], &three), "1 123 123"),
            (&three, mute(&three[0], &three), "123 23 23"),
            (&four, minority_of(&four[0], &four), "1 234 234 234"),
            (&five, minority_of(&five[0], &five), "12 12 345 345 345"),
            (&seven, minority_of(&seven[0], &seven), "123 123 123 4567 4567 4567 4567"),
            (&four, minority_without(&four[0], &four), "134 2 134 134"),
            (&five, minority_without(&five[0], &five), "145 23 23 145 145"),
            (&seven, minority_without(&seven[0], &seven), "1567 234 234 234 1567 1567 1567"),
        ] {
            let digits = |node| senders(node, all, &grudges).iter().map(|sender| &sender.0[1..]).collect();
            assert_eq!(all.iter().map(digits).collect::<Vec<String>>().join(" "), expected);
        }
    }

    #[test]
    fn every_node_of_the_ring_sees_a_different_majority() {
        for count in [3, 4, 5, 7] {
            let all = SeededRng::new(9).shuffled(&nodes(count));
            let grudges = majorities_ring(&all);
            let views: BTreeSet<_> = all.iter().map(|node| senders(node, &all, &grudges)).collect();
            assert_eq!(views.len(), count, "no two majorities are the same");
            assert!(views.iter().all(|view| view.len() == majority(count)));
            assert!(all.iter().all(|node| senders(node, &all, &grudges).contains(node)));
        }
    }
}
