//! What a campaign found. Every report of a campaign is a list of these findings in its own format.

use std::collections::BTreeSet;

use checker::RunOutcome;
use checker::run_health::NOT_STARTED;
use formats::campaign::{
    Build, Cell, Failure, Gone, Known, Row, RunResult, Status, Summary, UNEXPECTED_PASS, by_cell,
};
use formats::text::share;
use internal::lists::Order;
use jiff::civil::Date;

use super::bugs::{Bug, shows_bug};
use crate::text::{clip, joined, plural, prefixed};

/// How many further kinds of anomalies the entry of a bug names.
const MAX_OTHER_KINDS: usize = 4;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Topic {
    /// Runs of one cell with the same kind of failure, or of an exploration with the same bug, and what that kind means for the campaign.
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
    /// The runs, in the order of the plan, or the smallest first. A failure that is gone has the run with the seed that had failed, if there is one.
    pub(crate) rows: Vec<&'a Row>,
    pub(crate) words: Words<'a>,
    /// The kinds of anomalies of a [`Bug`]; empty for other findings.
    pub(super) bug_kinds: Vec<&'a str>,
    /// The further cells and kinds of an entry that stands for several findings.
    pub(super) symptoms: Vec<(&'a Cell, &'a str)>,
    /// The first campaign that had it, unless that is this one.
    first_seen: Option<Date>,
    is_new: bool,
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

/// All findings by topic: one of each kind before any repeat, then the new ones first, then by the plan.
pub(crate) fn findings(summary: &Summary) -> Vec<Finding<'_>> {
    let (plan, cells) = (&summary.plan, by_cell(&summary.runs));
    let mut found = Vec::from_iter(cells.values().flat_map(|rows| of_cell(summary, rows)));
    let bugs = Bug::all(plan, &summary.runs);
    found.extend(bugs.iter().map(|bug| Finding::of_bug(summary, bug)));
    found.order_by_key(|finding| (finding.topic, !finding.is_new(), finding.rows[0].planned.run));

    // Reports show only the first findings, and one bug can fail a hundred cells.
    let mut seen = BTreeSet::new();
    let (mut found, repeats): (Vec<_>, Vec<_>) =
        found.into_iter().partition(|finding| seen.insert((finding.topic, finding.words.kind)));
    found.extend(repeats);
    found.order_by_key(|finding| finding.topic);

    let mut gone = plan.past.gone(plan.commit(), &summary.runs);
    gone.order_by_key(|(_, gone, _)| *gone);
    let mut reported = BTreeSet::new();
    for (failure, gone, sentence) in gone {
        let all = &cells[failure.cell.as_str()];
        let cell = &all[0].planned.cell;

        // The cells of an exploration change every night, so a bug is gone only if no cell has it.
        let is_there = bugs.iter().any(|bug| failure.is_of(&bug.rows[0].planned.cell.target, &bug.kinds));
        if plan.explores() && (is_there || !reported.insert((&cell.target, &failure.kind))) {
            continue;
        }

        // A fixed failure is reported once, and a known one has a list of its own.
        let is_news = gone != Gone::Fixed || failure.fixed == Some(plan.date);
        if is_news && plan.known(cell, &failure.kind).next().is_none() {
            let rows = all.iter().copied().filter(|row| failure.repeated_by(row).is_some()).take(1).collect();
            let seen = format!("last on {}", failure.last);
            let words =
                Words { kind: &failure.kind, title: failure.name(), seen, sentence, ..Words::default() };
            found.push(Finding::other(Topic::Gone(gone), cell, rows, words));
        }
    }
    for row in summary.runs.iter().filter(|row| row.flaky && row.planned.earlier.is_none()) {
        let sentence = "Several results of this run differ; the worst one counts".to_owned();
        let words = Words { sentence, ..Words::default() };
        found.push(Finding::other(Topic::Ambiguous, &row.planned.cell, vec![row], words));
    }
    found
}

/// The findings of the runs of one cell. A run belongs to one for each of its kinds of anomalies.
fn of_cell<'a>(summary: &Summary, all: &[&'a Row]) -> Vec<Finding<'a>> {
    let mut groups: Vec<(Status, &str, Vec<&Row>)> = Vec::new();
    for row in all.iter().filter(|row| row.status != Status::Passed && !shows_bug(row)) {
        for kind in kinds(row) {
            let is_anomaly = row.result.iter().flat_map(|result| &result.kinds).any(|other| other == kind);
            let is_known = is_anomaly && summary.plan.tolerates(&row.planned.cell, kind);
            let status = if is_known { Status::Known } else { row.status };

            match groups.iter_mut().find(|group| group.0 == status && group.1 == kind) {
                Some((.., rows)) => rows.push(row),
                None => groups.push((status, kind, vec![row])),
            }
        }
    }

    let finding = |(status, kind, rows)| {
        let failure = summary.plan.past.failure(&all[0].planned.cell.name, kind);
        Finding::of_runs(summary, (status, kind), rows, all.len(), failure)
    };
    groups.into_iter().map(finding).collect()
}

impl<'a> Finding<'a> {
    fn other(topic: Topic, cell: &'a Cell, rows: Vec<&'a Row>, words: Words<'a>) -> Self {
        Self {
            topic,
            cell,
            rows,
            words,
            bug_kinds: Vec::new(),
            symptoms: Vec::new(),
            first_seen: None,
            is_new: false,
        }
    }

    /// It is described by its smallest run.
    fn of_bug(summary: &Summary, Bug { rows, kinds }: &Bug<'a>) -> Self {
        let target = &rows[0].planned.cell.target;
        let of_target = summary.runs.iter().filter(|row| row.planned.cell.target == *target).count();
        let failure = summary.plan.past.oldest(target, kinds);
        let mut finding =
            Self::of_runs(summary, (rows[0].status, kinds[0]), rows.clone(), of_target, failure);

        let title =
            |kind: &&'a str| rows.iter().find_map(|row| row.result.as_ref()?.title_of(kind)).unwrap_or(*kind);
        let mut others = internal::lists::distinct(kinds[1..].iter().map(title));
        others.retain(|other| *other != finding.words.title);
        let rest = others.split_off(others.len().min(MAX_OTHER_KINDS));
        finding.words.seen += &prefixed(", also as ", &others.join(", "));
        if !rest.is_empty() {
            finding.words.seen += &format!(" and {}", plural(rest.len(), "other kind"));
        }

        finding.bug_kinds.clone_from(kinds);
        finding
    }

    /// Runs with the same finding, of so many that were planned. `failure` is what earlier campaigns know of it.
    fn of_runs(
        summary: &Summary,
        (status, kind): (Status, &'a str),
        rows: Vec<&'a Row>,
        planned: usize,
        failure: Option<&Failure>,
    ) -> Self {
        let (row, cell) = (rows[0], &rows[0].planned.cell);
        let title = row.result.as_ref().and_then(|result| result.title_of(kind));
        // In the first campaign nothing is new.
        let failure = failure.filter(|_| summary.earlier_nights().next().is_some());
        let words = Words {
            kind,
            title: title.unwrap_or(kind),
            since: match failure {
                None => String::new(),
                Some(Failure { is_new: true, .. }) => "new".to_owned(),
                Some(Failure { since, nights: 0 | 1, .. }) => format!("since {since}"),
                Some(Failure { since, nights, .. }) => format!("since {since}, {nights} nights"),
            },
            seen: share(rows.len(), planned),
            last_pass: failure.map(|failure| last_pass(summary, failure)).unwrap_or_default(),
            sentence: sentence(row, kind),
            started: started_before(summary, row),
        };
        let is_new = failure.is_some_and(|failure| failure.is_new);
        let first_seen = failure.filter(|failure| !failure.is_new).map(|failure| failure.since);
        Self { is_new, first_seen, ..Self::other(Topic::Runs(status), cell, rows, words) }
    }

    /// Whether no earlier campaign had it.
    pub(crate) fn is_new(&self) -> bool {
        self.is_new
    }

    /// Whether an earlier campaign had it. In the first campaign a finding is neither this nor new.
    pub(crate) fn is_ongoing(&self) -> bool {
        self.first_seen.is_some()
    }

    /// Where a known failure is described.
    pub(crate) fn issue<'s>(&self, summary: &'s Summary) -> Option<&'s Known> {
        let latest = summary.plan.known(self.cell, self.words.kind).max_by_key(|known| known.until);
        latest.filter(|_| self.topic == Topic::Runs(Status::Known))
    }

    /// A bug is as old as the oldest of its findings.
    pub(super) fn take_age(&mut self, other: &Self) {
        if other.first_seen.is_some_and(|then| self.first_seen.is_none_or(|own| then < own)) {
            self.first_seen = other.first_seen;
            self.is_new = false;
            self.words.since.clone_from(&other.words.since);
            self.words.last_pass.clone_from(&other.words.last_pass);
        }
    }

    /// Makes it stand for another finding of the same bug, too.
    pub(super) fn add_symptom(&mut self, other: &Self) {
        self.symptoms.push((other.cell, other.words.kind));
        self.symptoms.extend(&other.symptoms);

        let also = format!(", also as {}", clip(other.words.title, 100));
        if other.words.title != self.words.title && !self.words.seen.contains(&also) {
            self.words.seen += &also;
        }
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

/// The kinds of the failures of a run, or its status.
pub(super) fn kinds(row: &Row) -> Vec<&str> {
    let first = first_kind(row);
    let all = row.result.as_ref().map(RunResult::ordered_kinds).unwrap_or_default();
    // The anomalies of a node that did not start are only consequences of that.
    if all.contains(&first) { all } else { vec![first] }
}

fn first_kind(row: &Row) -> &str {
    match &row.result {
        Some(result) if result.outcome == RunOutcome::Violation => {
            result.kind.as_ref().or(result.kinds.first()).map_or("violation", String::as_str)
        }
        Some(_) if row.status == Status::Failed => UNEXPECTED_PASS,
        Some(RunResult { kind: Some(kind), .. }) if row.status == Status::Infrastructure => kind,
        _ => row.status.name(),
    }
}

/// One of the [`kinds`] of a run, in one sentence.
pub(crate) fn sentence(row: &Row, kind: &str) -> String {
    match &row.result {
        None => "There is no result.".to_owned(),
        Some(result) if row.status == Status::Failed && result.outcome != RunOutcome::Violation => {
            format!("Expected {}, but no violation was found.", row.planned.expect)
        }
        Some(result) if result.outcome == RunOutcome::Violation => result.sentence_of(kind),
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

/// The command that repeats a run on any machine. `rerun` would need a directory of the machine that has run it.
pub(crate) fn repro(row: &Row) -> String {
    match &row.result {
        Some(result) if !result.repro.is_empty() && !result.repro.starts_with("shakedown rerun ") => {
            result.repro.clone()
        }
        _ => {
            let words = row.planned.arguments.iter().map(|word| quoted(word));
            format!("shakedown run {}", Vec::from_iter(words).join(" "))
        }
    }
}

/// A word for a shell. The name of an option and its `=` need no quotes.
fn quoted(word: &str) -> String {
    let is_name =
        |name: &str| name.starts_with("--") && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
    let (name, value) = match word.split_once('=') {
        Some((name, value)) if is_name(name) => word.split_at(word.len() - value.len()),
        _ => ("", word),
    };
    format!("{name}{}", shlex::try_quote(value).unwrap_or_default())
}
