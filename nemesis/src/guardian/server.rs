//! The process of the guardian: the parent of every node.
//!
//! One thread waits for the control socket and for exits of nodes. When the socket closes, for whatever reason, every
//! descendant is killed until none is left. The guardian is a child subreaper: it adopts and attributes the orphans of
//! a node, so that none escapes.
//!
//! It restarts nothing, knows no faults, and trusts its orchestrator.

use std::collections::BTreeSet;
use std::fs::{File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, IntoRawFd, OwnedFd};
use std::os::unix::fs::FileExt;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::thread;
use std::time::Duration;

use history::NodeId;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{
    Pid, PidfdFlags, Signal, WaitOptions, WaitStatus, getpid, pidfd_open, set_child_subreaper, setsid, wait,
};
use serde_json::{Value, json};

use super::following::Following;
use super::mounts::{Mounts, detach};
use super::networks::Networks;
use super::sys::{self, Launch, Program};
use super::wire::{
    Answer, ExitStatus, LINE_LIMIT_BYTES, Message, Mounter, NodeSignal, OpenExecutable, Request,
    SpawnCommand, send_descriptors,
};
use super::{Context, GuardianEvent};
use crate::clock::probe;
use crate::clock::trace::{self, Stop};
use crate::process::procfs::{self, Identity, Image, TaskCount, own_pid};

/// The longest wait for an event, in case that a signal is lost.
const ORPHAN_INTERVAL: Duration = Duration::from_millis(100);
/// The interval at which remaining processes of an exited node are checked.
const REMAINS_INTERVAL: Duration = Duration::from_millis(2);
const READ_BYTES: usize = 64 << 10;
/// The maximum number of readings of a growing tree. A tree that is being paused or killed settles after a few.
const READINGS_LIMIT: usize = 200;
/// The pause between two readings, in which killed processes exit.
const PAUSE: Duration = Duration::from_millis(2);
/// The same for processes that are being paused, some of them many times a second.
const STOP_PAUSE: Duration = Duration::from_micros(200);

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
    name: NodeId,
    identity: Identity,
    /// Becomes readable when the main process exits.
    end: OwnedFd,
    /// The exit status of the main process, while other processes of its tree may still exist.
    status: Option<ExitStatus>,
    /// The killed processes of its tree. A dying process loses its environment, which may be all that identifies it,
    /// before its sockets, so it is remembered until it is gone.
    dying: BTreeSet<Identity>,
    /// The processes that were asked to stop. A launch script ends at once, and its server must still get its time.
    stopping: BTreeSet<Identity>,
    following: Option<Following>,
    is_outlived: bool,
}

struct Server {
    socket: UnixStream,
    inbox: Vec<u8>,
    programs: Vec<Program>,
    /// In the order of their names.
    nodes: Vec<Node>,
    descriptors: UnixStream,
    mounts: Mounts,
    networks: Networks,
    /// Readable when there is something to reap or to continue.
    child_signals: File,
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
            nodes: Vec::new(),
            descriptors,
            mounts: Mounts::default(),
            networks: Networks::default(),
            child_signals: sys::child_signals()?,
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
        let ended = self.nodes.iter().any(|node| node.status.is_some());
        let interval = if ended { REMAINS_INTERVAL } else { ORPHAN_INTERVAL };
        let timeout = Timespec::try_from(interval).map_err(io::Error::other)?;
        let alive = self.nodes.iter().filter(|node| node.status.is_none());
        let mut sources =
            vec![PollFd::new(&self.socket, PollFlags::IN), PollFd::new(&self.child_signals, PollFlags::IN)];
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
            let result = self.answer(serde_json::from_slice(&line)?).and_then(|(answer, opened)| {
                // Descriptors are sent before the answer, so that its receiver does not have to wait for them.
                send_descriptors(&self.descriptors, &opened).map(|()| (answer, opened.len()))
            });
            if !self.say(&Message::Reply(result)) {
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

    fn answer(&mut self, request: Request) -> Result<Answer, String> {
        Ok(match request {
            Request::Open { path } => (json!(self.open(&path)?), Vec::new()),
            Request::Spawn { node, command } => self.spawn(node, &command)?,
            Request::Pipe => open_pipe()?,
            Request::Signal { node, signal } => (json!(self.signal(&node, signal)?), Vec::new()),
            Request::Mount { target, by_helper } => {
                let (device, mounter) = self.mounts.mount(&target, by_helper)?;
                if mounter == Mounter::Helper {
                    self.say(&Message::VisibleMount { target });
                }
                (json!(mounter), vec![device])
            }
            Request::Unmount { target } => (self.mounts.unmount(&target)?.into(), Vec::new()),
            Request::Attach { host, address } => (Value::Null, self.networks.attach(host, address)?),
            Request::Sockets { host, count } => (Value::Null, self.networks.sockets(&host, count)?),
        })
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
            self.programs.push(Program { image, file, is_script });
        }
        let number = u32::try_from(known.unwrap_or(self.programs.len() - 1));
        Ok(OpenExecutable(number.expect("invariant: a process has few descriptors")))
    }

    /// Also returns the other ends of its input and output, if they are pipes.
    fn spawn(&mut self, name: NodeId, command: &SpawnCommand) -> Result<Answer, String> {
        let at = match self.nodes.binary_search_by(|node| node.name.cmp(&name)) {
            Ok(present) => {
                return Err(format!("{name} is running already: {}", self.nodes[present].identity));
            }
            Err(at) => at,
        };
        let &SpawnCommand { executable, is_outlived, .. } = command;
        let program = self.programs.get(executable.0 as usize).ok_or("the executable was never opened")?;
        let (pipes, ends) = if command.is_piped {
            let pipe = || io::pipe().context("cannot open a pipe");
            let ((stdin, input), (output, stdout)) = (pipe()?, pipe()?);
            (Some((stdin.into(), stdout.into())), vec![input.into(), output.into()])
        } else {
            (None, Vec::new())
        };
        let following = command.clock.clone().map(|clock| Following::new(clock, command.stderr.clone()));
        let mut following = following.transpose()?;
        let network = self.networks.of(&name);
        let pid = sys::spawn(Launch { node: &name, command, program, pipes, network })?;
        if let Some(following) = &mut following {
            following.start(pid).context("cannot get simulated clocks")?;
        }
        // The child was not waited for, so its pid is not reused, even if it has exited.
        let identity = procfs::identity(pid.as_raw_pid()).ok_or("the new process is not in /proc")?;
        let end = pidfd_open(pid, PidfdFlags::empty()).context(&format!("cannot watch {identity}"))?;
        self.say(&Message::Event(GuardianEvent::Spawned(name.clone(), identity)));
        let (dying, stopping) = Default::default();
        self.nodes
            .insert(at, Node { name, identity, end, status: None, dying, stopping, following, is_outlived });
        Ok((json!(identity), ends))
    }

    fn signal(&mut self, id: &NodeId, signal: NodeSignal) -> Result<usize, String> {
        let at = self.nodes.iter().position(|node| node.name == *id);
        let at = at.ok_or_else(|| format!("{id} is not running"))?;
        let reached = self.signal_until_stable(at, signal.into());
        let node = &mut self.nodes[at];
        let processes = reached.len();
        match signal {
            NodeSignal::Kill => node.dying.extend(reached),
            NodeSignal::Terminate | NodeSignal::Interrupt | NodeSignal::Quit => node.stopping.extend(reached),
            NodeSignal::Stop | NodeSignal::Continue => {}
        }
        Ok(processes)
    }

    /// Signals every process of a tree repeatedly, until a reading shows no process without the signal, because a tree may
    /// fork while it is being read. Returns the signalled processes.
    ///
    /// A process that is stopped during a fork stops after it, while its child runs. So the last reading must begin after
    /// all have stopped. `SIGKILL` cancels a fork in progress.
    fn signal_until_stable(&mut self, at: usize, signal: Signal) -> BTreeSet<Identity> {
        let mut reached = BTreeSet::new();
        for _ in 0..READINGS_LIMIT {
            // A traced process stops only when its signal is passed on.
            if signal == Signal::STOP {
                self.reap();
            }
            let node = &self.nodes[at];
            let may_fork = signal == Signal::STOP && TaskCount::of(&reached).running > 0;
            // The number of a main process that has exited may belong to another process by now.
            let read = if node.status.is_some() { procfs::strays } else { procfs::tree };
            let tree = read(&node.name, node.identity.pid, own_pid());
            let fresh: Vec<Identity> = tree.difference(&reached).copied().collect();
            if fresh.is_empty() {
                if !may_fork {
                    break;
                }
                thread::sleep(STOP_PAUSE);
            }
            fresh.iter().for_each(|process| _ = process.signal(signal));
            reached.extend(fresh);
        }
        reached
    }

    /// Lets a traced task continue.
    fn follow(&mut self, pid: Pid, stop: Stop) {
        let raw = pid.as_raw_pid();
        let owns = |node: &&mut Node| {
            node.identity.pid == raw || procfs::belongs(raw, &node.name, node.identity.pid)
        };
        if stop == Stop::Exec
            && let Some(Node { following: Some(following), .. }) = self.nodes.iter_mut().find(owns)
        {
            return following.executed(pid);
        }

        // This fails only for killed processes.
        let _ = trace::pass(pid, stop);
    }

    /// Reaps all exited children, which are main processes of nodes and orphans, and continues traced tasks.
    fn reap(&mut self) {
        // Signals of one kind are merged, so one read takes all. It fails if there is none.
        let _ = self.child_signals.read(&mut [0; size_of::<libc::signalfd_siginfo>()]);

        // All are collected first, or a task that stops again at once would keep the others waiting.
        let changes = Vec::from_iter(std::iter::from_fn(|| wait(WaitOptions::NOHANG).ok().flatten()));
        for (pid, status) in changes {
            if let Some(stop) = Stop::of(status) {
                self.follow(pid, stop);
                continue;
            }
            let ended = self.nodes.iter_mut().find(|node| node.identity.pid == pid.as_raw_pid());
            if let Some(node) = ended {
                node.status = Some(exit_status(status));
            }
        }
    }

    /// Kills the remaining processes of exited nodes, and reports the exit of a node once all are gone: its ports are
    /// free and its files closed by then.
    fn bury(&mut self) {
        for node in self.nodes.iter_mut().filter(|node| node.status.is_some()) {
            node.stopping.retain(Identity::exists);
            if !node.is_outlived && node.stopping.is_empty() {
                let strays = procfs::strays(&node.name, node.identity.pid, own_pid());
                strays.iter().for_each(|process| _ = process.signal(Signal::KILL));
                node.dying.extend(strays);
            }
            node.dying.retain(Identity::exists);
        }
        self.report_exits(|node| node.status.is_some() && node.dying.is_empty() && node.stopping.is_empty());
    }

    fn report_exits(&mut self, is_gone: fn(&Node) -> bool) {
        while let Some(at) = self.nodes.iter().position(is_gone) {
            if let Node { name: node, identity, status: Some(status), .. } = self.nodes.remove(at) {
                // The next read notices a closed socket.
                self.say(&Message::Event(GuardianEvent::Exited(node, identity, status)));
            }
        }
    }

    /// Kills everything, after an orderly request or a lost orchestrator.
    fn end_all(&mut self) {
        for at in 0..self.nodes.len() {
            self.signal_until_stable(at, Signal::KILL);
        }
        while self.nodes.iter().any(|node| node.status.is_none()) {
            self.reap();
            std::thread::sleep(REMAINS_INTERVAL);
        }
        kill_descendants();
        detach(&self.mounts.visible);
        self.report_exits(|_| true);
    }
}

fn exit_status(status: WaitStatus) -> ExitStatus {
    match (status.terminating_signal(), status.exit_status()) {
        (Some(signal), _) => ExitStatus::Signal(signal),
        (None, code) => ExitStatus::Code(code.unwrap_or_default()),
    }
}

/// The write end stays open until the guardian exits, so that one pipe serves all processes of a node.
fn open_pipe() -> Result<Answer, String> {
    let (read_end, write_end) = io::pipe().context("cannot open a pipe")?;
    let path = format!("/proc/self/fd/{}", write_end.into_raw_fd());
    Ok((json!(path), vec![read_end.into()]))
}

/// Kills all descendants of the calling process, which must be a child subreaper without other children, until none is
/// left. `SIGKILL` also ends stopped processes.
pub(super) fn kill_descendants() {
    loop {
        while let Ok(Some(_)) = wait(WaitOptions::NOHANG) {}
        let left = procfs::descendants(own_pid());
        if left.is_empty() {
            return;
        }
        left.iter().for_each(|process| _ = process.signal(Signal::KILL));
        thread::sleep(PAUSE);
    }
}
