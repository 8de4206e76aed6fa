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
pub mod disk;
mod folder;
mod frame;
mod recovery;
mod segment;
pub(crate) mod snapshot_file;

use std::collections::VecDeque;
use std::sync::mpsc::{Receiver, channel};

pub(crate) use self::cluster_id::ClusterId;
pub(crate) use self::disk::RealDisk;
pub use self::folder::{Folder, WalError};
pub use self::recovery::Recovered;
pub use self::segment::SegmentSizes;

use self::disk::{IsFinished, Lock};
use self::folder::{File, corrupt};
use self::frame::FRAME_HEADER_BYTES;
use self::recovery::Replay;
use self::segment::{Segment, create_blank};
use crate::hash::random;
use crate::mutant::mutant;
use crate::raft::{HardState, Index, NodeId, Persist};

// The file names of blanks. There is at most one blank of each name.
const NEXT: &str = "next";
const UPCOMING: &str = "upcoming";
const RECYCLED: &str = "recycled";

#[derive(Clone, Copy, Debug)]
pub struct WalConfig {
    /// The node that the log belongs to.
    pub id: NodeId,
    pub sizes: SegmentSizes,
    /// Makes the marks of batches unpredictable: values of clients are in the same files.
    pub salt: u32,
    pub mutant: Option<crate::mutant::Mutant>,
}

impl WalConfig {
    pub fn new(id: NodeId) -> Self {
        Self { id, sizes: SegmentSizes::DEFAULT, salt: random() as u32, mutant: None }
    }
}

/// An open log, ready to append.
pub struct Wal {
    folder: Folder,
    config: WalConfig,
    segment: Segment,
    /// Full segments, the oldest first.
    full: VecDeque<Segment>,
    /// The last written term and vote.
    hard_state: HardState,
    /// The offset of the next batch.
    offset: u64,
    /// The number of the next batch.
    batch: u64,
    /// An obsolete segment that will be the next one.
    recycled: Option<File>,
    /// A later segment that is being filled with zeros.
    upcoming: Option<(IsFinished, Receiver<Result<File, WalError>>)>,
    /// Reused for every batch.
    buffer: Vec<u8>,
    /// Locks the directory while the log is open.
    _lock: Lock,
}

impl Wal {
    /// Opens or creates the log in `folder` and reads the durable state.
    ///
    /// # Errors
    /// If the directory is in use, belongs to another node or version, or cannot be read or written.
    pub fn open(folder: Folder, config: WalConfig) -> Result<(Self, Recovered), WalError> {
        folder.ensure()?;
        let lock = folder.lock()?;
        // A killed process may have renamed a file without syncing its name.
        folder.sync()?;
        folder.remove(folder.ending_with(segment::BLANK_SUFFIX)?)?;
        let (mut full, mut replay) = loop {
            match Self::read(&folder, config) {
                Ok(found) => break found,
                // Terminates: every iteration removes a damaged file.
                Err(error) => damage_mark::set_aside(&folder, error)?,
            }
        };
        replay.recovered.damage = damage_mark::reason(&folder)?;
        let segment = full.pop().expect("invariant: there is at least one segment");
        let (adapted, mut offset) = (replay.adapt_to_snapshot(), replay.offset as u64);
        // This mutant appends after an unfinished batch.
        if mutant!(config, G2)
            && let Some(torn) =
                frame::header_at(&segment.file.read(segment.file.size)?, segment.mark, replay.offset)
        {
            offset = segment.file.size.min(offset + (FRAME_HEADER_BYTES + torn.length) as u64);
        }
        // The last batch of a killed process may only be in the page cache. After a failed sync the kernel
        // may even have marked those pages as clean, so only writing them again makes them durable.
        segment.rewrite(&replay.last_batch, (replay.offset - replay.last_batch.len()) as u64)?;
        let mut wal = Self {
            folder,
            config,
            segment,
            full: full.into(),
            hard_state: replay.recovered.hard_state,
            offset,
            batch: replay.next_batch,
            recycled: None,
            upcoming: None,
            buffer: Vec::new(),
            _lock: lock,
        };
        if let Some(write) = adapted {
            wal.append(&[write])?;
        }
        Ok((wal, replay.recovered))
    }

    fn read(folder: &Folder, config: WalConfig) -> Result<(Vec<Segment>, Replay), WalError> {
        let mut segments = segment::open_all(folder, config.id)?;
        if segments.is_empty() {
            // The log is created before the cluster id is stored, so a member without a log has lost it.
            if cluster_id::is_member(folder)? && damage_mark::reason(folder)?.is_none() {
                let reason = "the log is missing from a directory that belongs to a cluster";
                return Err(corrupt(&segment::path(folder, 1), 0, reason));
            }
            let blank = create_blank(folder, NEXT, config.sizes.first_bytes, config.sizes)?;
            segments.push(Segment::begin(folder, config, blank, 1, 1)?);
        }
        let replay = Replay::of(&mut segments, snapshot_file::load(folder, config.id)?, config.mutant)?;
        Ok((segments, replay))
    }

    /// Makes `writes` durable as one batch, in their order.
    ///
    /// # Errors
    /// If the disk fails. The log must not be used afterwards.
    pub fn append(&mut self, writes: &[Persist]) -> Result<(), WalError> {
        // The segment is empty if an earlier process was killed after creating it.
        let begins = self.offset == segment::HEADER_BYTES;
        self.encode(writes, begins.then_some(self.hard_state));
        if self.offset + self.buffer.len() as u64 > self.segment.file.size {
            // The batch grows by the term and vote at the beginning of a segment.
            self.encode(writes, Some(self.hard_state));
            self.roll()?;
        }
        frame::seal(&mut self.buffer, self.segment.mark, self.batch);
        self.segment.file.write(&self.buffer, self.offset)?;
        if !mutant!(self.config, B9) {
            self.segment.file.sync()?;
        }
        self.offset += self.buffer.len() as u64;
        self.batch += 1;
        for write in writes {
            self.hard_state = write.hard_state.unwrap_or(self.hard_state);
            if let Some(last) = write.entries.last() {
                self.segment.highest = self.segment.highest.max(last.index);
            }
        }
        self.prepare_upcoming();
        if writes.iter().any(|write| write.restored) {
            damage_mark::clear(&self.folder)?;
        }
        self.compact(writes.iter().filter_map(|write| write.compact_to).max())
    }

    /// Encodes a batch of `writes`, preceded by term and vote if it begins a segment.
    fn encode(&mut self, writes: &[Persist], begins_with: Option<HardState>) {
        self.buffer.clear();
        self.buffer.resize(FRAME_HEADER_BYTES, 0);
        let state = Persist { hard_state: begins_with, ..Persist::default() };
        for write in std::iter::once(&state).chain(writes) {
            frame::put_persist(&mut self.buffer, write);
        }
        self.buffer.resize(self.buffer.len().next_multiple_of(frame::ALIGNMENT_BYTES), 0);
    }

    /// Recycles or removes full segments without entries after `to`.
    fn compact(&mut self, to: Option<Index>) -> Result<(), WalError> {
        while let Some(segment) = self.full.pop_front_if(|segment| Some(segment.highest) <= to) {
            if self.recycled.is_none() && segment.file.size >= self.next_size() {
                self.recycled = Some(segment.recycle(&self.folder, RECYCLED)?);
            } else {
                self.folder.remove([segment.file.path])?;
            }
            // Unsynced changes of names can be lost in any order. A missing segment in the middle would look
            // like damage, and a recycled segment could reappear under its old name.
            self.folder.sync()?;
        }
        Ok(())
    }

    /// Switches to a next segment that has room for the encoded batch.
    fn roll(&mut self) -> Result<(), WalError> {
        let blank = self.next_blank(segment::HEADER_BYTES + self.buffer.len() as u64)?;
        let next = Segment::begin(&self.folder, self.config, blank, self.segment.sequence + 1, self.batch)?;
        self.full.push_back(std::mem::replace(&mut self.segment, next));
        self.offset = segment::HEADER_BYTES;
        Ok(())
    }

    /// A prepared blank, or a new small one, because an append must not wait for long.
    fn next_blank(&mut self, needed: u64) -> Result<File, WalError> {
        if let Some(recycled) = self.recycled.take_if(|blank| blank.size >= needed) {
            return Ok(recycled);
        }
        if let Some((_, upcoming)) = self.upcoming.take_if(|(is_finished, _)| is_finished())
            // If the preparation failed, for example for lack of space, a small blank is created below.
            && let Ok(Ok(blank)) = upcoming.recv()
            && blank.size >= needed
        {
            return Ok(blank);
        }
        create_blank(&self.folder, NEXT, needed.max(self.config.sizes.first_bytes), self.config.sizes)
    }

    /// Starts preparing a later segment once half of this one is used, unless there is a recycled one.
    fn prepare_upcoming(&mut self) {
        let is_early = self.offset < self.segment.file.size / 2;
        if self.upcoming.is_some() || self.recycled.is_some() || is_early {
            return;
        }
        let (folder, size, sizes) = (self.folder.clone(), self.next_size(), self.config.sizes);
        let (created, upcoming) = channel();
        let create = move || drop(created.send(create_blank(&folder, UPCOMING, size, sizes)));
        self.upcoming = Some((self.folder.disk.start(Box::new(create)), upcoming));
    }

    /// The size of the segment after this one.
    fn next_size(&self) -> u64 {
        (self.segment.file.size * SegmentSizes::GROWTH).min(self.config.sizes.max_bytes)
    }
}

/// Unlocks the directory only after the background task has finished.
impl Drop for Wal {
    fn drop(&mut self) {
        if let Some((_, upcoming)) = self.upcoming.take() {
            drop(upcoming.recv());
        }
    }
}

#[cfg(test)]
mod tests;
