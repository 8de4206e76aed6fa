//! Finds the message, the error and the place in the source among the fields of a log line, in JSON and in logfmt.
//!
//! A line without such fields is all message. Other fields are dropped only where the form of the line shows that they are no
//! part of the message, so that two messages never become one.

use std::fmt;

use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::Value;

/// The names of the message, in lower case: of most loggers, then of hclog, Serilog and GELF.
const MESSAGES: [&str; 7] = ["msg", "message", "@message", "@m", "@mt", "messagetemplate", "short_message"];
/// The message of structlog. Beside another message, it is an ordinary field.
const EVENT: &str = "event";
/// What other loggers call the message. They count only in a line without one, whose error alone would not tell it from others.
const DESCRIPTIONS: [&str; 4] = ["body", "text", "log", "description"];
const ERRORS: [&str; 12] = [
    "error",
    "err",
    "errmsg",
    "error_message",
    "error.message",
    "error.type",
    "exception",
    "exception.message",
    "exc_info",
    "stack_trace",
    "thrown",
    "@x",
];
/// What has failed, and why. They tell apart the lines of one message such as `Invariant failure`.
const CONDITIONS: [&str; 6] = ["expr", "expression", "assertion", "condition", "invariant", "reason"];
/// These name a file of the source, unless it is one of the data.
const FILES: [&str; 8] =
    ["file", "filename", "caller", "source", "src", "location", "@caller", "log.origin.file.name"];
const FUNCTIONS: [&str; 4] = ["func", "function", "funcname", "func_name"];
const SOURCE_ENDINGS: [&str; 19] = [
    "c", "cc", "cpp", "cxx", "h", "hh", "hpp", "go", "rs", "py", "java", "kt", "scala", "js", "ts", "rb",
    "cs", "erl", "ex",
];
/// Where `tracing` and MongoDB have their fields.
const CONTAINERS: [&str; 2] = ["fields", "attr"];
/// What tells errors apart that are objects.
const PARTS_OF_ERRORS: [&str; 11] = [
    "type",
    "name",
    "class",
    "exception_class",
    "exc_type",
    "code",
    "codename",
    "message",
    "msg",
    "errmsg",
    "exc_value",
];
/// How many braces of a line are tried as the start of its JSON.
const MOST_STARTS: usize = 4;

pub(super) struct Message {
    /// The text of a line outside its fields, then its message, its errors, and its place.
    pub(super) text: String,
    /// The number by which MongoDB knows an assertion. Unlike other numbers, it is the same each time.
    pub(super) number: Option<u64>,
}

pub(super) fn message_in(line: &str) -> Message {
    let Some(found) = of_json(line).or_else(|| of_logfmt(line)) else {
        return Message { text: line.to_owned(), number: None };
    };

    let is_assertion = found.fields.iter().any(|(name, value)| name == "c" && value == "ASSERT");
    let number = found.fields.iter().find(|(name, _)| name == "msgid").and_then(|(_, value)| value.as_u64());
    Message { text: text_of(line, &found), number: number.filter(|_| is_assertion) }
}

fn text_of(line: &str, Fields { text, fields }: &Fields) -> String {
    let is_present = |names: &&[&str]| fields.iter().any(|(name, _)| is_among(name, names));
    let messages = [&MESSAGES[..], &[EVENT]].into_iter().find(is_present).unwrap_or(&DESCRIPTIONS);
    let values =
        |names| fields.iter().filter(move |(name, _)| is_among(name, names)).map(|(_, value)| words(value));

    let mut parts = Vec::from_iter(values(messages).chain(values(&ERRORS)).filter(|part| !part.is_empty()));
    parts.dedup();

    // With an empty message and no error, only the other fields tell two lines apart.
    if parts.is_empty() && !text.contains(char::is_alphabetic) {
        return line.to_owned();
    }
    parts.extend(values(&CONDITIONS).filter(|part| !part.is_empty()));

    let places = Vec::from_iter(fields.iter().flat_map(|(name, value)| place_in(name, value)));
    let place = if places.is_empty() { String::new() } else { format!(" ({})", places.join(", ")) };
    format!("{} {}{place}", text.trim(), parts.join(": "))
}

/// The file and the function that a field names, without folders and the line. slog and Bunyan have both in an object.
fn place_in(name: &str, value: &Value) -> Vec<String> {
    let last_part = |text: &str| text.rsplit('/').next().unwrap_or_default().to_owned();
    match value {
        Value::Object(fields) if is_among(name, &FILES) => {
            fields.iter().flat_map(|(name, value)| place_in(name, value)).collect()
        }
        Value::String(function) if is_among(name, &FUNCTIONS) && !function.is_empty() => {
            vec![last_part(function)]
        }
        Value::String(path) if is_among(name, &FILES) => {
            let file = last_part(path.split(':').next().unwrap_or_default());
            let is_source = file.rsplit_once('.').is_some_and(|(_, ending)| SOURCE_ENDINGS.contains(&ending));
            Vec::from_iter(is_source.then_some(file))
        }
        _ => Vec::new(),
    }
}

struct Fields {
    text: String,
    /// A name can occur twice.
    fields: Vec<(String, Value)>,
}

impl Fields {
    fn has(&self, names: &[&str]) -> bool {
        self.fields.iter().any(|(name, _)| is_among(name, names))
    }

    fn has_message(&self) -> bool {
        self.has(&MESSAGES) || self.has(&[EVENT])
    }
}

fn is_among(name: &str, names: &[&str]) -> bool {
    names.iter().any(|other| name.eq_ignore_ascii_case(other))
}

/// A value as text, without the frames of a stack, which are indented.
fn words(value: &Value) -> String {
    let joined = |parts: Vec<String>| parts.join(": ");
    match value {
        Value::Null | Value::Bool(_) => String::new(),
        Value::Number(number) => number.to_string(),
        Value::String(text) => {
            let is_frame =
                |line: &str| line.starts_with([' ', '\t']) || line.starts_with("Traceback (most recent");
            let has_frames =
                text.contains("Traceback (most recent") || text.contains("\tat ") || text.contains("    at ");
            Vec::from_iter(text.lines().filter(|line| !has_frames || !is_frame(line))).join(" ")
        }
        Value::Array(values) => joined(values.iter().map(words).collect()),
        Value::Object(fields) => {
            let named = |part| fields.iter().find(|(name, _)| name.eq_ignore_ascii_case(part));
            let parts = Vec::from_iter(PARTS_OF_ERRORS.into_iter().filter_map(named));
            match parts.iter().any(|(name, _)| is_among(name, &["message", "msg", "errmsg", "exc_value"])) {
                true => joined(parts.into_iter().map(|(_, part)| words(part)).collect()),
                false => value.to_string(),
            }
        }
    }
}

/// An object that ends the line. Text before it is a prefix, or the message of zap's console format.
fn of_json(line: &str) -> Option<Fields> {
    let parse = |(start, _): (usize, &str)| {
        let mut reader = serde_json::Deserializer::from_str(&line[start..]);
        let fields = reader.deserialize_map(FieldsVisitor).ok()?;
        reader.end().ok()?;
        Some(Fields { text: line[..start].to_owned(), fields })
    };
    let found =
        line.match_indices("{\"").chain(line.match_indices("{ \"")).take(MOST_STARTS).find_map(parse)?;

    let is_alone = !found.text.contains(char::is_alphabetic);
    let is_logged = found.has(&["level", "severity", "@level", "log.level"]) || is_alone;
    (found.text.ends_with('\t') && !is_alone || is_logged && (found.has_message() || found.has(&ERRORS)))
        .then_some(found)
}

struct FieldsVisitor;

impl<'de> Visitor<'de> for FieldsVisitor {
    type Value = Vec<(String, Value)>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut fields = Vec::new();
        while let Some((name, value)) = map.next_entry::<String, Value>()? {
            match value {
                Value::Object(inner) if is_among(&name, &CONTAINERS) => fields.extend(inner),
                value => fields.push((name, value)),
            }
        }
        Ok(fields)
    }
}

/// Pairs of `name=value`. After text, they are fields if one is a message or an error, or if a gap sets them apart.
fn of_logfmt(line: &str) -> Option<Fields> {
    let mut found = Fields { text: String::new(), fields: Vec::new() };
    let mut is_set_apart = false;
    let mut has_late_text = false;

    let mut rest = line.trim_start();
    while !rest.is_empty() {
        let after = if let Some((name, value, after)) = pair(rest) {
            let before = &line[..line.len() - rest.len()];
            is_set_apart |= found.fields.is_empty() && (before.ends_with("  ") || before.ends_with('\t'));
            found.fields.push((name.to_owned(), Value::String(value)));
            after
        } else {
            let (word, after) = rest.split_at(rest.find(char::is_whitespace).unwrap_or(rest.len()));
            has_late_text |= !found.fields.is_empty();
            found.text.extend([word, " "]);
            after
        };
        rest = after.trim_start();
    }

    // In a sentence, `event=timeout` is no message. A gap after a single word only pads a level.
    let words = found.text.split(' ').filter(|word| word.matches(char::is_alphabetic).count() > 2).count();
    let has_message = found.has(&MESSAGES) || words == 0 && found.has(&[EVENT]);
    let follow_message = is_set_apart && words > 1 && !found.text.ends_with(": ");
    (has_message || !has_late_text && (found.has(&ERRORS) || follow_message)).then_some(found)
}

/// The name and the value at the start of a text, and what follows them.
fn pair(text: &str) -> Option<(&str, String, &str)> {
    let (name, rest) = text.split_at(text.find(|c: char| !c.is_alphanumeric() && !"_.-@".contains(c))?);
    let rest = rest.strip_prefix('=').filter(|rest| !name.is_empty() && !rest.starts_with('='))?;

    if let Some((quoted, after)) = quotation(rest) {
        let plain = || quoted[1..quoted.len() - 1].replace("\\n", "\n");
        return Some((name, serde_json::from_str(quoted).unwrap_or_else(|_| plain()), after));
    }

    // Go and Python print lists and objects with blanks.
    let mut depth = 0_usize;
    let end = rest.find(|c: char| {
        depth = (depth + usize::from("([{".contains(c))).saturating_sub(usize::from(")]}".contains(c)));
        depth == 0 && c.is_whitespace()
    });
    let unbalanced = rest.find(char::is_whitespace).filter(|_| depth > 0);
    let (value, after) = rest.split_at(end.or(unbalanced).unwrap_or(rest.len()));
    Some((name, value.to_owned(), after))
}

/// The quotation at the start of a text with its quotes, and what follows it.
pub(super) fn quotation(text: &str) -> Option<(&str, &str)> {
    let quote = text.chars().next().filter(|first| "\"'`".contains(*first))?;
    let mut is_escaped = false;
    let length = text[1..].find(|c: char| {
        let is_end = c == quote && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        is_end
    })?;
    Some(text.split_at(length + 2))
}
