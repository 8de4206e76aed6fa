//! The loop of a campaign: it starts the next run as soon as there is room and time for it, and keeps the results.
//!
//! It knows neither a process nor a clock. A [`Runner`] has both, so that tests can run whole nights against a model.

#[cfg(test)]
mod model;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use campaign::{
    Approach, FIRST_ROUND, PlanHeader, PlannedRun, Purpose, Row, RunResult, Status, compare_builds,
};
use judge::scenarios::SiteHits;

use super::baseline::measures_speed;
use super::order::{Queue, SoFar};
use super::plan::CampaignPlan;
use super::shares::Shares;
use super::stand_ins::Originals;
use super::timing::{self, Overheads};

/// What carries out the runs of a campaign.
pub(super) trait Runner {
    /// The time since the start of the campaign.
    fn elapsed(&self) -> Duration;

    /// The time of all jobs within this budget, if another run starts beside so many. `None` if none may.
    fn job_time(&self, budget: Duration, running: usize) -> Option<Duration>;

    /// Whether two runs must not overlap.
    fn are_exclusive(&self, one: &PlannedRun, other: &PlannedRun) -> bool;

    /// Starts a run beside so many others, unless the machine has no room for it.
    fn start(&mut self, run: &PlannedRun, terms: Terms, running: usize) -> bool;

    /// Waits for the end of a run. `None` if the machine may have room for another one before that.
    fn wait(&mut self) -> Option<Ended>;

    /// Tells of a result that has been stored.
    fn report(&mut self, row: &Row);

    /// Interrupts the present runs.
    fn stop(&mut self);

    /// Whether no further run may start.
    fn is_stopped(&self) -> bool;
}

/// What follows for a run from those before it.
pub(super) struct Terms {
    /// What it needs besides its load.
    pub(super) overhead: Duration,
    /// What a crash test may take.
    pub(super) share: Option<Duration>,
    pub(super) site_hits: SiteHits,
    pub(super) site_aims: SiteHits,
}

pub(super) struct Ended {
    pub(super) run: PlannedRun,
    pub(super) taken: Duration,
    pub(super) end: End,
}

pub(super) enum End {
    /// `is_whole` is whether its time says something about that of other runs.
    Result { result: Box<RunResult>, is_whole: bool },
    /// It has not begun, or was interrupted before it had decided anything.
    Postponed,
    /// It has no result, and another try would fail in the same way.
    Abandoned,
}

pub(super) struct Schedule<'a> {
    plan: &'a CampaignPlan,
    budget: Option<Duration>,
    pub(super) queue: Queue<'a>,
    runs: Runs<'a>,
}

/// The runs that have started, and what follows from them for the next one.
struct Runs<'a> {
    plan: &'a PlanHeader,
    running: Vec<PlannedRun>,
    /// The runs that have a result.
    rows: Vec<Row>,
    /// Those of the tested build that have failed, or are known to fail.
    violations: Vec<Row>,
    overheads: Overheads,
    shares: Shares<'a>,
    /// Of all nights, by target.
    site_hits: BTreeMap<String, SiteHits>,
    /// The targets of which a run has found no sites.
    without_sites: BTreeSet<String>,
}

impl<'a> Schedule<'a> {
    /// `ended` are the runs that have a result from an earlier start. `jobs` is the usual number of runs at once.
    pub(super) fn new(
        plan: &'a CampaignPlan,
        pending: VecDeque<&'a PlannedRun>,
        ended: Vec<Row>,
        budget: Option<Duration>,
        jobs: usize,
    ) -> Self {
        let runs = Runs {
            plan: &plan.header,
            running: Vec::new(),
            violations: ended.iter().filter(|row| is_violation(row)).cloned().collect(),
            site_hits: plan.header.exploration.iter().flat_map(|night| night.all_hits(&ended)).collect(),
            without_sites: ended.iter().filter_map(target_without_sites).collect(),
            rows: ended,
            overheads: Overheads::default(),
            shares: Shares::of(&plan.header, budget, jobs),
        };
        Self { plan, budget, queue: Queue::new(plan, pending, budget), runs }
    }

    pub(super) fn is_done(&self) -> bool {
        self.queue.is_done(&self.runs.rows)
    }

    /// The failure of an upgrade may be that of the baseline, so it waits for one run of that.
    pub(super) fn has_failed_fast(&self) -> bool {
        let Runs { rows, violations, .. } = &self.runs;
        let is_certain = |failed: &Row| {
            failed.planned.purpose != Some(Purpose::Upgrade)
                || rows.iter().any(|row| row.planned.on_baseline && row.planned.cell == failed.planned.cell)
        };
        self.plan.header.fail_fast
            && violations.iter().any(|row| row.status == Status::Failed && is_certain(row))
    }

    /// Returns when no run is going on, and no further one can start. One that ends may free a cluster, or call for retests.
    pub(super) fn work(&mut self, runner: &mut dyn Runner) {
        loop {
            if self.has_failed_fast() {
                runner.stop();
            }
            if !runner.is_stopped() && self.start_next(runner) {
                continue;
            }
            if self.runs.running.is_empty() {
                return;
            }

            if let Some(ended) = runner.wait() {
                self.end(ended, runner);
            }
        }
    }

    /// A run without room keeps its place, so that lighter runs cannot overtake it all night.
    fn start_next(&mut self, runner: &mut dyn Runner) -> bool {
        let running = self.runs.running.len();
        let Some(job_time) = runner.job_time(self.budget.unwrap_or_default(), running) else { return false };
        if self.budget.is_some() {
            self.runs.shares.divide(job_time);
        }

        let pending = self.queue.pending.clone();
        let Some(run) = self.take(runner, job_time) else { return false };
        if !runner.start(&run, self.runs.terms(&run), running) {
            self.queue.pending = pending;
            return false;
        }
        self.runs.running.push(run);
        true
    }

    fn take(&mut self, runner: &dyn Runner, job_time: Duration) -> Option<PlannedRun> {
        let runs = &self.runs;
        let left = self.budget.map(|budget| budget.saturating_sub(runner.elapsed()));
        let jobs = self.budget.map_or(1.0, |budget| job_time.div_duration_f64(budget));

        let fits = |run: &PlannedRun| {
            let is_blocked = runs.running.iter().any(|other| runner.are_exclusive(run, other));
            let for_verdict = left.into_iter().chain(runs.shares.of_crash_test(run)).min();
            !is_blocked
                && timing::can_reach_verdict(runs.plan, &runs.rows, run, for_verdict)
                && left.is_none_or(|left| runs.time_of(run) <= left)
        };
        let deciding = self.queue.deciding();
        let can_start = |run: &PlannedRun| {
            let leaves_time =
                |left| deciding.contains(&run.run) || runs.time_with_comparison(run, jobs) <= left;
            !runs.is_needless(run)
                && fits(run)
                && runs.shares.allows(run, &runs.running)
                && left.is_none_or(leaves_time)
        };

        let so_far = SoFar { ended: &runs.rows, violations: &runs.violations, running: &runs.running, left };
        self.queue.take(so_far, &can_start, &|| runs.retest(&fits))
    }

    fn end(&mut self, Ended { run, taken, end }: Ended, runner: &mut dyn Runner) {
        let runs = &mut self.runs;
        runs.running.retain(|other| other.run != run.run);
        runs.shares.charge(&run, taken);

        match end {
            End::Result { result, is_whole } => {
                if is_whole {
                    runs.overheads.learn(runs.plan, &run, &result);
                }
                runner.report(runs.add(run, *result));
            }
            // A retest is not in the plan, and is chosen again if it is still needed.
            End::Postponed => self.queue.pending.extend(self.plan.runs.get(run.run as usize - 1)),
            // The same retest would be chosen again.
            End::Abandoned => runs.shares.end_retests(),
        }
    }
}

impl Runs<'_> {
    fn has_failed(&self) -> bool {
        self.violations.iter().any(|row| row.status == Status::Failed)
    }

    fn terms(&self, run: &PlannedRun) -> Terms {
        let first = self.plan.retested_by(run.run);
        let repeated =
            self.rows.iter().find(|row| Some(row.planned.run) == first && row.coverage().is_some());

        // A run that is compared with the baseline's chooses its sites by the seed alone.
        let is_new = run.earlier.is_none() && first.is_none();
        let goes_on = is_new && run.sweep.is_none() && self.plan.baselines.is_empty();

        Terms {
            overhead: self.overheads.of(run),
            share: self.shares.of_crash_test(run),
            site_aims: repeated.map_or_else(|| run.site_aims.clone(), |row| row.repeated().site_aims),
            site_hits: self.site_hits.get(&run.cell.target).filter(|_| goes_on).cloned().unwrap_or_default(),
        }
    }

    /// Whether it is a sweep of a target without sites. A plan with an end needs all its runs.
    fn is_needless(&self, run: &PlannedRun) -> bool {
        let is_sweep = run.step.as_ref().is_some_and(|step| step.approach == Approach::Sites);
        is_sweep
            && run.earlier.is_none()
            && self.plan.is_open_ended()
            && self.without_sites.contains(&run.cell.target)
    }

    fn time_of(&self, run: &PlannedRun) -> Duration {
        timing::reserved(run) + self.overheads.of(run)
    }

    /// A known failure leaves a release undecided until it is compared. So an exploration makes no run whose repeats would not fit.
    fn time_with_comparison(&self, run: &PlannedRun, jobs: f64) -> Duration {
        if !self.plan.baselines.contains_key(&run.cell.target) || measures_speed(run) || self.has_failed() {
            return Duration::ZERO;
        }

        // Any run can show a difference, such as a failure on a strict disk. One run on the baseline usually shows that too.
        let has_entries = self.plan.known_in(&run.cell).any(|known| !known.accepts_regression());
        let repeats = if has_entries { 2 * FIRST_ROUND + self.running.len() } else { 1 };

        // The first repeat has none beside it. A crash test keeps a CPU busy, and goes on after its budget to confirm a failure.
        let may_confirm = has_entries && run.sweep.is_some();
        let at_once = if timing::runs_alone(run) || may_confirm { 1.0 } else { jobs.max(1.0) };
        let turns = 2.0 + ((repeats - 1) as f64 / at_once).ceil();

        let alike = self
            .rows
            .iter()
            .filter(|row| row.planned.cell.target == run.cell.target && !measures_speed(&row.planned));
        let extensions = alike.filter_map(|row| timing::beyond(&row.planned, row.result.as_ref()?));
        let beyond = if may_confirm { timing::usual(run) } else { extensions.max().unwrap_or_default() };
        self.time_of(run).max(timing::usual(run) + beyond).mul_f64(turns)
    }

    /// What the answer needs comes before any share of the budget.
    fn retest(&self, fits: &dyn Fn(&PlannedRun) -> bool) -> Option<PlannedRun> {
        let has_failures = self.rows.iter().flat_map(|row| &row.result).any(RunResult::has_failure);
        let has_questions =
            has_failures || !self.plan.past.bugs.is_empty() || !self.plan.baselines.is_empty();
        if !has_questions || !self.shares.has_retests() {
            return None;
        }

        let plan = self.restored_plan();
        let has_share = |run: &PlannedRun| fits(run) && self.shares.allows_retest_of(run, &self.running);
        let needed = (!self.has_failed()).then(|| plan.next_comparison(&self.rows, &self.running, fits));
        needed.flatten().or_else(|| plan.next_retest(&self.rows, &self.running, has_share))
    }

    /// Its record of bugs may come from a published summary, and its known entries from a published page.
    fn restored_plan(&self) -> PlanHeader {
        Originals::of_results(self.rows.iter().flat_map(|row| &row.result)).restored(self.plan)
    }

    fn add(&mut self, run: PlannedRun, result: RunResult) -> &Row {
        let row = Row::new(&Originals::of_results([&result]).restored(self.plan), run, Some(result));
        self.violations.extend(is_violation(&row).then(|| row.clone()));
        self.without_sites.extend(target_without_sites(&row));
        row.add_hits_to(&mut self.site_hits);
        self.rows.push(row);

        // Each result can change what the comparison says of the others.
        if !self.plan.baselines.is_empty() {
            compare_builds(&self.restored_plan(), &mut self.rows);
            self.violations = self.rows.iter().filter(|row| is_violation(row)).cloned().collect();
        }
        self.rows.last().expect("invariant: it has been added")
    }
}

fn is_violation(row: &Row) -> bool {
    matches!(row.status, Status::Failed | Status::Known) && !row.planned.on_baseline
}

fn target_without_sites(row: &Row) -> Option<String> {
    (row.coverage()?.lacks_sites && !row.planned.on_baseline).then(|| row.planned.cell.target.clone())
}
