//! Renders complete run directories and checks the contents of the files.

mod context;
mod crashes;
mod failures;
mod latency;

use std::fs;

use checker::{RunOutcome, Verdict};
use expect_test::expect;
use history::RunPaths;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::fixture::{MALICIOUS, Scenario, write};
use crate::markup::{assert_escaped, assert_no_request, without_drawings};
use crate::snapshot::{assert_stored, lines_with};

#[test]
fn output_depends_on_neither_earlier_outputs_nor_the_path_of_the_run_directory() {
    for outcome in [RunOutcome::Valid, RunOutcome::Violation, RunOutcome::Unknown] {
        let run = rendered(outcome);
        run.render();
        assert!(rendered(outcome).outputs() == run.outputs(), "{outcome:?} differs");
    }
}

#[test]
fn stored_run_shows_the_expected_kind_last_and_keeps_its_identifiers() {
    let run = TestRun::new(RunOutcome::Violation);
    let expect = format!("violation:{}", run.verdict().anomalies[0].kind);
    run.edit("run.json", &|info| info["expect"] = json!(expect)).render();

    assert!(run.html().contains(", but also crash.<"));
    for (text, ids) in [(run.html(), ["A2</span> crash", "A1</span>"]), (run.junit(), ["A2 crash", "A1 "])] {
        assert!(ids.map(|id| text.find(id).unwrap()).is_sorted());
    }
}

#[test]
fn faults_of_kinds_that_were_not_asked_for_are_counted_too() {
    let run = rendered(RunOutcome::Valid);
    let counted = || lines_with(&run.html(), &["<h1>", "<li>Faults: "]);
    let before = counted();
    run.edit("verdict.json", &|verdict| _ = verdict["faults"].as_array_mut().unwrap().pop()).render();
    assert!(before.contains("under 6 faults") && counted() == before, "{before}");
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

/// Compares all texts about a run with the stored ones.
fn check_outputs(name: &str, run: &TestRun) {
    let (html, junit) = (run.html(), run.junit());
    assert_escaped(&html, "report.html");
    assert_escaped(&junit, "junit.xml");
    assert_no_request(&html);
    quick_junit::Report::deserialize_from_str(&junit).unwrap();
    let summary = reports::summary(&run.verdict(), Some(&run.dir), &reports::Layout::default());
    let all = [summary, without_drawings(&html), junit, run.read("metrics.json")].join("\n---\n");
    // The logs of the nodes have hundreds of these lines.
    let all: String = all.split_inclusive('\n').filter(|line| !line.contains("last_index")).collect();
    assert_stored(name, &all.replace(&run.dir.dir.display().to_string(), "RUN"));
}

#[test]
fn outputs_are_as_stored_and_need_no_other_files() {
    for outcome in [RunOutcome::Valid, RunOutcome::Violation, RunOutcome::Unknown, RunOutcome::Infrastructure]
    {
        check_outputs(&format!("{outcome:?}").to_lowercase(), &rendered(outcome));
    }
}

#[test]
fn outputs_and_drawings_with_every_kind_of_event_are_as_stored() {
    let run = TestRun::new(RunOutcome::Violation);
    fs::write(run.dir.nemesis(), run.read("nemesis.jsonl") + include_str!("fixture/events.jsonl")).unwrap();
    fs::write(run.dir.messages(), include_str!("fixture/messages.jsonl")).unwrap();
    fs::remove_dir_all(run.dir.nodes()).unwrap();
    run.edit("verdict.json", &|verdict| {
        let steps =
            [0, 4, 8].map(|n: u64| json!({"time": (19_000 + n) * 1_000_000, "least": 9 + n, "most": 20}));
        let mut counter = verdict["anomalies"][0].clone();
        (counter["id"], counter["range"]) = (json!("A4"), json!({"read": 12, "steps": steps}));
        verdict["anomalies"].as_array_mut().unwrap().push(counter);
    });
    assert_eq!(run.render(), Vec::<String>::new());
    check_outputs("events", &run);
    let html = run.html();
    let drawing = |id| html.split_once(&format!(" d-{id}\">")).unwrap().1.split_once("</svg>").unwrap().0;
    assert_stored("plots", &["timeline", "rate", "latency-quantiles"].map(drawing).concat());
    let diagrams = ["anomaly-1", "anomaly-3-narrow", "anomaly-3-messages", "anomaly-4", "around-3-names"];
    assert_stored("diagrams", &diagrams.map(drawing).concat());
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
fn headline_names_faults_only_for_an_anomaly_with_a_known_time() {
    let run = without(RunOutcome::Violation, "exited");
    run.edit("verdict.json", &|verdict| verdict["anomalies"] = json!([verdict["anomalies"][1]])).render();
    let faults = || lines_with(&run.html(), &["<h1>"]);
    expect!["<h1>violation:<span> crash in a run with 1 clock, 2 kill, 2 partition, 1 pause</span></h1>"]
        .assert_eq(&faults());
    let exit = r#"{"event":"exited","time":1900000000,"node":"n2","pid":4002,"status":"exit status 101","licensed":false}"#;
    fs::write(run.dir.nemesis(), run.read("nemesis.jsonl") + exit + "\n").unwrap();
    run.render();
    expect!["<h1>violation:<span> crash on n2, before the first fault</span></h1>"].assert_eq(&faults());
}

#[test]
fn log_lines_around_the_write_come_before_those_around_a_much_later_read() {
    let run = TestRun::new(RunOutcome::Violation);
    let (history, _) = history::read_history(&run.dir.history()).unwrap();
    let write = history.operations.iter().find(|operation| operation.f == "write").unwrap();
    let read = history.operations.iter().rfind(|operation| operation.f == "read").unwrap();
    run.edit("verdict.json", &|verdict| {
        verdict["anomalies"][0]["operations"] = json!([write.index, read.index]);
        verdict["anomalies"][0]["contradiction"] = json!(read.index);
    });

    let origin_ms = history.header.unwrap().wall_origin_ms;
    let line =
        |ns: u64, text: &str| format!("{}\n", json!({"ts_ms": origin_ms + ns / 1_000_000, "msg": text}));
    let middle = write.call.0.midpoint(read.call.0);
    let log = [line(write.call.0, "damage"), line(middle, "unrelated"), line(read.call.0, "symptom")];
    fs::write(run.dir.nodes().join("n1/stderr.log"), log.concat()).unwrap();
    run.render();

    let html = run.html();
    let position = |text| section(&html, 1).find(&format!("<code>{text}<"));
    assert!(position("damage").unwrap() < position("symptom").unwrap());
    assert_eq!(position("unrelated"), None);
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
fn operations_on_the_same_key_are_around_an_anomaly() {
    let html = rendered(RunOutcome::Violation).html();
    let (_, around) = section(&html, 1).split_once("The operations around it").unwrap();
    expect![[r#"
        <title id="t-around-1">All 60 operations on k7 from 8.012 s to 22.011 s</title>
        <g><title>n1 leads</title>
        <text x="14.0" y="41.0" text-anchor="start" class="inside">n1 leads</text>
        <g><title>no leader</title>
        <g><title>n3 leads</title>
        <text x="604.0" y="41.0" text-anchor="start" class="inside">n3 leads</text>"#]]
    .assert_eq(&lines_with(around, &["<title id=\"t-around-1\"", " leads<", "no leader<"]));
    assert!(around.matches("class=\"op ").count() >= 60);
    assert!(html.contains("href=\"#around-3-target\"") && html.contains("<g id=\"around-3-target\">"));
    assert!(!around.split("</details>").next().unwrap().contains("k6: "));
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
    expect![[r#"
        <style>
        <text x="500.0" y="104.0" text-anchor="middle" class="why">#9 ended before process 1 started #7</text>"#]].assert_eq(&lines_with(&drawn, &["<style>", ">#9 ended"]));
    assert_escaped(&drawn, "cycle-2.svg");
    expect![[r#"<title id="t-cycle-2">A cycle of 2 transactions</title>"#]]
        .assert_eq(&lines_with(section(&run.html(), 2), &["\"t-cycle-2\""]));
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
    expect![[r#"<p class="promise"><span>Promise, in the words of the description's author</span> Reads are &#60;b&#62;linearizable&#60;/b&#62;. <a href="https://example.org/?a=1&#38;b=&#34;2&#34;">Source</a></p>"#]].assert_eq(&lines_with(&html, &["description's author"]));
    for other in ["javascript://example.org/%0aalert(1)", "the manual, page 7", "https:example.org"] {
        let html = page(other);
        assert!(html.contains(&format!("({other})")), "{other} is missing");
        assert_no_request(&html);
    }
    for invalid in [Value::Null, json!("text"), json!({"source": "https://example.org"})] {
        assert!(!with_key(RunOutcome::Valid, "promise", invalid).html().contains("class=\"promise\""));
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
    expect![[r#"
        <h1>failed start:<span> Node n3 did not start: port 7003 is in use.</span></h1>
        <p class="row next"><strong>next:</strong> Either this build cannot start, or an option of its nodes is wrong. Same build on 2026-12-20: started.</p>"#]]
        .assert_eq(&lines_with(&run.html(), &["<h1>", ">next:<"]));
}

/// The anomalies of these events alone.
fn of_events(events: &[history::RunEvent]) -> checker::Finding {
    let info = history::RunInfo::default();
    let history = history::History::default();
    let decision = judge::decide(&judge::Case::new(judge::Evidence::new(&info, &history, events)));
    checker::Finding::new("nodes", 1, decision.verdict.anomalies, None)
}

#[test]
fn second_crash_is_shown_with_the_events_of_its_own_time() {
    let (run, at) = (TestRun::new(RunOutcome::Violation), history::Nanos::from_millis);
    let exit = |ms, node: &str| json!({"event": "exited", "time": at(ms), "node": node, "pid": 7, "status": "1", "licensed": false});
    let first = json!({"event": "first-acknowledged", "time": 1});
    let stall = json!({"event": "stall", "time": at(15_000), "length": at(100)});
    let events = [first, exit(5_234, "n1"), stall, exit(15_234, "n2")];
    fs::write(run.dir.nemesis(), events.map(|event| format!("{event}\n")).concat()).unwrap();
    let crashes = of_events(&history::read_run_events(&run.dir.nemesis()).unwrap().0);
    run.edit("verdict.json", &|verdict| verdict["anomalies"] = json!(crashes.anomalies)).render();
    assert_eq!([1, 2].map(|number| section(&run.html(), number).contains("234 ms before")), [false, true]);
}

#[test]
fn unknown_version_is_not_shown() {
    let html = with_key(RunOutcome::Valid, "target_version", "unknown".into()).html();
    expect!["<div><dt>Target</dt><dd>raft</dd></div>"].assert_eq(&lines_with(&html, &["<dt>Target</dt>"]));
}

#[test]
fn leader_changes_are_counted_only_if_leaders_are_known() {
    let run = without(RunOutcome::Valid, "leader");
    let changes = lines_with(&run.read("metrics.json"), &["leader"]);
    assert!(!changes.is_empty() && changes.lines().all(|line| line.contains(": null")), "{changes}");
    assert_eq!(lines_with(&run.html().to_lowercase(), &["leader was detected", "leader changes"]), "");
}

#[test]
fn long_fault_is_shown_with_its_leader_changes_and_response_time() {
    let run = TestRun::new(RunOutcome::Valid);
    let mut info: serde_json::Value = serde_json::from_str(&run.read("run.json")).unwrap();
    info["election_timeout_ms"] = 10.into();
    std::fs::write(run.dir.dir.join("run.json"), info.to_string()).unwrap();
    run.render();

    expect!["<div><dt>Longest fault that left a majority</dt><dd>#1 partition n1, 5.53 s: 1 leader change; response time median 3.33 ms, 99 % 1.00 s</dd></div>"].assert_eq(&lines_with(&run.html(), &["<dt>Longest fault"]));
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
    let run = TestRun::new(RunOutcome::Valid);
    silenced(&run, 26..31);
    expect![""].assert_eq(&lines_with(&run.html(), &["<dt>No operation succeeded"]));
}

#[test]
fn most_frequent_errors_are_in_every_report_and_in_the_summary_if_they_matter() {
    let run = TestRun::new(RunOutcome::Unknown);
    silenced(&run, 4..36);
    let summary = reports::summary(
        &run.verdict(),
        Some(&run.dir),
        &reports::Layout { width: Some(100), ..Default::default() },
    );
    let html = run.html();
    expect![[r#"
        96 %  <i>no leader</i> after … ns
        1,231 operations: read 641, write 350, cas 240; via n4 248, n5 248, n1 246, n2 246, others
        19 operations: read 10, write 6, cas 3; via n1 4, n2 4, n3 4, n4 4, others 3
        8 operations: read 3, write 3, cas 2; via n3 4, n2 3, n1 1
        <i>no leader</i> after … ns
        96 %  &lt;i&gt;no leader&lt;/i&gt; after … ns
        1,231 operations: read 641, write 350, cas 240; via n4 248, n5 248, n1 246, n2 246, others 243
        19 operations: read 10, write 6, cas 3; via n1 4, n2 4, n3 4, n4 4, others 3
        8 operations: read 3, write 3, cas 2; via n3 4, n2 3, n1 1
        <p class="row errors"><strong>errors:</strong> 1,280 of 1,368 operations did not succeed. 96 % of them (read 641, write 350, cas 240) got: &#60;i&#62;no leader&#60;/i&#62; after … ns</p>
        <li>Clients: 1,280 of 1,368 operations did not succeed. 96 % of them (read 641, write 350, cas 240) got: &#60;i&#62;no leader&#60;/i&#62; after … ns</li>
        <tr><td class="n">96 %</td><td class="value">&#60;i&#62;no leader&#60;/i&#62; after … ns</td><td>1,231 operations: read 641, write 350, cas 240</td><td>n4 248, n5 248, n1 246, n2 246, others 243</td></tr>
        <tr><td class="n">1 %</td><td class="value">timed out after 1 s</td><td>19 operations: read 10, write 6, cas 3</td><td>n1 4, n2 4, n3 4, n4 4, others 3</td></tr>
        <tr><td class="n">&#60;1 %</td><td class="value">no leader is known</td><td>8 operations: read 3, write 3, cas 2</td><td>n3 4, n2 3, n1 1</td></tr>"#]].assert_eq(&lines_with(
        &[summary, run.junit(), html].concat(),
        &["after … ns", " operations: read "],
    ));
}

#[test]
fn next_step_is_the_advice_of_the_verdict() {
    let run = TestRun::new(RunOutcome::Unknown);
    let missing = &run.verdict().coverage.missing[0];
    let reason = format!("The coverage of the run is too low: {missing}. Use a lower --rate.");
    run.edit("verdict.json", &|verdict| verdict["reason"] = json!(reason)).render();
    expect![[r#"<p class="row next"><strong>next:</strong> Use a lower --rate.</p>"#]]
        .assert_eq(&lines_with(&run.html(), &[">next:<"]));
}

#[test]
fn expected_violation_is_a_success_and_a_valid_run_a_failure() {
    let shown = |outcome| {
        let run = with_key(outcome, "expect", "violation:stale".into());
        lines_with(&(run.html() + &run.junit()), &["<body", "<h1>", "<failure", "<error"])
    };
    expect![[r#"
        <body class="valid">
        <h1>As expected: violation (stale), but also crash.<span class="apart"> crash on n2; the last fault, the pause of n3, had ended 1.09 s earlier</span></h1>"#]]
    .assert_eq(&shown(RunOutcome::Violation));
    expect![[r#"
        <body class="violation">
        <h1>valid; the run was meant to end in: violation (stale).<span class="apart"> no violation in 34.0 s under 6 faults</span></h1>
        <failure message="valid; the run was meant to end in: violation (stale)" type="unexpected-pass"/>"#]]
    .assert_eq(&shown(RunOutcome::Valid));
    expect![[r#"
        <body class="infrastructure">
        <h1>infrastructure; the run was meant to end in: violation (stale).<span class="apart"> Node n3 did not start: port 7003 is in use.</span></h1>
        <error message="Node n3 did not start: port 7003 is in use." type="infrastructure">repeat: shakedown run --target raft --workload register --faults kill,pause,partition,clock --seed 7341"#]].assert_eq(&shown(RunOutcome::Infrastructure));
}

#[test]
fn damaged_history_is_reported_and_rendered_up_to_the_damage() {
    let run = TestRun::new(RunOutcome::Valid);
    let path = run.dir.history_plain();
    let bytes = fs::read(&path).unwrap();
    fs::write(&path, &bytes[..bytes.len() / 2]).unwrap();
    expect!["history.jsonl is damaged at line 1382: the last line is incomplete. The report uses the 691 operations before that line."].assert_eq(&run.render().join("\n"));
    expect![[r#"
        <h2 id="h-problems">This report is incomplete</h2>
        <li>history.jsonl is damaged at line 1382: the last line is incomplete. The report uses the 691 operations before that line.</li>"#]].assert_eq(&lines_with(&run.html(), &["incomplete"]));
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
    expect![[r#"
        <li>plots/timeline.svg could not be written: File exists (os error 17)</li>
        <p class="quiet">Missing from the readable part of the history: #1340 #1345 #1350 #1352 #1353 #1359 #1362 </p>
        <p class="quiet">Missing from the readable part of the history: #1340 #1345 #1359 </p>"#]].assert_eq(&lines_with(&html, &["could not be written", "Missing from"]));
    assert!(!html.contains(run.dir.dir.to_str().unwrap()), "the page has the path of the run directory");
}

#[test]
fn empty_history_is_rendered() {
    let run = TestRun::new(RunOutcome::Valid);
    fs::write(run.dir.history_plain(), "").unwrap();
    fs::write(run.dir.nemesis(), "").unwrap();
    assert_eq!(run.render(), Vec::<String>::new());
    expect![[r#"<p class="quiet">No operations were recorded.</p>"#]]
        .assert_eq(&lines_with(&run.html(), &["No operations"]));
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
    expect!["cannot read RUN/run.json: No such file or directory (os error 2); is this a run directory?"]
        .assert_eq(&error.replace(directory.path().to_str().unwrap(), "RUN"));
}

/// Replaces every string by the malicious value, except in fields with a fixed set of values.
fn poison(value: &mut Value) {
    match value {
        Value::String(text) => *text = MALICIOUS.to_owned(),
        Value::Array(items) => items.iter_mut().for_each(poison),
        Value::Object(fields) => {
            for (name, field) in fields {
                if !matches!(name.as_str(), "outcome" | "event" | "phase" | "type" | "unit") {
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
    let summary = reports::summary(&run.verdict(), Some(&run.dir), &reports::Layout::default());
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

/// Long enough for a fault that changes the leader, and for the anomaly at 19 s.
const SECONDS: u64 = 34;

struct TestRun {
    _directory: TempDir,
    dir: RunPaths,
}

impl TestRun {
    fn new(outcome: RunOutcome) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let dir =
            write(&directory.path().join("run"), &Scenario { outcome, seconds: SECONDS, per_worker: 4 });
        Self { _directory: directory, dir }
    }

    fn render(&self) -> Vec<String> {
        reports::render(&self.dir, None).unwrap()
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.dir.dir.join(name)).unwrap()
    }

    /// Changes every JSON value of a file. Those that become `null` are removed.
    fn edit(&self, name: &str, change: &dyn Fn(&mut Value)) -> &Self {
        let text = self.read(name);
        let lines = serde_json::Deserializer::from_str(&text).into_iter().map(|value| {
            let mut value = value.unwrap();
            change(&mut value);
            if value.is_null() { String::new() } else { format!("{value}\n") }
        });
        fs::write(self.dir.dir.join(name), lines.collect::<String>()).unwrap();
        self
    }

    fn html(&self) -> String {
        self.read("report.html")
    }

    fn junit(&self) -> String {
        self.read("junit.xml")
    }

    fn verdict(&self) -> Verdict {
        judge::run::stored::read_verdict(&self.dir).unwrap()
    }

    /// The names and contents of all generated files.
    fn outputs(&self) -> Vec<(String, String)> {
        let plots = [
            "timeline",
            "latency-raw",
            "latency-quantiles",
            "latency-with-waiting",
            "latency-by-function",
            "rate",
        ]
        .map(|name| format!("plots/{name}.svg"));
        let others = ["report.html", "junit.xml", "metrics.json"].map(str::to_owned);
        others.into_iter().chain(plots).map(|name| (name.clone(), self.read(&name))).collect()
    }
}

fn rendered(outcome: RunOutcome) -> TestRun {
    let run = TestRun::new(outcome);
    run.render();
    run
}
