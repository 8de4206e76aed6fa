//! The plan and the results of a campaign become one summary, `summary.json`, with the outcome of the night.
//!
//! [`summarize`] is a pure function: the order of the results, repeated results and the place of the run directories make no
//! difference. A planned run without a result is *not run*, and never counts as passed.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use checker::RunOutcome;
use internal::lists::{Order, distinct};

use super::{
    Comparison, Goal, Known, Night, Past, PlanHeader, PlannedRun, Row, RunResult, RunSymptom, SCHEMA, Status,
    Summary, Tried, compare_builds,
};
use judge::build::Change;

/// How many campaigns the trend has.
const NIGHTS: usize = 30;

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
    let retests = retests(plan, runs, by_run.keys().copied());
    let row = |planned: &PlannedRun| row(plan, planned, by_run.remove(&planned.run).unwrap_or_default());
    let mut rows = Vec::from_iter(runs.iter().chain(&retests).map(row));

    let symptoms = compare_builds(plan, &mut rows);
    let (compared, mut runs): (Vec<Row>, Vec<Row>) = rows.into_iter().partition(Row::only_compares);

    // The header of a summary includes its campaign.
    let mut plan = plan.clone();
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

    let summary = Summary {
        schema: SCHEMA,
        outcome: Status::NotRun,
        plan,
        runs,
        assertions,
        tried,
        entries,
        interrupted: false,
        missing_shards: Vec::new(),
        comparison,
    };
    Summary { outcome: summary.decide().outcome, ..summary }
}

impl Summary {
    /// Whether its plan began with the record of that night.
    pub fn follows(&self, other: &Self) -> bool {
        self.earlier_nights().any(|night| night.digest == other.plan.digest)
    }

    /// Adds to the record what it lacks of a night that is not later: one that had not ended when this one was planned.
    pub fn add_night_beside(&mut self, other: &Self) {
        let nights = &mut self.plan.nights;
        let Some(night) = other.plan.nights.last().filter(|night| !nights.contains(night)) else { return };

        if let Some(partial) = nights.iter_mut().find(|known| known.digest == night.digest) {
            partial.clone_from(night);
        } else {
            let earlier = &nights[..nights.len().saturating_sub(1)];
            let place = earlier.iter().take_while(|known| known.date <= night.date).count();
            nights.insert(place, night.clone());
        }
        self.plan.past.add_open_bugs_of(&other.plan.past);
    }

    /// Counts a shard of an open-ended plan as not run. `next` is the run that it would have started.
    pub fn add_missing_shard(&mut self, name: String, next: Option<&PlannedRun>) {
        self.missing_shards.push(name);
        self.outcome = self.outcome.min(Status::NotRun);
        let Some(next) = next else { return };

        let place = self.runs.partition_point(|row| row.planned.run < next.run);
        self.runs.insert(place, Row::new(&self.plan, next.clone(), None));
        if let Some(night) = self.plan.nights.last_mut() {
            *night.counts.entry(Status::NotRun).or_default() += 1;
        }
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
    let row = Row::new(plan, planned.clone(), results.into_iter().reduce(with_failures_of));

    let passed_again = row.status == Status::Passed && had_failed(plan, planned, row.result.as_ref());
    Row { flaky: is_ambiguous || passed_again, ..row }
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
