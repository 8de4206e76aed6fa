//! Reads may be stale, but only within a bound.
//!
//! Keys are registers: `write` takes a value that is unique within the key, `read` returns the value, or `null`
//! before the first write. A read must return a value that the key had at some moment between its invocation
//! minus the bound and its completion.
//!
//! * `stale`: the value had been overwritten for longer than the bound when the read was invoked. Another write
//!   certainly came after the one that was read, and had certainly taken effect by then;
//! * `unexpected`: a value was read that was never written.
//!
//! A write has taken effect when it is acknowledged, or when its value was read; this includes writes of
//! unknown outcome. Reads may return older values than earlier reads within the bound;
//! [sessions](mod@crate::sessions) check that.

use std::time::Duration;

use history::{History, NameId, Nanos, Operations, ValueId};
use rustc_hash::FxHashMap;

use crate::checks::inspection::{Inspection, Proof, inspect};
use crate::checks::writer_index::{PerValue, WriterIndex};
use crate::linearizable::completion;
use crate::linearizable::object::{function, malformed_input, unknown_function};
use crate::meter::Limit;
use crate::text::duration;
use crate::{Budget, CheckError, Finding};

/// Checks that no read is staler than a bound.
///
/// # Errors
/// When an operation is neither a `read` nor a `write`, or a value is written twice to a key.
pub fn stale_reads(bound: Duration, history: &History, budget: &Budget) -> Result<Finding, CheckError> {
    let registers = Registers::read(&history.operations)?;
    Ok(inspect("stale-reads", history, budget, |inspection| registers.judge(Nanos::from(bound), inspection)))
}

/// When a write was invoked, and when it had certainly taken effect.
#[derive(Debug, Clone, Copy)]
struct Write {
    begin: Nanos,
    done: Nanos,
    /// The position of the write, and of the operation that shows its effect.
    at: usize,
    shown_by: usize,
}

#[derive(Debug, Default)]
struct Registers {
    writers: WriterIndex,
    writes: FxHashMap<(NameId, ValueId), Write>,
    /// The positions of completed reads.
    reads: Vec<usize>,
}

impl Registers {
    fn read(operations: &Operations) -> Result<Self, CheckError> {
        let mut registers = Self::default();
        for at in 0..operations.len() {
            let end = completion(operations, at)?;
            let (key, value) = (operations.key(at), operations.input(at));
            match function(operations, at) {
                "write" => {
                    if !registers.writers.add(operations, key.0, value, at) {
                        return Err(malformed_input(operations, at, "a value that is unique within the key"));
                    }
                    if let Some(done) = end {
                        let write = Write { begin: operations.call(at), done, at, shown_by: at };
                        registers.writes.insert((key, value), write);
                    }
                }
                "read" => registers.reads.extend(end.map(|_| at)),
                _ => return Err(unknown_function(operations, at, "register", "`read` and `write`")),
            }
        }
        Ok(registers)
    }

    fn judge(mut self, bound: Nanos, inspection: &mut Inspection<'_>) -> Result<Option<String>, Limit> {
        inspection.room_for::<usize>(self.reads.len())?;
        inspection.room_for::<(PerValue, Write, Write)>(self.writes.len())?;
        self.take_observations(inspection);
        let histories = self.by_key();
        inspection.room_for::<()>(0)?;
        let operations = inspection.operations();
        for at in self.reads.iter().copied() {
            let (key, value) = (operations.key(at), operations.output(at));
            let written = self.writes.get(&(key, value)).copied();
            if written.is_none() && !value.is_absent() {
                continue;
            }
            let Some(moment) = operations.call(at).0.checked_sub(bound.0).map(Nanos) else { continue };
            let newest = histories.get(&key).and_then(|writes| newest_before(writes, moment));
            if let Some(newest) =
                newest.filter(|newest| written.is_none_or(|written| written.done < newest.begin))
            {
                report(at, written, newest, inspection);
            }
        }
        Ok(self.reads.is_empty().then(|| "no read completed".to_owned()))
    }

    /// Records the effects of writes whose values were read.
    fn take_observations(&mut self, inspection: &mut Inspection<'_>) {
        let (operations, text) = (inspection.operations(), inspection.text);
        for at in self.reads.iter().copied() {
            let (key, value, end) = (operations.key(at), operations.output(at), text.end(at));
            if value.is_absent() {
                continue;
            }
            if let Some(unwritten) = self.writers.unwritten(operations, key.0, value, end) {
                inspection.report("unexpected", at, |text| {
                    let seen = format!("value {} was read", text.show(value));
                    unwritten.proof(text, at, &seen, "written").of_key(key)
                });
                continue;
            }
            let writer = self.writers.of(key.0, value).expect("invariant: the value was written");
            let seen = Write { begin: operations.call(writer.at), done: end, at: writer.at, shown_by: at };
            let write = self.writes.entry((key, value)).or_insert(seen);
            if end < write.done {
                *write = seen;
            }
        }
    }

    /// The writes of every key by the time of their effect; each entry contains the latest invoked write up to
    /// then.
    fn by_key(&self) -> FxHashMap<NameId, Vec<(Nanos, Write)>> {
        let mut histories: FxHashMap<NameId, Vec<(Nanos, Write)>> = FxHashMap::default();
        for ((key, _), write) in &self.writes {
            histories.entry(*key).or_default().push((write.done, *write));
        }
        for writes in histories.values_mut() {
            writes.sort_unstable_by_key(|(done, write)| (*done, write.at));
            for next in 1..writes.len() {
                let newest = writes[next - 1].1;
                if writes[next].1.begin < newest.begin {
                    writes[next].1 = newest;
                }
            }
        }
        histories
    }
}

/// The latest invoked write among those that had taken effect before a moment.
fn newest_before(writes: &[(Nanos, Write)], moment: Nanos) -> Option<Write> {
    let done = writes.partition_point(|(done, _)| *done < moment);
    writes[..done].last().map(|(_, newest)| *newest)
}

fn report(read: usize, written: Option<Write>, newest: Write, inspection: &mut Inspection<'_>) {
    let operations = inspection.operations();
    inspection.report("stale", read, |text| {
        let (old, new) = (text.show(operations.output(read)), text.show(operations.input(newest.at)));
        let age = duration(text.begin(read) - newest.done);
        let shown = if newest.shown_by == newest.at { "acknowledged" } else { "read" };
        let sentence = format!(
            "a read returned {old}, which had been replaced by {new} {age} before. The write of {new} by {} was {shown} at {}, \
             and {} began to read at {}",
            text.who(newest.at),
            text.time(newest.done),
            text.who(read),
            text.began(read)
        );
        let proof: Vec<usize> =
            written.into_iter().chain([newest]).flat_map(|w| [w.at, w.shown_by]).chain([read]).collect();
        Proof::by(&proof, sentence).of_key(operations.key(read))
    });
}

#[cfg(test)]
mod tests;
