//! Default runs of a store with local reads, `replica.py`, which claims less than linearizability.

use crate::machine::{Machine, PROXIES, Rights};

/// Long enough for several rounds of the replicas, which copy the log once a second.
const RUN: &str = "run store.toml --time-limit 4s --extend 90s --rate 150 --seed 1";
/// Without faults, sessions last long enough to read what they wrote.
const EARLY_ACK: &str = "--node-arg=--bug=early-ack --faults none";

fn replicas(claim: &str) -> Machine {
    let machine = Machine::new(Rights::Own, "", &format!("{PROXIES}\nclaim = '{claim}'"));
    machine.dir.write("store.py", include_str!("replica.py"));
    machine
}

#[test]
fn local_reads_are_sequentially_consistent() {
    let machine = replicas("sequential");
    machine.run(0, &format!("{RUN} --node-arg=--writes=error"));
    machine.run(1, "check store/latest --consistency linearizable");

    machine.run(0, &format!("{RUN} {EARLY_ACK} --expect violation:nonsequential"));
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn only_the_claimed_session_guarantee_is_checked() {
        let machine = replicas("monotonic-reads");
        machine.run(0, &format!("{RUN} {EARLY_ACK}"));
        machine.run(1, "check store/latest --consistency read-your-writes");
    }
}
