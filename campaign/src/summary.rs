//! `summary.json`: what became of each planned run.

use std::collections::BTreeMap;

use checker::RunOutcome;
use history::MissingFault;
use serde::{Deserialize, Serialize};

use super::baseline::Comparison;
use super::exploration::Tried;
use super::goals::Goal;
use super::list::ListRecord;
use super::plan::{Night, PlanHeader, PlannedRun, RunResult};
use super::requirements::Fulfilment;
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
        let Some(result) = result else { return Self::NotRun };
        let is_low = result.coverage.as_ref().is_some_and(|coverage| coverage.is_low);

        let status = match Self::of_code(result.code) {
            Self::Failed if is_known(plan, planned, result) => match result.requirements {
                Some(Fulfilment::Broken(_)) => Self::Infrastructure,
                Some(Fulfilment::Unmet(_) | Fulfilment::Blamed { .. }) => Self::Unknown,
                Some(Fulfilment::Met | Fulfilment::Prevented(_)) | None => Self::Known,
            },
            Self::Unknown if !result.doubts.is_empty() && result.requirements == Some(Fulfilment::Met) => {
                Self::Known
            }
            status => status,
        };
        let status = if status == Self::Unknown && is_low { Self::LowCoverage } else { status };
        if result.new_doubts(plan, &planned.cell).is_empty() { status } else { status.min(Self::Unknown) }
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
        Some(self.result.as_ref()?.build(&self.planned, commit))
    }

    /// Whether the end of the budget has stopped it before it decided anything.
    pub fn is_cut_off(&self) -> bool {
        self.result.as_ref().and_then(|result| result.coverage.as_ref()).is_some_and(|run| run.is_cut_off)
    }

    /// Whether the page of the campaign may link to its report, which a merge then has to copy.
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
    /// The worst status of all runs; at best `unknown` if the plan lacks a required fault, or if an exploration has
    /// covered too little.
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

/// Whether every symptom of the run is a known failure on the date of the plan.
fn is_known(plan: &PlanHeader, planned: &PlannedRun, result: &RunResult) -> bool {
    let has_anomalies = result.outcome == RunOutcome::Violation && !result.kinds.is_empty();
    has_anomalies && result.symptoms().iter().all(|symptom| plan.tolerates(&planned.cell, symptom))
}
