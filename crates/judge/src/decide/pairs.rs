//! No failure hides another one, or makes up for a requirement that it does not overlap.

use checker::RunOutcome;
use checker::symptom::Symptom;
use history::Outcome;
use serde_json::json;
use strum::VariantArray;

use crate::incident::{Incident, Standing};
use crate::ledger::{Lack, State};
use crate::made_run::{Run, event, exit};
use crate::{Decision, Sign};

/// Both lie in the load, after its only fault. They are near enough for a line to be taken for the cause of a crash.
const EARLY: u64 = 6000;
const LATE: u64 = 8000;

fn counted(decision: &Decision) -> Vec<(Symptom, Standing)> {
    let counts = |incident: &&Incident| !incident.standing.is_excused();
    decision.incidents.iter().filter(counts).map(|one| (one.symptom.clone(), one.standing)).collect()
}

#[test]
fn failure_is_reported_beside_each_known_one_earlier_and_later() {
    for known in Sign::VARIANTS {
        for other in Sign::VARIANTS {
            for (known_at, other_at) in [(EARLY, LATE), (LATE, EARLY)] {
                let with_known = || Run::new().failing(*known, known_at, "index");
                let [(entry, _)] = &counted(&with_known().decision())[..] else {
                    panic!("{known} is not one failure")
                };
                let alone = counted(&Run::new().failing(*other, other_at, "journal").decision());

                let both = with_known().failing(*other, other_at, "journal");
                let both = both.changed(|run| run.known = Some(entry.kind.clone())).decision();

                let case =
                    format!("{other} at {other_at} beside {known} at {known_at}: {:#?}", both.incidents);
                assert!(counted(&both).contains(&alone[0]), "{case}");
                assert!(known == other || alone[0].0 != *entry, "{case}");
                assert_eq!(both.incidents.iter().map(|one| one.count).sum::<u64>(), 2, "{case}");
            }
        }
    }
}

#[test]
fn script_that_passes_a_signal_on_hides_no_earlier_crash_of_a_child() {
    let exit = event(
        LATE + 10,
        "exited",
        json!({"node": "n2", "pid": 7, "status": "exit status 139", "licensed": false}),
    );
    let run = Run::new().failing(Sign::ChildCrash, EARLY, "index").failing(Sign::ChildCrash, LATE, "journal");

    let mut names =
        Vec::from_iter(counted(&run.with([exit]).decision()).into_iter().map(|(one, _)| one.name));
    names.sort();
    assert_eq!(names, ["exit status 139", "fatal: the child has lost its index"]);
}

#[test]
fn each_failure_alone_decides_the_outcome_and_is_the_first_entry() {
    for sign in Sign::VARIANTS {
        let decision = Run::new().failing(*sign, EARLY, "index").decision();
        let (outcome, state) = match sign.standing() {
            Standing::Violation => {
                (RunOutcome::Violation, State::Violated { anomalies: vec!["A1".to_owned()] })
            }
            _ => (RunOutcome::Unknown, State::Doubted),
        };

        assert_eq!((decision.outcome, &decision.ledger.entries[0].state), (outcome, &state), "{sign}");
        assert!(decision.reason().starts_with(&decision.incidents[0].explanation), "{sign}");
        assert_eq!(decision.remainder(), None, "{sign}");
    }
}

#[test]
fn no_failure_blocks_a_function_that_has_also_failed_beside_it() {
    for sign in Sign::VARIANTS {
        let seldom = |number| if number % 20 == 19 { Outcome::Ok } else { Outcome::Fail };
        let run = Run::new().failing(*sign, 9900, "index").changed(|run| run.outcome = seldom);
        assert!(run.decision().remainder().is_some_and(|rest| rest.lacks_coverage), "{sign}");
    }
}

#[test]
fn crash_blocks_what_its_node_has_missed_although_it_was_restarted_after_the_load() {
    let remainder = |crash_at| {
        let start = event(10_100, "started", json!({"node": "n2", "pid": 8, "generation": 1}));
        Run::new().without(&["effect"]).with([exit(crash_at), start]).decision().remainder()
    };
    assert_eq!(remainder(1), None);
    assert!(remainder(3).is_some(), "the fault came before the crash");
}

#[test]
fn crash_blocks_no_fault_if_its_node_came_back_during_the_load() {
    let start = event(6000, "started", json!({"node": "n2", "pid": 8, "generation": 1}));
    let run = Run::new().without(&["effect"]).with([exit(1), start]);
    assert!(run.decision().remainder().is_some());
}

#[test]
fn wait_is_called_starved_unless_crashes_have_left_no_quorum() {
    let lack = |waited_until: u64, crashed: &[&str]| {
        let wait =
            json!({"kind": "starved", "time": 1_000_000 * waited_until, "awaited": "the system to serve"});
        let exits = crashed.iter().map(|node| {
            let mut exit = exit(EARLY);
            exit["node"] = (*node).into();
            exit
        });
        let until_crash = |number| if number < 60 { Outcome::Ok } else { Outcome::Fail };
        let run = Run::new().with(exits).with_caveat(wait).changed(|run| run.outcome = until_crash);

        let decision = run.decision();
        let doubts = decision.incidents.iter().filter(|one| one.standing.is_doubt()).count();
        (doubts, decision.ledger.unexplained().any(|entry| entry.lack() == Some(&Lack::Starved)))
    };
    assert_eq!(lack(LATE, &["n2", "n3"]), (0, false));
    assert_eq!(lack(LATE, &["n2"]), (1, true));
    assert_eq!(lack(EARLY - 1, &["n2", "n3"]), (1, true));
}

#[test]
fn function_that_keeps_failing_blocks_only_the_examination_that_found_it() {
    let unexplained = |millis| {
        let step = crate::requirement::Step::Functions.into();
        let run = Run::new().with([event(30_000, "phase", json!({"name": "final-reads"}))]);
        let run = run.failing(Sign::PartialOutage, millis, "busy").changed(|run| {
            run.required.functions = vec![("read", 1000)];
            run.assessed.push((step, crate::Assessed::Unseen(String::new())));
        });
        run.decision().ledger.unexplained().count()
    };

    // Too few reads stay unexplained in both cases, also those under faults.
    assert_eq!([unexplained(29_000), unexplained(31_000)], [3, 2]);
}
