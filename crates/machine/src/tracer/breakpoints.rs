//! The armed sites of one node, and the thread that waits at one of them.
//!
//! A breakpoint is removed only in the process in which it fires, and a fork copies it. So a trap is recognized by its address alone,
//! and all sites that ever had a breakpoint are restored in the end.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::io;
use std::rc::Rc;
use std::time::{Duration, Instant};

use rustix::process::Pid;

use super::memory::Memory;
use super::x86_64::Registers;
use super::{Arming, ProgramFile, SiteBytes, SiteEvent, SiteList, trace};
use crate::procfs;

pub(super) struct Breakpoints {
    pub(super) file: ProgramFile,
    pub(super) list: Rc<SiteList>,
    /// With whether it holds a thread.
    armed: BTreeMap<usize, bool>,
    /// The armed sites that are not written yet.
    due: BTreeSet<usize>,
    planted: BTreeSet<usize>,
    round: u64,
    /// Those of the processes that run the program.
    memories: HashMap<Pid, Memory>,
    /// Those of them that get no breakpoints any more.
    spared: HashSet<Pid>,
    /// Whether the server has got a trap of its own.
    pub(super) has_seen_other_trap: bool,
    /// Whether every byte has been restored and every task left since the last breakpoint was written.
    pub(super) are_gone: bool,
    pub(super) held: Option<Pid>,
    hold_limit: Duration,
    /// When the last hold ends, until it is released.
    deadline: Option<Instant>,
    pub(super) events: Vec<SiteEvent>,
}

impl Breakpoints {
    pub(super) fn new(file: ProgramFile, list: Rc<SiteList>) -> Self {
        Self {
            file,
            list,
            armed: BTreeMap::new(),
            due: BTreeSet::new(),
            planted: BTreeSet::new(),
            round: 0,
            memories: HashMap::new(),
            spared: HashSet::new(),
            has_seen_other_trap: false,
            are_gone: false,
            held: None,
            hold_limit: Duration::ZERO,
            deadline: None,
            events: Vec::new(),
        }
    }

    pub(super) fn is_program_of(&self, task: Pid) -> bool {
        ProgramFile::of_process(task.as_raw_pid()).is_ok_and(|file| file == self.file)
    }

    pub(super) fn were_planted(&self) -> bool {
        !self.planted.is_empty()
    }

    /// Nothing is written before [`Self::plant`].
    pub(super) fn arm(&mut self, Arming { watched, holding, round, hold_limit, .. }: Arming) {
        self.hold_limit = hold_limit;
        self.round = round;
        self.are_gone = false;
        let watched = watched.into_iter().map(|site| (site, false));
        for (site, holds) in watched.chain(holding.into_iter().map(|site| (site, true))) {
            self.armed.insert(site, holds);
            self.due.insert(site);
        }
    }

    /// All tasks of the known processes must be traced by now.
    pub(super) fn plant(&mut self) {
        let due = std::mem::take(&mut self.due);
        let sites = self.bytes_of(&due);
        self.planted.extend(due);
        self.change_all(|memory| memory.plant(&sites));
    }

    pub(super) fn has_due(&self) -> bool {
        !self.due.is_empty()
    }

    pub(super) fn disarm(&mut self) {
        self.armed.clear();
        self.lift();
    }

    /// Removes the breakpoints until the next [`Self::plant`].
    pub(super) fn lift(&mut self) {
        self.due = self.armed.keys().copied().collect();
        let sites = self.bytes_of(&self.planted);
        self.change_all(|memory| memory.restore(&sites));
    }

    /// Ends the hold, and returns its thread if that still waits.
    pub(super) fn release(&mut self) -> Option<Pid> {
        self.deadline = None;
        self.held.take()
    }

    /// How long the held thread may still wait.
    pub(super) fn rest_of_hold(&self) -> Option<Duration> {
        Some(self.held.and(self.deadline)?.saturating_duration_since(Instant::now()))
    }

    pub(super) fn knows(&self, process: Pid) -> bool {
        self.memories.contains_key(&process)
    }

    /// Adds a running process of the program, which has no breakpoints.
    pub(super) fn open(&mut self, process: Pid) -> io::Result<()> {
        if !self.knows(process) {
            self.memories.insert(process, Memory::open(process)?);
            self.due.extend(self.armed.keys());
        }
        Ok(())
    }

    /// Fails if the code of none of the processes can be changed. They must be traced by now.
    pub(super) fn try_writing(&mut self) -> io::Result<()> {
        let Some(&site) = self.list.bytes.first() else { return Ok(()) };

        let mut result = Ok(());
        for (process, memory) in &mut self.memories {
            match memory.try_writing(site) {
                Ok(()) => return Ok(()),
                Err(error) if has_ended(*process, &error) => {}
                Err(error) => result = Err(error),
            }
        }
        result
    }

    /// Notes that a process has executed a program. It is stopped, and has one thread. Returns whether it gets breakpoints.
    pub(super) fn executed(&mut self, process: Pid) -> bool {
        self.ended(process);
        if self.armed.is_empty() || !self.is_program_of(process) {
            return false;
        }

        let sites = self.bytes_of(self.armed.keys());
        self.planted.extend(self.armed.keys());
        let planted = Memory::open(process)
            .and_then(|memory| self.memories.entry(process).insert_entry(memory).into_mut().plant(&sites));
        self.note(process, planted);
        true
    }

    /// Removes the breakpoints of one process, which must have a memory of its own.
    pub(super) fn spare(&mut self, process: Pid) {
        let sites = self.bytes_of(&self.planted);
        let Some(memory) = self.memories.get_mut(&process) else { return };
        let restored = memory.restore(&sites);
        self.spared.insert(process);
        self.note(process, restored);
    }

    /// The child may have copied breakpoints that its parent has lost since. Without a known parent it is asked for its own code.
    pub(super) fn forked(&mut self, child: Pid, parent: Option<Pid>) {
        let memory = match parent.and_then(|parent| self.memories.get(&parent)) {
            Some(memory) => memory.inherited_by(child),
            None if self.were_planted() && self.is_program_of(child) => Memory::open(child),
            None => return,
        };

        let stale = if self.armed.is_empty() { self.bytes_of(&self.planted) } else { Vec::new() };
        let restored = memory
            .and_then(|memory| self.memories.entry(child).insert_entry(memory).into_mut().restore(&stale));
        self.note(child, restored);
    }

    pub(super) fn ended(&mut self, task: Pid) {
        self.memories.remove(&task);
        self.spared.remove(&task);
        self.held.take_if(|held| *held == task);
    }

    /// Handles `SIGTRAP`. Returns whether it was a breakpoint; the task is then at its instruction again, and may be [`Self::held`].
    pub(super) fn trapped(&mut self, task: Pid, process: Pid) -> bool {
        let Some(memory) = self.memories.get_mut(&process) else { return false };
        let Ok(mut registers) = Registers::of(task) else { return false };
        registers.step_back();

        let position = |offset| self.list.bytes.binary_search_by_key(&offset, |(offset, _)| *offset).ok();
        let site = memory.offset_of(registers.instruction()).and_then(position);
        let Some(site) = site.filter(|_| trace::is_at_breakpoint(task)) else {
            self.has_seen_other_trap = true;
            return false;
        };

        let undone = memory.restore(&self.list.bytes[site..=site]).and_then(|()| registers.store(task));
        self.note(task, undone);

        match (self.armed.remove(&site), self.events.last_mut()) {
            (Some(true), _) if self.deadline.is_none() => {
                self.deadline = Some(Instant::now() + self.hold_limit);
                self.held = Some(task);
                self.events.push(SiteEvent::Held { site, round: self.round });
            }
            (Some(_), Some(SiteEvent::Passed(sites))) => sites.push(site),
            (Some(_), _) => self.events.push(SiteEvent::Passed(vec![site])),
            (None, _) => {}
        }
        self.due.remove(&site);
        true
    }

    fn bytes_of<'a>(&self, sites: impl IntoIterator<Item = &'a usize>) -> SiteBytes {
        sites.into_iter().map(|site| self.list.bytes[*site]).collect()
    }

    fn change_all(&mut self, change: impl Fn(&mut Memory) -> io::Result<()>) {
        let mut failed = Vec::from_iter(self.memories.iter_mut());
        failed.retain_mut(|(process, memory)| !self.spared.contains(*process) && change(memory).is_err());

        // The child of a `vfork` may just have left the memory of its parent, through which that is changed by now.
        let results = Vec::from_iter(failed.into_iter().map(|(process, memory)| (*process, change(memory))));
        results.into_iter().for_each(|(process, result)| self.note(process, result));
    }

    fn note(&mut self, task: Pid, result: io::Result<()>) {
        let Err(error) = result else { return };
        if !has_ended(task, &error) {
            self.events.push(SiteEvent::Failed(format!("cannot change the code of pid {task}: {error}")));
        }
    }
}

/// A memory that has ended reads and writes nothing (`mem_rw` in `fs/proc/base.c`). That and a killed process are no failure.
fn has_ended(process: Pid, error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::UnexpectedEof | io::ErrorKind::WriteZero)
        || error.raw_os_error() == Some(libc::ESRCH)
        || procfs::is_ending(procfs::live_task(process.as_raw_pid()))
}
