//! Checks that a consumer gets the messages of a partition in order, without gaps and repetitions.

use history::Process;
use rustc_hash::FxHashMap;

use super::trace::{Step, Trace};
use super::{message, partition};
use crate::checks::inspection::{Inspection, Proof};
use crate::checks::version_order::{Entry, VersionOrder};
use crate::text::Text;

/// The messages of a partition that a consumer was delivered one after another: all between the first and the last one, or
/// an anomaly was reported.
#[derive(Debug, Clone, Copy)]
pub(super) struct Run {
    pub(super) first: Entry,
    pub(super) last: Entry,
    /// The number of consumer steps before the consumer got its partitions.
    pub(super) assigned: usize,
}

#[derive(Debug, Default)]
struct Consumer {
    is_shared: bool,
    assigned: usize,
    /// The present run of every partition, by number.
    runs: FxHashMap<u32, usize>,
}

/// Compares every delivered message with the previous one of the same consumer.
pub(super) fn positions(
    trace: &Trace,
    version_order: &VersionOrder,
    inspection: &mut Inspection<'_>,
) -> Vec<Run> {
    let operations = inspection.operations();
    let mut consumers: FxHashMap<Process, Consumer> = FxHashMap::default();
    let mut runs: Vec<Run> = Vec::new();
    for (assigned, step) in trace.consumers.iter().enumerate() {
        let consumer = consumers.entry(operations.process(step.at())).or_default();
        match *step {
            Step::Moved { is_shared, .. } => {
                *consumer = Consumer { is_shared, assigned, ..Consumer::default() };
            }
            Step::PolledAgain { .. } if consumer.is_shared => consumer.runs.clear(),
            Step::PolledAgain { .. } | Step::AtEnd { .. } => {}
            Step::Polled(next) => {
                let run = consumer.runs.get(&next.sequence).map(|run| &mut runs[*run]);
                let is_comparable = |run: &&mut Run| !consumer.is_shared || run.last.at == next.at;
                if let Some(run) = run.filter(is_comparable) {
                    compare(run.last, next, version_order, inspection);
                    run.last = next;
                } else {
                    consumer.runs.insert(next.sequence, runs.len());
                    runs.push(Run { first: next, last: next, assigned: consumer.assigned });
                }
            }
        }
    }
    runs
}

fn compare(before: Entry, next: Entry, version_order: &VersionOrder, inspection: &mut Inspection<'_>) {
    let got = |text: Text<'_>| {
        let (who, from, to) = (text.who(next.at), before.number, next.number);
        format!("{who} got offset {to} right after {from} at {}", text.ended(next.at))
    };
    if next.number <= before.number {
        inspection.report("nonmonotonic-poll", next.at, |text| {
            let back = format!("a consumer of {} went back", partition(text, next));
            Proof::by(&[before.at, next.at], format!("{back}: {}", got(text)))
        });
    } else if let Some(skipped) = version_order.between(next.sequence, before.number, next.number) {
        inspection.report("poll-skip", next.at, |text| {
            let (message, who) = (message(text, skipped), text.who(skipped.at));
            let there = format!("but {who} saw this message at offset {}", skipped.number);
            let sentence = format!("{message} was skipped by a consumer: {}, {there}", got(text));
            let proof = Proof::by(&[skipped.at, before.at, next.at], sentence);
            proof.showing(text, next.at, &[next.value], &[skipped.value])
        });
    }
}
