//! Judges the recorded ends of commands, and makes a failure of each failed test.
//!
//! A run records an [`End`] as the value of each completion that is no success. The type of that event is for other readers
//! of the history: the judge derives it again, so that `check` can correct a stored run.

use std::collections::HashMap;

use checker::Finding;
use checker::commands::{FAILED, NAME, first_failure, has_failed, last_message};
use checker::symptom::{Symptom, test_in, without_generated};
use history::{EventReader, Format, History, Operation, Operations, RunPaths};
use internal::lists::distinct;
use judge::incident::Standing;
use judge::seen::Proof;
use judge::{Fact, Seen, Sign, Span, Timeline, excuses};
use serde::Deserialize;
use workloads::commands::Commands;
use workloads::commands::end::{Cause, End, Outcome, status};
use workloads::commands::results::{TestResults, listed, quoted};

use super::after_heal::{Quotes, about};

/// Decides which failures count. An execution without a recorded end keeps its outcome.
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
    let ends: HashMap<_, _> = events
        .filter_map(|event| Some(((event.process, Some(event.time)), End::deserialize(&event.value).ok()?)))
        .collect();

    let mut last_passed = HashMap::new();
    for passed in history.operations.iter().filter(|execution| execution.outcome == history::Outcome::Ok) {
        last_passed.insert(passed.f, passed.call);
    }
    let mut quotes = Quotes::default();

    let judged = history.operations.iter().map(|execution| {
        let end = ends.get(&(execution.process, execution.ret));
        let facts = match end {
            Some(end) => facts(end, commands, last_passed.get(&execution.f).copied() >= execution.ret),
            None => (execution.outcome == history::Outcome::Fail).then(Vec::new),
        };
        let tests = end.and_then(|end| end.tests.as_ref());
        let mut failures = facts.map(|facts| failures(&execution, tests, &facts)).unwrap_or_default();
        let standing = failures.first().map(|failure| excuses::standing(failure, timeline));

        if let Some((standing, circumstance)) = standing.zip(end.and_then(|end| end.circumstance.as_ref())) {
            quotes.add(&execution, circumstance, standing);
            let sentences = about(circumstance, standing, commands);
            failures.iter_mut().for_each(|failure| failure.explanation += &sentences);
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

/// What was recorded with a failure; `None` if nothing has failed. `has_passed_later` is whether the same command has.
fn facts(end: &End, commands: &Commands, has_passed_later: bool) -> Option<Vec<Fact>> {
    Some(vec![match end.outcome(commands) {
        // The runner might still have retried the test.
        Outcome::Failure if end.was_cut => Fact::Unconfirmed,
        Outcome::Failure => return Some(Vec::new()),
        Outcome::Excused => match end.cause() {
            Some(Cause::NotServing) => Fact::NotServing,
            Some(Cause::Connection) => Fact::BrokenConnection,
            Some(Cause::LongOutage) => Fact::LongOutage,
            Some(Cause::Election | Cause::Fault | Cause::Unexplained | Cause::NotRecovered) | None => {
                Fact::ActiveFault
            }
        },
        Outcome::Doubtful if end.cause() == Some(Cause::Connection) => Fact::StaleConnection,
        Outcome::Doubtful if has_passed_later => Fact::PassedLater,
        Outcome::Doubtful => Fact::Unconfirmed,
        Outcome::Inconclusive if end.cause() == Some(Cause::NotRecovered) => Fact::NoPassSinceHeal,
        Outcome::Inconclusive => Fact::InconclusiveStatus,
        Outcome::Unread => Fact::UnreadResults,
        Outcome::FailedWithoutFault | Outcome::NotStarted => Fact::BeforeFaults,
        Outcome::Success | Outcome::NoContact(_) | Outcome::NoTestPassed | Outcome::Cut(_) => return None,
    }])
}

/// One for each failed test, and one without a name if there may be others. Without `tests`, the output names one.
fn failures(execution: &Operation, tests: Option<&TestResults>, facts: &[Fact]) -> Vec<Seen> {
    let end = execution.ret.unwrap_or(execution.call);
    let status = status(execution).unwrap_or("an unknown status");
    let failure = |name: &str, evidence: String| {
        let symptom = Symptom {
            kind: format!("{FAILED}:{}", execution.f),
            name: without_generated(name),
            ..Symptom::of_kind(FAILED)
        };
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
    let evidence = match (&first, last_message(output.lines())) {
        (Some(first), _) => format!(" Its first failure was {}.", quoted(first)),
        (None, Some(last)) => format!(" Its last message was {}.", quoted(last)),
        (None, None) => String::new(),
    };

    let Some(tests) = tests else {
        return vec![failure(first.as_deref().map_or("", test_in), evidence)];
    };

    let mut all = Vec::from_iter(tests.failed.iter().map(|test| {
        let message =
            if test.message.is_empty() { String::new() } else { format!(": {}", quoted(&test.message)) };
        failure(&test.name, format!(" The test {} failed{message}.", quoted(&test.name)))
    }));
    if all.is_empty() {
        all.push(failure("", evidence));
    } else if !tests.is_complete {
        all.push(failure("", " Its list of failed tests may be incomplete.".to_owned()));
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
