//! What a strict disk has to keep with a change, because no file system could have the one without the other.
//!
//! A change needs the earlier changes of its names, and the earlier names of the files and directories that it changes. The
//! exception is the removal of a file: if its name is free again in the end, the old file can return, as on Btrfs.

use std::collections::HashSet;
use std::ffi::OsStr;

use super::change::{Cause, Change, Place};

/// Takes changes in their order, each with whether it was chosen. Returns for each whether it is kept.
pub(super) fn complete<'a>(changes: impl DoubleEndedIterator<Item = (&'a Change, bool)>) -> Vec<bool> {
    let mut later = Later::default();
    let mut kept = Vec::new();
    for (change, is_chosen) in changes.rev() {
        let is_kept = is_chosen || later.needs(change);
        if is_kept {
            later.keep(change);
        }
        kept.push(is_kept);
    }

    kept.reverse();
    kept
}

/// What the kept changes after some change have touched.
#[derive(Default)]
struct Later<'a> {
    names: HashSet<(u64, &'a OsStr)>,
    /// The files and directories that need their earlier names.
    inodes: HashSet<u64>,
    /// The files that have got a name, each with that directory.
    named: HashSet<(u64, u64)>,
    resized: HashSet<u64>,
    removed_directories: HashSet<u64>,
    /// Directories move in order, or one could end up inside itself.
    has_moved_directory: bool,
}

impl<'a> Later<'a> {
    fn needs(&self, change: &'a Change) -> bool {
        let is_emptied = |place: &Place| self.removed_directories.contains(&place.parent);
        let is_touched = |place: &'a Place| self.names.contains(&name(place)) || is_emptied(place);

        match change {
            Change::Named { place, inode, .. } => is_touched(place) || self.inodes.contains(inode),
            Change::Removed { place, trashed, cause: Cause::Move } => {
                is_touched(place) || self.named.contains(&(trashed.inode, place.parent))
            }
            Change::Removed { place, trashed, .. } if trashed.is_directory() => is_touched(place),
            Change::Removed { place, .. } => is_emptied(place),
            Change::Moved { from, to, is_directory, .. } => {
                is_touched(from) || is_touched(to) || *is_directory && self.has_moved_directory
            }
            Change::Resized { inode, .. } | Change::Flushed { inode, .. } => self.resized.contains(inode),
        }
    }

    fn keep(&mut self, change: &'a Change) {
        match change {
            Change::Named { place, inode, .. } => {
                self.touch(place);
                self.inodes.insert(*inode);
                self.named.insert((*inode, place.parent));
            }
            Change::Removed { place, trashed, .. } => {
                self.touch(place);
                self.inodes.insert(trashed.inode);
                self.removed_directories.extend(trashed.is_directory().then_some(trashed.inode));
            }
            Change::Moved { from, to, is_directory, .. } => {
                self.touch(to);
                self.touch(from);
                self.has_moved_directory |= is_directory;
            }
            Change::Resized { inode, .. } | Change::Flushed { inode, .. } => _ = self.resized.insert(*inode),
        }
    }

    fn touch(&mut self, place: &'a Place) {
        self.names.insert(name(place));
        self.inodes.insert(place.parent);
    }
}

fn name(place: &Place) -> (u64, &OsStr) {
    (place.parent, &place.name)
}
