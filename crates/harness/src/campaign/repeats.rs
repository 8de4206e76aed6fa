//! Which runs of an exploration would probably show a bug of this night again.

use std::collections::BTreeSet;

use campaign::{Past, PlanHeader, PlannedRun, Row, RunSymptom};

/// One in so many runs is made although it is likely to repeat a bug. Another bug may hide behind the first.
const REPEATS_ONE_IN: u32 = 7;

/// Of each bug its target, and the ingredients that all its runs have in common.
pub(super) struct Repeats<'a>(Vec<(&'a str, BTreeSet<&'a str>)>);

impl<'a> Repeats<'a> {
    pub(super) fn of(plan: &PlanHeader, failed: &'a [Row]) -> Self {
        if !plan.explores() {
            return Self(Vec::new());
        }

        let found = RunSymptom::all(plan, failed);
        let mut all = Vec::new();
        for bug in Past::after(plan, failed).parts() {
            let own = found.iter().filter(|one| bug.has(one) && one.row.planned.step.is_some());
            let of_runs = own.map(|one| (one.cell().target.as_str(), one.cell().ingredients()));
            all.extend(of_runs.reduce(|(target, common), (_, next)| (target, &common & &next)));
        }
        Self(all)
    }

    /// Whether a run should wait while there are others.
    pub(super) fn should_wait(&self, run: &PlannedRun) -> bool {
        let is_exempt = run.earlier.is_some() || run.step.is_none() || run.run.is_multiple_of(REPEATS_ONE_IN);
        let own = run.cell.ingredients();
        !is_exempt
            && self.0.iter().any(|(target, common)| *target == run.cell.target && common.is_subset(&own))
    }
}
