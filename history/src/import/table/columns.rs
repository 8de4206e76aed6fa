//! The columns of a table: their names, and the cells of a row by their meaning.

use std::borrow::Cow;

use serde_json::Value;

use super::cells::{integer, is_missing, lost_digits};
use super::outcomes::{Outcomes, is_invocation};
use crate::import::{is_digits, shortened};
use crate::stamp;
use crate::timeline::unit::{Span, Unit};

/// The meaning of a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Column {
    Process,
    /// The type of an event, or of an operation if it has no function.
    Type,
    /// The outcome of an operation.
    Status,
    /// Whether the operation succeeded.
    Success,
    /// An HTTP status.
    Code,
    Error,
    Function,
    Value,
    Output,
    Time,
    Start,
    End,
    Duration,
    Key,
    Index,
    Node,
}

/// The possible names of each column. If a table has several of them, the first one in this list is used. Of the columns for
/// outcomes all are used.
const NAMES: [(Column, &[&str]); 16] = [
    (Column::Process, &["process", "client", "client_id", "process_id", "worker", "thread", "session"]),
    (Column::Type, &["type", "event", "kind"]),
    (Column::Status, &["status", "outcome", "state"]),
    (
        Column::Success,
        &["success", "succeeded", "successful", "is_success", "ok", "is_ok", "acknowledged", "acked"],
    ),
    (Column::Code, &["status_code", "http_status", "http_code", "http", "response_code"]),
    (
        Column::Error,
        &["error", "err", "exception", "error_message", "error_code", "exit_code", "errno", "failure"],
    ),
    (Column::Function, &["f", "op", "operation", "function", "action", "method", "command"]),
    (Column::Value, &["value", "input", "argument", "arg", "args", "val"]),
    (Column::Output, &["output", "result", "response", "observed", "returned"]),
    (Column::Time, &["time", "timestamp", "ts"]),
    (Column::Start, &["start", "begin", "call", "start_time", "call_time", "invoked", "started"]),
    (Column::End, &["end", "finish", "return", "end_time", "return_time", "completed", "finished", "ended"]),
    (Column::Duration, &["duration", "latency", "elapsed"]),
    (Column::Key, &crate::import::keys::KEY_FIELDS),
    (Column::Index, &["index"]),
    (Column::Node, &["node", "server", "host"]),
];

const SECOND: u64 = Unit::Seconds.nanos();

/// Units of time, and their length in nanoseconds.
const UNITS: [(&str, u64); 9] = [
    ("ns", 1),
    ("us", 1_000),
    ("µs", 1_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("sec", 1_000_000_000),
    ("seconds", 1_000_000_000),
    ("nanos", 1),
    ("millis", 1_000_000),
];

impl Column {
    /// Whether it has an outcome. Such columns complement one another.
    fn is_of_outcomes(self) -> bool {
        matches!(self, Self::Type | Self::Status | Self::Success | Self::Code | Self::Error)
    }
}

/// The columns of a table, in order, with their units of time if known.
#[derive(Default)]
pub(in crate::import) struct Columns {
    columns: Vec<Option<(Column, Option<u64>)>>,
    /// The names of columns that are not used.
    pub(in crate::import) unused: Vec<String>,
    /// Whether all other times are in seconds, because one of them has a fraction, and not in nanoseconds.
    has_seconds: bool,
    /// The starts, which can show their unit.
    starts: Span,
    /// What the cells of outcomes mean.
    pub(super) outcomes: Outcomes,
    /// Whether rows have a time and a duration, and no row has begun an operation: then the time may be a start or an end.
    pub(super) is_moment_unclear: bool,
    /// Whether `2,5` is a number. Where commas separate columns, it is rather a list.
    pub(super) has_decimal_commas: bool,
}

/// The most frequent separator of a line.
pub(super) fn separator(line: &str) -> u8 {
    let count = |separator: &u8| line.bytes().filter(|byte| byte == separator).count();
    // `max_by_key` returns the last one if several are equally frequent.
    *b"|\t;,".iter().max_by_key(|separator| count(separator)).unwrap_or(&b',')
}

/// Whether a line has the column names of a history.
pub(in crate::import) fn is_heading(line: &str) -> bool {
    are_names(line.split(char::from(separator(line))).map(|cell| cell.trim_matches('"')))
}

/// Whether these are the columns of a history: a client and a function, or one of them and two other columns.
pub(in crate::import) fn are_names<'a>(names: impl Iterator<Item = &'a str>) -> bool {
    let found: Vec<Column> = names.filter_map(meaning).collect();
    let has = |column| found.contains(&column);
    let others = [Column::Type, Column::Time, Column::Start, Column::Value];
    match (has(Column::Process), has(Column::Function)) {
        (true, true) => true,
        (false, false) => false,
        _ => others.into_iter().filter(|column| has(*column)).count() > 1,
    }
}

/// Whether one of the columns has the start of operations.
pub(in crate::import) fn are_of_operations<'a>(mut names: impl Iterator<Item = &'a str>) -> bool {
    names.any(|name| meaning(name) == Some(Column::Start))
}

/// The unit that a cell names, in nanoseconds: `ms`, `(ms)`, `[s]`.
pub(super) fn unit(cell: &str) -> Option<u64> {
    let name = cell.trim_matches(['(', ')', '[', ']', ' ']).to_lowercase();
    UNITS.iter().find(|(unit, _)| *unit == name).map(|(_, nanos)| *nanos)
}

/// The normalized form of a name, and its unit: `Start time (ms)` becomes `start_time`.
fn normal(name: &str) -> (String, Option<u64>) {
    let name = name.trim().to_lowercase().replace(['(', ')', '[', ']'], " ");
    let words: Vec<&str> = name.split([' ', '-', '.', '_']).filter(|word| !word.is_empty()).collect();
    match words.split_last() {
        Some((last, rest)) if !rest.is_empty() && unit(last).is_some() => (rest.join("_"), unit(last)),
        _ => (words.join("_"), None),
    }
}

/// The column with this name.
fn meaning(name: &str) -> Option<Column> {
    let (name, _) = normal(name);
    NAMES.iter().find(|(_, names)| names.contains(&name.as_str())).map(|(column, _)| *column)
}

impl Columns {
    /// The columns of a table, from their names. A row of `units` applies where the names have none.
    pub(super) fn named(names: &[String], units: &[Option<u64>]) -> Result<Self, String> {
        let normal: &[_] = &Vec::from_iter(names.iter().map(|name| normal(name)));
        let mut columns = Self { columns: vec![None; names.len()], ..Self::default() };
        for (column, known) in NAMES {
            let places = known.iter().flat_map(|name| (0..names.len()).filter(|at| normal[*at].0 == *name));
            let mut places: Vec<usize> = places.collect();
            let is_combined = column.is_of_outcomes() && column != Column::Type;
            if !is_combined && let [at, other, ..] = places[..] {
                if normal[at].0 != known[0] || normal[other].0 == known[0] {
                    return Err(format!(
                        "columns `{}` and `{}` have the same meaning; rename the right one to `{}`",
                        names[at], names[other], known[0]
                    ));
                }
                places.truncate(1);
            }
            for at in places {
                columns.columns[at] = Some((column, normal[at].1.or(units.get(at).copied().flatten())));
            }
        }
        match (columns.has(Column::Start), columns.has(Column::Function), columns.has(Column::Type)) {
            (true, false, true) => columns.rename(Column::Type, Column::Function),
            (false, _, false) => columns.rename(Column::Status, Column::Type),
            _ => {}
        }
        let has_duration = columns.has(Column::Duration);
        if columns.has(Column::End) || !columns.has(Column::Start) {
            for known in &mut columns.columns {
                known.take_if(|(column, _)| *column == Column::Duration);
            }
        }
        columns.is_moment_unclear = has_duration && columns.has(Column::Time) && !columns.has(Column::Start);
        let unused =
            names.iter().zip(&columns.columns).filter(|(name, column)| column.is_none() && !name.is_empty());
        columns.unused = unused.map(|(name, _)| name.clone()).collect();
        columns.outcomes.has_http_statuses = normal.iter().any(|(name, _)| name.starts_with("http"));
        columns.complete(names).map(|()| columns)
    }

    /// Learns from a row what the names of columns leave open.
    pub(super) fn learn(&mut self, cells: &Cells) {
        let times = [Column::Time, Column::Start, Column::End, Column::Duration];
        let is_in_seconds = |column: &Column| self.unit(*column).is_none_or(|unit| unit == SECOND);
        self.has_seconds |=
            times.into_iter().filter(is_in_seconds).any(|column| has_fraction(&cells.text(column)));
        integer(&cells.text(Column::Start)).into_iter().for_each(|start| self.starts.observe(start));
        self.is_moment_unclear &= !is_invocation(&cells.text(Column::Type));
        self.outcomes.learn(cells);
    }

    /// The unit that is named for a column, in nanoseconds.
    pub(super) fn unit(&self, column: Column) -> Option<u64> {
        self.columns.iter().flatten().find(|(known, _)| *known == column)?.1
    }

    /// The unit of a column that names none. For a table of events, [`crate::timeline`] detects it later.
    pub(super) fn unnamed_unit(&self) -> u64 {
        let of_starts = self.starts.since_1970().map(Unit::nanos);
        let detected = if self.has_seconds { of_starts.or(Some(SECOND)) } else { of_starts };
        self.unit(Column::Start).or(self.unit(Column::End)).or(detected).unwrap_or(1)
    }

    /// Gives the first column of a kind another meaning.
    fn rename(&mut self, from: Column, to: Column) {
        let mut known = self.columns.iter_mut().flatten();
        known.find(|(column, _)| *column == from).into_iter().for_each(|(column, _)| *column = to);
    }

    /// Checks that no required column is missing. An empty file is an empty history.
    fn complete(&self, names: &[String]) -> Result<(), String> {
        let is_of_operations = self.has(Column::Start) || self.has(Column::End);
        let needed =
            [Column::Process, Column::Function, if is_of_operations { Column::Start } else { Column::Type }];
        let end = (is_of_operations && !self.has(Column::Duration)).then_some(Column::End);
        let missing = needed.into_iter().chain(end).find(|column| !self.has(*column));
        let Some(missing) = missing.filter(|_| !names.is_empty()) else { return Ok(()) };
        let known = NAMES.iter().find(|(column, _)| *column == missing).map_or(&[][..], |(_, names)| names);
        let (names, known) = (names.join(", "), known.join(", "));
        Err(format!("the table has the columns {names}, but none with one of the names {known}"))
    }

    pub(super) fn has(&self, column: Column) -> bool {
        self.columns.iter().flatten().any(|(known, _)| *known == column)
    }

    pub(super) fn len(&self) -> usize {
        self.columns.len()
    }

    /// The cells of a row in known columns.
    pub(super) fn of_row(&self, row: Vec<Cell>) -> Cells {
        let cells =
            self.columns.iter().zip(row).filter_map(|(column, cell)| Some((column.as_ref()?.0, cell)));
        Cells(cells.collect())
    }

    /// The last known column of a row.
    pub(super) fn last(&self) -> Option<Column> {
        self.columns.last().copied().flatten().map(|(column, _)| column)
    }

    /// The time in a column, in nanoseconds; `None` if the cell is empty.
    pub(super) fn time(&self, cells: &Cells, column: Column) -> Result<Option<u64>, String> {
        let cell = cells.text(column);
        if is_missing(&cell) {
            return Ok(None);
        }
        if is_never(&cell) {
            return Ok(Some(u64::MAX));
        }
        // A spreadsheet keeps six digits in this notation, so that all operations would seem concurrent.
        if cell.contains("E+") {
            return Err(lost_digits(&cell));
        }
        let unit = self.unit(column).unwrap_or_else(|| self.unnamed_unit());
        let time = nanos(&cell, unit).or_else(|| stamp::nanos(&cell.as_ref().into()));
        let error = || format!("time `{}` is not {}", shortened(&cell), stamp::FORMS);
        time.map(Some).ok_or_else(error)
    }

    /// The start of an operation, and its end if known.
    pub(super) fn span(&self, cells: &Cells) -> Result<(u64, Option<u64>), String> {
        let start = self.time(cells, Column::Start)?.ok_or("the operation has no start")?;
        let duration = self.time(cells, Column::Duration)?.map(|duration| start.saturating_add(duration));
        let end = if self.has(Column::End) { self.time(cells, Column::End)? } else { duration };
        if end.is_some_and(|end| end < start) {
            return Err("the operation ends before it starts".into());
        }
        Ok((start, end))
    }
}

#[derive(Clone)]
pub(super) enum Cell {
    /// A text, whose type has to be detected.
    Text(String),
    /// A value with a type.
    Json(Value),
}

impl Cell {
    pub(super) fn text(&self) -> Cow<'_, str> {
        match self {
            Self::Text(text) | Self::Json(Value::String(text)) => text.as_str().into(),
            Self::Json(Value::Null) => "".into(),
            Self::Json(value) => value.to_string().into(),
        }
    }
}

/// The cells of a row with their meanings.
pub(super) struct Cells(Vec<(Column, Cell)>);

impl Cells {
    pub(super) fn text(&self, column: Column) -> Cow<'_, str> {
        self.cell(column).text()
    }

    pub(super) fn function(&self) -> String {
        self.text(Column::Function).to_lowercase()
    }

    /// The cell of a column; an empty one if the table has no such column.
    pub(super) fn cell(&self, column: Column) -> &Cell {
        const EMPTY: &Cell = &Cell::Json(Value::Null);
        self.0.iter().find(|(known, _)| *known == column).map_or(EMPTY, |(_, cell)| cell)
    }

    /// The cells in columns for outcomes.
    pub(super) fn of_outcomes(&self) -> impl Iterator<Item = (Column, Cow<'_, str>)> {
        let known = self.0.iter().filter(|(column, _)| column.is_of_outcomes());
        known.map(|(column, cell)| (*column, cell.text()))
    }

    /// Gives the cells of one column another meaning.
    pub(super) fn rename(&mut self, from: Column, to: Column) {
        self.0.iter_mut().filter(|(column, _)| *column == from).for_each(|(column, _)| *column = to);
    }
}

/// Whether a cell has the largest time, which is the same in every unit.
fn is_never(cell: &str) -> bool {
    cell.parse::<f64>().is_ok_and(|time| time <= u64::MAX as f64 && stamp::is_never(time as u64))
}

/// Whether a time has digits after its decimal point, other than zeros.
pub(super) fn has_fraction(cell: &str) -> bool {
    cell.split_once(['.', ',']).is_some_and(|(_, digits)| is_digits(digits.trim_start_matches('0')))
}

/// Converts a number with a fraction to nanoseconds.
fn nanos(cell: &str, unit: u64) -> Option<u64> {
    let (whole, fraction) = cell.split_once(['.', ',']).unwrap_or((cell, ""));
    if !is_digits(whole) || !(fraction.is_empty() || is_digits(fraction)) {
        return None;
    }
    // Further digits are less than a nanosecond in all units.
    let fraction = format!("{:0<9}", &fraction[..fraction.len().min(9)]).parse::<u64>().ok()?;
    let below = u128::from(fraction) * u128::from(unit) / 1_000_000_000;
    let nanos = u128::from(whole.parse::<u64>().ok()?) * u128::from(unit) + below;
    u64::try_from(nanos).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(names: &str) -> Result<Columns, String> {
        Columns::named(&Vec::from_iter(names.split(',').map(str::to_owned)), &[])
    }

    #[test]
    fn only_the_usual_name_takes_precedence_over_a_synonym() {
        assert_eq!(named("thread,process,type,f,,note").unwrap().unused, ["thread", "note"]);
        for names in ["client,thread,type,f", "process,Process,type,f"] {
            assert!(named(names).is_err_and(|error| error.contains("the same meaning")), "{names}");
        }
    }

    #[test]
    fn error_names_the_missing_column() {
        for (names, missing) in [
            ("type,f", "process"),
            ("client,op", "type"),
            ("client,op,end", "start"),
            ("client,op,start", "end"),
        ] {
            assert!(
                named(names).is_err_and(|error| error.contains(&format!("the names {missing},"))),
                "{names}"
            );
        }
    }

    #[test]
    fn times_have_the_unit_of_their_column() {
        for (names, times, expected) in [
            ("Start time (ms),latency_us", ["1.5", "2"], Ok((1_500_000, Some(1_502_000)))),
            ("start,end", ["1", "1,25"], Ok((1_000_000_000, Some(1_250_000_000)))),
            ("start,end", ["1.0", "2.00"], Ok((1, Some(2)))),
            ("start_s,end", ["0.0000000019", "NaN"], Ok((1, None))),
            ("start,latency_ms", ["1000000", "1.5"], Ok((1_000_000, Some(2_500_000)))),
            (
                "start,latency_ms",
                ["1700000000000", "5"],
                Ok((17 * 10_u64.pow(17), Some(17 * 10_u64.pow(17) + 5_000_000))),
            ),
            ("start,latency_s", ["1", "0.5"], Ok((1_000_000_000, Some(1_500_000_000)))),
            ("start_ms,latency", ["1", "2"], Ok((1_000_000, Some(3_000_000)))),
            ("start_ms,end", ["1", "1.5"], Ok((1_000_000, Some(1_500_000)))),
            ("start,end_ms", ["1", "2"], Ok((1_000_000, Some(2_000_000)))),
            ("start,end", ["2", "1"], Err("the operation ends before it starts")),
            ("start,end", ["", "1"], Err("the operation has no start")),
        ] {
            let mut columns = named(&format!("{names},client,op")).unwrap();
            let cells = columns.of_row(times.map(|time| Cell::Text(time.into())).into());
            columns.learn(&cells);
            assert_eq!(columns.span(&cells), expected.map_err(String::from), "{names} {times:?}");
        }
    }
}
