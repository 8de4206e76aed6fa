//! Restarts a node that exits during its [grace period](Grace), after the heal of the fault that it dies of.

use std::sync::Arc;

use history::{Nanos, NodeId, RunEvent};
use machine::EventSink;
use machine::process::Grace;
use machine::wait::until;
use tokio::time::Instant;

use super::restart::bring_up;
use crate::Cluster;
use crate::faults::fault::FaultError;

/// Starts a task that ends the grace period of a node, if it has one. If the node exits in that period,
/// `effect` gives the event to record for the time of the exit.
pub(crate) fn watch(
    cluster: Arc<dyn Cluster>,
    sink: EventSink,
    node: NodeId,
    effect: impl FnOnce(Nanos) -> RunEvent + Send + 'static,
) {
    let Some(grace) = cluster.processes().begin_watching_grace(&node) else { return };

    tokio::spawn(async move {
        let record_exit = async { sink.record(effect(sink.now())).await };
        let restarted = restart_after_late_exit(&*cluster, &node, grace, record_exit).await;
        let time = sink.now();
        let is_closing = cluster.processes().is_closing();
        match restarted.err().filter(|error| !is_closing && !error.is_lost_precondition()) {
            Some(FaultError::NotReady(node, detail)) => {
                sink.record(RunEvent::RestartFailed { time, node, detail }).await;
            }
            Some(error) => sink.record(RunEvent::Infrastructure { time, detail: error.to_string() }).await,
            None => {}
        }
        cluster.processes().end_watching_grace();
    });
}

async fn restart_after_late_exit(
    cluster: &dyn Cluster,
    node: &NodeId,
    grace: Grace,
    record_exit: impl Future<Output = ()>,
) -> Result<(), FaultError> {
    let processes = cluster.processes();
    let has_exited = || processes.identity(node) != Some(grace.process);
    until(grace.end - Instant::now(), || has_exited() || processes.has_lost_server(node)).await;

    let _lock = processes.lock(node).await?;
    if processes.grace(node) != Some(grace) {
        return Ok(());
    }

    // A fault that has ended the node also restarts it.
    let stays_down = processes.is_exit_requested(node)? || processes.is_closing();
    if stays_down || !(has_exited() || processes.lacks_server(node)) {
        processes.end_grace(node);
        return Ok(());
    }

    record_exit.await;
    processes.end(node).await?;
    processes.end_grace(node);
    bring_up(cluster, node).await.map(drop)
}
