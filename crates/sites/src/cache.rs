//! Keeps the sites of a program in a folder that concurrent runs share.
//!
//! An entry is the digest of a list, followed by that list in JSON. JSON alone would accept a changed digit, and a wrong offset
//! corrupts a server. Entries are never removed; deleting the folder is safe at any time.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

use crate::{Sites, digest};

/// Raise this with each change of the stored types, and of the rules that choose or name sites.
const FORMAT: u32 = 2;

pub(crate) struct Entry<'a> {
    folder: &'a Path,
    path: PathBuf,
}

impl<'a> Entry<'a> {
    pub(crate) fn new(folder: &'a Path, digest: &str) -> Self {
        Entry { folder, path: folder.join(format!("{digest}-{FORMAT}.sites")) }
    }

    /// Returns `None` if the entry is missing or damaged.
    pub(crate) fn read(&self) -> Option<Sites> {
        let text = fs::read_to_string(&self.path).ok()?;
        let (expected, list) = text.split_once('\n')?;

        (digest::of_bytes([list.as_bytes()]) == expected).then(|| serde_json::from_str(list).ok())?
    }

    pub(crate) fn write(&self, sites: &Sites) -> io::Result<()> {
        fs::create_dir_all(self.folder)?;
        let mut file = NamedTempFile::new_in(self.folder)?;

        let list = serde_json::to_string(sites)?;
        write!(file, "{}\n{list}", digest::of_bytes([list.as_bytes()]))?;
        file.persist(&self.path)?;
        Ok(())
    }
}
