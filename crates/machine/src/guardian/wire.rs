//! The protocol between orchestrator and guardian: one JSON object per line.
//!
//! The orchestrator sends [`Request`]s; the guardian answers each with one [`Message::Reply`], in order.
//! It reports starts and exits of nodes as [`Message::Event`] when they happen.
//!
//! Open files are passed to the orchestrator over a separate socket. The guardian keeps no copy, so the files of an
//! orchestrator that dies are closed at once.

use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};

use history::NodeId;
use internal::cluster::HostAddress;
use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage,
    SendFlags, recvmsg, sendmsg,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Container, ContainerMount, Context, GuardianEvent};
use crate::clock::ClockFile;
use crate::tracer::{Arming, SiteBytes};

/// The maximum length of a line on the control socket, in bytes; environment and arguments of a node fit.
pub(super) const LINE_LIMIT_BYTES: usize = 4 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct OpenExecutable(pub(super) u32);

/// None, for nodes that are never started.
impl Default for OpenExecutable {
    fn default() -> Self {
        Self(u32::MAX)
    }
}

/// The account of a node, for servers that refuse root.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Account {
    /// The calling account; if that is root, the node sees an ordinary user. Its files belong to the calling account.
    /// Without user namespaces it is [`nobody`](super::nobody) instead.
    Disguised,
    /// The same, but always in a user namespace, to test whether they are allowed.
    Namespaced,
}

/// How to start the process of a node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct SpawnCommand {
    pub executable: OpenExecutable,
    /// All arguments, starting with the name of the program.
    pub arguments: Vec<String>,
    /// The complete environment. The guardian adds [`crate::procfs::NODE_VARIABLE`].
    pub environment: Vec<(String, String)>,
    /// The working directory, which must exist.
    pub directory: PathBuf,
    /// The file to which standard output is appended.
    pub stdout: PathBuf,
    /// The file to which standard error is appended.
    pub stderr: PathBuf,
    /// The account, if it is not the calling one.
    pub account: Option<Account>,
    /// The file of its simulated clocks, if it has any.
    pub clock: Option<ClockFile>,
    /// The sites that are armed from its start on.
    pub arming: Option<Arming>,
    /// Whether processes that it started may outlive it, until the guardian exits.
    pub is_outlived: bool,
    /// Whether its standard input and output are pipes, whose other ends the guardian sends before its answer. Otherwise it has no
    /// input.
    pub is_piped: bool,
    /// Whether its calls of `sync` and `syncfs` wait for a listener, which the guardian sends after the pipes.
    pub reports_syncs: bool,
    /// The node, or the host of commands, whose network it uses and whose processes it counts among.
    pub host: Option<NodeId>,
    /// The container that it starts, or that it joins if it has a `host`. Its program is then looked up in there, and it
    /// starts in the container's directory.
    pub container: Option<Container>,
    /// Its working directory in the container of its `host`, if that is not the usual one.
    pub inner_directory: Option<PathBuf>,
}

/// Where commands run that are inside no node. A switch has a port for it, whose links are those of the clients.
pub fn commands_host() -> NodeId {
    NodeId("commands".to_owned())
}

impl SpawnCommand {
    /// The path by which standard error goes where standard output goes, also into a pipe.
    pub(crate) const STDOUT: &str = "/proc/self/fd/1";

    /// A command in the root directory with an empty environment, without output.
    pub fn new(executable: OpenExecutable, arguments: Vec<String>) -> Self {
        let [directory, stdout, stderr] = ["/", "/dev/null", "/dev/null"].map(PathBuf::from);
        Self { executable, arguments, directory, stdout, stderr, ..Self::default() }
    }

    pub(super) fn is_traced(&self) -> bool {
        self.clock.is_some() || self.arming.is_some()
    }

    /// Appends both standard output and standard error to one file.
    #[must_use]
    pub fn logged_to(self, log: &Path) -> Self {
        Self { stdout: log.to_owned(), stderr: log.to_owned(), ..self }
    }
}

/// A signal for all processes of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum NodeSignal {
    Stop,
    Continue,
    #[default]
    Terminate,
    Interrupt,
    Quit,
    Kill,
}

impl From<NodeSignal> for rustix::process::Signal {
    fn from(signal: NodeSignal) -> Self {
        match signal {
            NodeSignal::Stop => Self::STOP,
            NodeSignal::Continue => Self::CONT,
            NodeSignal::Terminate => Self::TERM,
            NodeSignal::Interrupt => Self::INT,
            NodeSignal::Quit => Self::QUIT,
            NodeSignal::Kill => Self::KILL,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
#[serde(rename_all = "kebab-case")]
pub enum ExitStatus {
    #[display("{}{_0}", internal::exit_status::CODE_PREFIX)]
    Code(i32),
    #[display("signal {_0}")]
    Signal(i32),
}

impl ExitStatus {
    pub const KILLED: Self = Self::Signal(libc::SIGKILL);

    /// The signal that has ended the server, also if a launch script stands between it and shakedown.
    pub(super) fn signal(self) -> Option<i32> {
        match self {
            Self::Signal(signal) => Some(signal),
            Self::Code(code) => internal::exit_status::signal_behind(code),
        }
    }

    /// How the server has ended.
    pub fn class(self) -> ExitClass {
        match self.signal() {
            None if self == Self::Code(0) => ExitClass::Orderly,
            None => ExitClass::Failure,
            Some(libc::SIGTERM | libc::SIGINT | libc::SIGQUIT) => ExitClass::Orderly,
            Some(libc::SIGKILL) => ExitClass::Killed,
            Some(_) => ExitClass::Signal,
        }
    }

    /// Whether it is an acceptable response to a stop signal. Some servers, such as Consul, shut down in order and then exit
    /// with 1. Panics have other codes: 2 in Go, and 101 in Rust.
    pub fn obeys_stop_signal(self) -> bool {
        self.class() == ExitClass::Orderly || self == Self::Code(1)
    }

    /// Whether a request to stop has ended the process itself. Some servers raise that signal again after an orderly stop.
    pub fn is_death_by_stop_signal(self) -> bool {
        matches!(self, Self::Signal(_)) && self.class() == ExitClass::Orderly
    }

    /// Reads the `status` of an `exited` event.
    pub fn parse(status: &str) -> Option<Self> {
        let signal = || status.strip_prefix("signal ")?.parse().ok().map(Self::Signal);
        internal::exit_status::code(status).map(Self::Code).or_else(signal)
    }
}

/// What an exit status says. All rules about exits use this, and no numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExitClass {
    /// Success, or a normal reaction to the request to stop.
    Orderly,
    /// The program has ended itself with an error.
    Failure,
    /// By `SIGKILL`, which faults and the kernel's OOM killer send.
    Killed,
    /// By another signal: a bug in any case.
    Signal,
}

/// The program that mounts the disks of nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Mounter {
    /// The guardian, in a mount namespace that only the nodes share.
    Guardian,
    /// `fusermount3`, with mounts that are visible to all processes.
    Helper,
}

/// A request of the orchestrator, which is answered with nothing or with the named value.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Request {
    /// Opens an executable and keeps it open: [`OpenExecutable`].
    Open {
        path: PathBuf,
    },
    /// Starts the process of a node: its [`crate::procfs::Identity`].
    Spawn {
        node: NodeId,
        command: Box<SpawnCommand>,
    },
    /// Opens a pipe for the rest of the run, and sends its read end: the path of its write end.
    Pipe,
    /// Signals the process tree of a node: the number of processes.
    Signal {
        node: NodeId,
        signal: NodeSignal,
    },
    /// Keeps the sites of a program: the number of their list.
    ListSites {
        sites: SiteBytes,
    },
    /// Arms further sites of a running node: why it cannot be traced, if that is so.
    Arm {
        node: NodeId,
        arming: Arming,
    },
    /// Lets the thread go on that waits at a site. With `disarms`, the node has no armed sites afterwards.
    Release {
        node: NodeId,
        disarms: bool,
    },
    /// Mounts a file system, and sends the device that serves it: [`Mounter`].
    Mount {
        target: PathBuf,
        by_helper: bool,
    },
    Unmount {
        target: PathBuf,
    },
    /// Removes mounts from the running container of a node, or adds them again.
    SetMounts {
        node: NodeId,
        mounts: Vec<ContainerMount>,
        are_present: bool,
    },
    /// Removes a file if the orchestrator dies.
    RemoveIfAbandoned {
        file: PathBuf,
    },
    /// Mounts a file over `/etc/hosts`.
    ReplaceHosts {
        file: PathBuf,
    },
    /// Gives a host a network namespace, and sends the other end of its cable and two sockets in it.
    Attach {
        host: NodeId,
        addresses: Vec<HostAddress>,
        guest: Option<std::net::Ipv4Addr>,
    },
    /// Opens TCP sockets in the network namespace of a host, and sends them.
    Sockets {
        host: NodeId,
        count: usize,
    },
}

/// The answer to a request, and the descriptors that come with it.
pub(super) type Answer = (Value, Vec<OwnedFd>);

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Message {
    /// The answer to a request and the number of descriptors that were sent before it, or its error.
    Reply(Result<(Value, usize), String>),
    /// A node has started or exited.
    Event(GuardianEvent),
    /// A mount that all processes see, and that remains if the guardian is killed.
    VisibleMount { target: PathBuf },
}

/// Sends descriptors, each in a message of its own.
pub(super) fn send_descriptors(socket: &UnixStream, all: &[OwnedFd]) -> Result<(), String> {
    for descriptor in all {
        let descriptors = [descriptor.as_fd()];
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
        let mut ancillary = SendAncillaryBuffer::new(&mut space);
        ancillary.push(SendAncillaryMessage::ScmRights(&descriptors));
        sendmsg(socket, &[IoSlice::new(&[0])], &mut ancillary, SendFlags::NOSIGNAL)
            .context("cannot send a descriptor")?;
    }
    Ok(())
}

/// Receives descriptors that were already sent. It goes on after an error: those left in the socket would be taken for the next
/// answer, and would block the sender once it is full.
pub(super) fn receive_descriptors(socket: &UnixStream, count: usize) -> io::Result<Vec<OwnedFd>> {
    let received = Vec::from_iter((0..count).map(|_| receive_descriptor(socket)));
    received.into_iter().collect()
}

/// Receives one. Ignores output that the guardian's process printed before it began to serve.
pub(super) fn receive_descriptor(socket: &UnixStream) -> io::Result<OwnedFd> {
    loop {
        let mut bytes = [0; 256];
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
        let mut ancillary = RecvAncillaryBuffer::new(&mut space);
        let flags = RecvFlags::CMSG_CLOEXEC;
        let received = recvmsg(socket, &mut [IoSliceMut::new(&mut bytes)], &mut ancillary, flags)?;
        if received.bytes == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        // At the limit of descriptors the kernel closes the new one, and only says so here (`unix(7)`).
        if received.flags.contains(rustix::net::ReturnFlags::CTRUNC) {
            return Err(rustix::io::Errno::MFILE.into());
        }
        for message in ancillary.drain() {
            if let RecvAncillaryMessage::ScmRights(mut descriptors) = message
                && let Some(descriptor) = descriptors.next()
            {
                return Ok(descriptor);
            }
        }
    }
}

#[test]
fn descriptor_of_a_guardian_that_has_ended_is_not_waited_for() {
    let (socket, _) = UnixStream::pair().unwrap();
    assert_eq!(receive_descriptor(&socket).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
}
