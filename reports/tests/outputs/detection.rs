//! A run passes for a bug only if it has executed the test, the assertion or the check that had failed.

use campaign::{Absence, Exercised, Gone, RunResult, Summary, Symptom};
use checker::assertions::anomaly_kind;
use checker::commands::cases::TestCount;
use history::assertions::{Entry, Kind, State};
use judge::executed::{CommandTests, Executed};
use judge::incident::{Incident, Standing};
use judge::ledger::{self, Ledger, Subject};
use serde_json::json;

use crate::incidents::{failed, night, passed};

/// Enough for a bug that has appeared in all of as many runs.
const RUNS: usize = 8;

fn test(name: &str) -> Symptom {
    Symptom { name: name.into(), ..Symptom::of_kind("command-failed:final") }
}

fn run(checks: &[(&str, ledger::State)], command: Option<CommandTests>, entries: &[Entry]) -> Exercised {
    let entry = |(name, state): &(&str, ledger::State)| ledger::Entry {
        subject: Subject::Check { name: (*name).to_owned() },
        state: state.clone(),
        explanation: String::new(),
    };
    let mut executed = Executed::default();
    executed.commands.extend(command.map(|tests| ("final".to_owned(), tests)));

    let hidden = |text: &str| vec![text.replace("hunter2", "[removed-1a2b3c4d]")];
    Exercised::new(Ledger { entries: checks.iter().map(entry).collect() }, executed, entries, &hidden)
}

fn of_command(tests: CommandTests) -> Exercised {
    run(&[], Some(CommandTests { has_ended: true, ..tests }), &[])
}

fn counted(ran: u64, skipped: u64) -> CommandTests {
    CommandTests { has_runner: true, count: Some(TestCount { ran, skipped }), ..CommandTests::default() }
}

fn named(passed: &[&str]) -> CommandTests {
    let passed = passed.iter().map(|name| (*name).to_owned()).collect();
    CommandTests { has_runner: true, names_all: true, passed, ..CommandTests::default() }
}

fn failing(tests: CommandTests, names: &[&str]) -> Exercised {
    of_command(CommandTests { failed: names.iter().map(|name| (*name).to_owned()).collect(), ..tests })
}

/// A night in which every run has these symptoms. Without a run, it is that of a record without detectors.
fn found(symptoms: &[Symptom], run: Option<&Exercised>) -> Summary {
    let incident = |symptom: &Symptom| Incident {
        id: "A1".into(),
        ..Incident::new(symptom.clone(), Standing::Violation, String::new())
    };
    let incidents = Vec::from_iter(symptoms.iter().map(incident));
    let detectors = run.map(|run| run.detectors(&incidents)).unwrap_or_default();
    night(None, &[], &vec![RunResult { detectors, ..failed(symptoms) }; RUNS])
}

/// The next night, in which another build has no failure. Its record has been stored and read.
fn next(before: &Summary, run: &Exercised) -> Summary {
    let before: Summary = serde_json::from_value(json!(before)).unwrap();
    let missed = run.missed(before.plan.past.parts());
    night(Some(&before), &[], &vec![RunResult { missed, ..passed() }; RUNS])
}

#[track_caller]
fn assert_next(before: &Summary, run: &Exercised, absence: Option<Absence>) {
    let bug = next(before, run).plan.past.bugs.remove(0);
    match absence {
        None => assert_eq!(bug.state, Some(Gone::Fixed), "{}", bug.remark),
        Some(absence) => {
            assert_eq!(bug.state, Some(Gone::NotRetested));
            assert!(bug.remark.ends_with(&absence.to_string()), "{}", bug.remark);
        }
    }
}

#[test]
fn test_has_to_be_among_the_passed_ones() {
    let before = found(&[test("a")], Some(&failing(named(&["b"]), &["a"])));

    assert_next(&before, &of_command(named(&["a"])), None);
    assert_next(&before, &of_command(named(&["b", "renamed"])), Some(Absence::Test));
    assert_next(&before, &run(&[], None, &[]), Some(Absence::Command));
    assert_next(&before, &of_command(CommandTests::default()), Some(Absence::Names));
}

#[test]
fn numbers_of_tests_count_only_if_no_fewer_ran_and_no_more_were_skipped() {
    let before = found(&[test("a")], Some(&failing(counted(5, 1), &["a"])));

    for (ran, skipped) in [(5, 1), (6, 1), (6, 0)] {
        assert_next(&before, &of_command(counted(ran, skipped)), None);
    }
    for (ran, skipped) in [(4, 2), (4, 1), (5, 2)] {
        assert_next(&before, &of_command(counted(ran, skipped)), Some(Absence::Count));
    }
}

#[test]
fn failure_that_is_named_after_a_message_needs_only_its_command() {
    let before = found(&[test("order # is lost")], Some(&of_command(CommandTests::default())));

    assert_next(&before, &of_command(named(&["b"])), None);
    assert_next(&before, &run(&[], None, &[]), Some(Absence::Command));
}

#[test]
fn bug_without_detectors_becomes_fixed_unless_its_test_may_be_skipped() {
    let before = found(&[test("a")], None);

    for tests in [named(&["a"]), counted(3, 0), CommandTests::default()] {
        assert_next(&before, &of_command(tests), None);
    }
    assert_next(&before, &of_command(counted(3, 1)), Some(Absence::Count));
    assert_next(&before, &of_command(named(&["b"])), Some(Absence::Test));
    assert_next(&found(&[Symptom::of_kind("lost")], None), &run(&[], None, &[]), None);
}

#[test]
fn repaired_test_is_fixed_beside_a_skipped_one() {
    let before = found(&[test("a"), test("b")], Some(&failing(named(&[]), &["a", "b"])));
    let past = next(&before, &of_command(named(&["a"]))).plan.past;

    let states = Vec::from_iter(past.parts().map(|part| (&*part.symptoms[0].name, part.state.unwrap())));
    assert_eq!(states, [("b", Gone::NotRetested), ("a", Gone::Fixed)]);
}

#[test]
fn bug_whose_test_stays_away_is_no_longer_tested_after_two_weeks() {
    let mut summary = found(&[test("a")], Some(&failing(named(&[]), &["a"])));
    let mut states = Vec::new();
    for _ in 0..15 {
        summary = next(&summary, &of_command(named(&["b"])));
        states.extend(summary.plan.past.bugs[0].state);
    }
    assert_eq!(states[12..], [Gone::NotRetested, Gone::NotRetested, Gone::Dropped]);
}

#[test]
fn test_is_found_although_the_record_hides_a_part_of_its_name() {
    let name = "login[[removed-1a2b3c4d]]";
    let before = found(&[test(name)], Some(&failing(named(&[]), &[name])));
    assert_next(&before, &of_command(named(&["login[hunter2]"])), None);
}

#[test]
fn result_stays_small_if_a_large_suite_is_skipped() {
    let tests = Vec::from_iter((0..200).map(|number| test(&format!("test_{number}"))));
    let before = night(None, &[], &[failed(&tests)]);
    let run = of_command(named(&["other"]));

    assert!(json!(run.missed(before.plan.past.parts())).to_string().len() < 100);
    assert_next(&before, &run, Some(Absence::Test));
}

#[test]
fn assertion_has_to_be_evaluated_unless_it_is_reported_only_when_it_fails() {
    let reporting = |kind: Kind, states: &[State]| {
        let entry = |state: &State| {
            let report = json!({
                "event": "assertion", "time": 1, "node": "n1", "type": kind, "state": state, "id": "sum", "message": "sum",
            });
            serde_json::from_value(report).unwrap()
        };
        run(&[], None, &Vec::from_iter(states.iter().map(entry)))
    };
    let symptom = [Symptom::of_kind(&anomaly_kind("sum"))];
    let absent = Some(Absence::Assertion);

    for (kind, before, now, absence) in [
        (Kind::Always, &[State::Failed][..], &[State::Satisfied][..], None),
        (Kind::Always, &[State::Failed], &[State::Declared], absent),
        (Kind::Always, &[State::Failed], &[], absent),
        (Kind::Unreachable, &[State::Failed], &[], None),
        (Kind::Unreachable, &[State::Declared, State::Failed], &[State::Declared], None),
        (Kind::Unreachable, &[State::Declared, State::Failed], &[], absent),
    ] {
        assert_next(&found(&symptom, Some(&reporting(kind, before))), &reporting(kind, now), absence);
    }
}

#[test]
fn check_has_to_run_unless_it_has_an_entry_only_when_it_fails() {
    let violated = ledger::State::Violated { anomalies: vec!["A1".into()] };

    for (kind, check, now, absence) in [
        ("nonlinearizable", "linearizable", "linearizable", None),
        ("nonlinearizable", "linearizable", "eventual", Some(Absence::Check)),
        ("diverged", "replicas", "linearizable", Some(Absence::Check)),
        ("forbidden-log", "forbidden-log", "linearizable", None),
        ("protocol", "protocol", "linearizable", None),
        ("wrong-bytes", "bytes", "linearizable", None),
        ("migration-failed", "upgrade", "linearizable", None),
    ] {
        let before = found(&[Symptom::of_kind(kind)], Some(&run(&[(check, violated.clone())], None, &[])));
        assert_next(&before, &run(&[(now, ledger::State::Shown)], None, &[]), absence);
    }
}
