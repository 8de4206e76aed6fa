//! `junit.xml` of a campaign: one test suite per target and one test case per cell, whose names never change. Seeds are properties.
//! A further suite has one test case per bug, which keeps its name when the bug appears in other cells.
//!
//! GitLab links to a file that the output of a failed test case names as `[[ATTACHMENT|path]]`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;

use campaign::{Comparison, Gone, Row, RunSymptom, Status, Summary, by_cell, group_by};
use history::MissingFault;
use quick_junit::{NonSuccessKind, Property, Report, SerializeError, TestCase, TestCaseStatus, TestSuite};

use super::entries::{entries, findings};
use super::finding::{Finding, Topic, Words, repeat};
use super::{answer, exploration};
use crate::failure::plain;
use crate::junit::{test_case, with_finding};
use crate::text::{clip, joined, more, prefixed, printable};

/// How many runs a test case describes.
const MAX_RUNS: usize = 10;
/// The maximum length of a message, in characters.
const MAX_CHARACTERS: usize = 2000;

pub(super) fn render(summary: &Summary, place: &str) -> Result<String, SerializeError> {
    let findings = findings(summary, summary.plan.explores());
    let mut report = Report::new(printable(&summary.plan.campaign));
    for (target, rows) in group_by(&summary.runs, |row| &row.planned.cell.target) {
        let mut suite = TestSuite::new(printable(target));
        suite.set_time(time(&rows));
        suite.add_property(Property::new("plan", summary.plan.digest.clone()));
        if let Some(build) = summary.plan.builds.get(target) {
            suite.add_property(Property::new("target_digest", build.clone()));
        }
        for (name, value) in &summary.plan.about {
            suite.add_property(Property::new(printable(name), printable(value)));
        }
        suite.add_test_cases(by_case(rows, &findings).into_values().map(|rows| case(rows, &findings, place)));
        report.add_test_suite(suite);
    }
    let bugs = bug_cases(summary);
    if !bugs.is_empty() {
        let mut suite = TestSuite::new("bugs");
        suite.add_test_cases(bugs);
        report.add_test_suite(suite);
    }
    if let Some(comparison) = &summary.comparison {
        let mut suite = TestSuite::new("baseline");
        suite.add_test_cases(baseline_cases(summary, comparison));
        report.add_test_suite(suite);
    }
    if !summary.plan.missing_faults.is_empty() {
        let mut suite = TestSuite::new("missing faults");
        suite.add_test_cases(summary.plan.missing_faults.iter().map(missing_case));
        report.add_test_suite(suite);
    }
    if summary.plan.explores() {
        let mut suite = TestSuite::new("exploration");
        suite.add_test_case(coverage_case(summary));
        report.add_test_suite(suite);
    }
    report.to_string()
}

/// The runs of each cell, by its name. All runs with a bug of an exploration belong to the cell of the smallest one.
fn by_case<'a>(rows: Vec<&'a Row>, findings: &[Finding<'a>]) -> BTreeMap<&'a str, Vec<&'a Row>> {
    let target = &rows[0].planned.cell.target;
    let shows_bug = |row: &Row| {
        let has_failed =
            row.result.as_ref().is_some_and(|result| Status::of_code(result.code) == Status::Failed);
        row.planned.step.is_some() && has_failed
    };
    let mut cases = by_cell(rows.into_iter().filter(|row| !shows_bug(row)));

    for bug in findings.iter().filter(|one| matches!(one.topic, Topic::Runs(_))) {
        if shows_bug(bug.rows[0]) && bug.rows[0].planned.cell.target == *target {
            let case = cases.entry(bug.cell).or_default();
            let listed = BTreeSet::from_iter(case.iter().map(|row| row.planned.run));
            case.extend(bug.rows.iter().filter(|row| !listed.contains(&row.planned.run)));
        }
    }
    cases
}

/// A bug that is known in some cells has several entries. The first is the worst.
fn bug_cases(summary: &Summary) -> Vec<TestCase> {
    let mut listed = BTreeSet::new();
    let mut cases = Vec::new();
    for entry in entries(summary) {
        let Some(bug) = entry.bug.filter(|bug| listed.insert(&bug.id)) else { continue };
        let mut case = TestCase::new(printable(&format!("bug {}", bug.id)), bug_status(&entry));
        case.set_classname(printable(&format!("{}.bugs", bug.target)));
        cases.push(case);
    }
    cases
}

fn bug_status(entry: &Finding<'_>) -> TestCaseStatus {
    let Words { kind, title, since, seen, last_pass, sentence, proofs, .. } = &entry.words;
    let (status, state) = match entry.topic {
        Topic::Gone(Gone::Fixed) => return TestCaseStatus::success(),
        Topic::Gone(gone) => (TestCaseStatus::skipped(), gone.name()),
        _ => (of_status(entry.occurrences[0].status), since.as_str()),
    };

    let facts = joined(&[title, state, seen, last_pass], ", ");
    let message = format!("{facts}. {}", if proofs.is_empty() { sentence } else { proofs });
    with_finding(status, kind, &message, &description(&entry.occurrences, ""))
}

/// One for the upgrade of each target, and one for each limit of its speed.
fn baseline_cases(summary: &Summary, comparison: &Comparison) -> Vec<TestCase> {
    let case = |name: String, (status, message): (Status, String)| {
        let status = match status {
            Status::Passed => TestCaseStatus::success(),
            _ => with_finding(of_status(status), "baseline", &message, ""),
        };
        TestCase::new(printable(&name), status)
    };

    let targets = summary.plan.baselines.keys();
    let mut cases = Vec::from_iter(
        targets.map(|target| case(format!("upgrade of {target}"), answer::upgrade(summary, target))),
    );
    for speed in &comparison.speeds {
        let Some(limit) = summary.plan.limits.get(&speed.measure) else { continue };
        cases.push(case(
            format!("{} of {}", speed.measure, speed.target),
            (speed.status(*limit), answer::change(summary, speed)),
        ));
    }
    cases
}

fn of_status(status: Status) -> TestCaseStatus {
    match status {
        Status::Known | Status::LowCoverage => TestCaseStatus::skipped(),
        Status::Failed => TestCaseStatus::non_success(NonSuccessKind::Failure),
        _ => TestCaseStatus::non_success(NonSuccessKind::Error),
    }
}

fn coverage_case(summary: &Summary) -> TestCase {
    let gaps =
        super::interruption(summary).into_iter().chain(summary.gaps().into_iter().map(|gap| gap.sentence()));
    let gaps = Vec::from_iter(gaps).join(" ");
    let extent = exploration::extent(&summary.tried);
    let status = match gaps.is_empty() {
        true => TestCaseStatus::success(),
        false => with_finding(TestCaseStatus::non_success(NonSuccessKind::Error), "coverage", &gaps, &extent),
    };
    TestCase::new("coverage of the night", status)
}

/// The test case in place of the cells of a fault that the machine cannot apply.
fn missing_case(MissingFault { fault, cause, fix, required }: &MissingFault) -> TestCase {
    let status = match required {
        true => TestCaseStatus::non_success(NonSuccessKind::Error),
        false => TestCaseStatus::skipped(),
    };
    TestCase::new(printable(fault), with_finding(status, "missing-fault", cause, fix))
}

/// The test case of a cell, which describes its worst runs. Its output has their reports, and the failures that are gone.
fn case(mut rows: Vec<&Row>, findings: &[Finding<'_>], place: &str) -> TestCase {
    let (cell, time) = (&rows[0].planned.cell, time(&rows));
    let found = || findings.iter().filter(|finding| finding.cell == cell.name);
    let first = found().find(|finding| matches!(finding.topic, Topic::Runs(_)));
    let worst = first.map_or(Status::Passed, |finding| finding.occurrences[0].status);
    rows.retain(|row| row.status <= worst);

    let is_failure = |one: &&Finding<'_>| {
        one.is_doubt() || matches!(one.topic, Topic::Runs(Status::Failed | Status::Known))
    };
    let others: String = found().skip(1).filter(is_failure).map(other_kind).collect();
    let status = first.map_or_else(TestCaseStatus::success, |finding| status(finding, &others));
    let (mut case, mut output) = (test_case(cell, status, time), String::new());
    for row in rows.iter().take(MAX_RUNS) {
        case.add_property(Property::new("seed", row.planned.seed.to_string()));
        if let Some(report) = row.report().filter(|_| worst != Status::Passed) {
            let _ = writeln!(output, "[[ATTACHMENT|{}]]", Path::new(place).join(report).display());
        }
    }
    let results = rows.iter().take(MAX_RUNS).filter_map(|row| row.result.as_ref());
    for group in MissingFault::grouped(results.flat_map(|result| &result.missing_faults)) {
        let _ = writeln!(output, "tested without {group}");
    }
    for Finding { topic, words, .. } in found() {
        if let Topic::Gone(gone) = topic {
            let _ = writeln!(output, "{}: {}, {}", gone.name(), words.title, words.sentence);
        }
    }
    case.system_out = (!output.is_empty()).then(|| printable(&output).into());
    case
}

fn time(rows: &[&Row]) -> Duration {
    let seconds = rows.iter().filter_map(|row| Some(row.result.as_ref()?.seconds.max(0.0))).sum();
    Duration::try_from_secs_f64(seconds).unwrap_or_default()
}

/// A line about a symptom that the message of the test case does not describe.
fn other_kind(finding: &Finding<'_>) -> String {
    let Words { title, since, seen, .. } = &finding.words;
    let known = if finding.topic == Topic::Runs(Status::Known) { "known" } else { "" };
    let seed = format!("seed {}", finding.rows[0].planned.seed);
    let facts = joined(&[known, since, seen, &seed], "; ");
    format!("also {title} ({facts}): {}\n", finding.message(MAX_CHARACTERS))
}

/// The status of runs that did not pass. The lines about `others` follow those of the first run.
fn status(Finding { words, occurrences, .. }: &Finding<'_>, others: &str) -> TestCaseStatus {
    let status = of_status(occurrences[0].status);
    let message = format!("{}: {}", joined(&[&words.since, &words.seen], "; "), words.sentence);
    with_finding(status, &words.kind, &clip(&message, MAX_CHARACTERS), &description(occurrences, others))
}

fn description(occurrences: &[RunSymptom<'_>], mut others: &str) -> String {
    let mut text = String::new();
    let mut described = BTreeSet::new();
    for one in occurrences.iter().take(MAX_RUNS) {
        let row = one.row;
        let test = if checker::symptom::can_have_name(&one.symptom.kind) {
            prefixed(", ", &one.symptom.name)
        } else {
            String::new()
        };

        // The smallest run of each symptom has its whole record.
        let record = one.record().filter(|_| described.insert(&one.symptom));
        let evidence = record.map_or_else(|| clip(&one.sentence(), MAX_CHARACTERS) + "\n", plain::text);
        let _ = write!(text, "seed {}{test}: {evidence}", row.planned.seed);

        let _ = writeln!(text, "  repeat: {}", repeat(row).lines("    "));
        text.extend(row.report().map(|report| format!("  report: {report}\n")));
        let commands =
            record.iter().flat_map(|record| record.commands.logs.iter().chain(&record.commands.start));
        text.extend(commands.map(|command| format!("  in the directory of that report: {command}\n")));
        text += std::mem::take(&mut others);
    }
    text + &more(occurrences.len(), MAX_RUNS, "in summary.json")
}
