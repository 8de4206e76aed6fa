//! Reads may be stale, but only within a bound.
//!
//! Keys are registers: `write` takes a value that is unique within the key, `read` returns the value, or `null`
//! before the first write. A read must return a value that the key had at some moment between its invocation
//! minus the bound and its completion.
//!
//! * `stale`: the value had been overwritten for longer than the bound when the read was invoked. Another write
//!   certainly came after the one that was read, and had certainly taken effect by then;
//! * `lost`: all final reads of a key are stale;
//! * `unexpected`: a value was read that was never written.
//!
//! A write has taken effect when it is acknowledged, or when its value was read; this includes writes of
//! unknown outcome. Reads may return older values than earlier reads within the bound;
//! [sessions](mod@crate::sessions) check that.

use std::cmp::{max_by_key, min_by_key};
use std::time::Duration;

use history::{History, NameId, Nanos, Operations, ValueId};
use rustc_hash::FxHashMap;

use crate::checks::inspection::{Doubt, Inspection, Proof, Row, doubt_if, inspect};
use crate::checks::writer_index::{PerValue, WriterIndex};
use crate::grouping::Keyed;
use crate::text::{Text, duration};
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
            let row = Row::read(operations, at)?;
            match row.function() {
                "write" => {
                    let is_unique = registers.writers.add(&row, row.key().0, row.input);
                    row.takes(is_unique, "a value that is unique within the key")?;
                    if let Some(done) = operations.ret(at).filter(|_| row.is_ok) {
                        let write = Write { begin: operations.call(at), done, at, shown_by: at };
                        registers.writes.insert((row.key(), row.input), write);
                    }
                }
                "read" => registers.reads.extend(row.is_ok.then_some(at)),
                _ => return Err(row.unknown("register", "`read` and `write`")),
            }
        }
        Ok(registers)
    }

    fn judge(mut self, bound: Nanos, inspection: &mut Inspection) -> Doubt {
        inspection.room_for::<usize>(self.reads.len())?;
        inspection.room_for::<(PerValue, Write, Write)>(self.writes.len())?;
        self.take_observations(inspection);
        let histories = self.by_key();
        inspection.meter.check_time()?;
        let operations = inspection.text.operations;
        let mut stale = FxHashMap::default();
        for at in self.reads.iter().copied() {
            let (key, value) = (operations.key(at), operations.output(at));
            let written = self.writes.get(&(key, value)).copied();
            if written.is_none() && !value.is_absent() {
                continue;
            }
            let Some(writes) = histories.get(&key) else { continue };
            let moment = operations.call(at).saturating_sub(bound);
            if let Some(&(_, newest)) = writes[..writes.partition_point(|(done, _)| *done < moment)].last()
                && written.is_none_or(|written| written.done < newest.begin)
            {
                inspection.report("stale", at, |text| proof(text, at, written, newest).of_key(key));
                stale.insert(at, (written, newest));
            }
        }

        let mut finals = Keyed::<NameId, Vec<usize>>::new();
        for at in self.reads.iter().copied().filter(|at| operations.is_final(*at)) {
            finals.entry(operations.key(at)).push(at);
        }
        for (key, reads) in finals.into_entries() {
            if reads.iter().all(|at| stale.contains_key(at)) {
                let (written, newest) = stale[&reads[0]];
                inspection
                    .report("lost", newest.at, |text| proof(text, reads[0], written, newest).of_key(key));
            }
        }
        doubt_if(self.reads.is_empty(), "no read completed")
    }

    /// Records the effects of writes whose values were read.
    fn take_observations(&mut self, inspection: &mut Inspection) {
        let text = inspection.text;
        for &at in self.reads.iter().filter(|at| !text.operations.output(**at).is_absent()) {
            let (key, value, done) = (text.operations.key(at), text.operations.output(at), text.end(at));
            match self.writers.source(text, key.0, value, at) {
                Ok(writer) => {
                    let seen = Write { begin: text.begin(writer), done, at: writer, shown_by: at };
                    let write = self.writes.entry((key, value)).or_insert(seen);
                    *write = min_by_key(*write, seen, |write| write.done);
                }
                Err(unwritten) => inspection.report("unexpected", at, |text| {
                    let seen = format!("value {} was read", text.show(value));
                    unwritten.proof(text, at, &seen, "written").of_key(key)
                }),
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
                writes[next].1 = max_by_key(writes[next - 1].1, writes[next].1, |write| write.begin);
            }
        }
        histories
    }
}

fn proof(text: Text, read: usize, written: Option<Write>, newest: Write) -> Proof {
    let (old, new) = (text.show(text.operations.output(read)), text.show(text.operations.input(newest.at)));
    let age = duration(text.begin(read) - newest.done);
    let damage = format!("a read returned {old}, which had been replaced by {new} {age} before");
    let shown = if newest.shown_by == newest.at { "acknowledged" } else { "read" };
    let done =
        format!("The write of {new} by {} was {shown} at {}", text.who(newest.at), text.time(newest.done));
    let sentence = format!("{damage}. {done}, and {} began to read at {}", text.who(read), text.began(read));
    let writes = written.into_iter().chain([newest]).flat_map(|write| [write.at, write.shown_by]);
    Proof::by(&Vec::from_iter(writes.chain([read])), sentence)
}

/// A simulated register with stale reads.
#[cfg(test)]
mod tests {
    use history::Outcome;
    use proptest::prelude::*;
    use serde_json::{Value, json};

    use super::*;
    use crate::CheckOutcome;
    use crate::rows::Rows;
    use crate::simulation::cases;

    const BOUND: u64 = 100;
    /// The maximum time between the effect of an operation and its invocation or completion.
    const SLACK: u64 = 25;

    /// The random numbers of one step, which takes 10 ns.
    type Draw = (u8, u8, u8, u8);

    /// Reads return the value that the register had `age` before their effect, or up to [`BOUND`] later.
    fn register(draws: &[Draw], age: u64) -> Rows {
        let mut rows = Rows::default();
        let mut written: Vec<(u64, Value)> = vec![(0, Value::Null)];
        for (step, (kind, amount, before, after)) in draws.iter().enumerate() {
            let now = 1000 + 10 * step as u64;
            let time = (now - u64::from(*before) % SLACK, now + u64::from(*after) % SLACK);
            let process = step as u32;
            if kind % 3 == 0 {
                let (outcome, happens) = [(Outcome::Ok, true), (Outcome::Info, true), (Outcome::Info, false)]
                    [usize::from(amount % 3)];
                rows.push(process, ("write", json!(step)), (outcome, Value::Null), time);
                if happens {
                    written.push((now, json!(step)));
                }
            } else {
                let moment = now - age + u64::from(*amount) % (BOUND - SLACK);
                let held = written
                    .iter()
                    .rfind(|(since, _)| *since <= moment.min(now))
                    .expect("something was there");
                rows.push(process, ("read", Value::Null), (Outcome::Ok, held.1.clone()), time);
            }
        }
        rows
    }

    fn judge(rows: &Rows) -> Finding {
        stale_reads(Duration::from_nanos(BOUND), &rows.history(), &Budget::default()).unwrap()
    }

    proptest! {
        #![proptest_config(cases(2000, 2000))]

        #[test]
        fn reads_within_the_bound_are_valid(draws in proptest::collection::vec(any::<Draw>(), 1..80)) {
            let finding = judge(&register(&draws, BOUND - SLACK));
            prop_assert_ne!(finding.result.outcome, CheckOutcome::Violation, "{:?}", finding);
        }
    }

    #[test]
    fn loss_is_reported_beside_stale_reads() {
        let draws: Vec<Draw> = (0..200).map(|step| (step, 0, 0, 0)).collect();
        let mut rows = register(&draws, BOUND + 4 * 30);
        assert_eq!(judge(&rows).kinds(), "stale");

        rows.last().is_final = true;
        assert_eq!(judge(&rows).kinds(), "stale, lost");
    }

    #[test]
    fn read_beyond_the_bound_is_a_violation() {
        let draws: Vec<Draw> = (0..200).map(|step| (step, 0, 0, 0)).collect();
        assert_eq!(judge(&register(&draws, BOUND)).result.outcome, CheckOutcome::Valid);
        let finding = judge(&register(&draws, BOUND + 4 * 30));
        assert_eq!(finding.anomalies[0].kind, "stale");
    }
}
