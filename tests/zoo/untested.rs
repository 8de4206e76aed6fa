//! Histories that satisfy a weak claim only because they say nothing.

use crate::machine::{Machine, Rights};

#[test]
fn sessions_outlive_the_restart_of_their_node() {
    let machine = Machine::new(Rights::Own, "", "faults = ['kill']");
    let run = "run store.toml --workload sessions --extend 90s --rate 150 --seed 1";
    machine.run(0, &format!("{run} --time-limit 4s"));

    let until_found = "--time-limit 5m --fail-fast --expect violation:monotonic-reads";
    machine.run(0, &format!("{run} --node-arg=--bug=slow-replay {until_found}"));
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn run_in_which_no_file_is_replaced_says_so() {
        if !Rights::Own.are_available_with_disks() {
            return;
        }
        let machine = Machine::new(Rights::Own, "", "operations.compact = 'GET /compact'");
        // A load of less than 25 election timeouts gets no such remark.
        let run = "run store.toml --nodes 1 --time-limit 8s --extend 90s --rate 70 --seed 1";

        // With and without simulated disks.
        for faults in ["kill", "power", "kill,operation:compact", "power,operation:compact"] {
            machine.run(0, &format!("{run} --faults {faults},pause"));
            let reason = machine.dir.verdict().reason;
            assert_eq!(
                reason.contains("No node renamed or removed"),
                !faults.contains("compact"),
                "{reason}"
            );
        }
    }
}
