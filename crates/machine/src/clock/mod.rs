//! Simulated clocks of a node.
//!
//! The clocks are numbers in a file of the node (`page`), so drift and strobe are computed when a clock is read. The guardian,
//! as the parent of nodes, traces their processes, and makes them use that file in two ways:
//!
//! * Nearly all readings go through the vDSO. Before the first instruction of a program its clock functions are pointed
//!   to a small piece of code that calls the real one and adds the offset (`substitute`, `vdso`, `stub`).
//! * System calls that read a clock or have an absolute deadline stop for the guardian (`filter`), which answers or
//!   translates them (`calls`, `timers`).
//!
//! These are parts of `following`, and only `stub` depends on the processor.
//!
//! Limits: this does not affect the counter of the processor, io_uring, relative timeouts, timestamps of the kernel, and
//! 32-bit programs. Setuid programs lose their privileges, because they are traced when they are executed.

#![cfg_attr(not(target_arch = "x86_64"), allow(dead_code, reason = "no process gets these clocks"))]

#[cfg(target_arch = "x86_64")]
mod following;
mod page;
pub mod probe;
mod readers;
mod skew;
pub(crate) mod system;

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

#[cfg(target_arch = "x86_64")]
pub(crate) use following::{Following, RESTART_CALL, nanoseconds};
pub use page::{Area, NodeClock, Reader, ReportPage};
pub use skew::{Movement, Skew};
pub use system::true_ns;

/// The file from which a process takes its clocks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockFile {
    /// Its path, which must be absolute: the process opens it in its own working directory.
    pub path: PathBuf,
    /// The kind of process, which decides where its readings are counted.
    pub reader: Reader,
    /// The clocks that may be changed. System calls with the others do not stop.
    pub areas: Vec<Area>,
}
