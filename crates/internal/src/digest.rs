//! SHA-256, in hexadecimal digits.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use sha2::{Digest, Sha256};

/// A smaller file could change twice within the resolution of its times.
const LARGE_BYTES: u64 = 16 << 20;
const CHUNK_BYTES: usize = 1 << 16;

/// By the device, the inode and the time of the last change.
type Known = BTreeMap<(u64, u64, i64, i64), String>;
static KNOWN: Mutex<Known> = Mutex::new(BTreeMap::new());

/// The digest of bytes that arrive in parts.
#[derive(Default)]
pub struct Hasher(Sha256);

impl Hasher {
    pub fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    pub fn finish(self) -> String {
        self.0.finalize().iter().map(|byte| format!("{byte:02x}")).collect()
    }
}

/// A large file is read only once while it is unchanged. A run needs the digest of a program twice: to name the tested build, and
/// to find its sites.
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
    let mut hash = Hasher::default();
    let mut chunk = vec![0; CHUNK_BYTES];
    while let read @ 1.. = file.read(&mut chunk)? {
        hash.update(&chunk[..read]);
    }
    Ok(hash.finish())
}

/// The digest of all parts, one after the other.
pub fn of_bytes<'a>(parts: impl IntoIterator<Item = &'a [u8]>) -> String {
    let mut hash = Hasher::default();
    parts.into_iter().for_each(|part| hash.update(part));
    hash.finish()
}
