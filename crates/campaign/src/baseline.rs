//! What a campaign finds out with the last good build: which symptoms are regressions (`age`), and whether the upgrade works.
//!
//! Runs on the baseline are kept apart from the others. They never fail the campaign, and add nothing to its record of bugs.

use std::collections::BTreeMap;

use internal::lists::Order;
use serde::{Deserialize, Serialize};

use super::age::SymptomAge;
use super::past::Past;
use super::plan::PlanHeader;
use super::repeats::{Repeats, Standing};
use super::speed::Speed;
use super::summary::{Row, Status, Summary};
use super::symptom::RunSymptom;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Purpose {
    Upgrade,
    /// One of two runs with the same seed.
    Speed,
}

/// The entry `comparison` of a summary.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Comparison {
    /// Of each bug that appeared, by its id, the repeats of the symptom that says the most about the release.
    pub bugs: BTreeMap<String, Repeats>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub symptoms: Vec<SymptomAge>,
    pub speeds: Vec<Speed>,
    /// The runs on the baseline, and those that only measured speed.
    pub runs: Vec<Row>,
    /// A budget in minutes with time for all that the answer still needs; `None` if more time would add nothing of that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub needed_budget_min: Option<u64>,
}

impl Row {
    /// Whether it belongs to the [`Comparison`], and not to the runs of the campaign. A run for speed is too short for its
    /// coverage to matter, but what goes wrong in it counts as in any other.
    pub fn only_compares(&self) -> bool {
        let has_doubt = self.result.as_ref().is_some_and(|result| !result.doubts.is_empty());
        let has_failure =
            has_doubt || matches!(self.status, Status::Failed | Status::Infrastructure | Status::Known);
        self.planned.on_baseline || self.planned.purpose == Some(Purpose::Speed) && !has_failure
    }
}

impl Comparison {
    /// `past` includes the campaign, whose other `runs` are given too.
    pub(super) fn of(
        plan: &PlanHeader,
        past: &Past,
        symptoms: Vec<SymptomAge>,
        runs: &[Row],
        mut own: Vec<Row>,
    ) -> Self {
        own.retain(|row| row.result.is_some());
        let all = Vec::from_iter(runs.iter().chain(&own));
        let speeds = Vec::from_iter(plan.baselines.keys().flat_map(|target| Speed::all_of(target, &all)));
        let needed_budget_min = super::budget::needed(plan, &all, &speeds, &symptoms);

        let mut ranked = Vec::from_iter(symptoms.iter().filter(|age| age.is_of_bug()));
        ranked.order_by_key(|age| age.rank());

        let mut bugs = BTreeMap::new();
        for age in ranked {
            if let Some(bug) = past.bug_with(&age.target, &age.symptom) {
                bugs.entry(bug.id.clone()).or_insert(age.repeats);
            }
        }
        Self { bugs, symptoms, speeds, runs: own, needed_budget_min }
    }
}

impl Summary {
    /// Whether the baseline has a symptom too, in the same cell.
    pub fn is_old(&self, one: &RunSymptom<'_>) -> bool {
        let ages = self.comparison.iter().flat_map(|comparison| &comparison.symptoms);
        let mut own = ages.filter(|age| age.cell == one.cell().name && age.symptom == one.symptom);
        own.any(|age| age.repeats.standing == Standing::Old)
    }

    pub fn has_only_old_failures(&self, row: &Row) -> bool {
        let symptoms = RunSymptom::of_run(&self.plan, row);
        symptoms.iter().filter(|one| one.status == Status::Failed).all(|one| self.is_old(one))
    }
}

impl PlanHeader {
    /// The planned upgrades of a target among some runs.
    pub fn upgrades<'a>(&'a self, target: &'a str, runs: &'a [Row]) -> impl Iterator<Item = &'a Row> {
        runs.iter().filter(move |Row { planned, .. }| {
            planned.purpose == Some(Purpose::Upgrade)
                && planned.cell.target == target
                && self.retested_by(planned.run).is_none()
        })
    }
}
