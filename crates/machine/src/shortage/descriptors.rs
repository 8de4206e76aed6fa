//! Whether this process is about to run out of file descriptors. The measurement needs no file, and takes microseconds.

#![allow(unsafe_code, reason = "a descriptor that may be closed cannot be borrowed")]

use rustix::event::{EventfdFlags, eventfd};
use rustix::io::Errno;
use rustix::process::{Resource, getrlimit};

/// More than one step holds for a moment, such as the start of a process with its pipes.
const RESERVE: i32 = 16;

/// A new descriptor gets the lowest free number (`open(2)`). If one of the highest numbers is in use, all below it have been too.
/// That shows a peak for as long as any of its last descriptors stays open.
pub(super) fn are_scarce() -> bool {
    let limit = getrlimit(Resource::Nofile).current.and_then(|limit| i32::try_from(limit).ok());
    let is_near_limit = limit.is_some_and(|limit| ((limit - RESERVE).max(0)..limit).any(was_opened_here));

    // The whole machine has a limit too.
    is_near_limit || matches!(eventfd(0, EventfdFlags::CLOEXEC), Err(Errno::MFILE | Errno::NFILE))
}

/// An inherited descriptor can have any number, but it lacks the flag that this process gives its own.
fn was_opened_here(descriptor: i32) -> bool {
    // SAFETY: `F_GETFD` changes nothing, and fails for a number that is not in use.
    unsafe { libc::fcntl(descriptor, libc::F_GETFD) == libc::FD_CLOEXEC }
}
