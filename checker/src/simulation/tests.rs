//! Generated histories: valid events, valid without violations, invalid with them, the same bytes for the same seed.
//!
//! `linearizable/tests/reference.rs` compares small ones with an exhaustive search.

mod properties;
mod resolution;
mod transactions;

use std::time::Duration;

use history::operation::Pairing;
use history::{Event, History, Nanos, Operation};

use super::{SimulatedModel, Simulation, Summary, simulate_paced};
use crate::{Budget, CheckOutcome, Spec, linearizable};

/// A small simulation of a model.
pub(crate) fn small(model: SimulatedModel) -> Simulation {
    Simulation { operations: 2000, concurrency: 8, keys: 3, seed: 7, ..Simulation::new(model) }
}

/// The models with independent objects.
pub(crate) fn objects() -> impl Iterator<Item = SimulatedModel> {
    SimulatedModel::ALL.into_iter().filter(|model| !model.has_transactions())
}

fn record(simulation: &Simulation, think_time: Nanos) -> (Vec<Event>, Summary) {
    let mut events = Vec::new();
    let Ok(summary) = simulate_paced(simulation, think_time, |event| {
        events.push(event);
        Ok::<_, !>(())
    });
    (events, summary)
}

/// The history as checkers get it.
pub(crate) fn history(simulation: &Simulation) -> (History, Summary) {
    let (events, summary) = record(simulation, Nanos(0));
    let mut pairing = Pairing::default();
    for event in events {
        pairing.push(event).unwrap_or_else(|error| panic!("{simulation:?}: {error}"));
    }
    (pairing.finish(None), summary)
}

fn operations(simulation: &Simulation) -> Vec<Operation> {
    history(simulation).0.operations.iter().collect()
}

/// FNV-1a over the lines of the file.
fn digest(simulation: &Simulation) -> u64 {
    let (events, _) = record(simulation, Nanos(0));
    let bytes = events.iter().flat_map(|event| serde_json::to_vec(event).unwrap());
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3))
}

/// Digests of a history with unknown outcomes and a violation. A change means that seeds no longer give the same histories.
const GOLDEN: [(SimulatedModel, u64); 13] = [
    (SimulatedModel::Of(Spec::Register), 0x25dd_e473_952f_4767),
    (SimulatedModel::Of(Spec::VersionedRegister), 0xbc6e_79df_3450_90fb),
    (SimulatedModel::Of(Spec::Kv), 0x7368_bac2_cd3b_fb39),
    (SimulatedModel::Of(Spec::Set), 0xc0ee_ee94_959a_75f1),
    (SimulatedModel::Of(Spec::Counter), 0xb120_008a_6d04_7c7a),
    (SimulatedModel::Of(Spec::Queue), 0xbb75_6614_dcc7_b673),
    (SimulatedModel::Of(Spec::UnorderedQueue), 0x92c9_6586_40e9_99f5),
    (SimulatedModel::Of(Spec::Stack), 0xbde0_20c8_82ca_4213),
    (SimulatedModel::Of(Spec::Mutex), 0xb85d_64d2_9ae1_da44),
    (SimulatedModel::Of(Spec::AppendList), 0xfe4d_f307_dbe6_95ff),
    (SimulatedModel::Of(Spec::ListAppend), 0x704c_409f_950b_f3b7),
    (SimulatedModel::Of(Spec::RwRegister), 0x7484_5853_26ca_387a),
    (SimulatedModel::CasRegister, 0xce4c_96ee_c8b6_a0c0),
];

#[test]
fn same_seed_gives_the_same_bytes_in_every_build() {
    let found = GOLDEN.map(|(model, _)| {
        let simulation = Simulation { operations: 400, unknown_percent: 5.0, violations: 1, ..small(model) };
        assert_ne!(digest(&simulation), digest(&Simulation { seed: 8, ..simulation.clone() }), "{model}");
        (model, digest(&simulation))
    });
    assert_eq!(found, GOLDEN, "{found:#x?}");
}

#[test]
fn large_histories_are_valid_and_their_violations_are_found() {
    let budget = Budget { time: Duration::from_secs(2), ..Budget::default() };
    let (mut decided, mut undecided) = (0, 0);
    for (model, violations) in objects().flat_map(|model| [(model, 0), (model, 3)]) {
        for (concurrency, keys, unknown_percent) in [(1, 1, 0.0), (5, 1, 2.0), (50, 1, 1.0), (20, 100, 5.0)] {
            let right = Simulation { operations: 5000, concurrency, keys, unknown_percent, ..small(model) };
            let simulation = Simulation { violations, ..right };
            let (history, summary) = history(&simulation);
            assert_eq!(summary.violations.len(), violations as usize, "{simulation:?}");
            let outcome = linearizable(model.spec(), &history, &budget).unwrap().result.outcome;
            let wrong = if violations == 0 { CheckOutcome::Violation } else { CheckOutcome::Valid };
            assert_ne!(outcome, wrong, "{simulation:?}: {:?}", summary.violations);
            *if outcome == CheckOutcome::Unknown { &mut undecided } else { &mut decided } += 1;
        }
    }
    assert!(decided > 9 * undecided, "the checker decides only {decided}, and {undecided} not");
}
