//! SHA-256 of files. A run needs that of a program twice: to name the tested build, and to find its sites.
//!
//! Without SHA instructions in the processor, `aws_lc_rs` is much faster than `sha2`.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use aws_lc_rs::digest::{Context, SHA256};

/// A smaller file could change twice within the resolution of its times.
const LARGE_BYTES: u64 = 16 << 20;
const CHUNK_BYTES: usize = 1 << 16;

/// By the device, the inode and the time of the last change.
type Known = BTreeMap<(u64, u64, i64, i64), String>;
static KNOWN: Mutex<Known> = Mutex::new(BTreeMap::new());

/// In hexadecimal digits. A large file is read only once while it is unchanged.
pub fn of_file(path: &Path) -> io::Result<String> {
    let file = File::open(path)?;
    let about = file.metadata()?;
    if about.len() < LARGE_BYTES {
        return compute(file);
    }

    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    match known.entry((about.dev(), about.ino(), about.ctime(), about.ctime_nsec())) {
        Entry::Occupied(known) => Ok(known.get().clone()),
        Entry::Vacant(unknown) => Ok(unknown.insert(compute(file)?).clone()),
    }
}

fn compute(mut file: File) -> io::Result<String> {
    let mut hash = Context::new(&SHA256);
    let mut chunk = vec![0; CHUNK_BYTES];
    while let read @ 1.. = file.read(&mut chunk)? {
        hash.update(&chunk[..read]);
    }
    Ok(hex(hash))
}

/// That of all parts, one after the other.
pub fn of_bytes<'a>(parts: impl IntoIterator<Item = &'a [u8]>) -> String {
    let mut hash = Context::new(&SHA256);
    parts.into_iter().for_each(|part| hash.update(part));
    hex(hash)
}

fn hex(hash: Context) -> String {
    let digest = hash.finish();
    digest.as_ref().as_chunks().0.iter().map(|half| format!("{:032x}", u128::from_be_bytes(*half))).collect()
}
