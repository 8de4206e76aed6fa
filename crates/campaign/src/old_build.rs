//! The last good build of a target, as the plan of a campaign has it.

use std::collections::BTreeSet;
use std::fmt;

use checker::Expect;
use serde::{Deserialize, Serialize};

use super::baseline::Purpose;
use super::budget::deciding_runs;
use super::differences::Differences;
use super::exploration::Approach;
use super::plan::{PlanHeader, PlannedRun};
use super::summary::Row;

#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Baseline {
    /// As it was typed.
    pub name: String,
    /// The options that make a run test it: `--binary=…` or `--image=…`.
    pub options: Vec<String>,
    /// The SHA-256 digest of its files.
    pub digest: String,
    /// Whether `--accept-missing` leaves the upgrade out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skips_upgrade: bool,
    /// How its roles differ from those of the tested build.
    #[serde(default, skip_serializing_if = "Differences::is_unknown")]
    pub differences: Differences,
    /// The numbers of the default runs, which the baseline makes too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub compared_runs: Vec<u32>,
    /// How many upgrades the plan has.
    #[serde(default, skip_serializing_if = "internal::is_zero")]
    pub upgrades: usize,
}

/// The id of a plan is a digest of this text. It leaves out what follows from the two builds and the cells.
impl fmt::Debug for Baseline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, options, digest, skips_upgrade, .. } = self;
        let mut fields = f.debug_struct("Baseline");
        fields.field("name", name).field("options", options).field("digest", digest);
        fields.field("skips_upgrade", skips_upgrade).finish()
    }
}

impl PlanHeader {
    /// Chooses the runs that both builds make: the first default run of each combination. `runs` are all planned ones.
    pub fn choose_compared_runs(&mut self, runs: &[PlannedRun]) {
        let deciding = deciding_runs(self, runs);
        for (target, baseline) in &mut self.baselines {
            let own = || runs.iter().filter(|run| run.cell.target == *target);
            baseline.upgrades = own().filter(|run| run.purpose == Some(Purpose::Upgrade)).count();

            let is_default = |run: &&PlannedRun| {
                deciding.contains(&run.run)
                    && run.purpose.is_none()
                    && run.expect == Expect::Valid.to_string()
                    && run.step.as_ref().is_none_or(|step| step.approach == Approach::Default)
            };

            // A crash test counts no requests, so it stands for a default run only if there is none.
            let has_load = own().filter(is_default).any(|run| !run.cell.is_sweep);
            let chosen = own().filter(is_default).filter(|run| run.cell.is_sweep != has_load);

            let mut cells = BTreeSet::new();
            baseline.compared_runs =
                chosen.filter(|run| cells.insert(&run.cell.name)).map(|run| run.run).collect();
        }
    }

    pub(super) fn is_on_both_builds(&self, run: &PlannedRun) -> bool {
        self.baselines.get(&run.cell.target).is_some_and(|baseline| baseline.compared_runs.contains(&run.run))
    }

    /// How often the baseline has made a run without measuring anything. `None` once it has.
    pub(super) fn tries_on_baseline<'a>(
        &self,
        run: &PlannedRun,
        rows: impl IntoIterator<Item = &'a Row>,
    ) -> Option<usize> {
        let tries = Vec::from_iter(rows.into_iter().filter(|row| self.repeats(&row.planned, run, true)));
        let in_vain = tries.iter().filter(|row| !row.is_cut_off()).count();
        tries.iter().all(|row| row.measured().is_none()).then_some(in_vain)
    }

    /// The same run with the baseline in place of the tested build. An upgrade then goes from the baseline to itself.
    pub fn on_baseline(&self, run: &PlannedRun) -> Option<PlannedRun> {
        let baseline = self.baselines.get(&run.cell.target)?;
        let mut arguments = run.arguments.clone();
        arguments.retain(|word| !word.starts_with("--binary=") && !word.starts_with("--image="));
        arguments.extend_from_slice(&baseline.options);
        Some(PlannedRun { arguments, on_baseline: true, ..run.clone() })
    }
}
