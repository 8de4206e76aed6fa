//! The rules of the verdict, on generated run directories. Each test changes one fact of a valid run.
//!
//! That real runs record these facts is tested in `tests/`.

mod commands;
mod facts;
mod known;
mod requirements;
mod shortage;

use checker::RunOutcome::{self, Infrastructure, Unknown, Valid, Violation};
use serde_json::{Value, json};

use self::facts::{Facts, ms};

#[track_caller]
fn assert_verdict(facts: Facts, outcome: RunOutcome, fragment: &str) {
    let verdict = facts.verdict();
    assert_eq!(verdict.outcome, outcome, "{}", verdict.reason);
    assert!(verdict.reason.contains(fragment), "{}", verdict.reason);
}

fn exit_of_n2(status: &str, is_expected: bool) -> Value {
    json!({"event": "exited", "time": ms(1700), "node": "n2", "pid": 1, "status": status, "licensed": is_expected})
}

fn missing_partition(is_required: bool) -> Value {
    json!({"kind": "missing-fault", "fault": "partition", "cause": "forbidden", "fix": "allow it", "required": is_required})
}

fn machine_failure(time: u64, node: Option<&str>) -> Value {
    json!({"kind": "machine-failure", "time": ms(time), "node": node, "detail": "No memory."})
}

#[test]
fn unchanged_run_is_valid_and_names_its_checks() {
    assert_verdict(
        Facts::valid(),
        Valid,
        "satisfy every check (linearizable, crash, forbidden-log, recovery).",
    );
}

#[test]
fn stale_read_is_a_violation() {
    assert_verdict(Facts::valid().with_stale_read(), Violation, "returned 1, which was out of date");
}

#[test]
fn exit_is_a_crash_unless_it_was_expected() {
    assert_verdict(Facts::valid().with_event(exit_of_n2("signal 11", false)), Violation, "n2 crashed");
    assert_verdict(Facts::valid().with_event(exit_of_n2("signal 9", true)), Valid, "crash");
}

#[test]
fn failure_of_the_machine_excuses_only_later_crashes_of_its_nodes() {
    let crashed = || Facts::valid().with_event(exit_of_n2("signal 11", false));

    assert_verdict(crashed().with_caveat(machine_failure(1600, None)), Infrastructure, "No memory.");
    assert_verdict(crashed().with_caveat(machine_failure(1800, None)), Violation, "n2 crashed");
    assert_verdict(crashed().with_caveat(machine_failure(1600, Some("n1"))), Violation, "n2 crashed");
}

fn starved(time: u64, awaited: Option<&str>) -> Value {
    json!({"kind": "starved", "time": ms(time), "awaited": awaited})
}

#[test]
fn starved_question_is_a_doubt_that_hides_no_violation() {
    let starved = || Facts::valid().with_caveat(starved(1600, Some("n2 to respond")));

    assert_verdict(starved(), Unknown, "Use fewer --jobs");
    assert_verdict(starved().with_stale_read(), Violation, "out of date");
    assert_verdict(starved().with_event(exit_of_n2("signal 11", false)), Violation, "n2 crashed");
}

#[test]
fn starved_wait_explains_only_the_failures_that_follow_it() {
    let restart = json!({"event": "restart-failed", "time": ms(1700), "node": "n2", "detail": "it is slow"});
    let error = json!({"event": "infrastructure", "time": ms(1700), "detail": "it is slow"});
    assert_verdict(Facts::valid().with_caveat(starved(1600, None)), Valid, "satisfy");

    for (failure, outcome) in [(restart, Violation), (error, Infrastructure)] {
        let with_wait = |end| Facts::valid().with_event(failure.clone()).with_caveat(starved(end, None));
        assert_verdict(with_wait(1600), Unknown, "other processes held the CPUs");
        assert_verdict(with_wait(1800), outcome, "it is slow");
    }
}

#[test]
fn failure_of_the_machine_does_not_excuse_a_stale_read() {
    let facts = Facts::valid().with_stale_read().with_caveat(machine_failure(600, None));
    assert_verdict(facts, Violation, "out of date");
}

#[test]
fn missing_fault_is_always_named_and_prevents_valid_if_it_is_required() {
    let lacking = |is_required| Facts::valid().with_caveat(missing_partition(is_required));

    assert_verdict(lacking(false), Valid, "but without `partition` (forbidden; allow it)");
    assert_verdict(lacking(true), Unknown, "--accept-missing partition");
    assert_verdict(lacking(true).with_stale_read(), Violation, "tested without `partition`");
}

#[test]
fn something_untested_prevents_valid_and_a_remark_does_not() {
    let with = |kind| Facts::valid().with_caveat(json!({"kind": kind, "detail": "A fact."}));

    assert_verdict(with("untested"), Unknown, "A fact.");
    assert_verdict(with("remark"), Valid, "A fact.");
}

#[test]
fn fault_without_an_effect_is_not_tested() {
    assert_verdict(
        Facts::valid().without_events("phase", "effect"),
        Unknown,
        "0 `kill` faults had an effect",
    );
}

#[test]
fn function_that_the_client_lacks_is_named() {
    let facts = Facts::valid().with_entry("evidence", json!({"unsent": ["delete"]}));
    assert_verdict(facts, Valid, "not tested: `delete`");
}

#[test]
fn final_reads_must_be_conclusive_and_reach_every_node() {
    let inconclusive = Facts::valid().with_caveat(json!({"kind": "final-reads-inconclusive"}));
    assert_verdict(inconclusive, Unknown, "not every final read was answered through n1, n2, n3.");

    let mut without_n3 = Facts::valid();
    without_n3.history.retain(|line| line["node"] != "n3");
    assert_verdict(without_n3, Unknown, "not every final read was answered through n3.");
}

#[test]
fn recovery_must_be_seen() {
    let unseen = || Facts::valid().without_events("event", "recovered");
    assert_verdict(unseen(), Unknown, "has not reached its end");

    let failure = json!({"event": "not-recovered", "time": ms(2150), "limit": ms(15_000)});
    assert_verdict(unseen().with_event(failure), Violation, "did not recover");
}

#[test]
fn silent_member_is_a_violation() {
    let silence = json!({"kind": "unresponsive", "time": ms(2290), "node": "n2", "limit": ms(15_000), "error": "timeout"});
    assert_verdict(Facts::valid().with_caveat(silence), Violation, "n2 is running but does not respond");
}

#[test]
fn failure_of_an_earlier_examination_counts_although_the_system_serves_at_the_end() {
    let failure = json!({"event": "not-recovered", "time": ms(1900), "limit": ms(15_000)});
    assert_verdict(Facts::valid().with_event(failure), Violation, "did not recover");

    let forgotten = json!({"kind": "members-missing", "time": ms(1900), "node": "n2", "limit": ms(15_000), "missing": ["n3"]});
    assert_verdict(Facts::valid().with_caveat(forgotten), Violation, "its list lacked n3");
}

#[test]
fn failed_recovery_after_a_lost_quorum_names_the_option() {
    let loss = json!({
        "event": "fault", "time": ms(1000), "fault": 0, "kind": "kill", "phase": "acted", "leaves_quorum": false,
    });
    let failure = json!({"event": "not-recovered", "time": ms(1900), "limit": ms(15_000)});
    assert_verdict(Facts::valid().with_event(loss).with_event(failure), Violation, "`--quorum never`");
}

#[test]
fn errors_after_a_fault_under_which_a_node_may_exit_are_excused() {
    let errors = json!({"kind": "errors-after-fault", "time": ms(1900), "node": "n2", "anomaly": "unhealthy", "error": "500"});
    assert_verdict(Facts::valid().with_caveat(errors), Valid, "n2 needed a restart");
}

#[test]
fn required_failover_needs_another_leader() {
    let required = || Facts::valid().with_entry("needs_failover", true.into());
    assert_verdict(required(), Unknown, "No failover happened");

    let election = json!({"event": "leader", "time": ms(700), "node": "n2", "term": 2});
    assert_verdict(required().with_event(election), Valid, "satisfy every check");
}

#[test]
fn session_guarantee_needs_a_session_that_outlives_a_fault() {
    let claimed = || Facts::valid().with_entry("claim", "monotonic-reads".into());
    assert_verdict(claimed(), Valid, "(monotonic-reads,");

    let mut renewed = claimed();
    for line in renewed.history.iter_mut().filter(|line| line["time"].as_u64() >= Some(ms(1000))) {
        line["process"] = (line["process"].as_u64().unwrap() + 10).into();
    }
    assert_verdict(renewed, Unknown, "No session was served both before and after a fault");
}

#[test]
fn forbidden_line_is_a_violation() {
    let line = json!({
        "event": "forbidden-log", "time": ms(1700), "node": "n2", "file": "stderr.log", "line": 3, "text": "FATAL",
    });
    assert_verdict(Facts::valid().with_event(line), Violation, "FATAL (stderr.log:3)");
}

#[test]
fn replicas_with_other_data_at_one_index_are_a_violation() {
    let replica = |node, digest| json!({"event": "replica", "time": ms(2290), "node": node, "applied": 5, "digest": digest});
    let facts = Facts::valid().with_event(replica("n1", "a")).with_event(replica("n2", "b"));

    assert_verdict(facts, Violation, "Replicas hold different data");
}

#[test]
fn wrong_bytes_before_the_load_are_a_violation() {
    let facts = Facts::valid().with_caveat(json!({"kind": "wrong-bytes", "detail": "Other bytes."}));
    assert_verdict(facts, Violation, "Other bytes.");
}

#[test]
fn crash_says_what_was_last_done_to_its_node() {
    let mut exit = exit_of_n2("signal 11", false);
    exit["node"] = "n3".into();
    assert_verdict(Facts::valid().with_event(exit), Violation, "after `kill` was healed)");
}

#[test]
fn failure_of_one_check_hides_no_violation_of_another() {
    let crashed = || Facts::valid().with_event(exit_of_n2("signal 11", false));
    let with_invalid_history = |mut facts: Facts| {
        facts.history.iter_mut().filter(|line| line["f"] == "cas").for_each(|line| line["f"] = "fly".into());
        facts
    };
    assert_verdict(with_invalid_history(Facts::valid()), Infrastructure, "invalid history");
    assert_verdict(with_invalid_history(crashed()), Violation, "n2 crashed");

    let with_damaged_file = |facts: Facts| Facts {
        assertions: Some("?\n".to_owned()),
        ..facts.with_entry("assertions", "collected".into())
    };
    assert_verdict(with_damaged_file(Facts::valid()), Infrastructure, "line 1 is damaged");
    assert_verdict(with_damaged_file(Facts::valid().with_stale_read()), Violation, "out of date");
}

#[test]
fn terms_of_raft_must_be_readable() {
    let terms = |readable| {
        json!([crate::store::terms::ObservedTerms {
            is_raft: true,
            polls: 9,
            readable,
            ..Default::default()
        }])
    };

    assert_verdict(Facts::valid().with_entry("terms", terms(0)), Unknown, "The terms were not checked");
    assert_verdict(Facts::valid().with_entry("terms", terms(9)), Valid, "terms");
}
