//! The three ways in which this process can read a clock. They differ if it has the clocks of a node.

#![allow(unsafe_code, reason = "clocks past the vDSO have no safe wrapper")]

use libc::clockid_t;

/// As the sixth argument of a system call, this lets it pass the filter of a node. Any rare number would do.
pub(crate) const UNFILTERED: u64 = u64::from_le_bytes(*b"truetime");
pub(super) const SECOND_NS: i64 = 1_000_000_000;

/// The time of the machine in nanoseconds; 0 if it has no such clock.
pub fn true_ns(clock: clockid_t) -> i64 {
    by_system_call(clock, UNFILTERED)
}

/// The time that a system call returns.
pub(super) fn called_ns(clock: clockid_t) -> i64 {
    by_system_call(clock, 0)
}

/// The time that the C library returns, which uses the vDSO.
pub(super) fn shown_ns(clock: clockid_t) -> i64 {
    // SAFETY: the library fills the structure that is passed.
    nanoseconds(|time| _ = unsafe { libc::clock_gettime(clock, time) })
}

fn by_system_call(clock: clockid_t, last: u64) -> i64 {
    // SAFETY: the kernel fills the structure that is passed, and ignores the arguments after it.
    nanoseconds(|time| _ = unsafe { libc::syscall(libc::SYS_clock_gettime, clock, time, 0, 0, 0, last) })
}

fn nanoseconds(clock: impl FnOnce(*mut libc::timespec)) -> i64 {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    clock(&raw mut time);
    time.tv_sec * SECOND_NS + time.tv_nsec
}
