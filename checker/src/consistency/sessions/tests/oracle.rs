//! An independent oracle that uses raw rows, every order of the writes of every key, and the literal
//! definitions.

use history::{Nanos, Operation, Outcome};
use proptest::prelude::*;
use proptest::test_runner::TestRunner;
use serde_json::{Value, json};

use super::row;
use crate::oracle::some_order;
use crate::rows::Rows;
use crate::simulation::cases;
use crate::{Budget, CheckOutcome, session_guarantees};

/// A drawn operation: key, kind, value, pause before it, duration, outcome.
type Draw = (u8, u8, u8, u8, u8, u8);

const SESSIONS: usize = 3;

/// Sessions with the drawn operations; reads return any value of their key.
fn history(draws: &[Vec<Draw>], versioned: bool) -> Rows {
    let mut rows = Rows::default();
    let mut written = 0;
    let mut versions = [0_u64; 2];
    for (process, session) in draws.iter().enumerate() {
        let mut now = 0;
        for (key, kind, value, pause, length, roll) in session {
            let (call, ret) = (now + u64::from(*pause), now + u64::from(*pause) + u64::from(*length));
            now = ret;
            let is_write = kind.is_multiple_of(2);
            written += u64::from(is_write);
            let name = ["x", "y"][usize::from(*key % 2)];
            let mut operation =
                if is_write { row("write", name, json!(written)) } else { row("read", name, Value::Null) };
            operation.process = history::Process(process as u32);
            (operation.call, operation.ret, operation.outcome) = (Nanos(call), Some(Nanos(ret)), Outcome::Ok);
            if is_write && *roll < 20 {
                operation.outcome = if *roll < 10 { Outcome::Fail } else { Outcome::Info };
            }
            if versioned && is_write {
                let version = &mut versions[usize::from(*key % 2)];
                *version += 1;
                operation.output = json!(*version);
            }
            operation.error = Some(value.to_string());
            let is_over = operation.outcome == Outcome::Info;
            rows.operations.push(operation);
            if is_over {
                break;
            }
        }
    }
    if versioned {
        shuffle_versions(&mut rows);
    }
    give_reads(&mut rows, versioned);
    rows.operations.sort_by_key(|operation| (operation.call, operation.process));
    rows.operations.iter_mut().enumerate().for_each(|(index, operation)| {
        operation.index = index as u64;
        operation.error = None;
        if operation.outcome != Outcome::Ok {
            operation.output = Value::Null;
        }
    });
    rows
}

/// Makes versions contradict sessions and time: every other write of a key may swap its version with the
/// previous one.
fn shuffle_versions(rows: &mut Rows) {
    for key in ["x", "y"] {
        let of_key =
            |operation: &&mut Operation| operation.f == "write" && operation.key.as_deref() == Some(key);
        let mut writes: Vec<&mut Operation> = rows.operations.iter_mut().filter(of_key).collect();
        for at in (1..writes.len()).step_by(2) {
            let roll: u8 = writes[at].error.as_ref().unwrap().parse().unwrap();
            if roll.is_multiple_of(3) {
                let other = writes[at - 1].output.clone();
                writes[at - 1].output = std::mem::replace(&mut writes[at].output, other);
            }
        }
    }
}

fn give_reads(rows: &mut Rows, versioned: bool) {
    let all = rows.operations.clone();
    for read in rows.operations.iter_mut().filter(|operation| operation.f == "read") {
        let happened = |write: &&Operation| {
            write.f == "write"
                && write.key == read.key
                && write.outcome != Outcome::Fail
                && write.call <= read.ret.unwrap()
        };
        let known = |write: &&Operation| !versioned || write.outcome == Outcome::Ok;
        let writes: Vec<&Operation> = all.iter().filter(happened).filter(known).collect();
        let roll: usize = read.error.as_ref().unwrap().parse().unwrap();
        let chosen = (roll % (writes.len() + 1)).checked_sub(1).map(|at| writes[at]);
        read.output = match (chosen, versioned) {
            (Some(write), false) => write.input.clone(),
            (None, false) => Value::Null,
            (Some(write), true) => json!([write.input, write.output]),
            (None, true) => json!([null, 0]),
        };
    }
}

/// The value that a read returned; 0 for the initial value.
fn value_read(read: &Operation, versioned: bool) -> u64 {
    let value = if versioned { &read.output[0] } else { &read.output };
    value.as_u64().unwrap_or(0)
}

/// Whether each guarantee holds for some order of the writes, in the order of the findings.
fn holds(rows: &Rows, versioned: bool) -> [bool; 4] {
    let has_order = |guarantee, key: &str| {
        let is_write = |row: &&Operation| {
            row.f == "write" && row.key.as_deref() == Some(key) && row.outcome != Outcome::Fail
        };
        let writes: Vec<&Operation> = rows.operations.iter().filter(is_write).collect();
        let values: Vec<u64> =
            std::iter::once(0).chain(writes.iter().map(|write| value_written(write))).collect();
        let mut older = known_order(rows, &writes, versioned);
        older.extend(claimed_order(guarantee, rows, key, versioned));
        older.retain(|(one, other)| one != other);
        let precedes = |one: usize, other: usize| older.contains(&(values[one], values[other]));
        some_order(values.len(), |_| true, precedes, &[()], |_, ()| vec![()])
    };
    [0, 1, 2, 3].map(|guarantee| has_order(guarantee, "x") && has_order(guarantee, "y"))
}

fn value_written(write: &Operation) -> u64 {
    write.input.as_u64().unwrap()
}

/// The known pairs of an older and a newer value: by versions, or else by sessions and times. The initial value is the oldest.
fn known_order(rows: &Rows, writes: &[&Operation], versioned: bool) -> Vec<(u64, u64)> {
    let known = |write: &Operation| {
        let is_read = |row: &&Operation| {
            row.f == "read" && row.key == write.key && value_read(row, versioned) == value_written(write)
        };
        let reads = rows.operations.iter().filter(is_read).filter_map(|read| read.ret);
        reads.chain(write.ret.filter(|_| write.outcome == Outcome::Ok)).min()
    };
    let is_older = |one: &Operation, other: &Operation| {
        if versioned {
            let is_known = [one, other].iter().all(|write| write.outcome == Outcome::Ok);
            return is_known && one.output.as_u64() < other.output.as_u64();
        }
        known(one).is_some_and(|known| known < other.call)
            || one.process == other.process && one.index < other.index
    };
    let initial = writes.iter().map(|write| (0, value_written(write)));
    let pairs = writes.iter().flat_map(|one| writes.iter().map(move |other| (one, other)));
    let pairs = pairs.filter(|(one, other)| is_older(one, other));
    initial.chain(pairs.map(|(one, other)| (value_written(one), value_written(other)))).collect()
}

/// Pairs of values of which a guarantee forbids that the second is older.
fn claimed_order(guarantee: usize, rows: &Rows, key: &str, versioned: bool) -> Vec<(u64, u64)> {
    let of = |process: u32| -> Vec<&Operation> {
        let is_effective = |row: &&Operation| row.process.0 == process && row.outcome != Outcome::Fail;
        rows.operations.iter().filter(is_effective).collect()
    };
    let is = |row: &Operation, f: &str, key: &str| row.f == f && row.key.as_deref() == Some(key);
    let reads = |rows: &[&Operation]| -> Vec<u64> {
        rows.iter().filter(|row| is(row, "read", key)).map(|row| value_read(row, versioned)).collect()
    };
    let mut pairs = Vec::new();
    for process in 0..SESSIONS as u32 {
        let session = of(process);
        for (at, first) in session.iter().enumerate().filter(|(_, first)| first.key.as_deref() == Some(key)) {
            // The accessed value of the key; a later read must not be older.
            let accessed = match (first.f.as_str(), guarantee) {
                ("write", 1 | 2) => value_written(first),
                ("read", 0 | 3) => value_read(first, versioned),
                _ => continue,
            };
            if guarantee < 2 {
                pairs.extend(reads(&session[at + 1..]).into_iter().map(|read| (accessed, read)));
                continue;
            }
            let is_known = |row: &&&Operation| row.f == "write" && (!versioned || row.outcome == Outcome::Ok);
            for then in session[at + 1..].iter().filter(is_known) {
                if is(then, "write", key) {
                    pairs.push((accessed, value_written(then)));
                    continue;
                }
                for observed in (0..SESSIONS as u32).filter(|observer| *observer != process).map(of) {
                    let saw = observed.iter().position(|row| {
                        is(row, "read", then.key.as_ref().unwrap())
                            && value_read(row, versioned) == value_written(then)
                    });
                    let after = saw.map_or(&[][..], |saw| &observed[saw + 1..]);
                    pairs.extend(reads(after).into_iter().map(|read| (accessed, read)));
                }
            }
        }
    }
    pairs
}

fn draws() -> impl Strategy<Value = Vec<Vec<Draw>>> {
    let draw = (any::<u8>(), any::<u8>(), any::<u8>(), 0..4_u8, 0..6_u8, any::<u8>());
    proptest::collection::vec(proptest::collection::vec(draw, 1..6), SESSIONS)
}

fn agree(draws: &[Vec<Draw>], versioned: bool) -> Result<(), TestCaseError> {
    let rows = history(draws, versioned);
    let mut judged = rows.history();
    judged.header = Some(super::header(versioned));
    let findings = session_guarantees(&judged, &Budget::default()).unwrap();
    let expected = holds(&rows, versioned);
    for (finding, expected) in findings.iter().zip(expected) {
        let found = finding.result.outcome != CheckOutcome::Violation;
        prop_assert_eq!(
            found,
            expected,
            "{}: {:#?} {:#?}",
            finding.result.name,
            finding.anomalies,
            rows.operations
        );
        for anomaly in &finding.anomalies {
            prop_assert!(proves_alone(&rows, anomaly, versioned), "{:#?} {:#?}", anomaly, rows.operations);
        }
    }
    Ok(())
}

/// Whether the operations of an anomaly are a violation by themselves.
fn proves_alone(rows: &Rows, anomaly: &crate::Anomaly, versioned: bool) -> bool {
    let mut judged = rows.history();
    judged.operations.retain(|row| anomaly.operations.contains(&row.index));
    judged.header = Some(super::header(versioned));
    let findings = session_guarantees(&judged, &Budget::default()).unwrap();
    let same = findings.iter().find(|finding| finding.result.name == anomaly.kind).unwrap();
    same.result.outcome == CheckOutcome::Violation
}

fn agree_on_many(versioned: bool) {
    let outcome = TestRunner::new(cases(500, 20_000)).run(&draws(), |draws| agree(&draws, versioned));
    assert!(outcome.is_ok(), "{}", outcome.unwrap_err());
}

#[test]
fn verdicts_without_versions_are_exact() {
    agree_on_many(false);
}

#[test]
fn verdicts_with_versions_are_exact() {
    agree_on_many(true);
}
