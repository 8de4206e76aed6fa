//! Begins to follow the processes of a running node, and writes its breakpoints once that is safe.

use std::collections::BTreeSet;
use std::io;

use rustix::process::Pid;

use super::{Arming, Task, Tracer};
use crate::procfs::{self, Identity};
use crate::tracer::breakpoints::Breakpoints;
use crate::tracer::{leak_checks, trace, why_untraceable};

impl Tracer {
    /// Follows the tasks of the program, and writes the breakpoints once no other can appear.
    pub(super) fn attach(&mut self, tree: &dyn Fn() -> BTreeSet<Identity>) -> Result<(), String> {
        // A main thread that exits never stops again, and is not reported before the others.
        let is_main = |task: &Pid| self.tasks.get(task).is_some_and(|known| known.process == *task);
        self.unsettled.retain(|task| !(is_main(task) && procfs::is_ending(task.as_raw_pid())));

        if self.arming == Arming::Attaching && self.unsettled.is_empty() {
            self.seize_all(&tree()).inspect_err(|_| self.disarm())?;
            if self.unsettled.is_empty() {
                self.arming = Arming::Attached;
            }
        }

        let is_safe = matches!(self.arming, Arming::Attached | Arming::FromStart)
            && self.unsettled.is_empty()
            && self.handlers.are_read();
        self.breakpoints.iter_mut().filter(|all| is_safe && all.has_due()).for_each(Breakpoints::plant);
        Ok(())
    }

    fn seize_all(&mut self, tree: &BTreeSet<Identity>) -> Result<(), String> {
        for process in tree.iter().filter_map(|process| Pid::from_raw(process.pid)) {
            let has_sites = self.breakpoints.as_ref().is_some_and(|all| all.is_program_of(process));
            if has_sites && !self.leak_checking.contains(&process) {
                self.add_running(process)?;
            }
        }

        let written = self.breakpoints.as_mut().map_or(Ok(()), Breakpoints::try_writing);
        written.map_err(|error| match error.raw_os_error() {
            Some(libc::EIO) => {
                "this kernel lets no tracer change the code of a process (proc_mem.force_override)".to_owned()
            }
            _ => format!("the code of its server cannot be changed: {error}"),
        })
    }

    fn add_running(&mut self, process: Pid) -> Result<(), String> {
        let Some(breakpoints) = &mut self.breakpoints else { return Ok(()) };
        let list = breakpoints.list.clone();
        if !breakpoints.knows(process) && procfs::has_leak_sanitizer(procfs::live_task(process.as_raw_pid()))
        {
            list.has_leak_sanitizer.set(true);
        }

        // It is opened first, so that it cannot be the memory of another program which the process executes unseen.
        let opened = breakpoints.open(process);
        let is_in_leak_check = || list.has_leak_sanitizer.get() && leak_checks::involves(process);
        let seized = opened.and_then(|()| self.seize_tasks(process, &is_in_leak_check));

        let task = procfs::live_task(process.as_raw_pid());
        match seized {
            Ok(true) => self.add_handler(process),
            Err(error) if !procfs::is_ending(task) && !is_in_leak_check() => {
                self.forget_unless_followed(process);
                Err(why_untraceable(task, &error))
            }
            Ok(false) | Err(_) => {
                self.spare_for_leak_check(process);
                self.forget_unless_followed(process);
                Ok(())
            }
        }
    }

    /// Returns whether the process is followed now.
    fn seize_tasks(&mut self, process: Pid, is_in_leak_check: &dyn Fn() -> bool) -> io::Result<bool> {
        let mut new =
            Vec::from_iter(procfs::tasks(process.as_raw_pid()).into_iter().filter_map(Pid::from_raw));
        new.retain(|task| !self.knows(*task) && !procfs::is_ending(task.as_raw_pid()));

        // This comes last, because a check that begins between this look and the seizing would fail.
        if !new.is_empty() && is_in_leak_check() {
            return Ok(false);
        }

        for task in new {
            match trace::seize(task) {
                Ok(()) => {}
                // The child of a followed task is traced before it is known.
                Err(_) if procfs::is_traced_here(task.as_raw_pid()) => {}
                Err(_) if procfs::is_ending(task.as_raw_pid()) => continue,
                Err(error) => return Err(error),
            }
            self.tasks.insert(task, Task { process, is_paused: false });
            self.unsettled.insert(task);
            let _ = trace::interrupt(task);
        }
        Ok(self.tasks_of(process).next().is_some())
    }

    fn add_handler(&mut self, process: Pid) -> Result<(), String> {
        if self.handlers.add(process, self.filters)? {
            self.breakpoints.iter().for_each(|breakpoints| breakpoints.list.handles_traps.set(true));
            self.tasks_of(process).for_each(|task| _ = trace::interrupt(task));
        }
        Ok(())
    }
}
