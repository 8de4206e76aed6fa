//! Compares all methods with the oracle on histories that are barely legal or barely illegal.
//!
//! Simulated operations rarely leave only one order. Here a legal history is changed at random, one operation at a time, and a change
//! is kept if the history stays legal. There are few timestamps, so many are equal.

use history::{Nanos, Operation, Outcome, Process};
use serde_json::Value;

use super::agreement::{is_legal_in_pieces, searched};
use super::reference::verdict;
use super::registers::{self, Mix};
use crate::linearizable::stream::tests::streamed;
use crate::oracle::is_linearizable;
use crate::rows::Rows;
use crate::simulation::{Random, cases, long};
use crate::{CheckOutcome, Spec};

/// The changes of one history.
const CHANGES: u32 = 40;
/// The steps of the simulation whose operations are used.
const STEPS: usize = 21;
const MAX_OPERATIONS: u64 = 8;

/// Adds one of the operations at a random time, perhaps in the place of another one.
fn changed(mut rows: Rows, operations: &[Operation], random: &mut Random) -> Rows {
    let mut new = operations[random.below(operations.len() as u64) as usize].clone();
    new.call = Nanos(1 + random.below(12));
    new.ret = Some(new.call + Nanos([0, 0, 1, 2, 4, 8][random.below(6) as usize]));
    if random.chance(15) {
        (new.outcome, new.output) = (Outcome::Info, Value::Null);
    }
    // Most shortcuts need unique values.
    if !new.input.is_null() && new.output != false && random.chance(80) {
        rows.operations.retain(|old| (&old.f, &old.input) != (&new.f, &new.input));
    }
    if rows.operations.len() as u64 == MAX_OPERATIONS {
        rows.operations.remove(random.below(MAX_OPERATIONS) as usize);
    }
    rows.operations.push(new);
    (0..).zip(&mut rows.operations).for_each(|(process, row)| row.process = Process(process));
    rows.sorted()
}

fn assert_agreement(spec: Spec, simulated: &Rows, random: &mut Random) {
    let mut legal = Rows::default();
    for _ in 0..CHANGES {
        let rows = changed(legal.clone(), &simulated.operations, random);
        let is_legal = is_linearizable(spec, &rows);
        assert_eq!(searched(spec, &rows), [is_legal; 2], "{spec}: {rows:?}");
        assert_eq!(verdict(spec, &rows) != CheckOutcome::Violation, is_legal, "{spec}: {rows:?}");
        let wrong = if is_legal { CheckOutcome::Violation } else { CheckOutcome::Valid };
        assert_ne!(streamed(spec, &rows, || random.chance(30)), Some(wrong), "{spec}: {rows:?}");
        if is_legal {
            legal = rows;
        } else if spec == Spec::Register {
            assert!(!(2..7).any(|size| is_legal_in_pieces(&rows, size)), "{rows:?}");
        }
    }
}

#[test]
fn borderline_objects_agree_with_the_oracle() {
    for seed in 0..cases(400, 4000).cases / CHANGES {
        let random = &mut Random::new(seed.into());
        for spec in Spec::OBJECTS {
            assert_agreement(spec, &long(spec, (2, STEPS), 0, random, |draw| draw), random);
        }
    }
}

#[test]
fn borderline_registers_agree_with_the_oracle() {
    for seed in 0..u64::from(cases(2000, 20_000).cases / CHANGES) {
        for mix in [Mix::Cas, Mix::UniqueCas] {
            assert_agreement(
                Spec::Register,
                &registers::long(mix, 3, STEPS, 0, seed),
                &mut Random::new(!seed),
            );
        }
    }
}
