//! The outcome and the reason of a verdict, for the events of a run.

use checker::{Affected, Expect, Requirements};
use history::{Caveat, FaultPhase, Nanos, NodeId, Outcome, RunEvent, RunPhase};
use serde_json::{Value, json};

use super::*;
use crate::remarks::compare_with_leaders;
use crate::rows::{self, Rows, phase, verdict};

fn info() -> RunInfo {
    let nemesis = vec!["kill".into(), "transfer".into()];
    let nodes = (1..=3).map(NodeId::numbered).collect();
    RunInfo { nemesis, nodes, concurrency: 3, rate: 10.0, time_limit_ms: 30_000, ..RunInfo::default() }
}

fn fault(millis: u64, kind: &str, phase: FaultPhase, detail: &str) -> RunEvent {
    let time = Nanos::from_millis(millis);
    let kind = kind.to_owned();
    let detail = detail.to_owned();
    RunEvent::Fault { time, fault: 0, kind, phase, nodes: Vec::new(), leaves_quorum: None, detail }
}

/// Coverage is low in each of these runs, but only because of another cause.
#[test]
fn reason_names_the_cause_and_not_its_consequences() {
    let time = Nanos::from_millis(2);
    let infrastructure = |detail: &str| RunEvent::Infrastructure { time, detail: detail.to_owned() };
    let runs: [&[RunEvent]; 8] = [
        &[phase(1000, RunPhase::Load), phase(4200, RunPhase::Heal), RunEvent::Interrupted { time }],
        &[RunEvent::Interrupted { time }],
        &[phase(1, RunPhase::Load), infrastructure("less than 16 MiB are free on the disk of store")],
        &[rows::exited(1, 2, false)],
        &[rows::exited(1, 2, false), RunEvent::FirstAcknowledged { time }],
        &[RunEvent::FirstAcknowledged { time }, rows::exited(3, 2, false)],
        &[infrastructure("cannot start node n1")],
        &[fault(1, "kill", FaultPhase::Failed, "n1 (pid 7) has not ended")],
    ];
    let required = Requirements { functions: vec![("read", 25)], ..Requirements::default() };
    let verdicts = runs.map(|run| verdict(&info(), &History::default(), run, &required));
    expect_test::expect![[r#"
        Unknown: The run was interrupted 3.2 s into a load of 30 s, before its coverage was sufficient.
        Unknown: The run was interrupted before its load began, before its coverage was sufficient.
        Infrastructure: less than 16 MiB are free on the disk of store
        Infrastructure: node n2 exited with signal 9 before any write was acknowledged; see its logs in nodes/n2
        Infrastructure: node n2 exited with signal 9 before any write was acknowledged; see its logs in nodes/n2
        Violation: Node n2 crashed with signal 9 at 0.0 s; see its logs in nodes/n2.
        Infrastructure: cannot start node n1
        Infrastructure: fault 0 (kill) could not be applied, verified or healed: n1 (pid 7) has not ended
    "#]]
    .assert_eq(&verdicts.map(|verdict| format!("{:?}: {}\n", verdict.outcome, verdict.reason)).concat());
}

#[test]
fn events_decide_a_run_without_findings() {
    let time = Nanos::from_millis(2);
    let info = RunInfo { nemesis: Vec::new(), ..info() };
    let restart = |time| RunEvent::RestartFailed { time, node: NodeId::numbered(1), detail: String::new() };
    let searched = || RunEvent::LogsSearched { time, lines: 1 };
    for (mut events, outcome) in [
        // Nodes that ran before the test have no logs to search.
        (vec![], RunOutcome::Valid),
        (vec![rows::exited(3, 1, true)], RunOutcome::Unknown),
        (vec![RunEvent::Interrupted { time }], RunOutcome::Valid),
        (vec![RunEvent::Bypass { time, detail: String::new() }], RunOutcome::Infrastructure),
        (vec![fault(3, "kill", FaultPhase::Injected, "")], RunOutcome::Infrastructure),
        (vec![searched()], RunOutcome::Valid),
        // The load ended at a violation that the checks do not confirm.
        (vec![searched(), RunEvent::FailedFast { time }], RunOutcome::Unknown),
        (vec![searched(), restart(time)], RunOutcome::Violation),
    ] {
        events.extend([RunEvent::FirstAcknowledged { time }, RunEvent::Recovered { time, after: time }]);
        let verdict = verdict(&info, &History::default(), &events, &Requirements::default());
        assert_eq!(verdict.outcome, outcome, "{events:?}");
        let is_met = |text: &str| text.parse::<Expect>().unwrap().is_met_by(&verdict);
        assert_eq!(is_met("valid"), outcome == RunOutcome::Valid);
        assert_eq!(is_met("violation:restart-failed"), outcome == RunOutcome::Violation);
        assert!(!is_met("violation:forbidden-log"));
    }
}

#[test]
fn fault_that_was_skipped_after_injection_is_neither_failed_nor_verified() {
    let events = [
        fault(1, "transfer", FaultPhase::Injected, "leader: nodes n1"),
        fault(2, "transfer", FaultPhase::Skipped, "transfer: no leader is known"),
        fault(3, "transfer", FaultPhase::Healed, ""),
    ];
    let verdict = verdict(&info(), &History::default(), &events, &Requirements::default());
    assert_eq!(verdict.outcome, RunOutcome::Unknown, "{}", verdict.reason);
    let transfer = &verdict.faults[1];
    assert_eq!((transfer.skipped, transfer.injected, transfer.evidenced), (1, 0, 0));
    let missing = "only 0 `transfer` faults were verified to be active (skipped: transfer: no leader is known), at \
                   least 1 needed";
    assert!(verdict.coverage.missing.contains(&missing.to_owned()), "{:#?}", verdict.coverage);
}

/// Writes of a millisecond, one every second.
fn history() -> History {
    let mut rows = Rows::default();
    for second in 0..10 {
        let begin = Nanos::from_millis(1000 * second).0;
        rows.push(1, ("write", json!(second)), (Outcome::Ok, Value::Null), (begin, begin + 1_000_000));
    }
    rows.history()
}

fn anomaly(id: &str, kind: &str, operations: &[u64]) -> Anomaly {
    Anomaly { id: id.to_owned(), ..Anomaly::new(kind, None, "it is wrong.", operations.to_vec()) }
}

#[test]
fn each_kind_comes_before_any_repeat_and_lost_writes_first() {
    let events = [(FaultPhase::Injected, 4000), (FaultPhase::Healed, 6000)]
        .map(|(phase, millis)| rows::fault(Nanos::from_millis(millis), (0, "kill"), phase, (1, None)));
    let mut anomalies = vec![
        anomaly("unavailable", "unavailable", &[3]),
        anomaly("crash", "crash", &[]),
        anomaly("long", "stale", &[0, 9]),
        anomaly("under a fault", "stale", &[4, 5]),
        anomaly("clear", "stale", &[7, 8]),
        anomaly("lost", "lost", &[0, 2, 9]),
    ];
    order::sort(&mut anomalies, &history(), &events);
    let ids: Vec<&str> = anomalies.iter().map(|anomaly| &*anomaly.id).collect();
    assert_eq!(ids, ["lost", "clear", "crash", "unavailable", "under a fault", "long"]);
}

#[test]
fn node_that_does_not_run_comes_before_the_functions_that_it_refuses() {
    for cause in ["crash", "restart-failed", "migration-failed"] {
        let mut anomalies = vec![anomaly("", "refused-function", &[]), anomaly("", cause, &[])];
        order::sort(&mut anomalies, &history(), &[]);
        assert_eq!(anomalies[0].kind, cause);
    }
}

#[test]
fn change_of_the_leader_between_lost_writes_and_the_read_is_named() {
    let leader = |second: u64, node| RunEvent::Leader {
        time: Nanos::from_millis(1000 * second + 600),
        node: Some(NodeId::numbered(node)),
        term: 0,
    };
    let explain = |events: &[RunEvent]| {
        let affected =
            Some(Affected { number: 2, times: vec![Nanos::from_millis(1001), Nanos::from_millis(3001)] });
        let mut lost = Anomaly { affected, ..anomaly("", "lost", &[1, 8]) };
        compare_with_leaders(&mut lost, &history(), events);
        lost.explanation
    };
    let after = "It is wrong. All were written before n3 replaced n1 as leader at 5.6 s.";
    assert_eq!(explain(&[leader(0, 1), leader(5, 3)]), after);
    assert_eq!(explain(&[leader(0, 1), leader(2, 3)]), "It is wrong.", "some were written later");
    assert_eq!(explain(&[leader(0, 1), leader(9, 3)]), "It is wrong.", "the read came before");
}

#[test]
fn crash_comes_before_a_loss_only_if_it_happened_before() {
    for (crash_ms, first) in [(3000, "crash"), (8000, "lost")] {
        let events = [RunEvent::FirstAcknowledged { time: Nanos(0) }, rows::exited(crash_ms, 1, false)];
        let mut anomalies = vec![anomaly("", "lost", &[1, 5]), anomaly("", "crash", &[])];
        order::sort(&mut anomalies, &history(), &events);
        assert_eq!(anomalies[0].kind, first);
    }
}

#[test]
fn failed_recovery_has_the_last_error_and_names_a_flood() {
    let time = Nanos::from_millis(15_000);
    let events = [
        RunEvent::NotRecovered { time, limit: time },
        RunEvent::Messages { time, between_nodes: 700_000, with_services: 0 },
    ];
    let caveats = [Caveat::NotRecovered { detail: "`read` failed through n1: timeout.".into() }];
    let info = info();
    let history = history();
    let verdict =
        decide(&Case::new(Evidence { caveats: &caveats, ..Evidence::new(&info, &history, &events) }))
            .render();

    assert!(verdict.anomalies[0].explanation.ends_with("timeout."));
    expect_test::expect!["The system stopped serving without a fault: a read and then a write were not successful within 15.0 s after the load. All nodes were running. `read` failed through n1: timeout. The nodes flooded the network with 70,000 messages per operation."].assert_eq(&verdict.reason);
}

#[test]
fn partial_check_stays_open_beside_its_violation() {
    let decide = |doubt: Option<&str>| {
        let stale = anomaly("", "stale", &[]);
        let finding = Finding::new("linearizable", 9, vec![stale], doubt.map(str::to_owned));
        Decision::of_counted(None, Counts { ok: 9, ..Counts::default() }, vec![finding])
    };
    let is_open =
        |decision: &Decision| serde_json::to_string(&decision.ledger).unwrap().contains("undecided");

    let partial = decide(Some("key b is undecided"));
    assert_eq!(partial.outcome, RunOutcome::Violation);
    assert!(is_open(&partial) && !is_open(&decide(None)));
}
