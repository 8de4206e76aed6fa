//! Writes events as Jepsen's EDN, for comparisons with Knossos and Elle: one map per line,
//! `{:index 0, :time 10, :process 1, :type :invoke, :f :write, :value 3}`.
//!
//! Knossos and Elle use the order of the lines. So events are sorted by time and get new indices, and events with equal times are
//! sorted so that their operations remain concurrent. Keys are written as `[key value]` tuples. A completion repeats the argument
//! of its invocation, as in Jepsen. A compare-and-set that did not match is `:fail`, which Knossos ignores. Five additional
//! fields allow an import without loss; other tools ignore them: `:independent` on the first event, `:mismatch`, `:observed`,
//! `:repeated` and `:intended`.
//!
//! If two processes each start an operation at the time at which an operation of the other ends, not all of these operations can
//! be concurrent in a list. The result is then one of the orders that the times allow.

use std::io::{self, BufWriter, Write};

use rustc_hash::FxHashMap;
use serde_json::Value;

use super::jepsen::{may_echo, observation};
use super::order::Ordered;
use super::record::Marks;
use crate::{Event, EventKind, Nanos, Process};

/// The maximum distance, in events, between the given order and the order of time.
pub const REORDER_WINDOW_EVENTS: usize = 1 << 16;

/// Writes a history as EDN.
///
/// # Errors
/// See [`EdnWriter::append`].
pub fn write_edn<W: Write>(events: impl IntoIterator<Item = Event>, output: W) -> io::Result<()> {
    let mut writer = EdnWriter::new(output);
    events.into_iter().try_for_each(|event| writer.append(event))?;
    writer.finish()
}

/// Writes events as EDN, one by one.
pub struct EdnWriter<W: Write> {
    output: BufWriter<W>,
    ordered: Ordered<Event>,
    /// The arguments of open operations.
    arguments: FxHashMap<Process, Value>,
    /// Whether the events have keys, according to the first one.
    is_keyed: Option<bool>,
    written: u64,
    last_time: Nanos,
}

impl<W: Write> EdnWriter<W> {
    /// Writes to `output`.
    pub fn new(output: W) -> Self {
        let (output, ordered, arguments) = (BufWriter::new(output), Ordered::default(), FxHashMap::default());
        Self { output, ordered, arguments, is_keyed: None, written: 0, last_time: Nanos(0) }
    }

    /// Adds the next event of the history.
    ///
    /// # Errors
    /// When the output cannot be written, when only some events have a key, or when the event is earlier than one that was added
    /// more than [`REORDER_WINDOW_EVENTS`] events before.
    pub fn append(&mut self, event: Event) -> io::Result<()> {
        let reason = if *self.is_keyed.get_or_insert(event.key.is_some()) != event.key.is_some() {
            "either all events have a key or none".to_owned()
        } else if event.time < self.last_time {
            format!("it is earlier than an event that precedes it by {REORDER_WINDOW_EVENTS} events")
        } else {
            self.ordered.push(event.time, event.kind, event.process, event);
            return self.write_all_but(REORDER_WINDOW_EVENTS);
        };
        Err(io::Error::new(io::ErrorKind::InvalidData, format!("event {}: {reason}", event.index)))
    }

    /// Writes the remaining events and flushes the output.
    ///
    /// # Errors
    /// When the output cannot be written.
    pub fn finish(mut self) -> io::Result<()> {
        self.write_all_but(0)?;
        self.output.flush()
    }

    /// Writes the earliest events until so many are left.
    fn write_all_but(&mut self, left: usize) -> io::Result<()> {
        while self.ordered.len() > left
            && let Some(mut event) = self.ordered.pop()
        {
            (event.index, self.last_time) = (self.written, event.time);
            self.written += 1;
            if event.kind == EventKind::Invoke {
                write_event(&mut self.output, &event, None)?;
                self.arguments.insert(event.process, event.value);
            } else {
                let mark = as_jepsen(self.arguments.remove(&event.process), &mut event);
                write_event(&mut self.output, &event, mark)?;
            }
        }
        Ok(())
    }
}

/// Gives a completion the type and the value that Jepsen writes. Returns the mark that is needed to import it without loss.
///
/// In Jepsen, operations that failed or have an unknown outcome complete with their argument. Elle takes the writes of a
/// transaction from there.
fn as_jepsen(argument: Option<Value>, event: &mut Event) -> Option<&'static str> {
    let Event { kind, f, value, .. } = event;
    if *kind == EventKind::Ok && !may_echo(f) {
        return None;
    }
    let has_matched = value.as_bool().filter(|_| *kind == EventKind::Ok && f == "cas");
    if has_matched == Some(false) {
        (*kind, *value) = (EventKind::Fail, argument.unwrap_or_default());
        return Some("mismatch");
    }
    let own = value.clone();
    if own.is_null() || has_matched.is_some() {
        *value = argument.clone().unwrap_or_default();
    }
    let (_, imported) = observation(f, *kind, value.clone(), argument.as_ref(), Marks::default());
    (imported != own).then_some(if own.is_null() { "repeated" } else { "observed" })
}

fn write_event(output: &mut impl Write, event: &Event, mark: Option<&str>) -> io::Result<()> {
    let Event { index, time: Nanos(time), process, kind, f, key, .. } = event;
    write!(output, "{{:index {index}, :time {time}, :process {process}, :type :{}", kind.name())?;
    write_name(output, ", :f ", f)?;
    match key {
        Some(key) if key.parse().is_ok_and(|number: i64| number.to_string() == *key) => {
            write!(output, ", :value [{key}")?
        }
        Some(key) => write_string(output, ", :value [", key)?,
        None => write!(output, ", :value")?,
    }
    write_value(output, " ", &event.value, if f == "txn" { Role::Transaction } else { Role::Other })?;
    output.write_all(if key.is_some() { b"]" } else { b"" })?;
    if let Some(error) = &event.error {
        write_string(output, ", :error ", error)?;
    }
    if let Some(node) = &event.node {
        write_string(output, ", :node ", &node.0)?;
    }
    if let Some(intended) = event.intended {
        write!(output, ", :intended {}", intended.0)?;
    }
    for name in event.is_final.then_some("final?").into_iter().chain(mark) {
        write!(output, ", :{name} true")?;
    }
    if *index == 0 {
        write!(output, ", :independent {}", key.is_some())?;
    }
    output.write_all(b"}\n")
}

/// Writes a function as a keyword if possible, otherwise as a string.
fn write_name(output: &mut impl Write, before: &str, name: &str) -> io::Result<()> {
    let is_keyword = name.starts_with(|first: char| first.is_ascii_alphabetic())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"*+!-_?.<>=".contains(&byte));
    if is_keyword { write!(output, "{before}:{name}") } else { write_string(output, before, name) }
}

/// What a list stands for. A micro-operation `["append", 1, 2]` of a transaction is written as `[:append 1 2]`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Transaction,
    Step,
    Other,
}

fn write_value(output: &mut impl Write, before: &str, value: &Value, role: Role) -> io::Result<()> {
    output.write_all(before.as_bytes())?;
    match value {
        Value::Null => output.write_all(b"nil"),
        Value::String(text) => write_string(output, "", text),
        Value::Array(items) => {
            output.write_all(b"[")?;
            let inner = if role == Role::Transaction { Role::Step } else { Role::Other };
            for (at, item) in items.iter().enumerate() {
                match item {
                    Value::String(name) if role == Role::Step && at == 0 => write_name(output, "", name)?,
                    _ => write_value(output, if at > 0 { " " } else { "" }, item, inner)?,
                }
            }
            output.write_all(b"]")
        }
        Value::Object(entries) => {
            output.write_all(b"{")?;
            for (at, (key, value)) in entries.iter().enumerate() {
                write_string(output, if at > 0 { ", " } else { "" }, key)?;
                write_value(output, " ", value, Role::Other)?;
            }
            output.write_all(b"}")
        }
        other => write!(output, "{other}"),
    }
}

fn write_string(output: &mut impl Write, before: &str, text: &str) -> io::Result<()> {
    output.write_all(before.as_bytes())?;
    output.write_all(b"\"")?;
    let mut start = 0;
    for (at, special) in text.char_indices().filter(|(_, c)| matches!(c, '"' | '\\') || c.is_control()) {
        match special {
            '"' | '\\' => write!(output, "{}\\{special}", &text[start..at])?,
            control => write!(output, "{}\\u{:04x}", &text[start..at], u32::from(control))?,
        }
        start = at + special.len_utf8();
    }
    output.write_all(&text.as_bytes()[start..])?;
    output.write_all(b"\"")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn completion_is_marked_if_the_import_would_change_its_result() {
        for (f, result, expected) in [
            ("cas", json!(true), (EventKind::Ok, json!([1, 2]), None)),
            ("cas", json!(false), (EventKind::Fail, json!([1, 2]), Some("mismatch"))),
            ("cas", json!(null), (EventKind::Ok, json!([1, 2]), Some("repeated"))),
            ("write", json!([1, 2]), (EventKind::Ok, json!([1, 2]), Some("observed"))),
            ("write", json!(7), (EventKind::Ok, json!(7), None)),
            ("read", json!(null), (EventKind::Ok, json!(null), None)),
        ] {
            let mut event = Event { kind: EventKind::Ok, f: f.into(), value: result, ..Event::default() };
            let mark = as_jepsen(Some(json!([1, 2])), &mut event);
            assert_eq!((event.kind, event.value, mark), expected, "{f}");
        }
    }

    #[test]
    fn event_may_be_late_only_within_the_window() {
        let at = |time| Event { time: Nanos(time), process: Process(time as u32), ..Event::default() };
        let mut writer = EdnWriter::new(io::sink());
        for time in [5, 3] {
            writer.append(at(time)).unwrap();
        }
        writer.write_all_but(1).unwrap();
        assert!(writer.append(at(3)).is_ok() && writer.append(at(2)).is_err());
    }
}
