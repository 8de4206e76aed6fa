//! The words of shakedown's own formats. A variable can have one as its value, such as `read` or `linearizable`, and then tells nothing
//! that each copy does not show.
//!
//! They are taken from the files of the run: the names of fields and keys, and the keywords that only shakedown chooses.

use std::collections::BTreeSet;
use std::io::BufRead;

use history::RunPaths;
use serde_json::Value;

use super::{NAMED_BY_USER, fields};
use crate::store::Record;
use crate::store::redact::names::is_distinctive;

/// The fields whose texts are keywords. What follows a colon there can come from a server.
const KEYWORD_FIELDS: [&str; 17] = [
    "chosen_faults",
    "claim",
    "event",
    "f",
    "fault",
    "functions",
    "isolation",
    "kind",
    "nemesis",
    "of",
    "outcome",
    "phase",
    "read_consistency",
    "selector",
    "step",
    "type",
    "workload",
];
/// So many lines of a history or of the events have all their words.
const READ_LINES: usize = 2000;

pub(crate) struct OwnWords(BTreeSet<String>);

impl OwnWords {
    pub(crate) fn of_run(paths: &RunPaths) -> Self {
        let mut words = Self(BTreeSet::new());
        for file in [paths.history(), paths.nemesis()] {
            let lines =
                history::open_input(&file).into_iter().flat_map(|input| input.lines().map_while(Result::ok));
            lines.take(READ_LINES).for_each(|line| words.add_json(&line));
        }
        for file in [paths.dir.join("run.json"), paths.verdict()] {
            words.add_json(&std::fs::read_to_string(file).unwrap_or_default());
        }

        if let Some(files) = Record::read(paths).ok().and_then(|record| record.files()) {
            let description = std::fs::read_to_string(files.again(&paths.dir)).unwrap_or_default();
            words.add_keys(&description.parse().unwrap_or_default());
        }
        words
    }

    pub(crate) fn has(&self, value: &str) -> bool {
        self.0.contains(value)
    }

    /// Whether a value would be hidden even in keywords, without which a record cannot be read. A short word is hidden in free text only.
    pub(crate) fn has_long(&self, value: &str) -> bool {
        self.has(value) && is_distinctive(value.as_bytes())
    }

    fn add(&mut self, text: &str) {
        if text.bytes().all(|byte| byte.is_ascii_lowercase() || b"-_".contains(&byte)) {
            self.0.extend(text.split(['-', '_']).chain([text]).map(str::to_owned));
        }
    }

    fn add_json(&mut self, json: &str) {
        self.add_value("", &serde_json::from_str(json).unwrap_or_default());
    }

    fn add_value(&mut self, field: &str, json: &Value) {
        match json {
            Value::String(text) if KEYWORD_FIELDS.contains(&field) => {
                self.add(text.split(':').next().unwrap_or_default());
            }
            Value::Array(items) => items.iter().for_each(|item| self.add_value(field, item)),
            Value::Object(all) if !fields::is_free(field) => {
                for (name, value) in all {
                    self.add(name);
                    self.add_value(name, value);
                }
            }
            _ => {}
        }
    }

    fn add_keys(&mut self, table: &toml::Table) {
        for (key, value) in table {
            self.add(key);
            if let Some(inner) = value.as_table().filter(|_| !NAMED_BY_USER.contains(&key.as_str())) {
                self.add_keys(inner);
            }
        }
    }
}
