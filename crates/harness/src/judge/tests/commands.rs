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

/// A failure in the time to recover, with this cause.
fn after_heal(cause: &str) -> Facts {
    let mut end = exit(1, false);
    end["circumstance"] = json!({"cause": cause, "detail": "its evidence"});
    with_failure("info", end)
}

#[test]
fn failure_after_a_heal_is_excused_only_by_a_probe_or_a_connection() {
    for cause in ["not-serving", "connection"] {
        assert_verdict(after_heal(cause), Valid, "Excused after a heal");
    }
    for cause in ["election", "fault", "unexplained"] {
        assert_verdict(after_heal(cause), Unknown, "`ready = ");
        assert_verdict(after_heal(cause), Unknown, "`--inconclusive 75`");
    }
}

/// The third execution fails long after the heal, and so does the last one, unless it has no end here.
fn with_lasting_failure(third: &Value, last: Option<&Value>) -> Facts {
    let mut facts = with_failure("fail", third.clone());
    if let Some(end) = last {
        let completion = &mut facts.history[7];
        completion["type"] = "fail".into();
        completion["error"] = "exit status 1".into();
        completion["value"] = end.clone();
    }
    facts
}

#[test]
fn test_that_keeps_failing_is_a_doubt_only_after_an_interrupted_execution() {
    let plain = exit(1, true);
    let mut interrupted = plain.clone();
    interrupted["interruption"] = json!(ms(750));

    assert_verdict(with_lasting_failure(&interrupted, Some(&interrupted)), Unknown, "was interrupted at");
    assert_verdict(with_lasting_failure(&plain, Some(&plain)), Violation, "No execution passed after");
    assert_verdict(with_lasting_failure(&plain, Some(&interrupted)), Violation, "exit status 1");
    assert_verdict(with_lasting_failure(&interrupted, None), Violation, "1 later execution passed");
}

#[test]
fn leftover_of_one_test_does_not_cover_another_that_a_restart_has_cured() {
    let failing = |names: &[&str]| {
        let failed = Vec::from_iter(names.iter().map(|name| json!({"name": name})));
        let mut end = exit(1, true);
        end["interruption"] = json!(ms(750));
        end["tests"] = json!({"failed": failed, "has_failure": true, "is_complete": true});
        end
    };
    let both = failing(&["cart", "login"]);

    assert_verdict(with_lasting_failure(&both, Some(&both)), Unknown, "was interrupted at");
    assert_verdict(with_lasting_failure(&both, Some(&failing(&["cart"]))), Violation, "`login`");
}

#[test]
fn command_without_named_tests_is_named_by_its_last_message() {
    let name = |output: &str| {
        let mut facts = with_tests(true, json!({"has_failure": false, "is_complete": false}));
        facts.history[5]["value"]["code"] = 1.into();
        facts.history[5]["error"] = format!("exit status 1\n{output}").into();

        let folder = tempfile::tempdir().unwrap();
        facts.judged_in(&history::RunPaths::new(folder.path())).incidents.remove(0).symptom.name
    };

    assert_eq!(name("checking 3 orders\norder 17 is lost"), "order # is lost");
    assert_eq!(name("order 2041 is lost"), "order # is lost");
    assert_eq!(name("order 17 is duplicated"), "order # is duplicated");
    assert_eq!(name(""), "exit status 1");
}
