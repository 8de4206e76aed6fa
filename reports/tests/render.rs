//! Renders complete run directories and checks the contents of the files.

use std::fs;
use std::path::Path;

use checker::RunOutcome;
use expect_test::expect;
use history::RunPaths;
use serde_json::{Value, json};

use crate::fixture::{MALICIOUS, Scenario, write};
use crate::rendered::{TestRun, assert_escaped, assert_no_request, rendered, without_drawings};

mod fixture;
mod rendered;

#[test]
fn output_depends_on_neither_earlier_outputs_nor_the_path_of_the_run_directory() {
    for outcome in [RunOutcome::Valid, RunOutcome::Violation, RunOutcome::Unknown] {
        let run = rendered(outcome);
        run.render();
        assert!(rendered(outcome).outputs() == run.outputs(), "{outcome:?} differs");
    }
}

#[test]
fn history_that_was_read_is_not_read_again() {
    let run = rendered(RunOutcome::Violation);
    let first = run.outputs();
    let recorded = history::read_history(&run.dir.history()).unwrap();
    let bytes = fs::metadata(run.dir.history()).unwrap().len();
    fs::write(run.dir.history(), vec![b'?'; bytes as usize]).unwrap();
    reports::render(&run.dir, Some(recorded)).unwrap();
    assert!(first == run.outputs());
}

/// `UPDATE_EXPECT=1` rewrites `tests/rendered/*.txt`.
#[test]
fn outputs_are_as_stored_and_need_no_other_files() {
    for outcome in [RunOutcome::Valid, RunOutcome::Violation, RunOutcome::Unknown, RunOutcome::Infrastructure]
    {
        let run = rendered(outcome);
        let (html, junit) = (run.html(), run.junit());
        assert_escaped(&html, "report.html");
        assert_escaped(&junit, "junit.xml");
        assert_no_request(&html);
        quick_junit::Report::deserialize_from_str(&junit).unwrap();
        let summary = reports::summary_within(&run.verdict(), Some(&run.dir), None);
        let metrics = fs::read_to_string(run.dir.metrics()).unwrap();
        let all = [summary, without_drawings(&html), junit, metrics].join("\n---\n");
        // The logs of the nodes have hundreds of these lines.
        let all: String = all.split_inclusive('\n').filter(|line| !line.contains("last_index")).collect();
        let name = format!("tests/rendered/{outcome:?}.txt").to_lowercase();
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(name);
        expect_test::expect_file![file].assert_eq(&all.replace(&run.dir.dir.display().to_string(), "RUN"));
    }
}

#[test]
fn operations_of_an_anomaly_are_in_its_diagram() {
    let run = rendered(RunOutcome::Violation);
    let (html, verdict) = (run.html(), run.verdict());
    assert!(verdict.anomalies[0].operations.len() >= 7);
    for index in &verdict.anomalies[0].operations {
        assert!(html.contains(&format!("<title>#{index} ")), "{index} is not drawn");
    }
    assert!(html.contains("w 15") && html.contains("r → 12"));
}

/// Renders a run without the events of one kind.
fn without(outcome: RunOutcome, kind: &str) -> TestRun {
    let run = TestRun::new(outcome);
    run.edit("nemesis.jsonl", &|event| {
        if event["event"] == kind {
            *event = Value::Null;
        }
    });
    run.render();
    run
}

/// The part of the page with an anomaly.
fn section(html: &str, number: usize) -> &str {
    let start = html.find(&format!("id=\"anomaly-{number}\"")).unwrap();
    let rest = &html[start..];
    rest.find(&format!("id=\"anomaly-{}\"", number + 1)).map_or(rest, |end| &rest[..end])
}

#[test]
fn faults_are_listed_only_for_anomalies_with_a_known_time() {
    let run = without(RunOutcome::Violation, "exited");
    let html = run.html();
    assert!(!section(&html, 2).contains("Faults at that time"), "the time of the crash is unknown");
    assert!(!section(&html, 2).contains("No fault was active"));
    let exit = r#"{"event":"exited","time":1900000000,"node":"n2","pid":4002,"status":"exit status 101","licensed":false}"#;
    fs::write(run.dir.nemesis(), run.read("nemesis.jsonl") + exit + "\n").unwrap();
    run.render();
    assert!(section(&run.html(), 2).contains("No fault was active within two seconds"));
}

/// The SVG elements of a page, except for patterns and the symbol of the outcome, whose parts inherit their colours.
fn shapes(html: &str) -> Vec<&str> {
    let drawings = html.split("<svg class=\"plot").skip(1).filter_map(|rest| rest.split_once("</svg>"));
    let tags = drawings.flat_map(|(drawing, _)| drawing.split('<'));
    tags.filter(|tag| ["rect ", "path ", "line "].iter().any(|name| tag.starts_with(name))).collect()
}

#[test]
fn drawings_have_colours_without_the_style_sheet() {
    for outcome in [RunOutcome::Valid, RunOutcome::Violation] {
        let html = rendered(outcome).html();
        let shapes = shapes(&html);
        assert!(shapes.len() > 20);
        for shape in shapes {
            assert!(shape.contains(" fill=\"") || shape.contains(" stroke=\""), "{shape}");
        }
    }
}

#[test]
fn drawings_and_timeline_show_the_deciding_value() {
    let run = rendered(RunOutcome::Violation);
    let html = run.html();
    let lost = section(&html, 3);
    for part in ["✕ lacks 246", "has 246", "op op-wrong", "No later read returned it.", "lost write"] {
        assert!(lost.contains(part), "{part} is missing");
    }
    let timeline = fs::read_to_string(run.dir.plots().join("timeline.svg")).unwrap();
    assert!(timeline.contains("<a href=\"#anomaly-3\"><title>A3 lost write, 19.013 s</title>"));
    assert!(timeline.contains("3,256 writes of A3, acknowledged from 4.719 s to 18.150 s"));
}

#[test]
fn operations_on_the_same_key_are_around_an_anomaly() {
    let html = rendered(RunOutcome::Violation).html();
    let (_, around) = section(&html, 1).split_once("The operations around it").unwrap();
    assert!(around.contains(" operations on k7 from ") && around.contains("n1 leads"));
    assert!(around.matches("class=\"op ").count() >= 60);
    assert!(!around.split("</details>").next().unwrap().contains("k6: "));
}

#[test]
fn page_has_the_faults_with_the_longest_outages() {
    let run = TestRun::new(RunOutcome::Valid);
    let fault = |number: u64, phase: &str, time: u64| {
        let time = time * 1_000_000;
        json!({"event": "fault", "time": time, "fault": number, "kind": "kill", "phase": phase, "nodes": ["n2"]})
    };
    let faults = (0..900).flat_map(|number| {
        let from = 2000 + 35 * number;
        [fault(number, "injected", from), fault(number, "healed", from + 20)]
    });
    fs::write(run.dir.nemesis(), faults.map(|fault| format!("{fault}\n")).collect::<String>()).unwrap();
    silenced(&run, 26..28);
    let html = run.html();
    let (_, behaviour) = html.split_once("The 10 faults with the longest time").unwrap();
    let rows = behaviour.split("</table>").next().unwrap().matches("<tr><th scope=\"row\"").count();
    assert_eq!(rows, 11, "ten faults, and the time without any");
    assert!(behaviour.contains("kill n2, 26."), "the worst moment is missing");
    assert!(html.contains("The worst of 900 faults"));
    assert!(html.contains("890 more faults are listed in nemesis.jsonl"));
    assert!(!html.contains("Shaded areas are faults"));
}

#[test]
fn plots_are_complete_documents() {
    let run = rendered(RunOutcome::Violation);
    for (name, text) in run.outputs().into_iter().filter(|(name, _)| name.ends_with(".svg")) {
        assert!(text.contains("<title") && text.contains("<style>") && text.contains("<pattern"), "{name}");
        assert_escaped(&text, &name);
    }
}

#[test]
fn cycle_of_transactions_is_in_the_page_and_in_a_file() {
    let run = TestRun::new(RunOutcome::Violation);
    let step = |operation: u64, f: &str, reason: Value| {
        let micro = json!({"f": f, "key": "x", "value": "2", "is_cited": true});
        json!({"operation": operation, "process": 1, "outcome": "ok", "micro_operations": [micro], "reason": reason})
    };
    let missed = json!({"kind": "rw", "key": "x", "first": "nothing", "next": MALICIOUS});
    let steps = [step(7, "r", missed), step(9, "append", json!({"kind": "process"}))];
    let cycle = json!({"steps": steps});
    run.edit("verdict.json", &|verdict| verdict["anomalies"][1]["cycle"] = cycle.clone()).render();
    let drawn = run.read("plots/cycle-2.svg");
    assert!(drawn.contains("#9 ended before process 1 started #7") && drawn.contains("<style>"));
    assert_escaped(&drawn, "cycle-2.svg");
    assert!(section(&run.html(), 2).contains("<title id=\"t-cycle-2\">A cycle of 2 transactions</title>"));
}

/// Renders a run with another value in `run.json`.
fn with_key(outcome: RunOutcome, key: &str, value: Value) -> TestRun {
    let run = TestRun::new(outcome);
    run.edit("run.json", &|info| info[key] = value.clone()).render();
    run
}

#[test]
fn promise_is_shown_with_a_link_to_its_source() {
    let page = |source: &str| {
        let promise = json!({"text": "Reads are <b>linearizable</b>.", "source": source});
        with_key(RunOutcome::Valid, "promise", promise).html()
    };
    let html = page("https://example.org/?a=1&b=\"2\"");
    assert!(html.contains("Reads are &#60;b&#62;linearizable&#60;/b&#62;."));
    let link = "<a href=\"https://example.org/?a=1&#38;b=&#34;2&#34;\">";
    assert!(html.find(link).unwrap() < html.find("class=\"facts\"").unwrap());
    for other in ["javascript://example.org/%0aalert(1)", "the manual, page 7", "https:example.org"] {
        let html = page(other);
        assert!(html.contains(&format!("({other})")), "{other} is missing");
        assert_no_request(&html);
    }
    for invalid in [Value::Null, json!("text"), json!({"source": "https://example.org"})] {
        assert!(!with_key(RunOutcome::Valid, "promise", invalid).html().contains("Tested promise"));
    }
}

#[test]
fn unknown_version_of_a_node_that_did_not_start_is_not_another_build() {
    let run = TestRun::new(RunOutcome::Infrastructure);
    let exit = r#"{"event":"exited","time":1,"node":"n2","pid":7,"status":"exit status 3","licensed":false}"#;
    fs::write(run.dir.nemesis(), format!("{exit}\n")).unwrap();
    run.edit("run.json", &|info| {
        let started = json!({"date": "2026-12-20", "build": {"version": "1.0", "digest": "7"}});
        info["campaign"] = json!({"name": "nightly", "page": "index.html", "started": started});
        (info["target_version"], info["build_digest"]) = ("unknown".into(), "7".into());
    });
    run.render();
    assert!(run.html().contains("Same build on 2026-12-20: started."));
}

#[test]
fn second_crash_is_shown_with_the_events_of_its_own_time() {
    let (run, at) = (TestRun::new(RunOutcome::Violation), history::Nanos::from_millis);
    let exit = |ms, node: &str| json!({"event": "exited", "time": at(ms), "node": node, "pid": 7, "status": "1", "licensed": false});
    let first = json!({"event": "first-acknowledged", "time": 1});
    let stall = json!({"event": "stall", "time": at(15_000), "length": at(100)});
    let events = [first, exit(5_234, "n1"), stall, exit(15_234, "n2")];
    fs::write(run.dir.nemesis(), events.map(|event| format!("{event}\n")).concat()).unwrap();
    let crashes = checker::run_health::crash(&history::read_run_events(&run.dir.nemesis()).unwrap().0);
    run.edit("verdict.json", &|verdict| verdict["anomalies"] = json!(crashes.anomalies)).render();
    assert_eq!([1, 2].map(|number| section(&run.html(), number).contains("234 ms before")), [false, true]);
}

#[test]
fn unknown_version_is_not_shown() {
    let html = with_key(RunOutcome::Valid, "target_version", "unknown".into()).html();
    assert!(html.contains("<dt>Target</dt><dd>raft</dd>"));
}

#[test]
fn leader_changes_are_counted_only_if_leaders_are_known() {
    let run = without(RunOutcome::Valid, "leader");
    assert!(run.read("metrics.json").contains(r#""leader_changes": null"#));
    assert!(!run.html().to_lowercase().contains("leader was detected"));
    assert!(!run.html().contains("Leader changes"));
}

/// Lets every operation of some seconds of the run fail.
fn silenced(run: &TestRun, seconds: std::ops::Range<u64>) {
    run.edit("history.jsonl", &|event| {
        let time = event["time"].as_u64().unwrap_or_default();
        if event["type"] == "ok" && seconds.contains(&(time / 1_000_000_000)) {
            event["type"] = "fail".into();
            event["error"] = format!("<i>no leader</i> after {time} ns").into();
        }
    });
    run.render();
}

#[test]
fn silence_with_a_majority_is_a_fact() {
    let title = "Silence although a majority was up";
    let run = TestRun::new(RunOutcome::Valid);
    silenced(&run, 26..31);
    let html = run.html();
    let words = html.split_once(title).unwrap().1;
    assert!(words.starts_with("</dt><dd>5.0"), "{}", &words[..80]);
    assert!(words.contains(" s on: no operation of any client succeeded</dd>"));
}

#[test]
fn most_frequent_errors_are_in_every_report_and_in_the_summary_if_they_matter() {
    let run = TestRun::new(RunOutcome::Unknown);
    silenced(&run, 4..36);
    let (summary, html) = (reports::summary_within(&run.verdict(), Some(&run.dir), Some(100)), run.html());
    assert!(summary.contains("<i>no leader</i> after … ns\n"), "{summary}");
    assert!(summary.contains(" operations: read "), "{summary}");
    assert!(run.junit().contains("after … ns"));
    let error = "&#60;i&#62;no leader&#60;/i&#62; after … ns";
    assert_eq!(html.matches(error).count(), 2, "in the reasons and in the table");
}

#[test]
fn next_step_is_the_advice_of_the_verdict() {
    let run = TestRun::new(RunOutcome::Unknown);
    let missing = &run.verdict().coverage.missing[0];
    let reason = format!("The coverage of the run is too low: {missing}. Use a lower --rate.");
    run.edit("verdict.json", &|verdict| verdict["reason"] = json!(reason)).render();
    assert!(run.html().contains("<strong>Next step.</strong> Use a lower --rate.</p>"));
}

#[test]
fn expected_violation_is_a_success_and_a_valid_run_a_failure() {
    let met = with_key(RunOutcome::Violation, "expect", "violation:stale".into());
    assert!(!met.junit().contains("<failure"));
    assert!(met.html().contains("<h1>As expected: violation (stale)</h1>"));
    assert!(met.html().contains("<body class=\"valid\">"), "an expected violation is not red");
    let missed = with_key(RunOutcome::Valid, "expect", "violation:stale".into());
    assert!(missed.junit().contains("type=\"unexpected-pass\""));
    assert!(missed.html().contains("<h1>valid, but expected: violation (stale)</h1>"));
    assert!(missed.html().contains("<body class=\"violation\">"));
}

#[test]
fn damaged_history_is_reported_and_rendered_up_to_the_damage() {
    let run = TestRun::new(RunOutcome::Valid);
    let path = run.dir.history_plain();
    let bytes = fs::read(&path).unwrap();
    fs::write(&path, &bytes[..bytes.len() / 2]).unwrap();
    let problems = run.render();
    assert!(problems[0].starts_with("history.jsonl is damaged at line "), "{problems:?}");
    assert!(run.html().contains("This report is incomplete"));
}

#[test]
fn report_is_written_despite_invalid_or_missing_files() {
    let run = TestRun::new(RunOutcome::Violation);
    fs::write(run.dir.history_plain(), "{\"index\":0}\n").unwrap();
    fs::remove_file(run.dir.nemesis()).unwrap();
    fs::write(run.dir.plots(), "not a directory").unwrap();
    let log = run.dir.nodes().join("n1/stderr.log");
    fs::remove_file(&log).unwrap();
    fs::create_dir(&log).unwrap();
    expect![[r#"
        The history could not be read: history.jsonl:1: missing field `time` at line 1 column 11
        The run events could not be read: cannot read nemesis.jsonl: No such file or directory (os error 2)
        nodes/n1/stderr.log cannot be read: Is a directory (os error 21)
        plots/timeline.svg could not be written: File exists (os error 17)"#]]
    .assert_eq(&run.render().join("\n"));
    let html = run.html();
    assert!(html.contains("plots/timeline.svg could not be written"));
    assert!(html.contains("Missing from the readable part of the history"));
    assert!(!html.contains(run.dir.dir.to_str().unwrap()), "the page has the path of the run directory");
}

#[test]
fn empty_history_is_rendered() {
    let run = TestRun::new(RunOutcome::Valid);
    fs::write(run.dir.history_plain(), "").unwrap();
    fs::write(run.dir.nemesis(), "").unwrap();
    assert_eq!(run.render(), Vec::<String>::new());
    assert!(run.html().contains("No operations were recorded"));
}

#[test]
fn report_is_written_despite_invalid_times() {
    let run = TestRun::new(RunOutcome::Valid);
    let stall = r#"{"event":"stall","time":18446744073709551615,"length":18446744073709551615}"#;
    let healed = r#"{"event":"fault","time":0,"fault":4294967295,"kind":"","phase":"healed"}"#;
    let injected = r#"{"event":"fault","time":9,"fault":4294967295,"kind":"","phase":"injected"}"#;
    fs::write(run.dir.nemesis(), format!("{stall}\n{healed}\n{injected}\n")).unwrap();
    let log = "{\"ts_ms\":1e300}\n{\"ts_ms\":-1e300}\n{\"ts_ms\":null}\n[\n{\n";
    fs::write(run.dir.nodes().join("n1/stderr.log"), log).unwrap();
    assert_eq!(run.render(), Vec::<String>::new());
    assert!(!run.html().contains("could not be drawn"));
}

#[test]
fn error_names_the_missing_run_json() {
    let directory = tempfile::tempdir().unwrap();
    let error = reports::render(&RunPaths::new(directory.path()), None).unwrap_err().to_string();
    assert!(error.contains("run.json") && error.contains("is this a run directory?"), "{error}");
}

/// Replaces every string by the malicious value, except in fields with a fixed set of values.
fn poison(value: &mut Value) {
    match value {
        Value::String(text) => *text = MALICIOUS.to_owned(),
        Value::Array(items) => items.iter_mut().for_each(poison),
        Value::Object(fields) => {
            for (name, field) in fields {
                if !matches!(name.as_str(), "outcome" | "event" | "phase" | "type") {
                    poison(field);
                }
            }
        }
        _ => {}
    }
}

#[test]
fn malicious_strings_are_escaped_in_all_outputs() {
    let run = TestRun::new(RunOutcome::Violation);
    for name in ["run.json", "verdict.json", "nemesis.jsonl", "history.jsonl"] {
        run.edit(name, &poison);
    }
    let node = run.dir.nodes().join("<img src=x onerror=alert(1)>\u{1b}");
    fs::create_dir(&node).unwrap();
    fs::write(node.join("stderr.log"), MALICIOUS).unwrap();
    assert_eq!(run.render(), Vec::<String>::new());
    for (name, text) in run.outputs().into_iter().filter(|(name, _)| name != "metrics.json") {
        assert_escaped(&text, &name);
    }
    assert_no_request(&run.html());
    quick_junit::Report::deserialize_from_str(&run.junit()).unwrap();
    let summary = reports::summary_within(&run.verdict(), Some(&run.dir), None);
    assert!(summary.chars().all(|c| c == '\n' || !c.is_control()));
}

#[test]
fn report_of_thirty_thousand_operations_stays_small() {
    let directory = tempfile::tempdir().unwrap();
    let scenario = Scenario { outcome: RunOutcome::Violation, seconds: 60, per_worker: 50 };
    let dir = write(directory.path(), &scenario);
    reports::render(&dir, None).unwrap();
    let size = fs::metadata(dir.report()).unwrap().len();
    assert!(size < 2 << 20, "{size} bytes");
}
