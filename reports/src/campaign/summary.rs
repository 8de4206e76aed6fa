//! The plan and the results of a campaign become one summary, `summary.json`.

use std::collections::{BTreeMap, HashMap};

use formats::campaign::{
    Build, Change, Goal, Known, Night, Past, PlanHeader, PlannedRun, Row, RunResult, SCHEMA, Status, Summary,
    Tried,
};

use super::entries::News;
use super::exploration;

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
    let row = |planned: &PlannedRun| row(plan, planned, by_run.remove(&planned.run).unwrap_or_default());
    let mut runs: Vec<Row> = runs.iter().map(row).collect();
    let past = Past::after(plan, &runs);
    if plan.is_open_ended() {
        runs.retain(|row| row.result.is_some());
    }
    let aspects = plan.exploration.iter().flat_map(|exploration| &exploration.aspects);
    let tried = Vec::from_iter(aspects.map(|aspect| Tried::of(aspect, &runs)));

    // The same hundreds of messages in every row would make up most of the summary.
    let results = runs.iter_mut().filter_map(|row| row.result.as_mut());
    let assertions = Goal::sums(results.flat_map(|result| std::mem::take(&mut result.assertions)));

    let mut plan = PlanHeader { past, ..plan.clone() };
    plan.known.iter_mut().for_each(|known| known.absent = absent(known, &runs));
    let commit = plan.commit().to_owned();
    let mut counts = BTreeMap::new();
    runs.iter().for_each(|row| *counts.entry(row.status).or_default() += 1);
    plan.nights.push(Night { date: plan.date, digest: plan.digest.clone(), commit, bugs: None, counts });
    plan.nights.drain(..plan.nights.len().saturating_sub(NIGHTS));

    let lacks_fault = plan.missing_faults.iter().any(|missing| missing.required);
    let lacks_coverage = !exploration::gaps(&tried, &runs).is_empty();
    let best = if lacks_fault || lacks_coverage { Status::Unknown } else { Status::Passed };
    let statuses = runs.iter().map(|row| row.status).filter(|status| *status != Status::LowCoverage);
    let outcome = statuses.fold(best, Status::min);
    let mut summary = Summary { schema: SCHEMA, outcome, plan, runs, assertions, tried, interrupted: false };

    let News { new, ongoing, .. } = News::of(&summary);
    if let Some(night) = summary.plan.nights.last_mut() {
        night.bugs = Some(new + ongoing);
    }
    summary
}

fn row(plan: &PlanHeader, planned: &PlannedRun, results: Vec<RunResult>) -> Row {
    let is_ambiguous = results.iter().any(|result| result.outcome != results[0].outcome);
    // The text decides between equally grave results, so that their order does not.
    let order = |result: &RunResult| {
        (Status::of(plan, planned, Some(result)), serde_json::to_string(result).unwrap_or_default())
    };
    let mut result = results.into_iter().min_by(|one, other| order(one).cmp(&order(other)));
    if let Some(result) = &mut result {
        result.put_unknown_first(&|symptom| plan.tolerates(&planned.cell, symptom));
    }

    let status = Status::of(plan, planned, result.as_ref());
    let passed_again = status == Status::Passed && had_failed(plan, planned, result.as_ref());
    Row { planned: planned.clone(), status, flaky: is_ambiguous || passed_again, result }
}

/// Whether a run failed before with the same seed, build and options.
fn had_failed(plan: &PlanHeader, planned: &PlannedRun, result: Option<&RunResult>) -> bool {
    let (Some(earlier), Some(result)) = (&planned.earlier, result) else { return false };
    let build = Build::of(planned, result, plan.commit());
    let mut same =
        plan.past.bugs.iter().filter(|bug| bug.cell == planned.cell.name && bug.last == earlier.date);
    same.any(|bug| bug.build.change(&build) == Change::Nothing)
}

/// For how many campaigns in a row a known failure has not appeared. A campaign that decided none of its runs changes nothing.
fn absent(known: &Known, runs: &[Row]) -> u32 {
    let decided = |row: &&Row| row.planned.cell.is_meant_by(&known.cell) && row.status.is_decided();
    let mut results = runs.iter().filter(decided).filter_map(|row| row.result.as_ref()).peekable();
    if results.peek().is_none() {
        return known.absent;
    }
    if results.any(|result| result.symptoms().iter().any(|symptom| known.covers(symptom))) {
        0
    } else {
        known.absent + 1
    }
}
