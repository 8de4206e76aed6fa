//! The `status` of an `exited` event: `exit status 3` or `signal 9`.
//!
//! This is a file format and not a message. Stored runs have it, so it cannot be reworded.

/// What precedes an exit code.
pub const CODE_PREFIX: &str = "exit status ";

/// The code with which a process has exited; `None` if a signal ended it.
pub fn code(status: &str) -> Option<i32> {
    status.strip_prefix(CODE_PREFIX)?.parse().ok()
}
