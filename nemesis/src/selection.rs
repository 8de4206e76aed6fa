//! Chooses the nodes of a process fault: `one`, `leader`, `working-leader`, `minority`, `majority`, `all`, or `nodes n1
//! n2`.
//!
//! It also knows whether a majority of the members is up and connected. A removed node is no member.

use history::NodeId;
use tokio::sync::OwnedMutexGuard;

use crate::fault::{NODES_PREFIX, Request, Skip, retry};
use crate::links::Rule;
use crate::rng::SeededRng;
use crate::{Cluster, Endpoint, Link};

/// How long to wait for a leader when none is known.
const LEADER_LIMIT_UNITS: u32 = 1;
/// How long to wait for a leader that reaches a majority.
const SUCCESSOR_LIMIT_UNITS: u32 = 4;

/// Whether a fault can be applied to a node.
type Eligible<'a> = &'a (dyn Fn(&NodeId) -> bool + Sync);

pub(crate) struct Victims {
    pub(crate) nodes: Vec<NodeId>,
    pub(crate) locks: Vec<OwnedMutexGuard<()>>,
}

impl Victims {
    /// Chooses among the nodes that are `eligible`, and locks them: no other fault can choose them then.
    pub(crate) async fn choose(
        request: &Request<'_>,
        cluster: &dyn Cluster,
        eligible: Eligible<'_>,
    ) -> Result<Self, Skip> {
        let mut victims = Self { nodes: chosen(request, cluster, eligible).await?, locks: Vec::new() };
        for node in &victims.nodes {
            let lock = cluster.processes().try_lock(node);
            let lock = lock.ok_or_else(|| Skip(format!("{node} is locked by another fault")))?;
            victims.locks.push(lock);

            // The choice may have waited for a leader, and a fault at an event does not wait for others.
            if !eligible(node) {
                return Err(Skip(format!("another fault has stopped {node} meanwhile")));
            }
        }
        victims.nodes.sort();
        Ok(victims)
    }

    /// Chooses among the nodes that run and are not paused. If the fault needs a simulated disk, they must have one.
    pub(crate) async fn active(request: &Request<'_>, cluster: &dyn Cluster) -> Result<Self, Skip> {
        let has_disk =
            |node: &NodeId| !request.kind.needs_disks() || cluster.processes().disk(node).is_some();
        Self::choose(request, cluster, &|node| cluster.processes().is_active(node) && has_disk(node)).await
    }

    /// The node of a fault that affects one at a time.
    pub(crate) fn only_one(&self) -> Result<NodeId, Skip> {
        match &self.nodes[..] {
            [node] => Ok(node.clone()),
            _ => Err(Skip("only one node at a time can be affected".to_owned())),
        }
    }
}

/// Chooses among the nodes that are `eligible`, whatever other faults do with them.
pub(crate) async fn chosen(
    request: &Request<'_>,
    cluster: &dyn Cluster,
    eligible: Eligible<'_>,
) -> Result<Vec<NodeId>, Skip> {
    let processes = cluster.processes();
    let all = processes.nodes();
    let candidates: Vec<NodeId> =
        all.iter().filter(|node| !processes.is_away(node) && eligible(node)).cloned().collect();
    let count = match request.selector {
        "one" => 1,
        "minority" => minority(all.len()),
        "majority" => majority(all.len()),
        "all" => candidates.len(),
        "working-leader" => return Ok(vec![working_leader(cluster, &candidates).await?]),
        "leader" => {
            let leader = leader(cluster).await?;
            let down = Skip(format!("the leader {leader} is down or paused"));
            return if candidates.contains(&leader) { Ok(vec![leader]) } else { Err(down) };
        }
        named => {
            let names =
                named.strip_prefix(NODES_PREFIX).ok_or_else(|| request.unknown_selector())?.split(' ');
            let find = |name| candidates.iter().find(|node| node.0 == name).cloned();
            let down = |name| Skip(format!("{name} is not a node, or is down or paused"));
            return names.map(|name| find(name).ok_or_else(|| down(name))).collect();
        }
    };
    match SeededRng::new(request.seed).shuffled(&candidates).get(..count) {
        Some([]) => Err(Skip("no node can be chosen, or the cluster is too small".into())),
        Some(first) => Ok(first.to_vec()),
        None => Err(Skip(format!("{count} nodes are needed, but only {} are up", candidates.len()))),
    }
}

/// The leader. A fault often comes during an election that an earlier one has caused, so this waits for the next
/// leader.
pub(crate) async fn leader(cluster: &dyn Cluster) -> Result<NodeId, Skip> {
    let known = || async { cluster.leader().await.ok_or_else(|| Skip("no leader is known".into())) };
    retry(cluster.election_timeout() * LEADER_LIMIT_UNITS, known).await
}

/// A leader that reaches a majority. When there is none, this waits for the successor.
async fn working_leader(cluster: &dyn Cluster, candidates: &[NodeId]) -> Result<NodeId, Skip> {
    let reaches_majority = |leader: &NodeId| candidates.contains(leader) && reaches_majority(cluster, leader);
    let working = || async {
        let leader = cluster.leader().await.filter(reaches_majority);
        leader.ok_or_else(|| Skip("no leader that reaches a majority appeared".into()))
    };
    retry(cluster.election_timeout() * SUCCESSOR_LIMIT_UNITS, working).await
}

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
    let (processes, links) = (cluster.processes(), cluster.links());
    quorum_is_left(
        &processes.members(),
        |node| processes.is_active(node) && !gone.contains(node),
        |link| links.rule(link).held || cut.contains(link),
    )
}

/// Whether a running node is connected in both directions with enough running nodes for a majority.
pub(crate) fn reaches_majority(cluster: &dyn Cluster, node: &NodeId) -> bool {
    let (processes, links) = (cluster.processes(), cluster.links());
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
    let (processes, links) = (cluster.processes(), cluster.links());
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
