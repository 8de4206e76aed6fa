//! Real runs record the evidence for their requirements, and are not valid without it. The rules themselves are tested on
//! generated facts in `crates/harness/src/judge/tests.rs`.

use checker::RunOutcome::{Valid, Violation};
use proptest::test_runner::{Config, TestRunner};
use serde_json::Value;

use crate::common::{Folder, assert_has, has, said};
use crate::promises::{ONE_NODE, STATUS, WRITE, described};
use crate::run_files::Files;

pub(crate) const SHORT: &str = "--time-limit 2s --rate 20 --seed 1";
pub(crate) const FAST: &str = "nodes = 1\nelection_timeout = '200ms'";
pub(crate) const CRASHES: &str =
    "crashes store.toml --faults kill --time-limit 300ms --states 14 --budget 5m --jobs 1 --seed 1";

/// A kind of evidence that a run can lose.
#[derive(Debug, Clone, Copy)]
enum Loss {
    Effects,
    Heals,
    /// The final reads through one node, or one of the commands after the load.
    FinalOperations,
    Assertions,
    /// The end of one step that the plan requires.
    Step,
    /// Everything after a moment of the load or the recovery, although `run.json` is complete.
    Rest,
    /// The first fault, which is the long one.
    LongFault,
    /// An entry of `crashes.json` gets this value.
    OfCrashTest(&'static str, &'static str),
}

impl Files {
    /// `random` chooses among the facts of that kind.
    fn lose(&mut self, loss: Loss, random: usize) {
        let any = |all: &[Value], is_such: &dyn Fn(&Value) -> bool| {
            let such = Vec::from_iter(all.iter().filter(|one| is_such(one)));
            such.get(random % such.len().max(1)).map_or(Value::Null, |one| (*one).clone())
        };

        match loss {
            Loss::Effects => {
                let effect = any(&self.events, &|event| {
                    event["phase"] == "effect"
                        && self.run["nemesis"].as_array().unwrap().contains(&event["kind"])
                });
                self.events.retain(|event| event["phase"] != "effect" || event["kind"] != effect["kind"]);
            }
            Loss::Heals => {
                let heal = any(&self.events, &|event| event["phase"] == "healed");
                self.events.retain(|event| event["phase"] != "healed" || event["fault"] != heal["fault"]);
            }
            Loss::FinalOperations => {
                let last = any(&self.history, &|line| line["final"] == true);
                self.history
                    .retain(|line| ["final", "node", "f"].iter().any(|field| line[field] != last[field]));
            }
            Loss::Assertions => self.assertions = None,
            Loss::Step => {
                let required =
                    any(self.run["requirements"].as_array().unwrap(), &|one| one["kind"] == "step");
                self.run["steps"].as_array_mut().unwrap().retain(|end| end["step"] != required["step"]);
            }
            Loss::Rest => {
                let moment = any(&self.history[1..], &|line| line["final"] != true)["time"].as_u64();
                self.events.retain(|event| event["time"].as_u64() <= moment);
                self.history.retain(|line| line["time"].as_u64() <= moment);
            }
            Loss::LongFault => {
                let schedule = self.run["schedule"].as_array().unwrap();
                let is_long = |fault: u64| {
                    schedule[fault as usize]["duration"].as_u64() >= schedule[0]["duration"].as_u64()
                };
                self.events.retain(|event| !event["fault"].as_u64().is_some_and(is_long));
            }
            Loss::OfCrashTest(key, value) => self.crashes.as_mut().unwrap()[key] = value.parse().unwrap(),
        }
    }

    fn check(self) -> std::process::Output {
        self.stored().output("check run")
    }
}

/// The newest run is valid, and `unknown` after any of these losses.
fn assert_needs_its_evidence(dir: &Folder, losses: &[Loss]) {
    let files = Files::of(dir);
    let whole = files.clone().check();
    assert!(whole.status.success(), "{}", said(&whole));

    for loss in losses {
        let mut runner = TestRunner::new(Config { cases: 6, failure_persistence: None, ..Config::default() });
        let result = runner.run(&(0..1_000_000_usize), |random| {
            let mut files = files.clone();
            files.lose(*loss, random);

            let output = files.check();
            proptest::prop_assert_eq!(output.status.code(), Some(3), "{:?}: {}", loss, said(&output));
            Ok(())
        });
        result.unwrap();
    }
}

const OF_COMMANDS: [Loss; 6] =
    [Loss::Effects, Loss::Heals, Loss::FinalOperations, Loss::Assertions, Loss::Step, Loss::Rest];

#[test]
fn run_of_a_test_command_needs_its_evidence_and_status_1_at_a_stop_is_a_remark() {
    let dir = described(
        "stops-with-1",
        &format!("{FAST}\nworkload.suite = {{ run = ['./write'], final = ['true'] }}"),
    );
    let verdict = dir.judged(Valid, &format!("run store.toml --faults term --assertions {SHORT}"));

    assert_has(&verdict.reason, &["responded to its stop signal with exit status 1", "shutdown complete"]);
    assert_needs_its_evidence(&dir, &OF_COMMANDS);
}

#[test]
fn run_of_a_template_with_only_a_driver_needs_its_evidence() {
    let dir = described("none", &format!("{FAST}\nworkload.template.commands = 'tests'"));
    dir.write("tests/parallel_driver_write", &format!("{WRITE}true\n"));

    dir.judged(Valid, &format!("run store.toml --faults kill,pause {SHORT}"));
    assert_needs_its_evidence(&dir, &OF_COMMANDS);
}

mod long {
    use super::*;

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn run_of_a_workload_needs_its_evidence() {
        let dir = Folder::in_memory();
        dir.judged(Valid, "run raft --nodes 3 --workload availability --availability 6s/15s --faults kill,pause --time-limit 4s --rate 150 --seed 1");
        assert_needs_its_evidence(
            &dir,
            &[Loss::Effects, Loss::Heals, Loss::FinalOperations, Loss::LongFault, Loss::Step, Loss::Rest],
        );
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn crash_test_judges_assertions_and_needs_its_evidence() {
        if !has("disks (FUSE)") {
            return;
        }

        let verdict =
            described("asserts", ONE_NODE).judged(Violation, &format!("{CRASHES} --assertions --fail-fast"));
        assert_eq!(verdict.anomalies[0].kind, "assertion-failed:index-matches-log");

        let dir = described("stops-with-1", ONE_NODE);
        dir.judged(Valid, &format!("{CRASHES} --assertions"));
        let losses = [("is_finished", "false"), ("crashes", "[]"), ("assertions_hit", "null")];
        assert_needs_its_evidence(&dir, &losses.map(|(key, value)| Loss::OfCrashTest(key, value)));
    }

    #[test]
    #[ignore = "part of `cargo xtask ci`"]
    fn short_run_stops_the_leader_for_longer_than_the_limit() {
        let dir = described("none", &format!("election_timeout = '200ms'\n{STATUS}"));
        let text =
            dir.run(1, &format!("run store.toml --availability 3s/15s --faults pause --fail-fast {SHORT}"));
        assert_has(&text, &["with a part of --extend", "unavailable; the outage began", "the pause of n1"]);
    }
}
