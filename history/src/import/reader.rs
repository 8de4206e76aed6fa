//! The reader for all formats.

mod faults;
mod reversal;
mod transactions;

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use self::reversal::OpenError;
use super::detect::Start;
use super::direction::Direction;
use super::edn::Forms;
use super::jepsen::log::LogLines;
use super::jepsen::{Records, Stream};
use super::json::Objects;
use super::lines::Times;
use super::source::Source;
use super::table::{Table, cas_results};
use super::{CompleteOperations, Format, Omission, Origin, adopt_completions, etcd, sessions};
use crate::file::JOINED;
use crate::interned::InternedEvent;
use crate::lines::Lines;
use crate::operation::{PairError, Pairing};
use crate::pairing::Repairs;
use crate::stop::Stop;
use crate::timeline::{Found, Moment, Unit};
use crate::{Event, Header, History, HistoryReader, NameId, Order, Process, ReadError, Timeline, Truncation};

/// Options for reading a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ReadOptions {
    /// The format; `None` to detect it.
    pub format: Option<Format>,
    /// Whether the values of Jepsen's formats are `[key value]` tuples; `None` to detect it.
    pub independent: Option<bool>,
}

/// What became of an operation that was recorded as not successful, without saying whether it was refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unsuccessful {
    /// It may have taken effect, or may still do so.
    Info,
    /// It certainly had no effect.
    Fail,
}

/// What the result of a compare-and-set is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CasResult {
    /// Whether it matched.
    Matched,
    /// The value before it.
    Old,
    /// The value after it.
    New,
}

/// How to read what a file leaves open. [`EventReader::doubts`] says what that is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Choices {
    /// See [`Unsuccessful`]; `None` is the same as `Info`.
    pub unsuccessful: Option<Unsuccessful>,
    /// See [`CasResult`]; `None` to detect it.
    pub cas_result: Option<CasResult>,
    /// Whether the last value of a file without a line break at its end is incomplete, and therefore unknown.
    pub is_cut: bool,
    /// Whether the newest lines are first. [`EventReader::read_history`] detects it.
    pub is_newest_first: bool,
    /// Whether the rows of a table are taken at their word; see [`Omitted`](super::Omitted).
    pub is_literal: bool,
    /// Whether a `:read` of `nil` in a multi-register has found nothing. Otherwise its result is unknown, as in Knossos.
    pub is_nil_absent: bool,
    /// Whether the field of [`Doubts::possible_key`] is the key.
    pub takes_possible_key: bool,
}

/// What a file leaves open, so that several [`Choices`] are possible.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Doubts {
    /// The number of operations that were recorded as not successful, and may have taken effect.
    pub unsuccessful: u64,
    /// The possible meanings of the results of compare-and-sets, if they lead to different histories. The first one applies.
    pub cas_results: Vec<CasResult>,
    /// The line of the last value, if it may be incomplete.
    pub cut: Option<u64>,
    /// The records that are read as less than they say.
    pub omissions: Vec<Omission>,
    /// The number of reads that depend on [`Choices::is_nil_absent`], and were left out.
    pub nil_reads: u64,
    /// A field without a meaning that behaves like a key, if no operation has one.
    pub possible_key: Option<String>,
}

/// Reads the events of a file of any format.
pub struct EventReader {
    /// The file, or those in the directory of an etcd test.
    files: Vec<PathBuf>,
    /// The position of the last returned event.
    origin: Origin,
    header: Option<Header>,
    format: Format,
    inner: Inner,
    options: ReadOptions,
    /// What determines the order of the events; `None` to detect it.
    order: Option<Order>,
    choices: Choices,
    doubts: Doubts,
    times: Times,
    repairs: Repairs,
    may_be_newest_first: bool,
    keeps_echoes: bool,
}

enum Inner {
    Jsonl(Box<HistoryReader>),
    Records(Box<Records>, Stream),
    Complete(CompleteOperations),
}

/// The records of a file of Jepsen's family of formats, in the order of its lines.
fn open_stream(start: Start, format: Format, choices: Choices, key: Option<String>) -> Result<Stream, Stop> {
    let has_rows = format == Format::ElleJson && start.has_rows();
    let input = start.input.ok_or_else(is_a_directory)?;

    Ok(match format {
        Format::JepsenLog => Stream::Log(LogLines::new(Lines::new(input), choices.is_newest_first)),
        Format::Edn | Format::PorcupineKv => Stream::Edn(Forms::new(Source::new(input)), key),
        Format::Csv => Stream::Table(Table::of_csv(input, choices)?.into()),
        _ if has_rows => Stream::Table(Table::of_objects(input, choices)?.into()),
        _ => Stream::Json(Objects::new(Source::new(input)), key),
    })
}

fn is_a_directory() -> Stop {
    Stop::Io(ErrorKind::IsADirectory.into())
}

impl Inner {
    /// Opens a file of sessions, or one of Jepsen's family of formats.
    fn open(start: Start, format: Format, independent: Option<bool>, choices: Choices) -> Result<Self, Stop> {
        if matches!(format, Format::Plume | Format::Dbcop) {
            let input = start.input.ok_or_else(is_a_directory)?;
            return sessions::read(format, &start.text, input).map(Self::Complete);
        }

        let mut unused = if format == Format::ElleJson { start.unused_fields() } else { Vec::new() };
        let possible_key = start.possible_key(format);
        let key = possible_key.clone().filter(|_| choices.takes_possible_key);
        unused.retain(|name| Some(name) != key.as_ref());

        let stream = open_stream(start, format, choices, key)?;
        let mut stream = if choices.is_newest_first { stream.reversed()? } else { stream };
        let mut records =
            Records::new(&mut stream, independent, format == Format::PorcupineKv, choices.is_nil_absent)?;
        records.possible_key = possible_key;
        records.interpreter.is_cut = choices.is_cut;
        records.unused = stream.table().map_or(unused, |table| table.columns.unused.clone());
        Ok(Self::Records(Box::new(records), stream))
    }

    /// The header of the file, or the one that its format implies.
    fn header(&self, format: Format) -> Option<Header> {
        match (self, format) {
            (Self::Jsonl(reader), _) => reader.header().cloned(),
            (_, Format::PorcupineKv) => Some(Header::linearizable("kv", "line number")),
            (_, Format::EtcdOperations) => Some(Header::linearizable("etcd", "the clients'")),
            (_, Format::Plume | Format::Dbcop) => Some(Header::without_times("rw-register")),
            _ => None,
        }
    }

    /// Whether the events have their final times. A file that shakedown exported has those that were assigned before.
    fn is_sorted(&self) -> bool {
        let Self::Records(records, stream) = self else { return matches!(self, Self::Complete(_)) };
        records.is_exported || stream.table().is_some_and(Table::is_sorted)
    }
}

impl EventReader {
    /// Opens a file, plain or gzip, or the directory of an etcd test. Without `format` it is detected.
    ///
    /// # Errors
    /// When the file cannot be read, its format is unknown, or its start is invalid.
    pub fn open(path: &Path, format: Option<Format>) -> Result<Self, ReadError> {
        Self::open_with(path, ReadOptions { format, independent: None })
    }

    /// Like [`Self::open`], with more options.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub fn open_with(path: &Path, options: ReadOptions) -> Result<Self, ReadError> {
        Self::open_in_order(path, options, None)
    }

    /// Opens a file whose events are ordered by lines or by timestamps; see [`crate::timeline`]. Without `order`,
    /// [`Self::next_event`] uses the lines, and [`Self::read_history`] detects the order.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub fn open_in_order(path: &Path, options: ReadOptions, order: Option<Order>) -> Result<Self, ReadError> {
        Self::open_as(path, options, order, Choices::default())
    }

    /// Like [`Self::open_in_order`], and reads what the file leaves open according to `choices`.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub fn open_as(
        path: &Path,
        options: ReadOptions,
        order: Option<Order>,
        choices: Choices,
    ) -> Result<Self, ReadError> {
        Ok(Self::try_open(path, options, order, choices)?)
    }

    fn try_open(
        path: &Path,
        options: ReadOptions,
        order: Option<Order>,
        choices: Choices,
    ) -> Result<Self, OpenError> {
        let in_file = |stop: Stop| match stop {
            Stop::OldestMissing(..) => OpenError::OldestMissing(stop.in_file(path)),
            _ => OpenError::Other(stop.in_file(path)),
        };

        let start = Start::open(path)?;
        let format = options.format.map_or_else(|| start.format(), Ok).map_err(in_file)?;
        if matches!(format, Format::Jsonl | Format::JepsenLog | Format::Plume) {
            start.check_line_ends().map_err(in_file)?;
        }
        let is_etcd = format == Format::EtcdOperations;
        let files = if is_etcd { etcd::files(path).map_err(in_file)? } else { vec![path.to_owned()] };
        let inner = match start.input {
            input if is_etcd => Inner::Complete(etcd::read(&files, input)?),
            Some(input) if format == Format::Jsonl && !choices.is_newest_first => {
                Inner::Jsonl(Box::new(HistoryReader::new(path, input)?))
            }
            _ => Inner::open(start, format, options.independent, choices).map_err(in_file)?,
        };
        let (header, doubts) = (inner.header(format), Doubts::default());
        let timeline = Timeline::of_header(header.as_ref(), order.unwrap_or(Order::Lines));
        let times = Times::new((!inner.is_sorted()).then_some(timeline));
        Ok(Self {
            files,
            origin: (0, 1),
            header,
            format,
            inner,
            options,
            order,
            choices,
            doubts,
            times,
            repairs: Repairs::default(),
            may_be_newest_first: false,
            keeps_echoes: false,
        })
    }

    /// Whether the completion of a `write`, `add`, … that is equal to its argument is a result. It is none in the
    /// built-in models, but can be one in another: the first `add 5` returns the total 5.
    #[must_use]
    pub fn keeping_echoes(mut self, keeps_echoes: bool) -> Self {
        if let Inner::Records(records, _) = &mut self.inner {
            records.interpreter.keeps_echoes = keeps_echoes;
        }
        Self { keeps_echoes, ..self }
    }

    fn reopen(&self, order: Order, choices: Choices) -> Result<Self, OpenError> {
        let reader = Self::try_open(&self.files[0], self.options, Some(order), choices)?;
        Ok(reader.keeping_echoes(self.keeps_echoes))
    }

    /// Reads a complete file to detect what determines the order of its events.
    ///
    /// # Errors
    /// When the file cannot be read, or the order is unknown.
    pub fn find_order(path: &Path, options: ReadOptions) -> Result<Order, ReadError> {
        let mut reader = Self::open_with(path, options)?;
        while reader.next_event()?.is_some() {}
        reader.found_order()
    }

    /// The next event; `None` after the last complete one.
    ///
    /// # Errors
    /// When the file has invalid content. The error has the line.
    pub fn next_event(&mut self) -> Result<Option<Event>, ReadError> {
        let next = match &mut self.inner {
            Inner::Jsonl(reader) => reader.next_event()?.map(|event| ((0, reader.line()), event)),
            Inner::Records(records, stream) => {
                let next = records.next_event(stream).map_err(|stop| stop.in_file(&self.files[0]))?;
                next.map(|(line, event)| ((0, line), event))
            }
            Inner::Complete(all) => {
                all.events.next().map(|(origin, event)| (origin, Event { index: self.times.events, ..event }))
            }
        };
        let Some((origin @ (_, line), mut event)) = next else { return Ok(None) };
        (self.origin, event.time) = (origin, self.times.next(Moment::of(&event, line)));
        Ok(Some(event))
    }

    /// The history of all remaining events. If the lines do not have the order of the events, the file is read again and sorted
    /// by timestamps. [`Self::truncation`] and [`Self::skipped`] are known afterwards.
    ///
    /// # Errors
    /// As [`Self::next_event`], and when the history is not well-formed.
    pub fn read_history(&mut self) -> Result<History, ReadError> {
        let is_complete = self.times.events == 0;
        let history = self.pair();
        if matches!(history, Err(ReadError::Io { .. })) {
            return history;
        }

        let is_reversible = is_complete && self.order != Some(Order::Lines) && !self.choices.is_newest_first;
        if is_reversible && self.is_newest_first(history.is_err()) {
            let reversed = self.read_reversed();
            // Lines that are known to be ordered by times can also fall by chance.
            let may_be_chance =
                self.order.is_some() && self.truncation().is_none() && self.files[0].is_file();
            return if may_be_chance && history.is_ok() { reversed.or(history) } else { reversed };
        }

        if is_reversible && (history.is_err() || self.repairs.has_lone_completions) {
            match self.direction() {
                Some(Direction::NewestFirst) => return self.read_reversed(),
                Some(Direction::Unclear) if history.is_err() => return self.read_reversed().or(history),
                Some(Direction::Unclear) => self.may_be_newest_first = self.reversed().is_ok(),
                Some(Direction::OldestFirst) | None => {}
            }
        }

        // Concatenated logs are often not well-formed either. This error explains the reason, so it is checked first.
        let order = self.found_order()?;
        if self.order.is_some() || order == Order::Lines || !is_complete {
            return history;
        }
        self.reject_pipe()?;
        *self = self.reopen(order, self.choices)?;
        self.pair()
    }

    fn reject_pipe(&self) -> Result<(), ReadError> {
        if !self.files[0].is_file() {
            let reason = "this history has to be read twice to sort it by time, which is not possible with a pipe; save it \
                          to a file";
            return Err(self.error(reason));
        }
        Ok(())
    }

    fn pair(&mut self) -> Result<History, ReadError> {
        let is_run = self.header().is_some_and(Header::is_run);
        // With the newest lines first, every completion stands above its invocation.
        let is_strict = is_run || self.choices.is_newest_first;
        let mut pairing = if is_strict { Pairing::default() } else { Pairing::with_lone_completions() };
        if !is_run {
            pairing = pairing.renewing_processes();
        }
        if let Inner::Jsonl(reader) = &mut self.inner {
            let add = |pairing: &mut Pairing, mut event: InternedEvent| {
                event.at.time = self.times.next(event.at);
                pairing.push_interned(&event).map(drop).map_err(explain)
            };
            reader.pair(&mut pairing, add)?;
        } else {
            while let Some(event) = self.next_event()? {
                pairing.push(event).map_err(|error| self.error(explain(error)))?;
            }
        }
        self.repairs = pairing.repairs;
        let mut history = pairing.finish(self.header().cloned());
        if let Inner::Records(records, stream) = &self.inner {
            self.doubts.unsuccessful = records.unsuccessful;
            self.doubts.nil_reads = records.workloads.nil_reads;
            let has_no_keys =
                || (0..history.operations.len()).all(|at| history.operations.key(at) == NameId::NONE);
            self.doubts.possible_key = records.possible_key.clone().filter(|_| has_no_keys());
            let of_operations = stream.table().filter(|table| table.is_sorted());
            self.doubts.cut = of_operations.map_or(records.interpreter.cut, |table| table.cut);
            if stream.table().is_some() {
                self.doubts.cas_results =
                    cas_results::interpret(&mut history.operations, self.choices.cas_result);
            }
            adopt_completions(&mut history.operations);

            self.doubts.omissions = stream.table().map(|table| table.omissions.clone()).unwrap_or_default();
            self.doubts.omissions.extend(&records.workloads.omissions);
            records.interpreter.echoes.report(&history.operations, &mut self.doubts.omissions);
        }
        Ok(history)
    }

    /// What determines the order of the events so far.
    fn found_order(&self) -> Result<Order, ReadError> {
        if let Some(order) = self.order {
            return Ok(order);
        }
        self.check_clock()?;
        Ok(if self.found() == Found::Lines { Order::Lines } else { Order::Times })
    }

    /// Checks that the timestamps so far are from one clock.
    ///
    /// # Errors
    /// When the file consists of concatenated logs that may have different clocks, or equal process numbers.
    pub fn check_clock(&self) -> Result<(), ReadError> {
        let (line, reason) = match self.found() {
            Found::Joined { line, is_near_zero: true } => (
                line,
                "another log starts here, and the timestamps of both logs start near zero; if they are from the same clock, add \
                 `--order times`, and if this is a single log whose clock was set back, `--order lines`",
            ),
            Found::Restarted { line } => (
                line,
                "the time of a process restarts here, so these are concatenated logs with equal process numbers; check the \
                 original files with `check --merge A B` (for a single log whose clock was set back, add `--order lines`)",
            ),
            Found::Lines | Found::Joined { .. } | Found::Whole { .. } => return Ok(()),
        };
        Err(ReadError::Line { path: self.files[0].clone(), line, reason: reason.to_owned() })
    }

    /// Whether the events so far have timestamps.
    pub fn has_times(&self) -> bool {
        match &self.inner {
            Inner::Records(records, _) => records.has_times,
            _ => !matches!(self.format, Format::Plume | Format::Dbcop),
        }
    }

    /// Whether the timestamps so far are from a clock that started with the recording program.
    pub fn starts_near_zero(&self) -> bool {
        self.times.timeline.as_ref().is_some_and(Timeline::starts_near_zero)
    }

    /// Whether the result of a `read` that is `ok` with `nil` may be unknown, as in Knossos. It is not in shakedown's format and
    /// in its exports.
    pub fn has_ambiguous_nil(&self) -> bool {
        matches!(&self.inner, Inner::Records(records, _)
            if matches!(self.format, Format::Edn | Format::JepsenLog | Format::ElleJson) && !records.is_exported)
    }

    /// What the file leaves open, after [`Self::read_history`].
    pub fn doubts(&self) -> &Doubts {
        &self.doubts
    }

    /// Whether [`Self::read_history`] took the file for a part of a log, although it is also a history when
    /// read from the end ([`Choices::is_newest_first`]).
    pub fn may_be_newest_first(&self) -> bool {
        self.may_be_newest_first
    }

    /// The first process that went on after `info`, and that [`Self::read_history`] continued as a new one.
    pub fn reused_process(&self) -> Option<Process> {
        self.repairs.reused_process
    }

    /// The functions of the file, such as `increment`, that were read as `add` without a result.
    pub fn names_of_add(&self) -> &[String] {
        if let Inner::Records(records, _) = &self.inner { &records.workloads.additions } else { &[] }
    }

    /// The names of the columns of a table, or of the fields of JSON objects, that are not used.
    pub fn unused_columns(&self) -> &[String] {
        if let Inner::Records(records, _) = &self.inner { &records.unused } else { &[] }
    }

    /// The relation between the lines and timestamps so far.
    pub fn found(&self) -> Found {
        let found = self.times.timeline.as_ref().map_or(Found::Lines, Timeline::found);
        // Logs that were concatenated number their events again. Data frames number the rows of joined files on.
        let may_be_joined = matches!(&self.inner, Inner::Records(records, stream)
            if stream.table().is_some() || !records.interpreter.has_continuous_indices);
        if may_be_joined || matches!(found, Found::Whole { .. }) { found } else { Found::Lines }
    }

    /// Whether the clock was set back while the file was recorded, so that its times do not order the events.
    pub fn was_set_back(&self) -> bool {
        self.order() == Order::Lines && self.times.timeline.as_ref().is_some_and(Timeline::has_long_step)
    }

    /// How the file was read, including what was detected.
    pub fn choices(&self) -> Choices {
        self.choices
    }

    /// What determines the order of the returned events.
    pub fn order(&self) -> Order {
        self.order.unwrap_or(Order::Lines)
    }

    /// The number of operations whose order is known only from the lines, because the timestamps are equal or go back.
    pub fn ties(&self) -> u64 {
        self.times.timeline.as_ref().map_or(0, Timeline::ties)
    }

    /// The unit of the timestamps, if it is clearly not the nanosecond.
    pub fn unit(&self) -> Option<Unit> {
        self.times.timeline.as_ref().and_then(Timeline::unit)
    }

    /// The format of the file.
    pub fn format(&self) -> Format {
        self.format
    }

    /// The header of the file. Formats that imply a model have a generated header.
    pub fn header(&self) -> Option<&Header> {
        self.header.as_ref()
    }

    /// The truncation, if any, after [`Self::next_event`] has returned `None`.
    pub fn truncation(&self) -> Option<&Truncation> {
        match &self.inner {
            Inner::Jsonl(reader) => reader.truncation(),
            Inner::Records(records, _) => records.truncation.as_ref(),
            Inner::Complete(_) => None,
        }
    }

    /// The number of skipped records, which are not operations of clients.
    pub fn skipped(&self) -> u64 {
        match &self.inner {
            Inner::Jsonl(_) => 0,
            Inner::Records(records, _) => records.skipped,
            Inner::Complete(operations) => operations.skipped,
        }
    }

    /// The file and the line of the last returned event.
    pub fn place(&self) -> (&Path, u64) {
        let (file, line) =
            if let Inner::Jsonl(reader) = &self.inner { (0, reader.line()) } else { self.origin };
        (&self.files[file], line)
    }

    /// An error with the file and line of the last returned event.
    pub fn error(&self, reason: impl Into<String>) -> ReadError {
        let (path, line) = self.place();
        ReadError::Line { path: path.to_owned(), line, reason: reason.into() }
    }

    /// Replaces the times of a history by line numbers, if the file has no timestamps. The order does not change.
    pub fn replace_missing_times(&self, history: &mut History) {
        // All transactions of sessions have the same time, because they are concurrent.
        if !matches!(self.format, Format::Plume | Format::Dbcop) {
            self.times.replace_times(&mut history.operations);
        }
    }
}

/// Reads a complete history in any format.
///
/// # Errors
/// When the file cannot be read, has invalid content, or is not a well-formed history.
pub fn read_history_with(
    path: &Path,
    options: ReadOptions,
) -> Result<(History, Option<Truncation>), ReadError> {
    let mut reader = EventReader::open_with(path, options)?;
    let history = reader.read_history()?;
    Ok((history, reader.truncation().cloned()))
}

fn explain(error: PairError) -> String {
    let advice = if matches!(error, PairError::IndexNotGrowing(..)) { JOINED } else { "" };
    format!("{error}{advice}")
}
