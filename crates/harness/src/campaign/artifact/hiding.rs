//! Writes the logs, records and pages of a run without its private values.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::path::Path;
use std::rc::Rc;

use history::RunPaths;
use internal::text::REMOVED;
use reports::merged::Sources;
use serde_json::{Map, Value};
use targets::passwords::is_long;

use super::operations;
use crate::perform;
use crate::perform::private_values::PrivateValues;
use crate::store::redact::records::{is_text_or_data, tag_length};

/// How much of a text is searched at once, with the rest of its last line.
const BLOCK_BYTES: u64 = 256 << 10;
/// The part of a file that shows whether it is text.
const HEAD_BYTES: u64 = 8 << 10;

/// The entries of `run.json` that only describe the run. `rerun` may read all others.
const DESCRIPTIVE: [&str; 11] = [
    "about",
    "campaign",
    "caveats",
    "environment",
    "needs",
    "notes",
    "omissions",
    "report",
    "repro",
    "short_repro",
    "target_version",
];

pub(super) fn is_option(entry: &str) -> bool {
    !DESCRIPTIVE.contains(&entry)
}

/// A log may have zeros after a power cut.
pub(super) fn is_text(path: &Path) -> io::Result<bool> {
    let mut head = Vec::new();
    File::open(path)?.take(HEAD_BYTES).read_to_end(&mut head)?;

    let is_log = path.extension().is_some_and(|end| end == "log");
    Ok(images::Compression::of(&head) == images::Compression::None && (is_log || !head.contains(&0)))
}

pub(super) fn copy_text(from: &Path, to: &Path, private: &PrivateValues) -> io::Result<()> {
    let mut input = BufReader::new(File::open(from)?);
    let mut output = File::create_new(to)?;

    let mut lines = Vec::new();
    while (&mut input).take(BLOCK_BYTES).read_to_end(&mut lines)? + input.read_until(b'\n', &mut lines)? > 0 {
        output.write_all(&private.without(&lines, |_| true))?;
        lines.clear();
    }
    Ok(())
}

/// Copies JSON with one value a line, or with one in all. Returns the names of the outermost fields that have changed.
pub(super) fn copy_record(from: &Path, to: &Path, private: &PrivateValues) -> io::Result<BTreeSet<String>> {
    let mut changed = BTreeSet::new();
    if from.extension().is_some_and(|end| end == "jsonl") {
        copy_lines(BufReader::new(File::open(from)?), File::create_new(to)?, private, &mut changed)?;
    } else {
        fs::write(to, hidden_json(&fs::read(from)?, private, &mut changed))?;
    }
    Ok(changed)
}

fn copy_lines(
    mut input: impl BufRead,
    output: impl Write,
    private: &PrivateValues,
    changed: &mut BTreeSet<String>,
) -> io::Result<()> {
    let mut output = BufWriter::new(output);
    let mut line = Vec::new();
    while input.read_until(b'\n', &mut line)? > 0 {
        output.write_all(&hidden_json(&line, private, changed))?;
        line.clear();
    }
    output.flush()
}

fn hidden_json(json: &[u8], private: &PrivateValues, changed: &mut BTreeSet<String>) -> Vec<u8> {
    // A killed run may end in the middle of a line.
    let Ok(original) = serde_json::from_slice::<Map<String, Value>>(json) else {
        let text = private.without(json, |_| true);
        changed.extend((text != json).then(String::new));
        return text;
    };

    let hide = |field: &str, text: &mut String| private.replace(field, text, &|_| REMOVED.to_owned());
    let mut copy = Value::Object(original.clone());
    reports::published::change_json(&mut copy, &hide);
    hide_names_and_numbers(&mut copy, false, &|text| hide("", text));

    let names = Vec::from_iter(original.into_iter().filter(|(name, value)| copy[name] != *value));
    if names.is_empty() {
        return json.to_vec();
    }
    changed.extend(names.into_iter().map(|(name, _)| name));
    format!("{copy}\n").into_bytes()
}

/// A server can return a map whose keys are secrets, or a secret as a number or as a list of bytes. Outside its data, a number has to stay one.
fn hide_names_and_numbers(json: &mut Value, is_data: bool, hide: &dyn Fn(&mut String)) {
    let is_changed = |text: String| {
        let mut hidden = text.clone();
        hide(&mut hidden);
        hidden != text
    };

    match json {
        Value::Array(items)
            if is_data && are_bytes(items) && is_changed(Value::from(items.clone()).to_string()) =>
        {
            *items = vec![REMOVED.into()];
        }
        Value::Array(items) => items.iter_mut().for_each(|item| hide_names_and_numbers(item, is_data, hide)),
        Value::Object(fields) => {
            for (mut name, mut value) in std::mem::take(fields) {
                hide_names_and_numbers(&mut value, is_data || is_text_or_data(&name), hide);
                hide(&mut name);
                fields.insert(name, value);
            }
        }
        Value::Number(number)
            if !number.is_f64() && is_long(&number.to_string()) && is_changed(number.to_string()) =>
        {
            *json = if is_data { REMOVED.into() } else { 0.into() };
        }
        _ => {}
    }
}

fn are_bytes(items: &[Value]) -> bool {
    items.iter().all(|item| item.as_i64().is_some_and(|number| (-128..256).contains(&number)))
}

/// An operation without the long texts that a server or a client has written.
fn without_responses(line: Vec<u8>) -> Vec<u8> {
    let Ok(mut operation) = serde_json::from_slice::<Value>(&line) else { return line };
    reports::published::change_json(&mut operation, &|field, text| {
        if operations::is_response(field) && is_long(text) {
            text.truncate(if field == "/error" { tag_length(text) } else { 0 });
            text.push_str(if field == "/error" && !text.is_empty() && !text.ends_with(' ') {
                ""
            } else {
                REMOVED
            });
        }
    });
    operation.to_string().into_bytes()
}

/// The texts of a record, or the lines of another file.
pub(super) fn texts(file: &Path) -> Vec<String> {
    let text = String::from_utf8_lossy(&fs::read(file).unwrap_or_default()).into_owned();
    let of_json =
        |json: &str| serde_json::from_str::<Value>(json).ok().map(|json| reports::published::texts(&json));
    let of_line = |line: &str| of_json(line).unwrap_or_else(|| vec![line.to_owned()]);
    of_json(&text).unwrap_or_else(|| text.lines().flat_map(of_line).collect())
}

/// Renders the pages of a copy. A page cuts, wraps and marks what it quotes, so a search could miss a value there.
pub(super) fn render(
    original: &RunPaths,
    copy: &RunPaths,
    private: &Rc<PrivateValues>,
) -> anyhow::Result<()> {
    // The plots and the proofs need the times and the numbers of a withheld history.
    let mut history = None;
    if original.history().exists() && !copy.history().exists() {
        let mut hidden = tempfile::NamedTempFile::new()?;
        let mut output = BufWriter::new(&mut hidden);
        for line in history::open_input(&original.history())?.split(b'\n') {
            let line = without_responses(hidden_json(&line?, private, &mut BTreeSet::new()));
            output.write_all(&[line.trim_ascii_end(), b"\n"].concat())?;
        }
        output.into_inner().map_err(io::IntoInnerError::into_error)?;
        history = Some(history::read_history(hidden.path())?);
    }

    let copy = RunPaths::new(copy.dir.canonicalize()?);
    let [of_logs, of_markdown] = [Rc::clone(private), Rc::clone(private)];
    let sources = Sources {
        redact: Box::new(move |text| of_logs.hide(text)),
        hide: Box::new(move |text| of_markdown.hide(text)),
        ..perform::log_sources(&copy)?
    };
    reports::render_with(&copy, history, sources)?;
    Ok(())
}
