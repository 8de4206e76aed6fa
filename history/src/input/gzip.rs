//! Reads gzip files with several members, and distinguishes truncated from damaged files.
//!
//! `flate2` reports a missing end as `UnexpectedEof` and all other errors as `InvalidInput`. Two cases need additional code: its
//! `MultiGzDecoder` reports zero bytes after the last member (from tapes and disk images) as an invalid or truncated member, and
//! damage near the end of the data can look like a missing end.

use std::io::{self, BufRead, Read};

use flate2::bufread::GzDecoder;

use super::{GZIP_MAGIC, invalid, uninterrupted};

/// A file has its end if the length in the trailer differs from the unpacked length by at most this many bytes. In one of 30,000
/// truncated files the last bytes are such a number by chance.
const LENGTH_TOLERANCE_BYTES: u64 = 64 << 10;

/// How much is unpacked at a time. If the data is damaged, what was unpacked in the same call is lost.
const CHUNK_BYTES: usize = 8 << 10;

/// Reads all members of a gzip file as one text. Nothing may be read after an error.
pub(super) struct Members<R> {
    /// `None` after the last member.
    member: Option<GzDecoder<Tail<R>>>,
    /// The unpacked bytes of the current member.
    length: u64,
}

impl<R: BufRead> Members<R> {
    pub(super) fn new(input: R) -> Self {
        Self { member: Some(GzDecoder::new(Tail { input, last: [0; 4] })), length: 0 }
    }

    /// Starts the next member after the end of one.
    fn next_member(&mut self) -> io::Result<()> {
        let Some(mut input) = self.member.take().map(|member| member.into_inner().input) else {
            return Ok(());
        };
        while let Some(byte) = uninterrupted(|| Ok(input.fill_buf()?.first().copied()))? {
            match byte {
                0 => input.consume(1),
                _ if byte == GZIP_MAGIC[0] => {
                    *self = Self::new(input);
                    break;
                }
                _ => return Err(damaged("uncompressed data follows the compressed data")),
            }
        }
        Ok(())
    }

    /// Distinguishes damage from a missing end.
    fn classified(&self, error: io::Error) -> io::Error {
        match error.kind() {
            io::ErrorKind::InvalidInput => damaged(&error.to_string()),
            // Only errors within the compressed data have a message.
            io::ErrorKind::UnexpectedEof if error.get_ref().is_some() && self.has_end() => {
                damaged("the compressed data is invalid")
            }
            _ => error,
        }
    }

    /// Whether the last bytes of the file are the length of its content, as in a complete file.
    fn has_end(&self) -> bool {
        let last = self.member.as_ref().map_or([0; 4], |member| member.get_ref().last);
        let recorded = u64::from(u32::from_le_bytes(last));
        let unpacked = self.length & u64::from(u32::MAX);
        unpacked > 0 && recorded.abs_diff(unpacked) <= LENGTH_TOLERANCE_BYTES && recorded >= unpacked / 2
    }
}

impl<R: BufRead> Read for Members<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = buffer.len().min(CHUNK_BYTES);
        let buffer = &mut buffer[..length];
        while let Some(member) = &mut self.member {
            let read = member.read(buffer).map_err(|error| self.classified(error));
            match read? {
                0 if !buffer.is_empty() => self.next_member()?,
                read => {
                    self.length += read as u64;
                    return Ok(read);
                }
            }
        }
        Ok(0)
    }
}

fn damaged(reason: &str) -> io::Error {
    invalid(format!("the gzip file is damaged ({reason}); copy it again from its source"))
}

/// Forwards reads, and stores the last four bytes.
struct Tail<R> {
    input: R,
    last: [u8; 4],
}

impl<R: BufRead> Read for Tail<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.fill_buf()?.read(buffer)?;
        self.consume(read);
        Ok(read)
    }
}

impl<R: BufRead> BufRead for Tail<R> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        self.input.fill_buf()
    }

    fn consume(&mut self, amount: usize) {
        // The consumed bytes are in the buffer, so this does not read and cannot fail.
        let buffered = if amount > 0 { self.input.fill_buf().unwrap_or_default() } else { &[] };
        for byte in &buffered[amount.saturating_sub(4)..amount] {
            self.last.rotate_left(1);
            self.last[3] = *byte;
        }
        self.input.consume(amount);
    }
}
