//! Histories of simulated replicated stores that are too large for an oracle.

use std::time::Duration;

use history::{Nanos, Operation, Outcome, Process};
use serde_json::{Value, json};

use super::{header, row};
use crate::rows::Rows;
use crate::simulation::Random;
use crate::{Budget, CheckOutcome, Finding, session_guarantees};

/// Operations one after another on a log that sessions read up to some position: with `sticky` never before
/// their own position, otherwise anywhere in the last `lag` writes.
fn replicated(count: usize, keys: u64, sessions: u64, lag: u64, sticky: bool, versioned: bool) -> Rows {
    let mut random = Random::new(1);
    let mut log: Vec<(u64, u64)> = Vec::new();
    let mut places = vec![0_usize; sessions as usize];
    let mut rows = Rows::default();
    for at in 0..count {
        let (session, key) = (random.below(sessions), random.below(keys));
        let name = format!("k{key}");
        let mut operation = row(if random.below(3) == 0 { "write" } else { "read" }, &name, Value::Null);
        (operation.index, operation.process) = (at as u64, Process(session as u32));
        operation.call = Nanos(at as u64 * 10);
        operation.ret = Some(Nanos(at as u64 * 10 + 1 + random.below(9)));
        operation.outcome = Outcome::Ok;
        let place = &mut places[session as usize];
        if operation.f == "write" {
            log.push((key, at as u64 + 1));
            operation.input = json!(at + 1);
            operation.output = if versioned { json!(log.len()) } else { Value::Null };
            *place = log.len();
        } else {
            let behind = log.len().saturating_sub(random.below(lag + 1) as usize);
            let seen = if sticky { behind.max(*place) } else { behind };
            *place = seen;
            let found = log[..seen].iter().enumerate().rev().find(|(_, (other, _))| *other == key);
            operation.output = match (found, versioned) {
                (Some((_, (_, value))), false) => json!(value),
                (None, false) => Value::Null,
                (Some((version, (_, value))), true) => json!([value, version + 1]),
                (None, true) => json!([null, 0]),
            };
        }
        rows.operations.push(operation);
    }
    rows
}

fn judge(rows: &Rows, versioned: bool, budget: &Budget) -> Vec<Finding> {
    let mut history = rows.history();
    history.header = Some(header(versioned));
    session_guarantees(&history, budget).unwrap()
}

fn outcomes(rows: &Rows, versioned: bool) -> Vec<CheckOutcome> {
    let findings = judge(rows, versioned, &Budget::default());
    findings.iter().map(|finding| finding.result.outcome).collect()
}

#[test]
fn only_replicas_with_sticky_sessions_keep_every_guarantee() {
    for versioned in [false, true] {
        let outcomes = |lag, sticky| outcomes(&replicated(10_000, 10, 8, lag, sticky, versioned), versioned);
        assert_eq!(outcomes(30, true), [CheckOutcome::Valid; 4]);
        assert_eq!(outcomes(300, false), [CheckOutcome::Violation; 4]);
    }
}

#[test]
fn valid_history_stays_valid_without_some_operations_and_with_pending_ones() {
    for versioned in [false, true] {
        let mut rows = replicated(10_000, 10, 8, 30, true, versioned);
        rows.operations.retain(|operation| operation.f == "write" || !operation.index.is_multiple_of(3));
        let next_name = rows.operations.iter().step_by(50).enumerate().map(|(at, operation)| Operation {
            index: 20_000 + at as u64,
            process: Process(100 + at as u32),
            outcome: Outcome::Info,
            ret: None,
            ..row("write", operation.key.as_deref().unwrap(), json!(1_000_000 + at))
        });
        let unknown: Vec<Operation> = next_name.collect();
        rows.operations.extend(unknown);
        assert_eq!(outcomes(&rows, versioned), [CheckOutcome::Valid; 4]);
    }
}

#[test]
fn one_stale_read_among_ten_thousand_is_found_and_named() {
    for versioned in [false, true] {
        let mut rows = replicated(10_000, 10, 8, 0, true, versioned);
        let stale = rows.operations.iter().rposition(|row| row.f == "read").unwrap();
        rows.operations[stale].output = if versioned { json!([null, 0]) } else { Value::Null };
        let findings = judge(&rows, versioned, &Budget::default());
        let index = rows.operations[stale].index;
        assert!(findings.iter().all(|finding| finding.result.outcome == CheckOutcome::Violation));
        let named =
            |finding: &Finding| finding.anomalies.iter().any(|anomaly| anomaly.operations.contains(&index));
        assert!(findings.iter().all(named));
    }
}

#[test]
fn linearizable_histories_are_accepted_after_renaming_processes() {
    let mut rows = replicated(10_000, 5, 20, 0, false, false);
    rows.operations.iter_mut().for_each(|row| row.process = Process(1000 - row.process.0));
    assert_eq!(outcomes(&rows, false), [CheckOutcome::Valid; 4]);
    rows.operations.iter_mut().for_each(|row| row.process = Process(row.index as u32));
    assert_eq!(outcomes(&rows, false), [CheckOutcome::Unknown; 4]);
}

#[test]
fn exhausted_limits_are_unknown_and_named_in_the_note() {
    let rows = replicated(10_000, 10, 8, 300, false, false);
    let memory = Budget { memory_bytes: 100_000, ..Budget::default() };
    let time = Budget { time: Duration::ZERO, ..Budget::default() };
    for (budget, word) in [(memory, "memory"), (time, "time")] {
        for finding in judge(&rows, false, &budget) {
            assert_eq!(finding.result.outcome, CheckOutcome::Unknown);
            assert!(finding.result.note.unwrap().contains(&format!("the {word} budget")));
        }
    }
}

#[test]
fn findings_are_the_same_every_time() {
    let rows = replicated(10_000, 10, 8, 300, false, false);
    let anomalies = |findings: Vec<Finding>| -> Vec<_> {
        findings.into_iter().flat_map(|finding| finding.anomalies).collect()
    };
    let budget = Budget::default();
    assert_eq!(anomalies(judge(&rows, false, &budget)), anomalies(judge(&rows, false, &budget)));
}
