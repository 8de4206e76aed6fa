//! The main job with real processes, short. The full-length runs are `cargo xtask acceptance`.

use std::collections::BTreeMap;

use crate::common::{folder, has_server, info, latest, leader_changes, said, shakedown, typed, verdict};
use checker::RunOutcome;
use history::{History, Nanos, RunInfo, read_history};

#[test]
fn raft_is_valid_under_faults_and_the_files_agree() {
    let dir = folder();
    let output = typed(dir.path(), "run --time-limit 10s --seed 1");
    assert_eq!(output.status.code(), Some(0), "{}", said(&output));
    let paths = latest(dir.path());
    let recorded = verdict(&paths);
    assert_eq!(recorded.outcome, RunOutcome::Valid);
    assert!(recorded.faults.iter().all(|fault| fault.evidenced > 0), "{:?}", recorded.faults);
    assert!(leader_changes(&paths) > 0);
    let report = std::fs::read_to_string(paths.report()).unwrap();
    assert!(report.contains("<svg") && report.contains(&recorded.run_id));

    let run_dir = paths.dir.to_str().unwrap();
    for history in [run_dir, paths.history().to_str().unwrap()] {
        let checked = shakedown(dir.path(), &["check", history, "--json"]);
        assert_eq!(checked.status.code(), Some(0), "{}", said(&checked));
        let again: checker::Verdict = serde_json::from_slice(&checked.stdout).unwrap();
        assert_eq!((again.outcome, &again.reason), (recorded.outcome, &recorded.reason));
        assert_eq!((&again.coverage, &again.faults), (&recorded.coverage, &recorded.faults));
    }
    rerun_repeats_templates_and_schedule(dir.path(), run_dir);
}

#[test]
fn transactions_of_raft_are_strict_serializable() {
    let dir = folder();
    for (workload, check) in [("list-append", "strict-serializable"), ("bank", "bank")] {
        let load = "--nodes 3 --time-limit 3s --nemesis none";
        let output = typed(dir.path(), &format!("run --workload {workload} {load}"));
        assert_eq!(output.status.code(), Some(0), "{}", said(&output));
        let recorded = verdict(&latest(dir.path()));
        assert!(recorded.checks.iter().any(|row| row.name == check), "{:?}", recorded.checks);
    }
}

#[test]
fn raft_is_valid_during_membership_changes() {
    let dir = folder();
    for workload in ["log", "membership", "agreement"] {
        let load = "--nodes 3 --time-limit 8s --seed 1 --nemesis membership,kill";
        let output = typed(dir.path(), &format!("run --workload {workload} {load}"));
        assert_eq!(output.status.code(), Some(0), "{workload}: {}", said(&output));
    }
}

#[test]
fn impossible_availability_limits_are_violated_with_measured_times() {
    let dir = folder();
    let load = "--nodes 3 --nemesis kill --time-limit 5s --seed 1";
    let output = typed(dir.path(), &format!("run --workload availability --availability 0s/0s {load}"));
    assert_eq!(output.status.code(), Some(1), "{}", said(&output));
    let anomaly = &verdict(&latest(dir.path())).anomalies[0];
    assert!(["unavailable", "slow-recovery"].contains(&anomaly.kind.as_str()), "{anomaly:?}");
    assert!(anomaly.explanation.contains("(limit 0 s)"), "{anomaly:?}");
}

fn rerun_repeats_templates_and_schedule(dir: &std::path::Path, run_dir: &str) {
    let first = history::RunPaths::new(run_dir);
    let output = shakedown(dir, &["rerun", run_dir]);
    assert_eq!(output.status.code(), Some(0), "{}", said(&output));
    assert!(String::from_utf8_lossy(&output.stdout).contains("1 of 1 reproduced"), "{}", said(&output));
    let second = latest(dir);
    assert_ne!(first.dir, second.dir);
    assert_eq!(info(&first).plan_id, info(&second).plan_id);
    // On a busy machine either run may be extended, with faults of its own.
    let planned = |run| {
        let RunInfo { mut schedule, time_limit_ms, .. } = info(run);
        schedule.retain(|fault| fault.at < Nanos::from_millis(time_limit_ms));
        schedule
    };
    assert!(!planned(&first).is_empty());
    assert_eq!(planned(&first), planned(&second));
    let (a, b) = (read_history(&first.history()).unwrap().0, read_history(&second.history()).unwrap().0);
    // A worker that falls behind skips templates, so each run lacks some of the other's.
    let (a, b) = (appends(&a), appends(&b));
    let both: Vec<&i64> = a.keys().filter(|element| b.contains_key(element)).collect();
    assert!(both.len() > 10, "{} of {} and {}", both.len(), a.len(), b.len());
    both.into_iter().for_each(|element| assert_eq!(a[element], b[element], "{element}"));
}

/// The transactions of `list-append` by their appended elements, which name the worker and the number of the template.
fn appends(history: &History) -> BTreeMap<i64, String> {
    let mut appends = BTreeMap::new();
    for operation in history.operations.iter() {
        let steps = operation.input.as_array().into_iter().flatten();
        let own = steps.filter(|step| step[0] == "append" && step[1].as_str().unwrap().starts_with('l'));
        appends.extend(own.map(|step| (step[2].as_i64().unwrap(), operation.input.to_string())));
    }
    appends
}

/// Clients that wait for a paused node, or that write, are slower than the others.
#[test]
fn fast_and_slow_clients_use_the_same_keys() {
    let dir = folder();
    let load = "--nodes 3 --rate 0 --nemesis pause --time-limit 6s --extend 0 --seed 1";
    let output = typed(dir.path(), &format!("run --workload list-append {load}"));
    assert!(matches!(output.status.code(), Some(0 | 3)), "{}", said(&output));
    let history = read_history(&latest(dir.path()).history()).unwrap().0;
    let load = history.operations.iter().filter(|operation| !operation.is_final);
    let keys = load.map(|operation| operation.input[0][1].as_str().unwrap()[1..].parse::<u64>().unwrap());
    // The odd ones are short-lived, and have a window of their own.
    let keys: Vec<u64> = keys.filter(|key| key % 2 == 0).map(|key| key / 2).collect();
    let (mut foremost, mut behind) = (0, 0);
    for key in &keys {
        foremost = foremost.max(*key);
        // Ten keys are active at a time, and a client may be one behind.
        behind += usize::from(foremost - key > 11);
    }
    assert!(behind * 20 < keys.len(), "{behind} of {}", keys.len());
}

#[test]
fn resolved_rerun_injects_faults_into_the_same_nodes() {
    let dir = folder();
    let output = typed(dir.path(), "run --nemesis kill --nodes 3 --time-limit 6s --seed 4");
    assert!(matches!(output.status.code(), Some(0 | 3)), "{}", said(&output));
    let first = latest(dir.path());
    let output = shakedown(dir.path(), &["rerun", first.dir.to_str().unwrap(), "--resolved"]);
    assert!(matches!(output.status.code(), Some(0 | 3)), "{}", said(&output));
    let second = latest(dir.path());
    let (planned, carried_out) = (info(&first), info(&second));
    assert_ne!(planned.plan_id, carried_out.plan_id);
    let (restart, faults) = carried_out.schedule.split_last().unwrap();
    assert_eq!((restart.kind.as_str(), restart.selector.as_str()), ("kill", "all"), "after the load");
    assert!(!faults.is_empty());
    for fault in faults {
        assert!(fault.selector.starts_with("nodes n"), "{fault:?}");
    }
    // The seed gives another schedule, so the command to repeat the run is `rerun`.
    let again = &carried_out.repro;
    assert!(again.starts_with("shakedown rerun ") && again.ends_with(&carried_out.run_id), "{again}");
    assert!(planned.repro.starts_with("shakedown run raft"), "{}", planned.repro);
}

#[test]
fn raft_set_is_valid_under_faults() {
    let dir = folder();
    let output = typed(dir.path(), "run --workload set --time-limit 8s --seed 2 --nodes 3");
    assert_eq!(output.status.code(), Some(0), "{}", said(&output));
}

#[test]
fn raft_with_local_reads_has_stale_reads() {
    let dir = folder();
    let load = "--workload register --time-limit 8s --seed 3 --nodes 3";
    let output = typed(dir.path(), &format!("run {load} --read-consistency local"));
    assert_eq!(output.status.code(), Some(1), "{}", said(&output));
    let paths = latest(dir.path());
    let anomaly = &verdict(&paths).anomalies[0];
    assert_eq!(anomaly.kind, "nonlinearizable");
    assert!((2..=24).contains(&anomaly.operations.len()), "{anomaly:?}");
    let report = std::fs::read_to_string(paths.report()).unwrap();
    assert!(anomaly.operations.iter().all(|index| report.contains(&format!(">{index}<"))), "{anomaly:?}");
}

#[test]
fn etcd_has_stale_reads_only_with_serializable_reads() {
    if !has_server("etcd", "etcd-server") {
        return;
    }
    let dir = folder();
    let output = typed(dir.path(), "run etcd --time-limit 12s --seed 1 --nodes 3");
    assert_eq!(output.status.code(), Some(0), "{}", said(&output));
    let local = "--workload register --read-consistency local --expect violation:nonlinearizable";
    let output = typed(dir.path(), &format!("run etcd --time-limit 10s --seed 1 --nodes 3 {local}"));
    assert_eq!(output.status.code(), Some(0), "{}", said(&output));
    assert_eq!(verdict(&latest(dir.path())).outcome, RunOutcome::Violation);
}

#[test]
fn watches_of_etcd_are_complete_although_nodes_are_killed() {
    if !has_server("etcd", "etcd-server") {
        return;
    }
    let dir = folder();
    let load = "--workload watch --time-limit 8s --seed 1 --nodes 3";
    let output = typed(dir.path(), &format!("run etcd --nemesis kill {load}"));
    assert_eq!(output.status.code(), Some(0), "{}", said(&output));
}
