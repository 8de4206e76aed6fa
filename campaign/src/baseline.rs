//! What a campaign finds out with the last good build: which symptoms are regressions (`age`), and whether the upgrade works.
//!
//! Runs on the baseline are kept apart from the others. They never fail the campaign, and add nothing to its record of bugs.

use std::collections::BTreeMap;

use checker::RunOutcome;
use internal::lists::{Order, distinct};
use serde::{Deserialize, Serialize};

use super::age::{Repeats, Standing, SymptomAge, Tolerance};
use super::past::Past;
use super::plan::{PlanHeader, RunResult};
use super::requirements::Fulfilment;
use super::speed::Speed;
use super::summary::{Row, Status, Summary};
use super::symptom::{IncidentSummary, RunSymptom, Symptom, is_same};

/// The exit codes of runs that are `unknown` and `infrastructure`.
const UNKNOWN_CODE: u8 = 3;
const INFRASTRUCTURE_CODE: u8 = 5;
const FAILS_ALONE: &str = "The baseline fails in the same way without the new build; `--accept-missing upgrade` leaves the upgrade out.";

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

impl RunResult {
    /// Makes an upgrade undecided, because its failure says nothing about the new build. `why` is a sentence. Known failures
    /// stay, because one of them may be a regression.
    pub fn blame_baseline(&mut self, why: &str, is_tolerated: &dyn Fn(&Symptom) -> bool) {
        let reason = format!("{why} {}", self.reason);
        self.headline = Some(why.to_owned());

        let has_violations = self.outcome == RunOutcome::Violation;
        let (known, blamed): (Vec<_>, Vec<_>) =
            self.anomalies.drain(..).partition(|one| has_violations && is_tolerated(&one.symptom));
        let kinds = |all: &[IncidentSummary]| distinct(all.iter().map(|one| one.symptom.kind.clone()));

        self.requirements = Some(match self.requirements {
            Some(Fulfilment::Met) => Fulfilment::Blamed { reason: reason.clone(), kinds: kinds(&blamed) },
            Some(Fulfilment::Broken(_)) => Fulfilment::Broken(reason.clone()),
            _ => Fulfilment::Unmet(reason.clone()),
        });
        self.kinds = kinds(&known);
        self.kind = known.first().map(|one| one.symptom.kind.clone());
        self.title = known.first().map(|one| one.symptom.title.clone());
        self.reason = known.first().map_or(reason, IncidentSummary::sentence);
        self.anomalies = known;

        if self.anomalies.is_empty() {
            let is_broken = matches!(self.requirements, Some(Fulfilment::Broken(_)));
            self.outcome = if is_broken { RunOutcome::Infrastructure } else { RunOutcome::Unknown };
            self.code = if is_broken { INFRASTRUCTURE_CODE } else { UNKNOWN_CODE };
        }
    }
}

/// An upgrade tests both builds. If the baseline alone has all its failures, and no other run of the new build has any of them, they
/// may be what the release repairs. They may also be in both builds, so no other run makes up for this one.
pub(super) fn blame_baseline(plan: &PlanHeader, runs: &mut [Row], compared: &[Row]) {
    let is_upgrade = |row: &Row| row.planned.purpose == Some(Purpose::Upgrade);

    let of_baseline = RunSymptom::all(plan, compared);
    let of_baseline =
        Vec::from_iter(of_baseline.iter().filter(|one| one.row.planned.on_baseline && one.is_anomaly()));
    let of_new_build = RunSymptom::all(plan, runs)
        .into_iter()
        .filter(|one| !is_upgrade(one.row) || one.incident.is_some_and(|incident| incident.is_of_new_build));
    let of_new_build = Vec::from_iter(of_new_build.map(|one| (one.cell().target.clone(), one.symptom)));

    let is_only_of_baseline = |one: &RunSymptom<'_>| {
        let is_old =
            |old: &&RunSymptom<'_>| old.cell().name == one.cell().name && is_same(&old.symptom, &one.symptom);
        let is_new = |(target, symptom): &(String, Symptom)| {
            *target == one.cell().target && is_same(symptom, &one.symptom)
        };
        of_baseline.iter().any(is_old) && !of_new_build.iter().any(is_new)
    };
    for row in runs.iter_mut().filter(|row| is_upgrade(row) && row.status == Status::Failed) {
        let symptoms = RunSymptom::of_run(plan, row);
        if !symptoms.iter().filter(|one| one.status == Status::Failed).all(is_only_of_baseline) {
            continue;
        }

        if let Some(result) = &mut row.result {
            result.blame_baseline(FAILS_ALONE, &|symptom| plan.tolerates(&row.planned.cell, symptom));
            result.coverage.iter_mut().for_each(|coverage| coverage.is_low = false);
        }
        row.status = Status::of(plan, &row.planned, row.result.as_ref());
    }
}

/// The known symptoms that fail the campaign nevertheless, by their cells.
pub(super) fn known_regressions(symptoms: &[SymptomAge]) -> BTreeMap<String, Vec<Symptom>> {
    let mut all: BTreeMap<String, Vec<Symptom>> = BTreeMap::new();
    for age in symptoms.iter().filter(|age| age.tolerance.is_some() && age.is_failing_regression()) {
        all.entry(age.cell.clone()).or_default().push(age.symptom.clone());
    }
    all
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

        let mut ranked =
            Vec::from_iter(symptoms.iter().filter(|age| age.tolerance != Some(Tolerance::StrictDisk)));
        ranked.order_by_key(|age| age.rank());

        let mut bugs = BTreeMap::new();
        for age in ranked {
            if let Some(bug) = past.bug_with(&age.target, &age.symptom) {
                bugs.entry(bug.id.clone()).or_insert(age.repeats);
            }
        }
        Self { bugs, symptoms, speeds, runs: own, needed_budget_min }
    }

    /// What the comparison adds to the statuses of the runs.
    pub(super) fn outcome(&self, plan: &PlanHeader, runs: &[Row]) -> Status {
        // A build that does not start has no violation.
        let has_regression = self.symptoms.iter().any(SymptomAge::is_failing_regression);
        let mut statuses = Vec::from_iter(has_regression.then_some(Status::Failed));

        for (target, _) in plan.baselines.iter().filter(|(_, baseline)| !baseline.skips_upgrade) {
            let is_decided =
                plan.upgrades(target, runs).any(|row| row.is_green() || row.status == Status::Failed);
            statuses.extend((!is_decided).then_some(Status::Unknown));
        }
        for speed in &self.speeds {
            statuses.extend(plan.limits.get(&speed.measure).map(|limit| speed.status(*limit)));
        }
        statuses.into_iter().fold(Status::Passed, Status::min)
    }
}

impl Summary {
    /// Whether the baseline has a symptom too, in the same cell.
    pub fn is_old(&self, one: &RunSymptom<'_>) -> bool {
        let ages = self.comparison.iter().flat_map(|comparison| &comparison.symptoms);
        let mut own = ages.filter(|age| age.cell == one.cell().name && is_same(&age.symptom, &one.symptom));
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
