//! The initial states that sequential operations show.

use serde_json::{Value, json};

use super::{assume_initial_state, has_unexplained_state};
use crate::{History, Nanos, Operation, Outcome};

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
        ("counter", json!([["read", null, 10], ["add", 1, null], ["read", null, 11]]), json!([[null, 10]])),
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
        ("register", json!([["read", null, 5, "x"], ["read", null, 7, "y"]]), json!([["x", 5], ["y", 7]])),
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
        assert!(written.clone().all(|row| row.is_assumed() && row.ret < Some(history.operations.call(0))));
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
    for (read, expected) in [(json!(2), false), (json!(3), true), (json!([2]), false), (json!([2, 3]), true)]
    {
        let operations = history(&json!([["add", 2], ["add", -1], ["read", null, read]])).operations;
        assert_eq!(has_unexplained_state(&operations), expected, "{read}");
    }
}
