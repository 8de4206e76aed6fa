//! From the files of a run to its verdict. This file loads them; [`observed`] judges, also for sweeps and live runs.
//!
//! It needs no plan, target or nemesis. The only processes that it starts are users' models and checks.

mod alternatives;
mod assertions;
mod assumed_state;
pub mod check_progress;
mod clock_error;
mod commands;
mod crashes;
mod criterion;
mod damage;
mod failover;
pub mod follow;
mod hints;
mod input;
mod journal;
mod losses;
mod not_recovered;
mod observed;
mod questions;
mod reading;
mod roles;
pub(crate) mod sweep;
mod terms;
mod untested;

use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::Context;
use checker::raft_trace::raft_trace;
use checker::{Budget, Claim, Decision, Finding, Verdict};
use history::import::{Choices, EventReader, ReadOptions};
use history::{
    Caveat, History, MissingFault, RunEntry, RunEvent, RunInfo, RunPaths, Truncation, legacy, read_history,
    read_run_entries,
};
pub use reports::raft_traces as traces;
use reports::{HistoryInfo, Layout, Proof, StoredVerdict};
use serde::Serialize;
use workloads::Workload;

use self::assumed_state::AssumedValue;
use self::criterion::workload;
use self::damage::data_was_damaged;
use self::input::truncation_remark;
use crate::store::{Record, write_json};
use crate::user_program;

pub use alternatives::AlternativeVerdict;
pub use criterion::{Model, model_to_follow, models_of};
pub use input::skipped_remark;
pub use observed::{FinalState, Judge, Observed};
pub use reading::Reading;

pub struct CheckReport<V = Verdict> {
    /// The run directory, unless only a history was checked.
    pub(crate) run: Option<RunPaths>,
    pub verdict: V,
    /// Whether another interpretation of the history would change the verdict.
    pub depends: Option<AlternativeVerdict>,
    /// The initial values that were guessed.
    pub assumed_initial: Vec<AssumedValue>,
    pub remarks: Vec<String>,
    /// How it was checked, for a single history without a run.
    pub how_checked: Option<HowChecked>,
}

/// A report whose reason can still get parts.
type Draft = CheckReport<Decision>;

impl Draft {
    fn render(self) -> CheckReport {
        let Self { run, verdict, depends, assumed_initial, remarks, how_checked } = self;
        CheckReport { run, verdict: verdict.render(), depends, assumed_initial, remarks, how_checked }
    }
}

/// How a history without a run was checked: how the file was read, which consistency model was checked, and the operations that
/// prove the anomalies. The terminal, the report and the JSON output show it.
pub struct HowChecked {
    path: PathBuf,
    options: ReadOptions,
    choices: Choices,
    /// What the report says about the file and the claim, without the remarks.
    pub info: HistoryInfo,
    /// The operations, without their lines.
    proof: Proof,
}

impl HowChecked {
    /// The operations with their lines, for which the file is read again. A pipe has none.
    pub fn proof(&self) -> Proof {
        let mut proof = self.proof.clone();
        let is_readable_again = self.path.is_file() || self.path.is_dir();
        if is_readable_again
            && let Ok(reader) = EventReader::open_as(&self.path, self.options, None, self.choices)
        {
            // If the file has changed since, only the line numbers are missing.
            let _without_lines = proof.find_lines(&self.path, reader);
        }
        proof
    }
}

impl CheckReport {
    /// The verdict for a terminal.
    pub fn summary(&self, layout: &Layout) -> String {
        match &self.how_checked {
            Some(how_checked) => {
                reports::summary_with(&self.verdict, self.run.as_ref(), &how_checked.proof(), layout)
            }
            None => reports::summary(&self.verdict, self.run.as_ref(), layout),
        }
    }

    /// The verdict as JSON: that of a run, and for a history without a run also the operations of the proof.
    pub fn to_json(&self) -> serde_json::Result<String> {
        let how_checked = self.how_checked.as_ref().filter(|_| !self.verdict.anomalies.is_empty());
        serde_json::to_string_pretty(&JsonReport {
            verdict: &self.verdict,
            missing_faults: self.run.as_ref().and_then(|run| missing_faults(run).ok()).unwrap_or_default(),
            depends: self.depends.as_ref(),
            assumed_initial: &self.assumed_initial,
            proof: how_checked.map(HowChecked::proof),
        })
    }
}

#[derive(Serialize)]
struct JsonReport<'a> {
    #[serde(flatten)]
    verdict: &'a Verdict,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    missing_faults: Vec<MissingFault>,
    #[serde(skip_serializing_if = "Option::is_none")]
    depends: Option<&'a AlternativeVerdict>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    assumed_initial: &'a [AssumedValue],
    #[serde(skip_serializing_if = "Option::is_none")]
    proof: Option<Proof>,
}

fn missing_faults(run: &RunPaths) -> anyhow::Result<Vec<MissingFault>> {
    Ok(Record::read(run)?.missing_faults())
}

/// Writes the `verdict.json` of a run.
pub fn write_verdict(run: &RunPaths, verdict: &Verdict) -> anyhow::Result<()> {
    let stored = StoredVerdict { verdict: verdict.clone(), missing_faults: missing_faults(run)? };
    write_json(&run.verdict(), &stored)
}

/// The workload of a run. Programs of the user start in the folder of the description, or in its copy if a file has changed.
fn recorded_workload(record: &Record, paths: &RunPaths) -> anyhow::Result<Box<dyn Workload>> {
    if let Some(commands) = &record.commands {
        return Ok(commands.workload());
    }
    let (Some(own), Some(files)) = (&record.own_workload, record.files()) else {
        return workload(&record.info.workload);
    };
    let description = files.again(&paths.dir);
    Ok(Box::new(user_program::workload::in_folder(
        own,
        description.parent().unwrap_or(&paths.dir).to_owned(),
    )))
}

/// What [`read_history`] returns.
pub(crate) type Recorded = (History, Option<Truncation>);

/// What is known of a run but missing from its files, for example because the disk is full.
#[derive(Debug, Default)]
pub struct Unrecorded {
    pub(crate) events: Vec<RunEvent>,
    pub(crate) caveats: Vec<Caveat>,
    /// `--ignore-traces`.
    pub(crate) ignores_traces: bool,
}

/// Checks the files of a run directory, for another claim than its own if one is given. Also returns the
/// history, because large ones take long to read.
pub fn run_as(
    paths: &RunPaths,
    claim: Option<Claim>,
    budget: &Budget,
    unrecorded: &Unrecorded,
) -> anyhow::Result<(CheckReport, Recorded)> {
    let record = Record::read(paths)?;
    if record.crashes.is_some() {
        return sweep::report(paths, record.info, claim);
    }

    let judge = Judge::of_run(&record, paths, claim)?;
    let mut remarks = Vec::new();
    let (observed, truncation) = load(&record, paths, unrecorded, &mut remarks)?;

    let mut verdict = judge.judge(&observed, budget);
    if let Some(check) = verdict.checks.iter_mut().find(|check| check.name == "forbidden-log") {
        check.duration_ms = record.log_search_ms.unwrap_or_default();
    }
    let checked = CheckReport {
        run: Some(paths.clone()),
        verdict,
        depends: None,
        assumed_initial: Vec::new(),
        remarks,
        how_checked: None,
    };
    Ok((checked, (observed.history, truncation)))
}

/// Reads what a run has observed so far. `remarks` gets those about its files.
fn load(
    record: &Record,
    paths: &RunPaths,
    unrecorded: &Unrecorded,
    remarks: &mut Vec<String>,
) -> anyhow::Result<(Observed, Option<Truncation>)> {
    let (history, truncation) = read_history(&paths.history())?;
    let (entries, events_truncation) = read_run_entries(&paths.nemesis())?;
    remarks.extend(truncation_remark(&paths.history(), truncation.as_ref()));
    remarks.extend(truncation_remark(&paths.nemesis(), events_truncation.as_ref()));

    let mut events = RunEntry::events(&entries);
    let mut caveats = record.all_caveats();
    caveats.extend(legacy::full_disk(&events));
    events.extend_from_slice(&unrecorded.events);
    caveats.extend_from_slice(&unrecorded.caveats);

    crashes::explain(paths, &mut events);
    let excused = reports::excused_exits(&entries);
    caveats.extend(excused.map(|exits| Caveat::Remark { detail: format!("`restart` excused {exits}.") }));
    caveats.extend(not_recovered::exceptions(paths, &record.info.nodes, &events));

    let (of_terms, about_terms) = terms::check(&record.terms, data_was_damaged(&events));
    caveats.extend(about_terms);
    let mut other_findings = Vec::new();
    if !unrecorded.ignores_traces {
        other_findings.extend(check_traces(paths, &record.info, &events)?);
    }
    other_findings.extend(of_terms);
    other_findings.extend(roles::other_replicas(&record.origin.roles, &entries));

    let (of_assertions, about_assertions) = assertions::check(record, paths, &events)?;
    other_findings.extend(of_assertions);
    caveats.extend(about_assertions);

    let final_state = untested::final_state(&caveats, &events);
    let mut observed = Observed::new(history, events, caveats, final_state);
    observed.other_findings = other_findings;
    observed.messages = Some(paths.messages());
    Ok((observed, truncation))
}

/// `None` if the nodes have no traces.
pub fn check_traces(
    paths: &RunPaths,
    info: &RunInfo,
    events: &[RunEvent],
) -> anyhow::Result<Option<Finding>> {
    let traces = traces(paths, &info.nodes);
    if traces.is_empty() {
        return Ok(None);
    }

    let began = Instant::now();
    let mut finding =
        raft_trace(&traces, data_was_damaged(events)).context("cannot read the traces of the nodes")?;
    finding.result.duration_ms = began.elapsed().as_micros().div_ceil(1000) as u64;
    Ok(Some(finding))
}

/// The claim of the run, unless its workload checks that anyway. Runs of a workload with a guarantee of its own may have recorded
/// `linearizable`, which was not checked.
fn recorded_claim(info: &RunInfo, workload: &dyn Workload) -> anyhow::Result<Option<Claim>> {
    let Some(own) = workload.claim() else { return Ok(None) };
    let recorded: Claim = info.claim.parse().context("run.json")?;
    Ok((recorded != own).then_some(recorded))
}

/// Checks several histories as one, or a single one together with the other files of its run directory if there is one.
pub fn files(paths: &[PathBuf], reading: &Reading, budget: &Budget) -> anyhow::Result<CheckReport> {
    if let [path] = paths
        && let Some(run) = run_of(path).filter(|_| reading.says_nothing())
    {
        return run_as(&run, reading.consistency, budget, &Unrecorded::default()).map(|(checked, _)| checked);
    }
    let paths: Vec<PathBuf> = paths.iter().map(|path| history_of(path)).collect();
    alternatives::judge(&paths, reading, budget)
}

/// The history of a run directory, or the file itself.
pub fn history_of(path: &Path) -> PathBuf {
    let run = RunPaths::containing(path).filter(|_| path.is_dir());
    run.map_or_else(|| path.to_owned(), |run| run.history())
}

/// The run whose directory or history this is.
pub fn run_of(path: &Path) -> Option<RunPaths> {
    let (run, file) = (RunPaths::containing(path)?, path.canonicalize().ok()?);
    (path.is_dir() || run.history().canonicalize().is_ok_and(|history| history == file)).then_some(run)
}
