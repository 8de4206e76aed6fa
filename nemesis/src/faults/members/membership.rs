//! Removes members by the cluster's own interface, and adds them again as new members with empty data directories.
//!
//! | selector | what it does |
//! |---|---|
//! | `remove one`, `remove follower`, `remove leader` | removes one member, and adds it again at the heal |
//! | `replace one` | removes one member and adds it again at once |
//! | `shrink minority` | removes a minority one after the other, and adds it again one after the other |
//!
//! A majority of all nodes stays up and connected, so the remaining members have a quorum. While other faults prevent
//! that, or another node is removed or has not caught up, the fault waits for a while and is then skipped. Evidence: a
//! node other than the one that executed the request does not list the member, by a linearizable read, and the process
//! of the removed member has exited or answers no such read. A removed process may exit, and its log messages are
//! tolerated. Healed: see [`Member::rejoin`].

use async_trait::async_trait;
use history::NodeId;
use machine::wait::retry;

use crate::Cluster;
use crate::faults::description::{Description, Need, Removes, resolve};
use crate::faults::fault::{Activity, Fault, FaultError, Request, Resolved, Scope};
use crate::faults::members::{Change, Member};
use crate::faults::selection::Victims;
use crate::terms::lists::list;
use crate::terms::quorum::{leaders, minority};
use crate::terms::skip::Skip;

pub(crate) const MEMBERSHIP: Description = Description {
    needs: &[Need::OFFERED],
    selectors: &[
        "remove leader",
        "remove leader",
        "remove follower",
        "remove one",
        "replace one",
        "shrink minority",
    ],
    min_nodes: |selector| if selector.starts_with("shrink") { 5 } else { 3 },
    removes: Removes::By(|selector, nodes| if selector.starts_with("shrink") { minority(nodes) } else { 1 }),
    details: "`raft` and `etcd` offer it; a description needs `[members]` and `applied`. At most a minority \
              is removed at a time, and the next node leaves only when the last one has caught up. If the \
              system refuses to add a member again, the run continues without that member, and the report \
              quotes the reason. No response for 30 s, with every fault healed and all other members up, is \
              a violation (`unavailable`). Verified by another node that no longer lists the member.",
    ..Description::new(
        "membership",
        "removes members from the cluster, and adds them again with empty data directories",
        resolve::<ChangeMembers>,
    )
};

/// How long to wait for other faults that prevent the removal, in election timeouts. No other fault starts meanwhile.
pub(crate) const PATIENCE_UNITS: u32 = 6;
/// How long to wait for nodes that catch up, as they do after most other faults; in election timeouts.
const CATCH_UP_UNITS: u32 = 4;

struct ChangeMembers {
    victims: Victims,
    /// Whether the nodes are added again at once.
    replaces: bool,
    changes: Vec<Change>,
    is_verified: bool,
}

#[async_trait]
impl Fault for ChangeMembers {
    async fn resolve(request: &Request<'_>, cluster: &dyn Cluster) -> Resolved {
        if !cluster.offers_membership() {
            return Err(Skip("the target offers no changes of members".to_owned()));
        }
        retry(cluster.election_timeout() * PATIENCE_UNITS, || Self::choose(request, cluster)).await
    }

    async fn inject(&mut self, cluster: &dyn Cluster) -> Result<(), FaultError> {
        for node in &self.victims.nodes {
            match (Member { cluster, node }).leave(None).await {
                // A partial removal is a fault too.
                Err(error) if error.is_lost_precondition() && !self.changes.is_empty() => break,
                change => self.changes.push(change?),
            }
        }
        Ok(())
    }

    async fn evidence(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let mut evidence = Vec::new();
        for (node, change) in self.victims.nodes.iter().zip(&self.changes) {
            evidence.push(Member { cluster, node }.gone(change).await?);
        }
        self.is_verified = true;
        Ok(list(evidence))
    }

    async fn while_active(&mut self, cluster: &dyn Cluster, activity: &Activity) -> Result<(), FaultError> {
        if self.replaces {
            activity.record(None, self.heal(cluster).await?).await;
        }
        Ok(())
    }

    fn effect(&self, _cluster: &dyn Cluster) -> Option<String> {
        let left = self.victims.nodes.iter().take(self.changes.len());
        self.is_verified.then(|| format!("{} left the cluster", list(left)))
    }

    async fn heal(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let mut back = Vec::new();
        for node in &self.victims.nodes {
            back.push(Member { cluster, node }.rejoin(None).await?);
        }
        Ok(list(back))
    }
}

impl ChangeMembers {
    async fn choose(request: &Request<'_>, cluster: &dyn Cluster) -> Resolved {
        all_are_settled(cluster).await?;
        let chosen = request.split_variant()?;
        if !["remove", "replace", "shrink"].contains(&chosen.variant) {
            return Err(request.unknown_selector());
        }
        let is_follower = chosen.selector == "follower";
        let spared = if is_follower { leaders(cluster).await } else { Vec::new() };
        let selector = if is_follower { "one" } else { chosen.selector };
        let eligible = |node: &NodeId| {
            cluster.processes().is_active(node) && cluster.can_remove(node) && !spared.contains(node)
        };
        let victims = Victims::choose(&Request { selector, ..*request }, cluster, &eligible).await?;
        let scope = Scope::of_nodes(&chosen, cluster, &victims.nodes, &victims.nodes);
        if !scope.leaves_quorum {
            return Err(Skip(format!("no majority would be left without {}", list(&victims.nodes))));
        }
        let replaces = chosen.variant == "replace";
        Ok((scope, Box::new(Self { victims, replaces, changes: Vec::new(), is_verified: false })))
    }
}

/// Two faults that each take the members or the data of a minority could break the quorum for good.
pub(crate) async fn all_are_settled(cluster: &dyn Cluster) -> Result<(), Skip> {
    let processes = cluster.processes();
    for node in processes.nodes() {
        if !processes.is_settled(&node) {
            return Err(Skip(format!("{node} is not a member at this moment, or has not caught up")));
        }
        if processes.is_active(&node) {
            is_whole(cluster, &node).await?;
        }
    }
    Ok(())
}

/// Waits for the same, and for nodes that are down or paused, because they may have lost data.
pub(crate) async fn all_are_whole(cluster: &dyn Cluster) -> Result<(), Skip> {
    let look = || async {
        for node in cluster.processes().nodes().iter().filter(|node| !cluster.processes().is_active(node)) {
            is_whole(cluster, node).await?;
        }
        all_are_settled(cluster).await
    };
    retry(cluster.election_timeout() * CATCH_UP_UNITS, look).await
}

async fn is_whole(cluster: &dyn Cluster, node: &NodeId) -> Result<(), Skip> {
    let lacks = || Skip(format!("{node} does not confirm that it has everything that it acknowledged"));
    cluster.is_whole(node).await.then_some(()).ok_or_else(lacks)
}
