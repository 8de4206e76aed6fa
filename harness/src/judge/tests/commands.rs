//! Which ends of commands count, and what a run of commands has to show.

use super::*;

/// When the executions of a valid run begin: before, during and after the kill, and after the last heal.
const STARTS_MS: [u64; 4] = [100, 700, 1800, 2210];

fn run_of_commands(starts_ms: &[u64]) -> Facts {
    let commands = json!({
        "name": "test", "about": "", "folder": ".", "source": {"shell": "./test"},
        "expects_faults": false, "inconclusive": [75], "timeout_ms": 1000,
    });
    let mut facts = Facts::valid()
        .with_entry("workload", json!("test"))
        .with_entry("claim", json!("commands"))
        .with_entry("commands", commands)
        .with_entry(
            "requirements",
            json!([
                {"kind": "commands-end"},
                {"kind": "command-meets-fault"},
                {"kind": "command", "names": ["run"], "executions": 1},
            ]),
        );

    facts.history.clear();
    for (process, start) in starts_ms.iter().enumerate() {
        for (kind, time) in [("invoke", *start), ("ok", start + 50)] {
            let event =
                json!({"time": ms(time), "type": kind, "process": process, "f": "run", "final": time > 2200});
            facts.history.push(event);
        }
    }
    facts
}

/// The third execution has ended with an error status, and was recorded as `kind`.
fn with_failure(kind: &str, exit: Value) -> Facts {
    let mut facts = run_of_commands(&STARTS_MS);
    let completion = &mut facts.history[5];
    completion["type"] = kind.into();
    completion["error"] = "exit status 1".into();
    completion["value"] = exit;
    facts
}

fn exit(code: i32, is_undisturbed: bool) -> Value {
    json!({"code": code, "step": "run", "is_undisturbed": is_undisturbed, "is_before_faults": false, "has_worked": true})
}

#[test]
fn ordinary_test_counts_only_if_no_fault_disturbed_it_whatever_was_recorded() {
    for kind in ["fail", "info"] {
        assert_verdict(with_failure(kind, exit(1, true)), Violation, "No fault was active during it");
        assert_verdict(with_failure(kind, exit(1, false)), Valid, "failed around a fault");
    }
}

#[test]
fn failure_counts_only_if_the_test_had_ended_before_a_shortage() {
    let with_shortage = |time| with_failure("fail", exit(1, true)).with_event(shortage::at(time));

    assert_verdict(with_shortage(1820), Infrastructure, shortage::CAUSE);
    assert_verdict(with_shortage(1900), Violation, "No fault was active during it");
}

#[test]
fn test_that_expects_faults_always_counts_unless_it_could_not_tell() {
    for (code, outcome, fragment) in [(1, Violation, "exit status 1"), (75, Valid, "could not tell")] {
        let mut facts = with_failure("info", exit(code, false));
        facts.run["commands"]["expects_faults"] = true.into();
        assert_verdict(facts, outcome, fragment);
    }
}

#[test]
fn run_of_an_earlier_version_keeps_its_outcomes() {
    assert_verdict(with_failure("fail", Value::Null), Violation, "exit status 1");
    assert_verdict(with_failure("info", Value::Null), Valid, "failed around a fault");
}

#[test]
fn execution_has_to_meet_a_fault_and_another_to_follow_the_last_heal() {
    assert_verdict(
        run_of_commands(&STARTS_MS),
        Valid,
        "1 execution met a fault, and 1 of those passed; 3 others passed. No final check",
    );
    assert_verdict(run_of_commands(&[100, 2210]), Unknown, "no fault with an effect");
    assert_verdict(run_of_commands(&[100, 700]), Unknown, "after all faults were healed");
}

#[test]
fn success_without_a_connection_is_no_evidence_and_a_hang_is_never_valid() {
    let silent = "exit status 0, but it did not connect to any node";
    for (execution, status, outcome, fragment) in [
        (1, silent, Unknown, "-count=1"),
        (2, silent, Valid, "which is no evidence"),
        (3, silent, Unknown, "skipped its tests"),
        (3, "exit status 0, but no node accepted its connections", Unknown, "skipped its tests"),
        (2, "killed after 1s", Unknown, "may hang"),
    ] {
        let mut facts = run_of_commands(&STARTS_MS);
        let completion = &mut facts.history[2 * execution + 1];
        completion["type"] = "info".into();
        completion["error"] = status.into();
        assert_verdict(facts, outcome, fragment);
    }
}

/// The third execution has ended with status 0 and these results.
fn with_tests(is_undisturbed: bool, tests: Value) -> Facts {
    let mut end = exit(0, is_undisturbed);
    end["tests"] = tests;
    with_failure("info", end)
}

#[test]
fn failed_tests_count_whatever_the_status_and_are_all_named() {
    let failed = ["a::test_1", "a::test_2"].map(|name| json!({"name": name}));
    let tests = json!({"failed": failed, "has_failure": true, "is_complete": true});

    assert_verdict(with_tests(true, tests.clone()), Violation, "Failed tests: `a::test_1`, `a::test_2`.");
    assert_verdict(with_tests(false, tests), Valid, "failed around a fault");
}

#[test]
fn unread_results_are_a_doubt_unless_a_fault_explains_them() {
    let tests = json!({"has_failure": false, "is_complete": false, "unread": "it wrote none"});

    assert_verdict(with_tests(true, tests.clone()), Unknown, "The command `run` ended with");
    assert_verdict(with_tests(false, tests), Valid, "failed around a fault");
}
