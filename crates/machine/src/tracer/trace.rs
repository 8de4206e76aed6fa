//! Follows processes by `ptrace(2)`.
//!
//! Processes are seized, not attached, so that signals keep their meaning: a followed process can be stopped and
//! continued like any other. All calls must come from the thread that seized the process, which is the guardian's only
//! one.

#![allow(unsafe_code, reason = "ptrace has no safe wrapper")]

use std::io;

use libc::{c_int, c_long};
use rustix::io::Errno;
use rustix::process::{Pid, WaitId, WaitIdOptions, WaitStatus, waitid};

/// The reported events: executed programs, filtered system calls, and children, which are followed too.
const OPTIONS: c_int = libc::PTRACE_O_TRACEEXEC
    | libc::PTRACE_O_TRACEFORK
    | libc::PTRACE_O_TRACEVFORK
    | libc::PTRACE_O_TRACECLONE
    | libc::PTRACE_O_TRACESECCOMP
    | libc::PTRACE_O_TRACESYSGOOD;
/// Added to the signal of a stop at the beginning or the end of a system call.
const SYSCALL_STOP: c_int = 0x80;
const WORD_BYTES: usize = size_of::<u64>();

/// Why a followed task has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stop {
    /// It is about to run another program.
    Exec,
    /// It has started a thread or a process.
    Child,
    /// It was stopped by a signal, until it is continued.
    Group,
    /// It is about to make a system call that its filter has selected.
    Filtered,
    /// A system call has returned.
    Syscall,
    /// A signal is about to be delivered.
    Signal(c_int),
    /// It is new, or was continued or interrupted. It is not inside a system call.
    Passing,
}

impl Stop {
    /// Decodes a wait status; `None` when the process has exited.
    pub(crate) fn of(status: WaitStatus) -> Option<Self> {
        status.stopped().then(|| Self::of_code(status.as_raw() >> 8))
    }

    fn of_code(code: c_int) -> Self {
        let signal = code & 0xff;
        let stops = [libc::SIGSTOP, libc::SIGTSTP, libc::SIGTTIN, libc::SIGTTOU];
        match code >> 8 {
            libc::PTRACE_EVENT_EXEC => Self::Exec,
            libc::PTRACE_EVENT_FORK | libc::PTRACE_EVENT_VFORK | libc::PTRACE_EVENT_CLONE => Self::Child,
            libc::PTRACE_EVENT_SECCOMP => Self::Filtered,
            libc::PTRACE_EVENT_STOP if stops.contains(&signal) => Self::Group,
            0 if signal == libc::SIGTRAP | SYSCALL_STOP => Self::Syscall,
            0 => Self::Signal(signal),
            _ => Self::Passing,
        }
    }
}

/// Starts to follow a process, which continues to run.
pub(crate) fn seize(pid: Pid) -> io::Result<()> {
    request(libc::PTRACE_SEIZE as _, pid, 0, OPTIONS as usize)
}

/// Continues a task after a stop without consequences.
pub(crate) fn pass(pid: Pid, stop: Stop) -> io::Result<()> {
    match stop {
        // The process stays stopped, which differs from a stop by the tracer.
        Stop::Group => request(libc::PTRACE_LISTEN as _, pid, 0, 0),
        Stop::Signal(signal) => request(libc::PTRACE_CONT as _, pid, 0, signal as usize),
        _ => request(libc::PTRACE_CONT as _, pid, 0, 0),
    }
}

/// Stops following a task. It continues as after [`pass`].
pub(crate) fn leave(pid: Pid, stop: Stop) -> io::Result<()> {
    let signal = if let Stop::Signal(signal) = stop { signal } else { 0 };
    request(libc::PTRACE_DETACH as _, pid, 0, signal as usize)
}

/// Whether the `SIGTRAP` of a task comes from an instruction `int3`, and not from another process.
pub(crate) fn is_at_breakpoint(pid: Pid) -> bool {
    signal_details(pid).is_ok_and(|details| details[2] == libc::SI_KERNEL)
}

/// A `siginfo_t` has 128 bytes, and its third field is the code.
pub(crate) type SignalDetails = [c_int; 32];

pub(crate) fn signal_details(pid: Pid) -> io::Result<SignalDetails> {
    let mut details: SignalDetails = [0; _];
    request(libc::PTRACE_GETSIGINFO as _, pid, 0, details.as_mut_ptr().expose_provenance())?;
    Ok(details)
}

pub(crate) fn set_signal_details(pid: Pid, details: &SignalDetails) -> io::Result<()> {
    request(libc::PTRACE_SETSIGINFO as _, pid, 0, details.as_ptr().expose_provenance())
}

/// Continues a task until its system call returns.
pub(crate) fn finish_call(pid: Pid) -> io::Result<()> {
    request(libc::PTRACE_SYSCALL as _, pid, 0, 0)
}

/// Continues a task like [`pass`], until a system call begins or returns.
pub(crate) fn pass_until_call(pid: Pid, stop: Stop) -> io::Result<()> {
    let signal = if let Stop::Signal(signal) = stop { signal } else { 0 };
    request(libc::PTRACE_SYSCALL as _, pid, 0, signal as usize)
}

pub(crate) fn step(pid: Pid) -> io::Result<()> {
    request(libc::PTRACE_SINGLESTEP as _, pid, 0, 0)
}

/// Makes a task leave its wait, and stop. Any other stop can come instead of [`Stop::Passing`].
pub(crate) fn interrupt(pid: Pid) -> io::Result<()> {
    request(libc::PTRACE_INTERRUPT as _, pid, 0, 0)
}

/// Waits for the next stop of a task; `ESRCH` if it ends instead. Its exit is left to be reaped: waiting for that of a main
/// thread would block until its other threads are reaped.
pub(crate) fn next_stop(pid: Pid) -> io::Result<Stop> {
    match rustix::io::retry_on_intr(|| waitid(WaitId::Pid(pid), WaitIdOptions::STOPPED)) {
        Ok(status) => {
            Ok(Stop::of_code(status.and_then(|status| status.trapping_signal()).ok_or(Errno::SRCH)?))
        }
        Err(Errno::CHILD) => Err(Errno::SRCH.into()),
        Err(error) => Err(error.into()),
    }
}

/// After [`Stop::Child`] the new task. After [`Stop::Exec`] the thread that has executed the program, and taken over the
/// number of its process.
pub(crate) fn other_task(pid: Pid) -> Option<Pid> {
    let number = fetch(libc::PTRACE_GETEVENTMSG as _, pid, 0).ok()?;
    Pid::from_raw(number.try_into().ok()?)
}

/// Sets the blocked signals of a task, and returns the previous ones.
pub(crate) fn block_signals(pid: Pid, mask: u64) -> io::Result<u64> {
    let previous = fetch(libc::PTRACE_GETSIGMASK as _, pid, WORD_BYTES)?;
    request(libc::PTRACE_SETSIGMASK as _, pid, WORD_BYTES, (&raw const mask).expose_provenance())?;
    Ok(previous)
}

pub(crate) fn read_words<const N: usize>(pid: Pid, address: u64) -> io::Result<[i64; N]> {
    let mut words = [0; N];
    for (i, word) in words.iter_mut().enumerate() {
        let at = (address as usize).wrapping_add(i * WORD_BYTES);
        *word = fetch(libc::PTRACE_PEEKDATA as _, pid, at)?.cast_signed();
    }
    Ok(words)
}

pub(crate) fn write_words(pid: Pid, address: u64, words: &[i64]) -> io::Result<()> {
    for (i, word) in words.iter().enumerate() {
        let at = (address as usize).wrapping_add(i * WORD_BYTES);
        request(libc::PTRACE_POKEDATA as _, pid, at, *word as usize)?;
    }
    Ok(())
}

/// A request whose answer is one word.
fn fetch(kind: c_long, pid: Pid, address: usize) -> io::Result<u64> {
    let mut word = 0_u64;
    request(kind, pid, address, (&raw mut word).expose_provenance())?;
    Ok(word)
}

/// The system call itself, because the C library returns the words that it reads in another way.
pub(crate) fn request(kind: c_long, pid: Pid, address: usize, data: usize) -> io::Result<()> {
    // SAFETY: `data` is a plain number, or the address of a word, of registers or of a signal's details, which have the size that the kernel reads
    // or writes; no request of this crate writes to this process in another way.
    let done =
        unsafe { libc::syscall(libc::SYS_ptrace, kind, c_long::from(pid.as_raw_pid()), address, data) };
    if done == -1 { Err(io::Error::last_os_error()) } else { Ok(()) }
}
