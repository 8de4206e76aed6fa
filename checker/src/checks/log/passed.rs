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

use history::{Nanos, Operations, Outcome, ValueId};
use rustc_hash::{FxHashMap, FxHashSet};

use super::consumers::Run;
use super::message;
use super::missing::{committed, lost};
use super::trace::{Send, Step, Trace};
use crate::checks::inspection::Inspection;
use crate::checks::version_order::{Entry, VersionOrder};
use crate::meter::Limit;
use crate::text::Text;

/// Reports the messages that consumers certainly passed. Returns a reason for doubt if they may have passed others.
pub(super) fn by_consumers(
    trace: &Trace,
    version_order: &VersionOrder,
    runs: &[Run],
    inspection: &mut Inspection<'_>,
) -> Result<Option<String>, Limit> {
    inspection.room_for::<[(usize, Entry); 2]>(version_order.entries().len())?;
    let search = Search::new(trace, version_order, inspection.text);
    let mut doubt = None;
    for send in &trace.sends {
        let Some(gone) = search.unreturned(*send) else { continue };
        inspection.room_for::<()>(0)?;
        let Some((low, high)) = search.limits(&gone) else { continue };
        let is_behind = |run: &&Run| run.last.sequence == high.sequence && run.last.number >= high.number;
        let mut passing = runs.iter().filter(is_behind).peekable();
        let Some(first) = passing.peek().copied() else { continue };
        let began_before = |run: &&Run| low.is_some_and(|low| run.first.number <= low.number);
        match passing.find(|run| began_before(run) || search.has_begun_with_first(run, &gone)) {
            Some(run) => inspection.report("lost-write", send.at, |text| {
                let before =
                    if began_before(&run) { "a message before it" } else { "others of the same transaction" };
                let proof = [send.at, gone.shown.at, run.first.at, run.last.at];
                let sentence = search.describe(text, &gone, run);
                lost(text, gone.send.message(), &proof, &format!("{sentence} and {before}"))
                    .showing(text, run.first.at, &[run.first.value], &[])
                    .showing(text, run.last.at, &[run.last.value], &[send.value])
            }),
            None => {
                doubt.get_or_insert_with(|| {
                    let text = search.text;
                    let (message, sentence) =
                        (message(text, gone.send.message()), search.describe(text, &gone, first));
                    format!("{message} is lost unless that consumer began behind it: {sentence}")
                });
            }
        }
    }
    Ok(doubt)
}

/// A committed message that no poll returned.
struct UnpolledMessage {
    send: Send,
    /// What shows that it was committed: its acknowledgement, or the poll of another message of its transaction.
    shown: Entry,
}

struct Search<'a> {
    trace: &'a Trace,
    version_order: &'a VersionOrder,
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
    fn new(trace: &'a Trace, version_order: &'a VersionOrder, text: Text<'a>) -> Self {
        let operations = text.operations;
        let mut commits: FxHashMap<usize, Entry> = FxHashMap::default();
        for polled in trace.polled() {
            let Some(writer) = trace.writers.of(polled.sequence, polled.value) else { continue };
            let first = commits.entry(writer.at).or_insert(polled);
            if text.end(polled.at) < text.end(first.at) {
                *first = polled;
            }
        }
        let mut latest: FxHashMap<u32, Nanos> = FxHashMap::default();
        for entry in version_order.entries() {
            let Some(writer) = trace.writers.of(entry.sequence, entry.value) else { continue };
            let begin = latest.entry(entry.sequence).or_default();
            *begin = text.begin(writer.at).max(*begin);
        }
        let consumers = || (0..operations.len()).filter(|at| consumes(operations, *at));
        let first_consumer = consumers().map(|at| text.begin(at)).min();
        let transaction = operations.names().find("txn");
        let may_be_open = |send: &&Send| {
            let is_over =
                operations.outcome(send.at) != Outcome::Info && Some(text.end(send.at)) < first_consumer;
            Some(operations.function(send.at)) == transaction
                && Some(text.begin(send.at)) <= first_consumer
                && !is_over
        };
        Self {
            trace,
            version_order,
            text,
            returned: trace.polled().map(|polled| (polled.sequence, polled.value)).collect(),
            commits,
            latest,
            first_consumer,
            open: trace.sends.iter().filter(may_be_open).map(|send| send.partition.0).collect(),
            is_recorded: consumers().all(|at| is_recorded(operations, at)),
        }
    }

    /// The operation that sent a message.
    fn sender(&self, entry: &Entry) -> Option<usize> {
        self.trace.writers.of(entry.sequence, entry.value).map(|sender| sender.at)
    }

    /// The message, if it was committed and no poll returned it.
    fn unreturned(&self, send: Send) -> Option<UnpolledMessage> {
        if self.returned.contains(&(send.partition.0, send.value)) {
            return None;
        }
        let shown = match self.text.operations.outcome(send.at) {
            Outcome::Ok => send.message(),
            Outcome::Info => *self.commits.get(&send.at)?,
            Outcome::Fail => return None,
        };
        Some(UnpolledMessage { send, shown })
    }

    /// The last entry that is certainly not behind a message, and the first one that is certainly not before it.
    fn limits(&self, gone: &UnpolledMessage) -> Option<(Option<Entry>, Entry)> {
        let Send { at, partition, value, .. } = gone.send;
        if let Some(entry) = gone.send.entry() {
            return Some((Some(entry), entry));
        }
        let sends = &self.trace.sends[self.trace.sends.partition_point(|send| send.at < at)..];
        let together =
            sends.iter().take_while(|send| send.at == at).filter(|send| send.partition == partition);
        let together: Vec<ValueId> = together.map(|send| send.value).collect();
        let place = together.iter().position(|other| *other == value)?;
        let (sent, committed) = (self.text.begin(at), self.text.end(gone.shown.at));
        if place + 1 == together.len() && *self.latest.get(&partition.0)? <= committed {
            return None;
        }
        let entries = || self.version_order.after(partition.0, i64::MIN);
        let is_before = |entry: &Entry| {
            let sender = self.sender(entry).filter(|at| self.text.operations.outcome(*at) == Outcome::Ok);
            let known = [Some(entry.at), sender];
            together[..place].contains(&entry.value)
                || known.into_iter().flatten().any(|at| self.text.end(at) < sent)
        };
        let is_behind = |entry: &Entry| {
            together[place..].contains(&entry.value)
                || self.sender(entry).is_some_and(|at| self.text.begin(at) > committed)
        };
        Some((entries().filter(is_before).last(), entries().find(is_behind)?))
    }

    /// Whether a consumer certainly began before a message that it was not delivered.
    fn has_begun_with_first(&self, run: &Run, gone: &UnpolledMessage) -> bool {
        let operations = self.text.operations;
        let is_older = operations.outcome(gone.send.at) == Outcome::Ok
            && self.first_consumer.is_some_and(|first| self.text.end(gone.send.at) < first);
        let is_of_transaction = |step: &Step| match step {
            Step::Polled(polled) => {
                self.sender(polled) == Some(gone.send.at) && !self.open.contains(&polled.sequence)
            }
            _ => false,
        };
        let is_assignment = |step: &&Step| matches!(step, Step::Moved { .. });
        let of_consumer = |step: &&Step| operations.process(step.at()) == operations.process(run.first.at);
        let steps = self.trace.consumers[run.assigned..].iter().filter(of_consumer);
        let mut steps = steps.skip_while(is_assignment).take_while(|step| !is_assignment(step));
        self.is_recorded && is_older && steps.any(is_of_transaction)
    }

    fn describe(&self, text: Text<'_>, gone: &UnpolledMessage, run: &Run) -> String {
        let committed = committed(self.trace, gone.send, gone.shown, text);
        let (who, last) = (text.who(run.last.at), run.last.number);
        format!("{committed}, but no poll returned it, although {who} polled offset {last} behind it")
    }
}

/// Whether an operation is one of a consumer.
fn consumes(operations: &Operations, at: usize) -> bool {
    let is_poll = |part: &ValueId| operations.values().list(*part).is_some_and(|part| part.len() == 1);
    match operations.names().get(operations.function(at)) {
        Some("send") => false,
        Some("txn") => {
            operations.values().list(operations.input(at)).is_some_and(|parts| parts.iter().any(is_poll))
        }
        _ => true,
    }
}

/// Whether polls returned everything that an operation of a consumer took. Partitions of subscribers move together with
/// positions, and a client that is replaced may have fetched messages.
fn is_recorded(operations: &Operations, at: usize) -> bool {
    let function = operations.names().get(operations.function(at));
    operations.outcome(at) != Outcome::Info && !matches!(function, Some("subscribe" | "crash"))
}
