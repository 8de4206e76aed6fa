//! Reads JSON objects one by one: concatenated, one per line, or in an array.
//!
//! Finds the start and end of each object, and parses it with `serde_json`. The size of an object is limited by
//! [`super::FORM_LIMIT_BYTES`], [`FORM_LIMIT_VALUES`] and [`NESTING_LIMIT`].

use serde::de::DeserializeOwned;

use super::source::Source;
use super::{FORM_LIMIT_VALUES, NESTING_LIMIT};
use crate::canonical::exact;
use crate::file::json_reason;
use crate::stop::{Next, Stop};

/// The state between two objects.
#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// Outside of any array.
    Outside,
    /// After `[`: an object or `]` follows.
    Opened,
    /// After an object in an array: `,` or `]` follows.
    AfterObject,
    /// After `,`: an object follows.
    AfterComma,
}

pub(super) struct Objects {
    source: Source,
    state: State,
    bytes: Vec<u8>,
}

impl Objects {
    pub(super) fn new(source: Source) -> Self {
        Self { source, state: State::Outside, bytes: Vec::new() }
    }

    /// The next object, and its first line.
    pub(super) fn next<T: DeserializeOwned>(&mut self) -> Next<T> {
        let Some(line) = self.find_object()? else { return Ok(None) };
        self.take_object()?;
        serde_json::from_slice(&self.bytes).map(|object| Some((line, object))).map_err(|error| {
            let text = json_reason(&String::from_utf8_lossy(&self.bytes), &error);
            // The message ends with a position that is relative to the start of the object.
            let reason = text.rsplit_once(" at line ").map_or(text.as_str(), |(reason, _)| reason);
            Stop::Invalid(line + (error.line() as u64).saturating_sub(1), reason.into())
        })
    }

    /// The next object, whose integers have all their digits. `is_rounded` says whether the parser has rounded one.
    pub(super) fn next_exact<T: DeserializeOwned>(&mut self, is_rounded: impl Fn(&T) -> bool) -> Next<T> {
        let Some((line, object)) = self.next()? else { return Ok(None) };
        let object = exact(&self.bytes, object, is_rounded, |text| serde_json::from_slice(text.as_bytes()));
        Ok(Some((line, object.map_err(Stop::at(line))?)))
    }

    /// A field of the object that was returned last.
    pub(super) fn field_of_last(&self, name: &str) -> Option<serde_json::Value> {
        serde_json::from_slice::<serde_json::Map<_, _>>(&self.bytes).ok()?.remove(name)
    }

    /// Skips what is between objects. Returns the line of the next one.
    fn find_object(&mut self) -> Result<Option<u64>, Stop> {
        while let Some(byte) = self.source.peek()? {
            self.state = match (byte, self.state) {
                (b' ' | b'\t' | b'\n' | b'\r', state) | (b'{', state @ State::Outside) => state,
                (b'{', State::Opened | State::AfterComma) => State::AfterObject,
                (b'[', State::Outside) => State::Opened,
                (b',', State::AfterObject) => State::AfterComma,
                (b']', State::Opened | State::AfterObject) => State::Outside,
                _ => {
                    let shown = byte.escape_ascii();
                    return Err(self.source.error(format!("unexpected `{shown}`, expected a JSON object")));
                }
            };
            if byte == b'{' {
                return Ok(Some(self.source.line));
            }
            self.source.bump();
        }
        if self.state == State::Outside { Ok(None) } else { Err(self.truncation()) }
    }

    fn take_object(&mut self) -> Result<(), Stop> {
        self.bytes.clear();
        let (mut depth, mut values) = (0_usize, 0_u64);
        loop {
            self.source.take_until(&mut self.bytes, is_structure)?;
            let byte = self.source.next()?.ok_or_else(|| self.truncation())?;
            self.bytes.push(byte);
            match byte {
                b'{' | b'[' => depth += 1,
                b'}' | b']' => depth -= 1,
                b'"' if self.source.take_string(&mut self.bytes)? => self.bytes.push(byte),
                _ => {}
            }
            values += u64::from(byte != b'"');
            if depth > NESTING_LIMIT {
                return Err(self.source.error(format!("an object is nested deeper than {NESTING_LIMIT}")));
            }
            if values > FORM_LIMIT_VALUES {
                let reason = format!("an object holds more than {FORM_LIMIT_VALUES} values");
                return Err(self.source.error(reason));
            }
            if depth == 0 {
                return Ok(());
            }
        }
    }

    fn truncation(&self) -> Stop {
        Stop::Truncated(self.source.line, "the last object is incomplete")
    }
}

fn is_structure(byte: u8) -> bool {
    matches!(byte, b'{' | b'}' | b'[' | b']' | b',' | b'"')
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn read(text: &str) -> Result<Vec<(u64, Value)>, Stop> {
        let mut objects = Objects::new(Source::of_bytes(text.as_bytes()));
        std::iter::from_fn(|| objects.next().transpose()).collect()
    }

    #[test]
    fn objects_are_read_from_lines_and_arrays() {
        let expected = [(1, json!({"a": "}\"]"})), (2, json!({"b": [{}]}))];
        assert_eq!(read("{\"a\":\"}\\\"]\"}\n{\"b\":[{}]}").unwrap(), expected);
        assert_eq!(read("[{\"a\":\"}\\\"]\"},\n{\"b\":[{}]}]\n").unwrap(), expected);
        assert_eq!(read("\n[ ]\n").unwrap(), []);
    }

    #[test]
    fn error_has_the_line_within_the_object() {
        assert!(matches!(read("{}\n{\"a\":\n\n nul}"), Err(Stop::Invalid(4, _))));
    }

    #[test]
    fn other_json_is_an_error() {
        for text in ["1", "[1]", "[{},]", "[{}{}]", "{},{}", "[[]]", "]"] {
            assert!(matches!(read(text), Err(Stop::Invalid(1, _))), "{text}");
        }
    }

    #[test]
    fn input_that_ends_inside_an_object_is_truncated() {
        for text in ["{", "{\"a", "{\"a\\", "{\"a\":[1,", "[", "[{}", "[{},"] {
            assert!(matches!(read(text), Err(Stop::Truncated(1, _))), "{text}");
        }
    }
}
