//! Keeps the faults of the user from destroying data, and from taking more of an existing cluster than one node that it can spare.
//!
//! A schedule draws only selectors that fit (`setting::CustomLimits`), but faults overlap, heals fail, and a stored schedule may
//! name any nodes. So these checks come right before each injection.

use std::time::Duration;

use futures_util::future::join_all;
use history::NodeId;
use internal::lists::distinct;
use machine::process::{Place, READY_LIMIT};

use crate::Cluster;
use crate::faults::fault::{NODES_PREFIX, Request};
use crate::faults::members::wipe::{others, others_are_whole};
use crate::terms::quorum::spare_of_existing;
use crate::terms::skip::Skip;

/// How long a loss waits for the other nodes to catch up, in election timeouts. No other fault starts meanwhile.
const SETTLE_UNITS: u32 = 10;
/// How long an existing node may take to show that it is up.
const ANSWER_LIMIT: Duration = Duration::from_secs(2);

/// The selector of a fault that deletes data, if it differs from the scheduled one.
///
/// Nothing shows that a node without `applied` has its data again. So every loss hits the same node, also in the next run.
pub(super) async fn fixed_selector(
    request: &Request<'_>,
    cluster: &dyn Cluster,
    name: &str,
) -> Result<Option<String>, Skip> {
    if !["one", "leader"].contains(&request.selector) {
        return Ok(None);
    }

    let pool = request.pool(cluster).await?;
    let loses_data = |node: &NodeId| cluster.custom_fault(name, node).is_some_and(|fault| fault.loses_data);
    let is_fixed = pool.iter().any(|node| loses_data(node) && !cluster.reports_progress(node));
    Ok(pool.first().filter(|_| is_fixed).map(|node| format!("{NODES_PREFIX}{node}")))
}

/// Makes sure that all other nodes of its role have their data, and that no other node is losing its own.
pub(super) async fn can_lose_data(cluster: &dyn Cluster, node: &NodeId) -> Result<(), Skip> {
    let processes = cluster.processes();
    no_loss_beside(cluster, std::slice::from_ref(node))?;
    others_are_whole(cluster, node)?;
    if let Some(silent) = silent_beside(cluster, std::slice::from_ref(node)).await.first() {
        return Err(Skip(format!("{silent} does not answer, so {node} keeps its data")));
    }

    // This also covers a node that an earlier run has emptied.
    let others = others(cluster, node);
    if cluster.reports_progress(node) && !others.is_empty() {
        cluster.settle(&others, cluster.election_timeout() * SETTLE_UNITS).await.map_err(Skip)?;
        for other in others.iter().filter(|other| processes.votes(other)) {
            processes.set_place(other, Place::Settled);
        }
    }

    match others.iter().find(|other| !processes.is_settled(other)) {
        Some(other) => Err(Skip(format!(
            "{other} has lost its data, and is not known to have caught up; `applied` in [status] shows that"
        ))),
        None => Ok(()),
    }
}

/// Waits until a node has the data again that it has lost. Returns a remark for the evidence.
///
/// Another fault may delay that, so it is no failure. The next loss asks again.
pub(super) async fn catch_up(cluster: &dyn Cluster, node: &NodeId) -> String {
    if !cluster.reports_progress(node) {
        return "; without `applied` in [status], no other node loses its data".to_owned();
    }

    match cluster.settle(std::slice::from_ref(node), READY_LIMIT).await {
        Ok(()) => {
            cluster.processes().set_place(node, Place::Settled);
            "; it has caught up".to_owned()
        }
        Err(reason) => format!("; it has not caught up yet: {reason}"),
    }
}

/// Whether at most one node is down with these, and its role has a quorum without it. A node that is not known to have caught up
/// counts as down.
/// Faults of the clients' links do not count, because other users of a cluster do not notice them.
pub(super) fn leaves_quorum(cluster: &dyn Cluster, victims: &[NodeId]) -> bool {
    let processes = cluster.processes();
    let is_gone =
        |node: &&NodeId| victims.contains(node) || !processes.is_active(node) || !processes.is_settled(node);

    let roles = cluster.roles();
    let gone = roles.all().iter().flat_map(|role| &role.nodes).filter(is_gone).count();
    victims.iter().filter_map(|node| roles.of(node)).all(|role| gone <= spare_of_existing(role))
}

/// Makes sure of that, and that no other node is losing its data.
pub(super) async fn quorum_is_kept(cluster: &dyn Cluster, victims: &[NodeId]) -> Result<(), Skip> {
    let silent = silent_beside(cluster, victims).await;
    no_loss_beside(cluster, victims)?;
    if leaves_quorum(cluster, &[victims, &silent].concat()) {
        return Ok(());
    }

    let cause = silent.first().map(|node| format!("{node} does not answer, so ")).unwrap_or_default();
    Err(Skip(format!(
        "{cause}the existing cluster could lose its quorum or a shard; --quorum at-most allows that"
    )))
}

/// The other nodes of their roles that are down although no fault has hit them. The run does not see the exit of an existing node.
async fn silent_beside(cluster: &dyn Cluster, victims: &[NodeId]) -> Vec<NodeId> {
    let processes = cluster.processes();
    let mut nodes = distinct(victims.iter().flat_map(|victim| others(cluster, victim)));
    nodes.retain(|node| {
        !victims.contains(node) && processes.is_active(node) && processes.identity(node).is_none()
    });

    let answers = join_all(nodes.iter().map(|node| cluster.wait_ready(node, ANSWER_LIMIT))).await;
    nodes.into_iter().zip(answers).filter(|(_, answer)| answer.is_err()).map(|(node, _)| node).collect()
}

/// A fault that takes the data of a node keeps it locked until it is healed.
fn no_loss_beside(cluster: &dyn Cluster, victims: &[NodeId]) -> Result<(), Skip> {
    let processes = cluster.processes();
    let is_losing = |node: &NodeId| {
        !victims.contains(node) && !processes.is_settled(node) && processes.try_lock(node).is_none()
    };

    match processes.nodes().into_iter().find(is_losing) {
        Some(node) => Err(Skip(format!("{node} has lost its data, and is not back yet"))),
        None => Ok(()),
    }
}
