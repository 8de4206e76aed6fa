//! The file system of a simulated disk: it passes every request on to a backing directory, and remembers what no fsync
//! has saved.
//!
//! One thread serves a disk. A delayed fsync waits on a thread of its own, so that other requests continue. The kernel
//! passes on every write at once (without a writeback cache), so writes of killed processes are complete; only shared
//! writable mappings are written back later, at the latest when the disk is unmounted.
//!
//! It never accesses the mount point. Limits: `sync`, `syncfs` and `sync_file_range` are not passed on and save
//! nothing (see `sync_calls`); `fuser` does not pass on `O_TMPFILE`; the backing directory must be on one file system.

mod metadata;
mod names;
mod requests;
mod sync_threads;

use std::collections::HashMap;
use std::ffi::OsStr;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Instant;

use fuser::{FileAttr, INodeNo};
use internal::crash::Call;
use parking_lot::Mutex;
use rustix::fs::{AtFlags, DirEntry, FallocateFlags, FileType, Mode, OFlags, Stat};
use rustix::io::Errno;

pub(super) use self::metadata::{Attributes, NewEntry, Owner};
use self::sync_threads::SyncThreads;
use super::failure::{Failures, Operation, PROBE_FILE, Subject};
use super::image::{self, Part};
use super::inodes::{Inode, Inodes};
use super::journal::{Change, Mark, Place};
use super::recording::DiskLog;
use super::usage::Access;

#[derive(Debug, Clone, Default)]
pub(super) enum Purpose {
    #[default]
    Faults,
    Recording(DiskLog),
    /// The node recovers from a crash state. No fault comes while it runs, so an fsync takes no time.
    Recovery,
}

/// A mounted disk.
pub(super) struct DiskFilesystem {
    pub(super) inodes: Arc<Inodes>,
    failures: Arc<Failures>,
    pub(super) purpose: Purpose,
    /// Open directories, as they were when they were last read from the beginning.
    listings: Mutex<HashMap<u64, Vec<DirEntry>>>,
    next_listing: AtomicU64,
    sync_threads: SyncThreads,
    /// The bytes of the writes with `O_DSYNC` whose fsync is still to come, by thread and inode. FUSE passes it on without a range.
    synchronous_writes: Mutex<HashMap<(u32, u64), Range<u64>>>,
}

impl DiskFilesystem {
    pub(super) fn new(inodes: Arc<Inodes>, failures: Arc<Failures>) -> Self {
        Self {
            inodes,
            failures,
            purpose: Purpose::Faults,
            listings: Mutex::default(),
            next_listing: AtomicU64::new(1),
            sync_threads: SyncThreads::default(),
            synchronous_writes: Mutex::default(),
        }
    }

    pub(super) fn place(&self, parent: INodeNo, name: &OsStr) -> io::Result<Place> {
        Ok(Place { parent: parent.0, directory: self.inodes.get(parent.0)?, name: name.to_owned() })
    }

    pub(super) fn look_up(&self, parent: INodeNo, name: &OsStr) -> io::Result<FileAttr> {
        let stat = self.inodes.look_up(&*self.inodes.get(parent.0)?, name)?;
        Ok(self.inodes.attributes(stat.st_ino, &stat))
    }

    fn attributes_of(&self, number: INodeNo) -> io::Result<FileAttr> {
        Ok(self.inodes.attributes(number.0, &self.inodes.get(number.0)?.stat()?))
    }

    /// Creates an entry in a directory, and looks it up. This fails on a full disk too.
    pub(super) fn make(
        &self,
        owner: Owner,
        parent: INodeNo,
        name: &OsStr,
        entry: &NewEntry<u64>,
    ) -> io::Result<FileAttr> {
        if self.failures.is_full() {
            return Err(Errno::NOSPC.into());
        }
        let directory = self.inodes.get(parent.0)?;
        let created = entry.create(&self.inodes, &directory, name)?;
        let is_new = !matches!(entry, NewEntry::Link(_));
        if owner != (rustix::process::geteuid(), rustix::process::getegid()) {
            let (uid, gid) = (Some(owner.0), Some(owner.1));
            rustix::fs::chownat(&*directory, name, uid, gid, AtFlags::SYMLINK_NOFOLLOW)?;
        }
        let made = self.look_up(parent, name)?;
        let inode = self.inodes.get(made.ino.0)?;
        if let Some(file) = created {
            inode.created_by(file);
        }

        self.inodes.usage.names_changed();
        self.inodes.record(made.ino.0, &inode, Access::Write);
        self.inodes.journal.add([Change::Named {
            place: self.place(parent, name)?,
            inode: made.ino.0,
            is_new,
        }]);
        // Another name creates no file, so triggers do not see it.
        if is_new {
            self.failures.renames(Call::Create, &|| self.path_in(parent.0, name));
        }
        Ok(made)
    }

    pub(super) fn resize(&self, inode: &Inode, length: u64) -> io::Result<()> {
        let size = inode.file()?.metadata()?.len();
        if length > size && self.failures.is_full() {
            return Err(Errno::NOSPC.into());
        }

        self.change_size(inode, size, length)?;
        if length < size {
            self.failures.renames(Call::Truncate, &|| self.inodes.path(inode));
        }
        Ok(())
    }

    fn change_size(&self, inode: &Inode, size: u64, length: u64) -> io::Result<()> {
        let number = inode.stat()?.st_ino;
        let resize = inode.image().resize(inode.file()?, size, length)?;

        let change =
            resize.map(|resize| Change::Resized { inode: number, image: inode.shared_image(), resize });
        self.inodes.journal.add(change);
        Ok(())
    }

    /// Writes as much as there is space for. `may_be_short` tells whether a process could write the rest.
    pub(super) fn write_file(
        &self,
        number: INodeNo,
        offset: u64,
        mut data: &[u8],
        may_be_short: bool,
    ) -> io::Result<usize> {
        let inode = self.inodes.get(number.0)?;
        let path = || self.inodes.path(&inode);
        let subject = Subject { number: number.0, path: &path };
        self.inodes.record(number.0, &inode, if may_be_short { Access::Write } else { Access::WriteBack });
        let file = inode.file()?;
        let now = self.inodes.journal.now();
        let mut image = inode.image();
        let size = file.metadata()?.len();
        if self.failures.fails(Operation::Write, &subject) {
            return Err(Errno::IO.into());
        }
        if self.failures.is_thin_and_full() {
            return Err(Errno::NOSPC.into());
        }
        // Data within the file has its space already; nothing else fits.
        if offset + data.len() as u64 > size && self.failures.is_full() {
            let room = usize::try_from(size.saturating_sub(offset)).unwrap_or(usize::MAX);
            if room == 0 {
                return Err(Errno::NOSPC.into());
            }
            data = &data[..room.min(data.len())];
        }
        if may_be_short {
            data = &data[..self.failures.shortened(data.len(), &subject)];
        }
        image.before_change(file, size, offset..offset + data.len() as u64, now)?;
        file.write_all_at(data, offset)?;
        self.failures.written(number.0);
        Ok(data.len())
    }

    /// These bytes were just written with `O_DIRECT`.
    pub(super) fn written_directly(&self, number: INodeNo, bytes: Range<u64>) -> io::Result<()> {
        if self.inodes.journal.is_ordered() {
            let inode = self.inodes.get(number.0)?;
            let layers = inode.image().begin_sync();
            self.inodes.journal.add_direct(inode.shared_image(), Part { layers, bytes });
        }
        Ok(())
    }

    pub(super) fn allocate(&self, inode: &Inode, offset: u64, length: u64, mode: i32) -> io::Result<()> {
        let known = FallocateFlags::KEEP_SIZE | FallocateFlags::PUNCH_HOLE | FallocateFlags::ZERO_RANGE;
        let flags = u32::try_from(mode).ok().and_then(FallocateFlags::from_bits);
        let flags = flags.filter(|flags| known.contains(*flags)).ok_or(Errno::OPNOTSUPP)?;
        if self.failures.is_full() && !flags.contains(FallocateFlags::PUNCH_HOLE) {
            return Err(Errno::NOSPC.into());
        }

        let file = inode.file()?;
        let size = file.metadata()?.len();
        let end = offset.saturating_add(length);
        let now = self.inodes.journal.now();
        if flags.intersects(FallocateFlags::PUNCH_HOLE | FallocateFlags::ZERO_RANGE) && offset < size {
            inode.image().before_change(file, size, offset..end.min(size), now)?;
            inode.image().has_punched_holes = true;
        }

        rustix::fs::fallocate(file, flags, offset, length)?;
        if !flags.contains(FallocateFlags::PUNCH_HOLE) {
            inode.image().preallocated(offset..end);
        }
        if end > size && !flags.contains(FallocateFlags::KEEP_SIZE) {
            self.change_size(inode, size, end)?;
        }
        Ok(())
    }

    /// The last descriptor of an open file was closed.
    pub(super) fn close(&self, number: INodeNo) -> io::Result<()> {
        let inode = self.inodes.get(number.0)?;
        let was_emptied = inode.image().take_emptied();

        // Killed processes close their files too, but then nothing is written.
        if was_emptied && self.failures.has_power() {
            self.inodes.journal.add(flushed(&inode)?);
        }
        Ok(())
    }

    /// Begins an fsync, which saves what was changed until now.
    pub(super) fn begin_sync(&self, number: INodeNo, data_only: bool) -> io::Result<PendingSync> {
        let inode = self.inodes.get(number.0)?;
        self.inodes.record(number.0, &inode, Access::Sync);

        let journal = &self.inodes.journal;
        let now = journal.now();
        let stat = inode.stat()?;
        let written = match FileType::from_raw_mode(stat.st_mode) {
            FileType::RegularFile => inode.image().metadata_written(size_of_file(&stat), data_only, now),
            // For a directory ext4 always commits.
            _ => Some(now),
        };

        let until = journal.begin_sync(number.0, data_only, written);
        let layers = inode.image().begin_sync();
        inode.image().has_synced = true;
        Ok(PendingSync { number: number.0, inode, layers, until, data_only, bytes: None })
    }

    /// The same with its simulated duration and faults; the returned function waits for its end.
    fn begin_save(
        &self,
        number: INodeNo,
        data_only: bool,
        bytes: Option<Range<u64>>,
    ) -> io::Result<impl FnOnce() -> io::Result<()> + use<>> {
        let sync = self.begin_sync(number, data_only)?.limited_to(bytes);
        let (written_at, end) = (self.failures.written_at(), Instant::now() + self.failures.delay());
        let (failures, inodes) = (Arc::clone(&self.failures), Arc::clone(&self.inodes));
        Ok(move || {
            let path = || inodes.path(&sync.inode);
            failures.show(Call::Fsync, &path);
            if !failures.wait(end) {
                return Err(Errno::IO.into());
            }
            let well = !failures.fails(Operation::Sync, &Subject { number: number.0, path: &path });
            sync.end(&inodes, well)?;
            failures.saved(written_at);
            Ok(())
        })
    }

    /// The entries of a directory. Servers may fail on files that they do not know, so that of probes is left out.
    fn list(&self, directory: INodeNo) -> io::Result<Vec<DirEntry>> {
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let opened = rustix::fs::openat(&*self.inodes.get(directory.0)?, ".", flags, Mode::empty())?;
        let mut entries = rustix::fs::Dir::read_from(opened)?.collect::<Result<Vec<_>, _>>()?;
        entries.retain(|entry| entry.file_name().to_bytes() != PROBE_FILE.as_bytes());
        Ok(entries)
    }
}

/// Programs replace files by a rename, or by a truncation to zero, and forget the fsync. So ext4 begins to write such a file
/// at the rename or when it is closed (`auto_da_alloc`).
fn flushed(inode: &Inode) -> io::Result<Option<Change>> {
    let stat = inode.stat()?;
    let flush = inode.image().flush(size_of_file(&stat));
    Ok(flush.map(|flush| Change::Flushed { inode: stat.st_ino, image: inode.shared_image(), flush }))
}

fn size_of_file(stat: &Stat) -> u64 {
    u64::try_from(stat.st_size).unwrap_or_default()
}

/// An fsync that has begun.
pub(super) struct PendingSync {
    number: u64,
    inode: Arc<Inode>,
    layers: image::Sync,
    until: Mark,
    data_only: bool,
    /// `None` for the whole file.
    bytes: Option<Range<u64>>,
}

impl PendingSync {
    /// The fsync of a write with `O_DSYNC` saves only the bytes of that write.
    pub(super) fn limited_to(self, bytes: Option<Range<u64>>) -> Self {
        Self { bytes, ..self }
    }

    /// Fails with `EIO` unless it goes `well`.
    pub(super) fn end(self, inodes: &Inodes, well: bool) -> io::Result<()> {
        let size = size_of_file(&self.inode.stat()?);
        if !well {
            self.inode.image().end_sync(self.layers, false, size);
            return Err(Errno::IO.into());
        }

        inodes.journal.end_sync(self.number, self.data_only, self.until);
        match self.bytes {
            Some(bytes) => self.inode.image().sync_part(&Part { layers: self.layers, bytes }),
            None => self.inode.image().end_sync(self.layers, true, size),
        }
        inodes.journal.save_writes(self.until);
        Ok(())
    }
}

#[cfg(test)]
#[path = "filesystem_tests.rs"]
mod tests;
