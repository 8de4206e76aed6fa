//! Restores a cluster after any faults.

use std::time::Duration;

use futures_util::future::join_all;
use history::{FaultPhase, NodeId, RunEvent};
use machine::EventSink;
use machine::links::Link;
use machine::process::{READY_LIMIT, Removal};

use crate::faults::fault::FaultError;
use crate::faults::members::Member;
use crate::faults::network::link_probes;
use crate::faults::process::restart::{bring_up, resume, start};
use crate::faults::process::start_order::{for_start, wait_for_earlier_roles};
use crate::{Cluster, RequestError};

/// Opens every link, resumes every node and restarts those that do not run, whether a fault or a crash ended them, and
/// verifies all of it. Then adds the members that their faults could not add again. Returns what could not be healed,
/// which is recorded too; a member that the system does not accept is recorded only. Idempotent and bounded.
pub async fn heal_everything(cluster: &dyn Cluster, sink: &EventSink) -> Vec<String> {
    cluster.links().heal_all();
    let mut unhealed = Vec::new();
    let mut going = Vec::new();
    // All nodes of a role are started before the first is waited for: a node may need the others to answer.
    for node in for_start(cluster, &cluster.processes().members()) {
        wait_for_earlier_roles(cluster, &node).await;
        match start_or_resume(cluster, &node).await {
            Ok(()) => going.push(node),
            Err(error) => unhealed.push(record(sink, error).await),
        }
    }
    // Nodes that never answer use up their time limits together.
    let waits = going.iter().map(|node| answers(cluster, node));
    for error in join_all(waits).await.into_iter().filter_map(Result::err) {
        unhealed.push(record(sink, error).await);
    }
    let links: Vec<Link> = cluster.links().stats().into_keys().collect();
    if let Err(error) = link_probes::all_pass(cluster.links(), &links).await {
        unhealed.push(record(sink, error).await);
    }
    for node in cluster.processes().nodes() {
        let Some(removal) = cluster.processes().take_removal(&node) else { continue };
        if let Err(error) = add_again(cluster, sink, &node, removal, unhealed.is_empty()).await {
            unhealed.push(record(sink, error).await);
        }
    }
    unhealed
}

/// Waits for a node that runs already. Nothing is known of its process, so its silence is no failed restart.
pub(crate) async fn external_answers(
    cluster: &dyn Cluster,
    node: &NodeId,
    limit: Duration,
) -> Result<(), FaultError> {
    let ready = cluster.wait_ready(node, limit).await;
    ready.map_err(|reason| FaultError::NotVerified(format!("{node} does not answer: {reason}")))
}

/// Continues the record of the fault that removed a node. `is_whole` says whether everything else is healed.
async fn add_again(
    cluster: &dyn Cluster,
    sink: &EventSink,
    node: &NodeId,
    Removal { fault, kind }: Removal,
    is_whole: bool,
) -> Result<(), FaultError> {
    let processes = cluster.processes();
    let _lock = processes.lock(node).await?;
    let (phase, leaves_quorum, detail) = match (Member { cluster, node }).rejoin(None).await {
        Ok(back) => (FaultPhase::Healed, None, back),
        Err(FaultError::NotAdded(RequestError::Refused(reason))) => {
            (FaultPhase::Skipped, None, format!("{node} was not added again: {reason}"))
        }
        Err(FaultError::NotAdded(RequestError::Unanswered(reason))) => {
            let are_up =
                processes.members().iter().all(|member| member == node || processes.is_active(member));
            (FaultPhase::Failed, Some(is_whole && are_up), reason)
        }
        Err(error) => return Err(error),
    };
    let (time, nodes) = (sink.now(), vec![node.clone()]);
    sink.record(RunEvent::Fault { time, fault, kind, phase, nodes, leaves_quorum, detail }).await;
    Ok(())
}

async fn start_or_resume(cluster: &dyn Cluster, node: &NodeId) -> Result<(), FaultError> {
    let processes = cluster.processes();
    if processes.is_external(node) {
        return Ok(());
    }
    let _lock = processes.lock(node).await?;
    if let Some(identity) = processes.identity(node).filter(|_| processes.is_paused(node)) {
        resume(processes, node, identity).await?;
    }
    start(cluster, node).await?;
    Ok(())
}

async fn answers(cluster: &dyn Cluster, node: &NodeId) -> Result<(), FaultError> {
    if cluster.processes().is_external(node) {
        return external_answers(cluster, node, READY_LIMIT).await;
    }
    let _lock = cluster.processes().lock(node).await?;
    bring_up(cluster, node).await.map(|_| ())
}

async fn record(sink: &EventSink, error: FaultError) -> String {
    let time = sink.now();
    let text = error.to_string();
    let event = match error {
        // No fault is left that could be the cause.
        FaultError::NotReady(node, detail) | FaultError::Alone(node, detail) => {
            RunEvent::RestartFailed { time, node, detail }
        }
        _ => RunEvent::Infrastructure { time, detail: format!("cannot heal the cluster: {text}") },
    };
    sink.record(event).await;
    text
}
