//! Compares small histories with all interleavings of the processes over raw JSON, and with stateright's
//! tester, and the levels of consistency with each other.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::TestRunner;
use serde_json::Value;
use stateright::semantics::{ConsistencyTester, SequentialConsistencyTester};

use super::*;
use crate::linearizable::object::Object;
use crate::linearizable::objects::register::RegisterObject;
use crate::model::{Register, RegisterOp};
use crate::oracle::{some_order, steps};
use crate::plain::empty;
use crate::sessions::Guarantee;
use crate::simulation::{cases, corrupt};
use crate::{Claim, linearizable};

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
    let object = RegisterObject(operations);
    let mut tester = SequentialConsistencyTester::new(Register::default());
    for (at, operation) in rows.operations.iter().enumerate() {
        let (op, ret) = object.translate(operations, at).unwrap();
        match ret {
            _ if operation.outcome == Outcome::Fail => {}
            None if op == RegisterOp::Read => {}
            None => _ = tester.on_invoke(operation.process.0, op).unwrap(),
            Some(ret) => _ = tester.on_invret(operation.process.0, op, ret).unwrap(),
        }
    }
    tester.is_consistent()
}

/// Tests random histories with at most so many operations and keys, and with draws as `adjusted`. Most have one or two wrong
/// results, which the test is told.
fn run(spec: Spec, (operations, keys): (usize, u8), adjusted: fn(&mut Draw), test: impl Fn(&Rows, bool)) {
    let wrong = vec((0..20_usize, 0..20_usize), 1..3);
    let all = (vec(any::<Draw>(), 3..=operations), 1..=keys, proptest::option::weighted(0.8, wrong));
    let outcome = TestRunner::new(cases(300, 4000)).run(&all, |(mut draws, keys, wrong)| {
        draws.iter_mut().for_each(adjusted);
        let mut rows = play(spec, &draws, 3, keys);
        wrong.iter().flatten().for_each(|(which, whose)| corrupt(&mut rows.operations, *which, *whose));
        prop_assume!(rows.operations.iter().any(|row| row.outcome == Outcome::Ok));
        test(&rows, wrong.is_some());
        Ok(())
    });
    assert!(outcome.is_ok(), "{spec}: {}", outcome.unwrap_err());
}

/// Compares verdicts with all interleavings.
fn agree(spec: Spec, adjusted: fn(&mut Draw)) {
    run(spec, (9, 2), adjusted, |rows, is_corrupt| {
        let expected = exhaustive(spec, rows);
        assert!(expected || is_corrupt, "what was played is consistent: {rows:#?}");
        assert_eq!(outcome(spec, rows) != CheckOutcome::Violation, expected, "{rows:#?}");
        let linearizable = linearizable(spec, &rows.history(), &Budget::default()).unwrap().result.outcome;
        let must_hold = linearizable == CheckOutcome::Valid && !has_tie(rows);
        assert!(expected || !must_hold, "linearizable, so sequentially consistent: {rows:#?}");
    });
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
fn every_object_agrees_with_all_interleavings() {
    Spec::OBJECTS.into_iter().for_each(|spec| agree(spec, |_| ()));
}

#[test]
fn registers_agree_with_stateright() {
    let is_accepted = |rows: &Rows| outcome(Spec::Register, rows) != CheckOutcome::Violation;
    let compare = |rows: &Rows, _| assert_eq!(is_accepted(rows), stateright(rows), "{rows:#?}");
    run(Spec::Register, (9, 1), |_| (), compare);
}

/// Registers with unique values, which are mostly decided by inference.
#[test]
fn registers_of_different_values_agree_with_all_interleavings() {
    // Half of the compare-and-sets expect the present value.
    agree(Spec::Register, |(_, (_, _, second), ..)| *second &= 8);
}

/// Sets without removals, which are decided without a search.
#[test]
fn growing_sets_agree_with_all_interleavings() {
    agree(Spec::Set, |(_, (f, _, second), ..)| (*f, *second) = if *f % 2 == 0 { (0, 0) } else { (3, 8) });
}

#[test]
fn history_that_satisfies_a_level_satisfies_every_weaker_one() {
    let strong = [Claim::Linearizable, Claim::Sequential, Claim::Sessions];
    let is_valid = |finding: &Finding| finding.result.outcome == CheckOutcome::Valid;
    let is_empty =
        |finding: &Finding| finding.result.note.iter().any(|note| note.contains("nothing to check"));
    // A pause keeps the timestamps of a process apart: equal ones count as concurrent for linearizability alone.
    let with_pause = |(.., pause, _): &mut Draw| *pause |= 1;
    for spec in [Spec::Register, Spec::VersionedRegister] {
        run(spec, (13, 2), with_pause, |rows, _| {
            let (history, mut is_implied) = (rows.history(), false);
            for claim in strong.into_iter().chain(Guarantee::ALL.map(Claim::Session)) {
                let found = claim.judge(spec, &history, &Budget::default()).unwrap();
                let holds = found.iter().all(|finding| is_valid(finding) || is_empty(finding));
                assert!(holds || !is_implied, "{claim}: {found:?} {rows:#?}");
                // The single guarantees do not imply each other.
                is_implied |= strong.contains(&claim) && found.iter().all(is_valid);
            }
        });
    }
}
