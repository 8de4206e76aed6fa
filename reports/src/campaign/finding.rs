//! What a campaign found. Every report of a campaign is a list of these findings in its own format.

use checker::RunOutcome;
use checker::run_health::NOT_STARTED;
use history::sorting::sort_by_key;

use super::past::{Failure, UNEXPECTED_PASS};
use super::summary::{by_cell, group_by};
use super::{Build, Cell, Gone, Row, RunResult, Status, Summary};
use crate::text::{clip, joined, plural};

const NEW: &str = "new";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Topic {
    /// Runs of one cell with this status and the same first anomaly.
    Runs(Status),
    /// A failure of earlier campaigns that no run of this one had.
    Gone(Gone),
    /// A run with several results that differ.
    Ambiguous,
}

/// An entry of a report.
pub(crate) struct Finding<'a> {
    pub(crate) topic: Topic,
    pub(crate) cell: &'a Cell,
    /// The runs, in the order of the plan. A failure that is gone has the run with the seed that had failed, if there is one.
    pub(crate) rows: Vec<&'a Row>,
    pub(crate) words: Words<'a>,
}

/// The description of a finding. What does not apply is empty.
#[derive(Default)]
pub(crate) struct Words<'a> {
    /// The kind of the failure that the sentence describes, or the status.
    pub(crate) kind: &'a str,
    /// The same in words.
    pub(crate) title: &'a str,
    /// `new`, or `since 2026-12-22, 2 nights`.
    pub(crate) since: String,
    /// `2 of 5 runs`, or `last on 2026-12-21` if it is gone.
    pub(crate) seen: String,
    /// When its cell passed last, and with which build.
    pub(crate) last_pass: String,
    /// What happened, in one sentence.
    pub(crate) sentence: String,
    /// Whether a build that did not start had started before.
    started: Option<String>,
}

/// All findings by topic: the new ones first, and otherwise in the order of the plan.
pub(crate) fn findings(summary: &Summary) -> Vec<Finding<'_>> {
    let (plan, cells) = (&summary.plan, by_cell(&summary.runs));
    let mut found = Vec::new();
    for all in cells.values() {
        for rows in group_by(all.iter().copied(), |row| row.status.name()).into_values() {
            let kinds = group_by(rows.into_iter().filter(|row| row.status != Status::Passed), kind);
            found.extend(kinds.into_values().map(|rows| Finding::of_runs(summary, rows, all.len())));
        }
    }
    sort_by_key(&mut found, |finding| (finding.topic, !finding.is_new(), finding.rows[0].planned.run));

    let mut gone = plan.past.gone(plan.commit(), &summary.runs);
    sort_by_key(&mut gone, |(_, gone, _)| *gone);
    for (failure, gone, sentence) in gone {
        let all = &cells[failure.cell.as_str()];
        let cell = &all[0].planned.cell;
        // A fixed failure is reported once, and a known one has a list of its own.
        let is_news = gone != Gone::Fixed || failure.fixed == Some(plan.date);
        if is_news && plan.known(cell, &failure.kind).next().is_none() {
            let rows = all.iter().copied().filter(|row| failure.repeated_by(row).is_some()).take(1).collect();
            let seen = format!("last on {}", failure.last);
            let words = Words { title: failure.name(), seen, sentence, ..Words::default() };
            found.push(Finding { topic: Topic::Gone(gone), cell, rows, words });
        }
    }
    for row in summary.runs.iter().filter(|row| row.flaky && row.planned.earlier.is_none()) {
        let sentence = "Several results of this run differ; the worst one counts".to_owned();
        let words = Words { sentence, ..Words::default() };
        found.push(Finding { topic: Topic::Ambiguous, cell: &row.planned.cell, rows: vec![row], words });
    }
    found
}

impl<'a> Finding<'a> {
    /// Runs with the same finding, of so many that were planned for their cell.
    fn of_runs(summary: &Summary, rows: Vec<&'a Row>, planned: usize) -> Self {
        let (row, cell) = (rows[0], &rows[0].planned.cell);
        let title = row.result.as_ref().and_then(|result| result.title.as_deref());
        let failure = summary.plan.past.failure(&cell.name, kind(row));
        // In the first campaign nothing is new.
        let failure = failure.filter(|_| summary.earlier_nights().next().is_some());
        let words = Words {
            kind: kind(row),
            title: title.filter(|title| !title.is_empty()).unwrap_or(kind(row)),
            since: match failure {
                None => String::new(),
                Some(Failure { is_new: true, .. }) => NEW.to_owned(),
                Some(Failure { since, nights: 0 | 1, .. }) => format!("since {since}"),
                Some(Failure { since, nights, .. }) => format!("since {since}, {nights} nights"),
            },
            seen: share(rows.len(), planned),
            last_pass: failure.map(|failure| last_pass(summary, failure)).unwrap_or_default(),
            sentence: sentence(row),
            started: started_before(summary, row),
        };
        Self { topic: Topic::Runs(row.status), cell, rows, words }
    }

    /// Whether no earlier campaign had it.
    pub(crate) fn is_new(&self) -> bool {
        self.words.since == NEW
    }

    /// The sentence in at most so many characters, and whether a build that did not start had started before.
    pub(crate) fn message(&self, limit: usize) -> String {
        let sentence = clip(&self.words.sentence, limit);
        let Some(started) = &self.words.started else { return sentence };
        let stop = if sentence.ends_with(['.', '…']) { "" } else { "." };
        format!("{sentence}{stop} {started}")
    }
}

fn last_pass(summary: &Summary, failure: &Failure) -> String {
    let passed = summary.plan.past.passed.get(&failure.cell).map(|date| {
        let night = summary.earlier_nights().find(|night| night.date == *date);
        format!("passed on {}", night.map_or_else(|| date.to_string(), |night| night.name(" with ")))
    });
    let fixed = failure.fixed_before.map(|date| format!("counted as fixed since {date}"));
    joined(&[&fixed.unwrap_or_default(), &passed.unwrap_or_default()], ", ")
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
        Some(RunResult { kind: Some(kind), .. }) if row.status == Status::Infrastructure => kind,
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
        Some(result) => result.reason.clone(),
    }
}

/// Whether the build of a run whose nodes did not start had started before.
fn started_before(summary: &Summary, row: &Row) -> Option<String> {
    let result = row.result.as_ref().filter(|result| result.kind.as_deref() == Some(NOT_STARTED))?;
    let started = summary.plan.past.started.get(&row.planned.cell.target)?;
    let build = Build::of(&row.planned, result, summary.plan.commit());
    Some(started.compared_with(&build, Some(summary.plan.date)))
}

pub(crate) fn repro(row: &Row) -> String {
    match &row.result {
        Some(result) if !result.repro.is_empty() => result.repro.clone(),
        _ => format!("shakedown run {}", row.planned.arguments.join(" ")),
    }
}
