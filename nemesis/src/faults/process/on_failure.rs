//! Carries out the restart policy `on-failure`: starts a node again after an excused exit, as a service manager would. So it
//! does for a node without the policy that has given up in the long outage.
//!
//! A node that a fault has ended stays down until that fault is healed. The lock of a node is held only for its
//! start, so faults can hit it while it gets ready.

use std::sync::Arc;

use futures_util::future::join_all;
use history::{NodeId, RunEvent};
use machine::process::{ProcessError, READY_LIMIT};
use machine::wait::POLL_INTERVAL;
use machine::{Answer, EventSink};
use tokio::time::sleep;

use super::restart::start;
use crate::Cluster;

/// Starts the nodes whose exits were excused, until the result is dropped.
pub fn restart_failed_nodes(cluster: Arc<dyn Cluster>, sink: EventSink) -> Answer<'static, ()> {
    cluster.processes().excuse_exits(cluster.roles(), cluster.election_timeout());

    Box::pin(async move {
        let nodes = cluster.processes().nodes();
        let watchers = Vec::from_iter(nodes.iter().map(|node| watch(&*cluster, &sink, node)));
        join_all(watchers).await;
    })
}

async fn watch(cluster: &dyn Cluster, sink: &EventSink, node: &NodeId) {
    let processes = cluster.processes();
    loop {
        processes.restart_due(node).await;
        if processes.guardian_died() {
            return;
        }

        if let Err(error) = restart(cluster, node).await {
            let detail = format!("cannot restart a node after its exit: {error}");
            return sink.record(RunEvent::Infrastructure { time: sink.now(), detail }).await;
        }
    }
}

async fn restart(cluster: &dyn Cluster, node: &NodeId) -> Result<(), ProcessError> {
    let processes = cluster.processes();
    sleep(processes.restart_pause(node).unwrap_or_default()).await;

    // Without a policy, a node is not written to start before what it needs is back.
    while !processes.has_restart_policy(node) && processes.is_disturbed(node) {
        sleep(POLL_INTERVAL).await;
    }

    // A fault may have started or removed it meanwhile.
    let lock = processes.lock(node).await?;
    if processes.restart_pause(node).is_none() || processes.is_away(node) {
        return Ok(());
    }
    let process = start(cluster, node).await?;
    drop(lock);

    // Faults may keep it from answering. One that does not answer without them fails the last heal of the run.
    let is_running = || processes.identity(node) == Some(process);
    while is_running() {
        if cluster.wait_ready(node, READY_LIMIT).await.is_ok() && is_running() {
            processes.set_restarted(node);
            break;
        }
    }
    Ok(())
}
