//! The requests of the kernel, which `filesystem.rs` carries out.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use fuser::{
    BsdFileFlags, Errno, FileAttr, FileHandle, Filesystem, FopenFlags, Generation, INodeNo, KernelConfig,
    LockOwner, OpenFlags, RenameFlags, ReplyAttr, ReplyCreate, ReplyData, ReplyDirectory, ReplyEmpty,
    ReplyEntry, ReplyOpen, ReplyStatfs, ReplyWrite, Request, TimeOrNow, WriteFlags,
};
use rustix::fs::{AtFlags, Gid, Mode, OFlags, Timespec, Timestamps, Uid};

use super::{DiskFilesystem, kind};
use crate::disk::image::read_up_to;
use crate::disk::inodes::{Inode, ROOT};

/// How long the kernel may cache names and attributes. They only change through the kernel.
const REMEMBERED: Duration = Duration::from_secs(3600);
/// The maximum size of a write.
const WRITE_BYTES: u32 = 1 << 20;

/// Answers a request with a result.
macro_rules! answer {
    ($reply:ident, $result:expr, $value:ident => $answer:expr) => {
        match $result {
            Ok($value) => $answer,
            Err(error) => $reply.error(Errno::from(io::Error::from(error))),
        }
    };
}

pub(super) fn done(reply: ReplyEmpty, result: io::Result<()>) {
    answer!(reply, result, _done => reply.ok());
}

fn entry(reply: ReplyEntry, found: io::Result<FileAttr>) {
    answer!(reply, found, attr => reply.entry(&REMEMBERED, &attr, Generation(0)));
}

impl Filesystem for DiskFilesystem {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        // The kernel uses the nearest possible size; a smaller one does no harm.
        let _ = config.set_max_write(WRITE_BYTES);
        Ok(())
    }

    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        entry(reply, self.look_up(parent, name));
    }

    fn forget(&self, _: &Request, ino: INodeNo, times: u64) {
        self.inodes.forget(ino.0, times);
    }

    fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        answer!(reply, self.attributes_of(ino), attr => reply.attr(&REMEMBERED, &attr));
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
        answer!(reply, change(), attr => reply.attr(&REMEMBERED, &attr));
    }

    fn readlink(&self, _: &Request, ino: INodeNo, reply: ReplyData) {
        let read =
            self.inodes.get(ino.0).and_then(|inode| Ok(rustix::fs::readlinkat(&*inode, "", Vec::new())?));
        answer!(reply, read, target => reply.data(target.as_bytes()));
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
        entry(reply, self.make(request, (parent, name), true, &make));
    }

    fn mkdir(&self, request: &Request, parent: INodeNo, name: &OsStr, mode: u32, _: u32, reply: ReplyEntry) {
        let make = |directory: &Inode| rustix::fs::mkdirat(directory, name, Mode::from_raw_mode(mode));
        entry(reply, self.make(request, (parent, name), true, &make));
    }

    fn unlink(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        done(reply, self.remove(parent, name, AtFlags::empty()));
    }

    fn rmdir(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        done(reply, self.remove(parent, name, AtFlags::REMOVEDIR));
    }

    fn symlink(&self, request: &Request, parent: INodeNo, name: &OsStr, target: &Path, reply: ReplyEntry) {
        let make = |directory: &Inode| rustix::fs::symlinkat(target, directory, name);
        entry(reply, self.make(request, (parent, name), true, &make));
    }

    fn rename(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        newparent: INodeNo,
        newname: &OsStr,
        flags: RenameFlags,
        reply: ReplyEmpty,
    ) {
        let flags = rustix::fs::RenameFlags::from_bits_retain(flags.bits());
        let rename = || self.rename_file(self.place(parent, name)?, self.place(newparent, newname)?, flags);
        done(reply, rename());
    }

    fn link(&self, request: &Request, ino: INodeNo, newparent: INodeNo, newname: &OsStr, reply: ReplyEntry) {
        let make = |directory: &Inode| {
            let inode = self.inodes.get(ino.0).map_err(|_| rustix::io::Errno::STALE)?;
            rustix::fs::linkat(rustix::fs::CWD, inode.path(), directory, newname, AtFlags::SYMLINK_FOLLOW)
        };
        entry(reply, self.make(request, (newparent, newname), false, &make));
    }

    fn open(&self, _: &Request, ino: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        let opened = self.inodes.get(ino.0).and_then(|inode| inode.file().map(|_| ()));
        answer!(reply, opened, _done => reply.opened(FileHandle(0), FopenFlags::FOPEN_KEEP_CACHE));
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
        let make = |at: &Inode| rustix::fs::openat(at, name, flags, Mode::from_raw_mode(mode)).map(drop);
        let made = self.make(request, (parent, name), true, &make);
        answer!(reply, made, attr => {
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
        let read = self.inodes.get(ino.0).and_then(|inode| read_up_to(inode.file()?, &mut bytes, offset));
        answer!(reply, read, count => {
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
        answer!(reply, written, count => {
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

    fn opendir(&self, _: &Request, ino: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        let listed = self.inodes.get(ino.0).and_then(|directory| self.list(&directory));
        answer!(reply, listed, entries => {
            let number = self.next_listing.fetch_add(1, Ordering::Relaxed);
            self.listings.lock().insert(number, entries);
            reply.opened(FileHandle(number), FopenFlags::empty());
        });
    }

    fn readdir(&self, _: &Request, _: INodeNo, fh: FileHandle, offset: u64, mut reply: ReplyDirectory) {
        let listings = self.listings.lock();
        let entries = listings.get(&fh.0).map_or(&[][..], Vec::as_slice);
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
        answer!(reply, stat, stat => {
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
        done(reply, self.inodes.get(ino.0).and_then(|inode| self.allocate(&inode, offset, length, mode)));
    }
}

/// The argument of `utimensat`.
fn timestamp(time: Option<TimeOrNow>) -> Timespec {
    let special = |tv_nsec| Timespec { tv_sec: 0, tv_nsec };
    match time {
        None => special(rustix::fs::UTIME_OMIT),
        Some(TimeOrNow::Now) => special(rustix::fs::UTIME_NOW),
        Some(TimeOrNow::SpecificTime(time)) => {
            let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
            Timespec::try_from(since).unwrap_or(Timespec { tv_sec: i64::MAX, tv_nsec: 0 })
        }
    }
}
