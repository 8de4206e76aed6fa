//! Folders of commands, which run by the prefixes of their names.

use checker::RunOutcome;
use history::{Operation, Outcome};

use super::{KILLS, executions, system};
use crate::common::{Folder, assert_has};

/// The system with a template of these scripts for the shell.
fn template(scripts: &[(&str, &str)]) -> Folder {
    let dir = system("[workload.template]\ncommands = 'tests'");
    for (name, script) in scripts {
        dir.write(&format!("tests/{name}"), &format!("#!/bin/sh\n{script}\n"));
    }
    dir
}

fn with_prefix<'a>(all: &'a [Operation], prefix: &'a str) -> impl Iterator<Item = &'a Operation> {
    all.iter().filter(move |execution| execution.f.starts_with(prefix))
}

fn overlap(all: &[Operation], one: &str, other: &str) -> bool {
    let meets =
        |a: &Operation, b: &Operation| a.index != b.index && Some(a.call) < b.ret && Some(b.call) < a.ret;
    with_prefix(all, one).any(|a| with_prefix(all, other).any(|b| meets(a, b)))
}

#[test]
fn commands_overlap_only_as_their_prefixes_allow() {
    let driver = "./add; sleep 0.3";
    let dir = template(&[
        ("first_a", "true"),
        ("first_b", "true"),
        ("parallel_driver_p", driver),
        ("parallel_driver_q", driver),
        ("serial_driver_s", driver),
        ("anytime_t", "sleep 0.3"),
        ("finally_f", "./verify"),
        ("helper_h", "false"),
    ]);
    let verdict = dir.judged(RunOutcome::Valid, "run counter.toml --time-limit 4s --faults kill --seed 1");
    assert_has(&verdict.reason, &["not tested: `first_"]);

    let all = executions(&dir);
    assert_eq!([all[0].f.starts_with("first_"), all[all.len() - 1].f == "finally_f"], [true, true]);
    assert_eq!(["first_", "finally_", "helper_"].map(|prefix| with_prefix(&all, prefix).count()), [1, 1, 0]);
    assert!(overlap(&all, "parallel_", "parallel_") && overlap(&all, "serial_", "anytime_"));
    for (one, other) in [("serial_", "serial_"), ("serial_", "parallel_"), ("first_", ""), ("finally_", "")] {
        assert!(!overlap(&all, one, other), "{one} {other}");
    }
}

#[test]
fn running_commands_are_killed_before_eventually() {
    let dir = template(&[
        ("singleton_driver_s", "while :; do ./add; sleep 0.05; done"),
        ("eventually_e", "./verify"),
    ]);

    // No execution ends during the load, so the run uses all of its extension.
    let run = format!("run counter.toml {KILLS} --extend 8s");
    let verdict = dir.judged(RunOutcome::Valid, &run);
    assert_has(&verdict.reason, &["not tested: `singleton_driver_s`"]);

    let outcomes = Vec::from_iter(executions(&dir).into_iter().map(|execution| execution.outcome));
    assert_eq!(outcomes, [Outcome::Info, Outcome::Ok]);

    let verdict = dir.judged(RunOutcome::Violation, &format!("{run} --setting forgets"));
    assert_has(&verdict.reason, &["`eventually_e` ended with exit status 3"]);
}

#[test]
fn finally_is_left_out_if_a_command_did_not_end_by_itself() {
    let dir =
        template(&[("serial_driver_s", "./add; true"), ("anytime_t", "sleep 600"), ("finally_f", "false")]);
    let verdict = dir.judged(RunOutcome::Unknown, &format!("run counter.toml {KILLS} --test-timeout 5s"));
    assert_has(&verdict.reason, &["`anytime_t` had no result"]);
    assert_has(&verdict.coverage.missing.concat(), &["Rename it to `eventually_f`"]);
}

#[test]
fn failing_first_command_is_a_violation_without_faults() {
    let dir = template(&[("first_a", "exit 4"), ("serial_driver_s", "./add")]);
    let verdict = dir.judged(RunOutcome::Violation, &format!("run counter.toml {KILLS}"));
    assert_has(
        &verdict.reason,
        &["`first_a` ended with exit status 4", "There was no fault before or during it."],
    );
}

#[test]
fn command_gets_the_time_without_faults_that_it_asks_for() {
    // A request that fails only during the restart is no effect of the kill, and the verdict needs one.
    let checks = r#"while ./ask count || ! grep -qs '"phase":"effect"' store/*/nemesis.jsonl; do sleep 0.05; done
        "$ANTITHESIS_STOP_FAULTS" 600 && for _ in $(seq 30); do ./ask count && sleep 0.1 || exit 1; done"#;
    let dir = template(&[("singleton_driver_s", checks)]);

    let verdict = dir.judged(RunOutcome::Valid, "run counter.toml --faults kill --time-limit 5m --seed 1");
    assert_has(&verdict.reason, &["The faults were stopped with"]);
}

#[test]
fn script_with_windows_line_ends_is_named_before_any_fault() {
    let dir = template(&[("serial_driver_s", "./add; true")]);
    dir.write("tests/finally_f", "#!/bin/sh\r\nset -e\r\n");

    let verdict = dir.judged(RunOutcome::Infrastructure, &format!("run counter.toml {KILLS}"));
    assert_has(&verdict.reason, &["finally_f cannot start", "line ends"]);
    assert_eq!(verdict.faults[0].injected, 0);
}
