//! PostgreSQL: the known anomalies of each isolation level, and the durability of acknowledged writes after a kill and a power
//! failure.

use std::collections::BTreeSet;

use checker::RunOutcome::{self, Valid, Violation};
use checker::Verdict;

use crate::common::{Folder, assert_has, has, has_server, stdout};

/// The load in which every anomaly below occurs many times.
const LOAD: &str = "--time-limit 3s";
/// The same for an anomaly that the run itself reports.
const LOAD_UNTIL_VIOLATION: &str = "--time-limit 2m --fail-fast";
/// The load time for a fault and the recovery from it.
const LOAD_WITH_FAULTS: &str = "4s";

/// A folder for runs; `None` without the server.
fn folder() -> Option<Folder> {
    has_server("postgres", "postgresql").then(Folder::in_memory)
}

/// Runs a workload at an isolation level without faults. It must have this outcome.
fn run(dir: &Folder, outcome: RunOutcome, level: &str, workload: &str) -> Verdict {
    let load = if outcome == Violation { LOAD_UNTIL_VIOLATION } else { LOAD };
    let options = format!("--isolation {level} --faults none {load} --node-arg=--fsync=off");
    dir.judged(outcome, &format!("run postgres --seed 1 --workload {workload} {options}"))
}

/// Runs with some options under kills, and with others under power failures. Both must have this outcome.
fn run_under_faults(outcome: RunOutcome, kill: &str, power: &str) {
    let Some(dir) = folder() else { return };
    let run = format!("run postgres --seed 1 --time-limit {LOAD_WITH_FAULTS} --rate 100 --concurrency 5");
    dir.judged(outcome, &format!("{run} --faults kill {kill}"));
    if has("disks (FUSE)") {
        dir.judged(outcome, &format!("{run} --faults power {power}"));
    }
}

/// The anomalies of the last run, checked for a stronger consistency model than its level promises.
fn anomalies(dir: &Folder, claim: &str) -> BTreeSet<String> {
    let text = dir.run(1, &format!("check store/latest --consistency {claim} --json"));
    let judged: Verdict = serde_json::from_str(&stdout(&text)).expect("a verdict");
    judged.anomalies.into_iter().map(|anomaly| anomaly.kind).collect()
}

#[test]
fn default_run_checks_transactions_at_their_level() {
    let Some(dir) = folder() else { return };
    let run = "run postgres --isolation read-committed --faults none --time-limit 2s --node-arg=--fsync=off --seed 1";
    assert_has(&dir.judged(Valid, run).reason, &["linearizable, set-full, read-committed"]);

    // The run and its history both know the level.
    dir.run(0, "check store/latest");
    dir.run(0, &format!("check {}", dir.latest().history().display()));
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask nightly`"]
    fn read_committed_loses_updates() {
        let Some(dir) = folder() else { return };

        // The level allows the anomaly, so --fail-fast cannot wait for it. A busy machine needs a longer load.
        let has_lost_update = |time: &str| {
            let options = "--isolation read-committed --faults none --node-arg=--fsync=off";
            dir.judged(
                Valid,
                &format!("run postgres --seed 1 --workload list-append {options} --time-limit {time}"),
            );
            anomalies(&dir, "serializable").contains("lost-update")
        };
        assert!(["3s", "60s"].into_iter().any(has_lost_update));

        for (workload, anomaly) in [("counter", "nonlinearizable"), ("bank", "wrong-total")] {
            let verdict = run(&dir, Violation, "read-committed", workload);
            assert!(verdict.anomalies.iter().any(|found| found.kind == anomaly), "{:?}", verdict.anomalies);
        }
    }

    #[test]
    #[ignore = "part of `cargo xtask nightly`"]
    fn repeatable_read_has_write_skew_and_no_lost_updates() {
        let Some(dir) = folder() else { return };
        run(&dir, Valid, "repeatable-read", "list-append");
        assert_eq!(anomalies(&dir, "serializable"), BTreeSet::from(["G2-item".to_owned()]));
        for workload in ["counter", "bank"] {
            run(&dir, Valid, "repeatable-read", workload);
        }
    }

    #[test]
    #[ignore = "part of `cargo xtask nightly`"]
    fn serializable_shows_no_anomaly() {
        let Some(dir) = folder() else { return };
        for workload in ["list-append", "counter", "bank"] {
            run(&dir, Valid, "serializable", workload);
        }
    }

    #[test]
    #[ignore = "part of `cargo xtask nightly`"]
    fn acknowledged_writes_are_lost_with_asynchronous_commit() {
        let without = |setting: &str| format!("--workload set --node-arg=--{setting}=off --fail-fast");
        run_under_faults(Violation, &without("synchronous_commit"), &without("fsync"));
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn acknowledged_writes_survive_a_kill_and_a_power_failure() {
        run_under_faults(Valid, "--workload list-append", "--workload set");
    }
}
