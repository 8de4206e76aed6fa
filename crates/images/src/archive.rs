//! The files of a saved image, in a folder or in a tar file. Opening one reads only headers, so its size does not matter.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, Read, Seek};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::compression::{self, Compression};
use crate::error::Result;
use crate::limits::{self, HeaderBudget};
use crate::{ImageError, paths};

const TAR_MAGIC: &[u8] = b"ustar";
const TAR_MAGIC_OFFSET: usize = 257;

pub(crate) enum Archive {
    Folder(PathBuf),
    Tar { file: Arc<File>, members: HashMap<PathBuf, Member> },
}

pub(crate) enum Member {
    File {
        offset: u64,
        size: u64,
    },
    /// `docker save` stores a repeated layer as a symbolic link.
    Link(PathBuf),
}

/// A part of a file, with its own position.
pub(crate) struct Blob {
    file: Arc<File>,
    offset: u64,
    left_bytes: u64,
}

/// Whether a path leads to an OCI layout, a tar file or a compressed file.
pub(crate) fn is_recognized(path: &Path) -> bool {
    if !path.is_file() {
        return path.join("oci-layout").is_file();
    }

    let Ok(start) = File::open(path).and_then(|file| start_of(&file)) else { return false };
    start.ends_with(TAR_MAGIC) || Compression::of(&start) != Compression::None
}

pub(crate) fn is_compressed(file: &File) -> io::Result<bool> {
    Ok(Compression::of(&start_of(file)?) != Compression::None)
}

fn start_of(file: &File) -> io::Result<Vec<u8>> {
    let mut start = vec![0; TAR_MAGIC_OFFSET + TAR_MAGIC.len()];
    let length = file.read_at(&mut start, 0)?;
    start.truncate(length);
    Ok(start)
}

impl Archive {
    /// Decompresses a tar file into a file without a name in `scratch`, because its members are read in any order.
    pub(crate) fn of_compressed(file: File, scratch: &Path) -> Result<Self> {
        let limit_mib = limits::TOTALS.size_mib;
        let mut plain = tempfile::tempfile_in(scratch)?;

        let size = io::copy(&mut compression::decompressed(file)?.take((limit_mib << 20) + 1), &mut plain)?;
        if size > limit_mib << 20 {
            return Err(ImageError::too_large(format!("it has more than {limit_mib} MiB")));
        }
        Self::of_tar(plain)
    }

    pub(crate) fn of_tar(mut file: File) -> Result<Self> {
        if !start_of(&file)?.ends_with(TAR_MAGIC) {
            let message = "it is not a tar file; write one with `docker save -o FILE NAME`";
            return Err(ImageError::Refused(message.into()));
        }

        file.rewind()?;
        let members = members(&file)?;
        Ok(Self::Tar { file: Arc::new(file), members })
    }

    /// A file by the name that a manifest has for it.
    pub(crate) fn open(&self, name: &str) -> Result<Option<Blob>> {
        let name = paths::clean(name.as_bytes());
        match self {
            Self::Folder(folder) => {
                // Opening a named pipe would wait for ever.
                let path = folder.join(name);
                if !path.is_file() {
                    return Ok(None);
                }

                let file = File::open(path)?;
                Ok(Some(Blob { left_bytes: file.metadata()?.len(), file: Arc::new(file), offset: 0 }))
            }
            Self::Tar { file, members } => {
                let name = paths::follow_links(&name, |path| match members.get(path) {
                    Some(Member::Link(target)) => Ok(Some(target.clone())),
                    _ => Ok(None),
                })?;

                let Some(&Member::File { offset, size }) = members.get(&name) else { return Ok(None) };
                Ok(Some(Blob { file: Arc::clone(file), offset, left_bytes: size }))
            }
        }
    }

    pub(crate) fn read_json(&self, name: &str) -> Result<Option<Vec<u8>>> {
        let Some(mut blob) = self.open(name)? else { return Ok(None) };
        if blob.left_bytes > limits::JSON_MIB << 20 {
            return Err(ImageError::too_large(format!("{name} has more than {} MiB", limits::JSON_MIB)));
        }

        let mut bytes = Vec::new();
        blob.read_to_end(&mut bytes)?;
        Ok(Some(bytes))
    }
}

fn members(file: &File) -> Result<HashMap<PathBuf, Member>> {
    let file_size = file.metadata()?.len();
    let budget = HeaderBudget::default();
    let mut tar = tar::Archive::new(budget.watch(file));
    let mut entries = tar.entries_with_seek()?;
    let mut members = HashMap::new();

    for _ in 0..=limits::ARCHIVE_FILES {
        let Some(entry) = budget.next(&mut entries).transpose()? else { return Ok(members) };
        let name = entry.path_bytes();
        let target = entry.link_name_bytes().unwrap_or_default();
        if name.len() + target.len() > limits::PATH_BYTES {
            return Err(ImageError::damaged(format!("a name has more than {} bytes", limits::PATH_BYTES)));
        }

        let offset = entry.raw_file_position();
        let member = match entry.header().entry_type() {
            tar::EntryType::Regular if offset.saturating_add(entry.size()) > file_size => {
                return Err(ImageError::damaged("the archive is truncated"));
            }
            tar::EntryType::Regular => Member::File { offset, size: entry.size() },
            tar::EntryType::Symlink => Member::Link(entry.link_name()?.unwrap_or_default().into()),
            tar::EntryType::Link => Member::Link(Path::new("/").join(paths::clean(&target))),
            _ => continue,
        };
        members.insert(paths::clean(&name), member);
    }
    Err(ImageError::too_large(format!("the archive has more than {} files", limits::ARCHIVE_FILES)))
}

impl Read for Blob {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let wanted = self.left_bytes.min(buffer.len() as u64) as usize;
        let length = self.file.read_at(&mut buffer[..wanted], self.offset)?;
        self.offset += length as u64;
        self.left_bytes -= length as u64;
        Ok(length)
    }
}
