//! Repeats the changes of one disk in a directory, without a mount, and applies a crash to the result.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use std::{fs, io};

use fuser::{INodeNo, TimeOrNow};
use internal::crash::Crash;

use super::{Change, CrashState, Entry, FileId, Name, Recording};
use crate::disk::filesystem::{Attributes, DiskFilesystem, PendingSync};
use crate::disk::inodes::{Inode, ROOT};
use crate::disk::journal::Journal;
use crate::disk::{Inodes, Loss, tree, xattr};
use crate::rng::SeededRng;

pub(super) struct Replay<'a> {
    recording: &'a Recording,
    disk: usize,
    filesystem: DiskFilesystem,
    trash: Option<PathBuf>,
    /// The number of entries, of all disks, that are done.
    point: usize,
    numbers: HashMap<FileId, u64>,
    /// The reverse, for the last file that had each number.
    files: HashMap<u64, FileId>,
    /// By the position at which they began.
    pub(super) syncs: HashMap<usize, PendingSync>,
    /// Some servers choose their newest file by this time.
    modified: HashMap<FileId, SystemTime>,
    pub(super) written_last: Option<FileId>,
}

impl<'a> Replay<'a> {
    /// Begins in a directory whose contents are deleted.
    pub(super) fn new(
        recording: &'a Recording,
        disk: usize,
        directory: &Path,
        is_strict: bool,
    ) -> io::Result<Self> {
        tree::remove(directory)?;
        fs::create_dir_all(directory)?;

        let trash = is_strict.then(|| directory.with_extension("removed"));
        let inodes = Inodes::open(directory, trash.as_deref())?;
        Ok(Self {
            recording,
            disk,
            filesystem: DiskFilesystem::new(Arc::new(inodes), Arc::default()),
            trash,
            point: 0,
            numbers: HashMap::from([(disk, ROOT)]),
            files: HashMap::new(),
            syncs: HashMap::new(),
            modified: HashMap::new(),
            written_last: None,
        })
    }

    pub(super) fn advance_to(&mut self, point: usize) -> io::Result<()> {
        while self.point < point {
            let entry = &self.recording.entries[self.point];
            if entry.disk == self.disk {
                let failed =
                    |error| io::Error::other(format!("cannot replay a change of `{}`: {error}", entry.path));
                self.apply(entry).and_then(|()| self.note(entry)).map_err(failed)?;
            }

            self.point += 1;
            if self.point == self.recording.first_point {
                self.journal().map(|journal| journal.cut_after(usize::MAX)).transpose()?;
                self.filesystem.inodes.images().iter().for_each(|(_, image)| image.lock().settle());
            }
        }
        Ok(())
    }

    fn apply(&mut self, entry: &Entry) -> io::Result<()> {
        let filesystem = &self.filesystem;
        let number = |file: FileId| INodeNo(self.numbers[&file]);
        let inode = || filesystem.inodes.get(number(entry.file).0);
        let place = |at: &Name| filesystem.place(number(at.directory), &at.name);

        match &entry.change {
            Change::Make { at, entry: new, owner } => {
                let new = new.renumbered(|file| number(file).0);
                let made = filesystem.make(*owner, number(at.directory), &at.name, &new)?;
                self.numbers.insert(entry.file, made.ino.0);
                self.files.insert(made.ino.0, entry.file);
            }
            Change::Remove { at, flags } => filesystem.remove(number(at.directory), &at.name, *flags)?,
            Change::Rename { from, to, flags, .. } => {
                filesystem.rename_file(place(from)?, place(to)?, *flags)?
            }
            Change::Write { offset, data, .. } => {
                filesystem.write_file(number(entry.file), *offset, data, false)?;
                self.written_last = Some(entry.file);
            }
            Change::Resize(length) => filesystem.resize(&inode()?, *length)?,
            Change::Allocate { offset, length, mode } => {
                filesystem.allocate(&*inode()?, *offset, *length, *mode)?
            }
            Change::Attributes(attributes) => attributes.set(&*inode()?)?,
            Change::Xattr { name, value: Some(value) } => xattr::set(&*inode()?, name, value, 0)?,
            Change::Xattr { name, value: None } => xattr::remove(&*inode()?, name)?,
            Change::Close => filesystem.close(number(entry.file)),
            Change::BeginSync { data_only } => {
                self.syncs.insert(self.point, filesystem.begin_sync(number(entry.file), *data_only)?);
            }
            Change::EndSync { began } => {
                self.syncs.remove(began).expect("invariant: it has begun").end(&filesystem.inodes, true)?;
            }
        }
        Ok(())
    }

    /// Keeps the modification times, and closes a file that the recording is done with.
    fn note(&mut self, entry: &Entry) -> io::Result<()> {
        let origin = UNIX_EPOCH + Duration::from_millis(self.recording.clock.wall_origin_ms());
        let now = origin + Duration::from(entry.time);

        match &entry.change {
            Change::Make { at, .. } | Change::Remove { at, .. } | Change::Rename { to: at, .. } => {
                self.modified.insert(at.directory, now);
                self.modified.entry(entry.file).or_insert(now);
            }
            Change::Attributes(Attributes { mtime: Some(TimeOrNow::SpecificTime(time)), .. }) => {
                self.modified.insert(entry.file, *time);
            }
            Change::Write { .. }
            | Change::Resize(_)
            | Change::Allocate { .. }
            | Change::Attributes(Attributes { mtime: Some(TimeOrNow::Now), .. }) => {
                self.modified.insert(entry.file, now);
            }
            _ => {}
        }

        if let Some(file) = entry.unlinked().filter(|file| self.recording.last_uses[*file] <= self.point) {
            self.restore_time(file)?;
            self.filesystem.inodes.forget(self.numbers[&file], u64::MAX);
        }
        Ok(())
    }

    /// `None` if it was not created yet, or has no name any more.
    pub(super) fn inode(&self, file: FileId) -> io::Result<Option<Arc<Inode>>> {
        let number = self.numbers.get(&file).filter(|number| self.files.get(number) == Some(&file));
        number.map_or(Ok(None), |number| self.filesystem.inodes.existing(*number))
    }

    pub(super) fn journal(&self) -> Option<&Journal> {
        self.filesystem.inodes.journal.as_ref()
    }

    fn restore_time(&self, file: FileId) -> io::Result<()> {
        let Some(inode) = self.inode(file)? else { return Ok(()) };
        let mtime = self.modified.get(&file).copied().map(TimeOrNow::SpecificTime);
        Attributes { mtime, ..Attributes::default() }.set(&inode)
    }

    /// The same state always gives the same files. Only its own disk is torn or reordered.
    pub(super) fn crash(&self, state: CrashState) -> io::Result<Loss> {
        let mut loss = Loss::default();
        let mut rng = SeededRng::new(state.seed);

        if let Some(journal) = self.journal() {
            let unsaved = journal.unsaved().count();
            loss.names = journal.cut_after(match state.crash {
                Crash::StrictData => unsaved,
                Crash::StrictSomeNames if unsaved > 1 => 1 + rng.below(unsaved - 1),
                _ => 0,
            })?;
            self.filesystem.inodes.relocate(Path::new(""))?;
        }

        let chosen = self.written_last.filter(|_| state.disk == self.disk);
        for file in internal::lists::distinct(self.files.values().copied()) {
            let Some(inode) = self.inode(file)? else { continue };
            let mut image = inode.image();

            loss += match state.crash {
                _ if image.is_clean() => Loss::default(),
                Crash::Kill | Crash::Kept => Loss::default(),
                Crash::Reordered if chosen == Some(file) => Loss::default(),
                Crash::Torn if chosen == Some(file) => image.tear(inode.file()?, &mut rng)?,
                Crash::Scattered => image.cut(inode.file()?, Some(&mut rng))?,
                _ => image.cut(inode.file()?, None)?,
            };
            self.restore_time(file)?;
        }
        Ok(loss)
    }

    /// The files for the next mount. What a killed process has not synced can still be lost.
    pub(super) fn into_inodes(self, crash: Crash) -> io::Result<Arc<Inodes>> {
        let inodes = self.filesystem.inodes;
        if crash.is_power_failure() {
            return Inodes::open(&inodes.directory, self.trash.as_deref()).map(Arc::new);
        }
        Ok(inodes)
    }
}
