//! Reads the bytes of a file one by one, and counts lines. One chunk of [`CHUNK_BYTES`] is in memory.

use std::io::Read;

use super::{FORM_LIMIT_BYTES, line_breaks};
use crate::input::uninterrupted;
use crate::stop::Stop;

/// How much is read at a time.
const CHUNK_BYTES: usize = 64 << 10;

pub(super) struct Source {
    /// `None` if the buffer has the complete rest.
    input: Option<Box<dyn Read>>,
    buffer: Vec<u8>,
    start: usize,
    end: usize,
    /// The line of the next byte, from 1.
    pub(super) line: u64,
    /// The number of bytes before the buffer.
    before: u64,
}

impl Source {
    pub(super) fn new(input: Box<dyn Read>) -> Self {
        Self { input: Some(input), buffer: vec![0; CHUNK_BYTES], ..Self::of_bytes(&[]) }
    }

    pub(super) fn of_bytes(bytes: &[u8]) -> Self {
        Self { input: None, buffer: bytes.into(), start: 0, end: bytes.len(), line: 1, before: 0 }
    }

    /// The next byte; `None` at the end.
    #[inline]
    pub(super) fn peek(&mut self) -> Result<Option<u8>, Stop> {
        if self.start == self.end && !self.refill()? {
            return Ok(None);
        }
        Ok(Some(self.buffer[self.start]))
    }

    /// Skips the byte that [`Self::peek`] has returned.
    #[inline]
    pub(super) fn bump(&mut self) {
        debug_assert!(self.start < self.end, "invariant: a byte is peeked before it is skipped");
        self.line += u64::from(self.buffer[self.start] == b'\n');
        self.start += 1;
    }

    /// Reads the next byte; `None` at the end.
    #[inline]
    pub(super) fn next(&mut self) -> Result<Option<u8>, Stop> {
        let byte = self.peek()?;
        if byte.is_some() {
            self.bump();
        }
        Ok(byte)
    }

    /// Appends bytes to `text` up to the first one for which `ends` returns `true`, which is not read.
    pub(super) fn take_until(&mut self, text: &mut Vec<u8>, ends: impl Fn(u8) -> bool) -> Result<(), Stop> {
        while self.peek()?.is_some_and(|byte| !ends(byte)) {
            let rest = &self.buffer[self.start..self.end];
            let taken = &rest[..rest.iter().position(|byte| ends(*byte)).unwrap_or(rest.len())];
            if (text.len() + taken.len()) as u64 > FORM_LIMIT_BYTES {
                return Err(self.error(format!("longer than {FORM_LIMIT_BYTES} bytes")));
            }
            text.extend_from_slice(taken);
            self.line += line_breaks(taken);
            self.start += taken.len();
        }
        Ok(())
    }

    /// Appends the rest of a string with its escapes, and skips the closing quote; `false` if the input ends before.
    #[inline]
    pub(super) fn take_string(&mut self, text: &mut Vec<u8>) -> Result<bool, Stop> {
        loop {
            self.take_until(text, |byte| matches!(byte, b'"' | b'\\'))?;
            if self.next()? == Some(b'"') {
                return Ok(true);
            }
            // The byte after a backslash is not interpreted, so that `\"` does not end the string.
            let Some(escaped) = self.next()? else { return Ok(false) };
            text.extend([b'\\', escaped]);
        }
    }

    /// The number of bytes before the next one.
    pub(super) fn position(&self) -> u64 {
        self.before + self.start as u64
    }

    pub(super) fn error(&self, reason: impl Into<String>) -> Stop {
        Stop::Invalid(self.line, reason.into())
    }

    #[cold]
    fn refill(&mut self) -> Result<bool, Stop> {
        let Some(input) = self.input.as_mut() else { return Ok(false) };
        let read = uninterrupted(|| input.read(&mut self.buffer));
        let length = read.map_err(|error| Stop::of_read(self.line, error))?;
        self.before += self.end as u64;
        (self.start, self.end) = (0, length);
        if length == 0 {
            self.input = None;
        }
        Ok(length > 0)
    }
}
