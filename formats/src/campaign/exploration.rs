//! What a campaign that explores could try, and what it has tried.

use serde::{Deserialize, Serialize};

use super::Row;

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
    #[strum(to_string = "interrupted recoveries")]
    Recovery,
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

impl Step {
    pub fn has_chosen_data(&self) -> bool {
        self.options.iter().any(|option| option.split('=').next() == Some("--vary"))
    }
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
    /// Whether the end of the budget is the reason for its low coverage.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_cut_off: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub samples: Option<FailedSamples>,
}

/// Samples of varied data that were neither returned nor refused.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedSamples {
    /// Sentences on those that were acknowledged, and came back changed.
    pub changed: Vec<String>,
    /// Sentences on the others.
    pub undecided: Vec<String>,
    /// The lines of a table `[limits]` that excludes them all.
    pub limits: Vec<String>,
}

impl FailedSamples {
    pub fn table(&self) -> String {
        format!("[limits]\n{}", self.limits.join("\n"))
    }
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
    pub fn of(aspect: &Aspect, runs: &[Row]) -> Self {
        let ended =
            runs.iter().filter(|row| row.planned.cell.target == aspect.target && row.result.is_some());
        let attempted = ended.clone().filter(|row| aspect.is_meant_by(row)).count();
        let tested = ended.filter(|row| aspect.is_tested_by(row)).count();
        Self { aspect: aspect.clone(), attempted, tested }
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
