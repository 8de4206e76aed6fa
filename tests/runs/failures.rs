//! A failure that is added to the files of a valid run or crash test never leaves it green. This is the twin of `requirements`,
//! which removes evidence. `nights` goes on from the verdict.

use campaign::Known;
use checker::RunOutcome::{Valid, Violation};
use judge::crash_test::Sweep;
use judge::incident::{Incident, MOST_INCIDENTS, Standing};
use judge::run::StoredVerdict;
use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};
use serde_json::{Value, json};

use crate::common::{Folder, has, said};
use crate::promises::{ONE_NODE, described};
use crate::requirements::{CRASHES, FAST, SHORT};
use crate::run_files::Files;

const KNOWN: &str = "panic: known";
const MILLISECOND: u64 = 1_000_000;

/// Where a failure comes from.
#[derive(Debug, Clone, Copy)]
enum Source {
    Line,
    /// The limit of the search has left the line out.
    UnlistedLine,
    ChildCrash,
    Abort,
    Exit,
    ExitWithPanic,
    Restart,
    Silence,
    FinalRead,
    Command,
    Hang,
    /// A finding of a crash test with this standing.
    State(&'static str),
    /// One that the limit of findings has left out.
    UnlistedState,
    UndecidedState,
}

/// What else has failed.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Beside {
    Nothing,
    Known,
    /// More excused symptoms than a verdict lists.
    ManyExcused,
    /// The same with symptoms that all have their known entry.
    ManyKnown,
}

/// A word for each number, because digits make no difference to a symptom.
fn word(number: usize) -> String {
    number.to_string().bytes().map(|digit| char::from(digit - b'0' + b'g')).collect()
}

impl Files {
    fn time_of(&self, is_such: impl Fn(&Value) -> bool) -> Option<u64> {
        self.events.iter().find(|event| is_such(event))?["time"].as_u64()
    }

    /// A moment of the load before the first fault, or one after the recovery.
    fn quiet_moment(&self, random: usize, is_early: bool) -> u64 {
        let phase = |name: &str| self.time_of(|event| event["name"] == name).unwrap();
        let (from, to) = match is_early {
            true => (phase("load"), self.time_of(|event| event["phase"] == "injected").unwrap()),
            false => (self.time_of(|event| event["event"] == "recovered").unwrap(), phase("end")),
        };
        from + 1 + (to - from - 1) * (random as u64 % 1000) / 1000
    }

    fn add_event(&mut self, event: Value) {
        let later = self.events.iter().position(|other| other["time"].as_u64() > event["time"].as_u64());
        self.events.insert(later.unwrap_or(self.events.len()), event);
    }

    fn add_line(&mut self, time: u64, node: &Value, text: &str) -> usize {
        let line = self.events.len();
        self.events.push(
            json!({"event": "forbidden-log", "time": time, "node": node, "file": "log", "line": line, "text": text}),
        );
        line
    }

    fn add_exit(&mut self, time: u64, node: &Value) {
        self.add_event(
            json!({"event": "exited", "time": time, "node": node, "pid": 1, "status": "signal 11", "licensed": false}),
        );
    }

    fn add_execution(&mut self, time: u64, end: &Value) {
        let invocation =
            json!({"time": time, "type": "invoke", "process": 999, "f": "run", "value": {"seed": 1}});
        let mut completion = invocation.clone();
        completion.as_object_mut().unwrap().extend(end.as_object().unwrap().clone());

        let later = self.history.iter().position(|line| line["time"].as_u64() > Some(time));
        let place = later.unwrap_or(self.history.len());
        self.history.splice(place..place, [invocation, completion]);
    }

    fn add_finding(&mut self, standing: &str, panic: &str) {
        let findings = self.crashes.as_mut().unwrap()["findings"].as_array_mut().unwrap();
        findings.push(json!({
            "directory": format!("findings/F{}", findings.len() + 1), "standing": standing, "panic": panic,
            "because": (standing != "violation").then_some("first-start"),
            "anomaly": {"id": "", "kind": "crash", "title": "crash", "explanation": format!("It says {panic}."), "operations": []},
            "circumstances": "", "states": 1, "was_repeated": false, "has_failing_data": true,
        }));
    }

    fn add_others(&mut self, beside: Beside, node: &Value, time: u64) {
        let many = (0..=MOST_INCIDENTS).map(|number| format!("{KNOWN} {}", word(number)));
        let texts = match beside {
            Beside::Nothing => Vec::new(),
            Beside::Known => vec![KNOWN.to_owned(); 50],
            Beside::ManyExcused | Beside::ManyKnown => many.collect(),
        };

        for text in texts {
            match (beside == Beside::ManyExcused, self.crashes.is_some()) {
                (true, true) => self.add_finding("excused", &text),
                (false, true) => self.add_finding("violation", &text),
                (true, false) => push(
                    &mut self.run["caveats"],
                    json!({"kind": "logged", "node": node, "file": "log", "sort": "during-fault", "text": text, "lines": [[time, 1]]}),
                ),
                (false, false) => _ = self.add_line(time, node, &text),
            }
        }
    }

    fn add(&mut self, source: Source, beside: Beside, random: usize) {
        let nodes = self.run["nodes"].as_array().unwrap();
        let node = &nodes[random % nodes.len()].clone();

        // A watchdog has 35 s after a fault, and a test that fails before the first one is a broken test.
        let is_early = match source {
            Source::Abort => true,
            Source::Command | Source::Hang => false,
            _ => (random / 1000).is_multiple_of(2),
        };
        let time = if self.crashes.is_some() { 0 } else { self.quiet_moment(random, is_early) };
        self.add_others(beside, node, time.saturating_sub(1));

        match source {
            Source::Line => _ = self.add_line(time, node, "panic: new"),
            Source::UnlistedLine => {
                push(&mut self.run["caveats"], json!({"kind": "unlisted-lines", "node": node, "file": "log"}))
            }
            Source::ChildCrash => {
                let line = self.add_line(time, node, "worker was terminated by signal 11");
                push(
                    &mut self.run["caveats"],
                    json!({"kind": "child-crash", "node": node, "file": "log", "line": line}),
                );
            }
            Source::Abort => {
                // A fault excuses the second occurrence.
                let lines = [(time, 1), (self.time_of(|event| event["phase"] == "effect").unwrap(), 2)];
                let abort = json!({"kind": "logged", "node": node, "file": "log", "sort": "abort-after-timeout", "text": "SIGABRT", "lines": lines});
                push(&mut self.run["caveats"], abort);
            }
            // One that follows a known panic at once is that panic's.
            Source::Exit if beside != Beside::Nothing => self.add_exit(time + 6000 * MILLISECOND, node),
            Source::Exit => self.add_exit(time, node),
            Source::ExitWithPanic => {
                self.add_line(time, node, "panic: new");
                self.add_line(time + 1, node, KNOWN);
                self.add_exit(time + MILLISECOND, node);
            }
            Source::Restart => self.add_event(
                json!({"event": "restart-failed", "time": time, "node": node, "detail": "It hangs."}),
            ),
            Source::Silence => {
                let recovered = self.events.iter_mut().find(|event| event["event"] == "recovered").unwrap();
                *recovered = json!({"event": "not-recovered", "time": recovered["time"], "limit": 15_000 * MILLISECOND});
            }
            Source::FinalRead => {
                let is_read = |line: &&mut Value| line["final"] == true && line["node"] == *node;
                let mut lines = Vec::from_iter(self.history.iter_mut().filter(is_read));

                // The node refuses everything once one of them has begun. Reads of kept keys overlap, and end in any order.
                let begins = Vec::from_iter((0..lines.len()).filter(|at| lines[*at]["type"] == "invoke"));
                let later = lines.split_off(begins[random % begins.len()]);
                for read in later.into_iter().filter(|line| line["type"] == "ok") {
                    read["type"] = "fail".into();
                    read["error"] = "503: cannot rejoin".into();
                }
            }
            Source::Command => {
                let exit = json!({"code": 1, "step": "run", "is_undisturbed": true, "is_before_faults": false, "has_worked": true});
                self.add_execution(
                    time,
                    &json!({"type": "fail", "value": exit, "error": "exit status 1\nFAILED t.py::test_new"}),
                );
            }
            Source::Hang => {
                self.add_execution(time, &json!({"type": "info", "value": null, "error": "killed after 60s"}))
            }
            Source::State(standing) => self.add_finding(standing, "panic: new"),
            Source::UnlistedState => push(
                &mut self.crashes.as_mut().unwrap()["incidents"],
                json!({"kind": "unlisted-failures", "standing": "violation", "explanation": "More.", "count": 1}),
            ),
            Source::UndecidedState => push(
                &mut self.crashes.as_mut().unwrap()["incidents"],
                json!({"kind": "undecided-check", "standing": "doubt", "because": "undecided", "explanation": "Open.", "count": 1}),
            ),
        }
    }
}

fn push(list: &mut Value, entry: Value) {
    let mut entries = list.as_array().cloned().unwrap_or_default();
    entries.push(entry);
    *list = entries.into();
}

/// Whether it leaves a night green that has an entry for every known panic.
fn is_tolerated(incident: &Incident) -> bool {
    let entry = |kind: &str| Known {
        kind: kind.to_owned(),
        name: Some(incident.symptom.name.clone()),
        ..Known::default()
    };
    let is_known = incident.symptom.name.starts_with(KNOWN)
        && ["crash", "forbidden-log"].iter().any(|kind| entry(kind).covers(&incident.symptom));
    incident.standing.is_excused() || incident.standing == Standing::Violation && is_known
}

fn stored_verdict(dir: &Folder, run: &str) -> StoredVerdict {
    serde_json::from_str(&dir.read(&format!("{run}/verdict.json"))).unwrap()
}

/// The newest run is valid, and not green with a failure of any of these sources.
fn assert_keeps_failures(dir: &Folder, sources: &[Source]) {
    let files = Files::of(dir);
    let besides = [Beside::Nothing, Beside::Known, Beside::ManyExcused, Beside::ManyKnown];
    let mut runner = TestRunner::new(Config { cases: 1, failure_persistence: None, ..Config::default() });

    for (source, beside) in sources.iter().flat_map(|source| besides.map(|beside| (*source, beside))) {
        let random = (0..1_000_000_usize).new_tree(&mut runner).unwrap();
        let random = proptest::strategy::ValueTree::current(&random);
        let mut files = files.clone();
        files.add(source, beside, random);

        let changed = files.stored();
        let output = changed.output("report run");
        assert!(output.status.success(), "{}", said(&output));

        let StoredVerdict { verdict, incidents, .. } = stored_verdict(&changed, "run");
        let is_green = verdict.outcome == Valid || incidents.iter().all(is_tolerated);
        assert!(!is_green, "{source:?} beside {beside:?}, with {random}: {}", verdict.reason);
    }
}

const OF_NODES: [Source; 7] = [
    Source::Line,
    Source::UnlistedLine,
    Source::ChildCrash,
    Source::Abort,
    Source::Exit,
    Source::ExitWithPanic,
    Source::Restart,
];

#[test]
fn run_of_a_test_command_keeps_every_failure() {
    let dir =
        described("none", &format!("{FAST}\nworkload.suite = {{ run = ['./write'], final = ['true'] }}"));
    dir.judged(Valid, &format!("run store.toml --faults pause {SHORT}"));

    assert_keeps_failures(&dir, &[&OF_NODES[..], &[Source::Command, Source::Hang]].concat());
}

#[test]
fn frequent_panic_and_its_crash_hide_no_other_panic() {
    let dir = described("panics", &format!("{FAST}\nforbidden_log = ['panic:']"));
    dir.judged(Violation, "run store.toml --faults none --fail-fast --time-limit 2m --seed 1");

    let incidents = stored_verdict(&dir, "store/latest").incidents;
    let named = incidents.iter().filter(|incident| incident.symptom.name.starts_with("panic"));
    let symptoms = Vec::from_iter(named.map(|incident| incident.symptom.words()));
    assert_eq!(symptoms, ["crash: panic: known", "forbidden log: panic: new"]);
}

mod long {
    use campaign::{Status, Summary};
    use judge::requirement::Requirement;

    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn run_of_a_workload_keeps_every_failure() {
        let dir = Folder::in_memory();
        dir.judged(
            Valid,
            "run raft --nodes 3 --workload register --faults kill,pause --time-limit 4s --rate 150 --seed 1",
        );

        assert_keeps_failures(&dir, &[&OF_NODES[..], &[Source::Silence, Source::FinalRead]].concat());
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn crash_test_awaits_a_slow_start_and_keeps_every_failure() {
        if !has("disks (FUSE)") {
            return;
        }

        let dir = described("starts-slowly-once", ONE_NODE);
        dir.judged(Valid, CRASHES);
        assert!(dir.read("starts").len() > 12);

        let findings = ["violation", "doubt"].map(Source::State);
        assert_keeps_failures(
            &dir,
            &[&findings[..], &[Source::UnlistedState, Source::UndecidedState]].concat(),
        );
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn known_line_of_every_restart_ends_no_crash_test() {
        if !has("disks (FUSE)") {
            return;
        }

        let dir = described("logs", &format!("{ONE_NODE}\nforbidden_log = ['ERROR']"));
        let cell = "target = 'store.toml', crashes = true, faults = 'kill', budget = '5m', time-limit = '300ms', options.states = 14";
        let known = "issue = '1', cell = 'store', kind = 'forbidden-log', until = 2099-01-01";
        dir.write("campaign.toml", &format!("seeds = 1\ncells = [{{ {cell} }}]\nknown = [{{ {known} }}]"));
        dir.run(0, "campaign --config campaign.toml --fail-fast --date 2027-01-01 --jobs 1 --out night");

        let summary: Summary = serde_json::from_str(&dir.read("night/summary.json")).unwrap();
        let (row, result) = summary.results().next().unwrap();
        assert_eq!(row.status, Status::Known);
        assert!(result.figures.sweep.unwrap().states >= Requirement::LEAST_STATES);
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn loss_beside_a_forbidden_line_is_a_violation_even_if_it_does_not_recur() {
        if !has("disks (FUSE)") {
            return;
        }

        // The reads of this workload wait for missing data.
        let dir = described(
            "forgets-once",
            &format!("{ONE_NODE}\nstart_timeout = '10s'\nforbidden_log = ['ERROR']"),
        );
        dir.judged(Violation, &format!("{CRASHES} --workload durability"));

        let sweep = Sweep::read(&dir.latest()).unwrap().unwrap();
        let [line, loss] = &sweep.findings[..] else { panic!("{:?}", sweep.findings) };
        assert_eq!(line.anomaly.kind, "forbidden-log");
        assert_eq!((loss.anomaly.name(), loss.was_repeated), ("lost write", false));
        assert!(dir.latest().dir.join(&loss.directory).join("nodes/n1/data/journal").exists());
    }
}
