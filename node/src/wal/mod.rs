//! The write-ahead log: term, vote and entries of this node on disk.
//!
//! # Format
//! A directory with a lock file and numbered segments. A segment is a file of fixed size: a header (node,
//! sequence number, first batch), then batches. A batch is one frame with a number and two checksums, written
//! with one call and made durable with one `fdatasync`. The terms, votes, truncations and entries in a batch
//! are durable together or not at all. Batch numbers count from 1 without gaps, across segments.
//!
//! # Guarantees
//! A batch is written only after the previous one is durable. So damage before a later batch is damage of
//! durable data: the log is set aside, a new one is started, and the node is reported as damaged (`damage_mark`).
//! Damage without a later batch is an unfinished write: it is erased, and the next batch takes its place. (A
//! last batch that was durable and then damaged looks the same; only other nodes could tell.) The log refuses
//! a directory that belongs to another node, has another format version, or is in use by another process.
//!
//! # Compaction
//! A snapshot (`snapshot_file`) replaces the entries up to its last one. Segments without later entries are
//! obsolete, the oldest first: one of them is recycled as the next segment, the others are removed. If there
//! is none to recycle, a background task fills the next segment with zeros. Appends never wait for it: if the
//! segment is not ready in time, a small one is used first. Every segment begins with the current term and
//! vote, so that they survive the removal of older segments.
//!
//! # Limits
//! Nothing is retried: after a failed write or sync the content of the disk is unknown, so the process ends.
//!
//! Start reading at [`Wal::open`] and [`Wal::append`].

pub(crate) mod cluster_id;
mod damage_mark;
mod disk;
mod error;
mod folder;
mod frame;
mod record;
mod recovery;
mod segment;
pub(crate) mod snapshot_file;
pub(crate) mod thread;

use std::collections::VecDeque;

pub(crate) use self::cluster_id::ClusterId;
#[cfg(test)]
pub(crate) use self::disk::DiskFile;
pub(crate) use self::disk::{Disk, RealDisk};
pub use self::error::WalError;
pub(crate) use self::folder::Folder;
pub(crate) use self::recovery::Recovered;
pub(crate) use self::segment::SegmentSizes;
pub(crate) use self::thread::EXIT_STORAGE_FAILED;

use self::segment::{Blank, Place, Segment};
use crate::hash::random;
use crate::mutant::mutant;
use crate::raft::{HardState, Index, NodeId, Persist};

// The file names of blanks. There is at most one blank of each name.
const NEXT: &str = "next";
const UPCOMING: &str = "upcoming";
const RECYCLED: &str = "recycled";

/// The configuration of a log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WalConfig {
    /// The node that the log belongs to.
    pub(crate) id: NodeId,
    pub(crate) sizes: SegmentSizes,
    /// Makes the marks of batches unpredictable: values of clients are in the same files.
    pub(crate) salt: u32,
    /// The mutant to run.
    pub(crate) mutant: Option<crate::mutant::Mutant>,
}

impl WalConfig {
    /// A configuration with default sizes and without a mutant.
    pub(crate) fn new(id: NodeId) -> Self {
        Self { id, sizes: SegmentSizes::default(), salt: random() as u32, mutant: None }
    }
}

/// An open log, ready to append.
#[derive(Debug)]
pub(crate) struct Wal<D: Disk = RealDisk> {
    folder: Folder<D>,
    config: WalConfig,
    segment: Segment<D>,
    /// Full segments, the oldest first, with the highest index in each.
    full: VecDeque<(Segment<D>, Index)>,
    /// The highest index in the current segment.
    highest: Index,
    /// The last written term and vote.
    hard_state: HardState,
    /// The offset of the next batch.
    offset: u64,
    /// The number of the next batch.
    batch: u64,
    /// An obsolete segment that will be the next one.
    recycled: Option<Blank<D>>,
    /// A later segment that is being filled with zeros.
    upcoming: Option<D::Job<Result<Blank<D>, WalError>>>,
    /// Reused for every batch.
    buffer: Vec<u8>,
    /// Locks the directory while the log is open.
    _lock: D::Lock,
}

impl<D: Disk> Wal<D> {
    /// Opens or creates the log in `folder` and reads the durable state.
    ///
    /// # Errors
    /// If the directory is in use, belongs to another node or version, or cannot be read or written.
    pub(crate) fn open(folder: Folder<D>, config: WalConfig) -> Result<(Self, Recovered), WalError> {
        folder.ensure()?;
        let lock = folder.lock()?;
        // A killed process may have renamed a file without syncing its name.
        folder.sync()?;
        segment::remove_blanks(&folder)?;
        let (segments, mut recovered, mut end) = loop {
            match Self::read(&folder, config) {
                Ok(found) => break found,
                // Terminates: every iteration removes a damaged file.
                Err(error) => damage_mark::set_aside(&folder, error)?,
            }
        };
        recovered.damage = damage_mark::reason(&folder)?;
        let mut full: VecDeque<_> = segments.into_iter().zip(end.highest).collect();
        let (segment, highest) = full.pop_back().expect("invariant: there is at least one segment");
        if mutant!(config, G2) {
            end.offset += recovery::unfinished_length(&segment, end.offset)?;
        }
        // The last batch of a killed process may only be in the page cache. After a failed sync the kernel
        // may even have marked those pages as clean, so only writing them again makes them durable.
        segment.rewrite(&end.last.0, end.last.1)?;
        let mut wal = Self {
            folder,
            config,
            segment,
            full,
            highest,
            hard_state: recovered.hard_state,
            offset: end.offset,
            batch: end.next_batch,
            recycled: None,
            upcoming: None,
            buffer: Vec::new(),
            _lock: lock,
        };
        // The snapshot may replace the log or have a later term. Both must be in the log before further
        // entries.
        let reset_after = end.conflicts_with_snapshot.then_some(recovered.base());
        let hard_state = (end.logged != recovered.hard_state).then_some(recovered.hard_state);
        if reset_after.is_some() || hard_state.is_some() {
            wal.append(&[Persist { hard_state, reset_after, ..Persist::default() }])?;
        }
        Ok((wal, recovered))
    }

    fn read(
        folder: &Folder<D>,
        config: WalConfig,
    ) -> Result<(Vec<Segment<D>>, Recovered, recovery::End), WalError> {
        let WalConfig { id, sizes, .. } = config;
        let mut segments = segment::open_all(folder, id)?;
        if segments.is_empty() {
            // The log is created before the cluster id is stored, so a member without a log has lost it.
            if cluster_id::is_member(folder)? && damage_mark::reason(folder)?.is_none() {
                return Err(segment::missing(folder));
            }
            let first = Blank::create(folder, NEXT, sizes.first_bytes, sizes.part_bytes)?;
            segments.push(first.begin(folder, config, Place::FIRST)?);
        }
        let snapshot = snapshot_file::load(folder, id)?;
        let (recovered, end) = recovery::recover(&segments, snapshot, config)?;
        Ok((segments, recovered, end))
    }

    /// Makes `writes` durable as one batch, in their order.
    ///
    /// # Errors
    /// If the disk fails. The log must not be used afterwards.
    pub(crate) fn append(&mut self, writes: &[Persist]) -> Result<(), WalError> {
        // The segment is empty if an earlier process was killed after creating it.
        let begins = self.offset == segment::HEADER_BYTES;
        self.encode(writes, begins.then_some(self.hard_state));
        if self.offset + self.buffer.len() as u64 > self.segment.size() {
            // The batch grows by the term and vote at the beginning of a segment, and needs the mark of the
            // new segment.
            self.encode(writes, Some(self.hard_state));
            self.roll(self.buffer.len() as u64)?;
            self.seal();
        }
        let size = self.buffer.len() as u64;
        if mutant!(self.config, B9) {
            self.segment.write(&self.buffer, self.offset)?;
        } else {
            self.segment.write_durably(&self.buffer, self.offset)?;
        }
        self.offset += size;
        self.batch += 1;
        self.track_written(writes);
        self.prepare_upcoming();
        if writes.iter().any(|write| write.restored) {
            damage_mark::clear(&self.folder)?;
        }
        self.compact(writes.iter().filter_map(|write| write.compact_to).max())
    }

    /// Encodes a batch of `writes`, preceded by term and vote if it begins a segment.
    fn encode(&mut self, writes: &[Persist], begins_with: Option<HardState>) {
        self.buffer.clear();
        frame::begin(&mut self.buffer);
        let state = Persist { hard_state: begins_with, ..Persist::default() };
        for write in std::iter::once(&state).chain(writes) {
            record::put_persist(&mut self.buffer, write);
        }
        self.seal();
    }

    /// Completes the frame with the mark of the current segment.
    fn seal(&mut self) {
        frame::seal(&mut self.buffer, self.segment.mark(), self.batch);
    }

    fn track_written(&mut self, writes: &[Persist]) {
        for write in writes {
            self.hard_state = write.hard_state.unwrap_or(self.hard_state);
            if let Some(last) = write.entries.last() {
                self.highest = self.highest.max(last.index);
            }
        }
    }

    /// Recycles or removes full segments without entries after `to`.
    fn compact(&mut self, to: Option<Index>) -> Result<(), WalError> {
        while let (Some(to), Some((_, highest))) = (to, self.full.front())
            && *highest <= to
        {
            let (segment, _) = self.full.pop_front().expect("invariant: the front was just seen");
            if self.recycled.is_none() && segment.size() >= self.next_size() {
                self.recycled = Some(segment.recycle(&self.folder, RECYCLED)?);
            } else {
                segment.remove(&self.folder)?;
            }
            // Unsynced changes of names can be lost in any order. A missing segment in the middle would look
            // like damage, and a recycled segment could reappear under its old name.
            self.folder.sync()?;
        }
        Ok(())
    }

    /// Switches to the next segment.
    fn roll(&mut self, needed: u64) -> Result<(), WalError> {
        let blank = self.next_blank(needed)?;
        let place = Place { sequence: self.segment.place().sequence + 1, first_batch: self.batch };
        let next = blank.begin(&self.folder, self.config, place)?;
        let filled = std::mem::replace(&mut self.segment, next);
        self.full.push_back((filled, std::mem::take(&mut self.highest)));
        self.offset = segment::HEADER_BYTES;
        Ok(())
    }

    /// A prepared blank, or a new small one, because an append must not wait for long.
    fn next_blank(&mut self, needed: u64) -> Result<Blank<D>, WalError> {
        if let Some(recycled) = self.recycled.take_if(|blank| blank.has_room(needed)) {
            return Ok(recycled);
        }
        let disk = self.folder.disk();
        if let Some(upcoming) = self.upcoming.take_if(|job| disk.is_finished(job))
            // If the preparation failed, for example for lack of space, a small blank is created below.
            && let Ok(blank) = D::finish(upcoming)
            && blank.has_room(needed)
        {
            return Ok(blank);
        }
        let SegmentSizes { first_bytes, part_bytes, .. } = self.config.sizes;
        let size = first_bytes.max(segment::HEADER_BYTES + needed);
        Blank::create(&self.folder, NEXT, size, part_bytes)
    }

    /// Starts preparing a later segment once half of this one is used, unless there is a recycled one.
    fn prepare_upcoming(&mut self) {
        let is_early = self.offset < self.segment.size() / 2;
        if self.upcoming.is_some() || self.recycled.is_some() || is_early {
            return;
        }
        let (folder, part_bytes, size) =
            (self.folder.clone(), self.config.sizes.part_bytes, self.next_size());
        let create = move || Blank::create(&folder, UPCOMING, size, part_bytes);
        self.upcoming = Some(self.folder.disk().start(create));
    }

    fn next_size(&self) -> u64 {
        self.config.sizes.after(self.segment.size())
    }
}

/// Unlocks the directory only after the background task has finished.
impl<D: Disk> Drop for Wal<D> {
    fn drop(&mut self) {
        if let Some(upcoming) = self.upcoming.take() {
            drop(D::finish(upcoming));
        }
    }
}

#[cfg(test)]
mod tests;
