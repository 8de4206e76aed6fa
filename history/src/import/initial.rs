//! Derives the state in which a history of another tool begins.
//!
//! In Knossos it is a parameter of the model, `(cas-register 0)`, and not part of the file. Here objects are empty at first. So what
//! was observed before any operation can have written it is assumed to be the initial state of its key.
//! Without the assumption such a history would always be a violation, so a valid history never becomes a violation.
//!
//! The state is written by operations of [`Process::ASSUMED`] before all others.

use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::{Value, json};

use crate::{History, NameId, Nanos, Operation, Operations, Outcome, Process, ValueId, Values};

/// Keys with their initial values. The key is `null` if the history has only one object.
pub type InitialState = Vec<(Value, Value)>;

/// Derives the initial state of a model (see `shakedown list models`) and writes it. Returns what cannot be explained otherwise, in
/// the order in which it was observed.
pub fn assume_initial_state(history: &mut History, model: &str) -> InitialState {
    let operations = &history.operations;
    let state = match model {
        "register" | "kv" => of_registers(operations),
        "counter" | "set" | "append-list" => of_collections(operations),
        "list-append" => of_appended_lists(operations),
        "rw-register" => return write_initial_values(history),
        _ => Vec::new(),
    };
    write_initial_state(history, model, &state);
    state
}

/// The initial values of registers that only failed writes keep [`assume_initial_state`] from assuming: each was either there
/// at the beginning, or is the effect of an operation that must have none.
#[doc(hidden)]
pub fn initial_values_behind_failures(operations: &Operations) -> InitialState {
    let is_aborted = |row: &Operation| row.outcome == Outcome::Fail || row.f == "cas" && row.output == false;
    let others: Operations = operations.iter().filter(|row| !is_aborted(row)).collect();
    of_registers(&others)
}

/// Writes a known initial state.
pub fn write_initial_state(history: &mut History, model: &str, state: &[(Value, Value)]) {
    let (f, step) = match model {
        "register" => ("write", None),
        "kv" => ("put", None),
        "counter" | "set" => ("add", None),
        "append-list" => ("append", None),
        "list-append" if !state.is_empty() => ("txn", Some("append")),
        "rw-register" => ("initial", Some("w")),
        _ => return,
    };
    let mut writes = Vec::new();
    for (key, value) in state.iter().filter(|(_, value)| step.is_some() || !value.is_null()) {
        let elements = value.as_array().filter(|_| matches!(model, "set" | "append-list" | "list-append"));
        let parts = elements.map_or(std::slice::from_ref(value), Vec::as_slice);
        writes.extend(parts.iter().map(|part| (key, part.clone())));
    }
    if step.is_some() {
        writes = vec![(&Value::Null, writes.iter().map(|(key, part)| json!([step, key, part])).collect())];
    }
    prepend(history, f, writes);
}

/// The micro-operations `[function, key, value]` of a transaction that have this function, as pairs of key and value.
fn steps(values: &Values, list: ValueId, function: &str) -> impl Iterator<Item = (ValueId, ValueId)> {
    values.elements(list).iter().filter_map(move |step| match values.list(*step)? {
        &[f, key, value] if values.str(f) == Some(function) => Some((key, value)),
        _ => None,
    })
}

/// Adds operations before all others, one after the other.
fn prepend(history: &mut History, f: &str, writes: Vec<(&Value, Value)>) {
    if writes.is_empty() {
        return;
    }
    let rows = history.operations.iter();
    // Operations with equal times are concurrent. Line numbers are large, so they do not change.
    let taken = writes.len() as u64;
    let earliest = (0..rows.len()).map(|at| history.operations.call(at).0).min().unwrap_or(taken);
    let shift = Nanos(taken.saturating_sub(earliest));
    // Completions after the last invocation have larger indices.
    let next_index = rows.clone().next_back().map_or(0, |row| row.index + rows.len() as u64 + 1);
    let first = (0..).zip(writes).map(|(at, (key, input))| Operation {
        index: next_index + at,
        process: Process::ASSUMED,
        f: f.to_owned(),
        key: key.as_str().map(str::to_owned),
        input,
        intended: Nanos(at),
        call: Nanos(at),
        ret: Some(Nanos(at)),
        outcome: Outcome::Ok,
        ..Operation::default()
    });
    let later =
        rows.map(|row| Operation { call: row.call + shift, ret: row.ret.map(|ret| ret + shift), ..row });
    history.operations = later.chain(first).collect();
}

/// A value that an operation observed: the end and the position of the operation, and the value.
type Observation = (Nanos, usize, ValueId);

/// The earliest of some times; without any, it is later than all times.
struct Earliest(Nanos);

impl Default for Earliest {
    fn default() -> Self {
        Self(Nanos(u64::MAX))
    }
}

impl Earliest {
    fn add(&mut self, time: Nanos) {
        self.0 = self.0.min(time);
    }
}

/// The keys with their initial values, in the order in which these were observed. `name` gives the key with an id.
fn state(values: &Values, mut found: Vec<(Observation, u32)>, name: &dyn Fn(u32) -> Value) -> InitialState {
    found.sort();
    found.into_iter().map(|((.., value), key)| (name(key), values.get(value).unwrap_or_default())).collect()
}

/// What is known about a register before its first changes.
#[derive(Default)]
struct Register {
    /// The first call that may have written a value.
    attempts: FxHashMap<ValueId, Earliest>,
    /// The first end of an operation that has certainly changed it.
    changed: Earliest,
    /// The first call that may have changed the value in another way: by appending to it or deleting it.
    edited: Earliest,
    observed: Vec<Observation>,
}

/// The initial values of registers and of the keys of a key-value store.
///
/// A value is the initial one of a key if it was read before a change of that key can have been acknowledged, and before anyone tried
/// to write it there. A key that was found empty before any deletion has none. Where no value is written to two keys, a value of
/// another key that was written before is not an initial one either: it was read from the wrong key.
fn of_registers(operations: &Operations) -> InitialState {
    let (mut keys, mut writers) = (FxHashMap::<u32, Register>::default(), FxHashMap::default());
    let (values, mut are_unique) = (operations.values(), true);
    for at in 0..operations.len() {
        let (NameId(key), call, ret) = (operations.key(at), operations.call(at), operations.ret(at));
        let (f, input, output) = (operations.function_name(at), operations.input(at), operations.output(at));
        let has_changed = operations.is_ok(at) && !matches!(f, "read" | "get") && output != ValueId::FALSE;
        let (observed, written) = match f {
            "read" | "get" => (operations.is_ok(at).then_some(&output), None),
            "write" | "put" => (None, Some(&input)),
            "cas" => (values.elements(input).first().filter(|_| has_changed), values.elements(input).get(1)),
            _ => (None, None),
        };
        let register = keys.entry(key).or_default();
        if let Some(&written) = written.filter(|_| observed != written) {
            register.attempts.entry(written).or_default().add(call);
            let (first, owner) = writers.entry(written).or_insert((call, key));
            *first = call.min(*first);
            are_unique &= *owner == key;
        }
        if matches!(f, "append" | "delete") {
            register.edited.add(call);
        }
        if let Some(ret) = ret.filter(|_| has_changed) {
            register.changed.add(ret);
        }
        register.observed.extend(ret.zip(observed).map(|(ret, value)| (ret, at, *value)));
    }
    let initial = |(key, register): (u32, Register)| {
        let mut early = register.observed.iter().copied().filter(|(ret, ..)| *ret < register.edited.0);
        let is_initial = |(ret, at, value): &Observation| {
            let is_unwritten = register.attempts.get(value).is_none_or(|attempt| *ret < attempt.0);
            let is_untouched = operations.call(*at) <= register.changed.0;
            let is_of_another = |(first, owner): &(Nanos, u32)| are_unique && first <= ret && *owner != key;
            is_unwritten && is_untouched && !writers.get(value).is_some_and(is_of_another)
        };
        let first = early.clone().filter(is_initial).min()?;
        early.all(|(.., value)| !value.is_absent()).then_some((first, key))
    };
    let name = |key| operations.names().get(NameId(key)).into();
    state(values, keys.into_iter().filter_map(initial).collect(), &name)
}

/// The changes and the reads of a counter, set or list.
#[derive(Default)]
struct Collection {
    changed: Earliest,
    added: Vec<ValueId>,
    first_read: Option<Observation>,
    reads: Vec<ValueId>,
}

impl Collection {
    fn change(&mut self, call: Nanos, element: ValueId) {
        self.changed.add(call);
        self.added.push(element);
    }

    fn read(&mut self, read @ (_, _, value): Observation) {
        self.first_read = Some(self.first_read.map_or(read, |first| first.min(read)));
        self.reads.push(value);
    }

    /// The initial state of counters, sets and lists: what a read returned that ended before the first change of its key began, even if
    /// that change failed.
    ///
    /// Without such a read they begin empty. A list that was later read without its first elements has no initial state, and neither has
    /// one whose elements someone tried to append.
    fn initial(&self, values: &Values, is_list: bool) -> Option<Observation> {
        let first @ (_, _, value) = self.first_read.filter(|(ret, ..)| *ret < self.changed.0)?;
        let is_empty =
            value.is_absent() || values.integer(value) == Some(0) || values.list(value) == Some(&[]);
        let elements = values.elements(value);
        let is_list_like = !is_list
            || self.reads.iter().all(|read| values.elements(*read).starts_with(elements))
                && !elements.iter().any(|element| self.added.contains(element));
        (!is_empty && is_list_like).then_some(first)
    }
}

/// The initial state of counters, sets and append-only lists.
fn of_collections(operations: &Operations) -> InitialState {
    let (mut keys, mut is_list) = (FxHashMap::<u32, Collection>::default(), false);
    for at in 0..operations.len() {
        let (object, f) = (keys.entry(operations.key(at).0).or_default(), operations.function_name(at));
        if !matches!(f, "read" | "contains") {
            is_list |= f == "append";
            object.change(operations.call(at), operations.input(at));
        } else if let Some(ret) = operations.ret(at).filter(|_| f == "read" && operations.is_ok(at)) {
            object.read((ret, at, operations.output(at)));
        }
    }
    let (values, names) = (operations.values(), operations.names());
    let found = keys.iter().filter_map(|(key, object)| Some((object.initial(values, is_list)?, *key)));
    state(values, found.collect(), &|key| names.get(NameId(key)).into())
}

/// The initial lists of keys in transactions.
fn of_appended_lists(operations: &Operations) -> InitialState {
    let (mut keys, values) = (FxHashMap::<u32, Collection>::default(), operations.values());
    for at in 0..operations.len() {
        for (key, element) in steps(values, operations.input(at), "append") {
            keys.entry(key.0).or_default().change(operations.call(at), element);
        }
        let Some(ret) = operations.ret(at) else { continue };
        for (key, list) in reads(operations, at) {
            keys.entry(key.0).or_default().read((ret, at, list));
        }
    }
    let found = keys.iter().filter_map(|(key, list)| Some((list.initial(values, true)?, *key)));
    state(values, found.collect(), &|key| values.get(ValueId(key)).unwrap_or_default())
}

/// Adds an operation `initial` before all others, whose argument is a list of `["w", key, value]` with the initial values.
/// Returns keys and values, in the order in which they were read. The list is empty if no initial values are needed to explain
/// the history.
///
/// The first value that was read from a key and that no transaction wrote is assumed to be the initial one. All further unwritten
/// values remain anomalies. A key that was also read as absent has no initial value. Where no value is written to two keys, a value
/// of another key that was written before is not an initial one.
pub fn write_initial_values(history: &mut History) -> Vec<(Value, Value)> {
    let operations = &history.operations;
    let (mut written, mut empty) = (FxHashSet::default(), FxHashSet::default());
    let (mut owners, mut are_unique) = (FxHashMap::default(), true);
    for at in 0..operations.len() {
        for (key, value) in steps(operations.values(), operations.input(at), "w") {
            written.insert((key, value));
            are_unique &= owners.entry(value).or_insert((operations.call(at), key)).1 == key;
        }
        empty.extend(reads(operations, at).filter(|(_, value)| value.is_absent()).map(|(key, _)| key));
    }
    let mut first = FxHashMap::default();
    for at in 0..operations.len() {
        for (key, value) in reads(operations, at) {
            let is_earlier = |(call, owner): &(Nanos, ValueId)| *owner != key && *call < operations.call(at);
            let is_of_another = are_unique && owners.get(&value).is_some_and(is_earlier);
            if !empty.contains(&key) && !written.contains(&(key, value)) && !is_of_another {
                let read = (operations.ret(at), at, key, value);
                first.entry(key).and_modify(|first| *first = read.min(*first)).or_insert(read);
            }
        }
    }
    let mut found: Vec<_> = first.into_values().collect();
    found.sort();
    let json = |id| operations.values().get(id).unwrap_or_default();
    let state: InitialState = found.into_iter().map(|(.., key, value)| (json(key), json(value))).collect();
    if !state.is_empty() {
        write_initial_state(history, "rw-register", &state);
    }
    state
}

/// The keys and values that a committed transaction read.
fn reads(operations: &Operations, at: usize) -> impl Iterator<Item = (ValueId, ValueId)> {
    let result = if operations.is_ok(at) { operations.output(at) } else { ValueId::ABSENT };
    steps(operations.values(), result, "r")
}

/// Whether a read returned an element, or a sum, that the operations of the history cannot explain. The object may then not have been
/// empty at the beginning.
pub fn has_unexplained_state(operations: &Operations) -> bool {
    let values = operations.values();
    let is = |at: usize, name: &str| operations.function_name(at) == name;
    let (mut added, mut sums) = (FxHashSet::default(), FxHashMap::<_, i64>::default());
    for at in (0..operations.len()).filter(|at| !is(*at, "read")) {
        let (key, input) = (operations.key(at), operations.input(at));
        added.extend(values.elements(input).iter().filter_map(|step| values.elements(*step).get(2).copied()));
        added.insert(input);
        let amount = values.integer(input).unwrap_or(0).max(0);
        sums.entry(key).and_modify(|sum| *sum = sum.saturating_add(amount)).or_insert(amount);
    }
    operations.with_outcome(Outcome::Ok).any(|at| {
        let list = values.elements(operations.output(at));
        let mut elements = list.iter().flat_map(|step| match values.list(*step) {
            Some(&[_, _, read]) => values.elements(read),
            _ => std::slice::from_ref(step),
        });
        let sum = sums.get(&operations.key(at)).copied().unwrap_or(0);
        let is_sum = is(at, "read") && values.integer(operations.output(at)).is_some_and(|read| read > sum);
        is_sum || elements.any(|element| !added.contains(element))
    })
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// The history of the operations `[function, argument, result, key, outcome]`. Without an outcome they are `ok`.
    pub(in crate::import) fn history(rows: &Value) -> History {
        let row = |(index, row): (u64, &Value)| Operation {
            index,
            f: row[0].as_str().unwrap().into(),
            key: row[3].as_str().map(str::to_owned),
            input: row[1].clone(),
            output: row[2].clone(),
            call: Nanos(2 * index),
            ret: Some(Nanos(2 * index + 1)),
            outcome: serde_json::from_value(row[4].clone()).unwrap_or(Outcome::Ok),
            ..Operation::default()
        };
        History { header: None, operations: (0..).zip(rows.as_array().unwrap()).map(row).collect() }
    }

    #[test]
    fn first_reads_show_the_initial_state() {
        let read = |value: u32| json!(["txn", [["r", "x", value], ["w", "y", value]], [["r", "x", value]]]);
        for (model, rows, expected) in [
            (
                "counter",
                json!([["read", null, 10], ["add", 1, null], ["read", null, 11]]),
                json!([[null, 10]]),
            ),
            ("set", json!([["read", null, [7]], ["add", 1, null]]), json!([[null, [7]]])),
            ("append-list", json!([["read", null, [7, 8]], ["append", 9, null]]), json!([[null, [7, 8]]])),
            (
                "list-append",
                json!([
                    ["txn", null, [["r", 1, [7, 8]]]],
                    ["txn", [["append", 1, 9]], null],
                    ["txn", null, [["r", 1, [7, 8, 9]]]]
                ]),
                json!([[1, [7, 8]]]),
            ),
            ("rw-register", json!([read(7)]), json!([["x", 7]])),
            ("rw-register", json!([read(7), read(8)]), json!([["x", 7]])),
            ("rw-register", json!([["txn", [["w", "x", 1]], null], read(1), read(7)]), json!([["x", 7]])),
            // Every key of a register has its own initial value.
            (
                "register",
                json!([["read", null, 5, "x"], ["read", null, 7, "y"]]),
                json!([["x", 5], ["y", 7]]),
            ),
            ("register", json!([["read", null, null, "x"], ["read", null, 5, "y"]]), json!([["y", 5]])),
            ("register", json!([["cas", [0, 2], true, "x"]]), json!([["x", 0]])),
            ("register", json!([["cas", [0, 2], false], ["read", null, 5]]), json!([[null, 5]])),
            ("register", json!([["cas", [5, 5], true]]), json!([[null, 5]])),
            ("register", json!([["read", null, 5], ["delete"], ["read"]]), json!([[null, 5]])),
            ("register", json!([["read", null, null, null, "fail"], ["read", null, 5]]), json!([[null, 5]])),
            (
                "register",
                json!([["write", 5, null, "y"], ["write", 5, null, "z"], ["read", null, 5]]),
                json!([[null, 5]]),
            ),
            ("register", json!([["write", 7, null, "x", "info"], ["read", null, 5, "x"]]), json!([["x", 5]])),
            ("register", json!([["read", null, 5, "x"], ["write", 5, null, "y"]]), json!([["x", 5]])),
            (
                "register",
                json!([["read", null, 5, "x"], ["write", 6, null, "y"], ["write", 5, null, "x"]]),
                json!([["x", 5]]),
            ),
        ] {
            let mut history = history(&rows);
            assert_eq!(json!(assume_initial_state(&mut history, model)), expected, "{model} {rows}");
            let written = history.operations.iter().skip(rows.as_array().unwrap().len());
            assert!(
                written.clone().all(|row| row.is_assumed() && row.ret < Some(history.operations.call(0)))
            );
            let written: Vec<Value> = written.map(|row| json!([row.f, row.key, row.input])).collect();
            let initial = &expected[0][1];
            let first = match model {
                "counter" => json!(["add", null, initial]),
                "set" => json!(["add", null, 7]),
                "append-list" => json!(["append", null, 7]),
                "list-append" => json!(["txn", null, [["append", 1, 7], ["append", 1, 8]]]),
                "rw-register" => json!(["initial", null, [["w", "x", 7]]]),
                _ => json!(["write", expected[0][0], initial]),
            };
            assert_eq!(written[0], first, "{model}");
        }
    }

    #[test]
    fn values_that_can_have_been_written_are_not_initial() {
        let read = |value: Value| json!(["txn", [["r", "x", value]], [["r", "x", value]]]);
        let write = |outcome: &str| json!(["txn", [["w", "x", 3]], null, null, outcome]);
        for (model, rows) in [
            ("counter", json!([["add", 1, null], ["read", null, 11]])),
            ("counter", json!([["read", null, 0], ["add", 1, null]])),
            ("set", json!([["add", 1, null], ["read", null, [1, 7]]])),
            ("append-list", json!([["read", null, [7]], ["append", 7, null]])),
            ("list-append", json!([["txn", null, [["r", 1, [7]]]], ["txn", null, [["r", 1, null]]]])),
            ("rw-register", json!([write("ok"), read(json!(3))])),
            ("rw-register", json!([write("info"), read(json!(3))])),
            ("rw-register", json!([write("fail"), read(json!(3))])),
            ("rw-register", json!([read(json!(3)), write("ok")])),
            ("rw-register", json!([read(json!(3)), write("info")])),
            ("rw-register", json!([read(json!(3)), write("fail")])),
            ("rw-register", json!([read(json!(7)), read(Value::Null)])),
            ("rw-register", json!([["txn", [["r", "x", 7]], null, null, "info"]])),
            ("register", json!([["write", 3, null, "x", "fail"], ["read", null, 3, "x"]])),
            ("register", json!([["write", 3, null, "x"], ["read", null, 4, "x"]])),
            ("register", json!([["read", null, 4, "x"], ["read", null, null, "x"]])),
            ("register", json!([["write", 4, null, "y"], ["read", null, 4, "x"]])),
            ("register", json!([["write", 3, null, "x"]])),
            ("kv", json!([["append", "a", null, "x", "info"], ["get", null, "a", "x"]])),
            ("rw-register", json!([["txn", [["w", "y", 3]]], read(json!(3))])),
            ("set", json!([["read", null, []]])),
        ] {
            assert_eq!(assume_initial_state(&mut history(&rows), model), [], "{model} {rows}");
        }
    }

    #[test]
    fn state_is_unexplained_if_more_was_read_than_added() {
        for (read, expected) in
            [(json!(2), false), (json!(3), true), (json!([2]), false), (json!([2, 3]), true)]
        {
            let operations = history(&json!([["add", 2], ["add", -1], ["read", null, read]])).operations;
            assert_eq!(has_unexplained_state(&operations), expected, "{read}");
        }
    }
}
