//! The process trees of the guardian's nodes: signals them, reaps them, and kills what remains of them.
//!
//! A node has exited when its whole tree has. This module does not know the control socket.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::thread;
use std::time::Duration;

use history::NodeId;
use rustix::process::{Pid, PidfdFlags, Signal, WaitOptions, WaitStatus, pidfd_open, wait};

use super::wire::{ExitStatus, NodeSignal};
use super::{Context, GuardianEvent, sys};
use crate::procfs::{self, Identity, TaskCount, own_pid};
use crate::tracer::trace::{self, Stop};
use crate::tracer::{ListedArming, SiteEvent, Tracer};

/// The longest wait for an event, in case that a signal is lost.
const ORPHAN_INTERVAL: Duration = Duration::from_millis(100);
/// The interval at which remaining processes of an exited node are checked.
const REMAINS_INTERVAL: Duration = Duration::from_millis(2);
/// The interval at which the clocks of nodes are checked for changes, while their processes wait for deadlines.
const DEADLINE_INTERVAL: Duration = Duration::from_millis(5);
/// The maximum number of readings of a growing tree. A tree that is being paused or killed settles after a few.
const READINGS_LIMIT: usize = 200;
/// The pause between two readings, in which killed processes exit.
const PAUSE: Duration = Duration::from_millis(2);
/// The same for processes that are being paused, some of them many times a second.
const STOP_PAUSE: Duration = Duration::from_micros(200);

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
    tracer: Tracer,
    is_outlived: bool,
    /// Whether its last signal was one that pauses or ends it.
    is_signalled: bool,
}

pub(super) struct Nodes {
    /// In the order of their names.
    nodes: Vec<Node>,
    /// Readable when there is something to reap or to continue.
    child_signals: File,
}

impl Nodes {
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self { nodes: Vec::new(), child_signals: sys::child_signals()? })
    }

    /// The main process of a node whose exit was not reported yet.
    pub(super) fn identity(&self, name: &NodeId) -> Option<Identity> {
        self.nodes.iter().find(|node| node.name == *name).map(|node| node.identity)
    }

    /// A descriptor of that process.
    pub(super) fn main_process(&self, name: &NodeId) -> Option<&OwnedFd> {
        self.nodes.iter().find(|node| node.name == *name).map(|node| &node.end)
    }

    /// Whether a node runs, and no signal has paused it or is ending it.
    pub(super) fn is_undisturbed(&self, name: &NodeId) -> bool {
        self.nodes.iter().any(|node| node.name == *name && node.status.is_none() && !node.is_signalled)
    }

    /// Watches a child that was just started.
    pub(super) fn add(
        &mut self,
        name: NodeId,
        pid: Pid,
        tracer: Tracer,
        is_outlived: bool,
    ) -> Result<Identity, String> {
        // The child was not waited for, so its pid is not reused, even if it has exited.
        let identity = procfs::identity(pid.as_raw_pid()).ok_or("the new process is not in /proc")?;
        let end = pidfd_open(pid, PidfdFlags::empty()).context(&format!("cannot watch {identity}"))?;

        let at = self.nodes.partition_point(|node| node.name < name);
        let node = Node {
            name,
            identity,
            end,
            status: None,
            dying: BTreeSet::new(),
            stopping: BTreeSet::new(),
            tracer,
            is_outlived,
            is_signalled: false,
        };
        self.nodes.insert(at, node);
        Ok(identity)
    }

    /// The descriptors that become readable when [`Self::reap`] has work.
    pub(super) fn descriptors(&self) -> impl Iterator<Item = BorrowedFd<'_>> {
        let alive = self.nodes.iter().filter(|node| node.status.is_none());
        [self.child_signals.as_fd()].into_iter().chain(alive.map(|node| node.end.as_fd()))
    }

    /// How long to wait for those descriptors. The remaining processes of an exited node have none.
    pub(super) fn poll_interval(&self) -> Duration {
        let holds = self.nodes.iter().filter_map(|node| node.tracer.rest_of_hold());
        holds.fold(self.regular_interval(), Duration::min)
    }

    fn regular_interval(&self) -> Duration {
        if self.nodes.iter().any(|node| node.status.is_some()) {
            return REMAINS_INTERVAL;
        }

        if self.nodes.iter().any(|node| node.tracer.has_deadlines()) {
            DEADLINE_INTERVAL
        } else {
            ORPHAN_INTERVAL
        }
    }

    fn position(&self, name: &NodeId) -> Result<usize, String> {
        self.nodes.iter().position(|node| node.name == *name).ok_or_else(|| format!("{name} is not running"))
    }

    /// Returns why the node cannot be traced, if that is so.
    pub(super) fn arm(&mut self, id: &NodeId, arming: ListedArming) -> Result<Option<String>, String> {
        let at = self.position(id)?;
        let Node { name, identity, tracer, status, stopping, .. } = &mut self.nodes[at];
        if status.is_some() || !stopping.is_empty() {
            return Err(format!("{id} is ending"));
        }
        Ok(tracer.arm(arming, &|| procfs::tree(name, identity.pid, own_pid(), &[])).err())
    }

    pub(super) fn release(&mut self, id: &NodeId, disarms: bool) {
        let Ok(at) = self.position(id) else { return };
        let tracer = &mut self.nodes[at].tracer;
        if disarms { tracer.disarm() } else { tracer.release() }
    }

    /// LeakSanitizer traces its own process at an orderly exit, which it cannot do beside another tracer.
    fn leave(&mut self, at: usize) {
        self.nodes[at].tracer.disarm();
        for _ in 0..READINGS_LIMIT {
            if !self.nodes[at].tracer.is_leaving() {
                return;
            }
            thread::sleep(PAUSE);
            self.reap();
        }
    }

    /// Signals the tree of a node, and returns its processes.
    pub(super) fn signal(&mut self, id: &NodeId, signal: NodeSignal) -> Result<BTreeSet<Identity>, String> {
        let at = self.position(id)?;
        if matches!(signal, NodeSignal::Terminate | NodeSignal::Interrupt | NodeSignal::Quit) {
            self.leave(at);
        }
        let reached = self.signal_until_stable(at, signal.into());

        let node = &mut self.nodes[at];
        node.is_signalled = signal != NodeSignal::Continue;
        match signal {
            NodeSignal::Kill => node.dying.extend(&reached),
            NodeSignal::Terminate | NodeSignal::Interrupt | NodeSignal::Quit => {
                node.stopping.extend(&reached)
            }
            // A thread that waits at a site takes part in the pause before it runs again.
            NodeSignal::Stop => node.tracer.disarm(),
            NodeSignal::Continue => {}
        }
        Ok(reached)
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
            let may_fork = signal == Signal::STOP
                && TaskCount::of(&reached).running > usize::from(node.tracer.is_holding());

            // The number of a main process that has exited may belong to another process by now.
            let read = if node.status.is_some() { procfs::strays } else { procfs::tree };
            let tree = read(&node.name, node.identity.pid, own_pid(), &[]);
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
        let mut owner = self.nodes.iter().position(|node| node.tracer.knows(pid));
        owner = owner.or_else(|| self.nodes.iter_mut().position(|node| node.tracer.adopts(pid)));

        // The parent of a new process may be killed before it has reported its child.
        if owner.is_none() {
            let belongs = |node: &Node| procfs::belongs(pid.as_raw_pid(), &node.name, node.identity.pid);
            owner = self.nodes.iter().position(belongs);
            owner.inspect(|at| self.nodes[*at].tracer.add_child(pid, None));
        }

        match owner {
            Some(at) => self.nodes[at].tracer.stopped(pid, stop),
            // This fails only for killed processes.
            None => _ = trace::pass(pid, stop),
        }
    }

    /// Reaps all exited children, which are main processes of nodes and orphans, and continues traced tasks.
    pub(super) fn reap(&mut self) {
        // Signals of one kind are merged, so one read takes all. It fails if there is none.
        let _ = self.child_signals.read(&mut [0; size_of::<libc::signalfd_siginfo>()]);

        // All are collected first, or a task that stops again at once would keep the others waiting.
        let changes = Vec::from_iter(std::iter::from_fn(|| wait(WaitOptions::NOHANG).ok().flatten()));
        for (pid, status) in changes {
            if let Some(stop) = Stop::of(status) {
                self.follow(pid, stop);
                continue;
            }

            self.nodes.iter_mut().for_each(|node| node.tracer.ended(pid));
            let ended = self.nodes.iter_mut().find(|node| node.identity.pid == pid.as_raw_pid());
            if let Some(node) = ended {
                node.status = Some(exit_status(status));
            }
        }
    }

    /// Lets the tracers do their regular work, and returns what has happened at sites.
    pub(super) fn catch_up(&mut self) -> Vec<GuardianEvent> {
        let mut events = Vec::new();
        for Node { name, identity, tracer, .. } in &mut self.nodes {
            let of_node = tracer.catch_up(&|| procfs::tree(name, identity.pid, own_pid(), &[]));
            events.extend(of_node.into_iter().map(|event| GuardianEvent::Site(name.clone(), event)));
        }
        events
    }

    /// Kills the remaining processes of exited nodes, and returns the exit of a node once all are gone: its ports are
    /// free and its files closed by then.
    pub(super) fn kill_remains(&mut self) -> Vec<GuardianEvent> {
        for node in self.nodes.iter_mut().filter(|node| node.status.is_some()) {
            node.stopping.retain(Identity::exists);
            if !node.is_outlived && node.stopping.is_empty() {
                let strays = procfs::strays(&node.name, node.identity.pid, own_pid(), &[]);
                strays.iter().for_each(|process| _ = process.signal(Signal::KILL));
                node.dying.extend(strays);
            }
            node.dying.retain(Identity::exists);
        }

        self.take_exits(|node| node.status.is_some() && node.dying.is_empty() && node.stopping.is_empty())
    }

    /// Kills every descendant of the guardian, and returns the exits of the nodes.
    pub(super) fn kill_all(&mut self) -> Vec<GuardianEvent> {
        for at in 0..self.nodes.len() {
            self.signal_until_stable(at, Signal::KILL);
        }
        while self.nodes.iter().any(|node| node.status.is_none()) {
            self.reap();
            thread::sleep(REMAINS_INTERVAL);
        }
        kill_descendants();

        self.take_exits(|_| true)
    }

    fn take_exits(&mut self, is_gone: fn(&Node) -> bool) -> Vec<GuardianEvent> {
        let gone = self.nodes.extract_if(.., |node| is_gone(node));
        let mut events = Vec::new();
        for Node { name, identity, status, tracer, .. } in gone {
            let Some(status) = status else { continue };
            if status.signal() == Some(libc::SIGTRAP) && tracer.may_have_lost_trap() {
                events.push(GuardianEvent::Site(
                    name.clone(),
                    SiteEvent::Failed("it has died of a trap".to_owned()),
                ));
            }
            events.push(GuardianEvent::Exited(name, identity, status));
        }
        events
    }
}

fn exit_status(status: WaitStatus) -> ExitStatus {
    match (status.terminating_signal(), status.exit_status()) {
        (Some(signal), _) => ExitStatus::Signal(signal),
        (None, code) => ExitStatus::Code(code.unwrap_or_default()),
    }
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
