//! What published texts and files hide: typed and inherited values that look like secrets, and the files of `{state}`.
//!
//! The files of a run itself keep such values, because `rerun` needs them, and because the guess can be wrong.

pub(crate) mod content;
mod fields;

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

use super::survey::Survey;
use crate::files;
use crate::store::Record;
use crate::store::redact::{Patterns, in_base64, names};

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
/// The size of the table that rules out most places of a text.
const BEGINNING_BITS: u32 = 18;

pub(crate) struct PrivateValues {
    /// In ascending order, each once.
    values: Vec<String>,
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
        values.extend(inherited().flat_map(|(_, values)| values));
        let survey = Survey::read(paths).ok().flatten().unwrap_or_default();
        values.extend(survey.values.into_iter().chain(survey.other_build.values));

        let Ok(record) = Record::read(paths) else { return Self::named(values) };
        values.extend(in_options(&record));
        if let Some(files) = record.files() {
            values.extend(in_system(&files.again(&paths.dir), &files.kept(&paths.dir)));
        }

        // Each job and each finding of a crash test has a `{state}` of its own.
        let parts = ["findings", "jobs"].into_iter().flat_map(|name| files::folders(&paths.dir.join(name)));
        let folders = parts.chain([paths.dir.clone()]).map(|folder| folder.join(files::STATE_FOLDER));
        let mut of_state = Vec::from_iter(folders.flat_map(|folder| in_state(&folder)));

        // A command may write its seed to a file.
        let seed = record.info.seed.to_string();
        of_state.retain(|value| *value != seed && !record.info.repro.contains(value));

        // Hiding the name of the system would tell that it is the password.
        for list in [&mut values, &mut of_state] {
            list.retain(|value| !record.info.target.contains(value));
        }
        Self::new(values, of_state)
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
        let mut values = Vec::from_iter(typed.chain(inherited().flat_map(|(_, values)| values)));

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
        for list in [&mut values, &mut stored] {
            list.retain(|value| targets.iter().all(|target| !target.contains(value)));
        }
        Self::new(values, stored)
    }

    pub(crate) fn of_environment() -> Self {
        Self::named(inherited().flat_map(|(_, values)| values).collect())
    }

    pub(crate) fn named(values: Vec<String>) -> Self {
        Self::new(values, Vec::new())
    }

    /// There can be any number of `listed` values.
    fn new(named: Vec<String>, mut listed: Vec<String>) -> Self {
        // A published copy has that mark in the place of its passwords.
        let mark = REMOVED.trim_end_matches(']');
        let is_value = |value: &String| value.len() >= LEAST_SECRET_CHARS && !value.contains(mark);
        listed.retain(is_value);

        let first =
            distinct(named.into_iter().filter(is_value).chain(listed.iter().take(MOST_PATTERNS).cloned()));
        let forms = Vec::from_iter(first.iter().flat_map(|value| names::forms(value)));
        let patterns = first.iter().chain(&forms).filter(|value| !is_word(value.as_bytes()));
        let patterns = Patterns::of(&Vec::from_iter(patterns.map(String::as_str)));

        let mut values = BTreeSet::from_iter(listed.iter().filter_map(|value| in_json(value)));
        values.extend(first.iter().flat_map(|value| encoded(value)));
        values.extend(first.iter().flat_map(|value| names::in_kinds(value)).flat_map(|form| cut_off(&form)));
        values.extend([listed, forms, first.clone()].concat());

        let mut beginnings = vec![false; 1 << BEGINNING_BITS];
        values.iter().filter_map(|value| slot(value.as_bytes())).for_each(|slot| beginnings[slot] = true);
        Self { values: Vec::from_iter(values), beginnings, first, patterns }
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
        self.places(text.as_bytes()).into_iter().map(|place| text[place].to_owned()).collect()
    }

    /// The same for data, in which letters can surround a value.
    pub(crate) fn parts_in(&self, data: &[u8]) -> Vec<String> {
        let places = self.search(data, LEAST_EMBEDDED_CHARS).into_iter();
        places.map(|place| String::from_utf8_lossy(&data[place]).into_owned()).collect()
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
            all.extend(self.lengths_at(&text[at..]).into_iter().map(|length| at..at + length).filter(counts));
        }

        // A long value in a table is cut in the middle.
        for at in memchr::memmem::find_iter(text, "…") {
            let start = at + "…".len();
            let lengths = self.first.iter().filter_map(|value| end_at(value, &text[start..]));
            all.extend(lengths.max().map(|length| start..start + length));
        }

        all.order_by_key(|place| place.start);
        all.dedup_by(|next, kept| {
            let overlaps = next.start < kept.end;
            if overlaps {
                kept.end = kept.end.max(next.end);
            }
            overlaps
        });
        all
    }

    /// The lengths of the values with which a text begins. The search is binary, because `{state}` can have 100,000 lines and more.
    fn lengths_at(&self, text: &[u8]) -> Vec<usize> {
        let mut lengths = Vec::new();
        let mut candidates = &self.values[..];

        for (at, byte) in text.iter().enumerate() {
            let start = candidates.partition_point(|value| value.as_bytes().get(at) < Some(byte));
            let end = candidates.partition_point(|value| value.as_bytes().get(at) <= Some(byte));
            candidates = &candidates[start..end];

            let Some(shortest) = candidates.first() else { break };
            lengths.extend((shortest.len() == at + 1).then_some(at + 1));
        }
        lengths
    }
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

/// The variables of this process that have values to hide, each with these.
pub(crate) fn inherited() -> impl Iterator<Item = (String, Vec<String>)> {
    std::env::vars_os().filter_map(|(name, value)| {
        let name = name.to_string_lossy().into_owned();
        let values = in_inherited(&name, &value.to_string_lossy());
        (!values.is_empty()).then_some((name, values))
    })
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
        is_name.then(|| in_inherited(name, value.trim_matches(['"', '\''])))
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

/// Nodes and commands inherit the environment, and may print it. `PWD` and `GIT_AUTHOR_NAME` only look like secret names.
fn in_inherited(name: &str, value: &str) -> Vec<String> {
    let is_path = value.starts_with('/') && Path::new(value).exists();
    let name = name.replace("AUTHOR_", "");
    if is_path { Vec::new() } else { passwords::in_typed(&[format!("--value={name}={value}")]) }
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
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn hidden(values: Vec<String>, text: &str) -> String {
        let mut text = text.to_owned();
        PrivateValues::named(values).hide(&mut text);
        text
    }

    #[test]
    fn ordinary_word_is_hidden_only_where_it_stands_alone() {
        let text = "--test 'PASSWORD=test mysql -ptest' failed the latest tests";
        let expected = "--test 'PASSWORD=[removed] mysql -p[removed]' failed the latest tests";
        assert_eq!(hidden(vec!["test".into()], text), expected);
    }

    #[test]
    fn keys_of_a_file_are_hidden_and_the_numbers_of_a_list_are_not() {
        let files: [&[u8]; 4] =
            [br#"{"keys":["f00dfeed1234"]}"#, b"open sesame\n", b"12345678\n23456789\n", b"\xff\xee\xdd\xcc"];
        let values = files.into_iter().flat_map(in_file).collect();
        assert_eq!(
            hidden(values, "f00dfeed1234, open sesame, ffeeddcc; lost 12345678"),
            "[removed], [removed], [removed]; lost 12345678"
        );
    }

    #[test]
    fn typed_secrets_are_hidden_if_the_repeat_command_lacks_them() {
        let mut record = Record::default();
        record.info.repro = "shakedown rerun runs/1".into();
        record.info.node_args = vec!["--password".into(), "Argument1".into()];
        record.options.node_env = vec!["DB_PASSWORD=Open Sesame".into(), "MODE=quick".into()];
        record.options.chosen_values = vec!["password=Chosen22".into()];
        record.options.test = Some("API_TOKEN=Token333 ./test".into());

        assert_eq!(
            hidden(in_options(&record), "Argument1, Open Sesame, Chosen22, Token333, quick"),
            "[removed], [removed], [removed], [removed], quick"
        );
    }

    #[test]
    fn secrets_of_a_description_are_found_however_it_is_laid_out() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("kv.toml");
        fs::write(folder.path().join("kv.conf"), "password = \"Template6\"").unwrap();

        let description = r#"
            files = { "node.conf" = "kv.conf" }
            command = ["kv","--password","Argument1",
                "--api-key",
                "Argument2", "--mode", "quick"]
            tls.key = "client.pem"
            [role.db.env]
            SIGNING_KEY = "Signing 3"
            BASIC_AUTH = 'Basic444'
            LEVEL = "debug"
            [client.http]
            headers = { X-Auth = "Header55" }"#;
        fs::write(&file, description).unwrap();

        assert_eq!(
            hidden(
                in_description(&file),
                "Argument1 Argument2 Signing 3 Basic444 Header55 Template6 quick client.pem debug"
            ),
            "[removed] [removed] [removed] [removed] [removed] [removed] quick client.pem debug"
        );
    }

    #[test]
    fn inherited_variable_is_hidden_if_it_has_a_password_or_a_secret_name() {
        let shown = |name, value| hidden(in_inherited(name, value), value);

        assert_eq!(shown("CACHE_URL", "redis://app:Sesame@cache/0"), "redis://app:[removed]@cache/0");
        for (name, value) in
            [("DB_PASS", "Tr0ub,&3"), ("AUTH_HEADER", "Bearer abc"), ("SIGN_SECRET", "/Xk9fQ")]
        {
            assert_eq!(shown(name, value), "[removed]", "{name}");
        }

        let folder = tempfile::Builder::new().prefix("Folder").tempdir().unwrap();
        for (name, value) in
            [("PWD", folder.path().to_str().unwrap()), ("COMMIT", "abc123"), ("GIT_AUTHOR_NAME", "Anna")]
        {
            assert_eq!(shown(name, value), value);
        }
    }

    #[test]
    fn data_has_a_value_also_between_letters_and_encoded() {
        let private = PrivateValues::named(vec!["sesame".into()]);
        for data in [&b"\xffadminsesamerole"[..], b"736573616d65", b"YTpzZXNhbWU="] {
            assert!(private.occurs_in(data), "{data:?}");
        }
        assert!(!private.occurs_in(b"sesam e"));
    }

    #[test]
    fn only_a_file_of_variables_has_values_by_their_names() {
        let folder = tempfile::tempdir().unwrap();
        let values = |text: &str| {
            fs::write(folder.path().join("file"), text).unwrap();
            in_variables(&folder.path().join("file"))
        };
        assert_eq!(values("# Keys\nexport API_KEY='Sesame'\nMODE=quick\n"), ["Sesame"]);
        assert!(values("KEY=order\ncurl $KEY\n").is_empty());
    }

    #[test]
    fn every_line_of_a_long_list_is_hidden() {
        let private =
            PrivateValues::new(Vec::new(), (0..200_000).map(|number| format!("order {number}.")).collect());
        for number in (0..200_000).step_by(997) {
            assert_eq!(
                private.parts_of(&format!("lost order {number}. again")),
                [format!("order {number}.")]
            );
        }
    }

    proptest! {
        #[test]
        fn search_finds_each_value_at_the_beginning(values in prop::collection::vec("[Aé]{4,7}", 0..9), text in "[Aé]{0,9}") {
            let private = PrivateValues::named(values);
            let found = private.values.iter().filter(|value| text.starts_with(*value));
            prop_assert_eq!(private.lengths_at(text.as_bytes()), Vec::from_iter(found.map(String::len)));
        }

        #[test]
        fn cut_value_is_hidden_here_and_by_its_stored_parts(value in "[A-Z]{12,30}", kept in 4..6_usize) {
            let text = format!("é {}…{} é {value}.", &value[..kept], &value[value.len() - kept..]);
            let parts = PrivateValues::named(vec![value.clone()]).parts_of(&text);

            prop_assert_eq!(hidden(vec![value], &text), "é [removed]…[removed] é [removed].");
            prop_assert_eq!(hidden(parts, &text), "é [removed]…[removed] é [removed].");
        }
    }
}
