//! What a container has written outside its volumes during the load, where no disk fault reaches it.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use machine::guardian;

use crate::digest;

/// A larger file is not a configuration that a start writes again, and is compared by its time alone.
const COMPARED_BYTES: u64 = 1 << 20;

/// A file or folder of this machine that a container can write to.
pub(super) struct Watched {
    stored: PathBuf,
    inner: PathBuf,
    remembered: BTreeMap<PathBuf, Version>,
}

#[derive(PartialEq, Eq)]
struct Version {
    /// A program cannot set this time back.
    changed: (i64, i64),
    digest: Option<String>,
}

impl Watched {
    pub(super) fn new(stored: &Path, inner: &Path) -> Self {
        let mut watched =
            Self { stored: stored.to_owned(), inner: inner.to_owned(), remembered: BTreeMap::new() };

        // It may be the copy of a whole image, which is not worth reading.
        let version = |(file, changed)| (file, Version { changed, digest: None });
        watched.remembered = watched.files().into_iter().map(version).collect();
        watched
    }

    pub(super) fn remember(&mut self) {
        for (file, changed) in self.files() {
            if self.remembered.get(&file).is_none_or(|known| known.changed != changed) {
                self.remembered.insert(file.clone(), Version { changed, digest: small_digest(&file) });
            }
        }
    }

    /// The paths in the container and on this machine of the files that differ from those remembered.
    pub(super) fn changes(&self) -> Vec<(PathBuf, PathBuf)> {
        let is_same = |file: &Path, changed| {
            let Some(known) = self.remembered.get(file) else { return false };
            known.changed == changed || known.digest.is_some() && known.digest == small_digest(file)
        };
        let with_inner_path = |(file, _): (PathBuf, _)| {
            let rest = file.strip_prefix(&self.stored).expect("invariant: it is below it");
            (self.inner.components().chain(rest.components()).collect(), file)
        };
        self.files()
            .into_iter()
            .filter(|(file, changed)| !is_same(file, *changed))
            .map(with_inner_path)
            .collect()
    }

    /// With the times of their last change. Empty files are left out, because the mount points of files are among them.
    fn files(&self) -> Vec<(PathBuf, (i64, i64))> {
        let mut files = Vec::new();
        let mut unread = vec![self.stored.clone()];

        // The node runs, so entries can disappear meanwhile.
        while let Some(path) = unread.pop() {
            match path.symlink_metadata() {
                Ok(metadata) if metadata.is_dir() => unread.extend(crate::files::entries(&path)),
                Ok(metadata) if metadata.is_file() && metadata.len() > 0 => {
                    files.push((path, (metadata.ctime(), metadata.ctime_nsec())));
                }
                _ => {}
            }
        }
        files
    }
}

fn small_digest(file: &Path) -> Option<String> {
    file.metadata()
        .ok()
        .filter(|metadata| metadata.len() <= COMPARED_BYTES)
        .and_then(|_| digest::of_file(file).ok())
}

/// Whether a test command has created a file.
pub(in crate::cluster) fn is_of_command(stored: &Path) -> bool {
    stored.metadata().is_ok_and(|file| guardian::Container::is_mode_of_command(file.mode()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files;

    #[test]
    fn file_that_is_written_again_with_the_same_contents_has_not_changed() {
        let dir = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| files::write(&dir.path().join(name), text).unwrap();
        write("of-image", "a");
        let mut watched = Watched::new(dir.path(), "/srv".as_ref());
        write("server.conf", "a");
        write("wal/1", "a");
        watched.remember();

        // The clock of file times is coarse.
        watched
            .remembered
            .values_mut()
            .filter(|known| known.digest.is_some())
            .for_each(|known| known.changed.0 -= 1);
        write("server.conf", "a");
        write("wal/1", "b");
        write("wal/2", "a");
        write("lock", "");

        let mut changed = Vec::from_iter(watched.changes().into_iter().map(|(inner, _)| inner));
        changed.sort();
        assert_eq!(changed, ["/srv/wal/1", "/srv/wal/2"].map(PathBuf::from));
    }
}
