//! What counts after shakedown has run out of something.

use history::RunPaths;

use super::*;

pub(super) const CAUSE: &str = "ran out of file descriptors";

pub(super) fn at(time: u64) -> Value {
    json!({"event": "infrastructure", "time": ms(time), "detail": format!("it {CAUSE}"), "explains_failures": true})
}

#[test]
fn wrong_answer_counts_before_and_after_a_shortage() {
    for time in [500, 1500] {
        assert_verdict(Facts::valid().with_event(at(time)), Infrastructure, CAUSE);
        assert_verdict(Facts::valid().with_event(at(time)).with_stale_read(), Violation, "out of date");
    }
}

#[test]
fn shortage_excuses_only_later_failures_of_nodes_also_in_a_killed_run() {
    let silence = json!({"event": "not-recovered", "time": ms(2150), "limit": ms(50)});

    for failure in [exit_of_n2("signal 11", false), silence] {
        let killed = || {
            let facts = Facts::valid().without_events("event", "recovered").without_events("name", "end");
            facts.with_event(failure.clone())
        };
        assert_verdict(killed().with_event(at(1600)), Infrastructure, CAUSE);
        assert_eq!(killed().with_event(at(2290)).verdict().outcome, Violation);
    }
}

#[test]
fn shortage_excuses_only_a_later_time_without_service() {
    let unavailable = || {
        let mut facts = Facts::valid().with_entry("availability", json!("200ms/200ms"));
        let is_in_gap = |line: &&mut Value| (ms(700)..ms(1200)).contains(&line["time"].as_u64().unwrap());
        for read in facts.history.iter_mut().filter(is_in_gap).filter(|line| line["f"] == "read") {
            if read["type"] == "ok" {
                read["type"] = "fail".into();
                read["value"] = Value::Null;
            }
        }
        facts
    };

    assert_verdict(unavailable().with_event(at(720)), Infrastructure, CAUSE);
    assert_verdict(unavailable().with_event(at(1800)), Violation, "No read was served");
}

#[test]
fn shortage_excuses_only_later_doubts() {
    let doubts = |time| {
        let folder = tempfile::tempdir().unwrap();
        let facts = Facts::valid().with_caveat(starved(1600, Some("n2 to respond"))).with_event(at(time));
        facts.judged_in(&RunPaths::new(folder.path().to_owned())).incidents.len()
    };

    assert_eq!([1500, 1700].map(doubts), [0, 1]);
}
