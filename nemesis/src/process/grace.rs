//! The *grace period* of a process that has outlived a fault which it need not survive.
//!
//! A process can take seconds to die: it prints its stacks or runs its shutdown hooks, and the kernel accepts
//! connections for it meanwhile. So its failures stay tolerated for [`GRACE`] after the heal, and the node is
//! restarted if it exits. Other faults go on. Nothing is tolerated of the next process of the node.

use std::sync::Arc;
use std::time::Duration;

use history::{Nanos, NodeId, RunEvent};
use tokio::time::Instant;

use super::procfs::Identity;
use super::restart::bring_up;
use super::{NodeState, Processes};
use crate::fault::{FaultError, until};
use crate::{Cluster, EventSink};

const GRACE: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Grace {
    process: Identity,
    end: Instant,
    /// Whether [`watch`] has started its task.
    is_watched: bool,
}

impl Processes {
    /// Tolerates failures of a node, because a fault begins that its server need not survive.
    pub(crate) fn expose(&self, node: &NodeId) {
        let servers = self.servers(node).unwrap_or_default();
        self.modify(node, |state| {
            state.grace = None;
            state.exposed_servers = servers;
        });
        self.tolerate_failures(node);
    }

    /// Whether the server has exited since [`Self::expose`], although its supervisor may run on.
    pub(super) fn has_lost_server(&self, node: &NodeId) -> bool {
        let servers = self.get(node, |state| state.exposed_servers.clone()).unwrap_or_default();
        !servers.is_empty() && !servers.iter().any(Identity::is_alive)
    }

    /// The same, if no supervisor has replaced it.
    pub(super) fn lacks_server(&self, node: &NodeId) -> bool {
        self.has_lost_server(node) && self.servers(node).is_some_and(|servers| servers.is_empty())
    }

    /// Ends [`Self::expose`]: after a grace period if the process `exposed` still runs, or else at once.
    pub(super) fn end_exposure(&self, node: &NodeId, exposed: Option<Identity>) {
        let is_tolerated = self.get(node, |state| state.tolerated.is_some()).unwrap_or(false);
        match exposed.filter(|_| is_tolerated && self.identity(node) == exposed) {
            Some(process) => {
                let grace = Grace { process, end: Instant::now() + GRACE, is_watched: false };
                self.modify(node, |state| state.grace = Some(grace));
            }
            None => self.stop_tolerating_failures(node),
        }
    }

    pub(super) fn end_grace(&self, node: &NodeId) {
        if self.grace(node).is_some() {
            self.modify(node, |state| state.grace = None);
            self.stop_tolerating_failures(node);
        }
    }

    /// Waits until all grace periods are over, and the nodes that exited in them were restarted.
    pub async fn grace_periods_over(&self) {
        self.wait_for(&|state| state.grace_watchers == 0).await;
    }

    fn grace(&self, node: &NodeId) -> Option<Grace> {
        self.get(node, |state| state.grace).ok()?
    }
}

/// Starts a task that ends the grace period of a node, if it has one. If the node exits in that period,
/// `effect` gives the event to record for the time of the exit.
pub(crate) fn watch(
    cluster: Arc<dyn Cluster>,
    sink: EventSink,
    node: NodeId,
    effect: impl FnOnce(Nanos) -> RunEvent + Send + 'static,
) {
    let Some(grace) = cluster.processes().grace(&node).filter(|grace| !grace.is_watched) else { return };
    let grace = Grace { is_watched: true, ..grace };
    cluster.processes().modify(&node, |state| state.grace = Some(grace));
    cluster.processes().state.send_modify(|state| state.grace_watchers += 1);

    tokio::spawn(async move {
        let record_exit = async { sink.record(effect(sink.now())).await };
        let restarted = restart_after_late_exit(&*cluster, &node, grace, record_exit).await;
        let time = sink.now();
        let is_closing = cluster.processes().state.borrow().closing;
        match restarted.err().filter(|error| !is_closing && !error.is_lost_precondition()) {
            Some(FaultError::NotReady(node, detail)) => {
                sink.record(RunEvent::RestartFailed { time, node, detail }).await;
            }
            Some(error) => sink.record(RunEvent::Infrastructure { time, detail: error.to_string() }).await,
            None => {}
        }
        cluster.processes().state.send_modify(|state| state.grace_watchers -= 1);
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
    let was_requested = |state: &NodeState| state.kill_expected || state.term_expected;
    let stays_down = processes.get(node, was_requested)? || processes.state.borrow().closing;
    if stays_down || !(has_exited() || processes.lacks_server(node)) {
        processes.end_grace(node);
        return Ok(());
    }

    record_exit.await;
    processes.end(node).await?;
    processes.end_grace(node);
    bring_up(cluster, node).await.map(drop)
}
