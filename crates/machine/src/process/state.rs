//! The state of the processes, as the guardian reports it, and the membership of their nodes.

use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::io::{BufRead, BufReader, Seek, SeekFrom};
use std::net::SocketAddr;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use history::{Caveat, Nanos, NodeId, Occasion, RunEntry, RunEvent};
use internal::output;
use internal::text::last_message;
use tokio::sync::{Mutex, mpsc, watch};
use tokio::time::Instant;

use super::excuses::{Disturbance, Excuses, NoExcuse};
use super::grace::Grace;
use super::logs::NodeLogs;
use super::on_failure::OnFailure;
use super::server_exit::Listeners;
use super::sites::Watcher;
use super::tolerated::Downgrade;
use super::tracing::TracedTimes;
use super::upgrade::Builds;
use super::{EXIT_LIMIT, ProcessError, Processes};
use crate::clock::NodeClock;
use crate::disk::{Disk, UNSUPPORTED_CALLS, unsupported};
use crate::guardian::{
    ANSWER_LIMIT, ExitClass, ExitStatus, GuardianError, GuardianEvent, NodeSignal, SpawnCommand,
};
use crate::process::Registry;
use crate::procfs::Identity;
use crate::tracer::{ProgramFile, SiteEvent};
use crate::{EventSink, shortage};

/// Log lines within this time before an exit are about its cause.
const LAST_MESSAGE: Nanos = Nanos::from_millis(1000);

#[derive(Debug, Default)]
pub(super) struct NodeState {
    pub(super) command: SpawnCommand,
    pub(super) disk: Option<Arc<Disk>>,
    pub(super) kept_logs: Option<Arc<NodeLogs>>,
    pub(super) running: Option<Identity>,
    /// Whether it ran before the run began, so that it has no process here.
    pub(super) is_external: bool,
    pub(super) paused: bool,
    /// Whether `SIGKILL` was requested.
    pub(super) kill_expected: bool,
    /// Whether an orderly stop was requested.
    pub(super) term_expected: bool,
    /// Whether shakedown itself has sent that request to the last process.
    pub(super) got_stop_signal: bool,
    /// Whether that process has outlasted the time limit after it, and is killed.
    pub(super) has_ignored_stop_signal: bool,
    /// Whether the run has a remark on an error status after that signal.
    pub(super) has_stop_remark: bool,
    pub(super) last_end: Option<(Identity, ExitStatus)>,
    /// Set while exits and log messages are tolerated: the lengths of its logs at the start.
    pub(super) tolerated: Option<[u64; 2]>,
    /// The tolerated parts of its logs: file, begin and end.
    pub(super) tolerated_logs: Vec<(PathBuf, Range<u64>)>,
    /// Whether a fault has started it again or has waited for it in vain, and it has not answered since.
    pub(super) is_restarting: bool,
    /// Whether its last process has ever been found ready.
    was_ready: bool,
    pub(super) starts: u32,
    /// Held during a change of the process, so that a restart and a pause do not interfere.
    pub(super) lock: Arc<Mutex<()>>,
    /// The signal that stops it in order.
    pub(super) stop: NodeSignal,
    pub(super) clock: Option<Arc<NodeClock>>,
    /// The executable of its server, when that was last looked up.
    pub(super) program_file: Option<ProgramFile>,
    pub(super) watcher: Option<Watcher>,
    pub(super) tracing: TracedTimes,
    pub(super) place: Place,
    data_losses: u32,
    /// The fault that could not bring it back.
    pub(super) removal: Option<Removal>,
    pub(super) downgrade: Downgrade,
    /// Set if it has two.
    pub(super) builds: Option<Builds>,
    /// The status of its first exit that was not expected.
    first_crash: Option<ExitStatus>,
    /// Where its server listens for clients, if that identifies the server's processes.
    pub(super) server_address: Option<SocketAddr>,
    /// Its main process and its listeners when it was last found ready, until they are watched.
    pub(super) ready_listeners: Option<(Identity, Listeners)>,
    /// The main process whose server has exited without a replacement, and when that was.
    pub(super) server_exit: Option<(Identity, Nanos)>,
    /// Its server's processes, when the last fault began that they need not survive.
    pub(super) exposed_servers: Vec<Identity>,
    /// The last process that has outlived such a fault, and the heal of that fault.
    pub(super) survivor: Option<(Identity, std::time::Instant)>,
    pub(super) grace: Option<Grace>,
    /// Set if it has that restart policy.
    pub(super) on_failure: Option<OnFailure>,
    /// The lengths of its logs when it was last started or found ready.
    recent_output: [u64; 2],
}

#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) nodes: BTreeMap<NodeId, NodeState>,
    /// Commands that are not nodes, and their exit status.
    pub(super) commands: HashMap<NodeId, Option<ExitStatus>>,
    /// The run is over, and all nodes are killed.
    pub(super) closing: bool,
    pub(super) guardian_died: bool,
    /// The number of tasks that wait for the end of a grace period.
    pub(super) grace_watchers: usize,
    pub(super) excuses: Excuses,
}

impl NodeState {
    pub(super) fn logs(&self) -> [&Path; 2] {
        [&self.command.stdout, &self.command.stderr]
    }

    pub(super) fn set_starting(&mut self) {
        self.was_ready = false;
        self.exposed_servers.clear();
        self.count_start_of_build();
        self.recent_output = self.log_lengths();
    }

    pub(super) fn set_ready(&mut self) {
        self.was_ready = true;
        self.recent_output = self.log_lengths();
        if let Some(disk) = &self.disk {
            disk.usage.node_is_ready();
        }
    }

    pub(super) fn log_lengths(&self) -> [u64; 2] {
        self.logs().map(|log| log.metadata().map_or(0, |metadata| metadata.len()))
    }

    fn reports_unsupported_call(&self) -> bool {
        let mut logs = self.logs().into_iter().zip(self.recent_output);
        self.disk.is_some() && logs.any(|(log, from)| unsupported::is_reported(log, from))
    }

    /// Go catches a trap, names it, and exits with an ordinary status.
    fn reports_trap(&self) -> bool {
        let mut logs = self.logs().into_iter().zip(self.recent_output);
        let has_trap = |(log, from): (&Path, u64)| {
            let mut file = File::open(log).ok()?;
            file.seek(SeekFrom::Start(from)).ok()?;
            BufReader::new(file)
                .split(b'\n')
                .map_while(Result::ok)
                .find(|line| line == b"SIGTRAP: trace trap")
        };
        self.watcher.is_some() && logs.any(|log| has_trap(log).is_some())
    }

    /// A remark on the first error status with which the node has obeyed its stop signal.
    fn stop_remark(&self, node: &NodeId, status: ExitStatus) -> Option<String> {
        let is_tolerated_error = status.obeys_stop_signal() && status.class() == ExitClass::Failure;
        if !self.got_stop_signal || !is_tolerated_error || self.has_stop_remark {
            return None;
        }

        let written = self.logs().into_iter().filter_map(|log| {
            let file = File::open(log).ok()?;
            Some((file.metadata().ok()?.modified().ok()?, last_message(&file)?))
        });
        let end = match written.max_by_key(|(time, _)| *time) {
            Some((_, message)) => format!("Its log ended with {message}"),
            None => "It had printed nothing".to_owned(),
        };
        Some(format!("Node {node} responded to its stop signal with {status}. {end}."))
    }

    /// Whether this is an exit of its own that the policy `always` tolerates without any fault.
    fn completes_with(&self, status: ExitStatus) -> bool {
        let is_requested = self.kill_expected || self.term_expected;
        status == ExitStatus::Code(0)
            && !is_requested
            && self.on_failure.is_some_and(|policy| policy.restarts_after_success)
    }

    /// The exit status of a process, if it was the last one that exited.
    pub(super) fn status_of(&self, process: Identity) -> Option<ExitStatus> {
        self.last_end.filter(|(ended, _)| *ended == process).map(|(_, status)| status)
    }
}

/// Records the events of the guardian before it applies them to the state, so that every reaction to a state follows
/// its record.
pub(super) async fn follow(
    mut events: mpsc::Receiver<GuardianEvent>,
    sink: EventSink,
    state: watch::Sender<State>,
    registry: Registry,
    processes: Weak<Processes>,
) {
    let modify = |node: &NodeId, change: &dyn Fn(&mut NodeState)| {
        state.send_modify(|state| _ = state.nodes.get_mut(node).map(change));
    };
    while let Some(event) = events.recv().await {
        match event {
            GuardianEvent::Spawned(node, _) if !state.borrow().nodes.contains_key(&node) => {}
            // A command, whose caller may have given up.
            GuardianEvent::Exited(node, _, status) if !state.borrow().nodes.contains_key(&node) => {
                state.send_modify(|state| _ = state.commands.get_mut(&node).map(|end| *end = Some(status)));
            }
            GuardianEvent::Spawned(node, identity) => {
                registry.set_main(&node, Some(identity.pid));
                let generation = state.borrow().nodes[&node].starts;
                let (time, pid) = (sink.now(), identity.pid);
                let mut entry =
                    RunEntry::from(RunEvent::Started { time, node: node.clone(), pid, generation });
                entry.build = state.borrow().nodes[&node].started_build();
                entry.undone_sync = state.borrow().nodes[&node].disk.as_deref().and_then(Disk::undone_sync);
                sink.record_entry(entry).await;
                modify(&node, &|state| {
                    (state.running, state.starts) = (Some(identity), generation + 1);
                    (state.paused, state.kill_expected, state.term_expected) = (false, false, false);
                    state.got_stop_signal = false;
                    state.has_ignored_stop_signal = false;
                    if let Some(policy) = &mut state.on_failure {
                        policy.started();
                    }
                });
            }
            GuardianEvent::Exited(node, identity, status) => {
                registry.set_main(&node, None);
                let kept_logs = state.borrow().nodes[&node].kept_logs.clone();
                if let Some(logs) = kept_logs {
                    logs.after_exit();
                }
                for log in state.borrow().nodes[&node].logs() {
                    // Without the mark, the whole log counts as the output of the process.
                    _ = output::mark_exit(log);
                }
                record_exit(&sink, &state, &node, identity, status).await;
            }
            GuardianEvent::Site(node, event) => {
                if let SiteEvent::Failed(reason) = &event {
                    sink.record_entry(tracer_failure(&sink, &node, reason)).await;
                }
                Processes::pass_on(&processes, &node, event);
            }
            GuardianEvent::Silent => {
                // Clients of a switch have got no sockets since then.
                let since = sink.now().saturating_sub(ANSWER_LIMIT.into());
                let detail = GuardianError::Silent.to_string();
                sink.record_entry(shortage::entry(since, detail)).await;
            }
            GuardianEvent::Died(detail) => {
                sink.record(RunEvent::Infrastructure { time: sink.now(), detail }).await;
                state.send_modify(|state| {
                    state.guardian_died = true;
                    state.nodes.values_mut().for_each(|node| (node.running, node.paused) = (None, false));
                });
            }
        }
    }
}

/// What the node has printed as it died is a consequence too.
fn tracer_failure(sink: &EventSink, node: &NodeId, reason: &str) -> RunEntry {
    let detail = format!(
        "the tracer has failed at {node}: {reason}; a run with --faults has no breakpoints unless they are named"
    );
    shortage::entry(sink.now().saturating_sub(LAST_MESSAGE), detail)
}

async fn record_exit(
    sink: &EventSink,
    state: &watch::Sender<State>,
    node: &NodeId,
    process: Identity,
    status: ExitStatus,
) {
    let time = sink.now();
    let refusal = state.borrow().nodes[node].refusal();
    let has_completed = state.borrow().nodes[node].completes_with(status);
    let is_expected = has_completed || refusal.is_some() || state.borrow().expects(node, status);
    let has_given_up = !is_expected && state.borrow().excuses.has_given_up(node, status, Instant::now());
    let restart = if is_expected || has_given_up { None } else { state.borrow().restart(sink, node, status) };
    let licensed = is_expected || has_given_up || restart.is_some();

    if !is_expected && state.borrow().nodes[node].reports_unsupported_call() {
        let detail = format!("{node} exited with \"Operation not supported\": {UNSUPPORTED_CALLS}");
        let time = time.saturating_sub(LAST_MESSAGE);
        sink.caveat(Caveat::MachineFailure { time, node: Some(node.clone()), detail });
    }

    if !is_expected && state.borrow().nodes[node].reports_trap() {
        sink.record_entry(tracer_failure(sink, node, "it has died of a trap")).await;
    }

    let stop_remark = state.borrow().nodes[node].stop_remark(node, status);
    if let Some(detail) = stop_remark.clone() {
        sink.caveat(Caveat::Remark { detail });
    }

    let ignored_stop_signal = state.borrow().nodes[node].has_ignored_stop_signal;
    if ignored_stop_signal {
        let limit_s = EXIT_LIMIT.as_secs();
        let detail = format!(
            "Node {node} was still running {limit_s} s after its stop signal, and was killed. Check that it handles that \
             signal; `stop_signal` selects another one."
        );
        sink.caveat(Caveat::Remark { detail });
    }

    let exit =
        RunEvent::Exited { time, node: node.clone(), pid: process.pid, status: status.to_string(), licensed };
    let mut entry = RunEntry::from(exit);
    entry.ignored_stop_signal = ignored_stop_signal;
    entry.was_traced = !is_expected && state.borrow().nodes[node].tracing.is_traced(time);
    entry.is_restarted = has_completed;
    entry.failed_at = state.borrow().occasion(node, status).filter(|_| is_expected && !has_completed);
    entry.failed_at = entry.failed_at.or(has_given_up.then_some(Occasion::LongOutage));
    match restart {
        Some(Restart::AfterFault(fault)) => entry.excused_by = Some(fault),
        Some(Restart::AfterLostConnection) => entry.failed_at = Some(Occasion::LostConnection),
        None => {}
    }
    sink.record_entry(entry).await;

    state.send_modify(|State { nodes, excuses, .. }| {
        let Some(state) = nodes.get_mut(node) else { return };
        state.running = None;
        state.paused = false;
        state.last_end = Some((process, status));
        state.tracing.exited(time, process);
        state.has_stop_remark |= stop_remark.is_some();
        state.first_crash = state.first_crash.or((!licensed).then_some(status));
        if let Some(refusal) = refusal {
            state.keep_newer(refusal);
        }

        if has_completed || has_given_up || restart.is_some() {
            state.on_failure.get_or_insert_default().ended(!has_completed);
        }

        // Such an exit can come late, and disturb other roles after its fault is healed.
        let is_requested = state.kill_expected || state.term_expected;
        let is_side_effect = restart.is_some() || licensed && !is_requested;
        if let Some(fault) = excuses.recent_fault(node, Instant::now()).filter(|_| is_side_effect) {
            excuses.begin(fault, Disturbance::Outage(node.clone()));
        }
    });
}

/// Why the restart policy of a node applies to an exit with a failure status.
#[derive(Debug, Clone, Copy)]
enum Restart {
    /// With the position of that fault.
    AfterFault(u32),
    AfterLostConnection,
}

impl State {
    /// If a node has a policy that does not apply, the verdict says why.
    fn restart(&self, sink: &EventSink, node: &NodeId, status: ExitStatus) -> Option<Restart> {
        let policy = self.nodes[node].on_failure.filter(|policy| policy.is_described)?;

        // The roles are known from the start of the load on.
        self.excuses.roles.of(node)?;

        let is_cut_off =
            || policy.last_start.is_some_and(|start| self.excuses.has_lost_connection(node, start));
        match self.excuses.of_exit(node, status, Instant::now()) {
            Ok(fault) => Some(Restart::AfterFault(fault)),
            Err(NoExcuse::NoFault(_)) if is_cut_off() => Some(Restart::AfterLostConnection),
            Err(why) => {
                let detail = format!("`restart` does not excuse an exit of {node}: {why}.");
                sink.caveat(Caveat::Remark { detail });
                None
            }
        }
    }

    /// Whether this exit was requested. After a request for `SIGKILL`, another status means that the process
    /// crashed first.
    fn is_requested(&self, node: &NodeState, status: ExitStatus) -> bool {
        ((self.closing || node.kill_expected) && status.class() == ExitClass::Killed)
            || (node.term_expected && status.class() == ExitClass::Orderly)
            || (node.got_stop_signal && status.obeys_stop_signal())
    }

    pub(super) fn expects(&self, node: &NodeId, status: ExitStatus) -> bool {
        let node = &self.nodes[node];
        node.tolerated.is_some() || self.is_requested(node, status)
    }

    /// Why an expected exit is a failure all the same, which the report lists.
    fn occasion(&self, node: &NodeId, status: ExitStatus) -> Option<Occasion> {
        if !self.is_requested(&self.nodes[node], status) {
            return Some(Occasion::Fault);
        }
        (status.class() == ExitClass::Failure).then_some(Occasion::StopSignal)
    }
}

/// The membership state of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Place {
    /// A member with everything that it ever acknowledged.
    #[default]
    Settled,
    /// Not a member: only the fault that removed it may start it.
    Away,
    /// Not a part of the build that the cluster runs. Only an upgrade may start it, and other faults do not see it.
    Absent,
    /// A new member that may have no vote yet.
    Joining,
    /// A voting member whose data is damaged, or that has not caught up since it was deleted.
    Returning,
}

/// A fault that could not bring back a removed node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Removal {
    /// The position of the fault in the schedule.
    pub fault: u32,
    pub kind: String,
}

impl Processes {
    /// Sets whether a node was started again, and has not answered since.
    pub fn set_restarting(&self, node: &NodeId, is_restarting: bool) {
        self.modify(node, |state| state.is_restarting = is_restarting);
    }

    /// Whether the last process of a node has ever been found ready.
    pub fn was_ready(&self, node: &NodeId) -> bool {
        self.get(node, |state| state.was_ready).unwrap_or(false)
    }

    /// Notes that a node answers after a restart.
    pub fn set_restarted(&self, node: &NodeId) {
        self.modify(node, |state| {
            state.is_restarting = false;
            state.set_ready();
        });
        self.note_listeners(node);

        let outage = Disturbance::Outage(node.clone());
        self.state.send_modify(|state| state.excuses.end(Instant::now(), |_, hit| *hit == outage));
    }

    /// Whether a process of a node has exited unexpectedly.
    pub fn has_crashed(&self, node: &NodeId) -> bool {
        self.first_crash(node).is_some()
    }

    /// The status of the first such exit.
    pub fn first_crash(&self, node: &NodeId) -> Option<ExitStatus> {
        self.get(node, |state| state.first_crash).ok().flatten()
    }

    pub fn set_place(&self, node: &NodeId, place: Place) {
        self.modify(node, |state| {
            state.place = place;
            // Nothing is left to do for the fault that removed it.
            state.removal.take_if(|_| place == Place::Settled);
        });
    }

    /// Sets the arguments of the next starts; the first is the name of the program.
    pub fn set_arguments(&self, node: &NodeId, arguments: Vec<String>) {
        self.modify(node, |state| state.command.arguments = arguments);
    }

    /// Sets the environment of the next starts.
    pub fn set_environment(&self, node: &NodeId, environment: Vec<(String, String)>) {
        self.modify(node, |state| {
            state.command.environment = environment;
            if state.clock.is_some() {
                super::disable_leak_check(&mut state.command.environment);
            }
        });
    }

    /// Remembers that a fault could not bring back its nodes, which are those that are not settled.
    pub fn postpone_return(&self, removal: &Removal) {
        self.state.send_modify(|state| {
            let unsettled = state.nodes.values_mut().filter(|node| node.place != Place::Settled);
            unsettled.for_each(|node| node.removal = Some(removal.clone()));
        });
    }

    /// The fault that could not bring back a node. It is returned once.
    pub fn take_removal(&self, node: &NodeId) -> Option<Removal> {
        let mut removal = None;
        self.modify(node, |state| removal = state.removal.take());
        removal
    }

    /// Sets whether a command of the user may kill a node, or stop it in order.
    pub fn set_stoppable(&self, node: &NodeId, is_stoppable: bool) {
        self.modify(node, |state| {
            state.kill_expected = is_stoppable;
            state.term_expected = is_stoppable;
        });
    }

    /// Whether shakedown has sent the stop signal to the last process of a node.
    pub fn got_stop_signal(&self, node: &NodeId) -> bool {
        self.get(node, |state| state.got_stop_signal).unwrap_or(false)
    }

    /// Whether the last process of a node was asked to end.
    pub fn is_exit_requested(&self, node: &NodeId) -> Result<bool, ProcessError> {
        self.get(node, |state| state.kill_expected || state.term_expected)
    }

    /// Whether [`Self::shutdown`] has begun.
    pub fn is_closing(&self) -> bool {
        self.state.borrow().closing
    }

    /// A number that grows whenever a fault deletes the data of a node on purpose.
    pub fn data_losses(&self, node: &NodeId) -> u32 {
        self.get(node, |state| state.data_losses).unwrap_or_default()
    }

    pub fn count_data_loss(&self, node: &NodeId) {
        self.modify(node, |state| state.data_losses += 1);
    }

    /// Whether a node is a voting member.
    pub fn votes(&self, node: &NodeId) -> bool {
        self.has_place(node, Place::Settled) || self.has_place(node, Place::Returning)
    }

    /// Whether a node is removed.
    pub fn is_away(&self, node: &NodeId) -> bool {
        self.has_place(node, Place::Away) || self.is_absent(node)
    }

    pub fn is_absent(&self, node: &NodeId) -> bool {
        self.has_place(node, Place::Absent)
    }

    /// Whether a node is a member with everything that it ever acknowledged.
    pub fn is_settled(&self, node: &NodeId) -> bool {
        self.has_place(node, Place::Settled)
    }

    fn has_place(&self, node: &NodeId, place: Place) -> bool {
        self.state.borrow().nodes.get(node).is_some_and(|state| state.place == place)
    }

    pub fn members(&self) -> Vec<NodeId> {
        self.nodes().into_iter().filter(|node| !self.is_away(node)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::guardian::ExitStatus::{Code, Signal};

    #[test]
    fn status_1_is_expected_only_after_our_own_stop_signal() {
        for got_stop_signal in [false, true] {
            let node = NodeState { term_expected: true, got_stop_signal, ..NodeState::default() };
            let state = State { nodes: [(NodeId::numbered(1), node)].into(), ..State::default() };

            let expected = [1, 2, 101, 134].map(|code| state.expects(&NodeId::numbered(1), Code(code)));
            assert_eq!(expected, [got_stop_signal, false, false, false]);
        }
    }

    #[test]
    fn only_the_requested_exit_is_expected() {
        let exits = [Signal(9), Code(0), Signal(15), Signal(2), Signal(3), Code(143), Code(15), Signal(6)];
        for (request, expected) in
            [("nothing", 0..0), ("kill", 0..1), ("shutdown", 0..1), ("term", 1..6), ("any", 0..8)]
        {
            let (kill_expected, term_expected) = (request == "kill", request == "term");
            let tolerated = (request == "any").then_some([0; 2]);
            let node = NodeState { kill_expected, term_expected, tolerated, ..NodeState::default() };
            let nodes = [(NodeId::numbered(1), node)].into();
            let state = State { nodes, closing: request == "shutdown", ..State::default() };
            let found = exits.into_iter().filter(|exit| state.expects(&NodeId::numbered(1), *exit));
            assert_eq!(Vec::from_iter(found), exits[expected], "{request}");
        }
    }
}
