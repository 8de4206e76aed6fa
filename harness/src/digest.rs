//! SHA-256 of executables, so that a verdict identifies the tested build.

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

use anyhow::Context;
use sha2::{Digest, Sha256};

/// The SHA-256 of a file, in hexadecimal digits; of a folder that of the names and digests of its files.
pub(crate) fn of_file(path: &Path) -> anyhow::Result<String> {
    const CHUNK_BYTES: usize = 1 << 16;
    let cannot = || format!("cannot read {}", path.display());
    let mut hash = Sha256::new();
    if path.is_dir() {
        let entries = fs::read_dir(path).with_context(cannot)?;
        let mut paths: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
        paths.sort();
        for path in paths {
            hash.update(path.file_name().unwrap_or_default().as_encoded_bytes());
            hash.update(of_file(&path)?);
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
    let mut hash = Sha256::new();
    for text in texts {
        hash.update(text);
        hash.update([0]);
    }
    hex(hash)
}

fn hex(hash: Sha256) -> String {
    hash.finalize().iter().map(|byte| format!("{byte:02x}")).collect()
}
