//! The changes of names and sizes that no fsync has saved, in their order.
//!
//! An [ordered](Promises::Ordered) journal is that of ext4: an fsync commits all of it, and a power failure undoes all changes
//! after one of them. In a [strict](Promises::Strict) one an fsync saves only the changes of its file or directory, and a power
//! failure undoes any of the others. Both keep what a kept change depends on.

mod change;
mod dependencies;
mod trash;
mod writes;

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

pub(super) use self::change::{Cause, Change, Place};
use self::trash::Remade;
pub(super) use self::trash::{Trash, Trashed};
use self::writes::{Write, Writes};
use super::image::Part;
use super::inodes::SharedImage;
use super::usage::Access;
use super::{Inodes, Promises};
use crate::rng::SeededRng;

/// The age at which ext4 commits a change without an fsync: the default of its option `commit`.
const COMMIT_INTERVAL: Duration = Duration::from_secs(5);

/// A moment in the journal.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Mark {
    /// The number of calls that have made changes until then.
    pub(super) calls: u64,
    /// The number of commits that have begun until then.
    commits: u64,
}

#[derive(Debug)]
struct Entry {
    /// The moment right after its call. A call can make several changes.
    mark: Mark,
    time: Instant,
    change: Change,
}

#[derive(Debug, Default)]
struct State {
    /// The oldest first.
    entries: VecDeque<Entry>,
    writes: Writes,
    now: Mark,
    /// The time in a recording, while that is replayed.
    replayed_time: Option<Instant>,
}

/// Calls are numbered from 1. No image may be locked during a call of the journal.
#[derive(Debug)]
pub(super) struct Journal {
    promises: Promises,
    pub(super) trash: Trash,
    state: Mutex<State>,
}

impl Journal {
    /// Creates an empty journal, with the directory of its [`Trash`].
    pub(super) fn open(trash: &Path, promises: Promises) -> io::Result<Self> {
        Ok(Self { promises, trash: Trash::open(trash)?, state: Mutex::default() })
    }

    pub(super) fn now(&self) -> Mark {
        self.state.lock().now
    }

    /// Adds the changes of one call.
    pub(super) fn add(&self, changes: impl IntoIterator<Item = Change>) {
        let is_promised = |change: &Change| self.is_ordered() || !matches!(change, Change::Flushed { .. });
        let mut changes = changes.into_iter().filter(is_promised).peekable();
        if changes.peek().is_none() {
            return;
        }

        let mut state = self.state.lock();
        let time = self.commit_old_changes(&mut state);
        state.now.calls += 1;
        let mark = state.now;
        for change in changes {
            if let Change::Flushed { image, flush, .. } = &change {
                let due = Mark { commits: mark.commits + 1, ..mark };
                state.writes.add(Write { due, time, image: image.clone(), part: flush.clone() });
            }
            state.entries.push_back(Entry { mark, time, change });
        }
    }

    /// Notes a write with `O_DIRECT`.
    pub(super) fn add_direct(&self, image: SharedImage, part: Part) {
        let mut state = self.state.lock();
        let time = self.commit_old_changes(&mut state);
        let due = state.now;
        state.writes.add(Write { due, time, image, part });
    }

    /// Saves the data of other files that the commit of a successful fsync has brought along.
    pub(super) fn save_writes(&self, until: Mark) {
        self.state
            .lock()
            .writes
            .save_while(|write| write.due.commits <= until.commits && write.due.calls <= until.calls);
    }

    /// Starts an fsync, and returns the moment up to which it saves. `written` is the last moment at which the contents of
    /// the inode have changed its metadata.
    ///
    /// ext4 waits for the transaction with the last change of the inode (`ext4_fsync_journal`). That is the whole journal,
    /// unless the inode is unchanged since the last commit.
    pub(super) fn begin_sync(&self, inode: u64, data_only: bool, written: Option<Mark>) -> Mark {
        let mut state = self.state.lock();
        let now = state.now;
        if !self.is_ordered() {
            return now;
        }

        let last_entry = state.entries.iter().rev().find(|entry| entry.change.concerns(inode, data_only));
        match last_entry.map(|entry| entry.mark).max(written) {
            Some(changed) if changed.commits == now.commits => {
                state.now.commits += 1;
                now
            }
            changed => changed.unwrap_or_default(),
        }
    }

    /// Ends a successful fsync.
    pub(super) fn end_sync(&self, inode: u64, data_only: bool, until: Mark) {
        let is_saved = |entry: &Entry| {
            entry.mark.calls <= until.calls && (self.is_ordered() || entry.change.concerns(inode, data_only))
        };
        self.save(&mut self.state.lock(), is_saved);
    }

    pub(super) fn save_all(&self) {
        self.save(&mut self.state.lock(), |_| true);
    }

    /// Sets the time during a replay.
    pub(super) fn replay_time(&self, time: Instant) {
        let mut state = self.state.lock();
        state.replayed_time = Some(time);
        self.commit_old_changes(&mut state);
    }

    /// A server goes on where the replay has ended, as if no time had passed.
    pub(super) fn end_replay(&self) {
        let mut state = self.state.lock();
        let Some(end) = state.replayed_time.take() else { return };
        let passed = end.elapsed();
        state.entries.iter_mut().for_each(|entry| entry.time += passed);
        state.writes.0.iter_mut().for_each(|write| write.time += passed);
    }

    /// Whether a change is saved by its age at this time.
    pub(super) fn is_commit_due(&self, time: Instant) -> bool {
        self.state.lock().entries.front().is_some_and(|oldest| self.is_old(oldest, time))
    }

    /// The first and the last call with an unsaved change.
    pub(super) fn unsaved_span(&self) -> Option<(u64, u64)> {
        let state = self.state.lock();
        Some((state.entries.front()?.mark.calls, state.entries.back()?.mark.calls))
    }

    /// The calls whose changes a power failure can undo at this moment.
    pub(super) fn unsaved(&self) -> BTreeSet<u64> {
        let mut state = self.state.lock();
        self.commit_old_changes(&mut state);
        state.entries.iter().map(|entry| entry.mark.calls).collect()
    }

    /// Some of them, but usually neither all nor none.
    pub(super) fn draw_unsaved(&self, rng: &mut SeededRng) -> BTreeSet<u64> {
        let unsaved = self.unsaved();
        if !self.is_ordered() && rng.one_in(2) {
            return unsaved.into_iter().filter(|_| rng.one_in(2)).collect();
        }

        let kept = if unsaved.len() > 1 { 1 + rng.below(unsaved.len() - 1) } else { 0 };
        unsaved.into_iter().skip(kept).collect()
    }

    /// Applies a power failure that loses these calls, unless others depend on them. Returns the calls that it has undone.
    pub(super) fn cut(&self, inodes: &Inodes, lost: &BTreeSet<u64>) -> io::Result<BTreeSet<u64>> {
        let mut state = self.state.lock();
        self.save(&mut state, |entry| !lost.contains(&entry.mark.calls));
        let entries = std::mem::take(&mut state.entries);
        state.writes = Writes::default();
        drop(state);

        let mut undone = BTreeSet::new();
        let mut remade = Remade::default();
        for Entry { mark, change, .. } in entries.into_iter().rev() {
            undone.extend(change.undo(inodes, &mut remade)?.then_some(mark.calls));
        }

        let Some(&first) = undone.first() else { return Ok(undone) };
        inodes.relocate(Path::new(""))?;

        // The size of a file that has grown is a change in the journal of ext4, too.
        let first_lost = self.is_ordered().then_some(first);
        for (number, _) in inodes.images().into_iter().filter(|(_, image)| !image.lock().is_clean()) {
            let Some(inode) = inodes.existing(number)? else { continue };
            if inode.image().undo_sizes(inode.file()?, first_lost)? {
                inodes.record(number, &inode, Access::Loss);
            }
        }
        Ok(undone)
    }

    pub(super) fn is_ordered(&self) -> bool {
        self.promises == Promises::Ordered
    }

    fn is_old(&self, entry: &Entry, time: Instant) -> bool {
        self.is_ordered() && entry.time + COMMIT_INTERVAL <= time
    }

    /// Returns the present time.
    fn commit_old_changes(&self, state: &mut State) -> Instant {
        let time = state.replayed_time.unwrap_or_else(Instant::now);
        self.save_oldest(state, |entry| self.is_old(entry, time));
        state.writes.save_while(|write| write.time + COMMIT_INTERVAL <= time);
        time
    }

    /// Saves the chosen changes and those that they depend on. The lock keeps them in order if two fsyncs end at once.
    fn save(&self, state: &mut State, is_chosen: impl Fn(&Entry) -> bool) {
        self.save_oldest(state, &is_chosen);
        if self.is_ordered() || !state.entries.iter().any(&is_chosen) {
            return;
        }

        let chosen = state.entries.iter().map(|entry| (&entry.change, is_chosen(entry)));
        let saved = dependencies::complete(chosen);
        for (entry, is_saved) in std::mem::take(&mut state.entries).into_iter().zip(saved) {
            if is_saved {
                entry.change.keep(self);
            } else {
                state.entries.push_back(entry);
            }
        }
    }

    fn save_oldest(&self, state: &mut State, is_chosen: impl Fn(&Entry) -> bool) {
        while let Some(entry) = state.entries.pop_front_if(|entry| is_chosen(entry)) {
            entry.change.keep(self);
        }
    }
}
