//! Compares small histories with all interleavings of the processes over raw JSON, and with stateright's
//! tester.

use history::{Operation, Outcome};
use proptest::prelude::*;
use proptest::test_runner::TestRunner;
use serde_json::Value;
use stateright::semantics::{ConsistencyTester, SequentialConsistencyTester};

use super::play::{Draw, play};
use crate::linearizable::object::Object;
use crate::linearizable::objects::register::RegisterObject;
use crate::model::{Register, RegisterOp};
use crate::oracle::some_order;
use crate::plain::{empty, steps};
use crate::rows::Rows;
use crate::simulation::{cases, corrupt};
use crate::{Budget, CheckOutcome, Spec, linearizable, sequential};

/// The operations that did not fail.
fn effective(rows: &Rows) -> Vec<&Operation> {
    rows.operations.iter().filter(|row| row.outcome != Outcome::Fail).collect()
}

/// Whether some interleaving of the processes explains the results of two objects.
fn exhaustive(spec: Spec, rows: &Rows) -> bool {
    let operations = effective(rows);
    let is_certain = |at: usize| operations[at].outcome == Outcome::Ok;
    let precedes =
        |one: usize, other: usize| one < other && operations[one].process == operations[other].process;
    let after = |at: usize, states: &[Value; 2]| {
        let object = usize::from(operations[at].key.as_deref() == Some("k1"));
        let nexts = steps(spec, operations[at], &states[object]).into_iter();
        let others =
            nexts.map(|next| if object == 0 { [next, states[1].clone()] } else { [states[0].clone(), next] });
        others.collect()
    };
    some_order(operations.len(), is_certain, precedes, &[[empty(spec), empty(spec)]], after)
}

/// Checks registers of one key with stateright, one thread per process.
fn stateright(rows: &Rows) -> bool {
    let operations = &rows.history().operations;
    let object = RegisterObject::new(operations);
    let mut tester = SequentialConsistencyTester::new(Register::default());
    for (at, operation) in rows.operations.iter().enumerate() {
        let step = object.translate(operations, at).unwrap();
        match step.ret {
            _ if operation.outcome == Outcome::Fail => {}
            None if step.op == RegisterOp::Read => {}
            None => {
                tester.on_invoke(operation.process.0, step.op).unwrap();
            }
            Some(ret) => {
                tester.on_invret(operation.process.0, step.op, ret).unwrap();
            }
        }
    }
    tester.is_consistent()
}

fn outcome(spec: Spec, rows: &Rows) -> CheckOutcome {
    sequential(spec, &rows.history(), &Budget::default()).unwrap().result.outcome
}

fn draws() -> impl Strategy<Value = Vec<Draw>> {
    let draw = (any::<u8>(), (any::<u8>(), any::<u8>(), any::<u8>()), any::<u8>(), any::<u8>());
    proptest::collection::vec(draw, 3..10)
}

type Corruption = Option<((usize, usize), Option<(usize, usize)>)>;

fn corruptions() -> impl Strategy<Value = Corruption> {
    let pair = || (0..20_usize, 0..20_usize);
    proptest::option::weighted(0.8, (pair(), proptest::option::of(pair())))
}

fn broken(spec: Spec, draws: &[Draw], keys: u8, corruptions: Corruption) -> Rows {
    let mut rows = play(spec, draws, 3, keys);
    if let Some((first, second)) = corruptions {
        corrupt(&mut rows.operations, first.0, first.1);
        if let Some(second) = second {
            corrupt(&mut rows.operations, second.0, second.1);
        }
    }
    rows
}

fn run(test: impl Fn(Vec<Draw>, u8, Corruption) -> Result<(), TestCaseError>) {
    let outcome = TestRunner::new(cases(200, 4000))
        .run(&(draws(), 1..3_u8, corruptions()), |(draws, keys, corruptions)| test(draws, keys, corruptions));
    assert!(outcome.is_ok(), "{}", outcome.unwrap_err());
}

/// Compares the verdict with all interleavings.
fn agrees(spec: Spec, rows: &Rows, is_corrupt: bool) -> Result<(), TestCaseError> {
    prop_assume!(rows.operations.iter().any(|row| row.outcome == Outcome::Ok));
    let expected = exhaustive(spec, rows);
    prop_assert!(expected || is_corrupt, "what was played is consistent: {:#?}", rows);
    prop_assert_eq!(outcome(spec, rows) != CheckOutcome::Violation, expected, "{}: {:#?}", spec, rows);
    let linearizable = linearizable(spec, &rows.history(), &Budget::default()).unwrap().result.outcome;
    let must_hold = linearizable == CheckOutcome::Valid && !has_tie(rows);
    prop_assert!(expected || !must_hold, "linearizable, so sequentially consistent: {}: {:#?}", spec, rows);
    Ok(())
}

#[test]
fn every_object_agrees_with_all_interleavings() {
    for spec in Spec::OBJECTS {
        run(|draws, keys, corruptions| {
            agrees(spec, &broken(spec, &draws, keys, corruptions), corruptions.is_some())
        });
    }
}

/// Linearizability treats equal timestamps as concurrent, also within a process.
fn has_tie(rows: &Rows) -> bool {
    let operations = effective(rows);
    (0..operations.len()).any(|at| {
        let (one, later) = (operations[at], &operations[at + 1..]);
        later.iter().find(|next| next.process == one.process).is_some_and(|next| one.ret >= Some(next.call))
    })
}

#[test]
fn registers_agree_with_stateright() {
    run(|draws, _, corruptions| {
        let rows = broken(Spec::Register, &draws, 1, corruptions);
        prop_assume!(rows.operations.iter().any(|row| row.outcome == Outcome::Ok));
        let found = outcome(Spec::Register, &rows) != CheckOutcome::Violation;
        prop_assert_eq!(found, stateright(&rows), "{:#?}", rows);
        Ok(())
    });
}

/// Registers with unique values, which are mostly decided by inference.
#[test]
fn registers_of_different_values_agree_with_all_interleavings() {
    run(|draws, keys, corruptions| {
        // Half of the compare-and-sets expect the present value.
        let unique = |(process, (function, first, second), pause, roll): Draw| {
            (process, (function, first, second & 8), pause, roll)
        };
        let draws: Vec<Draw> = draws.into_iter().map(unique).collect();
        agrees(Spec::Register, &broken(Spec::Register, &draws, keys, corruptions), corruptions.is_some())
    });
}

/// Sets without removals, which are decided without a search.
#[test]
fn growing_sets_agree_with_all_interleavings() {
    run(|draws, keys, corruptions| {
        let grows = |(process, (function, first, _), pause, roll): Draw| {
            (process, (function % 2 * 3, first, if function % 2 == 0 { 0 } else { 8 }), pause, roll)
        };
        let draws: Vec<Draw> = draws.into_iter().map(grows).collect();
        agrees(Spec::Set, &broken(Spec::Set, &draws, keys, corruptions), corruptions.is_some())
    });
}
