//! Detects the format of a file from its first bytes.
//!
//! The examined bytes are read again afterwards, so that the format of a pipe can be detected too. Only complete items within
//! these bytes are examined. If a start is valid in several formats, all of their readers have the same result: a single `{`, for
//! example, is a truncated line in each of them.

use std::io::{BufRead, BufReader, Cursor, Read};
use std::path::Path;

use internal::lists::distinct;
use serde_json::{Map, Value};

use super::edn::Forms;
use super::jepsen::workloads::{PORCUPINE, is_of_jepsen};
use super::jepsen::{log, may_echo};
use super::json::Objects;
use super::record::{self, function_of, has_steps};
use super::sessions::{is_dbcop, plume_line};
use super::source::Source;
use super::table::{columns, csv, outcomes};
use super::{Format, shortened};
use crate::Event;
use crate::file::{LINE_LIMIT_BYTES, ReadError, open_input};
use crate::input::from_parts;
use crate::stop::Stop;

/// How much of a file is examined.
const START_BYTES: u64 = 64 << 10;
/// How much of it is examined for line numbers.
const EXAMINED_LINES: usize = 8;
const EXAMINED_BYTES: usize = 4 << 10;

/// The error for a file without line feeds.
const BARE_RETURNS: &str =
    "the lines end with carriage returns only; convert them to line feeds, for example with `tr '\\r' '\\n'`";

const IN_ARRAY: &str =
    "a history of shakedown has one event per line, and no array around them; convert it with `jq -c '.[]'`";
/// The error for archives, workbooks and other encodings.
const NOT_TEXT: &str = "this is not a text file in UTF-8, or in UTF-16 with a byte order mark; unpack it, or save it as such a text";

#[derive(Default)]
pub(super) struct Start {
    bytes: Vec<u8>,
    /// The bytes, with replacements for what is not UTF-8.
    pub(super) text: String,
    /// The complete file, including its start; `None` for a directory, which must be that of an etcd test.
    pub(super) input: Option<Box<dyn BufRead>>,
}

impl Start {
    pub(super) fn open(path: &Path) -> Result<Self, ReadError> {
        let start = if path.is_dir() { Self::default() } else { Self::of(open_input(path)?) };
        if start.is_binary() {
            return Err(Stop::Invalid(1, NOT_TEXT.to_owned()).in_file(path));
        }
        Ok(match start.input {
            Some(input) if is_numbered(&start.bytes) => Self::of(without_numbers(input)),
            _ => start,
        })
    }

    fn of(mut rest: Box<dyn BufRead>) -> Self {
        let mut bytes = Vec::new();
        // An error is returned when the start has been read again.
        let mut error = (&mut rest).take(START_BYTES).read_to_end(&mut bytes).err();
        let failure = from_parts(move || error.take().map_or(Ok(None), Err));
        let input = Cursor::new(bytes.clone()).chain(failure).chain(rest);
        // The start of the file is in the buffer as a whole, because tables are detected by their first rows.
        let input = Box::new(BufReader::with_capacity(START_BYTES as usize, input));
        Self { text: String::from_utf8_lossy(&bytes).into(), bytes, input: Some(input) }
    }

    /// Only the first line counts, because a power loss can leave zeros at the end of a text. Logs can have colours.
    fn is_binary(&self) -> bool {
        let first = self.text.lines().next().unwrap_or_default().trim_end_matches('\0');
        first.contains(|letter: char| letter.is_control() && !letter.is_whitespace() && letter != '\x1b')
    }

    pub(super) fn format(&self) -> Result<Format, Stop> {
        let first = self.text.lines().find(|line| !line.trim_ascii().is_empty()).unwrap_or_default();
        let shown = self.bytes.iter().filter(|byte| !byte.is_ascii_whitespace() && **byte != b',');
        Ok(match shown.take(3).collect::<Vec<_>>()[..] {
            _ if self.input.is_none() => Format::EtcdOperations,
            _ if plume_line(first).is_some() => Format::Plume,
            _ if columns::is_heading(first) => Format::Csv,
            _ if is_dbcop(&self.text) => Format::Dbcop,
            [] => Format::Jsonl,
            [b'{'] | [b'{', b'"', ..] => self.json().unwrap_or(Format::Jsonl),
            [b'[', b'{', b'"'] => match self.json() {
                Some(Format::Jsonl) => return Err(Stop::Invalid(1, IN_ARRAY.to_owned())),
                format => format.unwrap_or(Format::ElleJson),
            },
            [b'{', ..] => self.edn(),
            _ if self.text.lines().any(log::is_event) => Format::JepsenLog,
            _ if csv::heading(&self.text).is_some() => Format::Csv,
            [b'[' | b'(' | b'#' | b';', ..] => self.edn(),
            _ => {
                self.check_line_ends()?;
                let (first, names) = (shortened(first.trim_ascii()), Format::names());
                let reason = format!(
                    "cannot detect the format of a file that starts with `{first}`; choose one with --format: {names}. A \
                     table needs a line with the names of its columns, such as `client,op,key,input,output,start,end`"
                );
                return Err(Stop::Invalid(1, reason));
            }
        })
    }

    /// Whether the first JSON object is the row of a table: a complete operation, or an event such as `call` that Jepsen does not have.
    pub(super) fn has_rows(&self) -> bool {
        let mut objects = Objects::new(Source::of_bytes(&self.bytes));
        let Ok(Some((_, object))) = objects.next::<Map<String, Value>>() else { return false };
        let is_row = match object.iter().find(|(name, _)| name.eq_ignore_ascii_case("type")) {
            Some((name, kind)) if name == "type" => kind
                .as_str()
                .is_some_and(|kind| outcomes::is_invocation(kind) && record::kind(kind).is_none()),
            // The names of a table can be in upper case.
            Some(_) => true,
            None => columns::are_of_operations(object.keys().map(String::as_str)),
        };
        is_row && columns::are_names(object.keys().map(String::as_str))
    }

    /// The fields of the first JSON objects that have no meaning. One of them may be misspelled.
    pub(super) fn unused_fields(&self) -> Vec<String> {
        let mut objects = Objects::new(Source::of_bytes(&self.bytes));
        let objects = std::iter::from_fn(|| objects.next::<Map<String, Value>>().ok()?);
        let names = objects.flat_map(|(_, object)| object).map(|(name, _)| name);
        distinct(names.filter(|name| !record::Fields::is_known(name)))
    }

    /// An unknown field of the first operations that behaves like a key.
    pub(super) fn possible_key(&self, format: Format) -> Option<String> {
        let source = Source::of_bytes(&self.bytes);
        let records: Vec<Value> = match format {
            Format::Edn => {
                let mut forms = Forms::new(source);
                std::iter::from_fn(|| Some(forms.next().ok()??.1)).collect()
            }
            Format::ElleJson => {
                let mut objects = Objects::new(source);
                std::iter::from_fn(|| Some(objects.next().ok()??.1)).collect()
            }
            _ => return None,
        };

        let invocations =
            records.iter().filter(|record| record["type"] == "invoke" && record["process"] != "nemesis");
        let invocations = Vec::from_iter(invocations.filter_map(Value::as_object));
        let mut unknown = invocations.first()?.keys().filter(|name| !record::Fields::is_known(name));
        unknown.find(|name| super::keys::behaves_like_key(&invocations, name)).cloned()
    }

    /// Events of shakedown, Elle's operations and etcd's operations are JSON objects with different fields. Events without a
    /// header can be of Elle too. They are shakedown's unless one of the operations is not valid there.
    fn json(&self) -> Option<Format> {
        let mut objects = Objects::new(Source::of_bytes(&self.bytes));
        let mut format = None;
        while let Ok(Some((_, object))) = objects.next::<Value>() {
            if object.get("shakedown_history").is_some() {
                return Some(Format::Jsonl);
            }
            if object.get("ClientId").is_some() && object.get("Input").is_some() {
                return Some(Format::EtcdOperations);
            }
            // From a text, because a parser for values would be compiled for this alone.
            if is_only_of_jepsen(&object) || serde_json::from_str::<Event>(&object.to_string()).is_err() {
                return Some(Format::ElleJson);
            }
            format = Some(Format::Jsonl);
        }
        // Shakedown's format has no arrays.
        let format = format.filter(|_| self.bytes.trim_ascii_start().first() != Some(&b'['))?;

        // Its reader would ignore a key with another name.
        let may_have_key = self.possible_key(Format::ElleJson).is_some();
        Some(if may_have_key { Format::ElleJson } else { format })
    }

    fn edn(&self) -> Format {
        let mut forms = Forms::new(Source::of_bytes(&self.bytes));
        while let Ok(Some((_, form))) = forms.next() {
            if form.get("process").is_some_and(Value::is_number) {
                let f = form.get("f").and_then(Value::as_str).unwrap_or_default();
                let is_porcupine = form.get("key").is_some() && PORCUPINE.contains(&f);
                return if is_porcupine { Format::PorcupineKv } else { Format::Edn };
            }
        }
        Format::Edn
    }

    /// Rejects lines that end with carriage returns only, as some spreadsheets write them.
    pub(super) fn check_line_ends(&self) -> Result<(), Stop> {
        let has_bare_returns = self.bytes.trim_ascii().contains(&b'\r') && !self.bytes.contains(&b'\n');
        if has_bare_returns { Err(Stop::Invalid(1, BARE_RETURNS.into())) } else { Ok(()) }
    }
}

/// Whether an operation is a transaction, is of one of Jepsen's workloads, or is a completion that repeats its argument.
fn is_only_of_jepsen(operation: &Value) -> bool {
    let (f, value) = (operation["f"].as_str().unwrap_or_default(), &operation["value"]);
    let is_argument = match f {
        "cas" => value.is_array(),
        // These values are results: versions and fencing tokens.
        "write" | "acquire" => false,
        f => may_echo(f) && !value.is_null(),
    };
    // A transaction of a log is invoked in the same way in both, but only Jepsen repeats its steps in the results.
    let is_result = |part: &Value| !part[0].is_string();
    let is_of_log = match operation["type"] == "ok" {
        true => value.as_array().is_some_and(|parts| parts.iter().all(is_result)),
        false => value.is_null() || has_steps(value, |step| ["send", "poll"].contains(&step)),
    };
    if f == "txn" && is_of_log {
        return false;
    }
    function_of(f.into(), value) == "txn"
        || is_of_jepsen(f, value)
        || super::keys::KEY_FIELDS[1..].iter().any(|name| operation.get(name).is_some())
        || operation["type"] == "ok" && is_argument
}

/// Whether the lines of a history have consecutive numbers in front. The first column of a log can be a number as well, so the lines
/// must not be a history with it.
fn is_numbered(start: &[u8]) -> bool {
    let text = String::from_utf8_lossy(&start[..start.len().min(EXAMINED_BYTES)]);
    let mut lines = text.lines().take(EXAMINED_LINES);
    let numbered: Vec<(u64, &str)> = lines.clone().map(number).collect::<Option<_>>().unwrap_or_default();
    let is_history = |rest: &str| {
        rest.starts_with(['{', '[', '('])
            || columns::is_heading(rest)
            || plume_line(rest).is_some()
            || log::is_event(rest)
    };
    numbered.len() > 1
        && numbered.windows(2).all(|pair| pair[0].0.wrapping_add(1) == pair[1].0)
        && !lines.any(log::is_event)
        && numbered.iter().any(|(_, rest)| is_history(rest.trim_ascii()))
}

/// The number in front of a line, and the rest of the line.
fn number(line: &str) -> Option<(u64, &str)> {
    let line = line.trim_start_matches(' ');
    let end = line.find(|c: char| !c.is_ascii_digit()).unwrap_or(line.len());
    let rest = line[end..].trim_start_matches(' ');
    let rest = rest.strip_prefix([':', '|', '.', ')']).unwrap_or(rest);
    // A tab may also separate the columns of a table.
    let rest = rest.strip_prefix('\t').unwrap_or_else(|| rest.trim_start_matches(' '));
    (rest.len() < line.len() - end || end == line.len()).then_some((line[..end].parse().ok()?, rest))
}

/// Removes line numbers, with which `cat -n`, `grep -n` and editors show a file, and which are pasted with it.
fn without_numbers(mut input: Box<dyn BufRead>) -> Box<dyn BufRead> {
    from_parts(move || {
        let mut line = Vec::new();
        let length = (&mut input).take(LINE_LIMIT_BYTES).read_until(b'\n', &mut line)?;
        line.drain(..str::from_utf8(&line).ok().and_then(number).map_or(0, |(_, rest)| length - rest.len()));
        Ok((length > 0).then_some(line))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_in_front_of_lines_are_removed() {
        for text in [
            "     1\t0 :invoke :write 3\n     2\t0 :ok :write 3\n",
            "  9  0 :invoke :write 3\n 10  0 :ok :write 3\n",
            "1:0 :invoke :write 3\n2:0 :ok :write 3\n",
            "1 | 0 :invoke :write 3\n2 | 0 :ok :write 3\n",
        ] {
            assert!(is_numbered(text.as_bytes()), "{text}");
            let mut plain = String::new();
            without_numbers(Box::new(Cursor::new(text))).read_to_string(&mut plain).unwrap();
            assert_eq!(plain, "0 :invoke :write 3\n0 :ok :write 3\n", "{text}");
        }
        let table = "1\tclient\top\tstart\tend\n2\t0\tread\t1\t2\n";
        assert!(is_numbered(table.as_bytes()));
    }

    #[test]
    fn other_numbers_remain() {
        for text in [
            "0 :invoke :write 3\n1 :invoke :read nil\n",
            "0\t:invoke\t:write\t3\n1\t:ok\t:write\t3\n",
            "1\n2\n3\n",
            "1 {:a 1}\n3 {:a 2}\n",
            "1,2\n2,3\n",
            "{\"a\":1}\n",
            "",
        ] {
            assert!(!is_numbered(text.as_bytes()), "{text}");
        }
    }
}
