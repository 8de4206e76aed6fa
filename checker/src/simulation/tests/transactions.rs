//! The checkers of transactions find exactly the anomalies that each simulated database allows.

use std::ops::Range;

use history::{EventKind, History, Nanos};
use serde_json::Value;

use super::{history, record};
use crate::rows::assert_limits_are_named;
use crate::simulation::{Database, SimulatedModel, Simulation, cases};
use crate::transactions::{list_append, rw_register};
use crate::{Budget, CheckOutcome, Finding, Isolation, Spec};

/// The consistency models that each database satisfies in every history, and those that it violates in some.
const PROMISES: [(Database, &str, &str); 12] = [
    (
        Database::StrictSerializable,
        "read-uncommitted read-committed read-atomic causal repeatable-read snapshot-isolation \
         strong-session-snapshot-isolation strong-snapshot-isolation serializable strong-session-serializable \
         strict-serializable",
        "",
    ),
    (
        Database::StrongSessionSerializable,
        "read-uncommitted read-committed read-atomic causal repeatable-read snapshot-isolation \
         strong-session-snapshot-isolation serializable strong-session-serializable",
        "strong-snapshot-isolation strict-serializable",
    ),
    (
        Database::Serializable,
        "read-uncommitted read-committed read-atomic repeatable-read snapshot-isolation serializable",
        "strong-session-snapshot-isolation strong-snapshot-isolation strong-session-serializable strict-serializable",
    ),
    (
        Database::StrongSnapshotIsolation,
        "read-uncommitted read-committed read-atomic causal snapshot-isolation strong-session-snapshot-isolation \
         strong-snapshot-isolation",
        "repeatable-read serializable strong-session-serializable strict-serializable",
    ),
    (
        Database::StrongSessionSnapshotIsolation,
        "read-uncommitted read-committed read-atomic causal snapshot-isolation strong-session-snapshot-isolation",
        "strong-snapshot-isolation repeatable-read serializable strict-serializable",
    ),
    (
        Database::SnapshotIsolation,
        "read-uncommitted read-committed read-atomic snapshot-isolation",
        "strong-session-snapshot-isolation strong-snapshot-isolation repeatable-read serializable",
    ),
    (
        Database::Causal,
        "read-uncommitted read-committed read-atomic causal",
        "snapshot-isolation repeatable-read serializable",
    ),
    (
        Database::ReadCommitted,
        "read-uncommitted read-committed",
        "read-atomic causal repeatable-read snapshot-isolation serializable",
    ),
    (Database::ReadUncommitted, "read-uncommitted", "read-committed read-atomic snapshot-isolation"),
    (Database::LostUpdate, "read-uncommitted", "snapshot-isolation repeatable-read serializable"),
    (
        Database::StaleReplica,
        "read-uncommitted read-committed",
        "read-atomic causal snapshot-isolation serializable strict-serializable",
    ),
    (Database::DirtyWrite, "", "read-uncommitted read-committed snapshot-isolation"),
];

const DATATYPES: [&str; 2] = ["list-append", "rw-register"];

fn simulation(model: &str, database: Database, seed: u64) -> Simulation {
    Simulation {
        database,
        operations: 60 + seed % 7 * 40,
        concurrency: 2 + u32::try_from(seed % 5).unwrap() * 2,
        keys: 2 + seed % 4,
        unknown_percent: if seed.is_multiple_of(2) { 0.0 } else { 5.0 },
        seed,
        ..Simulation::new(model.parse().unwrap())
    }
}

fn check(isolation: Isolation, model: SimulatedModel, history: &History, budget: &Budget) -> Finding {
    let check = if model == SimulatedModel::Of(Spec::ListAppend) { list_append } else { rw_register };
    check(isolation, history, budget).unwrap()
}

fn is_violated(claim: &str, model: SimulatedModel, history: &History) -> bool {
    let isolation = Isolation::ALL.into_iter().find(|isolation| isolation.name() == claim).unwrap();
    check(isolation, model, history, &Budget::default()).result.outcome == CheckOutcome::Violation
}

/// The seeds for each database.
fn seeds() -> Range<u64> {
    0..cases(10, 60).cases.into()
}

#[test]
fn databases_satisfy_their_consistency_models() {
    for (database, kept, _) in PROMISES {
        for simulation in seeds().flat_map(|seed| DATATYPES.map(|name| simulation(name, database, seed))) {
            let history = history(&simulation).0;
            for claim in kept.split_whitespace() {
                assert!(!is_violated(claim, simulation.model, &history), "{claim}: {simulation:?}");
            }
        }
    }
}

#[test]
fn databases_violate_stronger_consistency_models() {
    for (database, _, broken) in PROMISES {
        for claim in broken.split_whitespace() {
            let shows = |seed| {
                let simulation = simulation("list-append", database, seed);
                is_violated(claim, simulation.model, &history(&simulation).0)
            };
            assert!(seeds().any(shows), "{database} never breaks {claim}");
        }
    }
}

#[test]
fn check_without_budget_is_unknown() {
    for datatype in DATATYPES {
        let simulation = simulation(datatype, Database::StrictSerializable, 6);
        assert_limits_are_named(1000, |budget| {
            let finding = check(Isolation::Serializable, simulation.model, &history(&simulation).0, budget);
            assert!(finding.result.peak_memory_bytes <= budget.memory_bytes);
            vec![finding]
        });
    }
}

/// The limit of the checker's memory per transaction.
const BYTES_PER_TRANSACTION: u64 = 200;

#[test]
fn memory_per_transaction_is_bounded() {
    for datatype in DATATYPES {
        let simulation = Simulation {
            operations: 50_000,
            concurrency: 10,
            keys: 10,
            ..simulation(datatype, Database::StrictSerializable, 0)
        };
        let claim = Isolation::StrictSerializable;
        let result = check(claim, simulation.model, &history(&simulation).0, &Budget::default()).result;
        assert_eq!(result.outcome, CheckOutcome::Valid);
        let each = result.peak_memory_bytes / simulation.operations;
        assert!(each <= BYTES_PER_TRANSACTION, "{each} bytes, {datatype}");
    }
}

#[test]
fn transactions_are_recorded_as_elle_does() {
    let events = record(&simulation("list-append", Database::ReadCommitted, 7), Nanos(0)).0;
    assert!(events.iter().all(|event| event.f == "txn" && event.key.is_none()));
    let steps = |kind| {
        let of_kind = events.iter().filter(move |event| event.kind == kind);
        of_kind.flat_map(|event| event.value.as_array().cloned().unwrap_or_default())
    };
    let shapes = ["append", "r"];
    assert!(steps(EventKind::Invoke).all(|step| shapes.contains(&step[0].as_str().unwrap())));
    assert!(steps(EventKind::Invoke).all(|step| (step[0] == "r") == step[2].is_null()));
    assert!(steps(EventKind::Ok).all(|step| step[0] == "append" || step[2].is_array()));
    assert_eq!(steps(EventKind::Fail).next(), None::<Value>);
    assert!(events.iter().any(|event| event.kind == EventKind::Fail), "some are refused");
}
