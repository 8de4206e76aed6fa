//! Compares time slices with the oracle. A check uses them only after a long search, which small histories never need.

use history::{Nanos, Operation, Outcome};
use proptest::prelude::*;
use serde_json::{Value, json};

use super::registers::{Mix, long, small, stale_read};
use crate::linearizable::objects::object;
use crate::linearizable::partition::split;
use crate::linearizable::time_slices::{TimeSlice, find, illegal_until};
use crate::meter::{Limit, Meter};
use crate::oracle::{some_order, steps};
use crate::rows::Rows;
use crate::simulation::{cases, play, script};
use crate::{Budget, Spec};

/// The first illegal slice of any partition.
fn found(spec: Spec, history: &Rows, width: usize, steps: u64) -> Result<Option<TimeSlice>, Limit> {
    let operations = &history.history().operations;
    let object = object(spec, operations).unwrap();
    let (object, mut meter) = (object.numbered(), Meter::start(&Budget::default()));
    let partitions = split(&*object, operations).unwrap();
    let mut calls = partitions.iter().map(|partition| partition.calls(&*object, operations));
    calls.find_map(|calls| find(&*object, &calls, width, steps, &mut meter).transpose()).transpose()
}

fn is_illegal_at_a_return(spec: Spec, history: &Rows) -> bool {
    let operations = &history.history().operations;
    let object = object(spec, operations).unwrap();
    let object = &*object.numbered();
    let mut meter = Meter::start(&Budget::default());

    split(object, operations).unwrap().iter().any(|partition| {
        let calls = partition.calls(object, operations);
        let mut ends = calls.iter().filter_map(|call| call.end());
        ends.any(|last| illegal_until(object, &calls, last, u64::MAX, &mut meter).unwrap().is_some())
    })
}

/// Whether some value of a register at the start of a slice explains the operations within it.
fn is_legal_between(history: &Rows, after: Nanos, last: Nanos) -> bool {
    let end = |row: &Operation| row.effective_end().unwrap_or(Nanos(u64::MAX));
    let mut rows = history.operations.clone();
    rows.retain(|row| row.outcome != Outcome::Fail && after < end(row) && row.call <= last);
    let mut states = vec![Value::Null, json!("another value")];
    states.extend(rows.iter().flat_map(|row| [row.output.clone(), row.input[0].clone()]));
    let is_certain = |at: usize| end(&rows[at]) <= last;
    let precedes = |one: usize, other: usize| end(&rows[one]) < rows[other].call;
    some_order(rows.len(), is_certain, precedes, &states, |at, state| {
        let took_effect_before = (rows[at].call <= after).then(|| state.clone());
        steps(Spec::Register, &rows[at], state).into_iter().chain(took_effect_before).collect()
    })
}

proptest! {
    #![proptest_config(cases(500, 5000))]

    #[test]
    fn first_illegal_slice_is_that_of_the_oracle((_, history) in small(60), half in 1..5_usize) {
        prop_assume!(history.operations.len() <= 24);
        let completed = history.operations.iter().filter(|row| row.outcome == Outcome::Ok);
        let mut ends: Vec<Nanos> = completed.filter_map(|row| row.ret).collect();
        ends.sort_unstable();
        let firsts = (0..ends.len().saturating_sub(half)).step_by(half);
        let mut slices = firsts.map(|at| (ends[at], ends[(at + 2 * half).min(ends.len() - 1)]));
        let illegal = slices.find(|(after, last)| !is_legal_between(&history, *after, *last));
        let expected = illegal.map(|(after, last)| TimeSlice { after: Some(after), last });
        prop_assert_eq!(found(Spec::Register, &history, 2 * half, u64::MAX), Ok(expected));
    }

    #[test]
    fn correct_object_is_legal_until_each_return(script in script(40)) {
        for spec in Spec::OBJECTS {
            prop_assert!(!is_illegal_at_a_return(spec, &play(spec, script.iter().copied(), true)), "{}", spec);
        }
    }

    #[test]
    fn slice_that_ends_at_a_return_is_illegal_only_if_the_oracle_agrees((_, history) in small(60)) {
        prop_assume!(history.operations.len() <= 24);
        if is_illegal_at_a_return(Spec::Register, &history) {
            prop_assert!(!is_legal_between(&history, Nanos(0), Nanos(u64::MAX - 1)));
        }
    }

    #[test]
    fn correct_object_has_no_illegal_slice(script in script(60), width in 1..9_usize) {
        for spec in Spec::OBJECTS {
            let history = play(spec, script.iter().copied(), true);
            prop_assert_eq!(found(spec, &history, width, u64::MAX), Ok(None), "{}", spec);
        }
    }
}

#[test]
fn stale_read_is_found_unless_the_steps_are_used_up() {
    let history = stale_read(long(Mix::Unique, 3, 600, 0, 1), 0.8);
    assert!(matches!(found(Spec::Register, &history, 32, u64::MAX), Ok(Some(_))));
    assert_eq!(found(Spec::Register, &history, 32, 0), Err(Limit::Steps));
}
