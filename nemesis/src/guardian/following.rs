//! Gives the simulated clocks of a node to every program that one of its processes executes.
//!
//! Executing a program discards the substituted vDSO, and any thread can start a child at any time. So all
//! tasks of the node stay traced. They stop for the guardian at each signal, new task and executed program.

use std::fs::OpenOptions;
use std::io::Write;
use std::path::PathBuf;

use rustix::process::Pid;

use super::sys;
use crate::clock::trace::{self, Stop};
use crate::clock::{ClockFile, Reader, ReportPage, substitute};
use crate::process::procfs::{self, own_pid};

pub(super) struct Following {
    clock: ClockFile,
    /// The log for errors, after which a process keeps true clocks.
    log: PathBuf,
    /// Pages that no process has mapped.
    free: Vec<ReportPage>,
}

impl Following {
    /// Clears the readings of earlier processes.
    pub(super) fn new(clock: ClockFile, log: PathBuf) -> Result<Self, String> {
        let mut following = Self { clock, log, free: Vec::new() };
        if following.clock.reader == Reader::Node {
            following.free_pages_except(&[])?;
        }
        Ok(following)
    }

    /// Waits until the main process has executed its program, and gives it the clocks.
    pub(super) fn start(&mut self, pid: Pid) -> Result<(), String> {
        loop {
            match trace::next_stop(pid) {
                Ok(Stop::Exec) => break,
                Ok(stop) => trace::pass(pid, stop).map_err(|error| error.to_string())?,
                Err(error) => return Err(format!("it has not started its program: {error}")),
            }
        }
        self.give_clocks(pid).inspect_err(|_| sys::give_up(pid))
    }

    /// Gives the clocks to a process that has just executed a program. It continues in any case.
    pub(super) fn executed(&mut self, pid: Pid) {
        let Err(reason) = self.give_clocks(pid) else { return };
        let line = format!("shakedown: the clocks of pid {} stay correct: {reason}\n", pid.as_raw_pid());
        let log = OpenOptions::new().append(true).open(&self.log);

        // An error of the log itself cannot be reported.
        let _ = log.and_then(|mut log| log.write_all(line.as_bytes()));
    }

    fn give_clocks(&mut self, pid: Pid) -> Result<(), String> {
        let page = self.next_page().inspect_err(|_| _ = trace::pass(pid, Stop::Exec))?;
        substitute(pid, &self.clock.path, page)
    }

    fn next_page(&mut self) -> Result<ReportPage, String> {
        if self.clock.reader == Reader::Probe {
            return Ok(ReportPage::PROBES);
        }
        if self.free.is_empty() {
            let processes = procfs::descendants(own_pid());
            let mapped = processes.iter().filter_map(|process| ReportPage::of(process.pid, &self.clock.path));
            self.free_pages_except(&Vec::from_iter(mapped))?;
        }
        Ok(self.free.pop().unwrap_or(ReportPage::SHARED))
    }

    fn free_pages_except(&mut self, mapped: &[ReportPage]) -> Result<(), String> {
        self.free = ReportPage::of_programs().filter(|page| !mapped.contains(page)).collect();

        let path = &self.clock.path;
        let file = OpenOptions::new().write(true).open(path);
        let cleared = file.and_then(|file| self.free.iter().try_for_each(|page| page.clear(&file)));
        cleared.map_err(|error| format!("cannot use {}: {error}", path.display()))
    }
}
