//! What a campaign that explores could try, what it has tried, and whether that is enough for the night as a whole.
//!
//! Its plan is longer than its time, and single runs may cover too little. So only this file can call a night `unknown`
//! for lack of coverage.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::summary::group_by;
use super::{Row, Status};
use crate::text::{joined, plural};

/// The part of a plan's header that only an exploring campaign has.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exploration {
    /// The seed of the first night. It orders faults and cases for all nights.
    pub origin: u64,
    /// The turn of its first new run.
    pub first_turn: u64,
    /// Whether the plan has more runs than its budget allows. Those without a result are then not missing.
    pub is_open_ended: bool,
    pub aspects: Vec<Aspect>,
}

/// How a run differs from a default run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, strum::Display, strum::VariantArray)]
#[serde(rename_all = "kebab-case")]
pub enum Approach {
    #[strum(to_string = "default runs")]
    Default,
    #[strum(to_string = "other workloads")]
    Workloads,
    #[strum(to_string = "varied data and clients")]
    Data,
    #[strum(to_string = "few kinds of faults")]
    Faults,
    #[strum(to_string = "scenarios")]
    Scenarios,
    #[strum(to_string = "crash states")]
    Crashes,
}

/// The place of a run in an exploration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// It counts on from night to night.
    pub turn: u64,
    pub approach: Approach,
    /// The name of the cell that it varies.
    pub base: String,
    /// What it adds to the arguments of that cell.
    pub options: Vec<String>,
}

/// The sort of an [`Aspect`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, strum::Display)]
#[serde(rename_all = "kebab-case")]
pub enum Dimension {
    #[strum(to_string = "kinds of runs")]
    Approach,
    #[strum(to_string = "workloads")]
    Workload,
    #[strum(to_string = "faults")]
    Fault,
    #[strum(to_string = "variations")]
    Variation,
    #[strum(to_string = "situations")]
    Situation,
}

/// One thing that a night can try on a target.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Aspect {
    pub target: String,
    pub dimension: Dimension,
    pub name: String,
    /// Whether the user has named it, so that a night without it is at best `unknown`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_required: bool,
    /// Why no night tries it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<String>,
}

/// What one run has added to the coverage of its night.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RunCoverage {
    /// Whether the run is `unknown` only because it has covered too little.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_low: bool,
    /// The faults that had an effect.
    pub faults: Vec<String>,
    /// The situations that a case has reached.
    pub situations: Vec<String>,
}

/// An aspect, and what the runs of a night have done about it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tried {
    #[serde(flatten)]
    pub aspect: Aspect,
    /// The runs that were meant to test it.
    pub attempted: usize,
    /// The runs that did.
    pub tested: usize,
}

impl Tried {
    pub(super) fn of(aspect: &Aspect, runs: &[Row]) -> Self {
        let ended =
            runs.iter().filter(|row| row.planned.cell.target == aspect.target && row.result.is_some());
        let attempted = ended.clone().filter(|row| aspect.is_meant_by(row)).count();
        let tested = ended.filter(|row| aspect.is_tested_by(row)).count();
        Self { aspect: aspect.clone(), attempted, tested }
    }

    /// Why it was not tested; `None` if it was.
    pub(crate) fn shortfall(&self) -> Option<&str> {
        Some(match (&self.aspect.obstacle, self.aspect.dimension) {
            _ if self.tested > 0 => return None,
            (Some(obstacle), _) => obstacle,
            (None, Dimension::Situation) => "not reached in this night",
            (None, _) if self.attempted == 0 => "left for another night",
            (None, Dimension::Fault) => "planned, but without an effect",
            (None, _) => "its runs decided nothing",
        })
    }
}

impl Aspect {
    fn is_meant_by(&self, row: &Row) -> bool {
        let cell = &row.planned.cell;
        match self.dimension {
            Dimension::Approach => {
                row.planned.step.as_ref().is_some_and(|step| step.approach.to_string() == self.name)
            }
            Dimension::Workload => cell.workload == self.name,
            Dimension::Fault => !cell.is_sweep && cell.nemesis.contains(&self.name),
            Dimension::Variation => cell.variant.contains(&self.name),
            Dimension::Situation => false,
        }
    }

    /// Faults and situations count in every run, because its history was checked however short it is.
    fn is_tested_by(&self, row: &Row) -> bool {
        let covered = row.result.as_ref().and_then(|result| result.coverage.as_ref());
        match self.dimension {
            Dimension::Fault => covered.is_some_and(|run| run.faults.contains(&self.name)),
            Dimension::Situation => covered.is_some_and(|run| run.situations.contains(&self.name)),
            _ => self.is_meant_by(row) && row.status.is_decided(),
        }
    }
}

/// Why the coverage of a night is too low, in one sentence for each reason.
pub(super) fn gaps(tried: &[Tried], runs: &[Row]) -> Vec<String> {
    let targets = BTreeSet::from_iter(tried.iter().map(|one| one.aspect.target.as_str()));
    let by_target = group_by(runs, |row| &row.planned.cell.target);

    let gap = |target: &str| {
        let rows = by_target.get(target).map_or(&[][..], Vec::as_slice);
        let is_its_fault =
            |one: &&Tried| one.aspect.target == target && one.aspect.dimension == Dimension::Fault;
        let faults = Vec::from_iter(tried.iter().filter(is_its_fault));

        let reason = too_few_results(rows).or_else(|| without_effect(&faults))?;
        Some(format!("The night has covered too little of {target}: {reason}."))
    };
    targets.into_iter().filter_map(gap).collect()
}

fn too_few_results(rows: &[&Row]) -> Option<String> {
    let decided = rows.iter().filter(|row| row.status.is_decided()).count();
    let low = rows.iter().filter(|row| row.status == Status::LowCoverage).count();

    if rows.is_empty() {
        return Some("no run has ended; use a longer --budget".to_owned());
    }
    (low > decided).then(|| format!("{low} of {} had low coverage", plural(rows.len(), "run")))
}

/// The rule of a single run: every fault that the user has named needs an effect, and one of the others.
fn without_effect(faults: &[&Tried]) -> Option<String> {
    let is_missed = |one: &&&Tried| one.aspect.is_required && one.tested == 0;
    let missed = Vec::from_iter(faults.iter().filter(is_missed).map(|one| format!("`{}`", one.aspect.name)));
    if !missed.is_empty() {
        return Some(format!("{} had no effect in any run", missed.join(", ")));
    }

    let has_faults = faults.iter().any(|one| one.aspect.obstacle.is_none());
    let has_effect = faults.iter().any(|one| one.tested > 0);
    (has_faults && !has_effect).then(|| "no fault had an effect in any run".to_owned())
}

/// The aspects of each target and dimension, in this order.
pub(crate) fn grouped(tried: &[Tried]) -> impl Iterator<Item = &[Tried]> {
    let place = |one: &Tried| (one.aspect.target.clone(), one.aspect.dimension);
    tried.chunk_by(move |one, next| place(one) == place(next))
}

/// `4 of 20 workloads, 12 of 28 faults`, of those that are possible. Empty for other campaigns.
pub fn extent(tried: &[Tried]) -> String {
    let dimensions = BTreeSet::from_iter(tried.iter().map(|one| one.aspect.dimension));
    let share = |dimension: Dimension| {
        let all = tried.iter().filter(|one| one.aspect.dimension == dimension);
        let tested = all.clone().filter(|one| one.tested > 0).count();
        let possible = all.filter(|one| one.tested > 0 || one.aspect.obstacle.is_none()).count();
        if possible == 0 { String::new() } else { format!("{tested} of {possible} {dimension}") }
    };

    let shares = Vec::from_iter(dimensions.into_iter().map(share));
    joined(&Vec::from_iter(shares.iter().map(String::as_str)), ", ")
}
