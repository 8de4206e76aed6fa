//! Judges the recorded ends of commands, and makes a failure of each failed test.
//!
//! A run records an [`End`] as the value of each completion that is no success. The type of that event is for other readers
//! of the history: the judge derives it again, so that `check` can correct a stored run.

use std::collections::{HashMap, HashSet};

use checker::Finding;
use checker::commands::{FAILED, NAME, first_failure, has_failed, last_message};
use checker::symptom::{Symptom, name_of_line, test_in, without_generated};
use history::{EventReader, Format, History, Nanos, Operation, Operations, Process, RunPaths};
use internal::lists::distinct;
use judge::incident::Standing;
use judge::seen::Proof;
use judge::{Fact, Seen, Sign, Span, Timeline, excuses};
use serde::Deserialize;
use workloads::commands::Commands;
use workloads::commands::end::{Cause, End, status};
use workloads::commands::results::{TestResults, listed, quoted};

use super::after_heal::{Quotes, about};
use crate::command_facts;

/// Finds the failures, and gives each execution the outcome that the table of excuses gives them. One without a recorded end keeps
/// its outcome.
/// Returns remarks that quote the failures which were excused although no ordinary fault explains them.
pub(super) fn judge(
    commands: &Commands,
    paths: &RunPaths,
    timeline: &Timeline,
    history: &mut History,
    seen: &mut Vec<Seen>,
) -> anyhow::Result<Vec<String>> {
    // The reader of the operations has already reported a damaged end of the file.
    let mut reader = EventReader::open(&paths.history(), Some(Format::Jsonl))?;
    let events = std::iter::from_fn(|| reader.next_event().ok().flatten());
    let ends: Ends = events
        .filter_map(|event| Some(((event.process, Some(event.time)), End::deserialize(&event.value).ok()?)))
        .collect();

    let courses = Courses::of(&history.operations, &ends);
    let mut quotes = Quotes::default();

    let judged = history.operations.iter().map(|execution| {
        let end = ends.get(&(execution.process, execution.ret));
        let facts = match end {
            Some(end) => command_facts::of(end, commands),
            None => (execution.outcome == history::Outcome::Fail).then(Vec::new),
        };
        let tests = end.and_then(|end| end.tests.as_ref());
        let mut failures = facts.map(|facts| failures(&execution, tests, &facts)).unwrap_or_default();

        let mut standings = Vec::new();
        for failure in &mut failures {
            failure.facts.extend(end.and_then(|end| courses.after(&execution, end, &failure.symptom)));
            let standing = excuses::standing(failure, timeline);
            failure.explanation.extend(end.map(|end| about(end, standing, commands)));
            standings.push(standing);
        }

        let standing = standings.into_iter().min();
        if let Some((standing, circumstance)) = standing.zip(end.and_then(|end| end.circumstance.as_ref())) {
            quotes.add(&execution, circumstance, standing);
        }
        seen.append(&mut failures);

        let outcome = match end {
            Some(_) if standing == Some(Standing::Violation) => history::Outcome::Fail,
            Some(_) => history::Outcome::Info,
            None => execution.outcome,
        };
        Operation { outcome, ..execution }
    });
    history.operations = judged.collect();
    Ok(quotes.remarks())
}

/// The recorded ends, by their processes and times.
type Ends = HashMap<(Process, Option<Nanos>), End>;

/// How each command has fared until the end of the run.
#[derive(Default)]
struct Courses(HashMap<String, Course>);

#[derive(Default)]
struct Course {
    /// The start of its last execution that has passed.
    passed: Option<Nanos>,
    /// The last one that has failed although the system had had its time to recover, with its failed tests if it names them all.
    lasting: Option<(Nanos, Option<HashSet<String>>)>,
}

impl Courses {
    fn of(operations: &Operations, ends: &Ends) -> Self {
        let mut all = Self::default();
        for execution in operations.iter() {
            let end = ends.get(&(execution.process, execution.ret));
            let course = all.0.entry(execution.f).or_default();

            if execution.outcome == history::Outcome::Ok {
                course.passed = Some(execution.call);
            } else if let Some(end) = end.filter(|end| end.exit.is_undisturbed && end.has_failed()) {
                let tests = end.tests.as_ref().filter(|tests| tests.is_complete);
                let names = tests
                    .map(|tests| tests.failed.iter().map(|test| without_generated(&test.name)).collect());
                course.lasting = Some((execution.call, names));
            }
        }
        all
    }

    /// What the later executions of its command add to a failure.
    fn after(&self, execution: &Operation, end: &End, symptom: &Symptom) -> Option<Fact> {
        let Course { passed, lasting } = self.0.get(&execution.f)?;
        if *passed >= execution.ret {
            let is_in_recovery =
                matches!(end.cause(), Some(Cause::Election | Cause::Fault | Cause::Unexplained));
            return is_in_recovery.then_some(Fact::PassedLater);
        }

        // A restart may have cured one test, while a leftover keeps another one failing.
        let (start, names) = lasting.as_ref()?;
        let is_listed =
            names.as_ref().is_none_or(|names| symptom.name.is_empty() || names.contains(&symptom.name));
        (end.interruption.is_some() && *start >= execution.call && is_listed).then_some(Fact::Leftovers)
    }
}

/// One for each failed test, and one without a name if there may be others. A command that names no test is known by
/// its last message.
fn failures(execution: &Operation, tests: Option<&TestResults>, facts: &[Fact]) -> Vec<Seen> {
    let end = execution.ret.unwrap_or(execution.call);
    let status = status(execution).unwrap_or("an unknown status");
    let failure = |name: String, evidence: String| {
        let symptom = Symptom { kind: format!("{FAILED}:{}", execution.f), name, ..Symptom::of_kind(FAILED) };
        let explanation = format!("The command `{}` ended with {status} at {end}.{evidence}", execution.f);
        let seen = Seen::new(Sign::FailedTest, NAME, symptom, explanation).with(facts.iter().copied());
        let seen = Seen {
            node: execution.node.clone(),
            operation: Some(execution.index),
            proof: Proof::OfCheck,
            ..seen
        };
        seen.during(Span { from: execution.call, to: end })
    };

    let output = execution.error.as_deref().and_then(|error| error.split_once('\n')).unwrap_or_default().1;
    let first = first_failure(output);
    let last = last_message(output.lines());
    let by_message = || first.as_deref().or(last).map_or_else(|| status.to_owned(), name_of_line);
    let evidence = match (&first, last) {
        (Some(first), _) => format!(" Its first failure was {}.", quoted(first)),
        (None, Some(last)) => format!(" Its last message was {}.", quoted(last)),
        (None, None) => String::new(),
    };

    let Some(tests) = tests else {
        let name = first.as_deref().map_or_else(by_message, |first| without_generated(test_in(first)));
        return vec![failure(name, evidence)];
    };

    let mut all = Vec::from_iter(tests.failed.iter().map(|test| {
        let message =
            if test.message.is_empty() { String::new() } else { format!(": {}", quoted(&test.message)) };
        failure(without_generated(&test.name), format!(" The test {} failed{message}.", quoted(&test.name)))
    }));
    if all.is_empty() {
        all.push(failure(by_message(), evidence));
    } else if !tests.is_complete {
        all.push(failure(String::new(), " Its list of failed tests may be incomplete.".to_owned()));
    }
    all
}

/// An anomaly describes the first failure of a command. This adds the failed tests of all its executions that count.
pub(super) fn name_tests(findings: &mut [Finding], seen: &[Seen], operations: &Operations) {
    let counts = |one: &Seen| {
        let execution = one.operation.and_then(|index| operations.position_of(index));
        execution.is_some_and(|at| operations.outcome(at) == history::Outcome::Fail)
    };

    for anomaly in
        findings.iter_mut().flat_map(|finding| &mut finding.anomalies).filter(|one| has_failed(one))
    {
        let counted = seen.iter().filter(|one| counts(one) && one.symptom.kind == anomaly.kind);
        let mut names = distinct(counted.clone().map(|one| one.symptom.name.as_str()));
        names.retain(|name| !name.is_empty());

        // Its own first failure is named already.
        let is_of_first = |one: &Seen| one.operation.is_some_and(|index| anomaly.operations.contains(&index));
        if names.len() > 1
            || counted.clone().find(|one| !one.symptom.name.is_empty()).is_some_and(|one| !is_of_first(one))
        {
            anomaly.explanation += &format!(" Failed tests: {}.", listed(&names));
        }
    }
}
