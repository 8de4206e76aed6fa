//! Simulated clocks of a node, by substitution of its vDSO.
//!
//! Programs in any language read the time through the vDSO. The guardian, as the parent of nodes, gives a process an
//! edited copy of the vDSO before the first instruction of its program ([`substitute()`]). The copy leads to a small
//! piece of code ([`stub`]) that calls the real one and adds the offset in the node's file ([`page`]). From
//! then on a change of its clocks is a change of numbers in the file, and drift and strobe are
//! computed when the clock is read.
//!
//! The fault is in `wrong_clock`.
//!
//! Limits: this does not affect programs that read the time by a system call or from the processor; deadlines of the
//! kernel (timers, timeouts of futexes) and its timestamps of files; 32-bit programs. Setuid programs lose their
//! privileges, because they are traced when they are executed.

mod page;
pub(crate) mod probe;
mod readers;
mod skew;
#[cfg(target_arch = "x86_64")]
mod stub;
#[cfg(target_arch = "x86_64")]
mod substitute;
pub(crate) mod trace;
pub(crate) mod wrong_clock;

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

pub(crate) use page::ReportPage;
pub use page::{Area, NodeClock, Reader};
pub use skew::{Movement, Skew};
#[cfg(target_arch = "x86_64")]
pub(crate) use substitute::substitute;

/// The file from which a process takes its clocks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockFile {
    /// Its path, which must be absolute: the process opens it in its own working directory.
    pub path: PathBuf,
    /// The kind of process, which decides where its readings are counted.
    pub reader: Reader,
}

/// The stub exists only for x86-64.
#[cfg(not(target_arch = "x86_64"))]
pub(crate) fn substitute(
    pid: rustix::process::Pid,
    _file: &std::path::Path,
    _page: ReportPage,
) -> Result<(), String> {
    trace::pass(pid, trace::Stop::Exec).map_err(|error| format!("cannot be continued: {error}"))?;
    Err("clocks can be changed on x86-64 only".to_owned())
}
