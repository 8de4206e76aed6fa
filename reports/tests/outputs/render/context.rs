//! The report and the merged logs find the same moments of an anomaly, and the same log lines.

use std::fs;

use checker::raft_trace::raft_trace;
use checker::{Finding, RunOutcome};
use history::{Nanos, NodeId, RunEvent};
use reports::merged::{Filter, LogFile, Period, Recording, Selection, Sources, write_lines};
use serde_json::json;

use super::{TestRun, section};

fn wall_ms(run: &TestRun, second: u64) -> u64 {
    let (history, _) = history::read_history(&run.dir.history()).unwrap();
    history.header.unwrap().wall_origin_ms + 1000 * second
}

fn write(run: &TestRun, file: &str, lines: &[String]) {
    fs::write(run.dir.dir.join(file), lines.join("\n") + "\n").unwrap();
}

/// A run with these events, in which n1 logs a word at 1, 4 and 7 seconds.
fn run_with(events: &[RunEvent]) -> TestRun {
    let run = TestRun::new(RunOutcome::Violation);
    let end = RunEvent::LogsSearched { time: Nanos::from_millis(60_000), lines: 3 };
    write(
        &run,
        "nemesis.jsonl",
        &Vec::from_iter(events.iter().chain([&end]).map(|event| json!(event).to_string())),
    );

    let line = |(second, word)| json!({"ts_ms": wall_ms(&run, second), "msg": word}).to_string();
    write(&run, "nodes/n1/stderr.log", &[(1, "alpha"), (4, "beta"), (7, "gamma")].map(line));
    run
}

fn sources(run: &TestRun, file: &str) -> Sources {
    let node = NodeId::numbered(1);
    Sources {
        logs: vec![LogFile::new(node.clone(), run.dir.node(&node).join(file))],
        decode: |line| String::from_utf8_lossy(line).into_owned(),
        redact: Box::new(|text| *text = text.replace("hunter2", "[removed]")),
        hide: Box::new(|_| {}),
    }
}

/// Makes the last anomaly of a finding the first one of the run.
fn store(run: &TestRun, finding: &Finding) {
    run.edit("verdict.json", &|verdict| {
        verdict["checks"] = json!([finding.result]);
        verdict["anomalies"][0] = json!(finding.anomalies.last().unwrap());
        verdict["anomalies"][0]["id"] = json!("A1");
    });
}

#[track_caller]
fn assert_shown(run: &TestRun, finding: &Finding, expected: &[&str]) {
    assert_eq!(shown(run, finding), [expected; 2]);
}

/// The words of the log that the page shows, and those that `logs --around` does.
fn shown(run: &TestRun, finding: &Finding) -> [Vec<&'static str>; 2] {
    store(run, finding);
    run.render();

    let recording = Recording::read(&run.dir, sources(run, "stderr.log")).unwrap();
    let period = Period::Around { failure: "A1".into(), run: "run".into() };
    let filter = Filter { period, ..Filter::default() };
    let mut merged = Vec::new();
    write_lines(&Selection::new(&recording, filter).unwrap(), &mut merged).unwrap();

    [section(&run.html(), 1).to_owned(), String::from_utf8(merged).unwrap()].map(|text| {
        let words = text.split(|c: char| !c.is_alphabetic());
        words.filter_map(|word| ["alpha", "beta", "gamma"].into_iter().find(|own| *own == word)).collect()
    })
}

/// Checks a trace whose lines are events, or seconds of the run.
fn check_trace(run: &TestRun, lines: &[&str]) -> Finding {
    let line = |line: &&str| match line.parse() {
        Ok(second) => json!({"ts_ms": wall_ms(run, second)}).to_string(),
        Err(_) => format!(r#"{{"event":{line}}}"#),
    };
    write(run, "nodes/n1/trace.jsonl", &Vec::from_iter(lines.iter().map(line)));
    raft_trace(&judge::run::raft_traces(&run.dir, &[NodeId::numbered(1)]), false).unwrap()
}

const BEGIN: &str = r#""begin","term":1,"vote":null,"base":[0,0],"entries":[]"#;
const WRITE: &str = r#""write","io":1,"entries":[[1,1,11]]"#;
const DURABLE: &str = r#""durable","io":1"#;

#[test]
fn lost_entry_is_shown_when_it_was_promised_and_then_when_it_was_lost() {
    let run = run_with(&[]);
    let commit = r#""commit","term":1,"index":1"#;
    let truncate = r#""write","io":3,"from":1"#;
    let later = r#""write","io":2,"entries":[[2,1,12]]"#;

    for (promise, loss) in [(DURABLE, BEGIN), (commit, truncate)] {
        let finding = check_trace(&run, &[BEGIN, WRITE, "1", promise, "4", later, "7", loss]);
        assert_shown(&run, &finding, &["alpha", "gamma"]);
    }
}

#[test]
fn trace_without_times_is_placed_by_elections_and_restarts() {
    let node = NodeId::numbered(1);
    let started = |ms, generation| RunEvent::Started {
        time: Nanos::from_millis(ms),
        node: node.clone(),
        pid: 9,
        generation,
    };
    let elected = RunEvent::Leader { time: Nanos::from_millis(4000), node: Some(node.clone()), term: 1 };
    let run = run_with(&[started(0, 0), elected, started(7000, 1)]);

    assert_shown(&run, &check_trace(&run, &[BEGIN, WRITE, DURABLE, BEGIN]), &["beta", "gamma"]);
    assert!(run.html().contains("which has no times"));

    // Only the first process writes times.
    assert_shown(&run, &check_trace(&run, &["1", BEGIN, WRITE, DURABLE, BEGIN]), &["alpha", "gamma"]);
}

fn forbidden(ms: u64) -> RunEvent {
    RunEvent::ForbiddenLog {
        time: Nanos::from_millis(ms),
        node: NodeId::numbered(1),
        file: "a.log".into(),
        line: ms,
        text: "panic".into(),
    }
}

#[test]
fn anomaly_of_run_events_is_shown_at_its_own_event() {
    let broken = |ms| RunEvent::Protocol {
        time: Nanos::from_millis(ms),
        node: NodeId::numbered(1),
        detail: "n1 wrote no JSON".into(),
    };
    let replica = |ms, node, applied, digest: &str| RunEvent::Replica {
        time: Nanos::from_millis(ms),
        node: NodeId::numbered(node),
        applied,
        digest: digest.into(),
    };
    let mut another = forbidden(1000);
    if let RunEvent::ForbiddenLog { text, .. } = &mut another {
        *text = "another symptom".into();
    }

    for events in [
        vec![another, forbidden(4000)],
        vec![broken(1000), broken(4000)],
        vec![replica(1000, 1, 9, "a"), replica(4000, 2, 9, "b"), replica(7000, 3, 9, "a")],
        vec![replica(1000, 1, 9, "a"), replica(4000, 2, 5, "b"), replica(40_000, 2, 5, "b")],
    ] {
        let finding = super::of_events(&events);

        // What an examination shows has begun at some time before it, so the logs begin with the load.
        let is_examined = matches!(events[0], RunEvent::Replica { .. });
        let logged = if is_examined { vec!["alpha", "beta"] } else { vec!["beta"] };
        assert_eq!(shown(&run_with(&events), &finding), [vec!["beta"], logged]);
    }
}

#[test]
fn early_line_of_a_large_own_log_is_shown_without_secrets() {
    let events = [forbidden(1000)];
    let run = run_with(&events);
    store(&run, &super::of_events(&events));

    let line = |second, text: &str| {
        let time = jiff::Timestamp::from_millisecond(wall_ms(&run, second) as i64).unwrap();
        format!("{} 7 main.go:1] {text}\n", time.strftime("E%m%d %T%.6f"))
    };
    let filler = line(7, &"x".repeat(9000)).repeat(1000);
    write(&run, "nodes/n1/own.log", &[line(1, "cause hunter2"), filler, line(8, "hunter2")]);

    reports::render_with(&run.dir, None, sources(&run, "own.log")).unwrap();
    assert!(section(&run.html(), 1).contains("cause [removed]"));
    assert!(!run.html().contains("hunter2"));
}
