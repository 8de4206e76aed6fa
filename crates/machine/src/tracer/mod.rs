//! The guardian's tracer. A process has only one, so it serves both the [simulated clocks](crate::clock) and the breakpoints at
//! [sites].
//!
//! | module | |
//! |---|---|
//! | `tasks` | follows the tasks of one node, and begins and ends that |
//! | `breakpoints`, `memory` | which sites are armed, and their bytes in each process |
//! | `interruptions` | restarts the system calls that only tracing has interrupted |
//! | `leak_checks`, `trap_handlers` | what a server does itself with `ptrace` and `SIGTRAP` |
//! | `obstacles` | why a process cannot be traced |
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
mod leak_checks;
#[cfg(target_arch = "x86_64")]
mod memory;
mod obstacles;
#[cfg(target_arch = "x86_64")]
mod tasks;
#[cfg(not(target_arch = "x86_64"))]
#[path = "unsupported.rs"]
mod tasks;
pub(crate) mod trace;
#[cfg(target_arch = "x86_64")]
mod trap_handlers;
#[cfg(target_arch = "x86_64")]
pub(crate) mod x86_64;

use std::cell::Cell;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::rc::Rc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

#[cfg(target_arch = "x86_64")]
pub(crate) use tasks::Tasks;
pub(crate) use tasks::Tracer;

pub(crate) use self::obstacles::why_untraceable;
use crate::procfs;

/// The offset of each site in its program, in ascending order, and the byte that is there.
pub(crate) type SiteBytes = Vec<(u64, u8)>;

/// The sites of a program, and what its running processes have shown. A start has to know that in advance.
#[derive(Default)]
pub(crate) struct SiteList {
    bytes: SiteBytes,
    has_leak_sanitizer: Cell<bool>,
    handles_traps: Cell<bool>,
}

impl From<SiteBytes> for SiteList {
    fn from(bytes: SiteBytes) -> Self {
        Self { bytes, ..Self::default() }
    }
}

/// One version of an executable file. It has no device, because each start of a container mounts its layers anew.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct ProgramFile {
    inode: u64,
    pub(crate) bytes: u64,
    modified: (i64, i64),
}

impl ProgramFile {
    pub(crate) fn of_process(pid: i32) -> io::Result<Self> {
        let of_task = |task: i32| std::fs::metadata(format!("/proc/{task}/exe"));
        let file = of_task(pid).or_else(|_| of_task(procfs::live_task(pid)))?;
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
    /// After this time the thread goes on by itself. No other one is held before it has been released.
    pub(crate) hold_limit: Duration,
}

/// An [`Arming`] with its list.
pub(crate) type ListedArming = (Rc<SiteList>, Arming);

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
    /// A process of the node cannot be traced, or must get no breakpoint. The node has none.
    Untraceable(String),
    /// A thread has got the signal of a crash, so the sites were disarmed. The server may handle it and go on.
    CrashSignal,
    /// The node may have got a trap, or may still get one.
    Failed(String),
}
