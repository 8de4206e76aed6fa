//! The first process of each container's namespace of pids. It only reaps orphans, and belongs to no node.
//!
//! So a server is an ordinary child of the guardian: as pid 1 it would ignore every signal that it has no handler for. The
//! namespace lasts for the whole run, so that the pid in a stale pid file is not given to another process after a restart.

#![allow(unsafe_code, reason = "clone and signal dispositions have no safe wrapper")]

use std::collections::BTreeMap;
use std::io::{self, PipeWriter, Write};
use std::os::fd::{BorrowedFd, OwnedFd};
use std::path::{Path, PathBuf};

use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, set_parent_process_death_signal};
use rustix::thread::{ThreadNameSpaceType, move_into_thread_name_spaces};

use super::{Context, sys};
use crate::procfs::INIT_NAME;

/// By the folder of the container.
#[derive(Default)]
pub(super) struct Inits(BTreeMap<PathBuf, OwnedFd>);

impl Inits {
    /// The first process of a container, which is started if there is none.
    pub(super) fn of(&mut self, folder: &Path) -> Result<&OwnedFd, String> {
        if !self.0.contains_key(folder) {
            self.0.insert(folder.to_owned(), start().context("cannot create a namespace of pids")?);
        }
        Ok(&self.0[folder])
    }
}

fn start() -> io::Result<OwnedFd> {
    sys::gain_privilege()?;
    match clone(libc::CLONE_NEWPID)? {
        Some(init) => Ok(pidfd_open(init, PidfdFlags::empty())?),
        None => reap_orphans(),
    }
}

fn reap_orphans() -> ! {
    // None of these can fail. With this process the kernel kills all others in its namespace.
    let _ = set_parent_process_death_signal(Some(Signal::KILL));
    let _ = rustix::thread::set_name(INIT_NAME);

    // SAFETY: the process never returns to the code that owns the descriptors. Children of a process that ignores
    // SIGCHLD are reaped by the kernel.
    unsafe {
        libc::syscall(libc::SYS_close_range, 0, u32::MAX, 0);
        libc::signal(libc::SIGCHLD, libc::SIG_IGN);
        loop {
            libc::pause();
        }
    }
}

/// Replaces a child of the guardian by another one in the namespace of an init, because only new processes can be in it.
/// Returns in the new child, whose pid is written to the pipe.
pub(super) fn move_beside(init: BorrowedFd<'_>, mut pid: PipeWriter) -> Result<(), String> {
    const STEP: &str = "cannot enter a namespace of pids";
    move_into_thread_name_spaces(init, ThreadNameSpaceType::PROCESS_ID).context(STEP)?;
    let Some(successor) = clone(libc::CLONE_PARENT).context(STEP)? else { return Ok(()) };

    // The pipe is empty, so this fails only without a guardian.
    let _ = pid.write_all(&successor.as_raw_pid().to_ne_bytes());
    // SAFETY: `_exit` ends the child without running the guardian's exit handlers.
    unsafe { libc::_exit(0) }
}

/// A fork with flags. Returns `None` in the child.
fn clone(flags: libc::c_int) -> io::Result<Option<Pid>> {
    // SAFETY: without a stack and without shared memory this is a fork, and the caller has one thread.
    match unsafe {
        libc::syscall(
            libc::SYS_clone,
            libc::c_long::from(flags | libc::SIGCHLD),
            0_usize,
            0_usize,
            0_usize,
            0_usize,
        )
    } {
        -1 => Err(io::Error::last_os_error()),
        pid => Ok(Pid::from_raw(pid as i32)),
    }
}
