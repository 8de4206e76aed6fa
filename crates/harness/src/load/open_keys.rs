//! The registers that clients are writing. A thread that is held is probably inside one of these writes.

use std::sync::atomic::{AtomicBool, Ordering};

use history::Process;
use parking_lot::Mutex;
use workloads::{Invocation, Request};

/// Nothing is stored before the first question, so that a run without holds pays one atomic read for a write.
#[derive(Default)]
pub(crate) struct OpenKeys {
    is_wanted: AtomicBool,
    writes: Mutex<Vec<(Process, String)>>,
}

/// A write that is open until this is dropped.
pub(super) struct OpenKey<'a>(&'a OpenKeys, Process);

impl OpenKeys {
    pub(super) fn begin(&self, process: Process, invocation: &Invocation) -> Option<OpenKey<'_>> {
        use Request::{Cas, Create, Delete, Write};

        let Invocation::Request(Write { key, .. } | Cas { key, .. } | Create { key, .. } | Delete { key }) =
            invocation
        else {
            return None;
        };
        self.is_wanted.load(Ordering::Relaxed).then(|| {
            self.writes.lock().push((process, key.clone()));
            OpenKey(self, process)
        })
    }

    /// That of the oldest write first.
    pub(crate) fn keys(&self) -> Vec<String> {
        self.is_wanted.store(true, Ordering::Relaxed);
        internal::lists::distinct(self.writes.lock().iter().map(|(_, key)| key.clone()))
    }
}

impl Drop for OpenKey<'_> {
    fn drop(&mut self) {
        self.0.writes.lock().retain(|(process, _)| *process != self.1);
    }
}
