//! Properties and limits of histories that are too large for an oracle.

use std::time::Duration;

use expect_test::expect;
use history::Outcome;
use serde_json::json;

use super::registers::{Mix, check, long, stale_read};
use crate::rows::Rows;
use crate::simulation::{Random, corrupt};
use crate::{Budget, CheckOutcome, Spec, linearizable};

fn outcome(history: &Rows) -> CheckOutcome {
    check(history).result.outcome
}

/// Histories under different keys, one after another.
fn merged(histories: Vec<Rows>) -> Rows {
    let mut merged = Rows::default();
    for (key, history) in histories.into_iter().enumerate() {
        for mut operation in history.operations {
            operation.key = Some(format!("k{key}"));
            operation.index = merged.operations.len() as u64;
            merged.operations.push(operation);
        }
    }
    merged
}

/// As of clusters under load and kills: a quarter of the operations have an unknown outcome, and most compare-and-sets come
/// too late.
#[test]
fn refused_compare_and_sets_do_not_prevent_a_verdict() {
    for (clients, seed) in [(20, 1), (60, 2), (120, 3), (200, 4)] {
        let history = long(Mix::UniqueCas, clients, 4500, 4, seed);
        let refused = history.operations.iter().filter(|operation| operation.output == false).count();
        assert!(refused > 100, "{refused} of {} with {clients} clients", history.operations.len());
        assert_eq!(outcome(&history), CheckOutcome::Valid, "{clients} clients");
        assert_eq!(outcome(&stale_read(history, 0.5)), CheckOutcome::Violation, "{clients} clients");
    }
}

#[test]
fn several_violated_keys_are_explained_smallest_first() {
    let stale = |seed| stale_read(long(Mix::Unique, 5, 2000, 0, seed), 0.5);
    let finding = check(&merged((0..7).map(stale).collect()));
    let sizes: Vec<usize> = finding.anomalies.iter().map(|anomaly| anomaly.operations.len()).collect();
    assert_eq!(sizes.len(), 5);
    assert!(sizes.is_sorted(), "{sizes:?}");
    assert_eq!(finding.anomalies[0].extent, Some(crate::Extent::of_keys(7, 7)));
}

/// Several hundred operations of unknown outcome, all open to the end, and a chain of reads of some of their
/// values.
fn many_open(writes: u32) -> Rows {
    let (mut history, unknown) = (Rows::default(), (Outcome::Info, json!(null)));
    for write in 0..writes {
        history.push(write, ("write", json!(write)), unknown.clone(), (1, 1));
    }
    for (place, seen) in (1..).zip((0..writes).step_by(7)) {
        let times = (10 * place, 10 * place + 5);
        history.push(100_000, ("read", json!(null)), (Outcome::Ok, json!(seen)), times);
    }
    // A compare-and-set disables the shortcuts for plain reads and writes.
    history.push(200_000, ("cas", json!([-1, -2])), unknown, (5, 5));
    history
}

#[test]
fn hundreds_of_operations_may_be_open_at_once() {
    for writes in [60, 130, 200, 700] {
        let mut history = many_open(writes);
        assert_eq!(outcome(&history), CheckOutcome::Valid, "{writes}");
        let last = history.operations.iter().rposition(|operation| operation.f == "read").unwrap();
        history.operations[last].output = json!(0);
        assert_eq!(outcome(&history), CheckOutcome::Violation, "{writes}");
    }
}

/// Concurrent compare-and-sets that all matched; it is hard to find a path that uses every one of them.
fn hard(operations: u32, values: u64) -> Rows {
    let (mut random, mut history) = (Random::new(11), Rows::default());
    for at in 0..operations {
        let pair = json!([random.below(values), random.below(values)]);
        history.push(at, ("cas", pair), (Outcome::Ok, json!(true)), (at.into(), 1000 + u64::from(at)));
    }
    history.push(operations, ("write", json!(0)), (Outcome::Ok, json!(null)), (0, 1));
    history
}

#[test]
fn exhausted_limit_is_unknown_and_named_in_the_note() {
    let memory = Budget { memory_bytes: 1 << 20, ..Budget::default() };
    let time = Budget { time: Duration::from_millis(50), ..Budget::default() };
    for (history, budget, words) in [
        (long(Mix::Repeated, 20, 12_000, 50, 1), memory, "the memory budget of 1048576 bytes is exhausted"),
        (hard(60, 9), time, "the time budget of 50ms is exhausted"),
    ] {
        let result = linearizable(Spec::Register, &history.history(), &budget).unwrap().result;
        assert_eq!(result.outcome, CheckOutcome::Unknown);
        assert!(result.note.as_ref().unwrap().contains(words), "{result:?}");
    }
}

#[test]
fn hard_key_does_not_hide_a_violation_of_another() {
    let bad = stale_read(long(Mix::Unique, 5, 2000, 0, 5), 0.5);
    let finding = check(&merged(vec![hard(60, 9), bad]));
    assert_eq!(finding.result.outcome, CheckOutcome::Violation);
    assert_eq!(finding.anomalies[0].key.as_deref(), Some("k1"));
    assert!(finding.result.is_partial);
    expect!["0 of 2 keys are valid, 1 violated, 1 undecided, first key k0 with 61 operations: the search ended when a violation was found"].assert_eq(&finding.result.note.unwrap());
}

#[test]
fn undecided_keys_are_counted_beside_valid_ones() {
    let easy = (0..999).map(|seed| long(Mix::Unique, 2, 20, 0, seed));
    let history = merged(easy.chain([hard(60, 9)]).collect()).history();
    let budget = Budget { time: Duration::from_secs(1), ..Budget::default() };
    let note = linearizable(Spec::Register, &history, &budget).unwrap().result.note.unwrap();
    expect!["999 of 1,000 keys are valid, 1 undecided, first key k999 with 61 operations: the time budget of 1s is exhausted; a longer --check-time-limit spends the additional time on the undecided keys"].assert_eq(&note);
}

#[test]
fn findings_are_the_same_every_time() {
    let mut history = merged((0..8).map(|seed| long(Mix::Cas, 8, 3000, 30, seed)).collect());
    corrupt(&mut history.operations, 4000, 1);
    corrupt(&mut history.operations, 2500, 2);
    let (first, second) = (check(&history), check(&history));
    assert_eq!(first.anomalies, second.anomalies);
    assert_eq!(first.result.peak_memory_bytes, second.result.peak_memory_bytes);
}
