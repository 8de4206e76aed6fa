//! One change in the journal: which fsync concerns it, and how it is kept or undone.

use std::ffi::OsString;
use std::io;
use std::sync::Arc;

use rustix::fs::{AtFlags, FileType, RenameFlags, Stat, renameat_with, statat, unlinkat};

use super::Journal;
use super::trash::{Remade, Trashed};
use crate::disk::image::{Part, Resize};
use crate::disk::inodes::{Inode, Inodes, SharedImage};

/// A name in a directory.
#[derive(Debug, Clone)]
pub(in crate::disk) struct Place {
    /// The number of `directory`.
    pub(in crate::disk) parent: u64,
    pub(in crate::disk) directory: Arc<Inode>,
    pub(in crate::disk) name: OsString,
}

impl Place {
    pub(in crate::disk) fn stat(&self) -> io::Result<Stat> {
        Ok(statat(&*self.directory, &self.name, AtFlags::SYMLINK_NOFOLLOW)?)
    }

    pub(in crate::disk) fn unlink(&self, flags: AtFlags) -> io::Result<()> {
        Ok(unlinkat(&*self.directory, &self.name, flags)?)
    }

    pub(in crate::disk) fn rename(&self, to: &Self, flags: RenameFlags) -> io::Result<()> {
        Ok(renameat_with(&*self.directory, &self.name, &*to.directory, &to.name, flags)?)
    }

    fn record_loss(&self, inodes: &Inodes) {
        inodes.usage.name_undone(|| inodes.path(&self.directory).unwrap_or_default().join(&self.name));
    }
}

/// Why a name was removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::disk) enum Cause {
    Unlink,
    Replacement,
    /// The file has got another name in the same call.
    Move,
}

/// A rename can be several of these, with the removal of what it replaces first.
#[derive(Debug)]
pub(in crate::disk) enum Change {
    /// An inode got its first name, or another one.
    Named {
        place: Place,
        inode: u64,
        is_new: bool,
    },
    Removed {
        place: Place,
        trashed: Trashed,
        cause: Cause,
    },
    /// `inodes` are those that had the two names.
    Moved {
        from: Place,
        to: Place,
        flags: RenameFlags,
        inodes: Vec<u64>,
        is_directory: bool,
    },
    Resized {
        inode: u64,
        image: SharedImage,
        resize: Resize,
    },
    /// ext4 has begun to write a file. This change has its size; its data is among the [`Writes`](super::writes::Writes).
    Flushed {
        inode: u64,
        image: SharedImage,
        flush: Part,
    },
}

impl Change {
    /// Whether it is a change of this inode. An `fdatasync` ignores other names of a file that exists already.
    pub(super) fn concerns(&self, synced: u64, data_only: bool) -> bool {
        match self {
            Self::Named { is_new: false, .. } | Self::Removed { .. } | Self::Moved { .. } if data_only => {
                false
            }
            Self::Named { place, inode, .. } => [place.parent, *inode].contains(&synced),
            // That fsync would save the removal without the file that has replaced it.
            Self::Removed { place, trashed, cause } => {
                place.parent == synced || trashed.inode == synced && *cause != Cause::Replacement
            }
            Self::Moved { from, to, inodes, .. } => {
                [from.parent, to.parent].contains(&synced) || inodes.contains(&synced)
            }
            Self::Resized { inode, .. } | Self::Flushed { inode, .. } => *inode == synced,
        }
    }

    pub(super) fn keep(self, journal: &Journal) {
        match self {
            Self::Named { .. } | Self::Moved { .. } => {}
            Self::Removed { trashed, .. } => journal.trash.discard(trashed),
            Self::Resized { image, resize, .. } => image.lock().keep_resize(resize, journal.promises),
            Self::Flushed { image, flush, .. } => image.lock().keep_size(&flush),
        }
    }

    /// Later changes must have been undone before. Sizes are left to the images, which know what was not kept. Returns `false`
    /// for a removal whose name a kept change has taken.
    pub(super) fn undo(self, inodes: &Inodes, remade: &mut Remade) -> io::Result<bool> {
        match self {
            Self::Named { place, .. } => {
                let place = remade.find(place);
                place.record_loss(inodes);

                let is_directory = FileType::from_raw_mode(place.stat()?.st_mode).is_dir();
                place.unlink(if is_directory { AtFlags::REMOVEDIR } else { AtFlags::empty() })?;
            }
            Self::Removed { place, trashed, .. } => {
                let place = remade.find(place);
                if place.stat().is_ok() {
                    inodes.journal.trash.discard(trashed);
                    return Ok(false);
                }

                place.record_loss(inodes);
                inodes.journal.trash.restore(trashed, &place, inodes, remade)?;
            }
            Self::Moved { from, to, flags, .. } => {
                let to = remade.find(to);
                to.record_loss(inodes);
                to.rename(&remade.find(from), flags)?;
            }
            Self::Resized { .. } | Self::Flushed { .. } => {}
        }
        Ok(true)
    }
}
