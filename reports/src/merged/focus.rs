//! What `logs --around` shows of a failure: its proof, and the most telling lines, events and operations near its moments.
//!
//! The moments are the operations or the event of the proof, and the faults that its record names. For a failure that lasts,
//! the last success takes the place of the proof. Each sort of record has its own limit, so that a busy one hides no other.

use std::collections::HashMap;
use std::path::Path;

use checker::Anomaly;
use history::Nanos;
use internal::lists::{Order, best_places, distinct, merge_ranges};
use judge::failure::Failure;

use super::lines::{EXPLANATION_CHARACTERS, Record, anomaly_text};
use super::node_log::Line;
use super::selection::{WHOLE_RUN, unknown, visit_keys};
use super::{Recording, Selection, logs_command};
use crate::ReportError;
use crate::evidence::terms::{Match, Terms};
use crate::evidence::{Evidence, RADIUS};
use crate::logs::distance;
use crate::logs::sieve::Sought;
use crate::text::clip;

const MAX_LOG_LINES: usize = 20;
const MAX_EVENTS: usize = 14;
/// Beside those of the proof.
const MAX_OPERATIONS: usize = 8;
/// How many of the named faults are moments.
const MAX_FAULTS: usize = 2;
/// A longer proof has one line for each operation, and not two.
const SHORT_PROOF: usize = 3;
/// How many log lines are held before the best are chosen.
const HELD_LINES: usize = 4096;
/// How many lines that differ only in their numbers count as new.
const ALIKE_LINES: usize = 2;
/// The words that mark a line as a problem, in lower case.
const PROBLEM_WORDS: [&str; 9] =
    ["err", "fatal", "panic", "crit", "exception", "warn", "corrupt", "fail", "cannot"];

pub(super) struct Focus<'a> {
    run: &'a Recording,
    /// The command that shows all logs of the run.
    all_logs: String,
    /// The positions of its operations.
    pub(super) proof: Vec<usize>,
    /// Empty if the run has no time for the failure.
    moments: Vec<(Nanos, Nanos)>,
    lasts: bool,
    terms: Terms,
    seen: Nanos,
    /// The kind and the text of the line that states the failure.
    statement: (&'static str, String),
}

impl<'a> Focus<'a> {
    /// `name` is the id of an anomaly, or the kind of a failure. `dir` is the run directory in the closing command.
    pub(super) fn of(
        run: &'a Recording,
        name: &str,
        dir: &Path,
        notes: &mut Vec<String>,
    ) -> Result<Self, ReportError> {
        let (anomaly, failure) = find(run, name)?;
        let period = failure.as_ref().and_then(|failure| failure.period);
        let lasts = period.is_some_and(|period| period.lasts);
        let seen = anomaly.and_then(|anomaly| run.time_of(anomaly)).or(period.map(|period| period.seen));

        let of_record = failure.iter().flat_map(|failure| &failure.proof).map(|operation| &operation.index);
        let indexes = anomaly.iter().flat_map(|anomaly| &anomaly.operations).chain(of_record);
        let proof = distinct(indexes.filter_map(|index| run.operations.position_of(*index)));

        let mut moments = Vec::new();
        if !lasts {
            moments.extend(proof.iter().map(|at| run.period(*at)));
            moments.extend(anomaly.iter().flat_map(|anomaly| run.moments(anomaly)).map(|time| (time, time)));
        }
        moments.extend(period.map(|period| (period.began, period.began)));

        // A restart is at the heal, and the server says then what it has found.
        for fault in failure.iter().flat_map(|failure| &failure.faults).take(MAX_FAULTS) {
            let healed = fault.healed.filter(|healed| Some(*healed) <= seen);
            moments.extend([fault.began].into_iter().chain(healed).map(|time| (time, time)));
        }
        if moments.is_empty() {
            notes.push(format!("the time of {name} is not known, so this is chosen from the whole run"));
        }

        let operations = Vec::from_iter(proof.iter().map(|at| run.operations.get(*at)));
        let terms = anomaly.map(|anomaly| Evidence::of(anomaly, &operations).terms).unwrap_or_default();
        let statement = match (anomaly, failure) {
            (Some(anomaly), _) => ("anomaly", anomaly_text(anomaly)),
            (None, doubt) => ("doubt", doubt.map(|doubt| doubt.explanation).unwrap_or_default()),
        };

        let all_logs = logs_command(dir, None);
        Ok(Self { run, all_logs, proof, moments, lasts, terms, seen: seen.unwrap_or(run.end), statement })
    }

    /// Disjoint and ascending.
    pub(super) fn windows(&self) -> Vec<(Nanos, Nanos)> {
        if self.moments.is_empty() {
            return vec![WHOLE_RUN];
        }

        let mut windows = self.moments.iter().map(|(from, to)| (*from - RADIUS, *to + RADIUS)).collect();
        merge_ranges(&mut windows, |end, next| next <= end);
        windows
    }

    /// The command that shows everything from the first window to the last.
    pub(super) fn command(&self) -> String {
        let from = self.moments.iter().map(|(from, _)| *from - RADIUS).min();
        let to = self.moments.iter().map(|(_, to)| *to + RADIUS).max();
        let Some((from, to)) = from.zip(to) else { return self.all_logs.clone() };

        let millisecond = Nanos::from_millis(1).0;
        let typed = |ms: u64| format!("{}.{:03}s", ms / 1000, ms % 1000);
        format!(
            "{} --from {} --to {}",
            self.all_logs,
            typed(from.0 / millisecond),
            typed(to.0.div_ceil(millisecond))
        )
    }

    /// The positions of the operations that concern the failure. Every operation can show that an outage begins.
    pub(super) fn operations(&self) -> Vec<usize> {
        let operations = &self.run.operations;
        let mut keys = Vec::new();
        for at in &self.proof {
            visit_keys(operations, *at, &mut |key| keys.push(key));
        }

        let is_concerned = |at: &usize| {
            let mut has_key = false;
            visit_keys(operations, *at, &mut |key| has_key |= keys.contains(&key));
            has_key || keys.is_empty() && self.lasts || self.proof.contains(at)
        };
        (0..operations.len()).filter(is_concerned).collect()
    }

    /// The time to the nearest moment, or else to the end of the run.
    fn distance(&self, time: Nanos) -> Nanos {
        let distances = self.moments.iter().map(|(from, to)| distance(time, *from, *to));
        distances.min().unwrap_or(self.seen - time)
    }

    /// Of the records of the windows, the best ones; with the proof and the failure, at whatever time these are.
    pub(super) fn best_records<'r>(
        &self,
        selection: &Selection<'_>,
        all: Vec<(Nanos, Record<'r>)>,
    ) -> Vec<(Nanos, Record<'r>)> {
        let mut events = Vec::new();
        let mut completions = Vec::new();
        for (time, record) in all {
            match &record {
                Record::Event(event) => events.push(((event.is_detail, self.distance(time)), (time, record))),
                Record::Completion(at) if !self.proof.contains(at) => {
                    completions.push((self.distance(time), (time, record)));
                }
                _ => {}
            }
        }
        keep_best(&mut events, MAX_EVENTS);
        keep_best(&mut completions, MAX_OPERATIONS);

        let mut records = Vec::from_iter(events.into_iter().map(|(_, record)| record));
        records.extend(completions.into_iter().map(|(_, record)| record));

        let operations = &self.run.operations;
        for at in self.proof.iter().copied().filter(|at| selection.operations.binary_search(at).is_ok()) {
            let end = operations.ret(at);
            if end.is_none() || self.proof.len() <= SHORT_PROOF {
                records.push((operations.call(at), Record::Invocation(at)));
            }
            records.extend(end.map(|end| (end, Record::Completion(at))));
        }

        let (kind, text) = &self.statement;
        records.push((self.seen, Record::event(&[], kind, clip(text, EXPLANATION_CHARACTERS))));
        records.sort_by_key(|(time, _)| time.0);
        records
    }

    /// What the [best lines](Self::best_lines) are near to, or contain.
    pub(super) fn sought(&self) -> Sought {
        let moments = self.moments.iter().flat_map(|(from, to)| [*from, *to]).chain([self.seen]);
        Sought { moments: moments.collect(), words: self.terms.necessary().collect(), stems: &PROBLEM_WORDS }
    }

    /// The best of some log lines, in their order.
    pub(super) fn best_lines(&self, lines: &mut dyn Iterator<Item = (usize, Line)>) -> Vec<(usize, Line)> {
        let mut held = Vec::new();
        for (log, line) in lines {
            let lower = line.text.to_lowercase();
            let is_problem = PROBLEM_WORDS.iter().any(|word| lower.contains(word));
            let mention = self.terms.find_in(&line.text, false);

            let rank = LineRank {
                is_repetition: false,
                lacks_value: mention.is_none_or(|mention| mention == Match::Key),
                is_ordinary: !is_problem,
                lacks_key: mention.is_none(),
                distance: self.distance(line.time),
            };
            held.push((rank, (log, line)));

            if held.len() == HELD_LINES {
                mark_repetitions(&mut held);
                keep_best(&mut held, MAX_LOG_LINES);
            }
        }

        mark_repetitions(&mut held);
        keep_best(&mut held, MAX_LOG_LINES);
        held.into_iter().map(|(_, line)| line).collect()
    }
}

/// A smaller one is better.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct LineRank {
    is_repetition: bool,
    /// Whether it mentions no value of the proof.
    lacks_value: bool,
    /// Whether it reports no problem.
    is_ordinary: bool,
    lacks_key: bool,
    distance: Nanos,
}

/// Marks all but the best of the lines of one log that differ only in their numbers.
fn mark_repetitions(lines: &mut [(LineRank, (usize, Line))]) {
    let mut places = Vec::from_iter(0..lines.len());
    places.order_by_key(|place| lines[*place].0);

    let mut counts: HashMap<(usize, String), usize> = HashMap::new();
    for place in places {
        let (rank, (log, line)) = &mut lines[place];
        let count =
            counts.entry((*log, line.text.replace(|letter: char| letter.is_ascii_digit(), ""))).or_default();
        *count += 1;
        rank.is_repetition = *count > ALIKE_LINES;
    }
}

/// Keeps the items with the smallest ranks, in their order.
fn keep_best<R: Ord + Copy, T>(items: &mut Vec<(R, T)>, most: usize) {
    let best = best_places(items.len(), most, |place| items[place].0);

    let mut places = 0..;
    items.retain(|_| places.next().is_some_and(|place| best.contains(&place)));
}

/// The anomaly and the record of a failure. A doubt has no anomaly, and only the first anomaly of a symptom has a record.
fn find<'a>(run: &'a Recording, name: &str) -> Result<(Option<&'a Anomaly>, Option<Failure>), ReportError> {
    let Some(anomalies) = &run.anomalies else {
        let advice = "`shakedown report` checks a run that did not finish";
        return Err(ReportError(format!("--around: the run has no readable verdict; {advice}")));
    };
    let failures = run.failures.clone().unwrap_or_else(|| crate::failures(&run.dir));

    let is_named = |failure: &&Failure| failure.id.eq_ignore_ascii_case(name) || failure.symptom.kind == name;
    let failure = failures.iter().find(is_named);
    let id = failure.map_or(name, |failure| &failure.id);
    let anomaly = anomalies.iter().find(|anomaly| anomaly.id.eq_ignore_ascii_case(id));

    if anomaly.is_none() && failure.is_none() {
        let mut known = Vec::from_iter(anomalies.iter().map(|anomaly| anomaly.id.clone()));
        let doubts = failures.iter().filter(|failure| failure.id.is_empty());
        known.extend(distinct(doubts.map(|doubt| doubt.symptom.kind.clone())));
        return Err(unknown(run, "--around", "anomaly", name, &known));
    }
    Ok((anomaly, failure.cloned()))
}
