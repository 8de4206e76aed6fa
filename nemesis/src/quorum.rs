//! Whether a majority of the members is up and connected. A removed node is not a member.
//!
//! The answers follow from the state of processes and links. The system under test is not asked.

use history::NodeId;

use crate::links::Rule;
use crate::{Cluster, Endpoint, Link};

pub(crate) fn majority(nodes: usize) -> usize {
    nodes / 2 + 1
}

/// The size of the largest minority, 0 for clusters of one or two.
pub(crate) fn minority(nodes: usize) -> usize {
    nodes.saturating_sub(1) / 2
}

/// Whether some running node is connected in both directions with enough others for a majority, as a leader must be.
pub(crate) fn quorum_is_left(
    nodes: &[NodeId],
    is_up: impl Fn(&NodeId) -> bool,
    is_cut: impl Fn(&Link) -> bool,
) -> bool {
    let talks = |one: &NodeId, other: &NodeId| one == other || !Link::both(one, other).iter().any(&is_cut);
    let up: Vec<&NodeId> = nodes.iter().filter(|node| is_up(node)).collect();
    up.iter().any(|one| up.iter().filter(|other| talks(one, other)).count() >= majority(nodes.len()))
}

/// The same for the current cluster without the nodes `gone` and the links `cut`.
pub(crate) fn quorum_is_left_after(cluster: &dyn Cluster, gone: &[NodeId], cut: &[Link]) -> bool {
    let processes = cluster.processes();
    let links = cluster.links();
    quorum_is_left(
        &processes.members(),
        |node| processes.is_active(node) && !gone.contains(node),
        |link| links.rule(link).held || cut.contains(link),
    )
}

/// Whether a running node is connected in both directions with enough running nodes for a majority.
pub(crate) fn reaches_majority(cluster: &dyn Cluster, node: &NodeId) -> bool {
    let processes = cluster.processes();
    let links = cluster.links();
    let nodes = processes.members();

    let is_open = |other: &NodeId| !Link::both(node, other).iter().any(|link| links.rule(link).held);
    let reached =
        nodes.iter().filter(|other| processes.is_active(other) && (*other == node || is_open(other)));
    nodes.contains(node) && processes.is_active(node) && reached.count() >= majority(nodes.len())
}

/// Whether clients are cut off from all members.
pub(crate) fn is_idle(cluster: &dyn Cluster) -> bool {
    let is_held = |link: &Link| cluster.links().rule(link).held;
    let is_cut_off = |node: &NodeId| Link::both(node, Endpoint::Clients).iter().any(is_held);
    cluster.processes().members().iter().all(is_cut_off)
}

/// Whether clients can expect answers: their own links and those of a running majority are undisturbed.
pub(crate) fn is_undisturbed(cluster: &dyn Cluster) -> bool {
    let processes = cluster.processes();
    let links = cluster.links();
    let is_disturbed = |link: &Link| links.rule(link) != Rule::OPEN;

    let members = processes.members();
    let reaches_clients = |node: &NodeId| !Link::both(node, Endpoint::Clients).iter().any(is_disturbed);

    members.iter().all(reaches_clients)
        && quorum_is_left(&members, |node| processes.is_active(node), is_disturbed)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(count: usize) -> Vec<NodeId> {
        (1..=count).map(NodeId::numbered).collect()
    }

    #[test]
    fn majority_and_minority_make_up_odd_clusters() {
        for count in [1, 3, 5, 7] {
            assert_eq!(majority(count) + minority(count), count);
        }
        assert_eq!((majority(4), minority(4)), (3, 1));
    }

    #[test]
    fn quorum_is_lost_with_the_majority_only() {
        let all = nodes(3);
        assert!(quorum_is_left(&all, |node| *node != all[0], |_| false));
        assert!(!quorum_is_left(&all, |node| *node == all[0], |_| false));
    }

    #[test]
    fn one_cut_direction_is_enough_to_separate_two_nodes() {
        let all = nodes(3);
        let into_first = |link: &Link| link.destination == (&all[0]).into();
        assert!(quorum_is_left(&all, |_| true, into_first), "the other two are whole");
        assert!(!quorum_is_left(&all, |node| *node != all[1], into_first));
    }
}
