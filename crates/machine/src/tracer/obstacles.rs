//! Says why a process cannot be traced. The kernel has the same two errors for all reasons.

use std::{fs, io};

use crate::procfs;

/// From this level on, Yama lets no ordinary user trace a child.
const YAMA_ADMIN_ONLY: u8 = 2;

/// A clause for the error of a task at `ptrace`, or at its files in `/proc`.
pub(crate) fn why_untraceable(task: i32, error: &io::Error) -> String {
    let reason = (error.kind() == io::ErrorKind::PermissionDenied).then(|| why_denied(task));
    format!("its server cannot be traced: {}", reason.unwrap_or_else(|| error.to_string()))
}

fn why_denied(task: i32) -> String {
    let tracer = procfs::status(task).map_or(0, |status| status.tracerpid);
    if tracer != 0 && tracer != procfs::own_pid() {
        return format!("`{}` traces it already", procfs::program_name(tracer).escape_debug());
    }

    if fs::read_link(format!("/proc/{task}/exe")).is_err() {
        return "it runs under another account, or hides its memory (PR_SET_DUMPABLE)".to_owned();
    }

    let scope = fs::read_to_string("/proc/sys/kernel/yama/ptrace_scope").unwrap_or_default();
    match scope.trim().parse::<u8>() {
        Ok(level @ YAMA_ADMIN_ONLY..) => format!("kernel.yama.ptrace_scope is {level}"),
        _ => "a seccomp profile or a security module forbids ptrace".to_owned(),
    }
}
