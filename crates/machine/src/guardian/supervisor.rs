//! The parent of a client program, so that the program ends with the run.
//!
//! It shares the standard input of the program. When the run closes that, or exits in any way, the program has some time to exit;
//! then it is killed, with everything below it.
//!
//! If the supervisor itself is killed, the program ends like the nodes of a killed guardian.

use std::ffi::OsString;
use std::io;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Command, ExitStatus};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::retry_on_intr;
use rustix::process::{Pid, PidfdFlags, getpid, pidfd_open, set_child_subreaper};

use super::leftovers;
use super::lifelines::{Lifelines, SHORTEST_INTERVAL};
use super::nodes::kill_descendants;

/// How long the program may run after its standard input was closed.
const EXIT_LIMIT: Duration = Duration::from_millis(500);
/// A shell adds this to the signal that ended a program, and returns it as the exit code.
const SIGNAL_BASE: i32 = 128;

/// Runs a program until it exits or standard input is closed; returns its exit code.
pub fn supervise(program: &OsString, arguments: &[OsString]) -> io::Result<u8> {
    set_child_subreaper(Some(getpid()))?;
    leftovers::mark_descendants();
    let mut child = Command::new(program).args(arguments).process_group(0).spawn()?;
    let mut lifelines = Lifelines::new();
    lifelines.add_child(Pid::from_child(&child));

    let exit = pidfd_open(Pid::from_child(&child), PidfdFlags::empty())?;
    let input = io::stdin();
    // The end of a pipe without writers is reported although nothing is asked for.
    let mut ends = [PollFd::new(&exit, PollFlags::IN), PollFd::new(&input, PollFlags::empty())];
    let interval = Timespec::try_from(SHORTEST_INTERVAL).expect("invariant: it is short");
    while retry_on_intr(|| poll(&mut ends, Some(&interval)))? == 0 {
        lifelines.search_if_due();
    }

    let limit = Timespec::try_from(EXIT_LIMIT).expect("invariant: it is short");
    retry_on_intr(|| poll(&mut ends[..1], Some(&limit)))?;
    let status = child.try_wait()?;
    kill_descendants();
    Ok(status.map_or(0, exit_code))
}

fn exit_code(status: ExitStatus) -> u8 {
    let code = status.code().or_else(|| status.signal().map(|signal| SIGNAL_BASE + signal));
    code.and_then(|code| u8::try_from(code).ok()).unwrap_or(u8::MAX)
}
