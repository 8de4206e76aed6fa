//! The one function that decides a campaign: [`Summary::decide`] lists all that objects, and the outcome is the worst of that.
//!
//! Of several causes, the answer names one that more time cannot remove. So a budget that it names is all that is missing.

use history::MissingFault;

use super::age::SymptomAge;
use super::baseline::{Comparison, Purpose};
use super::gaps::Gap;
use super::repeats::Standing;
use super::requirements::Unshown;
use super::retests::MOST_IN_VAIN;
use super::speed::{MOST_PAIRS, Speed};
use super::summary::{Row, Status, Summary};
use super::symptom::IncidentSummary;

#[derive(Debug, Clone, PartialEq)]
pub struct Decision<'a> {
    pub outcome: Status,
    /// `None` if the campaign has passed or failed.
    pub cause: Option<Cause<'a>>,
}

/// Why a campaign is not decided. The answer names the first of these that applies.
#[derive(Debug, Clone, PartialEq, strum::EnumDiscriminants)]
#[strum_discriminants(name(Precedence), vis(), derive(PartialOrd, Ord))]
pub enum Cause<'a> {
    /// No run can decide an upgrade between these builds. The text is clauses.
    Builds(String),
    /// The test itself failed in this run.
    Broken(&'a Row),
    MissingFault(&'a MissingFault),
    Doubt(&'a Row, &'a IncidentSummary),
    /// A run is `unknown` although it saw no failure.
    Uncovered(&'a Row),
    MissingShards,
    /// A known failure blocks a requirement of a release.
    Blocked(Unshown<'a>),
    /// The upgrades of this target had their time.
    Upgrade(&'a str),
    /// This run has no counterpart, because those on the baseline have measured nothing.
    Baseline(&'a Row),
    /// A comparison has had its repeats.
    Uncompared(&'a SymptomAge),
    /// The pairs have measured nothing, or all have run.
    Limit(&'a Speed),
    /// The exploration had its time.
    Coverage(Gap),
    Interrupted,
    /// So many planned runs have no result.
    NotRun(usize),
    /// What the time ended before, as a clause.
    Time(String),
}

type Objections<'a> = Vec<(Status, Cause<'a>)>;

impl Summary {
    /// The outcome that the plan and the ledgers of the runs give, with its cause. It changes neither.
    pub fn decide(&self) -> Decision<'_> {
        let mut objections = self.objections_of_runs();
        let mut lacks = Vec::new();
        let mut best = self.best_outcome();

        if let Some(comparison) = &self.comparison {
            lacks.extend(self.lacks_of_release(comparison));
            let is_slower = self.limits(comparison).any(|(status, _)| status == Status::Failed);
            if is_slower || comparison.symptoms.iter().any(SymptomAge::is_failing_regression) {
                best = Status::Failed;
            }
        }
        lacks.extend(
            self.gaps().into_iter().map(|gap| gap.awaited.clone().map_or(Cause::Coverage(gap), Cause::Time)),
        );
        objections.extend(lacks.into_iter().map(|cause| (Status::Unknown, cause)));

        let outcome = objections.iter().map(|(status, _)| *status).fold(best, Status::min);
        let causes = objections.into_iter().map(|(_, cause)| cause).filter(|_| !outcome.is_decided());
        Decision { outcome, cause: causes.min_by_key(|cause| Precedence::from(cause)) }
    }

    /// The outcome of a shard. Only all shards together have to cover enough, and are compared with a baseline.
    pub fn outcome_of_runs(&self) -> Status {
        self.objections_of_runs().iter().map(|(status, _)| *status).fold(self.best_outcome(), Status::min)
    }

    fn best_outcome(&self) -> Status {
        self.runs
            .iter()
            .map(|row| row.status)
            .filter(|status| status.is_decided())
            .fold(Status::Passed, Status::min)
    }

    /// What no other run makes up for.
    fn objections_of_runs(&self) -> Objections<'_> {
        let mut all =
            Vec::from_iter(self.with(Status::Infrastructure).map(|row| (row.status, self.of_broken(row))));

        for row in self.with(Status::Unknown) {
            let Some(result) = &row.result else { continue };
            let doubts = row.new_doubts(&self.plan);

            // A repeat that decides nothing only leaves its comparison open.
            let is_repeat = self.comparison.is_some() && self.plan.retested_by(row.planned.run).is_some();
            let of_doubt =
                |doubt| result.missing_fault_of(doubt).map_or(Cause::Doubt(row, doubt), Cause::MissingFault);
            let causes = doubts.iter().copied().map(of_doubt);
            let uncovered = (doubts.is_empty() && !is_repeat).then_some(Cause::Uncovered(row));

            let missing = result.missing_faults.iter().filter(|missing| missing.required && !is_repeat);
            all.extend(
                missing
                    .map(Cause::MissingFault)
                    .chain(causes)
                    .chain(uncovered)
                    .map(|cause| (row.status, cause)),
            );
        }

        let missing = self.plan.missing_faults.iter().filter(|missing| missing.required);
        all.extend(missing.map(|missing| (Status::Unknown, Cause::MissingFault(missing))));

        let not_run = self.count(Status::NotRun);
        let unfinished = [
            (!self.missing_shards.is_empty()).then_some(Cause::MissingShards),
            self.interrupted.then_some(Cause::Interrupted),
            (not_run > 0).then_some(Cause::NotRun(not_run)),
        ];
        all.extend(unfinished.into_iter().flatten().map(|cause| (Status::NotRun, cause)));
        all
    }

    /// Repeats can show that only the new build fails in this way.
    fn of_broken<'a>(&self, row: &'a Row) -> Cause<'a> {
        let is_open = |age: &SymptomAge| {
            age.cell == row.planned.cell.name
                && age.tolerance.is_none()
                && age.repeats.standing == Standing::Undecided
                && age.is_unfinished()
        };
        if self.interrupted
            || !self.comparison.iter().flat_map(|comparison| &comparison.symptoms).any(is_open)
        {
            return Cause::Broken(row);
        }
        Cause::Time(format!(
            "the failure of run {} was compared with the baseline ({})",
            row.planned.run,
            row.reason()
        ))
    }

    /// A release is approved only if the upgrade has passed, and all that can differ has been compared.
    fn lacks_of_release<'a>(&'a self, comparison: &'a Comparison) -> Vec<Cause<'a>> {
        let mut all = Vec::new();
        for (target, baseline) in &self.plan.baselines {
            if !baseline.skips_upgrade {
                all.extend(baseline.differences.obstacle().map(Cause::Builds));
                all.extend(self.lack_of_upgrade(comparison, target, baseline.upgrades));
            }
            all.extend(
                baseline.compared_runs.iter().filter_map(|run| self.lack_of_counterpart(comparison, *run)),
            );
        }

        let has_baseline = |one: &Unshown<'_>| self.plan.baselines.contains_key(&one.row.planned.cell.target);
        for one in self.blocked().into_iter().filter(has_baseline) {
            let repeated =
                || format!("run {}, which a known failure has cut short, was repeated", one.row.planned.run);
            all.push(if one.repeats_left(&self.plan, &self.runs) > 0 {
                Cause::Time(repeated())
            } else {
                Cause::Blocked(one)
            });
        }

        for age in comparison.symptoms.iter().filter(|age| age.prevents_answer()) {
            let compared =
                || format!("a known failure or a difference ({}) was compared", age.symptom.words());
            all.push(if age.is_unfinished() { Cause::Time(compared()) } else { Cause::Uncompared(age) });
        }

        let open = self.limits(comparison).filter(|(status, _)| *status == Status::Unknown);
        all.extend(open.map(|(_, speed)| self.of_open_limit(comparison, speed)));
        all
    }

    /// `planned` is the number of its upgrades. The summary of an exploration lacks the runs that have not started.
    fn lack_of_upgrade<'a>(
        &self,
        comparison: &Comparison,
        target: &'a str,
        planned: usize,
    ) -> Option<Cause<'a>> {
        let rows = Vec::from_iter(self.plan.upgrades(target, &self.runs));
        let ended = rows.iter().filter(|row| has_had_its_time(row)).count();
        let is_decided = rows.iter().any(|row| row.is_green() || row.status == Status::Failed);

        // Repeats may yet prove that the new build has lost the data which its upgrade could not read.
        let is_repeated = |age: &SymptomAge| {
            age.is_unfinished() && rows.iter().any(|row| row.planned.cell.name == age.cell)
        };
        let may_change = ended < rows.len() || comparison.symptoms.iter().any(is_repeated);

        if ended < planned || !is_decided && may_change {
            return Some(Cause::Time("the upgrade was decided".to_owned()));
        }
        (!is_decided).then_some(Cause::Upgrade(target))
    }

    fn lack_of_counterpart<'a>(&'a self, comparison: &Comparison, run: u32) -> Option<Cause<'a>> {
        let Some(row) = self.runs.iter().find(|row| row.planned.run == run && has_had_its_time(row)) else {
            return Some(Cause::Time("a default run was decided".to_owned()));
        };

        match self.plan.tries_on_baseline(&row.planned, &comparison.runs)? {
            MOST_IN_VAIN.. => Some(Cause::Baseline(row)),
            _ => Some(Cause::Time("the default run was made on the baseline".to_owned())),
        }
    }

    fn limits<'a>(&self, comparison: &'a Comparison) -> impl Iterator<Item = (Status, &'a Speed)> {
        comparison
            .speeds
            .iter()
            .filter_map(|speed| Some((speed.status(*self.plan.limits.get(&speed.measure)?), speed)))
    }

    fn of_open_limit<'a>(&self, comparison: &Comparison, speed: &'a Speed) -> Cause<'a> {
        let is_own = |row: &&Row| {
            row.planned.purpose == Some(Purpose::Speed)
                && row.planned.cell.target == speed.target
                && has_had_its_time(row)
        };
        let pairs = self.runs.iter().chain(&comparison.runs).filter(is_own).count() / 2;

        if pairs >= MOST_PAIRS || pairs > 0 && speed.all.pairs == 0 {
            return Cause::Limit(speed);
        }
        Cause::Time(format!("the limit of the {} was decided", speed.measure))
    }
}

impl Cause<'_> {
    /// Its name in `summary.json`.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Broken(_) => "infrastructure",
            Self::Doubt(..) => "doubt",
            Self::Uncovered(_) | Self::Coverage(_) | Self::Blocked(_) => "coverage",
            Self::MissingFault(_) => "missing-fault",
            Self::Builds(_) => "builds",
            Self::Upgrade(_) => "upgrade",
            Self::Baseline(_) | Self::Uncompared(_) => "comparison",
            Self::Limit(_) => "limit",
            Self::Interrupted => "interrupted",
            Self::MissingShards => "missing-shards",
            Self::NotRun(_) | Self::Time(_) => "time",
        }
    }
}

fn has_had_its_time(row: &Row) -> bool {
    row.result.is_some() && !row.is_cut_off()
}
