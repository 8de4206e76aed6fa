//! Segments: the files of the log, of fixed size, with a header that names the node and the position in the
//! log.
//!
//! Syncing a file that grows also writes file system metadata and is several times slower than syncing
//! existing blocks. So a segment starts as a *blank* of full size: a new file filled with zeros, or a
//! recycled segment. Old batches in a recycled segment have another mark. A blank gets its header before its
//! final name, so a file with the name of a segment is always complete.

use std::path::{Path, PathBuf};

use bytes::{Buf, BufMut};

use super::WalConfig;
use super::folder::{File, Folder, WalError, check_origin, corrupt, name_of};
use super::frame::FRAME_HEADER_BYTES;
use crate::codec::{Codec, ends_with_checksum};
use crate::mutant::mutant;
use crate::raft::{Index, NODE_ID_BYTES, NodeId};

/// Batches start here; the header fills the first sector so that no batch shares one with it.
pub(crate) const HEADER_BYTES: u64 = 512;

const MAGIC: u64 = u64::from_le_bytes(*b"SHKDNWAL");
const VERSION: u32 = 5;
pub(super) const SUFFIX: &str = ".wal";
/// Ends the names of blanks. They contain no data, and are deleted at a restart.
pub(super) const BLANK_SUFFIX: &str = ".wal.tmp";
/// Magic, version, sequence number, node id, followed by their checksum. This part is the same in all
/// versions.
const OWNER_BYTES: usize = 8 + 4 + 8 + NODE_ID_BYTES + 4;
/// The part above, number of the first batch, file size, mark, followed by the checksum of all of them.
const CHECKED_BYTES: usize = OWNER_BYTES + 8 + 8 + 4 + 4;

#[derive(Clone, Copy, Debug)]
pub struct SegmentSizes {
    /// The size of the first segment, small so that a new node starts fast. Each later one is larger by the
    /// factor [`SegmentSizes::GROWTH`].
    pub first_bytes: u64,
    /// The maximum size, except for segments with a single larger batch.
    pub max_bytes: u64,
    /// Sizes are multiples of this; zeros are written in chunks of this size.
    pub part_bytes: u64,
}

impl SegmentSizes {
    pub(super) const GROWTH: u64 = 4;
    pub(super) const DEFAULT: Self =
        Self { first_bytes: 256 << 10, max_bytes: 16 << 20, part_bytes: 256 << 10 };
}

/// Creates a file filled with zeros. No other blank may have the same name.
pub(super) fn create_blank(
    folder: &Folder,
    name: &str,
    size: u64,
    sizes: SegmentSizes,
) -> Result<File, WalError> {
    let mut file = folder.create(folder.path(&format!("{name}{BLANK_SUFFIX}")))?;
    let part = vec![0; sizes.part_bytes as usize];
    while file.size < size {
        file.write(&part, file.size)?;
        file.size += sizes.part_bytes;
    }
    file.sync().map(|()| file)
}

pub(super) fn path(folder: &Folder, sequence: u64) -> PathBuf {
    folder.path(&format!("{sequence:010}{SUFFIX}"))
}

pub(super) struct Segment {
    pub(super) file: File,
    /// Segments count from 1 without gaps.
    pub(super) sequence: u64,
    pub(super) first_batch: u64,
    /// The mark of its batches.
    pub(super) mark: u32,
    /// The highest index in the batches that were replayed or written.
    pub(super) highest: Index,
}

impl Segment {
    /// Turns a blank into a segment, durably.
    pub(super) fn begin(
        folder: &Folder,
        config: WalConfig,
        mut file: File,
        sequence: u64,
        first_batch: u64,
    ) -> Result<Self, WalError> {
        let mark = config.salt.wrapping_add(sequence as u32);
        let mut header = MAGIC.to_le_bytes().to_vec();
        header.put_u32_le(VERSION);
        header.put_u64_le(sequence);
        config.id.put(&mut header);
        header.put_u32_le(crc32fast::hash(&header));
        header.put_u64_le(first_batch);
        header.put_u64_le(file.size);
        header.put_u32_le(mark);
        header.put_u32_le(crc32fast::hash(&header));
        header.resize(HEADER_BYTES as usize, 0);
        file.write_durably(&header, 0)?;
        let blank = std::mem::replace(&mut file.path, path(folder, sequence));
        folder.rename(&blank, &file.path)?;
        if !mutant!(config, G6) {
            folder.sync()?;
        }
        Ok(Self { file, sequence, first_batch, mark, highest: Index(0) })
    }

    fn open(folder: &Folder, path: &Path, id: NodeId, sequence: u64) -> Result<Self, WalError> {
        let file = folder.open(path)?;
        let ensure = |holds, offset, reason| if holds { Ok(()) } else { Err(corrupt(path, offset, reason)) };
        ensure(file.size >= HEADER_BYTES, file.size, "the file ends inside its header")?;
        let header = file.read(HEADER_BYTES)?;
        let (mut owner, mut rest) = (header.slice(..OWNER_BYTES), &header[OWNER_BYTES..]);
        ensure(ends_with_checksum(&owner) && owner.get_u64_le() == MAGIC, 0, "the file header is damaged")?;
        let (version, named) = (owner.get_u32_le(), owner.get_u64_le());
        check_origin(path, (version, NodeId::read(&mut owner).ok()), (VERSION, id))?;
        ensure(ends_with_checksum(&header[..CHECKED_BYTES]), 0, "the file header is damaged")?;
        let (first_batch, size, mark) = (rest.get_u64_le(), rest.get_u64_le(), rest.get_u32_le());
        ensure(size == file.size, file.size, "the file is truncated")?;
        ensure(named == sequence, 0, "the file header names another segment")?;
        Ok(Self { file, sequence, first_batch, mark, highest: Index(0) })
    }

    /// Writes the last batch again and syncs. Erases the header of an unfinished batch after it, which a
    /// later unfinished batch could otherwise complete by accident.
    pub(crate) fn rewrite(&self, last: &[u8], offset: u64) -> Result<(), WalError> {
        let behind = self.file.size - (offset + last.len() as u64);
        let wiped = behind.min(FRAME_HEADER_BYTES as u64) as usize;
        self.file.write_durably(&[last, &[0; FRAME_HEADER_BYTES][..wiped]].concat(), offset)
    }

    /// Turns the segment into a blank. Sync the directory before writing to it: until then a crash may
    /// restore the old name.
    pub(super) fn recycle(mut self, folder: &Folder, name: &str) -> Result<File, WalError> {
        let old = std::mem::replace(&mut self.file.path, folder.path(&format!("{name}{BLANK_SUFFIX}")));
        folder.rename(&old, &self.file.path).map(|()| self.file)
    }
}

/// Opens all segments in order, which is that of their zero-padded names. The first ones may be compacted.
pub(super) fn open_all(folder: &Folder, id: NodeId) -> Result<Vec<Segment>, WalError> {
    let mut segments: Vec<Segment> = Vec::new();
    for path in folder.ending_with(SUFFIX)? {
        let Some(Ok(sequence)) = name_of(&path).strip_suffix(SUFFIX).map(str::parse) else { continue };
        let expected = segments.last().map_or(sequence, |last| last.sequence + 1);
        if sequence != expected {
            return Err(corrupt(&path, 0, format_args!("segment {expected} is missing before this one")));
        }
        segments.push(Segment::open(folder, &path, id, sequence)?);
    }
    Ok(segments)
}
