//! From the files of a run to its verdict. This file loads them; [`observed`] judges, also for crash tests and live runs.
//!
//! It needs no plan, target or nemesis. The only processes that it starts are users' models and checks.

mod acknowledgements;
mod after_heal;
mod assertions;
pub(crate) mod check_progress;
mod children;
mod command_end;
mod commands;
pub(crate) mod crash_state;
pub(crate) mod crash_test;
mod crashes;
pub(crate) mod criterion;
mod damage;
pub(crate) mod follow;
mod hints;
mod journal;
mod losses;
mod not_recovered;
mod observed;
mod omissions;
pub(crate) mod requirements;
mod roles;
mod shortage;
mod terms;
#[cfg(test)]
mod tests;
mod typed_options;
pub(crate) mod untested;
pub(crate) mod varied;

use std::path::Path;
use std::time::Instant;

use anyhow::Context;
use checker::raft_trace::with_forgotten;
use checker::{Budget, Claim, Finding, Sightings, Verdict};
use history::{
    Caveat, History, MissingFault, Note, RunEntry, RunEvent, RunInfo, RunPaths, Truncation, read_history,
    read_run_entries,
};
use judge::incident::Incident;
use judge::requirement::{Step, StepEnd};
use judge::run::{StoredVerdict, excused_exits, raft_traces};
use judge::{Decision, Ledger, ReasonParts, Remainder};
use workloads::Workload;

use self::criterion::workload;
use self::damage::{after_damage, first_damage};
use crate::store::{Record, redact, write_json};
use crate::user_program;

pub use self::check_progress::with_progress;
pub use self::criterion::{Model, models_of};
pub use self::follow::Follow;
pub(crate) use self::observed::{FinalState, Judge, Observed};

/// The verdict on a run, and remarks about its files.
pub struct RunVerdict {
    pub verdict: Verdict,
    pub ledger: Ledger,
    pub reason: ReasonParts,
    pub sightings: Sightings,
    pub incidents: Vec<Incident>,
    pub notes: Vec<Note>,
    pub remainder: Option<Remainder>,
    pub remarks: Vec<String>,
}

impl From<Decision> for RunVerdict {
    fn from(decision: Decision) -> Self {
        let reason = decision.parts();
        let notes = decision.notes();
        let remainder = decision.remainder();

        let verdict = Verdict { reason: decision.reason(), ..decision.verdict };
        let Decision { ledger, sightings, incidents, .. } = decision;
        Self { verdict, ledger, reason, sightings, incidents, notes, remainder, remarks: Vec::new() }
    }
}

impl AsRef<Verdict> for RunVerdict {
    fn as_ref(&self) -> &Verdict {
        &self.verdict
    }
}

pub(crate) fn missing_faults(run: &RunPaths) -> anyhow::Result<Vec<MissingFault>> {
    Ok(Record::read(run)?.missing_faults())
}

impl RunVerdict {
    #[must_use]
    pub fn without(self, secrets: &[&str]) -> Self {
        let verdict = redact::value(self.verdict, secrets);
        let incidents = redact::names::incidents(self.incidents, secrets);
        let remainder =
            self.remainder.map(|rest| Remainder { reason: redact::text(&rest.reason, secrets), ..rest });

        let mut reason = self.reason;
        let texts = [&mut reason.cause, &mut reason.advice].into_iter().chain(&mut reason.remarks);
        texts.for_each(redact::in_place(secrets));

        let notes = redact::value(self.notes, secrets);
        let ledger = redact::value(self.ledger, secrets);
        Self { verdict, ledger, reason, incidents, notes, remainder, ..self }
    }
}

/// Writes the `verdict.json` of a run.
pub fn write_verdict(run: &RunPaths, judged: &RunVerdict) -> anyhow::Result<()> {
    let stored = StoredVerdict {
        verdict: Verdict { schema: StoredVerdict::SCHEMA, ..judged.verdict.clone() },
        ledger: judged.ledger.clone(),
        missing_faults: missing_faults(run)?,
        sightings: judged.sightings.clone(),
        incidents: judged.incidents.clone(),
        notes: judged.notes.clone(),
        remainder: judged.remainder.clone(),
        reason_parts: judged.reason.clone(),
        headline: None,
        failures: None,
    };
    write_json(&run.verdict(), &stored)
}

/// The workload of a run. Programs of the user start in the folder of the description, or in its copy if a file has changed.
fn recorded_workload(record: &Record, paths: &RunPaths, state: &Path) -> anyhow::Result<Box<dyn Workload>> {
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
        Some(state),
    )))
}

/// What [`read_history`] returns.
pub(crate) type Recorded = (History, Option<Truncation>);

/// What is known of a run but missing from its files, for example because the disk is full.
#[derive(Debug, Default)]
pub struct Unrecorded {
    pub(crate) events: Vec<RunEvent>,
    pub(crate) caveats: Vec<Caveat>,
    pub(crate) steps: Vec<StepEnd>,
    /// `--ignore-traces`.
    pub(crate) ignores_traces: bool,
    /// They are removed from the lines that name a symptom, because a name is a changed and shortened line.
    pub(crate) secrets: Vec<String>,
}

impl Unrecorded {
    #[must_use]
    pub fn with_secrets(self, secrets: &[&str]) -> Self {
        Self { secrets: secrets.iter().copied().map(str::to_owned).collect(), ..self }
    }

    fn remove_secrets(&self, events: &mut [RunEvent], caveats: &mut [Caveat]) {
        let clean = redact::in_place(&Vec::from_iter(self.secrets.iter().map(String::as_str)));
        for event in events {
            if let RunEvent::ForbiddenLog { text, .. } = event {
                clean(text);
            }
        }
        for caveat in caveats {
            if let Caveat::JobFailed { text, .. }
            | Caveat::LastWords { text, .. }
            | Caveat::Confirmation { text, .. } = caveat
            {
                clean(text);
            }
        }
    }
}

/// Checks the files of a run directory, for another claim than its own if one is given. Also returns the
/// history, because large ones take long to read.
pub fn run_as(
    paths: &RunPaths,
    claim: Option<Claim>,
    budget: &Budget,
    unrecorded: &Unrecorded,
) -> anyhow::Result<(RunVerdict, Recorded)> {
    crate::store::withheld::require_evidence(paths)?;
    let mut record = Record::read(paths)?;
    if record.crashes.is_some() {
        return crash_test::report(paths, record, claim);
    }

    record.steps.extend_from_slice(&unrecorded.steps);

    // The evidence of this step is a file of its own, which a copy of the run may lack.
    if !history::assertions::path(paths).exists() {
        record.steps.retain(|end| end.step != Step::Assertions);
    }

    let judge = Judge::of_run(&record, paths, claim)?;
    let mut remarks = Vec::new();
    let (mut observed, truncation) = load(&record, paths, unrecorded, &mut remarks)?;
    observed.data = varied::read(paths).map(Into::into);

    let mut judged = judge.judge(&observed, budget);
    if let Some(check) = judged.verdict.checks.iter_mut().find(|check| check.name == "forbidden-log") {
        check.duration_ms = record.log_search_ms.unwrap_or_default();
    }
    Ok((RunVerdict { remarks, ..judged }, (observed.history, truncation)))
}

/// Reads what a run has observed so far. `remarks` gets those about its files.
fn load(
    record: &Record,
    paths: &RunPaths,
    unrecorded: &Unrecorded,
    remarks: &mut Vec<String>,
) -> anyhow::Result<(Observed, Option<Truncation>)> {
    let (mut history, truncation) = read_history(&paths.history())?;
    let (entries, events_truncation) = read_run_entries(&paths.nemesis())?;
    remarks.extend(truncation_remark(&paths.history(), truncation.as_ref()));
    remarks.extend(truncation_remark(&paths.nemesis(), events_truncation.as_ref()));

    let mut events = RunEntry::events(&entries);
    let mut caveats = record.all_caveats();
    events.extend_from_slice(&unrecorded.events);
    caveats.extend_from_slice(&unrecorded.caveats);

    let mut seen = Vec::new();
    if let Some(commands) = &record.commands {
        let timeline = judge::timeline::shortage(&entries).into_iter().collect();
        let quotes = command_end::judge(commands, paths, &timeline, &mut history, &mut seen)?;
        caveats.extend(quotes.into_iter().map(|detail| Caveat::Remark { detail }));
    }

    caveats.extend(crashes::last_words(paths, &events, &history));
    children::explain(paths, &events, &mut caveats);
    unrecorded.remove_secrets(&mut events, &mut caveats);
    let excused = excused_exits(&entries);
    caveats.extend(excused.map(|exits| Caveat::Remark { detail: format!("`restart` excused {exits}.") }));
    let mut recovery_hints = not_recovered::exceptions(paths, &record.info.nodes, &events);
    recovery_hints.extend(not_recovered::lost_quorum(&record.info.nodes, &events));
    caveats.extend_from_slice(&recovery_hints);

    let (of_terms, about_terms) = terms::check(&record.terms, first_damage(&events), &mut seen);
    caveats.extend(about_terms);
    let mut other_findings = Vec::new();
    if !unrecorded.ignores_traces {
        let checked = traces_with_forgotten(paths, &record.info, &events);
        if let Some((finding, forgotten)) = or_failure(checked, &mut events) {
            seen.extend(forgotten.into_iter().map(|anomaly| after_damage(&finding.result.name, anomaly)));
            other_findings.push(finding);
        }
    }
    other_findings.extend(of_terms);
    other_findings.extend(roles::other_replicas(&record.origin.roles, &entries));

    let checked = assertions::check(record, paths, &events);
    let (of_assertions, about_assertions) = or_failure(checked, &mut events);
    other_findings.extend(of_assertions);
    caveats.extend(about_assertions);

    let final_state = untested::final_state(&caveats, &events);
    let mut observed = Observed::new(history, entries, events, caveats, final_state);
    observed.other_findings = other_findings;
    observed.recovery_hints = recovery_hints;
    observed.seen = seen;
    observed.messages = Some(paths.messages());
    Ok((observed, truncation))
}

/// Makes a file that cannot be read a failure of the run, so that it does not hide a violation in the others.
fn or_failure<T: Default>(result: anyhow::Result<T>, events: &mut Vec<RunEvent>) -> T {
    result.unwrap_or_else(|error| {
        let time = events.last().map(RunEvent::time).unwrap_or_default();
        events.push(RunEvent::Infrastructure { time, detail: crate::print::with_causes(&error) });
        T::default()
    })
}

/// `None` if the nodes have no traces.
pub fn check_traces(
    paths: &RunPaths,
    info: &RunInfo,
    events: &[RunEvent],
) -> anyhow::Result<Option<Finding>> {
    Ok(traces_with_forgotten(paths, info, events)?.map(|(finding, _)| finding))
}

/// The same, and the promises that nodes have broken in a run with damaged data.
fn traces_with_forgotten(
    paths: &RunPaths,
    info: &RunInfo,
    events: &[RunEvent],
) -> anyhow::Result<Option<(Finding, Vec<checker::Anomaly>)>> {
    let traces = raft_traces(paths, &info.nodes);
    if traces.is_empty() {
        return Ok(None);
    }

    let began = Instant::now();
    let (mut finding, forgotten) = with_forgotten(&traces, first_damage(events).is_some())
        .context("cannot read the traces of the nodes")?;
    finding.result.duration_ms = began.elapsed().as_micros().div_ceil(1000) as u64;
    Ok(Some((finding, forgotten)))
}

/// The claim of the run, unless its workload checks that anyway. Runs of a workload with a guarantee of its own may have recorded
/// `linearizable`, which was not checked.
fn recorded_claim(info: &RunInfo, workload: &dyn Workload) -> anyhow::Result<Option<Claim>> {
    let Some(own) = workload.claim() else { return Ok(None) };
    let recorded = crate::recorded_claim::level(&info.claim).context("run.json")?;
    Ok((recorded != own).then_some(recorded))
}

pub(crate) fn truncation_remark(path: &Path, truncation: Option<&Truncation>) -> Vec<String> {
    let remark = |Truncation { line, reason }: &Truncation| {
        format!("{}:{line}: {reason}; checked on the whole lines before it", path.display())
    };
    truncation.map(remark).into_iter().collect()
}
