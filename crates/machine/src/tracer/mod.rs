//! The guardian's tracer. A process has only one, so it serves both the [simulated clocks](crate::clock) and the breakpoints at
//! [sites].
//!
//! | module | |
//! |---|---|
//! | `tasks` | follows the tasks of one node, and begins and ends that |
//! | `breakpoints`, `memory` | which sites are armed, and their bytes in each process |
//! | `interruptions` | restarts the system calls that only tracing has interrupted |
//! | `trace`, `borrowed`, `x86_64` | the requests of `ptrace`, calls in another process, and the registers |
//!
//! Guarantees: a task is left only when its memory has no breakpoint, and it has no trap pending. A node with simulated clocks stays
//! traced; any other only while it has armed sites.

#![cfg_attr(not(target_arch = "x86_64"), allow(dead_code, reason = "no process is traced"))]

#[cfg(target_arch = "x86_64")]
pub(crate) mod borrowed;
#[cfg(target_arch = "x86_64")]
mod breakpoints;
#[cfg(target_arch = "x86_64")]
mod interruptions;
#[cfg(target_arch = "x86_64")]
mod memory;
#[cfg(target_arch = "x86_64")]
mod tasks;
#[cfg(not(target_arch = "x86_64"))]
#[path = "unsupported.rs"]
mod tasks;
pub(crate) mod trace;
#[cfg(target_arch = "x86_64")]
pub(crate) mod x86_64;

use std::io;
use std::os::unix::fs::MetadataExt;
use std::rc::Rc;

use serde::{Deserialize, Serialize};

#[cfg(target_arch = "x86_64")]
pub(crate) use tasks::Tasks;
pub(crate) use tasks::Tracer;

/// The offset of each site in its program, in ascending order, and the byte that is there.
pub(crate) type SiteBytes = Vec<(u64, u8)>;

/// One version of an executable file. It has no device, because each start of a container mounts its layers anew.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct ProgramFile {
    inode: u64,
    pub(crate) bytes: u64,
    modified: (i64, i64),
}

impl ProgramFile {
    pub(crate) fn of_process(pid: i32) -> io::Result<Self> {
        let file = std::fs::metadata(format!("/proc/{pid}/exe"))?;
        Ok(Self { inode: file.ino(), bytes: file.size(), modified: (file.mtime(), file.mtime_nsec()) })
    }
}

/// Sites that get a breakpoint in all processes of a node that run one program. Each fires once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Arming {
    pub(crate) file: ProgramFile,
    /// The number that the guardian has given to the [`SiteBytes`] of that file. Sites are positions in them.
    pub(crate) list: usize,
    /// It comes back with a thread that is held, which may be reported after the sites were disarmed.
    pub(crate) round: u64,
    /// A thread passes these.
    pub(crate) watched: Vec<usize>,
    /// A thread waits at one of these until it is released. Meanwhile other threads pass them.
    pub(crate) holding: Vec<usize>,
}

/// An [`Arming`] with its list.
pub(crate) type ListedArming = (Rc<SiteBytes>, Arming);

/// What has happened at the sites of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SiteEvent {
    Passed(Vec<usize>),
    Held {
        site: usize,
        round: u64,
    },
    /// A launch script has executed a program that tracing has deprived of its privileges. That waits, and the node has to be killed.
    Privileged(String),
    /// The node may have got a trap, or may still get one.
    Failed(String),
}
