//! Runs with the same finding, which reports show as one entry.

use std::collections::BTreeMap;

use checker::RunOutcome;
use checker::run_health::NOT_STARTED;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::past::{Failure, UNEXPECTED_PASS, by_cell};
use super::{Build, Row, Status, Summary};
use crate::text::{clip, commit, plural};

/// How the last sentence about a violation begins. It refers to operations that only the report of the run lists.
const LISTED: &str = ". No order of the ";

/// Runs of one cell with the same status and the same first anomaly.
#[derive(Debug)]
pub(crate) struct Group<'a> {
    /// The runs, in the order of the plan. There is at least one.
    pub(crate) rows: Vec<&'a Row>,
    /// All planned runs of the cell.
    pub(crate) planned: usize,
    /// What the last campaigns found, if there are earlier ones.
    failure: Option<&'a Failure>,
}

impl<'a> Group<'a> {
    /// The groups of a status: the new ones first, and otherwise in the order of the plan.
    pub(crate) fn all(summary: &'a Summary, status: Status) -> Vec<Self> {
        let planned = by_cell(&summary.runs);
        let mut positions: BTreeMap<(&str, &str), usize> = BTreeMap::new();
        let mut groups: Vec<Self> = Vec::new();
        for row in summary.with(status) {
            let cell = row.planned.cell.name.as_str();
            let position = *positions.entry((cell, kind(row))).or_insert(groups.len());
            if position == groups.len() {
                let failure = summary.plan.past.failure(cell, kind(row)).filter(|_| summary.has_earlier());
                groups.push(Self { rows: Vec::new(), planned: planned[cell].len(), failure });
            }
            groups[position].rows.push(row);
        }
        groups.sort_by_key(|group| !group.is_new());
        groups
    }

    /// Whether no earlier campaign had it.
    pub(crate) fn is_new(&self) -> bool {
        self.failure.is_some_and(|failure| failure.is_new)
    }

    /// `new`, or `since 2026-12-22, 2 nights`.
    pub(crate) fn since(&self) -> Option<String> {
        let failure = self.failure?;
        Some(match failure.nights {
            _ if failure.is_new => "new".to_owned(),
            0 | 1 => format!("since {}", failure.since),
            nights => format!("since {}, {nights} nights", failure.since),
        })
    }

    /// When its cell passed last, and with which build.
    pub(crate) fn last_pass(&self, summary: &Summary) -> Option<String> {
        let failure = self.failure?;
        let passed = summary.plan.past.passed.get(&failure.cell).map(|date| {
            let nights = summary.plan.nights.iter().rev().skip(1);
            let commit = nights.filter(|night| night.date == *date).map(|night| commit(&night.commit)).next();
            let commit = commit.filter(|commit| !commit.is_empty());
            format!("passed on {date}{}", commit.map_or_else(String::new, |commit| format!(" with {commit}")))
        });
        let fixed = failure.fixed_before.map(|date| format!("counted as fixed since {date}"));
        let words: Vec<String> = fixed.into_iter().chain(passed).collect();
        (!words.is_empty()).then(|| words.join(", "))
    }

    /// The first run.
    pub(crate) fn first(&self) -> &'a Row {
        self.rows[0]
    }

    /// The kind of the failure that the sentence describes, or the status.
    pub(crate) fn kind(&self) -> &'a str {
        kind(self.first())
    }

    /// The same in words.
    pub(crate) fn title(&self) -> &'a str {
        let title = self.first().result.as_ref().and_then(|result| result.title.as_deref());
        title.filter(|title| !title.is_empty()).unwrap_or_else(|| self.kind())
    }

    /// What happened, in one sentence.
    pub(crate) fn sentence(&self) -> String {
        sentence(self.first())
    }

    /// The sentence in at most so many characters, and whether a build that did not start had started before.
    pub(crate) fn message(&self, summary: &Summary, limit: usize) -> String {
        let mut message = clip(&self.sentence(), limit);
        if let Some(started) = started_before(summary, self.first()) {
            let stop = if message.ends_with(['.', '…']) { "" } else { "." };
            message += &format!("{stop} {started}");
        }
        message
    }

    /// `2 of 5 runs`.
    pub(crate) fn share(&self) -> String {
        share(self.rows.len(), self.planned)
    }
}

/// `2 of 5 runs`.
pub(crate) fn share(some: usize, all: usize) -> String {
    format!("{some} of {}", plural(all, "run"))
}

fn kind(row: &Row) -> &str {
    match &row.result {
        Some(result) if result.outcome == RunOutcome::Violation => {
            result.kind.as_ref().or(result.kinds.first()).map_or("violation", String::as_str)
        }
        Some(_) if row.status == Status::Failed => UNEXPECTED_PASS,
        Some(result) if row.status == Status::Infrastructure && result.kind.is_some() => {
            result.kind.as_deref().unwrap_or_default()
        }
        _ => row.status.name(),
    }
}

/// What happened in a run, in one sentence.
pub(crate) fn sentence(row: &Row) -> String {
    match &row.result {
        None => "There is no result.".to_owned(),
        Some(result) if row.status == Status::Failed && result.outcome != RunOutcome::Violation => {
            format!("Expected {}, but no violation was found.", row.planned.expect)
        }
        Some(result) => match result.reason.rsplit_once(LISTED) {
            Some((before, _)) => format!("{before}."),
            None => result.reason.clone(),
        },
    }
}

/// Whether the build of a run whose nodes did not start had started before.
fn started_before(summary: &Summary, row: &Row) -> Option<String> {
    let result = row.result.as_ref().filter(|result| result.kind.as_deref() == Some(NOT_STARTED))?;
    let started = summary.plan.past.started.get(&row.planned.cell.target)?;
    let build = Build::of(&row.planned, result, summary.plan.commit());
    Some(started.compared_with(&build, Some(summary.plan.date)))
}

/// The command that repeats a run.
pub(crate) fn repro(row: &Row) -> String {
    match &row.result {
        Some(result) if !result.repro.is_empty() => result.repro.clone(),
        _ => format!("shakedown run {}", row.planned.arguments.join(" ")),
    }
}

/// The report of a run relative to `index.html`, as a URL.
pub(crate) fn report_url(row: &Row) -> Option<String> {
    let directory = row.result.as_ref()?.directory.as_ref()?;
    const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'/');
    Some(format!("{}/report.html", utf8_percent_encode(directory, ENCODED)))
}
