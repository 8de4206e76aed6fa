//! Whether the baseline has a symptom too. Each symptom is compared in each cell in which the tested build has shown it.
//!
//! One run of the cell is repeated on both builds, and all its symptoms share these repeats. What the baseline shows in another
//! cell proves nothing: a write that is lost after a kill does not explain one that is lost in an upgrade.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::outline::may_be;
use super::plan::PlanHeader;
use super::rate::Rate;
use super::requirements::Fulfilment;
use super::retests::MOST_IN_VAIN;
use super::summary::{Row, Status, by_cell};
use super::symptom::{RunSymptom, Symptom, is_same};

/// The chance that a symptom which both builds have equally often is called a regression in one cell.
pub const LEVEL_PERCENT: u32 = 5;
/// The numbers of repeats on each build after which the two are compared. These comparisons share the level.
const ROUNDS: [u32; 2] = [5, 10];

/// The comparison of one symptom in one cell.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SymptomAge {
    #[serde(flatten)]
    pub symptom: Symptom,
    pub target: String,
    pub cell: String,
    /// The number of the run that is repeated.
    pub run: u32,
    #[serde(flatten)]
    pub repeats: Repeats,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tolerance: Option<Tolerance>,
    /// How many more repeats are worth their time, here and on the baseline.
    pub missing: [u32; 2],
}

/// Why a symptom does not fail a campaign by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Tolerance {
    /// An entry tolerates it, unless it is a regression.
    Known,
    /// An entry tolerates it also as a regression.
    Accepted,
    /// It needs a strict disk, which the user has not asked for.
    StrictDisk,
}

/// How often a symptom appeared in the repeats of one of its runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repeats {
    pub standing: Standing,
    pub here: Rate,
    pub baseline: Rate,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Standing {
    Regression,
    /// The baseline has it too.
    Old,
    /// The baseline has not shown it, but that may be chance.
    Undecided,
}

/// A run of either build, with what is compared of it.
struct Sample<'a> {
    row: &'a Row,
    /// Its violations, or its failed start.
    failures: Vec<Symptom>,
    on_strict_disk: Vec<Symptom>,
}

/// The comparison of one symptom among the runs of one cell.
struct Question<'a> {
    plan: &'a PlanHeader,
    samples: &'a [Sample<'a>],
    symptom: &'a Symptom,
    needs_strict_disk: bool,
}

impl SymptomAge {
    /// `rows` are the runs of both builds.
    pub(super) fn all<'a>(plan: &PlanHeader, rows: impl IntoIterator<Item = &'a Row>) -> Vec<Self> {
        let is_compared = |row: &&Row| plan.baselines.contains_key(&row.planned.cell.target);

        let mut all = Vec::new();
        for rows in by_cell(rows.into_iter().filter(is_compared)).into_values() {
            let samples = Vec::from_iter(rows.into_iter().map(|row| Sample::of(plan, row)));
            let own = || samples.iter().filter(|sample| !sample.row.only_compares());

            let failures = own().flat_map(|sample| &sample.failures).map(|symptom| (symptom, false));
            let strict = own().flat_map(|sample| &sample.on_strict_disk).map(|symptom| (symptom, true));

            let mut listed = BTreeSet::new();
            for (symptom, needs_strict_disk) in failures.chain(strict) {
                if listed.insert((&symptom.kind, &symptom.title, &symptom.name)) {
                    all.push(Question { plan, samples: &samples, symptom, needs_strict_disk }.answer());
                }
            }
        }

        // After one proof, a single repeat on the baseline shows whether the symptom is also an old one in another cell.
        let regressions = Vec::from_iter(all.iter().filter(|age| age.repeats.is_regression()).cloned());
        for age in all.iter_mut().filter(|age| age.is_settled_by(&regressions)) {
            age.missing = [0, age.missing[1].min(u32::from(age.repeats.baseline.runs == 0))];
        }
        all
    }

    /// Whether it fails the campaign if it is a regression.
    pub fn can_fail(&self) -> bool {
        matches!(self.tolerance, None | Some(Tolerance::Known))
    }

    pub fn is_failing_regression(&self) -> bool {
        self.repeats.is_regression() && self.can_fail()
    }

    pub fn is_about(&self, target: &str, symptom: &Symptom) -> bool {
        self.target == target && is_same(&self.symptom, symptom)
    }

    /// Whether a proof in this cell would add nothing, because the symptom is a regression in another.
    pub fn is_settled_by(&self, all: &[Self]) -> bool {
        let settles = |other: &Self| {
            other.repeats.is_regression()
                && other.is_about(&self.target, &self.symptom)
                && (other.can_fail() || !self.can_fail())
        };
        self.repeats.standing == Standing::Undecided && all.iter().any(settles)
    }

    /// Whether more time would have added repeats.
    pub fn is_unfinished(&self) -> bool {
        self.missing != [0; 2]
    }

    /// Lower says more about a release: a regression that fails it comes first, and of equal ones the worst symptom.
    pub fn rank(&self) -> impl Ord + use<> {
        let Repeats { standing, here, baseline } = self.repeats;
        let age = match standing {
            Standing::Regression => 0,
            Standing::Old => 1,
            Standing::Undecided => 2,
        };
        (age, self.tolerance, self.symptom.rank(), Reverse(here.failed), Reverse(baseline.runs), self.run)
    }
}

impl<'a> Sample<'a> {
    fn of(plan: &PlanHeader, row: &'a Row) -> Self {
        let failures = RunSymptom::of_run(plan, row).into_iter().filter(RunSymptom::is_recorded);
        let strict = row.result.iter().flat_map(|result| &result.on_strict_disk);
        Self {
            row,
            failures: failures.map(|one| one.symptom).collect(),
            on_strict_disk: strict.cloned().collect(),
        }
    }

    fn has(&self, symptom: &Symptom) -> bool {
        self.failures.iter().any(|own| may_be(own, symptom) || may_be(symptom, own))
    }
}

impl Question<'_> {
    /// Precondition: a run of the tested build shows the symptom.
    fn answer(&self) -> SymptomAge {
        let mut origins = BTreeSet::new();
        let showing = self.showing().filter(|sample| !sample.row.only_compares());
        let showing = showing.filter(|sample| origins.insert(self.plan.origin_of(&sample.row.planned)));

        // A run that shows it later does not undo the repeats so far.
        let progress = |age: &SymptomAge| {
            let Repeats { here, baseline, .. } = age.repeats;
            (age.repeats.is_regression(), here.runs + baseline.runs, Reverse(age.run))
        };
        let is_old = self.showing().any(|sample| sample.row.planned.on_baseline);
        let ages = showing.map(|sample| self.in_repeats_of(sample.row, is_old));
        ages.max_by_key(progress).expect("invariant: the symptom is from one of these runs")
    }

    fn in_repeats_of(&self, row: &Row, is_old: bool) -> SymptomAge {
        let run = &row.planned;
        let origin = Some(self.plan.origin_of(run));
        let all =
            self.samples.iter().filter(|sample| self.plan.retested_by(sample.row.planned.run) == origin);
        let (mut counted, in_vain): (Vec<_>, Vec<_>) =
            all.partition(|sample| self.is_shown_by(sample) || self.could_appear_in(sample));

        // If a later version has continued the campaign, the earlier repeats had other faults.
        let seed_version = counted.iter().map(|sample| sample.row.seed_version()).max();
        counted.retain(|sample| Some(sample.row.seed_version()) == seed_version);

        let [here, baseline] = [false, true].map(|on_baseline| {
            let own = counted.iter().filter(|sample| sample.row.planned.on_baseline == on_baseline);
            let failed = own.clone().filter(|sample| self.is_shown_by(sample));
            Rate { failed: failed.count() as u32, runs: own.count() as u32 }
        });
        let repeats = Repeats::of(here, baseline, is_old);

        // A proof needs both builds, so the comparison ends if the runs of either decide nothing.
        let on_baseline = in_vain.iter().filter(|sample| sample.row.planned.on_baseline).count();
        let is_hopeless = on_baseline.max(in_vain.len() - on_baseline) >= MOST_IN_VAIN;

        SymptomAge {
            symptom: self.symptom.clone(),
            target: run.cell.target.clone(),
            cell: run.cell.name.clone(),
            run: run.run,
            repeats,
            tolerance: self.tolerance(row),
            missing: if is_hopeless { [0; 2] } else { repeats.missing() },
        }
    }

    fn tolerance(&self, row: &Row) -> Option<Tolerance> {
        if self.needs_strict_disk {
            return Some(Tolerance::StrictDisk);
        }

        // No entry tolerates a failed start, or an expected violation that is missing.
        let is_violation = row.result.iter().any(|result| result.kinds.contains(&self.symptom.kind));
        let entries = self.plan.known_in(&row.planned.cell);
        let covering = entries.filter(|known| is_violation && known.covers(self.symptom));
        covering
            .map(|known| if known.accepts_regression() { Tolerance::Accepted } else { Tolerance::Known })
            .max()
    }

    fn showing(&self) -> impl Iterator<Item = &Sample<'_>> {
        self.samples.iter().filter(|sample| self.is_shown_by(sample))
    }

    fn is_shown_by(&self, sample: &Sample<'_>) -> bool {
        let is_own = |other: &Symptom| is_same(other, self.symptom);
        sample.has(self.symptom) || self.needs_strict_disk && sample.on_strict_disk.iter().any(is_own)
    }

    fn could_appear_in(&self, sample: &Sample<'_>) -> bool {
        sample.row.could_show(&self.symptom.kind) || self.has_appeared_beside_failures_of(sample)
    }

    /// A crash that cuts a run short may hide the symptom, unless the symptom has appeared in a run with the same crash.
    fn has_appeared_beside_failures_of(&self, sample: &Sample<'_>) -> bool {
        let Some(result) = &sample.row.result else { return false };
        let is_cut_short = matches!(result.requirements, Some(Fulfilment::Prevented(_)))
            && matches!(sample.row.status, Status::Failed | Status::Known)
            && result.doubts.is_empty()
            && !result.may_omit(&self.symptom.kind);

        is_cut_short && self.showing().any(|other| sample.failures.iter().all(|failure| other.has(failure)))
    }
}

impl Repeats {
    fn of(here: Rate, baseline: Rate, is_old: bool) -> Self {
        let undecided = Self { standing: Standing::Undecided, here, baseline };
        if is_old {
            return Self { standing: Standing::Old, ..undecided };
        }

        let is_proven = undecided.chance() * 100.0 * ROUNDS.len() as f64 <= f64::from(LEVEL_PERCENT);
        if is_proven { Self { standing: Standing::Regression, ..undecided } } else { undecided }
    }

    pub fn is_regression(&self) -> bool {
        self.standing == Standing::Regression
    }

    /// How many more there have to be, here and on the baseline.
    fn missing(self) -> [u32; 2] {
        let [first, second] = ROUNDS;
        let has_first_round = self.here.runs.min(self.baseline.runs) >= first;

        let needed = match self.standing {
            Standing::Old => 0,
            // A symptom that hardly repeats cannot be decided by a second round.
            Standing::Undecided if has_first_round && self.here.failed > 0 => second,
            Standing::Undecided | Standing::Regression => first,
        };
        [self.here, self.baseline].map(|rate| needed.saturating_sub(rate.runs))
    }

    /// Fisher's exact test: the chance that all failures are here, if the builds do not differ. The baseline has none.
    fn chance(&self) -> f64 {
        let all = self.here.runs + self.baseline.runs;
        (0..self.here.failed)
            .map(|before| f64::from(self.here.runs - before) / f64::from(all - before))
            .product()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chance_is_that_of_the_hypergeometric_distribution() {
        let chance = |failed, runs, on_baseline| {
            let baseline = Rate { failed: 0, runs: on_baseline };
            Repeats { standing: Standing::Undecided, here: Rate { failed, runs }, baseline }.chance()
        };

        // All 4 failures are among 5 of 10 runs in 5 of 210 cases.
        assert!((chance(4, 5, 5) - 5.0 / 210.0).abs() < 1e-12);
        assert_eq!([chance(0, 5, 5), chance(5, 5, 0)], [1.0, 1.0]);
    }
}
