//! Finds the reasons for dependencies between transactions.
//!
//! The graph does not store reasons, because they would need more memory than everything else. They are looked
//! up again in the micro-operations of the two transactions.

use std::collections::VecDeque;

use history::{Outcome, ValueId};
use rustc_hash::FxHashMap;

use super::explain::Explainer;
use super::log::elements;
use crate::cycles::{Dependency, Explain, Link, MicroOp, MicroOperation, Order, Timeline};
use crate::sorting::sort_by_key;

/// The maximum number of transactions with a value among which witnesses are searched.
const MAX_ACCESSORS: usize = 300;

/// The maximum number of transactions visited by a search for a path.
const MAX_VISITED: usize = 2000;

/// The maximum number of elements of a list in a drawing, from its end.
const MAX_ELEMENTS: usize = 5;

/// The maximum number of characters of a key in a drawing.
const MAX_KEY_CHARACTERS: usize = 60;

impl Explain for Explainer<'_> {
    fn timeline(&self) -> &Timeline<'_> {
        &self.log.timeline
    }

    fn micro_ops(&self, transaction: u32) -> Vec<MicroOp> {
        self.log.micro_ops(transaction).collect()
    }

    fn link(&self, from: u32, why: Dependency, to: u32) -> Link {
        let (micro_ops, witnesses) = match why {
            Dependency::Process | Dependency::Realtime | Dependency::Junction => (None, None),
            Dependency::Wr => (self.read_from(from, to), None),
            Dependency::Ww | Dependency::WwUnknown | Dependency::WwUnseen => {
                (self.written_after(from, to), None)
            }
            Dependency::Rw if self.is_list() => (self.missed(from, to, [ValueId::ABSENT; 2]), None),
            _ => self.inferred(from, why, to).unzip(),
        };
        Link { from, why, to, micro_ops, witnesses: witnesses.flatten() }
    }

    fn reason(&self, link: &Link, [first, second]: [MicroOp; 2]) -> String {
        let (one, other) = (self.number(link.from), self.number(link.to));
        let (key, had, then) = (self.key(first.key), self.show(first.value), self.show(second.value));
        match link.why {
            Dependency::Wr => format!("{other} read {had} from {key}, written by {one}"),
            Dependency::WwUnseen => {
                format!("{other} wrote {then} to {key}, which no read contains after {had}, written by {one}")
            }
            Dependency::Ww | Dependency::WwUnknown => {
                format!("{other} wrote {then} to {key} after {one} had written {had}")
            }
            Dependency::Rw if self.is_list() => {
                format!("{one} missed {then} in {key}, written by {other}")
            }
            why => {
                let had = match why.is_anti() {
                    true => format!("read {had} from {key}"),
                    false => format!("wrote {had} to {key}"),
                };
                format!("{one} {had}, which {other} replaced by {then}{}", self.shown_by(link, &then))
            }
        }
    }

    fn describe(&self, micro_op: MicroOp) -> String {
        let (key, value) = (self.key(micro_op.key), self.show(micro_op.value));
        match micro_op.is_write {
            true if self.is_list() => format!("append {value} to {key}"),
            true => format!("write {value} to {key}"),
            false => format!("read {value} from {key}"),
        }
    }

    fn micro_operation(&self, micro_op: MicroOp) -> MicroOperation {
        let f = match micro_op.is_write {
            true if self.is_list() => "append",
            true => "w",
            false => "r",
        };
        let key = self.key(micro_op.key).chars().take(MAX_KEY_CHARACTERS).collect();
        MicroOperation { f: f.to_owned(), key, value: self.brief(micro_op.value), is_cited: false }
    }
}

impl Explainer<'_> {
    /// The evidence that a value of a register is the later one.
    fn shown_by(&self, link: &Link, later: &str) -> String {
        let Some(witnesses) = link.witnesses else { return String::new() };
        let [a, b] = witnesses.map(|witness| self.number(witness));
        if link.why == Dependency::WwCausal {
            let path = self.path(witnesses[0], witnesses[1]).unwrap_or_default();
            let between: Vec<String> = path.iter().map(|transaction| self.number(*transaction)).collect();
            let between = match &between[..] {
                [_, between @ .., _] if !between.is_empty() => format!(" by way of {}", between.join(", ")),
                _ => String::new(),
            };
            return format!(" ({b} had seen {a}{between}, and read {later} here)");
        }
        match link.why.order() {
            Order::Data => format!(" ({b} saw {a} elsewhere, and {later} here)"),
            _ => format!(" ({b} had {later} after {a} had ended)"),
        }
    }

    /// The inferred order of two values of a register, and the witnesses if the two transactions do not show
    /// it.
    fn inferred(&self, from: u32, why: Dependency, to: u32) -> Option<([MicroOp; 2], Option<[u32; 2]>)> {
        let had: Vec<MicroOp> =
            self.log.micro_ops(from).filter(|micro_op| micro_op.is_write != why.is_anti()).collect();
        let writes = self.log.micro_ops(to).filter(|micro_op| micro_op.is_write);
        let pairs = writes.flat_map(|write| {
            let of_key =
                had.iter().filter(move |micro_op| micro_op.key == write.key && micro_op.value != write.value);
            of_key.map(move |micro_op| [*micro_op, write])
        });
        pairs.into_iter().find_map(|pair| Some((pair, self.witnesses(pair, why, to)?)))
    }

    /// The transactions that show the order of two values of a register; `None` when this dependency has none,
    /// `Some(None)` when it needs no witnesses.
    fn witnesses(
        &self,
        [earlier, later]: [MicroOp; 2],
        why: Dependency,
        to: u32,
    ) -> Option<Option<[u32; 2]>> {
        let reads_it = |micro_op: MicroOp| {
            !micro_op.is_write && micro_op.key == earlier.key && micro_op.value == earlier.value
        };
        if why.order() == Order::Data
            && (self.log.is_initial(earlier.key, earlier.value) || self.log.micro_ops(to).any(reads_it))
        {
            return Some(None);
        }
        let at = self.log.keys.iter().position(|name| *name == earlier.key)?;
        let accessors = |value: ValueId| {
            let accesses = self.log.accesses[at].iter().filter(move |access| access.value == value);
            accesses.map(|access| access.transaction()).take(MAX_ACCESSORS)
        };
        if why == Dependency::WwCausal {
            let writer = accessors(earlier.value).next()?;
            return accessors(later.value)
                .find(|b| self.path(writer, *b).is_some())
                .map(|b| Some([writer, b]));
        }
        let shows = |a: u32, b: u32| match why.order() {
            Order::Data => self.read_from(a, b).is_some(),
            Order::Process => a < b && self.log.timeline.process(a) == self.log.timeline.process(b),
            Order::Realtime => self.log.timeline.next_in_time()[a as usize] <= b,
        };
        let after = |a: u32| accessors(later.value).find(|b| *b != a && shows(a, *b));
        accessors(earlier.value).find_map(|a| Some(Some([a, after(a)?])))
    }

    /// A write of one transaction that another one read, and that read.
    pub(super) fn read_from(&self, writer: u32, reader: u32) -> Option<[MicroOp; 2]> {
        let wrote: Vec<MicroOp> = self.log.micro_ops(writer).filter(|micro_op| micro_op.is_write).collect();
        let reads = self.log.micro_ops(reader).filter(|micro_op| !micro_op.is_write);
        let of = |read: MicroOp| {
            let value = [read.value];
            let seen = if self.is_list() { elements(self.log.values(), read.value) } else { &value };
            // The latest element that was read is the most informative.
            let write =
                |value: ValueId| wrote.iter().find(|write| write.key == read.key && write.value == value);
            seen.iter().rev().find_map(|value| Some([*write(*value)?, read]))
        };
        reads.into_iter().find_map(of)
    }

    /// A read of a list without an element that another transaction appended, and that append: of a key and an element, if
    /// possible.
    pub(super) fn missed(
        &self,
        reader: u32,
        writer: u32,
        [key, element]: [ValueId; 2],
    ) -> Option<[MicroOp; 2]> {
        let reads: Vec<MicroOp> = self.log.micro_ops(reader).filter(|micro_op| !micro_op.is_write).collect();
        let misses = |read: &&MicroOp, write: &MicroOp| {
            read.key == write.key && !elements(self.log.values(), read.value).contains(&write.value)
        };
        let writes = self.log.micro_ops(writer).filter(|micro_op| micro_op.is_write);
        let pairs =
            writes.filter_map(|write| Some([*reads.iter().find(|read| misses(read, &write))?, write]));
        pairs.min_by_key(|[_, write]| (write.key != key, write.value != element))
    }

    /// Writes of two transactions to the same key, as close to each other as possible.
    fn written_after(&self, earlier: u32, later: u32) -> Option<[MicroOp; 2]> {
        let later: Vec<MicroOp> = self.log.micro_ops(later).filter(|micro_op| micro_op.is_write).collect();
        let writes = self.log.micro_ops(earlier).rev().filter(|micro_op| micro_op.is_write);
        let pairs = writes.flat_map(|one| {
            let others = later.iter().filter(move |other| other.key == one.key);
            others.map(move |other| [one, *other])
        });
        let mut pairs: Vec<[MicroOp; 2]> = pairs.collect();
        sort_by_key(&mut pairs, |[one, other]| self.distance(one.key, one.value, other.value));
        pairs.first().copied()
    }

    /// The distance between two elements in the longest list that was read.
    fn distance(&self, key: ValueId, one: ValueId, other: ValueId) -> usize {
        let Some(at) = self.log.keys.iter().position(|name| *name == key) else { return usize::MAX };
        let (longest, _) = self.log.longest_read(at).unwrap_or_default();
        let place = |element: ValueId| longest.iter().position(|other| *other == element);
        match (place(one), place(other)) {
            (Some(one), Some(other)) if one < other => other - one,
            (Some(one), None) => longest.len() - one,
            _ => usize::MAX,
        }
    }

    /// A short form of a value. The end of a list shows what its reader saw and missed.
    fn brief(&self, value: ValueId) -> String {
        let list = elements(self.log.values(), value);
        if !self.is_list() || list.len() <= MAX_ELEMENTS {
            return self.show(value);
        }
        let end = &list[list.len() - MAX_ELEMENTS..];
        let end: Vec<String> = end.iter().map(|element| self.show(*element)).collect();
        format!("[…,{}]", end.join(","))
    }

    /// A short path from a transaction to one that had seen it, including both: through reads, and through earlier
    /// transactions of its process.
    pub(super) fn path(&self, from: u32, to: u32) -> Option<Vec<u32>> {
        let mut next = FxHashMap::from_iter([(to, to)]);
        let mut open = VecDeque::from([to]);
        while let Some(transaction) = open.pop_front().filter(|_| next.len() < MAX_VISITED) {
            if transaction == from {
                let follow = |at: &u32| Some(next[at]).filter(|later| later != at);
                return Some(std::iter::successors(Some(from), follow).collect());
            }
            for cause in self.direct_causes(transaction) {
                next.entry(cause).or_insert_with(|| {
                    open.push_back(cause);
                    transaction
                });
            }
        }
        None
    }

    /// The transactions from which a transaction read, and the previous one of its process. Of a list, the last element
    /// shows the version.
    fn direct_causes(&self, transaction: u32) -> Vec<u32> {
        let log = self.log;
        let writer = |read: MicroOp| {
            let key = log.keys.iter().position(|name| *name == read.key)?;
            let list = elements(log.values(), read.value);
            let value = if self.is_list() { *list.last()? } else { read.value };
            let write = log.accesses[key].iter().find(|access| access.is_write() && access.value == value)?;
            Some(write.transaction())
        };
        let reads = log.micro_ops(transaction).filter(|micro_op| !micro_op.is_write);
        let process = log.timeline.process(transaction);
        let is_before = |other: &u32| {
            log.timeline.process(*other) == process && log.timeline.outcome(*other) == Outcome::Ok
        };
        let before = (0..transaction).rev().find(is_before);
        reads.filter_map(writer).filter(|writer| *writer != transaction).chain(before).collect()
    }
}
