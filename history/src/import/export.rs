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
                writeln!(self.output, "{}", event_map(&event, None))?;
                self.arguments.insert(event.process, event.value);
            } else {
                let mark = as_jepsen(self.arguments.remove(&event.process), &mut event);
                writeln!(self.output, "{}", event_map(&event, mark))?;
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

fn event_map(event: &Event, mark: Option<&str>) -> String {
    let Event { index, time: Nanos(time), process, kind, f, key, .. } = event;
    let value = match &event.value {
        Value::Array(steps) if f == "txn" => vector(steps.iter().map(micro_operation)),
        value => edn(value),
    };
    let value = match key {
        Some(key) if key.parse().is_ok_and(|number: i64| number.to_string() == *key) => {
            format!("[{key} {value}]")
        }
        Some(key) => format!("[{} {value}]", string(key)),
        None => value,
    };
    let (kind, f) = (kind.name(), function(f));
    let mut map =
        format!("{{:index {index}, :time {time}, :process {process}, :type :{kind}, :f {f}, :value {value}");
    map.extend(event.error.as_ref().map(|error| format!(", :error {}", string(error))));
    map.extend(event.node.as_ref().map(|node| format!(", :node {}", string(&node.0))));
    map.extend(event.intended.map(|intended| format!(", :intended {}", intended.0)));
    map.extend(event.is_final.then_some(", :final? true"));
    map.extend(mark.map(|mark| format!(", :{mark} true")));
    map.extend((*index == 0).then(|| format!(", :independent {}", key.is_some())));
    map + "}"
}

/// A function as a keyword if possible, otherwise as a string.
fn function(name: &str) -> String {
    let is_keyword = name.starts_with(|first: char| first.is_ascii_alphabetic())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"*+!-_?.<>=".contains(&byte));
    if is_keyword { format!(":{name}") } else { string(name) }
}

/// `["append", 1, 2]` becomes `[:append 1 2]`.
fn micro_operation(step: &Value) -> String {
    match step.as_array().map(Vec::as_slice) {
        Some([Value::String(f), rest @ ..]) => vector([function(f)].into_iter().chain(rest.iter().map(edn))),
        _ => edn(step),
    }
}

fn edn(value: &Value) -> String {
    match value {
        Value::Null => "nil".to_owned(),
        Value::String(text) => string(text),
        Value::Array(items) => vector(items.iter().map(edn)),
        Value::Object(entries) => {
            let entries = entries.iter().map(|(key, value)| format!("{} {}", string(key), edn(value)));
            format!("{{{}}}", Vec::from_iter(entries).join(", "))
        }
        other => other.to_string(),
    }
}

fn vector(items: impl Iterator<Item = String>) -> String {
    format!("[{}]", Vec::from_iter(items).join(" "))
}

fn string(text: &str) -> String {
    let mut quoted = String::from('"');
    for character in text.chars() {
        match character {
            '"' | '\\' => quoted.extend(['\\', character]),
            control if control.is_control() => quoted += &format!("\\u{:04x}", u32::from(control)),
            other => quoted.push(other),
        }
    }
    quoted + "\""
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
