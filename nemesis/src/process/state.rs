//! The state of the processes, as the guardian reports it.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use history::{NodeId, RunEvent};
use tokio::sync::{Mutex, mpsc, watch};

use super::downgrade::Downgrade;
use super::output;
use super::place::{Place, Removal};
use super::procfs::Identity;
use crate::clock::NodeClock;
use crate::disk::Disk;
use crate::guardian::{ExitStatus, GuardianEvent, NodeSignal, SpawnCommand};
use crate::{EventSink, Registry};

/// The state of a node's process.
#[derive(Debug, Clone)]
pub(super) struct NodeState {
    pub(super) command: SpawnCommand,
    /// The simulated disk with its data, if there is one.
    pub(super) disk: Option<Arc<Disk>>,
    pub(super) running: Option<Identity>,
    /// Whether it ran before the run began, so that it has no process here.
    pub(super) is_external: bool,
    pub(super) paused: bool,
    /// Whether `SIGKILL` was requested.
    pub(super) kill_expected: bool,
    /// Whether an orderly stop was requested.
    pub(super) term_expected: bool,
    pub(super) last_end: Option<(Identity, ExitStatus)>,
    /// Set while exits and log messages are tolerated: the lengths of its logs at the start.
    pub(super) tolerated: Option<[u64; 2]>,
    /// The tolerated parts of its logs: file, begin and end.
    pub(super) tolerated_logs: Vec<(PathBuf, Range<u64>)>,
    /// Whether a fault has started it again, and it has not answered since.
    pub(super) is_restarting: bool,
    /// The number of starts.
    pub(super) starts: u32,
    /// Held during a change of the process, so that a restart and a pause do not interfere.
    pub(super) lock: Arc<Mutex<()>>,
    /// The signal that stops it in order.
    pub(super) stop: NodeSignal,
    /// Its simulated clocks, if there are any.
    pub(super) clock: Option<Arc<NodeClock>>,
    pub(super) place: Place,
    /// The fault that could not bring it back.
    pub(super) removal: Option<Removal>,
    pub(super) downgrade: Downgrade,
}

#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) nodes: BTreeMap<NodeId, NodeState>,
    /// Commands that are not nodes, and their exit status.
    pub(super) commands: BTreeMap<NodeId, Option<ExitStatus>>,
    /// The run is over, and all nodes are killed.
    pub(super) closing: bool,
    pub(super) guardian_died: bool,
}

impl NodeState {
    pub(super) fn logs(&self) -> [&Path; 2] {
        [&self.command.stdout, &self.command.stderr]
    }

    pub(super) fn new(command: SpawnCommand) -> Self {
        Self {
            command,
            disk: None,
            running: None,
            is_external: false,
            paused: false,
            kill_expected: false,
            term_expected: false,
            last_end: None,
            tolerated: None,
            tolerated_logs: Vec::new(),
            starts: 0,
            lock: Arc::default(),
            stop: NodeSignal::Terminate,
            clock: None,
            place: Place::default(),
            removal: None,
            is_restarting: false,
            downgrade: Downgrade::default(),
        }
    }
}

/// Records the events of the guardian before it applies them to the state, so that every reaction to a state follows
/// its record.
pub(super) async fn follow(
    mut events: mpsc::Receiver<GuardianEvent>,
    sink: EventSink,
    state: watch::Sender<State>,
    registry: Registry,
) {
    while let Some(event) = events.recv().await {
        match event {
            GuardianEvent::Spawned { node, .. } if !state.borrow().nodes.contains_key(&node) => {}
            // A command, whose caller may have given up.
            GuardianEvent::Exited { node, status, .. } if !state.borrow().nodes.contains_key(&node) => {
                state.send_modify(|state| _ = state.commands.get_mut(&node).map(|end| *end = Some(status)));
            }
            GuardianEvent::Spawned { node, identity } => {
                registry.set_main(&node, Some(identity.pid));
                let generation = state.borrow().nodes.get(&node).map_or(0, |state| state.starts);
                let (time, pid) = (sink.now(), identity.pid);
                sink.record(RunEvent::Started { time, node: node.clone(), pid, generation }).await;
                state.send_modify(|state| state.started(&node, identity));
            }
            GuardianEvent::Exited { node, identity, status } => {
                registry.set_main(&node, None);
                for log in state.borrow().nodes.get(&node).into_iter().flat_map(NodeState::logs) {
                    // Without the mark, the whole log counts as the output of the process.
                    _ = output::mark_exit(log);
                }
                let refusal = state.borrow().nodes.get(&node).and_then(NodeState::refusal);
                let licensed = refusal.is_some() || state.borrow().expects(&node, status);
                let (time, pid, text) = (sink.now(), identity.pid, status.to_string());
                sink.record(RunEvent::Exited { time, node: node.clone(), pid, status: text, licensed }).await;
                state.send_modify(|state| {
                    state.ended(&node, Some((identity, status)));
                    if let (Some(refusal), Some(node)) = (refusal, state.nodes.get_mut(&node)) {
                        node.keep_newer(refusal);
                    }
                });
            }
            GuardianEvent::Died { detail } => {
                sink.record(RunEvent::Infrastructure { time: sink.now(), detail }).await;
                state.send_modify(State::guardian_died);
            }
        }
    }
}

impl State {
    pub(super) fn started(&mut self, node: &NodeId, identity: Identity) {
        let Some(state) = self.nodes.get_mut(node) else { return };
        state.running = Some(identity);
        state.paused = false;
        state.kill_expected = false;
        state.term_expected = false;
        state.starts += 1;
    }

    pub(super) fn ended(&mut self, node: &NodeId, end: Option<(Identity, ExitStatus)>) {
        let Some(state) = self.nodes.get_mut(node) else { return };
        state.running = None;
        state.paused = false;
        state.last_end = end.or(state.last_end);
    }

    pub(super) fn guardian_died(&mut self) {
        self.guardian_died = true;
        for node in self.nodes.keys().cloned().collect::<Vec<_>>() {
            self.ended(&node, None);
        }
    }

    /// Whether this exit was requested. After a request for `SIGKILL`, an exit code means that the process crashed
    /// first.
    pub(super) fn expects(&self, node: &NodeId, status: ExitStatus) -> bool {
        let asked = |read: fn(&NodeState) -> bool| self.nodes.get(node).is_some_and(read);
        let killed = self.closing || asked(|state| state.kill_expected);
        asked(|state| state.tolerated.is_some())
            || (killed && status == ExitStatus::KILLED)
            || (asked(|state| state.term_expected) && status.is_orderly())
    }
}
