//! A partitioned log with Kafka's semantics: acknowledged messages are delivered, once and in one order, and
//! transactions are committed as a whole.
//!
//! | function | argument | observes |
//! |---|---|---|
//! | `send` | `[partition, value]` | the offset, or `null` if the system does not return it |
//! | `poll` | none | `[[partition, offset, value], …]`, in the order of delivery |
//! | `txn` | `[["send", partition, value], ["poll"], …]` | a list of the same length with the output of each part |
//! | `assign` | the partitions that the process alone reads from then on | nothing |
//! | `subscribe` | the partitions, or topics, that it shares with others | nothing |
//! | `crash` | none: the client is replaced | nothing |
//!
//! Values are unique within a partition. Consumers read committed messages. After a `fail` the consumer's
//! position is the same as before. **In the final phase, consumers assign all partitions and read them from the
//! beginning**, until a poll returns nothing, which means that they have reached the end. A message counts as
//! delivered if one of them gets it, so a node whose log ends early goes unnoticed while another has all of it.
//!
//! * `aborted-read`: a message was delivered whose send or transaction failed;
//! * `unexpected`: a message was delivered that was never sent;
//! * `precommitted-read`: a transaction polled its own message;
//! * `inconsistent-offsets`: two messages have the same offset;
//! * `duplicate`: one message has two offsets;
//! * `lost-write`: a message was acknowledged or delivered, and final polls passed its offset without returning
//!   it; or, without complete final polls, consumers certainly passed it (`log/missing.rs`);
//! * `unseen`: the same, and final polls reached the end before it; or another message of its transaction was
//!   delivered;
//! * `nonmonotonic-send`: a message sent after another was acknowledged has the smaller offset, or the messages
//!   of a transaction are out of order;
//! * `poll-skip`, `nonmonotonic-poll`: a consumer skipped a message, or went back;
//! * `G1c`, `G0`, also with `-process` or `-realtime`: a cycle of transactions. `log/cycles.rs` defines the
//!   dependencies.
//!
//! Definitions follow Jepsen's `kafka` workload, with these differences. Sends of all producers are compared,
//! by time. A gap between the offsets of one producer is no anomaly: messages of others, and transaction
//! markers, may be there. Partitions of subscribers move between consumers, and messages are delivered again,
//! so messages of a subscriber are compared only within one poll. An `assign` resets the position. A poll of
//! unknown outcome may have consumed messages. Producers can get offsets although the outcome is unknown; these
//! count if the transaction was committed.

use history::{History, NameId, Operations, Outcome, Process, ValueId};
use rustc_hash::{FxHashMap, FxHashSet};

use crate::checks::inspection::{Doubt, Inspection, Proof, Row, each_key, inspect};
use crate::checks::version_order::{Entry, VersionOrder};
use crate::checks::writer_index::{PerValue, Unwritten, WriterIndex};
use crate::grouping::Keyed;
use crate::monotonicity::Numbered;
use crate::text::Text;
use crate::{Budget, CheckError, Finding};

mod cycles;
mod missing;

/// Checks a log.
///
/// # Errors
/// When an operation is not one of a log, or a value is sent twice to a partition.
pub fn log(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    each_key(history, budget, one_log)
}

fn one_log(history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let trace = Trace::read(&history.operations)?;
    Ok(inspect("log", history, budget, |inspection| judge(trace, inspection)))
}

/// A message that an operation sent, or tried to send.
#[derive(Debug, Clone, Copy)]
struct Send {
    /// The position of the operation.
    at: usize,
    partition: ValueId,
    value: ValueId,
    /// The offset of an acknowledged message, if the system returned it.
    offset: Option<i64>,
    /// The number of consumer steps before it.
    steps_before: usize,
}

/// What a consumer did in the operation at the position `at`.
#[derive(Debug, Clone, Copy)]
enum Step {
    /// A message was delivered; the partition is the sequence.
    Polled(Entry),
    /// The position was reset. Shared partitions can move to other consumers and back at any time.
    Moved { at: usize, is_shared: bool },
    /// A poll of the final phase returned nothing.
    AtEnd { at: usize },
    /// Another poll of the same transaction. Partitions that are shared can move between two polls.
    PolledAgain { at: usize },
}

/// All sends and consumer steps, one message after another in the order of the history.
#[derive(Debug, Default)]
struct Trace {
    sends: Vec<Send>,
    consumers: Vec<Step>,
    writers: WriterIndex,
    /// The known offsets. The check adds them, because it reports those that are left out.
    order: VersionOrder,
}

impl Step {
    /// The position of the operation.
    fn at(&self) -> usize {
        match self {
            Self::Polled(entry) => entry.at,
            Self::Moved { at, .. } | Self::AtEnd { at } | Self::PolledAgain { at } => *at,
        }
    }
}

impl Send {
    /// The entry of the log that the send shows.
    fn entry(&self) -> Option<Entry> {
        self.offset.map(|number| Entry { number, ..self.message() })
    }

    /// The message without its offset.
    fn message(&self) -> Entry {
        Entry { sequence: self.partition.0, number: 0, value: self.value, at: self.at }
    }
}

impl Trace {
    fn read(operations: &Operations) -> Result<Self, CheckError> {
        let mut trace = Self::default();
        for at in 0..operations.len() {
            let row = Row::read(operations, at)?;
            match row.function() {
                "send" => trace.send(&row, row.tuple(row.input), row.output)?,
                "poll" => trace.poll(&row, row.output)?,
                "txn" => trace.transaction(&row)?,
                "assign" | "crash" | "subscribe" if row.outcome == Outcome::Fail => {}
                "assign" | "crash" => trace.consumers.push(Step::Moved { at, is_shared: false }),
                "subscribe" => trace.consumers.push(Step::Moved { at, is_shared: true }),
                _ => return Err(row.unknown("log", FUNCTIONS)),
            }
        }
        trace.forget_uncommitted(operations);
        Ok(trace)
    }

    fn transaction(&mut self, row: &Row) -> Result<(), CheckError> {
        let parts = row.takes(row.values.list(row.input), PARTS)?;
        let seen = row.values.list(row.output).filter(|seen| seen.len() == parts.len());
        if row.is_ok {
            row.observes(seen, "as many results as the transaction has parts")?;
        }
        for (position, part) in parts.iter().enumerate() {
            let output = seen.map_or(ValueId::ABSENT, |seen| seen[position]);
            let (function, rest) = row.takes(row.values.list(*part).and_then(<[_]>::split_first), PARTS)?;
            match row.values.str(*function) {
                Some("send") => self.send(row, rest.try_into().ok(), output)?,
                Some("poll") if rest.is_empty() => self.poll(row, output)?,
                _ => return row.takes(None, PARTS),
            }
        }
        Ok(())
    }

    fn send(&mut self, row: &Row, message: Option<[ValueId; 2]>, output: ValueId) -> Result<(), CheckError> {
        let ([partition, value], offset) = (row.takes(message, MESSAGE)?, row.integer_or_null(output));
        let offset = if row.is_ok { row.observes(offset, "an offset, or null")? } else { offset.flatten() };
        self.sends.push(Send { at: row.at, partition, value, offset, steps_before: self.consumers.len() });
        row.takes(self.writers.add(row, partition.0, value), MESSAGE)
    }

    fn poll(&mut self, row: &Row, output: ValueId) -> Result<(), CheckError> {
        if !row.is_ok {
            return Ok(());
        }
        let (at, expected) = (row.at, "a list of [partition, offset, value]");
        let messages = row.observes(row.values.list(output), expected)?;
        if self.consumers.last().is_some_and(|step| step.at() == at) {
            self.consumers.push(Step::PolledAgain { at });
        }
        if messages.is_empty() && row.operations.is_final(at) {
            self.consumers.push(Step::AtEnd { at });
        }
        for message in messages {
            let [partition, offset, value] = row.observes(row.tuple(*message), expected)?;
            let number = row.observes(row.values.integer(offset), expected)?;
            self.consumers.push(Step::Polled(Entry { sequence: partition.0, number, value, at }));
        }
        Ok(())
    }

    /// The operation that sent a message.
    fn sender(&self, message: &Entry) -> Option<usize> {
        self.writers.of(message.sequence, message.value)
    }

    /// The messages of an operation.
    fn sent_by(&self, at: usize) -> impl Iterator<Item = &Send> {
        self.sends[self.sends.partition_point(|send| send.at < at)..]
            .iter()
            .take_while(move |send| send.at == at)
    }

    /// A producer can get offsets although the outcome is unknown. They count only if the transaction was committed, which a
    /// poll of one of its messages shows, because offsets of aborted messages can be used again.
    fn forget_uncommitted(&mut self, operations: &Operations) {
        let is_open = |send: &Send| operations.outcome(send.at) != Outcome::Ok && send.offset.is_some();
        if !self.sends.iter().any(is_open) {
            return;
        }
        let committed: FxHashSet<usize> = self.polled().filter_map(|polled| self.sender(&polled)).collect();
        // The poll of a message is a better witness of its offset, because it also shows the commit.
        let place = |entry: Entry| (entry.sequence, entry.number, entry.value);
        let polled: FxHashSet<_> = self.polled().map(place).collect();
        for send in self.sends.iter_mut().filter(|send| is_open(send)) {
            let is_polled = send.entry().is_some_and(|entry| polled.contains(&place(entry)));
            send.offset = send.offset.filter(|_| committed.contains(&send.at) && !is_polled);
        }
    }

    fn polled(&self) -> impl Iterator<Item = Entry> {
        self.consumers.iter().filter_map(|step| match step {
            Step::Polled(entry) => Some(*entry),
            _ => None,
        })
    }
}

const FUNCTIONS: &str = "`send`, `poll`, `txn`, `assign`, `subscribe` and `crash`";
const MESSAGE: &str = "a partition and a value that is unique within it";
const PARTS: &str = r#"a list of ["send", partition, value] and ["poll"]"#;

fn judge(mut trace: Trace, inspection: &mut Inspection) -> Doubt {
    inspection.room_for::<(Send, PerValue, Numbered)>(trace.sends.len())?;
    // The steps of consumers, the version order, and a copy of it in another order.
    inspection.room_for::<(Step, Entry, Entry)>(trace.sends.len() + trace.consumers.len())?;
    trace.order = VersionOrder::new(explained_entries(&trace, inspection));
    let trace = &trace;
    inspection.meter.check_time()?;
    // Lost messages come first: their offsets are often used again, and other anomalies are a consequence of that.
    let doubt = missing::from_final_polls(trace, inspection);
    offsets(&trace.order, inspection);
    by_time(trace, inspection);
    inside_transactions(trace, inspection);
    inspection.meter.check_time()?;
    let runs = positions(trace, inspection);
    cycles::of_transactions(trace, inspection)?;
    let Some(doubt) = doubt? else { return Ok(None) };
    // Without final polls, other polls can still show that a message is lost.
    Ok(missing::passed_by_consumers(trace, &runs, inspection)?.or(Some(doubt)))
}

/// The entries of the log: acknowledged offsets, and delivered messages that can have been sent. Other messages
/// are reported.
fn explained_entries(trace: &Trace, inspection: &mut Inspection) -> Vec<Entry> {
    let mut entries: Vec<Entry> = trace.sends.iter().filter_map(Send::entry).collect();
    for polled @ Entry { sequence, number, value, at } in trace.polled() {
        match trace.writers.source(inspection.text, sequence, value, at) {
            Ok(sender) if sender == at => inspection.report("precommitted-read", at, |text| {
                let (message, who) = (message(text, polled), text.who_when(at));
                Proof::by(&[at], format!("{message} was polled by the transaction that sent it, of {who}"))
            }),
            Ok(_) => entries.push(polled),
            Err(unwritten) => {
                let kind = if let Unwritten::Failed(_) = unwritten { "aborted-read" } else { "unexpected" };
                inspection.report(kind, at, |text| {
                    let seen = format!("{} was polled at offset {number}", message(text, polled));
                    unwritten.proof(text, at, &seen, "sent")
                });
            }
        }
    }
    entries
}

/// Checks that an offset has one message, and a message one offset.
fn offsets(version_order: &VersionOrder, inspection: &mut Inspection) {
    let says = |text: Text, at, what: String| (at, format!("{what} according to {}", text.who_when(at)));
    for both @ [one, other] in version_order.conflicts() {
        inspection.report("inconsistent-offsets", other.at, |text| {
            let damage = format!("{} has two messages at offset {}", partition(text, one), one.number);
            Proof::by_both(&damage, both.map(|entry| says(text, entry.at, text.show(entry.value))))
        });
    }
    for both @ [one, other] in version_order.copies() {
        inspection.report("duplicate", other.at, |text| {
            let damage = format!("{} has {} twice", partition(text, one), text.show(one.value));
            let offsets = both.map(|copy| says(text, copy.at, format!("at offset {}", copy.number)));
            Proof::by_both(&damage, offsets)
        });
    }
}

/// Compares sends of all producers of which one was acknowledged before the other was invoked.
fn by_time(trace: &Trace, inspection: &mut Inspection) {
    let (text, mut partitions) = (inspection.text, Keyed::<u32, Vec<Numbered>>::new());
    for sent in trace.sends.iter().filter_map(Send::entry) {
        partitions.entry(sent.sequence).push(Numbered::new(text.operations, sent.at, sent.number));
    }
    for (partition, mut offsets) in partitions.into_entries() {
        let what = format!("offsets of partition {}", text.show(ValueId(partition)));
        inspection.check_growth("nonmonotonic-send", NameId::NONE, &what, &mut offsets);
    }
}

/// Compares consecutive messages of a transaction in the same partition.
fn inside_transactions(trace: &Trace, inspection: &mut Inspection) {
    let mut last: FxHashMap<ValueId, Send> = FxHashMap::default();
    for send in trace.sends.iter().filter(|send| send.offset.is_some()) {
        let Some(before) = last.insert(send.partition, *send) else { continue };
        if before.at != send.at || before.offset < send.offset {
            continue;
        }
        inspection.report("nonmonotonic-send", send.at, |text| {
            let (who, partition) = (text.who(send.at), text.show(send.partition));
            let (first, second) = (text.show(before.value), text.show(send.value));
            let damage = format!("messages of a transaction are out of order in partition {partition}");
            let sent = format!("{who} sent {first} before {second}");
            Proof::by(&[send.at], format!("{damage}: {sent}, but {second} has the smaller offset"))
        });
    }
}

fn partition(text: Text, entry: Entry) -> String {
    format!("partition {}", text.show(ValueId(entry.sequence)))
}

/// `message 5 of partition 0`.
fn message(text: Text, entry: Entry) -> String {
    format!("message {} of {}", text.show(entry.value), partition(text, entry))
}

/// The messages of a partition that a consumer was delivered one after another: all between the first and the last one, or
/// an anomaly was reported.
#[derive(Debug, Clone, Copy)]
struct Run {
    first: Entry,
    last: Entry,
    /// The number of consumer steps before the consumer got its partitions.
    assigned: usize,
}

#[derive(Debug, Default)]
struct Consumer {
    is_shared: bool,
    assigned: usize,
    /// The present run of every partition, by number.
    runs: FxHashMap<u32, usize>,
}

/// Checks that a consumer gets the messages of a partition in order, without gaps and repetitions.
fn positions(trace: &Trace, inspection: &mut Inspection) -> Vec<Run> {
    let operations = inspection.text.operations;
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
                    compare(run.last, next, &trace.order, inspection);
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

fn compare(before: Entry, next: Entry, version_order: &VersionOrder, inspection: &mut Inspection) {
    let got = |text: Text| {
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

#[cfg(test)]
mod tests;
