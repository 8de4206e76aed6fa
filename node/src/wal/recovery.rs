//! Recovery of the log: replays the segments, finds the end, and distinguishes an unfinished last batch from
//! corruption.

use bytes::Bytes;

use super::folder::{WalError, corrupt};
use super::frame::{self, FRAME_HEADER_BYTES, Record};
use super::segment::{HEADER_BYTES, Segment};
use crate::codec::Codec;
use crate::mutant::{Mutant, mutant};
use crate::raft::{Entry, HardState, LogPosition, Persist, Snapshot, Term};

/// The durable state of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovered {
    /// The last durable term and vote.
    pub hard_state: HardState,
    pub snapshot: Option<Snapshot>,
    /// The durable entries after the snapshot, or from index 1; contiguous.
    pub entries: Vec<Entry>,
    /// The reason if data that this node acknowledged may be missing.
    pub damage: Option<String>,
}

impl Recovered {
    /// The last entry of the snapshot.
    pub fn base(&self) -> LogPosition {
        self.snapshot.as_ref().map_or(LogPosition::default(), |snapshot| snapshot.last)
    }
}

/// The state after the records read so far.
#[derive(Default)]
pub(super) struct Replay {
    pub(super) recovered: Recovered,
    /// Offset of the next batch in the current segment.
    pub(super) offset: usize,
    /// The batch before that offset; empty if there is none.
    pub(super) last_batch: Bytes,
    pub(super) next_batch: u64,
    base: LogPosition,
    /// The term of the log at the last index of the snapshot, if it has that entry.
    term_at_base: Option<Term>,
    mutant: Option<Mutant>,
}

impl Replay {
    /// Replays all segments, at least one, and skips the entries that the snapshot covers.
    pub(super) fn of(
        segments: &mut [Segment],
        snapshot: Option<Snapshot>,
        mutant: Option<Mutant>,
    ) -> Result<Self, WalError> {
        if segments[0].sequence != 1 && snapshot.is_none() {
            let reason = "earlier segments are missing, and there is no snapshot that covers them";
            return Err(corrupt(&segments[0].file.path, 0, reason));
        }
        let (recovered, next_batch) =
            (Recovered { snapshot, ..Recovered::default() }, segments[0].first_batch);
        let mut replay = Self { base: recovered.base(), recovered, next_batch, mutant, ..Self::default() };
        let mut segments = segments.iter_mut().peekable();
        while let Some(segment) = segments.next() {
            let bytes = segment.file.read(segment.file.size)?;
            let replayed = replay.segment(segment, &bytes, segments.peek().map(|next| next.first_batch));
            replayed.map_err(|reason| corrupt(&segment.file.path, replay.offset as u64, reason))?;
        }
        Ok(replay)
    }

    /// Replays one segment, and checks that no batch is missing. After the last batch there may be zeros, one
    /// unfinished batch, and old content of a recycled file, but no later batch. The next segment, which
    /// begins with the batch `following`, must continue the numbers.
    fn segment(
        &mut self,
        segment: &mut Segment,
        bytes: &Bytes,
        following: Option<u64>,
    ) -> Result<(), String> {
        (self.offset, self.last_batch) = (HEADER_BYTES as usize, Bytes::new());
        while let Some(batch) = self.complete_batch(bytes, segment.mark) {
            let mut payload = batch.slice(FRAME_HEADER_BYTES..);
            while payload.iter().any(|byte| *byte != 0) {
                self.record(Record::read(&mut payload).map_err(|error| error.to_string())?, segment)?;
            }
            self.offset += batch.len();
            self.next_batch += 1;
            self.last_batch = batch;
        }
        let (after, next) = (self.offset + FRAME_HEADER_BYTES, self.next_batch);
        let later = match (frame::find_batch(bytes, segment.mark, after, next), following) {
            (Some(offset), _) => format!("a later one follows at offset {offset}"),
            (None, Some(first)) if first != next => format!("the next segment begins with batch {first}"),
            (None, _) => return Ok(()),
        };
        if mutant!(self, G5) { Ok(()) } else { Err(format!("batch {next} is damaged, but {later}")) }
    }

    /// The next batch with its header, if it is complete.
    fn complete_batch(&self, bytes: &Bytes, mark: u32) -> Option<Bytes> {
        let header = frame::header_at(bytes, mark, self.offset)?;
        let batch = bytes.get(self.offset..self.offset + FRAME_HEADER_BYTES + header.length)?;
        let is_whole =
            mutant!(self, G4) || crc32fast::hash(&batch[FRAME_HEADER_BYTES..]) == header.payload_crc;
        (is_whole && header.batch == self.next_batch).then(|| bytes.slice_ref(batch))
    }

    fn record(&mut self, record: Record, segment: &mut Segment) -> Result<(), &'static str> {
        let Recovered { hard_state, entries, .. } = &mut self.recovered;
        match record {
            Record::HardState(state) if state.term < hard_state.term => return Err("the term decreases"),
            Record::HardState(state) => *hard_state = state,
            Record::Truncate(_) if mutant!(self, G7) => {}
            Record::Truncate(from) => {
                entries.truncate(from.0.saturating_sub(self.base.index.0 + 1) as usize);
                self.term_at_base = self.term_at_base.filter(|_| from > self.base.index);
            }
            Record::Begin(position) if position.index > self.base.index => {
                return Err("the snapshot is missing");
            }
            Record::Begin(position) => {
                entries.clear();
                self.term_at_base = (position == self.base).then_some(position.term);
            }
            Record::Entry(entry) => {
                segment.highest = segment.highest.max(entry.index);
                self.entry(entry)?;
            }
        }
        Ok(())
    }

    fn entry(&mut self, entry: Entry) -> Result<(), &'static str> {
        if entry.term > self.recovered.hard_state.term {
            return Err("an entry has a later term than the node");
        }
        if entry.index == self.base.index {
            self.term_at_base = Some(entry.term);
        }
        if entry.index <= self.base.index {
            return Ok(());
        }
        if mutant!(self, G7)
            && let Some(stored) = self.recovered.entries.iter_mut().find(|stored| stored.index == entry.index)
        {
            *stored = entry;
            return Ok(());
        }
        if entry.index.0 != self.base.index.0 + self.recovered.entries.len() as u64 + 1 {
            return Err("the entries are not contiguous");
        }
        self.recovered.entries.push(entry);
        Ok(())
    }

    /// Adapts the state to the snapshot, which may replace the log or have a later term. Returns these
    /// changes, which must be in the log before further entries.
    pub(super) fn adapt_to_snapshot(&mut self) -> Option<Persist> {
        let mut write = Persist::default();
        // The node may have crashed after storing a received snapshot and before resetting the log.
        if self.term_at_base.is_some_and(|term| term != self.base.term) {
            self.recovered.entries.clear();
            write.reset_after = Some(self.base);
        }
        // The snapshot may have been stored before its term was. The node has not voted in that term.
        if self.base.term > self.recovered.hard_state.term {
            self.recovered.hard_state = HardState { term: self.base.term, vote: None };
            write.hard_state = Some(self.recovered.hard_state);
        }
        (write != Persist::default()).then_some(write)
    }
}
