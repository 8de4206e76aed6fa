//! Kept keys and common turns in real runs.

use std::collections::BTreeSet;

use history::{Operation, Outcome};
use workloads::kept::is_kept;

use crate::machine::{Machine, RUN, Rights};

fn kept_operations(machine: &Machine) -> Vec<Operation> {
    let history = machine.dir.history();
    history.operations.iter().filter(|operation| operation.key.as_deref().is_some_and(is_kept)).collect()
}

#[test]
fn every_kept_key_is_finally_read_through_every_node_that_serves() {
    for (switch, serving) in [("", 3), ("--followers=refuse", 1)] {
        let machine = Machine::new(Rights::Own, switch, "faults = ['kill']");
        machine.run(0, &format!("{RUN} --kept-keys 8"));

        let operations = kept_operations(&machine);
        let keys = BTreeSet::from_iter(operations.iter().map(|operation| &operation.key));
        assert!((1..=8).contains(&keys.len()), "{keys:?}");

        for key in keys {
            let reads = operations
                .iter()
                .filter(|read| read.key == *key && read.is_final && read.outcome == Outcome::Ok);
            assert!(BTreeSet::from_iter(reads.map(|read| &read.node)).len() >= serving, "{key:?} {switch}");
        }
    }
}

#[test]
#[ignore = "part of `cargo xtask nightly`"]
fn fast_single_server_has_enough_overlaps_at_a_low_rate() {
    let run = "run store.toml --faults kill --time-limit 5s --extend 20s --rate 60 --seed 1";
    Machine::with_journal("", "").run(0, run);
}
