//! Checks that the polls of the final phase return all messages of the log.

use std::cmp::Ordering;

use history::{Nanos, Outcome, Process, ValueId};
use rustc_hash::{FxHashMap, FxHashSet};

use super::message;
use super::trace::{Send, Step, Trace};
use crate::checks::inspection::{Inspection, Proof};
use crate::checks::version_order::{Entry, VersionOrder};
use crate::meter::Limit;
use crate::text::Text;

/// The results of consumers in the final phase.
#[derive(Debug, Default)]
struct FinalPolls {
    seen: FxHashSet<(u32, ValueId)>,
    /// The largest offset of every partition.
    ends: FxHashMap<u32, i64>,
    /// Partitions that were read to their end, with the start of the first consumer that did, and its last poll.
    finished: FxHashMap<u32, (Nanos, usize)>,
}

/// Reports missing messages; returns a reason when missing messages cannot be detected.
pub(super) fn from_final_polls(
    trace: &Trace,
    version_order: &VersionOrder,
    inspection: &mut Inspection<'_>,
) -> Result<Option<String>, Limit> {
    let (operations, text) = (inspection.operations(), inspection.text);
    let polled = trace.polled().filter(|polled| operations.is_final(polled.at));
    inspection.room_for::<[(u32, ValueId); 2]>(polled.count())?;
    let polls = FinalPolls::of(trace, text);
    for entry in version_order.entries() {
        if !polls.seen.contains(&(entry.sequence, entry.value)) {
            polls.report_missing(trace, *entry, inspection);
        }
    }
    let is_unnumbered = |send: &Send| send.offset.is_none() && operations.outcome(send.at) == Outcome::Ok;
    let unnumbered: Vec<Send> = trace.sends.iter().copied().filter(is_unnumbered).collect();
    for send in &unnumbered {
        if polls.lack(*send, text.end(send.at)) {
            polls.report_unnumbered(*send, inspection);
        }
    }
    rest_of_transactions(trace, version_order, &polls, inspection)?;
    // Messages that final polls returned are not lost, wherever the polls ended.
    let numbered = version_order.entries().iter().map(|entry| (entry.sequence, entry.value));
    let messages = numbered.chain(unnumbered.iter().map(|send| (send.partition.0, send.value)));
    let mut partitions =
        messages.filter(|message| !polls.seen.contains(message)).map(|(partition, _)| partition);
    let unfinished = partitions.find(|partition| !polls.finished.contains_key(partition));
    Ok(unfinished.map(|partition| {
        let partition = text.show(ValueId(partition));
        format!("no final poll reached the end of partition {partition}, so lost messages cannot be excluded")
    }))
}

impl FinalPolls {
    fn of(trace: &Trace, text: Text<'_>) -> Self {
        let operations = text.operations;
        let mut polls = Self::default();
        let mut assigned: FxHashMap<Process, usize> = FxHashMap::default();
        for step in trace.consumers.iter().filter(|step| operations.is_final(step.at())) {
            match *step {
                // A shared consumer that is at its end may not have all partitions.
                Step::Moved { at, is_shared: true } => _ = assigned.remove(&operations.process(at)),
                Step::Moved { at, .. } => _ = assigned.insert(operations.process(at), at),
                Step::Polled(polled) => {
                    polls.seen.insert((polled.sequence, polled.value));
                    let end = polls.ends.entry(polled.sequence).or_insert(polled.number);
                    *end = polled.number.max(*end);
                }
                Step::PolledAgain { .. } => {}
                Step::AtEnd { at } => {
                    let Some(assign) = assigned.get(&operations.process(at)) else { continue };
                    let partitions = operations.values().list(operations.input(*assign)).unwrap_or_default();
                    for partition in partitions {
                        polls.finished.entry(partition.0).or_insert((text.begin(*assign), at));
                    }
                }
            }
        }
        polls
    }

    /// Whether a message that was known at a time must have been polled in the final phase, and was not.
    fn lack(&self, send: Send, known: Nanos) -> bool {
        let partition = send.partition.0;
        !self.seen.contains(&(partition, send.value)) && self.is_due(partition, known)
    }

    /// Whether a message that was known at a time must have been polled in the final phase.
    fn is_due(&self, partition: u32, known: Nanos) -> bool {
        self.finished.get(&partition).is_some_and(|(begin, _)| known < *begin)
    }

    fn report_missing(&self, trace: &Trace, gone: Entry, inspection: &mut Inspection<'_>) {
        let text = inspection.text;
        let end = self.ends.get(&gone.sequence).copied();
        let is_passed = end.is_some_and(|end| gone.number < end);
        // When a transaction of unknown outcome was committed is known only from its other messages.
        let is_acknowledged = text.operations.outcome(gone.at) == Outcome::Ok;
        if !(is_passed || is_acknowledged && self.is_due(gone.sequence, text.end(gone.at))) {
            return;
        }
        inspection.report(if is_passed { "lost-write" } else { "unseen" }, gone.at, |text| {
            let reach = end.map_or_else(|| "nothing".to_owned(), |end| format!("offsets up to {end}"));
            let known = known(trace, gone, text);
            let sentence =
                format!("{known} with offset {}, but final polls returned {reach} without it", gone.number);
            let polled = neighbours(trace, text, gone);
            let last = polled.last().map(|polled| polled.at).or(self.last_poll(gone.sequence));
            let proof: Vec<usize> =
                [gone.at].into_iter().chain(polled.iter().map(|polled| polled.at)).chain(last).collect();
            let proof = lost(text, gone, &proof, &sentence);
            let proof = last.into_iter().fold(proof, |proof, at| proof.showing(text, at, &[], &[gone.value]));
            polled.iter().fold(proof, |proof, polled| proof.showing(text, polled.at, &[polled.value], &[]))
        });
    }

    /// The poll that found the end of a partition.
    fn last_poll(&self, partition: u32) -> Option<usize> {
        self.finished.get(&partition).map(|(_, at)| *at)
    }

    fn report_unnumbered(&self, send: Send, inspection: &mut Inspection<'_>) {
        inspection.report("unseen", send.at, |text| {
            let gone = send.message();
            let (who, end) = (text.who(send.at), text.ended(send.at));
            let sentence = format!("its send by {who} was acknowledged at {end}, but final polls lack it");
            let proof: Vec<usize> = [send.at].into_iter().chain(self.last_poll(gone.sequence)).collect();
            lost(text, gone, &proof, &sentence)
        });
    }
}

/// The final polls of the message that took the place of a missing one, and of those next to it.
fn neighbours(trace: &Trace, text: Text<'_>, gone: Entry) -> Vec<Entry> {
    let is_final = |polled: &Entry| polled.sequence == gone.sequence && text.operations.is_final(polled.at);
    let nearest = |side: Ordering| {
        let polled = trace.polled().filter(is_final).filter(|polled| polled.number.cmp(&gone.number) == side);
        polled.min_by_key(|polled| polled.number.abs_diff(gone.number))
    };
    [Ordering::Less, Ordering::Equal, Ordering::Greater].into_iter().filter_map(nearest).collect()
}

/// The proof that a message is lost.
pub(super) fn lost(text: Text<'_>, gone: Entry, proof: &[usize], sentence: &str) -> Proof {
    Proof::by(proof, format!("{} is lost: {sentence}", message(text, gone))).of_many("messages are lost")
}

/// Transactions are committed as a whole: if one message of a transaction of unknown outcome was polled, final
/// polls must return all of them.
fn rest_of_transactions(
    trace: &Trace,
    version_order: &VersionOrder,
    polls: &FinalPolls,
    inspection: &mut Inspection<'_>,
) -> Result<(), Limit> {
    let (operations, text) = (inspection.operations(), inspection.text);
    let is_open = |at: usize| operations.outcome(at) == Outcome::Info;
    let open = trace.sends.iter().filter(|send| is_open(send.at));
    inspection.room_for::<[(usize, Entry); 2]>(open.clone().count())?;
    let mut polled: FxHashMap<usize, Vec<Entry>> = FxHashMap::default();
    for entry in version_order.entries() {
        let writer = trace.writers.of(entry.sequence, entry.value);
        let writer = writer.filter(|writer| is_open(writer.at) && writer.at != entry.at);
        if let Some(writer) = writer {
            polled.entry(writer.at).or_default().push(*entry);
        }
    }
    for send in open {
        let Some(polled) = polled.get(&send.at) else { continue };
        let is_this = |entry: &Entry| (entry.sequence, entry.value) == (send.partition.0, send.value);
        let first = polled.iter().min_by_key(|entry| text.end(entry.at)).expect("invariant: there is one");
        let is_passed = polls.ends.get(&send.partition.0).copied() > send.offset && send.offset.is_some();
        if polled.iter().any(is_this) || is_passed || !polls.lack(*send, text.end(first.at)) {
            continue;
        }
        inspection.report("unseen", send.at, |text| {
            let gone = send.message();
            let committed = committed(trace, *send, *first, text);
            let last = polls.last_poll(gone.sequence);
            let proof: Vec<usize> = [send.at, first.at].into_iter().chain(last).collect();
            lost(text, gone, &proof, &format!("{committed}, but final polls lack it"))
        });
    }
    Ok(())
}

/// Why a message was committed: it was acknowledged, or another message of its transaction was polled.
pub(super) fn committed(trace: &Trace, send: Send, shown: Entry, text: Text<'_>) -> String {
    let known = known(trace, shown, text);
    if shown.at == send.at {
        return known;
    }
    let (who, value) = (text.who(send.at), text.show(send.value));
    format!("the transaction by {who} sent {value} and was committed, because {known}")
}

/// The operation that shows that a message was in the log.
fn known(trace: &Trace, entry: Entry, text: Text<'_>) -> String {
    let (who, when, value) = (text.who(entry.at), text.ended(entry.at), text.show(entry.value));
    let sender = trace.writers.of(entry.sequence, entry.value).map(|writer| writer.at);
    match text.operations.outcome(entry.at) {
        _ if sender != Some(entry.at) => format!("{who} polled {value} at {when}"),
        Outcome::Ok => format!("the send of {value} by {who} was acknowledged at {when}"),
        _ => format!("the send of {value} by {who} got its offset by {when}"),
    }
}
