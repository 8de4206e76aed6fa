//! Runs that a campaign adds to its plan: each repeats a planned run, to learn how often a bug appears or that it is gone.
//!
//! A retest has the number of its run plus a multiple of the length of the plan. So the plan stays as it is, and shards never
//! choose the same number. If the target has a baseline, the even multiples test that.

use std::cmp::Reverse;

use checker::RunOutcome;
use internal::lists::Order;

use super::age::SymptomAge;
use super::baseline::Purpose;
use super::bug::{Bug, Gone};
use super::by_cell::ByCell;
use super::past::Past;
use super::plan::{PlanHeader, PlannedRun};
use super::repeats::Repeats;
use super::requirements::Unshown;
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
    pub fn retest(&self, run: &PlannedRun, number: u32) -> PlannedRun {
        let purpose = run.purpose.filter(|purpose| *purpose != Purpose::Speed);
        let mut retest = PlannedRun { run: number, purpose, ..run.clone() };
        if run.needs_other_seeds() {
            retest = retest.with_seed_from(&format!("{} {} {number}", self.date, self.digest));
        }

        let is_even = ((number - 1) / self.runs).is_multiple_of(2);
        self.on_baseline(&retest).filter(|_| is_even).unwrap_or(retest)
    }

    /// The next run that the comparison with a baseline needs for its answer: a default run on the baseline, or a repeat.
    /// `ended` and `running` are the runs of this campaign.
    pub fn next_comparison(
        &self,
        ended: &[Row],
        running: &[PlannedRun],
        fits: impl Fn(&PlannedRun) -> bool,
    ) -> Option<PlannedRun> {
        let begun = ended.iter().map(|row| &row.planned).chain(running);
        let lacks_counterpart = |run: &&PlannedRun| {
            self.is_on_both_builds(run)
                && self.tries_on_baseline(run, ended).is_some_and(|tries| tries < MOST_IN_VAIN)
                && self.running_repeats(run, true, running) == 0
        };

        let ages = SymptomAge::all(self, ended);
        let deciding = ages.iter().filter(|age| age.can_fail() && !age.is_settled_by(&ages));
        let wanted = begun.filter(lacks_counterpart).map(|run| (run, true));
        let wanted = wanted.chain(self.repeats_for(deciding, ended, running));

        let compared = ended.iter().filter(|row| self.baselines.contains_key(&row.planned.cell.target));
        let has_repeats = |one: &Unshown<'_>| {
            one.repeats_left(self, ended) > self.running_repeats(&one.row.planned, false, running) as usize
        };
        let blocked = Unshown::blocked(compared).into_iter().filter(has_repeats);
        let wanted = wanted.chain(blocked.map(|one| (&one.row.planned, false)));
        self.first_of(wanted, ended, running, fits)
    }

    /// The next retest: for the answer, then for the rate of a bug or the proof that it is gone, and last for the age of a symptom
    /// that is only listed.
    pub fn next_retest(
        &self,
        ended: &[Row],
        running: &[PlannedRun],
        fits: impl Fn(&PlannedRun) -> bool,
    ) -> Option<PlannedRun> {
        if let Some(run) = self.next_comparison(ended, running, &fits) {
            return Some(run);
        }

        let mut wanted = Vec::new();
        let counted = Vec::from_iter(ended.iter().filter(|row| !row.only_compares()).cloned());
        for part in Past::after(self, &counted).parts() {
            let Some((run, needed)) = part.retests_needed(self, &counted) else { continue };
            let made = Vec::from_iter(counted.iter().filter(|row| self.repeats(&row.planned, run, false)));
            let in_vain = made.iter().filter(|row| !part.is_passed_by(row) && !part.is_shown_by(self, row));

            let begun = self.running_repeats(run, false, running);
            if begun < needed && in_vain.count() < MOST_IN_VAIN {
                wanted.push((made.len() as u32 + begun, run));
            }
        }
        wanted.order_by_key(|(made, _)| *made);

        let listed = self.repeats_for(SymptomAge::all(self, ended).iter(), ended, running);
        self.first_of(wanted.into_iter().map(|(_, run)| (run, false)).chain(listed), ended, running, fits)
    }

    /// The runs to repeat, the most urgent first, each with whether that is on the baseline.
    fn repeats_for<'a, 'b>(
        &self,
        ages: impl Iterator<Item = &'b SymptomAge>,
        ended: &'a [Row],
        running: &[PlannedRun],
    ) -> Vec<(&'a PlannedRun, bool)> {
        let mut wanted = Vec::new();
        for age in ages.filter(|age| age.is_unfinished()) {
            let Some(row) = ended.iter().find(|row| row.planned.run == age.run) else { continue };

            // One run on the baseline often ends a comparison. Otherwise a symptom that repeats is the closest to a proof, so a short
            // campaign stays with it.
            let Repeats { here, baseline, .. } = age.repeats;
            let distance =
                (here.runs - here.failed, Reverse(here.runs + baseline.runs), age.tolerance, age.run);

            for (on_baseline, rate, missing) in
                [(true, baseline, age.missing[1]), (false, here, age.missing[0])]
            {
                let begun = self.running_repeats(&row.planned, on_baseline, running);
                let is_first = on_baseline && rate.runs + begun == 0;
                if begun < missing {
                    wanted.push(((!is_first, distance, rate.runs + begun), &row.planned, on_baseline));
                }
            }
        }
        wanted.order_by_key(|(urgency, ..)| *urgency);
        wanted.into_iter().map(|(_, run, on_baseline)| (run, on_baseline)).collect()
    }

    fn first_of<'a>(
        &self,
        mut wanted: impl Iterator<Item = (&'a PlannedRun, bool)>,
        ended: &[Row],
        running: &[PlannedRun],
        fits: impl Fn(&PlannedRun) -> bool,
    ) -> Option<PlannedRun> {
        let (run, on_baseline) = wanted.find(|(run, _)| fits(run))?;
        let used = Vec::from_iter(ended.iter().map(|row| &row.planned).chain(running).map(|run| run.run));
        self.unused_retest(run, on_baseline, &used)
    }

    fn running_repeats(&self, run: &PlannedRun, on_baseline: bool, running: &[PlannedRun]) -> u32 {
        running.iter().filter(|other| self.repeats(other, run, on_baseline)).count() as u32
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

impl Bug {
    /// Whether a run has one of its symptoms, whatever its target is called.
    pub fn is_shown_by(&self, plan: &PlanHeader, row: &Row) -> bool {
        RunSymptom::of_run(plan, row).iter().any(|one| !one.is_doubt() && self.covers(&one.symptom))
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
                (is_violation && row.status == Status::Failed).then_some((&row.planned, needed))
            }
            Some(Gone::NotSeen) => {
                let row = ended.iter().find(|row| self.is_repeated_by(&row.planned))?;

                // A plan that was made for another seed version would repeat one seed, which counts once.
                let can_count = self.other_seeds.is_none() || row.planned.needs_other_seeds();
                can_count.then(|| (&row.planned, self.passes_left(plan, &ByCell::of(ended))))
            }
            Some(_) => None,
        }
    }
}
