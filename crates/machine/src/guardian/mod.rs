//! The guardian: a small process between the orchestrator and the nodes, so that no node outlives a run.
//!
//! [`serve`] is that process; [`Guardian`] is the orchestrator's end of its control socket.
//!
//! Guarantees:
//! * When the orchestrator exits in any way, the guardian kills everything below it and exits.
//! * When the guardian is killed, the kernel kills the process groups below it (`lifelines`). Other processes are
//!   inherited by the orchestrator, which is a child subreaper too and kills them. The orchestrator receives
//!   [`GuardianEvent::Died`]. If it was killed too, the next call of [`end_leftovers`] on this machine ends them.
//! * A guardian that does not answer in time is killed.
//! * An executable is opened once and executed by descriptor: replacing the file during a run has no effect. (Writing
//!   *into* the file has.) A script runs too, but sees `/dev/fd/N` as its own name; a script that needs files beside
//!   itself must be an argument of its interpreter.
//! * The exit of a node is reported when its whole process tree has exited.
//!
//! Limits: it does not restart nodes, and applies no faults except signals and breakpoints. Only a [`Container`]
//! has a namespace of pids; other nodes see the same pids as the orchestrator.

mod container;
mod inits;
mod leftovers;
mod lifelines;
mod mounts;
mod networks;
pub mod nobody;
mod nodes;
mod programs;
mod server;
mod session;
mod supervisor;
mod sys;
mod wire;

use std::fmt::Display;
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use history::NodeId;
use internal::cluster::HostAddress;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::{Notify, mpsc, oneshot, watch};

pub(crate) use self::sys::try_newest_call;
use crate::procfs::Identity;
use crate::tracer::{Arming, SiteBytes, SiteEvent};
use crate::wait::Deadline;
use session::{Order, Session};
use wire::{Answer, Request};

pub use container::{Container, ContainerMount};
pub use leftovers::{end_leftovers, spare_descendants};
pub use server::serve;
pub use session::spawn_in_own_session;
pub use supervisor::supervise;
pub use wire::commands_host;
pub use wire::{Account, ExitClass, ExitStatus, Mounter, NodeSignal, OpenExecutable, SpawnCommand};

/// The capacity for requests that wait for the control socket.
const ORDERS_LIMIT: usize = 64;
/// The capacity for unread events; the guardian's socket blocks when it is exceeded.
const EVENTS_LIMIT: usize = 256;
/// The time limit of an answer: a fork and an exec on an overloaded machine.
pub(crate) const ANSWER_LIMIT: Duration = Duration::from_secs(20);
/// The time limit for killing everything at the end.
const END_LIMIT: Duration = Duration::from_secs(20);

#[derive(Debug, thiserror::Error)]
pub enum GuardianError {
    #[error("cannot start the guardian: {0}")]
    Start(#[source] io::Error),
    #[error("{0}")]
    Refused(String),
    /// The guardian has exited, with everything that it started.
    #[error("the guardian has exited; the run cannot continue")]
    Gone,
    #[error("the guardian did not answer within {} s, and was killed; is the machine paused?", ANSWER_LIMIT.as_secs())]
    Silent,
}

impl From<GuardianError> for io::Error {
    fn from(error: GuardianError) -> Self {
        Self::other(error)
    }
}

/// An event reported by the guardian, in order of occurrence.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum GuardianEvent {
    /// A node runs its program in this main process.
    Spawned(NodeId, Identity),
    /// The process tree of a node has exited, its main process with this status.
    Exited(NodeId, Identity, ExitStatus),
    Site(NodeId, SiteEvent),
    /// The guardian has not answered in time, and is being killed.
    Silent,
    /// The guardian exited unexpectedly, and everything below it was killed: its exit status, and what was cleaned up.
    Died(String),
}

/// The other ends of the standard input and output of a process.
pub(crate) type Pipes = [OwnedFd; 2];

/// What the orchestrator gets of a new process.
#[derive(Debug)]
pub struct Descriptors {
    /// Those of a command with `is_piped`.
    pub(crate) pipes: Option<Pipes>,
    /// That of a command with `reports_syncs`, if the machine allows one.
    pub(crate) sync_listener: Option<OwnedFd>,
}

/// The orchestrator's end of the control socket. Dropping it ends the guardian and everything below it.
#[derive(Debug)]
pub struct Guardian {
    orders: mpsc::Sender<Order>,
    ended: watch::Receiver<bool>,
    /// Tells the session to kill the guardian.
    silence: Arc<Notify>,
    pid: i32,
}

impl Guardian {
    /// Starts the guardian: `command` must run [`serve`] before anything else. Its standard input becomes the control
    /// socket, and its standard output the socket for descriptors.
    ///
    /// The calling process becomes a child subreaper. Its other child processes must stay in its session; those that
    /// leave it are treated as orphans when a guardian dies.
    ///
    /// # Panics
    /// Outside of a tokio runtime.
    pub fn start(command: Command) -> Result<(Self, mpsc::Receiver<GuardianEvent>), GuardianError> {
        let (orders, incoming) = mpsc::channel(ORDERS_LIMIT);
        let (events, reported) = mpsc::channel(EVENTS_LIMIT);
        let (end, ended) = watch::channel(false);
        let session = Session::start(command, events).map_err(GuardianError::Start)?;
        let pid = session.registration.pid;
        let silence = Arc::new(Notify::new());
        let served = session.run(incoming, silence.clone());
        tokio::spawn(async move {
            served.await;
            end.send_replace(true);
        });
        Ok((Self { orders, ended, silence, pid }, reported))
    }

    pub fn pid(&self) -> i32 {
        self.pid
    }

    /// Opens an executable for the lifetime of the guardian.
    pub async fn open(&self, path: &Path) -> Result<OpenExecutable, GuardianError> {
        self.ask(Request::Open { path: path.to_owned() }).await.map(|(answer, [])| answer)
    }

    /// Starts the process of a node and returns once it runs the program.
    ///
    /// # Errors
    /// When the node is already running, or the program cannot be executed; the reason names the step.
    pub async fn spawn(
        &self,
        node: &NodeId,
        command: SpawnCommand,
    ) -> Result<(Identity, Descriptors), GuardianError> {
        let pipe_count = if command.is_piped { 2 } else { 0 };
        let (identity, mut pipes) =
            self.exchange(Request::Spawn { node: node.clone(), command: Box::new(command) }).await?;

        let sync_listener = pipes.drain(pipe_count.min(pipes.len())..).next();
        let descriptors = Descriptors { pipes: pipes.try_into().ok(), sync_listener };
        Ok((serde_json::from_value(identity).expect("invariant: it is an identity"), descriptors))
    }

    /// The same for a command with pipes and a [`SpawnCommand::host`]; `None` if that is a node which is not running, or has got
    /// a signal to stop.
    pub(crate) async fn spawn_at_host(
        &self,
        name: &NodeId,
        command: SpawnCommand,
    ) -> Result<Option<Pipes>, GuardianError> {
        let (_, pipes) =
            self.exchange(Request::Spawn { node: name.clone(), command: Box::new(command) }).await?;
        Ok(pipes.try_into().ok())
    }

    /// Signals every process of a node's tree and returns their number. The signals are sent by the parent of the node,
    /// which has not waited for it, so the pid cannot have been reused.
    ///
    /// # Errors
    /// When the node is not running.
    pub async fn signal(&self, node: &NodeId, signal: NodeSignal) -> Result<usize, GuardianError> {
        self.ask(Request::Signal { node: node.clone(), signal }).await.map(|(answer, [])| answer)
    }

    pub(crate) async fn list_sites(&self, sites: SiteBytes) -> Result<usize, GuardianError> {
        self.ask(Request::ListSites { sites }).await.map(|(answer, [])| answer)
    }

    /// Returns why the node cannot be traced, if that is so.
    ///
    /// # Errors
    /// When the node is not running.
    pub(crate) async fn arm(&self, node: &NodeId, arming: Arming) -> Result<Option<String>, GuardianError> {
        self.ask(Request::Arm { node: node.clone(), arming }).await.map(|(answer, [])| answer)
    }

    /// See [`Request::Release`]. It comes before all later requests, unless the guardian is far behind.
    pub(crate) fn release(&self, node: &NodeId, disarms: bool) {
        let line = serde_json::json!(Request::Release { node: node.clone(), disarms }).to_string() + "\n";
        let order = Order::Ask { line, reply: oneshot::channel().0 };

        if let Err(mpsc::error::TrySendError::Full(order)) = self.orders.try_send(order) {
            let orders = self.orders.clone();
            tokio::spawn(async move { _ = orders.send(order).await });
        }
    }

    /// Mounts a file system, and returns the device that serves it, and which program mounted it: the guardian, so that
    /// only it and its nodes see the mount, or else the helper.
    ///
    /// # Errors
    /// When the machine does not allow it.
    pub async fn mount(&self, target: &Path, by_helper: bool) -> Result<(OwnedFd, Mounter), GuardianError> {
        let (mounter, [device]) = self.ask(Request::Mount { target: target.to_owned(), by_helper }).await?;
        Ok((device, mounter))
    }

    /// Makes all processes that start from now on see a file in place of `/etc/hosts`.
    ///
    /// # Errors
    /// When the machine does not allow it.
    pub async fn replace_hosts(&self, file: &Path) -> Result<(), GuardianError> {
        self.ask(Request::ReplaceHosts { file: file.to_owned() }).await.map(|(answer, [])| answer)
    }

    /// Has a temporary file removed if this process dies before the guardian has ended.
    pub async fn remove_if_abandoned(&self, file: &Path) -> Result<(), GuardianError> {
        self.ask(Request::RemoveIfAbandoned { file: file.to_owned() }).await.map(|(answer, [])| answer)
    }

    /// Opens a pipe. Returns its read end, and a path that commands can have as their output.
    pub(crate) async fn pipe(&self) -> Result<(OwnedFd, std::path::PathBuf), GuardianError> {
        let (write_end, [read_end]) = self.ask(Request::Pipe).await?;
        Ok((read_end, write_end))
    }

    /// Unmounts a file system.
    ///
    /// # Errors
    /// When it is in use.
    pub async fn unmount(&self, target: &Path) -> Result<(), GuardianError> {
        self.ask(Request::Unmount { target: target.to_owned() }).await.map(|(answer, [])| answer)
    }

    /// Removes mounts from the running container of a node, which fails if they are in use, or adds them again.
    pub(crate) async fn set_mounts(
        &self,
        node: &NodeId,
        mounts: &[ContainerMount],
        are_present: bool,
    ) -> Result<(), GuardianError> {
        let request = Request::SetMounts { node: node.clone(), mounts: mounts.to_vec(), are_present };
        self.ask(request).await.map(|(answer, [])| answer)
    }

    /// Gives a host a network namespace, in which the node of this name is started. Returns a packet socket at the
    /// other end of its only cable: frames that are sent into it reach the host, and the frames of the host arrive
    /// there. A UDP socket and a `NETLINK_SOCK_DIAG` socket in the namespace follow. Sockets in the namespace can also use the address
    /// `guest`, which no interface shows.
    pub(crate) async fn attach(
        &self,
        host: &NodeId,
        addresses: &[HostAddress],
        guest: Option<std::net::Ipv4Addr>,
    ) -> Result<[OwnedFd; 3], GuardianError> {
        self.ask(Request::Attach { host: host.clone(), addresses: addresses.to_vec(), guest })
            .await
            .map(|((), sockets)| sockets)
    }

    /// Opens TCP sockets in the network namespace of a host. Each call costs a process, and each socket little.
    ///
    /// # Errors
    /// When the host was never attached.
    pub(crate) async fn sockets<const N: usize>(&self, host: &NodeId) -> Result<[OwnedFd; N], GuardianError> {
        self.ask(Request::Sockets { host: host.clone(), count: N }).await.map(|((), sockets)| sockets)
    }

    /// Ends the guardian in order: every node is killed, paused or not, and its exit is reported. Idempotent.
    ///
    /// # Errors
    /// When a process still exists after the time limit.
    pub async fn shutdown(&self) -> Result<(), GuardianError> {
        // A session that has ended needs no request.
        let _ = self.orders.send(Order::End).await;
        let mut ended = self.ended.clone();
        let waited = tokio::time::timeout(END_LIMIT, ended.wait_for(|&ended| ended)).await;
        waited.map(|_| ()).map_err(|_| self.give_up())
    }

    fn give_up(&self) -> GuardianError {
        self.silence.notify_one();
        GuardianError::Silent
    }

    /// Sends a request; [`Request`] names the type of its answer, and the descriptors that come with it.
    async fn ask<T: DeserializeOwned, const N: usize>(
        &self,
        request: Request,
    ) -> Result<(T, [OwnedFd; N]), GuardianError> {
        let (answer, descriptors) = self.exchange(request).await?;
        let answer = serde_json::from_value(answer).ok().zip(descriptors.try_into().ok());
        Ok(answer.expect("invariant: the guardian answers what was asked"))
    }

    async fn exchange(&self, request: Request) -> Result<Answer, GuardianError> {
        // A path may contain any bytes.
        let line = serde_json::to_string(&request).context("cannot write to the guardian");
        let line = line.map_err(GuardianError::Refused)? + "\n";
        let (reply, answer) = oneshot::channel();
        let asked = async {
            self.orders.send(Order::Ask { line, reply }).await.ok()?;
            answer.await.ok()
        };

        let answered = Deadline::after(ANSWER_LIMIT).allows(asked).await.ok_or_else(|| self.give_up())?;
        answered.ok_or(GuardianError::Gone)?.map_err(GuardianError::Refused)
    }
}

/// Errors of the guardian are texts, because they cross pipes and sockets.
pub(crate) trait Context<T> {
    /// Names the step that failed.
    fn context(self, step: &str) -> Result<T, String>;
}

impl<T, E: Display> Context<T> for Result<T, E> {
    fn context(self, step: &str) -> Result<T, String> {
        self.map_err(|error| format!("{step}: {error}"))
    }
}
