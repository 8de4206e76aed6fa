//! The frame around a batch, which distinguishes complete batches, damage, and the end of the log.
//!
//! A frame is a header (mark, length, batch number, payload checksum, header checksum) and a payload, padded
//! with zeros so that every frame starts at a multiple of 8. The header has its own checksum, so that later
//! batches can be found behind a damaged one. Every segment has a different mark, so that old batches in a
//! recycled file are not taken for new ones. The mark is random: a client cannot write a value that looks
//! like a batch.
//!
//! The payload has records: terms and votes, truncations, entries, in the order in which they were written.

use bytes::Buf;

use crate::codec::{Codec, codec, ends_with_checksum};
use crate::raft::{Entry, HardState, Index, LogPosition, Persist};

/// Frames start at multiples of this.
pub(crate) const ALIGNMENT_BYTES: usize = 8;
pub(crate) const FRAME_HEADER_BYTES: usize = 24;

pub(crate) struct FrameHeader {
    /// Size of the padded payload.
    pub(crate) length: usize,
    pub batch: u64,
    pub(crate) payload_crc: u32,
}

/// Fills in the header at the beginning of the buffer. The rest is the padded payload.
pub(crate) fn seal(buffer: &mut [u8], mark: u32, batch: u64) {
    let length = (buffer.len() - FRAME_HEADER_BYTES) as u32;
    let payload_crc = crc32fast::hash(&buffer[FRAME_HEADER_BYTES..]);
    buffer[0..4].copy_from_slice(&mark.to_le_bytes());
    buffer[4..8].copy_from_slice(&length.to_le_bytes());
    buffer[8..16].copy_from_slice(&batch.to_le_bytes());
    buffer[16..20].copy_from_slice(&payload_crc.to_le_bytes());
    let header_crc = crc32fast::hash(&buffer[..20]);
    buffer[20..24].copy_from_slice(&header_crc.to_le_bytes());
}

/// The header at `offset`, if there is a valid one with this mark.
pub(crate) fn header_at(bytes: &[u8], mark: u32, offset: usize) -> Option<FrameHeader> {
    let header = bytes.get(offset..offset + FRAME_HEADER_BYTES)?;
    let mut fields = header.strip_prefix(&mark.to_le_bytes()).filter(|_| ends_with_checksum(header))?;
    let (length, batch) = (fields.get_u32_le() as usize, fields.get_u64_le());
    Some(FrameHeader { length, batch, payload_crc: fields.get_u32_le() })
}

/// The first batch header at or after `from` with a number of at least `batch`.
pub(crate) fn find_batch(bytes: &[u8], mark: u32, from: usize, batch: u64) -> Option<usize> {
    let start = from.next_multiple_of(ALIGNMENT_BYTES);
    (start..bytes.len())
        .step_by(ALIGNMENT_BYTES)
        .find(|&offset| header_at(bytes, mark, offset).is_some_and(|header| header.batch >= batch))
}

#[derive(Debug)]
pub(crate) enum Record {
    /// The term and the vote from here on.
    HardState(HardState),
    /// The entries from this index on are truncated.
    Truncate(Index),
    /// The log is reset to begin after this entry.
    Begin(LogPosition),
    Entry(Entry),
}

// Code 0 is the padding at the end of a batch.
codec! { Record, "record";
    1 [state] { Record::HardState(state) }
    2 [from] { Record::Truncate(from) }
    3 [entry] { Record::Entry(entry) }
    4 [position] { Record::Begin(position) }
}

/// Appends the records of one write.
pub(crate) fn put_persist(out: &mut Vec<u8>, write: &Persist) {
    let state = write.hard_state.map(Record::HardState);
    let begin = write.reset_after.map(Record::Begin);
    let changes = [state, begin, write.truncate_from.map(Record::Truncate)];
    // A copy of an entry shares its payload.
    let entries = write.entries.iter().cloned().map(Record::Entry);
    changes.into_iter().flatten().chain(entries).for_each(|record| record.put(out));
}
