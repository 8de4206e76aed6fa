//! `junit.xml` of a campaign: one test suite per target and one test case per cell, whose names never change. Seeds are properties.
//!
//! GitLab links to a file that the output of a failed test case names as `[[ATTACHMENT|path]]`.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;

use quick_junit::{NonSuccessKind, Property, Report, SerializeError, TestCase, TestCaseStatus, TestSuite};

use super::gone::GoneFailure;
use super::group::{Group, repro, sentence};
use super::{Row, Status, Summary};
use crate::junit::{test_case, with_finding};
use crate::text::{clip, printable};

/// How many runs a test case describes.
const MAX_RUNS: usize = 10;
/// The maximum length of a message, in characters.
const MAX_CHARACTERS: usize = 2000;

/// The text of `junit.xml`.
pub(super) fn render(summary: &Summary, place: &str) -> Result<String, SerializeError> {
    let mut targets: BTreeMap<&str, BTreeMap<&str, Vec<&Row>>> = BTreeMap::new();
    for row in &summary.runs {
        let cell = &row.planned.cell;
        targets.entry(&cell.target).or_default().entry(&cell.name).or_default().push(row);
    }
    let findings = Findings::of(summary, place);
    let mut report = Report::new(printable(&summary.plan.campaign));
    for (target, cells) in targets {
        let mut suite = TestSuite::new(printable(target));
        suite.set_time(time(cells.values().flatten().copied()));
        suite.add_property(Property::new("plan", summary.plan.digest.clone()));
        if let Some(build) = summary.plan.builds.get(target) {
            suite.add_property(Property::new("target_digest", build.clone()));
        }
        for (name, value) in &summary.plan.about {
            suite.add_property(Property::new(printable(name), printable(value)));
        }
        suite.add_test_cases(cells.values().map(|rows| findings.case(rows)));
        report.add_test_suite(suite);
    }
    report.to_string()
}

/// What was found in each cell, by its name.
struct Findings<'a> {
    /// The worst finding.
    groups: BTreeMap<&'a str, Group<'a>>,
    gone: Vec<GoneFailure<'a>>,
    place: &'a str,
}

impl<'a> Findings<'a> {
    fn of(summary: &'a Summary, place: &'a str) -> Self {
        let mut groups = BTreeMap::new();
        for group in Status::ALL.iter().flat_map(|status| Group::all(summary, *status)) {
            groups.entry(group.first().planned.cell.name.as_str()).or_insert(group);
        }
        Self { groups, gone: GoneFailure::all(summary), place }
    }

    fn case(&self, rows: &[&Row]) -> TestCase {
        let cell = &rows[0].planned.cell;
        let worst = rows.iter().map(|row| row.status).min().unwrap_or(Status::Passed);
        let those: Vec<&Row> = rows.iter().copied().filter(|row| row.status == worst).collect();
        let status = self.groups.get(cell.name.as_str()).map(|group| status(group, &those));
        let status = status.unwrap_or_else(TestCaseStatus::success);
        let mut case = test_case(cell, status, time(rows.iter().copied()));
        let seeds = those.iter().take(MAX_RUNS).map(|row| row.planned.seed.to_string());
        seeds.for_each(|seed| _ = case.add_property(Property::new("seed", seed)));
        let output = self.output(&cell.name, worst, &those);
        if !output.is_empty() {
            case.set_system_out(printable(&output));
        }
        case
    }

    /// The reports of runs that did not pass, and failures that are gone, one a line.
    fn output(&self, cell: &str, status: Status, rows: &[&Row]) -> String {
        let report = |row: &&Row| {
            let directory = row.result.as_ref()?.directory.as_ref()?;
            let report = Path::new(self.place).join(directory).join("report.html");
            Some(format!("[[ATTACHMENT|{}]]\n", report.display()))
        };
        let reports = rows.iter().filter(|_| status != Status::Passed).take(MAX_RUNS).filter_map(report);
        let gone = self.gone.iter().filter(|entry| entry.failure.cell == cell);
        let gone =
            gone.map(|entry| format!("{}: {}, {}\n", entry.gone.name(), entry.failure.name(), entry.words));
        reports.chain(gone).collect()
    }
}

fn time<'a>(rows: impl Iterator<Item = &'a Row>) -> Duration {
    let seconds = rows.filter_map(|row| row.result.as_ref()).map(|result| result.seconds.max(0.0)).sum();
    Duration::try_from_secs_f64(seconds).unwrap_or_default()
}

/// The status of the worst runs.
fn status(group: &Group<'_>, rows: &[&Row]) -> TestCaseStatus {
    let status = match group.first().status {
        Status::Passed => return TestCaseStatus::success(),
        Status::Known => TestCaseStatus::skipped(),
        Status::Failed => TestCaseStatus::non_success(NonSuccessKind::Failure),
        _ => TestCaseStatus::non_success(NonSuccessKind::Error),
    };
    let since = group.since().map_or_else(String::new, |since| format!("{since}; "));
    let message = format!("{since}{}: {}", group.share(), group.sentence());
    with_finding(status, group.kind(), &clip(&message, MAX_CHARACTERS), &description(rows))
}

fn description(rows: &[&Row]) -> String {
    let mut text = String::new();
    for row in rows.iter().take(MAX_RUNS) {
        let _ = writeln!(text, "seed {}: {}", row.planned.seed, clip(&sentence(row), MAX_CHARACTERS));
        let _ = writeln!(text, "  repeat: {}", repro(row));
        if let Some(directory) = row.result.as_ref().and_then(|result| result.directory.as_ref()) {
            let _ = writeln!(text, "  report: {directory}/report.html");
        }
    }
    if rows.len() > MAX_RUNS {
        let _ = writeln!(text, "… and {} more runs", rows.len() - MAX_RUNS);
    }
    text
}
