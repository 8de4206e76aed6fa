//! The findings of a campaign in their order: one for each bug of the record, although it fails many cells.
//!
//! JUnit keeps the findings of each cell, because the names of its test cases must not change.

use std::collections::BTreeMap;

use campaign::{RunSymptom, Status, Summary, Symptom, by_cell, group_by};
use internal::lists::{Order, distinct};

use super::finding::Finding;

/// What the occurrences of one finding have in common, besides their status.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Group<'a> {
    /// Its id, the issue under which it is known, and whether the symptom is new.
    Bug(&'a str, Option<&'a str>, bool),
    Cell(&'a str, Symptom),
}

/// A missing fault has no entry, because the first lines of each report name it.
pub(crate) fn entries(summary: &Summary) -> Vec<Finding<'_>> {
    let mut all = findings(summary, true);
    all.retain(|finding| finding.occurrences.first().and_then(RunSymptom::missing_fault).is_none());
    all
}

/// By topic, then the new ones, then the worst. Unless it `merges` them, each cell and symptom has one.
pub(super) fn findings(summary: &Summary, merges: bool) -> Vec<Finding<'_>> {
    let Summary { plan, runs, .. } = summary;

    let mut groups: BTreeMap<(Status, Group<'_>), Vec<RunSymptom<'_>>> = BTreeMap::new();
    for one in RunSymptom::all(plan, runs) {
        let issue = one.row.entry_for(plan, &one.symptom).map(|known| known.issue.as_str());
        let group = match plan.past.bug_of(&one).filter(|_| merges && one.status.is_decided()) {
            Some(bug) => Group::Bug(&bug.id, issue, bug.is_new),
            None => Group::Cell(&one.cell().name, one.symptom.clone()),
        };
        groups.entry((one.status, group)).or_default().push(one);
    }

    let cells = by_cell(runs);
    let targets = group_by(runs, |row| &row.planned.cell.target);
    let mut found = Vec::new();
    for ((_, group), occurrences) in groups {
        let own_cells = distinct(occurrences.iter().map(|one| one.cell().name.as_str()));
        let planned = match group {
            Group::Bug(..) if plan.explores() => targets[occurrences[0].cell().target.as_str()].len(),
            _ => own_cells.iter().map(|cell| cells[cell].len()).sum(),
        };
        found.push(Finding::of_runs(summary, occurrences, planned));
    }
    found.order_by_key(|one| {
        (!one.is_doubt(), one.is_ongoing(), one.occurrences[0].symptom.rank(), one.rows[0].planned.run)
    });

    for bug in &plan.past.bugs {
        let mut parts = Vec::from_iter(bug.parts());
        parts.order_by_key(|part| part.state);
        found.extend(
            parts
                .chunk_by(|one, next| one.state == next.state)
                .filter_map(|alike| Finding::of_absent(summary, alike)),
        );
    }
    found.extend(
        runs.iter().filter(|row| row.flaky && row.planned.earlier.is_none()).map(Finding::of_ambiguous),
    );
    found.order_by_key(|finding| finding.topic);
    found
}
