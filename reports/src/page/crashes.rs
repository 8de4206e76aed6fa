//! `report.html` of a crash sweep: the findings by standing, the tried states, and the recording.

use askama::Template;
use checker::RunOutcome;
use history::RunPaths;
use internal::crash::{FileOperation, Survival};
use internal::lists::distinct;
use judge::crash_test::Sweep;
use judge::incident::Standing;

use super::Page;
use super::anomaly::{self, AnomalyView};
use super::context::{self, Fact};
use crate::conclusion::Conclusion;
use crate::crashes::entry::{Entry, Section};
use crate::crashes::file_operations::{self, Row};
use crate::crashes::plain;
use crate::errors::Errors;
use crate::load::Run;
use crate::logs::Log;
use crate::text::{self, by_outcome, plural, printable};
use crate::{expect, why};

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
    /// The violation that the first screen shows.
    first: Option<&'a Entry<'a>>,
    configuration: Vec<Fact>,
    /// The logs of the first recording, if they may explain why there is no result.
    logs: Vec<&'a Log>,
}

/// The findings of one section.
struct Group<'a> {
    section: Section,
    findings: Vec<(&'a Entry<'a>, AnomalyView<'a>)>,
}

impl Group<'_> {
    /// `2 findings: lost write, crash`.
    fn line(&self) -> String {
        let names = distinct(self.findings.iter().map(|(entry, _)| text::clip(entry.anomaly.name(), 60)));
        format!("{}: {}", plural(self.findings.len(), "finding"), names.join(", "))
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
    let mut groups = groups(entries);
    let has_result = matches!(verdict.outcome, RunOutcome::Valid | RunOutcome::Violation);
    let logs = Vec::from_iter(run.logs.iter().filter(|log| !has_result && !log.tail.is_empty()));

    let errors = Errors::of(&run.history);
    let conclusion = Conclusion::of_sweep(run, sweep, &errors);
    let mut page = Page::new(verdict, conclusion, why::of_sweep(run, sweep, &errors));
    page.title = format!("{}: crash states of {}, seed {}", page.outcome, verdict.target, verdict.seed);
    page.promise.clone_from(&run.origin.promise);
    page.expectation = expect::compare(&run.info.expect, verdict);
    page.failure = run.deciding_failure();
    page.facts = context::system(run);
    page.problems = &run.problems;
    page.commands.push(("Repeat", run.repeat(super::THIS_PAGE)));

    let violations = groups.first_mut().filter(|group| group.section == Section::of(Standing::Violation));
    let first = violations.and_then(|group| group.findings.first_mut()).map(|(entry, view)| {
        page.take_proof(view);
        page.commands.extend(
            entry.start(run, &entry.finding.directory, super::THIS_PAGE).map(|start| ("Server", start)),
        );
        *entry
    });

    let mut configuration = vec![
        Fact::new("Time", plain::effort(sweep)),
        Fact::new("Recorded operations", by_outcome(sweep.operations)),
    ];
    configuration.extend(context::environment(run));
    Ok(printable(&SweepPage { page, dir, run, sweep, groups, first, configuration, logs }.render()?))
}

impl SweepPage<'_> {
    fn untested(&self) -> Vec<String> {
        let notes = crate::untested::of(self.run).into_iter().map(|note| note.text);
        self.sweep.untested.iter().cloned().chain(notes).collect()
    }

    /// Whether the first screen has the file operations of a finding. Those before a crash that did no harm explain nothing.
    fn shows_cut_first(&self, entry: &Entry<'_>) -> bool {
        entry.finding.second_crash.is_none() && self.first.is_some_and(|first| std::ptr::eq(first, entry))
    }
}

fn groups<'a>(entries: &'a [Entry<'a>]) -> Vec<Group<'a>> {
    let mut groups: Vec<Group<'a>> = Vec::new();
    for (position, entry) in entries.iter().enumerate() {
        let section = Section::of(entry.finding.standing);
        let finding = (entry, anomaly::of_finding(entry, position));

        match groups.last_mut().filter(|group| group.section == section) {
            Some(group) => group.findings.push(finding),
            None => groups.push(Group { section, findings: vec![finding] }),
        }
    }
    groups
}
