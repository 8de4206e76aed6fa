//! Restarts the nodes of all roles with another build, in the passes that the run asks for.
//!
//! A pass restarts one node after the other. If versions cannot be mixed, a pass that changes the build stops all nodes first.
//! Evidence: the first node answers again. Effect: nodes are proven to have run both builds. A node that does not answer
//! after its restart is a violation, unless its old build refuses to go back with a log message that the target declares. It
//! then keeps the new build.

use std::collections::VecDeque;

use async_trait::async_trait;
use history::NodeId;
use machine::SeededRng;
use machine::process::{Age, Processes};
use machine::wait::until;
use tokio::sync::OwnedMutexGuard;

use crate::faults::description::{Description, Need, Removes, resolve};
use crate::faults::fault::{Activity, Fault, FaultError, NODES_PREFIX, Request, Resolved, Scope};
use crate::faults::process::kill::End;
use crate::faults::process::restart::bring_up_all;
use crate::faults::process::rolling_restart::bring_up_each;
use crate::faults::process::start_order::{for_start, for_stop};
use crate::faults::selection::chosen;
use crate::terms::lists::list;
use crate::terms::quorum::quorum_is_left_after;
use crate::terms::skip::Skip;
use crate::{Cluster, UpgradePasses};

pub(crate) const UPGRADE: Description = Description {
    needs: &[Need::Other("another build of the target, in --upgrade-to or --baseline")],
    selectors: &["all"],
    removes: Removes::One,
    counts_effect: true,
    details: "Each node then restarts once more on the files of the new build. With `--upgrade-to` it goes back to the \
              old build, unless the description has `rollback = false`. Verified by the files that the processes use, or \
              by the version in their logs.",
    ..Description::new("upgrade", "restarts one node after the other with another build", resolve::<Upgrade>)
};

/// The range of the pause between two nodes, in election timeouts.
const REST_UNITS: (f64, f64) = (0.3, 2.0);
/// How long the upgraded cluster serves at least.
const SERVING_UNITS: u32 = 3;
/// How long a node waits for other faults that are in its way.
const WAIT_UNITS: u32 = 10;

impl UpgradePasses {
    /// The nodes of each restart, and their build.
    fn steps(&self, nodes: &[NodeId], mut before: Age, passes: &[Age]) -> VecDeque<(Vec<NodeId>, Age)> {
        let mut steps = VecDeque::new();
        for &age in passes {
            let at_once = if self.mixes_versions || age == before { 1 } else { nodes.len().max(1) };
            steps.extend(nodes.chunks(at_once).map(|nodes| (nodes.to_vec(), age)));
            before = age;
        }
        steps
    }
}

struct Upgrade {
    nodes: Vec<NodeId>,
    passes: UpgradePasses,
    /// A step that has failed stays.
    steps: VecDeque<(Vec<NodeId>, Age)>,
    rng: SeededRng,
}

#[async_trait]
impl Fault for Upgrade {
    async fn resolve(request: &Request<'_>, cluster: &dyn Cluster) -> Resolved {
        let processes = cluster.processes();
        let passes = cluster.upgrade_passes().ok_or_else(|| Skip("there is no other build".into()))?;
        let needs_all = passes.is_whole || !passes.mixes_versions;
        let is_eligible =
            |node: &NodeId| processes.age(node) == Some(Age::Old) && (needs_all || processes.is_active(node));

        // The roles that the schedule visits may share a build, and so are upgraded together.
        let nodes = match request.is_aimed || request.selector.starts_with(NODES_PREFIX) {
            true => chosen(request, cluster, &is_eligible).await?,
            false => processes.nodes().into_iter().filter(is_eligible).collect(),
        };
        let nodes = for_start(cluster, &SeededRng::new(request.seed).shuffled(&nodes));
        let first = nodes.first().ok_or_else(|| Skip("no running node has the old build".into()))?;
        let name = processes.build_name(first, Age::New).unwrap_or_default();

        let steps = passes.steps(&nodes, Age::Old, &passes.while_active);
        let leaves_quorum = steps.iter().all(|(nodes, _)| request.leaves_quorum(cluster, nodes, &[]));
        let scope = Scope { leaves_quorum, ..Scope::of_nodes(request, cluster, &nodes, &[]) };
        Ok((
            scope.with(format_args!("to {name}")),
            Box::new(Self { nodes, passes, steps, rng: request.rng() }),
        ))
    }

    async fn evidence(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        cluster.run_new_jobs().await.map_err(FaultError::NotApplicable)?;
        self.take_step(cluster).await
    }

    async fn while_active(&mut self, cluster: &dyn Cluster, activity: &Activity) -> Result<(), FaultError> {
        let unit = cluster.election_timeout();
        while let Some((nodes, _)) = self.steps.front() {
            let rest = self.rng.time(unit, REST_UNITS);
            if self.passes.is_whole {
                tokio::time::sleep(rest).await;
            } else if !activity.lasts(rest).await {
                break;
            }

            until(unit * WAIT_UNITS, || can_stop(cluster, nodes)).await;
            activity.record(None, self.take_step(cluster).await?).await;
        }

        // The load is extended until the effect is recorded, and has to write to the last node too.
        if self.passes.is_whole {
            tokio::time::sleep(unit * SERVING_UNITS).await;
        }
        Ok(())
    }

    fn effect(&self, cluster: &dyn Cluster) -> Option<String> {
        let processes = cluster.processes();
        let has_proof = |node: &NodeId, age| processes.build_use(node, age).proof.is_some();
        let is_upgraded = |node: &&NodeId| {
            processes.age(node) == Some(Age::New) && has_proof(node, Age::Old) && has_proof(node, Age::New)
        };

        let upgraded = Vec::from_iter(self.nodes.iter().filter(is_upgraded));
        let is_enough = self.steps.is_empty() || !self.passes.is_whole && upgraded.len() > 1;
        (is_enough && !upgraded.is_empty()).then(|| format!("upgraded in this order: {}", list(upgraded)))
    }

    async fn heal(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let processes = cluster.processes();
        let mut upgraded = self.nodes.clone();
        upgraded.retain(|node| processes.age(node) == Some(Age::New));

        // The nodes go back also if the new build has failed, so that the run can go on.
        let mut result = Ok(());
        for (nodes, age) in self.passes.steps(&upgraded, Age::New, &self.passes.at_heal) {
            let has_failed = result.is_err() || nodes.iter().any(|node| processes.has_crashed(node));
            if age == Age::Old || !has_failed {
                result = result.and(restart(cluster, &nodes, age).await.map(drop));
            }
        }
        result?;

        // An old version may refuse the downgrade only when it learns from the others that all of them were upgraded.
        let members = Vec::from_iter(self.nodes.iter().filter(|node| !processes.is_away(node)).cloned());
        bring_up_each(cluster, &members).await?;

        let answering = format!("answering: {}", list(&members));
        let keeping = list(self.nodes.iter().filter(|node| processes.keeps_upgrade(node)));
        Ok(match keeping.is_empty() {
            true => answering,
            false => format!(
                "{answering}; still with the new build, because the old one refused the downgrade: {keeping}"
            ),
        })
    }
}

impl Upgrade {
    async fn take_step(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let (nodes, age) = self.steps.front().expect("invariant: a step is left");
        let done = restart(cluster, nodes, *age).await?;
        self.steps.pop_front();
        Ok(done)
    }
}

/// An operator would not take a node away that the system needs for the moment, and the run would test nothing meanwhile.
fn can_stop(cluster: &dyn Cluster, nodes: &[NodeId]) -> bool {
    let processes = cluster.processes();
    let restarting = processes.restarting();
    let is_up =
        |node: &NodeId| processes.is_away(node) || processes.is_active(node) && !restarting.contains(node);

    nodes.iter().all(is_up)
        && (quorum_is_left_after(cluster, nodes, &[]) || processes.nodes().iter().all(is_up))
}

/// Stops the nodes, whatever other faults do with them, and starts them with a build.
async fn restart(cluster: &dyn Cluster, nodes: &[NodeId], age: Age) -> Result<String, FaultError> {
    let processes = cluster.processes();
    let locks = lock_all(processes, nodes).await?;
    for node in &for_stop(cluster, nodes) {
        processes.prove_build(node);

        // A paused process does not react to `SIGTERM`.
        let end = if processes.is_paused(node) { End::Killed } else { End::Orderly };
        match end.apply(cluster, node).await {
            Err(error) if !error.is_lost_precondition() => return Err(error),
            _ => processes.set_age(node, age)?,
        }
    }
    drop(locks);

    // The fault that has removed a node brings it back.
    let members = Vec::from_iter(nodes.iter().filter(|node| !processes.is_away(node)).cloned());
    match bring_up_all(cluster, &members).await {
        Err(error) if !error.is_lost_precondition() => return Err(error),
        _ => members.iter().for_each(|node| processes.prove_build(node)),
    }

    let proven = |node: &NodeId| {
        let proof = processes.build_use(node, age).proof;
        format!("{node} {}", proof.as_deref().unwrap_or("has not shown which build it runs"))
    };
    let build = if age == Age::New { "new" } else { "old" };
    Ok(format!("restarted with the {build} build: {}", list(nodes.iter().map(proven))))
}

/// Never waits for one lock while it holds another, because another fault may do the same.
async fn lock_all(processes: &Processes, nodes: &[NodeId]) -> Result<Vec<OwnedMutexGuard<()>>, FaultError> {
    loop {
        let mut locks = Vec::new();
        let taken = nodes.iter().find(|node| processes.try_lock(node).map(|lock| locks.push(lock)).is_none());
        let Some(taken) = taken else { return Ok(locks) };

        drop(locks);
        let lock = processes.lock(taken).await?;
        if nodes.len() == 1 {
            return Ok(vec![lock]);
        }
    }
}
