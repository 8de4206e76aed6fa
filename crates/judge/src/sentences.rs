//! Writes the sentences of verdicts, with real values, into one snapshot: `tests/sentences.txt`. Read its changes as a new user would.
//!
//! `UPDATE_EXPECT=1 cargo test -p judge --lib sentences` rewrites it. Sentences that differ only in numbers stand once.

use std::collections::BTreeMap;

use checker::glossary;
use history::{Caveat, MissingFault, Nanos, NodeId, Outcome};
use serde_json::json;

use crate::Sign;
use crate::made_run::{Run, event, exit, kill, replica};

fn runs_without_a_violation() -> Vec<Run> {
    let missing = |required| {
        let [fault, cause, fix] =
            ["power", "FUSE is not available", "make /dev/fuse writable"].map(str::to_owned);
        Caveat::MissingFault(MissingFault { fault, cause, fix, required })
    };
    let chosen = Caveat::ChosenFaults { faults: vec!["kill".to_owned(), "pause".to_owned()] };
    let interrupt = |millis| event(millis, "interrupted", json!({}));
    let many_reads = |run: &mut Run| run.required.functions = vec![("read", 200)];

    let mut traced_exit = exit(6000);
    traced_exit["was_traced"] = true.into();
    let blamed = json!({"kind": "traced", "node": "n2", "from": 0, "to": 1, "control": "breakpoints"});
    let stall = event(6000, "stall", json!({"length": 2_000_000_000}));

    vec![
        Run::new(),
        Run::new().with([traced_exit]),
        Run::new().with_caveat(blamed),
        Run::new().with([stall]).failing(Sign::ChildAbort, 9000, "worker"),
        Run::new().without(&["fault"]).changed(|run| run.info.nemesis.clear()),
        Run::new().changed(|run| run.caveats.push(missing(false))),
        Run::new().changed(|run| run.caveats.push(missing(true))),
        Run::new().changed(|run| run.info.nemesis.push("power@acked".to_owned())),
        Run::new()
            .changed(|run| run.info.nemesis.push("pause".to_owned()))
            .changed(|run| run.caveats.push(chosen)),
        Run::new().changed(many_reads),
        Run::new().changed(many_reads).changed(|run| run.info.rate = 800.0),
        Run::new().changed(many_reads).with([interrupt(10_100)]),
        Run::new()
            .changed(many_reads)
            .without(&["heal"])
            .with([interrupt(3000), event(3000, "phase", json!({"name": "heal"}))]),
        Run::new().changed(|run| run.outcome = |_| Outcome::Fail),
        Run::new().changed(|run| run.outcome = |number| if number < 5 { Outcome::Ok } else { Outcome::Fail }),
        Run::new()
            .changed(|run| run.outcome = |number| if number < 45 { Outcome::Fail } else { Outcome::Ok }),
        Run::new().changed(|run| run.required.overlaps = 5),
        Run::new().changed(|run| run.required.final_reads = true),
        Run::new().changed(|run| run.required.replicas = true),
        Run::new().without(&["effect"]),
        Run::new().without(&["fault"]).with([kill(2, "skipped", "n2 is down")]),
        Run::new().without(&["heal", "recovered", "logs-searched", "end"]),
        Run::new().with([event(9000, "failed-fast", json!({}))]),
        Run::new().with([replica(11_000, "n1", 7, "ab"), replica(11_000, "n2", 6, "cd")]),
        Run::new().without(&["evidenced"]),
        Run::new().with([kill(3, "failed", "n2 did not stop")]),
        Run::new().with([event(3, "bypass", json!({"detail": "n1 to n2"}))]),
        Run::new().without(&["first-acknowledged"]).with([exit(0)]),
    ]
}

fn runs_with_a_violation() -> Vec<Run> {
    let not_recovered = || event(20_000, "not-recovered", json!({"limit": 10_000_000_000_u64}));
    let log =
        json!({"node": "n2", "file": "nodes/n2/stderr.log", "line": 8, "text": "FATAL: index is corrupt"});
    let unhealthy = Caveat::Unhealthy {
        time: Nanos::from_millis(48_000),
        node: NodeId::numbered(2),
        limit: Nanos::from_millis(15_000),
        error: "GET /healthz: 503".to_owned(),
    };
    let unlisting = Caveat::MembersMissing {
        time: Nanos::from_millis(48_000),
        node: NodeId::numbered(2),
        limit: Nanos::from_millis(15_000),
        missing: vec![NodeId::numbered(3)],
    };
    let unresponsive = Caveat::Unresponsive {
        time: Nanos::from_millis(20_000),
        node: NodeId::numbered(3),
        limit: Nanos::from_millis(10_000),
        error: "timed out after 1 s".to_owned(),
    };
    let unlisted =
        Caveat::UnlistedLines { node: NodeId::numbered(2), file: "nodes/n2/stderr.log".to_owned() };

    vec![
        Run::new().with([exit(6000)]),
        Run::new().with([event(5000, "restart-failed", json!({"node": "n2", "detail": "exit status 3"}))]),
        Run::new().with([event(6000, "forbidden-log", log)]),
        Run::new().with([event(6000, "protocol", json!({"node": "n1", "detail": "n1 wrote invalid JSON"}))]),
        Run::new().without(&["recovered"]).with([not_recovered()]),
        Run::new().without(&["recovered", "fault"]).with([not_recovered()]),
        Run::new().with([replica(11_000, "n1", 7, "ab"), replica(11_000, "n2", 7, "cd")]),
        Run::new().with([
            replica(11_000, "n1", 7, "ab"),
            replica(11_000, "n2", 5, ""),
            replica(45_000, "n2", 5, ""),
        ]),
        Run::new().with_caveat(json!({
            "kind": "not-served", "since": 11_000_000_000_u64, "time": 26_000_000_000_u64, "function": "write", "error": "503: no leader",
            "detail": "`write` kept failing on 2 of 16 keys that were asked (k1, k5). Its last errors were n1: 503: no leader.",
        })),
        Run::new()
            .with_caveat(json!({"kind": "without-nodes", "time": 26_000_000_000_u64, "nodes": ["n3"], "others_served": true}))
            .with_caveat(json!({
                "kind": "not-served", "since": 11_000_000_000_u64, "time": 26_000_000_000_u64,
                "detail": "In the last attempts, `read` failed through n1: 503: no leader.",
            })),
        Run::new().changed(|run| run.caveats.push(unresponsive)),
        Run::new().changed(|run| run.caveats.push(unhealthy)),
        Run::new().changed(|run| run.caveats.push(unlisting)),
        Run::new().changed(|run| run.caveats.push(unlisted)),
    ]
}

#[test]
fn sentences_are_as_stored_and_the_glossary_has_each_anomaly() {
    let mut sections: BTreeMap<String, BTreeMap<String, String>> = BTreeMap::new();
    let mut add = |heading: &str, sentence: &str| {
        let letters = sentence.chars().filter(|c| c.is_alphabetic()).collect();
        sections.entry(heading.to_owned()).or_default().entry(letters).or_insert_with(|| sentence.to_owned());
    };

    for run in runs_without_a_violation().into_iter().chain(runs_with_a_violation()) {
        let verdict = run.decision().render();
        for anomaly in &verdict.anomalies {
            assert!(
                glossary::explains(anomaly.name(), &anomaly.kind),
                "the glossary lacks `{}`",
                anomaly.kind
            );
            add(anomaly.name(), &anomaly.explanation);
        }
        if verdict.anomalies.is_empty() {
            add(&format!("(outcome {})", verdict.outcome), &verdict.reason);
        }

        let coverage = &verdict.coverage;
        coverage.met.iter().chain(&coverage.missing).for_each(|words| add("(requirements)", words));
        verdict.checks.iter().flat_map(|check| &check.note).for_each(|note| add("(notes of checks)", note));
    }

    let section = |(heading, sentences): (&String, &BTreeMap<String, String>)| {
        format!("## {heading}\n{}\n", Vec::from_iter(sentences.values().map(String::as_str)).join("\n"))
    };
    expect_test::expect_file!["../tests/sentences.txt"]
        .assert_eq(&Vec::from_iter(sections.iter().map(section)).join("\n"));
}
