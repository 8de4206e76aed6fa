//! One image in the cache: a folder, named after its digest, with `root/` and `image.json`.
//!
//! `image.json` has three jobs. It describes the image, its time of change is the last use, and every user of the image holds a
//! shared lock on it.

use std::fs::{self, File, TryLockError};
use std::io::{self, BufReader, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use serde::{Deserialize, Serialize};

use crate::Image;
use crate::account::Owners;
use crate::archive::Archive;
use crate::config::Execution;
use crate::digest::Digest;
use crate::error::Result;
use crate::limits;
use crate::manifest::Packed;
use crate::unpack::unpack;

/// Raise it when the same image would be unpacked or described differently. Entries with another number are replaced.
const FORMAT: u32 = 1;
const METADATA: &str = "image.json";
const ROOT: &str = "root";

/// An image in the cache.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// See [`Image::id`].
    pub id: String,
    /// The size of the files in all its layers; 0 if another version of shakedown wrote the entry.
    pub size_bytes: u64,
    /// When it was last loaded.
    pub last_use: SystemTime,
    /// Whether a process holds it as an [`Image`].
    pub is_in_use: bool,
}

#[derive(Serialize, Deserialize)]
struct Metadata {
    format: u32,
    size_bytes: u64,
    config: Execution,
    owners: Owners,
}

impl Metadata {
    fn read(file: &File) -> Option<Self> {
        serde_json::from_reader(BufReader::new(file)).ok().filter(|metadata: &Self| metadata.format == FORMAT)
    }
}

/// Fills an empty folder.
pub(crate) fn write(folder: &Path, archive: &Archive, image: Packed) -> Result<()> {
    let root = folder.join(ROOT);
    fs::create_dir(&root)?;
    let unpacked = unpack(archive, &image.layers, &root, limits::TOTALS)?;

    let metadata = Metadata {
        format: FORMAT,
        size_bytes: unpacked.size_bytes,
        config: image.execution,
        owners: unpacked.owners,
    };
    Ok(fs::write(folder.join(METADATA), serde_json::to_vec(&metadata).map_err(io::Error::from)?)?)
}

/// The image, unless the folder is missing, damaged or of another format.
pub(crate) fn open(folder: &Path, id: &Digest) -> Result<Option<Image>> {
    let Some(file) = metadata_file(folder)? else { return Ok(None) };
    file.lock_shared()?;

    // The entry can have been removed, and even written again, before the lock was granted.
    let inode = file.metadata()?.ino();
    let is_current = folder.join(METADATA).metadata().is_ok_and(|current| current.ino() == inode);
    let root = folder.join(ROOT);
    let Some(metadata) = Metadata::read(&file).filter(|_| is_current && root.is_dir()) else {
        return Ok(None);
    };

    // A read-only cache is still of use.
    file.set_modified(SystemTime::now()).ok();

    let owners = Arc::new(metadata.owners);
    Ok(Some(Image {
        id: id.to_string(),
        root,
        config: metadata.config.into(),
        owners,
        _lock: Arc::new(file),
    }))
}

/// Does not count as a use.
pub(crate) fn describe(folder: &Path, id: &Digest) -> Entry {
    let file = File::open(folder.join(METADATA)).ok();
    let last_use = file.as_ref().and_then(|file| file.metadata().ok()?.modified().ok());
    Entry {
        id: id.to_string(),
        size_bytes: file.as_ref().and_then(Metadata::read).map_or(0, |metadata| metadata.size_bytes),
        last_use: last_use.unwrap_or(SystemTime::UNIX_EPOCH),
        is_in_use: file.is_some_and(|file| matches!(file.try_lock(), Err(TryLockError::WouldBlock))),
    }
}

/// Renames the folder, so that other processes see all of it or nothing. Returns `false` if the image is in use.
pub(crate) fn retire(folder: &Path, destination: &Path) -> Result<bool> {
    let file = metadata_file(folder)?;
    match file.as_ref().map_or(Ok(()), File::try_lock) {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => return Ok(false),
        Err(TryLockError::Error(error)) => return Err(error.into()),
    }

    match fs::rename(folder, destination) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error.into()),
        _ => Ok(true),
    }
}

fn metadata_file(folder: &Path) -> io::Result<Option<File>> {
    match File::open(folder.join(METADATA)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
