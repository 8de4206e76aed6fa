//! Reading histories without a run, and remarks about them.

use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use checker::Claim;
use history::import::{
    EventReader, Format, InitialState, Omission, Omitted, ReadOptions, adopt_completions, locate, read_keys,
    unify_numbers,
};
use history::timeline::{Found, Unit};
use history::{Header, History, Merger, Nanos, Order};
use internal::text::count;
use serde_json::Value;

use super::{Reading, clock_error, omissions};
use crate::judge::criterion::Model;
use crate::judge::truncation_remark;

const NANOS_PER_SECOND: u64 = 1_000_000_000;

/// A history and its readers, which keep the remarks.
pub(super) struct Input {
    pub(super) history: History,
    pub(super) readers: Vec<EventReader>,
    /// The offset of the process numbers of each file.
    shifts: Vec<u32>,
    /// A text that was taken for the number that it shows.
    number: Option<Value>,
    /// The guessed initial state that was added to the history.
    pub(super) assumed: InitialState,
    /// Whether `--clock-error` was applied to times of an unknown unit.
    pub(super) lacks_unit: bool,
    /// Whether the model checks the results of changes, such as their versions.
    pub(super) checks_results: bool,
    has_keys_in_arguments: bool,
}

impl Input {
    fn new(history: History, readers: Vec<EventReader>, shifts: Vec<u32>) -> Self {
        Self {
            history,
            readers,
            shifts,
            number: None,
            assumed: Vec::new(),
            lacks_unit: false,
            checks_results: false,
            has_keys_in_arguments: false,
        }
    }

    /// Reads one history, or several as one. The order of events is `order`, or is detected.
    pub(super) fn read(paths: &[PathBuf], reading: &Reading, order: Option<Order>) -> anyhow::Result<Self> {
        let mut input = match paths {
            [path] if reading.clock_error.is_none() => {
                let (reader, mut history) = read(path, reading, order)?;
                reader.replace_missing_times(&mut history);
                Self::new(history, vec![reader], vec![0])
            }
            _ => Self::merge(paths, reading)?,
        };

        // A workload or a check of its own, like a user's model, defines what its arguments are.
        let is_object = matches!(reading.model, None | Some(Model::Object(_))) && reading.workload.is_none();
        if is_object && !reading.has_program() && !input.is_of_run() && reading.independent != Some(false) {
            input.has_keys_in_arguments = read_keys(&mut input.history.operations);
        }

        input.unify_numbers();
        if let Some(error) = reading.clock_error.map(Nanos::from) {
            input.lacks_unit = !clock_error::widen(&mut input.history.operations, error);
        }
        Ok(input)
    }

    /// Converts texts to numbers where both occur.
    pub(super) fn unify_numbers(&mut self) {
        // Other formats have one notation.
        let of_others = [Format::Jsonl, Format::Edn, Format::JepsenLog, Format::ElleJson, Format::Csv];
        if !self.is_of_run() && self.readers.iter().all(|reader| of_others.contains(&reader.format())) {
            self.number = unify_numbers(&mut self.history.operations).or(self.number.take());
        }
    }

    /// Whether `shakedown run` recorded one of the histories.
    pub(super) fn is_of_run(&self) -> bool {
        self.readers.iter().filter_map(EventReader::header).any(Header::is_run)
    }

    fn merge(paths: &[PathBuf], reading: &Reading) -> anyhow::Result<Self> {
        let is_common_clock = reading.common_clock;
        let mut files = Vec::new();
        for path in paths {
            let (reader, history) = read(path, reading, Some(Order::Times))?;
            let why = "its operations have no times, so they cannot be compared with others";
            ensure!(reader.has_times(), "{}: {why}", path.display());
            if !is_common_clock {
                reader.check_clock()?;
            }
            files.push((reader, history));
        }
        use_wall_clock(&mut files);
        let (mut merger, mut readers, mut shifts) = (Merger::default(), Vec::new(), Vec::new());
        for (reader, history) in files {
            shifts.push(merger.add(history).with_context(|| reader.place().0.display().to_string())?);
            readers.push(reader);
        }
        let near_zero = readers.iter().filter(|reader| reader.starts_near_zero());
        let names: Vec<String> = near_zero.map(|reader| reader.place().0.display().to_string()).collect();
        if !is_common_clock && paths.len() > 1 && !names.is_empty() {
            bail!(
                "{}: the times begin near zero, so they were counted from the beginning of a program and cannot be \
                 compared with those of another; record wall-clock times, or add --common-clock if all files share one \
                 clock",
                names.join(", ")
            );
        }
        let mut history = merger.finish();
        // One history may read what another one has written.
        if readers.iter().any(|reader| reader.format() != Format::Jsonl) {
            adopt_completions(&mut history.operations);
        }
        Ok(Self::new(history, readers, shifts))
    }

    /// The line on which the operation with this index begins, if the file can be read again.
    pub(super) fn line_of(&self, index: u64, reading: &Reading) -> Option<u64> {
        let [reader] = &self.readers[..] else { return None };
        let (path, _) = reader.place();
        let options = ReadOptions { format: Some(reader.format()), independent: reading.independent };
        let again = EventReader::open_as(path, options, None, reader.choices()).ok();
        let found = locate(again.filter(|_| path.is_file())?, &[index]).ok()?;
        Some(found.first()?.invocation)
    }

    /// The records of a file that are read as less than they say.
    pub(super) fn omissions(&self, reader: &EventReader) -> Vec<Omission> {
        let is_checked =
            |what| self.checks_results && matches!(what, Omitted::Result | Omitted::ChangedArgument);
        reader.doubts().omissions.iter().filter(|omission| !is_checked(omission.what)).copied().collect()
    }

    /// Whether times order the events, and some are equal.
    pub(super) fn has_equal_times(&self) -> bool {
        self.readers.iter().any(|reader| reader.order() == Order::Times && reader.ties() > 0)
            || self.readers.len() > 1
    }

    pub(super) fn remarks(&self, reading: &Reading) -> Vec<String> {
        let mut remarks = Vec::new();
        for (reader, shift) in self.readers.iter().zip(&self.shifts) {
            let path = reader.place().0;
            remarks.extend(truncation_remark(path, reader.truncation()));
            remarks.extend(order_remark(reader));
            let mut remark = |text: &str| remarks.push(format!("{}: {text}", path.display()));
            if let Some(unit) = reader.unit() {
                remark(&format!("the times seem to be {unit}, and are read so"));
            }
            if reader.choices().is_newest_first {
                remark(
                    "the newest lines are first, so it was read from the end; operations with equal times are concurrent",
                );
            }
            if let Some(process) = reader.reused_process() {
                remark(&format!(
                    "process {process} is used again after an operation of unknown outcome (`info`); each such \
                     process continues as a new one"
                ));
            }
            if !reader.names_of_add().is_empty() {
                let names = reader.names_of_add().join("`, `");
                remark(&format!("read as `add`, whose results are not checked: `{names}`"));
            }
            if !reader.unused_columns().is_empty() {
                remark(&format!("not used: `{}`", reader.unused_columns().join("`, `")));
            }
            for omission in self.omissions(reader) {
                remark(&omissions::remark(&omission));
            }
            if *shift > 0 {
                remark(&format!("process 0 of this file is process {shift} here, and so on"));
            }
        }
        if self.has_keys_in_arguments {
            remarks.push("the reads have arguments, so the keys were taken from the arguments".to_owned());
        }
        remarks.extend(self.number.iter().map(|text| {
            format!("numbers were also recorded as text, such as {text}; both are taken for the same value")
        }));
        if let Some(ms) = reading.clock_error.map(|error| Nanos::from(error).as_millis_f64()) {
            remarks
                .push(format!("every operation begins {ms} ms earlier and ends {ms} ms later than recorded"));
        }
        remarks.extend(skipped_remark(self.readers.iter().map(EventReader::skipped).sum()));
        remarks
    }
}

fn read(path: &Path, reading: &Reading, order: Option<Order>) -> anyhow::Result<(EventReader, History)> {
    let mut reader = match EventReader::open_as(path, reading.options(), order, reading.choices()) {
        Err(_) if let Some(name) = history_of_jepsen(path) => {
            bail!("{} is a directory of Jepsen; check the {name} in it", path.display())
        }
        Err(error) if path.is_dir() => {
            let path = path.display();
            bail!("{path} is not a run directory (it has no run.json), and not a history: {error}")
        }
        opened => opened?.keeping_echoes(reading.keeps_echoes),
    };
    let mut history = reader.read_history()?;

    // A user's model defines what its transactions return.
    if !reading.has_program() {
        reader.check_steps(&history)?;
    }
    if let Some(unit) = reader.unit() {
        history.operations.scale(unit.nanos());
    }
    Ok((reader, history))
}

/// The name of the file with the history, if this is the directory of a Jepsen test.
fn history_of_jepsen(directory: &Path) -> Option<String> {
    let names = ["history.edn", "history.json", "history.txt", "jepsen.log"].into_iter();
    names.flat_map(|name| [name.to_owned(), format!("{name}.gz")]).find(|name| directory.join(name).is_file())
}

/// Converts times that are since 1970 in another unit, if those of another file certainly are since 1970. A short file does not show
/// its unit by itself.
fn use_wall_clock(files: &mut [(EventReader, History)]) {
    let first = |history: &History| (!history.operations.is_empty()).then(|| history.operations.call(0).0);
    let is_wall = |time: u64| Unit::since_1970(time / NANOS_PER_SECOND) == Some(Unit::Seconds);
    if files.iter().filter_map(|(_, history)| first(history)).any(is_wall) {
        for (_, history) in files {
            if let Some(unit) = first(history).and_then(Unit::since_1970) {
                history.operations.scale(unit.nanos());
            }
        }
    }
}

/// Rejects a claim about real-time order if the history has no times.
pub(super) fn refuse_claim_about_time(reader: &EventReader, claim: Option<Claim>) -> anyhow::Result<()> {
    let claim = claim.unwrap_or(Claim::Linearizable);
    // In the format of this suite events always have times.
    let has_times = reader.format() == Format::Jsonl || reader.header().is_none_or(Header::has_times);
    if has_times || !claim.needs_times() {
        return Ok(());
    }
    bail!(
        "{}: `{claim}` is about the order of real time, and the format {} lists sessions without times; \
         judge it by --consistency serializable, or strong-session-serializable for the order of every session too",
        reader.place().0.display(),
        reader.format()
    )
}

pub(super) fn initial_remark(values: &[(Value, Value)]) -> Option<String> {
    let (key, value) = values.first()?;
    let key = match key {
        Value::Null => String::new(),
        Value::String(key) => format!(" from {key}"),
        key => format!(" from {key}"),
    };
    let others = match values.len() - 1 {
        0 => String::new(),
        others => format!("; the same holds for {}", count(others, "more key")),
    };
    Some(format!(
        "{value} was read{key} before it can have been written, so the history is taken to begin with it{others}"
    ))
}

/// The claim of the header, unless it is checked anyway.
pub(super) fn header_claim(history: &History, path: &Path) -> anyhow::Result<Option<Claim>> {
    let Some(header) = history.header.as_ref().filter(|header| !header.claim.is_empty()) else {
        return Ok(None);
    };
    // The claim of a workload with a guarantee of its own is the name of the workload.
    if header.claim == header.workload {
        return Ok(None);
    }
    let claim = crate::recorded_claim::level(&header.claim).with_context(|| {
        format!("{}: the claim of its header is unknown; specify --consistency", path.display())
    })?;
    Ok(Some(claim).filter(|claim| *claim != Claim::Linearizable))
}

/// The remark about records that are not operations of clients.
pub fn skipped_remark(skipped: u64) -> Option<String> {
    let what = match skipped {
        0 => return None,
        1 => "1 record is not an operation on data (the nemesis, another line of a log, maintenance) and is"
            .to_owned(),
        _ => format!(
            "{skipped} records are not operations on data (the nemesis, other lines of a log, maintenance) and are"
        ),
    };
    Some(format!("{what} left out"))
}

/// Why the lines of a file do not order its events.
fn order_remark(reader: &EventReader) -> Option<String> {
    let path = reader.place().0.display();
    match reader.found() {
        Found::Joined { line, .. } if reader.order() == Order::Times => Some(format!(
            "{path}:{line}: another log starts here; both were merged by their times, as logs with one clock"
        )),
        Found::Whole { line } if reader.order() == Order::Times => Some(format!(
            "{path}:{line}: operations were recorded when they were over, so their times decide their order, not their lines"
        )),
        _ => None,
    }
}
