//! Reads the events of Jepsen's family of formats.
//!
//! A [`Stream`] has the records of a file. [`Records`] detects independent keys. Its [`Interpreter`] assigns index and time, splits
//! `[key value]` tuples, and determines the results of completions. The documentation of [`super`] has the rules.
//! [`crate::timeline`] determines the order of the events.

mod echoes;
pub(super) mod log;
pub(super) mod workloads;

use std::collections::VecDeque;

use rustc_hash::FxHashMap;
use serde_json::Value;

use super::edn::Forms;
use super::json::Objects;
use super::key_text;
use super::nemesis::Action;
use super::record::{Fields, Marks, Record, record_or_nemesis, strip_colons};
use super::table::Table;
use crate::stop::{Next, Stop, until_truncation};
use crate::{Event, EventKind, Nanos, Process, Truncation, stamp};
use echoes::Echoes;
use log::LogLines;
use workloads::{FAULTS, Workloads};

/// The maximum number of records that are examined to detect independent keys.
const EXAMINED_RECORDS: usize = 256;

/// Functions whose result is never their argument. A completion that repeats the argument has no result.
const ECHOING: [&str; 10] =
    ["write", "put", "append", "delete", "add", "remove", "enqueue", "push", "acquire", "release"];

const WITHOUT_ARGUMENT: [&str; 6] = ["read", "get", "dequeue", "pop", "acquire", "release"];

/// The records of a file.
pub(super) enum Stream {
    /// These two have the name of the field that is read as the key, if it is an unknown one.
    Edn(Forms, Option<String>),
    Json(Objects, Option<String>),
    Log(LogLines),
    Table(Box<Table>),
    /// A file whose newest lines are first, and all its records.
    Reversed(Box<Self>, Vec<(u64, Option<Record>)>),
}

impl Stream {
    /// Reads all records, to return the last one first.
    pub(super) fn reversed(mut self) -> Result<Self, Stop> {
        let records = std::iter::from_fn(|| self.next().transpose());
        let records = records.collect::<Result<_, _>>().map_err(|stop| match stop {
            Stop::Truncated(line, reason) => Stop::OldestMissing(line, reason),
            other => other,
        })?;
        Ok(Self::Reversed(Box::new(self), records))
    }

    pub(super) fn table(&self) -> Option<&Table> {
        match self {
            Self::Table(table) => Some(table),
            Self::Reversed(stream, _) => stream.table(),
            _ => None,
        }
    }

    /// The next record; `None` if it is neither of a client nor of the nemesis.
    pub(super) fn next(&mut self) -> Next<Option<Record>> {
        let next = match self {
            Self::Edn(forms, field) => forms.next_map()?.map(|(line, map)| {
                let entry = field.as_ref().and_then(|field| map.iter().find(|(name, _)| name == field));
                let key = entry.map(|(_, key)| key.clone());
                (line, Fields::of(map).and_then(|fields| record_or_nemesis(fields.or_key(key))))
            }),
            Self::Json(objects, field) => objects.next_exact(Fields::is_rounded)?.map(|(line, fields)| {
                let key = field.as_ref().and_then(|field| objects.field_of_last(field));
                (line, record_or_nemesis(fields.or_key(key)))
            }),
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
    pub(super) workloads: Workloads,
    is_porcupine: bool,
    /// The records that were read to detect independent keys.
    held: VecDeque<(u64, Record)>,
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
    /// The columns of a table, or the fields of JSON objects, that have no meaning.
    pub(super) unused: Vec<String>,
    /// One of those fields that behaves like a key.
    pub(super) possible_key: Option<String>,
    /// The records of the nemesis so far.
    pub(super) nemesis: Vec<Action>,
    /// The time of the last record of a client.
    last_time: Option<u64>,
}

impl Records {
    /// Reads records until it is known whether keys are independent.
    pub(super) fn new(
        stream: &mut Stream,
        independent: Option<bool>,
        is_porcupine: bool,
        is_nil_absent: bool,
    ) -> Result<Self, Stop> {
        let mut records = Self { is_porcupine, ..Self::default() };
        records.workloads.is_nil_absent = is_nil_absent;
        let mut known = independent;
        while let Some((line, record)) = records.read(stream)? {
            known = known.or(shows_independence(&record));
            records.held.push_back((line, record));
            if known.is_some() || records.held.len() == EXAMINED_RECORDS {
                break;
            }
        }
        // Only files that shakedown exported have this field, in the first event.
        records.is_exported =
            records.held.front().is_some_and(|(_, first)| first.marks.independent.is_some());
        records.is_detected = independent.is_none() && !records.is_exported;
        records.interpreter.independent = known.unwrap_or(false);
        Ok(records)
    }

    pub(super) fn next_event(&mut self, stream: &mut Stream) -> Next<Event> {
        let next = if self.held.is_empty() { self.read(stream)? } else { self.held.pop_front() };
        let Some((line, record)) = next else { return Ok(None) };
        self.has_times |= record.event.time.0 > 0;
        self.unsuccessful += u64::from(record.marks.is_unsuccessful);
        // A wrong interpretation of keys and values could turn a valid history into a violation.
        if self.is_detected && shows_independence(&record) == Some(!self.interpreter.independent) {
            let reason = "it is ambiguous whether values are `[key value]`, because this operation contradicts the previous ones; \
                          set `independent` to true or false";
            return Err(Stop::Invalid(line, reason.into()));
        }
        Ok(Some((line, self.interpreter.event(line, record).map_err(Stop::at(line))?)))
    }

    /// Reads the next record of a client.
    fn read(&mut self, stream: &mut Stream) -> Next<Record> {
        while self.truncation.is_none()
            && let Some((line, record)) = until_truncation(stream.next(), &mut self.truncation)?
        {
            match record {
                Some(record) if record.marks.is_nemesis || FAULTS.contains(&record.event.f.as_str()) => {
                    self.add_nemesis(line, record);
                }
                Some(mut record) => {
                    record.end_if_never_returned();
                    strip_colons(&mut record.event);
                    let compared = self.workloads.compare_steps(line, &record.event);
                    compared.map_err(|mismatch| Stop::Invalid(line, mismatch.to_string()))?;

                    if self.workloads.translate(&mut record.event) {
                        if self.is_porcupine {
                            self.workloads.translate_porcupine(&mut record.event).map_err(Stop::at(line))?;
                        }
                        self.last_time = record.has_time.then_some(record.event.time.0).or(self.last_time);
                        return Ok(Some((line, record)));
                    }
                }
                None => {}
            }
            self.skipped += 1;
        }
        Ok(None)
    }

    /// Without a time of its own, a record has that of the one before it.
    fn add_nemesis(&mut self, line: u64, Record { event, has_time, .. }: Record) {
        let own = has_time.then(|| stamp::among(event.time.0, self.last_time.unwrap_or(0)));
        let time = own.or(self.last_time).map(Nanos);
        self.nemesis.push(Action { line, time, f: event.f, value: event.value });
    }
}

struct Open {
    index: u64,
    key: Option<String>,
    /// The argument, if a completion may repeat it.
    argument: Option<Value>,
}

/// Turns records into events.
#[derive(Default)]
pub(super) struct Interpreter {
    /// Whether all values are `[key value]` tuples.
    independent: bool,
    /// Whether all records have an index, and each is larger than the previous one.
    pub(super) has_continuous_indices: bool,
    /// Whether a last value that may be incomplete is unknown.
    pub(super) is_cut: bool,
    /// The line of such a value.
    pub(super) cut: Option<u64>,
    /// Whether a completion that repeats its argument has that as its result, except for `cas`.
    pub(super) keeps_echoes: bool,
    pub(super) echoes: Echoes,
    open: FxHashMap<Process, Open>,
    /// Whether the last successful `write` returned no version.
    has_plain_writes: bool,
    /// The fields of the first record, which all others must have too.
    has_times: bool,
    has_indices: bool,
    /// The client of a history without processes.
    only_client: Option<Process>,
    /// The time of the last record that had one.
    last_time: Option<u64>,
    next_index: u64,
    /// The number of records so far.
    count: u64,
}

impl Interpreter {
    fn event(&mut self, line: u64, record: Record) -> Result<Event, String> {
        let Record { mut event, has_index, has_time, marks } = record;
        if self.count == 0 {
            (self.has_times, self.has_indices, self.has_continuous_indices) =
                (has_time, has_index, has_index);
            self.only_client = marks.is_anonymous.then_some(Process(0));
        }
        if self.has_indices && !has_index {
            return Err("the operation has no `index`, although the first one has".into());
        }
        if self.only_client.is_some() != marks.is_anonymous {
            return Err("some operations have a `process` and others do not; add it to all of them".into());
        }
        self.place(&mut event, has_time);
        self.identify(&mut event)?;
        if marks.may_be_cut {
            self.doubt_value(&mut event, line);
        }
        if self.independent {
            self.split(&mut event)?;
        }
        if event.f == "txn" {
            complete_reads(&mut event.value);
        }
        if event.kind == EventKind::Invoke {
            let argument = may_echo(&event.f).then(|| event.value.clone());
            self.open.insert(event.process, Open { index: event.index, key: event.key.clone(), argument });
        } else {
            let open = self.open.remove(&event.process);
            if let Some(Open { index, argument: Some(argument), .. }) = &open
                && event.kind == EventKind::Ok
                && !marks.is_observed
            {
                self.echoes.observe(line, &event, *index, argument);
            }

            let argument = open.and_then(|open| open.argument);
            let argument = argument.filter(|_| !self.keeps_echoes || event.f == "cas");
            (event.kind, event.value) =
                observation(&event.f, event.kind, event.value, argument.as_ref(), marks);
            if event.kind == EventKind::Ok && event.f == "write" {
                self.has_plain_writes = event.value.is_null();
            }
        }
        Ok(event)
    }

    /// Replaces the recorded index and time, if they are missing or the index does not increase.
    fn place(&mut self, event: &mut Event, has_time: bool) {
        self.has_continuous_indices &= event.index >= self.next_index;
        event.index = if self.has_indices { event.index.max(self.next_index) } else { self.count };
        self.next_index = event.index.saturating_add(1);
        // Some programs write 0 for a time that they lack. An invocation keeps it, because a later time could be too late.
        let is_at_zero = has_time && event.kind == EventKind::Invoke && self.last_time.is_some();
        if self.has_times && (event.time.0 > 0 || is_at_zero) {
            self.last_time = Some(stamp::among(event.time.0, self.last_time.unwrap_or(0)));
        }
        // Before the first timestamp, the number of the event is its time.
        event.time = Nanos(self.last_time.unwrap_or(self.count));
        self.count += 1;
    }

    /// Events without a process belong to one client with sequential operations. After an operation of unknown outcome it gets a
    /// new process, as in Jepsen.
    fn identify(&mut self, event: &mut Event) -> Result<(), String> {
        let Some(process) = &mut self.only_client else { return Ok(()) };
        if event.kind == EventKind::Invoke && self.open.contains_key(process) {
            return Err("operations overlap, so each one needs a `process`".into());
        }
        event.process = *process;
        process.0 += u32::from(event.kind == EventKind::Info);
        Ok(())
    }

    /// For a completion whose value may be incomplete. That does not matter if it only repeats the argument of its invocation.
    fn doubt_value(&mut self, event: &mut Event, line: u64) {
        let argument = self.open.get(&event.process).and_then(|open| open.argument.clone());
        // A fencing token or a version can look like the beginning of the argument.
        let may_have_result = event.f == "acquire" || event.f == "write" && !self.has_plain_writes;
        let is_repetition = match (event.f.as_str(), &event.value, argument.unwrap_or_default()) {
            ("acquire" | "release", Value::Null, _) => true,
            (_, _, Value::Null) => false,
            ("cas", value, _) => value.is_array(),
            (_, Value::Null, _) => true,
            (_, value, argument) if may_have_result => *value == argument,
            (_, value, argument) => key_text(argument).starts_with(&key_text(value.clone())),
        };
        if is_repetition {
            event.value = Value::Null;
            return;
        }
        self.cut = Some(line);
        if self.is_cut {
            // An operation that only reads has then no effect and no result.
            let has_no_effect = event.kind == EventKind::Fail || event.f == "read" || event.f == "get";
            event.kind = if has_no_effect { EventKind::Fail } else { EventKind::Info };
            event.value = Value::Null;
        }
    }

    /// Splits `[key value]`. A completion may have `nil` instead, as some crashed operations do.
    fn split(&self, event: &mut Event) -> Result<(), String> {
        let open = self.open.get(&event.process).filter(|_| event.kind != EventKind::Invoke);
        let key = match std::mem::take(&mut event.value) {
            // `[key old new]`
            Value::Array(mut triple) if triple.len() == 3 && event.f == "cas" => {
                let pair = triple.split_off(1);
                event.value = pair.into();
                triple.pop().map(key_text)
            }
            Value::Array(mut pair) if pair.len() == 2 => {
                event.value = pair.pop().unwrap_or_default();
                pair.pop().map(key_text)
            }
            Value::Null if open.is_some() => open.and_then(|open| open.key.clone()),
            _ => return Err("the value must be `[key value]`, as in the previous operations".into()),
        };
        if let Some(invoked) =
            open.and_then(|open| open.key.as_ref()).filter(|invoked| Some(*invoked) != key.as_ref())
        {
            let (process, key) = (event.process, key.unwrap_or_default());
            return Err(format!(
                "process {process} completes an operation on key {key} although it invoked one on {invoked}"
            ));
        }
        event.key = key;
        Ok(())
    }
}

/// Converts `["r", key]`, which Elle accepts for a read without a result, to `["r", key, null]`.
fn complete_reads(transaction: &mut Value) {
    for step in transaction.as_array_mut().into_iter().flatten().filter_map(Value::as_array_mut) {
        if step.len() == 2 && step[0] == "r" {
            step.push(Value::Null);
        }
    }
}

/// Whether a completion of `f` may repeat the argument of its invocation.
pub(super) fn may_echo(f: &str) -> bool {
    f == "cas" || ECHOING.contains(&f)
}

/// The type and the result of a completion, from Jepsen's type and value, and the argument if known.
pub(super) fn observation(
    f: &str,
    kind: EventKind,
    value: Value,
    argument: Option<&Value>,
    marks: Marks,
) -> (EventKind, Value) {
    let is_echo = value.is_null() || argument == Some(&value);
    let is_acknowledgement = || value.as_str().is_some_and(|text| text.eq_ignore_ascii_case("ok"));
    match kind {
        EventKind::Fail if marks.is_mismatch => (EventKind::Ok, false.into()),
        _ if marks.is_repeated => (kind, Value::Null),
        _ if marks.is_observed => (kind, value),
        EventKind::Ok if f == "cas" && (is_echo || is_acknowledgement()) => (kind, true.into()),
        _ if is_echo && may_echo(f) => (kind, Value::Null),
        _ => (kind, value),
    }
}

/// Whether all values are `[key value]` tuples, according to an invocation; `None` if it is ambiguous.
fn shows_independence(Record { event, marks, .. }: &Record) -> Option<bool> {
    match (event.f.as_str(), event.value.as_array().map_or(&[][..], Vec::as_slice)) {
        _ if marks.independent.is_some() => marks.independent,
        _ if event.key.is_some() => Some(false),
        _ if event.kind != EventKind::Invoke => None,
        ("cas", [_, _, _]) => Some(true),
        ("cas", [key, Value::Array(pair)]) if pair.len() == 2 => (!key.is_array()).then_some(true),
        ("cas" | "txn", _) => Some(false),
        (f, [_, value]) => WITHOUT_ARGUMENT.contains(&f).then(|| value.is_null()),
        _ => Some(false),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::import::record::record;

    fn record_of(operation: Value) -> Record {
        record(serde_json::from_value(operation).unwrap()).unwrap().unwrap()
    }

    /// The index and the time of every event, from the recorded ones.
    fn places(recorded: &[(i64, i64)]) -> Result<Vec<(u64, i64)>, String> {
        let mut interpreter = Interpreter::default();
        let record =
            |&(index, time)| record_of(json!({"index": index, "time": time, "type": "ok", "f": "f"}));
        let events = recorded.iter().map(|place| interpreter.event(1, record(place)));
        events.map(|event| event.map(|event| (event.index, event.time.0 as i64))).collect()
    }

    #[test]
    fn missing_zero_and_repeated_values_are_replaced() {
        let second = 1_000_000_000;
        let start = 1_700_000_000 * second;
        for (records, expected) in [
            // Without a time the event has that of the previous one.
            (vec![(-1, 5), (-1, 3), (-1, -1)], vec![(0, 5), (1, 3), (2, 3)]),
            (vec![(5, 0), (5, 0), (9, 0)], vec![(5, 0), (6, 1), (9, 2)]),
            // A small integer among fractional seconds is in seconds.
            (vec![(-1, start + 5), (-1, 1_700_000_001)], vec![(0, start + 5), (1, start + second)]),
            (vec![(-1, start), (-1, 7)], vec![(0, start), (1, 7)]),
            // Events are numbered if the first one has no index.
            (vec![(-1, -1), (7, -1)], vec![(0, 0), (1, 1)]),
            (vec![(4, -1), (7, -1)], vec![(4, 0), (7, 1)]),
        ] {
            assert_eq!(places(&records), Ok(expected), "{records:?}");
        }
        expect_test::expect!["the operation has no `index`, although the first one has"]
            .assert_eq(&places(&[(4, -1), (-1, -1)]).unwrap_err());
    }

    #[test]
    fn independent_keys_are_detected() {
        let shown = |f: &str, value| {
            shows_independence(&record_of(json!({"type": "invoke", "f": f, "value": value})))
        };
        assert_eq!(shown("read", json!([1, null])), Some(true));
        assert_eq!(shown("read", json!(null)), Some(false));
        assert_eq!(shown("cas", json!([1, [2, 3]])), Some(true));
        assert_eq!(shown("cas", json!([2, 3])), Some(false));
        assert_eq!(shown("cas", json!([1, 2, 3])), Some(true));
        assert_eq!(shown("cas", json!([[0, 1], [2, 3]])), None);
        assert_eq!(shown("write", json!([2, 3])), None);
        assert_eq!(shown("write", json!(3)), Some(false));
        assert_eq!(shown("txn", json!([["r", 1, null], ["r", 2, null]])), Some(false));
    }
}
