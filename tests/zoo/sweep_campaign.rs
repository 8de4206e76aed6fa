//! A crash sweep as a cell of a campaign, and the commands that read its directory.

use campaign::{Status, Summary};

use crate::common::assert_has;
use crate::machine::{Machine, Rights};

const SWEEP: &str = "
[[cells]]
target = 'store.toml'
workload = 'register'
faults = 'power'
crashes = true
budget = '2m'
time-limit = '1s'
options = { fail-fast = true }
";
const CELL: &str = "zoo/register/crashes:kill+power/1";

fn summary(machine: &Machine, campaign: &str) -> Summary {
    serde_json::from_str(&machine.dir.read(&format!("{campaign}/summary.json"))).unwrap()
}

#[test]
fn sweep_without_fuse_is_planned_but_left_out_only_on_request() {
    if !Rights::Container.are_available_with_disks() {
        return;
    }
    let machine = Machine::new(Rights::Container, "", "");
    machine.dir.write("alone.toml", SWEEP);
    machine.dir.write("both.toml", &format!("{SWEEP}[[cells]]\nfaults = 'kill'"));

    assert_has(&machine.run(5, "campaign --config both.toml"), &["FUSE", "--accept-missing power"]);
    assert_has(&machine.run(0, "campaign plan --config both.toml"), &["cannot run here", "2 runs"]);

    let accepted = machine.run(0, "campaign plan --config both.toml --accept-missing power --out here.jsonl");
    assert_has(&accepted, &[&format!("Left out {CELL}"), "1 run,"]);
    machine.run(5, "campaign --config alone.toml --accept-missing power");
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn sweep_fails_a_campaign_until_it_is_known_and_its_finding_stays_complete() {
        if !Rights::User.are_available_with_disks() {
            return;
        }
        let machine = Machine::new(Rights::User, "--bug=no-fsync --delay=0", "");
        machine.dir.write("campaign.toml", SWEEP);
        let campaign = "campaign --config campaign.toml --jobs 1 --date 2026-12-20";

        // Its load alone would fit.
        assert_has(&machine.run(5, &format!("{campaign} --out first --budget 1m")), &["1 run did not start"]);

        machine.run(1, &format!("{campaign} --out first"));
        let result = summary(&machine, "first").runs.remove(0).result.unwrap();
        assert!(
            result.repro.starts_with("shakedown crashes") && result.figures.sweep.is_some(),
            "{result:?}"
        );
        assert_has(&machine.dir.read("first/index.html"), &[CELL, "Crash tests"]);

        machine.run(1, "campaign merge first --out artifact");
        let run = format!("artifact/{}", result.directory.unwrap());
        let id = &result.anomalies[0].id;
        assert!(machine.dir.join(&format!("{run}/findings/{id}/nodes/n1/data")).is_dir());

        machine.run(1, &format!("check {run}"));
        for command in ["logs", "export", "export --format trace"] {
            assert_has(&machine.run(0, &format!("{command} {run}")), &["first recording"]);
        }
        assert_has(&machine.run(2, &format!("logs {run} --around {id}")), &["README.txt"]);
        machine.run(0, &format!("compare first {run} --limit new-failures=0"));

        let known =
            format!("[[known]]\nissue = ''\ncell = '{CELL}'\nkind = 'nonlinearizable'\nuntil = 2027-01-01");

        // A known failure does not end the crash test.
        machine.dir.write("campaign.toml", &format!("{}{known}", SWEEP.replace("2m", "20s")));
        machine.run(0, &format!("{campaign} --out second --previous first"));
        let again = summary(&machine, "second").runs.remove(0);
        assert!(again.status == Status::Known && again.planned.earlier.is_some(), "{again:?}");

        machine.dir.bash(0, &format!("chmod -R a-w {run}/findings/{id}/nodes"));
        assert_has(&machine.run(0, "prune . --keep 1"), &["removed: 2 runs"]);
    }
}
