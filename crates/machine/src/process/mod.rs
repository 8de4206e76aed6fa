//! The processes of the nodes: how they are started, which are running, and which exits are expected.
//!
//! An exit is *expected* when a fault, or the end of the run, requested exactly that: `SIGKILL` after
//! [`Processes::kill`], an orderly exit after [`Processes::terminate`]. Any other exit is a crash,
//! unless a restart policy `excuses` it. Starts and exits are
//! recorded as run events in the order in which the guardian saw them.
//!
//! Readiness and leadership depend on the target and are not known here. So this module keeps the state of restart
//! policies and grace periods, and its callers start the nodes again.

mod commands;
mod disks;
mod excuses;
mod grace;
mod guests;
mod logs;
mod on_failure;
mod registry;
mod server;
mod server_exit;
mod sites;
mod state;
mod tolerated;
mod tracing;
mod upgrade;

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use history::{Clock, NodeId, Roles};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::sync::{OwnedMutexGuard, mpsc, watch};

use crate::EventSink;
use crate::clock::{Area, ClockFile, NodeClock, Reader};
use crate::disk::{DiskError, Pace, sync_calls};
use crate::guardian::{
    Descriptors, ExitStatus, Guardian, GuardianError, NodeSignal, OpenExecutable, Pipes, SpawnCommand,
};
use crate::procfs::{self, Identity};
use crate::wait::Deadline;
use state::{NodeState, State, follow};

pub use self::sites::{NodePhase, Program, Reached, SiteUse, SiteWatch, Tracing};
pub use commands::RunningCommand;
pub use excuses::Disturbance;
pub use grace::Grace;
pub use logs::{FindLogs, KeptLog};
pub use registry::Registry;
pub use server::ServerLocation;
pub use state::{Place, Removal};
pub use upgrade::{Age, Build, BuildUse, Upgrade, version_words};

/// The time limit for the exit of a process tree after its signal.
const EXIT_LIMIT: Duration = Duration::from_secs(10);
/// The time limit for a restarted node to answer.
pub const READY_LIMIT: Duration = Duration::from_secs(30);

/// Nodes with their main processes.
pub type Running = Vec<(NodeId, Identity)>;
type Query<'a, T> = &'a (dyn Fn(&State) -> T + Sync);
/// Makes further environment variables for one start of a node.
type StartVariables = Box<dyn Fn(&NodeId) -> io::Result<Vec<(String, String)>> + Send + Sync>;

#[derive(Debug, thiserror::Error)]
pub enum ProcessError {
    #[error("{0}: {1}")]
    Guardian(NodeId, #[source] GuardianError),
    /// The node was never added.
    #[error("{0} is not a node of this cluster")]
    Unknown(NodeId),
    #[error("{0}: {1}")]
    Disk(NodeId, #[source] DiskError),
    /// The node was removed from the cluster and has not rejoined.
    #[error("{0} is not a member of the cluster and cannot be started as one")]
    NoMember(NodeId),
    #[error("{0}: cannot empty its data directory: {1}")]
    Data(NodeId, #[source] io::Error),
    #[error("{0}: cannot keep its logs: {1}")]
    Logs(NodeId, #[source] io::Error),
    #[error("{0}: cannot prepare its start: {1}")]
    Start(NodeId, #[source] io::Error),
    #[error("{0} is not running")]
    NotRunning(NodeId),
    #[error("{0} ({1}) has not ended within {limit} s of the signal", limit = EXIT_LIMIT.as_secs())]
    Immortal(NodeId, Identity),
}

/// Ignores a node whose process has just exited by itself; the record of that exit tells whether it was a crash.
pub fn unless_ended<T>(done: Result<T, ProcessError>) -> Result<Option<T>, ProcessError> {
    match done {
        Err(ProcessError::NotRunning(_)) => Ok(None),
        done => done.map(Some),
    }
}

/// The processes of all nodes of a cluster. A request to kill, terminate, pause or resume a node that has no process fails
/// with [`ProcessError::NotRunning`].
#[derive(derive_more::Debug)]
pub struct Processes {
    guardian: Guardian,
    registry: Registry,
    run_clock: Clock,
    state: watch::Sender<State>,
    /// Gets the pipes of every started node that has them.
    pipes: OnceLock<mpsc::UnboundedSender<(NodeId, Pipes)>>,
    #[debug(skip)]
    start_variables: OnceLock<StartVariables>,
    /// Held while the mounts of [`guests`] change, and while one starts.
    guests: tokio::sync::Mutex<()>,
    programs: tokio::sync::Mutex<self::sites::Programs>,
    /// For a [`SiteWatch`], which outlasts the call that makes it.
    this: Weak<Self>,
}

impl Processes {
    /// Starts the guardian, and a task that receives its events. `command` must run [`crate::guardian::serve`] before
    /// anything else.
    ///
    /// # Panics
    /// Outside of a tokio runtime.
    pub fn start(command: Command, sink: EventSink) -> Result<Arc<Self>, GuardianError> {
        let (guardian, events) = Guardian::start(command)?;
        // Only now, so that nodes keep the usual limit.
        raise_descriptor_limit();
        let registry = Registry::below(guardian.pid());
        let state = watch::Sender::new(State::default());
        let run_clock = sink.clock;
        let processes = Arc::new_cyclic(|this| Self {
            guardian,
            registry,
            run_clock,
            state,
            pipes: OnceLock::new(),
            start_variables: OnceLock::new(),
            guests: tokio::sync::Mutex::default(),
            programs: tokio::sync::Mutex::default(),
            this: this.clone(),
        });
        tokio::spawn(follow(
            events,
            sink,
            processes.state.clone(),
            processes.registry.clone(),
            processes.this.clone(),
        ));
        Ok(processes)
    }

    /// The processes of each node, for links and audit.
    pub fn registry(&self) -> &Registry {
        &self.registry
    }

    /// The parent of all nodes.
    pub fn guardian(&self) -> &Guardian {
        &self.guardian
    }

    /// Opens an executable for the whole run.
    pub async fn open(&self, path: &Path) -> Result<OpenExecutable, GuardianError> {
        self.guardian.open(path).await
    }

    /// Adds a node, or replaces the command for its next start.
    pub fn add(&self, node: NodeId, command: SpawnCommand) {
        self.state.send_modify(|state| {
            let node = state.nodes.entry(node).or_default();
            (node.command, node.clock) = (command, None);
        });
    }

    /// Gives every later start of a node further variables. Only the first call counts.
    ///
    /// Nodes whose standard output carries a protocol get none, because a library that reads them may print a line.
    pub fn add_to_every_start(&self, variables: StartVariables) {
        let _ = self.start_variables.set(variables);
    }

    /// Adds a node that runs already. It has no process here: the run can neither stop it nor see it end.
    pub fn add_external(&self, node: NodeId) {
        self.state.send_modify(|state| state.nodes.entry(node).or_default().is_external = true);
    }

    /// Whether a node ran before the run began.
    pub fn is_external(&self, node: &NodeId) -> bool {
        self.state.borrow().nodes.get(node).is_some_and(|state| state.is_external)
    }

    /// Whether a node runs, as far as is known.
    pub fn is_running(&self, node: &NodeId) -> bool {
        self.is_external(node) || self.identity(node).is_some()
    }

    /// Sets whether a command of the user affects such a node. It counts as down meanwhile, like a paused one.
    pub fn set_affected(&self, node: &NodeId, is_affected: bool) {
        self.modify(node, |state| state.paused = is_affected);
    }

    /// Gives a node simulated clocks from its next start on, through a file at an absolute path. Only `areas` may be
    /// changed.
    pub fn give_clock(&self, node: &NodeId, path: &Path, areas: &[Area]) -> io::Result<Arc<NodeClock>> {
        let clock = Arc::new(NodeClock::create(path)?);
        self.modify(node, |state| {
            state.command.clock =
                Some(ClockFile { path: path.to_owned(), reader: Reader::Node, areas: areas.to_vec() });
            state.clock = Some(clock.clone());
            disable_leak_check(&mut state.command.environment);
        });
        Ok(clock)
    }

    pub fn clock(&self, node: &NodeId) -> Option<Arc<NodeClock>> {
        self.state.borrow().nodes.get(node).and_then(|state| state.clock.clone())
    }

    /// The pipes of all nodes that are started from now on and have them. Only the first call receives any.
    pub(crate) fn pipes(&self) -> mpsc::UnboundedReceiver<(NodeId, Pipes)> {
        let (sender, pipes) = mpsc::unbounded_channel();
        // A second sender is dropped, which closes its channel.
        let _ = self.pipes.set(sender);
        pipes
    }

    /// The command that runs the guardian's program again, in another role.
    pub(crate) async fn guardian_again(&self) -> Result<SpawnCommand, ProcessError> {
        let executable = self.open("/proc/self/exe".as_ref()).await;
        let executable = executable.map_err(|error| failed(&NodeId("guardian".into()), error))?;
        let own = |file| procfs::texts(self.guardian.pid(), file);
        let variable = |text: &String| text.split_once('=').map(|(name, value)| (name.into(), value.into()));
        let environment = own("environ").iter().filter_map(variable).collect();
        Ok(SpawnCommand { environment, ..SpawnCommand::new(executable, own("cmdline")) })
    }

    /// Runs a command that is not a node below the guardian, until it exits. Its name must be unique among running
    /// commands. `None` when it exceeds the time limit; then it is killed.
    pub async fn execute(
        &self,
        name: &NodeId,
        command: SpawnCommand,
        limit: Duration,
    ) -> Result<Option<ExitStatus>, ProcessError> {
        let end = |state: &State| state.commands.get(name).copied().flatten();
        let run = async {
            self.provide_disks(&command).await?;
            let identity = self.guardian.spawn(name, command).await.map_err(|error| failed(name, error))?.0;
            if let Some(status) = self.exit_within(limit, &end).await {
                return Ok(Some(status));
            }
            // The command may exit at the same moment.
            let killed =
                self.guardian.signal(name, NodeSignal::Kill).await.map_err(|error| failed(name, error));
            match self.exit_within(EXIT_LIMIT, &end).await {
                Some(_) => Ok(None),
                None => killed.and(Err(ProcessError::Immortal(name.clone(), identity))),
            }
        };
        self.state.send_modify(|state| _ = state.commands.insert(name.clone(), None));
        let result = run.await;
        self.state.send_modify(|state| _ = state.commands.remove(name));
        result
    }

    /// Starts a node's process and returns once it runs its program.
    ///
    /// # Errors
    /// When it is already running or cannot be executed.
    pub async fn launch(&self, node: &NodeId) -> Result<Identity, ProcessError> {
        let is_guest = self.get(node, |state| state.command.is_of_guest())?;
        let _lock = if is_guest { Some(self.guests.lock().await) } else { None };
        self.spawn(node).await
    }

    async fn spawn(&self, node: &NodeId) -> Result<Identity, ProcessError> {
        let mut command = self.get(node, NodeState::next_command)?;
        self.provide_disks(&command).await?;
        self.add_start_variables(node, &mut command)?;
        command.arming = self.get(node, |state| state.watcher.as_ref()?.arming_at_start())?;
        if command.arming.is_some() {
            disable_leak_check(&mut command.environment);
        }
        self.end_grace(node);
        self.modify(node, NodeState::set_starting);
        if let Some(logs) = self.logs_of(node) {
            logs.before_start(&mut command);
        }
        if let Some(disk) = self.disk(node) {
            disk.mount(&self.guardian).await.map_err(|error| ProcessError::Disk(node.clone(), error))?;
        }
        self.set_pace(node, Pace::Usual);

        let disks = self.disks_in_reach(node, &command);
        command.reports_syncs = !disks.is_empty();
        self.note_start(node, command.arming.is_some());
        let (identity, Descriptors { pipes, sync_listener }) =
            self.guardian.spawn(node, command).await.map_err(|error| failed(node, error))?;
        if let Some(listener) = sync_listener {
            let watched = sync_calls::watch(listener, disks, self.run_clock);
            watched.map_err(|error| ProcessError::Start(node.clone(), error))?;
        }

        // Without a receiver the pipes are closed, and the node notices that.
        let _ = self.pipes.get().zip(pipes).map(|(receiver, pipes)| receiver.send((node.clone(), pipes)));
        // The event of the start follows the answer; callers that read the state afterwards must see it.
        let is_known =
            |state: &NodeState| state.running == Some(identity) || state.status_of(identity).is_some();
        self.wait_for(&|state| is_known(&state.nodes[node])).await;
        Ok(identity)
    }

    fn add_start_variables(&self, node: &NodeId, command: &mut SpawnCommand) -> Result<(), ProcessError> {
        // The guardian refuses to start a node that is running.
        let is_wanted = !command.is_piped && self.identity(node).is_none();
        let Some(variables) = self.start_variables.get().filter(|_| is_wanted) else { return Ok(()) };

        let added = variables(node).map_err(|error| ProcessError::Start(node.clone(), error))?;
        command.environment.retain(|(name, _)| added.iter().all(|(other, _)| other != name));
        command.environment.extend(added);
        Ok(())
    }

    /// Expects the exit and sends `SIGKILL` to the whole process tree, paused or not.
    pub async fn kill(&self, node: &NodeId) -> Result<Identity, ProcessError> {
        self.kill_and(node, Pace::Usual, Pace::Hurried).await
    }

    /// The same for a power failure: the node's disk saves nothing more.
    pub async fn kill_powerless(&self, node: &NodeId) -> Result<Identity, ProcessError> {
        self.kill_and(node, Pace::Held, Pace::Powerless).await
    }

    /// Kills a command of [`Self::execute`] whose caller has given up, and waits until its name is free.
    pub async fn end_command(&self, name: &NodeId) {
        if self.guardian.signal(name, NodeSignal::Kill).await.is_ok() {
            self.exit_within(EXIT_LIMIT, &|state| state.commands.get(name).copied().flatten()).await;
        }
    }

    /// Sends `SIGKILL` with one pace of the disk, and sets another afterwards.
    async fn kill_and(&self, node: &NodeId, during: Pace, after: Pace) -> Result<Identity, ProcessError> {
        let identity = self.must_run(node)?;
        self.set_pace(node, during);
        self.modify(node, |state| state.kill_expected = true);
        let killed = self.signal(node, NodeSignal::Kill).await;
        self.set_pace(node, after);
        killed.and(Ok(identity))
    }

    /// Sets the signal that stops a node in order; `SIGTERM` by default.
    pub fn set_stop(&self, node: &NodeId, stop: NodeSignal) {
        self.modify(node, |state| state.stop = stop);
    }

    /// Expects an orderly exit and sends its signal to the whole process tree. A paused tree does not react.
    pub async fn terminate(&self, node: &NodeId) -> Result<Identity, ProcessError> {
        let identity = self.must_run(node)?;
        self.modify(node, |state| {
            state.term_expected = true;
            state.got_stop_signal = true;
        });
        self.signal(node, self.get(node, |state| state.stop)?).await.and(Ok(identity))
    }

    /// Whether a process of the node catches, blocks or ignores its stop signal. A thread in `sigwait` does none of these.
    pub fn handles_stop_signal(&self, node: &NodeId) -> bool {
        let Ok(stop) = self.get(node, |state| state.stop) else { return false };
        let bit = 1 << (rustix::process::Signal::from(stop).as_raw() - 1);

        let mut statuses =
            self.tree(node).into_iter().filter_map(|process| crate::procfs::status(process.pid));
        statuses.any(|status| (status.sigcgt | status.sigblk | status.sigign) & bit != 0)
    }

    /// Waits until a process of a node has exited with its whole tree, and returns its exit status.
    ///
    /// # Errors
    /// When it still exists after the time limit.
    pub async fn ended(&self, node: &NodeId, identity: Identity) -> Result<ExitStatus, ProcessError> {
        let status = self.exit_within(EXIT_LIMIT, &|state| state.nodes.get(node)?.status_of(identity)).await;
        status.ok_or_else(|| ProcessError::Immortal(node.clone(), identity))
    }

    /// Waits for the exit after [`Self::terminate`], and kills a node that takes too long, as a service manager does.
    /// Returns `None` after such a kill, which is recorded with the exit.
    pub async fn stopped(
        &self,
        node: &NodeId,
        identity: Identity,
    ) -> Result<Option<ExitStatus>, ProcessError> {
        if let Ok(status) = self.ended(node, identity).await {
            return Ok(Some(status));
        }

        self.modify(node, |state| state.has_ignored_stop_signal = true);
        self.end(node).await.map(|()| None)
    }

    /// Makes sure that a node has no process.
    pub async fn end(&self, node: &NodeId) -> Result<(), ProcessError> {
        let Some(identity) = self.identity(node) else { return Ok(()) };
        // The process may exit by itself at the same moment; only its end matters.
        let killed = unless_ended(self.kill(node).await);
        self.ended(node, identity).await.map(drop).map_err(|alive| killed.err().unwrap_or(alive))
    }

    /// Pauses the process tree of a node; returns how many processes got `SIGSTOP`.
    pub async fn pause(&self, node: &NodeId) -> Result<usize, ProcessError> {
        self.modify(node, |state| state.paused = true);
        let stopped = self.signal(node, NodeSignal::Stop).await;
        self.set_pace(node, Pace::Hurried);
        if stopped.is_err() {
            self.modify(node, |state| state.paused = false);
            self.set_pace(node, Pace::Usual);
        }
        stopped
    }

    /// Resumes the process tree of a node; returns how many processes got `SIGCONT`.
    pub async fn resume(&self, node: &NodeId) -> Result<usize, ProcessError> {
        let reached = self.signal(node, NodeSignal::Continue).await?;
        self.set_pace(node, Pace::Usual);
        self.modify(node, |state| state.paused = false);
        Ok(reached)
    }

    /// All but the [absent](Place::Absent) ones.
    pub fn nodes(&self) -> Vec<NodeId> {
        let state = self.state.borrow();
        state
            .nodes
            .iter()
            .filter(|(_, state)| state.place != Place::Absent)
            .map(|(node, _)| node.clone())
            .collect()
    }

    /// The main process of a node, if it is running.
    pub fn identity(&self, node: &NodeId) -> Option<Identity> {
        self.state.borrow().nodes.get(node).and_then(|state| state.running)
    }

    pub fn tree(&self, node: &NodeId) -> BTreeSet<Identity> {
        self.registry.tree(node)
    }

    pub fn is_paused(&self, node: &NodeId) -> bool {
        self.state.borrow().nodes.get(node).is_some_and(|state| state.paused)
    }

    /// Whether a node is running and not paused.
    pub fn is_active(&self, node: &NodeId) -> bool {
        self.is_running(node) && !self.is_paused(node)
    }

    /// The nodes that were started again, and have not answered yet.
    pub fn restarting(&self) -> Vec<NodeId> {
        let state = self.state.borrow();
        state.nodes.iter().filter(|(_, state)| state.is_restarting).map(|(node, _)| node.clone()).collect()
    }

    pub fn outputs(&self, node: &NodeId) -> Vec<PathBuf> {
        let both = |state: &NodeState| vec![state.command.stderr.clone(), state.command.stdout.clone()];
        let mut files = self.get(node, both).unwrap_or_default();
        files.dedup();
        files
    }

    /// The last process of a node that exited, and its exit status.
    pub fn last_end(&self, node: &NodeId) -> Option<(Identity, ExitStatus)> {
        self.state.borrow().nodes.get(node).and_then(|state| state.last_end)
    }

    /// Lets a node that has no process count as one that was never started.
    pub fn forget_exit(&self, node: &NodeId) {
        self.modify(node, |state| state.last_end = None);
    }

    /// The exit status of a process of a node, if it was the last one that exited.
    pub fn status_of(&self, node: &NodeId, process: Identity) -> Option<ExitStatus> {
        self.state.borrow().nodes.get(node)?.status_of(process)
    }

    /// The main processes of those nodes that are running.
    pub fn running(&self, nodes: &[NodeId]) -> Running {
        nodes.iter().filter_map(|node| Some((node.clone(), self.identity(node)?))).collect()
    }

    /// The nodes whose process was the last one that exited.
    pub fn ended_of<'a>(&self, processes: &'a [(NodeId, Identity)]) -> Vec<&'a NodeId> {
        let ended = processes.iter().filter(|(node, process)| self.status_of(node, *process).is_some());
        ended.map(|(node, _)| node).collect()
    }

    /// Whether the guardian has exited, and with it every node.
    pub fn guardian_died(&self) -> bool {
        self.state.borrow().guardian_died
    }

    /// Locks the process of a node for a change.
    ///
    /// # Errors
    /// When there is no such node.
    pub async fn lock(&self, node: &NodeId) -> Result<OwnedMutexGuard<()>, ProcessError> {
        Ok(self.get(node, |state| state.lock.clone())?.lock_owned().await)
    }

    /// The same without waiting; `None` when the lock is taken.
    pub fn try_lock(&self, node: &NodeId) -> Option<OwnedMutexGuard<()>> {
        self.get(node, |state| state.lock.clone()).ok()?.try_lock_owned().ok()
    }

    /// Prepares [`Self::shutdown`] of several roles: pauses all nodes, so that none reacts to the end of another.
    pub async fn freeze(&self, roles: &Roles) -> Result<(), ProcessError> {
        if roles.is_uniform() || self.guardian_died() {
            return Ok(());
        }
        for (node, _) in self.running(&self.nodes()) {
            unless_ended(self.pause(&node).await)?;
        }
        Ok(())
    }

    /// Kills everything, as expected exits. No process is left when it returns. The data on simulated disks is moved to
    /// their mount points. Idempotent.
    ///
    /// # Errors
    /// When the guardian does not end within its limit.
    pub async fn shutdown(&self) -> Result<(), GuardianError> {
        self.state.send_modify(|state| state.closing = true);
        self.nodes().iter().for_each(|node| self.set_pace(node, Pace::Hurried));
        self.guardian.shutdown().await?;
        let disks = Vec::from_iter(self.state.borrow().nodes.values().filter_map(|node| node.disk.clone()));
        for disk in disks {
            // The disks then stay where they are, as documented.
            let _ = disk.settle();
        }
        Ok(())
    }

    fn must_run(&self, node: &NodeId) -> Result<Identity, ProcessError> {
        self.get(node, |state| state.running)?.ok_or_else(|| ProcessError::NotRunning(node.clone()))
    }

    fn get<T>(&self, node: &NodeId, read: impl FnOnce(&NodeState) -> T) -> Result<T, ProcessError> {
        self.state.borrow().nodes.get(node).map(read).ok_or_else(|| ProcessError::Unknown(node.clone()))
    }

    fn modify(&self, node: &NodeId, change: impl FnOnce(&mut NodeState)) {
        // With the box, the notification is compiled once.
        let change = |state: &mut State| _ = state.nodes.get_mut(node).map(change);
        self.state.send_modify(Box::new(change) as Box<dyn FnOnce(&mut State)>);
    }

    /// The guardian refuses a signal only when the node has no process any more.
    async fn signal(&self, node: &NodeId, signal: NodeSignal) -> Result<usize, ProcessError> {
        self.guardian.signal(node, signal).await.map_err(|error| match error {
            GuardianError::Refused(_) => ProcessError::NotRunning(node.clone()),
            error => failed(node, error),
        })
    }

    /// Waits until the state is as wanted, or the guardian has exited.
    async fn wait_for(&self, wanted: Query<'_, bool>) {
        // The sender lives as long as `self`.
        let _ = self.state.subscribe().wait_for(|state| state.guardian_died || wanted(state)).await;
    }

    async fn exit_within(&self, limit: Duration, exit: Query<'_, Option<ExitStatus>>) -> Option<ExitStatus> {
        Deadline::after(limit).allows(self.wait_for(&|state| exit(state).is_some())).await;
        exit(&self.state.borrow())
    }
}

/// LeakSanitizer traces its own process at the exit, and reports a fatal error if that is traced already.
fn disable_leak_check(environment: &mut Vec<(String, String)>) {
    const VARIABLE: &str = "LSAN_OPTIONS";
    match environment.iter_mut().find(|(name, _)| name == VARIABLE) {
        Some((_, options)) => options.push_str(":detect_leaks=0"),
        None => environment.push((VARIABLE.to_owned(), "detect_leaks=0".to_owned())),
    }
}

fn failed(node: &NodeId, source: GuardianError) -> ProcessError {
    ProcessError::Guardian(node.clone(), source)
}

/// Lets this process open as many descriptors as it may. A disk needs two for every file in use, and a proxy two for
/// every connection.
fn raise_descriptor_limit() {
    let limit = getrlimit(Resource::Nofile);
    // If this fails, the previous limit applies.
    let _ = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, maximum: limit.maximum });
}
