//! The operations that prove the anomalies of a verdict, with their line numbers in the history file.
//!
//! A verdict only has the indices of these operations. Reports show the operations themselves.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::Path;

use checker::{Anomaly, Verdict};
use history::import::locate;
use history::{EventReader, Format, History, Operation, Outcome, Process, ReadError, RunPaths};
use internal::lists::{best_places, distinct};
use serde::{Serialize, Serializer};
use serde_json::Value;

use crate::evidence::Evidence;
use crate::op::describe_within;
use crate::surroundings::{self, Surroundings};
use crate::text::{shortened, stamp};

/// The maximum number of anomalies, and of operations for each anomaly.
pub(crate) const MAX_ANOMALIES: usize = 25;
const MAX_OPERATIONS: usize = 500;
/// The maximum length of an operation in the table for terminals, in characters.
const OPERATION_CHARACTERS: usize = 44;

/// The column titles of the table for terminals. The first column is the index.
pub(crate) const TITLES: [&str; 5] = ["", "process", "operation", "lines", "time"];

/// The operations that prove the anomalies of a verdict.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Proof {
    operations: BTreeMap<u64, Operation>,
    lines: BTreeMap<u64, String>,
    /// The other operations around each anomaly.
    pub(crate) around: Vec<Surroundings>,
}

impl Proof {
    /// Takes the operations from a history, without line numbers.
    pub fn new(verdict: &Verdict, history: &History) -> Self {
        Self::of_anomalies(&verdict.anomalies, history)
    }

    pub(crate) fn of_anomalies(anomalies: &[Anomaly], history: &History) -> Self {
        let all = &history.operations;
        let around = surroundings::of_all(all, anomalies.iter().take(MAX_ANOMALIES));
        let found = indices(anomalies)
            .into_iter()
            .filter_map(|index| Some((index, all.get(all.position_of(index)?))));
        let mut proof = Self { around, ..Self::default() };
        proof.operations.extend(found);
        proof
    }

    /// Reads the operations and their line numbers from the history of a run. Operations that cannot be read are omitted, because
    /// a verdict can be shown without them.
    pub(crate) fn of_run(verdict: &Verdict, dir: &RunPaths) -> Self {
        let mut proof = Self::default();
        let indices = indices(&verdict.anomalies);
        if !indices.is_empty()
            && let Ok(reader) = EventReader::open(&dir.history(), Some(Format::Jsonl))
            && let Ok(found) = locate(reader, &indices)
        {
            for found in found {
                proof.lines.insert(found.operation.index, lines(None, found.invocation, found.completion));
                proof.operations.insert(found.operation.index, found.operation);
            }
        }
        proof
    }

    /// Finds the line numbers of the operations in the file `path`. `reader` must be at the beginning of that file.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn find_lines(&mut self, path: &Path, reader: EventReader) -> Result<(), ReadError> {
        let recorded = self.operations.values().filter(|operation| !operation.is_assumed());
        let indices: Vec<u64> = recorded.map(|operation| operation.index).collect();
        if indices.is_empty() {
            return Ok(());
        }
        for found in locate(reader, &indices)? {
            let file = (found.path != path).then(|| found.path.strip_prefix(path).unwrap_or(&found.path));
            self.lines.insert(found.operation.index, lines(file, found.invocation, found.completion));
        }
        Ok(())
    }

    /// The operations of an anomaly that were found.
    pub(crate) fn operations(&self, anomaly: &Anomaly) -> impl Iterator<Item = &Operation> {
        anomaly.operations.iter().filter_map(|index| self.operations.get(index))
    }

    /// The lines of an operation in the file, such as `4-7`; empty if unknown.
    pub(crate) fn lines(&self, index: u64) -> &str {
        self.lines.get(&index).map_or("", String::as_str)
    }

    /// An operation as a row of the table for terminals, with the columns [`TITLES`].
    pub(crate) fn row(&self, evidence: &Evidence<'_>, operation: &Operation) -> Vec<String> {
        let node =
            operation.node.as_ref().map_or_else(String::new, |node| format!(" ({})", shortened(&node.0, 12)));
        let has_time = !operation.is_assumed() && operation.call.line().is_none();
        let end = operation.ret.map_or_else(|| "unknown".to_owned(), stamp);
        vec![
            if operation.is_assumed() { String::new() } else { format!("#{}", operation.index) },
            if operation.is_assumed() { "none".to_owned() } else { format!("{}{node}", operation.process) },
            describe_within(evidence, operation, OPERATION_CHARACTERS),
            self.lines(operation.index).to_owned(),
            if has_time { format!("{} to {end}", stamp(operation.call)) } else { String::new() },
        ]
    }
}

/// Serializes a list of operations in ascending order of their indices.
impl Serialize for Proof {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.operations.values().map(|operation| SerializedOperation {
            index: operation.index,
            lines: self.lines(operation.index),
            is_assumed: operation.is_assumed(),
            process: (!operation.is_assumed()).then_some(operation.process),
            f: &operation.f,
            key: operation.key.as_deref(),
            input: &operation.input,
            output: &operation.output,
            outcome: operation.outcome,
        }))
    }
}

#[derive(Serialize)]
struct SerializedOperation<'a> {
    index: u64,
    /// The lines in the file, such as `4-7`.
    lines: &'a str,
    /// Whether it is an assumed initial value instead of a recorded operation.
    is_assumed: bool,
    process: Option<Process>,
    f: &'a str,
    key: Option<&'a str>,
    input: &'a Value,
    output: &'a Value,
    outcome: Outcome,
}

/// The distinct indices of the operations of the first anomalies.
fn indices(anomalies: &[Anomaly]) -> Vec<u64> {
    let first = anomalies.iter().take(MAX_ANOMALIES);
    distinct(first.flat_map(|anomaly| shown(anomaly, MAX_OPERATIONS)))
}

/// The indices of at most `limit` operations of an anomaly: the failing one, the first, and the last ones.
pub(crate) fn shown(anomaly: &Anomaly, limit: usize) -> Vec<u64> {
    let all = &anomaly.operations;
    let rank = |at: usize| (Some(all[at]) != anomaly.contradiction, at != 0, Reverse(at));
    best_places(all.len(), limit, rank).into_iter().map(|at| all[at]).collect()
}

fn lines(file: Option<&Path>, invocation: u64, completion: Option<u64>) -> String {
    let file = file.map_or_else(String::new, |file| format!("{}:", file.display()));
    match completion {
        Some(completion) if completion != invocation => format!("{file}{invocation}-{completion}"),
        _ => format!("{file}{invocation}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operation_has_one_or_two_lines() {
        assert_eq!(lines(None, 4, Some(7)), "4-7");
        assert_eq!(lines(None, 4, None), "4");
        assert_eq!(
            lines(Some(Path::new("client-1/operations.json")), 4, Some(4)),
            "client-1/operations.json:4"
        );
    }

    #[test]
    fn failing_operation_of_a_long_proof_is_shown() {
        let anomaly =
            Anomaly { operations: (0..900).collect(), contradiction: Some(600), ..Anomaly::default() };
        assert_eq!(shown(&anomaly, 4), [0, 600, 898, 899]);
    }
}
