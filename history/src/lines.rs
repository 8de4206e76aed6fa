//! Reads a file line by line, or many lines at a time, into one buffer, and detects a truncation.

use std::io::{self, BufRead};
use std::mem;
use std::ops::Range;

use memchr::{memchr, memchr_iter, memrchr};

use crate::file::LINE_LIMIT_BYTES;
use crate::input::uninterrupted;
use crate::stop::{INCOMPLETE_LINE, Next, Stop};

/// How much is read at a time.
const CHUNK_BYTES: usize = 64 << 10;

pub(crate) const NOT_UTF8: &str = "not UTF-8; save the file as UTF-8";

pub(crate) struct Lines {
    input: Box<dyn BufRead>,
    /// The current lines, and text that was read ahead up to `end`.
    buffer: Vec<u8>,
    end: usize,
    current: Range<usize>,
    /// The number of the first current line, from 1, and how many there are.
    pub(crate) line: u64,
    count: u64,
    /// How the input ended, if lines before its end are left.
    input_end: Option<io::Result<()>>,
}

impl Lines {
    pub(crate) fn new(input: Box<dyn BufRead>) -> Self {
        Self { input, buffer: Vec::new(), end: 0, current: 0..0, line: 0, count: 1, input_end: None }
    }

    /// Reads the next complete lines, of at least so many bytes unless the file ends before; with 0 it is a single line. Returns
    /// `false` at the end. A last line without a line break is complete if `is_whole` returns `true` for it.
    pub(crate) fn advance(&mut self, least_bytes: usize, is_whole: fn(&str) -> bool) -> Result<bool, Stop> {
        self.line += mem::replace(&mut self.count, 1);
        let has_break = self.fill(least_bytes).map_err(|error| Stop::of_read(self.line, error))?;
        let length = self.current.len() as u64;
        if has_break && least_bytes > 0 {
            self.count = memchr_iter(b'\n', self.bytes()).count() as u64;
        } else if length > LINE_LIMIT_BYTES || length == LINE_LIMIT_BYTES && !has_break {
            return Err(Stop::Invalid(self.line, too_long()));
        }
        if has_break || length == 0 {
            return Ok(has_break);
        }
        let is_complete = str::from_utf8(self.bytes()).is_ok_and(is_whole);
        if is_complete { Ok(true) } else { Err(Stop::Truncated(self.line, INCOMPLETE_LINE)) }
    }

    /// The next complete line with its line break, as [`Self::advance`] reads it.
    pub(crate) fn next(&mut self, is_whole: fn(&str) -> bool) -> Next<&str> {
        if !self.advance(0, is_whole)? {
            return Ok(None);
        }
        let text = str::from_utf8(self.bytes()).map_err(|_| Stop::Invalid(self.line, NOT_UTF8.into()))?;
        Ok(Some((self.line, text)))
    }

    fn bytes(&self) -> &[u8] {
        &self.buffer[self.current.clone()]
    }

    /// Makes the current line the next one again.
    pub(crate) fn go_back(&mut self) {
        self.current.end = self.current.start;
        self.line -= 1;
    }

    /// Moves the current lines to another buffer, and continues with the memory of that one. Returns where they are.
    pub(crate) fn take(&mut self, buffer: &mut Vec<u8>) -> Range<usize> {
        let ahead = &self.buffer[self.current.end..self.end];
        buffer.resize(buffer.len().max(ahead.len()), 0);
        buffer[..ahead.len()].copy_from_slice(ahead);
        self.end = ahead.len();
        mem::swap(&mut self.buffer, buffer);
        mem::take(&mut self.current)
    }

    /// Reads up to the next line break after so many bytes, the end of the file or the limit of a line. Returns whether there is a
    /// line break.
    fn fill(&mut self, least_bytes: usize) -> io::Result<bool> {
        self.current.start = self.current.end;
        let mut searched = 0;
        loop {
            let text = &self.buffer[self.current.start..self.end];
            if self.input_end.is_some() || text.len() >= least_bytes {
                let find = if least_bytes == 0 { memchr } else { memrchr };
                let found = find(b'\n', &text[searched..]).map(|at| searched + at + 1);
                searched = text.len();
                self.current.end = self.current.start + found.unwrap_or(searched);
                if found.is_some() || searched as u64 >= LINE_LIMIT_BYTES {
                    return Ok(found.is_some());
                }
                if let Some(end) = self.input_end.take() {
                    return end.map(|()| false);
                }
            }
            self.current.end = self.end;
            self.input_end = match self.read_chunk() {
                Ok(0) => Some(Ok(())),
                Ok(_) => None,
                Err(error) => Some(Err(error)),
            };
        }
    }

    /// Appends the next part of the file to the current line, which moves to the start of the buffer.
    fn read_chunk(&mut self) -> io::Result<usize> {
        self.buffer.copy_within(self.current.clone(), 0);
        self.current = 0..self.current.len();
        self.end = self.current.end;
        if self.buffer.len() - self.end < CHUNK_BYTES {
            self.buffer.resize((2 * self.end).next_multiple_of(CHUNK_BYTES) + CHUNK_BYTES, 0);
        }
        uninterrupted(|| self.input.read(&mut self.buffer[self.end..])).inspect(|read| self.end += read)
    }
}

pub(crate) fn too_long() -> String {
    format!("line is longer than {LINE_LIMIT_BYTES} bytes")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::input::from_parts;

    /// The lines of an input that returns these parts, and then fails if there is an error.
    fn lines(parts: &'static [&[u8]], error: Option<io::ErrorKind>) -> Lines {
        let mut parts = parts.iter().map(|part| Ok(part.to_vec())).chain(error.map(|kind| Err(kind.into())));
        Lines::new(from_parts(move || parts.next().transpose()))
    }

    #[test]
    fn line_that_spans_two_batches_keeps_its_text_and_number() {
        let (mut lines, mut buffer) = (lines(&[b"a\nb\nc", b"d\ne\n"], None), Vec::new());
        for expected in [(1, "a\nb\n"), (3, "cd\ne\n")] {
            assert!(lines.advance(1, |_| false).unwrap());
            let range = lines.take(&mut buffer);
            assert_eq!((lines.line, str::from_utf8(&buffer[range]).unwrap()), expected);
        }
        assert!(!lines.advance(1, |_| false).unwrap());
    }

    #[test]
    fn complete_lines_are_returned_before_the_error_of_the_input() {
        let mut lines = lines(&[b"a\nb\nc"], Some(io::ErrorKind::BrokenPipe));
        assert!(lines.advance(1000, |_| true).unwrap());
        assert_eq!(lines.bytes(), b"a\nb\n");
        assert!(matches!(lines.advance(1000, |_| true), Err(Stop::Io(_))));
    }

    #[test]
    fn incomplete_character_is_a_truncation_only_without_a_line_break() {
        assert!(matches!(lines(&[b"\xc3"], None).next(|_| true), Err(Stop::Truncated(1, _))));
        assert!(matches!(lines(&[b"\xc3\n"], None).next(|_| true), Err(Stop::Invalid(1, _))));
    }
}
