//! The record of an exploration's list: how often each entry was tried, and how often it was completed.
//!
//! An entry is a variant of a run, or the script of a generated scenario. The record is a sum over results, so those of several
//! shards add up, and a run without a result leaves its entries untried.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::plan::PlanHeader;
use super::summary::{Row, Status};

/// What has become of one entry.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Tries {
    /// How often it has begun.
    pub tried: u32,
    /// How many of these got to a verdict, or to the last step of the script.
    pub completed: u32,
}

impl Tries {
    pub fn once(is_completed: bool) -> Self {
        Self { tried: 1, completed: is_completed.into() }
    }

    pub fn add(&mut self, other: Self) {
        self.tried = self.tried.saturating_add(other.tried);
        self.completed = self.completed.saturating_add(other.completed);
    }
}

/// By target, and then by the name of the entry. An untried entry is absent.
pub type ListRecord = BTreeMap<String, BTreeMap<String, Tries>>;

/// The record of the nights before, with these runs.
pub(super) fn record(plan: &PlanHeader, runs: &[Row]) -> ListRecord {
    let Some(exploration) = &plan.exploration else { return ListRecord::new() };
    let mut record = exploration.earlier_entries.clone();

    // A repeat of a bug says nothing about how far the exploration got.
    let is_drawn = |row: &&Row| row.planned.earlier.is_none() && plan.retested_by(row.planned.run).is_none();
    for row in runs.iter().filter(is_drawn) {
        for (name, tries) in entries_of(row) {
            record.entry(row.planned.cell.target.clone()).or_default().entry(name).or_default().add(tries);
        }
    }
    record
}

fn entries_of(row: &Row) -> BTreeMap<String, Tries> {
    let Some(step) = row.planned.step.as_ref().filter(|_| row.result.is_some()) else {
        return BTreeMap::new();
    };
    let mut entries = row.coverage().map(|run| run.scenarios.clone()).unwrap_or_default();

    let lacks_scenario =
        step.approach.is_for_scenarios() && entries.values().all(|tries| tries.completed == 0);
    let is_completed = row.status == Status::Failed || row.is_green() && !lacks_scenario;
    entries.extend(step.entries.iter().map(|name| (name.clone(), Tries::once(is_completed))));

    // Otherwise a script that never begins would be chosen in every night.
    if let Some(first) = &step.first_scenario {
        entries.entry(first.clone()).or_insert(Tries::once(false));
    }
    entries
}
