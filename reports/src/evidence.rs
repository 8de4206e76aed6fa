//! What an anomaly says about single operations: which of them contradicts the others, and which value matters in a long result.

use checker::{Anomaly, Observation};
use history::{Operation, Outcome};
use serde_json::Value;

use crate::op::label;
use crate::text::{shortened, value};

/// How many values of an observation are named.
const MAX_VALUES: usize = 3;
/// The maximum length of a value, and of a label, in characters.
const VALUE_CHARACTERS: usize = 24;
const LABEL_CHARACTERS: usize = 32;

/// The statements of an anomaly about its operations. Verdicts of earlier versions have none.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Evidence<'a> {
    /// The index of the operation whose result contradicts the others.
    contradiction: Option<u64>,
    observations: &'a [Observation],
    /// Whether a cycle shows the operations by their numbers.
    has_cycle: bool,
}

impl<'a> Evidence<'a> {
    pub(crate) fn of(anomaly: &'a Anomaly) -> Self {
        Self {
            contradiction: anomaly.contradiction,
            observations: &anomaly.observations,
            has_cycle: anomaly.cycle.is_some(),
        }
    }

    pub(crate) fn is_wrong(self, operation: &Operation) -> bool {
        self.contradiction == Some(operation.index)
    }

    /// What the result of an operation of the proof shows: `has 246`, `lacks 246`.
    pub(crate) fn observed(self, operation: &Operation) -> Option<String> {
        let observation = self.observations.iter().find(|seen| seen.operation == operation.index)?;
        let parts = [("has", &observation.has), ("lacks", &observation.lacks)];
        let part = |(verb, values): (&str, &Vec<String>)| {
            let named = values.iter().take(MAX_VALUES).map(|value| shortened(value, VALUE_CHARACTERS));
            let more = if values.len() > MAX_VALUES { ", …" } else { "" };
            (!values.is_empty()).then(|| format!("{verb} {}{more}", named.collect::<Vec<_>>().join(", ")))
        };
        let parts: Vec<String> = parts.into_iter().filter_map(part).collect();
        (!parts.is_empty()).then(|| parts.join(", "))
    }

    /// The same for an operation that is not part of the proof, if its result is a list of values.
    fn observes(self, operation: &Operation) -> Option<String> {
        let element = self.observations.iter().flat_map(|seen| seen.has.iter().chain(&seen.lacks)).next()?;
        let Value::Array(list) = &operation.output else { return None };
        let is_plain = list.iter().all(|item| !item.is_array() && !item.is_object());
        let is_element = |item: &Value| item.as_str() == Some(element) || value(item) == *element;
        let verb = if list.iter().any(is_element) { "has" } else { "lacks" };
        (is_plain && operation.outcome == Outcome::Ok)
            .then(|| format!("{verb} {}", shortened(element, VALUE_CHARACTERS)))
    }

    /// The label of an operation in a drawing. The one that contradicts the others has a cross.
    pub(crate) fn label(self, operation: &Operation, with_key: bool) -> String {
        let observed = self.observed(operation).or_else(|| self.observes(operation));
        let text = observed.unwrap_or_else(|| match self.has_cycle {
            true => format!("#{} {}", operation.index, label(operation, with_key)),
            false => label(operation, with_key),
        });
        let cross = if self.is_wrong(operation) { "✕ " } else { "" };
        shortened(&format!("{cross}{text}"), LABEL_CHARACTERS)
    }
}

/// The operation whose result contradicts the others. If the verdict does not name it, it is the one that was invoked last.
pub(crate) fn decisive<'a>(anomaly: &Anomaly, operations: &'a [Operation]) -> Option<&'a Operation> {
    let named = operations.iter().find(|operation| Some(operation.index) == anomaly.contradiction);
    let recorded = operations.iter().filter(|operation| !operation.is_assumed());
    named.or_else(|| recorded.max_by_key(|operation| (operation.call, operation.index)))
}
