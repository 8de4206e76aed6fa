//! The plan and the results of a campaign become one summary, `summary.json`, with the outcome of the night.
//!
//! [`summarize`] is a pure function: the order of the results, repeated results and the place of the run directories make no
//! difference. A planned run without a result is *not run*, and never counts as passed.
//!
//! Other runs make up for one thing only: the low coverage of a run of an exploration. A known failure makes up for nothing, and
//! neither do its retests.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use checker::RunOutcome;
use internal::lists::{Order, distinct};

use super::baseline::{blame_baseline, known_regressions};
use super::{
    Comparison, Dimension, Goal, Known, Night, Past, PlanHeader, PlannedRun, Row, RunResult, RunSymptom,
    SCHEMA, Status, Summary, SymptomAge, Tried, group_by,
};
use judge::build::Change;
use judge::text::plural;

/// How many campaigns the trend has.
const NIGHTS: usize = 30;

/// Why an exploration has covered too little of a target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Gap {
    target: String,
    reason: String,
    /// Whether the budget ended before any run that explores.
    pub lacks_time: bool,
}

impl Gap {
    pub fn clause(&self) -> String {
        format!("too little of {} was covered: {}", self.target, self.reason)
    }

    pub fn sentence(&self) -> String {
        internal::text::capitalized(&self.clause()) + "."
    }
}

/// Summarizes a campaign. Results may come in any order and more than once. If several results of a run differ, the worst
/// counts and the run is flaky.
pub fn summarize(
    plan: &PlanHeader,
    runs: &[PlannedRun],
    results: impl IntoIterator<Item = RunResult>,
) -> Summary {
    let mut by_run: HashMap<u32, Vec<RunResult>> = HashMap::new();
    for result in results {
        by_run.entry(result.run).or_default().push(result);
    }
    let mut plan = PlanHeader { regressions: BTreeMap::new(), ..plan.clone() };
    let retests = retests(&plan, runs, by_run.keys().copied());
    let row = |planned: &PlannedRun| row(&plan, planned, by_run.remove(&planned.run).unwrap_or_default());
    let (compared, mut runs): (Vec<Row>, Vec<Row>) =
        runs.iter().chain(&retests).map(row).partition(Row::only_compares);

    blame_baseline(&plan, &mut runs, &compared);
    let symptoms = SymptomAge::all(&plan, runs.iter().chain(&compared));
    plan.regressions = known_regressions(&symptoms);
    for row in runs.iter_mut().filter(|row| plan.regressions.contains_key(&row.planned.cell.name)) {
        row.status = status(&plan, &row.planned, row.result.as_mut());
    }

    let past = Past::after(&plan, &runs);
    let comparison =
        (!plan.baselines.is_empty()).then(|| Comparison::of(&plan, &past, symptoms, &runs, compared));
    if plan.is_open_ended() {
        runs.retain(|row| row.result.is_some());
    }
    let aspects = plan.exploration.iter().flat_map(|exploration| &exploration.aspects);
    let tried = Vec::from_iter(aspects.map(|aspect| Tried::of(aspect, &runs)));
    let entries = super::list::record(&plan, &runs);

    // The same hundreds of messages in every row would make up most of the summary.
    let results = runs.iter_mut().filter_map(|row| row.result.as_mut());
    let assertions = Goal::sums(results.flat_map(|result| std::mem::take(&mut result.assertions)));

    plan.past = past;
    plan.known.iter_mut().for_each(|known| known.absent = absent(known, &runs));
    let commit = plan.commit().to_owned();
    let mut counts = BTreeMap::new();
    runs.iter().for_each(|row| *counts.entry(row.status).or_default() += 1);
    let bugs = Some(failing_bugs(&plan, &runs));
    plan.nights.push(Night { date: plan.date, digest: plan.digest.clone(), commit, bugs, counts });
    plan.nights.drain(..plan.nights.len().saturating_sub(NIGHTS));

    let of_comparison =
        comparison.as_ref().map_or(Status::Passed, |comparison| comparison.outcome(&plan, &runs));
    let summary = Summary {
        schema: SCHEMA,
        outcome: of_comparison,
        plan,
        runs,
        assertions,
        tried,
        entries,
        interrupted: false,
        missing_shards: Vec::new(),
        comparison,
    };
    Summary { outcome: summary.outcome_of_runs().min(of_comparison), ..summary }
}

impl Summary {
    /// The outcome without the comparison with a baseline, for which a shard lacks runs.
    pub fn outcome_of_runs(&self) -> Status {
        let lacks_fault = self.plan.missing_faults.iter().any(|missing| missing.required);
        let best = if lacks_fault || !self.gaps().is_empty() { Status::Unknown } else { Status::Passed };

        self.runs.iter().filter(|row| self.counts(row)).map(|row| row.status).fold(best, Status::min)
    }

    /// Counts a shard of an open-ended plan as not run. `next` is the run that it would have started.
    pub fn add_missing_shard(&mut self, name: String, next: Option<&PlannedRun>) {
        self.missing_shards.push(name);
        self.outcome = self.outcome.min(Status::NotRun);
        let Some(next) = next else { return };

        let place = self.runs.partition_point(|row| row.planned.run < next.run);
        let row = Row { planned: next.clone(), status: Status::NotRun, flaky: false, result: None };
        self.runs.insert(place, row);
        if let Some(night) = self.plan.nights.last_mut() {
            *night.counts.entry(Status::NotRun).or_default() += 1;
        }
    }

    /// Whether the status of a run limits the outcome. A repeat that decides nothing only leaves the age of a failure open.
    pub fn counts(&self, row: &Row) -> bool {
        let is_repeat = self.comparison.is_some() && self.plan.retested_by(row.planned.run).is_some();
        match row.status {
            Status::LowCoverage => false,
            Status::Unknown if is_repeat => {
                row.result.iter().any(|result| !result.new_doubts(&self.plan, &row.planned.cell).is_empty())
            }
            _ => true,
        }
    }

    /// Why the coverage of an exploration is too low, for each target.
    pub fn gaps(&self) -> Vec<Gap> {
        gaps(&self.plan, &self.tried, &self.runs)
    }
}

/// Those of the runs with these numbers that repeat a planned one, in the order of their numbers.
fn retests(plan: &PlanHeader, runs: &[PlannedRun], numbers: impl Iterator<Item = u32>) -> Vec<PlannedRun> {
    let by_number = HashMap::<u32, &PlannedRun>::from_iter(runs.iter().map(|run| (run.run, run)));
    let retest = |number: u32| {
        let repeated = by_number.get(&plan.retested_by(number)?)?;
        Some(plan.retest(repeated, number))
    };
    distinct(numbers.filter(|number| !by_number.contains_key(number)))
        .into_iter()
        .filter_map(retest)
        .collect()
}

/// How many bugs fail the campaign.
fn failing_bugs(plan: &PlanHeader, runs: &[Row]) -> usize {
    let found = RunSymptom::all(plan, runs);
    let failing = found.iter().filter(|one| one.status == Status::Failed);
    distinct(failing.filter_map(|one| Some(&plan.past.bug_of(one)?.id))).len()
}

fn row(plan: &PlanHeader, planned: &PlannedRun, mut results: Vec<RunResult>) -> Row {
    let is_ambiguous = results.iter().any(|result| result.outcome != results[0].outcome);

    // The text decides between equally grave results, so that their order does not.
    results.order_by_key(|result| {
        (Status::of(plan, planned, Some(result)), serde_json::to_string(result).unwrap_or_default())
    });
    let mut result = results.into_iter().reduce(with_failures_of);

    let status = status(plan, planned, result.as_mut());
    let passed_again = status == Status::Passed && had_failed(plan, planned, result.as_ref());
    Row { planned: planned.clone(), status, flaky: is_ambiguous || passed_again, result }
}

/// Also makes the result describe a failure that is not known, if it has one.
fn status(plan: &PlanHeader, planned: &PlannedRun, result: Option<&mut RunResult>) -> Status {
    let Some(result) = result else { return Status::NotRun };
    result.put_unknown_first(&|symptom| plan.tolerates(&planned.cell, symptom));
    Status::of(plan, planned, Some(result))
}

/// Adds what only another result of the same run has seen. Its ids belong to another report.
fn with_failures_of(mut worst: RunResult, other: RunResult) -> RunResult {
    let mut lists = vec![(&mut worst.doubts, other.doubts)];
    if worst.outcome == RunOutcome::Violation && other.outcome == RunOutcome::Violation {
        worst.kinds = distinct(worst.kinds.into_iter().chain(other.kinds));
        lists.push((&mut worst.anomalies, other.anomalies));
    }

    for (own, further) in lists {
        let listed = BTreeSet::from_iter(own.iter().map(|one| one.symptom.clone()));
        for mut one in further.into_iter().filter(|one| !listed.contains(&one.symptom)) {
            one.id.clear();
            own.push(one);
        }
    }
    worst
}

/// Whether a run failed before with the same seed, faults, build and options.
fn had_failed(plan: &PlanHeader, planned: &PlannedRun, result: Option<&RunResult>) -> bool {
    let (Some(earlier), Some(result)) = (&planned.earlier, result) else { return false };
    let build = result.build(planned, plan.commit());
    let mut same = plan.past.parts().filter(|bug| bug.cell == planned.cell.name && bug.last == earlier.date);
    same.any(|bug| {
        bug.build.change(&build) == Change::Nothing && !bug.has_other_faults_in(build.seed_version)
    })
}

/// For how many campaigns in a row a known failure has not appeared. A campaign that decided none of its runs changes nothing.
fn absent(known: &Known, runs: &[Row]) -> u32 {
    let own = || runs.iter().filter(|row| row.planned.cell.is_meant_by(&known.cell));

    let results = || own().flat_map(|row| &row.result);
    let doubts = results().flat_map(|result| &result.doubts).filter(|doubt| doubt.has_symptom());
    let mut symptoms =
        results().flat_map(RunResult::symptoms).chain(doubts.map(|doubt| doubt.symptom.clone()));
    if symptoms.any(|symptom| known.covers(&symptom)) {
        return 0;
    }
    known.absent + u32::from(own().any(|row| row.status.is_decided()))
}

fn gaps(plan: &PlanHeader, tried: &[Tried], runs: &[Row]) -> Vec<Gap> {
    let targets = BTreeSet::from_iter(tried.iter().map(|one| one.aspect.target.as_str()));
    // Upgrades and retests say nothing about how far the exploration got.
    let explored = runs
        .iter()
        .filter(|row| row.planned.purpose.is_none() && plan.retested_by(row.planned.run).is_none());
    let by_target = group_by(explored, |row| &row.planned.cell.target);

    let gap = |target: &str| {
        let rows = by_target.get(target).map_or(&[][..], Vec::as_slice);
        let is_its_fault =
            |one: &&Tried| one.aspect.target == target && one.aspect.dimension == Dimension::Fault;
        let faults = Vec::from_iter(tried.iter().filter(is_its_fault));

        let has_ended = |row: &Row| row.result.is_some() && (row.status.is_decided() || !row.is_cut_off());
        let lacks_time = rows.iter().all(|row| row.is_cut_off());
        let reason = match lacks_time {
            true if runs.iter().any(has_ended) => {
                "the time ended before a default run was complete; use a longer --budget".to_owned()
            }
            true => "no run has ended; use a longer --budget".to_owned(),
            false => low_coverage(rows).or_else(|| without_effect(&faults))?,
        };
        Some(Gap { target: target.to_owned(), reason, lacks_time })
    };
    targets.into_iter().filter_map(gap).collect()
}

fn low_coverage(rows: &[&Row]) -> Option<String> {
    let decided = rows.iter().filter(|row| row.status.is_decided()).count();
    let low = rows.iter().filter(|row| row.status == Status::LowCoverage && !row.is_cut_off()).count();

    (low > decided).then(|| format!("{low} of {} had low coverage", plural(rows.len(), "run")))
}

/// Every typed fault needs an effect, every fault of the description that was injected, and one of the others.
fn without_effect(faults: &[&Tried]) -> Option<String> {
    let is_missed = |one: &&&Tried| {
        one.tested == 0 && (one.aspect.is_required || one.aspect.is_described && one.attempted > 0)
    };
    let missed = Vec::from_iter(faults.iter().filter(is_missed).map(|one| format!("`{}`", one.aspect.name)));
    if !missed.is_empty() {
        return Some(format!("{} had no effect in any run", missed.join(", ")));
    }

    let has_faults = faults.iter().any(|one| one.aspect.obstacle.is_none());
    let has_effect = faults.iter().any(|one| one.tested > 0);
    (has_faults && !has_effect).then(|| "no fault had an effect in any run".to_owned())
}
