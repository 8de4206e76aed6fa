//! Compares, copies and removes data directories that no process uses. Holes cost no time, because servers
//! preallocate far more than they write.

use std::collections::{BTreeMap, HashMap};
use std::fs::{self, File, Metadata, Permissions};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt, lchown, symlink};
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, FileType, Mode, SeekFrom, mknodat, seek};
use rustix::io::Errno;
use walkdir::WalkDir;

use super::image::{PAGE_BYTES, read_up_to};
use super::xattr;

const BLOCK_BYTES: u64 = 128 << 10;
const ZERO_PAGE: [u8; PAGE_BYTES as usize] = [0; PAGE_BYTES as usize];

/// Everything below a directory, by its path from there. A directory comes before its entries.
pub fn entries(root: &Path) -> io::Result<BTreeMap<PathBuf, Metadata>> {
    let mut all = BTreeMap::new();
    for entry in WalkDir::new(root).min_depth(1) {
        let entry = entry?;
        all.insert(entry.relative_path().to_owned(), fs::symlink_metadata(entry.path())?);
    }
    Ok(all)
}

/// A hash of the type, mode, owner and contents of each entry. It is valid only in this process.
pub(super) fn digests(root: &Path) -> io::Result<BTreeMap<PathBuf, u64>> {
    let mut all = BTreeMap::new();
    for (path, metadata) in entries(root)? {
        let mut hasher = DefaultHasher::new();
        (metadata.mode(), metadata.uid()).hash(&mut hasher);

        if metadata.is_symlink() {
            fs::read_link(root.join(&path))?.hash(&mut hasher);
        } else if metadata.is_file() {
            metadata.len().hash(&mut hasher);
            each_page(&root.join(&path), metadata.len(), |offset, page| {
                (offset, page).hash(&mut hasher);
                Ok(())
            })?;
        }
        all.insert(path, hasher.finish());
    }
    Ok(all)
}

/// Copies a directory with its modes, hard links, holes, extended attributes and modification times.
pub fn copy(from: &Path, to: &Path) -> io::Result<()> {
    let mut all = entries(from)?;
    all.insert(PathBuf::new(), from.metadata()?);

    let mut first_names = HashMap::new();
    for (path, metadata) in &all {
        let source = from.join(path);
        let target = to.join(path);

        if metadata.is_dir() {
            fs::create_dir_all(&target)?;
        } else if let Some(first) = first_names.insert(metadata.ino(), target.clone()) {
            fs::hard_link(first, &target)?;
        } else if metadata.is_symlink() {
            symlink(fs::read_link(&source)?, &target)?;
        } else if metadata.is_file() {
            let file = File::create_new(&target)?;
            file.set_len(metadata.len())?;
            each_page(&source, metadata.len(), |offset, page| file.write_all_at(page, offset))?;
        } else {
            let mode = metadata.mode();
            mknodat(CWD, &target, FileType::from_raw_mode(mode), Mode::from_raw_mode(mode), metadata.rdev())?;
        }
    }

    // New entries change the time of their directory, and its mode may forbid them.
    for (path, metadata) in all.iter().rev().filter(|(_, metadata)| metadata.is_dir() || metadata.is_file()) {
        let target = to.join(path);
        xattr::copy(&from.join(path), &target);
        File::open(&target)?.set_modified(metadata.modified()?)?;
        fs::set_permissions(&target, metadata.permissions())?;
    }
    Ok(())
}

/// A [`copy`] from which a server can start, also under another account than that of shakedown.
pub fn copy_with_owners(from: &Path, to: &Path) -> io::Result<()> {
    copy(from, to)?;

    let own = to.metadata()?;
    for (path, metadata) in entries(from)?.into_iter().chain([(PathBuf::new(), from.metadata()?)]) {
        if (metadata.uid(), metadata.gid()) != (own.uid(), own.gid()) {
            lchown(to.join(path), Some(metadata.uid()), Some(metadata.gid()))?;
        }
    }
    Ok(())
}

/// Removes a directory if it exists, also with directories in it that cannot be written or read.
pub fn remove(root: &Path) -> io::Result<()> {
    match fs::remove_dir_all(root) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            // The walk yields a directory before it opens it.
            for entry in WalkDir::new(root) {
                let entry = entry?;
                if entry.file_type().is_dir() {
                    fs::set_permissions(entry.path(), Permissions::from_mode(0o700))?;
                }
            }
            fs::remove_dir_all(root)
        }
        removed => removed,
    }
}

/// Visits the pages of a file that are not all zeros, with their offsets.
fn each_page(
    path: &Path,
    length: u64,
    mut visit: impl FnMut(u64, &[u8]) -> io::Result<()>,
) -> io::Result<()> {
    // An empty lock file may have a mode that forbids reading.
    if length == 0 {
        return Ok(());
    }

    let file = File::open(path)?;
    // Pages that are read ahead count as data, also in a preallocated file.
    rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::Random)?;

    let mut block = vec![0; length.min(BLOCK_BYTES) as usize];
    let mut offset = 0;
    while offset < length {
        offset = match seek(&file, SeekFrom::Data(offset)) {
            Err(Errno::NXIO) => break,
            data => data? / PAGE_BYTES * PAGE_BYTES,
        };

        let count = read_up_to(&file, &mut block, offset)?;
        for page in block[..count].chunks(ZERO_PAGE.len()) {
            if *page != ZERO_PAGE[..page.len()] {
                visit(offset, page)?;
            }
            offset += PAGE_BYTES;
        }
    }
    Ok(())
}
