//! Ends the process with the cause and an exit code, where a shortage would make it panic or abort.
//!
//! The standard library and tokio panic if they get no thread, and a failed allocation aborts. The process then exits at once, as
//! if it were killed: its guardians remove nodes and mounts, and what it has recorded can be judged later.

#![allow(unsafe_code, reason = "allocators and signal handlers have no safe interface")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::fmt::Arguments;
use std::fs::File;
use std::io::{self, Cursor, Write};
use std::os::fd::AsFd;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use history::{Clock, Nanos};
use parking_lot::Mutex;

use super::Resource;

/// Enough for a message with a path.
const LINE_BYTES: usize = 5 << 10;
/// The longest time in which a shortage may have made requests fail before it ended the process.
const UNNOTICED: Nanos = Nanos::from_millis(100);

/// Unset in processes that keep the usual behaviour, such as nodes.
static EXIT_CODE: OnceLock<u8> = OnceLock::new();
static PRESENT_RUN: Mutex<Option<Run>> = Mutex::new(None);

struct Run {
    events: File,
    clock: Clock,
    advice: String,
}

/// From now on a shortage ends this process with the code. Failed allocations are only seen with [`Allocator`].
pub fn exit_at_shortage(code: u8) {
    EXIT_CODE.get_or_init(|| code);
    super::memory::fit_arenas_to_limit();

    let usual = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        let named = panic.payload_as_str().and_then(Resource::named_in);
        if let Some(resource) = super::first().map(|first| first.resource).or(named) {
            exit(resource);
        }
        usual(panic);
    }));

    let handler: extern "C" fn(i32) = on_abort;
    // SAFETY: the handler neither allocates nor waits for a lock.
    unsafe { libc::signal(libc::SIGABRT, handler as libc::sighandler_t) };
}

/// The C library and the start of a thread allocate past [`Allocator`], and abort if that fails.
extern "C" fn on_abort(signal: i32) {
    if io::Error::last_os_error().raw_os_error() == Some(libc::ENOMEM) {
        exit(Resource::Memory);
    }

    // SAFETY: both may be called in a handler (`signal-safety(7)`).
    unsafe {
        libc::signal(signal, libc::SIG_DFL);
        libc::raise(signal);
    }
}

/// The allocator of the system, for which a failure is a shortage.
///
/// Its functions are not inlined, because the program that installs it is not optimized, and would compile them itself.
#[derive(Debug)]
pub struct Allocator;

// SAFETY: each function passes its arguments to `System`, and returns the result unchanged or not at all.
unsafe impl GlobalAlloc for Allocator {
    #[inline(never)]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller has the same obligations.
        granted(unsafe { System.alloc(layout) })
    }

    #[inline(never)]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: the caller has the same obligations.
        granted(unsafe { System.alloc_zeroed(layout) })
    }

    #[inline(never)]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, bytes: usize) -> *mut u8 {
        // SAFETY: the caller has the same obligations.
        granted(unsafe { System.realloc(block, layout, bytes) })
    }

    #[inline(never)]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: the caller has the same obligations.
        unsafe { System.dealloc(block, layout) }
    }
}

#[inline]
fn granted(block: *mut u8) -> *mut u8 {
    if block.is_null() {
        exit(Resource::Memory);
    }
    block
}

/// While it exists, the events of a run get a last line if a shortage ends the process.
#[derive(Debug)]
pub struct EventFile(());

impl EventFile {
    /// `advice` is printed after the cause.
    pub fn register(events: &File, clock: Clock, advice: String) -> io::Result<Self> {
        // The copy shares its offset, so neither writer overwrites a line of the other.
        let run = Run { events: events.try_clone()?, clock, advice };
        *PRESENT_RUN.lock() = Some(run);
        Ok(Self(()))
    }
}

impl Drop for EventFile {
    fn drop(&mut self) {
        *PRESENT_RUN.lock() = None;
    }
}

/// Returns only without [`exit_at_shortage`]. It allocates nothing.
#[cold]
fn exit(resource: Resource) {
    static IS_EXITING: AtomicBool = AtomicBool::new(false);

    let Some(code) = EXIT_CODE.get() else { return };
    while IS_EXITING.swap(true, Ordering::Relaxed) {
        // Another thread is about to end the process.
        std::thread::sleep(Duration::from_secs(1));
    }

    write_line(rustix::stdio::stderr(), format_args!("{:>12} {resource}", "error:"));
    if let Some(Some(run)) = PRESENT_RUN.try_lock().as_deref() {
        write_entry(&run.events, run.clock.now().saturating_sub(UNNOTICED), resource);
        write_line(rustix::stdio::stderr(), format_args!("{:>12} {}", "", run.advice));
    }

    // SAFETY: `_exit` runs no exit handlers, which could allocate or wait for other threads.
    unsafe { libc::_exit(i32::from(*code)) }
}

/// Writes what [`super::entry`] returns.
fn write_entry(events: &File, Nanos(time): Nanos, resource: Resource) {
    let fields = r#""event":"infrastructure","explains_failures":true"#;
    write_line(events, format_args!(r#"{{{fields},"time":{time},"detail":"{resource}"}}"#));
}

fn write_line(file: impl AsFd, text: Arguments<'_>) {
    let mut line = Cursor::new([0; LINE_BYTES]);

    // There is no other place to report an error to.
    let _ = writeln!(line, "{text}");
    let _ = rustix::io::write(file, &line.get_ref()[..line.position() as usize]);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_line_is_an_entry_like_any_other() {
        for resource in [Resource::Descriptors, Resource::Tasks, Resource::Memory] {
            let file = tempfile::NamedTempFile::new().unwrap();
            write_entry(file.as_file(), Nanos(7), resource);

            let (entries, _) = history::read_run_entries(file.path()).unwrap();
            assert_eq!(entries, [crate::shortage::entry(Nanos(7), resource.to_string())]);
        }
    }
}
