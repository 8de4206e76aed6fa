//! A run is valid only by what it has seen, and `unknown` only for a reason that its user can cure.

use std::process::Stdio;

use serde_json::Value;

use crate::common::{Running, assert_has, wait_for};
use crate::machine::{Machine, RUN, Rights, WITHOUT_FAULTS};

/// A workload whose check is the script `check.sh`.
const OWN_WORKLOAD: &str = "
    [workload.own]
    about = 'as the check says'
    check = ['sh', 'check.sh']
    keys = 3
    operations = [{ f = 'write', value = '{unique}' }, { f = 'read', final = true }]";
const PASSES: &str = r#"echo "{\"checked\": $(wc -l)}""#;

#[test]
fn check_that_examined_nothing_is_not_tested_in_a_run_and_in_a_sweep() {
    let machine = Machine::with_journal("", &format!("faults = ['kill']{OWN_WORKLOAD}"));
    machine.dir.write("check.sh", r#"echo "{\"checked\": $(wc -l), \"examined\": 0}""#);

    machine.run(3, &format!("run store.toml {WITHOUT_FAULTS}"));
    let verdict: Value = serde_json::from_str(&machine.dir.read("store/latest/verdict.json")).unwrap();
    assert_eq!(verdict["checks"][0]["outcome"], "unknown");
    assert_eq!(verdict["checks"][0]["not_tested"], true);

    if Rights::Own.are_available_with_disks() {
        machine.run(3, "crashes store.toml --time-limit 500ms --budget 10m --seed 1 --jobs 1 --states 12");
    }
}

#[test]
fn output_of_a_fault_command_is_an_effect_only_if_the_description_says_so() {
    let fault = "faults = ['drop']\n[fault.drop]\nstart = ['echo', 'No resources found']";
    let run = "run store.toml --time-limit 3s --extend 0 --rate 120 --seed 1";
    assert_has(&Machine::with_journal("batches", fault).run(3, run), &["No resources found", "`effect`"]);

    Machine::with_journal("batches", &format!("{fault}\neffect = 'resources'")).run(0, RUN);
}

#[test]
fn faults_begin_when_writes_succeed_steadily() {
    let machine = Machine::with_journal("warms-up batches", "faults = ['kill']");
    assert_has(&machine.run(0, RUN), &["because writes did not succeed steadily"]);
}

#[test]
fn crash_of_a_child_can_be_allowed() {
    let keys = "faults = ['kill']\nallowed_log = ['was sent SIGSEGV']";
    Machine::with_journal("segv-in-worker batches", keys).run(0, RUN);
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn missing_final_operations_are_no_loss_in_a_killed_or_watched_run() {
        let machine = Machine::with_journal("", &format!("faults = []{OWN_WORKLOAD}"));
        let needs_final_reads = r#"history=$(cat)
            case $history in *'"final":true'*) ;; *) echo '{"violation": "lost", "why": "Lost.", "operations": [0]}';; esac
            echo "{\"checked\": $(echo "$history" | wc -l)}""#;
        machine.dir.write("check.sh", needs_final_reads);
        machine.run(
            0,
            "run store.toml --time-limit 5s --extend 60s --rate 400 --seed 1 --fail-fast --out whole",
        );

        let mut command = machine.shakedown("run store.toml --time-limit 10m --rate 200 --seed 1");
        let run = Running(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap());
        wait_for("some operations", || {
            let history = std::fs::read_to_string(machine.dir.partial_run()?.history_plain()).ok()?;
            (history.lines().count() > 100).then_some(())
        });
        drop(run);
        machine.run(3, &format!("check {}", machine.dir.partial_run().unwrap().dir.display()));
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn refusal_after_the_faults_is_unknown_until_it_is_declared_a_result() {
        let keys = |refusal: &str| {
            format!(
                "faults = ['kill']
                 [client.http]
                 sell = {{ send = 'GET /{{key}}={{value}}', {refusal} = 409 }}
                 read = {{ send = 'GET /{{key}}', absent = 404 }}{}",
                OWN_WORKLOAD.replace("write", "sell")
            )
        };

        let undeclared = Machine::with_journal("sold-out", &keys("fail"));
        undeclared.dir.write("check.sh", PASSES);
        assert_has(
            &undeclared.run(3, "run store.toml --time-limit 3s --extend 5s --rate 120 --seed 1"),
            &["`mismatch`"],
        );

        let declared = Machine::with_journal("sold-out", &keys("mismatch"));
        declared.dir.write("check.sh", PASSES);
        declared.run(0, RUN);
    }
}
