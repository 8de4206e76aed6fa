//! Writes the sentences of verdicts, with real values, into one snapshot: `tests/sentences.txt`. Read its changes as a new user would.
//!
//! `UPDATE_EXPECT=1 cargo test -p checker --lib sentences` rewrites it. Sentences that differ only in numbers stand once.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use history::{Caveat, MissingFault, Nanos, NodeId, Outcome, RunEvent, RunInfo};
use serde_json::{Value, json};

use crate::checks::{assertions, availability, commands, durability, etcd, raft_trace, wrong_bytes};
use crate::rows::Rows;
use crate::{Anomaly, Assessment, Decision, Finding, Requirements, Verdict, glossary};

/// Anomalies that `shakedown crashes` names itself.
const OF_THE_HARNESS: [&str; 4] =
    ["migration failed", "refused function", "torn write refusal", "unreadable"];

/// Sentences by their heading, and by their letters.
#[derive(Default)]
struct Sentences(BTreeMap<String, BTreeMap<String, String>>);

impl Sentences {
    fn add(&mut self, heading: &str, sentence: &str) {
        let letters = sentence.chars().filter(|c| c.is_alphabetic()).collect();
        self.0.entry(heading.to_owned()).or_default().entry(letters).or_insert_with(|| sentence.to_owned());
    }

    fn add_anomaly(&mut self, anomaly: &Anomaly) {
        let name = anomaly.name();
        assert!(glossary::explains(name, &anomaly.kind), "the glossary lacks `{name}` ({})", anomaly.kind);
        self.add(name, &anomaly.explanation);
    }

    fn add_finding(&mut self, Finding { result, anomalies, .. }: &Finding) {
        anomalies.iter().for_each(|anomaly| self.add_anomaly(anomaly));
        result.note.iter().for_each(|note| self.add("(notes of checks)", note));
    }

    fn add_verdict(&mut self, verdict: &Verdict) {
        verdict.anomalies.iter().for_each(|anomaly| self.add_anomaly(anomaly));
        if verdict.anomalies.is_empty() {
            self.add(&format!("(outcome {})", verdict.outcome), &verdict.reason);
        }

        let coverage = &verdict.coverage;
        coverage.met.iter().chain(&coverage.missing).for_each(|words| self.add("(requirements)", words));
        verdict
            .checks
            .iter()
            .flat_map(|check| &check.note)
            .for_each(|note| self.add("(notes of checks)", note));
    }

    /// The test `histories` keeps the ends of these files equal to what the checks return.
    fn add_drawings(&mut self) {
        let paths = fs::read_dir("tests/histories").unwrap().map(|entry| entry.unwrap().path());
        for path in BTreeSet::from_iter(paths) {
            let text = fs::read_to_string(path).unwrap();
            for part in text.rsplit_once("\n---\n").unwrap().1.split("\n\n") {
                let mut lines = part.lines();
                let (start, rest) = lines.next().and_then(|line| line.split_once(" (")).unwrap_or_default();
                match start {
                    "" => {}
                    "valid" | "violation" | "unknown" => {
                        self.add("(notes of checks)", &rest[..rest.len() - 1])
                    }
                    title => self.add(title, lines.next().unwrap()),
                }
            }
        }
    }
}

/// A run of ten seconds with three nodes. A read begins every 100 ms.
struct Run {
    info: RunInfo,
    events: Vec<Value>,
    required: Requirements,
    caveats: Vec<Caveat>,
    /// The outcome of the read with this number.
    outcome: fn(u64) -> Outcome,
}

/// An event with a time in milliseconds.
fn event(millis: u64, name: &str, mut fields: Value) -> Value {
    fields["event"] = name.into();
    fields["time"] = Nanos::from_millis(millis).0.into();
    fields
}

fn kill(millis: u64, phase: &str, detail: &str) -> Value {
    let fields = json!({"fault": 0, "kind": "kill", "phase": phase, "nodes": ["n2"], "leaves_quorum": true, "detail": detail});
    event(millis, "fault", fields)
}

fn exit(millis: u64) -> Value {
    event(millis, "exited", json!({"node": "n2", "pid": 7, "status": "exit status 101", "licensed": false}))
}

fn replica(millis: u64, node: &str, applied: u64, digest: &str) -> Value {
    event(millis, "replica", json!({"node": node, "applied": applied, "digest": digest}))
}

impl Run {
    /// It is valid. Its kill lasts for the first half of the load.
    fn new() -> Self {
        let nodes = (1..=3).map(NodeId::numbered).collect();
        let nemesis = vec!["kill".to_owned()];
        let mut events = vec![
            event(0, "phase", json!({"name": "load"})),
            event(1, "first-acknowledged", json!({})),
            event(10_000, "phase", json!({"name": "heal"})),
            event(10_200, "recovered", json!({"after": 200_000_000})),
            event(50_000, "logs-searched", json!({"lines": 90})),
            event(50_000, "phase", json!({"name": "end"})),
        ];
        events.extend(["injected", "evidenced", "effect"].map(|phase| kill(2, phase, "n2 has exited")));
        events.push(kill(5000, "healed", ""));

        Self {
            info: RunInfo {
                run_id: "raft-register-1".to_owned(),
                nodes,
                nemesis,
                concurrency: 3,
                rate: 10.0,
                time_limit_ms: 10_000,
                ..RunInfo::default()
            },
            events,
            required: Requirements { functions: vec![("read", 10)], ..Requirements::default() },
            caveats: Vec::new(),
            outcome: |_| Outcome::Ok,
        }
    }

    fn with(mut self, events: impl IntoIterator<Item = Value>) -> Self {
        self.events.extend(events);
        self
    }

    /// Without the events that have one of these names or phases.
    fn without(mut self, names: &[&str]) -> Self {
        let has = |event: &Value, name| ["event", "phase", "name"].iter().any(|field| event[field] == name);
        self.events.retain(|event| !names.iter().any(|name| has(event, *name)));
        self
    }

    fn changed(mut self, change: impl FnOnce(&mut Self)) -> Self {
        change(&mut self);
        self
    }

    fn verdict(self) -> Verdict {
        let mut rows = Rows::default();
        for number in 0..100 {
            let time = [100 * number + 10, 100 * number + 20].map(|millis| Nanos::from_millis(millis).0);
            rows.push(
                number as u32,
                ("read", Value::Null),
                ((self.outcome)(number), Value::Null),
                time.into(),
            );
        }

        let mut events: Vec<RunEvent> = serde_json::from_value(self.events.into()).unwrap();
        events.sort_by_key(RunEvent::time);
        let assessment = Assessment { counts: self.required, ..Assessment::default() };
        Decision::of_run(&self.info, &rows.history(), &events, Vec::new(), None, &assessment, &self.caveats)
            .render()
    }
}

fn runs_without_a_violation() -> Vec<Run> {
    let missing = |required| {
        let [fault, cause, fix] =
            ["power", "FUSE is not available", "make /dev/fuse writable"].map(str::to_owned);
        Caveat::MissingFault(MissingFault { fault, cause, fix, required })
    };
    let chosen = Caveat::ChosenFaults { faults: vec!["kill".to_owned(), "pause".to_owned()] };
    let interrupt = |millis| event(millis, "interrupted", json!({}));
    let many_reads = |run: &mut Run| run.required.functions = vec![("read", 200)];

    vec![
        Run::new(),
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
        Run::new().changed(|run| run.caveats.push(unresponsive)),
        Run::new().changed(|run| run.caveats.push(unhealthy)),
        Run::new().changed(|run| run.caveats.push(unlisting)),
        Run::new().changed(|run| run.caveats.push(unlisted)),
    ]
}

#[test]
fn sentences_are_as_stored_and_every_anomaly_has_one() {
    let mut sentences = Sentences::default();
    sentences.add_drawings();

    let findings = [
        assertions::tests::examples(),
        availability::tests::examples(),
        commands::tests::examples(),
        durability::tests::examples(),
        etcd::tests::examples(),
        raft_trace::tests::examples(),
        wrong_bytes::tests::examples(),
    ];
    findings.iter().flatten().for_each(|finding| sentences.add_finding(finding));
    for run in runs_without_a_violation().into_iter().chain(runs_with_a_violation()) {
        sentences.add_verdict(&run.verdict());
    }

    let section = |(heading, sentences): (&String, &BTreeMap<String, String>)| {
        format!("## {heading}\n{}\n", Vec::from_iter(sentences.values().map(String::as_str)).join("\n"))
    };
    expect_test::expect_file!["../tests/sentences.txt"]
        .assert_eq(&Vec::from_iter(sentences.0.iter().map(section)).join("\n"));

    let has_example = |name: &&str| sentences.0.contains_key(*name) || OF_THE_HARNESS.contains(name);
    let explained = glossary::anomalies().map(|entry| entry.name);
    let missing = Vec::from_iter(explained.filter(|name| !has_example(name)));
    assert!(missing.is_empty(), "no example has a sentence for {missing:?}");
}
