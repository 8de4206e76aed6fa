//! The files of a short, valid run, as values that a test can change before it asks for the verdict.

use std::fs;

use checker::{Budget, Verdict};
use history::RunPaths;
use serde_json::{Value, json};

use crate::judge::{RunVerdict, Unrecorded, run_as};

const NODES: [&str; 3] = ["n1", "n2", "n3"];
/// One in every 10 ms of the load.
const WRITES: u64 = 200;
const HEADER: &str =
    r#"{"shakedown_history":1,"claim":"linearizable","workload":"register","clock":"simulated"}"#;

/// A time in the files.
pub(super) const fn ms(millis: u64) -> u64 {
    millis * 1_000_000
}

pub(super) struct Facts {
    /// `run.json`.
    pub(super) run: Value,
    /// The lines of `nemesis.jsonl`, in any order.
    pub(super) events: Vec<Value>,
    /// The lines of the history, without their indices.
    pub(super) history: Vec<Value>,
    /// `assertions.jsonl`.
    pub(super) assertions: Option<String>,
}

impl Facts {
    /// Two seconds of the workload `register` on three nodes. n1 leads, and n3 is killed from 0.5 s to 1.5 s.
    pub(super) fn valid() -> Self {
        let run = json!({
            "schema": 1, "run_id": "r", "plan_id": "p", "seed": 1, "repro": "shakedown run", "started_wall_ms": 0,
            "target": "store", "target_version": "1", "target_binary": "store", "target_digest": "",
            "suite_version": "0.1.0", "suite_digest": "", "environment": {},
            "workload": "register", "claim": "linearizable", "read_consistency": "linearizable", "expect": "valid",
            "nodes": NODES, "concurrency": 2, "rate": 200.0, "time_limit_ms": 2000,
            "nemesis": ["kill"], "schedule": [], "evidence": {"unsent": []}, "caveats": [],
        });
        Self { run, events: events(), history: history(), assertions: None }
    }

    pub(super) fn with_event(mut self, event: Value) -> Self {
        self.events.push(event);
        self
    }

    /// Removes the events that have this value in this field.
    pub(super) fn without_events(mut self, field: &str, value: &str) -> Self {
        assert!(self.events.iter().any(|event| event[field] == value), "no event has {field} = {value}");
        self.events.retain(|event| event[field] != value);
        self
    }

    pub(super) fn with_caveat(mut self, caveat: Value) -> Self {
        self.run["caveats"].as_array_mut().unwrap().push(caveat);
        self
    }

    /// Sets an entry of `run.json`.
    pub(super) fn with_entry(mut self, key: &str, value: Value) -> Self {
        self.run[key] = value;
        self
    }

    /// Makes it a run that has a list of requirements.
    pub(super) fn requiring(self, requirement: Value) -> Self {
        self.with_entry("requirements", json!([requirement]))
    }

    /// Lets the read at 1 s return the first value.
    pub(super) fn with_stale_read(mut self) -> Self {
        let read = self.history.iter_mut().find(|line| line["f"] == "read" && line["value"] == 100);
        read.unwrap()["value"] = 1.into();
        self
    }

    pub(super) fn verdict(self) -> Verdict {
        let folder = tempfile::tempdir().unwrap();
        self.judged_in(&RunPaths::new(folder.path().to_owned())).verdict
    }

    /// Writes the files into a folder that exists.
    pub(super) fn judged_in(mut self, paths: &RunPaths) -> RunVerdict {
        self.events.sort_by_key(|event| event["time"].as_u64());
        for (index, line) in self.history.iter_mut().enumerate() {
            line["index"] = index.into();
        }

        let lines = |values: &[Value]| values.iter().map(|value| format!("{value}\n")).collect::<String>();
        fs::write(paths.run(), self.run.to_string()).unwrap();
        fs::write(paths.nemesis(), lines(&self.events)).unwrap();
        fs::write(paths.history_plain(), format!("{HEADER}\n{}", lines(&self.history))).unwrap();

        if let Some(text) = self.assertions {
            fs::write(history::assertions::path(paths), text).unwrap();
        }

        run_as(paths, None, &Budget::default(), &Unrecorded::default()).unwrap().0
    }
}

fn events() -> Vec<Value> {
    let phase = |time, name| json!({"event": "phase", "time": ms(time), "name": name});
    let started = |node| json!({"event": "started", "time": 0, "node": node, "pid": 1, "generation": 0});
    let kill = |time, phase| {
        json!({
            "event": "fault", "time": ms(time), "fault": 0, "kind": "kill", "phase": phase,
            "nodes": ["n3"], "leaves_quorum": true,
        })
    };

    let mut events = vec![phase(0, "start")];
    events.extend(NODES.map(started));
    events.extend([
        json!({"event": "first-acknowledged", "time": ms(1)}),
        json!({"event": "leader", "time": ms(2), "node": "n1", "term": 1}),
        phase(3, "load"),
        kill(500, "injected"),
        kill(501, "evidenced"),
        kill(1500, "effect"),
        kill(1501, "healing"),
        kill(1502, "healed"),
        phase(2100, "heal"),
        json!({"event": "recovered", "time": ms(2150), "after": ms(50)}),
        phase(2200, "final-reads"),
        json!({"event": "logs-searched", "time": ms(2299), "lines": 10}),
        phase(2300, "end"),
    ]);
    events
}

/// Process 0 counts up by writes and compare-and-sets, and a read of process 1 overlaps each. Then every node is read.
fn history() -> Vec<Value> {
    let line = |time, kind, process: u64, f, value: Value| json!({"time": ms(time), "type": kind, "process": process, "node": "n1", "f": f, "key": "k", "value": value});

    let mut lines = Vec::new();
    for value in 1..=WRITES {
        let time = value * 10;
        let (f, argument, result) = match value % 2 {
            1 => ("write", json!(value), json!(value)),
            _ => ("cas", json!([value - 1, value]), json!(true)),
        };
        lines.extend([
            line(time, "invoke", 0, f, argument),
            line(time + 1, "invoke", 1, "read", Value::Null),
            line(time + 2, "ok", 0, f, result),
            line(time + 3, "ok", 1, "read", value.into()),
        ]);
    }

    for (process, node) in (2..).zip(NODES) {
        let time = 2200 + process * 10;
        let invoke = line(time, "invoke", process, "read", Value::Null);
        let ok = line(time + 1, "ok", process, "read", WRITES.into());
        for mut line in [invoke, ok] {
            line["node"] = node.into();
            line["final"] = true.into();
            lines.push(line);
        }
    }
    lines
}
