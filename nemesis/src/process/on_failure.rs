//! The restart policy `on-failure`: starts a node again after an [excused](super::excuses) exit, as a service
//! manager would.
//!
//! A node that a fault has ended stays down until that fault is healed. The lock of a node is held only for its
//! start, so faults can hit it while it gets ready.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use history::{NodeId, Roles, RunEvent};
use tokio::time::{Instant, sleep};

use super::restart::start;
use super::{NodeState, Processes};
use crate::fault::{READY_LIMIT, until};
use crate::{Answer, Cluster, EventSink, ProcessError};

/// How long after a heal an exit is excused, unless elections are slow.
const EXCUSED_PERIOD: Duration = Duration::from_secs(5);
/// The same in election timeouts. The longer one counts.
const EXCUSED_TIMEOUTS: u32 = 2;
/// The pause before a restart. It doubles while processes exit soon after their start.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_PAUSE: Duration = Duration::from_secs(1);

/// The state of a node with this policy.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct OnFailure {
    /// Whether its last process has failed by itself, with an excuse, and none was started since.
    is_due: bool,
    has_failed: bool,
    last_start: Option<Instant>,
    pause: Duration,
}

impl OnFailure {
    pub(super) fn started(&mut self) {
        self.is_due = false;
        self.last_start = Some(Instant::now());
    }

    pub(super) fn failed(&mut self) {
        let pause = if self.has_run_for(EXCUSED_PERIOD) { FIRST_PAUSE } else { 2 * self.pause };
        self.pause = pause.clamp(FIRST_PAUSE, LONGEST_PAUSE);
        self.is_due = true;
        self.has_failed = true;
    }

    fn has_run_for(&self, time: Duration) -> bool {
        self.last_start.is_some_and(|start| start.elapsed() >= time)
    }
}

impl NodeState {
    fn restart_pause(&self) -> Option<Duration> {
        self.on_failure.filter(|policy| policy.is_due).map(|policy| policy.pause)
    }
}

impl Processes {
    /// Gives a node this policy. It takes effect with [`restart_failed_nodes`].
    pub fn restart_on_failure(&self, node: &NodeId) {
        self.modify(node, |state| state.on_failure = Some(OnFailure::default()));
    }

    /// Begins to excuse the exits of nodes with this policy. The caller starts them again.
    pub fn excuse_exits(&self, roles: Roles, election_timeout: Duration) {
        self.state.send_modify(|state| {
            state.excuses.roles = roles;
            state.excuses.period = EXCUSED_PERIOD.max(EXCUSED_TIMEOUTS * election_timeout);
        });
    }

    pub(super) fn has_restart_policy(&self, node: &NodeId) -> bool {
        self.get(node, |state| state.on_failure.is_some()).unwrap_or(false)
    }

    /// The time until a node is started again, if it is down after an excused exit.
    pub fn restart_pause(&self, node: &NodeId) -> Option<Duration> {
        self.get(node, NodeState::restart_pause).ok()?
    }

    /// Leaves that start to the fault that has asked the node to end. Returns whether one was due.
    pub(super) fn cancel_restart(&self, node: &NodeId) -> bool {
        let was_due = self.restart_pause(node).is_some();
        self.modify(node, |state| state.on_failure.iter_mut().for_each(|policy| policy.is_due = false));
        was_due
    }

    pub(super) fn excused_period(&self) -> Duration {
        self.state.borrow().excuses.period
    }

    /// Whether an excused exit may turn out to be part of a crash loop that outlasts the faults. That is over
    /// when the node has crashed, or its process has run for as long as exits are excused.
    pub fn may_be_in_crash_loop(&self) -> bool {
        let state = self.state.borrow();
        let is_undecided = |node: &NodeState| {
            let Some(policy) = node.on_failure.filter(|policy| policy.has_failed) else { return false };
            policy.is_due || node.running.is_some() && !policy.has_run_for(state.excuses.period)
        };
        !state.guardian_died && state.nodes.values().any(is_undecided)
    }

    /// Waits until that is decided.
    pub async fn restarts_over(&self) {
        // A process that starts at the end of the period has to run for another one.
        until(READY_LIMIT + 2 * self.excused_period(), || !self.may_be_in_crash_loop()).await;
    }
}

/// Applies the policy to the nodes that have it, until the result is dropped.
pub fn restart_failed_nodes(cluster: Arc<dyn Cluster>, sink: EventSink) -> Answer<'static, ()> {
    cluster.processes().excuse_exits(cluster.roles(), cluster.election_timeout());

    Box::pin(async move {
        let mut nodes = cluster.processes().nodes();
        nodes.retain(|node| cluster.processes().has_restart_policy(node));

        let watchers = Vec::from_iter(nodes.iter().map(|node| watch(&*cluster, &sink, node)));
        join_all(watchers).await;
    })
}

async fn watch(cluster: &dyn Cluster, sink: &EventSink, node: &NodeId) {
    let processes = cluster.processes();
    loop {
        processes.wait_for(&|state| state.nodes[node].restart_pause().is_some()).await;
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
