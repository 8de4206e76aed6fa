//! The parts of a budget that crash tests and retests may take. Both can need far more time than was planned.

use std::time::Duration;

use campaign::{PlanHeader, PlannedRun};

use super::timing;

const RETEST_SHARE: f64 = 0.5;
/// A bug decides the answer of a campaign with a baseline, so its age matters more than further bugs.
const RETEST_SHARE_WITH_BASELINE: f64 = 0.75;

#[derive(Clone, Copy, PartialEq)]
enum Share {
    CrashTests,
    Retests,
}

pub(super) struct Shares<'a> {
    plan: &'a PlanHeader,
    /// The time of all jobs that each [`Share`] may take.
    allowed: [Duration; 2],
    taken: [Duration; 2],
}

impl<'a> Shares<'a> {
    /// Without a budget, crash tests have no limit, and only a baseline calls for retests.
    pub(super) fn of(plan: &'a PlanHeader, budget: Option<Duration>, jobs: usize) -> Self {
        let for_retests = if plan.baselines.is_empty() { Duration::ZERO } else { Duration::MAX };
        let mut shares = Self { plan, allowed: [Duration::MAX, for_retests], taken: [Duration::ZERO; 2] };
        if let Some(budget) = budget {
            shares.divide(budget.saturating_mul(jobs.try_into().unwrap_or(u32::MAX)));
        }
        shares
    }

    /// Sets the time of all jobs, which changes with the number of runs at once.
    pub(super) fn divide(&mut self, of_all_jobs: Duration) {
        let of_retests =
            if self.plan.baselines.is_empty() { RETEST_SHARE } else { RETEST_SHARE_WITH_BASELINE };
        self.allowed = [timing::CRASH_TEST_SHARE, of_retests].map(|share| of_all_jobs.mul_f64(share));
    }

    pub(super) fn allows(&self, run: &PlannedRun, running: &[PlannedRun]) -> bool {
        self.share_of(run).is_none_or(|share| self.has_room(share, run, running))
    }

    /// What is left for a run if it is a crash test with a share.
    pub(super) fn of_crash_test(&self, run: &PlannedRun) -> Option<Duration> {
        let share = self.share_of(run).filter(|share| *share == Share::CrashTests)?;
        (self.allowed[share as usize] < Duration::MAX).then(|| self.left(share))
    }

    pub(super) fn has_retests(&self) -> bool {
        !self.allowed[Share::Retests as usize].is_zero()
            && self.taken[Share::Retests as usize] < Duration::MAX
    }

    pub(super) fn end_retests(&mut self) {
        self.taken[Share::Retests as usize] = Duration::MAX;
    }

    pub(super) fn allows_retest_of(&self, run: &PlannedRun, running: &[PlannedRun]) -> bool {
        self.has_room(Share::Retests, run, running)
    }

    pub(super) fn charge(&mut self, run: &PlannedRun, taken: Duration) {
        if let Some(share) = self.share_of(run) {
            let sum = &mut self.taken[share as usize];
            *sum = sum.saturating_add(taken);
        }
    }

    fn has_room(&self, share: Share, run: &PlannedRun, running: &[PlannedRun]) -> bool {
        let others = running.iter().filter(|other| self.share_of(other) == Some(share));
        others.chain([run]).map(timing::usual).sum::<Duration>() <= self.left(share)
    }

    fn left(&self, share: Share) -> Duration {
        self.allowed[share as usize].saturating_sub(self.taken[share as usize])
    }

    fn share_of(&self, run: &PlannedRun) -> Option<Share> {
        match self.plan.retested_by(run.run) {
            Some(_) => Some(Share::Retests),
            None => timing::is_chosen_crash_test(run).then_some(Share::CrashTests),
        }
    }
}

#[cfg(test)]
mod tests {
    use campaign::{Approach, Step};

    use super::*;
    use crate::campaign::plan::CampaignPlan;
    use crate::campaign::plan::tests::inputs;

    const MINUTE: Duration = Duration::from_secs(60);

    #[test]
    fn crash_test_that_took_long_leaves_no_time_for_the_next() {
        let CampaignPlan { header, runs, .. } = CampaignPlan::new(&inputs(1, &[(1, 1)], &[]));
        let step = Step { turn: 0, approach: Approach::Crashes, ..Step::default() };
        let crash_test = PlannedRun { step: Some(step), ..runs[0].clone() };

        let mut shares = Shares::of(&header, Some(2 * MINUTE), 1);
        assert!(shares.allows(&crash_test, &[]));
        shares.charge(&crash_test, MINUTE);
        assert!(!shares.allows(&crash_test, &[]) && shares.allows(&runs[0], &[]));

        // A second run at once doubles the time of all jobs.
        shares.divide(4 * MINUTE);
        assert!(shares.allows(&crash_test, &[]));
    }

    #[test]
    fn retests_get_half_of_a_budget_and_nothing_without_one() {
        let CampaignPlan { header, runs, .. } = CampaignPlan::new(&inputs(1, &[(1, 1)], &[]));
        let retest = PlannedRun { run: 2, ..runs[0].clone() };
        assert!(!Shares::of(&header, None, 1).has_retests());

        // Each has a load of ten seconds.
        let shares = Shares::of(&header, Some(MINUTE), 1);
        let fits = |running: usize| shares.allows_retest_of(&runs[0], &vec![retest.clone(); running]);
        assert_eq!([2, 3].map(fits), [true, false]);
    }
}
