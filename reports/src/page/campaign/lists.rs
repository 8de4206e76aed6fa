//! The lists on the page of a campaign: failures, new ones first, and what became of those that are gone.

use std::collections::BTreeSet;

use checker::run_health::NOT_STARTED;
use checker::verdict::anchor;

use super::seconds;
use crate::campaign::gone::GoneFailure;
use crate::campaign::group::{self, Group};
use crate::campaign::{Gone, Known, Row, Status, Summary};
use crate::manual;
use crate::page::SENTENCE_CHARACTERS;
use crate::page::about::is_web_address;
use crate::text::clip;

/// How many entries a list has.
pub(super) const MAX_GROUPS: usize = 100;
/// How many runs of an entry are linked.
const MAX_LINKS: usize = 12;
/// The length of a sentence in a list, in characters.
const CHARACTERS: usize = 600;

/// The runs with one status.
pub(super) struct List {
    pub(super) id: &'static str,
    pub(super) title: &'static str,
    pub(super) note: &'static str,
    pub(super) entries: Vec<Entry>,
    pub(super) hidden: usize,
}

/// Runs with the same finding.
#[derive(Default)]
pub(super) struct Entry {
    pub(super) anchor: String,
    pub(super) cell: String,
    /// The name of the cell in words.
    pub(super) title: String,
    pub(super) kind: Option<String>,
    /// `new`, or since when it is there.
    pub(super) since: Option<String>,
    pub(super) is_new: bool,
    /// How many runs had it, and what else is known in a few words.
    pub(super) facts: Vec<String>,
    pub(super) sentence: String,
    pub(super) issue: Option<Issue>,
    pub(super) links: Vec<Link>,
    pub(super) hidden: usize,
    pub(super) repro: String,
}

/// Where a known failure is described.
pub(super) struct Issue {
    pub(super) name: String,
    pub(super) url: Option<String>,
    pub(super) until: String,
}

impl Issue {
    pub(super) fn of(known: &Known) -> Self {
        let url = is_web_address(&known.issue).then(|| known.issue.clone());
        Self { name: clip(&known.issue, 100), url, until: known.until.to_string() }
    }
}

/// The name of an anomaly that entries have, with its explanation.
pub(super) struct Name {
    pub(super) anchor: String,
    pub(super) name: String,
    pub(super) meaning: String,
}

impl Name {
    /// The names of all entries that the manual explains.
    pub(super) fn all(lists: &[List]) -> Vec<Self> {
        let names: BTreeSet<&String> =
            lists.iter().flat_map(|list| &list.entries).filter_map(|entry| entry.kind.as_ref()).collect();
        let explained = names.into_iter().filter_map(|name| {
            let meaning = manual::meaning(name)?;
            Some(Self { anchor: anchor(name), name: name.clone(), meaning })
        });
        explained.collect()
    }
}

pub(super) struct Link {
    pub(super) seed: u64,
    pub(super) url: Option<String>,
}

/// All lists that have entries.
pub(super) fn lists(summary: &Summary) -> Vec<List> {
    let groups = Status::ALL.map(|status| Group::all(summary, status)).into_iter().flatten();
    let (not_started, others): (Vec<_>, Vec<_>) = groups.partition(|group| group.kind() == NOT_STARTED);
    let of = |status: Status| others.iter().filter(move |group| group.first().status == status);
    let mut lists = vec![
        List::of("failures", "Failures", "", summary, of(Status::Failed)),
        List::of(
            "not-started",
            "Node did not start",
            "Either this build cannot start, or its command or options are wrong.",
            summary,
            not_started.iter(),
        ),
        List::of(
            "infrastructure",
            "Infrastructure",
            "The test itself failed. This says nothing about the system under test.",
            summary,
            of(Status::Infrastructure),
        ),
        List::of("not-run", "Not run", "Planned runs without a result.", summary, of(Status::NotRun)),
        List::of(
            "unknown",
            "Unknown",
            "These runs decided nothing; a longer load usually helps.",
            summary,
            of(Status::Unknown),
        ),
        List::of(
            "known",
            "Known failures",
            "They do not change the exit code until their date.",
            summary,
            of(Status::Known),
        ),
    ];
    lists.extend(gone(summary));
    lists.retain(|list| !list.entries.is_empty());
    lists
}

impl List {
    fn of<'a, 'b: 'a>(
        id: &'static str,
        title: &'static str,
        note: &'static str,
        summary: &Summary,
        groups: impl Iterator<Item = &'a Group<'b>>,
    ) -> Self {
        Self::with(id, title, note, groups.map(|group| entry(summary, group)).collect())
    }

    fn with(id: &'static str, title: &'static str, note: &'static str, mut entries: Vec<Entry>) -> Self {
        let hidden = entries.len().saturating_sub(MAX_GROUPS);
        entries.truncate(MAX_GROUPS);
        for (position, entry) in entries.iter_mut().enumerate() {
            entry.anchor = format!("{id}-{}", position + 1);
        }
        Self { id, title, note, entries, hidden }
    }
}

fn entry(summary: &Summary, group: &Group<'_>) -> Entry {
    let row = group.first();
    let cell = &row.planned.cell;
    let detected = group.rows.iter().filter_map(|row| row.result.as_ref()?.detected_s);
    let detected =
        detected.min_by(f64::total_cmp).map(|after| format!("first detected after {}", seconds(after)));
    let known = summary.plan.known.iter().filter(|_| row.status == Status::Known);
    let issue = known
        .filter(|known| known.kind == group.kind() && cell.is_meant_by(&known.cell))
        .map(Issue::of)
        .next();
    Entry {
        kind: (![row.status.name(), NOT_STARTED].contains(&group.kind())).then(|| clip(group.title(), 100)),
        since: group.since(),
        is_new: group.is_new(),
        facts: [Some(group.share()), group.last_pass(summary), detected].into_iter().flatten().collect(),
        sentence: row.result.as_ref().map_or_else(String::new, |_| group.message(summary, CHARACTERS)),
        issue,
        links: group.rows.iter().take(MAX_LINKS).map(|row| link(row)).collect(),
        hidden: group.rows.len().saturating_sub(MAX_LINKS),
        repro: row
            .result
            .as_ref()
            .map_or_else(String::new, |_| clip(&group::repro(row), SENTENCE_CHARACTERS)),
        ..named(&cell.name, cell.title())
    }
}

fn named(cell: &str, title: String) -> Entry {
    Entry { cell: cell.to_owned(), title, ..Entry::default() }
}

fn link(row: &Row) -> Link {
    Link { seed: row.planned.seed, url: group::report_url(row) }
}

/// Failures of earlier campaigns that are gone, and runs whose results differ.
fn gone(summary: &Summary) -> [List; 3] {
    let failures = GoneFailure::all(summary);
    let of = |wanted: Gone| failures.iter().filter(move |entry| entry.gone == wanted).map(gone_entry);
    let mut flaky: Vec<Entry> = of(Gone::Flaky).collect();
    let is_ambiguous = |row: &&Row| row.flaky && row.planned.earlier.is_none();
    flaky.extend(summary.runs.iter().filter(is_ambiguous).map(|row| Entry {
        sentence: "Several results of this run differ; the worst one counts.".to_owned(),
        links: vec![link(row)],
        ..named(&row.planned.cell.name, row.planned.cell.title())
    }));
    [
        List::with("fixed", "Fixed", "", of(Gone::Fixed).collect()),
        List::with(
            "flaky",
            "Flaky",
            "The violation is real, but needs a certain interleaving. Repeat the run several times.",
            flaky,
        ),
        List::with("not-seen", "Not seen this time", "", of(Gone::NotSeen).collect()),
    ]
}

fn gone_entry(entry: &GoneFailure<'_>) -> Entry {
    let failure = entry.failure;
    let repeat = |row: &Row| clip(&group::repro(row), SENTENCE_CHARACTERS);
    Entry {
        kind: Some(clip(failure.name(), 100)),
        facts: vec![format!("last on {}", failure.last)],
        sentence: format!("{}.", entry.words),
        links: entry.again.iter().map(|row| link(row)).collect(),
        repro: entry.again.map(repeat).unwrap_or_default(),
        ..named(&failure.cell, entry.title.clone())
    }
}
