//! What the last call of `sync` or `syncfs` would have saved on a real disk, and whether a power failure has undone some of that.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use history::Nanos;
use parking_lot::Mutex;

use super::Inodes;
use super::image::Image;

/// A call covers all that an earlier one does, so a disk keeps only the last.
#[derive(Debug)]
pub(super) struct UnseenSync {
    time: Nanos,
    /// The number of calls in the journal before it.
    calls: u64,
    /// The files that had unsaved data, each with the number of its first layer after the call.
    files: Vec<(Weak<Mutex<Image>>, u64)>,
}

/// The part of an [`UnseenSync`] that no fsync has saved since.
#[derive(Debug, Clone, Copy)]
pub(super) struct AtRisk {
    time: Nanos,
    calls: u64,
    has_data: bool,
}

impl AtRisk {
    /// The time of the call, if a power failure with these losses has undone a change from before it.
    pub(super) fn undone_by(self, undone_calls: &BTreeSet<u64>, has_lost_data: bool) -> Option<Nanos> {
        let has_lost_name = undone_calls.first().is_some_and(|call| *call <= self.calls);
        (has_lost_name || self.has_data && has_lost_data).then_some(self.time)
    }
}

impl Inodes {
    pub(super) fn note_sync(&self, time: Nanos) {
        let mut files = Vec::new();
        for (_, image) in self.images() {
            let layers = image.lock().unsaved();
            files.extend((!layers.is_empty()).then(|| (Arc::downgrade(&image), layers.end)));
        }

        *self.unseen_sync.lock() = Some(UnseenSync { time, calls: self.journal.now().calls, files });
    }

    /// Call it right before a power failure.
    pub(super) fn at_risk(&self) -> Option<AtRisk> {
        let is_unsaved = |(image, later): &(Weak<Mutex<Image>>, u64)| {
            let layers = image.upgrade().map(|image| image.lock().unsaved());
            layers.is_some_and(|layers| !layers.is_empty() && layers.start < *later)
        };

        let sync = self.unseen_sync.lock();
        let UnseenSync { time, calls, files } = sync.as_ref()?;
        Some(AtRisk { time: *time, calls: *calls, has_data: files.iter().any(is_unsaved) })
    }
}
