//! The record of each failure, and the outputs that are rendered from it.

use checker::RunOutcome;
use serde_json::json;

use super::{TestRun, rendered};

fn terminal(run: &TestRun) -> String {
    reports::summary(&run.verdict(), Some(&run.dir), &reports::Layout::default())
}

#[test]
fn each_symptom_has_a_record_and_each_output_has_the_whole_of_a_short_proof() {
    let run = TestRun::new(RunOutcome::Violation);
    run.edit("verdict.json", &|verdict| {
        verdict["anomalies"][0]["operations"].as_array_mut().unwrap().truncate(6)
    });
    run.render();

    let failures = reports::failures(&run.dir);
    assert_eq!(Vec::from_iter(failures.iter().map(|failure| failure.id.as_str())), ["A1", "A2", "A3"]);

    for text in [terminal(&run), run.html(), run.junit(), run.read("failure.md")] {
        for index in &run.verdict().anomalies[0].operations {
            assert!(text.contains(&format!(" s  #{index} k7: ")), "#{index} is missing: {text}");
        }
        assert!(text.contains("which was never acknowledged"), "{text}");
    }
}

#[test]
fn stored_record_is_rendered_in_place_of_a_new_one() {
    let run = rendered(RunOutcome::Violation);
    let mut failures = reports::failures(&run.dir);
    failures[0].headline = "the stored headline".to_owned();
    run.edit("verdict.json", &|verdict| verdict["failures"] = json!(failures)).render();

    for text in [terminal(&run), run.html(), run.junit(), run.read("failure.md")] {
        assert!(text.contains("the stored headline"), "{text}");
    }
}

#[test]
fn proofs_of_a_campaign_come_from_the_stored_records_and_the_history_that_was_read() {
    let run = rendered(RunOutcome::Violation);
    let mut expected = reports::proofs(&run.verdict(), &run.dir, None);
    expected.get_mut("A1").unwrap().headline = "the stored headline".to_owned();

    let mut failures = reports::failures(&run.dir);
    failures[0].headline = "the stored headline".to_owned();
    run.edit("verdict.json", &|verdict| verdict["failures"] = json!(failures));
    let history = history::read_history(&run.dir.history()).unwrap();
    std::fs::remove_file(run.dir.history()).unwrap();

    assert_eq!(reports::proofs(&run.verdict(), &run.dir, Some(history)), expected);
}

#[test]
fn doubt_that_quotes_a_requirement_is_not_shown_as_low_coverage() {
    let run = TestRun::new(RunOutcome::Unknown);
    let explanation = format!("Node n3 is silent. So {}; see its logs.", run.verdict().coverage.missing[0]);
    run.edit("verdict.json", &|verdict| {
        verdict["reason"] = json!(explanation);
        verdict["incidents"] = json!([{
            "kind": "unanswered-read", "node": "n3", "standing": "doubt", "because": "no-answer",
            "explanation": explanation, "count": 1,
        }]);
    });

    let text = terminal(&run);
    assert!(text.contains(&explanation) && !text.contains("too little was tested"), "{text}");
}

#[test]
fn each_output_of_a_doubt_has_the_command_that_shows_its_time() {
    let run = TestRun::new(RunOutcome::Unknown);
    run.edit("verdict.json", &|verdict| {
        verdict["reason"] = json!("Node n3 is silent.");
        verdict["incidents"] = json!([{
            "kind": "unanswered-read", "node": "n3", "standing": "doubt", "because": "no-answer",
            "explanation": "Node n3 is silent.", "count": 1,
            "occurrences": [{"from": 9_000_000_000u64, "to": 9_000_000_000u64, "standing": "doubt", "because": "no-answer"}],
        }]);
    });
    run.render();

    for text in [terminal(&run), run.html().replace("</span> <span>", " "), run.read("failure.md")] {
        assert!(text.contains("--around unanswered-read"), "{text}");
    }
}

#[test]
fn failure_of_an_examination_begins_at_the_last_one_that_the_node_passed() {
    let seconds = |seconds: u64| seconds * 1_000_000_000;
    let run = TestRun::new(RunOutcome::Violation);
    run.edit("verdict.json", &|verdict| {
        verdict["anomalies"] =
            json!([{"id": "A1", "kind": "unhealthy", "explanation": "n3 is ill.", "operations": []}]);
        verdict["sightings"] = json!({"A1": {"node": "n3", "from": seconds(9), "to": seconds(10)}});
    });
    let passed = |node, time| json!({"kind": "last-success", "node": node, "time": seconds(time), "anomaly": "unhealthy"});
    run.edit("run.json", &|record| record["caveats"] = json!([passed("n2", 2), passed("n3", 4)]));

    let failure = &reports::failures(&run.dir)[0];
    assert!(failure.period.is_some_and(|period| period.lasts && period.began.0 == seconds(4)), "{failure:?}");
    assert!(failure.headline.contains("on n3; it began between 4.0 s and 9.0 s"), "{}", failure.headline);
}
