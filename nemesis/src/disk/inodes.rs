//! The files below a backing directory, by inode, and their attributes as FUSE has them.
//!
//! Each is held by a descriptor, which follows it through renames and unlinks, until the kernel forgets it and the
//! backing file has all information.

use std::collections::{BTreeSet, HashMap};
use std::ffi::OsStr;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, UNIX_EPOCH};

use fuser::{FileAttr, FileType, INodeNo, TimeOrNow};
use parking_lot::{Mutex, MutexGuard};
use rustix::fs::{AtFlags, Mode, OFlags, Stat, Timespec};

use super::image::Image;
use super::journal::Journal;

pub(super) const ROOT: u64 = 1;

/// A file, a directory, or any other inode.
#[derive(Debug)]
pub(super) struct Inode {
    /// A descriptor that identifies the inode but cannot read it (`O_PATH`).
    handle: OwnedFd,
    /// A descriptor for reads and writes, after the first one.
    file: OnceLock<File>,
    image: Mutex<Image>,
}

impl Inode {
    fn new(handle: OwnedFd) -> Arc<Self> {
        Arc::new(Self { handle, file: OnceLock::new(), image: Mutex::default() })
    }

    pub(super) fn child(&self, name: &OsStr) -> io::Result<Arc<Self>> {
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        Ok(Self::new(rustix::fs::openat(self, name, flags, Mode::empty())?))
    }

    /// Keeps the descriptor that has created the file. It can write even if the mode of the file forbids that.
    pub(super) fn created_by(&self, file: OwnedFd) {
        self.file.get_or_init(|| file.into());
    }

    pub(super) fn stat(&self) -> io::Result<Stat> {
        Ok(rustix::fs::statat(&self.handle, "", AtFlags::EMPTY_PATH)?)
    }

    /// A path to it that does not depend on its name.
    pub(super) fn path(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.handle.as_raw_fd()).into()
    }

    /// The open file; readable, and writable if the account allows it.
    pub(super) fn file(&self) -> io::Result<&File> {
        if let Some(file) = self.file.get() {
            return Ok(file);
        }
        let file = OpenOptions::new().read(true).write(true).open(self.path());
        let file = file.or_else(|_| File::open(self.path()))?;
        Ok(self.file.get_or_init(|| file))
    }

    /// What a power failure would lose of it. Locked during every change of the file.
    pub(super) fn image(&self) -> MutexGuard<'_, Image> {
        self.image.lock()
    }
}

impl AsFd for Inode {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.handle.as_fd()
    }
}

#[derive(Debug)]
struct Known {
    inode: Arc<Inode>,
    /// How many references the kernel has.
    lookups: u64,
}

/// All inodes that the kernel knows, or that a power failure could change.
#[derive(Debug)]
pub(crate) struct Inodes {
    /// The backing directory.
    pub(crate) directory: PathBuf,
    root: Arc<Inode>,
    device: u64,
    known: Mutex<HashMap<u64, Known>>,
    /// In strict mode: changes that only an fsync of a directory saves.
    pub(super) journal: Option<Journal>,
}

impl Inodes {
    /// `trash` is the directory for removed files in strict mode.
    pub(super) fn open(directory: &Path, trash: Option<&Path>) -> io::Result<Self> {
        let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let root = Inode::new(rustix::fs::open(directory, flags, Mode::empty())?);
        let device = root.stat()?.st_dev;
        let journal = trash.map(Journal::open).transpose()?;
        Ok(Self { directory: directory.to_owned(), root, device, known: Mutex::default(), journal })
    }

    /// The attributes of an inode, as the kernel gets them.
    pub(super) fn attributes(&self, number: u64, stat: &Stat) -> FileAttr {
        let time = |seconds: i64, nanos: i64| {
            let seconds = u64::try_from(seconds).unwrap_or_default();
            UNIX_EPOCH + Duration::new(seconds, u32::try_from(nanos).unwrap_or_default())
        };
        // Processes do not see the names in the trash directory.
        let trashed = self.journal.as_ref().map_or(0, |journal| journal.trashed_links(stat.st_ino));
        FileAttr {
            ino: INodeNo(number),
            size: u64::try_from(stat.st_size).unwrap_or_default(),
            blocks: u64::try_from(stat.st_blocks).unwrap_or_default(),
            atime: time(stat.st_atime, i64::try_from(stat.st_atime_nsec).unwrap_or_default()),
            mtime: time(stat.st_mtime, i64::try_from(stat.st_mtime_nsec).unwrap_or_default()),
            ctime: time(stat.st_ctime, i64::try_from(stat.st_ctime_nsec).unwrap_or_default()),
            crtime: UNIX_EPOCH,
            kind: kind(rustix::fs::FileType::from_raw_mode(stat.st_mode)),
            perm: u16::try_from(stat.st_mode & 0o7777).unwrap_or_default(),
            nlink: u32::try_from(stat.st_nlink.saturating_sub(trashed)).unwrap_or(u32::MAX),
            uid: stat.st_uid,
            gid: stat.st_gid,
            rdev: u32::try_from(stat.st_rdev).unwrap_or_default(),
            blksize: u32::try_from(stat.st_blksize).unwrap_or_default(),
            flags: 0,
        }
    }

    /// The inode with this number, if the kernel knows it.
    pub(super) fn get(&self, number: u64) -> io::Result<Arc<Inode>> {
        if number == ROOT {
            return Ok(Arc::clone(&self.root));
        }
        let known = self.known.lock().get(&number).map(|known| Arc::clone(&known.inode));
        known.ok_or_else(|| rustix::io::Errno::STALE.into())
    }

    /// Finds a name in a directory and adds a reference of the kernel.
    pub(super) fn look_up(&self, directory: &Inode, name: &OsStr) -> io::Result<Stat> {
        let inode = directory.child(name)?;
        let stat = inode.stat()?;
        if stat.st_dev != self.device {
            return Err(rustix::io::Errno::XDEV.into());
        }
        self.known.lock().entry(stat.st_ino).or_insert(Known { inode, lookups: 0 }).lookups += 1;
        Ok(stat)
    }

    /// The current path of an inode from the root; `None` when it has none.
    pub(super) fn path(&self, inode: &Inode) -> Option<PathBuf> {
        let (root, path) = (fs::read_link(self.root.path()).ok()?, fs::read_link(inode.path()).ok()?);
        let path = path.strip_prefix(root).ok()?.to_owned();
        let there = rustix::fs::statat(&*self.root, &path, AtFlags::SYMLINK_NOFOLLOW).ok()?;
        (there.st_ino == inode.stat().ok()?.st_ino).then_some(path)
    }

    /// Removes references of the kernel. Inodes that a power failure could change are kept.
    pub(super) fn forget(&self, number: u64, times: u64) {
        let mut known = self.known.lock();
        let Some(entry) = known.get_mut(&number) else { return };
        entry.lookups = entry.lookups.saturating_sub(times);
        let is_unlinked = || entry.inode.stat().is_ok_and(|stat| stat.st_nlink == 0);
        if entry.lookups == 0 && (entry.inode.image().is_blank() || is_unlinked()) {
            known.remove(&number);
        }
    }

    /// All inodes, ordered by number.
    pub(super) fn all(&self) -> Vec<(u64, Arc<Inode>)> {
        let known = self.known.lock();
        let numbers = BTreeSet::from_iter(known.keys().copied());
        numbers.into_iter().map(|number| (number, Arc::clone(&known[&number].inode))).collect()
    }
}

pub(super) fn kind(kind: rustix::fs::FileType) -> FileType {
    match kind {
        rustix::fs::FileType::Directory => FileType::Directory,
        rustix::fs::FileType::Symlink => FileType::Symlink,
        rustix::fs::FileType::Fifo => FileType::NamedPipe,
        rustix::fs::FileType::Socket => FileType::Socket,
        rustix::fs::FileType::CharacterDevice => FileType::CharDevice,
        rustix::fs::FileType::BlockDevice => FileType::BlockDevice,
        _ => FileType::RegularFile,
    }
}

/// The argument of `utimensat`.
pub(super) fn timestamp(time: Option<TimeOrNow>) -> Timespec {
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
