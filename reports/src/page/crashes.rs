//! `report.html` of a crash sweep: the findings by standing, the tried states, and the recording.

use askama::Template;
use checker::RunOutcome;
use history::RunPaths;
use internal::crash::{FileOperation, Survival};

use super::anomaly::{self, AnomalyView};
use super::context::{self, Fact};
use super::{Page, why};
use crate::crashes::entry::Entry;
use crate::crashes::file_operations::{self, Row};
use crate::crashes::{Standing, Sweep, plain};
use crate::errors::Errors;
use crate::expect;
use crate::load::Run;
use crate::logs::Log;
use crate::text::{self, by_outcome, plural, printable, wall};

/// The bar of a file operation has so many cells, each so many pixels wide.
const BAR_CELLS: usize = 16;
const CELL_PIXELS: usize = 5;
/// How many of the last lines of a finding's log are shown at once.
const OPEN_LINES: usize = 10;

#[derive(Template)]
#[template(path = "crashes.html")]
struct SweepPage<'a> {
    page: Page<'a>,
    dir: &'a RunPaths,
    run: &'a Run,
    sweep: &'a Sweep,
    groups: Vec<Group<'a>>,
    /// The logs of the first recording, if they may explain why there is no result.
    logs: Vec<&'a Log>,
}

/// The findings of one standing.
struct Group<'a> {
    standing: Standing,
    findings: Vec<(&'a Entry<'a>, AnomalyView<'a>)>,
}

impl Group<'_> {
    fn anchor(&self) -> &'static str {
        match self.standing {
            Standing::Violation => "anomalies",
            Standing::Unconfirmed => "unconfirmed",
            Standing::FirstStart => "first-start",
            Standing::Allowed => "allowed",
        }
    }
}

/// A part of the bar of a file operation, in pixels.
struct Segment {
    x: usize,
    width: usize,
    is_lost: bool,
}

fn segments(operation: &FileOperation) -> Vec<Segment> {
    let mut segments = Vec::new();
    let mut x = 0;
    for cells in file_operations::lost_cells(operation, BAR_CELLS).chunk_by(PartialEq::eq) {
        let width = cells.len() * CELL_PIXELS;
        segments.push(Segment { x, width, is_lost: cells[0] });
        x += width;
    }
    segments
}

/// The lines of a log that are folded, and those that are shown at once.
fn folded(log: &Log) -> (&[String], &[String]) {
    log.tail.split_at(log.tail.len().saturating_sub(OPEN_LINES))
}

pub(crate) fn render(
    dir: &RunPaths,
    run: &Run,
    sweep: &Sweep,
    entries: &[Entry<'_>],
) -> askama::Result<String> {
    let verdict = &run.verdict;
    let groups = groups(entries);
    let has_result = matches!(verdict.outcome, RunOutcome::Valid | RunOutcome::Violation);
    let logs = Vec::from_iter(run.logs.iter().filter(|log| !has_result && !log.tail.is_empty()));

    let mut page = Page {
        title: format!(
            "{}: crash states of {}, seed {}",
            verdict.outcome.name(),
            verdict.target,
            verdict.seed
        ),
        promise: run.origin.promise.clone(),
        expectation: expect::compare(&run.info.expect, verdict),
        facts: facts(run, sweep),
        repeat: "Record and sweep again",
        repro: &verdict.repro,
        problems: &run.problems,
        more_anomalies: &[],
        ..Page::new(verdict, Vec::new(), why::of_sweep(run, sweep, &Errors::of(&run.history)))
    };

    page.sections.extend(groups.iter().map(|group| (group.anchor(), group.standing.heading())));
    page.sections.push(("states", "Crash states"));
    page.sections.extend((!sweep.steps.is_empty()).then_some(("recording", "Recording")));
    page.sections.extend((!logs.is_empty()).then_some(("logs", "Logs")));
    page.sections.push(("environment", "Environment and files"));

    Ok(printable(&SweepPage { page, dir, run, sweep, groups, logs }.render()?))
}

fn groups<'a>(entries: &'a [Entry<'a>]) -> Vec<Group<'a>> {
    let mut groups: Vec<Group<'a>> = Vec::new();
    for (position, entry) in entries.iter().enumerate() {
        let standing = entry.finding.standing;
        let finding = (entry, anomaly::of_finding(entry, position));

        match groups.last_mut().filter(|group| group.standing == standing) {
            Some(group) => group.findings.push(finding),
            None => groups.push(Group { standing, findings: vec![finding] }),
        }
    }
    groups
}

fn facts(run: &Run, sweep: &Sweep) -> Vec<Fact> {
    let info = &run.info;
    let violations = sweep.violations().count();
    let findings = match sweep.findings.len() - violations {
        0 => plural(violations, "violation"),
        others => format!("{}, {} listed apart", plural(violations, "violation"), plural(others, "failure")),
    };

    let mut facts = vec![Fact::new("Target", context::target(info))];
    facts.extend(info.mutant.as_ref().map(|mutant| Fact::new("Mutant", mutant)));
    facts.extend(context::about(&run.origin.about, run.origin.campaign.as_ref()));
    facts.extend([
        Fact::new("Findings", findings),
        Fact::new("Tried", sweep.tried()),
        Fact::new("Time", plain::effort(sweep)),
        Fact::new("Workload", &info.workload),
        Fact::new("Recorded operations", by_outcome(sweep.operations)),
        Fact::new("Seed", info.seed.to_string()),
        Fact::new("Nodes", Vec::from_iter(info.nodes.iter().map(|node| node.0.as_str())).join(", ")),
        Fact::new("Started", wall(info.started_wall_ms)),
    ]);
    facts
}
