//! Follows processes until they execute the program that gets simulated clocks.
//!
//! Nodes are often started by a script, which executes other programs and finally the server, or starts it as a child.
//! A process and its children are followed while it executes a *launcher*: a shell, or a program that only starts
//! another. The first other program gets a substituted vDSO and is not followed any more; programs that it executes
//! have true clocks, and so have launchers.
//!
//! A followed process stops at every signal until the guardian has delivered it. Launchers receive few signals.

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::{Path, PathBuf};

use rustix::process::Pid;

use super::sys;
use crate::clock::trace::{self, Stop};
use crate::clock::{ClockFile, Reader, substitute};

/// Programs that are treated as launchers, by the name of the executable.
const LAUNCHERS: &str = "ash bash busybox chrt dash dumb-init env ionice ksh ksh93 mksh nice nohup numactl prlimit \
                         setpriv setsid sh stdbuf taskset timeout tini zsh";

/// The followed processes of a node.
#[derive(Debug)]
pub(super) struct Following {
    pub(super) clock: ClockFile,
    /// The log for errors, after which a process keeps true clocks.
    pub(super) log: PathBuf,
}

impl Following {
    /// Clears the readings of earlier processes.
    pub(super) fn prepare(&self) -> Result<(), String> {
        let ClockFile { path, reader: Reader::Node } = &self.clock else { return Ok(()) };
        let cleared = OpenOptions::new().write(true).open(path).and_then(|file| Reader::Node.forget(&file));
        cleared.map_err(|error| format!("cannot use {}: {error}", path.display()))
    }

    /// Waits until a new process has executed its program, and continues as [`Self::began`] does.
    pub(super) fn started(&self, pid: Pid) -> Result<bool, String> {
        loop {
            match trace::next_stop(pid) {
                Ok(Stop::Exec) => break,
                Ok(stop) => trace::pass(pid, stop).map_err(|error| error.to_string())?,
                Err(error) => return Err(format!("it has not started its program: {error}")),
            }
        }
        self.began(pid).inspect_err(|_| sys::give_up(pid))
    }

    /// Handles a process that has just executed a program; returns whether it is still followed.
    pub(super) fn began(&self, pid: Pid) -> Result<bool, String> {
        if is_launcher(pid) {
            trace::pass(pid, Stop::Exec).map_err(|error| error.to_string())?;
            return Ok(true);
        }
        substitute(pid, &self.clock).map(|()| false)
    }

    /// Writes an error to the log of the node.
    pub(super) fn complain(&self, pid: Pid, reason: &str) {
        let line = format!("shakedown: the clocks of pid {} stay correct: {reason}\n", pid.as_raw_pid());
        let log = OpenOptions::new().append(true).open(&self.log);
        // An error of the log itself cannot be reported.
        let _ = log.and_then(|mut log| log.write_all(line.as_bytes()));
    }
}

fn is_launcher(pid: Pid) -> bool {
    let executed = fs::read_link(format!("/proc/{}/exe", pid.as_raw_pid())).unwrap_or_default();
    let name = executed.file_name().map(Path::new).and_then(Path::to_str);
    name.is_some_and(|name| LAUNCHERS.split(' ').any(|launcher| launcher == name))
}
