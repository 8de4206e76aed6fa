//! SHA-256 of executables, so that a verdict identifies the tested build.
//!
//! Every run hashes tens of megabytes. Without SHA instructions in the processor, `aws_lc_rs` is much faster than `sha2`.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::Context;
use aws_lc_rs::digest::{self, SHA256};
use parking_lot::Mutex;

/// The SHA-256 of a file, in hexadecimal digits; of a folder that of the names and digests of its files.
///
/// Several roles often have one program, so a large file is read only once while it is unchanged.
pub(crate) fn of_file(path: &Path) -> anyhow::Result<String> {
    /// A smaller file could change twice within the resolution of its times.
    const LARGE_BYTES: u64 = 16 << 20;
    /// By the device, the inode and the time of the last change.
    type Known = BTreeMap<(u64, u64, i64, i64), String>;
    static KNOWN: Mutex<Known> = Mutex::new(BTreeMap::new());

    let Some(file) = path.metadata().ok().filter(|file| file.is_file() && file.len() >= LARGE_BYTES) else {
        return compute(path);
    };
    let identity = (file.dev(), file.ino(), file.ctime(), file.ctime_nsec());
    match KNOWN.lock().entry(identity) {
        Entry::Occupied(known) => Ok(known.get().clone()),
        Entry::Vacant(unknown) => Ok(unknown.insert(compute(path)?).clone()),
    }
}

fn compute(path: &Path) -> anyhow::Result<String> {
    const CHUNK_BYTES: usize = 1 << 16;
    let cannot = || format!("cannot read {}", path.display());
    let mut hash = digest::Context::new(&SHA256);
    if path.is_dir() {
        let entries = fs::read_dir(path).with_context(cannot)?;
        let mut paths: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
        paths.sort();
        for path in paths {
            hash.update(path.file_name().unwrap_or_default().as_encoded_bytes());
            hash.update(of_file(&path)?.as_bytes());
        }
    } else {
        let (mut file, mut chunk) = (File::open(path).with_context(cannot)?, vec![0; CHUNK_BYTES]);
        while let read @ 1.. = file.read(&mut chunk).with_context(cannot)? {
            hash.update(&chunk[..read]);
        }
    }
    Ok(hex(hash))
}

/// The SHA-256 of several texts, in hexadecimal digits.
pub(crate) fn of_texts<'a>(texts: impl IntoIterator<Item = &'a str>) -> String {
    let mut hash = digest::Context::new(&SHA256);
    for text in texts {
        hash.update(text.as_bytes());
        hash.update(&[0]);
    }
    hex(hash)
}

fn hex(hash: digest::Context) -> String {
    hash.finish().as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digest_of_a_file_is_that_of_sha256sum() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, "a".repeat(1_000_000)).unwrap();

        // FIPS 180-2, appendix B.3.
        let expected = "cdc76e5c9914fb9281a1c7e284d73e67f1809a48a497200e046d39ccc7112cd0";
        assert_eq!(of_file(file.path()).unwrap(), expected);
    }
}
