//! The files below a backing directory, by inode, and their attributes as FUSE has them.
//!
//! An inode is known until the kernel forgets it and the backing file has all information. Its descriptor
//! follows it through renames and unlinks. A server may have more files than this process can open, so idle
//! inodes are closed, and opened again by their path.

use std::collections::{BTreeMap, VecDeque};
use std::ffi::OsStr;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, UNIX_EPOCH};

use fuser::{FileAttr, FileType, INodeNo, TimeOrNow};
use parking_lot::{Mutex, MutexGuard};
use rustix::fs::{AtFlags, Mode, OFlags, Stat, Timespec};
use rustix::process::{Resource, getrlimit};

use super::Promises;
use super::image::Image;
use super::journal::Journal;
use super::unseen_sync::UnseenSync;
use super::usage::{Access, Usage};

pub(super) const ROOT: u64 = 1;
/// A disk keeps one idle inode open for so many descriptors that this process may have. An inode takes two,
/// and the disks of all nodes have to leave most to the links.
const DESCRIPTORS_PER_OPEN_INODE: u64 = 64;
/// How many inodes are tried to be closed when one is opened. Some are in use, or have no path.
const CLOSE_ATTEMPTS: usize = 4;

pub(super) type SharedImage = Arc<Mutex<Image>>;

/// A file, a directory, or any other inode.
#[derive(Debug)]
pub(super) struct Inode {
    /// A descriptor that identifies the inode but cannot read it (`O_PATH`).
    handle: OwnedFd,
    /// A descriptor for reads and writes, after the first one.
    file: OnceLock<File>,
    image: SharedImage,
    /// Its number, and the path that it had when that was last asked for.
    place: Mutex<Option<(u64, PathBuf)>>,
}

impl Inode {
    fn new(handle: OwnedFd, image: SharedImage) -> Arc<Self> {
        Arc::new(Self { handle, file: OnceLock::new(), image, place: Mutex::default() })
    }

    pub(super) fn child(&self, name: &OsStr, image: SharedImage) -> io::Result<Arc<Self>> {
        Ok(Self::new(self.handle_of(name.as_ref())?, image))
    }

    fn handle_of(&self, path: &Path) -> io::Result<OwnedFd> {
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        Ok(rustix::fs::openat(self, path, flags, Mode::empty())?)
    }

    /// Keeps the descriptor that has created the file. It can write even if the mode of the file forbids that.
    pub(super) fn created_by(&self, file: OwnedFd) {
        self.file.get_or_init(|| without_readahead(file.into()));
    }

    pub(super) fn stat(&self) -> io::Result<Stat> {
        Ok(rustix::fs::fstat(&self.handle)?)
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
        let file = self.open_writable().or_else(|_| File::open(self.path()))?;
        Ok(self.file.get_or_init(|| without_readahead(file)))
    }

    /// A read-only file is still written through the descriptor that has created it, and by a power failure.
    fn open_writable(&self) -> io::Result<File> {
        let open = || OpenOptions::new().read(true).write(true).open(self.path());
        match open() {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {}
            opened => return opened,
        }

        let mode = Mode::from_raw_mode(self.stat()?.st_mode);
        rustix::fs::chmod(self.path(), mode | Mode::RUSR | Mode::WUSR)?;
        let opened = open();
        rustix::fs::chmod(self.path(), mode)?;
        opened
    }

    /// What a power failure would lose of it. Locked during every change of the file.
    pub(super) fn image(&self) -> MutexGuard<'_, Image> {
        self.image.lock()
    }

    pub(super) fn shared_image(&self) -> SharedImage {
        Arc::clone(&self.image)
    }
}

impl AsFd for Inode {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.handle.as_fd()
    }
}

#[derive(Debug)]
enum Handle {
    Open(Arc<Inode>),
    /// The path from the root.
    Closed(PathBuf),
}

#[derive(Debug, Default)]
struct Table {
    known: BTreeMap<u64, Known>,
    /// The inodes in the order in which they were opened. Some may be forgotten since.
    opened: VecDeque<u64>,
}

#[derive(Debug)]
struct Known {
    handle: Handle,
    image: SharedImage,
    /// The path of its last lookup, which is left if a file is moved by `link` and `unlink`.
    last_path: Option<PathBuf>,
    /// How many references the kernel has.
    lookups: u64,
}

/// All inodes that the kernel knows, or that a power failure could change.
#[derive(Debug)]
pub struct Inodes {
    /// The backing directory.
    pub directory: PathBuf,
    root: Arc<Inode>,
    device: u64,
    table: Mutex<Table>,
    /// The number of idle inodes that stay open.
    pub(super) open_limit: usize,
    pub(super) usage: Arc<Usage>,
    pub(super) journal: Journal,
    pub(super) unseen_sync: Mutex<Option<UnseenSync>>,
}

impl Inodes {
    /// The directory beside a backing directory that keeps its removed files.
    pub(super) fn trash_of(directory: &Path) -> PathBuf {
        directory.with_extension("removed")
    }

    pub(super) fn open(directory: &Path, promises: Promises) -> io::Result<Self> {
        let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let root = Inode::new(rustix::fs::open(directory, flags, Mode::empty())?, SharedImage::default());
        let device = root.stat()?.st_dev;
        let journal = Journal::open(&Self::trash_of(directory), promises)?;
        let descriptors = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        let open_limit = usize::try_from(descriptors / DESCRIPTORS_PER_OPEN_INODE).unwrap_or(usize::MAX);
        Ok(Self {
            directory: directory.to_owned(),
            root,
            device,
            table: Mutex::default(),
            open_limit,
            usage: Arc::default(),
            journal,
            unseen_sync: Mutex::default(),
        })
    }

    /// The attributes of an inode, as the kernel gets them.
    pub(super) fn attributes(&self, number: u64, stat: &Stat) -> FileAttr {
        let time = |seconds: i64, nanos: i64| {
            let seconds = u64::try_from(seconds).unwrap_or_default();
            UNIX_EPOCH + Duration::new(seconds, u32::try_from(nanos).unwrap_or_default())
        };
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
            nlink: u32::try_from(self.links(stat)).unwrap_or(u32::MAX),
            uid: stat.st_uid,
            gid: stat.st_gid,
            rdev: u32::try_from(stat.st_rdev).unwrap_or_default(),
            blksize: u32::try_from(stat.st_blksize).unwrap_or_default(),
            flags: 0,
        }
    }

    /// The number of names that processes see: those in the trash do not count.
    #[allow(clippy::useless_conversion, reason = "the count has 32 bits on arm64")]
    fn links(&self, stat: &Stat) -> u64 {
        u64::from(stat.st_nlink).saturating_sub(self.journal.trash.links(stat.st_ino))
    }

    /// The inode with this number, if the kernel knows it.
    pub(super) fn get(&self, number: u64) -> io::Result<Arc<Inode>> {
        if number == ROOT {
            return Ok(Arc::clone(&self.root));
        }

        let mut table = self.table.lock();
        let known = table.known.get_mut(&number).ok_or(rustix::io::Errno::STALE)?;
        let handle = match &known.handle {
            Handle::Open(inode) => return Ok(Arc::clone(inode)),
            Handle::Closed(path) if self.is_at(number, path) => self.root.handle_of(path)?,
            Handle::Closed(_) => return Err(rustix::io::Errno::STALE.into()),
        };
        let inode = Inode::new(handle, Arc::clone(&known.image));
        known.handle = Handle::Open(Arc::clone(&inode));

        self.close_idle(&mut table);
        table.opened.push_back(number);
        Ok(inode)
    }

    /// The same; `None` if the inode is unknown or was removed.
    pub(super) fn existing(&self, number: u64) -> io::Result<Option<Arc<Inode>>> {
        match self.get(number) {
            Ok(inode) => Ok((self.links(&inode.stat()?) > 0).then_some(inode)),
            Err(error) if error.kind() == io::ErrorKind::StaleNetworkFileHandle => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn close_idle(&self, table: &mut Table) {
        for _ in 0..table.opened.len().saturating_sub(self.open_limit).min(CLOSE_ATTEMPTS) {
            let Some(number) = table.opened.pop_front() else { return };
            let Some(known) = table.known.get_mut(&number) else { continue };
            let Handle::Open(inode) = &known.handle else { continue };

            let last_path = || known.last_path.clone().filter(|path| self.is_at(number, path));
            let is_idle = Arc::strong_count(inode) == 1;
            match is_idle.then(|| self.path(inode).or_else(last_path)).flatten() {
                Some(path) => known.handle = Handle::Closed(path),
                None => table.opened.push_back(number),
            }
        }
    }

    /// Updates the paths of the closed inodes below a directory, after they were moved.
    pub(super) fn relocate(&self, directory: &Path) -> io::Result<()> {
        let entries = match fs::read_dir(self.directory.join(directory)) {
            // The node cannot use the files in it either.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => return Ok(()),
            entries => entries?,
        };
        for entry in entries {
            let entry = entry?;
            let path = directory.join(entry.file_name());
            if entry.file_type()?.is_dir() {
                self.relocate(&path)?;
            }

            let mut table = self.table.lock();
            if let Some(Known { handle: Handle::Closed(old), .. }) =
                table.known.get_mut(&entry.metadata()?.ino())
            {
                *old = path;
            }
        }
        Ok(())
    }

    /// Finds a name in a directory and adds a reference of the kernel.
    pub(super) fn look_up(&self, directory: &Inode, name: &OsStr) -> io::Result<Stat> {
        self.find(directory, name, SharedImage::default())
    }

    /// The same, with the image that the inode gets if it is not known.
    pub(super) fn find(&self, directory: &Inode, name: &OsStr, image: SharedImage) -> io::Result<Stat> {
        let inode = directory.child(name, image)?;
        let stat = inode.stat()?;
        if stat.st_dev != self.device {
            return Err(rustix::io::Errno::XDEV.into());
        }

        let mut table = self.table.lock();
        if let Some(known) = table.known.get_mut(&stat.st_ino) {
            known.lookups += 1;
            known.last_path = self.path(&inode);
        } else {
            let image = Arc::clone(&inode.image);
            table.known.insert(
                stat.st_ino,
                Known { handle: Handle::Open(inode), image, last_path: None, lookups: 1 },
            );
            self.close_idle(&mut table);
            table.opened.push_back(stat.st_ino);
        }
        Ok(stat)
    }

    /// The current path of an inode from the root; `None` when it has none.
    pub(super) fn path(&self, inode: &Inode) -> Option<PathBuf> {
        // Each fsync asks, and reading two links in `/proc` takes longer than all the rest of it.
        let mut place = inode.place.lock();
        if !place.as_ref().is_some_and(|(number, path)| self.is_at(*number, path)) {
            *place = self.place_of(inode);
        }
        place.as_ref().map(|(_, path)| path.clone())
    }

    fn place_of(&self, inode: &Inode) -> Option<(u64, PathBuf)> {
        let (root, path) = (fs::read_link(self.root.path()).ok()?, fs::read_link(inode.path()).ok()?);
        let path = path.strip_prefix(root).ok()?.to_owned();
        let number = inode.stat().ok()?.st_ino;
        self.is_at(number, &path).then_some((number, path))
    }

    fn is_at(&self, number: u64, path: &Path) -> bool {
        let there = rustix::fs::statat(&*self.root, path, AtFlags::SYMLINK_NOFOLLOW | AtFlags::EMPTY_PATH);
        there.is_ok_and(|there| there.st_ino == number)
    }

    pub(super) fn record(&self, number: u64, inode: &Inode, access: Access) {
        self.usage.record(number, access, &|| self.path(inode));
    }

    /// Removes references of the kernel. Inodes that a power failure could change are kept, removed ones by the trash.
    pub(super) fn forget(&self, number: u64, times: u64) {
        let known = &mut self.table.lock().known;
        let Some(entry) = known.get_mut(&number) else { return };
        entry.lookups = entry.lookups.saturating_sub(times);
        let is_unlinked = || match &entry.handle {
            Handle::Open(inode) => inode.stat().is_ok_and(|stat| self.links(&stat) == 0),
            Handle::Closed(_) => false,
        };
        if entry.lookups == 0 && (entry.image.lock().is_blank() || is_unlinked()) {
            known.remove(&number);
        }
    }

    /// The images of all inodes, ordered by number.
    pub(super) fn images(&self) -> Vec<(u64, SharedImage)> {
        self.table.lock().known.iter().map(|(number, known)| (*number, Arc::clone(&known.image))).collect()
    }
}

/// A page is read before it is overwritten. In a preallocated log the kernel would read ahead megabytes of zeros.
fn without_readahead(file: File) -> File {
    let _only_advice = rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::Random);
    file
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
