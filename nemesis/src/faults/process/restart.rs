//! Makes sure that nodes have processes that answer.
//!
//! Every function is idempotent: a running node that answers is left alone.

use history::NodeId;
use machine::guardian::GuardianError;
use machine::process::{ProcessError, Processes, READY_LIMIT, unless_ended};
use machine::procfs::{Identity, TaskCount};
use machine::wait::until;
use tokio::time::{Instant, sleep};

use super::start_order::{for_start, wait_for_earlier_roles};
use crate::Cluster;
use crate::faults::fault::{EVIDENCE_LIMIT, FaultError, HEAL_LIMIT};
use crate::terms::lists::list;
use crate::terms::quorum::lacks_others;

/// Makes sure that nodes have processes that answer, and describes them. All of a role are started before the
/// first is waited for, because a node may need the others to answer. Never waits for one lock while it
/// holds another: two faults of the same nodes may heal at the same time.
pub(crate) async fn bring_up_all(cluster: &dyn Cluster, nodes: &[NodeId]) -> Result<String, FaultError> {
    let processes = cluster.processes();
    start_all(cluster, nodes).await?;

    let mut healed = Vec::new();
    for node in &for_start(cluster, nodes) {
        let _lock = processes.lock(node).await?;
        healed.push(bring_up_and_say(cluster, node).await?);
    }
    Ok(format!("answering again: {}", list(healed)))
}

/// The same for a fault that tolerates exits of its nodes and holds their locks. Afterwards exits are
/// failures again, except in a [grace period](super::grace).
pub(crate) async fn bring_up_tolerated(
    cluster: &dyn Cluster,
    nodes: &[NodeId],
) -> Result<String, FaultError> {
    let processes = cluster.processes();
    let exposed = Vec::from_iter(nodes.iter().map(|node| processes.identity(node)));
    let answering = bring_up_held(cluster, nodes).await;
    for (node, exposed) in nodes.iter().zip(exposed) {
        processes.end_exposure(node, exposed);
    }
    answering
}

async fn bring_up_held(cluster: &dyn Cluster, nodes: &[NodeId]) -> Result<String, FaultError> {
    let processes = cluster.processes();
    let nodes = &for_start(cluster, nodes);
    let mut met_it = Vec::new();
    for node in nodes {
        // A launch script can outlive its server.
        if processes.lacks_server(node) {
            processes.end(node).await?;
        }
        met_it.push(processes.identity(node));
        wait_for_earlier_roles(cluster, node).await;
        start(cluster, node).await?;
    }
    let mut healed = Vec::new();
    for (node, met_it) in nodes.iter().zip(met_it) {
        let mut answering = bring_up_and_say(cluster, node).await;
        let has_outlived_it = met_it.is_some() && met_it == processes.identity(node);
        if answering.is_err()
            && (processes.lacks_server(node) || has_outlived_it && cluster.excuses_errors(node).await)
        {
            processes.end(node).await?;
        }
        // A process that was affected by the fault may exit as late as this. That is no failed restart, because it was
        // not started again.
        if answering.is_err() && met_it.is_some_and(|process| processes.status_of(node, process).is_some()) {
            answering = bring_up_and_say(cluster, node).await;
        }
        healed.push(answering?);
    }
    Ok(format!("answering again: {}", list(healed)))
}

async fn bring_up_and_say(cluster: &dyn Cluster, node: &NodeId) -> Result<String, FaultError> {
    let identity = bring_up(cluster, node).await?;
    let rest = if cluster.processes().is_paused(node) { "; paused by another fault" } else { "" };
    Ok(format!("{node} ({identity}{rest})"))
}

/// Makes sure that nodes have processes, role by role.
pub(crate) async fn start_all(cluster: &dyn Cluster, nodes: &[NodeId]) -> Result<(), ProcessError> {
    let processes = cluster.processes();
    for role in cluster.roles().all() {
        let mut taken = Vec::new();
        for node in nodes.iter().filter(|node| role.nodes.contains(node)) {
            wait_for_earlier_roles(cluster, node).await;
            match processes.try_lock(node) {
                Some(_lock) => _ = start(cluster, node).await?,
                None => taken.push(node),
            }
        }

        // The holder of such a lock may wait for a quorum of the nodes above before it releases it.
        for node in taken {
            let _lock = processes.lock(node).await?;
            start(cluster, node).await?;
        }
    }
    Ok(())
}

/// Makes sure that a node has a process; the caller holds the lock.
pub(crate) async fn start(cluster: &dyn Cluster, node: &NodeId) -> Result<Identity, ProcessError> {
    match cluster.processes().identity(node) {
        Some(running) => Ok(running),
        None if cluster.processes().is_away(node) => Err(ProcessError::NoMember(node.clone())),
        None => {
            cluster.processes().set_restarting(node, true);
            cluster.processes().launch(node).await
        }
    }
}

/// Makes sure that a node has a process that answers; the caller holds the lock. A process that cannot be started is a
/// failure of the harness; one that starts and does not answer is a failure of the node. A node that another fault has
/// paused is not waited for, because that fault needs the lock to resume it.
pub(crate) async fn bring_up(cluster: &dyn Cluster, node: &NodeId) -> Result<Identity, FaultError> {
    let keeps_upgrade = || cluster.processes().keeps_upgrade(node);
    let kept_before = keeps_upgrade();
    match start_and_wait(cluster, node).await {
        // The old version refused the downgrade, so the node is started with the new one.
        Err(FaultError::NotReady(..)) if !kept_before && keeps_upgrade() => {
            start_and_wait(cluster, node).await
        }
        answering => answering,
    }
}

/// After an excused exit the node is started again. If that does not help while faults are active, it is left to
/// its restart policy: waiting longer would keep this fault active, and with it the excuse.
async fn start_and_wait(cluster: &dyn Cluster, node: &NodeId) -> Result<Identity, FaultError> {
    let processes = cluster.processes();
    wait_for_earlier_roles(cluster, node).await;

    let deadline = Instant::now() + processes.excused_period();
    loop {
        match (start_once(cluster, node).await, processes.restart_pause(node)) {
            (Err(FaultError::NotReady(_, reason)), Some(_))
                if Instant::now() > deadline && processes.is_disturbed(node) =>
            {
                return Err(FaultError::Alone(node.clone(), reason));
            }
            // Status 0 needs no excuse, so nothing else would end the loop of a server that never gets ready.
            (Err(error), _) if processes.has_completed(node) && Instant::now() > deadline => {
                return Err(error);
            }
            (Err(FaultError::NotReady(..)), Some(pause)) => sleep(pause).await,
            (answering, _) => return answering,
        }
    }
}

async fn start_once(cluster: &dyn Cluster, node: &NodeId) -> Result<Identity, FaultError> {
    let processes = cluster.processes();
    let identity = start(cluster, node).await?;
    let was_up = processes.was_ready(node) && !processes.is_external(node);
    let is_alone = || lacks_others(cluster, node);
    let wait = || cluster.wait_ready(node, READY_LIMIT);
    let was_alone = is_alone();
    let mut ready = if processes.is_paused(node) { Ok(()) } else { wait().await };
    // The others may have returned only now.
    if ready.is_err() && was_alone && !is_alone() {
        ready = wait().await;
    }
    processes.set_restarting(node, ready.is_err());
    if ready.is_ok() {
        processes.set_restarted(node);
    }
    if processes.guardian_died() {
        return Err(ProcessError::Guardian(node.clone(), GuardianError::Gone).into());
    }
    let silent =
        if is_alone() && processes.is_running(node) { FaultError::Alone } else { FaultError::NotReady };
    match processes.status_of(node, identity) {
        Some(_) if ready.is_ok() && processes.has_completed(node) => Ok(identity),
        Some(status) => Err(FaultError::NotReady(node.clone(), format!("its process ended with {status}"))),
        None => {
            let lead = if was_up { "it was not restarted, and " } else { "" };
            ready.map(|()| identity).map_err(|reason| silent(node.clone(), format!("{lead}{reason}")))
        }
    }
}

/// Waits until all tasks of a paused node are stopped; `None` when it has ended by itself.
pub(crate) async fn all_stopped(
    processes: &Processes,
    node: &NodeId,
) -> Result<Option<TaskCount>, FaultError> {
    let count = || TaskCount::of(&processes.tree(node));
    let has_ended = || processes.identity(node).is_none();
    if until(EVIDENCE_LIMIT, || count().all_stopped() || has_ended()).await {
        return Ok((!has_ended()).then(count));
    }
    let TaskCount { stopped, running, .. } = count();
    Err(FaultError::NotVerified(format!(
        "{node} was sent SIGSTOP, but {running} of its tasks are not stopped ({stopped} are)"
    )))
}

/// Resumes a paused node and verifies that; the caller holds the lock.
pub(crate) async fn resume(
    processes: &Processes,
    node: &NodeId,
    paused: Identity,
) -> Result<String, FaultError> {
    if processes.identity(node) != Some(paused) {
        return Ok(format!("{node} was killed while it was paused"));
    }
    if unless_ended(processes.resume(node).await)?.is_none() {
        return Ok(format!("{node} ended while it was stopped"));
    }
    let count = || TaskCount::of(&processes.tree(node));
    if until(HEAL_LIMIT, || count().none_stopped()).await {
        return Ok(format!("{node} continues ({})", internal::text::count(count().running, "task")));
    }
    let reason = format!("{node} was sent SIGCONT, but {} of its tasks are still stopped", count().stopped);
    Err(FaultError::NotVerified(reason))
}
