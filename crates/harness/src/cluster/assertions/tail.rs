//! Splits a file into lines while it is written, with bounded memory.
//!
//! Writers may also empty the file, overwrite lines, and leave holes. Then the file is read again from its beginning,
//! so a line can be passed on several times.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::time::SystemTime;

use history::assertions::GapKind;
use memchr::{memchr2_iter, memmem};

pub(super) const LINE_LIMIT_BYTES: usize = 1 << 20;
pub(super) const FILE_LIMIT_BYTES: u64 = 256 << 20;
/// How much of what was read last is compared with the file, to notice that it was overwritten.
const COMPARED_BYTES: usize = 64 << 10;

/// A part of the key of an assertion in UTF-16, whose zeros would be taken for holes.
const WIDE_KEY: &[u8] = b"s\0i\0s\0_\0a\0s\0s\0e\0r\0t";

pub(super) enum Piece<'a> {
    Line(&'a [u8], Ending),
    Gap(GapKind, &'a str),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ending {
    LineFeed,
    /// The rest may still come.
    Pending,
    /// The file has ended, or a hole begins.
    CutOff,
}

pub(super) struct Tail {
    file: File,
    /// The start of the first line that has not ended.
    offset: u64,
    /// The bytes before it.
    last_read: Vec<u8>,
    /// Whether the offset is inside of a line that is too long.
    is_skipping: bool,
    /// The length and the time of the last change, when it was read last.
    version: Option<(u64, SystemTime)>,
}

impl Tail {
    pub(super) fn new(file: File) -> Self {
        Self { file, offset: 0, last_read: Vec::new(), is_skipping: false, version: None }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.file.metadata().is_ok_and(|metadata| metadata.len() == 0)
    }

    pub(super) fn read(&mut self, add: &mut dyn FnMut(Piece<'_>)) {
        self.read_or_report(Ending::Pending, add);
    }

    pub(super) fn read_rest(mut self, add: &mut dyn FnMut(Piece<'_>)) {
        self.version = None;
        self.read_or_report(Ending::CutOff, add);
    }

    fn read_or_report(&mut self, last_line: Ending, add: &mut dyn FnMut(Piece<'_>)) {
        if let Err(error) = self.read_lines(last_line, add) {
            add(Piece::Gap(GapKind::UnreadableFile, &error.to_string()));
        }
    }

    fn read_lines(&mut self, last_line: Ending, add: &mut dyn FnMut(Piece<'_>)) -> io::Result<()> {
        let metadata = self.file.metadata()?;
        let version = Some((metadata.len(), metadata.modified()?));
        if std::mem::replace(&mut self.version, version) == version {
            return Ok(());
        }

        if metadata.len() > FILE_LIMIT_BYTES {
            add(Piece::Gap(GapKind::FileTooLarge, &format!("{} MiB", FILE_LIMIT_BYTES >> 20)));
        }
        if self.bytes_at(self.offset - self.last_read.len() as u64, self.last_read.len())? != self.last_read {
            add(Piece::Gap(GapKind::Overwritten, ""));
            self.offset = 0;
            self.last_read.clear();
            self.is_skipping = false;
        }

        let end = metadata.len().min(FILE_LIMIT_BYTES);
        while self.offset < end {
            let length = (end - self.offset).min(LINE_LIMIT_BYTES as u64 + 1);
            let block = self.bytes_at(self.offset, length as usize)?;

            let used = self.split(&block, add);
            if used == 0 {
                if !self.is_skipping {
                    add(Piece::Line(&block, last_line));
                }
                break;
            }
            self.advance(&block[..used]);
        }
        Ok(())
    }

    /// Passes on the lines that end in a block. Returns how many of its bytes are done with.
    fn split(&mut self, block: &[u8], add: &mut dyn FnMut(Piece<'_>)) -> usize {
        // A hole reads as zeros, and can be as large as the file.
        if block.first() == Some(&0) && block[1..] == block[..block.len() - 1] {
            self.is_skipping = false;
            return block.len();
        }

        if memmem::find(block, WIDE_KEY).is_some() {
            add(Piece::Gap(GapKind::UnreadableFailure, "it is in UTF-16"));
        }

        let mut start = 0;
        for end in memchr2_iter(b'\n', 0, block) {
            let is_rest_of_long_line = std::mem::take(&mut self.is_skipping);
            if end > start && !is_rest_of_long_line {
                let ending = if block[end] == b'\n' { Ending::LineFeed } else { Ending::CutOff };
                add(Piece::Line(&block[start..end], ending));
            }
            start = end + 1;
        }
        if start > 0 || block.len() <= LINE_LIMIT_BYTES {
            return start;
        }

        if !std::mem::replace(&mut self.is_skipping, true) {
            // The user's own events decide nothing, however long they are.
            match memmem::find(block, b"antithesis_assert") {
                Some(_) => add(Piece::Gap(GapKind::LineTooLong, &format!("{} MiB", LINE_LIMIT_BYTES >> 20))),
                None => add(Piece::Gap(GapKind::UnreadableLine, "")),
            }
        }
        block.len()
    }

    fn advance(&mut self, bytes: &[u8]) {
        self.offset += bytes.len() as u64;
        self.last_read.extend_from_slice(&bytes[bytes.len().saturating_sub(COMPARED_BYTES)..]);
        self.last_read.drain(..self.last_read.len().saturating_sub(COMPARED_BYTES));
    }

    /// Fewer bytes if the file is shorter.
    fn bytes_at(&self, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        let mut filled = 0;
        while filled < length {
            match self.file.read_at(&mut bytes[filled..], offset + filled as u64)? {
                0 => break,
                read => filled += read,
            }
        }

        bytes.truncate(filled);
        Ok(bytes)
    }
}
