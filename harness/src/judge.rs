//! From the files of a run to its verdict. `run`, `check` and `rerun` share this code, so that they agree.
//!
//! It needs no plan, target or nemesis. The only processes that it starts are users' models and checks.

mod alternatives;
mod assumed_state;
pub(crate) mod check_progress;
mod clock_error;
mod crashes;
mod criterion;
mod damage;
mod failover;
pub(crate) mod follow;
mod hints;
mod input;
mod journal;
mod not_recovered;
mod questions;
mod reading;
mod roles;
pub(crate) mod sweep;
mod terms;
mod untested;

use std::path::{Path, PathBuf};
use std::time::Instant;

use anyhow::{Context, bail};
use checker::raft_trace::raft_trace;
use checker::{Budget, Claim, Finding, Verdict, decide_with_caveats};
use history::import::{Choices, EventReader, ReadOptions};
use history::{
    Caveat, History, MissingFault, Operation, RunEntry, RunEvent, RunInfo, RunPaths, Truncation, legacy,
    read_history, read_run_entries,
};
pub(crate) use reports::raft_traces as traces;
use reports::{HistoryInfo, KnownKinds, Proof, StoredVerdict};
use serde::Serialize;
use workloads::outcome::unreadable_reads;
use workloads::{Run, Workload};

use self::assumed_state::AssumedValue;
use self::criterion::{Criterion, workload};
use self::damage::data_was_damaged;
use self::input::truncation_remark;
use self::untested::Gaps;
use crate::availability::Limits;
use crate::store::{Record, write_json};
use crate::user_program;

pub(crate) use alternatives::AlternativeVerdict;
pub(crate) use criterion::{Model, model_to_follow, models_of};
pub(crate) use input::skipped_remark;
pub(crate) use reading::Reading;

pub(crate) struct CheckReport {
    /// The run directory, unless only a history was checked.
    pub(crate) run: Option<RunPaths>,
    pub(crate) verdict: Verdict,
    /// Whether another interpretation of the history would change the verdict.
    pub(crate) depends: Option<AlternativeVerdict>,
    /// The initial values that were guessed.
    pub(crate) assumed_initial: Vec<AssumedValue>,
    pub(crate) remarks: Vec<String>,
    /// How it was checked, for a single history without a run.
    pub(crate) how_checked: Option<HowChecked>,
}

/// How a history without a run was checked: how the file was read, which consistency model was checked, and the operations that
/// prove the anomalies. The terminal, the report and the JSON output show it.
pub(crate) struct HowChecked {
    path: PathBuf,
    options: ReadOptions,
    choices: Choices,
    /// What the report says about the file and the claim, without the remarks.
    pub(crate) info: HistoryInfo,
    /// The operations, without their lines.
    proof: Proof,
}

impl HowChecked {
    /// The operations with their lines, for which the file is read again. A pipe has none.
    pub(crate) fn proof(&self) -> Proof {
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
    /// The verdict for a terminal, with prose that is wrapped to its width.
    pub(crate) fn summary(&self, width: Option<usize>) -> String {
        match &self.how_checked {
            Some(how_checked) => {
                reports::summary_with(&self.verdict, self.run.as_ref(), &how_checked.proof(), width)
            }
            None => reports::summary_within(&self.verdict, self.run.as_ref(), width),
        }
    }

    /// The verdict as JSON: that of a run, and for a history without a run also the operations of the proof.
    pub(crate) fn to_json(&self) -> serde_json::Result<String> {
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
pub(crate) fn write_verdict(run: &RunPaths, verdict: &Verdict) -> anyhow::Result<()> {
    let stored = StoredVerdict { verdict: verdict.clone(), missing_faults: missing_faults(run)? };
    write_json(&run.verdict(), &stored)
}

/// The workload of a run. Programs of the user start in the folder of the description, or in its copy if a file has changed.
fn recorded_workload(record: &Record, paths: &RunPaths) -> anyhow::Result<Box<dyn Workload>> {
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
pub(crate) struct Unrecorded {
    pub(crate) events: Vec<RunEvent>,
    pub(crate) caveats: Vec<Caveat>,
}

/// Checks the files of a run directory, for another claim than its own if one is given. Also returns the
/// history, because large ones take long to read.
pub(crate) fn run_as(
    paths: &RunPaths,
    claim: Option<Claim>,
    budget: &Budget,
    unrecorded: &Unrecorded,
) -> anyhow::Result<(CheckReport, Recorded)> {
    let record = Record::read(paths)?;
    if record.crashes.is_some() {
        return sweep::report(paths, record.info, claim);
    }

    let workload = recorded_workload(&record, paths)?;
    if let Some(claim) = claim.filter(|_| record.own_workload.is_some()) {
        let name = workload.name();
        bail!(
            "`{name}` has a model or check of its own: it cannot be checked for `{claim}`; leave --consistency out"
        );
    }

    let mut caveats = record.all_caveats();
    let Record { info, origin, own_workload, evidence, unused_functions, .. } = record;
    let known = KnownKinds::of_run(&info.expect, origin.campaign.as_ref());

    let (mut history, truncation) = read_history(&paths.history())?;
    let mut remarks = truncation_remark(&paths.history(), truncation.as_ref());
    let (entries, events_truncation) = read_run_entries(&paths.nemesis())?;
    let mut events = RunEntry::events(&entries);
    remarks.extend(truncation_remark(&paths.nemesis(), events_truncation.as_ref()));
    caveats.extend(legacy::full_disk(&events));

    events.extend_from_slice(&unrecorded.events);
    caveats.extend_from_slice(&unrecorded.caveats);
    crashes::explain(paths, &mut events);
    caveats.extend(
        reports::excused_exits(&entries)
            .map(|exits| Caveat::Remark { detail: format!("`restart` excused {exits}.") }),
    );
    caveats.extend(not_recovered::exceptions(paths, &info.nodes, &events));

    let lacks_final_state = untested::lacks_final_state(&caveats, &events);
    if lacks_final_state {
        // They count as ordinary operations: a queue that is half drained has not lost the other half.
        let ordinary = history.operations.iter().map(|operation| Operation { is_final: false, ..operation });
        history.operations = ordinary.collect();
    }
    if record.needs_failover {
        caveats.extend(failover::missing(&events));
    }

    let (of_terms, about_terms) = terms::check(&record.terms, data_was_damaged(&events));
    caveats.extend(about_terms);

    let claim = claim.map_or_else(|| recorded_claim(&info, &*workload), |claim| Ok(Some(claim)))?;
    let load_seconds = info.time_limit_ms as f64 / 1000.0;
    let mut required = workload.requirements(load_seconds);
    required.functions.retain(|(function, _)| !unused_functions.iter().any(|unused| unused == function));

    let traces = traces(paths, &info.nodes);
    let began = Instant::now();
    let traced = (!traces.is_empty()).then(|| raft_trace(&traces, data_was_damaged(&events)));
    let mut traced = traced.transpose().context("cannot read the traces of the nodes")?;
    if let Some(finding) = &mut traced {
        finding.result.duration_ms = began.elapsed().as_micros().div_ceil(1000) as u64;
    }

    let promised = info.availability.as_deref().map(str::parse::<Limits>).transpose();
    let promised = promised.map_err(|error| anyhow::anyhow!("run.json: availability: {error}"))?;
    let run = Run { history: &history, events: &events, promised: promised.map(|limits| limits.0) };
    let gaps = evidence.map(|evidence| Gaps::find(&evidence, &*workload, &run, claim)).unwrap_or_default();
    let mut caveats = [caveats, gaps.caveats.clone()].concat();

    let needs_final_state = own_workload.is_some_and(|own| own.relies_on_final_operations());
    let mut findings = if lacks_final_state && needs_final_state {
        let doubt = "it was not started, because the final operations are incomplete".to_owned();
        Ok(vec![Finding::new(workload.name(), 0, Vec::new(), Some(doubt))])
    } else {
        Criterion::of_workload(workload, claim)?.check(&run, budget)
    };
    if let Ok(findings) = &mut findings {
        caveats.extend(hints::durability(findings).filter(|_| record.offers_registers));
        if needs_final_state {
            hints::mark_early_reads(findings, &history.operations, &events);
        }
        journal::add_facts(&paths.messages(), &history.operations, findings);
        findings.extend(traced.into_iter().chain(unreadable_reads(&history.operations)));
        findings.extend(of_terms);
        findings.extend(roles::other_replicas(&origin.roles, &entries));
    }

    let info = roles::with_serving_nodes(info, &origin.roles);
    let mut verdict = decide_with_caveats(&info, &history, &events, findings, &required, &caveats);
    if let Some(check) = verdict.checks.iter_mut().find(|check| check.name == "forbidden-log") {
        check.duration_ms = record.log_search_ms.unwrap_or_default();
    }
    known.sort_and_number(&mut verdict);
    let verdict = gaps.qualify(verdict, &caveats);
    let checked = CheckReport {
        run: Some(paths.clone()),
        verdict,
        depends: None,
        assumed_initial: Vec::new(),
        remarks,
        how_checked: None,
    };
    Ok((checked, (history, truncation)))
}

/// The claim of the run, unless its workload checks that anyway. Runs of a workload with a guarantee of its own may have recorded
/// `linearizable`, which was not checked.
fn recorded_claim(info: &RunInfo, workload: &dyn Workload) -> anyhow::Result<Option<Claim>> {
    let Some(own) = workload.claim() else { return Ok(None) };
    let recorded: Claim = info.claim.parse().context("run.json")?;
    Ok((recorded != own).then_some(recorded))
}

/// Checks several histories as one, or a single one together with the other files of its run directory if there is one.
pub(crate) fn files(paths: &[PathBuf], reading: &Reading, budget: &Budget) -> anyhow::Result<CheckReport> {
    if let [path] = paths
        && let Some(run) = run_of(path).filter(|_| reading.says_nothing())
    {
        return run_as(&run, reading.consistency, budget, &Unrecorded::default()).map(|(checked, _)| checked);
    }
    let paths: Vec<PathBuf> = paths.iter().map(|path| history_of(path)).collect();
    alternatives::judge(&paths, reading, budget)
}

/// The history of a run directory, or the file itself.
pub(crate) fn history_of(path: &Path) -> PathBuf {
    let run = RunPaths::containing(path).filter(|_| path.is_dir());
    run.map_or_else(|| path.to_owned(), |run| run.history())
}

/// The run whose directory or history this is.
pub(crate) fn run_of(path: &Path) -> Option<RunPaths> {
    let (run, file) = (RunPaths::containing(path)?, path.canonicalize().ok()?);
    (path.is_dir() || run.history().canonicalize().is_ok_and(|history| history == file)).then_some(run)
}
