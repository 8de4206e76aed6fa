//! What a campaign says about the symptoms of a run besides their known entries. Its result and the plan stay as they are.

use judge::ledger::{Entry, Lack};
use serde::{Deserialize, Serialize};

use super::age::{SymptomAge, Tolerance};
use super::plan::{Cell, Known, PlanHeader, RunResult};
use super::share::Share;
use super::summary::Row;
use super::symptom::{IncidentSummary, Symptom};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Labels {
    /// Known symptoms that their entries do not excuse, because they are worse than on the baseline, or than in their record.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub regressions: Vec<Symptom>,
    /// The symptoms of an upgrade that belong to the baseline. They are no bugs of the tested build.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub of_baseline: Vec<Symptom>,
}

impl Labels {
    /// Without a baseline, a known bug is compared with its record.
    pub(super) fn by_record(plan: &PlanHeader, cell: &Cell, result: &RunResult) -> Self {
        let has_grown = |incident: &&IncidentSummary| {
            let symptom = &incident.symptom;
            let entries = plan.known_in(cell).filter(|known| known.covers(symptom));
            let extents = incident.extent.map(Share::from).zip(plan.past.extent_of(cell, symptom));

            entries.map(Known::accepts_regression).max() == Some(false)
                && extents.is_some_and(|(extent, recorded)| !extent.is_small() && !extent.is_like(recorded))
        };

        let anomalies = result.anomalies.iter().filter(|_| !plan.baselines.contains_key(&cell.target));
        Self {
            regressions: anomalies.filter(has_grown).map(|one| one.symptom.clone()).collect(),
            ..Self::default()
        }
    }

    fn by_comparison(ages: &[SymptomAge], cell: &Cell) -> Self {
        let mut labels = Self::default();
        for age in ages.iter().filter(|age| age.cell == cell.name) {
            let list = match (age.tolerance, age.repeats.is_regression()) {
                (Some(Tolerance::Known | Tolerance::Baseline), true) => &mut labels.regressions,
                (Some(Tolerance::Baseline), false) => &mut labels.of_baseline,
                _ => continue,
            };
            list.push(age.symptom.clone());
        }
        labels
    }

    /// Whether a failure with this symptom leaves the outcome as it is.
    pub(super) fn excuses(&self, plan: &PlanHeader, cell: &Cell, symptom: &Symptom) -> bool {
        self.of_baseline.contains(symptom)
            || plan.tolerates(cell, symptom) && !self.regressions.contains(symptom)
    }

    /// A failure of the baseline blocks nothing, if the new build has read its data all the same.
    pub(super) fn forgives(&self, result: &RunResult, entry: &Entry) -> bool {
        let Some(Lack::Blocked { by, .. }) = entry.lack() else { return false };
        let incidents = result.anomalies.iter().chain(&result.doubts);
        let mut causes = incidents.filter(|one| one.symptom.kind == *by).peekable();

        causes.peek().is_some()
            && causes.all(|one| self.of_baseline.contains(&one.symptom))
            && result.has_met_old_data()
    }
}

/// Compares the runs of both builds, and gives those of the tested build their labels and statuses.
pub fn compare_builds(plan: &PlanHeader, rows: &mut [Row]) -> Vec<SymptomAge> {
    if plan.baselines.is_empty() {
        return Vec::new();
    }

    let ages = SymptomAge::all(plan, &*rows);
    let is_compared = |row: &&mut Row| {
        !row.planned.on_baseline
            && plan.baselines.contains_key(&row.planned.cell.target)
            && row.result.is_some()
    };
    for row in rows.iter_mut().filter(is_compared) {
        row.relabel(plan, Labels::by_comparison(&ages, &row.planned.cell));
    }
    ages
}
