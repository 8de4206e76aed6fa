//! The records of a crash test: one for each finding that is a violation or a doubt, and for each such failure without a finding.

use history::RunPaths;
use internal::crash::{Call, Survival};
use internal::lists::Order;
use judge::crash_test::{CrashFinding, Cut, FileDamage, Sweep};
use judge::failure::{DamagedFile, Failure, LogLine};

use super::cause::{self, Circumstances};
use super::log::{LINE_CHARACTERS, SERVER_LINES};
use super::proof;
use super::run::{in_run, with_incident};
use crate::crashes;
use crate::crashes::entry::{self, Entry};
use crate::crashes::file_operations;
use crate::evidence::Evidence;
use crate::faults::active;
use crate::load::Run;
use crate::text::{joined, plural, shortened};

const UNDAMAGED: &str =
    "No file was damaged: the server was started on all that it had written to its files.";

pub(super) fn of_all(dir: &RunPaths, run: &Run, sweep: &Sweep) -> Vec<Failure> {
    // The report names what cannot be read.
    let entries = entry::read_all(dir, sweep, &run.verdict, &run.sources, &mut Vec::new());
    let counted = entries.iter().filter(|entry| !entry.finding.incident().standing.is_excused());
    let mut failures = Vec::from_iter(counted.map(|entry| of_finding(run, sweep, entry)));

    for incident in &run.incidents.counted {
        let has_record =
            |other: &Failure| other.symptom == incident.symptom && other.standing == incident.standing;
        if !failures.iter().any(has_record) {
            let failure = Failure { headline: incident.explanation.clone(), ..Failure::default() };
            failures.push(in_run(with_incident(failure, incident), run));
        }
    }
    failures.order_by_key(|failure| failure.standing.rank());
    failures
}

fn of_finding(run: &Run, sweep: &Sweep, entry: &Entry<'_>) -> Failure {
    let Entry { finding, anomaly, .. } = entry;
    let operations = Vec::from_iter(entry.proof.operations(anomaly).cloned());
    let evidence = Evidence::of(anomaly, &operations);

    let record = proof::record(&evidence, proof::level(&run.verdict, anomaly, &run.info.claim));
    let mut failure = with_incident(record, &finding.incident());
    failure.id.clone_from(&anomaly.id);

    // The explanation of a doubt is also the reason of its verdict, and has the damage as sentences.
    if !failure.standing.is_doubt() {
        failure.explanation = joined(&[&anomaly.explanation, &finding.circumstances], " ");
        failure.damaged_files = finding.cut.iter().flat_map(|cut| &cut.damaged).map(damaged_file).collect();
        failure.damaged_files.extend(interrupted_write(finding));
        failure.notes.extend(finding.notes_on_damage());
    }

    let circumstances = circumstances(entry, &evidence, &failure);
    failure.headline += &circumstances.words;
    failure.headline += &proof::about_level(&failure);
    failure.faults = failure.period.map(|period| circumstances.named(period.seen)).unwrap_or_default();

    if failure.damaged_files.is_empty() {
        failure.notes.extend(has_all_writes(finding).then(|| UNDAMAGED.to_owned()));
        failure.notes.extend(next_operation(finding));
    }
    failure.log = last_lines(entry);
    failure.extent = extent(sweep, entry);
    failure.commands.start = entry.command(&finding.directory);
    in_run(failure, run)
}

/// The crashes of the state come first, and then the last faults of the recording before the failure.
fn circumstances<'a>(entry: &'a Entry<'_>, evidence: &Evidence<'_>, failure: &Failure) -> Circumstances<'a> {
    let finding = entry.finding;
    if let Some(path) = &finding.changed_by_set_up {
        let words = format!(" after a repeated set-up (`init`) had changed `{path}`");
        return Circumstances { faults: Vec::new(), words };
    }

    let stops = entry.stops.as_deref().unwrap_or_default();

    let mut faults = Vec::from_iter(&entry.outages);
    let during = failure.period.iter().flat_map(|period| active(stops, period.began, period.seen));
    faults.extend(during.rev().map(|(stop, _)| stop));

    if let (Some(stop), None) = (finding.stop, finding.second_crash) {
        return Circumstances { faults, words: format!(" after {}", stop.description()) };
    }

    let words = match (finding.second_crash, &finding.cut, failure.period) {
        (Some(second), None, _) => format!(" after {}", second.description()),
        (Some(second), Some(_), _) => format!(" after a second crash: {}", second.description()),
        (None, Some(cut), _) => format!(" after {}", cut.crash.description()),
        (None, None, _) if finding.has_failing_data => " with {data} set back to an earlier state".to_owned(),
        (None, None, Some(period)) if entry.stops.is_some() => {
            let without = || Circumstances { faults: Vec::new(), words: " without a crash".to_owned() };
            return cause::of_proof(stops, &[], evidence, period).unwrap_or_else(without);
        }
        (None, None, _) if stops.is_empty() => " during the recording".to_owned(),
        (None, None, _) => format!(" in a recording with {}", cause::listed(&Vec::from_iter(stops))),
    };
    Circumstances { faults, words }
}

fn damaged_file(damage: &FileDamage) -> DamagedFile {
    DamagedFile {
        node: damage.node.clone(),
        path: damage.path.clone(),
        damage: damage.effect().to_owned(),
        is_named_by_server: damage.is_named,
    }
}

/// Only a power failure, a repeated set-up and a return to earlier data take something from the files.
fn has_all_writes(finding: &CrashFinding) -> bool {
    let crashes = Vec::from_iter(finding.cut.iter().map(|cut| cut.crash).chain(finding.second_crash));
    let has_restarted = !crashes.is_empty() || finding.stop.is_some();
    has_restarted
        && !finding.standing.is_doubt()
        && finding.changed_by_set_up.is_none()
        && !crashes.iter().any(|crash| crash.is_power_failure())
}

/// A start that fails although nothing was lost has met a state between two file operations.
fn cut_without_loss(finding: &CrashFinding) -> Option<&Cut> {
    let is_at_start = finding.second_crash.is_none() && finding.anomaly.operations.is_empty();
    let is_of_crash = is_at_start && finding.changed_by_set_up.is_none();
    finding.cut.as_ref().filter(|cut| is_of_crash && cut.damaged.is_empty())
}

/// The kernel passes a long write on in parts, so a crash between two adjacent writes can leave half a record.
fn interrupted_write(finding: &CrashFinding) -> Option<DamagedFile> {
    let cut = cut_without_loss(finding)?;
    let at = cut.operations.iter().position(|operation| operation.survival == Survival::NotReached)?;
    let last = cut.operations[..at].last()?;
    let next = &cut.operations[at];

    let are_writes = last.call == Call::Write && next.call == Call::Write && last.path == next.path;
    let is_continued = are_writes && last.offset?.checked_add(last.bytes?) == next.offset;
    is_continued.then(|| DamagedFile {
        node: cut.node.clone(),
        path: last.path.clone(),
        damage: format!(
            "was being written: it got {}, but not the next {}",
            file_operations::extent(last),
            file_operations::extent(next)
        ),
        is_named_by_server: false,
    })
}

/// The circumstances name the operation before it.
fn next_operation(finding: &CrashFinding) -> Option<String> {
    let cut = cut_without_loss(finding)?;
    let next = cut.operations.iter().find(|operation| operation.survival == Survival::NotReached)?;
    Some(format!(
        "The next file operation of {} would have been `{}`.",
        cut.node,
        file_operations::call(next)
    ))
}

/// The end of each log of the node that has failed.
fn last_lines(entry: &Entry<'_>) -> Vec<LogLine> {
    let logs = Vec::from_iter(entry.logs.iter().filter(|log| match &entry.finding.node {
        Some(node) => node.0 == log.node,
        None => entry.is_of_first_node(log),
    }));
    let share = SERVER_LINES / logs.len().max(1);

    let mut lines = Vec::new();
    for log in logs {
        lines.extend(log.tail[log.tail.len().saturating_sub(share)..].iter().map(|text| LogLine {
            source: log.node.clone(),
            place: log.file.clone(),
            time: None,
            text: shortened(text, LINE_CHARACTERS),
        }));
    }
    lines
}

fn extent(sweep: &Sweep, entry: &Entry<'_>) -> String {
    let is_other = |other: &&CrashFinding| other.directory != entry.finding.directory;
    let others = match sweep.violations().filter(is_other).count() {
        0 => String::new(),
        others => format!(" The report has {}.", plural(others, "more finding")),
    };
    format!("Seen in {}. Tried: {}.{others}", entry.frequency(), crashes::tried(sweep))
}
