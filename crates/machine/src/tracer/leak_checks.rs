//! Recognizes the check of LeakSanitizer, which traces its own process and so fails beside another tracer.
//!
//! The check begins with a `clone` of a helper that shares the memory, has `CLONE_UNTRACED`, and sends no signal at its exit
//! (`StopTheWorld` in `sanitizer_stoptheworld_linux_libcdep.cpp`). No event of `ptrace` announces that, so the tasks of such a program
//! stop at each system call.

use rustix::process::Pid;

use super::x86_64::Registers;
use crate::procfs;

/// Whether a task that has stopped at a system call is about to start the helper.
pub(super) fn begins(registers: &Registers) -> bool {
    registers.number() == libc::SYS_clone
        && registers.is_before_call()
        && registers.arguments()[0] & libc::CLONE_UNTRACED as u64 != 0
}

/// Whether a process is the helper, or has one.
pub(super) fn involves(process: Pid) -> bool {
    let is_helper = |pid: i32| procfs::stat(pid).is_some_and(|stat| stat.exit_signal == Some(0));
    is_helper(process.as_raw_pid()) || procfs::children(process.as_raw_pid()).into_iter().any(is_helper)
}
