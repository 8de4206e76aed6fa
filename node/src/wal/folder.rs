//! The data directory: file operations, and errors that name the file and the next step for the operator.

use std::fmt;
use std::fs::TryLockError;
use std::io;
use std::io::ErrorKind::{self, InvalidInput, PermissionDenied, ReadOnlyFilesystem};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;

use super::disk::{Disk, DiskFile, Lock};
use crate::raft::NodeId;

const LOCK_FILE: &str = "LOCK";
/// Follows the name of a file that is not complete.
pub(super) const TEMPORARY_SUFFIX: &str = ".tmp";
/// The parent of a relative path with one component.
const CURRENT_DIRECTORY: &str = ".";

/// Why the write-ahead log cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum WalError {
    /// An operation of the operating system failed.
    #[error("cannot {operation} {}: {source}; check the disk and the permissions", path.display())]
    Io { operation: &'static str, path: PathBuf, source: io::Error },
    /// A file is in use by another process, or was written by another node or version of this server.
    #[error("{} {reason}", path.display())]
    Foreign { path: PathBuf, reason: String },
    /// Durable data is damaged or missing.
    #[error(
        "{} is corrupt at offset {offset}: {reason}; data that this node acknowledged may be lost", path.display()
    )]
    Corrupt { path: PathBuf, offset: u64, reason: String },
}

/// Adds the failed operation and the file to an error of the system, for messages such as "cannot open {path}".
fn cannot(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> WalError {
    move |source| WalError::Io { operation, path: path.to_owned(), source }
}

pub(crate) fn corrupt(path: &Path, offset: u64, reason: impl fmt::Display) -> WalError {
    WalError::Corrupt { path: path.to_owned(), offset, reason: reason.to_string() }
}

/// Compares the format version and the node in the header of a file with those of this server.
pub(super) fn check_origin(
    path: &Path,
    (found, owner): (u32, Option<NodeId>),
    (version, id): (u32, NodeId),
) -> Result<(), WalError> {
    let reason = if found != version {
        format!("has format version {found}, this server reads version {version}; use a matching server")
    } else if owner != Some(id) {
        let owner = owner.as_ref().map_or("unknown", NodeId::as_str);
        format!("belongs to node {owner}, not to {id}; give each node its own data directory")
    } else {
        return Ok(());
    };
    Err(WalError::Foreign { path: path.to_owned(), reason })
}

#[derive(Clone)]
pub struct Folder {
    pub(super) disk: Arc<dyn Disk>,
    directory: PathBuf,
}

impl Folder {
    pub fn new(disk: impl Disk + 'static, directory: &Path) -> Self {
        Self { disk: Arc::new(disk), directory: directory.to_owned() }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    /// Creates the directory and its missing parents, and makes their names durable.
    pub(crate) fn ensure(&self) -> Result<(), WalError> {
        self.ensure_directory(&self.directory)
    }

    /// Creates parents first and syncs each name before creating anything below it. So a directory that is
    /// not empty has a durable name.
    fn ensure_directory(&self, directory: &Path) -> Result<(), WalError> {
        let parent = match directory.parent() {
            None => return Ok(()),
            Some(_) if directory == Path::new(CURRENT_DIRECTORY) => return Ok(()),
            Some(parent) if parent.as_os_str().is_empty() => Path::new(CURRENT_DIRECTORY),
            Some(parent) => parent,
        };
        if self.disk.is_directory(directory) {
            // A killed process may have created the directory without syncing its name.
            let is_new = self.disk.list(directory).is_ok_and(|found| found.is_empty());
            return if is_new { self.sync_existing_name(parent) } else { Ok(()) };
        }
        self.ensure_directory(parent)?;
        match self.disk.create_directory(directory) {
            Err(error) if error.kind() != ErrorKind::AlreadyExists || !self.disk.is_directory(directory) => {
                Err(cannot("create directory", directory)(error))
            }
            _ => self.disk.sync_directory(parent).map_err(cannot("sync directory", parent)),
        }
    }

    /// Syncs the name of an existing empty directory, which an earlier process or an operator has created.
    /// The parent of an operator's directory may be inaccessible, and a read-only file system has nothing to
    /// sync.
    fn sync_existing_name(&self, parent: &Path) -> Result<(), WalError> {
        match self.disk.sync_directory(parent) {
            Err(error) if [PermissionDenied, ReadOnlyFilesystem, InvalidInput].contains(&error.kind()) => {
                Ok(())
            }
            saved => saved.map_err(cannot("sync directory", parent)),
        }
    }

    /// Locks the directory against other processes.
    pub fn lock(&self) -> Result<Lock, WalError> {
        let path = self.path(LOCK_FILE);
        let reason = "is locked by another process; stop it, or give this node another data directory";
        match self.disk.lock(&path) {
            Ok(lock) => Ok(lock),
            Err(TryLockError::WouldBlock) => Err(WalError::Foreign { path, reason: reason.into() }),
            Err(TryLockError::Error(source)) => Err(cannot("lock", &path)(source)),
        }
    }

    /// Makes the names in the directory durable.
    pub fn sync(&self) -> Result<(), WalError> {
        self.disk.sync_directory(&self.directory).map_err(cannot("sync directory", &self.directory))
    }

    /// The files with this suffix, sorted by name.
    pub(crate) fn ending_with(&self, suffix: &str) -> Result<Vec<PathBuf>, WalError> {
        let mut found = self.disk.list(&self.directory).map_err(cannot("list directory", &self.directory))?;
        found.retain(|path| name_of(path).ends_with(suffix));
        found.sort();
        Ok(found)
    }

    pub(super) fn create(&self, path: PathBuf) -> Result<File, WalError> {
        Ok(File { handle: self.disk.create(&path).map_err(cannot("open", &path))?, path, size: 0 })
    }

    pub(super) fn open(&self, path: &Path) -> Result<File, WalError> {
        let handle = self.disk.open(path).map_err(cannot("open", path))?;
        Ok(File { size: handle.size().map_err(cannot("read", path))?, handle, path: path.to_owned() })
    }

    pub fn read(&self, path: &Path) -> Result<Bytes, WalError> {
        self.open(path).and_then(|file| file.read(file.size))
    }

    /// Writes a file durably. It has its name only when it is complete.
    pub(crate) fn save(&self, path: &Path, bytes: &[u8]) -> Result<(), WalError> {
        let temporary = self.create(with_suffix(path, TEMPORARY_SUFFIX))?;
        temporary.write_durably(bytes, 0)?;
        self.rename(&temporary.path, path)?;
        self.sync()
    }

    pub fn rename(&self, from: &Path, to: &Path) -> Result<(), WalError> {
        self.disk.rename(from, to).map_err(cannot("rename", from))
    }

    pub(super) fn remove(&self, paths: impl IntoIterator<Item = PathBuf>) -> Result<(), WalError> {
        paths.into_iter().try_for_each(|path| self.disk.remove(&path).map_err(cannot("remove", &path)))
    }
}

/// An open file of a data directory.
pub(super) struct File {
    handle: Box<dyn DiskFile>,
    pub(super) path: PathBuf,
    /// The size when it was opened or filled with zeros.
    pub(super) size: u64,
}

impl File {
    /// Reads the first `length` bytes.
    pub(super) fn read(&self, length: u64) -> Result<Bytes, WalError> {
        let mut bytes = vec![0; length as usize];
        self.handle.read_at(&mut bytes, 0).map_err(cannot("read", &self.path))?;
        Ok(bytes.into())
    }

    /// Writes without a sync.
    pub(super) fn write(&self, bytes: &[u8], offset: u64) -> Result<(), WalError> {
        self.handle.write_at(bytes, offset).map_err(cannot("write", &self.path))
    }

    pub(super) fn sync(&self) -> Result<(), WalError> {
        self.handle.sync().map_err(cannot("sync", &self.path))
    }

    pub(super) fn write_durably(&self, bytes: &[u8], offset: u64) -> Result<(), WalError> {
        self.write(bytes, offset).and_then(|()| self.sync())
    }
}

pub(super) fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    path.with_file_name(format!("{}{suffix}", name_of(path)))
}

pub(crate) fn name_of(path: &Path) -> &str {
    path.file_name().and_then(|name| name.to_str()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Rng, SimulatedDisk};

    /// Creates a directory and a file in it, durably.
    fn save(disk: &SimulatedDisk, directory: &Path) -> Result<(), WalError> {
        let folder = Folder::new(disk.clone(), directory);
        folder.ensure()?;
        folder.create(folder.path("file"))?.sync()?;
        folder.sync()
    }

    #[test]
    fn file_in_a_new_directory_survives_a_power_failure_after_an_earlier_crash() {
        for directory in ["/data", "data", "a/b", "./a/b", "/a/b/c", "/srv/node/1/data/log"].map(Path::new) {
            for (seed, operations) in
                (0..20).flat_map(|seed| (0..24).map(move |operations| (seed, operations)))
            {
                let disk = SimulatedDisk::new(Rng::new(seed));
                disk.state().power_left = Some(operations);
                let was_saved = save(&disk, directory).is_ok();
                // The first process was killed: its writes are in the page cache, and the second process
                // continues.
                disk.repair();
                if !was_saved {
                    save(&disk, directory).expect("a disk that works");
                }
                disk.lose_power();
                let folder = Folder::new(disk, directory);
                let found = folder.ending_with("file").expect("a disk that works");
                assert_eq!(found, [folder.path("file")], "{seed} {operations}");
            }
        }
    }

    #[test]
    fn data_directory_below_a_file_is_an_error_that_names_the_path() {
        let directory = tempfile::tempdir().expect("a directory");
        let file = directory.path().join("file");
        std::fs::write(&file, "").expect("a file");
        for path in [file.clone(), file.join("data"), file.join("a/b")] {
            let refused = Folder::new(super::super::RealDisk, &path).ensure();
            let Err(WalError::Io { path, source, .. }) = refused else { panic!("{refused:?}") };
            assert!(path.starts_with(&file), "{}", path.display());
            assert_ne!(source.kind(), ErrorKind::NotFound);
        }
    }
}
