//! Reads keys that a file has in the arguments of its operations.
//!
//! A read of a single object needs no argument. If the reads have one, it usually is their key:
//!
//! | read | its result | write | compare-and-set |
//! |---|---|---|---|
//! | `{key: "a"}` | `{key: "a", value: 1}` or `1` | `{key: "a", value: 1}` | `{key: "a", value: [1, 2]}`, `{key: "a", old: 1, new: 2}` |
//! | `"a"`, `["a"]`, `["a", null]` | `["a", 1]` or `1` | `["a", 1]` | `["a", [1, 2]]`, `["a", 1, 2]` |
//!
//! Keys are read only if all operations have such a form. Otherwise [`unexplained_read`] finds the read that a check must not ignore.

use rustc_hash::FxHashSet;
use serde_json::{Map, Value, json};

use super::key_text;
use crate::{Operation, Operations, Outcome};

/// The names of a field that has the key.
pub(super) const KEY_FIELDS: [&str; 4] = ["key", "k", "register", "object"];
const VALUE_FIELDS: [&str; 3] = ["value", "val", "v"];
/// The names of the two values of a compare-and-set.
const PAIR_FIELDS: [[&str; 2]; 3] = [["old", "new"], ["expected", "new"], ["from", "to"]];

/// Whether a function of the built-in models returns a value, and has no argument.
pub fn is_read(f: &str) -> bool {
    matches!(f, "read" | "get" | "dequeue" | "pop" | "drain")
}

/// The position of the first completed read with an argument that may change its meaning. Harmless are its key, its result, as in
/// the histories of Knossos, and the empty value of a type.
pub fn unexplained_read(operations: &Operations) -> Option<usize> {
    reads_with_arguments(operations).find(|at| {
        let Operation { input, key, .. } = operations.get(*at);
        let is_empty = [json!(0), json!(""), json!(false), json!([]), json!({})].contains(&input);
        !is_empty && key != Some(key_text(input))
    })
}

fn reads_with_arguments(operations: &Operations) -> impl Iterator<Item = usize> {
    let names = operations.names();
    operations.with_outcome(Outcome::Ok).filter(move |at| {
        let input = operations.input(*at);
        !input.is_absent()
            && input != operations.output(*at)
            && names.get(operations.function(*at)).is_some_and(is_read)
    })
}

/// Moves the keys out of the arguments and results, if the reads show that they are there. Returns whether they were.
pub fn read_keys(operations: &mut Operations) -> bool {
    if reads_with_arguments(operations).next().is_none() {
        return false;
    }

    let has_keys = |row: &Operation| result(row).is_some();
    let results = operations.iter().filter(|row| is_read(&row.f) && !row.output.is_null());
    let (keyed, plain): (Vec<Operation>, Vec<Operation>) = results.partition(has_keys);

    // A result that is the whole argument of a write has a key, but not that of its read.
    let writes = operations.iter().filter(|row| !is_read(&row.f));
    let written = FxHashSet::from_iter(writes.map(|row| row.input.to_string()));
    let is_entry =
        |row: &Operation| written.contains(&row.output.to_string()) || entry(&row.output).is_some();
    if !plain.is_empty() && (!keyed.is_empty() || plain.iter().any(is_entry)) {
        return false;
    }

    let Some(split) = operations.iter().map(split).collect::<Option<Operations>>() else { return false };
    *operations = split;
    true
}

fn split(row: Operation) -> Option<Operation> {
    let (key, input) = argument(&row).filter(|_| row.key.is_none())?;
    let output = match is_read(&row.f) {
        true => result(&row).unwrap_or_else(|| row.output.clone()),
        // Shakedown's own format keeps a completion that repeats the argument.
        false if row.output == row.input => {
            if row.f == "cas" {
                true.into()
            } else {
                Value::Null
            }
        }
        false => row.output.clone(),
    };
    Some(Operation { key: Some(key_text(key)), input, output, ..row })
}

/// The key of an operation, and the rest of its argument.
fn argument(row: &Operation) -> Option<(Value, Value)> {
    let has_value = !is_read(&row.f) && row.f != "delete";
    let (key, value) = match &row.input {
        Value::Object(_) => entry(&row.input)?,
        Value::Array(parts) => match &parts[..] {
            [key] => (key.clone(), Value::Null),
            [key, value] => (key.clone(), value.clone()),
            [key, old, new] if row.f == "cas" => (key.clone(), json!([old, new])),
            _ => return None,
        },
        key => (key.clone(), Value::Null),
    };

    let is_complete = if row.f == "cas" { value.is_array() } else { value.is_null() != has_value };
    ((key.is_string() || key.is_number()) && is_complete).then_some((key, value))
}

/// The value in a result that repeats the key of its read.
fn result(row: &Operation) -> Option<Value> {
    let (key, value) = match row.output.as_array().map(Vec::as_slice) {
        Some([key, value]) => (key.clone(), value.clone()),
        _ => entry(&row.output)?,
    };
    (key == argument(row)?.0).then_some(value)
}

/// The key and the value of a map that has nothing else.
fn entry(map: &Value) -> Option<(Value, Value)> {
    let mut fields: Map<String, Value> = map.as_object()?.clone();
    let key = KEY_FIELDS.iter().find_map(|name| fields.remove(*name))?;

    let pair = |[old, new]: &[&str; 2]| Some(json!([fields.get(*old)?, fields.get(*new)?]));
    let value = match fields.len() {
        0 => Value::Null,
        1 => VALUE_FIELDS.iter().find_map(|name| fields.get(*name))?.clone(),
        2 => PAIR_FIELDS.iter().find_map(pair)?,
        _ => return None,
    };
    Some((key, value))
}

/// Whether an unknown field of these invocations behaves like a key: all have it, neither the client nor the function determines it,
/// and a value returns after another one, unlike a time or the number of a request.
pub(super) fn behaves_like_key(invocations: &[&Map<String, Value>], field: &str) -> bool {
    let is_name =
        |row: &&Map<String, Value>| row.get(field).is_some_and(|value| value.is_string() || value.is_i64());
    if !invocations.iter().all(is_name) {
        return false;
    }

    let distinct = |names: &[&str]| {
        let values =
            |row: &Map<String, Value>| Value::from_iter(names.iter().map(|name| row.get(*name).cloned()));
        FxHashSet::from_iter(invocations.iter().map(|row| values(row).to_string())).len()
    };
    let is_free = |others: &[&str]| distinct(&[others, &[field]].concat()) > distinct(others);
    let runs = invocations.chunk_by(|one, next| one[field] == next[field]).count();

    // A duration or a random number seldom repeats.
    let values = distinct(&[field]);
    let repeats = runs > values && 3 * values <= 2 * invocations.len();
    repeats && is_free(&["process", "client", "worker"]) && is_free(&["f"])
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Of `[function, argument, result]`.
    fn operations(rows: &str) -> Operations {
        let rows: Vec<Value> = serde_json::from_str(rows).unwrap();
        let operation = |(index, row): (u64, Value)| Operation {
            index,
            f: row[0].as_str().unwrap().to_owned(),
            input: row[1].clone(),
            output: row[2].clone(),
            outcome: Outcome::Ok,
            ..Operation::default()
        };
        (0..).zip(rows).map(operation).collect()
    }

    #[test]
    fn keys_are_read_in_each_form() {
        for rows in [
            r#"[["write",["a",1]],["cas",["a",1,2],true],["read","a",["a",2]]]"#,
            r#"[["write",["a",1]],["cas",["a",[1,2]],true],["read",["a"],2]]"#,
            r#"[["write",["a",1],["a",1]],["cas",["a",1,2],["a",1,2]],["read",["a",null],["a",2]]]"#,
            r#"[["write",{"key":"a","value":1}],["cas",{"key":"a","value":[1,2]},true],["read",{"key":"a"},{"key":"a","value":2}]]"#,
            r#"[["write",{"k":"a","v":1}],["cas",{"k":"a","old":1,"new":2},true],["read","a",2]]"#,
        ] {
            let mut operations = operations(rows);
            assert!(read_keys(&mut operations), "{rows}");

            let read = Value::from_iter(operations.iter().map(|row| json!([row.key, row.input, row.output])));
            assert_eq!(read, json!([["a", 1, null], ["a", [1, 2], true], ["a", null, 2]]), "{rows}");
        }
    }

    #[test]
    fn argument_of_another_form_is_unexplained() {
        for rows in [
            r#"[["write",1],["read","a",1]]"#,
            r#"[["write",["b",1]],["read","a",["b",1]]]"#,
            r#"[["write",{"key":"b","value":1}],["read",{"key":"a"},{"key":"b","value":1}]]"#,
            r#"[["write",{"key":"a","value":1}],["read",{"key":"a","at":7},1]]"#,
            r#"[["write",{"id":"a","value":1}],["read",{"id":"a"},1]]"#,
            r#"[["enqueue",1],["dequeue","jobs",1]]"#,
        ] {
            let mut operations = operations(rows);
            assert!(!read_keys(&mut operations), "{rows}");
            assert_eq!(unexplained_read(&operations), Some(1), "{rows}");
        }
    }

    #[test]
    fn result_or_an_empty_value_is_no_key() {
        for rows in [r#"[["write",[0,1]],["read",[0,1],[0,1]]]"#, r#"[["write",[1,2]],["read",0,[1,2]]]"#] {
            let mut operations = operations(rows);
            assert!(!read_keys(&mut operations), "{rows}");
            assert_eq!(unexplained_read(&operations), None, "{rows}");
        }
    }
}
