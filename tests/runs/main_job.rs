//! The main job with real processes, short. The full-length runs are `cargo xtask acceptance`.

use std::collections::{BTreeMap, BTreeSet};

use checker::RunOutcome;
use history::{History, Nanos, RunEvent, RunInfo};

use crate::common::{Folder, assert_has, has_server, stdout};

#[test]
fn raft_is_valid_under_faults_and_the_files_agree() {
    let dir = Folder::in_memory();
    let recorded = dir.judged(RunOutcome::Valid, "run --time-limit 10s --rate 300 --seed 1");
    // On a busy machine the event of a fault may come too late. Such faults have tests of their own.
    let mut timed = recorded.faults.iter().filter(|fault| !fault.kind.contains('@'));
    assert!(timed.all(|fault| fault.evidenced > 0), "{:?}", recorded.faults);
    let leaders = dir.events().into_iter().filter_map(|event| match event {
        RunEvent::Leader { node, term, .. } => Some((node?, term)),
        _ => None,
    });
    assert!(leaders.collect::<BTreeSet<_>>().len() > 1, "the leader has not changed");
    assert_has(&dir.read("store/latest/report.html"), &["<svg", &recorded.run_id]);

    let check = |name| recorded.checks.iter().find(|check| check.name == name).unwrap();
    assert_eq!(check("replicas").examined, 5);
    assert_ne!(check("raft-trace").duration_ms, 0, "a measured time is rounded up");

    for history in [dir.latest().dir, dir.latest().history()] {
        let checked = dir.run(0, &format!("check {} --json", history.display()));
        let again: checker::Verdict = serde_json::from_str(&stdout(&checked)).unwrap();
        assert_eq!((again.outcome, &again.reason), (recorded.outcome, &recorded.reason));
        assert_eq!((&again.coverage, &again.faults), (&recorded.coverage, &recorded.faults));
    }
    rerun_repeats_templates_and_schedule(&dir);
}

#[test]
fn transactions_of_raft_are_strict_serializable() {
    let dir = Folder::in_memory();
    for (workload, check) in [("list-append", "strict-serializable"), ("bank", "bank")] {
        let load = "--nodes 3 --time-limit 2s --faults none --seed 1";
        dir.run(0, &format!("run --workload {workload} {load}"));
        let recorded = dir.verdict();
        assert!(recorded.checks.iter().any(|row| row.name == check), "{:?}", recorded.checks);
    }
}

#[test]
#[ignore = "part of `cargo xtask ci`"]
fn raft_is_valid_during_membership_changes() {
    let dir = Folder::in_memory();
    for workload in ["log", "membership", "agreement"] {
        let load = "--nodes 3 --time-limit 5s --seed 1 --faults membership,kill";
        dir.run(0, &format!("run --workload {workload} {load}"));
    }
}

fn rerun_repeats_templates_and_schedule(dir: &Folder) {
    let (run_dir, first, a) = (dir.latest().dir, dir.info(), appends(&dir.history()));
    assert_has(&stdout(&dir.run(0, &format!("rerun {}", run_dir.display()))), &["1 of 1 reproduced"]);
    let (second, b) = (dir.info(), appends(&dir.history()));
    assert_ne!(run_dir, dir.latest().dir);
    assert_eq!(first.plan_id, second.plan_id);
    // The system decides the times, and on a busy machine the second run may be extended, with faults of its own.
    let choices = |info: &RunInfo| {
        let of_load =
            info.schedule.iter().filter(|fault| fault.at < Nanos::from_millis(info.load_ms.unwrap()));
        BTreeSet::from_iter(of_load.map(|fault| (fault.kind.clone(), fault.selector.clone(), fault.seed)))
    };
    assert!(choices(&first).len() > 3);
    let planned = RunInfo { load_ms: Some(first.time_limit_ms), ..first.clone() };
    assert!(choices(&planned).is_subset(&choices(&second)), "{:#?} {:#?}", first.schedule, second.schedule);
    // A worker that falls behind skips templates, so each run lacks some of the other's.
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

#[test]
fn resolved_rerun_injects_faults_into_the_same_nodes() {
    let dir = Folder::in_memory();
    dir.run(0, "run --faults kill --nodes 3 --workload set --time-limit 3s --extend 90s --seed 4");
    let planned = dir.info();

    // The first run ends as soon as it has covered enough, and this one cannot be extended. So it may be `unknown`.
    let rerun = dir.output(&format!("rerun {} --resolved", dir.latest().dir.display()));
    assert!(matches!(rerun.status.code(), Some(0 | 3)), "{}", crate::common::said(&rerun));
    let carried_out = dir.info();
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
#[ignore = "part of `cargo xtask nightly`"]
fn raft_with_local_reads_has_stale_reads() {
    let dir = Folder::in_memory();
    let load = "--workload register --faults partition --time-limit 2m --fail-fast --seed 3 --nodes 3";
    dir.run(1, &format!("run {load} --read-consistency local"));
    let anomaly = &dir.verdict().anomalies[0];
    assert_eq!(anomaly.kind, "nonlinearizable");
    assert!((2..=24).contains(&anomaly.operations.len()), "{anomaly:?}");
    let report = dir.read("store/latest/report.html");
    assert!(anomaly.operations.iter().all(|index| report.contains(&format!(">{index}<"))), "{anomaly:?}");
}

mod long {
    use super::*;

    /// Clients that wait for a paused node, or that write, are slower than the others.
    #[test]
    #[ignore = "part of `cargo xtask nightly`"]
    fn fast_and_slow_clients_use_the_same_keys() {
        let dir = Folder::in_memory();
        let load = "--nodes 3 --rate 0 --faults pause --time-limit 4s --seed 1";
        dir.run(0, &format!("run --workload list-append {load}"));
        let history = dir.history();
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
    #[ignore = "part of `cargo xtask nightly`"]
    fn raft_set_is_valid_under_faults() {
        Folder::in_memory().run(0, "run --workload set --time-limit 8s --seed 2 --nodes 3");
    }

    /// The control has no pause, after which Debian's etcd has real bugs: `etcd-15247` and `etcd-20418`.
    #[test]
    #[ignore = "part of `cargo xtask nightly`"]
    fn etcd_has_stale_reads_only_with_serializable_reads() {
        if !has_server("etcd", "etcd-server") {
            return;
        }
        let dir = Folder::in_memory();
        let run = "run etcd --workload register --faults kill,partition --seed 1 --nodes 3";
        dir.run(0, &format!("{run} --time-limit 12s --rate 200"));

        let local = "--read-consistency local --expect violation:nonlinearizable";
        dir.run(0, &format!("{run} --time-limit 2m --fail-fast {local}"));
        assert_eq!(dir.verdict().outcome, RunOutcome::Violation);
    }

    /// etcd 3.6 does not start if it gets both names.
    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn etcd_gets_a_renamed_setting_only_by_the_name_of_its_release() {
        if !has_server("etcd", "etcd-server") {
            return;
        }

        for (release, name) in [("3.5.23", "ETCD_EXPERIMENTAL_SNAPSHOT"), ("3.6.18", "ETCD_SNAPSHOT")] {
            let dir = Folder::in_memory();
            let script = format!(
                "#!/bin/sh\n\
                 [ \"$1\" != --version ] || exec echo 'etcd Version: {release}'\n\
                 env | grep CATCHUP\n\
                 exec etcd \"$@\"\n"
            );
            dir.write("server", &script);
            dir.bash(0, "chmod +x server");

            dir.run(
                0,
                "run etcd --binary ./server --nodes 1 --workload register --faults none --time-limit 1s",
            );

            let printed = dir.read("store/latest/nodes/n1/stdout.log");
            assert_eq!(printed.matches("CATCHUP").count(), 1, "{printed}");
            assert_has(&printed, &[&format!("{name}_CATCHUP_ENTRIES=100")]);
        }
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn watches_of_etcd_are_complete_although_nodes_are_killed() {
        if !has_server("etcd", "etcd-server") {
            return;
        }
        let dir = Folder::in_memory();
        let load = "--workload watch --rate 200 --time-limit 5s --seed 1 --nodes 3";
        dir.run(0, &format!("run etcd --faults kill {load}"));
    }
}
