//! Properties and limits of histories that are too large for an oracle. `oracle` compares the verdicts on small ones with
//! independent oracles.

use std::collections::HashMap;
use std::time::Duration;

use history::{Nanos, Operation, Outcome, Process};
use serde_json::{Value, json};

use crate::plain::{apply, empty};
use crate::rows::{Rows, assert_limits_are_named, operation};
use crate::simulation::{Draw as Invocation, Random, invocation};
use crate::{Budget, CheckOutcome, Finding, Spec, sequential};

mod oracle;
mod stale;

/// One operation: the process, the draw for its invocation, the pause before it, and the roll for its outcome.
type Draw = (u8, Invocation, u8, u8);

fn row(index: usize, process: u32, f: &str, key: &str, input: Value) -> Operation {
    Operation { node: None, key: Some(key.to_owned()), ..operation(index as u64, process, f, input) }
}

/// Appends completed reads and writes after all operations: process, function, key and value.
fn append(rows: &mut Rows, accesses: [(u32, &str, &str, Option<i64>); 4]) {
    let end = rows.operations.iter().filter_map(|row| row.ret).max().unwrap().0;
    for (call, (process, f, key, value)) in (end + 1..).step_by(10).zip(accesses) {
        let (input, output) = if f == "read" { (None, value) } else { (value, None) };
        rows.push(process, (f, input.into()), (Outcome::Ok, output.into()), (call, call + 5));
        rows.last().key = Some(key.to_owned());
    }
}

/// So much time that a busy machine decides nothing.
fn unhurried() -> Budget {
    Budget { time: Duration::from_hours(1), ..Budget::default() }
}

fn judge(spec: Spec, rows: &Rows) -> Finding {
    sequential(spec, &rows.history(), &unhurried()).unwrap()
}

fn outcome(spec: Spec, rows: &Rows) -> CheckOutcome {
    judge(spec, rows).result.outcome
}

/// A sequentially consistent history: drawn operations take effect one after another, but every process has its own clock.
/// Operations of unknown outcome may or may not take effect, and end their process.
fn play(spec: Spec, draws: &[Draw], processes: u32, keys: u8) -> Rows {
    let mut rows = Rows::default();
    let mut states = vec![empty(spec); usize::from(keys)];
    let mut clocks = vec![0_u64; processes as usize];
    let mut names: Vec<u32> = (0..processes).collect();
    let mut next_name = processes;
    for (at, (process, what, pause, roll)) in draws.iter().enumerate() {
        let process = usize::from(*process) % processes as usize;
        let key = what.1 / 3 % keys;
        let state = &mut states[usize::from(key)];
        let (f, input) = invocation(spec, *what, at, state);
        let mut operation = row(at, names[process], f, &format!("k{key}"), input);
        let clock = &mut clocks[process];
        operation.call = Nanos(*clock + u64::from(*pause % 4));
        *clock = operation.call.0 + u64::from(*pause / 4 % 4);
        operation.ret = Some(Nanos(*clock));
        operation.outcome = match roll {
            0..10 => Outcome::Fail,
            10..40 => Outcome::Info,
            _ => Outcome::Ok,
        };
        match operation.outcome {
            Outcome::Ok => operation.output = apply(spec, f, &operation.input, state),
            Outcome::Info if roll.is_multiple_of(2) => drop(apply(spec, f, &operation.input, state)),
            Outcome::Info | Outcome::Fail => {}
        }
        if operation.outcome == Outcome::Info {
            operation.ret = None;
            names[process] = next_name;
            next_name += 1;
        }
        rows.operations.push(operation);
    }
    rows.sorted()
}

/// A long consistent history with reads and writes of unique values (`unique`), or with all functions.
fn long(spec: Spec, count: usize, processes: u32, keys: u8, unique: bool, unknown: bool) -> Rows {
    let mut random = Random::new(1);
    let draws: Vec<Draw> = (0..count)
        .map(|_| {
            let (function, second) = (random.byte(), random.byte());
            let (function, second) = if unique { (function % 2 * 2, 0) } else { (function, second) };
            let roll = if unknown && random.byte() == 0 { 20 } else { 255 };
            // A pause of at least one keeps the timestamps of a process apart.
            (random.byte(), (function, random.byte(), second), random.byte() | 1, roll)
        })
        .collect();
    play(spec, &draws, processes, keys)
}

#[test]
fn aborted_read_hides_no_contradiction() {
    let operations =
        r#"[["write",9],["read",null,9],["write",1],["write",2],["read",null,2],["read",null,1]]"#;
    let mut rows = crate::simulation::sequence(serde_json::from_str(operations).unwrap());
    rows.operations[0].outcome = history::Outcome::Fail;
    rows.operations[2..].iter_mut().for_each(|row| row.process = history::Process(7));

    let anomalies = judge(Spec::Register, &rows).anomalies;
    assert_eq!(Vec::from_iter(anomalies.iter().map(|one| &one.title)), ["aborted read", "no common order"]);
}

#[test]
fn linearizable_histories_of_every_object_are_accepted() {
    for spec in Spec::OBJECTS {
        let mut rows = long(spec, 2000, 5, 3, false, false);
        // The same operations one after another, with the results that they have then. Those of one process do not overlap.
        let (mut states, mut previous) = (HashMap::new(), None);
        for row in &mut rows.operations {
            let state = states.entry(row.key.clone()).or_insert_with(|| empty(spec));
            row.output = apply(spec, &row.f, &row.input, state);
            let wait = if previous.replace(row.process) == Some(row.process) { 6 } else { 0 };
            (row.call, row.ret) = (Nanos(10 * row.index + wait), Some(Nanos(10 * row.index + 15)));
        }
        assert_eq!(outcome(spec, &rows), CheckOutcome::Valid, "{spec}");
        rows.operations.iter_mut().for_each(|row| row.process = Process(100 - row.process.0));
        assert_eq!(outcome(spec, &rows), CheckOutcome::Valid, "{spec}");
    }
}

#[test]
fn consistent_histories_of_different_values_are_accepted() {
    for unknown in [false, true] {
        let finding = judge(Spec::Register, &long(Spec::Register, 10_000, 6, 20, true, unknown));
        assert_eq!(finding.result.outcome, CheckOutcome::Valid, "{finding:?}");
    }
}

#[test]
fn store_buffering_among_ten_thousand_operations_is_found() {
    let mut rows = long(Spec::Register, 10_000, 6, 20, true, false);
    let (left, right) = ((1, "write", "left", Some(-1)), (2, "write", "right", Some(-2)));
    append(&mut rows, [left, (1, "read", "right", None), right, (2, "read", "left", None)]);
    assert_eq!(judge(Spec::Register, &rows).anomalies[0].operations, Vec::from_iter(10_000..10_004));
}

#[test]
fn violation_is_the_same_every_time_and_stays_one_with_other_times_and_more_reads() {
    let mut rows = long(Spec::Register, 10_000, 6, 20, true, false);
    let stale = rows.operations.iter().rposition(|row| row.f == "read" && !row.output.is_null()).unwrap();
    rows.operations[stale].output = json!(null);
    let [first, again] = [(); 2].map(|()| judge(Spec::Register, &rows).anomalies.remove(0));
    assert_eq!(first, again);
    for row in &mut rows.operations {
        (row.call, row.ret) = (Nanos(row.call.0 * 3), row.ret.map(|ret| Nanos(ret.0 * 3 + 1)));
    }
    let read = row(rows.operations.len(), 77, "read", "k0", json!(null));
    rows.operations.push(history::Operation { outcome: Outcome::Ok, ret: Some(Nanos(5)), ..read });
    assert_eq!(outcome(Spec::Register, &rows), CheckOutcome::Violation);
}

/// Histories with few values, which need a long search.
fn hard() -> Rows {
    let mut rows = long(Spec::Register, 400, 12, 2, false, false);
    let read = rows.operations.iter().rposition(|row| row.f == "read").unwrap();
    rows.operations[read].output = json!(2);
    rows.operations.iter_mut().filter(|row| row.f == "write").for_each(|row| row.input = json!(1));
    rows
}

#[test]
fn check_stays_within_its_limits() {
    let rows = long(Spec::Register, 10_000, 8, 4, false, false);
    let judge = |rows: &Rows, budget: &Budget| sequential(Spec::Register, &rows.history(), budget).unwrap();
    assert_limits_are_named(100_000, |budget| vec![judge(&rows, budget)]);
    let budget = Budget { time: Duration::from_millis(500), memory_bytes: 8 << 20, ..Budget::default() };
    let result = judge(&hard(), &budget).result;
    assert!(result.peak_memory_bytes <= budget.memory_bytes, "{result:?}");
}

#[test]
fn nothing_completed_is_unknown() {
    let mut rows = long(Spec::Register, 10, 2, 1, true, false);
    rows.operations.iter_mut().for_each(|row| row.outcome = Outcome::Fail);
    assert_eq!(outcome(Spec::Register, &rows), CheckOutcome::Unknown);
}
