//! A valid run for tests, and the evidence of each kind of failure that can be added to it.

use checker::symptom::Symptom;
use checker::{Anomaly, Finding, Requirements};
use history::{Caveat, LineSort, Nanos, NodeId, Outcome, Roles, RunEntry, RunInfo};
use serde_json::{Value, json};

use crate::requirement::Requirement;
use crate::rows::Rows;
use crate::seen::{Judged, Proof};
use crate::timeline::Circumstance;
use crate::{Assessed, Assessment, Case, Decision, Evidence, Seen, Sign, Span, Timeline, decide};

/// A run of ten seconds with three nodes. A read begins every 100 ms.
pub(crate) struct Run {
    pub(crate) info: RunInfo,
    pub(crate) events: Vec<Value>,
    pub(crate) required: Requirements,
    pub(crate) assessed: Vec<(Requirement, Assessed)>,
    pub(crate) caveats: Vec<Caveat>,
    pub(crate) roles: Roles,
    pub(crate) findings: Vec<Finding>,
    pub(crate) other_findings: Vec<Finding>,
    pub(crate) seen: Vec<Seen>,
    pub(crate) circumstances: Vec<Circumstance>,
    /// The kind of anomaly that the user knows of.
    pub(crate) known: Option<String>,
    /// The outcome of the read with this number.
    pub(crate) outcome: fn(u64) -> Outcome,
}

/// An event with a time in milliseconds.
pub(crate) fn event(millis: u64, name: &str, mut fields: Value) -> Value {
    fields["event"] = name.into();
    fields["time"] = Nanos::from_millis(millis).0.into();
    fields
}

pub(crate) fn kill(millis: u64, phase: &str, detail: &str) -> Value {
    let fields = json!({"fault": 0, "kind": "kill", "phase": phase, "nodes": ["n2"], "leaves_quorum": true, "detail": detail});
    event(millis, "fault", fields)
}

pub(crate) fn exit(millis: u64) -> Value {
    event(millis, "exited", json!({"node": "n2", "pid": 7, "status": "exit status 101", "licensed": false}))
}

pub(crate) fn replica(millis: u64, node: &str, applied: u64, digest: &str) -> Value {
    event(millis, "replica", json!({"node": node, "applied": applied, "digest": digest}))
}

impl Run {
    /// It is valid. Its kill lasts for the first half of the load.
    pub(crate) fn new() -> Self {
        let nodes = (1..=3).map(NodeId::numbered).collect();
        let nemesis = vec!["kill".to_owned()];
        let mut events = vec![
            event(0, "phase", json!({"name": "start"})),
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
            assessed: Vec::new(),
            caveats: Vec::new(),
            roles: Roles::uniform((1..=3).map(NodeId::numbered).collect()),
            findings: Vec::new(),
            other_findings: Vec::new(),
            seen: Vec::new(),
            circumstances: Vec::new(),
            known: None,
            outcome: |_| Outcome::Ok,
        }
    }

    pub(crate) fn with(mut self, events: impl IntoIterator<Item = Value>) -> Self {
        self.events.extend(events);
        self
    }

    /// Without the events that have one of these names or phases.
    pub(crate) fn without(mut self, names: &[&str]) -> Self {
        let has = |event: &Value, name| ["event", "phase", "name"].iter().any(|field| event[field] == name);
        self.events.retain(|event| !names.iter().any(|name| has(event, *name)));
        self
    }

    pub(crate) fn changed(mut self, change: impl FnOnce(&mut Self)) -> Self {
        change(&mut self);
        self
    }

    pub(crate) fn with_caveat(mut self, caveat: Value) -> Self {
        self.caveats.push(serde_json::from_value(caveat).unwrap());
        self
    }

    /// Adds a failure of n2 that is proven at a time. Where a failure has a message, that has the `word`.
    ///
    /// The match has no wildcard, so that a new kind of failure does not compile without its case.
    pub(crate) fn failing(mut self, sign: Sign, millis: u64, word: &str) -> Self {
        let time = Nanos::from_millis(millis);
        let node = NodeId::numbered(2);
        let line = |text: String| {
            event(millis, "forbidden-log", json!({"node": node, "file": "log", "line": millis, "text": text}))
        };
        let logged = |sort, text| Caveat::Logged {
            node: node.clone(),
            file: "log".to_owned(),
            sort,
            text,
            lines: vec![(time, millis)],
        };
        let asked = |kind: &str| json!({"kind": kind, "time": time, "node": node, "limit": 1, "error": word, "missing": ["n3"]});
        let found = |check: &str, operations| {
            let anomaly = Anomaly::new(&format!("{check}-{word}"), None, "it is wrong.", operations);
            Finding::new(&format!("{check} {millis}"), 1, vec![anomaly], None)
        };
        let stated = |check: &str, kind: &str| {
            let symptom = Symptom { name: word.to_owned(), ..Symptom::of_kind(kind) };
            Seen::new(sign, check, symptom, "It has failed.".to_owned()).during(Span::at(time))
        };

        match sign {
            Sign::Exit => {
                let start = json!({"node": node, "pid": 8, "generation": 1});
                let events =
                    [line(format!("fatal: {word}")), exit(millis), event(millis + 50, "started", start)];
                self.events.extend(events);
                self.caveats.push(Caveat::LastWords {
                    time: Nanos::from_millis(millis),
                    node: NodeId::numbered(2),
                    file: "log".to_owned(),
                    line: 1,
                    text: format!("fatal: {word}"),
                });
                self.events.push(event(0, "started", json!({"node": node, "pid": 7, "generation": 0})));
            }
            Sign::HiddenExit => self.caveats.push(Caveat::ServerExit(history::ServerExit {
                time,
                node: node.clone(),
                replaced: Some(time + Nanos::from_millis(50)),
                is_tolerated: false,
                always_restarts: false,
            })),
            Sign::ChangedSample => {
                let detail = format!("The {word} came back changed.");
                self.caveats.push(Caveat::ChangedSample { sample: word.to_owned(), detail });
            }
            Sign::FailedRestart => {
                self.events.push(event(millis, "restart-failed", json!({"node": node, "detail": word})));
            }
            Sign::ForbiddenLine => self.events.push(line(format!("BUG in the {word}"))),
            Sign::ChildCrash => {
                self.events.push(line(format!("fatal: the child has lost its {word}")));
                self.caveats.push(Caveat::ChildCrash {
                    node: node.clone(),
                    file: "log".to_owned(),
                    line: millis,
                });
            }
            Sign::ChildAbort => self.caveats.push(logged(LineSort::Abort, format!("assert in the {word}"))),
            Sign::ChildTimeout => {
                self.caveats.push(logged(LineSort::AbortAfterTimeout, format!("late in the {word}")));
            }
            Sign::Panic => self.caveats.push(logged(LineSort::Panic, format!("panic: no {word}"))),
            Sign::Outage => self.events.push(event(millis, "not-recovered", json!({"limit": 100_000_000}))),
            Sign::PartialOutage => {
                let caveat = json!({"kind": "not-served", "since": time, "time": time, "function": "cas", "error": word, "detail": "It failed."});
                return self.with_caveat(caveat);
            }
            Sign::Silence => return self.with_caveat(asked("unresponsive")),
            Sign::Refusal => return self.with_caveat(asked("unhealthy")),
            Sign::MissingMember => return self.with_caveat(asked("members-missing")),
            Sign::UnconnectedWorker => {
                self.caveats
                    .push(Caveat::UnconnectedWorker { detail: format!("The {word} has got no answer.") });
            }
            Sign::FailedReplica => {
                let states = [replica(millis, "n2", millis, "a"), replica(millis, "n1", millis, "b")];
                self.events.extend(states);
            }
            Sign::WrongResult => self.findings.push(found("history", vec![millis / 100])),
            Sign::BrokenInvariant => self.other_findings.push(found("trace", Vec::new())),
            Sign::FailedMigration => {
                let caveat = json!({"kind": "job-failed", "time": time, "node": node, "text": word, "detail": "It failed."});
                return self.with_caveat(caveat);
            }
            // These need a longer run, or its commands. The tests of their sources start from the evidence.
            Sign::UnansweredChange => self.seen.push(stated("recovery", "unavailable")),
            Sign::RefusedStart => self.seen.push(stated("crash-states", "torn-write-refusal")),
            Sign::MissingData => self.seen.push(stated("crash-states", "lost")),
            Sign::RefusedFunction => self.seen.push(stated("upgrade", "refused-function")),
            Sign::FailedTest => {
                self.seen.push(Seen { proof: Proof::OfCheck, ..stated("commands", "command-failed:run") })
            }
        }
        self
    }

    pub(crate) fn decision(self) -> Decision {
        self.with_case(decide)
    }

    pub(crate) fn failures(self) -> Vec<Judged> {
        self.with_case(|case| case.failures(&Timeline::of(&case.evidence, case.circumstances.clone())))
    }

    fn with_case<T>(self, judge: impl FnOnce(&Case<'_>) -> T) -> T {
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

        let mut entries: Vec<RunEntry> = serde_json::from_value(self.events.into()).unwrap();
        entries.sort_by_key(|entry| entry.event.time());
        let evidence = Evidence {
            info: &self.info,
            roles: &self.roles,
            history: &rows.history(),
            events: &RunEntry::events(&entries),
            entries: &entries,
            caveats: &self.caveats,
        };
        judge(&Case {
            findings: self.findings,
            other_findings: self.other_findings,
            seen: self.seen,
            circumstances: self.circumstances,
            assessment: Assessment { counts: self.required, others: self.assessed, ..Assessment::default() },
            is_known: &|kind| self.known.as_deref() == Some(kind),
            ..Case::new(evidence)
        })
    }
}
