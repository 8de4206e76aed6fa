//! What a container has written outside its volumes during the load, where no disk fault reaches it.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use machine::guardian;
use targets::Container;

use crate::digest;

/// A larger file is not a configuration that a start writes again, and is compared by its time alone.
const COMPARED_BYTES: u64 = 1 << 20;
/// So much of a file shows whether it is text.
const SAMPLE_BYTES: u64 = 4096;

/// How the folders begin that belong to one runtime, which keeps compiled code or counters there. A general name such as
/// `/var/cache` or `/var/log` says nothing: servers are configured to keep their write-ahead logs there.
const CACHE_FOLDERS: [&str; 5] =
    ["go-build", "hsperfdata_", ".npm", "node-compile-cache", "v8-compile-cache"];
/// Java unpacks native libraries at each start.
const CACHE_EXTENSIONS: [&str; 2] = ["pyc", "so"];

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

    /// With the times of their last change. Empty files hold no data; the mount points of files are among them.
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

/// Whether a file is a log or a cache, or the description says that it is scratch.
/// `stored` is its path on this machine.
pub(in crate::cluster) fn holds_no_data(container: &Container, inner: &Path, stored: &Path) -> bool {
    let is_cache_folder =
        |name: &std::ffi::OsStr| CACHE_FOLDERS.iter().any(|cache| name.to_string_lossy().starts_with(cache));

    inner.iter().any(is_cache_folder)
        || inner.extension().is_some_and(|extension| CACHE_EXTENSIONS.iter().any(|cache| extension == *cache))
        || container.scratch.iter().any(|pattern| pattern.matches(inner))
        || is_log(inner, stored)
}

/// Whether a test command has created a file.
pub(in crate::cluster) fn is_of_command(stored: &Path) -> bool {
    stored.metadata().is_ok_and(|file| guardian::Container::is_mode_of_command(file.mode()))
}

/// The name alone does not tell: write-ahead logs end in `.log` too. But these are binary, or lie beside other data.
fn is_log(inner: &Path, stored: &Path) -> bool {
    let name = crate::files::name(inner);
    let is_in_log_folder =
        inner.ancestors().skip(1).any(|folder| folder.ends_with("logs") || folder.ends_with("log"));
    let has_log_name =
        name.contains(".log") || [".out", ".err", "_log", "syslog"].iter().any(|end| name.ends_with(end));

    let mut sample = Vec::new();
    let is_read =
        File::open(stored).and_then(|file| file.take(SAMPLE_BYTES).read_to_end(&mut sample)).is_ok();
    is_in_log_folder && has_log_name && is_read && !sample.contains(&0)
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

    #[test]
    fn write_ahead_log_is_not_a_log() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for (inner, contents, expected) in [
            ("/opt/kafka/logs/server.log", "started\n", true),
            ("/opt/kafka/logs/000000.log", "\0\0\0\x01", false),
            ("/tmp/kraft-combined-logs/000000.log", "text", false),
            ("/var/log/nginx/access.log", "GET /\n", true),
            ("/var/log/db/appendonly.aof", "set a 1\n", false),
            ("/srv/wal.log", "set a 1\n", false),
        ] {
            std::fs::write(&file, contents).unwrap();
            assert_eq!(is_log(inner.as_ref(), file.path()), expected, "{inner}");
        }
    }
}
