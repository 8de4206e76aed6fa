//! The process of the guardian: the parent of every node.
//!
//! One thread waits for the control socket and for exits of nodes. When the socket closes, for whatever reason, every
//! descendant is killed until none is left. The guardian is a child subreaper: it adopts and attributes the orphans of
//! a node, so that none escapes.
//!
//! It restarts nothing, knows no faults, and trusts its orchestrator.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::CString;
use std::fs::{File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::FileExt;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use history::NodeId;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{
    Pid, PidfdFlags, Signal, WaitOptions, WaitStatus, getpid, pidfd_open, set_child_subreaper, setsid, wait,
};
use serde::Serialize;
use serde_json::Value;

use super::GuardianEvent;
use super::descriptors;
use super::following::{Followed, Following};
use super::mounts::Mounts;
use super::networks::Networks;
use super::sys::{self, Launch};
use super::tree::{kill_descendants, own_pid, signal_until_stable};
use super::wire::{
    Call, ExitStatus, LINE_LIMIT_BYTES, Message, Mounter, NodeSignal, OpenExecutable, Request, SpawnCommand,
};
use crate::clock::probe;
use crate::clock::trace::{self, Stop};
use crate::process::procfs::{self, Identity, Image, NODE_VARIABLE};

/// The interval at which exited orphans are reaped; exits of nodes are noticed at once.
const ORPHAN_INTERVAL: Duration = Duration::from_millis(100);
/// The interval at which remaining processes of an exited node are checked.
const REMAINS_INTERVAL: Duration = Duration::from_millis(2);
/// The maximum time that a followed process waits at each stop.
const FOLLOW_INTERVAL: Duration = Duration::from_millis(1);
/// How much is read from the control socket at once.
const READ_BYTES: usize = 64 << 10;

/// Runs the guardian on the control socket at its standard input, and exits when that is closed. Its standard output is
/// the socket for descriptors to the orchestrator.
///
/// A process that was started as a clock probe prints the time instead, and exits.
///
/// Must be called before the process starts a second thread: a parent-death signal is sent when the *thread* exits that
/// forked.
pub fn serve() -> ! {
    probe::run_if_requested();
    let served = Server::start().and_then(|mut server| server.run());
    match served {
        Ok(()) => std::process::exit(0),
        Err(error) => {
            eprintln!("guardian: {error}");
            kill_descendants();
            std::process::exit(1)
        }
    }
}

/// A node whose exit was not reported yet.
struct Node {
    identity: Identity,
    /// Becomes readable when the main process exits.
    end: OwnedFd,
    /// The exit status of the main process, while other processes of its tree may still exist.
    status: Option<ExitStatus>,
    /// The killed processes of its tree. A dying process loses its environment, which may be all that identifies it,
    /// before its sockets, so it is remembered until it is gone.
    dying: BTreeSet<Identity>,
    following: Option<Following>,
    is_outlived: bool,
}

struct Program {
    image: Image,
    file: OwnedFd,
    is_script: bool,
}

struct Server {
    socket: UnixStream,
    inbox: Vec<u8>,
    programs: Vec<Program>,
    nodes: BTreeMap<NodeId, Node>,
    /// The socket for descriptors.
    descriptors: UnixStream,
    mounts: Mounts,
    networks: Networks,
    /// The followed processes, which stop at signals and new programs.
    followed: BTreeSet<i32>,
}

impl Server {
    fn start() -> io::Result<Self> {
        // This fails for the leader of a process group, which handles its own terminal; nodes start sessions of their
        // own in any case.
        let _ = setsid();
        sys::ignore_terminal_signals();
        set_child_subreaper(Some(getpid()))?;
        let socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
        rustix::stdio::dup2_stdin(File::open("/dev/null")?)?;
        let descriptors = UnixStream::from(io::stdout().as_fd().try_clone_to_owned()?);
        rustix::stdio::dup2_stdout(OpenOptions::new().write(true).open("/dev/null")?)?;
        Ok(Self {
            socket,
            inbox: Vec::new(),
            programs: Vec::new(),
            nodes: BTreeMap::new(),
            descriptors,
            mounts: Mounts::default(),
            networks: Networks::default(),
            followed: BTreeSet::new(),
        })
    }

    fn run(&mut self) -> io::Result<()> {
        while !self.wait()? || self.receive()? {
            self.reap();
            self.bury();
        }
        self.end_all();
        Ok(())
    }

    /// Waits for an event; returns whether the control socket is readable.
    fn wait(&self) -> io::Result<bool> {
        let ended = self.nodes.values().any(|node| node.status.is_some());
        let interval = match ended {
            _ if !self.followed.is_empty() => FOLLOW_INTERVAL,
            true => REMAINS_INTERVAL,
            false => ORPHAN_INTERVAL,
        };
        let timeout = Timespec::try_from(interval).map_err(io::Error::other)?;
        let alive = self.nodes.values().filter(|node| node.status.is_none());
        let mut sources = vec![PollFd::new(&self.socket, PollFlags::IN)];
        sources.extend(alive.map(|node| PollFd::new(&node.end, PollFlags::IN)));
        match poll(&mut sources, Some(&timeout)) {
            Ok(_) => Ok(!sources[0].revents().is_empty()),
            Err(rustix::io::Errno::INTR) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// Reads and handles requests; `false` when the orchestrator has exited.
    fn receive(&mut self) -> io::Result<bool> {
        let mut chunk = vec![0; READ_BYTES];
        let count = match self.socket.read(&mut chunk) {
            Ok(0) => return Ok(false),
            Ok(count) => count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => return Ok(true),
            Err(error) if error.kind() == io::ErrorKind::ConnectionReset => return Ok(false),
            Err(error) => return Err(error),
        };
        self.inbox.extend_from_slice(&chunk[..count]);
        while let Some(end) = self.inbox.iter().position(|&byte| byte == b'\n') {
            let line: Vec<u8> = self.inbox.drain(..=end).collect();
            let call: Call = serde_json::from_slice(&line)?;
            let result = self.answer(call.request);
            if !self.say(&Message::Reply { number: call.number, result }) {
                return Ok(false);
            }
        }
        if self.inbox.len() > LINE_LIMIT_BYTES { Err(io::ErrorKind::InvalidData.into()) } else { Ok(true) }
    }

    /// Returns `false` when the socket is closed.
    fn say(&mut self, message: &Message) -> bool {
        let mut line = serde_json::to_vec(message).expect("invariant: messages have string keys");
        line.push(b'\n');
        self.socket.write_all(&line).is_ok()
    }

    fn answer(&mut self, request: Request) -> Result<Value, String> {
        match request {
            Request::Open { path } => self.open(&path).map(value),
            Request::Spawn { node, command } => {
                let (identity, pipes) = self.spawn(node, command)?;
                self.hand_over(&pipes).map(|()| value(identity))
            }
            Request::Signal { node, signal } => self.signal(&node, signal).map(value),
            Request::Mount { target, by_helper } => {
                let (device, by) = self.mounts.mount(&target, by_helper)?;
                if by == Mounter::Helper {
                    self.say(&Message::VisibleMount { target });
                }
                self.hand_over(&[device]).map(|()| value(by))
            }
            Request::Unmount { target } => self.mounts.unmount(&target).map(value),
            Request::Attach { host, address } => {
                let cable = self.networks.attach(host, address)?;
                self.hand_over(&[cable]).map(value)
            }
            Request::Sockets { host, transport, count } => {
                let sockets = self.networks.sockets(&host, transport, count)?;
                self.hand_over(&sockets).map(value)
            }
        }
    }

    /// Descriptors are sent before the answer, so that its receiver does not have to wait for them.
    fn hand_over(&self, opened: &[impl AsFd]) -> Result<(), String> {
        let mut opened = opened.iter();
        let sent = opened.try_for_each(|opened| descriptors::send(&self.descriptors, opened.as_fd()));
        sent.map_err(|error| format!("cannot send a descriptor: {error}"))
    }

    fn open(&mut self, path: &Path) -> Result<OpenExecutable, String> {
        let refuse = |error: io::Error| format!("cannot open the executable {}: {error}", path.display());
        let file = File::open(path).map_err(refuse)?;
        let image = Image::of(&file.metadata().map_err(refuse)?);
        // Descriptors stay open, and probes open the same program repeatedly.
        let known = self.programs.iter().position(|program| program.image == image);
        if known.is_none() {
            let mut head = [0; 2];
            let is_script = file.read_exact_at(&mut head, 0).is_ok() && &head == b"#!";
            self.programs.push(Program { image, file: file.into(), is_script });
        }
        let number = u32::try_from(known.unwrap_or(self.programs.len() - 1));
        Ok(OpenExecutable(number.expect("invariant: a process has few descriptors")))
    }

    /// Also returns the other ends of its input and output, if they are pipes.
    fn spawn(&mut self, node: NodeId, command: SpawnCommand) -> Result<(Identity, Vec<OwnedFd>), String> {
        if let Some(present) = self.nodes.get(&node) {
            return Err(format!("{node} is running already: {}", present.identity));
        }
        let following = command.clock.clone().map(|clock| Following { clock, log: command.stderr.clone() });
        let (account, is_outlived) = (command.account, command.is_outlived);
        let (launch, pipes) = self.launch(&node, command)?;
        following.as_ref().map_or(Ok(()), |following| following.prepare(account))?;
        let pid = sys::spawn(&launch)?;
        if let Some(following) = &following {
            let began = following.started(pid).map_err(|e| format!("cannot get simulated clocks: {e}"))?;
            if began == Followed::Yes {
                self.followed.insert(pid.as_raw_pid());
            }
        }
        // The child was not waited for, so its pid is not reused, even if it has exited.
        let identity = procfs::identity(pid.as_raw_pid()).ok_or("the new process is not in /proc")?;
        let end =
            pidfd_open(pid, PidfdFlags::empty()).map_err(|e| format!("cannot watch {identity}: {e}"))?;
        let dying = BTreeSet::new();
        let status = None;
        self.nodes.insert(node.clone(), Node { identity, end, status, dying, following, is_outlived });
        self.say(&Message::Event(GuardianEvent::Spawned { node, identity }));
        Ok((identity, pipes))
    }

    fn launch(&self, node: &NodeId, command: SpawnCommand) -> Result<(Launch<'_>, Vec<OwnedFd>), String> {
        let program =
            self.programs.get(command.executable.0 as usize).ok_or("the executable was never opened")?;
        let append = |path: &Path| {
            let file = OpenOptions::new().append(true).create(true).open(path);
            file.map_err(|error| format!("cannot open the log {}: {error}", path.display()))
        };
        let marks = [(NODE_VARIABLE.to_owned(), node.to_string())];
        let variables = command.environment.into_iter().chain(marks);
        let (stdin, stdout, pipes) = if command.is_piped {
            pipes().map_err(|error| format!("cannot open a pipe: {error}"))?
        } else {
            let nothing =
                File::open("/dev/null").map_err(|error| format!("cannot open /dev/null: {error}"))?;
            (nothing, append(&command.stdout)?, Vec::new())
        };
        let launch = Launch {
            program: &program.file,
            is_script: program.is_script,
            arguments: command.arguments.into_iter().map(c_string).collect::<Result<_, _>>()?,
            environment: variables
                .map(|(name, value)| c_string(format!("{name}={value}")))
                .collect::<Result<_, _>>()?,
            mark: procfs::mark(node),
            directory: command.directory,
            stdin,
            stdout,
            stderr: append(&command.stderr)?,
            account: command.account,
            network: self.networks.of(node),
            followed: command.clock.is_some(),
        };
        Ok((launch, pipes))
    }

    fn signal(&mut self, id: &NodeId, signal: NodeSignal) -> Result<usize, String> {
        let node = self.nodes.get_mut(id).ok_or_else(|| format!("{id} is not running"))?;
        let reached = signal_until_stable(signal.into(), || procfs::tree(id, node.identity.pid, own_pid()));
        let processes = reached.len();
        if signal == NodeSignal::Kill {
            node.dying.extend(reached);
        }
        Ok(processes)
    }

    /// Lets a followed process continue.
    fn follow(&mut self, pid: Pid, stop: Stop) {
        let raw = pid.as_raw_pid();
        self.followed.insert(raw);
        if stop != Stop::Exec {
            // This fails only for killed processes.
            let _ = trace::pass(pid, stop);
            return;
        }
        let owner = self
            .nodes
            .iter()
            .find(|(id, node)| node.identity.pid == raw || procfs::belongs(raw, id, node.identity.pid));
        let following = owner.and_then(|(_, node)| node.following.as_ref());
        let began = match following {
            Some(following) => following.began(pid),
            None => trace::detach(pid).map(|()| Followed::No).map_err(|error| error.to_string()),
        };
        if began != Ok(Followed::Yes) {
            self.followed.remove(&raw);
        }
        if let (Some(following), Err(reason)) = (following, began) {
            following.complain(pid, &reason);
        }
    }

    /// Reaps all exited children: main processes of nodes, and orphans.
    fn reap(&mut self) {
        while let Ok(Some((pid, status))) = wait(WaitOptions::NOHANG) {
            if let Some(stop) = Stop::of(status) {
                self.follow(pid, stop);
                continue;
            }
            self.followed.remove(&pid.as_raw_pid());
            let ended = self.nodes.values_mut().find(|node| node.identity.pid == pid.as_raw_pid());
            if let Some(node) = ended {
                node.status = Some(exit_status(status));
            }
        }
    }

    /// Kills the remaining processes of exited nodes, and reports the exit of a node once all are gone: its ports are
    /// free and its files closed by then.
    fn bury(&mut self) {
        let mut gone = Vec::new();
        for (id, node) in self.nodes.iter_mut().filter(|(_, node)| node.status.is_some()) {
            if !node.is_outlived {
                let strays = procfs::strays(id, node.identity.pid, own_pid());
                strays.iter().for_each(|process| _ = process.signal(Signal::KILL));
                node.dying.extend(strays);
            }
            node.dying.retain(Identity::exists);
            if node.dying.is_empty() {
                gone.push(id.clone());
            }
        }
        gone.into_iter().for_each(|id| self.report_end(id));
    }

    fn report_end(&mut self, id: NodeId) {
        let Some(Node { identity, status: Some(status), .. }) = self.nodes.remove(&id) else { return };
        // The next read notices a closed socket.
        let _ = self.say(&Message::Event(GuardianEvent::Exited { node: id, identity, status }));
    }

    /// Kills everything, after an orderly request or a lost orchestrator.
    fn end_all(&mut self) {
        for (id, node) in &self.nodes {
            signal_until_stable(Signal::KILL, || procfs::tree(id, node.identity.pid, own_pid()));
        }
        while self.nodes.values().any(|node| node.status.is_none()) {
            self.reap();
            std::thread::sleep(REMAINS_INTERVAL);
        }
        kill_descendants();
        self.mounts.end();
        for id in self.nodes.keys().cloned().collect::<Vec<_>>() {
            self.report_end(id);
        }
    }
}

/// The input and the output of a node, and their other ends in the same order.
fn pipes() -> io::Result<(File, File, Vec<OwnedFd>)> {
    let ((stdin, input), (output, stdout)) = (io::pipe()?, io::pipe()?);
    Ok((OwnedFd::from(stdin).into(), OwnedFd::from(stdout).into(), vec![input.into(), output.into()]))
}

fn value(answer: impl Serialize) -> Value {
    serde_json::to_value(answer).expect("invariant: answers have string keys")
}

fn c_string(text: String) -> Result<CString, String> {
    CString::new(text).map_err(|error| format!("arguments and environment cannot hold a zero byte: {error}"))
}

fn exit_status(status: WaitStatus) -> ExitStatus {
    match (status.terminating_signal(), status.exit_status()) {
        (Some(signal), _) => ExitStatus::Signal(signal),
        (None, code) => ExitStatus::Code(code.unwrap_or_default()),
    }
}
