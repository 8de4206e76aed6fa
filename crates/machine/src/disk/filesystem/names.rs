//! Removes and moves names, and tells the journal how to undo that.

use std::ffi::OsStr;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use fuser::INodeNo;
use internal::crash::Call;
use rustix::fs::{AtFlags, FileType, RenameFlags};

use super::{DiskFilesystem, flushed};
use crate::disk::inodes::Inode;
use crate::disk::journal::{Cause, Change, Place, Trashed};
use crate::disk::usage::Access;

impl DiskFilesystem {
    /// Opens the inode of a name that is about to change: a closed one would not be found afterwards.
    fn keep_open(&self, place: &Place) -> io::Result<Option<Arc<Inode>>> {
        place.stat().map_or(Ok(None), |stat| self.inodes.existing(stat.st_ino))
    }

    /// The path of a name from the root of the disk, for triggers.
    pub(super) fn path_in(&self, parent: u64, name: &OsStr) -> Option<PathBuf> {
        let directory = self.inodes.get(parent).ok().and_then(|inode| self.inodes.path(&inode));
        Some(directory.unwrap_or_default().join(name))
    }

    /// Puts what has a name into the trash, while `remove` takes the name from it.
    fn trash(&self, place: &Place, remove: impl FnOnce() -> io::Result<()>) -> io::Result<Trashed> {
        let inode = self.keep_open(place)?;
        let image = inode.as_ref().map(|inode| inode.shared_image()).unwrap_or_default();
        self.inodes.journal.trash.take(place, image, remove)
    }

    pub(in crate::disk) fn remove(&self, parent: INodeNo, name: &OsStr, flags: AtFlags) -> io::Result<()> {
        let place = self.place(parent, name)?;
        let trashed = self.trash(&place, || place.unlink(flags))?;
        self.inodes.journal.add([Change::Removed { place, trashed, cause: Cause::Unlink }]);

        self.inodes.usage.name_dropped(name);
        self.failures.renames(Call::Remove, &|| self.path_in(parent.0, name));
        Ok(())
    }

    pub(in crate::disk) fn rename_file(&self, from: Place, to: Place, flags: RenameFlags) -> io::Result<()> {
        let moved = [self.keep_open(&from)?, self.keep_open(&to)?];
        let old_parent = from.parent;
        let old_name = from.name.clone();
        let changes = self.move_name(from, to, flags, moved[0].as_deref())?;
        self.inodes.journal.add(changes);

        self.inodes.usage.names_changed();
        self.inodes.usage.name_dropped(&old_name);
        for inode in moved.iter().flatten() {
            let stat = inode.stat()?;
            self.inodes.record(stat.st_ino, inode, Access::Write);
            inode.image().renamed();
            if FileType::from_raw_mode(stat.st_mode).is_dir()
                && let Some(path) = self.inodes.path(inode)
            {
                self.inodes.relocate(&path)?;
                self.seal_files_in(&path);
            }
        }
        self.failures.renames(Call::Rename, &|| self.path_in(old_parent, &old_name));
        Ok(())
    }

    fn move_name(
        &self,
        from: Place,
        to: Place,
        flags: RenameFlags,
        moved: Option<&Inode>,
    ) -> io::Result<Vec<Change>> {
        let source = from.stat()?;
        let target = to.stat().ok();
        // Two names of the same inode are both kept.
        if target.is_some_and(|target| target.st_ino == source.st_ino) {
            return from.rename(&to, flags).map(|()| Vec::new());
        }

        let mut changes = Vec::new();
        let mut rename = || {
            if target.is_none() || !flags.is_empty() {
                return from.rename(&to, flags);
            }
            let trashed = self.trash(&to, || from.rename(&to, flags))?;
            let removal = Change::Removed { place: to.clone(), trashed, cause: Cause::Replacement };

            // Btrfs can save the removal alone, unless the file that takes the name had an fsync.
            if self.inodes.journal.is_ordered() || moved.is_some_and(|inode| inode.image().has_synced) {
                changes.push(removal);
            } else {
                self.inodes.journal.add([removal]);
            }
            changes.extend(moved.map(flushed).transpose()?.flatten());
            Ok(())
        };

        let stats = Vec::from_iter([source].into_iter().chain(target));
        let is_directory = stats.iter().any(|stat| FileType::from_raw_mode(stat.st_mode).is_dir());
        if self.inodes.journal.is_ordered() || is_directory || flags.contains(RenameFlags::EXCHANGE) {
            rename()?;
            let inodes = stats.iter().map(|stat| stat.st_ino).collect();
            changes.push(Change::Moved { from, to, flags, inodes, is_directory });
        } else {
            // Btrfs can save the new name alone: in another directory, or if a later change takes that name.
            let trashed = self.trash(&from, rename)?;
            let changes_directory = from.parent != to.parent;
            changes.push(Change::Named { place: to, inode: source.st_ino, is_new: false });
            if changes_directory {
                self.inodes.journal.add(std::mem::take(&mut changes));
            }
            changes.push(Change::Removed { place: from, trashed, cause: Cause::Move });
        }
        Ok(changes)
    }

    /// Some servers complete a snapshot by renaming its directory.
    fn seal_files_in(&self, directory: &Path) {
        // The rename has succeeded, so a file that cannot be reached is only spared.
        let entries =
            std::fs::read_dir(self.inodes.directory.join(directory)).into_iter().flatten().flatten();
        for file in entries.filter_map(|entry| self.inodes.get(entry.metadata().ok()?.ino()).ok()) {
            file.image().renamed();
        }
    }
}
