//! A pause of the load. It moves all later operations, so that the workers neither count as late nor catch up in a burst.

use std::sync::atomic::Ordering;

use history::Nanos;
use machine::operations::PausedClients;

use super::Load;

/// No worker or keeper has an open operation until this is dropped.
pub(crate) struct Pause<'a> {
    load: &'a Load,
    since: Nanos,
    _clients: PausedClients,
}

impl Load {
    pub(crate) async fn pause(&self) -> Pause<'_> {
        let since = self.recorder.clock.now();
        Pause { load: self, since, _clients: self.operations.pause().await }
    }

    /// The length of all pauses that have ended.
    pub(super) fn paused(&self) -> Nanos {
        Nanos(self.paused_ns.load(Ordering::Relaxed))
    }
}

impl Drop for Pause<'_> {
    fn drop(&mut self) {
        let length = self.load.recorder.clock.now() - self.since;
        self.load.paused_ns.fetch_add(length.0, Ordering::Relaxed);
    }
}
