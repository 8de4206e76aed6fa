//! Runs that a campaign adds to its plan: each repeats a planned run, to learn how often a bug appears or that it is gone.
//!
//! A retest has the number of its run plus a multiple of the length of the plan. So the plan stays as it is, and shards never
//! choose the same number. If the target has a baseline, the even multiples test that.

use std::cmp::Reverse;

use checker::RunOutcome;
use checker::run_health::NOT_STARTED;

use super::baseline::{Purpose, ROUNDS, Repeats, Standing};
use super::bug::{Bug, Gone};
use super::past::Past;
use super::plan::{PlanHeader, PlannedRun};
use super::summary::{Row, Status};
use super::symptom::RunSymptom;

/// So many retests measure the rate of a bug. If all fail, as many passing runs of another build show that it is fixed.
const FOR_RATE: u32 = 5;
/// A run is not repeated any more after so many retests that neither showed its bug nor passed.
pub const MOST_IN_VAIN: usize = 3;

impl PlanHeader {
    /// The number of the planned run that the run with this number repeats, if it is a retest.
    pub fn retested_by(&self, run: u32) -> Option<u32> {
        (self.runs > 0 && run > self.runs).then(|| (run - 1) % self.runs + 1)
    }

    pub(super) fn origin_of(&self, run: &PlannedRun) -> u32 {
        self.retested_by(run.run).unwrap_or(run.run)
    }

    /// The retest of a planned run that has this number.
    pub(super) fn retest(&self, run: &PlannedRun, number: u32) -> PlannedRun {
        let purpose = run.purpose.filter(|purpose| *purpose != Purpose::Speed);
        let mut retest = PlannedRun { run: number, purpose, ..run.clone() };
        if run.needs_other_seeds() {
            retest = retest.with_seed_from(&format!("{} {} {number}", self.date, self.digest));
        }

        let is_even = ((number - 1) / self.runs).is_multiple_of(2);
        self.on_baseline(&retest).filter(|_| is_even).unwrap_or(retest)
    }

    /// The next retest for one of the bugs; `None` if none needs one. `ended` and `running` are the runs of this campaign.
    pub fn next_retest(
        &self,
        ended: &[Row],
        running: &[PlannedRun],
        fits: impl Fn(&PlannedRun) -> bool,
    ) -> Option<PlannedRun> {
        let counted = Vec::from_iter(ended.iter().filter(|row| !row.only_compares()).cloned());
        let all = Vec::from_iter(ended);

        let used = Vec::from_iter(ended.iter().map(|row| &row.planned).chain(running).map(|run| run.run));
        let retest = |bug: &Bug, run: &PlannedRun, on_baseline: bool, needed: u32| {
            let is_own = |other: &PlannedRun| self.repeats(other, run, on_baseline);
            let made = ended.iter().filter(|row| is_own(&row.planned));
            let in_vain = made.filter(|row| !bug.is_passed_by(row) && !bug.is_shown_by(self, row));
            let begun = running.iter().filter(|other| is_own(other));

            let is_wanted = begun.count() < needed as usize && in_vain.count() < MOST_IN_VAIN && fits(run);
            is_wanted.then(|| self.unused_retest(run, on_baseline, &used)).flatten()
        };

        // A first round that has begun comes first, so that a short campaign decides some bugs. Otherwise bugs and builds take turns.
        let mut wanted = Vec::new();
        for bug in &Past::after(self, &counted).bugs {
            let Some((run, needed)) = bug.retests_needed(self, &counted) else { continue };
            wanted.extend(retest(bug, run, false, needed).map(|retest| (0, retest)));

            let Some((repeats, run)) = Repeats::of(self, bug, &all).zip(bug.compared_run(self, &all)) else {
                continue;
            };
            let made = repeats.here.runs + repeats.baseline.runs;
            let urgency = if made < 2 * ROUNDS[0] { made + 1 } else { 0 };
            for (on_baseline, needed) in [false, true].into_iter().zip(repeats.needed()) {
                wanted.extend(retest(bug, run, on_baseline, needed).map(|retest| (urgency, retest)));
            }
        }
        wanted
            .into_iter()
            .min_by_key(|(urgency, retest)| (Reverse(*urgency), retest.run))
            .map(|(_, retest)| retest)
    }

    /// Whether a run is a retest of another one, with the tested build or with the baseline.
    pub(super) fn repeats(&self, retest: &PlannedRun, run: &PlannedRun, on_baseline: bool) -> bool {
        retest.on_baseline == on_baseline && self.retested_by(retest.run) == Some(self.origin_of(run))
    }

    fn unused_retest(&self, run: &PlannedRun, on_baseline: bool, used: &[u32]) -> Option<PlannedRun> {
        let origin = self.origin_of(run);
        let numbers = std::iter::successors(Some(origin), |number| number.checked_add(self.runs)).skip(1);

        let mut unused =
            numbers.filter(|number| !used.contains(number)).map(|number| self.retest(run, number));
        unused.find(|retest| retest.on_baseline == on_baseline)
    }
}

impl Repeats {
    pub fn is_unfinished(self) -> bool {
        self.needed() != [0, 0]
    }

    /// How many more there have to be, here and on the baseline.
    fn needed(self) -> [u32; 2] {
        let [first, second] = ROUNDS;
        let [here, baseline] = match self.standing {
            Standing::Old => [first, 0],
            // A bug that hardly repeats cannot be decided by a second round.
            Standing::Undecided
                if self.here.runs.min(self.baseline.runs) >= first && self.here.failed > 0 =>
            {
                [second; 2]
            }
            Standing::Undecided | Standing::Regression => [first; 2],
        };
        [here.saturating_sub(self.here.runs), baseline.saturating_sub(self.baseline.runs)]
    }
}

impl Bug {
    /// Whether a run has one of its symptoms, whatever its target is called.
    pub fn is_shown_by(&self, plan: &PlanHeader, row: &Row) -> bool {
        RunSymptom::of_run(plan, row).iter().any(|one| !one.is_doubt() && self.covers(&one.symptom))
    }

    /// The run that is repeated on both builds. A smaller one that shows it later does not undo the repeats so far.
    pub(super) fn compared_run<'a>(&self, plan: &PlanHeader, rows: &[&'a Row]) -> Option<&'a PlannedRun> {
        let is_own = |row: &&&Row| !row.planned.on_baseline && row.planned.cell.target == self.target;
        let showing = rows.iter().filter(is_own).filter(|row| self.is_shown_by(plan, row));
        let showing = Vec::from_iter(showing.map(|row| &row.planned));

        let repeats =
            |run: &PlannedRun| showing.iter().filter(|other| plan.repeats(other, run, false)).count();
        let is_smallest = |run: &PlannedRun| self.run.as_ref().is_some_and(|own| own.run == run.run);
        showing.iter().copied().max_by_key(|run| (repeats(run), is_smallest(run), Reverse(run.run)))
    }

    /// The run of this campaign that is to be repeated, and how often.
    fn retests_needed<'a>(&self, plan: &PlanHeader, ended: &'a [Row]) -> Option<(&'a PlannedRun, u32)> {
        let smallest = self.run.as_ref()?;
        if self.symptoms.iter().all(|symptom| plan.tolerates(&smallest.cell, symptom)) {
            return None;
        }

        match self.state {
            None => {
                let row = ended.iter().find(|row| row.planned.run == smallest.run)?;
                let is_violation = row.result.as_ref()?.outcome == RunOutcome::Violation;
                let needed = FOR_RATE.saturating_sub(self.rate().runs);

                // Only a baseline can show whether the build or the machine keeps nodes from starting.
                let is_compared = self.kind == NOT_STARTED && plan.baselines.contains_key(&self.target);
                (is_violation && row.status == Status::Failed || is_compared)
                    .then_some((&row.planned, needed))
            }
            Some(Gone::NotSeen) => {
                let row = ended.iter().find(|row| self.is_repeated_by(&row.planned))?;

                // A plan of an earlier version would repeat one seed, which counts once.
                let can_count = self.other_seeds.is_none() || row.planned.needs_other_seeds();
                can_count.then(|| (&row.planned, self.passes_left(plan, ended)))
            }
            Some(_) => None,
        }
    }
}
