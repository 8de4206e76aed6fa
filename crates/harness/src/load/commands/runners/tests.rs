//! Outputs of real runners, without their stack traces.

use std::fmt::Write;

use checker::commands::cases::MOST_TESTS;
use proptest::prelude::*;
use workloads::commands::results::TestResults;

use super::*;
use crate::load::commands::cases::recorded;

/// Each after a line with its command.
const OUTPUTS: &str = include_str!("outputs.txt");

fn results(output: &str, has_status_0: bool) -> TestResults {
    let mut runners = RunnerOutput::default();
    output.as_bytes().chunks(7).for_each(|bytes| runners.read(bytes));
    recorded(runners.finish(has_status_0).unwrap_or_default(), |text| *text = text.replace("hunter2", "*"))
}

#[test]
fn each_runner_gives_its_failed_tests_whatever_the_status() {
    let mut all = String::new();
    for example in OUTPUTS.split(">>> ").skip(1) {
        let (command, output) = example.split_once('\n').unwrap();
        let found = results(output, false);
        assert_eq!(found, results(output, true), "{command}");

        writeln!(all, "{command}: passed {:?}, complete {}", found.passed, found.is_complete).unwrap();
        for test in found.failed {
            writeln!(all, "  {} | {}", test.name, test.message).unwrap();
        }
    }
    expect_test::expect_file!["results.txt"].assert_eq(&all);
}

#[test]
fn status_0_is_contradicted_only_by_a_final_summary() {
    for output in [
        "FAILED a.py::test - no\nnot ok 1 - a\n--- FAIL: TestA (0.00s)\n2 failed attempts in 3s\n  1 failing\n",
        "FAILED a.py::test\n1 failed in 0.1s\n1 passed in 0.1s\n",
        "3 errors in 2.5s\n",
        "0 errors in 2.5s\n",
        "2 warnings in 2.5s\n",
        "--- FAIL: TestA (0.00s)\nFAIL\nFAIL\ta\t0.1s\n1 passed in 0.1s\n",
    ] {
        let found = results(output, true);
        assert!(!found.has_failure && found.passed != Some(0), "{output}");
    }
}

#[test]
fn failed_test_behind_a_pipe_is_not_lost() {
    let binary = |source, result| {
        format!(
            "Running unittests {source} (target/debug/deps/shop-1)\ntest result: {result}; 0 ignored; finished in 0.00s\n"
        )
    };
    let of_cargo =
        binary("src/lib.rs", "FAILED. 0 passed; 1 failed") + &binary("src/main.rs", "ok. 1 passed; 0 failed");
    for output in ["=== short test summary info ===\nFAILED a.py::test - no\n", &of_cargo] {
        assert!(results(output, true).has_failure, "{output}");
    }

    let mut runners = RunnerOutput::default();
    runners.read(b"FAILED a.py::test\n1 failed in 0.1s\n1 passed in 0.1s\n");
    let mut cases = runners.finish(true).unwrap();
    assert!(cases.earlier.is_some() && !cases.has_failure);

    cases.count_earlier();
    assert!(cases.has_failure && cases.failed[0].name == "a.py::test");
}

#[test]
fn attempt_that_was_repeated_is_a_failure() {
    let gradle = "Orders > areKept() FAILED\n    lost\n3 tests completed, 1 failed\nBUILD SUCCESSFUL in 1s";
    let quiet_maven =
        "[ERROR] a.B.kept -- Time elapsed: 0.1 s <<< FAILURE!\nlost\n[ERROR]   Run 1: B.kept:1 lost";

    for (output, name) in [
        (".R.   [100%]", None),
        ("2 passed, 1 rerun in 0.02s", None),
        ("[gw0] [ 50%] RERUN a.py::kept\n2 passed, 1 rerun in 0.02s", Some("a.py::kept")),
        ("--- FAIL: TestA (0.00s)\nFAIL\nFAIL\ta\t0.1s\nok  \ta\t0.1s", Some("a.TestA")),
        ("=== Failed\n=== FAIL: a TestA (0.00s)\nDONE 2 runs, 3 tests, 1 failure in 0.4s", Some("a.TestA")),
        ("Summary [ 0.2s] 2 tests run: 2 passed (1 slow, 1 flaky)\nFLAKY 2/2 [ 0.1s] a kept", Some("a kept")),
        (" ✓ a.mjs > kept 7ms (retry x1)\n Tests  2 passed (2)", Some("a.mjs > kept")),
        (gradle, Some("Orders > areKept()")),
        (quiet_maven, Some("a.B.kept")),
    ] {
        let found = results(output, true);
        assert!(found.has_failure, "{output}");
        assert_eq!(found.failed.first().map(|test| test.name.as_str()), name, "{output}");
    }
}

#[test]
fn attempts_of_a_test_that_fails_in_the_end_leave_the_list_complete() {
    let is_complete = |marks: &str| {
        results(&format!("{marks} [100%]\nFAILED a.py::kept\n1 failed, 1 passed, 2 rerun in 0.1s"), false)
            .is_complete
    };
    assert_eq!([".RRF", "R.RF"].map(is_complete), [true, false]);
}

#[test]
fn skipped_suite_has_no_passed_test() {
    for output in [
        "2 skipped in 0.01s",
        "s\nRan 1 test in 0.000s\n\nOK (skipped=1)",
        "--- PASS: TestA (0.00s)\n    --- SKIP: TestA/b (0.00s)\nPASS\nok  \ta\t0.1s",
        "ok  \ta\t0.1s [no tests to run]",
        "test result: ok. 0 passed; 0 failed; 1 ignored; 0 measured; 0 filtered out; finished in 0.00s",
        "    ok 1 - a # SKIP\n    1..1\nok 1 - suite\n1..1",
        "Tests:       1 skipped, 1 total",
        "  0 passing (1ms)\n  1 pending",
    ] {
        assert_eq!(results(output, true).passed, Some(0), "{output}");
    }
}

#[test]
fn list_beyond_the_limit_is_incomplete_and_has_no_secret() {
    let failures =
        String::from_iter((0..3000).map(|number| format!("FAILED a.py::test[hunter2-{number}]\n")));
    let found = results(&format!("{failures}3000 failed in 1.0s"), false);

    assert_eq!((found.failed.len(), found.is_complete), (MOST_TESTS, false));
    assert!(!serde_json::to_string(&found).unwrap().contains("hunter"));
}

proptest! {
    #[test]
    fn complete_list_of_any_mix_of_lines_has_a_named_test(
        lines in prop::collection::vec((prop::sample::select(Vec::from_iter(OUTPUTS.lines())), 0..200_usize), 0..40),
        has_status_0: bool,
    ) {
        let output = String::from_iter(lines.iter().flat_map(|(line, length)| line.chars().take(*length).chain(['\n'])));
        let found = results(&output, has_status_0);
        prop_assert!(found.failed.iter().all(|test| !test.name.is_empty()));
        prop_assert!(!found.is_complete || found.has_failure && !found.failed.is_empty());
    }
}

#[test]
fn report_of_a_sanitizer_fails_a_command_inside_a_node() {
    let has_failure = |is_inside| {
        let mut output = RunnerOutput::new(is_inside);
        output.read(b"kv.c:27:29: runtime error: signed integer overflow\nok\n");
        output.finish(true).is_some_and(|cases| cases.has_failure)
    };
    assert_eq!([true, false].map(has_failure), [true, false]);
}
