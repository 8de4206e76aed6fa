//! Deterministic simulation: whole clusters on one thread, in virtual time, under seeded random faults.
//!
//! Each node runs the real protocol core, write-ahead log and state machine; only sockets, threads and clocks
//! are simulated. Faults:
//! * the network loses, duplicates, delays and reorders messages, and is partitioned (`network`);
//! * processes are paused and killed;
//! * disks lose power during an operation, fail to sync, are full, and have bit flips, though never on a
//!   majority (`disk`);
//! * clocks advance at different rates.
//!
//! Members are added and removed, and the leadership is transferred. In half of the runs snapshots are made
//! every few entries; in 30 percent leaders use lease reads. Clients have sessions and retry their writes
//! (`clients`). At the end all faults are healed, and the cluster must work again (`recovery`).
//!
//! After every step these properties are checked (`oracle`): those of Raft, figure 3; a start recovers exactly
//! the durable state, or reports damage (`member`); nodes that have applied the same entries have the same
//! state; no write is applied twice and no acknowledged write is lost; reads are not stale.
//!
//! The same seed gives the same run on every machine. `SIMULATION_SEED=7` runs only that seed,
//! `SIMULATION_SEEDS=20000` runs more seeds; with the feature `mutants`, `SIMULATION_MUTANT=B8` runs a mutant
//! on all nodes.

mod clients;
mod cluster;
mod disk;
mod faults;
mod member;
#[cfg(feature = "mutants")]
mod mutants;
mod network;
mod oracle;
mod recovery;
mod rng;

use self::cluster::Cluster;
use crate::{host, safety};
use node::Mutant;

const SEEDS: u64 = 1000;
/// The minimum count of every event over all seeds.
const MIN_EVENTS: u64 = 1000;

/// The event counts of one or more runs, to check that the simulation covers all events.
#[derive(Debug, Default, PartialEq, serde::Serialize)]
pub(crate) struct Coverage {
    elections: usize,
    crashes: usize,
    power_losses: usize,
    lost_bytes: usize,
    disk_errors: usize,
    /// Starts that detected corrupt data.
    damaged: usize,
    /// Nodes that recovered from data loss.
    restored: usize,
    snapshots: usize,
    installs: usize,
    changes: usize,
    transfers: usize,
    /// Entries that were written to a log and never committed.
    replaced: usize,
    reads: usize,
    /// Reads that were answered in the step in which they arrived, which requires a lease.
    leased_reads: usize,
    acknowledged: usize,
    repeats: usize,
    delayed_duplicates: usize,
}

/// Runs one seed and adds its events to `coverage`. A violation is a failed assertion, here or in a node.
fn run(seed: u64, mutant: Option<Mutant>, coverage: Coverage) -> Result<Coverage, String> {
    host::catch_panic(|| Cluster::new(seed, mutant, coverage).run())
}

/// The command that repeats a run.
fn replay(seed: u64) -> String {
    let mutant = std::env::var("SIMULATION_MUTANT").map(|id| format!("SIMULATION_MUTANT={id} "));
    let features = if cfg!(feature = "mutants") { " --features mutants" } else { "" };
    let test = "simulation::random_faults_violate_no_property";
    format!(
        "{}SIMULATION_SEED={seed} cargo test --release -p node{features} --test model {test}",
        mutant.unwrap_or_default()
    )
}

fn number(variable: &str) -> Option<u64> {
    let value = std::env::var(variable).ok()?;
    Some(value.parse().unwrap_or_else(|_| panic!("{variable}={value} is not a number")))
}

#[test]
fn random_faults_violate_no_property() {
    let id = std::env::var("SIMULATION_MUTANT").ok();
    let mutant = id.map(|id| Mutant::parse(&id).unwrap_or_else(|| panic!("unknown mutant {id}")));
    let (first, runs) = match number("SIMULATION_SEED") {
        Some(seed) => (seed, 1),
        None => (0, number("SIMULATION_SEEDS").unwrap_or(SEEDS)),
    };
    let coverage = (first..first + runs).fold(Coverage::default(), |coverage, seed| {
        let result = run(seed, mutant, coverage);
        result.unwrap_or_else(|violation| panic!("seed {seed}: {violation}\nreplay: {}", replay(seed)))
    });
    println!("{runs} runs: {coverage:?}");
    for (event, count) in serde_json::json!(coverage).as_object().expect("named counts") {
        assert!(runs < SEEDS || count.as_u64() >= Some(MIN_EVENTS), "too rare: {count} {event}");
    }
}

#[test]
fn same_seed_gives_the_same_run() {
    assert_eq!(run(7, None, Coverage::default()), run(7, None, Coverage::default()));
}
