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
use std::fs::TryLockError;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

use super::rng::Rng;
use node::wal::disk::{Disk, DiskFile, IsFinished, Lock, Opened};

type Inode = Arc<Mutex<Content>>;

fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().expect("one thread uses the disk")
}

#[derive(Default)]
pub(crate) struct State {
    /// The current names.
    names: BTreeMap<PathBuf, Inode>,
    /// The durable state of names that have changed since.
    unsynced: BTreeMap<PathBuf, Option<Inode>>,
    directories: BTreeSet<PathBuf>,
    /// Directories whose names are not durable.
    unsynced_directories: BTreeSet<PathBuf>,
    rng: Rng,
    /// The number of operations until the power failure.
    pub(crate) power_left: Option<usize>,
    pub(crate) has_lost_power: bool,
    /// Whether files cannot grow.
    pub(crate) is_full: bool,
    /// Whether the next sync of a file fails.
    pub(crate) sync_fails: bool,
    /// Whether an injected failure has happened.
    pub(crate) has_failed: bool,
}

#[derive(Clone, Default)]
pub(crate) struct SimulatedDisk(Arc<Mutex<State>>);

impl SimulatedDisk {
    pub(crate) fn new(rng: Rng) -> Self {
        Self(Arc::new(Mutex::new(State { rng, ..State::default() })))
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.0)
    }

    /// The state for one operation.
    fn operate(&self) -> io::Result<MutexGuard<'_, State>> {
        let mut state = self.state();
        state.operate().map(|()| state)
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
            lost += lock(inode).lose_power(&mut state.rng);
        }
        lost
    }

    /// Flips a random bit in settled data, and returns whether there was any.
    pub(crate) fn flip_bit(&self) -> bool {
        let state = &mut *self.state();
        let mut candidates = Vec::new();
        for (path, inode) in &state.names {
            let is_written_once = path.extension().is_some_and(|extension| extension == "snapshot");
            let settled = lock(inode).settled(is_written_once);
            candidates.extend(settled.into_iter().map(|at| (inode.clone(), at)));
        }
        if candidates.is_empty() {
            return false;
        }
        let (inode, at) = candidates.swap_remove(state.rng.below(candidates.len()));
        lock(&inode).cached[at] ^= 1 << state.rng.below(8);
        true
    }

    /// Ends all failures.
    pub(crate) fn repair(&self) {
        let state = &mut *self.state();
        (state.power_left, state.has_lost_power) = (None, false);
        (state.sync_fails, state.is_full) = (false, false);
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
    fn is_directory(&self, path: &Path) -> bool {
        self.state().directories.contains(path)
    }

    fn create_directory(&self, path: &Path) -> io::Result<()> {
        let state = &mut *self.operate()?;
        state.directories.insert(path.to_owned());
        state.unsynced_directories.insert(path.to_owned());
        Ok(())
    }

    fn sync_directory(&self, path: &Path) -> io::Result<()> {
        let state = &mut *self.operate()?;
        let is_below = |name: &Path| {
            name.parent().is_some_and(|parent| Path::new(".").join(parent) == Path::new(".").join(path))
        };
        state.unsynced.retain(|name, _| !is_below(name));
        state.unsynced_directories.retain(|name| !is_below(name));
        Ok(())
    }

    fn list(&self, path: &Path) -> io::Result<Vec<PathBuf>> {
        let state = &mut *self.operate()?;
        Ok(state.names.keys().filter(|name| name.parent() == Some(path)).cloned().collect())
    }

    fn create(&self, path: &Path) -> Opened {
        let state = &mut *self.operate()?;
        let inode = Inode::default();
        state.set(path, Some(inode.clone()));
        Ok(Box::new(SimulatedFile { disk: self.clone(), inode }))
    }

    fn open(&self, path: &Path) -> Opened {
        let state = &mut *self.operate()?;
        Ok(Box::new(SimulatedFile { disk: self.clone(), inode: state.get(path)? }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let state = &mut *self.operate()?;
        let inode = state.get(from)?;
        state.set(to, Some(inode));
        state.set(from, None);
        Ok(())
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let state = &mut *self.operate()?;
        state.get(path)?;
        state.set(path, None);
        Ok(())
    }

    fn lock(&self, _: &Path) -> Result<Lock, TryLockError> {
        self.operate().map(|_| Box::new(()) as Lock).map_err(TryLockError::Error)
    }

    /// Runs the task at once: there is only one thread. Whether it has finished is random, because on a real
    /// disk it may still be running.
    fn start(&self, work: Box<dyn FnOnce() + Send>) -> IsFinished {
        work();
        let disk = self.clone();
        Box::new(move || disk.state().rng.percent(70))
    }
}

struct SimulatedFile {
    disk: SimulatedDisk,
    inode: Inode,
}

impl DiskFile for SimulatedFile {
    fn size(&self) -> io::Result<u64> {
        self.disk.state().operate()?;
        Ok(lock(&self.inode).cached.len() as u64)
    }

    fn read_at(&self, bytes: &mut [u8], offset: u64) -> io::Result<()> {
        self.disk.state().operate()?;
        let content = lock(&self.inode);
        let found = content.cached.get(offset as usize..offset as usize + bytes.len());
        bytes.copy_from_slice(found.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let state = &mut *self.disk.state();
        let end = offset as usize + bytes.len();
        let mut content = lock(&self.inode);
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
        let state = &mut *self.disk.operate()?;
        let mut content = lock(&self.inode);
        if std::mem::take(&mut state.sync_fails) {
            state.has_failed = true;
            content.fail_sync();
            return Err(io::Error::other("input/output error"));
        }
        content.sync();
        Ok(())
    }
}

const SECTOR_BYTES: usize = 512;
/// After this number of later syncs, a sector does not belong to the last batch of a log.
const LATER_SYNCS: u64 = 2;

#[derive(Debug, Default)]
struct Content {
    /// The current content, as seen by readers.
    cached: Vec<u8>,
    /// The durable content of sectors that were written since the last sync.
    unsynced: BTreeMap<usize, Vec<u8>>,
    /// The same for sectors that a failed sync has marked as clean: later syncs do not write them.
    marked_clean: BTreeMap<usize, Vec<u8>>,
    durable_size: usize,
    /// The number of syncs that wrote something.
    syncs: u64,
    /// The last sync that wrote each sector.
    saved: BTreeMap<usize, u64>,
}

/// The current content of a sector, padded with zeros.
fn sector(bytes: &[u8], number: usize) -> Vec<u8> {
    let start = (number * SECTOR_BYTES).min(bytes.len());
    let mut sector = bytes[start..bytes.len().min(start + SECTOR_BYTES)].to_vec();
    sector.resize(SECTOR_BYTES, 0);
    sector
}

impl Content {
    fn write(&mut self, bytes: &[u8], offset: usize) {
        let end = offset + bytes.len();
        for number in offset / SECTOR_BYTES..end.div_ceil(SECTOR_BYTES) {
            let before = self.marked_clean.remove(&number);
            let cached = &self.cached;
            self.unsynced.entry(number).or_insert_with(|| before.unwrap_or_else(|| sector(cached, number)));
        }
        self.cached.resize(self.cached.len().max(end), 0);
        self.cached[offset..end].copy_from_slice(bytes);
    }

    fn sync(&mut self) {
        self.syncs += u64::from(!self.unsynced.is_empty());
        self.saved.extend(std::mem::take(&mut self.unsynced).into_keys().map(|number| (number, self.syncs)));
        self.durable_size = self.cached.len();
    }

    /// The positions of non-zero bytes that later syncs have left alone; in a file that is written once, of
    /// all non-zero bytes.
    fn settled(&self, is_written_once: bool) -> Vec<usize> {
        let is_settled = |number: &usize| {
            let at_risk = self.unsynced.contains_key(number) || self.marked_clean.contains_key(number);
            !at_risk && (is_written_once || self.saved[number] + LATER_SYNCS <= self.syncs)
        };
        let sectors = self.saved.keys().filter(|number| is_settled(number));
        let bytes = sectors.flat_map(|number| number * SECTOR_BYTES..(number + 1) * SECTOR_BYTES);
        bytes.filter(|at| self.cached.get(*at).is_some_and(|byte| *byte != 0)).collect()
    }

    fn fail_sync(&mut self) {
        self.marked_clean.append(&mut self.unsynced);
    }

    /// Returns the number of lost bytes.
    fn lose_power(&mut self, rng: &mut Rng) -> usize {
        let mut lost = 0;
        let unsynced = std::mem::take(&mut self.unsynced);
        for (number, old) in unsynced.into_iter().chain(std::mem::take(&mut self.marked_clean)) {
            let kept = match rng.below(3) {
                0 => 0,
                1 => SECTOR_BYTES,
                _ => rng.below(SECTOR_BYTES),
            };
            // The new part of a torn sector may be its beginning or its end.
            let old_part = if rng.percent(50) { kept..SECTOR_BYTES } else { 0..SECTOR_BYTES - kept };
            for position in old_part {
                if let Some(byte) = self.cached.get_mut(number * SECTOR_BYTES + position) {
                    lost += usize::from(*byte != old[position]);
                    *byte = old[position];
                }
            }
        }
        if self.cached.len() > self.durable_size && rng.percent(50) {
            lost += self.cached.len() - self.durable_size;
            self.cached.truncate(self.durable_size);
        }
        self.durable_size = self.cached.len();
        lost
    }
}
