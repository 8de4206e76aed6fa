//! The accesses of all transactions in columns, by key.
//!
//! Failed transactions are included, because others may have read their writes. Reads are known of completed
//! transactions only; of all others only the writes are known.

use history::{NameId, Operations, Outcome, ValueId, Values};
use rustc_hash::FxHashMap;

use super::phenomenon::{KeyAnomalies, Phenomenon};
use crate::cycles::{MicroOp, Timeline, by_invocation};
use crate::grouping::{Groups, Keyed};
use crate::linearizable::object::{function, malformed_input, malformed_output, unknown_function};
use crate::meter::{Limit, Meter};
use crate::{CheckError, Spec};

const WRITE_BIT: u32 = 1 << 31;

/// A read or a write of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Access {
    owner: u32,
    /// The element that was appended, or the value that was written or read.
    pub value: ValueId,
}

impl Access {
    pub(super) fn transaction(self) -> u32 {
        self.owner & !WRITE_BIT
    }

    pub(super) fn is_write(self) -> bool {
        self.owner & WRITE_BIT != 0
    }
}

pub(super) struct Log<'a> {
    /// Whether the keys are lists, or registers.
    pub is_list: bool,
    pub timeline: Timeline<'a>,
    pub keys: Vec<ValueId>,
    /// Those of each key, sorted by transaction, then by the order within the transaction.
    pub accesses: Groups<Access>,
    /// Keys with an initial value, and that value.
    initial: FxHashMap<ValueId, ValueId>,
}

impl<'a> Log<'a> {
    /// Reads a history. Contradictions within a transaction are reported as anomalies of the key.
    ///
    /// # Errors
    /// When an operation is not a transaction of the model. `Ok(Err(_))` when the budget is exhausted.
    pub(super) fn read(
        spec: Spec,
        operations: &'a Operations,
        key_anomalies: &mut KeyAnomalies,
        meter: &mut Meter,
    ) -> Result<Result<Self, Limit>, CheckError> {
        let positions = by_invocation(operations);
        let mut reader = Reader {
            spec,
            operations,
            key_anomalies,
            keys: Keyed::new(),
            accesses: Vec::new(),
            initial: FxHashMap::default(),
            transaction: operations.names().find("txn"),
            read: operations.values().find_str("r"),
            write: operations.values().find_str(if spec == Spec::ListAppend { "append" } else { "w" }),
        };
        for (transaction, position) in positions.iter().enumerate() {
            reader.transaction(transaction as u32, *position as usize)?;
        }
        let Reader { keys: Keyed { keys, .. }, accesses, initial, .. } = reader;
        let of_positions = 2 * positions.len() * size_of::<u32>();
        let bytes = of_positions + keys.len() * size_of::<u32>() + size_of_val(&accesses[..]) * 2 / 3;
        let by_key = meter.hold(bytes as u64).and_then(|()| meter.holding(size_of_val(&accesses[..]) as u64));
        Ok(by_key.map(|_reading| {
            let accesses = Groups::new(keys.len(), accesses.iter().copied());
            let timeline = Timeline::new(operations, positions);
            Self { is_list: spec == Spec::ListAppend, timeline, keys, accesses, initial }
        }))
    }

    /// The log of some transactions only. `members` are their numbers, ascending; `numbers` maps every
    /// transaction to its new number, or to one that no member has.
    pub(super) fn part(&self, members: &[u32], numbers: &[u32]) -> Self {
        let positions = members.iter().map(|member| self.timeline.position(*member) as u32).collect();
        let timeline = Timeline::new(self.timeline.operations, positions);
        let renumbered = |access: &Access| {
            let number = numbers[access.transaction() as usize];
            let owner = number | access.owner & WRITE_BIT;
            ((number as usize) < members.len()).then_some(Access { owner, ..*access })
        };
        let (mut keys, mut accesses) = (Vec::new(), Groups::empty());
        for (key, all) in self.keys.iter().zip(self.accesses.iter()) {
            let mut kept = all.iter().filter_map(renumbered).peekable();
            if kept.peek().is_some() {
                keys.push(*key);
                accesses.push(kept);
            }
        }
        Self { timeline, keys, accesses, initial: self.initial.clone(), ..*self }
    }

    pub(super) fn values(&self) -> &Values {
        self.timeline.operations.values()
    }

    /// Whether a key had this value before the first transaction. Most keys are initially empty.
    pub(super) fn is_initial(&self, key: ValueId, value: ValueId) -> bool {
        self.initial.get(&key).map_or(value.is_absent(), |initial| *initial == value)
    }

    /// The longest list that was read from a key, and the first transaction that read such a list.
    pub(super) fn longest_read(&self, key: usize) -> Option<(&'a [ValueId], u32)> {
        let values = self.timeline.operations.values();
        let reads = self.accesses[key].iter().rev().filter(|access| !access.is_write());
        reads.map(|read| (values.elements(read.value), read.transaction())).max_by_key(|(list, _)| list.len())
    }

    /// The known micro-operations of a transaction, in order.
    pub(super) fn micro_ops(&self, transaction: u32) -> impl DoubleEndedIterator<Item = MicroOp> + 'a {
        let (operations, at) = (self.timeline.operations, self.timeline.position(transaction));
        let is_observed = operations.outcome(at) == Outcome::Ok && !operations.output(at).is_absent();
        let list = if is_observed { operations.output(at) } else { operations.input(at) };
        let values = operations.values();
        values.elements(list).iter().filter_map(move |micro| match values.elements(*micro) {
            [function, key, value] => {
                let is_write = values.str(*function) != Some("r");
                (is_write || is_observed).then_some(MicroOp { is_write, key: *key, value: *value })
            }
            _ => None,
        })
    }

    pub(super) fn reads(&self, transaction: u32) -> impl Iterator<Item = MicroOp> + 'a {
        self.micro_ops(transaction).filter(|micro_op| !micro_op.is_write)
    }

    pub(super) fn writes(&self, transaction: u32) -> impl DoubleEndedIterator<Item = MicroOp> + 'a {
        self.micro_ops(transaction).filter(|micro_op| micro_op.is_write)
    }

    /// The last value that a transaction wrote to a key; absent when it wrote none.
    pub(super) fn written_to(&self, key: usize, transaction: u32) -> ValueId {
        let last = self.accesses[key].iter().rfind(|access| access.owner == transaction | WRITE_BIT);
        last.map_or(ValueId::ABSENT, |access| access.value)
    }
}

/// Reads transactions one after another.
struct Reader<'a> {
    spec: Spec,
    operations: &'a Operations,
    key_anomalies: &'a mut KeyAnomalies,
    /// For each key the number of all accesses up to its last one.
    keys: Keyed<ValueId, usize>,
    accesses: Vec<(u32, Access)>,
    initial: FxHashMap<ValueId, ValueId>,
    /// The ids of the names of transactions, reads and writes, if the history contains them.
    transaction: Option<NameId>,
    read: Option<ValueId>,
    write: Option<ValueId>,
}

impl Reader<'_> {
    fn transaction(&mut self, transaction: u32, at: usize) -> Result<(), CheckError> {
        let operations = self.operations;
        if Some(operations.function(at)) != self.transaction {
            if self.spec == Spec::RwRegister && function(operations, at) == "initial" {
                self.begin_with(operations.input(at));
                return Ok(());
            }
            return Err(unknown_function(operations, at, self.spec.name(), "txn"));
        }
        let is_ok = operations.outcome(at) == Outcome::Ok;
        if is_ok && !operations.output(at).is_absent() {
            let done = self.micro_operations(transaction, operations.output(at), true);
            return done.ok_or_else(|| malformed_output(operations, at, self.expected()));
        }
        // There is no output, which is correct for transactions without reads.
        let done = self.micro_operations(transaction, operations.input(at), false);
        done.ok_or_else(|| malformed_input(operations, at, self.expected()))
    }

    /// Records the initial values of keys (see `history::import::write_initial_values`).
    fn begin_with(&mut self, writes: ValueId) {
        let values = self.operations.values();
        for write in values.elements(writes) {
            if let [_, key, value] = values.elements(*write) {
                self.initial.insert(*key, *value);
            }
        }
    }

    fn expected(&self) -> &'static str {
        match self.spec {
            Spec::ListAppend => "a list of [\"append\", key, element] and [\"r\", key, list or null]",
            _ => "a list of [\"w\", key, value] and [\"r\", key, value or null]",
        }
    }

    /// Records a list of micro-operations; `None` if it is malformed.
    fn micro_operations(&mut self, transaction: u32, list: ValueId, with_reads: bool) -> Option<()> {
        let values = self.operations.values();
        let first = self.accesses.len();
        for micro in values.list(list)? {
            let Some([function, key, value]) = values.list(*micro) else { return None };
            let is_write = Some(*function) == self.write;
            if !is_write && Some(*function) != self.read {
                return None;
            }
            if !is_write && !with_reads {
                continue;
            }
            if !is_write && self.spec == Spec::ListAppend && !value.is_absent() {
                values.list(*value)?;
            }
            let number = self.keys.number(*key);
            let end = std::mem::replace(&mut self.keys.values[number as usize], self.accesses.len() + 1);
            if !is_write && end > first && !self.agrees(number, &self.accesses[first..end], *value) {
                self.key_anomalies.add(Phenomenon::Internal, *key, *value, &[transaction]);
            }
            let owner = if is_write { transaction | WRITE_BIT } else { transaction };
            self.accesses.push((number, Access { owner, value: *value }));
        }
        Some(())
    }

    /// Whether a read returns what the transaction itself had read or written before.
    fn agrees(&self, key: u32, earlier: &[(u32, Access)], value: ValueId) -> bool {
        let mut of_key = earlier.iter().rev().filter(|(other, _)| *other == key).map(|(_, access)| access);
        if self.spec != Spec::ListAppend {
            return of_key.next().is_none_or(|last| last.value == value);
        }
        let values = self.operations.values();
        let mut rest = values.elements(value);
        for access in of_key {
            match rest.split_last() {
                _ if !access.is_write() => return rest == values.elements(access.value),
                Some((last, before)) if *last == access.value => rest = before,
                _ => return false,
            }
        }
        true
    }
}

/// Replaces `writes` by the written values and the places of their accesses, sorted.
pub(super) fn list_writes(accesses: &[Access], writes: &mut Vec<(ValueId, u32)>) {
    writes.clear();
    let all = accesses.iter().enumerate().filter(|(_, access)| access.is_write());
    writes.extend(all.map(|(at, access)| (access.value, at as u32)));
    writes.sort_unstable();
}
