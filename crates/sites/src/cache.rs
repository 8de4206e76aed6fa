//! Keeps the sites of a program in a folder that concurrent runs share.
//!
//! An entry is the digest of a list, followed by that list in JSON. JSON alone would accept a changed digit, and a wrong offset
//! corrupts a server. The entries that were used least recently make room for a new one. Deleting the folder is safe at any time.

use std::cmp::Reverse;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use internal::digest;
use internal::lists::Order;

use crate::Sites;

/// Raise this with each change of the stored types, and of the rules that choose or name sites.
const FORMAT: u32 = 3;

/// The size of all entries. The list of MongoDB has a third of it, and a release check needs those of two builds.
const LIMIT_BYTES: u64 = 256 << 20;
const SUFFIX: &str = ".sites";

pub(crate) struct Entry<'a> {
    folder: &'a Path,
    path: PathBuf,
}

impl<'a> Entry<'a> {
    pub(crate) fn new(folder: &'a Path, digest: &str) -> Self {
        Entry { folder, path: folder.join(format!("{digest}-{FORMAT}{SUFFIX}")) }
    }

    /// Returns `None` if the entry is missing or damaged.
    pub(crate) fn read(&self) -> Option<Sites> {
        let file = File::open(&self.path).ok()?;
        let _only_removed_sooner = file.set_modified(SystemTime::now());

        let text = io::read_to_string(file).ok()?;
        let (expected, list) = text.split_once('\n')?;
        (digest::of_bytes([list.as_bytes()]) == expected).then(|| serde_json::from_str(list).ok())?
    }

    pub(crate) fn write(&self, sites: &Sites) -> io::Result<()> {
        fs::create_dir_all(self.folder)?;

        // With the suffix, a file that a killed run has left counts as an entry, and is removed in its turn.
        let mut file = tempfile::Builder::new().suffix(SUFFIX).tempfile_in(self.folder)?;
        let list = serde_json::to_string(sites)?;
        write!(file, "{}\n{list}", digest::of_bytes([list.as_bytes()]))?;
        file.persist(&self.path)?;

        self.remove_others_beyond_limit()
    }

    /// This entry stays whatever its size, because the next run most likely needs it.
    fn remove_others_beyond_limit(&self) -> io::Result<()> {
        let entries = fs::read_dir(self.folder)?.flatten().filter_map(|entry| {
            let about = entry.metadata().ok().filter(fs::Metadata::is_file)?;
            let is_entry = entry.file_name().as_encoded_bytes().ends_with(SUFFIX.as_bytes());
            is_entry.then_some((entry.path(), about.modified().ok()?, about.len()))
        });
        let mut entries = Vec::from_iter(entries);
        entries.order_by_key(|(path, used, _)| (*path != self.path, Reverse(*used)));

        let mut total_bytes = 0;
        for (path, _, bytes) in entries {
            total_bytes += bytes;
            if total_bytes > LIMIT_BYTES && path != self.path {
                let _another_run_was_first = fs::remove_file(path);
            }
        }
        Ok(())
    }
}
