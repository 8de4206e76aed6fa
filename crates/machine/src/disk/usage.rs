//! What a node does with its simulated disk: the evidence that disk faults reach its data.
//!
//! Writes and fsyncs count only while the node serves the load. At its start nearly every server writes a lock file or a
//! line of its log, wherever its data is.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;

use super::PROBE_FILE;

/// The number of files of a disk whose use is recorded.
const FILES_LIMIT: usize = 16_384;
/// How long the start of a node lasts after it is ready: many servers listen before they write a lock file.
const START_MARGIN: Duration = Duration::from_millis(250);
/// The kernel takes the times of files from a clock that advances once a tick, at 100 Hz or more.
const FILE_TIME_LAG: Duration = Duration::from_millis(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Access {
    Read,
    /// A write, or a new name.
    Write,
    /// The kernel writes a mapped page, which was changed at an unknown earlier time.
    WriteBack,
    Sync,
    /// A power failure has discarded unsaved data.
    Loss,
}

/// What happened to one file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct FileUse {
    /// Whether it was written while the node served the load.
    pub written: bool,
    pub read: bool,
    pub synced: bool,
}

/// What one power failure has undone.
#[derive(Debug, Clone)]
pub struct Undone {
    pub time: Instant,
    /// The files that have lost data.
    pub files: BTreeSet<PathBuf>,
    /// The names whose changes were lost.
    pub names: BTreeSet<PathBuf>,
}

/// The use of one disk, across all its mounts.
#[derive(Debug, Default)]
pub struct Usage(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    is_under_load: bool,
    started: Option<Instant>,
    /// The end of the node's last start; `None` while it starts.
    serves_from: Option<Instant>,
    files: BTreeMap<PathBuf, FileUse>,
    undone: Vec<Undone>,
    /// The recorded accesses by inode, because finding a path takes several system calls.
    recorded: HashSet<(u64, Access)>,
    has_dropped_name: bool,
    writes: usize,
}

impl State {
    fn serves(&self) -> bool {
        self.serves_from.is_some_and(|from| from <= Instant::now())
    }

    /// That of the power failure that is under way. The node starts between any two.
    fn undone_now(&mut self) -> &mut Undone {
        if self.undone.last().is_none_or(|last| Some(last.time) < self.started) {
            self.undone.push(Undone { time: Instant::now(), files: BTreeSet::new(), names: BTreeSet::new() });
        }
        self.undone.last_mut().expect("invariant: the list is not empty")
    }
}

impl Usage {
    /// The files by their path from the root of the disk.
    pub fn files(&self) -> BTreeMap<PathBuf, FileUse> {
        self.0.lock().files.clone()
    }

    /// A number that grows with each write and fsync, also before the load.
    pub fn writes(&self) -> usize {
        self.0.lock().writes
    }

    /// What each power failure has undone; of names only those in directories that got no fsync during the load.
    pub fn undone(&self) -> Vec<Undone> {
        let state = self.0.lock();
        let is_synced = |directory: &Path| state.files.get(directory).is_some_and(|used| used.synced);

        let mut all = state.undone.clone();
        for undone in &mut all {
            undone.names.retain(|name| !name.parent().is_some_and(is_synced));
        }
        all
    }

    pub(super) fn name_undone(&self, path: impl FnOnce() -> PathBuf) {
        let mut state = self.0.lock();
        if state.is_under_load && state.undone_now().names.len() < FILES_LIMIT {
            state.undone_now().names.extend(Some(path()).filter(|path| path != Path::new(PROBE_FILE)));
        }
    }

    /// Whether the node has renamed or removed a file while it served the load.
    pub fn has_dropped_name(&self) -> bool {
        self.0.lock().has_dropped_name
    }

    pub(super) fn name_dropped(&self, name: &OsStr) {
        let mut state = self.0.lock();
        state.has_dropped_name |= state.is_under_load && state.serves() && name != PROBE_FILE;
    }

    pub(crate) fn begin_load(&self) {
        let mut state = self.0.lock();
        state.is_under_load = true;
        state.serves_from = Some(Instant::now());
    }

    pub(super) fn node_starts(&self) {
        let mut state = self.0.lock();
        state.started = Some(Instant::now());
        state.serves_from = None;
        state.recorded.clear();
    }

    pub(crate) fn node_is_ready(&self) {
        self.0.lock().serves_from.get_or_insert(Instant::now() + START_MARGIN);
    }

    /// Whether the time of a file, also of one on another disk, is in the node's last start.
    pub fn is_in_last_start(&self, time: SystemTime) -> bool {
        let state = self.0.lock();
        let age = time.elapsed().unwrap_or_default();

        state.started.is_some_and(|started| age <= started.elapsed() + FILE_TIME_LAG)
            && state.serves_from.is_none_or(|from| age >= from.elapsed())
    }

    /// Whether the load has begun, and has caused no write so far.
    pub fn is_unwritten(&self) -> bool {
        let state = self.0.lock();
        state.is_under_load && !state.files.values().any(|file| file.written)
    }

    /// An inode may have another path from now on.
    pub(super) fn names_changed(&self) {
        self.0.lock().recorded.clear();
    }

    pub(super) fn record(&self, inode: u64, access: Access, path: &dyn Fn() -> Option<PathBuf>) {
        let mut state = self.0.lock();
        state.writes += usize::from(matches!(access, Access::Write | Access::WriteBack | Access::Sync));

        let counts =
            state.is_under_load && (state.serves() || !matches!(access, Access::Write | Access::Sync));
        if !counts || !state.recorded.insert((inode, access)) {
            return;
        }

        let Some(path) = path().filter(|path| path != Path::new(PROBE_FILE)) else { return };
        let has_room = state.files.len() < FILES_LIMIT && access != Access::Read;
        if !has_room && !state.files.contains_key(&path) {
            return;
        }

        let file = state.files.entry(path.clone()).or_default();
        match access {
            Access::Read => file.read = true,
            Access::Write | Access::WriteBack => file.written = true,
            Access::Sync => file.synced = true,
            Access::Loss => _ = state.undone_now().files.insert(path),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_writes_of_a_node_that_serves_the_load_count() {
        let usage = Usage::default();
        let record = |inode, access, name: &str| usage.record(inode, access, &|| Some(name.into()));
        record(1, Access::Write, "before the load");

        usage.begin_load();
        record(2, Access::Write, PROBE_FILE);
        assert!(usage.is_unwritten());
        record(1, Access::Write, "wal");

        usage.node_starts();
        record(3, Access::Write, "at the start");
        record(4, Access::WriteBack, "mapped");
        assert_eq!(Vec::from_iter(usage.files().into_keys()), ["mapped", "wal"].map(PathBuf::from));
    }
}
