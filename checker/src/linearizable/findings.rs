//! Turns the results of all partitions into the anomalies and notes of a finding.

use history::Operations;
use internal::lists::{Order, best_places};

use super::excerpt::excerpt;
use super::explain::explain;
use super::partition::{IllegalPart, Partition};
use super::rounds::{PartitionResult, Violation, is_illegal};
use super::shrink::{shrink, without_reads};
use crate::meter::{Limit, Meter};
use crate::text::{count, grouped};
use crate::verdict::ViolatedKeys;
use crate::verdicts::order::{TimeSpan, repetitions};
use crate::{Anomaly, Budget};

/// What to do when the time was too short for some keys. A check repeats what an earlier one decided, and no more.
const ADVICE: &str = "; a longer --check-time-limit spends the additional time on the undecided keys";

/// The maximum number of violated keys in a finding.
const MAX_ANOMALIES: usize = 5;

/// The maximum number of violated keys that are reduced to find those with the shortest proofs.
const MAX_SHRUNK: usize = 20;

/// Explains violated partitions. Proofs that are short in time come first, then those with few operations,
/// then those [`without_reads`]. Each title is kept before a second anomaly with another one.
pub(super) fn explain_all(
    operations: &Operations,
    partitions: &[Partition],
    results: &[PartitionResult<'_>],
    meter: &Meter,
) -> Vec<Anomaly> {
    let violated = partitions.iter().zip(results).filter_map(|(partition, result)| match result {
        Ok(Some(violation)) => Some((partition, violation)),
        _ => None,
    });
    let violated = Vec::from_iter(violated);
    let seconds = violated.iter().map(|(partition, found)| found.part.seconds(partition, operations));
    let seconds = Vec::from_iter(seconds);

    let explained = best_places(violated.len(), MAX_SHRUNK, |at| seconds[at]).into_iter().map(|at| {
        let (partition, Violation { part, object }) = violated[at];

        // Without memory for the reduction the explanation is longer than necessary, but still reported.
        let mut meter = meter.holding(partition.bytes()).unwrap_or_else(|_| meter.clone());
        let calls = match part {
            IllegalPart::Calls(calls) => calls.clone(),
            _ => partition.calls(&**object, operations),
        };

        let changes = without_reads(&**object, &calls, &mut meter);
        let (calls, part) = changes.as_ref().map_or((&calls, part), |(changes, part)| (changes, part));
        let core = shrink(&**object, calls, part, &mut meter);
        let excerpt = if object.is_opaque() { excerpt(&**object, &core, &mut meter) } else { None };

        let anomaly = explain(&**object, operations, partition, &core, excerpt.as_ref());
        let seconds = TimeSpan::of(&anomaly, operations).map(TimeSpan::seconds);
        ((seconds, anomaly.operations.len(), changes.is_none()), anomaly)
    });
    let mut explained = Vec::from_iter(explained);
    explained.order_by_key(|(rank, _)| *rank);

    let repeated = repetitions(explained.iter().map(|(_, anomaly)| anomaly.name()));
    let kept = best_places(explained.len(), MAX_ANOMALIES, |at| repeated[at] > 0);
    kept.into_iter().map(|at| explained[at].1.clone()).collect()
}

/// Says that some violated keys are not shown.
pub(super) fn omitted_note(results: &[PartitionResult<'_>]) -> Option<String> {
    let violated = results.iter().filter(|result| is_illegal(result)).count();
    (violated > MAX_ANOMALIES).then(|| ViolatedKeys(violated).note(MAX_ANOMALIES))
}

/// Why some keys are undecided, and the numbers of keys by result: `999 of 1,000 keys are valid, 1 undecided`.
pub(super) fn undecided_note(
    operations: &Operations,
    partitions: &[Partition],
    results: &[PartitionResult<'_>],
    budget: &Budget,
) -> Option<String> {
    let mut all = partitions.iter().zip(results);
    let (first, limit) = all.find_map(|(partition, result)| Some((partition, result.as_ref().err()?)))?;
    let (reason, advice) = match limit {
        Limit::Steps => ("the search ended when a violation was found".to_owned(), ""),
        Limit::Time => (limit.note(budget), ADVICE),
        Limit::Memory => (limit.note(budget), ""),
    };

    let name = first.key(operations).map_or_else(|| "the object".to_owned(), |key| format!("key {key}"));
    let first = format!("{name} with {}", count(first.positions.len(), "operation"));
    if results.len() == 1 {
        return Some(format!("{first} is undecided: {reason}"));
    }

    let keys = results.len() as u64;
    let decided = results.iter().flatten().count() as u64;
    let violated = results.iter().filter(|result| is_illegal(result)).count() as u64;

    let are = if decided - violated == 1 { "is" } else { "are" };
    let [valid, undecided, keys] = [decided - violated, keys - decided, keys].map(grouped);
    let violated = if violated > 0 { format!("{} violated, ", grouped(violated)) } else { String::new() };
    let tally = format!("{valid} of {keys} keys {are} valid, {violated}{undecided} undecided");
    Some(format!("{tally}, first {first}: {reason}{advice}"))
}
