//! A known failure never makes the result of a run better, and changes no other symptom.

use campaign::{Approach, Cell, Known, PlanHeader, PlannedRun, RunResult, Status, Step, Symptom};
use history::RunPaths;
use proptest::prelude::*;

use super::*;
use crate::campaign::{collect, directory};

/// Why a run is not valid.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Defect {
    FewOperations,
    FaultWithoutEffect,
    NoFailover,
    MissingFault,
    Untested,
    UnprovenUpgrade,
    UnseenUpgrade,
    NoAssertion,
    UnansweredRead,
    Killed,
    Interrupted,
    BrokenHarness,
    FullDisk,
    OtherLine,
}

const DEFECTS: [Defect; 14] = [
    Defect::FewOperations,
    Defect::FaultWithoutEffect,
    Defect::NoFailover,
    Defect::MissingFault,
    Defect::Untested,
    Defect::UnprovenUpgrade,
    Defect::UnseenUpgrade,
    Defect::NoAssertion,
    Defect::UnansweredRead,
    Defect::Killed,
    Defect::Interrupted,
    Defect::BrokenHarness,
    Defect::FullDisk,
    Defect::OtherLine,
];

/// A failure that takes nothing away from the run.
#[derive(Debug, Clone, Copy)]
enum Failure {
    Line,
    StaleRead,
    CrashWithRestart,
    /// The node stays out, but the load and the final reads are over.
    LateCrash,
    Unhealthy,
}

const FAILURES: [Failure; 5] =
    [Failure::Line, Failure::StaleRead, Failure::CrashWithRestart, Failure::LateCrash, Failure::Unhealthy];

fn line(text: &str) -> Value {
    json!({"event": "forbidden-log", "time": ms(300), "node": "n1", "file": "stderr.log", "line": 3, "text": text})
}

fn exit(time: u64) -> Value {
    json!({"event": "exited", "time": ms(time), "node": "n2", "pid": 1, "status": "signal 11", "licensed": false})
}

fn also_requiring(mut facts: Facts, requirement: Value) -> Facts {
    facts.run["requirements"].as_array_mut().unwrap().push(requirement);
    facts
}

fn run_with(defects: &[Defect]) -> Facts {
    let requirements = json!([
        {"kind": "operations", "least": [["read", 10]]},
        {"kind": "final-reads"},
        {"kind": "healing"},
        {"kind": "recovery"},
    ]);
    defects.iter().fold(Facts::valid().with_entry("requirements", requirements), with_defect)
}

fn with_defect(mut facts: Facts, defect: &Defect) -> Facts {
    let upgrade = json!({"kind": "step", "step": "upgrade"});
    match defect {
        Defect::FewOperations => {
            also_requiring(facts, json!({"kind": "operations", "least": [["cas", 999]]}))
        }
        Defect::FaultWithoutEffect => facts.without_events("phase", "effect"),
        Defect::NoFailover => also_requiring(facts, json!({"kind": "failover"})),
        Defect::MissingFault => facts.with_caveat(missing_partition(true)),
        Defect::Untested => {
            facts.with_caveat(json!({"kind": "untested", "detail": "The digest answers 500."}))
        }
        Defect::UnprovenUpgrade => also_requiring(facts, upgrade)
            .with_entry("steps", json!([{"step": "upgrade", "details": ["No node ran the new build."]}])),
        Defect::UnseenUpgrade => also_requiring(facts, upgrade),
        Defect::NoAssertion => facts.with_entry("assertions", "required".into()),
        Defect::UnansweredRead => {
            let read = facts.history.last_mut().unwrap();
            read["type"] = "fail".into();
            read["error"] = "503".into();
            facts
        }
        Defect::Killed => facts.without_events("event", "logs-searched").without_events("name", "end"),
        Defect::Interrupted => facts.with_event(json!({"event": "interrupted", "time": ms(2000)})),
        Defect::BrokenHarness => {
            facts.with_event(json!({"event": "infrastructure", "time": ms(2000), "detail": "No port."}))
        }
        Defect::FullDisk => facts.with_caveat(machine_failure(2298, None)),
        Defect::OtherLine => facts.with_event(line("ERROR the journal is damaged")),
    }
}

fn with_failure(facts: Facts, failure: Failure) -> (Facts, Known) {
    let entry = |kind: &str| Known { cell: "store".into(), kind: kind.into(), ..Known::default() };
    match failure {
        Failure::Line => {
            let text = "ERROR the peer is slow";
            (facts.with_event(line(text)), Known { name: Some(text.into()), ..entry("forbidden-log") })
        }
        Failure::StaleRead => (facts.with_stale_read(), entry("nonlinearizable")),
        Failure::CrashWithRestart => {
            let start =
                json!({"event": "started", "time": ms(1800), "node": "n2", "pid": 2, "generation": 1});
            (facts.with_event(exit(1700)).with_event(start), entry("crash"))
        }
        Failure::LateCrash => (facts.with_event(exit(2290)), entry("crash")),
        Failure::Unhealthy => {
            let caveat = json!({"kind": "unhealthy", "time": ms(2290), "node": "n2", "limit": ms(100), "error": "503"});
            (facts.with_caveat(caveat), entry("unhealthy"))
        }
    }
}

/// What a campaign with these entries makes of a run.
fn in_campaign(facts: Facts, known: Vec<Known>, explores: bool) -> (Status, RunResult) {
    let step = Step { turn: 0, approach: Approach::Default, ..Step::default() };
    let planned = PlannedRun {
        run: 1,
        cell: Cell::new("store", "register", vec!["kill".into()], 3),
        seed: 1,
        arguments: Vec::new(),
        time_limit_ms: 2000,
        extend_ms: 0,
        sweep: None,
        expect: "valid".into(),
        earlier: None,
        step: explores.then_some(step),
        purpose: None,
        on_baseline: false,
        site_aims: Default::default(),
    };

    let campaign = tempfile::tempdir().unwrap();
    let paths = RunPaths::new(campaign.path().join(directory::store(&planned)).join("run"));
    std::fs::create_dir_all(&paths.dir).unwrap();
    crate::judge::write_verdict(&paths, &facts.judged_in(&paths)).unwrap();

    let result = collect::result(campaign.path(), &PlanHeader::default(), &planned, None).unwrap();
    let header = PlanHeader { known, ..PlanHeader::default() };
    (Status::of(&header, &planned, Some(&result)), result)
}

fn symptoms(result: &RunResult) -> Vec<(Symptom, bool)> {
    let all = result.anomalies.iter().chain(&result.doubts);
    all.map(|one| (one.symptom.clone(), one.because.is_some())).collect()
}

fn assert_is_no_better(defects: &[Defect], failure: Failure, explores: bool) {
    let (before, alone) = in_campaign(run_with(defects), Vec::new(), explores);
    let (facts, entry) = with_failure(run_with(defects), failure);
    let (after, beside) = in_campaign(facts, vec![entry], explores);

    let case = format!("{failure:?} beside {defects:?}, explores: {explores}: {beside:#?}");
    assert_eq!(beside.outcome, Violation, "{case}");
    assert_eq!(after, if before == Status::Passed { Status::Known } else { before }, "{case}");
    assert!(symptoms(&alone).iter().all(|symptom| symptoms(&beside).contains(symptom)), "{case}");
}

#[test]
fn known_line_excuses_no_single_defect() {
    for explores in [false, true] {
        assert_is_no_better(&[], Failure::Line, explores);
        DEFECTS.iter().for_each(|defect| assert_is_no_better(&[*defect], Failure::Line, explores));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 150, rng_seed: prop::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn known_failure_changes_neither_the_status_of_a_run_nor_another_symptom(
        defects in prop::sample::subsequence(&DEFECTS[..], 0..=3),
        failure in prop::sample::select(&FAILURES[..]),
        explores: bool,
    ) {
        assert_is_no_better(&defects, failure, explores);
    }
}

#[test]
fn known_crash_excuses_only_what_needs_its_node() {
    let status = |defects: &[Defect]| {
        let mut facts = run_with(defects).with_event(exit(400));
        facts.history.retain(|line| line["node"] != "n2");

        let entry = Known { cell: "store".into(), kind: "crash".into(), ..Known::default() };
        in_campaign(facts, vec![entry], false).0
    };

    assert_eq!(
        status(&[Defect::FaultWithoutEffect, Defect::NoFailover, Defect::BrokenHarness]),
        Status::Known
    );
    for defect in [Defect::FewOperations, Defect::MissingFault, Defect::UnseenUpgrade, Defect::NoAssertion] {
        assert_eq!(status(&[defect]), Status::Unknown, "{defect:?}");
    }
    assert_eq!(status(&[Defect::FullDisk]), Status::Infrastructure);
}

#[test]
fn known_failed_restart_excuses_the_errors_since_its_first_attempt() {
    let status = |has_served_since: bool| {
        let restart =
            |time| json!({"event": "restart-failed", "time": ms(time), "node": "n2", "detail": "It hangs."});
        let mut facts = run_with(&[Defect::BrokenHarness]).with_event(restart(400)).with_event(restart(2110));
        facts.history.retain(|line| line["node"] != "n2");
        for read in facts.history.iter_mut().filter(|line| has_served_since && line["process"] == 1) {
            read["node"] = "n2".into();
        }

        let entry = Known { cell: "store".into(), kind: "restart-failed".into(), ..Known::default() };
        in_campaign(facts, vec![entry], false).0
    };

    assert_eq!([false, true].map(status), [Status::Known, Status::Infrastructure]);
}
