//! The record of bugs in the header of a plan or a summary.

use std::collections::BTreeMap;

use internal::lists::Order;
use serde_json::Value;

use super::{items, options, symptom};
use crate::by_cell::ByCell;
use crate::{Bug, Cell, Past, PlanHeader, Row, Symptom};

/// Cells by the names that they had with the former default workload.
type RenamedCells = BTreeMap<String, Cell>;

/// The record before the campaign. `stored` is the same header in its file.
pub(super) fn convert_of_plan(plan: &mut PlanHeader, stored: &Value, rows: &[Row], renamed: &RenamedCells) {
    if plan.past.is_empty() {
        plan.past.bugs = repeated_bugs(plan, rows);
        return;
    }

    convert(plan, stored, rows, renamed);
    join_kinds(&mut plan.past, rows);
}

/// The record that includes the campaign.
pub(super) fn convert_of_summary(
    plan: &mut PlanHeader,
    stored: &Value,
    rows: &[Row],
    renamed: &RenamedCells,
) {
    if plan.past.is_empty() {
        plan.past.bugs = repeated_bugs(plan, rows);
        plan.past = Past::after(plan, rows);
        return;
    }

    convert(plan, stored, rows, renamed);
    if join_kinds(&mut plan.past, rows) {
        let mut bugs = plan.past.bugs.clone();
        let absent = bugs.iter_mut().filter(|bug| bug.is_gone || bug.last < plan.date);
        absent.for_each(|bug| bug.update_state(plan, &ByCell::of(rows)));
        plan.past.bugs = bugs;
    }
}

fn convert(plan: &mut PlanHeader, stored: &Value, rows: &[Row], renamed: &RenamedCells) {
    // A block can name the former default, and then the name still means its cell.
    let mut renamed = renamed.clone();
    rows.iter().for_each(|row| _ = renamed.remove(&row.planned.cell.name));

    let past = &mut plan.past;
    for (bug, stored) in past.bugs.iter_mut().zip(items(&stored["past"]["failures"])) {
        convert_bug(bug, stored, &renamed);
    }
    past.started.values_mut().for_each(|started| options::convert_build(&mut started.build, None));

    for (cell, date) in &past.passed {
        if let Some(night) = plan.nights.iter().rfind(|night| night.date == *date) {
            past.passed_commits.entry(cell.clone()).or_insert_with(|| night.commit.clone());
        }
    }
}

fn convert_bug(bug: &mut Bug, stored: &Value, renamed: &RenamedCells) {
    bug.run.iter_mut().for_each(options::convert_run);
    options::convert_build(&mut bug.build, bug.run.as_ref());

    if let Some(cell) = renamed.get(&bug.cell) {
        bug.cell.clone_from(&cell.name);
        bug.run.iter_mut().for_each(|run| run.cell.clone_from(cell));
    }

    for (own, stored_symptom) in bug.symptoms.iter_mut().zip(items(&stored["symptoms"])) {
        match stored["covers_kinds"].as_bool() {
            Some(true) => symptom::widen(own),
            _ => symptom::convert(own, stored_symptom),
        }
    }

    for (part, stored) in bug.parts.iter_mut().zip(items(&stored["parts"])) {
        convert_bug(part, stored, renamed);
    }
}

/// The first release had no record, and remembered only which runs had failed before. These are the bugs that they show again.
fn repeated_bugs(plan: &PlanHeader, rows: &[Row]) -> Vec<Bug> {
    let before = |part: &Bug| {
        let own = rows.iter().filter(|row| row.planned.cell.target == part.target);
        let earlier = own.filter_map(|row| row.planned.earlier.as_ref());
        let earlier =
            earlier.filter(|run| run.date < plan.date && run.kinds.iter().any(|kind| part.has_kind(kind)));
        let date = earlier.map(|run| run.date).min()?;

        Some(Bug { since: date, last: date, failed: 0, runs: 0, first_commit: String::new(), ..part.clone() })
    };
    Past::after(plan, rows).parts().filter_map(before).collect()
}

/// Makes bugs of the entries without an id, which are one for each cell and kind. Returns whether there were any.
fn join_kinds(past: &mut Past, rows: &[Row]) -> bool {
    let mut old = Vec::from_iter(past.bugs.extract_if(.., |bug| bug.id.is_empty()));
    for bug in &mut old {
        let of_cell = rows.iter().filter(|row| row.planned.cell.name == bug.cell);
        let has_it = |row: &Row| row.result.iter().any(|result| result.kinds.contains(&bug.kind));
        let row = of_cell.min_by_key(|row| (!has_it(row), row.planned.earlier.is_none(), row.planned.run));
        let first_part = bug.cell.split('/').next().unwrap_or_default();

        bug.target = row.map_or(first_part, |row| &row.planned.cell.target).to_owned();
        bug.run = row.map(|row| row.planned.clone());

        let mut own = Symptom { kind: bug.kind.clone(), title: bug.title.clone(), ..Symptom::default() };
        symptom::widen(&mut own);
        bug.add_symptom(&own);
    }

    let has_old = !old.is_empty();
    old.order_by_key(|bug| (bug.fixed.is_some(), bug.run.is_none(), bug.is_gone, bug.cell.len()));
    for bug in old {
        let has_kind = |other: &Bug| other.target == bug.target && other.has_kind(&bug.kind);
        let course = |one: &Bug| (one.since, one.last, one.fixed);
        let is_beside = |other: &Bug| other.cell == bug.cell && course(other) == course(&bug);

        match past.bugs.iter().position(has_kind).or_else(|| past.bugs.iter().position(is_beside)) {
            None => past.bugs.push(bug),
            Some(at) => {
                let same = &mut past.bugs[at];
                same.add_symptom(&bug.symptoms[0]);
                same.since = same.since.min(bug.since);
                same.nights = same.nights.max(bug.nights);
                same.is_new &= bug.is_new;
            }
        }
    }
    has_old
}
