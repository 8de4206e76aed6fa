//! The sends and polls of a log, one message after another.

use history::{Operations, Outcome, ValueId};
use rustc_hash::FxHashSet;

use crate::CheckError;
use crate::checks::version_order::Entry;
use crate::checks::writer_index::WriterIndex;
use crate::linearizable::completion;
use crate::linearizable::object::{function, malformed_input, malformed_output, unknown_function};

/// A message that an operation sent, or tried to send.
#[derive(Debug, Clone, Copy)]
pub(super) struct Send {
    /// The position of the operation.
    pub(super) at: usize,
    pub(super) partition: ValueId,
    pub(super) value: ValueId,
    /// The offset of an acknowledged message, if the system returned it.
    pub(super) offset: Option<i64>,
    /// The number of consumer steps before it.
    pub(super) steps_before: usize,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Step {
    /// A message was delivered; the partition is the sequence.
    Polled(Entry),
    /// The position was reset.
    Moved {
        /// The position of the operation.
        at: usize,
        /// Whether partitions can move to other consumers and back at any time.
        is_shared: bool,
    },
    /// A poll of the final phase returned nothing.
    AtEnd {
        /// The position of the operation.
        at: usize,
    },
    /// Another poll of the same transaction. Partitions that are shared can move between two polls.
    PolledAgain {
        /// The position of the operation.
        at: usize,
    },
}

/// All sends and consumer steps, in the order of the history.
#[derive(Debug, Default)]
pub(super) struct Trace {
    pub(super) sends: Vec<Send>,
    pub(super) consumers: Vec<Step>,
    pub(super) writers: WriterIndex,
}

impl Step {
    /// The position of the operation.
    pub(super) fn at(&self) -> usize {
        match self {
            Self::Polled(entry) => entry.at,
            Self::Moved { at, .. } | Self::AtEnd { at } | Self::PolledAgain { at } => *at,
        }
    }
}

impl Send {
    /// The entry of the log that the send shows.
    pub(super) fn entry(&self) -> Option<Entry> {
        self.offset.map(|number| Entry { number, ..self.message() })
    }

    /// The message without its offset.
    pub(super) fn message(&self) -> Entry {
        Entry { sequence: self.partition.0, number: 0, value: self.value, at: self.at }
    }
}

impl Trace {
    pub(super) fn read(operations: &Operations) -> Result<Self, CheckError> {
        let mut trace = Self::default();
        for at in 0..operations.len() {
            completion(operations, at)?;
            let (input, output) = (operations.input(at), operations.output(at));
            match function(operations, at) {
                "send" => trace.send(operations, at, operations.values().list(input), output)?,
                "poll" => trace.poll(operations, at, output)?,
                "txn" => trace.transaction(operations, at)?,
                "assign" | "crash" | "subscribe" if operations.outcome(at) == Outcome::Fail => {}
                "assign" | "crash" => trace.consumers.push(Step::Moved { at, is_shared: false }),
                "subscribe" => trace.consumers.push(Step::Moved { at, is_shared: true }),
                _ => return Err(unknown_function(operations, at, "log", FUNCTIONS)),
            }
        }
        trace.forget_uncommitted(operations);
        Ok(trace)
    }

    /// A producer can get offsets although the outcome is unknown. They count only if the transaction was committed, which a
    /// poll of one of its messages shows, because offsets of aborted messages can be used again.
    fn forget_uncommitted(&mut self, operations: &Operations) {
        let is_open = |send: &Send| operations.outcome(send.at) != Outcome::Ok && send.offset.is_some();
        if !self.sends.iter().any(is_open) {
            return;
        }
        let sender = |polled: Entry| self.writers.of(polled.sequence, polled.value).map(|writer| writer.at);
        let committed: FxHashSet<usize> = self.polled().filter_map(sender).collect();
        // The poll of a message is a better witness of its offset, because it also shows the commit.
        let place = |entry: Entry| (entry.sequence, entry.number, entry.value);
        let polled: FxHashSet<_> = self.polled().map(place).collect();
        for send in self.sends.iter_mut().filter(|send| is_open(send)) {
            let is_polled = send.entry().is_some_and(|entry| polled.contains(&place(entry)));
            send.offset = send.offset.filter(|_| committed.contains(&send.at) && !is_polled);
        }
    }

    /// All delivered messages.
    pub(super) fn polled(&self) -> impl Iterator<Item = Entry> {
        self.consumers.iter().filter_map(|step| match step {
            Step::Polled(entry) => Some(*entry),
            _ => None,
        })
    }

    fn transaction(&mut self, operations: &Operations, at: usize) -> Result<(), CheckError> {
        let values = operations.values();
        let parts =
            values.list(operations.input(at)).ok_or_else(|| malformed_input(operations, at, PARTS))?;
        let is_ok = operations.outcome(at) == Outcome::Ok;
        let seen = values.list(operations.output(at)).filter(|seen| seen.len() == parts.len());
        if is_ok && seen.is_none() {
            return Err(malformed_output(operations, at, "as many results as the transaction has parts"));
        }
        for (position, part) in parts.iter().enumerate() {
            let output = seen.map_or(ValueId::ABSENT, |seen| seen[position]);
            match values.list(*part) {
                Some([function, message @ ..]) if values.str(*function) == Some("send") => {
                    self.send(operations, at, Some(message), output)?;
                }
                Some([function]) if values.str(*function) == Some("poll") => {
                    self.poll(operations, at, output)?
                }
                _ => return Err(malformed_input(operations, at, PARTS)),
            }
        }
        Ok(())
    }

    fn send(
        &mut self,
        operations: &Operations,
        at: usize,
        message: Option<&[ValueId]>,
        output: ValueId,
    ) -> Result<(), CheckError> {
        let Some([partition, value]) = message else { return Err(malformed_input(operations, at, MESSAGE)) };
        let offset = operations.values().integer(output);
        if offset.is_none() && !output.is_absent() && operations.outcome(at) == Outcome::Ok {
            return Err(malformed_output(operations, at, "an offset, or null"));
        }
        if !self.writers.add(operations, partition.0, *value, at) {
            return Err(malformed_input(operations, at, MESSAGE));
        }
        let steps_before = self.consumers.len();
        self.sends.push(Send { at, partition: *partition, value: *value, offset, steps_before });
        Ok(())
    }

    fn poll(&mut self, operations: &Operations, at: usize, output: ValueId) -> Result<(), CheckError> {
        if operations.outcome(at) != Outcome::Ok {
            return Ok(());
        }
        let values = operations.values();
        let malformed = || malformed_output(operations, at, "a list of [partition, offset, value]");
        let messages = values.list(output).ok_or_else(malformed)?;
        if self.consumers.last().is_some_and(|step| step.at() == at) {
            self.consumers.push(Step::PolledAgain { at });
        }
        if messages.is_empty() && operations.is_final(at) {
            self.consumers.push(Step::AtEnd { at });
        }
        for message in messages {
            let Some([partition, offset, value]) = values.list(*message) else { return Err(malformed()) };
            let number = values.integer(*offset).ok_or_else(malformed)?;
            self.consumers.push(Step::Polled(Entry { sequence: partition.0, number, value: *value, at }));
        }
        Ok(())
    }
}

const FUNCTIONS: &str = "`send`, `poll`, `txn`, `assign`, `subscribe` and `crash`";
const MESSAGE: &str = "a partition and a value that is unique within it";
const PARTS: &str = r#"a list of ["send", partition, value] and ["poll"]"#;
