//! A simulated disk with a volatile page cache.
//!
//! Files consist of sectors. Unsynced data is only in the cache: it survives a killed process. After a power
//! failure, each unsynced sector has the new content, the old content, or a torn mixture, independently of
//! the others. Names that were created, renamed or removed since the last sync of their directory are
//! restored or kept, each independently.
//!
//! The disk can inject failures: a power failure after a number of further operations, in the middle of a
//! write; a sync that reports an error and marks its sectors as clean, as kernels do; and a full disk. Bits
//! can flip, but only in data that later syncs have left alone: damage at the end of a log looks like an
//! unfinished write.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fs::TryLockError;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

use super::file::Content;
use super::rng::Rng;
use crate::wal::{Disk, DiskFile};

type Inode = Arc<Mutex<Content>>;

#[derive(Debug, Default)]
struct State {
    /// The current names.
    names: BTreeMap<PathBuf, Inode>,
    /// The durable state of names that have changed since.
    unsynced: BTreeMap<PathBuf, Option<Inode>>,
    directories: BTreeSet<PathBuf>,
    /// Directories whose names are not durable.
    unsynced_directories: BTreeSet<PathBuf>,
    rng: Rng,
    /// The number of operations until the power failure.
    power_left: Option<usize>,
    has_lost_power: bool,
    is_full: bool,
    /// Whether the next sync of a file fails.
    sync_fails: bool,
    /// Whether an injected failure has happened.
    has_failed: bool,
}

/// The disk of a node.
#[derive(Clone, Default)]
pub(crate) struct SimulatedDisk(Arc<Mutex<State>>);

impl fmt::Debug for SimulatedDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SimulatedDisk")
    }
}

impl SimulatedDisk {
    pub(crate) fn new(rng: Rng) -> Self {
        Self(Arc::new(Mutex::new(State { rng, ..State::default() })))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("one thread uses the disk")
    }

    /// Cuts the power during the operation after `operations` further ones.
    pub(crate) fn lose_power_after(&self, operations: usize) {
        self.state().power_left = Some(operations);
    }

    /// Fills the disk: files cannot grow until the next repair.
    pub(crate) fn fill(&self) {
        self.state().is_full = true;
    }

    pub(crate) fn fail_next_sync(&self) {
        self.state().sync_fails = true;
    }

    /// Applies a power failure, and returns the number of lost bytes and names.
    pub(crate) fn lose_power(&self) -> usize {
        let state = &mut *self.state();
        let mut lost = 0;
        for (path, durable) in std::mem::take(&mut state.unsynced) {
            if state.rng.percent(50) {
                lost += 1;
                match durable {
                    Some(inode) => drop(state.names.insert(path, inode)),
                    None => drop(state.names.remove(&path)),
                }
            }
        }
        for directory in std::mem::take(&mut state.unsynced_directories) {
            if state.rng.percent(50) {
                lost += 1;
                state.directories.retain(|path| !path.starts_with(&directory));
                state.names.retain(|path, _| !path.starts_with(&directory));
            }
        }
        for inode in state.names.values() {
            lost += inode.lock().expect("one thread uses the disk").lose_power(&mut state.rng);
        }
        lost
    }

    /// Flips a random bit in settled data, and returns whether there was any.
    pub(crate) fn flip_bit(&self) -> bool {
        let state = &mut *self.state();
        let mut candidates = Vec::new();
        for (path, inode) in &state.names {
            let is_written_once = path.extension().is_some_and(|extension| extension == "snapshot");
            let settled = inode.lock().expect("one thread uses the disk").settled(is_written_once);
            candidates.extend(settled.into_iter().map(|at| (inode.clone(), at)));
        }
        if candidates.is_empty() {
            return false;
        }
        let (inode, at) = candidates.swap_remove(state.rng.below(candidates.len()));
        inode.lock().expect("one thread uses the disk").cached[at] ^= 1 << state.rng.below(8);
        true
    }

    /// Ends all failures.
    pub(crate) fn repair(&self) {
        let state = &mut *self.state();
        (state.power_left, state.has_lost_power) = (None, false);
        (state.sync_fails, state.is_full) = (false, false);
    }

    /// Whether an injected failure has happened since the last call.
    pub(crate) fn take_failure(&self) -> bool {
        std::mem::take(&mut self.state().has_failed)
    }

    /// Whether the power has failed.
    pub(crate) fn has_lost_power(&self) -> bool {
        self.state().has_lost_power
    }
}

impl State {
    /// Counts an operation, and fails without power.
    fn operate(&mut self) -> io::Result<()> {
        if self.power_left == Some(0) {
            self.has_lost_power = true;
        }
        if self.has_lost_power {
            self.has_failed = true;
            return Err(io::Error::other("power failure"));
        }
        self.power_left = self.power_left.map(|left| left - 1);
        Ok(())
    }

    /// Sets or removes a name.
    fn set(&mut self, path: &Path, inode: Option<Inode>) {
        let before = match inode {
            Some(inode) => self.names.insert(path.to_owned(), inode),
            None => self.names.remove(path),
        };
        self.unsynced.entry(path.to_owned()).or_insert(before);
    }

    fn get(&self, path: &Path) -> io::Result<Inode> {
        self.names.get(path).cloned().ok_or_else(|| io::ErrorKind::NotFound.into())
    }
}

impl Disk for SimulatedDisk {
    type File = SimulatedFile;
    type Lock = ();
    type Job<T: fmt::Debug + Send + 'static> = T;

    fn is_directory(&self, path: &Path) -> bool {
        self.state().directories.contains(path)
    }

    fn create_directory(&self, path: &Path) -> io::Result<()> {
        let state = &mut *self.state();
        state.operate()?;
        state.directories.insert(path.to_owned());
        state.unsynced_directories.insert(path.to_owned());
        Ok(())
    }

    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        let state = &mut *self.state();
        state.operate()?;
        let is_below = |name: &Path| {
            name.parent().is_some_and(|parent| Path::new(".").join(parent) == Path::new(".").join(path))
        };
        state.unsynced.retain(|name, _| !is_below(name));
        state.unsynced_directories.retain(|name| !is_below(name));
        Ok(())
    }

    fn list(&self, path: &Path) -> io::Result<Vec<PathBuf>> {
        let state = &mut *self.state();
        state.operate()?;
        Ok(state.names.keys().filter(|name| name.parent() == Some(path)).cloned().collect())
    }

    fn create(&self, path: &Path) -> io::Result<SimulatedFile> {
        let state = &mut *self.state();
        state.operate()?;
        let inode = Inode::default();
        state.set(path, Some(inode.clone()));
        Ok(SimulatedFile { disk: self.clone(), inode })
    }

    fn open(&self, path: &Path) -> io::Result<SimulatedFile> {
        let state = &mut *self.state();
        state.operate()?;
        Ok(SimulatedFile { disk: self.clone(), inode: state.get(path)? })
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let state = &mut *self.state();
        state.operate()?;
        let inode = state.get(from)?;
        state.set(to, Some(inode));
        state.set(from, None);
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let state = &mut *self.state();
        state.operate()?;
        state.get(path)?;
        state.set(path, None);
        Ok(())
    }

    fn lock(&self, _: &Path) -> Result<(), TryLockError> {
        self.state().operate().map_err(TryLockError::Error)
    }

    /// Runs the task at once: there is only one thread.
    fn start<T: fmt::Debug + Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> T {
        work()
    }

    /// Random, because on a real disk the task may still be running.
    fn is_finished<T: fmt::Debug + Send + 'static>(&self, _: &T) -> bool {
        self.state().rng.percent(70)
    }

    fn finish<T: fmt::Debug + Send + 'static>(job: T) -> T {
        job
    }
}

/// An open file of the disk.
#[derive(Debug)]
pub(crate) struct SimulatedFile {
    disk: SimulatedDisk,
    inode: Inode,
}

impl SimulatedFile {
    fn content(&self) -> MutexGuard<'_, Content> {
        self.inode.lock().expect("one thread uses the disk")
    }
}

impl DiskFile for SimulatedFile {
    fn size(&self) -> io::Result<u64> {
        self.disk.state().operate()?;
        Ok(self.content().cached.len() as u64)
    }

    fn read_at(&self, bytes: &mut [u8], offset: u64) -> io::Result<()> {
        self.disk.state().operate()?;
        let content = self.content();
        let found = content.cached.get(offset as usize..offset as usize + bytes.len());
        bytes.copy_from_slice(found.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let state = &mut *self.disk.state();
        let end = offset as usize + bytes.len();
        let mut content = self.content();
        if state.is_full && end > content.cached.len() {
            state.has_failed = true;
            return Err(io::ErrorKind::StorageFull.into());
        }
        if state.has_lost_power {
            return state.operate();
        }
        // A power failure during a write leaves a part of it.
        let result = state.operate();
        let written = if result.is_ok() { bytes.len() } else { state.rng.below(bytes.len() + 1) };
        content.write(&bytes[..written], offset as usize);
        result
    }

    fn sync(&self) -> io::Result<()> {
        let state = &mut *self.disk.state();
        state.operate()?;
        let mut content = self.content();
        if std::mem::take(&mut state.sync_fails) {
            state.has_failed = true;
            content.fail_sync();
            return Err(io::Error::other("input/output error"));
        }
        content.sync();
        Ok(())
    }
}
