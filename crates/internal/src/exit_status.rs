//! The `status` of an `exited` event: `exit status 3` or `signal 9`.
//!
//! This is a file format and not a message. Stored runs have it, so it cannot be reworded.

/// What precedes an exit code.
pub const CODE_PREFIX: &str = "exit status ";

const SIGBUS: i32 = 7;
const SIGKILL: i32 = 9;
const SIGSEGV: i32 = 11;

/// The code with which a process has exited; `None` if a signal ended it.
pub fn code(status: &str) -> Option<i32> {
    status.strip_prefix(CODE_PREFIX)?.parse().ok()
}

/// The signal that has ended a server, if the exit code of its launch script stands for one.
pub fn signal_behind(code: i32) -> Option<i32> {
    match code {
        // A shell exits with 128 + n when the standard signal n has ended its command, and so does Java.
        129..=159 => Some(code - 128),
        // Python's `sys.exit(child.returncode)` gives 256 - n. Most such codes are ordinary negative ones.
        _ => [SIGKILL, SIGSEGV].into_iter().find(|signal| code == 256 - signal),
    }
}

/// Whether `SIGKILL` has ended the server.
pub fn is_kill(status: &str) -> bool {
    status == format!("signal {SIGKILL}") || code(status).and_then(signal_behind) == Some(SIGKILL)
}

/// Whether `SIGSEGV` or `SIGBUS` has ended the server.
pub fn is_memory_fault(status: &str) -> bool {
    let behind = code(status).and_then(signal_behind);
    [SIGSEGV, SIGBUS].into_iter().any(|signal| behind == Some(signal) || status == format!("signal {signal}"))
}

/// Whether the program has ended itself with an error.
pub fn is_failure(status: &str) -> bool {
    code(status).is_some_and(|code| code != 0 && signal_behind(code).is_none())
}
