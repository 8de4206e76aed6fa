//! Long histories with many unknown outcomes need a fixed number of steps for each operation.

use crate::linearizable::horizon;
use crate::linearizable::object::Shortcut;
use crate::linearizable::objects::object;
use crate::linearizable::partition::split;
use crate::meter::{Meter, Poller};
use crate::simulation::tests::history;
use crate::simulation::{SimulatedModel, Simulation};
use crate::{Budget, Spec};

/// Whether a shortcut or a horizon decides a generated history, with so many steps for each operation.
fn is_decided(
    spec: Spec,
    unknown_percent: f64,
    operations: u64,
    violations: u32,
    seed: u64,
    steps: u64,
) -> bool {
    let simulation = Simulation {
        operations,
        unknown_percent,
        violations,
        seed,
        ..Simulation::new(SimulatedModel::Of(spec))
    };
    let recorded = &history(&simulation).0.operations;
    let object = object(spec, recorded).unwrap();
    let object = &*object.numbered();
    let mut meter = Meter::start(&Budget::default());

    split(object, recorded).unwrap().iter().all(|partition| {
        match object.prepare(recorded, &partition.positions, Some(&mut Poller::new(&meter))) {
            Ok(prepared) => {
                let calls = || partition.calls(object, recorded);
                let found =
                    horizon::decide(object, &prepared.calls, &calls, 1, steps * operations, &mut meter);
                found.is_ok_and(|illegal| illegal.is_some() == (violations > 0))
            }
            Err(shortcut) => shortcut == Shortcut::Legal,
        }
    })
}

#[test]
fn lock_and_strings_are_legal_within_a_horizon() {
    assert!(is_decided(Spec::Mutex, 2.0, 50_000, 0, 3, 512));
    assert!(is_decided(Spec::Kv, 5.0, 10_000, 0, 3, 4096));
}

#[test]
fn violation_is_proven_where_the_search_within_a_horizon_stays() {
    assert!(is_decided(Spec::Mutex, 3.0, 20_000, 1, 11, 512));
    assert!(is_decided(Spec::Kv, 3.0, 4_000, 1, 5, 4096));
}

#[test]
fn guessed_versions_need_no_search() {
    for seed in 0..8 {
        assert!(is_decided(Spec::VersionedRegister, 10.0, 20_000, 0, seed, 0), "{seed}");
    }
}
