//! The store of runs: `STORE/<run_id>/`, written as `<run_id>.partial` and renamed when complete. Nothing is overwritten.

pub(crate) mod fault_name;
pub(crate) mod private_keys;
mod record;
pub(crate) mod redact;
pub(crate) mod system_files;
pub(crate) mod terms;
pub mod withheld;

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use checker::{RunOutcome, Verdict};
use flate2::Compression;
use flate2::write::GzEncoder;
use history::{NodeId, RunPaths};
use judge::run::stored::read_verdict;
use rustix::fs::{FallocateFlags, SeekFrom, fallocate, seek};
use rustix::io::Errno;
use serde::Serialize;
use serde::de::DeserializeOwned;
use walkdir::WalkDir;

pub(crate) use self::record::{Demand, Evidence, Offer, RecordedAccess, TypedOption};
pub use self::record::{Record, RecordedOptions, SweepOptions};
pub use self::redact::directory as redact_directory;
use crate::{files, own_files};

/// The maximum size of the kept data directories of a run, in bytes. Larger ones are removed, with a note.
pub(crate) const DATA_LIMIT_BYTES: u64 = 256 << 20;
/// The maximum number of runs with one plan.
const ATTEMPT_LIMIT: u32 = 100_000;

/// The present path of the history of a run: at the end of the run the history is compressed and its directory is renamed.
pub fn history_by_now(path: &Path) -> PathBuf {
    if path.exists() {
        return path.to_owned();
    }
    let dir = path.parent().unwrap_or(path);
    let ended = dir.to_str().and_then(|dir| dir.strip_suffix(PARTIAL)).map_or(dir, Path::new);
    let histories = [dir, ended].map(|dir| RunPaths::new(dir).history());
    histories.into_iter().find(|history| history.exists()).unwrap_or_else(|| path.to_owned())
}

/// The suffix of the directory of an unfinished run.
pub const PARTIAL: &str = ".partial";
/// The suffix of the directory of a run that is being deleted.
pub const REMOVED: &str = ".removed";
/// The link to the newest run of a store.
pub(crate) const LATEST: &str = "latest";
/// The length of the digest in the id of a plan, in hexadecimal digits.
pub(crate) const ID_DIGITS: usize = 12;
/// The file in the directory of an unfinished run that its process keeps locked.
pub(crate) const LOCK: &str = "lock";

/// Whether a directory is named as a run is: `TARGET-WORKLOAD-DIGEST-NUMBER`, with or without a suffix.
pub fn is_run_name(name: &str) -> bool {
    let id = name.trim_end_matches(REMOVED).trim_end_matches(PARTIAL);
    let [number, digest, _] = Vec::from_iter(id.rsplitn(3, '-'))[..] else { return false };
    number.parse::<u32>().is_ok() && digest.len() == ID_DIGITS && u64::from_str_radix(digest, 16).is_ok()
}

/// Whether a process still writes to the directory of an unfinished run.
pub fn is_being_written(partial: &Path) -> bool {
    match fs::File::options().write(true).open(partial.join(LOCK)) {
        Ok(lock) => lock.try_lock().is_err(),
        Err(error) => error.kind() != io::ErrorKind::NotFound,
    }
}

/// Whether that is certain. It is not if the lock cannot be tried.
pub fn is_locked(run: &Path) -> bool {
    let lock = fs::File::options().write(true).open(run.join(LOCK));
    lock.is_ok_and(|lock| matches!(lock.try_lock(), Err(fs::TryLockError::WouldBlock)))
}

/// A run directory that is being written.
#[derive(Debug)]
pub struct OpenRun {
    store: PathBuf,
    pub(crate) run_id: String,
    pub paths: RunPaths,
    _lock: fs::File,
}

impl OpenRun {
    /// Creates the directory of the next run with a plan.
    pub fn create(store: &Path, plan_id: &str) -> anyhow::Result<Self> {
        fs::create_dir_all(store).with_context(|| {
            format!("cannot create the store {}; choose another with --out", store.display())
        })?;
        let store = store.canonicalize().with_context(|| format!("cannot resolve {}", store.display()))?;
        for attempt in 1..=ATTEMPT_LIMIT {
            let run_id = format!("{plan_id}-{attempt}");
            if store.join(&run_id).exists() {
                continue;
            }
            let partial = store.join(format!("{run_id}{PARTIAL}"));
            match fs::create_dir(&partial) {
                // Another run may have finished since the check above.
                Ok(()) if store.join(&run_id).exists() => fs::remove_dir(&partial)?,
                Ok(()) => {
                    let path = partial.join(LOCK);
                    let lock = fs::File::create(&path)
                        .with_context(|| format!("cannot create {}", path.display()))?;
                    // Some file systems have no locks. There `prune` finds none either, and leaves the run alone.
                    let _unsupported = lock.try_lock();
                    return Ok(Self { store, run_id, paths: RunPaths::new(partial), _lock: lock });
                }
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                Err(error) => {
                    return Err(error).with_context(|| {
                        format!("cannot create {}; choose another store with --out", partial.display())
                    });
                }
            }
        }
        bail!(
            "{} already has {ATTEMPT_LIMIT} runs of {plan_id}; choose another store with --out",
            store.display()
        )
    }

    /// Renames the directory to its final name and points `latest` at it. If `latest` cannot be changed, the run is complete all
    /// the same, and the second value is the reason.
    pub(crate) fn finish(self) -> anyhow::Result<(RunPaths, Option<String>)> {
        let whole = self.store.join(&self.run_id);
        let latest = self.store.join(LATEST);
        // A process id is not unique if machines or containers share the store.
        let link = self.store.join(format!(".latest.{}", self.run_id));
        let _absent = fs::remove_file(&link);
        let cannot = |error: &io::Error| format!("cannot point {} at the run: {error}", latest.display());
        let linked = match symlink(&self.run_id, &link) {
            // This needs disk space, so it comes first: only a complete run gets its final name.
            Err(error) if error.kind() == io::ErrorKind::StorageFull => bail!(cannot(&error)),
            linked => linked,
        };
        // Without its list, a run is known by the usual names of its files.
        let _optional = own_files::list_run(&self.paths.dir);
        let _absent = fs::remove_file(self.paths.dir.join(LOCK));
        fs::rename(&self.paths.dir, &whole)
            .with_context(|| format!("cannot rename {} to {}", self.paths.dir.display(), whole.display()))?;

        let point = |()| {
            if latest.symlink_metadata().is_ok() && !own_files::is_link_to_run(&latest) {
                return Err(io::Error::other("shakedown did not write it, so it is kept"));
            }
            fs::rename(&link, &latest)
        };
        let pointed = linked.and_then(point).inspect_err(|_| _ = fs::remove_file(&link));
        Ok((RunPaths::new(whole), pointed.err().map(|error| cannot(&error))))
    }
}

/// Compresses the recorded history and the traces of the nodes.
pub(crate) fn compress(paths: &RunPaths, nodes: &[NodeId]) -> io::Result<()> {
    if paths.history_plain().exists() {
        compress_file(&paths.history_plain(), &paths.history_compressed())?;
    }
    for node in nodes.iter().filter(|node| paths.trace_plain(node).exists()) {
        compress_file(&paths.trace_plain(node), &paths.trace_compressed(node))?;
    }
    Ok(())
}

/// Removes the plain file when the compressed one is complete, and an incomplete compressed one at once, because the disk may be
/// full.
fn compress_file(plain: &Path, compressed: &Path) -> io::Result<()> {
    let unfinished = compressed.with_extension("gz.partial");
    let compress = || {
        let mut gzip = GzEncoder::new(fs::File::create(&unfinished)?, Compression::fast());
        io::copy(&mut fs::File::open(plain)?, &mut gzip)?;
        gzip.finish()?.flush()?;
        fs::rename(&unfinished, compressed)
    };
    compress().inspect_err(|_| _ = fs::remove_file(&unfinished))?;
    fs::remove_file(plain)
}

/// Removes the data directories of the nodes after a valid run, or if they exceed the limit; and the messages between nodes after a
/// valid run.
pub(crate) fn prune_data(paths: &RunPaths, nodes: &[NodeId], outcome: RunOutcome) -> io::Result<()> {
    if outcome == RunOutcome::Valid && paths.messages().exists() {
        fs::remove_file(paths.messages())?;
    }
    let dirs: Vec<PathBuf> = nodes.iter().map(|node| paths.node(node).join("data")).collect();
    let total: u64 = dirs.iter().map(|dir| size_bytes(dir)).sum();
    let too_large = total > DATA_LIMIT_BYTES;
    if outcome != RunOutcome::Valid && !too_large {
        return Ok(());
    }
    for dir in dirs.iter().filter(|dir| dir.exists()) {
        fs::remove_dir_all(dir)?;
        if outcome != RunOutcome::Valid {
            let note = format!(
                "removed: the size of the data directories was {total} bytes, more than {DATA_LIMIT_BYTES}\n"
            );
            fs::write(dir.with_extension("removed.txt"), note)?;
        }
    }
    Ok(())
}

/// The size of the data in a file, or in all files below a directory.
fn size_bytes(path: &Path) -> u64 {
    let entries = WalkDir::new(path).follow_root_links(false).into_iter().flatten();

    let mut total = 0;
    for entry in entries.filter(|entry| !entry.file_type().is_dir()) {
        if entry.file_type().is_file() {
            // Not every file system supports this.
            let _counts = give_back_reserved(entry.path());
        }
        total += fs::symlink_metadata(entry.path()).map_or(0, |metadata| metadata.blocks() * 512);
    }
    total
}

/// Frees preallocated space without data, which reads as zeros before and after. etcd preallocates 128 MiB per node.
fn give_back_reserved(path: &Path) -> io::Result<()> {
    let file = fs::File::options().write(true).open(path)?;
    let length = file.metadata()?.len();
    let mut at = 0;
    while at < length {
        let hole = seek(&file, SeekFrom::Hole(at))?;
        at = match seek(&file, SeekFrom::Data(hole)) {
            Err(Errno::NXIO) => length,
            data => data?,
        };
        if hole < at {
            fallocate(&file, FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE, hole, at - hole)?;
        }
    }
    Ok(())
}

/// Writes a value as formatted JSON. If that fails, an existing file is unchanged.
pub fn write_json(path: &Path, value: &impl Serialize) -> anyhow::Result<()> {
    files::write(path, &(serde_json::to_string_pretty(value).context("cannot serialize")? + "\n"))
}

pub fn read_json<T: DeserializeOwned>(path: &Path) -> anyhow::Result<T> {
    let text = internal::files::read(path, files::RECORD_LIMIT_MIB);
    let text = text.with_context(|| format!("cannot read {}", path.display()))?;
    serde_json::from_slice(&text).with_context(|| format!("{} is invalid", path.display()))
}

/// The verdicts of other runs with the same plan. If they differ, the plan is flaky.
pub(crate) fn other_verdicts(store: &Path, plan_id: &str, but: &str) -> Vec<Verdict> {
    let is_other = |name: &str| name != but && name.rsplit_once('-').is_some_and(|(plan, _)| plan == plan_id);
    let mut runs = files::entries(store);
    runs.retain(|run| is_other(files::name(run)));
    runs.sort();
    runs.iter().filter_map(|run| read_verdict(&RunPaths::new(run)).ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attempts_are_never_overwritten() {
        let store = tempfile::tempdir().unwrap();
        let first = OpenRun::create(store.path(), "plan").unwrap();
        let second = OpenRun::create(store.path(), "plan").unwrap();
        assert_eq!((first.run_id.as_str(), second.run_id.as_str()), ("plan-1", "plan-2"));
        first.finish().unwrap();
        assert_eq!(fs::read_link(store.path().join("latest")).unwrap(), Path::new("plan-1"));
        assert_eq!(OpenRun::create(store.path(), "plan").unwrap().run_id, "plan-3");
    }

    #[test]
    fn run_is_complete_even_if_latest_cannot_be_changed() {
        let store = tempfile::tempdir().unwrap();
        // Archives of CI systems often contain a copy of the directory in place of the link.
        fs::create_dir_all(store.path().join("latest/nodes")).unwrap();
        let (paths, remark) = OpenRun::create(store.path(), "plan").unwrap().finish().unwrap();
        assert!(paths.dir.ends_with("plan-1") && paths.dir.is_dir(), "{paths:?}");
        assert!(remark.unwrap().contains("latest"));
        assert_eq!(fs::read_dir(store.path()).unwrap().count(), 2, "nothing is left over");
    }

    #[test]
    fn compressed_history_has_the_bytes_of_the_plain_one() {
        let dir = tempfile::tempdir().unwrap();
        let paths = RunPaths::new(dir.path());
        fs::write(paths.history_plain(), "a\nb\n").unwrap();
        compress(&paths, &[]).unwrap();
        assert!(!paths.history_plain().exists());
        let gzip = flate2::read::GzDecoder::new(fs::File::open(paths.history()).unwrap());
        assert_eq!(io::read_to_string(gzip).unwrap(), "a\nb\n");
    }

    #[test]
    fn history_that_cannot_be_compressed_is_kept() {
        let dir = tempfile::tempdir().unwrap();
        let paths = RunPaths::new(dir.path());
        fs::write(paths.history_plain(), "a\n").unwrap();
        fs::create_dir(paths.history_compressed()).unwrap();
        assert!(compress(&paths, &[]).is_err());
        fs::remove_dir(paths.history_compressed()).unwrap();
        assert_eq!(files::entries(dir.path()), [paths.history_plain()]);
    }

    #[test]
    fn preallocated_space_does_not_count() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("0.wal");
        let mut file = fs::File::create(&path).unwrap();
        fallocate(&file, FallocateFlags::empty(), 0, 8 << 20).unwrap();
        file.write_all(b"entries").unwrap();
        assert!(file.metadata().unwrap().blocks() * 512 >= 8 << 20);
        assert!(size_bytes(dir.path()) < 1 << 20);
        let text = fs::read(&path).unwrap();
        assert!(text.len() == 8 << 20 && text.starts_with(b"entries\0"));
    }

    #[test]
    fn data_directories_are_removed_only_after_a_valid_run() {
        let dir = tempfile::tempdir().unwrap();
        let paths = RunPaths::new(dir.path());
        let node = NodeId::numbered(1);
        let data = paths.node(&node).join("data");
        fs::create_dir_all(&data).unwrap();
        prune_data(&paths, std::slice::from_ref(&node), RunOutcome::Violation).unwrap();
        assert!(data.exists());
        prune_data(&paths, &[node], RunOutcome::Valid).unwrap();
        assert!(!data.exists());
    }
}
