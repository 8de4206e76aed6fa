//! Runs with clock faults.

use checker::RunOutcome;

use crate::common::{Folder, SHAKEDOWN, has_server};

const LOAD: &str = "--time-limit 4s --rate 400 --seed 7";

fn assert_valid(dir: &Folder, options: &str) {
    for fault in dir.judged(RunOutcome::Valid, &format!("run {options} {LOAD}")).faults {
        assert!(fault.injected > 0 && fault.evidenced == fault.injected, "{fault:?}");
    }
}

#[test]
fn raft_is_valid_under_clock_faults() {
    assert_valid(&Folder::in_memory(), "raft --nodes 3 --faults clock,kill");
}

#[test]
fn raft_is_valid_under_faults_of_the_monotonic_clock() {
    assert_valid(&Folder::in_memory(), "raft --nodes 3 --faults clock-monotonic");
}

#[test]
fn clock_faults_reach_a_server_behind_a_launch_script() {
    let dir = Folder::in_memory();
    let text = format!("#!/bin/sh\numask 022\ntrue $(date)\nexec nice -n 1 {SHAKEDOWN} \"$@\"\n");
    dir.write("launch.sh", &text);
    assert_valid(&dir, "raft --nodes 1 --faults clock,pause --binary ./launch.sh");
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask nightly`"]
    fn etcd_is_valid_under_clock_faults() {
        if !has_server("etcd", "etcd-server") {
            return;
        }
        assert_valid(&Folder::in_memory(), "etcd --nodes 3 --faults clock");
    }
}
