//! What all runs of a target together have not covered.

use std::collections::BTreeSet;

use super::exploration::{Dimension, Tried};
use super::requirements::{Unshown, name_of};
use super::summary::{Row, Summary, group_by};

const DEFAULT_RUN: &str = "a default run was decided";

/// Why a campaign has covered too little of a target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Gap {
    target: String,
    reason: String,
    /// What the budget has ended before, as a clause, if that is the cause.
    pub awaited: Option<String>,
}

impl Gap {
    pub fn clause(&self) -> String {
        format!("too little of {} was covered: {}", self.target, self.reason)
    }

    pub fn sentence(&self) -> String {
        internal::text::capitalized(&self.clause()) + "."
    }
}

impl Summary {
    /// At most one for each target.
    pub fn gaps(&self) -> Vec<Gap> {
        let by_target = group_by(&self.runs, |row| &row.planned.cell.target);
        let explored = self.tried.iter().map(|one| one.aspect.target.as_str());
        let targets = BTreeSet::from_iter(explored.chain(by_target.keys().copied()));

        let gap = |target: &str| {
            let rows = by_target.get(target).map_or(&[][..], Vec::as_slice);
            let tried = Vec::from_iter(self.tried.iter().filter(|one| one.aspect.target == target));

            let (reason, awaited) = self
                .without_run(rows, &tried)
                .or_else(|| without_requirement(rows))
                .or_else(|| without_effect(&tried))?;
            Some(Gap { target: target.to_owned(), reason, awaited })
        };
        targets.into_iter().filter_map(gap).collect()
    }

    /// The requirements that no run has shown, because a known failure has blocked them.
    pub fn blocked(&self) -> Vec<Unshown<'_>> {
        Unshown::blocked(&self.runs)
    }

    fn without_run(&self, rows: &[&Row], tried: &[&Tried]) -> Option<(String, Option<String>)> {
        // Upgrades and retests say nothing about how far the exploration got.
        let explores =
            |row: &&&Row| row.planned.purpose.is_none() && self.plan.retested_by(row.planned.run).is_none();
        let has_had_its_time = |row: &&Row| row.result.is_some() && !row.is_cut_off();
        let counts = |row: &&Row| row.status.is_decided() || row.is_as_described() && has_had_its_time(row);
        if tried.is_empty() || rows.iter().filter(explores).any(counts) {
            return None;
        }

        let reason = match self.runs.iter().any(|row| row.status.is_decided() || has_had_its_time(&row)) {
            true => "the time ended before a default run was complete; use a longer --budget",
            false => "no run has ended; use a longer --budget",
        };
        Some((reason.to_owned(), Some(DEFAULT_RUN.to_owned())))
    }
}

fn without_requirement(rows: &[&Row]) -> Option<(String, Option<String>)> {
    let unshown = Unshown::among(rows).into_iter().filter(|one| one.blocker().is_none());
    let first = unshown.min_by_key(Unshown::lacks_time)?;

    let run = first.row.planned.run;
    let lack = first.entry.explanation.trim_end_matches('.');
    let reason = format!("no run has shown that {} (run {run}: {lack})", name_of(&first.entry.subject));
    Some((reason, first.lacks_time().then(|| DEFAULT_RUN.to_owned())))
}

/// Every typed fault needs an effect, every fault of the description that was injected, and one of the others.
fn without_effect(tried: &[&Tried]) -> Option<(String, Option<String>)> {
    let faults = Vec::from_iter(tried.iter().filter(|one| one.aspect.dimension == Dimension::Fault));
    let is_missed = |one: &Tried| {
        one.tested == 0 && (one.aspect.is_required || one.aspect.is_described && one.attempted > 0)
    };

    let missed = Vec::from_iter(faults.iter().filter(|one| is_missed(one)));
    if !missed.is_empty() {
        let names = Vec::from_iter(missed.iter().map(|one| format!("`{}`", one.aspect.name))).join(", ");
        let untried = missed.iter().find(|one| one.attempted == 0);
        let awaited = untried.map(|one| format!("a run with `{}`", one.aspect.name));
        return Some((format!("{names} had no effect in any run"), awaited));
    }

    let has_faults = faults.iter().any(|one| one.aspect.obstacle.is_none());
    let has_effect = faults.iter().any(|one| one.tested > 0);
    (has_faults && !has_effect).then(|| ("no fault had an effect in any run".to_owned(), None))
}
