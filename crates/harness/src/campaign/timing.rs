//! How long planned runs take, and which of them need the machine for themselves.

use std::time::Duration;

use campaign::{Approach, CrashTime, PlanHeader, PlannedRun, Row, RunResult, Speed};
use workloads::Variation;

use super::baseline;
use crate::plan::arguments::Arguments;

/// What a run takes besides its load: start, final reads, check and report.
pub(super) const OVERHEAD: Duration = Duration::from_secs(8);
/// Crash tests get at most this share of an exploration. One that would exceed it waits for its next turn.
pub(super) const CRASH_TEST_SHARE: f64 = 1.0 / 3.0;
/// What the recording of a sweep takes besides its load: maintenance and a restart.
const RECORDING: Duration = Duration::from_secs(5);
/// What that of a cluster takes in addition: elections and a catch-up.
const CATCH_UP: Duration = Duration::from_secs(15);
/// The least that an exploration allows for writing many keys before a load, and reading them after it.
const MANY_KEYS: Duration = Duration::from_secs(22);
/// The workload whose verdict depends on times. An option of this name has the same effect on others.
const TIMED: &str = "availability";

/// The usual time of a run, without its [`OVERHEAD`].
pub(super) fn usual(run: &PlannedRun) -> Duration {
    let recording = if run.cell.nodes > 1 { RECORDING + CATCH_UP } else { RECORDING };
    let load = Duration::from_millis(run.time_limit_ms);
    run.sweep.map_or(load, |sweep| Duration::from_millis(sweep.budget_ms).max(load + recording))
}

/// Whether it is a crash test that an exploration has chosen, and not the repeat of a bug.
pub(super) fn is_chosen_crash_test(run: &PlannedRun) -> bool {
    run.earlier.is_none() && run.step.as_ref().is_some_and(|step| step.approach == Approach::Crashes)
}

/// The time that must be left for a run.
pub(super) fn reserved(run: &PlannedRun) -> Duration {
    match (&run.step, run.sweep) {
        // After its budget, it may still have to confirm a silent start.
        (None, Some(sweep)) => usual(run) + Duration::from_millis(sweep.start_timeout_ms),
        // A cluster needs its whole budget for a verdict. One node may end early.
        (Some(_), Some(_)) if run.cell.nodes > 1 => usual(run),
        (Some(_), Some(sweep)) => usual(run) - Duration::from_millis(sweep.budget_ms / 3),
        (Some(_), None) if has_many_keys(run) => usual(run) + MANY_KEYS,
        (_, None) => usual(run),
    }
}

/// Whether the recording and ten states of a crash test fit, by what was seen of its system. Other runs always do.
pub(super) fn can_reach_verdict(
    plan: &PlanHeader,
    ended: &[Row],
    run: &PlannedRun,
    left: Option<Duration>,
) -> bool {
    let fits = |left| CrashTime::needed(plan, ended, &run.cell).saturating_add(OVERHEAD) <= left;
    run.sweep.is_none() || left.is_none_or(fits)
}

fn has_many_keys(run: &PlannedRun) -> bool {
    run.cell.variant.contains(&Variation::ManyKeys.to_string())
}

/// What runs take besides their load. It is rather too long than too short.
pub(super) struct Overheads {
    usual: Duration,
    /// A run for speed makes no final checks, and says little about others.
    of_speed: Duration,
}

impl Default for Overheads {
    fn default() -> Self {
        Self { usual: OVERHEAD, of_speed: OVERHEAD }
    }
}

impl Overheads {
    pub(super) fn of(&self, run: &PlannedRun) -> Duration {
        if baseline::measures_speed(run) { self.of_speed } else { self.usual }
    }

    pub(super) fn learn(&mut self, plan: &PlanHeader, run: &PlannedRun, result: &RunResult) {
        // The time of a sweep depends on its findings.
        if run.sweep.is_some() {
            return;
        }

        let taken = overhead(run, result);
        let known = if baseline::measures_speed(run) { &mut self.of_speed } else { &mut self.usual };

        // One slow variant must not end an exploration early.
        *known =
            if plan.is_open_ended() { (*known + taken) / 2 } else { taken.max((*known * 3 + taken) / 4) };
    }
}

/// What a run has taken besides its planned load. An exploration limits extensions and many keys, so there they do not count.
fn overhead(run: &PlannedRun, result: &RunResult) -> Duration {
    let rate = result.figures.ok_per_s.filter(|rate| *rate > 0.0 && run.step.is_some());
    let load_s = rate.map_or(run.time_limit_ms as f64 / 1e3, |rate| result.figures.ok as f64 / rate);
    let taken = Duration::try_from_secs_f64(result.seconds - load_s).unwrap_or_default();
    taken.saturating_sub(if run.step.is_some() && has_many_keys(run) { MANY_KEYS } else { Duration::ZERO })
}

/// What a run has taken beyond its usual time. That of a sweep depends on its findings.
pub(super) fn beyond(run: &PlannedRun, result: &RunResult) -> Option<Duration> {
    let taken = Duration::try_from_secs_f64(result.seconds).ok().filter(|_| run.sweep.is_none())?;
    Some(taken.saturating_sub(usual(run)))
}

/// The extension of a run that has this time to spare leaves half of that for a slow start or check, and more for many keys.
fn longest_extension(run: &PlannedRun, spare: Duration) -> Duration {
    spare / if has_many_keys(run) { 4 } else { 2 }
}

/// Whether the budget has ended the extension of a run, which has `taken` this time.
pub(super) fn has_used_up(run: &PlannedRun, spare: Duration, taken: Duration) -> bool {
    taken >= usual(run).saturating_add(longest_extension(run, spare))
        && arguments_within(run, spare) != run.arguments
}

/// The arguments of a run that has this time to spare.
pub(super) fn arguments_within(run: &PlannedRun, spare: Duration) -> Vec<String> {
    let most = longest_extension(run, spare);
    let extension = || Some(Arguments::parse(&run.arguments).ok()?.plan().ok()?.extend_ms);

    let mut arguments = run.arguments.clone();
    if spare < Duration::MAX
        && run.sweep.is_none()
        && extension().is_some_and(|ms| Duration::from_millis(ms) > most)
    {
        arguments.retain(|argument| !argument.starts_with("--extend="));
        arguments.push(format!("--extend={}s", most.as_secs()));
    }
    arguments
}

/// Whether it is a sweep that adds jobs until all cores are busy.
pub(super) fn uses_all_cores(run: &PlannedRun) -> bool {
    run.sweep.is_some_and(|sweep| sweep.jobs.is_none())
}

pub(super) fn runs_alone(run: &PlannedRun) -> bool {
    let is_option =
        |argument: &String| argument.strip_prefix("--").is_some_and(|name| name.starts_with(TIMED));
    uses_all_cores(run) || run.cell.workload == TIMED || run.arguments.iter().any(is_option)
}

/// The time of all runs, with so many at once. It is no shorter than any one of them with its whole extension.
pub fn estimate(runs: &[PlannedRun], jobs: usize) -> Duration {
    let extended = runs.iter().map(|run| usual(run) + OVERHEAD + Duration::from_millis(run.extend_ms));
    extended.fold(estimate_without_extensions(runs, jobs), Duration::max)
}

/// What a run adds to the time of a long campaign with so many at once.
fn added_time(run: &PlannedRun, jobs: usize) -> Duration {
    let at_once = if runs_alone(run) { 1 } else { jobs };
    (usual(run) + OVERHEAD) / u32::try_from(at_once).unwrap_or(u32::MAX)
}

/// The time that a budget must have. It shortens extensions as needed.
pub fn estimate_without_extensions(runs: &[PlannedRun], jobs: usize) -> Duration {
    let (pairs, others): (Vec<_>, Vec<_>) = runs.iter().partition(|run| baseline::measures_speed(run));
    let measured = internal::lists::distinct(pairs.iter().map(|run| &run.cell.target)).len();
    let (alone, shared): (Vec<_>, Vec<_>) = others.into_iter().partition(|run| runs_alone(run));

    let time = |runs: &[&PlannedRun]| {
        let sum = runs.iter().map(|run| added_time(run, jobs)).sum();
        runs.iter().map(|run| added_time(run, 1)).fold(sum, Duration::max)
    };
    time(&alone) + time(&shared) + Speed::USUAL_TIME * measured as u32
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::cells::Cells;
    use crate::campaign::plan::{CampaignPlan, Inputs};

    #[test]
    fn estimate_is_no_shorter_than_one_run_with_its_extension() {
        let seconds = |seeds: u32| {
            let text = format!("seeds = {seeds}\ntime-limit = '100s'\n[[cells]]\noptions.extend = '50s'");
            let cells = Cells::of(&toml::from_str(&text).unwrap()).unwrap().all;
            let runs = CampaignPlan::new(&Inputs { cells, ..Inputs::default() }).runs;

            [estimate_without_extensions(&runs, 4), estimate(&runs, 4)].map(|time| time.as_secs())
        };

        assert_eq!([1, 4, 8].map(seconds), [[108, 158], [108, 158], [216, 216]]);
    }

    #[test]
    fn sweeps_take_turns_unless_their_jobs_are_limited() {
        let seconds = |keys: &str| {
            let text =
                format!("seeds = 4\ntime-limit = '1h'\n[[cells]]\ncrashes = true\nbudget = '100s'\n{keys}");
            let cells = Cells::of(&toml::from_str(&text).unwrap()).unwrap().all;
            let runs = CampaignPlan::new(&Inputs { cells, ..Inputs::default() }).runs;

            assert!(reserved(&runs[0]) > usual(&runs[0]));
            estimate(&runs, 4).as_secs()
        };

        assert_eq!(seconds("time-limit = '7s'"), 432);
        assert_eq!(seconds("time-limit = '7s'\noptions.jobs = 1"), 108);
        assert!(seconds("") == 432, "the time limit of the campaign is for ordinary runs");
    }
}
