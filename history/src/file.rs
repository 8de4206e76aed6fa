//! Reads and writes histories as JSON lines, plain or gzip.
//!
//! A file that ends in the middle of a line is *truncated*: the complete lines are read. All other invalid content is an error
//! with file and line.

use std::io::{self, BufRead, BufWriter, Write};
use std::path::{Path, PathBuf};

use crate::batch::{Batch, Batches, in_order};
use crate::input::open_growing;
pub use crate::input::open_input;
use crate::interned::InternedEvent;
use crate::legacy::add_fault_scopes;
use crate::lines::Lines;
use crate::operation::Pairing;
use crate::stop::{Stop, until_truncation};
use crate::timeline::Moment;
use crate::{Event, EventKind, Header, History, Nanos, RunEntry, RunEvent, event::FORMAT_VERSION, stamp};

/// The maximum length of a line, in bytes. It is enough for the final read of a set with a million elements.
pub const LINE_LIMIT_BYTES: u64 = 64 << 20;
/// How much of a history is written at once.
const WRITE_BYTES: usize = 64 << 10;

/// An error of reading a file.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// An I/O error.
    #[error("cannot read {}: {error}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The reason. The message includes it, so it is not the `source` of this error.
        error: io::Error,
    },
    /// A line is invalid.
    #[error("{}:{line}: {reason}", path.display())]
    Line {
        /// The file.
        path: PathBuf,
        /// The line, from 1.
        line: u64,
        /// What is invalid.
        reason: String,
    },
    /// The file was written by a newer version.
    #[error(
        "{}: this version of shakedown supports history format {FORMAT_VERSION}, but the file has format {found}; use a newer version",
        path.display()
    )]
    TooNew {
        /// The file.
        path: PathBuf,
        /// Its version.
        found: u32,
    },
}

impl ReadError {
    /// Replaces the reason of an invalid line, if there is a `better` one for its file and its reason.
    pub(crate) fn reworded(self, better: impl Fn(&Path, &str) -> Option<String>) -> Self {
        let Self::Line { path, line, reason } = self else { return self };
        Self::Line { reason: better(&path, &reason).unwrap_or(reason), path, line }
    }
}

/// The error for Python dicts, which are neither JSON nor EDN.
pub(crate) const PYTHON: &str = "this is a Python dict, not JSON; write events with `json.dumps(event)`. To convert this file: \
    python3 -c 'import ast, json, sys; [print(json.dumps(ast.literal_eval(line))) for line in sys.stdin]' < OLD > NEW";

/// The advice for concatenated logs in shakedown's format.
pub(crate) const JOINED: &str =
    ". If these are concatenated logs, check the original files with `check --merge A B`";

/// The message for a text that is not the expected JSON.
pub(crate) fn json_reason(text: &str, error: &serde_json::Error) -> String {
    let is_python = ["{'", ": None", ": True", ": False"].iter().any(|sign| text.contains(sign));
    if error.is_syntax() && is_python { PYTHON.into() } else { error.to_string() }
}

/// Where and how a file is truncated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Truncation {
    /// The incomplete line, from 1.
    pub line: u64,
    /// What is incomplete.
    pub reason: String,
}

pub(crate) fn is_json(text: &str) -> bool {
    serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok()
}

/// Reads a history event by event.
pub struct HistoryReader {
    path: PathBuf,
    header: Option<Header>,
    batches: Batches,
    /// The lines that were read last, and the number of their events that were returned.
    batch: Batch,
    returned: usize,
    /// The line and the time of the last returned event.
    line: u64,
    time: Nanos,
}

/// Turns a completion at the largest time into one with an unknown outcome, at the time of the `previous` event.
#[inline]
fn end_if_never_returned(event: &mut Moment, previous: &mut Nanos) {
    if stamp::is_never(event.time.0) && event.kind != EventKind::Invoke {
        event.kind = EventKind::Info;
        event.time = *previous;
    }
    *previous = event.time;
}

impl HistoryReader {
    /// Opens a file, plain or gzip, and reads its header if it has one.
    ///
    /// # Errors
    /// When the file cannot be read or its header is invalid.
    pub fn open(path: &Path) -> Result<Self, ReadError> {
        Self::new(path, open_input(path)?)
    }

    /// Opens a file that is still being written, and waits for its first line. At the end of the file `wait` is called. If it
    /// returns `true` reading continues, otherwise the file is complete.
    ///
    /// # Errors
    /// When the file cannot be read, is compressed (and therefore complete), or has an invalid header.
    pub fn follow(path: &Path, wait: impl FnMut() -> bool + 'static) -> Result<Self, ReadError> {
        let mut reader = Self::new(path, open_growing(path, wait)?)?;
        reader.batches.lines.is_growing = true;
        Ok(reader)
    }

    /// Reads the header, if there is one, from the first line.
    pub(crate) fn new(path: &Path, input: Box<dyn BufRead>) -> Result<Self, ReadError> {
        let (mut lines, mut truncation, mut header) = (Lines::new(input), None, None);
        let first =
            until_truncation(lines.next(is_json), &mut truncation).map_err(|stop| stop.in_file(path))?;
        if let Some((line, text)) = first.filter(|(_, text)| text.contains("\"shakedown_history\"")) {
            let found: Header = parse_line(path, line, text)?;
            if found.shakedown_history > FORMAT_VERSION {
                return Err(ReadError::TooNew { path: path.to_owned(), found: found.shakedown_history });
            }
            header = Some(found);
        }
        let is_run = header.as_ref().is_some_and(Header::is_run);
        let (mut batches, mut batch) = (Batches::new(lines, truncation, is_run), Batch::default());
        if header.is_none() {
            batches.hand_over(&mut batch);
            batch.parse();
        }
        Ok(Self { path: path.to_owned(), header, batches, batch, returned: 0, line: 1, time: Nanos(0) })
    }

    /// The header, if the file has one.
    pub fn header(&self) -> Option<&Header> {
        self.header.as_ref()
    }

    /// The next event; `None` after the last complete line.
    ///
    /// # Errors
    /// When a complete line is not an event.
    pub fn next_event(&mut self) -> Result<Option<Event>, ReadError> {
        while self.returned == self.batch.events.len() {
            let is_filled = self.batch.check().and_then(|()| self.batches.fill(&mut self.batch));
            if !is_filled.map_err(|stop| stop.in_file(&self.path))? {
                self.line = self.batches.lines.line;
                return Ok(None);
            }
            self.batch.parse();
            self.returned = 0;
        }
        let mut event = self.batch.events[self.returned];
        end_if_never_returned(&mut event.at, &mut self.time);
        self.returned += 1;
        self.line = event.at.line;
        Ok(Some(self.batch.interned.restore(&event)))
    }

    /// Adds all remaining events to `pairing` by `add`, and reads long files in several threads. The reason why an event is refused
    /// becomes an error with its line.
    pub(crate) fn pair(
        &mut self,
        pairing: &mut Pairing,
        mut add: impl FnMut(&mut Pairing, InternedEvent) -> Result<(), String>,
    ) -> Result<(), ReadError> {
        let Self { path, batches, batch, time, .. } = self;
        let mut merge = |batch: &Batch| {
            let translate = pairing.operations.interned.absorb(&batch.interned);
            for event in &batch.events {
                let mut event = translate(*event);
                end_if_never_returned(&mut event.at, time);
                add(pairing, event).map_err(Stop::at(event.at.line))?;
            }
            batch.check()
        };
        batch.events.drain(..std::mem::take(&mut self.returned));
        merge(batch).and_then(|()| in_order(batches, &mut merge)).map_err(|stop| stop.in_file(path))?;
        batch.events.clear();
        self.line = self.batches.lines.line;
        Ok(())
    }

    /// The truncation, if any, after [`Self::next_event`] has returned `None`.
    pub fn truncation(&self) -> Option<&Truncation> {
        self.batches.truncation.as_ref()
    }

    /// The line of the last returned event, from 1.
    pub fn line(&self) -> u64 {
        self.line
    }
}

/// Reads a complete history.
///
/// # Errors
/// When the file cannot be read, a complete line is not an event, or the events are not a well-formed history.
pub fn read_history(path: &Path) -> Result<(History, Option<Truncation>), ReadError> {
    let mut reader = HistoryReader::open(path)?;
    let mut pairing = Pairing::default();
    reader.pair(&mut pairing, |pairing, event| {
        pairing.push_interned(&event).map(drop).map_err(|error| error.to_string())
    })?;
    let truncation = reader.truncation().cloned();
    Ok((pairing.finish(reader.header), truncation))
}

/// Reads `nemesis.jsonl`, without the events that have an [`RunEntry::other_role`].
///
/// # Errors
/// When the file cannot be read or a complete line is not a run event.
pub fn read_run_events(path: &Path) -> Result<(Vec<RunEvent>, Option<Truncation>), ReadError> {
    let (entries, truncation) = read_event_lines(path)?;
    Ok((RunEntry::events(&entries), truncation))
}

/// Reads `nemesis.jsonl` with the scopes of its faults, whichever release has written it.
///
/// # Errors
/// When the file cannot be read or a complete line is not a run event.
pub fn read_run_entries(path: &Path) -> Result<(Vec<RunEntry>, Option<Truncation>), ReadError> {
    let (mut entries, truncation) = read_event_lines(path)?;
    add_fault_scopes(&mut entries);
    Ok((entries, truncation))
}

fn read_event_lines(path: &Path) -> Result<(Vec<RunEntry>, Option<Truncation>), ReadError> {
    let mut lines = Lines::new(open_input(path)?);
    let mut events = Vec::new();
    let mut truncation = None;

    let in_file = |stop: Stop| stop.in_file(path);
    while let Some((line, text)) = until_truncation(lines.next(is_json), &mut truncation).map_err(in_file)? {
        events.push(parse_line(path, line, text)?);
    }
    Ok((events, truncation))
}

fn parse_line<T: serde::de::DeserializeOwned>(path: &Path, line: u64, text: &str) -> Result<T, ReadError> {
    serde_json::from_str(text).map_err(|error| Stop::Invalid(line, error.to_string()).in_file(path))
}

/// Writes a history event by event: a header, and one numbered event per line.
pub struct HistoryWriter<W: Write> {
    output: BufWriter<W>,
    next_index: u64,
    /// The last line, kept for its memory.
    line: Vec<u8>,
}

impl<W: Write> HistoryWriter<W> {
    /// Writes the header.
    ///
    /// # Errors
    /// When the header cannot be written.
    pub fn new(output: W, header: &Header) -> io::Result<Self> {
        let mut output = BufWriter::with_capacity(WRITE_BYTES, output);
        write_line(&mut output, header)?;
        output.flush()?;
        Ok(Self { output, next_index: 0, line: Vec::new() })
    }

    /// Assigns the next index to an event and appends it.
    ///
    /// # Errors
    /// When it cannot be written. Earlier events remain in the file.
    pub fn append(&mut self, event: &mut Event) -> io::Result<()> {
        event.index = self.next_index;
        encode(event, &mut self.line)?;
        self.output.write_all(&self.line)?;
        self.next_index += 1;
        Ok(())
    }

    /// Flushes the buffer to the operating system.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn flush(&mut self) -> io::Result<()> {
        self.output.flush()
    }
}

/// Not generic, so that it is compiled with this crate. The recorder's crate is optimized for size, which halves its speed.
fn encode(event: &Event, line: &mut Vec<u8>) -> io::Result<()> {
    line.clear();
    serde_json::to_writer(&mut *line, event)?;
    line.push(b'\n');
    Ok(())
}

/// Writes `nemesis.jsonl` event by event.
pub struct RunEventWriter<W: Write> {
    output: W,
}

impl<W: Write> RunEventWriter<W> {
    /// Writes to `output`, one line per event. It is not buffered, because there are few run events.
    pub fn new(output: W) -> Self {
        Self { output }
    }

    /// Appends an event.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn append(&mut self, event: &RunEvent) -> io::Result<()> {
        write_line(&mut self.output, event)
    }

    /// Appends an event with its scope.
    ///
    /// # Errors
    /// When it cannot be written.
    pub fn append_entry(&mut self, entry: &RunEntry) -> io::Result<()> {
        write_line(&mut self.output, entry)
    }
}

fn write_line<W: Write, T: serde::Serialize>(output: &mut W, value: &T) -> io::Result<()> {
    let mut line = serde_json::to_vec(value)?;
    line.push(b'\n');
    output.write_all(&line)
}
