//! Follows processes by `ptrace(2)`, to be notified when they execute a program.
//!
//! Processes are seized, not attached, so that signals keep their meaning: a followed process can be stopped and
//! continued like any other. All calls must come from the thread that seized the process, which is the guardian's only
//! one.

#![allow(unsafe_code, reason = "ptrace has no safe wrapper")]

use std::io;
use std::ptr;

use libc::c_int;
use rustix::process::{Pid, WaitOptions, WaitStatus, waitpid};

/// The reported events: executed programs, and children, which are followed too.
const OPTIONS: c_int = libc::PTRACE_O_TRACEEXEC
    | libc::PTRACE_O_TRACEFORK
    | libc::PTRACE_O_TRACEVFORK
    | libc::PTRACE_O_TRACECLONE
    | libc::PTRACE_O_TRACESYSGOOD;
/// Added to the signal of a stop at the beginning or the end of a system call.
const SYSCALL_STOP: c_int = 0x80;

/// Why a followed process has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stop {
    /// It is about to run another program.
    Exec,
    /// It was stopped by a signal, until it is continued.
    Group,
    /// A system call has returned.
    Syscall,
    /// A signal is about to be delivered.
    Signal(c_int),
    /// An event without consequences: a new child, or a continued process.
    Passing,
}

impl Stop {
    /// Decodes a wait status; `None` when the process has exited.
    pub(crate) fn of(status: WaitStatus) -> Option<Self> {
        let signal = status.stopping_signal()?;
        let stops = [libc::SIGSTOP, libc::SIGTSTP, libc::SIGTTIN, libc::SIGTTOU];
        Some(match status.as_raw() >> 16 {
            libc::PTRACE_EVENT_EXEC => Self::Exec,
            libc::PTRACE_EVENT_STOP if stops.contains(&signal) => Self::Group,
            0 if signal == libc::SIGTRAP | SYSCALL_STOP => Self::Syscall,
            0 => Self::Signal(signal),
            _ => Self::Passing,
        })
    }
}

/// Starts to follow a process, which continues to run.
pub(crate) fn seize(pid: Pid) -> io::Result<()> {
    request(libc::PTRACE_SEIZE as _, pid, ptr::without_provenance_mut(OPTIONS as usize))
}

/// Continues a process after a stop without consequences.
pub(crate) fn pass(pid: Pid, stop: Stop) -> io::Result<()> {
    match stop {
        // The process stays stopped, which differs from a stop by the tracer.
        Stop::Group => request(libc::PTRACE_LISTEN as _, pid, ptr::null_mut()),
        Stop::Signal(signal) => resume(libc::PTRACE_CONT as _, pid, signal),
        Stop::Exec | Stop::Syscall | Stop::Passing => resume(libc::PTRACE_CONT as _, pid, 0),
    }
}

/// Waits for the next stop of a process that was continued by one step; `ESRCH` if it ends instead.
pub(crate) fn next_stop(pid: Pid) -> io::Result<Stop> {
    let waited = rustix::io::retry_on_intr(|| waitpid(Some(pid), WaitOptions::empty()))?;
    waited.and_then(|(_, status)| Stop::of(status)).ok_or_else(|| rustix::io::Errno::SRCH.into())
}

pub(super) fn resume(how: c_int, pid: Pid, signal: c_int) -> io::Result<()> {
    request(how, pid, ptr::without_provenance_mut(signal as usize))
}

pub(super) fn request(request: c_int, pid: Pid, data: *mut libc::c_void) -> io::Result<()> {
    // SAFETY: `data` is a plain number, except where the caller passes registers, which have the size that the kernel
    // reads or writes; no request of this crate writes to this process in another way.
    let done = unsafe { libc::ptrace(request as _, pid.as_raw_pid(), ptr::null_mut::<libc::c_void>(), data) };
    if done == -1 { Err(io::Error::last_os_error()) } else { Ok(()) }
}
