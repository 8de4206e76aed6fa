//! Which failed runs of an exploration show the same bug.
//!
//! From outside a bug is known only by its anomalies. So runs count as one bug if they share a kind of anomaly, or its
//! title, with the smallest of them. Two bugs with the same symptom are one entry, and one bug can have two entries.

use std::collections::BTreeSet;

use checker::RunOutcome;
use formats::campaign::{Cell, PlanHeader, Row, Status};
use internal::lists::Order;

use super::finding::kinds;

/// Runs of one target that failed in the same way.
#[derive(Debug, Clone)]
pub struct Bug<'a> {
    /// At least one; the smallest first.
    pub rows: Vec<&'a Row>,
    /// The kinds of anomalies of these runs, those of the smallest run first.
    pub(super) kinds: Vec<&'a str>,
}

impl<'a> Bug<'a> {
    /// The bugs that some runs show, those with the smallest runs first.
    pub fn all(plan: &PlanHeader, runs: &'a [Row]) -> Vec<Self> {
        let mut failed = Vec::from_iter(runs.iter().filter(|row| shows_bug(row)));
        failed.order_by_key(|row| size(row));

        let mut bugs: Vec<Self> = Vec::new();
        for row in failed {
            let mut own = deciding_kinds(plan, row);
            let is_same = |bug: &&mut Self| {
                let smallest = bug.rows[0];
                let is_beside = smallest.planned.cell.target == row.planned.cell.target;
                is_beside
                    && smallest.status == row.status
                    && !names(plan, smallest).is_disjoint(&names(plan, row))
            };

            match bugs.iter_mut().find(is_same) {
                Some(bug) => {
                    bug.rows.push(row);
                    own.retain(|kind| !bug.kinds.contains(kind));
                    bug.kinds.extend(own);
                }
                None => bugs.push(Self { rows: vec![row], kinds: own }),
            }
        }
        bugs
    }

    /// Whether the runs of a cell have everything that all runs with this bug have in common.
    pub fn is_likely_in(&self, cell: &Cell) -> bool {
        let own = ingredients(cell);
        let of_runs = Vec::from_iter(self.rows.iter().map(|row| ingredients(&row.planned.cell)));
        let mut common = of_runs[0].iter().filter(|one| of_runs.iter().all(|run| run.contains(*one)));

        cell.target == self.rows[0].planned.cell.target && common.all(|one| own.contains(one))
    }
}

pub(super) fn shows_bug(row: &Row) -> bool {
    let is_violation = row.result.as_ref().is_some_and(|result| result.outcome == RunOutcome::Violation);
    is_violation && row.planned.step.is_some() && matches!(row.status, Status::Failed | Status::Known)
}

/// The kinds that give a run its status. A known bug must not absorb a new one that appears beside it.
fn deciding_kinds<'a>(plan: &PlanHeader, row: &'a Row) -> Vec<&'a str> {
    let all = kinds(row);
    let is_new = |kind: &&str| !plan.tolerates(&row.planned.cell, kind);
    let new = Vec::from_iter(all.iter().copied().filter(is_new));
    if new.is_empty() { all } else { new }
}

/// These kinds, and their titles. A lost write has one title in all workloads, but the kind is that of their check.
fn names<'a>(plan: &PlanHeader, row: &'a Row) -> BTreeSet<&'a str> {
    let kinds = deciding_kinds(plan, row);
    let titles = kinds.iter().filter_map(|kind| row.result.as_ref()?.title_of(kind));
    titles.chain(kinds.iter().copied()).collect()
}

/// What the runs of a cell consist of.
fn ingredients(cell: &Cell) -> BTreeSet<&str> {
    let named = cell.nemesis.iter().chain(&cell.variant).chain([&cell.workload]);
    named.map(String::as_str).chain(cell.is_sweep.then_some("crashes")).collect()
}

/// Fewer ingredients, then fewer nodes, then an earlier anomaly.
pub(super) fn size(row: &Row) -> (usize, usize, u64, u32) {
    let cell = &row.planned.cell;
    let detected_s = row.result.as_ref().and_then(|result| result.detected_s);
    let detected_ms = detected_s.map_or(u64::MAX, |seconds| (seconds * 1e3) as u64);
    (ingredients(cell).len(), cell.nodes, detected_ms, row.planned.run)
}
