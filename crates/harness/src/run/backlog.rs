//! Tells a system that is still working off a backlog from one that has lost work.
//!
//! While the early reads of `settle` change, the check is tried as if the last of them were final. If it fails, the time is
//! given again. At the limit only complaints that have become fewer are in doubt: lost work does not shrink.

use std::collections::{BTreeMap, BTreeSet};

use checker::Budget;
use history::{History, Nanos, Operation, Outcome};
use workloads::Workload;

/// The number of complaints of each kind.
pub(super) type Complaints = BTreeMap<String, usize>;

/// What the check would say after the reads so far. Empty also if no read has changed since `period`. The early reads began
/// at `start`.
pub(super) fn complaints(
    workload: &dyn Workload,
    history: History,
    start: Nanos,
    period: Nanos,
) -> Complaints {
    let mut complaints = Complaints::new();
    let Some(tried) = as_final(history, start, period) else { return complaints };

    // What cannot be checked needs no more time.
    let findings = workload.check(&tried, &Budget::default()).unwrap_or_default();
    for anomaly in findings.into_iter().flat_map(|finding| finding.anomalies) {
        let count = complaints.entry(anomaly.kind).or_default();
        *count = count.saturating_add(weight(&anomaly.explanation));
    }
    complaints
}

/// A check may sum its complaints up, as in "197 jobs were not done".
fn weight(explanation: &str) -> usize {
    let first_word = explanation.split_whitespace().next().unwrap_or_default();
    first_word.replace(',', "").parse().unwrap_or(1).max(1)
}

/// The kinds of which there are fewer than before.
pub(super) fn fewer(before: &Complaints, now: &Complaints) -> Vec<String> {
    let has_shrunk = |(kind, count): &(&String, &usize)| before.get(*kind) > Some(count);
    now.iter().filter(has_shrunk).map(|(kind, _)| kind.clone()).collect()
}

/// The history with the last of equal early reads as final ones. `None` if no result has changed since `period`.
///
/// The earlier reads stay, so that a complaint which they prove, such as a duplicate, cannot become fewer.
fn as_final(history: History, start: Nanos, period: Nanos) -> Option<History> {
    let early = history.operations.iter().filter(|operation| operation.call >= start);

    let mut last: BTreeMap<_, Operation> = BTreeMap::new();
    let mut has_changed = false;
    for read in early.filter(|read| read.outcome == Outcome::Ok) {
        let request = (read.client_node().cloned(), read.f.clone(), read.key.clone(), read.input.to_string());
        has_changed |=
            read.call >= period && last.get(&request).is_some_and(|before| before.output != read.output);
        last.insert(request, read);
    }

    let finals: BTreeSet<u64> = last.into_values().map(|read| read.index).collect();
    let marked = |one: Operation| Operation { is_final: one.is_final || finals.contains(&one.index), ..one };
    has_changed.then(|| History { operations: history.operations.iter().map(marked).collect(), ..history })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// A write at time 0, and a read with each of these results at the times 10, 20, and so on.
    fn history(results: &[u64]) -> History {
        let operation = |(index, output): (u64, Value)| Operation {
            index,
            f: if index == 0 { "submit" } else { "done" }.to_owned(),
            output,
            call: Nanos(10 * index),
            ret: Some(Nanos(10 * index + 1)),
            outcome: Outcome::Ok,
            ..Operation::default()
        };
        let outputs = [Value::Null].into_iter().chain(results.iter().map(|result| json!(result)));
        History { header: None, operations: (0..).zip(outputs).map(operation).collect() }
    }

    #[test]
    fn check_is_tried_with_the_last_read_while_results_change() {
        let tried = |results: &[u64], period| {
            let history = as_final(history(results), Nanos(10), Nanos(period))?;
            Some(Vec::from_iter(history.operations.iter().map(|one| (one.index, one.is_final))))
        };

        assert_eq!(tried(&[1, 2, 2], 10), Some(vec![(0, false), (1, false), (2, false), (3, true)]));
        assert_eq!(tried(&[1, 1, 1], 10), None);
        assert_eq!(tried(&[1, 2, 2, 2], 30), None, "the change is older than this period");
        assert!(tried(&[1, 1, 2, 2], 30).is_some(), "the change is between two periods");
    }

    #[test]
    fn complaint_that_begins_with_a_number_stands_for_so_many() {
        let texts = ["1,197 jobs were not done.", "Job 197 was not done.", "0 of 5 are done.", ""];
        assert_eq!(texts.map(weight), [1197, 1, 1, 1]);
    }

    #[test]
    fn only_complaints_that_shrink_are_in_doubt() {
        let complaints =
            |counts: &[(&str, usize)]| counts.iter().map(|(kind, n)| ((*kind).to_owned(), *n)).collect();
        let before = complaints(&[("not-done", 90), ("lost", 3)]);
        let now = complaints(&[("not-done", 60), ("lost", 3), ("twice", 1)]);
        assert_eq!(fewer(&before, &now), ["not-done"]);
    }
}
