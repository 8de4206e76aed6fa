//! Everything that a run recorded, merged on its clock: node logs, faults, leader changes and operations.
//!
//! [`write_lines`] writes it as text, and [`write_trace`] in the Trace Event format. Only `run.json` is
//! required, so that a run that was killed can be read. The history is held in memory; logs are streamed.

mod event_text;
mod focus;
mod lines;
mod node_log;
mod operation_text;
mod selection;
mod trace;
mod tracks;

use std::collections::BTreeMap;
use std::path::Path;

use checker::{Anomaly, CheckResult};
use history::{Nanos, Operations, RunEntry, RunEvent, RunInfo, RunPaths, read_history, read_run_entries};
use judge::crash_test::Sweep;
use judge::failure::Failure;
use judge::run::stored::{read_record, read_verdict};
use serde::Deserialize;

use crate::ReportError;
use crate::assertions::Assertions;
use crate::evidence::Evidence;
use crate::evidence::traced::Traced;
use crate::faults::{self, Fault};
use crate::load::{Record, axis_end, damaged, or_empty};
use crate::roles::LeaderTrack;
use crate::text::printable;

pub use self::lines::write_lines;
pub use self::selection::{Filter, Period, Selection};
pub use self::trace::write_trace;
pub use crate::logs::sources::{LogFile, Sources};

/// The smallest difference between times that the outputs show.
pub(crate) const RESOLUTION: Nanos = Nanos(1000);

/// A run directory, read except for its logs.
pub struct Recording {
    dir: RunPaths,
    info: RunInfo,
    sources: Sources,
    operations: Operations,
    entries: Vec<RunEntry>,
    events: Vec<RunEvent>,
    leaders: Vec<LeaderTrack>,
    faults: Vec<Fault>,
    /// `None` without a verdict.
    anomalies: Option<Vec<Anomaly>>,
    /// `None` if the verdict does not have them yet.
    failures: Option<Vec<Failure>>,
    sightings: checker::Sightings,
    traced: Traced,
    assertions: Assertions,
    wall_origin_ms: u64,
    end: Nanos,
    /// What could not be read.
    problems: Vec<String>,
}

impl Recording {
    /// # Errors
    /// When `run.json` cannot be read.
    pub fn read(dir: &RunPaths, sources: Sources) -> Result<Self, ReportError> {
        Self::read_part(dir, dir, sources)
    }

    /// Reads the files of `dir`, which is the directory of the run, or that of a finding of it.
    ///
    /// # Errors
    /// When `run.json` cannot be read.
    pub fn read_part(run: &RunPaths, dir: &RunPaths, sources: Sources) -> Result<Self, ReportError> {
        let Record { info, origin, .. } = read_record(run)?;
        let mut problems = Vec::new();

        let (history, damage) = or_empty(read_history(&dir.history()), "The history", dir, &mut problems);
        problems.extend(damage.map(|damage| damaged(&dir.history(), damage)));

        let entries =
            if run.dir == dir.dir { read_run_entries(&dir.nemesis()) } else { Ok(Default::default()) };
        let (entries, damage) = or_empty(entries, "The run events", dir, &mut problems);
        problems.extend(damage.map(|damage| damaged(&dir.nemesis(), damage)));
        let events = RunEntry::events(&entries);

        // The anomalies of a crash sweep are from other starts than the recorded ones.
        let has_verdict = dir.verdict().exists() && !Sweep::path(dir).exists();
        let stored = has_verdict.then(|| read_verdict::<Stored>(dir));
        let stored = stored.and_then(|read| read.map_err(|error| problems.push(error.to_string())).ok());
        let checks = stored.as_ref().map_or(&[][..], |stored| &stored.checks);
        let traced = Traced::read(dir, &info.nodes, checks, &mut problems);
        let assertions = Assertions::read(dir, &mut problems);

        let wall_origin_ms = history.header.as_ref().map(|header| header.wall_origin_ms).filter(|ms| *ms > 0);
        let end = axis_end(&history, &events);
        Ok(Self {
            dir: dir.clone(),
            wall_origin_ms: wall_origin_ms.unwrap_or(info.started_wall_ms),
            info,
            sources,
            operations: history.operations,
            faults: faults::collect(&entries, &origin.fault_properties, end),
            leaders: LeaderTrack::all(&origin.roles, &entries),
            entries,
            events,
            sightings: stored.as_ref().map(|stored| stored.sightings.clone()).unwrap_or_default(),
            failures: stored.as_ref().and_then(|stored| stored.failures.clone()),
            anomalies: stored.map(|stored| stored.anomalies),
            traced,
            assertions,
            end,
            problems,
        })
    }

    fn anomalies(&self) -> &[Anomaly] {
        self.anomalies.as_deref().unwrap_or_default()
    }

    /// The positions of the operations that prove an anomaly.
    fn proof(&self, anomaly: &Anomaly) -> Vec<usize> {
        anomaly.operations.iter().filter_map(|index| self.operations.position_of(*index)).collect()
    }

    /// The anomalies that each operation helps to prove, by its position.
    fn anomalies_by_operation(&self) -> BTreeMap<usize, Vec<&Anomaly>> {
        let mut all: BTreeMap<usize, Vec<&Anomaly>> = BTreeMap::new();
        for anomaly in self.anomalies() {
            for at in internal::lists::distinct(self.proof(anomaly)) {
                all.entry(at).or_default().push(anomaly);
            }
        }
        all
    }

    /// When an operation was invoked, and when it completed if it did.
    fn period(&self, at: usize) -> (Nanos, Nanos) {
        let call = self.operations.call(at);
        (call, self.operations.ret(at).unwrap_or(call).max(call))
    }

    /// When an anomaly became visible: at the end of its proof, or at its event.
    fn time_of(&self, anomaly: &Anomaly) -> Option<Nanos> {
        let ends = self.proof(anomaly).into_iter().map(|at| self.period(at).1);
        ends.max().or_else(|| self.moments(anomaly).into_iter().max())
    }

    /// The times of the events behind an anomaly without operations.
    fn moments(&self, anomaly: &Anomaly) -> Vec<Nanos> {
        if let Some(failure) = self.assertions.failure(anomaly) {
            return vec![failure.time];
        }
        if let Some(incident) = Evidence::of(anomaly, &[]).incident(&self.events, &self.sightings) {
            return vec![incident.time];
        }
        let traced = self.traced.moments(anomaly, &self.events, self.wall_origin_ms);
        traced.iter().map(|moment| moment.time).collect()
    }

    /// Makes a text one printable line without secrets. All output passes through here.
    fn sanitize(&self, text: &mut String) {
        (self.sources.redact)(text);
        if !is_plain(text) {
            *text = printable(text).replace('\n', "\\n");
        }
        if text.contains("##") || text.contains("::") {
            *text = crate::defused(text);
        }
    }
}

/// Rounded, as in the tables of proofs.
fn micros(time: Nanos) -> u64 {
    time.0.saturating_add(RESOLUTION.0 / 2) / RESOLUTION.0
}

/// Whether a text is printable ASCII, as nearly all are.
fn is_plain(text: &str) -> bool {
    text.bytes().all(|byte| matches!(byte, b' '..=b'~'))
}

/// A part of `verdict.json`.
#[derive(Deserialize)]
struct Stored {
    anomalies: Vec<Anomaly>,
    #[serde(default)]
    checks: Vec<CheckResult>,
    #[serde(default)]
    sightings: checker::Sightings,
    #[serde(default)]
    failures: Option<Vec<Failure>>,
}

/// The anomalies of a run's verdict.
///
/// # Errors
/// When `verdict.json` cannot be read.
pub fn read_anomalies(dir: &RunPaths) -> Result<Vec<Anomaly>, ReportError> {
    let stored: Stored = read_verdict(dir)?;
    Ok(stored.anomalies)
}

/// The command that shows the logs around an anomaly, for the terminal.
pub(crate) fn logs_of_anomaly(dir: &RunPaths, anomaly: &Anomaly) -> String {
    // `--around` reads the stored verdict. A later check of the run may find other anomalies.
    let stored = read_anomalies(dir).unwrap_or_default();
    let same =
        stored.iter().find(|other| other.kind == anomaly.kind && other.operations == anomaly.operations);
    logs_command(&dir.dir, same)
}

/// The command that shows the logs of a run, around an anomaly if there is one.
pub(crate) fn logs_command(dir: impl AsRef<Path>, anomaly: Option<&Anomaly>) -> String {
    let around = anomaly.map(|anomaly| format!(" --around {}", for_shell(&anomaly.id)));
    format!("shakedown logs {}{}", for_shell(&dir.as_ref().to_string_lossy()), around.unwrap_or_default())
}

/// The command that shows the logs around a failure, which has this id or kind.
pub(crate) fn logs_around(dir: impl AsRef<Path>, failure: &str) -> String {
    format!("{} --around {}", logs_command(dir, None), for_shell(failure))
}

/// The command that shows the logs around a doubt. `None` if the run has no time for it.
pub(crate) fn logs_of_doubt(dir: impl AsRef<Path>, failure: &judge::failure::Failure) -> Option<String> {
    (failure.standing.is_doubt() && failure.period.is_some()).then(|| logs_around(dir, &failure.symptom.kind))
}

/// The command that writes the trace of a run.
pub(crate) fn trace_command(dir: impl AsRef<Path>) -> String {
    format!("shakedown export {} --format trace > trace.json", for_shell(&dir.as_ref().to_string_lossy()))
}

fn for_shell(word: &str) -> String {
    shlex::try_quote(word).unwrap_or_default().into_owned()
}
