//! Models of users give the verdicts of the reference objects.

use std::sync::atomic::{AtomicUsize, Ordering};

use expect_test::expect;
use proptest::prelude::*;
use proptest::test_runner::TestRunner;
use serde_json::json;

use super::*;
use crate::oracle::is_linearizable;
use crate::plain::{empty, take_effect};
use crate::rows::Rows;
use crate::simulation::tests::history;
use crate::simulation::{SimulatedModel, Simulation, cases, corrupted, corruption, play, script, sequence};
use crate::{CheckOutcome, Spec};

/// A reference object as a user would write it.
struct Reference(Spec);

impl CustomModel for Reference {
    type State = String;

    fn initial(&self) -> String {
        empty(self.0).to_string()
    }

    fn step(&self, state: &String, call: &Invocation<'_>) -> Vec<(Value, String)> {
        let before: Value = serde_json::from_str(state).unwrap();
        // Only a queue without an order leaves something open: which element is removed.
        let choices = before.as_array().filter(|_| self.0 == Spec::UnorderedQueue).map_or(1, Vec::len).max(1);
        let with = |choice| {
            let mut after = before.clone();
            let result = take_effect(self.0, call.function, &call.argument, &mut after, choice);
            (sorted(self.0, result), sorted(self.0, after).to_string())
        };
        (0..choices).map(with).collect()
    }
}

/// The elements of a set, and of a queue without an order, have none.
fn sorted(spec: Spec, mut value: Value) -> Value {
    if let (Spec::Set | Spec::UnorderedQueue, Value::Array(elements)) = (spec, &mut value) {
        elements.sort_by_key(Value::to_string);
    }
    value
}

fn outcome(model: &impl CustomModel, rows: &Rows) -> CheckOutcome {
    linearizable_as(model, &rows.history(), &Budget::default()).unwrap().result.outcome
}

#[test]
fn models_of_users_agree_with_the_oracle() {
    // Versions and tokens can grow by any amount, so their results cannot be listed.
    for spec in
        Spec::OBJECTS.into_iter().filter(|spec| ![Spec::VersionedRegister, Spec::Mutex].contains(spec))
    {
        let lied = corruption(0.8);
        let drawn = (script(30), proptest::bool::weighted(0.85), lied);
        let result = TestRunner::new(cases(300, 3000)).run(&drawn, |(steps, waits, lied)| {
            let rows = play(spec, steps, waits);
            prop_assume!(rows.operations.len() <= 12);
            let mut rows = corrupted(rows, lied);
            let expected = is_linearizable(spec, &rows);
            rows.operations.iter_mut().for_each(|row| row.output = sorted(spec, row.output.take()));
            let remote = Remote(Reference(spec), AtomicUsize::new(0));
            for found in [outcome(&Reference(spec), &rows), outcome(&remote, &rows)] {
                prop_assert_eq!(found != CheckOutcome::Violation, expected, "{:#?}", rows);
            }
            Ok(())
        });
        assert!(result.is_ok(), "{spec}: {}", result.unwrap_err());
    }
}

#[test]
fn history_is_split_by_key_only_if_every_operation_has_one() {
    let outcome = |operations| outcome(&Reference(Spec::Register), &sequence(operations));
    let write = json!(["write", 1, null, "a"]);
    assert_eq!(outcome(json!([write, ["read", null, 1, "a"]])), CheckOutcome::Valid);
    assert_eq!(outcome(json!([write, ["read", null, 1, "b"]])), CheckOutcome::Violation);
    assert_eq!(outcome(json!([write, ["read", null, 1, "b"], ["read", null, 1]])), CheckOutcome::Valid);
}

#[test]
fn explanation_has_the_state_and_the_result_that_the_model_returns() {
    let rows = sequence(json!([["write", 5], ["read", null, 5], ["write", 7], ["read", null, 5]]));
    let finding = linearizable_as(&Reference(Spec::Register), &rows.history(), &Budget::default()).unwrap();
    let anomaly = &finding.anomalies[0];
    expect![[r#"The object returned 5 to `read`, although it should have been "7" and had to return 7. Process 2 (via n3) had completed write 7 at 0.000000025 s, before the read by process 3 (via n1) began at 0.000000030 s."#]].assert_eq(&anomaly.explanation);
    assert!(anomaly.operations.len() < 4, "reads that fit are left out: {anomaly:?}");
}

/// A model as if another process answered. It counts the questions.
struct Remote(Reference, AtomicUsize);

impl CustomModel for Remote {
    type State = String;

    fn initial(&self) -> String {
        self.0.initial()
    }

    fn step(&self, state: &String, call: &Invocation<'_>) -> Vec<(Value, String)> {
        self.1.fetch_add(1, Ordering::Relaxed);
        self.0.step(state, call)
    }

    fn is_remote(&self) -> bool {
        true
    }
}

#[test]
fn model_is_asked_little_more_than_once_for_each_operation() {
    for spec in [Spec::Register, Spec::Set, Spec::Queue] {
        let usual = Simulation { operations: 10_000, ..Simulation::new(SimulatedModel::Of(spec)) };
        let simulation = Simulation { concurrency: 2, keys: 100, unknown_percent: 2.0, ..usual };
        let model = Remote(Reference(spec), AtomicUsize::new(0));
        let finding = linearizable_as(&model, &history(&simulation).0, &Budget::default()).unwrap();
        assert_eq!(finding.result.outcome, CheckOutcome::Valid, "{spec}: {:?}", finding.result.note);
        let questions = model.1.into_inner();
        assert!(questions < 11_000, "{spec}: {questions} questions");
    }
}

/// A seat that is sold once.
struct Seat;

impl CustomModel for Seat {
    type State = Value;

    fn initial(&self) -> Value {
        Value::Null
    }

    fn step(&self, customer: &Value, call: &Invocation<'_>) -> Vec<(Value, Value)> {
        match call.function {
            "reserve" if customer.is_null() => vec![(json!(true), call.argument.clone())],
            "reserve" => vec![(json!(false), customer.clone())],
            "release" => vec![(json!(true), Value::Null)],
            _ => vec![(customer.clone(), customer.clone())],
        }
    }
}

/// The explanation of operations on a seat that follow each other. Those with the result `"?"` have no answer.
fn explained(operations: Value) -> String {
    let rows = sequence(operations);
    linearizable_as(&Seat, &rows.history(), &Budget::default()).unwrap().anomalies.remove(0).explanation
}

#[test]
fn second_sale_is_named_rather_than_a_read_that_misses_the_first() {
    let both = explained(json!([["reserve", 7, true], ["owner", null, null], ["reserve", 8, true]]));
    expect!["The object returned true to `reserve 8`, although it should have been Number(7) and had to return false. Process 0 (via n1) had completed reserve 7 → true at 0.00000001 s, before the reserve by process 2 (via n3) began at 0.00000002 s."].assert_eq(&both);
    let read = explained(json!([["reserve", 7, true], ["owner", null, null]]));
    expect!["The object returned nothing to `owner`, although it should have been Number(7) and had to return 7. Process 0 (via n1) had completed reserve 7 → true at 0.000000005 s, before the owner by process 1 (via n2) began at 0.000000010 s."].assert_eq(&read);
}

#[test]
fn sale_after_a_release_is_not_named_as_a_second_one() {
    let (first, again) = (json!(["reserve", 7, true]), json!(["reserve", 8, true]));
    let wrong_result = explained(json!([first, ["release", null, null], again]));
    expect!["The object returned nothing to `release`, although it should have been Number(7) and had to return true. Process 0 (via n1) had completed reserve 7 → true at 0.000000005 s, before the release by process 1 (via n2) began at 0.000000010 s."].assert_eq(&wrong_result);
    let stale_read = explained(json!([first, ["owner", null, null], ["release", null, true], again]));
    expect!["The object returned nothing to `owner`, although it should have been Number(7) and had to return 7. Process 0 (via n1) had completed reserve 7 → true at 0.000000005 s, before the owner by process 1 (via n2) began at 0.000000010 s."].assert_eq(&stale_read);
}

#[test]
fn sale_is_named_rather_than_a_later_attempt_without_an_answer() {
    let read = explained(json!([["reserve", 7, true], ["reserve", 8, "?"], ["owner", null, null]]));
    expect!["The object returned nothing to `owner`, although it should have been Number(7) and had to return 7. Process 0 (via n1) had completed reserve 7 → true at 0.00000001 s, before the owner by process 2 (via n3) began at 0.00000002 s."].assert_eq(&read);
}

/// Numbered tickets, and a price.
struct Shop;

impl CustomModel for Shop {
    type State = u64;

    fn initial(&self) -> u64 {
        0
    }

    fn step(&self, state: &u64, call: &Invocation<'_>) -> Vec<(Value, u64)> {
        match call.function {
            "ticket" => vec![(json!(state + 1), state + 1)],
            "reprice" => vec![(Value::Null, call.argument.as_u64().unwrap())],
            _ => vec![(json!(state), *state)],
        }
    }
}

fn proof_in_shop(operations: impl Iterator<Item = Value>) -> String {
    let history = sequence(operations.collect()).history();
    let found = linearizable_as(&Shop, &history, &Budget::default()).unwrap().anomalies.remove(0);
    format!("{} {:?}\n{}\n{}", found.title, found.operations, found.explanation, found.definition.unwrap())
}

#[test]
fn stale_read_is_shown_with_its_source_and_the_first_write_that_it_missed() {
    let writes = (0..200).map(|price| json!(["reprice", price]));
    let end = [json!(["price", null, "?"]), json!(["reprice", 999, "?"]), json!(["price", null, 150])];
    expect![[r#"
        stale read [150, 151, 202]
        The object returned 150 to `price`, which was out of date. Process 151 (via n2) had completed reprice 151 at 0.0000015 s, before the price by process 202 (via n2) began at 0.0000020 s.
        No order of the 203 operations up to then explains all results. This is an excerpt; in an order that explains the other results, the object was 149 before it."#]].assert_eq(&proof_in_shop(writes.chain(end)));
}

#[test]
fn wrong_ticket_is_shown_without_the_tickets_long_before() {
    let ending_with = |last: u64| {
        let results = (1..200).map(|number| if number % 20 == 0 { json!("?") } else { json!(number) });
        proof_in_shop(results.chain([json!(last)]).map(|result| json!(["ticket", null, result])))
    };
    expect![[r#"
        impossible result [32, 199]
        The object returned 33 to `ticket` again, which the model does not allow. Process 32 (via n3) had completed ticket → 33 at 0.000000 s, before the ticket by process 199 (via n2) began at 0.000002 s.
        No order of the 200 operations up to then explains all results. This is an excerpt; in an order that explains the other results, the object was 32 before it."#]].assert_eq(&ending_with(33));
    expect![[r#"
        impossible result [198, 199]
        The object returned 205 to `ticket`, but in an order that explains the earlier results it was 199 and had to return 200. Process 198 (via n1) had completed ticket → 199 at 0.000001985 s, before the ticket by process 199 (via n2) began at 0.000001990 s.
        No order of the 200 operations up to then explains all results. This is an excerpt; in an order that explains the other results, the object was 198 before it."#]].assert_eq(&ending_with(205));
}

#[test]
fn function_that_the_model_was_not_asked_about_is_not_taken_for_a_read() {
    let reads = iter::repeat_n(json!(["price", null, 7]), ASKED_FOR_EXPLANATIONS);
    let correct = [json!(["reprice", 5]), json!(["ticket", null, 6])];
    let proof = proof_in_shop(iter::once(json!(["ticket", null, 1])).chain(reads).chain(correct));
    expect![[r#"
        impossible result [0, 1]
        The object returned 7 to `price`, although it should have been 1. Process 0 (via n1) had completed ticket → 1 at 0.000000005 s, before the price by process 1 (via n2) began at 0.000000010 s.
        No order of these 2 operations explains all results."#]].assert_eq(&proof);
}
