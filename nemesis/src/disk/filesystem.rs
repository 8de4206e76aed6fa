//! The file system of a simulated disk: it passes every request on to a backing directory, and remembers what no fsync
//! has saved.
//!
//! One thread serves a disk. A delayed fsync waits on a thread of its own, so that other requests continue. The kernel
//! passes on every write at once (without a writeback cache), so writes of killed processes are complete; only shared
//! writable mappings are written back later, at the latest when the disk is unmounted.
//!
//! It never accesses the mount point. Limits: `sync`, `syncfs` and `sync_file_range` are not passed on and save
//! nothing; `fuser` does not pass on `O_TMPFILE`; the backing directory must be on one file system.

use std::cell::Cell;
use std::collections::HashMap;
use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use fuser::{
    BsdFileFlags, FileAttr, FileHandle, Filesystem, FopenFlags, Generation, INodeNo, InitFlags, KernelConfig,
    LockOwner, OpenFlags, ReplyAttr, ReplyCreate, ReplyData, ReplyDirectory, ReplyEmpty, ReplyEntry,
    ReplyOpen, ReplyStatfs, ReplyWrite, ReplyXattr, Request, TimeOrNow, WriteFlags,
};
use parking_lot::Mutex;
use rustix::fs::{AtFlags, DirEntry, FallocateFlags, Gid, Mode, OFlags, RenameFlags, Timestamps, Uid};
use rustix::io::Errno;

use super::failure::{Failures, Operation, PROBE_FILE, Subject};
use super::image::read_up_to;
use super::inodes::{Inode, Inodes, ROOT, kind, timestamp};
use super::journal::{Journal, Place};
use super::usage::Access;
use super::xattr;

/// How long the kernel may cache names and attributes. They only change through the kernel.
const REMEMBERED: Duration = Duration::from_secs(3600);
const WRITE_BYTES: u32 = 1 << 20;

/// A mounted disk.
pub(super) struct DiskFilesystem {
    inodes: Arc<Inodes>,
    failures: Arc<Failures>,
    /// Open directories, as they were when they were last read from the beginning.
    listings: Mutex<HashMap<u64, Vec<DirEntry>>>,
    next_listing: AtomicU64,
}

impl DiskFilesystem {
    pub(super) fn new(inodes: Arc<Inodes>, failures: Arc<Failures>) -> Self {
        Self { inodes, failures, listings: Mutex::default(), next_listing: AtomicU64::new(1) }
    }

    fn place(&self, parent: INodeNo, name: &OsStr) -> io::Result<Place> {
        Ok(Place { directory: self.inodes.get(parent.0)?, name: name.to_owned() })
    }

    fn look_up(&self, parent: INodeNo, name: &OsStr) -> io::Result<FileAttr> {
        let stat = self.inodes.look_up(&*self.inodes.get(parent.0)?, name)?;
        Ok(self.inodes.attributes(stat.st_ino, &stat))
    }

    fn attributes_of(&self, number: INodeNo) -> io::Result<FileAttr> {
        Ok(self.inodes.attributes(number.0, &self.inodes.get(number.0)?.stat()?))
    }

    /// Creates an entry in a directory, for a new inode or another name of one, and looks it up. This fails on a full disk
    /// too.
    fn make(
        &self,
        request: &Request,
        (parent, name): (INodeNo, &OsStr),
        is_new: bool,
        make: &dyn Fn(&Inode) -> rustix::io::Result<()>,
    ) -> io::Result<FileAttr> {
        if self.failures.is_full() {
            return Err(Errno::NOSPC.into());
        }
        let directory = self.inodes.get(parent.0)?;
        make(&directory)?;
        let owner = (Uid::from_raw(request.uid()), Gid::from_raw(request.gid()));
        if owner != (rustix::process::geteuid(), rustix::process::getegid()) {
            let (uid, gid) = (Some(owner.0), Some(owner.1));
            rustix::fs::chownat(&*directory, name, uid, gid, AtFlags::SYMLINK_NOFOLLOW)?;
        }
        let made = self.look_up(parent, name)?;
        self.inodes.usage.names_changed();
        self.inodes.record(made.ino.0, &*self.inodes.get(made.ino.0)?, Access::Write);
        if let Some(journal) = &self.inodes.journal {
            journal.named(self.place(parent, name)?, is_new)?;
        }
        // Another name creates no file, so triggers do not see it.
        if is_new {
            self.failures.renames();
        }
        Ok(made)
    }

    fn resize(&self, inode: &Arc<Inode>, length: u64) -> io::Result<()> {
        let file = inode.file()?;
        let mut image = inode.image();
        let size = file.metadata()?.len();
        if length > size && self.failures.is_full() {
            return Err(Errno::NOSPC.into());
        }
        match &self.inodes.journal {
            Some(journal) if length < size => {
                let truncation = image.truncated(file, size, length)?;
                journal.truncated(inode, truncation)?;
            }
            Some(_) => image.grown(size),
            None if length < size => image.shrunk(length),
            None => image.extended(length),
        }
        file.set_len(length)?;
        drop(image);
        if length < size {
            self.failures.renames();
        }
        Ok(())
    }

    /// Writes as much as there is space for. `may_be_short` tells whether a process could write the rest.
    fn write_file(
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
        image.before_change(file, size, offset, data.len() as u64)?;
        file.write_all_at(data, offset)?;
        self.failures.written(number.0);
        Ok(data.len())
    }

    fn allocate(&self, inode: &Inode, offset: u64, length: u64, mode: i32) -> io::Result<()> {
        let known = FallocateFlags::KEEP_SIZE | FallocateFlags::PUNCH_HOLE | FallocateFlags::ZERO_RANGE;
        let flags = u32::try_from(mode).ok().and_then(FallocateFlags::from_bits);
        let flags = flags.filter(|flags| known.contains(*flags)).ok_or(Errno::OPNOTSUPP)?;
        if self.failures.is_full() && !flags.contains(FallocateFlags::PUNCH_HOLE) {
            return Err(Errno::NOSPC.into());
        }
        let file = inode.file()?;
        let mut image = inode.image();
        let size = file.metadata()?.len();
        if flags.intersects(FallocateFlags::PUNCH_HOLE | FallocateFlags::ZERO_RANGE) && offset < size {
            image.before_change(file, size, offset, length.min(size - offset))?;
        }
        if self.inodes.journal.is_some() {
            image.grown(size);
        }
        rustix::fs::fallocate(file, flags, offset, length)?;
        if self.inodes.journal.is_none() {
            image.extended(file.metadata()?.len());
        }
        Ok(())
    }

    /// Opens the inode of a name that is about to change: a closed one would not be found afterwards.
    fn keep_open(&self, place: &Place) -> io::Result<Option<Arc<Inode>>> {
        place.stat().map_or(Ok(None), |stat| self.inodes.existing(stat.st_ino))
    }

    fn remove(&self, parent: INodeNo, name: &OsStr, flags: AtFlags) -> io::Result<()> {
        let _removed = self.keep_open(&self.place(parent, name)?)?;
        match &self.inodes.journal {
            Some(journal) => journal.remove(self.place(parent, name)?, flags)?,
            None => self.place(parent, name)?.unlink(flags)?,
        }
        self.failures.renames();
        Ok(())
    }

    fn rename_file(&self, from: Place, to: Place, flags: RenameFlags) -> io::Result<()> {
        let moved = [self.keep_open(&from)?, self.keep_open(&to)?];
        if let Some(journal) = &self.inodes.journal {
            journal.rename(from, to, flags)?;
        } else {
            let replaces = to.stat().is_ok();
            from.rename(&to, flags)?;
            // ext4 writes a file before the file replaces another.
            if replaces && let Ok(inode) = to.stat().and_then(|stat| self.inodes.get(stat.st_ino)) {
                inode.image().settle();
            }
        }

        self.inodes.usage.names_changed();
        for inode in moved.iter().flatten() {
            let stat = inode.stat()?;
            self.inodes.record(stat.st_ino, inode, Access::Write);
            if rustix::fs::FileType::from_raw_mode(stat.st_mode).is_dir()
                && let Some(path) = self.inodes.path(inode)
            {
                self.inodes.relocate(&path)?;
            }
        }
        self.failures.renames();
        Ok(())
    }

    /// Saves a file or a directory, and answers after the simulated duration.
    fn save(&self, number: INodeNo, data_only: bool, reply: ReplyEmpty) {
        match self.begin_save(number, data_only) {
            Ok(finish) => {
                thread::spawn(move || match finish() {
                    Ok(()) => reply.ok(),
                    Err(error) => reply.error(error.into()),
                });
            }
            Err(error) => reply.error(self.refusal(error)),
        }
    }

    /// Begins an fsync; the returned function waits for its end.
    fn begin_save(
        &self,
        number: INodeNo,
        data_only: bool,
    ) -> io::Result<impl FnOnce() -> io::Result<()> + use<>> {
        let inode = self.inodes.get(number.0)?;
        self.inodes.record(number.0, &inode, Access::Sync);
        let sync = inode.image().begin_sync();
        let mark = self.inodes.journal.as_ref().map(Journal::mark);
        let (written_at, end) = (self.failures.written_at(), Instant::now() + self.failures.delay());
        let (failures, inodes) = (Arc::clone(&self.failures), Arc::clone(&self.inodes));
        Ok(move || {
            failures.syncs();
            if !failures.wait(end) {
                return Err(Errno::IO.into());
            }
            let path = || inodes.path(&inode);
            let well = !failures.fails(Operation::Sync, &Subject { number: number.0, path: &path });
            let stat = inode.stat()?;
            inode.image().end_sync(sync, well, u64::try_from(stat.st_size).unwrap_or_default());
            if !well {
                return Err(Errno::IO.into());
            }
            failures.saved(written_at);
            if let (Some(journal), Some(mark)) = (&inodes.journal, mark) {
                // Only now a removed file has lost its last name, in the trash directory.
                journal
                    .save(stat.st_ino, mark, data_only)
                    .into_iter()
                    .for_each(|number| inodes.forget(number, 0));
            }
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

macro_rules! answer {
    ($disk:ident, $reply:ident, $result:expr, $value:ident => $answer:expr) => {
        match $result {
            Ok($value) => $answer,
            Err(error) => $reply.error($disk.refusal(error)),
        }
    };
}

impl DiskFilesystem {
    fn done(&self, reply: ReplyEmpty, result: io::Result<()>) {
        answer!(self, reply, result, _done => reply.ok());
    }

    fn entry(&self, reply: ReplyEntry, found: io::Result<FileAttr>) {
        answer!(self, reply, found, attr => reply.entry(&REMEMBERED, &attr, Generation(0)));
    }

    /// The error for the node. A lack of descriptors is recorded, because it is not the node's.
    fn refusal(&self, error: io::Error) -> fuser::Errno {
        if matches!(Errno::from_io_error(&error), Some(Errno::MFILE | Errno::NFILE)) {
            self.inodes.usage.record_lack_of_descriptors();
        }
        error.into()
    }
}

impl Filesystem for DiskFilesystem {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        // The kernel uses the nearest possible size; a smaller one does no harm.
        let _ = config.set_max_write(WRITE_BYTES);
        // Without this the kernel asks for the attribute `security.capability` before every write.
        let _ = config.add_capabilities(InitFlags::FUSE_HANDLE_KILLPRIV_V2);
        Ok(())
    }

    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        self.entry(reply, self.look_up(parent, name));
    }

    fn forget(&self, _: &Request, ino: INodeNo, times: u64) {
        self.inodes.forget(ino.0, times);
    }

    fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        answer!(self, reply, self.attributes_of(ino), attr => reply.attr(&REMEMBERED, &attr));
    }

    fn setattr(
        &self,
        _: &Request,
        ino: INodeNo,
        mode: Option<u32>,
        uid: Option<u32>,
        gid: Option<u32>,
        size: Option<u64>,
        atime: Option<TimeOrNow>,
        mtime: Option<TimeOrNow>,
        _: Option<SystemTime>,
        _: Option<FileHandle>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<BsdFileFlags>,
        reply: ReplyAttr,
    ) {
        let change = || -> io::Result<FileAttr> {
            let inode = self.inodes.get(ino.0)?;
            if let Some(length) = size {
                self.resize(&inode, length)?;
            }
            if uid.is_some() || gid.is_some() {
                let (uid, gid) = (uid.map(Uid::from_raw), gid.map(Gid::from_raw));
                rustix::fs::chownat(&*inode, "", uid, gid, AtFlags::EMPTY_PATH)?;
            }
            if let Some(mode) = mode {
                std::fs::set_permissions(inode.path(), std::fs::Permissions::from_mode(mode))?;
            }
            if atime.is_some() || mtime.is_some() {
                let times = Timestamps { last_access: timestamp(atime), last_modification: timestamp(mtime) };
                rustix::fs::utimensat(rustix::fs::CWD, inode.path(), &times, AtFlags::empty())?;
            }
            self.attributes_of(ino)
        };
        answer!(self, reply, change(), attr => reply.attr(&REMEMBERED, &attr));
    }

    fn readlink(&self, _: &Request, ino: INodeNo, reply: ReplyData) {
        let read =
            self.inodes.get(ino.0).and_then(|inode| Ok(rustix::fs::readlinkat(&*inode, "", Vec::new())?));
        answer!(self, reply, read, target => reply.data(target.as_bytes()));
    }

    fn mknod(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _: u32,
        rdev: u32,
        reply: ReplyEntry,
    ) {
        let (kind, mode) = (rustix::fs::FileType::from_raw_mode(mode), Mode::from_raw_mode(mode));
        let make = |directory: &Inode| rustix::fs::mknodat(directory, name, kind, mode, rdev.into());
        self.entry(reply, self.make(request, (parent, name), true, &make));
    }

    fn mkdir(&self, request: &Request, parent: INodeNo, name: &OsStr, mode: u32, _: u32, reply: ReplyEntry) {
        let make = |directory: &Inode| rustix::fs::mkdirat(directory, name, Mode::from_raw_mode(mode));
        self.entry(reply, self.make(request, (parent, name), true, &make));
    }

    fn unlink(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        self.done(reply, self.remove(parent, name, AtFlags::empty()));
    }

    fn rmdir(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        self.done(reply, self.remove(parent, name, AtFlags::REMOVEDIR));
    }

    fn symlink(&self, request: &Request, parent: INodeNo, name: &OsStr, target: &Path, reply: ReplyEntry) {
        let make = |directory: &Inode| rustix::fs::symlinkat(target, directory, name);
        self.entry(reply, self.make(request, (parent, name), true, &make));
    }

    fn rename(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        newparent: INodeNo,
        newname: &OsStr,
        flags: fuser::RenameFlags,
        reply: ReplyEmpty,
    ) {
        let flags = RenameFlags::from_bits_retain(flags.bits());
        let rename = || self.rename_file(self.place(parent, name)?, self.place(newparent, newname)?, flags);
        self.done(reply, rename());
    }

    fn link(&self, request: &Request, ino: INodeNo, newparent: INodeNo, newname: &OsStr, reply: ReplyEntry) {
        let make = |directory: &Inode| {
            let inode = self.inodes.get(ino.0).map_err(|_| Errno::STALE)?;
            rustix::fs::linkat(rustix::fs::CWD, inode.path(), directory, newname, AtFlags::SYMLINK_FOLLOW)
        };
        self.entry(reply, self.make(request, (newparent, newname), false, &make));
    }

    fn open(&self, _: &Request, ino: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        let opened = self.inodes.get(ino.0).and_then(|inode| inode.file().map(|_| ()));
        answer!(self, reply, opened, _done => reply.opened(FileHandle(0), FopenFlags::FOPEN_KEEP_CACHE));
    }

    fn create(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _: u32,
        flags: i32,
        reply: ReplyCreate,
    ) {
        let exclusive = if flags & libc::O_EXCL == 0 { OFlags::empty() } else { OFlags::EXCL };
        let flags = OFlags::RDWR | OFlags::CREATE | OFlags::NOFOLLOW | OFlags::CLOEXEC | exclusive;
        let file = Cell::new(None);
        let create = |at: &Inode| rustix::fs::openat(at, name, flags, Mode::from_raw_mode(mode));
        let made = self.make(request, (parent, name), true, &|at| create(at).map(|new| file.set(Some(new))));
        if let (Ok(attr), Some(file)) = (&made, file.take())
            && let Ok(inode) = self.inodes.get(attr.ino.0)
        {
            inode.created_by(file);
        }
        answer!(self, reply, made, attr => {
            reply.created(&REMEMBERED, &attr, Generation(0), FileHandle(0), FopenFlags::FOPEN_KEEP_CACHE);
        });
    }

    fn read(
        &self,
        _: &Request,
        ino: INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let mut bytes = vec![0; size as usize];
        let read = self.inodes.get(ino.0).and_then(|inode| {
            self.inodes.record(ino.0, &inode, Access::Read);
            read_up_to(inode.file()?, &mut bytes, offset)
        });
        answer!(self, reply, read, count => {
            self.failures.misread(ino.0, offset, &mut bytes[..count]);
            reply.data(&bytes[..count]);
        });
    }

    fn write(
        &self,
        _: &Request,
        ino: INodeNo,
        _: FileHandle,
        offset: u64,
        data: &[u8],
        flags: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        // No process waits for writes of a mapped page.
        let may_be_short = !flags.contains(WriteFlags::FUSE_WRITE_CACHE);
        let written = self.write_file(ino, offset, data, may_be_short);
        answer!(self, reply, written, count => {
            reply.written(u32::try_from(count).expect("invariant: no more than was asked for"));
        });
    }

    fn flush(&self, _: &Request, ino: INodeNo, _: FileHandle, _: LockOwner, reply: ReplyEmpty) {
        // Killed processes close their files too, but then nothing is written.
        if let Ok(inode) = self.inodes.get(ino.0)
            && self.failures.has_power()
            && self.inodes.journal.is_none()
        {
            inode.image().closed();
        }
        reply.ok();
    }

    fn fsync(&self, _: &Request, ino: INodeNo, _: FileHandle, datasync: bool, reply: ReplyEmpty) {
        self.save(ino, datasync, reply);
    }

    fn fsyncdir(&self, _: &Request, ino: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        match &self.inodes.journal {
            // The names are the data of a directory: ext4, XFS and Btrfs save them in an `fdatasync`, too.
            Some(_) => self.save(ino, false, reply),
            // Names are saved at once.
            None => reply.ok(),
        }
    }

    fn opendir(&self, _: &Request, _: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        reply.opened(FileHandle(self.next_listing.fetch_add(1, Ordering::Relaxed)), FopenFlags::empty());
    }

    fn readdir(&self, _: &Request, ino: INodeNo, fh: FileHandle, offset: u64, mut reply: ReplyDirectory) {
        let mut listings = self.listings.lock();
        let entries = listings.entry(fh.0).or_default();
        if offset == 0 || entries.is_empty() {
            match self.list(ino) {
                Ok(listed) => *entries = listed,
                Err(error) => return reply.error(self.refusal(error)),
            }
        }
        let begin = usize::try_from(offset).unwrap_or(usize::MAX).min(entries.len());
        for (entry, next) in entries[begin..].iter().zip(offset + 1..) {
            let name = OsStr::from_bytes(entry.file_name().to_bytes());
            if reply.add(INodeNo(entry.ino()), next, kind(entry.file_type()), name) {
                break;
            }
        }
        reply.ok();
    }

    fn releasedir(&self, _: &Request, _: INodeNo, fh: FileHandle, _: OpenFlags, reply: ReplyEmpty) {
        self.listings.lock().remove(&fh.0);
        reply.ok();
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        let stat = self.inodes.get(ROOT).and_then(|root| Ok(rustix::fs::statvfs(root.path())?));
        answer!(self, reply, stat, stat => {
            let small = |number: u64| u32::try_from(number).unwrap_or(u32::MAX);
            let full = self.failures.is_full();
            let free = |number: u64| if full { 0 } else { number };
            reply.statfs(
                stat.f_blocks,
                free(stat.f_bfree),
                free(stat.f_bavail),
                stat.f_files,
                stat.f_ffree,
                small(stat.f_bsize),
                small(stat.f_namemax),
                small(stat.f_frsize),
            );
        });
    }

    fn getxattr(&self, _: &Request, ino: INodeNo, name: &OsStr, size: u32, reply: ReplyXattr) {
        let value = self.inodes.get(ino.0).and_then(|inode| xattr::get(&inode, name));
        answer!(self, reply, value, value => xattr::send(reply, size, &value));
    }

    fn listxattr(&self, _: &Request, ino: INodeNo, size: u32, reply: ReplyXattr) {
        let names = self.inodes.get(ino.0).and_then(|inode| xattr::list(&inode));
        answer!(self, reply, names, names => xattr::send(reply, size, &names));
    }

    fn setxattr(
        &self,
        _: &Request,
        ino: INodeNo,
        name: &OsStr,
        value: &[u8],
        flags: i32,
        _: u32,
        reply: ReplyEmpty,
    ) {
        self.done(reply, self.inodes.get(ino.0).and_then(|inode| xattr::set(&inode, name, value, flags)));
    }

    fn removexattr(&self, _: &Request, ino: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        self.done(reply, self.inodes.get(ino.0).and_then(|inode| xattr::remove(&inode, name)));
    }

    fn fallocate(
        &self,
        _: &Request,
        ino: INodeNo,
        _: FileHandle,
        offset: u64,
        length: u64,
        mode: i32,
        reply: ReplyEmpty,
    ) {
        self.done(
            reply,
            self.inodes.get(ino.0).and_then(|inode| self.allocate(&inode, offset, length, mode)),
        );
    }
}

#[cfg(test)]
#[path = "filesystem_tests.rs"]
mod tests;
