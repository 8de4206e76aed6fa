//! Follows the tasks of one node, and passes their stops to its clocks and its breakpoints.
//!
//! Any thread can start another one or a process at any time, so children are followed too. An error of a traced task means that it was
//! killed, unless a comment says otherwise.

mod attaching;

use std::collections::{BTreeSet, HashMap, HashSet};
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use rustix::process::Pid;

use super::borrowed::KnownFilters;
use super::breakpoints::Breakpoints;
use super::interruptions::{self, Restarted, Signals};
use super::trace::{self, Stop};
use super::trap_handlers::TrapHandlers;
use super::x86_64::Registers;
use super::{ListedArming, SiteEvent, leak_checks};
use crate::clock::{ClockFile, Following};
use crate::guardian::Context;
use crate::procfs::{self, Identity};

pub(crate) type Tasks = HashMap<Pid, Task>;

pub(crate) struct Task {
    pub(crate) process: Pid,
    pub(crate) is_paused: bool,
}

#[derive(Default)]
pub(crate) struct Tracer {
    tasks: Tasks,
    /// By task.
    restarted: HashMap<Pid, Restarted>,
    clocks: Option<Following>,
    breakpoints: Option<Breakpoints>,
    arming: Arming,
    /// The tasks that were seized and have not stopped since. Each may be starting a child that is not followed. So is a task
    /// that is about to enter its own handler of `SIGTRAP`. No breakpoint is written meanwhile.
    unsettled: HashSet<Pid>,
    /// The processes that are left although the node has armed sites.
    spared: HashSet<Pid>,
    /// The processes that were left for a leak check since the sites were armed.
    leak_checking: HashSet<Pid>,
    /// By process: the task that begins such a check, and waits until the others are left.
    parked: HashMap<Pid, Pid>,
    handlers: TrapHandlers,
    filters: KnownFilters,
}

/// How far the sites of a node are armed.
#[derive(Default, Clone, Copy, PartialEq, Eq)]
enum Arming {
    #[default]
    None,
    /// Its processes may have tasks that are not followed yet.
    Attaching,
    Attached,
    /// All its processes have been followed from its start.
    FromStart,
}

impl Tracer {
    pub(crate) fn with_clocks(
        file: ClockFile,
        inner_path: Option<PathBuf>,
        log: PathBuf,
    ) -> Result<Self, String> {
        Ok(Self { clocks: Some(Following::new(file, inner_path, log)?), ..Self::default() })
    }

    /// Waits until the seized main process has executed its program, and gives it its clocks and breakpoints.
    pub(crate) fn start(&mut self, pid: Pid, arming: Option<ListedArming>) -> Result<(), String> {
        loop {
            match trace::next_stop(pid).context("it has not started its program")? {
                Stop::Exec => break,
                stop => trace::pass(pid, stop).context("it cannot be continued")?,
            }
        }

        if let Some((list, arming)) = arming {
            self.breakpoints.insert(Breakpoints::new(arming.file, list)).arm(arming);
            self.arming = Arming::FromStart;
        }
        self.stopped(pid, Stop::Exec);
        self.clocks.as_ref().map_or(Ok(()), |clocks| clocks.check_probe(pid))
    }

    /// Notes the seccomp filters of a new main process. It has got at most `added` from shakedown, and may have its own by now.
    pub(crate) fn note_filters(&mut self, pid: Pid, added: u32) {
        let [own, present] = [procfs::own_pid(), pid.as_raw_pid()].map(procfs::seccomp_filters);
        self.filters = KnownFilters(present.unwrap_or(u32::MAX).min(own.unwrap_or(0) + added));
    }

    /// Adds armed sites. `tree` lists the processes of the node.
    ///
    /// # Errors
    /// When the node cannot be traced. It then has no breakpoints.
    pub(crate) fn arm(
        &mut self,
        (list, arming): ListedArming,
        tree: &dyn Fn() -> BTreeSet<Identity>,
    ) -> Result<(), String> {
        let breakpoints = self.breakpoints.get_or_insert_with(|| Breakpoints::new(arming.file, list));
        if breakpoints.file != arming.file {
            return Err("its server runs another program now".to_owned());
        }

        breakpoints.arm(arming);
        if self.arming == Arming::None {
            self.arming = Arming::Attaching;
            self.leak_checking.clear();
        }
        self.attach(tree)
    }

    /// Lets the thread go on that waits at a site.
    pub(crate) fn release(&mut self) {
        if let Some(task) = self.breakpoints.as_mut().and_then(Breakpoints::release) {
            self.resume(task, Stop::Passing, None);
        }
    }

    /// Lets that thread go on without a release, if a condition holds for it.
    fn end_hold_if(&mut self, condition: impl FnOnce(&Self, Pid) -> bool) {
        let held = self.breakpoints.as_ref().and_then(|breakpoints| breakpoints.held);
        if let Some(task) = held.filter(|task| condition(self, *task)) {
            self.breakpoints.iter_mut().for_each(|breakpoints| breakpoints.held = None);
            self.resume(task, Stop::Passing, None);
        }
    }

    /// After this time [`Self::catch_up`] has to end a hold.
    pub(crate) fn rest_of_hold(&self) -> Option<Duration> {
        self.breakpoints.as_ref()?.rest_of_hold()
    }

    /// Removes all breakpoints. Without simulated clocks, each task is then left at its next stop.
    pub(crate) fn disarm(&mut self) {
        if std::mem::take(&mut self.arming) == Arming::None {
            return;
        }
        self.breakpoints.iter_mut().for_each(Breakpoints::disarm);
        self.release();

        if self.clocks.is_none() {
            self.tasks.keys().for_each(|task| _ = trace::interrupt(*task));
        }
    }

    pub(crate) fn is_holding(&self) -> bool {
        self.breakpoints.as_ref().is_some_and(|breakpoints| breakpoints.held.is_some())
    }

    /// Whether a task that is not paused has yet to be left.
    pub(crate) fn is_leaving(&self) -> bool {
        self.may_leave() && self.tasks.values().any(|task| !task.is_paused)
    }

    fn may_leave(&self) -> bool {
        self.clocks.is_none() && self.arming == Arming::None
    }

    /// Whether a trap can have come from a breakpoint that the tracer has missed.
    pub(crate) fn may_have_lost_trap(&self) -> bool {
        self.breakpoints
            .as_ref()
            .is_some_and(|all| all.were_planted() && !all.has_seen_other_trap && !all.are_gone)
    }

    pub(crate) fn knows(&self, task: Pid) -> bool {
        self.tasks.contains_key(&task)
    }

    fn tasks_of(&self, process: Pid) -> impl Iterator<Item = Pid> {
        self.tasks.iter().filter(move |(_, task)| task.process == process).map(|(id, _)| *id)
    }

    /// Whether an unknown task belongs to this node. A new one can stop before the task that has started it.
    pub(crate) fn adopts(&mut self, task: Pid) -> bool {
        let Some(status) = procfs::status(task.as_raw_pid()) else { return false };
        let relative = if status.tgid == status.pid { status.ppid } else { status.tgid };

        // A main thread that has exited, or was left, stands for the others.
        let relative = Pid::from_raw(relative).and_then(|relative| {
            Some(relative).filter(|relative| self.knows(*relative)).or_else(|| self.tasks_of(relative).next())
        });
        if relative.is_some() {
            self.add_child(task, relative);
        }
        self.knows(task)
    }

    /// Adds a task of this node, unless it has exited already and so would never be removed. Its parent may have been killed.
    pub(crate) fn add_child(&mut self, child: Pid, parent: Option<Pid>) {
        let status =
            procfs::status(child.as_raw_pid()).filter(|status| !status.state.starts_with(['Z', 'X']));
        let process = status.and_then(|status| Pid::from_raw(status.tgid));

        // A child that has stopped before its parent may have been left by now.
        let is_new = !self.knows(child) && procfs::is_traced_here(child.as_raw_pid());
        let Some(process) = process.filter(|_| is_new) else { return };
        self.tasks.insert(child, Task { process, is_paused: false });

        if let Some((clocks, parent)) = self.clocks.as_mut().zip(parent) {
            clocks.inherit(child, parent);
        }
        if let Some(breakpoints) = self.breakpoints.as_mut().filter(|_| process == child) {
            let parent = parent.and_then(|parent| Some(self.tasks.get(&parent)?.process));
            breakpoints.forked(child, parent);
            parent.inspect(|parent| self.handlers.inherit(child, *parent));
        }
    }

    /// Handles a stop, and lets the task continue unless it is held at a site.
    pub(crate) fn stopped(&mut self, task: Pid, stop: Stop) {
        self.unsettled.remove(&task);
        if stop == Stop::Exec {
            self.executed(task);
            if self.has_lost_privileges(task) {
                return;
            }
        }
        let Some(known) = self.tasks.get_mut(&task) else {
            return trace::pass(task, stop).unwrap_or_default();
        };
        known.is_paused = stop == Stop::Group;
        let process = known.process;

        let restarted = self.follow_interruption(task, process, stop).unwrap_or_default();
        if self.arming != Arming::None {
            self.handlers.read(task, process, stop);
        }

        let is_handled = match stop {
            Stop::Syscall => self.stops_at_calls(process) && self.called(task, process),
            Stop::Signal(libc::SIGTRAP) => self.trapped(task, process),
            _ => false,
        };
        if is_handled {
            return;
        }
        if stop == Stop::Child {
            trace::other_task(task).into_iter().for_each(|child| self.add_child(child, Some(task)));
        }

        // A kill inside the handler of a crash would hide that crash.
        if matches!(
            stop,
            Stop::Signal(libc::SIGSEGV | libc::SIGBUS | libc::SIGILL | libc::SIGFPE | libc::SIGABRT)
        ) && self.arming != Arming::None
        {
            self.breakpoints
                .iter_mut()
                .for_each(|breakpoints| breakpoints.events.push(SiteEvent::CrashSignal));
            self.disarm();
        }

        // The clocks may let the task make a call, and would take a pending trap for the end of that.
        let may_be_used = stop != Stop::Passing || self.clocks.is_none() || !self.has_pending_trap(task);
        let follows_call =
            may_be_used && self.clocks.as_mut().is_some_and(|clocks| clocks.stopped(task, process, stop));
        if follows_call { _ = trace::finish_call(task) } else { self.resume(task, stop, restarted) }
    }

    /// Handles `SIGTRAP`. Returns whether it was a breakpoint; the task is then held, or has been continued.
    fn trapped(&mut self, task: Pid, process: Pid) -> bool {
        let Some(breakpoints) = &mut self.breakpoints else { return false };
        let is_breakpoint = breakpoints.trapped(task, process);
        let is_held = breakpoints.held == Some(task);

        // No other thread may reset the handler before this one has entered it, which its next stop shows.
        let enters_handler = !is_breakpoint && self.handlers.is_known(process);
        if enters_handler {
            breakpoints.lift();
        }

        let _ = self.handlers.restore(task, process, self.filters);
        if enters_handler {
            self.unsettled.insert(task);
            let _ = trace::interrupt(task);
        }

        if is_breakpoint && !is_held {
            self.resume(task, Stop::Passing, None);
        }
        is_breakpoint
    }

    /// Whether the tasks of a process stop before and after each system call.
    fn stops_at_calls(&self, process: Pid) -> bool {
        self.awaits_leak_checks() || self.arming != Arming::None && self.handlers.is_sought(process)
    }

    /// A node with simulated clocks cannot be left for one.
    fn awaits_leak_checks(&self) -> bool {
        self.clocks.is_none()
            && self.breakpoints.as_ref().is_some_and(|all| all.list.has_leak_sanitizer.get())
    }

    /// Handles such a stop. Returns whether the task begins a leak check, and so is left instead of continued.
    fn called(&mut self, task: Pid, process: Pid) -> bool {
        let Ok(registers) = Registers::of(task) else { return false };
        self.handlers.note_call(task, process, &registers);

        // This stop has used up the interruption, which can be hidden only at the next one.
        if interruptions::is_interrupted(&registers) {
            let _ = trace::interrupt(task);
        }

        let begins_check = self.awaits_leak_checks() && leak_checks::begins(&registers);
        if begins_check {
            self.parked.insert(process, task);
            self.spare_for_leak_check(process);
            self.leave_parked(process);
        }
        begins_check
    }

    /// Removes the breakpoints of a process. Each of its tasks is then left at its next stop.
    fn spare_for_leak_check(&mut self, process: Pid) {
        self.breakpoints.iter_mut().for_each(|breakpoints| breakpoints.spare(process));
        self.spared.insert(process);
        self.leak_checking.insert(process);

        self.tasks_of(process).for_each(|task| _ = trace::interrupt(task));
        self.end_hold_if(|this, held| this.tasks_of(process).any(|task| task == held));
    }

    fn leave_parked(&mut self, process: Pid) {
        let Some(&parked) = self.parked.get(&process) else { return };

        // A main thread that has exited cannot be left.
        let is_awaited =
            |task: Pid| task != parked && !(task == process && procfs::is_ending(task.as_raw_pid()));
        if !self.tasks_of(process).any(is_awaited) {
            self.parked.remove(&process);
            self.leave(parked, Stop::Syscall);
        }
    }

    /// The thread that has executed a program has taken over the number of its process.
    fn executed(&mut self, process: Pid) {
        let previous = trace::other_task(process).unwrap_or(process);
        for task in [process, previous] {
            self.tasks.remove(&task);
            self.restarted.remove(&task);
            self.unsettled.remove(&task);
        }
        self.tasks.insert(process, Task { process, is_paused: false });

        self.clocks.iter_mut().for_each(|clocks| clocks.executed(process, previous));
        self.spared.remove(&process);
        self.parked.remove(&process);
        self.handlers.forget(process);

        let has_sites = self.breakpoints.as_mut().is_some_and(|breakpoints| breakpoints.executed(process));
        if has_sites && self.breakpoints.as_ref().is_some_and(|all| all.list.handles_traps.get()) {
            self.handlers.await_in(process);
        }

        // Only a start has to be followed through other programs.
        if !has_sites && self.clocks.is_none() && self.arming != Arming::FromStart {
            self.spared.insert(process);
        }
    }

    /// Keeps a task stopped that would fail only because it is traced (ptrace(2), "Setting execve permissions").
    fn has_lost_privileges(&mut self, task: Pid) -> bool {
        let is_for_sites = self.clocks.is_none() && self.arming != Arming::None;
        let Some(breakpoints) = self.breakpoints.as_mut().filter(|_| is_for_sites) else { return false };
        if !procfs::lacks_privileges_of_program(task.as_raw_pid()) {
            return false;
        }

        let name = procfs::program_name(task.as_raw_pid());
        let reason =
            format!("it runs `{}`, which loses its privileges while it is traced", name.escape_debug());
        let is_kept = self.arming == Arming::FromStart;
        breakpoints.events.push(if is_kept {
            SiteEvent::Privileged(reason)
        } else {
            SiteEvent::Failed(reason)
        });
        is_kept
    }

    fn has_pending_trap(&self, task: Pid) -> bool {
        self.breakpoints.as_ref().is_some_and(Breakpoints::were_planted)
            && Signals::of(task).is_some_and(|signals| signals.has_pending_trap())
    }

    fn resume(&mut self, task: Pid, stop: Stop, restarted: Option<Restarted>) {
        // The kernel reports an interruption and a pause before a trap that is pending already. That trap is the next stop.
        let process = self.tasks.get(&task).map_or(task, |task| task.process);
        if (self.may_leave() || self.spared.contains(&process)) && !self.has_pending_trap(task) {
            if stop != Stop::Syscall {
                return self.leave(task, stop);
            }
            let _ = trace::interrupt(task);
        }

        self.restarted.extend(restarted.map(|call| (task, call)));
        let follows_calls = restarted.is_some() || stop != Stop::Group && self.stops_at_calls(process);
        let _ = if follows_calls { trace::pass_until_call(task, stop) } else { trace::pass(task, stop) };
    }

    fn leave(&mut self, task: Pid, stop: Stop) {
        let _ = trace::leave(task, stop);
        self.ended(task);
        if let Some(breakpoints) = &mut self.breakpoints {
            breakpoints.are_gone = self.tasks.is_empty() && self.arming == Arming::None;
        }
    }

    /// Hides an interruption that only tracing has caused. Returns the call that is restarted for that reason.
    fn follow_interruption(&mut self, task: Pid, process: Pid, stop: Stop) -> io::Result<Option<Restarted>> {
        let earlier = self.restarted.remove(&task);
        match stop {
            Stop::Passing => Restarted::hide(task, earlier, self.filters),
            Stop::Signal(libc::SIGTRAP) | Stop::Exec | Stop::Child | Stop::Filtered => Ok(None),
            Stop::Signal(signal) => {
                let Some(signals) = Signals::of(task) else { return Ok(None) };

                // This thread is about to take a signal that has woken another one, which would then fail without a stop.
                if signals.has_ignored_pending() {
                    let others = self
                        .tasks
                        .iter()
                        .filter(|(id, other)| **id != task && other.process == process && !other.is_paused);
                    others.for_each(|(other, _)| _ = trace::interrupt(*other));
                }
                if signals.ignores(signal) { Restarted::hide(task, earlier, self.filters) } else { Ok(None) }
            }
            Stop::Syscall => earlier.map_or(Ok(None), |call| call.stopped(task)),
            Stop::Group => interruptions::keep(task, earlier.is_some()).map(|()| None),
        }
    }

    /// Forgets a task that has exited, or is left.
    pub(crate) fn ended(&mut self, task: Pid) {
        let Some(Task { process, .. }) = self.tasks.remove(&task) else { return };
        self.restarted.remove(&task);
        self.unsettled.remove(&task);
        self.clocks.iter_mut().for_each(|clocks| clocks.ended(task));

        self.breakpoints
            .iter_mut()
            .for_each(|breakpoints| _ = breakpoints.held.take_if(|held| *held == task));

        self.leave_parked(process);
        self.forget_unless_followed(process);
    }

    /// The main thread may be left before another one, whose trap is still pending.
    fn forget_unless_followed(&mut self, process: Pid) {
        if self.breakpoints.is_some() && self.tasks_of(process).next().is_none() {
            self.breakpoints.iter_mut().for_each(|breakpoints| breakpoints.ended(process));
            self.spared.remove(&process);
            self.parked.remove(&process);
            self.handlers.forget(process);
        }
    }

    /// Whether [`Self::catch_up`] has to be called soon.
    pub(crate) fn has_deadlines(&self) -> bool {
        self.clocks.as_ref().is_some_and(Following::has_deadlines)
            || self.restarted.values().any(Restarted::has_timeout)
    }

    /// Does what does not follow from a stop, and returns what has happened at sites. To be called regularly.
    pub(crate) fn catch_up(&mut self, tree: &dyn Fn() -> BTreeSet<Identity>) -> Vec<SiteEvent> {
        self.clocks.iter_mut().for_each(|clocks| clocks.catch_up(&self.tasks));

        let overdue = self.restarted.iter().filter(|(_, call)| call.is_overdue());
        overdue.for_each(|(task, _)| _ = trace::interrupt(*task));

        self.end_hold_if(|this, _| this.rest_of_hold() == Some(Duration::ZERO));

        let failure = self.attach(tree).err().map(SiteEvent::Untraceable);
        let events = self.breakpoints.iter_mut().flat_map(|breakpoints| breakpoints.events.drain(..));
        events.chain(failure).collect()
    }
}
