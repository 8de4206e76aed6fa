//! The file operations of the log, as a trait so that the same code runs on real files and on a simulated
//! disk.
//!
//! A disk guarantees no more than POSIX: written data is durable after a sync of the file, and created,
//! renamed or removed names are durable after a sync of the directory.

use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

pub type Opened = io::Result<Box<dyn DiskFile>>;
/// Holds the lock on a directory until it is dropped.
pub type Lock = Box<dyn Send>;
/// Tells whether a background task has finished.
pub type IsFinished = Box<dyn Fn() -> bool + Send>;

/// A file system.
pub trait Disk: Send + Sync {
    fn is_directory(&self, path: &Path) -> bool;
    /// Creates a directory in an existing one.
    fn create_directory(&self, path: &Path) -> io::Result<()>;
    /// Makes the names in a directory durable.
    fn sync_directory(&self, path: &Path) -> io::Result<()>;
    fn list(&self, path: &Path) -> io::Result<Vec<PathBuf>>;
    /// Creates an empty file, or truncates an existing one.
    fn create(&self, path: &Path) -> Opened;
    fn open(&self, path: &Path) -> Opened;
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    fn remove(&self, path: &Path) -> io::Result<()>;
    fn lock(&self, path: &Path) -> Result<Lock, TryLockError>;
    /// Starts a background task.
    fn start(&self, work: Box<dyn FnOnce() + Send>) -> IsFinished;
}

pub trait DiskFile: Send {
    fn size(&self) -> io::Result<u64>;
    fn read_at(&self, bytes: &mut [u8], offset: u64) -> io::Result<()>;
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;
    /// Makes written data durable.
    fn sync(&self) -> io::Result<()>;
}

/// The files of the operating system.
pub(crate) struct RealDisk;

impl Disk for RealDisk {
    fn is_directory(&self, path: &Path) -> bool {
        path.is_dir()
    }

    fn create_directory(&self, path: &Path) -> io::Result<()> {
        fs::create_dir(path)
    }

    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        File::open(path)?.sync_all()
    }

    fn list(&self, path: &Path) -> io::Result<Vec<PathBuf>> {
        fs::read_dir(path)?.map(|entry| Ok(entry?.path())).collect()
    }

    fn create(&self, path: &Path) -> Opened {
        Ok(Box::new(File::options().read(true).write(true).create(true).truncate(true).open(path)?))
    }

    fn open(&self, path: &Path) -> Opened {
        Ok(Box::new(File::options().read(true).write(true).open(path)?))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn lock(&self, path: &Path) -> Result<Lock, TryLockError> {
        let options = File::options().write(true).create(true).truncate(false).open(path);
        let file = options.map_err(TryLockError::Error)?;
        file.try_lock().map(|()| Box::new(file) as Lock)
    }

    fn start(&self, work: Box<dyn FnOnce() + Send>) -> IsFinished {
        let thread = std::thread::spawn(work);
        Box::new(move || thread.is_finished())
    }
}

impl DiskFile for File {
    fn size(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn read_at(&self, bytes: &mut [u8], offset: u64) -> io::Result<()> {
        self.read_exact_at(bytes, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.write_all_at(bytes, offset)
    }

    fn sync(&self) -> io::Result<()> {
        self.sync_data()
    }
}
