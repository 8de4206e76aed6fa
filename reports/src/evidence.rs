//! What an anomaly says about single operations: which of them contradicts the others, and which value matters in a long result.

use checker::Anomaly;
use history::{Operation, Outcome};
use serde_json::Value;

use crate::op;
use crate::text::{abridged, shortened};

/// How many values of an observation are named.
const MAX_VALUES: usize = 3;
/// The maximum length of a value, and of a label, in characters.
const VALUE_CHARACTERS: usize = 24;
const LABEL_CHARACTERS: usize = 32;

/// Whether the result of an operation contradicts the others. Verdicts of earlier versions do not say it.
pub(crate) fn is_wrong(anomaly: &Anomaly, operation: &Operation) -> bool {
    anomaly.contradiction == Some(operation.index)
}

/// What the result of an operation of the proof shows: `has 246`, `lacks 246`.
pub(crate) fn observed(anomaly: &Anomaly, operation: &Operation) -> Option<String> {
    let observation = anomaly.observations.iter().find(|seen| seen.operation == operation.index)?;
    let parts = [("lacks", &observation.lacks), ("has", &observation.has)];
    let part = |(verb, values): (&str, &Vec<String>)| {
        let named = values.iter().take(MAX_VALUES).map(|value| abridged(value, VALUE_CHARACTERS));
        let more = if values.len() > MAX_VALUES { ", …" } else { "" };
        (!values.is_empty()).then(|| format!("{verb} {}{more}", named.collect::<Vec<_>>().join(", ")))
    };
    let parts: Vec<String> = parts.into_iter().filter_map(part).collect();
    (!parts.is_empty()).then(|| parts.join(", "))
}

/// The value that an anomaly is about.
pub(crate) fn subject(anomaly: &Anomaly) -> Option<&str> {
    let seen = || anomaly.observations.iter();
    seen().flat_map(|seen| &seen.lacks).chain(seen().flat_map(|seen| &seen.has)).next().map(String::as_str)
}

/// Whether an operation that is not part of the proof has that value, if its result is a list of values.
fn observes(anomaly: &Anomaly, operation: &Operation) -> Option<String> {
    // A verdict has only the beginning of a long value, which does not identify it.
    let element = subject(anomaly).filter(|element| !element.ends_with('…'))?;
    let Value::Array(list) = &operation.output else { return None };
    let is_plain = list.iter().all(|item| !item.is_array() && !item.is_object());
    let is_element = |item: &Value| item.as_str() == Some(element) || item.to_string().as_str() == element;
    let verb = if list.iter().any(is_element) { "has" } else { "lacks" };
    (is_plain && operation.outcome == Outcome::Ok)
        .then(|| format!("{verb} {}", abridged(element, VALUE_CHARACTERS)))
}

/// The label of an operation in a drawing. The one that contradicts the others has a cross.
pub(crate) fn label(anomaly: &Anomaly, operation: &Operation, with_key: bool) -> String {
    let observed = observed(anomaly, operation).or_else(|| observes(anomaly, operation));
    let text = observed.unwrap_or_else(|| match anomaly.cycle.is_some() {
        // A cycle shows the operations by their numbers.
        true => format!("#{} {}", operation.index, op::label(operation, with_key)),
        false => op::label(operation, with_key),
    });
    let cross = if is_wrong(anomaly, operation) { "✕ " } else { "" };
    shortened(&format!("{cross}{text}"), LABEL_CHARACTERS)
}

/// The operation whose result contradicts the others. If the verdict does not name it, it is the one that was invoked last.
pub(crate) fn decisive<'a>(anomaly: &Anomaly, operations: &'a [Operation]) -> Option<&'a Operation> {
    let named = operations.iter().find(|operation| is_wrong(anomaly, operation));
    let recorded = operations.iter().filter(|operation| !operation.is_assumed());
    named.or_else(|| recorded.max_by_key(|operation| (operation.call, operation.index)))
}
