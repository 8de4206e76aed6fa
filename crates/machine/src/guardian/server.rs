//! The process of the guardian: the parent of every node.
//!
//! One thread waits for the control socket and for exits of nodes. When the socket closes, for whatever reason, every
//! descendant is killed until none is left. The guardian is a child subreaper: it adopts and attributes the orphans of
//! a node, so that none escapes.
//!
//! It restarts nothing, knows no faults, and trusts its orchestrator.

use std::fs::{File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, IntoRawFd};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::rc::Rc;

use history::NodeId;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::net::{SendFlags, send};
use rustix::process::{getpid, set_child_subreaper, setsid};
use serde_json::{Value, json};

use super::container::{NODE_HAS_ENDED, add_mounts, remove_mounts};
use super::inits::Inits;
use super::lifelines::Lifelines;
use super::mounts::{Mounts, detach, replace_hosts};
use super::networks::Networks;
use super::nodes::{Nodes, kill_descendants};
use super::programs::Programs;
use super::sys::{self, Launch, Place};
use super::wire::{
    Answer, LINE_LIMIT_BYTES, Message, Mounter, NodeSignal, Request, SpawnCommand, receive_descriptor,
    send_descriptors,
};
use super::{Context, GuardianEvent, commands_host, leftovers};
use crate::clock::{ClockFile, probe};
use crate::tracer::{Arming, ListedArming, SiteList, Tracer};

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

struct Server {
    socket: UnixStream,
    inbox: Vec<u8>,
    /// What the socket has no room for. A stopped orchestrator must not keep traced threads waiting.
    outbox: Vec<u8>,
    programs: Programs,
    nodes: Nodes,
    site_lists: Vec<Rc<SiteList>>,
    descriptors: UnixStream,
    mounts: Mounts,
    networks: Networks,
    inits: Inits,
    lifelines: Lifelines,
    /// The files that the orchestrator removes, unless it dies.
    temporary: Vec<PathBuf>,
}

impl Server {
    fn start() -> io::Result<Self> {
        // This fails for the leader of a process group, which handles its own terminal; nodes start sessions of their
        // own in any case.
        let _ = setsid();
        sys::ignore_terminal_signals();
        set_child_subreaper(Some(getpid()))?;
        leftovers::mark_descendants();

        let socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
        rustix::stdio::dup2_stdin(File::open("/dev/null")?)?;
        let descriptors = UnixStream::from(io::stdout().as_fd().try_clone_to_owned()?);
        rustix::stdio::dup2_stdout(OpenOptions::new().write(true).open("/dev/null")?)?;

        Ok(Self {
            socket,
            inbox: Vec::new(),
            outbox: Vec::new(),
            programs: Programs::default(),
            nodes: Nodes::new()?,
            site_lists: Vec::new(),
            descriptors,
            mounts: Mounts::default(),
            networks: Networks::default(),
            inits: Inits::default(),
            lifelines: Lifelines::new(),
            temporary: Vec::new(),
        })
    }

    fn run(&mut self) -> io::Result<()> {
        loop {
            let is_readable = self.wait()?;
            if !self.flush() || is_readable && !self.receive()? {
                break;
            }

            self.nodes.reap();
            let mut events = self.nodes.catch_up();
            events.extend(self.nodes.kill_remains());
            self.report(events);
            self.lifelines.search_if_due();
        }

        let exits = self.nodes.kill_all();
        detach(&self.mounts.visible);
        self.report(exits);
        let _is_closed = self.socket.write_all(&self.outbox);

        if self.is_abandoned() {
            self.temporary.iter().for_each(|file| _ = std::fs::remove_file(file));
        }
        Ok(())
    }

    /// For an orderly end the orchestrator closes only its direction of the socket, and may go on using its files.
    fn is_abandoned(&self) -> bool {
        let mut socket = [PollFd::new(&self.socket, PollFlags::empty())];
        poll(&mut socket, Some(&Timespec::default())).is_ok() && socket[0].revents().contains(PollFlags::HUP)
    }

    /// Waits for an event; returns whether the control socket is readable.
    fn wait(&self) -> io::Result<bool> {
        let timeout = Timespec::try_from(self.nodes.poll_interval()).map_err(io::Error::other)?;
        let room = if self.outbox.is_empty() { PollFlags::empty() } else { PollFlags::OUT };
        let mut sources = vec![PollFd::new(&self.socket, PollFlags::IN | room)];
        sources
            .extend(self.nodes.descriptors().map(|source| PollFd::from_borrowed_fd(source, PollFlags::IN)));

        match poll(&mut sources, Some(&timeout)) {
            Ok(_) => Ok(!sources[0].revents().difference(PollFlags::OUT).is_empty()),
            Err(Errno::INTR) => Ok(false),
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
        serde_json::to_writer(&mut self.outbox, message).expect("invariant: messages have string keys");
        self.outbox.push(b'\n');
        self.flush()
    }

    /// Sends as much as the socket takes. Returns `false` when it is closed.
    fn flush(&mut self) -> bool {
        while !self.outbox.is_empty() {
            match send(&self.socket, &self.outbox, SendFlags::DONTWAIT | SendFlags::NOSIGNAL) {
                Ok(sent) => drop(self.outbox.drain(..sent)),
                Err(error) => return matches!(error, Errno::AGAIN | Errno::INTR),
            }
        }
        true
    }

    fn answer(&mut self, request: Request) -> Result<Answer, String> {
        Ok(match request {
            Request::Open { path } => (json!(self.programs.open(&path)?), Vec::new()),
            Request::Spawn { node, command } => self.spawn(node, &command)?,
            Request::Pipe => open_pipe()?,
            Request::Signal { node, signal } => {
                let reached = self.nodes.signal(&node, signal)?;

                // A stopped process cannot even notice that its parent has died.
                if signal == NodeSignal::Stop {
                    self.lifelines.add_groups_of(&reached);
                }
                (json!(reached.len()), Vec::new())
            }
            Request::ListSites { sites } => {
                self.site_lists.push(Rc::new(sites.into()));
                (json!(self.site_lists.len() - 1), Vec::new())
            }
            Request::Arm { node, arming } => (json!(self.nodes.arm(&node, self.listed(arming))?), Vec::new()),
            Request::Release { node, disarms } => {
                self.nodes.release(&node, disarms);
                (Value::Null, Vec::new())
            }
            Request::Mount { target, by_helper } => {
                let (device, mounter) = self.mounts.mount(&target, by_helper)?;
                if mounter == Mounter::Helper {
                    self.say(&Message::VisibleMount { target });
                }
                (json!(mounter), vec![device])
            }
            Request::Unmount { target } => (self.mounts.unmount(&target)?.into(), Vec::new()),
            Request::RemoveIfAbandoned { file } => {
                self.temporary.push(file);
                (Value::Null, Vec::new())
            }
            Request::ReplaceHosts { file } => (replace_hosts(&file)?.into(), Vec::new()),
            Request::SetMounts { node, mounts, are_present } => {
                let main = self.nodes.main_process(&node).ok_or(NODE_HAS_ENDED)?;
                let set = if are_present { add_mounts } else { remove_mounts };
                (set(main.as_fd(), &mounts)?.into(), Vec::new())
            }
            Request::Attach { host, addresses, guest } => {
                (Value::Null, self.networks.attach(host, &addresses, guest)?)
            }
            Request::Sockets { host, count } => (Value::Null, self.networks.sockets(&host, count)?),
        })
    }

    /// Also returns the other ends of its input and output, if they are pipes, and then the listener for its syncs.
    fn spawn(&mut self, name: NodeId, command: &SpawnCommand) -> Result<Answer, String> {
        if let Some(identity) = self.nodes.identity(&name) {
            return Err(format!("{name} is running already: {identity}"));
        }

        // Only the guardian can rule out that the command misses a signal to its node.
        let node = command.host.as_ref().filter(|host| **host != commands_host());
        if node.is_some_and(|node| !self.nodes.is_undisturbed(node)) {
            return Ok((Value::Null, Vec::new()));
        }

        let (pipes, mut ends) = if command.is_piped {
            let pipe = || io::pipe().context("cannot open a pipe");
            let (stdin, input) = pipe()?;
            let (output, stdout) = pipe()?;
            (Some((stdin.into(), stdout.into())), vec![input.into(), output.into()])
        } else {
            (None, Vec::new())
        };

        let place = match &command.container {
            None => Place::Machine(
                self.programs.get(command.executable).ok_or("the executable was never opened")?,
            ),
            Some(container) => Place::Container {
                container,
                init: self.inits.of(&container.folder)?,
                main: node.and_then(|node| self.nodes.main_process(node)),
            },
        };

        let follow = |clock: &ClockFile| {
            let inner_path = command.container.as_ref().map(|container| container.inner_path(&clock.path));
            Tracer::with_clocks(clock.clone(), inner_path, command.stderr.clone())
        };
        let mut tracer = command.clock.as_ref().map(follow).transpose()?.unwrap_or_default();

        let network = self.networks.of(command.host.as_ref().unwrap_or(&name));
        let sockets =
            command.reports_syncs.then(UnixStream::pair).transpose().context("cannot open a socket")?;
        let (from_child, to_guardian) = sockets.unzip();
        let pid = match sys::spawn(Launch { node: &name, command, place, pipes, network, to_guardian }) {
            Err(reason) if reason == NODE_HAS_ENDED => return Ok((Value::Null, Vec::new())),
            spawned => spawned?,
        };
        self.lifelines.add_child(pid);

        // The child has closed its end, so this does not block.
        let listener = from_child.and_then(|socket| receive_descriptor(&socket).ok());
        let filters = [listener.is_some(), command.container.is_some(), command.clock.is_some()];
        ends.extend(listener);

        if command.is_traced() {
            let started = tracer.start(pid, command.arming.clone().map(|arming| self.listed(arming)));
            let purpose =
                if command.clock.is_some() { "cannot get simulated clocks" } else { "cannot arm sites" };
            started.inspect_err(|_| sys::give_up(pid)).context(purpose)?;
        }

        tracer.note_filters(pid, filters.into_iter().map(u32::from).sum());

        let identity = self.nodes.add(name.clone(), pid, tracer, command.is_outlived)?;
        self.say(&Message::Event(GuardianEvent::Spawned(name, identity)));
        Ok((json!(identity), ends))
    }

    fn listed(&self, arming: Arming) -> ListedArming {
        (Rc::clone(&self.site_lists[arming.list]), arming)
    }

    fn report(&mut self, events: Vec<GuardianEvent>) {
        for event in events {
            // The next read notices a closed socket.
            self.say(&Message::Event(event));
        }
    }
}

/// The write end stays open until the guardian exits, so that one pipe serves all processes of a node.
fn open_pipe() -> Result<Answer, String> {
    let (read_end, write_end) = io::pipe().context("cannot open a pipe")?;
    let path = format!("/proc/self/fd/{}", write_end.into_raw_fd());
    Ok((json!(path), vec![read_end.into()]))
}
