//! Reads a file line by line, or many lines at a time, and detects a truncation.

use std::io::{self, BufRead, Read};

use memchr::{memchr_iter, memrchr};

use crate::file::LINE_LIMIT_BYTES;
use crate::stop::{INCOMPLETE_LINE, Next, Stop};

pub(crate) const NOT_UTF8: &str = "not UTF-8; save the file as UTF-8";

pub(crate) struct Lines {
    input: Box<dyn BufRead>,
    /// The current lines.
    pub(crate) text: Vec<u8>,
    /// The number of the first current line, from 1, and that of the line after them.
    pub(crate) line: u64,
    next_line: u64,
    /// Why no line follows the current ones.
    stop: Option<Stop>,
    /// Whether [`Self::advance`] returns the complete lines that have arrived, and does not wait for more.
    pub(crate) is_growing: bool,
}

impl Lines {
    pub(crate) fn new(input: Box<dyn BufRead>) -> Self {
        Self { input, text: Vec::new(), line: 1, next_line: 1, stop: None, is_growing: false }
    }

    /// Reads the next complete lines, of at least so many bytes unless the file ends before; with 0 it is a single line. Returns
    /// `false` at the end. A last line without a line break is complete if `is_whole` returns `true` for it.
    pub(crate) fn advance(&mut self, least_bytes: usize, is_whole: fn(&str) -> bool) -> Result<bool, Stop> {
        self.text.clear();
        self.line = self.next_line;
        if self.stop.is_none() {
            self.stop = self.fill(least_bytes, is_whole).err();
        }
        if self.text.is_empty() { self.stop.take().map_or(Ok(false), Err) } else { Ok(true) }
    }

    /// The next complete line with its line break, as [`Self::advance`] reads it.
    pub(crate) fn next(&mut self, is_whole: fn(&str) -> bool) -> Next<&str> {
        if !self.advance(0, is_whole)? {
            return Ok(None);
        }
        let text = str::from_utf8(&self.text).map_err(|_| Stop::Invalid(self.line, NOT_UTF8.into()))?;
        Ok(Some((self.line, text)))
    }

    /// Reads lines into the text. After an error it has the complete lines before it.
    fn fill(&mut self, least_bytes: usize, is_whole: fn(&str) -> bool) -> Result<(), Stop> {
        let read = self.read(least_bytes);
        self.next_line += memchr_iter(b'\n', &self.text).count() as u64;
        let last = self.text.split_off(whole_bytes(&self.text));
        read.map_err(|error| Stop::of_read(self.next_line, error))?;
        if last.len() as u64 >= LINE_LIMIT_BYTES {
            return Err(Stop::Invalid(self.next_line, too_long()));
        }
        if !last.is_empty() {
            if !str::from_utf8(&last).is_ok_and(is_whole) {
                return Err(Stop::Truncated(self.next_line, INCOMPLETE_LINE));
            }
            self.text.extend(last);
            self.next_line += 1;
        }
        Ok(())
    }

    /// Reads so many bytes, and on to the next line break, the end of the file or the limit of a line.
    fn read(&mut self, least_bytes: usize) -> io::Result<()> {
        let least_bytes = if self.is_growing { whole_bytes(self.input.fill_buf()?) } else { least_bytes };
        if least_bytes > 0 {
            self.text.reserve(least_bytes);
            (&mut self.input).take(least_bytes as u64).read_to_end(&mut self.text)?;
        }
        if !self.text.ends_with(b"\n") {
            (&mut self.input).take(LINE_LIMIT_BYTES).read_until(b'\n', &mut self.text)?;
        }
        Ok(())
    }
}

/// The length of the lines of a text that have a line break.
pub(crate) fn whole_bytes(text: &[u8]) -> usize {
    memrchr(b'\n', text).map_or(0, |at| at + 1)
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
    fn line_that_spans_two_reads_keeps_its_text_and_number() {
        for (is_growing, batches) in
            [(false, &[(1, "a\nb\ncd\n"), (4, "e\n")][..]), (true, &[(1, "a\nb\n"), (3, "cd\n"), (4, "e\n")])]
        {
            let mut lines = Lines { is_growing, ..lines(&[b"a\nb\nc", b"d\ne\n"], None) };
            for expected in batches {
                assert!(lines.advance(5, |_| false).unwrap());
                assert_eq!((lines.line, str::from_utf8(&lines.text).unwrap()), *expected);
            }
            assert!(!lines.advance(5, |_| false).unwrap());
        }
    }

    #[test]
    fn complete_lines_are_returned_before_the_error_of_the_input() {
        let mut lines = lines(&[b"a\nb\nc"], Some(io::ErrorKind::BrokenPipe));
        assert!(lines.advance(1000, |_| true).unwrap());
        assert_eq!(lines.text, b"a\nb\n");
        assert!(matches!(lines.advance(1000, |_| true), Err(Stop::Io(_))));
    }

    #[test]
    fn line_may_be_as_long_as_the_limit_with_its_line_break() {
        let second_line = |length: u64| {
            let text = io::Cursor::new("a\n").chain(io::repeat(b'x').take(length)).chain(&b"\n"[..]);
            let mut lines = Lines::new(Box::new(io::BufReader::new(text)));
            lines.next(|_| true).unwrap();
            lines.next(|_| true).map(|line| line.map(|(number, text)| (number, text.len() as u64)))
        };
        assert_eq!(second_line(LINE_LIMIT_BYTES - 1).unwrap(), Some((2, LINE_LIMIT_BYTES)));
        assert!(matches!(second_line(LINE_LIMIT_BYTES), Err(Stop::Invalid(2, _))));
    }

    #[test]
    fn incomplete_character_is_a_truncation_only_without_a_line_break() {
        assert!(matches!(lines(&[b"\xc3"], None).next(|_| true), Err(Stop::Truncated(1, _))));
        assert!(matches!(lines(&[b"\xc3\n"], None).next(|_| true), Err(Stop::Invalid(1, _))));
    }
}
