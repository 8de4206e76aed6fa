//! Chooses the lines of the server for a record: those of the time at which the trouble began, and at which it was seen.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};

use checker::symptom::name_of_line;
use history::{Nanos, NodeId, Operation, RunPaths};
use internal::lists::Order;
use judge::failure::{Failure, LogLine, MAX_LOG_LINES};

use super::fault_parts::Migration;
use crate::commands::Execution;
use crate::evidence::RADIUS;
use crate::load::Run;
use crate::logs::distance;
use crate::logs::reader::{Line, Reader};
use crate::logs::sieve::Sought;
use crate::text::{joined, shortened};

/// How many lines of the server are chosen.
pub(super) const SERVER_LINES: usize = 12;
/// The maximum length of a line, in characters.
pub(super) const LINE_CHARACTERS: usize = 240;
/// How many lines with the same message are chosen, so that a line for each request does not displace all others.
const MAX_ALIKE: usize = 2;
/// How many of the last lines of a migration come before all others.
const MIGRATION_LINES: usize = 4;
/// How many lines of one log are candidates for one record.
const MAX_CANDIDATES: usize = 500;
/// A line about the failure can be recorded so long after it.
const DELAY: Nanos = Nanos::from_millis(100);

const ALARMING_LEVELS: [&str; 6] = ["warn", "warning", "error", "critical", "fatal", "panic"];
/// What a line with such a level contains, also if that is abbreviated.
const ALARMING_STEMS: [&str; 7] = ["warn", "wrn", "err", "crit", "fatal", "ftl", "panic"];

/// Lower is better: the node of the failure, the [`Concern`], and the distance from a moment. Of equals the later line is better.
type Rank = (bool, Concern, Nanos, Reverse<usize>);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Concern {
    /// Output of a migration that the record names.
    Migration,
    /// A warning or an error of the node of the failure, within the proof.
    OwnAlarm,
    Alarm,
    Calm,
}

struct Candidate {
    rank: Rank,
    time: Nanos,
    line: LogLine,
}

/// Reads each log once, for the records that have a period and no lines yet.
pub(super) fn add_lines(dir: &RunPaths, run: &Run, failures: &mut [Failure]) {
    let mut failures = Vec::from_iter(failures.iter_mut().filter(|failure| failure.log.is_empty()));
    let moments = Vec::from_iter(failures.iter().map(|failure| moments(failure)));
    let Some(last) = failures.iter().filter_map(|failure| failure.period).map(|period| period.seen).max()
    else {
        return;
    };

    let sought = Sought { moments: moments.concat(), stems: &ALARMING_STEMS, ..Sought::default() };
    let mut candidates = Vec::from_iter(failures.iter().map(|_| Vec::new()));
    for file in &run.sources.logs {
        let name = file.name(dir);
        let of_file = |failure: &&mut Failure| {
            Migration::of(&run.caveats, failure).into_iter().find(|migration| *migration.node == file.node)
        };
        let migrations = Vec::from_iter(failures.iter().map(of_file));

        let mut best = vec![BTreeMap::new(); failures.len()];
        let reader = match migrations.iter().any(Option::is_some) {
            true => Reader::open(run.log_context(), file),
            false => Reader::open_for(run.log_context(), file, &sought),
        };
        for line in reader.take_while(|line| line.time <= last + DELAY) {
            for (position, best) in best.iter_mut().enumerate() {
                let (rank, time, limit) = match migrations[position] {
                    Some(migration) => {
                        let rank = (false, Concern::Migration, Nanos(0), Reverse(line.number));
                        let rank = migration.wrote(&name, line.number).then_some(rank);
                        (rank, line.time.max(migration.began).min(migration.ended), MIGRATION_LINES)
                    }
                    None => (
                        rank(failures[position], &moments[position], &file.node, &line),
                        line.time,
                        MAX_CANDIDATES,
                    ),
                };
                let Some(rank) = rank else { continue };

                best.insert(rank, (time, line.is_estimated, joined(&[&line.level, &line.text], " ")));
                if best.len() > limit {
                    best.pop_last();
                }
            }
        }

        for (best, candidates) in best.into_iter().zip(&mut candidates) {
            for (rank @ (.., Reverse(number)), (time, is_estimated, text)) in best {
                let place = format!("{name}:{number}");
                let line = LogLine {
                    source: file.node.0.clone(),
                    place,
                    time: (!is_estimated).then_some(time),
                    text,
                };
                candidates.push(Candidate { rank, time, line });
            }
        }
    }

    for (failure, candidates) in failures.iter_mut().zip(candidates) {
        failure.log = chosen(candidates);
        for line in &mut failure.log {
            (run.sources.redact)(&mut line.text);
            line.text = shortened(&line.text, LINE_CHARACTERS);
        }
        failure.notes.extend(about_empty_logs(run, failure));
    }
}

/// Spares the reader a search in the logs of a node that has failed.
fn about_empty_logs(run: &Run, failure: &Failure) -> Option<String> {
    let node = failure.node.as_ref().filter(|_| failure.checked.is_none())?;
    let files = Vec::from_iter(run.sources.logs.iter().filter(|file| file.node == *node));
    let are_empty = files.iter().all(|file| file.path.metadata().is_ok_and(|metadata| metadata.len() == 0));
    (are_empty && !files.is_empty()).then(|| format!("The logs of {node} are empty."))
}

/// The heal of a fault is a moment too, because a server reports what it has recovered when it starts.
fn moments(failure: &Failure) -> Vec<Nanos> {
    let Some(period) = failure.period else { return Vec::new() };
    let first_fault = failure.faults.iter().take(1);
    let of_fault = first_fault.flat_map(|fault| [Some(fault.began), fault.healed]).flatten();

    let mut moments = vec![period.began];
    moments.extend(of_fault.filter(|time| (period.began..=period.seen).contains(time)));
    moments.extend((!period.lasts).then_some(period.seen));
    moments
}

fn rank(failure: &Failure, moments: &[Nanos], node: &NodeId, line: &Line) -> Option<Rank> {
    let away = moments.iter().map(|moment| distance(line.time, *moment, *moment)).min()?;
    let is_in_time = away <= RADIUS && line.time <= failure.period?.seen + DELAY;

    // The node that gave a wrong response need not be the one that has caused it.
    let is_of_other_node = failure.checked.is_none() && failure.node.as_ref().is_some_and(|own| own != node);
    let is_own = failure.node.as_ref() == Some(node) && line.time >= failure.period?.began;
    let concern = match ALARMING_LEVELS.contains(&line.level.to_ascii_lowercase().as_str()) {
        true if is_own => Concern::OwnAlarm,
        true => Concern::Alarm,
        false => Concern::Calm,
    };
    is_in_time.then_some((is_of_other_node, concern, away, Reverse(line.number)))
}

/// The best lines, in the order of time.
fn chosen(mut candidates: Vec<Candidate>) -> Vec<LogLine> {
    candidates.order_by_key(|candidate| candidate.rank);

    let mut counts = HashMap::new();
    let is_new = |candidate: &Candidate| {
        let count = counts.entry(name_of_line(&candidate.line.text)).or_insert(0);
        *count += 1;
        *count <= MAX_ALIKE
    };
    let mut best = Vec::from_iter(candidates.into_iter().filter(is_new).take(SERVER_LINES));

    best.order_by_key(|candidate| (candidate.time, candidate.rank.3.0));
    best.into_iter().map(|candidate| candidate.line).collect()
}

/// The end of the output of a failed command. It is empty for other operations.
pub(super) fn of_command(operation: &Operation) -> Vec<LogLine> {
    let Some(execution) = Execution::of(operation) else { return Vec::new() };
    let lines = Vec::from_iter(execution.output.lines().filter(|line| !line.trim().is_empty()));

    let line = |text: &&str| LogLine {
        source: operation.f.clone(),
        place: String::new(),
        time: None,
        text: shortened(text, LINE_CHARACTERS),
    };
    lines[lines.len().saturating_sub(MAX_LOG_LINES)..].iter().map(line).collect()
}
