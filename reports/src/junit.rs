//! `junit.xml`: the test suite is named by target and workload, and the test case by what it tests. The seed is a property, because
//! CI systems compare test cases by their names.
//!
//! A violation is a failure. Its type is the kind of the first anomaly, and its text has the record of each failure. The outcomes
//! `unknown` and `infrastructure` are errors. If a violation was expected, a violation is a success and a valid run is a failure.
//! quick-junit drops characters that XML does not allow.

use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;

use campaign::Cell;
use checker::assertions::covers;
use checker::commands::FAILED;
use checker::{CheckOutcome, CheckResult, RunOutcome};
use history::MissingFault;
use judge::crash_test::Sweep;
use judge::failure::Failure;
use quick_junit::{NonSuccessKind, Property, Report, TestCase, TestCaseStatus, TestSuite};

use crate::commands::Execution;
use crate::crashes::entry::Entry;
use crate::crashes::plain;
use crate::defused;
use crate::errors::{self, Errors};
use crate::expect::{self, Expectation};
use crate::load::Run;
use crate::logs::Log;
use crate::op::OpRow;
use crate::summary::Layout;
use crate::text::{clip, joined, more, prefixed, printable};
use crate::{crashes, failure};

/// The maximum size of the included standard error, for all nodes together.
const MAX_SYSTEM_ERR_BYTES: usize = 32 << 10;
/// How many anomalies and how many operations of each are included.
const MAX_ANOMALIES: usize = 10;
const MAX_OPERATIONS: usize = 30;
/// How many lines of the output of a command are included.
const MAX_OUTPUT_LINES: usize = 200;
/// The maximum length of a message, in characters.
const MAX_CHARACTERS: usize = 4000;

pub(crate) fn render(run: &Run) -> Result<String, quick_junit::SerializeError> {
    let verdict = &run.verdict;
    let mut case = test_case(&cell(run), status(run, || description(run)), run.end.into());
    if verdict.outcome != RunOutcome::Valid {
        let mut output = attachment(run);
        // An expected violation passes, and so has no failure that could name the other kinds.
        if matches!(case.status, TestCaseStatus::Success { .. }) {
            output += &defused(&printable(&description(run)));
        }
        case.system_out = (!output.is_empty()).then(|| output.into());
        case.system_err = system_err(run.logs.iter().filter(|log| log.file == "stderr.log")).map(Into::into);
    } else if !run.missing_faults.is_empty() || verdict.nemesis.is_empty() {
        // CI systems show the output of a test that passed, but few show its properties.
        case.system_out = Some(defused(&printable(&verdict.reason)).into());
    }
    document(run, case, properties(run))
}

/// A sweep is one test case too. Findings that are not violations are only part of its text.
pub(crate) fn of_sweep(
    run: &Run,
    sweep: &Sweep,
    entries: &[Entry<'_>],
) -> Result<String, quick_junit::SerializeError> {
    let verdict = &run.verdict;
    let first = run.deciding_failure();
    let record = first.map(failure::plain::text).unwrap_or_default();

    let details =
        plain::details(run, sweep, entries, Path::new(""), &Layout { is_verbose: true, ..Layout::default() });
    let description = format!(
        "{record}Tried {}.\n{details}\nrepeat: {}\n",
        crashes::tried(sweep),
        run.repeat("the run").lines("  ")
    );

    let time = Duration::from(run.end) + sweep.elapsed();
    let mut case = test_case(&cell(run).swept(), status(run, || description.clone()), time);

    let mut output = attachment(run);
    if matches!(case.status, TestCaseStatus::Success { .. }) {
        output += &defused(&printable(&description));
    }
    case.system_out = (!output.is_empty()).then(|| output.into());

    let logs = match (verdict.outcome, entries.first()) {
        (RunOutcome::Valid, _) => &[][..],
        (RunOutcome::Violation, Some(first)) => &first.logs,
        _ => &run.logs,
    };
    case.system_err = system_err(logs.iter()).map(Into::into);

    let mut properties = properties(run);
    properties.extend([
        ("states", sweep.total(|tally| tally.states).to_string()),
        ("classes", sweep.total(|tally| tally.classes).to_string()),
        ("classes_tried", sweep.total(|tally| tally.classes_tried).to_string()),
    ]);
    document(run, case, properties)
}

fn cell(Run { verdict, info, .. }: &Run) -> Cell {
    Cell::new(&verdict.target, &verdict.workload, verdict.nemesis.clone(), info.nodes.len())
}

fn attachment(run: &Run) -> String {
    let line = |report| printable(&format!("[[ATTACHMENT|{report}]]\n"));
    run.origin.report.as_ref().map(line).unwrap_or_default()
}

fn document(
    run: &Run,
    case: TestCase,
    properties: Vec<(&str, String)>,
) -> Result<String, quick_junit::SerializeError> {
    let verdict = &run.verdict;
    let time = case.time.unwrap_or_default();

    let mut suite = TestSuite::new(printable(&format!("{} × {}", verdict.target, verdict.workload)));
    suite.set_time(time);
    for (name, value) in properties {
        suite.add_property(Property::new(name, printable(&value)));
    }
    suite.add_test_case(case);
    let mut report = Report::new("shakedown");
    report.set_time(time);
    report.add_test_suite(suite);
    report.to_string()
}

/// The test case of a cell. Its name is unique among all cells, because GitLab lists test cases by their names alone.
pub(crate) fn test_case(cell: &Cell, status: TestCaseStatus, time: Duration) -> TestCase {
    let mut case = TestCase::new(printable(&format!("{} ({})", cell.words(), cell.target)), status);
    case.set_classname(printable(&format!("{}.{}", cell.target, cell.workload)));
    case.set_time(time);
    case
}

/// Adds what was found to the status of a test case.
pub(crate) fn with_finding(
    mut status: TestCaseStatus,
    kind: &str,
    message: &str,
    description: &str,
) -> TestCaseStatus {
    status
        .set_type(printable(&clip(kind, 100)))
        .set_message(printable(&clip(message, MAX_CHARACTERS)))
        .set_description(printable(description));
    status
}

fn properties(run: &Run) -> Vec<(&'static str, String)> {
    let info = &run.info;
    let mut all = vec![
        ("run_id", info.run_id.clone()),
        ("plan_id", info.plan_id.clone()),
        ("outcome", run.verdict.outcome.name().to_owned()),
        ("seed", info.seed.to_string()),
        ("target_version", info.target_version.clone()),
        ("target_digest", info.target_digest.clone()),
        ("suite_version", info.suite_version.clone()),
        ("repro", run.verdict.repro.clone()),
    ];
    all.extend(info.mutant.clone().map(|mutant| ("mutant", mutant)));
    all.extend(run.origin.build_digest.clone().map(|digest| ("build_digest", digest)));
    all.extend(MissingFault::grouped(&run.missing_faults).into_iter().map(|group| ("missing_faults", group)));
    all
}

fn status(run: &Run, description: impl FnOnce() -> String) -> TestCaseStatus {
    let verdict = &run.verdict;
    match expect::compare(&run.info.expect, verdict) {
        Some(Expectation { is_met: true, .. }) => return TestCaseStatus::success(),
        Some(Expectation { message, .. }) if verdict.outcome == RunOutcome::Valid => {
            let mut status = TestCaseStatus::non_success(NonSuccessKind::Failure);
            status.set_type("unexpected-pass").set_message(printable(&message));
            return status;
        }
        _ => {}
    }
    let outcome = verdict.outcome.name();
    let (kind, type_) = match (verdict.outcome, verdict.anomalies.first()) {
        (RunOutcome::Valid, _) => return TestCaseStatus::success(),
        (RunOutcome::Violation, first) => {
            (NonSuccessKind::Failure, first.map_or(outcome, |first| &first.kind))
        }
        _ => (NonSuccessKind::Error, outcome),
    };
    let message = match run.deciding_failure() {
        Some(failure) => joined(&[&failure.headline, failure::plain::explanation(failure)], ". "),
        None => verdict.reason.clone(),
    };
    with_finding(TestCaseStatus::non_success(kind), type_, &message, &description())
}

fn description(run: &Run) -> String {
    let verdict = &run.verdict;
    let mut out: String =
        run.failures.iter().take(MAX_ANOMALIES).map(|failure| describe(run, failure)).collect();
    out += &more(run.failures.len(), MAX_ANOMALIES, "in report.html");

    for missing in verdict.coverage.missing.iter().filter(|_| verdict.outcome != RunOutcome::Violation) {
        let _ = writeln!(out, "missing coverage: {}", clip(missing, MAX_CHARACTERS));
    }
    if errors::are_needed(verdict) {
        out += &Errors::of(&run.history).lines(None);
    }
    let concerns = |check: &&CheckResult| {
        verdict.outcome != RunOutcome::Violation || check.outcome == CheckOutcome::Violation
    };
    let checks = verdict.checks.iter().filter(concerns);
    for (check, note) in checks.filter_map(|check| Some((check, check.note.as_ref()?))) {
        let _ = writeln!(out, "{}: {}", check.name, clip(note, MAX_CHARACTERS));
    }
    format!("{out}repeat: {}\n", run.repeat("the run").lines("  "))
}

/// A record, and the details for which it has no room: a long proof, or the output of a command.
fn describe(run: &Run, failure: &Failure) -> String {
    let is_of_command = covers(FAILED, &failure.symptom.kind);
    let mut short = Failure { explanation: clip(&failure.explanation, MAX_CHARACTERS), ..failure.clone() };
    short.log.retain(|_| !is_of_command);
    let mut out = failure::plain::text(&short);

    let anomaly = run.verdict.anomalies.iter().find(|anomaly| anomaly.id == failure.id);
    let operations = match anomaly {
        Some(anomaly) if failure.omitted_operations > 0 => anomaly.operations.clone(),
        _ => Vec::from_iter(failure.proof.iter().filter(|_| is_of_command).map(|one| one.index)),
    };
    for index in operations.iter().take(MAX_OPERATIONS) {
        let line = run.operation(*index).as_ref().map(OpRow::of).map(|row| {
            let OpRow { process, node, key, function, input, output, outcome, start, end, .. } = row;
            format!(
                "process {process} {node} {key}: {function} {input} -> {output} [{outcome}] {start} .. {end}"
            )
        });
        let _ = writeln!(out, "  #{index} {}", line.as_deref().unwrap_or("(missing from the history)"));

        if let Some(execution) = run.operation(*index).as_ref().and_then(Execution::of) {
            out += &execution.last_lines(MAX_OUTPUT_LINES, "    | ");
        }
    }
    out + &prefixed("  ", &more(operations.len(), MAX_OPERATIONS, "in report.html")) + "\n"
}

/// The last lines of logs, if there are any. All logs have an equal share of the limit.
fn system_err<'a>(logs: impl Iterator<Item = &'a Log>) -> Option<String> {
    let logs: Vec<_> = logs.filter(|log| !log.tail.is_empty()).collect();
    let share = MAX_SYSTEM_ERR_BYTES / logs.len().max(1);
    let mut out = String::new();
    for log in logs {
        let _ = writeln!(out, "== {} {} (last lines)", log.node, log.file);
        let mut size = 0;
        let fitting = log.tail.iter().rev().take_while(|line| {
            size += line.len() + 1;
            size <= share
        });
        out.extend(log.tail[log.tail.len() - fitting.count()..].iter().flat_map(|line| [line, "\n"]));
    }
    (!out.is_empty()).then(|| defused(&printable(&out)))
}
