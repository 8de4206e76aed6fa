//! What a guessed initial state means for a verdict.
//!
//! A value that was read before any write was either there at the beginning, or is a bug. Tests often set up
//! registers and collections, so those are valid with a stated condition. Counters usually begin at 0, so
//! the user has to confirm another start.

use checker::{Check, RunOutcome, Spec};
use history::import::InitialState;
use internal::text::{count, shortened};
use serde::Serialize;
use serde_json::Value;

use super::{AlternativeVerdict, Draft};

/// The maximum length of a value in a sentence.
const SHOWN_CHARACTERS: usize = 60;

/// One entry of `assumed_initial` in the JSON output.
#[derive(Debug, Clone, Serialize)]
pub struct AssumedValue {
    /// `null` if the history has only one object.
    key: Value,
    value: Value,
}

impl AssumedValue {
    pub(super) fn all(state: InitialState) -> Vec<Self> {
        state.into_iter().map(|(key, value)| Self { key, value }).collect()
    }
}

/// Puts the guess on which a valid verdict rests into its first sentence.
pub(super) fn qualify(checked: &mut Draft) {
    let verdict = &mut checked.verdict;
    let [first, others @ ..] = &checked.assumed_initial[..] else { return };
    if verdict.outcome != RunOutcome::Valid {
        return;
    }

    let model = verdict.workload.parse::<Spec>().ok();
    let is_counter = model == Some(Spec::Counter) || verdict.workload == Check::PnCounter.name();
    let option = match model {
        _ if is_counter => "--initial 0",
        Some(Spec::Set | Spec::AppendList | Spec::ListAppend) => "--initial '[]'",
        _ => "--initial null",
    };

    let value = shortened(&first.value.to_string(), SHOWN_CHARACTERS);
    let subject = match &first.key {
        Value::Null if is_counter => "the counter".to_owned(),
        Value::Null => "the history".to_owned(),
        Value::String(key) => format!("key {key}"),
        key => format!("key {key}"),
    };
    let more = match others.len() {
        0 => String::new(),
        others => format!(", and likewise {}", count(others, "more key")),
    };
    let condition = format!("only if {subject} began with {value}, a guessed initial value{more}");

    if is_counter {
        let confirmation = if first.key.is_null() { &value } else { "with the start of each key" };
        let reason =
            format!("valid {condition} (--initial {confirmation} confirms it; {option} checks from 0).");
        verdict.withdraw(reason, "the initial value is unknown");
    } else {
        verdict.conditions.push(format!("this holds {condition} ({option} checks from an empty state)."));
    }

    let reason = format!("{value} was read before it can have been written");
    checked.depends.get_or_insert(AlternativeVerdict { option, outcome: RunOutcome::Violation, reason });
}

/// Says so in the first sentence if a violation rests on a value that may have been there from the beginning. `values` are
/// those that were not assumed because a failed operation had tried to write them, and `other` is the verdict with them.
pub(super) fn name_other_reading(checked: &mut Draft, values: &InitialState, other: &Draft) {
    let Some((_, value)) = values.first().filter(|_| other.verdict.outcome == RunOutcome::Valid) else {
        return;
    };
    let value = shortened(&value.to_string(), SHOWN_CHARACTERS);

    checked.verdict.conditions.push(format!(
        "this depends on the initial value: if it was {value} (--initial {value}), the history is valid."
    ));
    checked.depends = Some(AlternativeVerdict {
        option: "--initial",
        outcome: RunOutcome::Valid,
        reason: other.verdict.reason(),
    });
}
