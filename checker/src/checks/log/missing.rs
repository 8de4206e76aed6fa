//! Checks that the polls of the final phase return all messages of the log.
//!
//! In histories without complete final polls, finds messages that consumers passed although no poll returned them.
//!
//! The offset of a committed message can be unknown. But the message is behind everything that was in the partition before it
//! was sent, before everything that was sent after its commit was known, and between the messages that its transaction sent to
//! the partition before and after it. A consumer that was delivered a message on each side has passed it.
//!
//! Where a consumer begins is not recorded: Kafka's begin at the first message or at the end (`auto.offset.reset`), or behind
//! what their group has consumed. A message before the first one that a consumer got is certainly passed only if the consumer got
//! another message of the same transaction, which was acknowledged before there were consumers, and if polls returned everything
//! that was consumed. The end of a partition is the first message of an open transaction, so a consumer that begins there also gets
//! older messages that were acknowledged before: the partition of that other message must have had no open transaction.

use std::cmp::{Ordering, min_by_key};

use history::{Nanos, Operations, Outcome, Process, ValueId};
use rustc_hash::{FxHashMap, FxHashSet};

use super::{Run, Send, Step, Trace, message};
use crate::checks::inspection::{Doubt, Inspection, Proof};
use crate::checks::version_order::Entry;
use crate::linearizable::object::function;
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

fn lost(text: Text, gone: Entry, proof: &[usize], sentence: &str) -> Proof {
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
fn committed(trace: &Trace, send: Send, shown: Entry, text: Text) -> String {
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

/// Reports the messages that consumers certainly passed. Returns a reason for doubt if they may have passed others.
pub(super) fn passed_by_consumers(trace: &Trace, runs: &[Run], inspection: &mut Inspection) -> Doubt {
    inspection.room_for::<[(usize, Entry); 2]>(trace.order.entries.len())?;
    let search = Search::new(trace, inspection.text);
    let mut doubt = None;
    for &send in &trace.sends {
        let Some(shown) = search.unreturned(send) else { continue };
        inspection.meter.check_time()?;
        let Some((low, high)) = search.limits(send, shown) else { continue };
        let is_behind = |run: &&Run| run.last.sequence == high.sequence && run.last.number >= high.number;
        let mut passing = runs.iter().filter(is_behind).peekable();
        let Some(first) = passing.peek().copied() else { continue };
        let began_before = |run: &&Run| low.is_some_and(|low| run.first.number <= low.number);
        let describe = |text: Text, run: &Run| {
            let polled = format!("{} polled offset {} behind it", text.who(run.last.at), run.last.number);
            format!("{}, but no poll returned it, although {polled}", committed(trace, send, shown, text))
        };
        match passing.find(|run| began_before(run) || search.has_begun_with_first(run, send)) {
            Some(run) => inspection.report("lost-write", send.at, |text| {
                let before =
                    if began_before(&run) { "a message before it" } else { "others of the same transaction" };
                let proof = [send.at, shown.at, run.first.at, run.last.at];
                lost(text, send.message(), &proof, &format!("{} and {before}", describe(text, run)))
                    .showing(text, run.first.at, &[run.first.value], &[])
                    .showing(text, run.last.at, &[run.last.value], &[send.value])
            }),
            None if doubt.is_none() => {
                let (message, sentence) =
                    (message(search.text, send.message()), describe(search.text, first));
                doubt = Some(format!("{message} is lost unless that consumer began behind it: {sentence}"));
            }
            None => {}
        }
    }
    Ok(doubt)
}

struct Search<'a> {
    trace: &'a Trace,
    text: Text<'a>,
    returned: FxHashSet<(u32, ValueId)>,
    /// The first poll of a message of each transaction of unknown outcome.
    commits: FxHashMap<usize, Entry>,
    /// When the last of the known messages of each partition was sent.
    latest: FxHashMap<u32, Nanos>,
    /// When the first operation of a consumer began.
    first_consumer: Option<Nanos>,
    /// The partitions in which a transaction may have been open at that time.
    open: FxHashSet<u32>,
    /// Whether polls returned everything that was consumed.
    is_recorded: bool,
}

impl<'a> Search<'a> {
    fn new(trace: &'a Trace, text: Text<'a>) -> Self {
        let operations = text.operations;
        let mut commits: FxHashMap<usize, Entry> = FxHashMap::default();
        for polled in trace.polled() {
            let Some(writer) = trace.sender(&polled) else { continue };
            let first = commits.entry(writer).or_insert(polled);
            *first = min_by_key(*first, polled, |polled| text.end(polled.at));
        }
        let mut latest: FxHashMap<u32, Nanos> = FxHashMap::default();
        for entry in &trace.order.entries {
            let Some(writer) = trace.sender(entry) else { continue };
            let begin = latest.entry(entry.sequence).or_default();
            *begin = text.begin(writer).max(*begin);
        }
        let consumers = || (0..operations.len()).filter(|at| consumes(operations, *at));
        let first_consumer = consumers().map(|at| text.begin(at)).min();
        let may_be_open = |&&Send { at, .. }: &&Send| {
            let is_over = operations.outcome(at) != Outcome::Info && Some(text.end(at)) < first_consumer;
            Some(text.begin(at)) <= first_consumer && !is_over && function(operations, at) == "txn"
        };
        let open = trace.sends.iter().filter(may_be_open).map(|send| send.partition.0).collect();
        let returned = trace.polled().map(|polled| (polled.sequence, polled.value)).collect();
        // Partitions of subscribers move together with positions, and a client that is replaced may have fetched messages.
        let may_skip = |at| matches!(function(operations, at), "subscribe" | "crash");
        let is_recorded = consumers().all(|at| operations.outcome(at) != Outcome::Info && !may_skip(at));
        Self { trace, text, returned, commits, latest, first_consumer, open, is_recorded }
    }

    /// If no poll returned a committed message, what shows the commit: its acknowledgement, or the poll of another message
    /// of its transaction.
    fn unreturned(&self, send: Send) -> Option<Entry> {
        match self.text.operations.outcome(send.at) {
            _ if self.returned.contains(&(send.partition.0, send.value)) => None,
            Outcome::Ok => Some(send.message()),
            Outcome::Info => self.commits.get(&send.at).copied(),
            Outcome::Fail => None,
        }
    }

    /// The last entry that is certainly not behind a message, and the first one that is certainly not before it.
    fn limits(&self, send: Send, shown: Entry) -> Option<(Option<Entry>, Entry)> {
        let Send { at, partition, value, .. } = send;
        if let Some(entry) = send.entry() {
            return Some((Some(entry), entry));
        }
        let together = self.trace.sent_by(at).filter(|send| send.partition == partition);
        let together: Vec<ValueId> = together.map(|send| send.value).collect();
        let place = together.iter().position(|other| *other == value)?;
        let (sent, committed) = (self.text.begin(at), self.text.end(shown.at));
        if place + 1 == together.len() && *self.latest.get(&partition.0)? <= committed {
            return None;
        }
        let entries = || self.trace.order.after(partition.0, i64::MIN);
        let is_before = |entry: &Entry| {
            let sender =
                self.trace.sender(entry).filter(|at| self.text.operations.outcome(*at) == Outcome::Ok);
            let known = [Some(entry.at), sender];
            together[..place].contains(&entry.value)
                || known.into_iter().flatten().any(|at| self.text.end(at) < sent)
        };
        let is_behind = |entry: &Entry| {
            together[place..].contains(&entry.value)
                || self.trace.sender(entry).is_some_and(|at| self.text.begin(at) > committed)
        };
        Some((entries().filter(is_before).last(), entries().find(is_behind)?))
    }

    /// Whether a consumer certainly began before a message that it was not delivered.
    fn has_begun_with_first(&self, run: &Run, send: Send) -> bool {
        let operations = self.text.operations;
        let is_older = operations.outcome(send.at) == Outcome::Ok
            && self.first_consumer.is_some_and(|first| self.text.end(send.at) < first);
        let is_of_transaction = |step: &Step| match step {
            Step::Polled(polled) => {
                self.trace.sender(polled) == Some(send.at) && !self.open.contains(&polled.sequence)
            }
            _ => false,
        };
        let is_assignment = |step: &&Step| matches!(step, Step::Moved { .. });
        let of_consumer = |step: &&Step| operations.process(step.at()) == operations.process(run.first.at);
        let steps = self.trace.consumers[run.assigned..].iter().filter(of_consumer);
        let mut steps = steps.skip_while(is_assignment).take_while(|step| !is_assignment(step));
        self.is_recorded && is_older && steps.any(is_of_transaction)
    }
}

/// Whether an operation is one of a consumer.
fn consumes(operations: &Operations, at: usize) -> bool {
    let is_poll = |part: &ValueId| operations.values().list(*part).is_some_and(|part| part.len() == 1);
    match function(operations, at) {
        "txn" => operations.values().elements(operations.input(at)).iter().any(is_poll),
        function => function != "send",
    }
}
