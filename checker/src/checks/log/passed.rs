//! Messages that consumers passed although no poll returned them, in histories without complete final polls.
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

use std::cmp::min_by_key;

use history::{Nanos, Operations, Outcome, ValueId};
use rustc_hash::{FxHashMap, FxHashSet};

use super::missing::{committed, lost};
use super::trace::{Send, Step, Trace};
use super::{Run, message};
use crate::checks::inspection::{Doubt, Inspection};
use crate::checks::version_order::Entry;
use crate::linearizable::object::function;
use crate::text::Text;

/// Reports the messages that consumers certainly passed. Returns a reason for doubt if they may have passed others.
pub(super) fn by_consumers(trace: &Trace, runs: &[Run], inspection: &mut Inspection) -> Doubt {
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
