//! Compares small histories of every object with an exhaustive search over the reference objects of
//! [`crate::plain`].

use std::cell::RefCell;
use std::collections::BTreeMap;

use history::{History, Operation, Outcome};
use proptest::prelude::*;
use proptest::test_runner::TestRunner;
use serde_json::json;

use super::agreement::{is_legal_within, searched};
use crate::linearizable::stream::tests::streamed;
use crate::oracle::is_linearizable;
use crate::rows::Rows;
use crate::simulation::tests::{history, objects, small};
use crate::simulation::{
    SimulatedModel, Simulation, Step, cases, corrupted, corruption, play, script, sequence,
};
use crate::{Budget, CheckOutcome, Spec, linearizable};

/// How often the clients wait for their answers. Then the outcomes of a register are those of etcd with 60 clients while nodes are
/// killed: [`Tally::assert_as_recorded`].
const WAITING: f64 = 0.85;

/// What was tested.
#[derive(Debug, Default)]
struct Tally {
    operations: usize,
    unknown: usize,
    /// Operations that returned `false`: compare-and-sets that did not match.
    refused: usize,
    streams: usize,
    /// Streams with too many possible states, which leave the verdict to a check of the whole file.
    undecided: usize,
}

impl Tally {
    fn add(&mut self, rows: &Rows) {
        let count =
            |is_meant: fn(&Operation) -> bool| rows.operations.iter().filter(|row| is_meant(row)).count();
        self.operations += rows.operations.len();
        self.unknown += count(|row| row.outcome == Outcome::Info);
        self.refused += count(|row| row.output == false);
    }

    /// 26 % of the recorded operations had an unknown outcome, and 11 % were refused.
    fn assert_as_recorded(&self) {
        let [unknown, refused] = [self.unknown, self.refused].map(|count| 100 * count / self.operations);
        assert!((23..30).contains(&unknown) && (9..14).contains(&refused), "{self:?}");
    }
}

pub(super) fn verdict(spec: Spec, rows: &Rows) -> CheckOutcome {
    linearizable(spec, &rows.history(), &Budget::default()).unwrap().result.outcome
}

fn agrees(
    spec: Spec,
    steps: &[Step],
    rows: &Rows,
    is_corrupt: bool,
    tally: &mut Tally,
) -> Result<(), TestCaseError> {
    let expected = is_linearizable(spec, rows);
    prop_assert!(expected || is_corrupt, "what was played is legal");
    prop_assert_eq!(verdict(spec, rows) != CheckOutcome::Violation, expected, "{}: {:#?}", spec, rows);
    prop_assert_eq!(searched(spec, rows), [expected; 2], "{}: {:#?}", spec, rows);
    prop_assert!(expected || !is_legal_within(spec, rows, steps.len() % 4), "{}: {:#?}", spec, rows);
    // A stream gives the same outcome wherever it is cut.
    let has_result = rows.operations.iter().any(|row| row.outcome == Outcome::Ok);
    let mut rolls = steps.iter().map(|step| step.roll).cycle();
    for cuts in [0, 64, 255].into_iter().filter(|_| has_result) {
        let is_cut = || rolls.next().is_some_and(|roll| roll < cuts);
        let Some(outcome) = streamed(spec, rows, is_cut) else { break };
        tally.streams += 1;
        tally.undecided += usize::from(outcome == CheckOutcome::Unknown);
        let is_right = outcome == CheckOutcome::Unknown || (outcome == CheckOutcome::Valid) == expected;
        prop_assert!(is_right, "{} in a stream is {:?}: {:#?}", spec, outcome, rows);
    }
    Ok(())
}

#[test]
fn every_object_agrees_with_the_reference_object() {
    for spec in Spec::OBJECTS {
        let tally = RefCell::new(Tally::default());
        let lied = corruption(0.8);
        let drawn = (script(30), proptest::bool::weighted(WAITING), lied);
        let outcome = TestRunner::new(cases(4000, 4000)).run(&drawn, |(steps, waits, lied)| {
            let rows = play(spec, steps.iter().copied(), waits);
            prop_assume!(rows.operations.len() <= 12);
            let mut tally = tally.borrow_mut();
            tally.add(&rows);
            let rows = corrupted(rows, lied);
            agrees(spec, &steps, &rows, lied.is_some(), &mut tally)
        });
        assert!(outcome.is_ok(), "{spec}: {}", outcome.unwrap_err());
        let tally = tally.into_inner();
        assert!(100 * tally.undecided <= tally.streams, "{spec}: {tally:?}");
        if spec == Spec::Register {
            tally.assert_as_recorded();
        }
    }
}

#[test]
fn violation_is_explained_beside_an_element_that_is_an_empty_list() {
    let rows = json!([["add", []], ["contains", [], true], ["add", 1], ["read", null, [[]]]]);
    assert_eq!(verdict(Spec::Set, &sequence(rows)), CheckOutcome::Violation);
}

#[test]
fn counter_may_gain_more_in_total_than_it_can_hold() {
    let large = i64::MAX - 1;
    for (sum, expected) in [(large, CheckOutcome::Valid), (1, CheckOutcome::Violation)] {
        let rows = json!([["add", large], ["add", -large], ["add", large], ["read", null, sum]]);
        assert_eq!(verdict(Spec::Counter, &sequence(rows)), expected);
    }
}

#[test]
fn mismatch_of_a_version_has_to_touch_its_write_or_the_next_one() {
    for (times, is_valid) in [((1, 3), true), ((2, 3), false), ((2, 4), true)] {
        let mut rows = Rows::default();
        rows.push(0, ("write", json!(7)), (Outcome::Ok, json!(1)), (0, 1));
        rows.push(1, ("cas", json!([1, 9])), (Outcome::Ok, json!(false)), times);
        rows.push(2, ("write", json!(8)), (Outcome::Ok, json!(2)), (4, 5));
        assert_eq!(verdict(Spec::VersionedRegister, &rows) == CheckOutcome::Valid, is_valid, "{times:?}");
    }
}

#[test]
fn wrong_sum_is_shown_with_the_possible_ones_until_its_end() {
    let rows = sequence(json!([["add", 3], ["add", -1, "?"], ["add", -2], ["read", null, 2], ["add", 1]]));
    let finding = linearizable(Spec::Counter, &rows.history(), &Budget::default()).unwrap();
    let range = finding.anomalies[0].range.as_ref().unwrap();
    let steps = Vec::from_iter(range.steps.iter().map(|step| (step.time.0, step.least, step.most)));
    assert_eq!((range.read, steps), (2, vec![(0, 0, 3), (5, 3, 3), (10, 2, 3), (20, 0, 3), (25, 0, 1)]));
}

#[test]
fn operation_of_the_wrong_shape_gets_no_verdict() {
    for (spec, operations) in [
        (Spec::Counter, json!([["add", "1"], ["read"], ["read", null, 0.5]])),
        (Spec::Kv, json!([["put", 1], ["append"], ["get", null, 1], ["cas", ["a", "b"]]])),
        (Spec::Kv, json!([["cas", [1, "b"], true], ["cas", ["a", null], true]])),
        (Spec::Set, json!([["contains", 1], ["read"]])),
        (Spec::AppendList, json!([["read", null, 1]])),
        (Spec::Mutex, json!([["acquire", null, -1], ["acquire", null, {}]])),
        (Spec::VersionedRegister, json!([["write", 1], ["write", 1, false], ["read", null, [1, -1]]])),
        (Spec::VersionedRegister, json!([["cas", [null, 1], 1], ["cas", [0, 1], true]])),
        (Spec::Queue, json!([["push", 1], ["pop"]])),
    ] {
        for operation in operations.as_array().unwrap() {
            let checked = linearizable(spec, &sequence(json!([operation])).history(), &Budget::default());
            assert!(checked.is_err(), "{spec}: {operation}");
        }
    }
}

#[test]
fn results_may_leave_out_what_is_not_there() {
    for (spec, rows) in [
        (Spec::AppendList, json!([["read"]])),
        (Spec::Mutex, json!([["acquire"], ["release", null, true], ["acquire", null, true]])),
    ] {
        assert_eq!(verdict(spec, &sequence(rows)), CheckOutcome::Valid, "{spec}");
    }
}

/// Whether every key has a valid order.
fn has_valid_order(spec: Spec, history: &History) -> bool {
    let mut keys: BTreeMap<Option<String>, Rows> = BTreeMap::new();
    history.operations.iter().for_each(|row| keys.entry(row.key.clone()).or_default().operations.push(row));
    keys.values().all(|rows| is_linearizable(spec, rows))
}

#[test]
fn generated_histories_are_valid_unless_a_violation_is_asked_for() {
    let seeds = u64::from(cases(100, 3000).cases).min(10_000);
    let check = |model: SimulatedModel| {
        // Every order of insertions is a state of its own, so the time of the oracle grows exponentially with their number.
        let has_list =
            matches!(model.spec(), Spec::Queue | Spec::UnorderedQueue | Spec::Stack | Spec::AppendList);
        let mut wrong = 0;
        for seed in 0..seeds {
            let simulation = Simulation {
                operations: 14 + seed % if has_list { 5 } else { 10 },
                concurrency: 1 + seed as u32 % 4,
                keys: 1 + seed / 4 % 2,
                unknown_percent: if seed % 3 == 0 { 15.0 } else { 0.0 },
                values: 3,
                seed,
                ..small(model)
            };
            assert!(has_valid_order(model.spec(), &history(&simulation).0), "{simulation:?}");
            let (falsified, summary) = history(&Simulation { violations: 1, ..simulation.clone() });
            if !summary.violations.is_empty() {
                wrong += 1;
                assert!(!has_valid_order(model.spec(), &falsified), "{simulation:?}: {summary:?}");
            }
        }
        assert!(wrong * 3 >= seeds, "{model}: only {wrong} of {seeds} histories have a violation");
    };
    std::thread::scope(|scope| {
        for model in objects() {
            scope.spawn(move || check(model));
        }
    });
}

/// Each mismatch needs a pending write of its own, and the read needs those whose strings it contains.
#[test]
fn pending_writes_of_unobserved_strings_keep_their_effects() {
    for (read, unused_writes) in [("a", 3), ("ax", 2), ("y", 2), ("yz", 1), ("azx", 1), ("yxz", 0)] {
        for mismatches in 0..=4 {
            let mut operations = vec![
                json!(["append", "a"]),
                json!(["append", "x", "?"]),
                json!(["put", "y", "?"]),
                json!(["append", "z", "?"]),
                json!(["get", null, read]),
            ];
            for _ in 0..mismatches {
                operations.extend([json!(["put", "b"]), json!(["cas", ["b", "c"], false])]);
            }

            let history = sequence(operations.into()).history();
            let outcome = linearizable(Spec::Kv, &history, &Budget::default()).unwrap().result.outcome;
            let expected =
                if mismatches <= unused_writes { CheckOutcome::Valid } else { CheckOutcome::Violation };
            assert_eq!(outcome, expected, "{read} with {mismatches} mismatches");
        }
    }
}
