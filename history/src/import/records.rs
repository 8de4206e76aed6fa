//! Reads the events of Jepsen's family of formats, and detects independent keys.

use std::collections::VecDeque;

use super::edn::Forms;
use super::jepsen::log::LogLines;
use super::jepsen::workloads::Workloads;
use super::jepsen::{Interpreter, shows_independence};
use super::json::Objects;
use super::record::{Fields, Record, record};
use super::table::Table;
use crate::stop::{Next, Stop, until_truncation};
use crate::{Event, Truncation};

/// The maximum number of records that are examined to detect independent keys.
const EXAMINED_RECORDS: usize = 256;
/// Why a truncated file cannot be read from the end: later operations may have observed the missing ones.
pub(super) const OLDEST_MISSING: &str =
    "the newest lines are first, so the oldest operations are missing. If none is, add a line break";

/// The records of a file.
pub(super) enum Stream {
    Edn(Forms),
    Json(Objects),
    Log(LogLines),
    Table(Box<Table>),
    /// A file whose newest lines are first, and all its records.
    Reversed(Box<Self>, Vec<(u64, Option<Record>)>),
}

impl Stream {
    /// Reads all records, to return the last one first.
    pub(super) fn reversed(mut self) -> Result<Self, Stop> {
        let records = std::iter::from_fn(|| self.next().transpose());
        let records = records.collect::<Result<_, _>>().map_err(|stop| stop.needing_all(OLDEST_MISSING))?;
        Ok(Self::Reversed(Box::new(self), records))
    }

    pub(super) fn table(&self) -> Option<&Table> {
        match self {
            Self::Table(table) => Some(table),
            Self::Reversed(stream, _) => stream.table(),
            _ => None,
        }
    }

    /// The next record; `None` if it is not of a client.
    fn next(&mut self) -> Next<Option<Record>> {
        let next = match self {
            Self::Edn(forms) => {
                forms.next_map()?.map(|(line, map)| (line, Fields::of(map).and_then(|map| record(line, map))))
            }
            Self::Json(objects) => {
                objects.next_exact(Fields::is_rounded)?.map(|(line, map)| (line, record(line, map)))
            }
            Self::Log(lines) => return lines.next(),
            Self::Table(table) => return table.next(),
            Self::Reversed(_, records) => return Ok(records.pop()),
        };
        next.map(|(line, record)| Ok((line, record.map_err(Stop::at(line))?))).transpose()
    }
}

/// Converts the records of a stream to events.
#[derive(Default)]
pub(super) struct Records {
    workloads: Workloads,
    is_porcupine: bool,
    /// The records that were read to detect independent keys.
    held: VecDeque<Record>,
    pub(super) interpreter: Interpreter,
    /// Whether it was detected, and not specified, that keys are independent or not.
    is_detected: bool,
    pub(super) truncation: Option<Truncation>,
    pub(super) skipped: u64,
    /// Whether an event so far had a timestamp.
    pub(super) has_times: bool,
    /// Whether shakedown exported the file.
    pub(super) is_exported: bool,
    /// The number of operations that were not successful and may have taken effect.
    pub(super) unsuccessful: u64,
}

impl Records {
    /// Reads records until it is known whether keys are independent.
    pub(super) fn new(
        stream: &mut Stream,
        independent: Option<bool>,
        is_porcupine: bool,
    ) -> Result<Self, Stop> {
        let mut records = Self { is_porcupine, ..Self::default() };
        let mut known = independent;
        while let Some(record) = records.read(stream)? {
            known = known.or(shows_independence(&record));
            records.held.push_back(record);
            if known.is_some() || records.held.len() == EXAMINED_RECORDS {
                break;
            }
        }
        // Only files that shakedown exported have this field, in the first event.
        records.is_exported = records.held.front().is_some_and(|first| first.marks.independent.is_some());
        records.is_detected = independent.is_none() && !records.is_exported;
        records.interpreter.independent = known.unwrap_or(false);
        Ok(records)
    }

    pub(super) fn next_event(&mut self, stream: &mut Stream) -> Next<Event> {
        let next = if self.held.is_empty() { self.read(stream)? } else { self.held.pop_front() };
        let Some(record) = next else { return Ok(None) };
        let line = record.line;
        self.has_times |= record.event.time.0 > 0;
        self.unsuccessful += u64::from(record.marks.is_unsuccessful);
        // A wrong interpretation of keys and values could turn a valid history into a violation.
        if self.is_detected && shows_independence(&record) == Some(!self.interpreter.independent) {
            let reason = "it is ambiguous whether values are `[key value]`, because this operation contradicts the previous ones; \
                          set `independent` to true or false";
            return Err(Stop::Invalid(line, reason.into()));
        }
        Ok(Some((line, self.interpreter.event(record).map_err(Stop::at(line))?)))
    }

    /// Reads the next record of a client.
    fn read(&mut self, stream: &mut Stream) -> Result<Option<Record>, Stop> {
        while self.truncation.is_none()
            && let Some((line, record)) = until_truncation(stream.next(), &mut self.truncation)?
        {
            if let Some(mut record) = record
                && self.workloads.translate(&mut record.event)
            {
                if self.is_porcupine {
                    self.workloads.translate_porcupine(&mut record.event).map_err(Stop::at(line))?;
                }
                return Ok(Some(record));
            }
            self.skipped += 1;
        }
        Ok(None)
    }
}
