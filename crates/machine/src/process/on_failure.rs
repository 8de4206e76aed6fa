//! The state of the restart policy `on-failure`: whether a node is due to be started again after an
//! [excused](super::excuses) exit, and after which pause. The policy `always` is the same, but also restarts after status 0.
//! A node without a policy gets this state when it gives up in the long outage.

use std::time::Duration;

use history::{NodeId, Roles};
use tokio::time::Instant;

use super::{NodeState, Processes, READY_LIMIT};
use crate::wait::until;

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
    /// Whether the description has the policy.
    pub(super) is_described: bool,
    pub(super) restarts_after_success: bool,
    pub(super) last_start: Option<Instant>,
    pause: Duration,
}

impl OnFailure {
    pub(super) fn started(&mut self) {
        self.is_due = false;
        self.last_start = Some(Instant::now());
    }

    pub(super) fn ended(&mut self, has_failed: bool) {
        let pause = if self.has_run_for(EXCUSED_PERIOD) { FIRST_PAUSE } else { 2 * self.pause };
        self.pause = pause.clamp(FIRST_PAUSE, LONGEST_PAUSE);
        self.is_due = true;
        self.has_failed = has_failed;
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
    /// Gives a node this policy. It takes effect with [`Self::excuse_exits`].
    pub fn restart_on_failure(&self, node: &NodeId, restarts_after_success: bool) {
        self.modify(node, |state| {
            state.on_failure =
                Some(OnFailure { is_described: true, restarts_after_success, ..OnFailure::default() })
        });
    }

    /// Whether a node is down after status 0, and its policy starts it again.
    pub fn has_completed(&self, node: &NodeId) -> bool {
        self.get(node, |state| state.on_failure.is_some_and(|policy| policy.is_due && !policy.has_failed))
            .unwrap_or(false)
    }

    /// Begins to excuse the exits of nodes with this policy. The caller starts them again.
    pub fn excuse_exits(&self, roles: Roles, election_timeout: Duration) {
        self.state.send_modify(|state| {
            state.excuses.roles = roles;
            state.excuses.period = EXCUSED_PERIOD.max(EXCUSED_TIMEOUTS * election_timeout);
        });
    }

    pub fn has_restart_policy(&self, node: &NodeId) -> bool {
        self.get(node, |state| state.on_failure.is_some_and(|policy| policy.is_described)).unwrap_or(false)
    }

    /// The time until a node is started again, if it is down after an excused exit.
    pub fn restart_pause(&self, node: &NodeId) -> Option<Duration> {
        self.get(node, NodeState::restart_pause).ok()?
    }

    /// Waits until a node is down after an excused exit, or the guardian has exited.
    pub async fn restart_due(&self, node: &NodeId) {
        self.wait_for(&|state| state.nodes[node].restart_pause().is_some()).await;
    }

    /// Leaves that start to the fault that has asked the node to end. Returns whether one was due.
    pub fn cancel_restart(&self, node: &NodeId) -> bool {
        let was_due = self.restart_pause(node).is_some();
        self.modify(node, |state| state.on_failure.iter_mut().for_each(|policy| policy.is_due = false));
        was_due
    }

    pub fn excused_period(&self) -> Duration {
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
