//! What published texts and files hide: values of the [environment], typed values that look like secrets, and the files of `{state}`.
//!
//! The files of a run itself keep such values, because `rerun` needs them, and because the guess can be wrong.

pub(crate) mod content;
pub(crate) mod environment;
mod fields;
pub(crate) mod own_words;
mod services;

use std::collections::BTreeSet;
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::prelude::BASE64_STANDARD_NO_PAD;
use campaign::{PlanHeader, PlannedRun, RunResult, Summary};
use checker::assertions::KIND_CHARS;
use history::RunPaths;
use internal::lists::{Order, distinct};
use internal::text::{LEAST_SECRET_CHARS, REMOVED};
use machine::disk::tree;
use targets::passwords;

use self::environment::{Environment, Passed};
use self::own_words::OwnWords;
use super::survey::Survey;
use crate::files;
use crate::store::Record;
use crate::store::redact::{Patterns, in_base64, merged, names};

/// So many values of `{state}` are also found if they are encoded, escaped or cut. A list of ids there can have thousands more.
const MOST_PATTERNS: usize = 100;
/// How much of `{state}` is read, the smallest files first.
const STATE_BYTES: u64 = 4 << 20;
/// A larger file is not searched for named passwords, which is slow.
const SETTINGS_BYTES: usize = 32 << 10;
/// A file that is not text can be a key if it is at most so large.
const BINARY_KEY_BYTES: usize = 256;
/// A shorter line of a file occurs by chance. The only line of a file may be shorter, as a PIN is.
const LEAST_LINE_CHARS: usize = 8;
const LEAST_ONLY_LINE_CHARS: usize = 6;

/// The tables of a description whose keys are names of variables or headers.
const NAMED_BY_USER: [&str; 3] = ["env", "headers", "values"];

/// A shorter value occurs by chance inside words and in encoded data.
const LEAST_EMBEDDED_CHARS: usize = 6;
/// What comes before the end of a value that is cut, the longer first.
const CUT_MARKS: [&str; 3] = ["…\\n", "…\n", "…"];
/// The size of the table that rules out most places of a text.
const BEGINNING_BITS: u32 = 18;

pub(crate) struct PrivateValues {
    /// In ascending order, each once.
    values: Vec<String>,
    /// The beginnings of values with which the kind of an assertion can end, in ascending order.
    in_cut_kinds: Vec<String>,
    /// Whether a value can begin with some bytes, by their [`slot`].
    beginnings: Vec<bool>,
    /// The values that are also found by their ends.
    first: Vec<String>,
    /// Those of the first values that are not plain words.
    patterns: Patterns,
}

impl PrivateValues {
    pub(crate) fn of_run(paths: &RunPaths) -> Self {
        Self::of_run_with(paths, Vec::new())
    }

    /// The values of a run, and further ones.
    pub(crate) fn of_run_with(paths: &RunPaths, mut values: Vec<String>) -> Self {
        let mut of_variables = Environment::of_run(paths).private_values(&Survey::passed_in(paths));
        let survey = Survey::read(paths).ok().flatten().unwrap_or_default();
        values.extend(survey.values.into_iter().chain(survey.other_build.values));

        let Ok(record) = Record::read(paths) else { return Self::new(values, Vec::new(), of_variables) };
        values.extend(typed(paths, &record));

        // Each job and each finding of a crash test has a `{state}` of its own.
        let parts = ["findings", "jobs"].into_iter().flat_map(|name| files::folders(&paths.dir.join(name)));
        let folders = parts.chain([paths.dir.clone()]).map(|folder| folder.join(files::STATE_FOLDER));
        let mut of_state = Vec::from_iter(folders.flat_map(|folder| in_state(&folder)));

        // A command may write its seed to a file.
        let seed = record.info.seed.to_string();
        of_state.retain(|value| *value != seed && !record.info.repro.contains(value));

        // Hiding the name of the system would tell that it is the password.
        let own_words = OwnWords::of_run(paths);
        for list in [&mut values, &mut of_state, &mut of_variables] {
            list.retain(|value| !record.info.target.contains(value) && !own_words.has_long(value));
        }
        Self::new(values, of_state, of_variables)
    }

    /// It needs no run directory, because the machine that merges a campaign may have none.
    pub(crate) fn of_campaign(summary: &Summary) -> Self {
        let compared = summary.comparison.iter().flat_map(|comparison| &comparison.runs);
        let rows = summary.runs.iter().chain(compared);
        Self::of_records(
            &summary.plan,
            rows.clone().map(|row| &row.planned),
            rows.flat_map(|row| &row.result),
        )
    }

    pub(crate) fn of_records<'a>(
        plan: &'a PlanHeader,
        runs: impl IntoIterator<Item = &'a PlannedRun>,
        results: impl IntoIterator<Item = &'a RunResult>,
    ) -> Self {
        let planned = Vec::from_iter(runs.into_iter().chain(plan.past.parts().flat_map(|bug| &bug.run)));
        let arguments = planned.iter().flat_map(|run| &run.arguments);
        let arguments = distinct(arguments.filter(|word| !word.starts_with("--seed=")));

        let typed = arguments.into_iter().flat_map(|word| passwords::in_typed(std::slice::from_ref(word)));
        let mut values = Vec::from_iter(typed);

        // Each result has the values that the programs of its run have got.
        let mut of_variables = Environment::of_process().private_values(&Passed::NONE);

        // The arguments of the nodes are one command.
        let of_nodes = |run: &&PlannedRun| {
            Vec::from_iter(
                run.arguments.iter().filter_map(|word| word.strip_prefix("--node-arg=")).map(str::to_owned),
            )
        };
        values.extend(
            distinct(planned.iter().map(of_nodes)).iter().flat_map(|words| passwords::in_typed(words)),
        );

        let of_runs = results.into_iter().flat_map(|result| &result.private_values);
        let mut stored =
            distinct(of_runs.chain(plan.past.parts().flat_map(|bug| &bug.private_values)).cloned());

        let targets = distinct(planned.iter().map(|run| &run.cell.target));
        for list in [&mut values, &mut stored, &mut of_variables] {
            list.retain(|value| targets.iter().all(|target| !target.contains(value)));
        }
        Self::new(values, stored, of_variables)
    }

    pub(crate) fn of_variables(values: Vec<String>) -> Self {
        Self::new(Vec::new(), Vec::new(), values)
    }

    pub(crate) fn named(values: Vec<String>) -> Self {
        Self::new(values, Vec::new(), Vec::new())
    }

    /// There can be any number of `listed` values. A key among those `of_variables` is also found by its pieces, because programs cut it.
    fn new(mut named: Vec<String>, mut listed: Vec<String>, of_variables: Vec<String>) -> Self {
        let pieces = Vec::from_iter(of_variables.iter().flat_map(|value| pieces(value)));
        named.extend(of_variables);

        // A published copy has that mark in the place of its passwords.
        let mark = REMOVED.trim_end_matches(']');
        let is_value = |value: &String| value.len() >= LEAST_SECRET_CHARS && !value.contains(mark);
        listed.retain(is_value);

        let first =
            distinct(named.into_iter().filter(is_value).chain(listed.iter().take(MOST_PATTERNS).cloned()));
        let forms = Vec::from_iter(first.iter().flat_map(|value| names::forms(value)));
        let patterns =
            Patterns::of(&Vec::from_iter(first.iter().chain(&forms).flat_map(|value| patterns(value))));
        let in_cut_kinds =
            distinct(first.iter().flat_map(|value| names::in_kinds(value)).flat_map(|form| cut_off(&form)));

        let mut values = BTreeSet::from_iter(listed.iter().filter_map(|value| in_json(value)));
        values.extend(first.iter().flat_map(|value| encoded(value)));
        values.extend(first.iter().filter(|value| value.contains('\n')).filter_map(|value| in_json(value)));
        values.extend([listed, forms, pieces, first.clone()].concat());

        let mut beginnings = vec![false; 1 << BEGINNING_BITS];
        values
            .iter()
            .chain(&in_cut_kinds)
            .filter_map(|value| slot(value.as_bytes()))
            .for_each(|slot| beginnings[slot] = true);
        Self { values: Vec::from_iter(values), in_cut_kinds, beginnings, first, patterns }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.values.is_empty()
    }

    pub(crate) fn hide(&self, text: &mut String) {
        for place in self.places(text.as_bytes()).into_iter().rev() {
            text.replace_range(place, REMOVED);
        }
    }

    /// Replaces the values in the text of a field of a record, except where they only resemble its keywords.
    pub(crate) fn replace(&self, field: &str, text: &mut String, replacement: &dyn Fn(&str) -> String) {
        let mut places = self.places(text.as_bytes());
        places.retain(|place| fields::hides(field, text, &text[place.clone()]));

        for place in places.into_iter().rev() {
            text.replace_range(place.clone(), &replacement(&text[place]));
        }
    }

    /// A text of any encoding without the values that `is_meant` accepts.
    pub(crate) fn without(&self, text: &[u8], is_meant: fn(&[u8]) -> bool) -> Vec<u8> {
        let mut rest = Vec::with_capacity(text.len());
        let mut copied = 0;
        for place in self.places(text).into_iter().filter(|place| is_meant(&text[place.clone()])) {
            rest.extend_from_slice(&text[copied..place.start]);
            rest.extend_from_slice(REMOVED.as_bytes());
            copied = place.end;
        }
        rest.extend_from_slice(&text[copied..]);
        rest
    }

    /// The parts of a text that [`Self::hide`] replaces. Unlike the values, they tell nothing that the text does not.
    pub(crate) fn parts_of(&self, text: &str) -> Vec<String> {
        self.places(text.as_bytes()).into_iter().map(|place| part(text.as_bytes(), place)).collect()
    }

    /// The same for data, in which letters can surround a value.
    pub(crate) fn parts_in(&self, data: &[u8]) -> Vec<String> {
        let places = self.search(data, LEAST_EMBEDDED_CHARS).into_iter();
        places.map(|place| part(data, place)).collect()
    }

    pub(crate) fn occurs_in(&self, data: &[u8]) -> bool {
        !self.search(data, LEAST_EMBEDDED_CHARS).is_empty()
    }

    fn places(&self, text: &[u8]) -> Vec<Range<usize>> {
        self.search(text, names::LONG_CHARS)
    }

    /// The places of values, in ascending order and without overlaps. A word of fewer than `embedded_chars` has to stand alone.
    fn search(&self, text: &[u8], embedded_chars: usize) -> Vec<Range<usize>> {
        if self.is_empty() {
            return Vec::new();
        }

        let mut all = self.patterns.places(text);
        let counts = |place: &Range<usize>| {
            place.len() >= embedded_chars || !is_word(&text[place.clone()]) || stands_alone(text, place)
        };
        for at in (0..text.len()).filter(|at| slot(&text[*at..]).is_some_and(|slot| self.beginnings[slot])) {
            let places = |values| lengths_at(values, &text[at..]).into_iter().map(|length| at..at + length);
            all.extend(places(&self.values).filter(counts));
            all.extend(places(&self.in_cut_kinds).filter(|place| ends_cut_kind(text, place)));
        }
        all.retain(|place| !is_in_number(text, place));

        // A long value in a table is cut in the middle, and a long output at its beginning.
        for at in memchr::memmem::find_iter(text, "…") {
            let mark = CUT_MARKS.iter().find(|mark| text[at..].starts_with(mark.as_bytes()));
            let start = at + mark.map_or(0, |mark| mark.len());
            let lengths = self.first.iter().filter_map(|value| end_at(value, &text[start..]));
            all.extend(lengths.max().map(|length| start..start + length));
        }

        merged(all)
    }
}

/// The lengths of the values with which a text begins. The search is binary, because `{state}` can have 100,000 lines and more.
fn lengths_at(values: &[String], text: &[u8]) -> Vec<usize> {
    let mut lengths = Vec::new();
    let mut candidates = values;

    for (at, byte) in text.iter().enumerate() {
        let start = candidates.partition_point(|value| value.as_bytes().get(at) < Some(byte));
        let end = candidates.partition_point(|value| value.as_bytes().get(at) <= Some(byte));
        candidates = &candidates[start..end];

        let Some(shortest) = candidates.first() else { break };
        lengths.extend((shortest.len() == at + 1).then_some(at + 1));
    }
    lengths
}

/// What is found with any escapes. A short word is not, and neither is a short line of a longer text: both occur by chance.
fn patterns(value: &str) -> impl Iterator<Item = &str> {
    let has_lines = value.trim_end().contains('\n');
    value.lines().filter(move |line| {
        names::is_distinctive(line.trim().as_bytes()) || !has_lines && !is_word(line.as_bytes())
    })
}

/// Each run of the length from which no value occurs by chance, if the value is a key.
fn pieces(value: &str) -> Vec<String> {
    let starts = if passwords::is_random(value) { 0..value.len() + 1 - names::LONG_CHARS } else { 0..0 };
    starts.map(|start| value[start..start + names::LONG_CHARS].to_owned()).collect()
}

/// The text of a place. The short rest of a value that is cut, such as `https://`, is that value only beside its mark.
fn part(text: &[u8], mut place: Range<usize>) -> String {
    if place.len() < names::LONG_CHARS {
        let before = CUT_MARKS.iter().find(|mark| text[..place.start].ends_with(mark.as_bytes()));
        place.start -= before.map_or(0, |mark| mark.len());
        place.end += if text[place.end..].starts_with("…".as_bytes()) { "…".len() } else { 0 };
    }
    String::from_utf8_lossy(&text[place]).into_owned()
}

/// Whether a short number is only a part of a longer one, such as a time.
fn is_in_number(text: &[u8], place: &Range<usize>) -> bool {
    let neighbours = [text[..place.start].last(), text.get(place.end)];
    place.len() < names::LONG_CHARS
        && text[place.clone()].iter().all(u8::is_ascii_digit)
        && neighbours.into_iter().flatten().any(u8::is_ascii_digit)
}

/// Whether a place is in a word that is as long as a kind can be.
fn ends_cut_kind(text: &[u8], place: &Range<usize>) -> bool {
    let is_of_kind = |byte: &&u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'#' | b'-');
    text[..place.end].iter().rev().take(KIND_CHARS).take_while(is_of_kind).count() + 1 >= KIND_CHARS
}

/// The beginnings of a text in ASCII that can end the kind of an assertion, which is cut without a mark.
fn cut_off(form: &str) -> Vec<String> {
    (names::LONG_CHARS..form.len().min(KIND_CHARS + 1)).map(|length| form[..length].to_owned()).collect()
}

/// A hash of the first four bytes.
fn slot(text: &[u8]) -> Option<usize> {
    let beginning = u32::from_le_bytes(*text.first_chunk()?);
    Some((beginning.wrapping_mul(0x9e37_79b1) >> (u32::BITS - BEGINNING_BITS)) as usize)
}

/// The forms of a value that [`Patterns`] does not find.
fn encoded(value: &str) -> Vec<String> {
    if value.len() < LEAST_EMBEDDED_CHARS {
        return Vec::new();
    }
    let mut forms = Vec::from(in_hex(value.as_bytes()));
    forms.extend(in_base64(value).filter(|_| is_word(value.as_bytes())));
    forms
}

fn in_hex(bytes: &[u8]) -> [String; 2] {
    let hex = Vec::from_iter(bytes.iter().map(|byte| format!("{byte:02x}"))).concat();
    [hex.to_uppercase(), hex]
}

/// A value with the escapes of JSON, if it needs any.
fn in_json(value: &str) -> Option<String> {
    let quoted = serde_json::to_string(value).ok()?;
    (quoted.len() > value.len() + 2).then(|| quoted[1..quoted.len() - 1].to_owned())
}

/// A password such as `test` is also a part of other words.
fn is_word(value: &[u8]) -> bool {
    value.iter().all(u8::is_ascii_lowercase)
}

/// Whether a word is neither an option nor a part of a longer word. One letter before it can be an option, as in `-pWORD`.
fn stands_alone(text: &[u8], place: &Range<usize>) -> bool {
    let before = &text[..place.start];
    let letters_before = before.iter().rev().take(2).take_while(|byte| byte.is_ascii_alphabetic()).count();
    !before.ends_with(b"--")
        && letters_before < 2
        && !text.get(place.end).is_some_and(u8::is_ascii_alphabetic)
}

/// The length of the longest end of a value with which a text begins.
fn end_at(value: &str, text: &[u8]) -> Option<usize> {
    let mut ends = value.char_indices().map(|(at, _)| &value[at..]);
    ends.find(|end| end.len() >= LEAST_SECRET_CHARS && text.starts_with(end.as_bytes())).map(str::len)
}

/// The values to hide of the options of a run, and of its description.
pub(crate) fn typed(paths: &RunPaths, record: &Record) -> Vec<String> {
    let mut values = in_options(record);
    if let Some(files) = record.files() {
        values.extend(in_system(&files.again(&paths.dir), &files.kept(&paths.dir)));
    }
    values.retain(|value| !record.info.target.contains(value));
    values
}

/// The values to hide of a description, and of the files that it names.
pub(super) fn in_system(description: &Path, named: &[PathBuf]) -> Vec<String> {
    in_description(description).into_iter().chain(named.iter().flat_map(|file| in_variables(file))).collect()
}

/// The values to hide of a file such as `.env`, in which each line sets a variable.
fn in_variables(file: &Path) -> Vec<String> {
    let is_small = file.metadata().is_ok_and(|found| found.len() <= SETTINGS_BYTES as u64);
    let text = if is_small { fs::read_to_string(file).unwrap_or_default() } else { String::new() };
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));

    let of_line = |line: &str| {
        let (name, value) = line.trim_start_matches("export ").split_once('=')?;
        let is_name = name.chars().all(|c| c.is_ascii_alphanumeric() || "_.".contains(c));
        is_name.then(|| environment::marked(name, value.trim_matches(['"', '\''])))
    };
    lines.map(of_line).collect::<Option<Vec<_>>>().unwrap_or_default().concat()
}

/// The repeat command is not enough, because `shakedown rerun DIR` has no options.
fn in_options(record: &Record) -> Vec<String> {
    let Record { info, options, .. } = record;
    let variables = options.node_env.iter().map(|variable| format!("--node-env={variable}"));
    let chosen = options.chosen_values.iter().map(|value| format!("--value={value}"));
    let words = variables.chain(chosen).chain(reports::published::texts(options));

    let mut values =
        passwords::in_typed(&shlex::split(&info.repro).unwrap_or_else(|| vec![info.repro.clone()]));
    values.extend(passwords::in_typed(&info.node_args));
    values.extend(words.flat_map(|word| passwords::in_typed(&[word])));
    distinct(values)
}

pub(crate) fn in_description(file: &Path) -> Vec<String> {
    let text = fs::read_to_string(file).unwrap_or_default();
    let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));

    let mut values = Vec::from_iter(lines.flat_map(|line| passwords::in_typed(&[line.to_owned()])));
    values.extend(text.parse().iter().flat_map(|table| in_table("", table, file)));
    values.retain(|value| !value.contains('{') && !text.contains(&format!("{{{value}}}")));
    values
}

/// The lines of a file do not show which words are one command, or which name a value has.
fn in_table(name: &str, table: &toml::Table, description: &Path) -> Vec<String> {
    let in_entry = |(key, value): (&String, &toml::Value)| match value {
        toml::Value::String(text) if NAMED_BY_USER.contains(&name) => {
            passwords::in_typed(&[format!("--value={key}={text}")])
        }
        toml::Value::String(template) if name == "files" => {
            let template = description.parent().unwrap_or(Path::new("")).join(template);
            passwords::in_text(&fs::read_to_string(template).unwrap_or_default())
        }
        toml::Value::String(text) => passwords::in_typed(std::slice::from_ref(text)),
        toml::Value::Array(items) => {
            let words = Vec::from_iter(items.iter().filter_map(toml::Value::as_str).map(str::to_owned));
            let tables = items.iter().filter_map(toml::Value::as_table);
            tables
                .flat_map(|table| in_table(key, table, description))
                .chain(passwords::in_typed(&words))
                .collect()
        }
        toml::Value::Table(table) => in_table(key, table, description),
        _ => Vec::new(),
    };
    table.iter().flat_map(in_entry).collect()
}

fn in_state(folder: &Path) -> Vec<String> {
    let mut files = Vec::from_iter(tree::entries(folder).unwrap_or_default());
    files.retain(|(_, metadata)| metadata.is_file());
    files.order_by_key(|(_, metadata)| metadata.len());

    let mut values = Vec::new();
    let mut read_bytes = 0;
    for (path, metadata) in files {
        read_bytes += metadata.len();
        if read_bytes > STATE_BYTES {
            break;
        }
        values.extend(in_file(&fs::read(folder.join(path)).unwrap_or_default()));
    }
    values
}

/// Whether a file of `{state}` has anything to hide, or is too large to tell.
pub(crate) fn has_values(file: &Path) -> bool {
    let is_small = file.metadata().is_ok_and(|found| found.len() <= STATE_BYTES);
    !is_small || !fs::read(file).is_ok_and(|bytes| in_file(&bytes).is_empty())
}

/// The passwords and keys in a file, and its lines.
fn in_file(bytes: &[u8]) -> Vec<String> {
    let Ok(text) = str::from_utf8(bytes) else {
        if bytes.len() > BINARY_KEY_BYTES {
            return Vec::new();
        }
        return in_hex(bytes).into_iter().chain([BASE64_STANDARD_NO_PAD.encode(bytes)]).collect();
    };

    // In a container, a test writes its JUnit file there. Its names and messages are the failure itself.
    if text.contains("<testsuite") {
        return Vec::new();
    }
    let mut values = if text.len() <= SETTINGS_BYTES { passwords::in_text(text) } else { Vec::new() };

    let words = text.split(|c: char| c.is_whitespace() || "\"'=,:;()[]{}<>".contains(c));
    values.extend(words.filter(|word| passwords::looks_like_key(word)).map(str::to_owned));

    // The numbers of a list are what a test has done, and a proof needs them.
    let lines = Vec::from_iter(text.trim().lines().map(str::trim));
    let is_private = |line: &&str| match lines.len() {
        1 => line.chars().count() >= LEAST_ONLY_LINE_CHARS,
        _ => line.chars().count() >= LEAST_LINE_CHARS && line.parse::<u64>().is_err(),
    };
    values.extend(lines.iter().copied().filter(is_private).map(str::to_owned));
    values
}

#[cfg(test)]
mod tests;
