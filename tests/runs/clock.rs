//! Runs with clock faults.

use checker::RunOutcome;

use crate::common::{Folder, SHAKEDOWN, has_server};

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
