//! Operations as text, appended to a buffer straight from the columns of the history.
//!
//! A run of ten minutes has a million invocations and completions. Building a row for each, as [`crate::op`]
//! needs, or formatting their numbers with `write!`, takes seconds.

use checker::Anomaly;
use history::{Operation, Operations, Outcome, ValueId, Values};

use crate::op::observed;

/// The length after which an argument or a result is cut.
const VALUE_BYTES: usize = 2000;

pub(super) fn push_number(out: &mut String, number: u64) {
    out.push_str(itoa::Buffer::new().format(number));
}

/// `number` with a point before its last digits, of which there are at most nine.
pub(super) fn push_decimal(out: &mut String, number: u64, decimals: u32) {
    let one = 10_u64.pow(decimals);
    push_number(out, number / one);
    out.push('.');
    // The additional first digit keeps the leading zeros.
    out.push_str(&itoa::Buffer::new().format(one + number % one)[1..]);
}

/// `write k7 15`.
pub(super) fn push_call(out: &mut String, operations: &Operations, at: usize) {
    let names = operations.names();
    out.push_str(names.get(operations.function(at)).unwrap_or_default());

    if let Some(key) = names.get(operations.key(at)) {
        out.push(' ');
        out.push_str(key);
    }
    if !operations.input(at).is_absent() {
        out.push(' ');
        push_value(out, operations.values(), operations.input(at));
    }
}

/// ` -> 12`, `: timeout`, or nothing for an acknowledged write.
pub(super) fn push_result(out: &mut String, operations: &Operations, at: usize) {
    if operations.outcome(at) != Outcome::Ok {
        if let Some(error) = operations.get(at).error {
            out.push_str(": ");
            out.push_str(&error);
        }
    } else if !operations.output(at).is_absent() || operations.input(at).is_absent() {
        out.push_str(" -> ");
        push_value(out, operations.values(), operations.output(at));
    }
}

/// The role of an operation in a proof: `[A1]`, `[A1 contradiction: lacks 246]`.
pub(super) fn proof_mark(anomaly: &Anomaly, operations: &Operations, at: usize) -> String {
    let role = if anomaly.contradiction == Some(operations.index(at)) { " contradiction" } else { "" };

    // The verdict has what was observed, so a result with thousands of elements is not copied.
    let operation = Operation { index: operations.index(at), ..Operation::default() };
    let observed = observed(anomaly, &operation).map(|observed| format!(": {observed}"));
    format!("[{}{role}{}]", anomaly.id, observed.unwrap_or_default())
}

fn push_value(out: &mut String, values: &Values, value: ValueId) {
    let limit = out.len() + VALUE_BYTES;
    push_json(out, values, value, limit);

    if out.len() > limit {
        out.truncate(out.floor_char_boundary(limit));
        out.push('…');
    }
}

/// Stops soon after `out` is longer than `limit`.
fn push_json(out: &mut String, values: &Values, value: ValueId, limit: usize) {
    let needs_no_escapes =
        |text: &&str| text.bytes().all(|byte| byte >= b' ' && byte != b'"' && byte != b'\\');

    if let Some(number) = value.small() {
        out.push_str(itoa::Buffer::new().format(number));
    } else if let Some(elements) = values.list(value) {
        out.push('[');
        for (position, element) in elements.iter().enumerate() {
            if out.len() > limit {
                return;
            }
            if position > 0 {
                out.push(',');
            }
            push_json(out, values, *element, limit);
        }
        out.push(']');
    } else if let Some(text) = values.str(value).filter(needs_no_escapes) {
        out.push('"');
        out.push_str(text);
        out.push('"');
    } else if value.is_absent() {
        out.push_str("null");
    } else {
        out.push_str(&values.get(value).unwrap_or_default().to_string());
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::{Value, json};

    use super::*;

    fn written(value: &Value) -> String {
        let mut values = Values::default();
        let id = values.intern(value);
        let mut text = String::new();
        push_value(&mut text, &values, id);
        text
    }

    proptest! {
        #[test]
        fn values_are_json(text in "(?s).{0,8}", small: i16, large: i64, flag: bool) {
            let value = json!([["r", text, [small, large]], [], null, flag, {"a": text}]);
            prop_assert_eq!(written(&value), value.to_string());
        }
    }

    #[test]
    fn long_values_are_cut() {
        for value in [json!("é".repeat(VALUE_BYTES)), json!([vec![7; VALUE_BYTES]])] {
            let text = written(&value);
            let start = text.strip_suffix('…').unwrap();
            assert!(start.len() <= VALUE_BYTES && value.to_string().starts_with(start));
        }
    }
}
