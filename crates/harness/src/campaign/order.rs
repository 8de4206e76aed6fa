//! Which run of a campaign starts next. The budget goes first to what can change the answer.
//!
//! 1. the first pairs for speed, if it has a limit;
//! 2. the [deciding runs](deciding_runs);
//! 3. the default runs on the baseline, retests, the repeats of earlier failures, and the first default run of an exploration;
//! 4. the other pairs for speed;
//! 5. for each target a crash test, a run with varied data, a run of scenarios and a sweep of sites;
//! 6. the list of an exploration.
//!
//! A run for speed has the machine for itself.

#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use campaign::{Approach, PlanHeader, PlannedRun, Row, deciding_runs};

use super::baseline::measures_speed;
use super::pairs::{self, Urgency};
use super::plan::CampaignPlan;
use super::repeats::Repeats;
use super::timing;

/// The kinds of runs that even a short exploration has beside its default run. A sweep comes last, because it can be short.
const EVERY_NIGHT: [Approach; 4] = [Approach::Crashes, Approach::Data, Approach::Scenarios, Approach::Sites];

pub(super) struct Queue<'a> {
    plan: &'a PlanHeader,
    budget: Option<Duration>,
    deciding: Rc<BTreeSet<u32>>,
    /// The planned runs that have neither ended nor started.
    pub(super) pending: VecDeque<&'a PlannedRun>,
}

/// The runs of a campaign at one moment.
#[derive(Clone, Copy)]
pub(super) struct SoFar<'a> {
    pub(super) ended: &'a [Row],
    /// Those of them that have failed, or are known to fail.
    pub(super) violations: &'a [Row],
    pub(super) running: &'a [PlannedRun],
    /// The rest of the budget.
    pub(super) left: Option<Duration>,
}

impl<'a> Queue<'a> {
    pub(super) fn new(
        plan: &'a CampaignPlan,
        pending: VecDeque<&'a PlannedRun>,
        budget: Option<Duration>,
    ) -> Self {
        Self {
            plan: &plan.header,
            budget,
            deciding: Rc::new(deciding_runs(&plan.header, &plan.runs)),
            pending,
        }
    }

    pub(super) fn deciding(&self) -> Rc<BTreeSet<u32>> {
        Rc::clone(&self.deciding)
    }

    /// How many runs are missing. The number of pairs is open, so they do not count.
    pub(super) fn missing(&self) -> usize {
        self.pending.iter().filter(|run| !measures_speed(run)).count()
    }

    pub(super) fn is_done(&self, ended: &[Row]) -> bool {
        self.missing() == 0 && self.next_for_speed(ended, &|_| true).is_none()
    }

    /// `None` if no run can start before another has ended. `retest` gives the next retest that can start.
    pub(super) fn take(
        &mut self,
        SoFar { ended, violations, running, left }: SoFar<'_>,
        can_start: &dyn Fn(&PlannedRun) -> bool,
        retest: &dyn Fn() -> Option<PlannedRun>,
    ) -> Option<PlannedRun> {
        if running.iter().any(measures_speed) {
            return None;
        }
        let for_speed = self.next_for_speed(ended, can_start);
        if let Some((Urgency::First, position)) = for_speed {
            return self.remove(running.is_empty().then_some(position));
        }

        let repeats = Repeats::of(self.plan, violations);
        let next_of = |is_such: &dyn Fn(&PlannedRun) -> bool| {
            let is_possible = |run: &&PlannedRun| is_such(run) && can_start(run);
            let elsewhere = self.pending.iter().position(|run| is_possible(run) && !repeats.should_wait(run));
            elsewhere.or_else(|| self.pending.iter().position(is_possible))
        };
        if let Some(position) = next_of(&|run| self.deciding.contains(&run.run)) {
            return self.remove(Some(position));
        }

        // In a plan with an end, a run that is left out fails the campaign, so no retest takes its time.
        let may_retest = self.plan.is_open_ended() || self.missing() == 0;
        if let Some(retest) = may_retest.then(retest).flatten() {
            return Some(retest);
        }
        if let Some(position) = next_of(&|run| run.earlier.is_some()) {
            return self.remove(Some(position));
        }

        // It comes even if it is likely to repeat a bug, so that every night has one.
        let begun = ended.iter().map(|row| &row.planned).chain(running);
        let bases = BTreeSet::from_iter(begun.filter_map(base_of_default_run));
        let is_first = |run: &&PlannedRun| base_of_default_run(run).is_some_and(|base| !bases.contains(base));
        if let Some(position) = self.pending.iter().position(|run| is_first(run) && can_start(run)) {
            return self.remove(Some(position));
        }

        // A run that can change the answer may still call for retests. Meanwhile the other jobs explore.
        let position = match for_speed.filter(|_| !running.iter().any(|run| self.comes_before_speed(run))) {
            Some((_, position)) => running.is_empty().then_some(position),
            None => self
                .first_of_a_kind(ended, running, left, &|run| can_start(run) && !repeats.should_wait(run))
                .or_else(|| next_of(&|run| !measures_speed(run))),
        };
        self.remove(position)
    }

    /// The position of a run of a kind that [`EVERY_NIGHT`] has, and that its target has not had yet. After the crash test, each one leaves
    /// time for the shortest sweep.
    fn first_of_a_kind(
        &self,
        ended: &[Row],
        running: &[PlannedRun],
        left: Option<Duration>,
        can_start: &dyn Fn(&PlannedRun) -> bool,
    ) -> Option<usize> {
        let begun = ended.iter().map(|row| &row.planned).chain(running);
        let begun = BTreeSet::from_iter(begun.filter_map(kind_of_every_night));

        let is_first = |run: &PlannedRun, wanted: Approach| {
            kind_of_every_night(run)
                .is_some_and(|kind| EVERY_NIGHT[kind.0] == wanted && !begun.contains(&kind))
        };

        // The shortest sweeps are at the end of the plan.
        let time_of = |run: &PlannedRun| timing::usual(run) + timing::OVERHEAD;
        let sweep = self.pending.iter().rfind(|run| is_first(run, Approach::Sites) && can_start(run));
        let before_sweep = left.zip(sweep).map(|(left, sweep)| left.saturating_sub(time_of(sweep)));

        EVERY_NIGHT.into_iter().find_map(|wanted| {
            let most = before_sweep.filter(|_| ![Approach::Crashes, Approach::Sites].contains(&wanted));
            let leaves_time = |run: &PlannedRun| most.is_none_or(|most| time_of(run) <= most);
            self.pending.iter().position(|run| is_first(run, wanted) && leaves_time(run) && can_start(run))
        })
    }

    fn comes_before_speed(&self, run: &PlannedRun) -> bool {
        self.deciding.contains(&run.run) || run.earlier.is_some() || self.plan.retested_by(run.run).is_some()
    }

    /// The most urgent run for speed, with its position.
    fn next_for_speed(
        &self,
        ended: &[Row],
        can_start: &dyn Fn(&PlannedRun) -> bool,
    ) -> Option<(Urgency, usize)> {
        let of_target = |target: &String| {
            let position =
                self.pending.iter().position(|run| measures_speed(run) && run.cell.target == *target)?;
            let urgency = pairs::urgency(self.plan, target, ended, self.budget)?;
            can_start(self.pending[position]).then_some((urgency, position))
        };
        self.plan.baselines.keys().filter_map(of_target).min()
    }

    fn remove(&mut self, position: Option<usize>) -> Option<PlannedRun> {
        self.pending.remove(position?).cloned()
    }
}

/// The name of the cell, if this is a default run that an exploration has drawn from its list.
fn base_of_default_run(run: &PlannedRun) -> Option<&str> {
    let step =
        run.step.as_ref().filter(|step| step.approach == Approach::Default && run.earlier.is_none())?;
    Some(&step.base)
}

/// Its position in [`EVERY_NIGHT`], and its target.
fn kind_of_every_night(run: &PlannedRun) -> Option<(usize, &str)> {
    let approach = run.step.as_ref()?.approach;
    let approach = if approach.is_for_scenarios() { Approach::Scenarios } else { approach };
    Some((EVERY_NIGHT.iter().position(|one| *one == approach)?, &run.cell.target))
}
