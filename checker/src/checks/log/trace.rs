//! The sends and polls of a log, one message after another.

use history::{Operations, Outcome, ValueId};
use rustc_hash::FxHashSet;

use crate::CheckError;
use crate::checks::row::Row;
use crate::checks::version_order::{Entry, VersionOrder};
use crate::checks::writer_index::WriterIndex;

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

/// What a consumer did in the operation at the position `at`.
#[derive(Debug, Clone, Copy)]
pub(super) enum Step {
    /// A message was delivered; the partition is the sequence.
    Polled(Entry),
    /// The position was reset. Shared partitions can move to other consumers and back at any time.
    Moved { at: usize, is_shared: bool },
    /// A poll of the final phase returned nothing.
    AtEnd { at: usize },
    /// Another poll of the same transaction. Partitions that are shared can move between two polls.
    PolledAgain { at: usize },
}

/// All sends and consumer steps, in the order of the history.
#[derive(Debug, Default)]
pub(super) struct Trace {
    pub(super) sends: Vec<Send>,
    pub(super) consumers: Vec<Step>,
    pub(super) writers: WriterIndex,
    /// The known offsets. The check adds them, because it reports those that are left out.
    pub(super) order: VersionOrder,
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
            let row = Row::read(operations, at)?;
            match row.function {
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
    pub(super) fn sender(&self, message: &Entry) -> Option<usize> {
        self.writers.of(message.sequence, message.value)
    }

    /// The messages of an operation.
    pub(super) fn sent_by(&self, at: usize) -> impl Iterator<Item = &Send> {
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

    /// All delivered messages.
    pub(super) fn polled(&self) -> impl Iterator<Item = Entry> {
        self.consumers.iter().filter_map(|step| match step {
            Step::Polled(entry) => Some(*entry),
            _ => None,
        })
    }
}

const FUNCTIONS: &str = "`send`, `poll`, `txn`, `assign`, `subscribe` and `crash`";
const MESSAGE: &str = "a partition and a value that is unique within it";
const PARTS: &str = r#"a list of ["send", partition, value] and ["poll"]"#;
