//! Compares the check of sets with an exhaustive search.

use history::{Operation, Outcome};
use proptest::prelude::*;
use serde_json::{Value, json};

use crate::oracle::is_linearizable;
use crate::rows::{Rows, assert_limits_are_named};
use crate::simulation::cases;
use crate::{Budget, CheckError, CheckOutcome, Spec, set_full};

/// A drawn operation: kind, element or bits of the elements that a read returns, invocation, duration, outcome.
type Draw = (bool, u8, u64, u64, u8);

/// Adds an operation of another process. A read is a final one.
fn push(history: &mut Rows, f: &str, value: Value, time: (u64, u64), outcome: Outcome) {
    let (input, output) = if f == "add" { (value, Value::Null) } else { (Value::Null, value) };
    history.push(history.operations.len() as u32, (f, input), (outcome, output), time);
    history.last().is_final = f == "read";
}

fn history(draws: &[Draw], elements: u8) -> Rows {
    let mut history = Rows::default();
    for (is_add, bits, call, duration, outcome) in draws {
        let time = (*call, call + duration);
        if *is_add {
            let outcome = [Outcome::Ok, Outcome::Ok, Outcome::Info, Outcome::Fail][usize::from(*outcome % 4)];
            push(&mut history, "add", json!(bits % elements), time, outcome);
        } else {
            let seen: Vec<u8> = (0..elements).filter(|element| bits >> element & 1 == 1).collect();
            push(&mut history, "read", json!(seen), time, Outcome::Ok);
        }
    }
    history
}

fn outcome(history: &Rows) -> CheckOutcome {
    set_full(&history.history(), &Budget::default()).unwrap().result.outcome
}

fn draws(most: usize) -> impl Strategy<Value = Vec<Draw>> {
    proptest::collection::vec((any::<bool>(), any::<u8>(), 0..12_u64, 0..5_u64, any::<u8>()), 1..most)
}

proptest! {
    #![proptest_config(cases(500, 20_000))]

    #[test]
    fn verdict_is_exact(draws in draws(9), elements in 1..5_u8) {
        let history = history(&draws, elements);
        let finding = set_full(&history.history(), &Budget::default()).unwrap();
        prop_assert_eq!(finding.anomalies.is_empty(), is_linearizable(Spec::Set, &history), "{:?}", finding.anomalies);
    }

    #[test]
    fn operations_of_an_anomaly_are_a_violation_by_themselves(draws in draws(12)) {
        let history = history(&draws, 3);
        for anomaly in set_full(&history.history(), &Budget::default()).unwrap().anomalies {
            let is_named = |operation: &&Operation| anomaly.operations.contains(&operation.index);
            let operations = history.operations.iter().filter(is_named).cloned().collect();
            let named = Rows { operations };
            prop_assert!(outcome(&named) == CheckOutcome::Violation, "{:?}", anomaly);
        }
    }
}

/// Adds one after another, and after every `every`-th one a read of all elements.
fn large(adds: usize, every: usize) -> Rows {
    let mut history = Rows::default();
    let mut push = |f, value| {
        let at = 10 * history.operations.len() as u64;
        push(&mut history, f, value, (at, at + 5), Outcome::Ok);
    };
    for add in 1..=adds {
        push("add", json!(add));
        if add % every == 0 {
            push("read", json!((1..=add).collect::<Vec<usize>>()));
        }
    }
    history
}

#[test]
fn large_set_is_valid_until_one_read_misses_one_element() {
    let mut history = large(2000, 20);
    assert_eq!(outcome(&history), CheckOutcome::Valid);
    let read = history.operations.iter_mut().filter(|operation| operation.f == "read").nth(50).unwrap();
    read.output.as_array_mut().unwrap().remove(7);
    let finding = set_full(&history.history(), &Budget::default()).unwrap();
    assert_eq!(finding.kinds(), "stale");
    assert_eq!(finding.anomalies[0].operations.len(), 3);
}

#[test]
fn exhausted_budget_is_unknown_and_named_in_the_note() {
    assert_limits_are_named(1000, |budget| vec![set_full(&large(200, 10).history(), budget).unwrap()]);
}

#[test]
fn read_without_a_list_is_an_error_of_the_adapter() {
    let mut history = large(10, 10);
    history.operations[10].output = json!("everything");
    let error = set_full(&history.history(), &Budget::default()).unwrap_err();
    assert!(matches!(error, CheckError::MalformedOutput { index: 10, .. }), "{error}");
}
