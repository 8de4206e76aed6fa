//! Runs with clock faults.

use checker::RunOutcome;
use history::{FaultPhase, RunEvent};

use crate::common::{Folder, SHAKEDOWN, assert_has, has_server};

const LOAD: &str = "--time-limit 8s --nodes 3 --seed 7";

fn assert_valid(dir: &Folder, options: &str) {
    for fault in dir.judged(RunOutcome::Valid, &format!("run {options} {LOAD}")).faults {
        assert!(fault.injected > 0 && fault.evidenced == fault.injected, "{fault:?}");
    }
}

#[test]
fn raft_is_valid_under_clock_faults() {
    assert_valid(&Folder::in_memory(), "raft --nemesis clock,kill");
    assert_valid(&Folder::in_memory(), "raft --nemesis clock-monotonic");
}

#[test]
fn etcd_is_valid_under_clock_faults() {
    if !has_server("etcd", "etcd-server") {
        return;
    }
    assert_valid(&Folder::in_memory(), "etcd --nemesis clock");
}

#[test]
fn clock_faults_reach_a_server_behind_a_launch_script() {
    let dir = Folder::in_memory();
    let text = format!("#!/bin/sh\numask 022\ntrue $(date)\nexec nice -n 1 {SHAKEDOWN} \"$@\"\n");
    dir.write("launch.sh", &text);
    assert_valid(&dir, "raft --nemesis clock,pause --binary ./launch.sh");
}

/// `find` is not a launcher, so the programs that it executes keep the clocks of the machine.
#[test]
fn server_whose_clock_cannot_be_changed_is_reported_before_the_load() {
    let dir = Folder::in_memory();
    let text = format!("#!/bin/sh\nexec find /dev/null -maxdepth 0 -exec {SHAKEDOWN} \"$@\" \\;\n");
    dir.write("launch.sh", &text);
    dir.run(5, &format!("run raft --nemesis clock --binary ./launch.sh {LOAD}"));
    assert_has(&dir.verdict().reason, &["cannot change the wall clock of n1"]);
    let events = dir.events();
    let is_injected = |event: &RunEvent| matches!(event, RunEvent::Fault { phase: FaultPhase::Injected, .. });
    assert!(!events.iter().any(is_injected));
    assert!(!events.iter().any(|event| matches!(event, RunEvent::Phase { name, .. } if name == "load")));
}
