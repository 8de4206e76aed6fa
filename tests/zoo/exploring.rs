//! `campaign --explore` on another server, without root, namespaces and FUSE.

use formats::campaign::{Status, Summary};

use crate::common::assert_has;
use crate::machine::{Machine, PROXIES, Rights};

/// One round without other workloads and faults, so that it has five runs.
const EXPLORE: &str = "campaign --target store.toml --explore --workload register --nemesis kill --time-limit 2s --jobs 3 --date 2026-12-20";
const OF_RUNS: &str = "-- --extend 90s --rate 100";
/// The store takes keys and values from the path of a request, and does not decode them.
const LIMITS: &str = "limits = { value_characters = [], value_bytes = 4096, key_bytes = 256 }";

fn summary(machine: &Machine, campaign: &str) -> Summary {
    serde_json::from_str(&machine.dir.read(&format!("{campaign}/summary.json"))).unwrap()
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn green_night_names_what_it_lacked_and_the_next_one_goes_on_to_a_new_bug() {
        if !Rights::Container.are_available() {
            return;
        }
        let machine = Machine::new(Rights::Container, "", &format!("{PROXIES}\n{LIMITS}"));

        assert_has(
            &machine.run(0, &format!("{EXPLORE} --out first {OF_RUNS}")),
            &["tested: ", "1 of 1 faults"],
        );
        let first = summary(&machine, "first");
        let sweeps = first.tried.iter().find(|one| one.aspect.name == "crash states").unwrap();
        assert!(sweeps.aspect.obstacle.as_ref().unwrap().contains("FUSE"), "{sweeps:?}");
        assert!(first.runs.iter().any(|row| !row.planned.cell.variant.is_empty()));

        let second =
            format!("{EXPLORE} --fail-fast --out second --previous first {OF_RUNS} --node-arg --bug=amnesia");
        assert_has(&machine.run(1, &second), &["--fail-fast", "1 new, 0 ongoing, 0 fixed since"]);
        let second = summary(&machine, "second");
        assert_eq!(second.plan.exploration.as_ref().unwrap().first_turn, first.runs.len() as u64);

        // The command of a run needs no campaign.
        let failed = second.with(Status::Failed).next().unwrap().result.as_ref().unwrap();
        let command = failed.repro.strip_prefix("shakedown ").unwrap();
        machine.run(0, &format!("{command} --dry-run"));
    }
}
