//! Notices when this process runs out of descriptors, of threads and processes, or of memory.
//!
//! Clients, links and disks then fail in ways that look like failures of the server. Most of these errors arise in libraries,
//! so the evidence is a measurement: a resource counts as used up shortly before it is. Mechanisms that get the error itself
//! [`note`] it. What a node or a client program says is never evidence.
//!
//! The limits are those of the process, and so is the record: the [`first`] shortage stays until [`forget`]. The module
//! `last_resort` ends a process that cannot go on.

mod descriptors;
mod last_resort;
mod memory;
mod tasks;

use std::io;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use history::{Nanos, RunEntry, RunEvent};
use parking_lot::Mutex;
use tokio::sync::watch;

pub use self::last_resort::{Allocator, EventFile, exit_at_shortage};

const PERIOD: Duration = Duration::from_millis(50);

/// The errors by which the kernel refuses a resource. `fork(2)` and `pthread_create(3)` fail with `EAGAIN`, the latter also if
/// there is no memory for a stack.
const ERRORS: [(i32, Resource); 4] = [
    (libc::EMFILE, Resource::Descriptors),
    (libc::ENFILE, Resource::Descriptors),
    (libc::EAGAIN, Resource::Tasks),
    (libc::ENOMEM, Resource::Memory),
];

static FIRST: LazyLock<watch::Sender<Option<Shortage>>> = LazyLock::new(watch::Sender::default);
/// When the last measurement that found enough of everything began.
static LAST_ENOUGH: Mutex<Option<Instant>> = Mutex::new(None);

/// It is displayed as the cause of a failure, with the fix.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Resource {
    #[error(
        "shakedown ran out of file descriptors (too many open files); raise the hard limit of `ulimit -n`, or use fewer \
         clients, nodes or jobs"
    )]
    Descriptors,
    #[error(
        "shakedown ran out of threads and processes; raise `ulimit -u`, `pids.max` of its control group or, for the memory of \
         their stacks, `ulimit -v`; or use fewer nodes or jobs"
    )]
    Tasks,
    #[error(
        "shakedown ran out of memory (cannot allocate memory); raise `ulimit -v` and `ulimit -d`, or use fewer jobs or a \
         shorter load"
    )]
    Memory,
}

impl Resource {
    /// The resource that an error of a system call refuses.
    pub fn refused_by(error: &io::Error) -> Option<Self> {
        ERRORS.into_iter().find(|(code, _)| error.raw_os_error() == Some(*code)).map(|(_, resource)| resource)
    }

    /// The same for an error that exists only as a string, such as a panic. It must not quote a node.
    pub fn named_in(message: &str) -> Option<Self> {
        let is_named = |code| {
            let error = io::Error::from_raw_os_error(code);
            message.contains(&error.to_string()) || message.contains(&format!("{error:?}"))
        };
        ERRORS.into_iter().find(|(code, _)| is_named(*code)).map(|(_, resource)| resource)
    }

    /// The cause of a failure. A node can take the threads that shakedown needs, so the process with the most of them is named.
    pub fn explained(self) -> String {
        match (self == Self::Tasks).then(tasks::largest_child).flatten() {
            Some((name, threads)) => {
                format!("{self}. Its child `{name}` has {threads} threads, and may leak them")
            }
            None => self.to_string(),
        }
    }

    /// Records that it has run out, unless another one did before.
    pub fn note(self) {
        let since = LAST_ENOUGH.lock().unwrap_or_else(Instant::now);
        FIRST.send_modify(|first| _ = first.get_or_insert(Shortage { resource: self, since }));
    }
}

#[derive(Debug, Clone, Copy)]
pub struct Shortage {
    pub resource: Resource,
    /// The last time at which there was certainly enough.
    pub since: Instant,
}

/// The line of `nemesis.jsonl` which says that shakedown itself may have caused all failures from this time on.
pub fn entry(time: Nanos, detail: String) -> RunEntry {
    let mut entry = RunEntry::from(RunEvent::Infrastructure { time, detail });
    entry.explains_failures = true;
    entry
}

/// Records a shortage if an error shows one.
pub fn note(error: &io::Error) {
    // Sockets and files say `EAGAIN` for other reasons.
    if let Some(resource) = Resource::refused_by(error).filter(|resource| *resource != Resource::Tasks) {
        resource.note();
    }
}

pub fn first() -> Option<Shortage> {
    *FIRST.borrow()
}

/// Lets the next run of this process begin without a shortage.
pub fn forget() {
    FIRST.send_replace(None);
}

/// Measures, and returns the first shortage so far.
pub fn measure() -> Option<Shortage> {
    let began = Instant::now();
    measure_descriptors();
    if memory::is_scarce() {
        Resource::Memory.note();
    }
    if first().is_none() && tasks::are_scarce() {
        Resource::Tasks.note();
    }

    *LAST_ENOUGH.lock() = Some(began);
    first()
}

/// The part of [`measure`] that is cheap enough for each failed request. Connections may be closed again before the next period.
pub fn measure_descriptors() {
    if descriptors::are_scarce() {
        Resource::Descriptors.note();
    }
}

/// Measures during some work. At a shortage the work is dropped, because it may never end, and its result would mean nothing.
pub async fn watch<T>(work: impl Future<Output = T>) -> Result<T, Resource> {
    let mut work = Box::pin(work);
    loop {
        let result = tokio::time::timeout(PERIOD, &mut work).await;
        if let Some(shortage) = measure() {
            return Err(shortage.resource);
        }
        if let Ok(result) = result {
            return Ok(result);
        }
    }
}

/// Waits until a shortage is recorded, without measuring.
pub async fn noticed() -> Shortage {
    let first = FIRST.subscribe().wait_for(Option::is_some).await.ok().and_then(|first| *first);
    first.expect("invariant: the sender is never dropped")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_resource_is_found_in_both_forms_of_an_error() {
        for (code, resource) in ERRORS {
            let error = io::Error::from_raw_os_error(code);

            assert_eq!(Resource::refused_by(&error), Some(resource));
            assert_eq!(Resource::named_in(&format!("cannot fork: {error}")), Some(resource));
            assert_eq!(Resource::named_in(&format!("failed to spawn thread: {error:?}")), Some(resource));
        }
    }

    #[test]
    fn other_errors_are_no_shortage() {
        let refused = io::Error::from_raw_os_error(libc::ECONNREFUSED);

        assert_eq!(Resource::refused_by(&refused), None);
        assert_eq!(Resource::refused_by(&io::Error::other("Too many open files")), None);
        assert_eq!(Resource::named_in(&refused.to_string()), None);
    }
}
