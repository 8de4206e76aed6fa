//! Reads the run directory.
//!
//! `run.json` and `verdict.json` are required. All other files may be missing, truncated or invalid; [`Run::problems`] then
//! describes it.

use std::path::Path;

use checker::{Anomaly, RunOutcome, Verdict};
use history::Operations;
use history::{
    Caveat, EventReader, Format, History, Message, MissingFault, Nanos, Note, Operation, ReadError, RunEntry,
    RunEvent, RunInfo, RunPaths, RunPhase, Truncation, read_history, read_run_entries,
};
use internal::faults::DeclaredFaults;
use internal::lists::{distinct, merge_ranges};
use judge::ReasonParts;
use judge::failure::Failure;
use judge::origin::Origin;
use judge::run::StoredVerdict;
use judge::run::stored::{open_verdict, read_record, read_verdict};
use serde::Deserialize;
use serde_json::Value;

use crate::assertions::Assertions;
use crate::evidence::traced::Traced;
use crate::failure;
use crate::faults::{self, Fault};
use crate::instruction::Instruction;
use crate::logs::reader::Context;
use crate::logs::sources::Sources;
use crate::logs::{self, Log};
use crate::text::plural;
use crate::{ReportError, spread};

/// The entries of `run.json` that reports show.
#[derive(Deserialize)]
pub(crate) struct Record {
    #[serde(flatten)]
    pub(crate) info: RunInfo,
    #[serde(flatten)]
    pub(crate) origin: Origin,
    setting: Option<String>,
    #[serde(default)]
    caveats: Vec<Value>,
    starved_share: Option<f64>,
}

pub(crate) struct Run {
    /// `run.json`.
    pub(crate) info: RunInfo,
    pub(crate) origin: Origin,
    pub(crate) setting: Option<String>,
    /// Those that this version knows.
    pub(crate) caveats: Vec<Caveat>,
    /// The share of the run in which other processes held the CPUs.
    pub(crate) starved_share: Option<f64>,
    pub(crate) verdict: Verdict,
    pub(crate) reason: ReasonParts,
    /// The violations and the doubts.
    pub(crate) failures: Vec<Failure>,
    pub(crate) missing_faults: Vec<MissingFault>,
    pub(crate) notes: Vec<Note>,
    pub(crate) sightings: checker::Sightings,
    pub(crate) incidents: crate::incidents::Listed,
    /// The history, empty when it cannot be read.
    pub(crate) history: History,
    /// `nemesis.jsonl`, empty when it cannot be read.
    pub(crate) entries: Vec<RunEntry>,
    /// The same with the leaders and replicas of one role.
    pub(crate) events: Vec<RunEvent>,
    pub(crate) faults: Vec<Fault>,
    pub(crate) sources: Sources,
    pub(crate) logs: Vec<Log>,
    pub(crate) traced: Traced,
    pub(crate) assertions: Assertions,
    /// The start of the run in milliseconds since 1970.
    pub(crate) wall_origin_ms: u64,
    /// The messages between nodes that concern anomalies, by the value of the anomaly.
    pub(crate) messages: Vec<(String, Vec<Message>)>,
    /// Descriptions of what could not be read, drawn or written.
    pub(crate) problems: Vec<String>,
    /// The end of the time axis.
    pub(crate) end: Nanos,
    /// The start and end of the load. It ends when the faults are healed for the final phase.
    pub(crate) load: (Nanos, Nanos),
}

impl Run {
    /// Reads a run directory, except for a history that was read before.
    pub(crate) fn load(
        dir: &RunPaths,
        history: Option<(History, Option<Truncation>)>,
        sources: Sources,
    ) -> Result<Self, ReportError> {
        Self::with_verdict(dir, read_verdict(dir).map_err(ReportError::from), history, sources)
    }

    /// Reads what a terminal shows. The verdict may be that of a later check, and the operations are read only to build
    /// records that are not stored.
    pub(crate) fn without_operations(dir: &RunPaths, verdict: &Verdict) -> Result<Self, ReportError> {
        let mut stored = open_verdict(verdict.clone());
        if let Ok(earlier) = read_verdict::<StoredVerdict>(dir) {
            stored.missing_faults = earlier.missing_faults;
            if earlier.verdict.reason == verdict.reason {
                stored.reason_parts = earlier.reason_parts;
                stored.notes = earlier.notes;
            }
            if earlier.verdict.anomalies == verdict.anomalies {
                stored.sightings = earlier.sightings;
                if earlier.verdict.outcome == verdict.outcome {
                    stored.incidents = earlier.incidents;
                    stored.failures = earlier.failures;
                }
            }
        }

        let has_doubt = stored.incidents.iter().any(|incident| incident.standing.is_doubt());
        if stored.failures.is_none() && (has_doubt || !verdict.anomalies.is_empty()) {
            return Self::with_verdict(dir, Ok(stored), None, Sources::outputs(dir));
        }

        let reader = EventReader::open(&dir.history(), Some(Format::Jsonl)).ok();
        let history =
            History { header: reader.and_then(|reader| reader.header().cloned()), ..History::default() };

        let mut sources = Sources::outputs(dir);
        sources.logs.retain(|_| !verdict.anomalies.is_empty());
        Self::with_verdict(dir, Ok(stored), Some((history, None)), sources)
    }

    /// A history of another program, which has no options, nodes or logs.
    pub(crate) fn of_history(verdict: Verdict, history: History, entries: Vec<RunEntry>) -> Self {
        let events = RunEntry::events(&entries);
        let end = axis_end(&history, &events);

        Self {
            info: RunInfo::default(),
            origin: Origin::default(),
            setting: None,
            starved_share: None,
            caveats: Vec::new(),
            verdict,
            reason: ReasonParts::default(),
            failures: Vec::new(),
            missing_faults: Vec::new(),
            notes: Vec::new(),
            sightings: checker::Sightings::new(),
            incidents: crate::incidents::Listed::of(Default::default()),
            load: load_window(&history, &events, end),
            faults: faults::collect(&entries, &DeclaredFaults::default(), end),
            history,
            entries,
            events,
            sources: Sources::of(Vec::new()),
            logs: Vec::new(),
            traced: Traced::default(),
            assertions: Assertions::default(),
            wall_origin_ms: 0,
            messages: Vec::new(),
            problems: Vec::new(),
            end,
        }
    }

    fn with_verdict(
        dir: &RunPaths,
        stored: Result<StoredVerdict, ReportError>,
        history: Option<(History, Option<Truncation>)>,
        sources: Sources,
    ) -> Result<Self, ReportError> {
        let Record { info, origin, setting, caveats, starved_share } = read_record(dir)?;
        let StoredVerdict {
            verdict,
            missing_faults,
            notes,
            sightings,
            incidents,
            reason_parts: reason,
            failures,
            ..
        } = stored?;
        let messages = spread::read(dir, &verdict);
        let (path, mut problems) = (dir.history(), Vec::new());
        let history = history.map_or_else(|| read_history(&path), Ok);
        let (history, damage) = or_empty(history, "The history", dir, &mut problems);
        problems.extend(damage.map(|damage| {
            let count = plural(history.operations.len(), "operation");
            damaged(&path, damage) + &format!(" The report uses the {count} before that line.")
        }));
        let (entries, damage) =
            or_empty(read_run_entries(&dir.nemesis()), "The run events", dir, &mut problems);
        problems.extend(damage.map(|damage| damaged(&dir.nemesis(), damage)));
        let events = RunEntry::events(&entries);
        let wall_origin_ms = history.header.as_ref().map(|header| header.wall_origin_ms).filter(|ms| *ms > 0);
        let wall_origin_ms = wall_origin_ms.unwrap_or(info.started_wall_ms);
        let traced = Traced::read(dir, &info.nodes, &verdict.checks, &mut problems);
        let assertions = Assertions::read(dir, &mut problems);
        let logs = logs::read_all(dir, &sources, &mut problems);
        let end = axis_end(&history, &events);
        let load = load_window(&history, &events, end);
        let mut faults = faults::collect(&entries, &origin.fault_properties, end);

        // What a fault hit is said of the role whose leaders these are.
        let first_leader = events.iter().find_map(|event| event.leaders()?.first());
        let followed = first_leader.and_then(|leader| origin.roles.of(leader)).or(origin.roles.main());
        faults::assign_roles(&mut faults, &events, followed.map_or(&info.nodes, |role| &role.nodes));

        let incidents = crate::incidents::Listed::of(incidents);

        let mut run = Self {
            info,
            origin,
            setting,
            starved_share,
            caveats: caveats.iter().filter_map(|caveat| Caveat::deserialize(caveat).ok()).collect(),
            verdict,
            reason,
            failures: Vec::new(),
            missing_faults,
            notes,
            sightings,
            incidents,
            history,
            entries,
            events,
            faults,
            sources,
            logs,
            traced,
            assertions,
            wall_origin_ms,
            messages,
            problems,
            end,
            load,
        };
        run.failures = failures.unwrap_or_else(|| failure::of_directory(dir, &run));
        Ok(run)
    }

    /// The violation or the doubt with which the conclusion begins.
    pub(crate) fn deciding_failure(&self) -> Option<&Failure> {
        match self.verdict.outcome {
            RunOutcome::Violation => self.failures.first().filter(|first| !first.standing.is_doubt()),
            RunOutcome::Unknown => self.failures.iter().find(|doubt| doubt.explanation == self.reason.cause),
            RunOutcome::Valid | RunOutcome::Infrastructure => None,
        }
    }

    pub(crate) fn log_context(&self) -> Context<'_> {
        let Self { sources, events, faults, .. } = self;
        Context { sources, events, faults, wall_origin_ms: self.wall_origin_ms, end: self.end }
    }

    /// The times in which shakedown itself kept the clients from being served, in ascending order.
    pub(crate) fn own_pauses(&self) -> Vec<(Nanos, Nanos)> {
        let mut pauses = Vec::from_iter(self.faults.iter().flat_map(Fault::pauses_of_clients));
        pauses.extend(checker::events::pauses(&self.events));
        merge_ranges(&mut pauses, |end, next| next <= end);
        pauses
    }

    /// The texts of the notes on one topic.
    pub(crate) fn notes_on(&self, topic: history::Topic) -> impl Iterator<Item = &str> {
        self.notes.iter().filter(move |note| note.topic == topic).map(|note| note.text.as_str())
    }

    /// The time that the figures of a valid run of commands leave out; see [`Origin::own_outage`].
    pub(crate) fn ignored_outage(&self) -> Option<(Nanos, Nanos)> {
        let is_valid = self.verdict.outcome == checker::RunOutcome::Valid;
        self.origin.own_outage(&self.events).filter(|_| is_valid && self.has_commands())
    }

    /// The command with which a terminal ends. Files have the whole one, because they are read with other versions and machines.
    pub(crate) fn short_repro(&self) -> String {
        self.origin.short_repro.clone().unwrap_or_else(|| self.verdict.repro.clone())
    }

    /// How the reader of `page`, a file in the directory of the run, repeats it.
    pub(crate) fn repeat(&self, page: &str) -> Instruction {
        Instruction::repeat(&self.verdict.repro, self.origin.needs.as_ref(), ".", page)
    }

    pub(crate) fn has_commands(&self) -> bool {
        crate::commands::are_run(&self.info)
    }

    /// The operation with this invocation index.
    pub(crate) fn operation(&self, index: u64) -> Option<Operation> {
        let operations = &self.history.operations;
        operations.position_of(index).map(|at| operations.get(at))
    }

    /// The operations of an anomaly that the history contains.
    pub(crate) fn operations(&self, anomaly: &Anomaly) -> Vec<Operation> {
        anomaly.operations.iter().filter_map(|index| self.operation(*index)).collect()
    }

    /// The times at which at least one fault was active, as disjoint half-open intervals in ascending order.
    pub(crate) fn fault_windows(&self) -> Vec<(Nanos, Nanos)> {
        let mut windows: Vec<_> = self.faults.iter().filter_map(|fault| fault.window).collect();
        merge_ranges(&mut windows, |end, next| next <= end);
        windows
    }
}

/// Whether one of the windows of [`Run::fault_windows`] contains a part of the time from one point to another.
pub(crate) fn meets(windows: &[(Nanos, Nanos)], from: Nanos, to: Nanos) -> bool {
    let started = windows.partition_point(|window| window.0 <= to);
    started > 0 && from < windows[started - 1].1
}

/// Whether an operation is read-only. All others count as writes when availability is measured.
pub(crate) fn is_read(operation: &Operation) -> bool {
    let f = operation.f.as_str();
    let is_read = |step: &Value| step[0] == "r" || step[0] == "poll";
    checker::availability::service::is_reader(f)
        || (f == "txn" && operation.input.as_array().is_some_and(|steps| steps.iter().all(is_read)))
}

/// The functions that read, whatever a user has named them: those that the final phase calls without an argument.
pub(crate) fn final_readers(operations: &Operations) -> Vec<String> {
    let last = (0..operations.len()).filter(|at| operations.is_final(*at)).map(|at| operations.get(at));
    let changes = |f: &String| matches!(f.as_str(), "generate" | "dequeue" | "receive");
    distinct(
        last.filter(|operation| operation.input.is_null())
            .map(|operation| operation.f)
            .filter(|f| !changes(f)),
    )
}

/// What was read of a file. Its error is a problem, without the path of the run directory, because a report must not depend on it.
pub(crate) fn or_empty<T: Default>(
    read: Result<T, ReadError>,
    what: &str,
    dir: &RunPaths,
    problems: &mut Vec<String>,
) -> T {
    read.unwrap_or_else(|error| {
        let error = error.to_string().replace(&format!("{}/", dir.dir.display()), "");
        problems.push(format!("{what} could not be read: {error}"));
        T::default()
    })
}

pub(crate) fn damaged(path: &Path, Truncation { line, reason }: Truncation) -> String {
    format!("{} is damaged at line {line}: {reason}.", path.file_name().unwrap_or_default().display())
}

pub(crate) fn axis_end(history: &History, events: &[RunEvent]) -> Nanos {
    let columns = &history.operations;
    let operations = (0..columns.len()).map(|at| columns.ret(at).unwrap_or(columns.call(at)));
    let events = events.iter().map(|event| match event {
        RunEvent::Stall { time, length } => *time + *length,
        other => other.time(),
    });
    operations.chain(events).max().unwrap_or_default()
}

fn load_window(history: &History, events: &[RunEvent], end: Nanos) -> (Nanos, Nanos) {
    let load = || history.operations.iter().filter(|operation| !operation.is_final);
    let from = RunPhase::Load
        .began(events)
        .or_else(|| load().map(|operation| operation.call).min())
        .unwrap_or_default();
    let later = [RunPhase::Heal, RunPhase::FinalReads, RunPhase::End];
    let next = later.into_iter().find_map(|phase| phase.began(events));
    let to =
        next.or_else(|| load().map(|operation| operation.ret.unwrap_or(operation.call)).max()).unwrap_or(end);
    (from, to.max(from))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_operations_that_change_nothing_are_reads() {
        let reads = |f: &str, input| is_read(&Operation { f: f.into(), input, ..Operation::default() });
        assert!(["read-all", "get", "scan", "poll"].iter().all(|f| reads(f, Value::Null)));
        assert!(reads("txn", json!([["r", "x"], ["poll"]])));
        assert!(!reads("txn", json!([["r", "x"], ["w", "x", 1]])) && !reads("add", json!([])));
        let last = |f: &str, input| Operation { f: f.into(), input, is_final: true, ..Operation::default() };
        let operations = [last("owner", Value::Null), last("dequeue", Value::Null), last("insert", json!(1))];
        assert_eq!(final_readers(&operations.into_iter().collect()), ["owner"]);
    }

    #[test]
    fn operation_that_a_fault_interrupts_meets_it() {
        let meets = |from, to| meets(&[(Nanos(10), Nanos(20))], Nanos(from), Nanos(to));
        assert_eq!(
            [meets(5, 9), meets(5, 10), meets(5, 25), meets(19, 25), meets(20, 25)],
            [false, true, true, true, false]
        );
    }
}
