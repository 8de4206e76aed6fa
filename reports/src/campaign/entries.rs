//! One entry for each bug, although it fails many cells.
//!
//! From outside a bug is known only by its anomalies. Findings of one target count as one bug if they have the same kind or
//! title, or if their kinds appeared in exactly the same runs. JUnit keeps the findings of each cell, because the names of its
//! test cases must not change.

use std::collections::BTreeSet;

use formats::campaign::{Gone, Row, Status, Summary};
use formats::text::share;
use internal::lists::{Order, distinct};

use super::bugs::size;
use super::finding::{Finding, Topic, findings};

/// How many bugs a campaign has, compared with the one before it.
pub(crate) struct News {
    pub(crate) new: usize,
    pub(crate) ongoing: usize,
    pub(crate) fixed: usize,
    pub(crate) known: usize,
}

impl News {
    pub(crate) fn of(summary: &Summary) -> Self {
        let entries = entries(summary);
        let of = |topic: Topic| entries.iter().filter(move |entry| entry.topic == topic);

        let ongoing = of(Topic::Runs(Status::Failed)).filter(|entry| entry.is_ongoing()).count();
        Self {
            new: of(Topic::Runs(Status::Failed)).count() - ongoing,
            ongoing,
            fixed: of(Topic::Gone(Gone::Fixed)).count(),
            known: of(Topic::Runs(Status::Known)).count(),
        }
    }
}

/// The findings in their order. Those of one bug are merged into the one with the smallest run.
pub(crate) fn entries(summary: &Summary) -> Vec<Finding<'_>> {
    let mut groups: Vec<Vec<Finding<'_>>> = Vec::new();
    for finding in findings(summary) {
        match groups.iter_mut().find(|group| is_same_bug(summary, &group[0], &finding)) {
            Some(group) => group.push(finding),
            None => groups.push(vec![finding]),
        }
    }

    let mut entries: Vec<Finding<'_>> = Vec::new();
    for finding in groups.into_iter().map(|group| merged(summary, group)) {
        // A bug that one cell no longer shows is not gone while another cell does.
        let is_there =
            |entry: &Finding<'_>| entry.topic == Topic::Runs(Status::Failed) && look_alike(entry, &finding);
        if matches!(finding.topic, Topic::Gone(_)) && entries.iter().any(is_there) {
            continue;
        }

        match entries.iter_mut().find(|entry| is_inseparable(entry, &finding)) {
            Some(entry) => entry.add_symptom(&finding),
            None => entries.push(finding),
        }
    }

    entries.order_by_key(|entry| (entry.topic, entry.is_ongoing()));
    entries
}

fn is_same_bug(summary: &Summary, one: &Finding<'_>, other: &Finding<'_>) -> bool {
    let issue = |finding: &Finding<'_>| finding.issue(summary).map(|known| &known.issue);
    let is_bug = matches!(one.topic, Topic::Runs(Status::Failed | Status::Known) | Topic::Gone(_));

    // The bugs of an exploration are merged already.
    is_bug
        && one.topic == other.topic
        && one.bug_kinds.is_empty()
        && look_alike(one, other)
        && issue(one) == issue(other)
}

fn look_alike(one: &Finding<'_>, other: &Finding<'_>) -> bool {
    one.cell.target == other.cell.target
        && (one.words.kind == other.words.kind || one.words.title == other.words.title)
}

/// A kind that is new must not hide behind one that is not.
fn is_inseparable(one: &Finding<'_>, other: &Finding<'_>) -> bool {
    let runs = |finding: &Finding<'_>| BTreeSet::from_iter(finding.rows.iter().map(|row| row.planned.run));
    match one.topic {
        _ if one.topic != other.topic => false,
        Topic::Runs(Status::Failed) => one.is_ongoing() == other.is_ongoing() && runs(one) == runs(other),
        // The sentence says in how many runs it had appeared.
        Topic::Gone(_) => one.cell == other.cell && one.words.sentence == other.words.sentence,
        _ => false,
    }
}

/// `group` has at least one finding.
fn merged<'a>(summary: &Summary, mut group: Vec<Finding<'a>>) -> Finding<'a> {
    let cells = distinct(group.iter().map(|finding| finding.cell.name.as_str()));
    if cells.len() == 1 && group.len() == 1 {
        return group.remove(0);
    }

    let mut rows: Vec<&Row> = group.iter().flat_map(|finding| finding.rows.iter().copied()).collect();
    rows.order_by_key(|row| size(row));
    rows.dedup_by_key(|row| row.planned.run);

    let smallest =
        group.iter().position(|finding| rows.first().is_some_and(|row| row.planned.cell == *finding.cell));
    let mut entry = group.remove(smallest.unwrap_or_default());
    if let Topic::Runs(_) = entry.topic {
        let planned =
            summary.runs.iter().filter(|row| cells.contains(&row.planned.cell.name.as_str())).count();
        entry.words.seen = share(rows.len(), planned);
        if cells.len() > 1 {
            entry.words.seen += &format!(" in {} combinations", cells.len());
        }
        entry.rows = rows;
    }

    for other in &group {
        entry.take_age(other);
        entry.add_symptom(other);
    }
    entry
}
