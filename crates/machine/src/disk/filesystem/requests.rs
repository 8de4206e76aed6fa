//! Translates the requests of FUSE into operations of the file system, and their results into replies.
//!
//! A recording gets each change before the kernel gets the reply, so nothing that depends on it comes earlier.

use std::ffi::OsStr;
use std::io;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::time::Duration;

use fuser::{
    FallocateFlags, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo, InitFlags,
    KernelConfig, LockOwner, Mode, OpenFlags, Owner, ReplyAttr, ReplyCreate, ReplyData, ReplyDirectory,
    ReplyEmpty, ReplyEntry, ReplyOpen, ReplyStatfs, ReplyWrite, ReplyXattr, Request, SecurityContext,
    SetAttr, WriteFlags, XattrFlags,
};
use rustix::fs::{AtFlags, Gid, RenameFlags, Uid};

use super::{Attributes, DiskFilesystem, NewEntry, Purpose};
use crate::disk::image::read_up_to;
use crate::disk::inodes::{ROOT, kind};
use crate::disk::recording::{Change, DiskLog};
use crate::disk::usage::Access;
use crate::disk::xattr;
use crate::shortage;

/// How long the kernel may cache names and attributes. They only change through the kernel.
const REMEMBERED: Duration = Duration::from_secs(3600);
const WRITE_BYTES: u32 = 1 << 20;

macro_rules! answer {
    ($reply:ident, $result:expr, $value:ident => $answer:expr) => {
        match $result {
            Ok($value) => $answer,
            Err(error) => $reply.error(refusal(error)),
        }
    };
}

impl DiskFilesystem {
    fn done(&self, reply: ReplyEmpty, result: io::Result<()>) {
        answer!(reply, result, _done => reply.ok());
    }

    fn entry(&self, reply: ReplyEntry, found: io::Result<FileAttr>) {
        answer!(reply, found, attr => reply.entry(&REMEMBERED, &attr, Generation(0)));
    }

    fn log(&self) -> Option<&DiskLog> {
        match &self.purpose {
            Purpose::Recording(log) => Some(log),
            Purpose::Faults | Purpose::Recovery => None,
        }
    }

    fn record(&self, request: &Request, number: INodeNo, change: impl FnOnce() -> Change) {
        if let Some(log) = self.log() {
            log.changed(request.pid(), number.0, change());
        }
    }

    fn make_for(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        entry: &NewEntry<u64>,
    ) -> io::Result<FileAttr> {
        // Only an idmapped mount hides the ids of the caller, and this file system allows none.
        let (uid, gid) = request.uid().zip(request.gid()).ok_or(rustix::io::Errno::OVERFLOW)?;
        let owner = (Uid::from_raw(uid), Gid::from_raw(gid));

        let made = self.make(owner, parent, name, entry)?;
        if let Some(log) = self.log() {
            log.made(request.pid(), made.ino.0, (parent.0, name), entry, owner);
        }
        Ok(made)
    }

    fn remove_for(&self, request: &Request, parent: INodeNo, name: &OsStr, flags: AtFlags) -> io::Result<()> {
        let removed = self.place(parent, name)?.stat()?.st_ino;
        self.remove(parent, name, flags)?;
        if let Some(log) = self.log() {
            log.removed(request.pid(), removed, (parent.0, name), flags);
        }
        Ok(())
    }

    /// The kernel splits a large write into several requests, and sends the fsync of `O_DSYNC` from the same thread.
    fn note_write(&self, request: &Request, number: INodeNo, bytes: Range<u64>, is_synchronous: bool) {
        let mut writes = self.synchronous_writes.lock();
        let key = (request.pid(), number.0);
        if is_synchronous {
            let all = writes.entry(key).or_insert(bytes.clone());
            *all = all.start.min(bytes.start)..all.end.max(bytes.end);
        } else {
            writes.remove(&key);
        }
    }

    /// Saves a file or a directory, and answers after the simulated duration.
    fn save(&self, request: &Request, number: INodeNo, data_only: bool, reply: ReplyEmpty) {
        let bytes = self.synchronous_writes.lock().remove(&(request.pid(), number.0));
        if matches!(self.purpose, Purpose::Recovery) && self.failures.has_power() {
            let sync = self.begin_sync(number, data_only);
            return self.done(reply, sync.and_then(|sync| sync.limited_to(bytes).end(&self.inodes, true)));
        }

        let finish = match self.begin_save(number, data_only, bytes.clone()) {
            Ok(finish) => finish,
            Err(error) => return reply.error(refusal(error)),
        };
        let record_end = self.log().map(|log| log.sync_began(request.pid(), number.0, data_only, bytes));

        self.sync_threads.run(move || match finish() {
            Ok(()) => {
                if let Some(record_end) = record_end {
                    record_end();
                }
                reply.ok();
            }
            Err(error) => reply.error(refusal(error)),
        });
    }
}

fn type_bits(kind: FileType) -> u32 {
    match kind {
        FileType::NamedPipe => libc::S_IFIFO,
        FileType::CharDevice => libc::S_IFCHR,
        FileType::BlockDevice => libc::S_IFBLK,
        FileType::Directory => libc::S_IFDIR,
        FileType::RegularFile => libc::S_IFREG,
        FileType::Symlink => libc::S_IFLNK,
        FileType::Socket => libc::S_IFSOCK,
    }
}

/// The error for the node. A shortage is recorded, because it is not the node's.
fn refusal(error: io::Error) -> fuser::Errno {
    shortage::note(&error);
    error.into()
}

impl Filesystem for DiskFilesystem {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        // The kernel uses the nearest possible size; a smaller one does no harm.
        let _ = config.set_max_write(WRITE_BYTES);
        // Without this the kernel asks for the attribute `security.capability` before every write.
        let _ = config.add_capabilities(InitFlags::FUSE_HANDLE_KILLPRIV_V2);
        // A recording needs the parts of a direct write in their order, and from the thread that writes.
        config.remove_capabilities(InitFlags::FUSE_ASYNC_DIO);
        Ok(())
    }

    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        self.entry(reply, self.look_up(parent, name));
    }

    fn forget(&self, _: &Request, ino: INodeNo, times: u64) {
        self.inodes.forget(ino.0, times);
    }

    fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        answer!(reply, self.attributes_of(ino), attr => reply.attr(&REMEMBERED, &attr));
    }

    fn setattr(
        &self,
        request: &Request,
        ino: INodeNo,
        changes: SetAttr,
        _: Option<FileHandle>,
        _: bool,
        reply: ReplyAttr,
    ) {
        let SetAttr { mode, uid, gid, size, atime, mtime, .. } = changes;
        let change = || -> io::Result<FileAttr> {
            let inode = self.inodes.get(ino.0)?;
            if let Some(length) = size {
                self.resize(&inode, length)?;
                self.record(request, ino, || Change::Resize(length));
            }

            let attributes = Attributes { mode: mode.map(|mode| mode.bits().into()), uid, gid, atime, mtime };
            if attributes != Attributes::default() {
                attributes.set(&inode)?;
                self.record(request, ino, || Change::Attributes(attributes));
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
        kind: FileType,
        mode: Mode,
        _: Mode,
        rdev: u32,
        _: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let mode = type_bits(kind) | u32::from(mode.bits());
        self.entry(reply, self.make_for(request, parent, name, &NewEntry::Special { mode, device: rdev }));
    }

    fn mkdir(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        _: Mode,
        _: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        self.entry(
            reply,
            self.make_for(request, parent, name, &NewEntry::Directory { mode: mode.bits().into() }),
        );
    }

    fn unlink(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        self.done(reply, self.remove_for(request, parent, name, AtFlags::empty()));
    }

    fn rmdir(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        self.done(reply, self.remove_for(request, parent, name, AtFlags::REMOVEDIR));
    }

    fn symlink(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        target: &Path,
        _: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        self.entry(reply, self.make_for(request, parent, name, &NewEntry::Symlink(target.to_owned())));
    }

    fn rename(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        newparent: INodeNo,
        newname: &OsStr,
        flags: fuser::RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        let flags = RenameFlags::from_bits_retain(flags.bits());
        let rename = || {
            let from = self.place(parent, name)?;
            let to = self.place(newparent, newname)?;
            let moved = from.stat()?.st_ino;
            let replaced = to.stat().ok().map(|stat| stat.st_ino);

            self.rename_file(from, to, flags)?;
            if let Some(log) = self.log() {
                log.renamed(
                    request.pid(),
                    moved,
                    [(parent.0, name), (newparent.0, newname)],
                    replaced,
                    flags,
                );
            }
            Ok(())
        };
        self.done(reply, rename());
    }

    fn link(&self, request: &Request, ino: INodeNo, newparent: INodeNo, newname: &OsStr, reply: ReplyEntry) {
        self.entry(reply, self.make_for(request, newparent, newname, &NewEntry::Link(ino.0)));
    }

    fn open(&self, _: &Request, ino: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        let opened = self.inodes.get(ino.0).and_then(|inode| inode.file().map(|_| ()));
        answer!(reply, opened, _done => reply.opened(FileHandle(0), FopenFlags::FOPEN_KEEP_CACHE));
    }

    fn create(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        _: Mode,
        flags: OpenFlags,
        _: bool,
        _: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let file = NewEntry::File { mode: mode.bits().into(), is_exclusive: flags.0 & libc::O_EXCL != 0 };
        let made = self.make_for(request, parent, name, &file);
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
        let read = self.inodes.get(ino.0).and_then(|inode| {
            self.inodes.record(ino.0, &inode, Access::Read);
            read_up_to(inode.file()?, &mut bytes, offset)
        });
        answer!(reply, read, count => {
            self.failures.misread(ino.0, offset, &mut bytes[..count]);
            reply.data(&bytes[..count]);
        });
    }

    fn write(
        &self,
        request: &Request,
        ino: INodeNo,
        _: FileHandle,
        offset: u64,
        data: &[u8],
        flags: WriteFlags,
        open_flags: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        // No process waits for writes of a mapped page.
        let may_be_short = !flags.contains(WriteFlags::FUSE_WRITE_CACHE);
        let has = |flag| may_be_short && open_flags.0 & flag != 0;
        let is_direct = has(libc::O_DIRECT);

        let written = self.write_file(ino, offset, data, may_be_short).and_then(|count| {
            let bytes = offset..offset + count as u64;
            if is_direct {
                self.written_directly(ino, bytes.clone())?;
            }
            self.note_write(request, ino, bytes, has(libc::O_DSYNC));
            Ok(count)
        });
        answer!(reply, written, count => {
            self.record(request, ino, || Change::Write { offset, data: data[..count].into(), is_mapped: !may_be_short, is_direct });
            reply.written(u32::try_from(count).expect("invariant: no more than was asked for"));
        });
    }

    /// Unlike `flush`, this does not come for each copy of a descriptor: a shell closes one before it writes.
    fn release(
        &self,
        _: &Request,
        ino: INodeNo,
        _: FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _: bool,
        reply: ReplyEmpty,
    ) {
        let closed = self.close(ino);
        if let Some(log) = self.log() {
            log.closed(ino.0);
        }
        self.done(reply, closed);
    }

    fn fsync(&self, request: &Request, ino: INodeNo, _: FileHandle, datasync: bool, reply: ReplyEmpty) {
        self.save(request, ino, datasync, reply);
    }

    fn fsyncdir(&self, request: &Request, ino: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        // The names are the data of a directory: ext4, XFS and Btrfs save them in an `fdatasync`, too.
        self.save(request, ino, false, reply);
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
                Err(error) => return reply.error(refusal(error)),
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

    fn getxattr(&self, _: &Request, ino: INodeNo, name: &OsStr, size: u32, reply: ReplyXattr) {
        let value = self.inodes.get(ino.0).and_then(|inode| xattr::get(&inode, name));
        answer!(reply, value, value => xattr::send(reply, size, &value));
    }

    fn listxattr(&self, _: &Request, ino: INodeNo, size: u32, reply: ReplyXattr) {
        let names = self.inodes.get(ino.0).and_then(|inode| xattr::list(&inode));
        answer!(reply, names, names => xattr::send(reply, size, &names));
    }

    fn setxattr(
        &self,
        request: &Request,
        ino: INodeNo,
        name: &OsStr,
        value: &[u8],
        flags: XattrFlags,
        _: u32,
        _: bool,
        reply: ReplyEmpty,
    ) {
        let set = self.inodes.get(ino.0).and_then(|inode| xattr::set(&inode, name, value, flags.bits()));
        let change = || Change::Xattr { name: name.to_owned(), value: Some(value.into()) };
        self.done(reply, set.map(|()| self.record(request, ino, change)));
    }

    fn removexattr(&self, request: &Request, ino: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let removed = self.inodes.get(ino.0).and_then(|inode| xattr::remove(&inode, name));
        let change = || Change::Xattr { name: name.to_owned(), value: None };
        self.done(reply, removed.map(|()| self.record(request, ino, change)));
    }

    fn fallocate(
        &self,
        request: &Request,
        ino: INodeNo,
        _: FileHandle,
        offset: u64,
        length: u64,
        mode: FallocateFlags,
        reply: ReplyEmpty,
    ) {
        let mode = mode.bits();
        let allocated = self.inodes.get(ino.0).and_then(|inode| self.allocate(&inode, offset, length, mode));
        let change = || Change::Allocate { offset, length, mode };
        self.done(reply, allocated.map(|()| self.record(request, ino, change)));
    }
}
