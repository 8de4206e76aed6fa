//! The operations that an explanation names prove the violation by themselves, and are few.

use history::{Nanos, Operation, Outcome};
use proptest::prelude::*;
use serde_json::{Value, json};

use super::registers::{Mix, check, long, mix, play, stale_read};
use crate::oracle::{explains, steps};
use crate::rows::Rows;
use crate::simulation::{Random, cases, corrupt, script, sequence};
use crate::{Anomaly, CheckOutcome, Spec};

/// Whether an anomaly names all operations of its proof, at most 24. Otherwise it must say that it names only
/// the last ones.
fn has_small_proof(history: &Rows, anomaly: &Anomaly) -> bool {
    assert!(anomaly.operations.len() <= 24, "{anomaly:?}");

    // The proof of a scan follows no order, so it has neither a definition nor steps.
    let Some(definition) = &anomaly.definition else {
        assert!(is_proof(history, anomaly), "{anomaly:?}");
        return true;
    };
    if definition.contains("These are the last 24.") {
        assert!(anomaly.details.is_empty(), "{anomaly:?}");
        return false;
    }
    assert!(is_proof(history, anomaly), "{anomaly:?}");
    assert!(anomaly.details.len() >= 2, "{anomaly:?}");
    true
}

/// Whether no order explains the named operations, from any state if earlier operations were left out.
fn is_proof(history: &Rows, anomaly: &Anomaly) -> bool {
    let mut states = vec![Value::Null];
    if anomaly.definition.as_ref().is_some_and(|text| text.ends_with("whatever happened before.")) {
        states.extend((0..10).map(|value| json!(value)));
    }
    let mut named = history.clone();
    named.operations.retain(|operation| anomaly.operations.contains(&operation.index));
    !explains(&named, &states, |operation, state| steps(Spec::Register, operation, state))
}

proptest! {
    #![proptest_config(cases(500, 10_000))]

    #[test]
    fn named_operations_prove_the_violation(mix in mix(), script in script(120), which in 0..99_usize, whose in 0..99_usize) {
        let mut history = play(mix, &script);
        corrupt(&mut history.operations, which, whose);
        let finding = check(&history);
        prop_assert_eq!(finding.anomalies.is_empty(), finding.result.outcome != CheckOutcome::Violation);
        for anomaly in &finding.anomalies {
            has_small_proof(&history, anomaly);
        }
    }
}

#[test]
fn stale_read_among_thousands_of_operations_is_explained_by_a_handful() {
    for seed in 0..5 {
        let history = stale_read(long(Mix::Unique, 10, 6000, 50, seed), 0.6);
        let finding = check(&history);
        let anomaly = &finding.anomalies[0];
        assert!(anomaly.operations.len() <= 4, "{anomaly:?}");
        assert!(is_proof(&history, anomaly), "{anomaly:?}");
    }
}

#[test]
fn corrupted_repeated_values_are_explained_by_a_few_operations() {
    let (mut violations, mut local) = (0, 0);
    for seed in 0..40 {
        let mut history = long(Mix::Cas, 5, 3000, 50, seed);
        if seed % 2 == 0 {
            let mut random = Random::new(seed);
            corrupt(&mut history.operations, random.below(1000) as usize, random.below(1000) as usize);
        } else {
            let is_read = |row: &&mut Operation| row.f == "read" && row.outcome == Outcome::Ok;
            history.operations.iter_mut().filter(is_read).nth(100).expect("a read").output = Value::Null;
        }
        let finding = check(&history);
        for anomaly in &finding.anomalies {
            violations += 1;
            if has_small_proof(&history, anomaly) {
                local += 1;
                assert!(anomaly.operations.len() <= 20, "{anomaly:?}");
            }
        }
    }
    assert!(violations >= 10 && local * 4 >= violations * 3, "{local} of {violations} have a small proof");
}

/// The first anomaly of operations that begin at these seconds.
fn proof_at(seconds: impl IntoIterator<Item = u64>, operations: Value) -> Anomaly {
    let mut rows = sequence(operations);
    for (row, second) in rows.operations.iter_mut().zip(seconds) {
        row.call = Nanos::from_millis(1000 * second);
        row.ret = Some(row.call + Nanos::from_millis(1));
    }
    check(&rows).anomalies.remove(0)
}

#[test]
fn proof_has_the_first_read_that_misses_a_write() {
    let operations = json!([["write", 1], ["write", 2], ["read", null, 1], ["read", null, 1]]);
    assert_eq!(proof_at([1, 2, 3, 40], operations).operations, [0, 1, 2]);
}

#[test]
fn shorter_of_two_violations_of_a_key_is_shown() {
    let operations =
        json!([["write", 1], ["write", 2], ["read", null, 1], ["write", 3], ["write", 4], ["read", null, 3]]);
    assert_eq!(proof_at([1, 2, 30, 31, 32, 33], operations).operations, [3, 4, 5]);
}

#[test]
fn shortest_proof_is_found_among_many_violated_keys() {
    let writes = (10..50).map(|key| json!(["write", 1, null, key.to_string()]));
    let reads = (10..50).rev().map(|key| json!(["read", null, null, key.to_string()]));
    assert_eq!(proof_at(1.., writes.chain(reads).collect()).key.as_deref(), Some("49"));
}

#[test]
fn aborted_read_quotes_the_last_failed_write_and_counts_the_others() {
    let mut rows = sequence(json!([["write", 1], ["write", 1], ["read", null, 1]]));
    for (row, error) in rows.operations.iter_mut().zip(["refused", "307: not the leader"]) {
        row.outcome = Outcome::Fail;
        row.error = Some(error.to_owned());
    }
    expect_test::expect!["The register returned 1, although it should have held nothing. The write of 1 by process 1 (via n2) at 0.00000001 s had failed with `307: not the leader`, and the read by process 2 (via n3) ended at 0.00000003 s. 1 earlier write of that value had failed too."].assert_eq(&check(&rows).anomalies[0].explanation);
}
