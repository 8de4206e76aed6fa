//! Numbers that come back as text: Redis, etcd and memcached store text, so a client writes 6 and reads `"6"`.
//!
//! A text that is the usual decimal form of an integer is that integer, unless both forms were written to a key. `06`, `6.0` and
//! ` 6` remain texts. This applies to values, elements, expected values, and the keys of transactions and
//! logs. Where only texts occur, nothing is changed. Neither are the arguments of other functions, such as the accounts and amounts
//! of a bank.

use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::Value;

use crate::interned::Interned;
use crate::{Operations, ValueId, Values};

/// Functions whose arguments are written, and functions that return what was written. Other functions have arguments of several
/// parts, such as accounts and amounts, or results that were not written.
const WRITERS: [&str; 9] =
    ["write", "put", "append", "add", "remove", "insert", "broadcast", "enqueue", "push"];
const READERS: [&str; 6] = ["read", "get", "contains", "dequeue", "drain", "pop"];

/// What a value belongs to: an operation's key, a key of transactions or partition of a log, or these keys themselves.
type Place = (u32, ValueId);
const KEYS: Place = (u32::MAX, ValueId::ABSENT);

/// Converts texts to numbers where both occur. Returns an example.
pub fn unify_numbers(operations: &mut Operations) -> Option<Value> {
    let number = |text: &str| text.parse::<i64>().ok().filter(|number| number.to_string() == text);
    let texts = operations.values().texts().filter_map(|(id, text)| Some((id, number(text)?)));
    let texts: Vec<(ValueId, i64)> = texts.collect();
    if texts.is_empty() {
        return None;
    }
    let intern = |(text, number): (_, i64)| (text, operations.interned.values.intern(&number.into()));
    let mut forms = Forms { numbers: texts.into_iter().map(intern).collect(), ..Forms::default() };
    // The keys of transactions have to be equal before the values that belong to them.
    for is_of_keys in [true, false] {
        forms = Forms { numbers: forms.numbers, example: forms.example, is_of_keys, ..Forms::default() };
        for is_rewriting in [false, true] {
            forms.is_rewriting = is_rewriting;
            (0..operations.len()).for_each(|at| forms.visit_operation(operations, at));
        }
    }
    forms.example.and_then(|text| operations.values().get(text))
}

/// The forms of numbers in each place.
#[derive(Default)]
struct Forms {
    /// The numbers of texts.
    numbers: FxHashMap<ValueId, ValueId>,
    seen: FxHashSet<(Place, ValueId)>,
    written: FxHashSet<(Place, ValueId)>,
    /// Places to which numbers were written, and those to which texts were written.
    with_numbers: FxHashSet<Place>,
    with_texts: FxHashSet<Place>,
    is_of_keys: bool,
    is_rewriting: bool,
    example: Option<ValueId>,
}

impl Forms {
    fn visit_operation(&mut self, operations: &mut Operations, at: usize) {
        let (input, output, f) = (operations.input(at), operations.output(at), operations.function(at));
        let place = (operations.key(at).0, ValueId::ABSENT);
        let Interned { values, names } = &mut operations.interned;
        let [input, output] = match names.get(f).unwrap_or_default() {
            "txn" if has_steps(values, input) => {
                [input, output].map(|list| each(values, list, |values, step| self.step(values, step)))
            }
            "send" => [self.message(values, input), output],
            "poll" => [input, each(values, output, |values, message| self.message(values, message))],
            "assign" | "subscribe" => [self.value(values, KEYS, input, false), output],
            "cas" if let [expected, new] = *values.elements(input) => {
                let pair = [self.value(values, place, expected, false), self.value(values, place, new, true)];
                [values.intern_list(&pair), self.value(values, place, output, false)]
            }
            "cas" => [input, self.value(values, place, output, false)],
            // The inserts of a bank have accounts and an amount.
            "insert" if values.list(input).is_some() => return,
            f if WRITERS.contains(&f) || READERS.contains(&f) => {
                let input = self.value(values, place, input, WRITERS.contains(&f));
                // A write may return a length or a version, which says nothing about the form of values.
                let is_value = self.is_rewriting || READERS.contains(&f);
                [input, if is_value { self.value(values, place, output, false) } else { output }]
            }
            _ => return,
        };
        operations.replace_values(at, input, output);
    }

    /// A step of a transaction, such as `["w", 1, 6]` and `["send", 1, 6]`, or the messages that it polled.
    fn step(&mut self, values: &mut Values, step: ValueId) -> ValueId {
        let f = if let [f, _, _] = *values.elements(step) { values.str(f) } else { None };
        match f {
            Some("r") => self.entry(values, step, 1, false),
            Some("w" | "append" | "send") => self.entry(values, step, 1, true),
            Some(_) => step,
            None => each(values, step, |values, message| self.message(values, message)),
        }
    }

    /// A message of a log: `[partition, value]` was sent, `[partition, offset, value]` was polled.
    fn message(&mut self, values: &mut Values, message: ValueId) -> ValueId {
        let parts @ (2 | 3) = values.elements(message).len() else { return message };
        self.entry(values, message, 0, parts == 2)
    }

    /// A list of two or three parts with a key at a position, and a value that belongs to it at the end.
    fn entry(&mut self, values: &mut Values, list: ValueId, key: usize, is_written: bool) -> ValueId {
        let last = values.elements(list).len() - 1;
        let parts = &mut [ValueId::ABSENT; 3][..=last];
        parts.copy_from_slice(values.elements(list));
        parts[key] = self.value(values, KEYS, parts[key], is_written);
        parts[last] = self.value(values, (0, parts[key]), parts[last], is_written);
        values.intern_list(parts)
    }

    /// Notes the form of a value or of each element of a list, or rewrites it.
    fn value(&mut self, values: &mut Values, place: Place, value: ValueId, is_written: bool) -> ValueId {
        if values.list(value).is_some() {
            return each(values, value, |values, element| self.value(values, place, element, is_written));
        }
        if (place == KEYS) != self.is_of_keys {
            return value;
        }
        if self.is_rewriting {
            return self.form_of(place, value);
        }
        self.seen.insert((place, value));
        if is_written {
            self.written.insert((place, value));
            let is_text = values.str(value).is_some();
            if is_text { &mut self.with_texts } else { &mut self.with_numbers }.insert(place);
        }
        value
    }

    /// The number of a text, if it is the same value.
    fn form_of(&mut self, place: Place, value: ValueId) -> ValueId {
        let Some(number) = self.numbers.get(&value).copied() else { return value };
        let is_written = |form| self.written.contains(&(place, form));
        let has_only_numbers = self.with_numbers.contains(&place) && !self.with_texts.contains(&place);
        let is_same = !(is_written(value) && is_written(number))
            && (self.seen.contains(&(place, number)) || has_only_numbers);
        if is_same {
            self.example.get_or_insert(value);
        }
        if is_same { number } else { value }
    }
}

/// Converts the elements of a list one by one.
fn each(
    values: &mut Values,
    list: ValueId,
    mut convert: impl FnMut(&mut Values, ValueId) -> ValueId,
) -> ValueId {
    let mut elements = values.elements(list).to_vec();
    elements.iter_mut().for_each(|element| *element = convert(values, *element));
    if elements == values.elements(list) { list } else { values.intern_list(&elements) }
}

/// Whether all steps of a transaction begin with a function. In etcd's transactions they stand in lists of their own.
fn has_steps(values: &Values, steps: ValueId) -> bool {
    let begins = |step: &ValueId| values.elements(*step).first().is_some_and(|f| values.str(*f).is_some());
    values.list(steps).is_some_and(|steps| steps.iter().all(begins))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::import::initial::tests::history;

    /// The operations `[function, argument, result]` after the conversion.
    fn unified(rows: Value) -> (Value, Option<Value>) {
        let mut operations = history(&rows).operations;
        let example = unify_numbers(&mut operations);
        (operations.iter().map(|row| json!([row.f, row.input, row.output])).collect(), example)
    }

    #[test]
    fn texts_become_numbers_where_both_occur() {
        for rows in [
            json!([["write", 6, null], ["read", null, "6"]]),
            json!([["write", "6", null], ["read", null, 6]]),
            json!([["write", 6, null], ["cas", ["6", 7], true]]),
            json!([["add", 6, null], ["add", 7, null], ["read", null, "13"]]),
            json!([["add", 6, null], ["read", null, ["6"]]]),
            json!([["send", [0, 6], 1], ["poll", null, [["0", 1, "6"]]]]),
            json!([["txn", [["send", 0, 6], ["poll"]], [1, [["0", 1, "6"]]]]]),
            json!([["txn", [["w", 1, 6]], [["w", 1, 6]]], ["txn", [["r", "1", null]], [["r", "1", "6"]]]]),
        ] {
            let unquote = |text: String, number| text.replace(&format!("\"{number}\""), number);
            let expected = ["0", "1", "6", "13"].into_iter().fold(rows.to_string(), unquote);
            let (found, example) = unified(rows);
            assert_eq!(found.to_string(), expected);
            assert!(example.is_some_and(|example| example.is_string()));
        }
    }

    #[test]
    fn different_values_remain_different() {
        for rows in [
            json!([["write", 6, null], ["write", "6", null], ["read", null, "6"]]),
            json!([["write", 6, null], ["write", "a", null], ["read", null, "06"]]),
            json!([["insert", 6, null], ["insert", "6", null], ["read", null, [6, "6"]]]),
            json!([["put", "6", null], ["get", null, "6"]]),
            json!([["append", "1", 1], ["append", "2", 2], ["get", null, "12"]]),
            json!([["transfer", ["1", "2", 1], null], ["insert", ["2", "1", 2], null], ["read", null, {"1": 2}]]),
            json!([
                ["txn", [[], [["put", "1", "2", false]], []], [2, [true, [null]]]],
                ["range", ["1", "", 0, 0], [2, [1, [["1", "2", 2, 1]]]]]
            ]),
            // An offset is neither a value nor a partition.
            json!([["send", ["0", "1"], 0], ["poll", null, [["0", 0, "1"], ["0", 1, "2"]]]]),
            json!([["txn", [["send", "0", "1"], ["poll"]], [0, [["0", 1, "2"]]]]]),
            json!([
                ["txn", [["w", 1, 6], ["w", "1", 7]], null],
                ["txn", [["r", "1", null]], [["r", "1", 7]]]
            ]),
        ] {
            assert_eq!(unified(rows.clone()), (rows, None));
        }
    }
}
