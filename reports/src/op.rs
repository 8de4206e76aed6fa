//! Operations as text: short labels for diagrams, and rows for tables.
//!
//! An anomaly says which of its operations contradicts the others, and which value matters in a long result.

use checker::Anomaly;
use history::{Operation, Outcome};
use serde_json::Value;

use crate::commands::Execution;
use crate::evidence::Evidence;
use crate::evidence::terms::{GAP, Terms};
use crate::text::{abridged, clip, or_dash, plural, shortened, span, stamp, unquoted};

/// The maximum length of a value in a table, in characters.
const VALUE_CHARACTERS: usize = 160;
/// The maximum length of a transaction in a label, in characters.
const TRANSACTION_CHARACTERS: usize = 32;
/// The maximum length of the name of a command in a label, in characters.
const COMMAND_CHARACTERS: usize = 22;

/// The maximum length of an operation in a terminal if its result is an excerpt, in characters.
const EXCERPT_CHARACTERS: usize = 80;

/// Longer lists are shortened in labels.
const BRIEF_ITEMS: usize = 3;
/// How many values of an observation are named.
const MAX_VALUES: usize = 3;
/// The maximum length of such a value, and of a label, in characters.
const ELEMENT_CHARACTERS: usize = 24;
const LABEL_CHARACTERS: usize = 32;

/// One row of a table of operations.
pub(crate) struct OpRow {
    /// The index of the invocation.
    pub(crate) index: u64,
    pub(crate) process: String,
    pub(crate) node: String,
    pub(crate) function: String,
    pub(crate) key: String,
    pub(crate) input: String,
    /// The observed value, or a description if there is none.
    pub(crate) output: String,
    /// Whether `output` is a value.
    pub(crate) observed: bool,
    /// Whether it contradicts the other operations.
    pub(crate) is_wrong: bool,
    pub(crate) start: String,
    pub(crate) end: String,
    pub(crate) duration: String,
    pub(crate) outcome: &'static str,
    /// Why the operation failed, or why its outcome is unknown.
    pub(crate) error: String,
    /// Whether it belongs to the final phase.
    pub(crate) is_final: bool,
    /// Whether it is an assumed initial value instead of a recorded operation.
    pub(crate) is_assumed: bool,
    /// Its lines in the history file, if known.
    pub(crate) lines: String,
}

impl OpRow {
    /// The row of an operation of an anomaly, which may say what matters in a long result.
    pub(crate) fn with(evidence: &Evidence<'_>, operation: &Operation) -> Self {
        let anomaly = evidence.anomaly;
        let mut row = Self { is_wrong: is_wrong(anomaly, operation), ..Self::of(operation) };
        if let Some(observed) = observed(anomaly, operation) {
            let values =
                operation.output.as_array().map(|list| format!(" ({})", plural(list.len(), "value")));
            (row.output, row.observed) = (observed + &values.unwrap_or_default(), false);
        } else if row.observed
            && let Some(excerpt) = excerpt(&evidence.terms, operation, VALUE_CHARACTERS)
        {
            row.output = clip(&with_bare_gaps(&excerpt.to_string()), VALUE_CHARACTERS);
        }
        row
    }

    pub(crate) fn of(operation: &Operation) -> Self {
        let row = Self::of_request(operation);
        match Execution::of(operation) {
            Some(execution) => {
                Self { output: execution.status, observed: false, error: String::new(), ..row }
            }
            None => row,
        }
    }

    fn of_request(operation: &Operation) -> Self {
        let is_assumed = operation.is_assumed();
        let recorded = |text: Option<String>| or_dash(text.filter(|_| !is_assumed));
        let output = match operation.outcome {
            _ if is_assumed => "the initial value".to_owned(),
            Outcome::Ok if observes(operation) => clip(&operation.output.to_string(), VALUE_CHARACTERS),
            Outcome::Ok => "acknowledged".to_owned(),
            Outcome::Fail => "no effect".to_owned(),
            Outcome::Info => "unknown".to_owned(),
        };
        Self {
            index: operation.index,
            process: recorded(Some(operation.process.to_string())),
            node: or_dash(operation.node.as_ref().map(|node| clip(&node.0, 40))),
            function: clip(&operation.f, 40),
            key: or_dash(operation.key.as_deref().map(|key| clip(key, 60))),
            input: or_dash(
                (!operation.input.is_null()).then(|| clip(&operation.input.to_string(), VALUE_CHARACTERS)),
            ),
            output,
            observed: observes(operation),
            is_wrong: false,
            start: recorded(Some(stamp(operation.call))),
            end: recorded(Some(operation.ret.map_or_else(|| "unknown".to_owned(), stamp))),
            duration: recorded(operation.ret.map(|ret| span(ret - operation.call))),
            outcome: operation.outcome.name(),
            error: operation.error.as_deref().map_or_else(String::new, |error| clip(error, VALUE_CHARACTERS)),
            is_final: operation.is_final,
            is_assumed,
            lines: String::new(),
        }
    }
}

/// Whether an operation was acknowledged and returned a value.
fn observes(operation: &Operation) -> bool {
    operation.outcome == Outcome::Ok && (!operation.output.is_null() || operation.input.is_null())
}

/// An operation and its result for a terminal: `write 15`, `read → 12`, `cas 1 → 2, not matched`.
pub(crate) fn describe(operation: &Operation) -> String {
    if let Some(execution) = Execution::of(operation) {
        return format!("{}: {}", operation.f, execution.status);
    }

    let shown = |v: &Value| if v.is_null() { "nothing".to_owned() } else { v.to_string() };
    let key = operation.key.as_deref().map_or_else(String::new, |key| format!("{}: ", shortened(key, 12)));
    let outcome = match operation.outcome {
        _ if operation.is_assumed() => ", the assumed initial value",
        Outcome::Ok => "",
        Outcome::Fail => ", failed",
        Outcome::Info => ", outcome unknown",
    };
    let call = match &operation.input {
        Value::Array(pair) if operation.f == "cas" && pair.len() == 2 => {
            format!("cas {} → {}", shown(&pair[0]), shown(&pair[1]))
        }
        _ if is_transaction(operation) => transaction(operation, Value::to_string),
        Value::Null => operation.f.clone(),
        input => format!("{} {input}", operation.f),
    };
    let result = match &operation.output {
        _ if is_transaction(operation) || operation.outcome != Outcome::Ok => String::new(),
        Value::Bool(true) if operation.f == "cas" => ", matched".to_owned(),
        Value::Bool(false) if operation.f == "cas" => ", not matched".to_owned(),
        output if observes(operation) => format!(" → {}", shown(output)),
        _ => String::new(),
    };
    format!("{key}{call}{result}{outcome}")
}

/// Like [`describe`], shortened to `limit` characters or to the part of the result that the anomaly is about.
pub(crate) fn describe_within(evidence: &Evidence<'_>, operation: &Operation, limit: usize) -> String {
    let whole = describe(operation);
    if whole.chars().count() <= limit {
        return whole;
    }

    let with_output = |output| with_bare_gaps(&describe(&Operation { output, ..operation.clone() }));
    let text = if is_transaction(operation) {
        with_bare_gaps(&describe(&steps_on_keys(&evidence.terms, operation)))
    } else if let Some(observed) = observed(evidence.anomaly, operation) {
        format!("{} ({observed})", with_output(GAP.into()))
    } else if let Some(excerpt) = excerpt(&evidence.terms, operation, 0) {
        with_output(excerpt)
    } else {
        return shortened(&whole, limit);
    };
    shortened(&text, EXCERPT_CHARACTERS)
}

/// A transaction with gaps in place of the steps on other keys than those of an anomaly.
fn steps_on_keys(terms: &Terms, operation: &Operation) -> Operation {
    let steps = operation.input.as_array().map_or(&[][..], Vec::as_slice);
    let is_on_key = |step: &Value| terms.keys.contains(&unquoted(&step[1]));
    let has_key = steps.iter().any(is_on_key);
    let gap = Value::from(vec![GAP]);

    let mut inputs = Vec::new();
    let mut outputs = Vec::new();
    for (position, step) in steps.iter().enumerate() {
        // A poll has no key.
        if !has_key || is_on_key(step) || step[1].is_null() {
            inputs.push(step.clone());
            outputs.push(terms.excerpt(&operation.output[position]));
        } else if inputs.last() != Some(&gap) {
            inputs.push(gap.clone());
            outputs.push(gap.clone());
        }
    }
    Operation { input: inputs.into(), output: outputs.into(), ..operation.clone() }
}

/// The parts of a result that contain the values of an anomaly, if it is longer than `limit` characters.
fn excerpt(terms: &Terms, operation @ Operation { output, .. }: &Operation, limit: usize) -> Option<Value> {
    if output.to_string().chars().count() <= limit {
        return None;
    }
    if is_transaction(operation) {
        return Some(steps_on_keys(terms, operation).output);
    }
    terms.occur_in(output).then(|| terms.excerpt(output))
}

/// The gaps of an excerpt are JSON strings, but must not look like values.
fn with_bare_gaps(text: &str) -> String {
    text.replace(&format!("\"{GAP}\""), GAP)
}

/// A label such as `w 15`, `r → 12` or `cas 1→2 ✗`, after the key if `with_key`.
fn label(operation: &Operation, with_key: bool) -> String {
    let key = operation.key.as_deref().filter(|_| with_key);
    let key = key.map_or_else(String::new, |key| format!("{}: ", shortened(key, 10)));
    let outcome = match operation.outcome {
        _ if operation.is_assumed() => " (assumed)",
        Outcome::Ok => "",
        Outcome::Fail => " failed",
        Outcome::Info => " ?",
    };
    format!("{key}{}{outcome}", body(operation))
}

/// A value for a label. Of a long list only the end remains, where elements are appended.
fn brief(of: &Value) -> String {
    match of {
        Value::Array(items) if items.len() > BRIEF_ITEMS && !items.iter().any(Value::is_array) => {
            format!("[…,{}]", items[items.len() - 1])
        }
        _ => of.to_string(),
    }
}

fn body(operation @ Operation { input, output, .. }: &Operation) -> String {
    if Execution::of(operation).is_some() {
        return abridged(&operation.f, COMMAND_CHARACTERS);
    }

    let short = |v: &Value| abridged(&brief(v), 14);
    let f = match (operation.f.as_str(), input) {
        ("cas", Value::Array(pair)) if pair.len() == 2 => {
            let mark = output.as_bool().map_or("", |matched| if matched { " ✓" } else { " ✗" });
            return format!("cas {}→{}{mark}", short(&pair[0]), short(&pair[1]));
        }
        _ if is_transaction(operation) => {
            return shortened(&transaction(operation, brief), TRANSACTION_CHARACTERS);
        }
        ("read", _) => "r",
        ("write", _) => "w",
        (other, _) => &shortened(other, 14),
    };
    let call = if input.is_null() { f.to_owned() } else { format!("{f} {}", short(input)) };
    if observes(operation) { format!("{call} → {}", short(output)) } else { call }
}

/// Whether an operation is a list of micro-operations. Assumed initial values of several keys are one too.
pub(crate) fn is_transaction(operation: &Operation) -> bool {
    // The transactions of etcd have conditions, and are shown as they are.
    let has_steps =
        operation.input.as_array().is_some_and(|steps| steps.iter().all(|step| step[0].is_string()));
    operation.f == "txn" && has_steps || operation.is_assumed() && operation.f == "initial"
}

/// The micro-operations of a transaction, with what they returned if known: `r x 3, append y 7`, `send p 7 → 2, poll → []`.
fn transaction(operation: &Operation, shown: fn(&Value) -> String) -> String {
    let step = |(position, step): (usize, &Value)| {
        let result = &operation.output[position];
        // A result is the step with the value that it read, or stands alone.
        let is_step = result[0] == step[0];
        let parts = if is_step { result } else { step }.as_array().map_or(&[][..], Vec::as_slice);
        let text = |(part, of): (usize, &Value)| if part < 2 { unquoted(of) } else { shown(of) };
        let text = parts.iter().enumerate().map(text).collect::<Vec<_>>().join(" ");
        if is_step || result.is_null() { text } else { format!("{text} → {}", shown(result)) }
    };
    let steps: Vec<String> = operation.input.as_array().into_iter().flatten().enumerate().map(step).collect();
    steps.join(", ")
}

/// Whether the result of an operation contradicts the others.
pub(crate) fn is_wrong(anomaly: &Anomaly, operation: &Operation) -> bool {
    anomaly.contradiction == Some(operation.index)
}

/// What the result of an operation of the proof shows: `has 246`, `lacks 246`.
pub(crate) fn observed(anomaly: &Anomaly, operation: &Operation) -> Option<String> {
    let observation = anomaly.observations.iter().find(|seen| seen.operation == operation.index)?;
    let parts = [("lacks", &observation.lacks), ("has", &observation.has)];
    let part = |(verb, values): (&str, &Vec<String>)| {
        let named = values.iter().take(MAX_VALUES).map(|value| abridged(value, ELEMENT_CHARACTERS));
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
fn has_subject(anomaly: &Anomaly, operation: &Operation) -> Option<String> {
    // A verdict has only the beginning of a long value, which does not identify it.
    let element = subject(anomaly).filter(|element| !element.ends_with('…'))?;
    let Value::Array(list) = &operation.output else { return None };
    let is_plain = list.iter().all(|item| !item.is_array() && !item.is_object());
    let is_element = |item: &Value| item.as_str() == Some(element) || item.to_string().as_str() == element;
    let verb = if list.iter().any(is_element) { "has" } else { "lacks" };
    (is_plain && operation.outcome == Outcome::Ok)
        .then(|| format!("{verb} {}", abridged(element, ELEMENT_CHARACTERS)))
}

/// The label of an operation in a drawing. The one that contradicts the others has a cross.
pub(crate) fn label_in(anomaly: &Anomaly, operation: &Operation, with_key: bool) -> String {
    let observed = observed(anomaly, operation).or_else(|| has_subject(anomaly, operation));
    let text = observed.unwrap_or_else(|| match anomaly.cycle.is_some() {
        // A cycle shows the operations by their numbers.
        true => format!("#{} {}", operation.index, label(operation, with_key)),
        false => label(operation, with_key),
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

/// An acknowledged read of nothing. Tests change what matters to them.
#[cfg(test)]
pub(crate) fn example() -> Operation {
    let (process, ret) = (history::Process(1), Some(history::Nanos(1)));
    Operation { process, f: "read".into(), ret, outcome: Outcome::Ok, ..Operation::default() }
}

#[cfg(test)]
mod tests {
    use history::Process;
    use serde_json::json;

    use super::*;

    fn operation(f: &str, input: Value, output: Value, outcome: Outcome) -> Operation {
        Operation { f: f.into(), key: Some("x".into()), input, output, outcome, ..example() }
    }

    #[test]
    fn description_includes_the_result() {
        let of = |f, input, output, outcome| describe(&operation(f, input, output, outcome));
        assert_eq!(of("write", json!(15), Value::Null, Outcome::Ok), "x: write 15");
        assert_eq!(of("read", Value::Null, Value::Null, Outcome::Ok), "x: read → nothing");
        assert_eq!(of("cas", json!([1, 2]), json!(false), Outcome::Ok), "x: cas 1 → 2, not matched");
        assert_eq!(of("add", json!(7), Value::Null, Outcome::Info), "x: add 7, outcome unknown");
        let assumed = Operation {
            process: Process::ASSUMED,
            key: None,
            ..operation("write", json!(0), Value::Null, Outcome::Ok)
        };
        assert_eq!(describe(&assumed), "write 0, the assumed initial value");
    }

    #[test]
    fn label_includes_the_observed_value() {
        let of = |f, input, output, outcome| label(&operation(f, input, output, outcome), false);
        assert_eq!(of("write", json!(15), Value::Null, Outcome::Ok), "w 15");
        assert_eq!(of("read", Value::Null, json!(12), Outcome::Ok), "r → 12");
        assert_eq!(of("read", Value::Null, Value::Null, Outcome::Ok), "r → null");
        assert_eq!(of("cas", json!([1, 2]), json!(false), Outcome::Ok), "cas 1→2 ✗");
        assert_eq!(of("add", json!(7), Value::Null, Outcome::Info), "add 7 ?");
        let transaction = json!([["r", "l", [1, 2]], ["append", "l", 7]]);
        assert_eq!(of("txn", transaction.clone(), transaction, Outcome::Ok), "r l [1,2], append l 7");
        let polled = json!([2, [["p", 0, 7]]]);
        let sent = operation("txn", json!([["send", "p", 8], ["poll"]]), polled, Outcome::Info);
        assert_eq!(describe(&sent), r#"x: send p 8 → 2, poll → [["p",0,7]], outcome unknown"#);
        assert_eq!(label(&operation("read", Value::Null, json!(1), Outcome::Ok), true), "x: r → 1");
        let long = json!([["r", "l", [1, 2, 3, 4]]]);
        assert_eq!(of("txn", long.clone(), long, Outcome::Ok), "r l […,4]");
    }
}
