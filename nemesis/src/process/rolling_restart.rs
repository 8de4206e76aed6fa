//! Restarts one node after the other: each is terminated and restarted, and the next one follows when it answers. An
//! *upgrade* is a rolling restart with another executable, and back at the heal.
//!
//! The fault stops at most one node at a time. Evidence: the first node exited and answers again with a new process,
//! which runs the other executable in an upgrade. Effect: at least two nodes were restarted. When its time is over the
//! fault stops, so an upgrade may skip some nodes. A node that does not answer after its restart is a failure of the
//! node, and a violation: this finds files of a new version that the old one cannot read. The exception is a node whose
//! old version refuses the downgrade with a log message that the target declares: it keeps the new version.

use async_trait::async_trait;
use history::NodeId;
use machine::SeededRng;
use machine::process::Upgrade;

use crate::fault::{Activity, Fault, FaultError, Request, Resolved, Scope, Skip, list};
use crate::faults::description::{Description, Need, Removes, resolve};
use crate::process::kill::End;
use crate::process::restart::bring_up;
use crate::selection::Victims;
use crate::{Cluster, Kind};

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

pub(crate) const UPGRADE: Description = Description {
    name: "upgrade",
    summary: "restarts one node after the other with another executable, and back",
    needs: &[Need::Other("--upgrade-to with another executable of the target")],
    details: "`--upgrade-to` names the other executable or image. An executable must be started directly, \
              without a script or an interpreter. Verified by the file behind `/proc/PID/exe`.",
    ..ROLLING_RESTART
};

/// The range of the pause between two nodes, in election timeouts.
const REST_UNITS: (f64, f64) = (0.1, 1.0);

struct RollingRestart {
    nodes: Vec<NodeId>,
    rng: SeededRng,
    upgrade: Option<Upgrade>,
    /// The restarted nodes, in order.
    restarted: Vec<NodeId>,
    tried: usize,
}

#[async_trait]
impl Fault for RollingRestart {
    async fn resolve(request: &Request<'_>, cluster: &dyn Cluster) -> Resolved {
        let upgrade = (request.kind == Kind::Upgrade)
            .then(|| cluster.upgrade().ok_or_else(|| Skip("there is no executable to upgrade to".into())))
            .transpose()?;
        let processes = cluster.processes();
        let keeps = |node: &NodeId| upgrade.is_some() && processes.keeps_upgrade(node);
        if processes.nodes().iter().all(keeps) {
            return Err(Skip("every node has refused an earlier downgrade".into()));
        }
        // Each node is locked again for its restart, so the locks of the choice are released here.
        let eligible = |node: &NodeId| processes.is_active(node) && !keeps(node);
        let chosen = Victims::choose(request, cluster, &eligible).await?.nodes;
        let nodes = SeededRng::new(request.seed).shuffled(&chosen);
        let leaves_quorum =
            nodes.iter().all(|node| request.leaves_quorum(cluster, std::slice::from_ref(node), &[]));
        let mut scope = Scope { leaves_quorum, ..Scope::of_nodes(request, cluster, &nodes, &[]) };
        if let Some(upgrade) = &upgrade {
            scope = scope.with(format_args!("to {}", upgrade.path.display()));
        }
        Ok((scope, Box::new(Self { nodes, rng: request.rng(), upgrade, restarted: Vec::new(), tried: 0 })))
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
        let processes = cluster.processes();
        for node in &self.nodes {
            let _lock = processes.lock(node).await?;
            let is_downgraded =
                self.upgrade.as_ref().is_some_and(|upgrade| processes.downgrade(node, upgrade));
            if is_downgraded && processes.identity(node).is_some() {
                // A paused process does not react to `SIGTERM`.
                let end = if processes.is_paused(node) { End::Killed } else { End::Orderly };
                end.apply(cluster, node).await?;
            }
            bring_up_unless_alone(cluster, node).await?;
        }
        let answering = format!("answering: {}", list(&self.nodes));
        let Some(upgrade) = &self.upgrade else { return Ok(answering) };
        // An old version may refuse the downgrade only when it learns from the others that all of them were upgraded.
        for node in &self.nodes {
            let _lock = processes.lock(node).await?;
            bring_up_unless_alone(cluster, node).await?;
        }
        let keeping = list(self.nodes.iter().filter(|node| processes.keeps_upgrade(node)));
        let why =
            format!("still with {}, because the older version refused the downgrade", upgrade.path.display());
        Ok(if keeping.is_empty() { answering } else { format!("{answering}; {why}: {keeping}") })
    }
}

/// A node without a majority must answer when all faults are healed. The nodes after it still need their heal.
async fn bring_up_unless_alone(cluster: &dyn Cluster, node: &NodeId) -> Result<(), FaultError> {
    match bring_up(cluster, node).await {
        Ok(_) | Err(FaultError::Alone(..)) => Ok(()),
        Err(error) => Err(error),
    }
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
        if let Some(upgrade) = &self.upgrade {
            processes.upgrade(node, upgrade);
        }
        let started = bring_up(cluster, node).await?;
        let unknown = |error| FaultError::NotVerified(format!("cannot see what {node} executes: {error}"));
        if let Some(upgrade) = &self.upgrade
            && !upgrade.is_run_by(node, started.pid).map_err(unknown)?
        {
            return Err(FaultError::NotVerified(format!(
                "{node} ({started}) does not execute {}; if that is a script, name the program that it starts",
                upgrade.path.display()
            )));
        }
        self.restarted.push(node.clone());
        Ok(Some(format!("ended: {ended}; answers again ({started})")))
    }
}
