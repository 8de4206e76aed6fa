//! What a campaign that explores could try, and what it has tried.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::list::{ListRecord, Tries};
use super::{PlannedRun, Row};
use judge::scenarios::{RecoverySteps, SiteHits};

/// Of one target. Random names of files would add steps for ever.
const MOST_STEPS: usize = 200;
/// Of one target. A run gets them in one argument, of which Linux allows 128 KiB.
const MOST_SITE_HITS: usize = 4000;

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
    /// What the nights before have reached, by target.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub earlier_steps: BTreeMap<String, RecoverySteps>,
    /// What the nights before have hit, by target.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub earlier_hits: BTreeMap<String, SiteHits>,
    /// What the nights before have tried of the entries that the list has tonight.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub earlier_entries: ListRecord,
    /// How many entries the list has tonight, by target.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub list_sizes: BTreeMap<String, usize>,
}

impl Exploration {
    /// The steps of all nights, with those of these runs.
    pub fn all_steps(&self, runs: &[Row]) -> BTreeMap<String, RecoverySteps> {
        add_steps(self.earlier_steps.clone(), runs)
    }

    /// The hits of all nights, with those of these runs.
    pub fn all_hits(&self, runs: &[Row]) -> BTreeMap<String, SiteHits> {
        let mut all = self.earlier_hits.clone();
        runs.iter().for_each(|row| row.add_hits_to(&mut all));
        all
    }
}

/// The steps that some runs have seen, by target.
pub fn steps_of(runs: &[Row]) -> BTreeMap<String, RecoverySteps> {
    add_steps(BTreeMap::new(), runs)
}

fn add_steps(mut all: BTreeMap<String, RecoverySteps>, runs: &[Row]) -> BTreeMap<String, RecoverySteps> {
    for row in runs {
        for (name, done) in row.coverage().iter().flat_map(|run| &run.recovery_steps) {
            let steps = all.entry(row.planned.cell.target.clone()).or_default();
            if steps.len() < MOST_STEPS || steps.contains_key(name) {
                steps.entry(name.clone()).or_default().extend(done.iter().cloned());
            }
        }
    }
    all
}

impl Row {
    /// The run that repeats this one. Which sites a seed reaches depends on earlier runs and on the machine, so it aims at them.
    pub fn repeated(&self) -> PlannedRun {
        let site_aims = self.coverage().map(|run| run.site_hits.clone()).unwrap_or_default();
        PlannedRun { site_aims, ..self.planned.clone() }
    }

    /// A run has one in an exploration, as an upgrade, and if it has failed after faults at sites.
    pub fn coverage(&self) -> Option<&RunCoverage> {
        self.result.as_ref()?.coverage.as_ref()
    }

    /// `all` has them by target. Halving its counts forgets the functions that new builds lack.
    pub fn add_hits_to(&self, all: &mut BTreeMap<String, SiteHits>) {
        let Some(run) = self.coverage().filter(|run| !run.site_hits.is_empty()) else { return };
        let hits = all.entry(self.planned.cell.target.clone()).or_default();

        for (key, more) in &run.site_hits {
            let sum = hits.entry(key.clone()).or_default();
            *sum = sum.saturating_add(*more);
        }
        while hits.len() > MOST_SITE_HITS {
            hits.values_mut().for_each(|count| *count /= 2);
            hits.retain(|_, count| *count > 0);
        }
    }
}

/// How a run differs from a default run.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, strum::Display, strum::VariantArray,
)]
#[serde(rename_all = "kebab-case")]
pub enum Approach {
    #[default]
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
    #[strum(to_string = "steps of recoveries")]
    Steps,
    #[strum(to_string = "sweeps of sites")]
    Sites,
}

impl Approach {
    /// Whether the load of its runs consists mostly of generated scenarios.
    pub fn is_for_scenarios(self) -> bool {
        matches!(self, Self::Scenarios | Self::Recovery | Self::Steps)
    }
}

/// The place of a run in an exploration.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// The number of the run. It counts on from night to night.
    pub turn: u64,
    pub approach: Approach,
    /// The name of the cell that it varies.
    pub base: String,
    /// What it adds to the arguments of that cell.
    pub options: Vec<String>,
    /// The names of the entries of the list that it tries, apart from generated scenarios.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub entries: Vec<String>,
    /// The name of the generated scenario that it is to begin with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_scenario: Option<String>,
    /// Its position among the new runs of the plan if these are sorted by kind, from 0. Shards take the runs in this order.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position_by_kind: Option<u32>,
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
    #[strum(to_string = "kinds of generated scenarios")]
    Situation,
    #[strum(to_string = "values")]
    Value,
}

/// One thing that a night can try on a target.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Aspect {
    pub target: String,
    pub dimension: Dimension,
    pub name: String,
    /// Whether the user has typed it, so that a night without it is at best `unknown`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_required: bool,
    /// Whether the user's description names it. It may wait for another night, but needs an effect once it is injected.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_described: bool,
    /// Why no night tries it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<String>,
}

/// What one run has added to the coverage of its night.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RunCoverage {
    /// The faults that had an effect.
    pub faults: Vec<String>,
    /// Those that were injected without one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub idle_faults: Vec<String>,
    /// The situations that a case has reached.
    pub situations: Vec<String>,
    /// The generated scenarios that have begun, by their names in the list.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub scenarios: BTreeMap<String, Tries>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub recovery_steps: RecoverySteps,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub site_hits: SiteHits,
    /// Whether it has looked for sites, and no server can get breakpoints.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub lacks_sites: bool,
    /// Whether the nodes had simulated disks only to show these steps.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_disks_for_steps: bool,
    /// Whether the clients rest around the restarts of an upgrade.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub rests_clients: bool,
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
            // A fault of the plan may have been left out for lack of time.
            Dimension::Fault => {
                row.coverage().is_some_and(|run| {
                    run.faults.contains(&self.name) || run.idle_faults.contains(&self.name)
                }) || self.is_required && !cell.is_sweep && cell.nemesis.contains(&self.name)
            }
            Dimension::Value => {
                let forms = [format!("--value={}", self.name), format!("--{}", self.name)];
                row.planned.step.iter().flat_map(|step| &step.options).any(|option| forms.contains(option))
            }
            Dimension::Variation => cell.variant.contains(&self.name),
            Dimension::Situation => false,
        }
    }

    /// Faults and situations count in every run, because its history was checked however short it is.
    fn is_tested_by(&self, row: &Row) -> bool {
        let covered = row.coverage();
        match self.dimension {
            Dimension::Fault => covered.is_some_and(|run| run.faults.contains(&self.name)),
            Dimension::Situation => covered.is_some_and(|run| run.situations.contains(&self.name)),
            Dimension::Approach if self.name == Approach::Sites.to_string() => {
                self.is_meant_by(row) && covered.is_some_and(|run| !run.site_hits.is_empty())
            }
            _ => self.is_meant_by(row) && row.status.is_decided(),
        }
    }
}
