//! The operations that an explanation names prove the violation by themselves, and are few.

use history::{Operation, Outcome};
use proptest::prelude::*;
use serde_json::{Value, json};

use super::registers::{Mix, check, long, mix, play, stale_read};
use crate::oracle::{explains, steps};
use crate::rows::Rows;
use crate::simulation::{Random, cases, corrupt, script};
use crate::{Anomaly, CheckOutcome, Spec};

/// Whether an anomaly names all operations of its proof, at most 24. Otherwise it must say that it names only
/// the last ones.
fn has_small_proof(history: &Rows, anomaly: &Anomaly) -> bool {
    assert!(anomaly.operations.len() <= 24, "{anomaly:?}");
    if anomaly.definition.as_ref().unwrap().contains("These are the last 24.") {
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
    if anomaly.definition.as_ref().unwrap().ends_with("whatever happened before.") {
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
