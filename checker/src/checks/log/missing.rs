//! Checks that the polls of the final phase return all messages of the log.

use std::cmp::Ordering;

use history::{Nanos, Outcome, Process, ValueId};
use rustc_hash::{FxHashMap, FxHashSet};

use super::message;
use super::trace::{Send, Step, Trace};
use crate::checks::inspection::{Doubt, Inspection, Proof};
use crate::checks::version_order::Entry;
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
pub(super) fn from_final_polls(trace: &Trace, inspection: &mut Inspection) -> Doubt {
    let (operations, text) = (inspection.text.operations, inspection.text);
    let polled = trace.polled().filter(|polled| operations.is_final(polled.at));
    inspection.room_for::<[(u32, ValueId); 2]>(polled.count())?;
    let polls = FinalPolls::of(trace, text);
    let missing = trace.order.entries.iter().filter(|entry| !polls.has(entry));
    missing.clone().for_each(|entry| polls.report_missing(trace, *entry, inspection));
    let is_unnumbered = |send: &&Send| send.offset.is_none() && operations.outcome(send.at) == Outcome::Ok;
    let unnumbered =
        trace.sends.iter().filter(is_unnumbered).map(Send::message).filter(|sent| !polls.has(sent));
    for gone in unnumbered.clone().filter(|gone| polls.is_due(gone.sequence, text.end(gone.at))) {
        inspection.report("unseen", gone.at, |text| {
            let known =
                format!("its send by {} was acknowledged at {}", text.who(gone.at), text.ended(gone.at));
            polls.unseen(text, gone, gone.at, &known)
        });
    }
    rest_of_transactions(trace, &polls, inspection)?;
    // Messages that final polls returned are not lost, wherever the polls ended.
    let mut partitions = missing.copied().chain(unnumbered).map(|gone| gone.sequence);
    let unfinished = partitions.find(|partition| !polls.finished.contains_key(partition));
    Ok(unfinished.map(|partition| {
        let partition = text.show(ValueId(partition));
        format!("no final poll reached the end of partition {partition}, so lost messages cannot be excluded")
    }))
}

impl FinalPolls {
    fn of(trace: &Trace, text: Text) -> Self {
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
                    let partitions = operations.values().elements(operations.input(*assign));
                    for partition in partitions {
                        polls.finished.entry(partition.0).or_insert((text.begin(*assign), at));
                    }
                }
            }
        }
        polls
    }

    /// Whether a final poll returned a message.
    fn has(&self, message: &Entry) -> bool {
        self.seen.contains(&(message.sequence, message.value))
    }

    /// The proof that final polls lack a message, of which the operation at `shown_by` shows what is `known`.
    fn unseen(&self, text: Text, gone: Entry, shown_by: usize, known: &str) -> Proof {
        let proof = [&[gone.at, shown_by], self.last_poll(gone.sequence).as_slice()].concat();
        lost(text, gone, &proof, &format!("{known}, but final polls lack it"))
    }

    /// Whether a message that was known at a time must have been polled in the final phase.
    fn is_due(&self, partition: u32, known: Nanos) -> bool {
        self.finished.get(&partition).is_some_and(|(begin, _)| known < *begin)
    }

    fn report_missing(&self, trace: &Trace, gone: Entry, inspection: &mut Inspection) {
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
}

/// The final polls of the message that took the place of a missing one, and of those next to it.
fn neighbours(trace: &Trace, text: Text, gone: Entry) -> Vec<Entry> {
    let is_final = |polled: &Entry| polled.sequence == gone.sequence && text.operations.is_final(polled.at);
    let nearest = |side: Ordering| {
        let polled = trace.polled().filter(is_final).filter(|polled| polled.number.cmp(&gone.number) == side);
        polled.min_by_key(|polled| polled.number.abs_diff(gone.number))
    };
    [Ordering::Less, Ordering::Equal, Ordering::Greater].into_iter().filter_map(nearest).collect()
}

pub(super) fn lost(text: Text, gone: Entry, proof: &[usize], sentence: &str) -> Proof {
    Proof::by(proof, format!("{} is lost: {sentence}", message(text, gone))).of_many("messages are lost")
}

/// Transactions are committed as a whole: if one message of a transaction of unknown outcome was polled, final
/// polls must return all of them.
fn rest_of_transactions(trace: &Trace, polls: &FinalPolls, inspection: &mut Inspection) -> Result<(), Limit> {
    let (operations, text) = (inspection.text.operations, inspection.text);
    let is_open = |at: usize| operations.outcome(at) == Outcome::Info;
    let open = trace.sends.iter().filter(|send| is_open(send.at));
    inspection.room_for::<[(usize, Entry); 2]>(open.clone().count())?;
    let mut polled: FxHashMap<usize, Vec<Entry>> = FxHashMap::default();
    for entry in &trace.order.entries {
        if let Some(sender) = trace.sender(entry).filter(|sender| is_open(*sender) && *sender != entry.at) {
            polled.entry(sender).or_default().push(*entry);
        }
    }
    for send in open {
        let Some(polled) = polled.get(&send.at) else { continue };
        let is_this = |entry: &Entry| (entry.sequence, entry.value) == (send.partition.0, send.value);
        let first = polled.iter().min_by_key(|entry| text.end(entry.at)).expect("invariant: there is one");
        let is_passed = polls.ends.get(&send.partition.0).copied() > send.offset && send.offset.is_some();
        let gone = send.message();
        let is_missing = !polls.has(&gone) && polls.is_due(gone.sequence, text.end(first.at));
        if is_missing && !is_passed && !polled.iter().any(is_this) {
            inspection.report("unseen", send.at, |text| {
                polls.unseen(text, gone, first.at, &committed(trace, *send, *first, text))
            });
        }
    }
    Ok(())
}

/// Why a message was committed: it was acknowledged, or another message of its transaction was polled.
pub(super) fn committed(trace: &Trace, send: Send, shown: Entry, text: Text) -> String {
    let known = known(trace, shown, text);
    if shown.at == send.at {
        return known;
    }
    let (who, value) = (text.who(send.at), text.show(send.value));
    format!("the transaction by {who} sent {value} and was committed, because {known}")
}

/// The operation that shows that a message was in the log.
fn known(trace: &Trace, entry: Entry, text: Text) -> String {
    let (who, when, value) = (text.who(entry.at), text.ended(entry.at), text.show(entry.value));
    match text.operations.outcome(entry.at) {
        _ if trace.sender(&entry) != Some(entry.at) => format!("{who} polled {value} at {when}"),
        Outcome::Ok => format!("the send of {value} by {who} was acknowledged at {when}"),
        _ => format!("the send of {value} by {who} got its offset by {when}"),
    }
}
