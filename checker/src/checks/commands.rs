//! Commands that judge themselves. For the crates of shakedown; not part of the public API.
//!
//! Each execution is an operation. It is `ok` if the command ended with status 0, `fail` if its failure counts, and `info` if it
//! could not tell, was ended, or may have failed only because of a fault. The first line of an error is the status, and the
//! others are the end of the output.
//!
//! * `command-failed:NAME`: an execution is `fail`. There is one anomaly for each command, about its first failure.
//!
//! The check is satisfied only if a command succeeded, and a fault with an effect overlapped an execution.

#[doc(hidden)]
pub mod cases;
mod message;
#[doc(hidden)]
pub mod runners;
mod seeds;

use history::{FaultPhase, History, Nanos, Operation, Operations, Outcome, RunEvent};
use internal::lists::{Order, distinct, merge_ranges};
use rustc_hash::FxHashMap;

pub use self::message::{failure, first_failure, last_message, with_failure};
use crate::events::{Window, fault_events, faults, windows};
use crate::symptom::FIRST_FAILURE;
use crate::text::{Precision, count, joined};
use crate::{Anomaly, Finding};

/// The name of the check, and the claim of its runs.
pub const NAME: &str = "commands";
/// The first part of the kind of its anomalies. The name of the command follows.
pub const FAILED: &str = "command-failed";
/// The lines of output that an anomaly quotes.
const QUOTED_LINES: usize = 20;
/// The faults that are named one by one; others are counted.
const NAMED_FAULTS: usize = 3;
/// The same for the executions whose seeds a final check has printed.
const NAMED_EXECUTIONS: usize = 3;

/// Checks the executions of a run.
pub fn check(history: &History, events: &[RunEvent]) -> Finding {
    let faults = Faults::of(&history.operations, events);
    let mut first_failures: Vec<(Operation, Option<Nanos>)> = Vec::new();
    let mut failures: FxHashMap<String, usize> = FxHashMap::default();
    let mut first_cut_off: Option<Nanos> = None;
    let mut successes: FxHashMap<String, Vec<(Nanos, Nanos)>> = FxHashMap::default();
    let mut has_met_fault = false;

    for execution in history.operations.iter() {
        has_met_fault |= faults.had_effect_during(&execution);
        match execution.outcome {
            Outcome::Ok => {
                successes.entry(execution.f.clone()).or_default().push((execution.call, end(&execution)))
            }
            Outcome::Info if first_cut_off.is_none() && faults.during(&execution).next().is_some() => {
                first_cut_off = execution.ret;
            }
            Outcome::Info => {}
            Outcome::Fail => {
                let number = failures.entry(execution.f.clone()).or_default();
                *number += 1;
                if *number == 1 {
                    let cut_off = first_cut_off.filter(|time| *time <= end(&execution));
                    first_failures.push((execution, cut_off));
                }
            }
        }
    }

    let describe = |(execution, cut_off): &(Operation, _)| {
        if is_final_check(&execution.f) {
            let named = seeds::named_by(execution, &history.operations);
            let course = faults.before_check(execution, &named);
            return anomaly(execution, &named, vec![course], failures[&execution.f]);
        }

        let successes = successes.get(&execution.f).map_or(&[][..], Vec::as_slice);
        let course = course(execution, successes, &faults, *cut_off);
        let sentences = course.into_iter().chain([faults.around(execution)]).collect();
        anomaly(execution, &[], sentences, failures[&execution.f])
    };
    let anomalies = first_failures.iter().map(describe).collect();

    let has_succeeded = successes.keys().any(|function| !prepares(function));
    let lacking = match (has_succeeded, has_met_fault || faults.windows.is_empty()) {
        (false, _) => Some("no command that tests something ended with status 0"),
        (true, false) => Some("no fault with an effect was active while a command was running"),
        (true, true) => None,
    };
    Finding::new(NAME, history.operations.len() as u64, anomalies, None)
        .unless_lacking(lacking.map(str::to_owned))
}

/// The executions during which a fault with an effect was active.
pub fn under_faults(operations: &Operations, events: &[RunEvent]) -> Vec<Operation> {
    let faults = Faults::of(operations, events);
    operations.iter().filter(|execution| faults.had_effect_during(execution)).collect()
}

/// Whether an anomaly is the failure of a command.
pub fn has_failed(anomaly: &Anomaly) -> bool {
    crate::assertions::covers(FAILED, &anomaly.kind)
}

/// Whether a command examines the state that all faults have left.
pub fn is_final_check(function: &str) -> bool {
    function == "final" || function.starts_with("finally_") || function.starts_with("eventually_")
}

/// Whether a command only prepares the system.
fn prepares(function: &str) -> bool {
    function == "setup" || function.starts_with("first_")
}

fn end(execution: &Operation) -> Nanos {
    execution.ret.unwrap_or(Nanos(u64::MAX))
}

fn time(time: Nanos) -> String {
    let [shown] = Precision::show_all([time]);
    shown
}

/// A sentence on whether a failure has lasted. `successes` are the times of the command's other executions, and `cut_off` is
/// when a fault first ended one of any command.
fn course(
    failed: &Operation,
    successes: &[(Nanos, Nanos)],
    faults: &Faults,
    cut_off: Option<Nanos>,
) -> Option<String> {
    let later =
        Vec::from_iter(successes.iter().map(|(start, _)| *start).filter(|start| *start >= end(failed)));
    if let Some(first) = later.iter().min() {
        // A restart may have cured the system.
        let is_between = |window: &&Window| (end(failed)..=*first).contains(&window.from);
        let guess = match faults.windows.iter().find(is_between) {
            Some(window) => format!(", but only after {}", faults.listed(&[window])),
            None if faults.during(failed).next().is_none() => ", so the test may be flaky".to_owned(),
            None => String::new(),
        };
        return Some(format!("{} passed{guess}.", count(later.len(), "later execution")));
    }

    let last_success = successes.iter().map(|(_, end)| *end).max();
    let first_after = last_success.and_then(|last| faults.windows.iter().find(|window| window.to >= last));
    match first_after.filter(|window| window.from <= end(failed)) {
        Some(window) => Some(format!(
            "No execution passed after {}; the cause can also be what an interrupted cleanup left behind.",
            faults.listed(&[window])
        )),
        None => cut_off.map(time).map(|first| {
            format!("Faults had cut off earlier executions, the first at {first}; what they left behind can be the cause.")
        }),
    }
}

/// `named` are the executions whose seeds it has printed, and `course` are sentences on the faults.
fn anomaly(execution: &Operation, named: &[Operation], course: Vec<String>, failures: usize) -> Anomaly {
    let mut lines = execution.error.as_deref().unwrap_or("an unknown status").lines();
    let status = lines.next().unwrap_or_default();
    let output = Vec::from_iter(lines);
    let place = execution.node.as_ref().map(|node| format!(" in {node}")).unwrap_or_default();

    let mut sentences = vec![format!(
        "the command `{}`{place} ended with {status} at {}.",
        execution.f,
        time(end(execution))
    )];
    sentences.push(match (first_failure(&output.join("\n")), last_message(output.iter().copied())) {
        (Some(first), _) => format!("{FIRST_FAILURE}{}`.", first.replace('`', "'")),
        (None, Some(last)) => format!("Its last message was {}.", internal::text::quoted(last.as_bytes())),
        (None, None) => "It printed no message.".to_owned(),
    });
    sentences.extend(course);
    if failures > 1 {
        sentences.push(format!("It failed {failures} times without an excuse."));
    }

    let quoted = &output[output.len().saturating_sub(QUOTED_LINES)..];
    let operations = named.iter().take(NAMED_EXECUTIONS).chain([execution]).map(|one| one.index).collect();
    Anomaly {
        kind: format!("{FAILED}:{}", execution.f),
        details: quoted.iter().map(|line| (*line).to_owned()).collect(),
        ..Anomaly::new(FAILED, None, &sentences.join(" "), operations)
    }
}

/// The faults of a run, in the order of their start.
struct Faults<'a> {
    windows: Vec<Window>,
    /// The kind of each, and its nodes.
    names: FxHashMap<u32, (&'a str, String)>,
    /// The times in which one with an effect was active, sorted and disjoint.
    effective: Vec<(Nanos, Nanos)>,
}

impl<'a> Faults<'a> {
    fn of(operations: &Operations, events: &'a [RunEvent]) -> Self {
        let mut windows = windows(operations, events);
        windows.order_by_key(|window| window.from);

        let injected = fault_events(events).filter(|event| event.phase == FaultPhase::Injected);
        let names = injected.map(|event| (event.fault, (event.kind, joined(event.nodes, ", ")))).collect();

        let with_effect = faults(events, &|event| event.phase == FaultPhase::Effect);
        let effective = windows.iter().filter(|window| with_effect.contains(&window.fault));
        let mut effective = effective.map(|window| (window.from, window.to)).collect();
        merge_ranges(&mut effective, |end, next| next <= end);
        Self { windows, names, effective }
    }

    fn had_effect_during(&self, execution: &Operation) -> bool {
        let next = self.effective.partition_point(|(_, to)| *to < execution.call);
        self.effective.get(next).is_some_and(|(from, _)| *from <= end(execution))
    }

    fn during(&self, execution: &Operation) -> impl Iterator<Item = &Window> {
        let began = self.windows.iter().take_while(|window| window.from <= end(execution));
        began.filter(|window| window.to >= execution.call)
    }

    /// Sentences about the faults during and before an execution.
    fn around(&self, execution: &Operation) -> String {
        let during = Vec::from_iter(self.during(execution));
        let before = Vec::from_iter(self.windows.iter().filter(|window| window.to < execution.call));

        match (&during[..], &before[..]) {
            ([], []) => "There was no fault before or during it.".to_owned(),
            ([], _) => format!("No fault was active during it. Before it: {}.", self.listed(&before)),
            (_, []) => format!("During it: {}. There was no earlier fault.", self.listed(&during)),
            _ => format!("During it: {}. Before it: {}.", self.listed(&during), self.listed(&before)),
        }
    }

    /// A sentence for a final check. It comes after all faults, so only the executions that it has `named` point at one.
    fn before_check(&self, check: &Operation, named: &[Operation]) -> String {
        let before = Vec::from_iter(self.windows.iter().filter(|window| window.from <= end(check)));
        let kinds = distinct(before.iter().map(|window| self.names[&window.fault].0)).join("`, `");

        let described = named.iter().take(NAMED_EXECUTIONS).map(|execution| {
            let during = Vec::from_iter(self.during(execution));
            let later = Vec::from_iter(before.iter().copied().filter(|window| window.from > end(execution)));
            let faults = match later.len() {
                _ if !during.is_empty() => format!("during {}", self.listed(&during)),
                0 => "without a fault".to_owned(),
                1 => format!("without a fault, before {}", self.listed(&later)),
                all => format!("without a fault, before {all} faults"),
            };
            format!(
                "`{}` with seed {} at {}, {faults}",
                execution.f,
                execution.input["seed"],
                time(execution.call)
            )
        });
        let described = joined(described, "; ");

        match named.len() {
            0 if before.is_empty() => "There was no fault before or during it.".to_owned(),
            0 => format!(
                "It ran after {} (`{kinds}`), and printed no seed that would point at one.",
                count(before.len(), "fault")
            ),
            1 => format!("It printed the seed of an execution: {described}."),
            all @ ..=NAMED_EXECUTIONS => format!("It printed the seeds of {all} executions: {described}."),
            all => format!("It printed the seeds of {all} executions, first {described}."),
        }
    }

    /// The last faults with their nodes and times, and the kinds of the others.
    fn listed(&self, windows: &[&Window]) -> String {
        let (earlier, last) = windows.split_at(windows.len().saturating_sub(NAMED_FAULTS));
        let named = last.iter().rev().map(|window| {
            let (kind, nodes) = &self.names[&window.fault];
            let of = if nodes.is_empty() { "" } else { " of " };
            format!("`{kind}`{of}{nodes} at {}", time(window.from))
        });

        let kinds = distinct(earlier.iter().map(|window| self.names[&window.fault].0));
        let others = format!("and {} (`{}`)", count(earlier.len(), "earlier fault"), kinds.join("`, `"));
        joined(named.chain((!earlier.is_empty()).then_some(others)), "; ")
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use expect_test::expect;

    use super::*;
    use crate::{CheckOutcome, rows};

    /// Executions with their function, outcome and second, each half a second long.
    fn history(executions: &[(&str, Outcome, u64)]) -> History {
        let execution = |(index, &(f, outcome, second)): (u64, &(&str, Outcome, u64))| Operation {
            index,
            f: f.to_owned(),
            outcome,
            call: Nanos::from_millis(1000 * second),
            ret: Some(Nanos::from_millis(1000 * second + 500)),
            error: (outcome != Outcome::Ok).then(|| "exit status 1\ntest_total\nassert 99 == 100".to_owned()),
            ..Operation::default()
        };
        History { header: None, operations: (0..).zip(executions).map(execution).collect() }
    }

    /// Kills that begin in the middle of an execution of that second.
    fn kills(seconds: &[u64], has_effect: bool) -> Vec<RunEvent> {
        let effect = if has_effect { FaultPhase::Effect } else { FaultPhase::Verified };
        let phases = [(FaultPhase::Injected, 200), (effect, 300), (FaultPhase::Healed, 900)];
        let of_kill = |(fault, second): (u32, &u64)| {
            let at = |millis| Nanos::from_millis(1000 * second + millis);
            phases.map(|(phase, millis)| rows::fault(at(millis), (fault, "kill"), phase, (1, None)))
        };
        (0..).zip(seconds).flat_map(of_kill).collect()
    }

    #[test]
    fn failure_is_explained_by_its_output_and_the_faults() {
        let explained = |executions, faults| {
            let finding = check(&history(executions), &kills(faults, true));
            assert_eq!(finding.anomalies[0].details, ["test_total", "assert 99 == 100"]);
            joined(finding.anomalies.iter().map(|anomaly| &anomaly.explanation), "\n")
        };
        let all = [
            explained(&[("final", Outcome::Fail, 1)], &[]),
            explained(&[("run", Outcome::Fail, 1), ("run", Outcome::Fail, 2)], &[1]),
            explained(&[("run", Outcome::Info, 1), ("run", Outcome::Fail, 9)], &[1, 2, 3, 4, 5]),
            explained(
                &[("run", Outcome::Ok, 2), ("run", Outcome::Info, 3), ("run", Outcome::Fail, 9)],
                &[1, 3, 8],
            ),
            explained(&[("run", Outcome::Info, 1), ("run", Outcome::Fail, 3), ("run", Outcome::Ok, 4)], &[1]),
        ];
        expect![[r#"
            The command `final` ended with exit status 1 at 1.5 s. Its last message was `assert 99 == 100`. There was no fault before or during it.
            The command `run` ended with exit status 1 at 1.5 s. Its last message was `assert 99 == 100`. During it: `kill` of n1 at 1.2 s. There was no earlier fault. It failed 2 times without an excuse.
            The command `run` ended with exit status 1 at 9.5 s. Its last message was `assert 99 == 100`. Faults had cut off earlier executions, the first at 1.5 s; what they left behind can be the cause. No fault was active during it. Before it: `kill` of n1 at 5.2 s; `kill` of n1 at 4.2 s; `kill` of n1 at 3.2 s; and 2 earlier faults (`kill`).
            The command `run` ended with exit status 1 at 9.5 s. Its last message was `assert 99 == 100`. No execution passed after `kill` of n1 at 3.2 s; the cause can also be what an interrupted cleanup left behind. No fault was active during it. Before it: `kill` of n1 at 8.2 s; `kill` of n1 at 3.2 s; `kill` of n1 at 1.2 s.
            The command `run` ended with exit status 1 at 3.5 s. Its last message was `assert 99 == 100`. 1 later execution passed, so the test may be flaky. No fault was active during it. Before it: `kill` of n1 at 1.2 s."#]].assert_eq(&all.join("\n"));
    }

    #[test]
    fn final_check_points_at_a_fault_only_through_the_seed_of_an_execution() {
        let explained = |output: &str| {
            let executions = [
                ("run", Outcome::Info, 1),
                ("run", Outcome::Ok, 2),
                ("run", Outcome::Ok, 3),
                ("final", Outcome::Fail, 9),
            ];
            let all = history(&executions);
            let with_seed = |execution: Operation| Operation {
                input: serde_json::json!({"seed": 7_000_000 + execution.index}),
                error: execution.error.as_ref().map(|_| format!("exit status 1\n{output}")),
                ..execution
            };

            let history =
                History { header: None, operations: all.operations.iter().map(with_seed).collect() };
            let anomaly = check(&history, &kills(&[1, 3, 5], true)).anomalies.remove(0);
            format!("{:?} {}\n", anomaly.operations, anomaly.explanation)
        };
        let outputs = ["2 lost", "duplicated: order-7000002", "7000001,7000002", "17000002 7000003"];
        expect![[r#"
            [3] The command `final` ended with exit status 1 at 9.5 s. Its last message was `2 lost`. It ran after 3 faults (`kill`), and printed no seed that would point at one.
            [2, 3] The command `final` ended with exit status 1 at 9.5 s. Its last message was `duplicated: order-7000002`. It printed the seed of an execution: `run` with seed 7000002 at 3.0 s, during `kill` of n1 at 3.2 s.
            [1, 2, 3] The command `final` ended with exit status 1 at 9.5 s. Its last message was `7000001,7000002`. It printed the seeds of 2 executions: `run` with seed 7000001 at 2.0 s, without a fault, before 2 faults; `run` with seed 7000002 at 3.0 s, during `kill` of n1 at 3.2 s.
            [3] The command `final` ended with exit status 1 at 9.5 s. Its last message was `17000002 7000003`. It ran after 3 faults (`kill`), and printed no seed that would point at one.
        "#]].assert_eq(&outputs.map(explained).concat());
    }

    #[test]
    fn valid_needs_a_success_and_a_fault_with_an_effect_during_a_command() {
        let survived = [("run", Outcome::Info, 1), ("run", Outcome::Ok, 3)];
        let only_prepared = [("setup", Outcome::Ok, 0), ("run", Outcome::Info, 1)];

        for (executions, events, expected) in [
            (survived, kills(&[1], true), CheckOutcome::Valid),
            (survived, Vec::new(), CheckOutcome::Valid),
            (survived, kills(&[1], false), CheckOutcome::Unknown),
            (survived, kills(&[2], true), CheckOutcome::Unknown),
            (only_prepared, kills(&[1], true), CheckOutcome::Unknown),
        ] {
            assert_eq!(check(&history(&executions), &events).result.outcome, expected, "{events:?}");
        }
    }

    /// For the snapshot of all sentences.
    pub(crate) fn examples() -> Vec<Finding> {
        let interrupted = history(&[("run", Outcome::Info, 1), ("run", Outcome::Fail, 9)]);
        vec![check(&history(&[("final", Outcome::Fail, 1)]), &[]), check(&interrupted, &kills(&[1, 9], true))]
    }
}
