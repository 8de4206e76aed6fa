//! Runs with a list of requirements. The other tests have format 1 without one, and so get those of their workload.

use super::*;

const SATISFIED: &str = "every check";

#[test]
fn required_step_must_have_ended_without_a_problem() {
    let with =
        |steps| Facts::valid().requiring(json!({"kind": "step", "step": "logs"})).with_entry("steps", steps);

    assert_verdict(with(json!([{"step": "logs"}])), Valid, SATISFIED);
    assert_verdict(with(json!([{"step": "joins"}])), Unknown, "nothing shows that the logs are searched");
    assert_verdict(with(json!([{"step": "logs", "details": ["No file."]}])), Unknown, "No file.");
    assert_verdict(with(json!([])).with_stale_read(), Violation, "out of date");
}

#[test]
fn requirement_of_a_later_version_is_not_met() {
    assert_verdict(Facts::valid().requiring(json!({"kind": "new", "size": 1})), Unknown, "a later version");
}

#[test]
fn fault_has_to_meet_its_event_only_if_the_user_named_it() {
    let facts = || Facts::valid().with_entry("nemesis", json!(["kill", "kill@bulk"]));

    assert_verdict(
        facts().requiring(json!({"kind": "effect", "fault": "kill@bulk"})),
        Unknown,
        "0 `kill@bulk` faults",
    );
    assert_verdict(
        facts().requiring(json!({"kind": "any-effect", "faults": ["kill", "kill@bulk"]})),
        Valid,
        "`kill@bulk` never took effect",
    );
    assert_verdict(facts(), Valid, "`kill@bulk` never took effect");
}

#[test]
fn long_fault_must_hit_its_victim_and_outlast_the_limit() {
    let requiring = |fault: &str, victim: Value, limit_ms: u64| {
        Facts::valid().requiring(
            json!({"kind": "long-fault", "faults": [fault], "victim": victim, "limit_ms": limit_ms}),
        )
    };
    let n3_leads = json!({"event": "leader", "time": ms(100), "node": "n3", "term": 2});
    assert_verdict(requiring("kill", json!({"node": "n3"}), 900), Valid, SATISFIED);
    assert_verdict(requiring("kill", json!("leader"), 900).with_event(n3_leads), Valid, SATISFIED);

    let mut unserved = requiring("kill", json!("any"), 900);
    unserved.history.retain(|line| !(ms(490)..ms(1510)).contains(&line["time"].as_u64().unwrap()));
    for facts in [
        requiring("kill", json!("any"), 1100),
        requiring("kill", json!("leader"), 900),
        requiring("pause", json!("any"), 900),
        unserved,
    ] {
        assert_verdict(facts, Unknown, "Availability is tested only if");
    }
}

#[test]
fn failed_recovery_needs_a_system_that_served_steadily() {
    let after_warm_up = |problems: &[&str]| {
        Facts::valid()
            .requiring(json!({"kind": "recovery"}))
            .without_events("event", "recovered")
            .with_event(json!({"event": "not-recovered", "time": ms(2150), "limit": ms(15_000)}))
            .with_entry("steps", json!([{"step": "warm-up", "details": problems}]))
            .with_entry("vary", json!(["many-keys"]))
    };
    assert_verdict(after_warm_up(&[]), Violation, "did not recover");

    let unsteady = || after_warm_up(&["Not steady."]);
    assert_verdict(unsteady(), Unknown, "403 operations from 2 clients, with `--vary many-keys`");
    assert_verdict(unsteady().with_stale_read(), Violation, "out of date");
    assert_verdict(unsteady().with_event(exit_of_n2("signal 11", false)), Violation, "n2 crashed");

    let mut silent = after_warm_up(&[]);
    silent.history.retain(|line| line["time"].as_u64() >= Some(ms(510)));
    assert_verdict(silent, Unknown, "had not served steadily");
}

#[test]
fn node_of_a_role_that_fails_before_anything_has_happened_did_not_start() {
    let exit = |status, time| {
        let roles = history::Roles::uniform((1..=3).map(history::NodeId::numbered).collect());
        let mut roles = json!(roles);
        roles[0]["name"] = "worker".into();

        let mut event = exit_of_n2(status, false);
        event["time"] = ms(time).into();
        Facts::valid().requiring(json!({"kind": "recovery"})).with_entry("roles", roles).with_event(event)
    };

    assert_verdict(exit("exit status 1", 5), Infrastructure, "n2 did not start");
    assert_verdict(exit("exit status 1", 50), Violation, "n2 crashed");
    assert_verdict(exit("exit status 139", 5), Violation, "n2 crashed");
}
