//! The keys and values that an anomaly is about, and where log lines and long results contain them.

use checker::Anomaly;
use history::Operation;
use serde_json::Value;

use crate::load::is_read;
use crate::op::is_transaction;
use crate::text::{abridged, unquoted};

/// How many keys, and how many values, are searched for.
const MAX_TERMS: usize = 3;
/// Shorter numbers and words occur in any log by chance.
const MIN_DIGITS: usize = 3;
const MIN_CHARACTERS: usize = 2;
/// The names of a server's own numbers, which pass through the same range as the values of a workload.
const COUNTERS: [&str; 9] = ["index", "commit", "applied", "term", "revision", "bytes", "ms", "pid", "port"];
/// A number with this many digits is rarely in a log by chance, unless it is a setting.
const DISTINCTIVE_DIGITS: usize = 6;
/// The words with which a line says that a number is a value, or a key.
const VALUE_WORDS: [&str; 12] = [
    "value", "values", "val", "element", "elements", "item", "add", "append", "write", "put", "enqueue",
    "publish",
];
const KEY_WORDS: [&str; 3] = ["key", "keys", "register"];
/// Lists and objects up to this length are kept whole in an excerpt, like the steps of a transaction.
const SHORT_ITEMS: usize = 3;
/// The maximum length of a string in an excerpt, in characters.
const STRING_CHARACTERS: usize = 24;
/// Stands for the omitted parts of an excerpt.
pub(crate) const GAP: &str = "…";

#[derive(Debug, Default, Clone)]
pub(crate) struct Terms {
    pub(crate) keys: Vec<String>,
    pub(crate) values: Vec<String>,
}

/// What a line contains. The most specific match is the smallest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Match {
    KeyAndValue,
    Value,
    Key,
}

impl Terms {
    pub(super) fn of(anomaly: &Anomaly, write: Option<&Operation>, failing: Option<&Operation>) -> Self {
        let steps = anomaly.cycle.iter().flat_map(|cycle| &cycle.steps);
        let cited = steps.flat_map(|step| &step.micro_operations).filter(|micro| micro.is_cited);
        let of_operations = write.into_iter().chain(failing).filter_map(|operation| operation.key.as_ref());
        let keys = anomaly.key.iter().chain(cited.map(|micro| &micro.key)).chain(of_operations);
        let keys = first_distinct(keys.cloned());

        let observed = anomaly.observations.iter().flat_map(|seen| seen.lacks.iter().chain(&seen.has));
        let mut values = first_distinct(observed.map(|value| value.trim_matches('"').to_owned()));
        if values.is_empty() {
            let writes = write.into_iter().flat_map(written);
            let on_keys = writes.filter(|write| write.key.is_none_or(|key| keys.contains(&unquoted(key))));
            values.extend(on_keys.map(|write| unquoted(write.value)));
        }

        // A user's check says only in its sentence which part of an argument or a result it means.
        let position = |value: &String| find_word(&anomaly.explanation, value);
        if values.iter().any(|value| position(value).is_some()) {
            values.retain(|value| position(value).is_some());
        }
        if let Some(failing) = failing.filter(|_| values.is_empty()) {
            let results = scalars(&failing.output);
            let is_single = results.len() == 1;
            let named =
                results.into_iter().map(unquoted).filter(|value| is_single || position(value).is_some());
            values.extend(named.filter(|value| !keys.contains(value)).min_by_key(position));
        }

        Self { keys, values: first_distinct(values) }
    }

    /// The values, and then the keys.
    pub(crate) fn all(&self) -> impl Iterator<Item = &String> {
        self.values.iter().chain(&self.keys)
    }

    /// A line [matches](Self::find_in) only if it has one of these.
    pub(crate) fn necessary(&self) -> impl Iterator<Item = String> {
        self.keys.iter().chain(self.values.iter().filter(|value| is_long(value))).cloned()
    }

    /// A short key or value, such as `7`, counts only together with the other. Logs are full of numbers, so a number needs more than
    /// to be equal: the key beside it, a word such as `value` before it, many digits, or a line that `is_timely`, which means
    /// written during one of the operations. Without the key, a number with another name, as in `id=1680`, never counts.
    pub(crate) fn find_in(&self, line: &str, is_timely: bool) -> Option<Match> {
        let is_meant = |term: &str, words: &[&str]| {
            positions(line, term).any(|at| {
                let before = &line[..at];
                let is_unnamed = !is_counter(before) && !is_named(before);
                !is_number(term)
                    || words.contains(&last_word(before).to_lowercase().as_str())
                    || is_unnamed && (is_timely || term.len() >= DISTINCTIVE_DIGITS)
            })
        };

        let keys = Vec::from_iter(self.keys.iter().filter(|key| is_meant(key, &KEY_WORDS)));
        let mut values =
            self.values.iter().filter(|value| positions(line, value).any(|at| !is_counter(&line[..at])));

        if keys.is_empty() {
            values.any(|value| is_long(value) && is_meant(value, &VALUE_WORDS)).then_some(Match::Value)
        } else if values.next().is_some() {
            Some(Match::KeyAndValue)
        } else {
            keys.iter().any(|key| is_long(key)).then_some(Match::Key)
        }
    }

    /// Whether a result contains one of the values.
    pub(crate) fn occur_in(&self, result: &Value) -> bool {
        match result {
            Value::Array(items) => items.iter().any(|item| self.occur_in(item)),
            Value::Object(fields) => fields.iter().any(|(name, field)| self.occur_in_field(name, field)),
            scalar => self.values.iter().any(|value| find_word(&unquoted(scalar), value).is_some()),
        }
    }

    fn occur_in_field(&self, name: &String, field: &Value) -> bool {
        self.values.contains(name) || self.occur_in(field)
    }

    /// A result with [`GAP`] in place of the parts that contain none of the values.
    pub(crate) fn excerpt(&self, result: &Value) -> Value {
        match result {
            Value::Array(items) => {
                let is_kept = |item| items.len() <= SHORT_ITEMS || self.occur_in(item);
                let shown = |item| if is_kept(item) { self.excerpt(item) } else { GAP.into() };
                let mut kept: Vec<Value> = items.iter().map(shown).collect();
                kept.dedup_by(|next, previous| *next == GAP && *previous == GAP);
                kept.into()
            }
            Value::Object(fields) => {
                let shown = fields.iter().map(|(name, field)| {
                    match fields.len() <= SHORT_ITEMS || self.occur_in_field(name, field) {
                        true => (name.as_str(), self.excerpt(field)),
                        false => (GAP, GAP.into()),
                    }
                });
                shown.collect()
            }
            Value::String(text) => self.window(text, STRING_CHARACTERS).into(),
            other => other.clone(),
        }
    }

    /// Shortens a text to about `limit` characters around the first value or key in it.
    pub(crate) fn window(&self, text: &str, limit: usize) -> String {
        let found = self.all().find_map(|term| find_word(text, term));
        let Some(at) = found.filter(|_| text.chars().count() > limit) else { return abridged(text, limit) };

        let (before, rest) = text.split_at(at);
        abridged(before, limit / 2) + &abridged(rest, limit)
    }
}

fn is_number(term: &str) -> bool {
    term.parse::<i64>().is_ok()
}

fn is_long(term: &str) -> bool {
    term.len() >= if is_number(term) { MIN_DIGITS } else { MIN_CHARACTERS }
}

/// Whether the text before a number ends with one of [`COUNTERS`], as in `last_index=`.
fn is_counter(before: &str) -> bool {
    COUNTERS.contains(&last_word(before))
}

/// Whether the text before a number assigns it to a name: `id=`, `size = ` or `"port":`.
fn is_named(before: &str) -> bool {
    let before = before.trim_end_matches([' ', '"']);
    before.ends_with('=') || before.ends_with("\":")
}

fn last_word(before: &str) -> &str {
    let words = before.trim_end_matches([' ', '=', ':', '"', '[']);
    words.rsplit(|c: char| !c.is_alphabetic()).next().unwrap_or_default()
}

fn first_distinct(terms: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut kept = Vec::new();
    for term in terms {
        if kept.len() < MAX_TERMS && !term.is_empty() && !kept.contains(&term) {
            kept.push(term);
        }
    }
    kept
}

/// The first position of `word` at which it is not a part of a longer word, a decimal number or an address.
pub(crate) fn find_word(text: &str, word: &str) -> Option<usize> {
    positions(text, word).next()
}

fn positions(text: &str, word: &str) -> impl Iterator<Item = usize> {
    fn continues(mut neighbours: impl Iterator<Item = char>) -> bool {
        match neighbours.next() {
            Some('.') => neighbours.next().is_some_and(|next| next.is_ascii_digit()),
            next => next.is_some_and(char::is_alphanumeric),
        }
    }

    // Most lines of a log do not match, and `contains` is the faster search.
    let starts = text.contains(word).then(|| text.match_indices(word)).into_iter().flatten();
    starts.map(|(at, _)| at).filter(move |at| {
        !continues(text[..*at].chars().rev()) && !continues(text[at + word.len()..].chars())
    })
}

/// A number or a string that an operation writes.
pub(super) struct Written<'a> {
    /// The key of its step in a transaction.
    pub(super) key: Option<&'a Value>,
    pub(super) value: &'a Value,
}

pub(super) fn written(operation: &Operation) -> Vec<Written<'_>> {
    let of = |key, argument| scalars(argument).into_iter().map(move |value| Written { key, value });

    match &operation.input {
        _ if is_read(operation) => Vec::new(),
        Value::Array(steps) if is_transaction(operation) => {
            let writes = steps.iter().filter(|step| step[0] != "r");
            writes.flat_map(|step| of(Some(&step[1]), &step[2])).collect()
        }
        Value::Array(_) if operation.f == "cas" && operation.output == false => Vec::new(),
        Value::Array(_) if operation.f == "cas" => of(None, &operation.input[1]).collect(),
        argument => of(None, argument).collect(),
    }
}

fn scalars(value: &Value) -> Vec<&Value> {
    match value {
        Value::Array(items) => items.iter().flat_map(scalars).collect(),
        Value::Object(fields) => fields.values().flat_map(scalars).collect(),
        Value::Number(_) | Value::String(_) => vec![value],
        Value::Null | Value::Bool(_) => Vec::new(),
    }
}
