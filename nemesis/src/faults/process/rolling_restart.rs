//! Restarts one node after the other: each is terminated and restarted, and the next one follows when it answers.
//!
//! The fault stops at most one node at a time. Evidence: the first node exited and answers again with a new process.
//! Effect: at least two nodes were restarted. When its time is over the fault stops, so it may skip some nodes. A node
//! that does not answer after its restart is a failure of the node, and a violation.

use async_trait::async_trait;
use history::NodeId;
use machine::SeededRng;

use crate::Cluster;
use crate::faults::description::{Description, Removes, resolve};
use crate::faults::fault::{Activity, Fault, FaultError, Request, Resolved, Scope};
use crate::faults::process::kill::End;
use crate::faults::process::restart::bring_up;
use crate::faults::selection::Victims;
use crate::terms::lists::list;

pub(crate) const ROLLING_RESTART: Description = Description {
    selectors: &["all"],
    min_nodes: |_| 2,
    removes: Removes::One,
    details: "The fault stops when its time is over, so it may skip nodes. A node that does not answer \
              after its restart is a violation. Verified by the new process.",
    ..Description::new(
        "rolling-restart",
        "restarts one node after the other (SIGTERM), each when the previous one answers",
        resolve::<RollingRestart>,
    )
};

/// The range of the pause between two nodes, in election timeouts.
const REST_UNITS: (f64, f64) = (0.1, 1.0);

struct RollingRestart {
    nodes: Vec<NodeId>,
    rng: SeededRng,
    /// The restarted nodes, in order.
    restarted: Vec<NodeId>,
    tried: usize,
}

#[async_trait]
impl Fault for RollingRestart {
    async fn resolve(request: &Request<'_>, cluster: &dyn Cluster) -> Resolved {
        // Each node is locked again for its restart, so the locks of the choice are released here.
        let eligible = |node: &NodeId| cluster.processes().is_active(node);
        let chosen = Victims::choose(request, cluster, &eligible).await?.nodes;
        let nodes = SeededRng::new(request.seed).shuffled(&chosen);
        let leaves_quorum =
            nodes.iter().all(|node| request.leaves_quorum(cluster, std::slice::from_ref(node), &[]));
        let scope = Scope { leaves_quorum, ..Scope::of_nodes(request, cluster, &nodes, &[]) };
        Ok((scope, Box::new(Self { nodes, rng: request.rng(), restarted: Vec::new(), tried: 0 })))
    }

    async fn evidence(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        while self.tried < self.nodes.len() {
            if let Some(seen) = self.restart_next(cluster).await? {
                return Ok(seen);
            }
        }
        Err(FaultError::NotApplicable("other faults have stopped every node".into()))
    }

    async fn while_active(&mut self, cluster: &dyn Cluster, activity: &Activity) -> Result<(), FaultError> {
        let unit = cluster.election_timeout();
        while self.tried < self.nodes.len() && activity.lasts(self.rng.time(unit, REST_UNITS)).await {
            self.restart_next(cluster).await?;
        }
        Ok(())
    }

    fn effect(&self, _cluster: &dyn Cluster) -> Option<String> {
        (self.restarted.len() > 1).then(|| format!("restarted in this order: {}", list(&self.restarted)))
    }

    async fn heal(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        bring_up_each(cluster, &self.nodes).await?;
        Ok(format!("answering: {}", list(&self.nodes)))
    }
}

/// A node without a majority must answer when all faults are healed. The nodes after it still need their heal.
pub(super) async fn bring_up_each(cluster: &dyn Cluster, nodes: &[NodeId]) -> Result<(), FaultError> {
    for node in nodes {
        let _lock = cluster.processes().lock(node).await?;
        match bring_up(cluster, node).await {
            Ok(_) | Err(FaultError::Alone(..)) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

impl RollingRestart {
    /// Restarts the next node; `None` if another fault has it paused or down.
    async fn restart_next(&mut self, cluster: &dyn Cluster) -> Result<Option<String>, FaultError> {
        let (processes, node) = (cluster.processes(), &self.nodes[self.tried]);
        self.tried += 1;
        let _lock = processes.lock(node).await?;
        if !processes.is_active(node) {
            return Ok(None);
        }
        let ended = End::Orderly.apply(cluster, node).await?;
        let started = bring_up(cluster, node).await?;
        self.restarted.push(node.clone());
        Ok(Some(format!("ended: {ended}; answers again ({started})")))
    }
}
