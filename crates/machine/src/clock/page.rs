//! The file that sets the clocks of a node, and in which its processes report the readings.
//!
//! Its first page has the settings, which processes only read, and a note about a program without these clocks. In each of the others a program reports the
//! version that it has applied and the number of its readings. The whole file is allocated at
//! the start, because a page without room on the disk would kill the process that touches it.
//!
//! An update fills the unused slot and then names it in the version word. A reader checks the version before and after
//! it reads the slot: a slot is only overwritten after the version has changed, so a reader never uses a mixture, and
//! never waits for a writer.

#![allow(unsafe_code, reason = "shared memory has no safe wrapper")]

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::ptr::NonNull;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering, fence};
use std::time::Duration;

use parking_lot::Mutex;
use rustix::mm::{MapFlags, ProtFlags, mmap, munmap};
use serde::{Deserialize, Serialize};
use strum::VariantArray;
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard};

use super::skew::{Movement, Skew};
use super::system::true_ns;
use crate::procfs;

/// The size of a page. The stub uses the following constants too.
pub(crate) const PAGE_BYTES: usize = 4096;
/// The number of programs of a node that can run at once and report separately.
const PROGRAMS_LIMIT: usize = 32;
const FILE_BYTES: usize = (ReportPage::SHARED.0 + PROGRAMS_LIMIT) * PAGE_BYTES;
/// The offset of the second area in its page.
pub(crate) const AREA_BYTES: usize = 256;
/// The offset of the slots of an area, and the length of a slot.
pub(crate) const SLOT_BYTES: usize = 64;
/// Set in a version whose slot has a skew.
pub(crate) const VERSION_SKEWED: u64 = 1;
/// Versions differ in the higher bits; the lowest of them selects the slot.
pub(crate) const VERSION_STEP: u64 = 2;
/// The offset of the number of wrong readings, after the applied version. Concurrent readings of several threads may be
/// counted once.
pub(crate) const READINGS_OFFSET: usize = 8;

/// The offset of the length of the note, which follows it, and its maximum.
const NOTE_OFFSET: usize = 1024;
const NOTE_BYTES: usize = 1024;

/// The time within which a drifting monotonic clock is stopped: its gain until then is applied at once, so that it
/// never goes back.
const CARRY_MARGIN: Duration = Duration::from_millis(250);

/// Clocks that are changed together.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    strum::Display,
    strum::IntoStaticStr,
    VariantArray,
)]
pub enum Area {
    /// The time of day.
    #[strum(to_string = "wall clock")]
    Wall,
    /// The time since boot.
    #[strum(to_string = "monotonic clock")]
    Monotonic,
}

impl Area {
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// The clock that represents the others.
    pub(crate) fn clock(self) -> libc::clockid_t {
        match self {
            Self::Wall => libc::CLOCK_REALTIME,
            Self::Monotonic => libc::CLOCK_MONOTONIC,
        }
    }

    pub(super) const fn clocks(self) -> &'static [libc::clockid_t] {
        use libc::*;
        match self {
            Self::Wall => &[CLOCK_REALTIME, CLOCK_REALTIME_COARSE, CLOCK_REALTIME_ALARM, CLOCK_TAI],
            Self::Monotonic => &[
                CLOCK_MONOTONIC,
                CLOCK_MONOTONIC_RAW,
                CLOCK_MONOTONIC_COARSE,
                CLOCK_BOOTTIME,
                CLOCK_BOOTTIME_ALARM,
            ],
        }
    }

    fn start(self) -> usize {
        self as usize * AREA_BYTES
    }
}

/// The kind of process that maps a file, which decides where its readings are counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reader {
    Node,
    Probe,
}

/// The page in which an executed program and its forked children report their readings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReportPage(usize);

impl ReportPage {
    pub(crate) const PROBES: Self = Self(1);
    /// The page of the programs that find no free one.
    pub(crate) const SHARED: Self = Self(2);

    /// All pages for the programs of the node.
    pub(crate) fn of_programs() -> impl Iterator<Item = Self> {
        (Self::SHARED.0..).take(PROGRAMS_LIMIT).map(Self)
    }

    /// The page of a file that a process of the node has mapped.
    pub(crate) fn of(pid: i32, file: &Path) -> Option<Self> {
        let offsets = procfs::mapped_offsets(pid, file);
        Self::of_programs().find(|page| offsets.contains(&(page.offset() as u64)))
    }

    pub(crate) fn offset(self) -> usize {
        self.0 * PAGE_BYTES
    }
}

/// The simulated clocks of a node.
#[derive(Debug)]
pub struct NodeClock {
    pub(super) path: PathBuf,
    memory: Memory,
    /// Held during a change of a clock.
    writer: Mutex<()>,
    /// Held by the fault that has reserved a clock.
    claims: [Arc<AsyncMutex<()>>; Area::VARIANTS.len()],
    /// Whether the server has not read a clock since the load began.
    lacks_reader: [AtomicBool; Area::VARIANTS.len()],
}

impl NodeClock {
    /// Creates a file with correct clocks. An existing file is replaced.
    ///
    /// # Errors
    /// When it cannot be written or mapped.
    pub fn create(path: &Path) -> io::Result<Self> {
        match std::fs::remove_file(path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let file = OpenOptions::new().read(true).write(true).create_new(true).open(path)?;
        file.write_all_at(&vec![0; FILE_BYTES], 0)?;

        let clock = Self::open(path)?;
        for &area in Area::VARIANTS {
            clock.memory.word(area.start()).store(VERSION_STEP, Ordering::Release);
        }
        Ok(clock)
    }

    /// Opens a file that was created before. Only its creator may change the clocks.
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let file = OpenOptions::new().read(true).write(true).open(path)?;
        if file.metadata()?.len() != FILE_BYTES as u64 {
            return Err(io::Error::other("it is not a file of clocks"));
        }

        Ok(Self {
            path: path.to_owned(),
            memory: Memory::of(&file)?,
            writer: Mutex::new(()),
            claims: Default::default(),
            lacks_reader: Default::default(),
        })
    }

    /// Reserves a clock for one fault until the guard is dropped; `None` while another fault has it.
    pub fn claim(&self, area: Area) -> Option<OwnedMutexGuard<()>> {
        Arc::clone(&self.claims[area as usize]).try_lock_owned().ok()
    }

    pub fn skew(&self, area: Area) -> Skew {
        self.read(area).1
    }

    /// The skew for a reading that the guardian answers, which it reports as the stub would.
    pub(super) fn skew_for_reading(&self, area: Area, page: ReportPage) -> Skew {
        let (version, skew) = self.read(area);
        let report = page.offset() + area.start();

        self.memory.word(report).store(version, Ordering::Release);
        self.memory.word(report + READINGS_OFFSET).fetch_add(u64::from(!skew.is_none()), Ordering::Relaxed);
        skew
    }

    /// Prepares a page for another program.
    pub(super) fn clear(&self, page: ReportPage) {
        for &area in Area::VARIANTS {
            for offset in [0, READINGS_OFFSET] {
                self.memory.word(page.offset() + area.start() + offset).store(0, Ordering::Release);
            }
        }
    }

    /// Says which program has the clocks of the machine, and why. An earlier note stays.
    pub(super) fn note_lack(&self, note: &str) {
        let length = self.memory.word(NOTE_OFFSET);
        if length.load(Ordering::Acquire) > 0 {
            return;
        }

        let bytes = &note.as_bytes()[..note.floor_char_boundary(NOTE_BYTES)];
        for (chunk, word) in bytes.chunks(size_of::<u64>()).zip(self.words_of_note()) {
            let mut padded = [0; size_of::<u64>()];
            padded[..chunk.len()].copy_from_slice(chunk);
            word.store(u64::from_ne_bytes(padded), Ordering::Relaxed);
        }
        length.store(bytes.len() as u64, Ordering::Release);
    }

    /// A program that has run with the clocks of the machine since the load began, and why.
    pub fn lack(&self) -> Option<String> {
        let length = self.memory.word(NOTE_OFFSET).load(Ordering::Acquire) as usize;
        let bytes = self.words_of_note().flat_map(|word| word.load(Ordering::Relaxed).to_ne_bytes());
        (length > 0).then(|| String::from_utf8_lossy(&Vec::from_iter(bytes.take(length))).into_owned())
    }

    fn words_of_note(&self) -> impl Iterator<Item = &AtomicU64> {
        (1..=NOTE_BYTES / size_of::<u64>()).map(|i| self.memory.word(NOTE_OFFSET + i * size_of::<u64>()))
    }

    /// Changes a clock; returns its new skew.
    pub fn change(&self, area: Area, movement: Movement) -> Skew {
        let _writer = self.writer.lock();
        let skew = movement.on(self.skew(area), true_ns(area.clock()));
        self.write(area, skew);
        skew
    }

    /// Corrects a clock. A monotonic one keeps its offset and runs at the right speed. Returns `false` if it ran back
    /// nevertheless, because this process was suspended for longer than `CARRY_MARGIN`.
    pub fn make_right(&self, area: Area) -> bool {
        let _writer = self.writer.lock();
        if area == Area::Wall {
            self.write(area, Skew::default());
            return true;
        }
        let until = true_ns(area.clock()) + CARRY_MARGIN.as_nanos() as i64;
        let before = self.skew(area);
        self.write(area, before.carried(until));
        before.rate == 0 || true_ns(area.clock()) <= until
    }

    /// Whether a clock is unchanged. An offset that a monotonic clock keeps does not count.
    pub fn is_right(&self, area: Area) -> bool {
        let skew = self.skew(area);
        match area {
            Area::Wall => skew.is_none(),
            Area::Monotonic => skew.rate == 0,
        }
    }

    fn write(&self, area: Area, skew: Skew) {
        let version = (self.version(area) | VERSION_SKEWED) + 1 + u64::from(!skew.is_none());
        let words = [skew.base_ns, skew.rate, skew.offset_ns, skew.period_ns, skew.delta_ns];
        let slot = slot(area, version);
        for (i, word) in words.into_iter().enumerate() {
            self.memory.word(slot + i * size_of::<i64>()).store(word.cast_unsigned(), Ordering::Relaxed);
        }
        self.memory.word(area.start()).store(version, Ordering::Release);
    }

    /// Whether a process of the node has read this clock since its last change.
    pub fn is_seen(&self, area: Area) -> bool {
        ReportPage::of_programs().any(|page| self.is_seen_in(page, area))
    }

    pub(super) fn is_seen_in(&self, page: ReportPage, area: Area) -> bool {
        self.reported(page, area, 0) == self.version(area)
    }

    /// About how often some programs have read a wrong time.
    pub fn wrong_readings(&self, pages: &[ReportPage], area: Area) -> u64 {
        pages.iter().map(|page| self.reported(*page, area, READINGS_OFFSET)).sum()
    }

    /// Treats each clock as unused until the server reads it again, and forgets programs that have ended.
    pub(crate) fn require_reader(&self) {
        self.memory.word(NOTE_OFFSET).store(0, Ordering::Release);
        for &area in Area::VARIANTS {
            // This changes nothing but the version, which a program reports when it reads the clock.
            self.make_right(area);
            self.lacks_reader[area as usize].store(true, Ordering::Relaxed);
        }
    }

    pub(super) fn lacks_reader(&self, area: Area) -> bool {
        self.lacks_reader[area as usize].load(Ordering::Relaxed)
    }

    pub(super) fn found_reader(&self, area: Area) {
        self.lacks_reader[area as usize].store(false, Ordering::Relaxed);
    }

    fn reported(&self, page: ReportPage, area: Area, offset: usize) -> u64 {
        self.memory.word(page.offset() + area.start() + offset).load(Ordering::Acquire)
    }

    pub(super) fn version(&self, area: Area) -> u64 {
        self.memory.word(area.start()).load(Ordering::Acquire)
    }

    /// The present version, and its skew.
    fn read(&self, area: Area) -> (u64, Skew) {
        loop {
            let version = self.version(area);
            let slot = slot(area, version);
            let word = |i: usize| {
                self.memory.word(slot + i * size_of::<i64>()).load(Ordering::Relaxed).cast_signed()
            };
            let skew = Skew {
                base_ns: word(0),
                rate: word(1),
                offset_ns: word(2),
                period_ns: word(3),
                delta_ns: word(4),
            };

            fence(Ordering::Acquire);
            if self.version(area) == version {
                return (version, skew);
            }
        }
    }
}

fn slot(area: Area, version: u64) -> usize {
    let second = version & VERSION_STEP != 0;
    area.start() + SLOT_BYTES + if second { SLOT_BYTES } else { 0 }
}

/// The mapped file.
#[derive(Debug)]
struct Memory(NonNull<u8>);

// SAFETY: it is only used through atomics.
unsafe impl Send for Memory {}
// SAFETY: as above.
unsafe impl Sync for Memory {}

impl Memory {
    fn of(file: &File) -> io::Result<Self> {
        let access = ProtFlags::READ | ProtFlags::WRITE;
        // SAFETY: the kernel chooses an address that is free.
        let address = unsafe { mmap(std::ptr::null_mut(), FILE_BYTES, access, MapFlags::SHARED, file, 0)? };
        NonNull::new(address.cast()).map(Self).ok_or_else(|| io::ErrorKind::Other.into())
    }

    fn word(&self, offset: usize) -> &AtomicU64 {
        assert!(offset.is_multiple_of(8) && offset < FILE_BYTES, "invariant: words of the file");
        // SAFETY: within the mapping, which lives as long as `self`, and aligned; other processes that map the file
        // read and write whole aligned words too.
        unsafe { AtomicU64::from_ptr(self.0.as_ptr().add(offset).cast()) }
    }
}

impl Drop for Memory {
    fn drop(&mut self) {
        // SAFETY: mapped by `of` with this length, and no reference to it outlives `self`.
        let _ = unsafe { munmap(self.0.as_ptr().cast(), FILE_BYTES) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn right_clock() -> (tempfile::TempDir, NodeClock) {
        let directory = tempfile::tempdir().unwrap();
        let clock = NodeClock::create(&directory.path().join("clock")).unwrap();
        (directory, clock)
    }

    #[test]
    fn last_change_of_a_clock_wins() {
        let (_directory, clock) = right_clock();
        assert!(clock.is_right(Area::Wall));
        for by_ns in 1..5 {
            clock.make_right(Area::Wall);
            let skew = clock.change(Area::Wall, Movement::Jump(by_ns));
            assert_eq!((clock.skew(Area::Wall), skew.offset_ns), (skew, by_ns));
            assert!(clock.is_right(Area::Monotonic) && !clock.is_right(Area::Wall));
        }
    }

    #[test]
    fn every_change_gets_a_new_version() {
        let (_directory, clock) = right_clock();
        let mut versions = vec![clock.version(Area::Wall)];
        for wrong in [true, true, false, false, true] {
            match wrong {
                true => _ = clock.change(Area::Wall, Movement::Jump(1)),
                false => assert!(clock.make_right(Area::Wall)),
            }
            versions.push(clock.version(Area::Wall));
            assert!(!clock.is_seen(Area::Wall));
        }
        let bits = |mask| Vec::from_iter(versions.iter().map(|version| version & mask));
        assert_eq!(bits(VERSION_STEP), [2, 0, 2, 0, 2, 0]);
        assert_eq!(bits(VERSION_SKEWED), [0, 1, 1, 0, 0, 1]);
        assert!(versions.is_sorted());
    }

    #[test]
    fn monotonic_clock_never_goes_back() {
        let (_directory, clock) = right_clock();
        let area = Area::Monotonic;
        let shown = || clock.skew(area).apply(true_ns(area.clock()));
        let mut last = shown();
        for i in 0..200 {
            let (by_ns, rate) = (1_000_000 * i, 0.005 * i as f64);
            clock.change(area, if i % 2 == 0 { Movement::Jump(by_ns) } else { Movement::Drift(rate) });
            assert!(shown() >= last);
            last = shown();
            assert!(clock.make_right(area) && clock.is_right(area));
            assert!(shown() >= last);
            last = shown();
        }
        assert!(last > true_ns(area.clock()));
    }
}
