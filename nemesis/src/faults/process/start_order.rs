//! Keeps the order of `after` when nodes are started again, and reverses it when they are stopped.
//!
//! Many programs exit when their database is missing at their start. The description has ruled that out, so
//! causing it would be a false alarm.

use std::cmp::Reverse;

use history::NodeId;
use internal::lists::Order;
use machine::process::READY_LIMIT;
use machine::wait::Deadline;

use crate::Cluster;
use crate::terms::quorum::reached_quorum;

/// The nodes in the order of their roles.
pub(crate) fn for_start(cluster: &dyn Cluster, nodes: &[NodeId]) -> Vec<NodeId> {
    let roles = cluster.roles();
    let mut nodes = nodes.to_vec();
    nodes.order_by_key(|node| roles.position_of(node));
    nodes
}

/// The nodes with those of the last role first, so that none sees a role end that it starts after.
pub(crate) fn for_stop(cluster: &dyn Cluster, nodes: &[NodeId]) -> Vec<NodeId> {
    let roles = cluster.roles();
    let mut nodes = nodes.to_vec();
    nodes.order_by_key(|node| Reverse(roles.position_of(node)));
    nodes
}

/// For each role that a node starts after, the quorum that it reaches.
fn earlier_quorums(cluster: &dyn Cluster, node: &NodeId) -> Vec<Vec<NodeId>> {
    let roles = cluster.roles();
    let earlier = roles.of(node).into_iter().flat_map(|role| &role.after);
    earlier.map(|role| reached_quorum(cluster, node, role)).collect()
}

/// Whether a node reaches the roles that it starts after, or has a restart policy for the case that it does not.
pub(super) fn may_start(cluster: &dyn Cluster, node: &NodeId) -> bool {
    cluster.processes().has_restart_policy(node) || !earlier_quorums(cluster, node).iter().any(Vec::is_empty)
}

/// Waits for the nodes of these roles that are getting ready.
pub(crate) async fn wait_for_starting_roles(cluster: &dyn Cluster, node: &NodeId) {
    for earlier in earlier_quorums(cluster, node).concat() {
        if cluster.processes().restarting().contains(&earlier) {
            // The fault that has started it reports a failure.
            _ = cluster.wait_ready(&earlier, READY_LIMIT).await;
        }
    }
}

/// The same for a node without a process. It also waits, for a limited time, until faults give these roles back.
pub(crate) async fn wait_for_earlier_roles(cluster: &dyn Cluster, node: &NodeId) {
    let processes = cluster.processes();
    let deadline = Deadline::after(READY_LIMIT);
    let is_blocked = || processes.is_disturbed(node) && !may_start(cluster, node);

    while !processes.is_running(node) {
        let was_blocked = is_blocked();
        wait_for_starting_roles(cluster, node).await;

        if !(was_blocked || is_blocked()) || deadline.wait_or(()).await.is_err() {
            return;
        }
    }
}
