//! `summary.json`: what became of each planned run.

use std::collections::BTreeMap;

use checker::RunOutcome;
use history::MissingFault;
use judge::run_health::NOT_STARTED;
use judge::text::first_sentences;
use serde::{Deserialize, Serialize};

use super::baseline::{Comparison, Purpose};
use super::exploration::Tried;
use super::goals::Goal;
use super::labels::Labels;
use super::list::ListRecord;
use super::plan::{Known, Night, PlanHeader, PlannedRun, RunResult};
use super::requirements::is_low_coverage;
use super::symptom::{IncidentSummary, Symptom};
use judge::build::Build;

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
    /// The run decided nothing, or left a doubt that is not known.
    Unknown,
    /// Only known failures, and no lack that they do not explain.
    #[strum(to_string = "known to fail")]
    Known,
    /// A run of an exploration that has covered too little. Another run has to show what it lacks.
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

    /// What a result means by itself. The plan names the known failures.
    pub fn of(plan: &PlanHeader, planned: &PlannedRun, result: Option<&RunResult>) -> Self {
        let Some(result) = result else { return Self::NotRun };
        Self::with(plan, planned, result, &Labels::by_record(plan, &planned.cell, result))
    }

    fn with(plan: &PlanHeader, planned: &PlannedRun, result: &RunResult, labels: &Labels) -> Self {
        if has_no_baseline(planned, result) {
            return Self::LowCoverage;
        }

        let symptoms = result.symptoms();
        let is_excused = result.outcome == RunOutcome::Violation
            && !symptoms.is_empty()
            && symptoms.iter().all(|symptom| labels.excuses(plan, &planned.cell, symptom));

        let lacks =
            Vec::from_iter(result.ledger.unexplained().filter(|entry| !labels.forgives(result, entry)));
        let is_low = result
            .coverage
            .as_ref()
            .is_some_and(|run| run.is_cut_off || lacks.iter().all(|entry| is_low_coverage(entry)));

        let mut seen = symptoms.iter().chain(result.doubts.iter().map(|doubt| &doubt.symptom));
        let without_failures = match lacks.first() {
            Some(entry) if entry.outcome() == RunOutcome::Infrastructure => Self::Infrastructure,
            Some(_) if is_low => Self::LowCoverage,
            Some(_) => Self::Unknown,
            None if seen.all(|symptom| labels.of_baseline.contains(symptom)) => Self::Passed,
            None => Self::Known,
        };

        let status = match Self::of_code(result.code) {
            Self::Failed if is_excused => without_failures,
            Self::Unknown if !result.doubts.is_empty() || !lacks.is_empty() => without_failures,
            status => status,
        };
        if new_doubts(plan, planned, result, labels).next().is_some() {
            status.min(Self::Unknown)
        } else {
            status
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
    #[serde(flatten)]
    pub labels: Labels,
}

impl Row {
    /// A run as it counts before any comparison with a baseline.
    pub fn new(plan: &PlanHeader, planned: PlannedRun, result: Option<RunResult>) -> Self {
        let labels = result.as_ref().map(|result| Labels::by_record(plan, &planned.cell, result));
        let mut row =
            Self { planned, status: Status::NotRun, flaky: false, result, labels: Labels::default() };
        row.relabel(plan, labels.unwrap_or_default());
        row
    }

    /// Also makes the result describe a failure that is not excused, if it has one.
    pub(super) fn relabel(&mut self, plan: &PlanHeader, labels: Labels) {
        if let Some(result) = &mut self.result {
            result.put_unknown_first(&|symptom| labels.excuses(plan, &self.planned.cell, symptom));
            self.status = Status::with(plan, &self.planned, result, &labels);
        }
        self.labels = labels;
    }

    /// The known entry that excuses one of its symptoms.
    pub fn entry_for<'a>(&self, plan: &'a PlanHeader, symptom: &Symptom) -> Option<&'a Known> {
        plan.entry_for(&self.planned.cell, symptom).filter(|_| !self.labels.regressions.contains(symptom))
    }

    /// Its doubts that nothing excuses.
    pub fn new_doubts(&self, plan: &PlanHeader) -> Vec<&IncidentSummary> {
        self.result.iter().flat_map(|result| new_doubts(plan, &self.planned, result, &self.labels)).collect()
    }

    /// Whether it is an upgrade whose baseline did not start. That says nothing about the new build.
    pub fn has_no_baseline(&self) -> bool {
        self.result.as_ref().is_some_and(|result| has_no_baseline(&self.planned, result))
    }

    /// Why it has not passed, apart from its failures, without a full stop.
    pub fn reason(&self) -> &str {
        let Some(result) = &self.result else { return "" };
        let has_failure = result.outcome == RunOutcome::Violation || !result.doubts.is_empty();
        let lack = result.unexplained_lack().or_else(|| result.lacks().next()).filter(|_| has_failure);

        let text = lack.map(|entry| &entry.explanation).or(result.headline.as_ref());
        text.map_or_else(|| first_sentences(&result.reason, 1).0, String::as_str).trim_end_matches('.')
    }

    /// The build that it tested. `commit` is that of its campaign.
    pub(super) fn build(&self, commit: &str) -> Option<Build> {
        Some(self.result.as_ref()?.build(&self.planned, commit))
    }

    /// Whether the end of the budget has stopped it before it decided anything.
    pub fn is_cut_off(&self) -> bool {
        self.result.as_ref().and_then(|result| result.coverage.as_ref()).is_some_and(|run| run.is_cut_off)
    }

    /// Whether the page of the campaign may link to its report among its findings.
    pub fn is_notable(&self) -> bool {
        let sweep = self.result.as_ref().and_then(|result| result.figures.sweep);
        self.status != Status::Passed || self.flaky || sweep.is_some_and(|sweep| sweep.other_findings > 0)
    }

    /// The path of its report, relative to the directory of the campaign.
    pub fn report(&self) -> Option<String> {
        Some(format!("{}/report.html", self.result.as_ref()?.directory.as_ref()?))
    }
}

/// The content of `summary.json`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Summary {
    /// The number of its format.
    pub schema: u32,
    /// See [`Self::decide`].
    pub outcome: Status,
    /// The header of the plan. Its known failures, nights and past include this campaign.
    pub plan: PlanHeader,
    /// All planned runs, in the order of the plan, and then the retests. Of an open-ended exploration only those with a result,
    /// and one for each missing shard.
    pub runs: Vec<Row>,
    /// The `sometimes` and `reachable` assertions of all runs, the rarest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub assertions: Vec<Goal>,
    /// What an exploration has and has not tested.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tried: Vec<Tried>,
    /// What all nights of an exploration have tried of its list, including this one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub entries: ListRecord,
    /// Whether the campaign was stopped from outside before its end.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub interrupted: bool,
    /// The shards of an open-ended exploration that have not ended, such as `3/8`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_shards: Vec<String>,
    /// Set if the plan has a baseline.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub comparison: Option<Comparison>,
}

impl Summary {
    /// The campaigns before this one, the newest first.
    pub fn earlier_nights(&self) -> impl Iterator<Item = &Night> {
        self.plan.nights.iter().rev().skip(1)
    }

    /// The runs that have a result.
    pub fn results(&self) -> impl Iterator<Item = (&Row, &RunResult)> {
        self.runs.iter().filter_map(|row| Some((row, row.result.as_ref()?)))
    }

    /// The runs whose reports its page may link to, in their order. A release check links all that it has made.
    pub fn published_runs(&self) -> Vec<&Row> {
        let compared = self.comparison.iter().flat_map(|comparison| &comparison.runs);
        let mut rows = Vec::from_iter(self.runs.iter().chain(compared));
        rows.retain(|row| row.result.is_some() && (self.comparison.is_some() || row.is_notable()));
        rows.sort_by_key(|row| row.planned.run);
        rows
    }

    /// The faults that the plan or one of its runs lacks, with repetitions.
    pub fn missing_faults(&self) -> impl Iterator<Item = &MissingFault> {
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
pub fn group_by<'a>(rows: impl IntoIterator<Item = &'a Row>, name: fn(&Row) -> &str) -> Groups<'a> {
    let mut groups = Groups::new();
    for row in rows {
        groups.entry(name(row)).or_default().push(row);
    }
    groups
}

type Groups<'a> = BTreeMap<&'a str, Vec<&'a Row>>;

/// The runs of each cell, by its name.
pub fn by_cell<'a>(rows: impl IntoIterator<Item = &'a Row>) -> Groups<'a> {
    group_by(rows, |row| &row.planned.cell.name)
}

fn new_doubts<'a>(
    plan: &PlanHeader,
    planned: &PlannedRun,
    result: &'a RunResult,
    labels: &Labels,
) -> impl Iterator<Item = &'a IncidentSummary> {
    result
        .doubts
        .iter()
        .filter(|doubt| !doubt.has_symptom() || !labels.excuses(plan, &planned.cell, &doubt.symptom))
}

fn has_no_baseline(planned: &PlannedRun, result: &RunResult) -> bool {
    planned.purpose == Some(Purpose::Upgrade)
        && !planned.on_baseline
        && result.kind.as_deref() == Some(NOT_STARTED)
}
