//! PostgreSQL: the known anomalies of each isolation level, and the durability of acknowledged writes after a kill and a power
//! failure.

use std::collections::BTreeSet;

use checker::RunOutcome::{self, Valid, Violation};
use checker::Verdict;

use crate::common::{Folder, has, has_server, said};

/// The load time in which every anomaly below occurs many times.
const LOAD: &str = "3s";
/// The load time for a fault and the recovery from it.
const LOAD_WITH_FAULTS: &str = "4s";

/// A folder for runs; `None` without the server.
fn folder() -> Option<Folder> {
    has_server("postgres", "postgresql").then(Folder::in_memory)
}

/// Runs a workload at an isolation level without faults. It must have this outcome.
fn run(dir: &Folder, outcome: RunOutcome, level: &str, workload: &str) -> Verdict {
    let options = format!("--isolation {level} --nemesis none --time-limit {LOAD} --node-arg=--fsync=off");
    dir.judged(outcome, &format!("run postgres --seed 1 --workload {workload} {options}"))
}

/// Runs with some options under kills, and with others under power failures. Both must have this outcome.
fn run_under_faults(outcome: RunOutcome, kill: &str, power: &str) {
    let Some(dir) = folder() else { return };
    let run = format!("run postgres --seed 1 --time-limit {LOAD_WITH_FAULTS}");
    dir.judged(outcome, &format!("{run} --nemesis kill {kill}"));
    if has("disks (FUSE)") {
        dir.judged(outcome, &format!("{run} --nemesis power {power}"));
    }
}

/// The anomalies of the last run, checked for a stronger consistency model than its level promises.
fn anomalies(dir: &Folder, claim: &str) -> BTreeSet<String> {
    let output = dir.output(&format!("check store/latest --consistency {claim} --json"));
    let judged: Verdict = serde_json::from_slice(&output.stdout).expect("a verdict");
    assert_ne!(judged.outcome, RunOutcome::Unknown, "{}", said(&output));
    judged.anomalies.into_iter().map(|anomaly| anomaly.kind).collect()
}

#[test]
fn read_committed_loses_updates() {
    let Some(dir) = folder() else { return };
    run(&dir, Valid, "read-committed", "list-append");
    let found = anomalies(&dir, "serializable");
    assert!(found.contains("lost-update"), "{found:?}");
    for (workload, anomaly) in [("counter", "nonlinearizable"), ("bank", "wrong-total")] {
        let verdict = run(&dir, Violation, "read-committed", workload);
        assert!(verdict.anomalies.iter().any(|found| found.kind == anomaly), "{:?}", verdict.anomalies);
    }
}

#[test]
fn repeatable_read_has_write_skew_and_no_lost_updates() {
    let Some(dir) = folder() else { return };
    run(&dir, Valid, "repeatable-read", "list-append");
    assert_eq!(anomalies(&dir, "serializable"), BTreeSet::from(["G2-item".to_owned()]));
    for workload in ["counter", "bank"] {
        run(&dir, Valid, "repeatable-read", workload);
    }
}

#[test]
fn serializable_shows_no_anomaly() {
    let Some(dir) = folder() else { return };
    for workload in ["list-append", "counter", "bank"] {
        run(&dir, Valid, "serializable", workload);
    }
}

#[test]
fn default_run_says_that_it_has_no_transactions() {
    let Some(dir) = folder() else { return };
    let output = dir.output("run postgres --nemesis none --time-limit 1s");
    assert!(said(&output).contains("`mixed` leaves out transactions"), "{}", said(&output));
}

#[test]
fn acknowledged_writes_survive_a_kill_and_a_power_failure() {
    run_under_faults(Valid, "--workload list-append", "--workload set");
}

#[test]
fn acknowledged_writes_are_lost_with_asynchronous_commit() {
    let without = |setting: &str| format!("--workload set --node-arg=--{setting}=off");
    run_under_faults(Violation, &without("synchronous_commit"), &without("fsync"));
}
