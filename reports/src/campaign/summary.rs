//! The plan and the results of a campaign become one summary, `summary.json`.

use std::collections::{BTreeMap, HashMap};

use checker::RunOutcome;
use checker::assertions::covers;
use history::MissingFault;
use serde::{Deserialize, Serialize};

use super::build::{Build, Change};
use super::entries::News;
use super::exploration::{self, Tried};
use super::goals::Goal;
use super::plan::{Known, Night, PlanHeader, PlannedRun, RunResult, SCHEMA};

/// How many campaigns the trend has.
const NIGHTS: usize = 30;

/// What became of a planned run, the worst first.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    strum::Display,
    strum::IntoStaticStr,
    strum::VariantArray,
)]
#[strum(serialize_all = "kebab-case")]
#[serde(rename_all = "kebab-case")]
pub enum Status {
    /// A violation that is not known, or an expected one that did not appear.
    Failed,
    /// The test itself failed.
    Infrastructure,
    /// There is no result.
    #[strum(to_string = "not run")]
    NotRun,
    /// The run decided nothing.
    Unknown,
    /// Only known failures.
    #[strum(to_string = "known to fail")]
    Known,
    /// A run of an exploration that has covered too little. The coverage of the whole night counts instead.
    #[strum(to_string = "with low coverage")]
    LowCoverage,
    /// The expected outcome.
    Passed,
}

impl Status {
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Whether a run with it says something about the system.
    pub fn is_decided(self) -> bool {
        matches!(self, Self::Failed | Self::Known | Self::Passed)
    }

    /// What a result means. The plan names the known failures.
    pub fn of(plan: &PlanHeader, planned: &PlannedRun, result: Option<&RunResult>) -> Self {
        match result.map(|result| (Self::of_code(result.code), result)) {
            None => Self::NotRun,
            Some((Self::Failed, result)) if is_known(plan, planned, result) => Self::Known,
            Some((Self::Unknown, RunResult { coverage: Some(coverage), .. })) if coverage.is_low => {
                Self::LowCoverage
            }
            Some((status, _)) => status,
        }
    }

    /// What the exit code of a run means.
    pub fn of_code(code: u8) -> Self {
        match code {
            0 => Self::Passed,
            1 => Self::Failed,
            3 => Self::Unknown,
            _ => Self::Infrastructure,
        }
    }
}

/// A planned run and what became of it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Row {
    #[serde(flatten)]
    pub planned: PlannedRun,
    pub status: Status,
    /// Whether it ended differently with the same seed, build and options.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub flaky: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub result: Option<RunResult>,
}

impl Row {
    /// The build that it tested. `commit` is that of its campaign.
    pub(super) fn build(&self, commit: &str) -> Option<Build> {
        Some(Build::of(&self.planned, self.result.as_ref()?, commit))
    }

    /// Whether the page of the campaign may link to its report, which a merge then has to copy.
    pub fn is_notable(&self) -> bool {
        let sweep = self.result.as_ref().and_then(|result| result.figures.sweep);
        self.status != Status::Passed || self.flaky || sweep.is_some_and(|sweep| sweep.other_findings > 0)
    }

    /// The path of its report, relative to the directory of the campaign.
    pub(crate) fn report(&self) -> Option<String> {
        Some(format!("{}/report.html", self.result.as_ref()?.directory.as_ref()?))
    }
}

/// The content of `summary.json`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Summary {
    /// The version of the format: 1.
    pub schema: u32,
    /// The worst status of all runs; at best `unknown` if the plan lacks a required fault, or if an exploration has
    /// covered too little.
    pub outcome: Status,
    /// The header of the plan. Its known failures, nights and past include this campaign.
    pub plan: PlanHeader,
    /// All planned runs, in the order of the plan. Of an open-ended exploration only those with a result.
    pub runs: Vec<Row>,
    /// The `sometimes` and `reachable` assertions of all runs, the rarest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub assertions: Vec<Goal>,
    /// What an exploration has and has not tested.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tried: Vec<Tried>,
}

impl Summary {
    /// Summarizes a campaign. Results may come in any order and more than once. If several results of a run differ, the worst
    /// counts and the run is flaky.
    pub fn of(plan: &PlanHeader, runs: &[PlannedRun], results: impl IntoIterator<Item = RunResult>) -> Self {
        let mut by_run: HashMap<u32, Vec<RunResult>> = HashMap::new();
        for result in results {
            by_run.entry(result.run).or_default().push(result);
        }
        let row = |planned: &PlannedRun| row(plan, planned, by_run.remove(&planned.run).unwrap_or_default());
        let mut runs: Vec<Row> = runs.iter().map(row).collect();
        if plan.is_open_ended() {
            runs.retain(|row| row.result.is_some());
        }
        let aspects = plan.exploration.iter().flat_map(|exploration| &exploration.aspects);
        let tried = Vec::from_iter(aspects.map(|aspect| Tried::of(aspect, &runs)));

        // The same hundreds of messages in every row would make up most of the summary.
        let results = runs.iter_mut().filter_map(|row| row.result.as_mut());
        let assertions = Goal::sums(results.flat_map(|result| std::mem::take(&mut result.assertions)));

        let mut plan = plan.clone();
        plan.known.iter_mut().for_each(|known| known.absent = absent(known, &runs));
        let commit = plan.commit().to_owned();
        plan.past.add(plan.date, &commit, &runs);
        if plan.explores() {
            plan.past.spread_fixes(plan.date, &runs);
        }
        let mut counts = BTreeMap::new();
        runs.iter().for_each(|row| *counts.entry(row.status).or_default() += 1);
        plan.nights.push(Night { date: plan.date, digest: plan.digest.clone(), commit, bugs: None, counts });
        plan.nights.drain(..plan.nights.len().saturating_sub(NIGHTS));

        let lacks_fault = plan.missing_faults.iter().any(|missing| missing.required);
        let lacks_coverage = !exploration::gaps(&tried, &runs).is_empty();
        let best = if lacks_fault || lacks_coverage { Status::Unknown } else { Status::Passed };
        let statuses = runs.iter().map(|row| row.status).filter(|status| *status != Status::LowCoverage);
        let outcome = statuses.fold(best, Status::min);
        let mut summary = Self { schema: SCHEMA, outcome, plan, runs, assertions, tried };

        let News { new, ongoing, .. } = News::of(&summary);
        if let Some(night) = summary.plan.nights.last_mut() {
            night.bugs = Some(new + ongoing);
        }
        summary
    }

    /// The campaigns before this one, the newest first.
    pub(crate) fn earlier_nights(&self) -> impl Iterator<Item = &Night> {
        self.plan.nights.iter().rev().skip(1)
    }

    /// The runs that have a result.
    pub(crate) fn results(&self) -> impl Iterator<Item = (&Row, &RunResult)> {
        self.runs.iter().filter_map(|row| Some((row, row.result.as_ref()?)))
    }

    /// The faults that the plan or one of its runs lacks, with repetitions.
    pub(crate) fn missing_faults(&self) -> impl Iterator<Item = &MissingFault> {
        let of_runs = self.results().flat_map(|(_, result)| &result.missing_faults);
        self.plan.missing_faults.iter().chain(of_runs)
    }

    pub fn count(&self, status: Status) -> usize {
        self.with(status).count()
    }

    pub fn with(&self, status: Status) -> impl Iterator<Item = &Row> {
        self.runs.iter().filter(move |row| row.status == status)
    }
}

/// Runs by one of their names. The runs of a name stay in their order.
pub(crate) fn group_by<'a>(rows: impl IntoIterator<Item = &'a Row>, name: fn(&Row) -> &str) -> Groups<'a> {
    let mut groups = Groups::new();
    for row in rows {
        groups.entry(name(row)).or_default().push(row);
    }
    groups
}

type Groups<'a> = BTreeMap<&'a str, Vec<&'a Row>>;

/// The runs of each cell, by its name.
pub(super) fn by_cell<'a>(rows: impl IntoIterator<Item = &'a Row>) -> Groups<'a> {
    group_by(rows, |row| &row.planned.cell.name)
}

fn row(plan: &PlanHeader, planned: &PlannedRun, results: Vec<RunResult>) -> Row {
    let is_ambiguous = results.iter().any(|result| result.outcome != results[0].outcome);
    // The text decides between equally grave results, so that their order does not.
    let order = |result: &RunResult| {
        (Status::of(plan, planned, Some(result)), serde_json::to_string(result).unwrap_or_default())
    };
    let mut result = results.into_iter().min_by(|one, other| order(one).cmp(&order(other)));
    if let Some(result) = &mut result {
        result.put_unknown_first(&|kind| plan.tolerates(&planned.cell, kind));
    }

    let status = Status::of(plan, planned, result.as_ref());
    let passed_again = status == Status::Passed && had_failed(plan, planned, result.as_ref());
    Row { planned: planned.clone(), status, flaky: is_ambiguous || passed_again, result }
}

/// Whether a run failed before with the same seed, build and options.
fn had_failed(plan: &PlanHeader, planned: &PlannedRun, result: Option<&RunResult>) -> bool {
    let (Some(earlier), Some(result)) = (&planned.earlier, result) else { return false };
    let build = Build::of(planned, result, plan.commit());
    let known = earlier.kinds.iter().filter_map(|kind| plan.past.failure(&planned.cell.name, kind));
    let mut same = known.filter(|failure| failure.last == earlier.date);
    same.any(|failure| failure.build.change(&build) == Change::Nothing)
}

/// Whether every kind of anomaly of the run is a known failure on the date of the plan.
fn is_known(plan: &PlanHeader, planned: &PlannedRun, result: &RunResult) -> bool {
    let is_tolerated = |kind: &String| plan.tolerates(&planned.cell, kind);
    let has_anomalies = result.outcome == RunOutcome::Violation && !result.kinds.is_empty();
    has_anomalies && result.kinds.iter().all(is_tolerated)
}

/// For how many campaigns in a row a known failure has not appeared. A campaign that decided none of its runs changes nothing.
fn absent(known: &Known, runs: &[Row]) -> u32 {
    let decided = |row: &&Row| row.planned.cell.is_meant_by(&known.cell) && row.status.is_decided();
    let mut results = runs.iter().filter(decided).filter_map(|row| row.result.as_ref()).peekable();
    if results.peek().is_none() {
        return known.absent;
    }
    if results.any(|result| result.kinds.iter().any(|kind| covers(&known.kind, kind))) {
        0
    } else {
        known.absent + 1
    }
}
