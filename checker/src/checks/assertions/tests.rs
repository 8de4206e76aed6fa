//! Verdicts on reported assertions.

use expect_test::expect;
use history::NodeId;
use history::assertions::Reporter;

use super::*;
use crate::{CheckOutcome, rows};

fn node(number: usize) -> Reporter {
    Reporter { node: Some(NodeId::numbered(number)), command: None }
}

fn report(kind: Kind, state: State, message: &str) -> Report {
    Report {
        time: Nanos::from_millis(5000),
        reporter: node(1),
        kind,
        state,
        id: message.to_owned(),
        message: message.to_owned(),
        location: String::new(),
        details: String::new(),
    }
}

fn entry(kind: Kind, state: State, message: &str) -> Entry {
    Entry::Assertion(report(kind, state, message))
}

fn outcome(entries: &[Entry], is_required: bool) -> Option<CheckOutcome> {
    check(entries, &[], is_required).0.map(|finding| finding.result.outcome)
}

#[test]
fn each_failed_assertion_is_one_anomaly() {
    let first = Report {
        location: "bank.py:7 in audit".to_owned(),
        details: r#"{"total":99}"#.to_owned(),
        ..report(Kind::Always, State::Failed, "Total is unchanged")
    };
    let entries = [
        entry(Kind::Always, State::Satisfied, "Total is unchanged"),
        Entry::Assertion(first.clone()),
        Entry::Assertion(Report { reporter: node(2), ..first }),
        Entry::Assertion(Report { time: Nanos(0), ..report(Kind::Unreachable, State::Failed, "x < 0") }),
    ];
    let kill = rows::fault(Nanos::from_millis(4000), (0, "kill"), FaultPhase::Injected, (2, None));

    let anomalies = check(&entries, &[kill], false).0.unwrap().anomalies;
    let shown = |found: &Anomaly| format!("{}\n{}\n{:?}\n", found.kind, found.explanation, found.details);
    expect![[r#"
        assertion-failed:x-0-9fdd4083
        The unreachable assertion "x < 0" was reached in node n1, reported at 0.0 s. No fault had been injected.
        ["0.0 s: first failure in node n1"]
        assertion-failed:total-is-unchanged
        The assertion "Total is unchanged" failed in node n1 (bank.py:7 in audit), reported at 5.0 s. Details: {"total":99}. Active faults: `kill` of n2 since 4.0 s.
        ["5.0 s: first failure in node n1", "  {\"total\":99}", "5.0 s: first failure in node n2", "  {\"total\":99}"]
    "#]].assert_eq(&String::from_iter(anomalies.iter().map(shown)));
}

#[test]
fn last_fault_is_named_if_none_is_active() {
    let phases = [(1000, FaultPhase::Injected), (2000, FaultPhase::Healed)];
    let events =
        phases.map(|(ms, phase)| rows::fault(Nanos::from_millis(ms), (0, "pause"), phase, (1, None)));
    expect!["No fault was active; the last one, `pause` of n1, ended at 2.0 s."]
        .assert_eq(&faults_before(Nanos::from_millis(3000), &events));
}

#[test]
fn goals_that_were_not_reached_do_not_change_the_outcome() {
    let entries =
        [entry(Kind::Sometimes, State::Unsatisfied, "a"), entry(Kind::Reachable, State::Declared, "b")];
    assert_eq!(outcome(&entries, true), Some(CheckOutcome::Valid));
    assert_eq!(check(&entries, &[], true).1, []);
}

#[test]
fn run_without_a_hit_is_unknown_only_if_assertions_are_required() {
    for entries in [&[][..], &[entry(Kind::Always, State::Declared, "a")]] {
        assert_eq!(outcome(entries, true), Some(CheckOutcome::Unknown));
        assert_eq!(outcome(entries, false), None);
    }
}

#[test]
fn only_an_always_that_was_never_hit_is_named_as_not_tested() {
    let entries = [
        entry(Kind::Always, State::Declared, "missed"),
        entry(Kind::Always, State::Satisfied, "hit"),
        entry(Kind::Always, State::Declared, "hit"),
        entry(Kind::AlwaysOrUnreachable, State::Declared, "optional"),
        entry(Kind::Unreachable, State::Declared, "unreachable"),
    ];
    let detail = "Not tested, because never hit: 1 `always` assertion (\"missed\").";
    assert_eq!(check(&entries, &[], true).1, [Caveat::gap(detail)]);
    assert_eq!(outcome(&entries, true), Some(CheckOutcome::Valid));
}

#[test]
fn exceeded_limit_is_never_valid() {
    let gap = |kind| Entry::Gap(Gap { time: Nanos(0), reporter: node(1), kind, text: String::new() });
    let held = entry(Kind::Always, State::Satisfied, "a");

    for kind in [GapKind::LineTooLong, GapKind::FileTooLarge, GapKind::TooManyAssertions] {
        assert_eq!(outcome(&[gap(kind)], false), Some(CheckOutcome::Unknown));
        assert_eq!(outcome(&[held.clone(), gap(kind)], false), Some(CheckOutcome::Unknown));
    }

    let with_garbage = [held, gap(GapKind::UnreadableLine)];
    assert_eq!(outcome(&with_garbage, true), Some(CheckOutcome::Valid));
    assert_eq!(check(&with_garbage, &[], true).1.len(), 1);
}

#[test]
fn kinds_tell_assertions_apart() {
    let long = "long ".repeat(20);
    let ids = ["x < 0", "x > 0", "余额", "总额", &format!("{long}a"), &format!("{long}b")];
    assert_eq!(internal::lists::distinct(ids.map(anomaly_kind)).len(), ids.len());

    let kind = anomaly_kind("a b");
    assert!(covers(FAILED, &kind) && covers("assertion-failed:a-b", &kind));
    assert!(!covers("assertion-failed:a", &kind) && !covers(FAILED, "crash"));
}

#[test]
fn assertions_that_differ_in_a_key_are_one_anomaly_that_only_its_kind_covers() {
    let failed = |number| entry(Kind::Always, State::Failed, &format!("key k{number} is kept"));
    let finding = check(&Vec::from_iter((0..1000).map(failed)), &[], false).0.unwrap();

    let [Anomaly { kind, .. }] = &finding.anomalies[..] else { panic!("{:?}", finding.anomalies.len()) };
    assert_eq!(kind, "assertion-failed:key-#-is-kept");
    assert!(covers(kind, kind) && !covers("assertion-failed:key-k7-is-kept", kind));
    assert_ne!(anomaly_kind("invariant 1"), anomaly_kind("invariant 2"));
}

/// For the snapshot of all sentences.
pub(crate) fn examples() -> Vec<Finding> {
    let placed = Report {
        location: "bank.py:7 in audit".to_owned(),
        details: r#"{"total":99}"#.to_owned(),
        ..report(Kind::Always, State::Failed, "Total is unchanged")
    };
    let entries = [Entry::Assertion(placed), entry(Kind::Unreachable, State::Failed, "Balance is negative")];
    let kill = rows::fault(Nanos::from_millis(4000), (0, "kill"), FaultPhase::Injected, (2, None));
    Vec::from_iter(check(&entries, &[kill], false).0)
}
