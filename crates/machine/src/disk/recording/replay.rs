//! Repeats the changes of one disk in a directory, without a mount, and applies a crash to the result.

use std::collections::{BTreeSet, HashMap};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use std::{fs, io};

use fuser::{INodeNo, TimeOrNow};
use history::Nanos;
use internal::crash::Crash;

use super::{Change, CrashState, Entry, FileId, Name, Recording};
use crate::disk::filesystem::{Attributes, DiskFilesystem, PendingSync};
use crate::disk::inodes::{Inode, ROOT};
use crate::disk::journal::Journal;
use crate::disk::{Inodes, Loss, Promises, save_files, tree, xattr};
use crate::rng::SeededRng;

pub(super) struct Replay<'a> {
    recording: &'a Recording,
    disk: usize,
    filesystem: DiskFilesystem,
    promises: Promises,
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

/// What a crash has done to a disk.
pub(super) struct Damage {
    /// The calls of the journal that it has undone.
    pub(super) undone: BTreeSet<u64>,
    /// Whether a file has kept only a part of its unsynced data.
    pub(super) is_torn: bool,
    /// See [`crate::disk::Disk::undone_sync`].
    pub(super) undone_sync: Option<Nanos>,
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

        let promises = if is_strict { Promises::Strict } else { Promises::Ordered };
        let inodes = Inodes::open(directory, promises)?;
        Ok(Self {
            recording,
            disk,
            filesystem: DiskFilesystem::new(Arc::new(inodes), Arc::default()),
            promises,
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
                self.journal().replay_time(self.recording.clock.instant(entry.time));
                self.apply(entry).and_then(|()| self.note(entry)).map_err(failed)?;
            }

            self.point += 1;
            if self.point == self.recording.first_point {
                save_files(&self.filesystem.inodes);
            }
        }
        Ok(())
    }

    pub(super) fn note_sync(&self, time: Nanos) {
        self.filesystem.inodes.note_sync(time);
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
            Change::Write { offset, data, is_direct, .. } => {
                filesystem.write_file(number(entry.file), *offset, data, false)?;
                if *is_direct {
                    filesystem.written_directly(number(entry.file), *offset..offset + data.len() as u64)?;
                }
                self.written_last = Some(entry.file);
            }
            Change::Resize(length) => filesystem.resize(&*inode()?, *length)?,
            Change::Allocate { offset, length, mode } => {
                filesystem.allocate(&*inode()?, *offset, *length, *mode)?
            }
            Change::Attributes(attributes) => attributes.set(&*inode()?)?,
            Change::Xattr { name, value: Some(value) } => xattr::set(&*inode()?, name, value, 0)?,
            Change::Xattr { name, value: None } => xattr::remove(&*inode()?, name)?,
            Change::Close => filesystem.close(number(entry.file))?,
            Change::BeginSync { data_only, bytes } => {
                let sync = filesystem.begin_sync(number(entry.file), *data_only)?;
                self.syncs.insert(self.point, sync.limited_to(bytes.clone()));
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

    pub(super) fn journal(&self) -> &Journal {
        &self.filesystem.inodes.journal
    }

    /// Whether the journal may lose no more of what it has now, once this entry is done.
    pub(super) fn may_commit_at(&self, entry: &Entry) -> bool {
        let time = self.recording.clock.instant(entry.time);
        matches!(entry.change, Change::EndSync { .. }) || self.journal().is_commit_due(time)
    }

    fn restore_time(&self, file: FileId) -> io::Result<()> {
        let Some(inode) = self.inode(file)? else { return Ok(()) };
        let mtime = self.modified.get(&file).copied().map(TimeOrNow::SpecificTime);
        Attributes { mtime, ..Attributes::default() }.set(&inode)
    }

    /// The same state always gives the same files. Only its own disk is torn or reordered.
    pub(super) fn crash(&self, state: CrashState) -> io::Result<Damage> {
        let at_risk = self.filesystem.inodes.at_risk();

        let mut rng = SeededRng::new(state.seed);
        let journal = self.journal();
        let lost_calls = match state.crash {
            Crash::Kill => None,
            Crash::Names | Crash::StrictNames => Some(journal.unsaved()),
            Crash::SomeNames | Crash::StrictSomeNames => Some(journal.draw_unsaved(&mut rng)),
            _ => Some(BTreeSet::new()),
        };
        let undone = lost_calls.map(|lost| journal.cut(&self.filesystem.inodes, &lost)).transpose()?;

        let mut loss = Loss::default();
        let chosen = self.written_last.filter(|_| state.disk == self.disk);
        for file in internal::lists::distinct(self.files.values().copied()) {
            let Some(inode) = self.inode(file)? else { continue };
            let mut image = inode.image();

            loss += match state.crash {
                _ if image.is_clean() => Loss::default(),
                Crash::Kill | Crash::Kept => Loss::default(),
                Crash::Reordered if chosen == Some(file) => Loss::default(),
                Crash::Torn if chosen == Some(file) => image.tear(inode.file()?, &mut rng)?,
                Crash::Zeros => image.keep_only_size(inode.file()?)?,
                Crash::Scattered => image.cut(inode.file()?, Some(&mut rng))?,
                _ => image.cut(inode.file()?, None)?,
            };
            self.restore_time(file)?;
        }

        let undone = undone.unwrap_or_default();
        let undone_sync = at_risk.and_then(|at_risk| at_risk.undone_by(&undone, !loss.is_none()));
        Ok(Damage { undone, is_torn: loss.torn > 0, undone_sync })
    }

    /// The files for the next mount. What a killed process has not synced can still be lost.
    pub(super) fn into_inodes(self, crash: Crash) -> io::Result<Arc<Inodes>> {
        let inodes = self.filesystem.inodes;
        if crash.is_power_failure() {
            return Inodes::open(&inodes.directory, self.promises).map(Arc::new);
        }

        inodes.journal.end_replay();
        Ok(inodes)
    }
}
