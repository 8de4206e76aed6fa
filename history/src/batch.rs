//! Parses files in shakedown's format in batches of lines, also in several threads at once.
//!
//! The batches are merged in the order of the file, so the number of threads changes neither the history nor the first error.

use std::collections::VecDeque;
use std::sync::{Mutex, mpsc};
use std::thread;

use memchr::memchr;

use crate::file::{JOINED, LINE_LIMIT_BYTES, Truncation, is_json, json_reason};
use crate::interned::{Interned, InternedEvent};
use crate::lines::{Lines, NOT_UTF8, too_long, whole_bytes};
use crate::plain::Scanner;
use crate::stop::{Stop, until_truncation};
use crate::{Event, canonical, threads};

/// The size of the first batch, of which only a few lines may be needed.
const FIRST_BYTES: usize = 5 << 10;
/// So many batches have twice the size of the one before, up to 320 KiB. Several threads parse a file that has more.
const DOUBLINGS: usize = 6;

pub(crate) struct Batches {
    pub(crate) lines: Lines,
    pub(crate) truncation: Option<Truncation>,
    /// The number of batches so far.
    count: usize,
    /// Whether a run of this program recorded the history.
    is_run: bool,
}

impl Batches {
    pub(crate) fn new(lines: Lines, truncation: Option<Truncation>, is_run: bool) -> Self {
        Self { lines, truncation, count: 0, is_run }
    }

    /// Reads the lines of the next batch; `false` at the end.
    pub(crate) fn fill(&mut self, batch: &mut Batch) -> Result<bool, Stop> {
        let least_bytes = FIRST_BYTES << self.count.min(DOUBLINGS);
        let is_filled = until_truncation(self.lines.advance(least_bytes, is_json), &mut self.truncation)?;
        self.count += 1;
        self.hand_over(batch);
        Ok(is_filled)
    }

    /// Moves the current lines to a batch, and continues with the memory of its former ones.
    pub(crate) fn hand_over(&mut self, batch: &mut Batch) {
        (batch.first_line, batch.is_run) = (self.lines.line, self.is_run);
        std::mem::swap(&mut batch.text, &mut self.lines.text);
    }
}

/// Some lines of a file, and their events.
#[derive(Default)]
pub(crate) struct Batch {
    text: Vec<u8>,
    first_line: u64,
    is_run: bool,
    /// The strings and values of the events, with ids that have no meaning in other batches. Equal values can have different ids.
    pub(crate) interned: Interned,
    pub(crate) events: Vec<InternedEvent>,
    /// The first line that is no event. The lines after it are not parsed.
    error: Option<(u64, String)>,
}

impl Batch {
    /// Fails when a line is no event.
    pub(crate) fn check(&self) -> Result<(), Stop> {
        self.error.clone().map_or(Ok(()), |(line, reason)| Err(Stop::Invalid(line, reason)))
    }

    pub(crate) fn parse(&mut self) {
        self.interned.values.clear();
        self.interned.names.clear();
        self.events.clear();
        self.error = None;
        let bytes = &self.text[..];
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
        let whole = whole_bytes(&bytes[..error.valid_up_to()]);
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
    let parsed = serde_json::from_str(text).map_err(|error| why_invalid(text, &error))?;
    let is_rounded = |event: &Event| !is_run && canonical::is_rounded(&event.value);
    canonical::exact(line, parsed, is_rounded, |text| serde_json::from_str(text)).map(Some)
}

/// Why a line is not an event. Only concatenated files have a second header.
fn why_invalid(text: &str, error: &serde_json::Error) -> String {
    let json = serde_json::from_str::<serde_json::Value>(text);
    if json.is_ok_and(|json| json.get("shakedown_history").is_some()) {
        return format!("another history starts here{JOINED}");
    }
    json_reason(text, error)
}

/// Parses the batches of a file, in several threads if it is long. `merge` gets them in the order of the file.
///
/// Only the calling thread can read and merge, so it parses only while the next batch is not ready.
pub(crate) fn in_order(
    batches: &mut Batches,
    merge: &mut dyn FnMut(&Batch) -> Result<(), Stop>,
) -> Result<(), Stop> {
    let (queue, queued) = mpsc::channel();
    let queued = Mutex::new(queued);
    let parse = |(mut batch, parsed): (Batch, mpsc::SyncSender<Batch>)| {
        batch.parse();
        parsed.send(batch).ok()
    };
    let wait_for_work = || queued.lock().ok()?.recv().ok();
    let spare_work = || queued.try_lock().ok()?.try_recv().ok();
    let mut merge_next = |next: mpsc::Receiver<Batch>| {
        let mut ready = next.try_recv();
        while ready.is_err() && spare_work().and_then(parse).is_some() {
            ready = next.try_recv();
        }
        let batch = ready.or_else(|_| next.recv()).expect("invariant: parsing cannot panic");
        merge(&batch).map(|()| batch)
    };
    thread::scope(|scope| {
        // The other threads end when the queue is dropped.
        let (queue, mut others, mut pending, mut batch) = (queue, 0, VecDeque::new(), Batch::default());
        let mut read = batches.fill(&mut batch);
        while let Ok(true) = read {
            let useful = if batches.count == 1 + DOUBLINGS { usize::MAX } else { 1 };
            for _ in others + 1..threads::for_work(useful) {
                // With fewer threads it only takes longer.
                let work = || while wait_for_work().and_then(parse).is_some() {};
                if thread::Builder::new().spawn_scoped(scope, work).is_err() {
                    break;
                }
                others += 1;
            }
            let (parsed, next) = mpsc::sync_channel(1);
            queue.send((batch, parsed)).expect("invariant: the queue is open");
            pending.push_back(next);
            let is_full = pending.len() > 2 * others;
            batch = pending.pop_front_if(|_| is_full).map(&mut merge_next).transpose()?.unwrap_or_default();
            read = batches.fill(&mut batch);
        }
        pending.into_iter().try_for_each(|next| merge_next(next).map(drop)).and(read.map(drop))
    })
}
