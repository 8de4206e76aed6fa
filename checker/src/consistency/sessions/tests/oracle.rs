//! An independent oracle that uses raw rows, every order of the writes of every key, and the literal
//! definitions.

use history::{Operation, Outcome};
use proptest::prelude::*;
use serde_json::{Value, json};

use super::judge;
use crate::oracle::some_order;
use crate::rows::Rows;
use crate::simulation::cases;
use crate::{Budget, CheckOutcome};

/// A drawn operation: key, kind, value, pause before it, duration, outcome.
type Draw = (u8, u8, u8, u8, u8, u8);

const SESSIONS: usize = 3;

/// Sessions with the drawn operations; reads return any value of their key.
fn history(draws: &[Vec<Draw>], versioned: bool) -> Rows {
    let (mut rows, mut choices, mut writes_of_keys) = (Rows::default(), Vec::new(), [Vec::new(), Vec::new()]);
    for (process, session) in (0..).zip(draws) {
        let mut now = 0;
        for &(key, kind, choice, pause, length, roll) in session {
            let (at, key, call) = (choices.len(), usize::from(key % 2), now + u64::from(pause));
            now = call + u64::from(length);
            if kind.is_multiple_of(2) {
                let outcome = [Outcome::Fail, Outcome::Info, Outcome::Ok][usize::from(roll / 10).min(2)];
                rows.push(process, ("write", json!(at + 1)), (outcome, Value::Null), (call, now));
                writes_of_keys[key].push(at);
            } else {
                rows.push(process, ("read", Value::Null), (Outcome::Ok, Value::Null), (call, now));
            }
            choices.push(usize::from(choice));
            rows.last().key = Some(["x", "y"][key].to_owned());
            if rows.last().outcome == Outcome::Info {
                break;
            }
        }
    }
    for mut writes in writes_of_keys {
        // Versions contradict sessions and time: every other write may swap its version with the previous one.
        writes
            .as_chunks_mut::<2>()
            .0
            .iter_mut()
            .filter(|pair| choices[pair[1]] % 3 == 0)
            .for_each(|pair| pair.reverse());
        for (version, at) in (1..).zip(writes) {
            let write = &mut rows.operations[at];
            write.output = json!((versioned && write.outcome == Outcome::Ok).then_some(version));
        }
    }
    give_reads(&mut rows, &choices, versioned);
    rows.sorted()
}

fn give_reads(rows: &mut Rows, choices: &[usize], versioned: bool) {
    let is_known =
        |row: &&Operation| row.outcome == Outcome::Ok || !versioned && row.outcome == Outcome::Info;
    let all: Vec<Operation> = rows.operations.iter().filter(is_known).cloned().collect();
    for (read, choice) in rows.operations.iter_mut().zip(choices).filter(|(row, _)| row.f == "read") {
        let writes =
            all.iter().filter(|row| row.f == "write" && row.key == read.key && Some(row.call) <= read.ret);
        let mut states = vec![json!([null, 0])];
        states.extend(writes.map(|write| json!([write.input, write.output])));
        let state = &states[choice % states.len()];
        read.output = if versioned { state } else { &state[0] }.clone();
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

fn agree(rows: &Rows, versioned: bool) {
    let findings = |rows: &Rows| judge(rows, versioned, &Budget::default());
    for (guarantee, (finding, holds)) in findings(rows).iter().zip(holds(rows, versioned)).enumerate() {
        assert_eq!(finding.result.outcome != CheckOutcome::Violation, holds, "{finding:#?} {rows:#?}");
        // The operations of an anomaly are a violation by themselves.
        for anomaly in &finding.anomalies {
            let mut named = rows.clone();
            named.operations.retain(|row| anomaly.operations.contains(&row.index));
            assert!(!findings(&named)[guarantee].anomalies.is_empty(), "{anomaly:#?} {rows:#?}");
        }
    }
}

proptest! {
    #![proptest_config(cases(500, 20_000))]

    #[test]
    fn verdicts_with_and_without_versions_are_exact(draws in draws()) {
        agree(&history(&draws, false), false);
        agree(&history(&draws, true), true);
    }
}
