//! Metamorphic tests, on histories that are too large for an oracle, of every model.
//!
//! A simulated history is valid by construction. It stays valid when intervals widen, operations that change nothing are
//! removed, processes are renamed or other keys are added. Contradicting operations in the middle of it are a violation under
//! all of these changes, and the operations that the explanation names are a violation without the rest.

use std::time::Duration;

use history::{Nanos, Operation, Outcome, Process};
use serde_json::json;

use crate::linearizable::stream::tests::streamed;
use crate::rows::Rows;
use crate::simulation::sized;
use crate::simulation::{Random, corrupt, long, sequence};
use crate::{Budget, CheckOutcome, Finding, Spec, linearizable};

/// The process of injected operations; simulated ones have smaller names.
const INJECTED: u32 = 1_000_000;

/// Operations per history.
fn sizes() -> Vec<usize> {
    sized(vec![1000], vec![1000, 10_000, 100_000])
}

/// From this length on a history is checked only once.
const LONG: usize = 50_000;

/// Operations per key, about.
const PER_KEY: usize = 250;

/// The most operations that an explanation names.
const MAX_NAMED: usize = 24;

/// A valid history of one key. Its processes are numbered from `first_process` on. Half of all keys have only unique values.
fn simulate(
    spec: Spec,
    key: &str,
    first_process: u32,
    operations: usize,
    random: &mut Random,
) -> Vec<Operation> {
    // Repeated elements would take too long in large collections.
    let is_unique = !matches!(spec, Spec::Register | Spec::Kv | Spec::Set) || random.below(2) == 0;
    let adjusted =
        |(function, first, second)| (function, first, if is_unique { second & !4 } else { second | 4 });
    let mut rows = long(spec, (4, 3 * operations), 50, random, adjusted).operations;
    for row in &mut rows {
        row.key = Some(key.to_owned());
        row.process.0 += first_process;
        // Space for changes.
        (row.call, row.ret) = (Nanos(row.call.0 * 10), row.ret.map(|ret| Nanos(ret.0 * 10)));
    }
    rows
}

/// A change that must not change the verdict.
type Change = fn(&mut Vec<Operation>, Spec, &mut Random);

const CHANGES: [(&str, Change); 6] = [
    ("nothing changed", |_, _, _| {}),
    ("intervals widened", widened),
    ("processes renamed", renamed),
    ("merged with other keys", merged),
    ("pure operations removed", without_pure),
    ("lines in place of times", on_lines),
];

/// The history after each change. One that takes long to check has all changes at once.
fn changed(spec: Spec, rows: &[Operation], random: &mut Random) -> Vec<(String, Vec<Operation>)> {
    let apply = |changes: &[(&str, Change)]| {
        let mut rows = rows.to_vec();
        changes.iter().for_each(|(_, change)| change(&mut rows, spec, random));
        (Vec::from_iter(changes.iter().map(|(name, _)| *name)).join(", "), rows)
    };
    CHANGES.chunks(if rows.len() < LONG { 1 } else { CHANGES.len() }).map(apply).collect()
}

fn widened(rows: &mut Vec<Operation>, _: Spec, random: &mut Random) {
    for row in rows {
        row.call = row.call.saturating_sub(Nanos(random.below(20)));
        row.ret = row.ret.map(|ret| ret + Nanos(random.below(20)));
    }
}

/// Removes half of the operations that changed nothing: reads, and those that found nothing to do.
fn without_pure(rows: &mut Vec<Operation>, _: Spec, random: &mut Random) {
    let is_pure = |row: &Operation| match row.f.as_str() {
        "read" | "get" | "contains" => true,
        "dequeue" | "pop" => row.outcome == Outcome::Ok && row.output.is_null(),
        _ => row.outcome == Outcome::Ok && row.output == false,
    };
    rows.retain(|row| is_injected(row) || !is_pure(row) || random.below(2) == 0);
}

fn renamed(rows: &mut Vec<Operation>, _: Spec, _: &mut Random) {
    for row in rows {
        if !is_injected(row) {
            row.process = Process(INJECTED - 1 - row.process.0);
        }
    }
}

fn merged(rows: &mut Vec<Operation>, spec: Spec, random: &mut Random) {
    for key in 0..4 {
        rows.extend(simulate(spec, &format!("other {key}"), 1_500_000 + key * 1000, PER_KEY, random));
    }
}

/// The times of a file without timestamps: its line numbers.
fn on_lines(rows: &mut Vec<Operation>, _: Spec, _: &mut Random) {
    let line = |time: Nanos| Nanos::of_line(time.0, 0).expect("a line of a file");
    for row in rows {
        row.call = line(row.call);
        row.ret = row.ret.map(line);
    }
}

fn is_injected(row: &Operation) -> bool {
    row.process.0 == INJECTED
}

/// Sequential operations that contradict each other in every history.
fn contradiction(spec: Spec) -> Rows {
    let (x, y, late) = ("x!", "y!", 1_000_000);
    sequence(match spec {
        Spec::Register => json!([["write", x], ["write", y], ["read", null, x]]),
        Spec::VersionedRegister => {
            json!([["write", x, late], ["write", y, late + 1], ["read", null, [x, late]]])
        }
        Spec::Kv => json!([["put", x], ["put", y], ["get", null, x]]),
        Spec::Set => json!([["add", x], ["contains", x, false]]),
        Spec::Counter => json!([["add", 1], ["read", null, 1_000_000_000]]),
        Spec::Queue => json!([["enqueue", x], ["enqueue", y], ["dequeue", null, y], ["dequeue", null, x]]),
        Spec::UnorderedQueue => json!([["enqueue", x], ["dequeue", null, x], ["dequeue", null, x]]),
        Spec::Stack => json!([["push", x], ["push", y], ["pop", null, x], ["pop", null, y]]),
        Spec::Mutex => json!([["acquire", null, late], ["acquire", null, late]]),
        Spec::AppendList => json!([["append", x], ["read", null, []]]),
        Spec::ListAppend | Spec::RwRegister => unreachable!("transactions have tests of their own"),
    })
}

/// Inserts a contradiction into the middle of the first key. Its operations stay sequential when intervals widen.
fn inject(spec: Spec, rows: &mut Vec<Operation>) {
    let last = rows.iter().map(|row| row.call).max().unwrap();
    for row in contradiction(spec).operations {
        let (key, call) = (rows[0].key.clone(), Nanos(last.0 / 2 + 100 * row.index));
        rows.push(Operation { key, process: Process(INJECTED), call, ret: Some(call + Nanos(10)), ..row });
    }
}

fn large(spec: Spec, operations: usize, random: &mut Random) -> Vec<Operation> {
    let keys = operations.div_ceil(PER_KEY) as u32;
    let of_key = |key| simulate(spec, &format!("k{key}"), key * 100, operations / keys as usize, random);
    (0..keys).flat_map(of_key).collect()
}

fn judge(spec: Spec, rows: &[Operation]) -> (Rows, Finding) {
    let mut rows = Rows { operations: rows.to_vec() };
    rows.operations.sort_by_key(|row| row.call);
    rows.operations.iter_mut().zip(0..).for_each(|(row, index)| row.index = index);
    let budget = Budget { time: Duration::from_secs(20), ..Budget::default() };
    let finding = linearizable(spec, &rows.history(), &budget).unwrap();
    (rows, finding)
}

/// Asserts that a stream that is checked at its end has the same outcome, if it supports the model.
fn assert_streamed(spec: Spec, mut rows: Rows, expected: CheckOutcome, what: &str) {
    for row in &mut rows.operations {
        // Operations of one process overlap after some changes.
        row.process = Process(row.index as u32);
        row.ret = row.ret.or(Some(row.call + Nanos(50)));
    }
    match streamed(spec, &rows, || false) {
        // A stream does not know which pending appends will be read, so it has to keep too many orders.
        Some(CheckOutcome::Unknown) => assert_eq!(spec, Spec::Kv, "{what}"),
        outcome => assert!(outcome.is_none_or(|outcome| outcome == expected), "{what}"),
    }
}

#[test]
fn valid_history_stays_valid_under_changes() {
    for spec in Spec::OBJECTS {
        for size in sizes() {
            let mut random = Random::new(size as u64);
            let rows = large(spec, size, &mut random);
            let unknown = rows.iter().filter(|row| row.outcome == Outcome::Info).count();
            assert!(unknown * 100 >= size, "{spec}: {unknown} of {size} outcomes are unknown");
            for (name, rows) in changed(spec, &rows, &mut random) {
                let (rows, finding) = judge(spec, &rows);
                let what = format!("{spec}, {size} operations, {name}: {finding:?}");
                assert_eq!(finding.result.outcome, CheckOutcome::Valid, "{what}");
                assert_streamed(spec, rows, CheckOutcome::Valid, &what);
            }
        }
    }
}

#[test]
fn violation_stays_a_violation_under_changes() {
    for spec in Spec::OBJECTS {
        for size in sizes() {
            let mut random = Random::new(size as u64);
            let mut rows = large(spec, size, &mut random);
            inject(spec, &mut rows);
            for (name, rows) in changed(spec, &rows, &mut random) {
                let (rows, finding) = judge(spec, &rows);
                let what = format!("{spec}, {size} operations, {name}: {finding:?}");
                assert_eq!(finding.result.outcome, CheckOutcome::Violation, "{what}");
                assert_streamed(spec, rows.clone(), CheckOutcome::Violation, &what);
                for anomaly in &finding.anomalies {
                    assert_eq!(anomaly.key.as_deref(), Some("k0"), "{what}");
                    assert!(anomaly.operations.len() <= MAX_NAMED, "{what}");
                    assert_violation_alone(spec, &rows, &anomaly.operations, &what);
                }
            }
        }
    }
}

#[test]
fn operations_of_an_explanation_are_a_violation_by_themselves() {
    let seeds = sized(20, 300);
    for spec in Spec::OBJECTS {
        let mut violations = 0;
        for seed in 0..seeds {
            let mut random = Random::new(seed);
            let mut rows = simulate(spec, "k", 0, 50, &mut random);
            corrupt(&mut rows, random.below(50) as usize, random.below(50) as usize);
            let (rows, finding) = judge(spec, &rows);
            for anomaly in &finding.anomalies {
                violations += 1;
                let what = format!("{spec}, seed {seed}: {anomaly:?}");

                // Only the proof of a search has a definition, and its details.
                let is_whole = anomaly.definition.is_none() || !anomaly.details.is_empty();
                assert!(is_whole || anomaly.operations.len() == MAX_NAMED, "{what}");
                if is_whole {
                    assert_violation_alone(spec, &rows, &anomaly.operations, &what);
                }
            }
        }
        assert!(violations * 4 >= seeds, "{spec}: {violations} violations in {seeds} corrupted histories");
    }
}

/// Asserts that the named operations are a violation without the rest of the history.
fn assert_violation_alone(spec: Spec, rows: &Rows, named: &[u64], what: &str) {
    let alone: Vec<Operation> = named.iter().map(|index| rows.operations[*index as usize].clone()).collect();
    let (_, finding) = judge(spec, &alone);
    assert_eq!(finding.result.outcome, CheckOutcome::Violation, "alone, {what}");
}
