//! Recovery of the log: replays the segments, finds the end, and distinguishes an unfinished last batch from
//! corruption.

use bytes::Bytes;

use super::WalConfig;
use super::disk::Disk;
use super::error::{WalError, corrupt};
use super::frame::{self, FRAME_HEADER_BYTES};
use super::record::{self, Record};
use super::segment::{HEADER_BYTES, Place, Segment};
use crate::mutant::mutant;
use crate::raft::{Entry, HardState, Index, LogPosition, Snapshot, Term};

/// The durable state of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Recovered {
    /// The last durable term and vote.
    pub(crate) hard_state: HardState,
    /// The latest snapshot.
    pub(crate) snapshot: Option<Snapshot>,
    /// The durable entries after the snapshot, or from index 1; contiguous.
    pub(crate) entries: Vec<Entry>,
    /// The reason if data that this node acknowledged may be missing.
    pub(crate) damage: Option<String>,
}

impl Recovered {
    /// The last entry of the snapshot.
    pub(crate) fn base(&self) -> LogPosition {
        self.snapshot.as_ref().map_or(LogPosition::default(), |snapshot| snapshot.last)
    }
}

/// The end of the log in the last segment, and a summary of all segments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct End {
    /// Offset of the next batch.
    pub(crate) offset: u64,
    /// The last batch of the segment and its offset; empty if there is none.
    pub(crate) last: (Bytes, u64),
    /// Number of the next batch.
    pub(crate) next_batch: u64,
    /// The highest index in each segment, in their order.
    pub(crate) highest: Vec<Index>,
    /// The log conflicts with the snapshot: the node crashed after storing a received snapshot and before
    /// resetting the log.
    pub(crate) conflicts_with_snapshot: bool,
    /// The last term and vote in the segments.
    pub(crate) logged: HardState,
}

/// Replays all segments and skips the entries that the snapshot covers.
pub(crate) fn recover<D: Disk>(
    segments: &[Segment<D>],
    snapshot: Option<Snapshot>,
    config: WalConfig,
) -> Result<(Recovered, End), WalError> {
    let first = segments.first().expect("invariant: there is at least one segment");
    let next_batch = first_batch(first, snapshot.is_some())?;
    let mut replay = Replay::new(Recovered { snapshot, ..Recovered::default() }, config);
    let mut end = End {
        offset: HEADER_BYTES,
        last: (Bytes::new(), HEADER_BYTES),
        next_batch,
        highest: Vec::new(),
        conflicts_with_snapshot: false,
        logged: HardState::default(),
    };
    for (position, segment) in segments.iter().enumerate() {
        let bytes = segment.read()?;
        (end.offset, end.last) = (HEADER_BYTES, (Bytes::new(), HEADER_BYTES));
        let highest = replay.segment(segment, &bytes, &mut end)?;
        end.highest.push(highest);
        if !mutant!(config, G5) {
            check_end(segment, &bytes, &end, segments.get(position + 1))?;
        }
    }
    end.logged = replay.recovered.hard_state;
    end.conflicts_with_snapshot = replay.finish();
    Ok((replay.recovered, end))
}

/// The number of the first batch: 1, unless earlier segments were compacted.
fn first_batch<D: Disk>(first: &Segment<D>, has_snapshot: bool) -> Result<u64, WalError> {
    if first.place().sequence != Place::FIRST.sequence && !has_snapshot {
        let reason = "earlier segments are missing, and there is no snapshot that covers them";
        return Err(corrupt(first.path(), 0, reason));
    }
    Ok(first.place().first_batch)
}

/// Checks that no batch is missing. After the last batch there may be zeros, one unfinished batch, and old
/// content of a recycled file, but no later batch. The next segment must continue with the next batch number.
fn check_end<D: Disk>(
    segment: &Segment<D>,
    bytes: &Bytes,
    end: &End,
    next: Option<&Segment<D>>,
) -> Result<(), WalError> {
    let damaged = |later: &str| {
        corrupt(segment.path(), end.offset, format_args!("batch {} is damaged, but {later}", end.next_batch))
    };
    let after = end.offset as usize + FRAME_HEADER_BYTES;
    if let Some(later) = frame::find_batch(bytes, segment.mark(), after, end.next_batch) {
        return Err(damaged(&format!("a later one follows at offset {later}")));
    }
    match next.map(|next| next.place().first_batch) {
        Some(first) if first != end.next_batch => {
            Err(damaged(&format!("the next segment begins with batch {first}")))
        }
        _ => Ok(()),
    }
}

/// The length of an unfinished batch, after which mutant G2 appends.
pub(super) fn unfinished_length<D: Disk>(segment: &Segment<D>, offset: u64) -> Result<u64, WalError> {
    let header = frame::header_at(&segment.read()?, segment.mark(), offset as usize);
    let length = header.map_or(0, |header| FRAME_HEADER_BYTES as u64 + u64::from(header.length));
    Ok(length.min(segment.size() - offset))
}

/// The state after the records read so far.
struct Replay {
    recovered: Recovered,
    base: LogPosition,
    /// The term of the log at the last index of the snapshot, if it has that entry.
    term_at_base: Option<Term>,
    config: WalConfig,
}

impl Replay {
    fn new(recovered: Recovered, config: WalConfig) -> Self {
        let base = recovered.base();
        Self { recovered, base, term_at_base: None, config }
    }

    /// Replays one segment and returns the highest index in it.
    fn segment<D: Disk>(
        &mut self,
        segment: &Segment<D>,
        bytes: &Bytes,
        end: &mut End,
    ) -> Result<Index, WalError> {
        let mut highest = Index(0);
        let is_checked = !mutant!(self.config, G4);
        let mark = segment.mark();
        while let Some(payload) =
            frame::payload_at(bytes, mark, end.offset as usize, end.next_batch, is_checked)
        {
            let begin = end.offset as usize;
            let size = FRAME_HEADER_BYTES + payload.len();
            let records =
                record::read_batch(payload).map_err(|error| corrupt(segment.path(), end.offset, error))?;
            for record in records {
                if let Record::Entry(entry) = &record {
                    highest = highest.max(entry.index);
                }
                self.record(record).map_err(|reason| corrupt(segment.path(), end.offset, reason))?;
            }
            end.last = (bytes.slice(begin..begin + size), end.offset);
            end.offset += size as u64;
            end.next_batch += 1;
        }
        Ok(highest)
    }

    fn record(&mut self, record: Record) -> Result<(), &'static str> {
        match record {
            Record::HardState(state) if state.term < self.recovered.hard_state.term => {
                Err("the term decreases")
            }
            Record::HardState(state) => {
                self.recovered.hard_state = state;
                Ok(())
            }
            Record::Truncate(from) => {
                if !mutant!(self.config, G7) {
                    self.truncate(from);
                }
                Ok(())
            }
            Record::Begin(position) => {
                self.begin(position);
                Ok(())
            }
            Record::Entry(entry) => self.entry(entry),
        }
    }

    fn begin(&mut self, position: LogPosition) {
        self.recovered.entries.clear();
        self.term_at_base = (position == self.base).then_some(position.term);
    }

    fn truncate(&mut self, from: Index) {
        if from <= self.base.index {
            self.term_at_base = None;
        }
        let kept = from.0.saturating_sub(self.base.index.0 + 1);
        self.recovered.entries.truncate(kept as usize);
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
        #[cfg(feature = "mutants")]
        if mutant!(self.config, G7)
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

    /// Drops the entries after the snapshot if the log conflicts with its last entry, and returns whether it
    /// does.
    fn finish(&mut self) -> bool {
        let conflicts_with_snapshot = self.term_at_base.is_some_and(|term| term != self.base.term);
        if conflicts_with_snapshot {
            self.recovered.entries.clear();
        }
        // The snapshot may have been stored before its term was. The node has not voted in that term.
        if self.base.term > self.recovered.hard_state.term {
            self.recovered.hard_state = HardState { term: self.base.term, vote: None };
        }
        conflicts_with_snapshot
    }
}
