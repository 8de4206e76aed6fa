//! Parses files in shakedown's format in batches of lines, also in several threads at once.
//!
//! The batches are merged in the order of the file, so the number of threads changes neither the history nor the first error.

use std::collections::VecDeque;
use std::ops::Range;
use std::path::Path;
use std::thread::{self, ScopedJoinHandle};

use memchr::{memchr, memrchr};

use crate::file::{LINE_LIMIT_BYTES, ReadError, is_json, json_reason};
use crate::interned::{Interned, InternedEvent};
use crate::lines::{Lines, NOT_UTF8, too_long};
use crate::plain::Scanner;
use crate::{Event, canonical, threads};

/// The size of the first batch, of which only a few lines may be needed.
const FIRST_BYTES: usize = 4 << 10;
/// The size of batches in long files.
const MOST_BYTES: usize = 256 << 10;

/// The batches of a file.
pub(crate) struct Batches {
    pub(crate) lines: Lines,
    next_bytes: usize,
    /// Whether a complete line is returned before there are more, because the file is still growing.
    pub(crate) are_immediate: bool,
    /// Whether a run of this program recorded the history.
    is_run: bool,
}

impl Batches {
    pub(crate) fn new(lines: Lines, is_run: bool) -> Self {
        Self { lines, next_bytes: FIRST_BYTES, are_immediate: false, is_run }
    }

    /// Reads the lines of the next batch; `false` at the end.
    pub(crate) fn fill(&mut self, batch: &mut Batch) -> Result<bool, ReadError> {
        let least_bytes = if self.are_immediate { 1 } else { self.next_bytes };
        let is_filled = self.lines.advance(least_bytes, is_json)?;
        if is_filled {
            self.next_bytes = MOST_BYTES.min(2 * self.next_bytes);
            (batch.first_line, batch.is_run) = (self.lines.line(), self.is_run);
            batch.lines = self.lines.take(&mut batch.buffer);
        }
        Ok(is_filled)
    }
}

/// Some lines of a file, and their events.
#[derive(Default)]
pub(crate) struct Batch {
    buffer: Vec<u8>,
    lines: Range<usize>,
    first_line: u64,
    is_run: bool,
    /// The strings and values of the events, with ids that have no meaning in other batches.
    pub(crate) interned: Interned,
    pub(crate) events: Vec<InternedEvent>,
    /// The first line that is no event. The lines after it are not parsed.
    error: Option<(u64, String)>,
}

impl Batch {
    /// Fails when a line is no event.
    pub(crate) fn check(&self, path: &Path) -> Result<(), ReadError> {
        self.error.as_ref().map_or(Ok(()), |(line, reason)| {
            Err(ReadError::Line { path: path.to_owned(), line: *line, reason: reason.clone() })
        })
    }

    /// Parses the lines.
    pub(crate) fn parse(&mut self) {
        self.interned.values.clear();
        self.interned.names.clear();
        self.events.clear();
        self.error = None;
        let bytes = &self.buffer[self.lines.clone()];
        let mut scanner = Scanner::new(valid_lines(bytes), &mut self.interned);
        let (mut at, mut line) = (0, self.first_line);
        while at < bytes.len() {
            let plain = scanner.event(at).filter(|(_, end)| (end - at) as u64 <= LINE_LIMIT_BYTES);
            at = if let Some((mut event, end)) = plain {
                event.at.line = line;
                self.events.push(event);
                end
            } else {
                let end = memchr(b'\n', &bytes[at..]).map_or(bytes.len(), |length| at + length + 1);
                match other_event(&bytes[at..end], self.is_run) {
                    Ok(event) => self.events.extend(event.map(|event| scanner.interned.event(&event, line))),
                    Err(reason) => {
                        self.error = Some((line, reason));
                        return;
                    }
                }
                end
            };
            line += 1;
        }
    }
}

/// The text up to the first line that is not UTF-8.
fn valid_lines(bytes: &[u8]) -> &str {
    str::from_utf8(bytes).unwrap_or_else(|error| {
        let whole = memrchr(b'\n', &bytes[..error.valid_up_to()]).map_or(0, |at| at + 1);
        str::from_utf8(&bytes[..whole]).expect("invariant: this part is valid")
    })
}

/// The event on a line that is not plain, if it is not empty.
fn other_event(line: &[u8], is_run: bool) -> Result<Option<Event>, String> {
    if line.len() as u64 > LINE_LIMIT_BYTES {
        return Err(too_long());
    }
    let text = str::from_utf8(line).map_err(|_| NOT_UTF8)?;
    if text.trim().is_empty() {
        return Ok(None);
    }
    let parsed = serde_json::from_str(text).map_err(|error| json_reason(text, &error))?;
    canonical::exact(line, parsed, |event: &Event| !is_run && canonical::is_rounded(&event.value)).map(Some)
}

/// Parses the batches of a file, in several threads if it is long. `merge` gets them in the order of the file.
pub(crate) fn in_order(
    batches: &mut Batches,
    mut merge: impl FnMut(&Batch) -> Result<(), ReadError>,
) -> Result<(), ReadError> {
    thread::scope(|scope| {
        let (mut batch, mut threads, mut parsing) = (Batch::default(), threads::for_work(1), VecDeque::new());
        let parsed =
            |thread: ScopedJoinHandle<Batch>| thread.join().expect("invariant: parsing cannot panic");
        let read = loop {
            if batches.next_bytes == MOST_BYTES / 2 {
                threads = threads::for_work(usize::MAX);
            }
            match batches.fill(&mut batch) {
                Ok(true) if threads == 1 => batch.parse(),
                Ok(true) => {
                    parsing.push_back(scope.spawn(move || {
                        batch.parse();
                        batch
                    }));
                    let is_full = parsing.len() > threads;
                    batch = parsing.pop_front_if(|_| is_full).map(parsed).unwrap_or_default();
                }
                end => break end,
            }
            merge(&batch)?;
        };
        parsing.into_iter().try_for_each(|thread| merge(&parsed(thread)))?;
        read.map(drop)
    })
}
