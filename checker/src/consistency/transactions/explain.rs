//! Explains anomalies of single keys, and finds the reasons for dependencies between transactions.
//!
//! The graph does not store reasons, because they would need more memory than everything else. They are looked
//! up again in the micro-operations of the two transactions.

use std::collections::VecDeque;

use history::{Outcome, ValueId};
use rustc_hash::FxHashMap;

use super::log::Log;
use super::phenomenon::{KeyAnomaly, Phenomenon};
use crate::Anomaly;
use crate::cycles::{Dependency, Explain, Link, MicroOp, MicroOperation, Order, Step, Timeline};
use crate::text::{joined, quoted_error, show_value};

/// The maximum number of transactions with a value among which witnesses are searched.
const MAX_ACCESSORS: usize = 300;

/// The maximum number of transactions visited by a search for a path.
const MAX_VISITED: usize = 2000;

/// The maximum number of elements of a list in a drawing, from its end.
const MAX_ELEMENTS: usize = 5;

/// The maximum number of characters of a key in a drawing.
const MAX_KEY_CHARACTERS: usize = 60;

impl Explain for Log<'_> {
    fn timeline(&self) -> &Timeline<'_> {
        &self.timeline
    }

    fn micro_ops(&self, transaction: u32) -> Vec<MicroOp> {
        Log::micro_ops(self, transaction).collect()
    }

    fn link(&self, from: u32, why: Dependency, to: u32) -> Link {
        let (micro_ops, witnesses) = match why {
            Dependency::Process | Dependency::Realtime | Dependency::Junction => (None, None),
            Dependency::Wr => (self.read_from(from, to), None),
            Dependency::Ww | Dependency::WwUnknown | Dependency::WwUnseen => {
                (self.written_after(from, to), None)
            }
            Dependency::Rw if self.is_list => (self.missed(from, to, [ValueId::ABSENT; 2]), None),
            _ => self.inferred(from, why, to).unzip(),
        };
        Link { from, why, to, micro_ops, witnesses: witnesses.flatten() }
    }

    fn reason(&self, link: &Link, [one, other]: [&str; 2], [first, second]: [MicroOp; 2]) -> String {
        let (key, had, then) = (self.key(first.key), self.show(first.value), self.show(second.value));
        match link.why {
            Dependency::Wr => format!("{other} read {had} from {key}, written by {one}"),
            Dependency::WwUnseen => {
                format!("{other} wrote {then} to {key}, which no read contains after {had}, written by {one}")
            }
            Dependency::Ww | Dependency::WwUnknown => {
                format!("{other} wrote {then} to {key} after {one} had written {had}")
            }
            Dependency::Rw if self.is_list => format!("{one} missed {then} in {key}, written by {other}"),
            why => {
                let (did, at) = if why.is_anti() { ("read", "from") } else { ("wrote", "to") };
                let shown = self.shown_by(link, &then);
                format!("{one} {did} {had} {at} {key}, which {other} replaced by {then}{shown}")
            }
        }
    }

    fn describe(&self, micro_op: MicroOp) -> String {
        let (key, value) = (self.key(micro_op.key), self.show(micro_op.value));
        match micro_op.is_write {
            true if self.is_list => format!("append {value} to {key}"),
            true => format!("write {value} to {key}"),
            false => format!("read {value} from {key}"),
        }
    }

    fn micro_operation(&self, micro_op: MicroOp) -> MicroOperation {
        let f = match micro_op.is_write {
            true if self.is_list => "append",
            true => "w",
            false => "r",
        };
        let key = self.key(micro_op.key).chars().take(MAX_KEY_CHARACTERS).collect();
        MicroOperation { f: f.to_owned(), key, value: self.brief(micro_op.value), is_cited: false }
    }
}

impl Log<'_> {
    pub(super) fn key_anomaly(&self, key_anomaly: &KeyAnomaly) -> Anomaly {
        let KeyAnomaly { phenomenon, key, value, transactions } = key_anomaly;
        let (explain, key): (&dyn Explain, _) = (self, self.key(*key));
        let (damage, proof) = self.words(key_anomaly, &key);
        let mut anomaly = if let Some(links) = self.cycle_of(key_anomaly) {
            explain.cycle(&phenomenon.name(), &damage, &links)
        } else {
            let end = self.timeline.end_at_node(transactions[0]);
            let end = end.map_or_else(String::new, |end| format!(" at {end}"));
            explain.anomaly(&phenomenon.name(), &format!("{damage}: {proof}{end}."), transactions)
        };
        if *phenomenon == Phenomenon::IncompatibleOrder {
            let last = self.values().elements(*value).last().copied().unwrap_or(ValueId::ABSENT);
            anomaly.details.push(format!("the shorter read ends with {}", self.show(last)));
        }
        Anomaly { key: Some(key), ..anomaly }
    }

    /// The cycle of two transactions that saw each other's effects in part, and of those between them.
    fn cycle_of(&self, key_anomaly: &KeyAnomaly) -> Option<Vec<Link>> {
        let [first, other] = key_anomaly.transactions[..] else { return None };
        let steps: Vec<Step> = match key_anomaly.phenomenon {
            Phenomenon::LostUpdate => vec![(first, Dependency::Rw), (other, Dependency::Rw)],
            Phenomenon::FracturedRead | Phenomenon::CausalityViolation => {
                let path = self.path(other, first)?;
                let why = |pair: &[u32]| match self.read_from(pair[0], pair[1]) {
                    Some(_) => (pair[0], Dependency::Wr),
                    None => (pair[0], Dependency::Process),
                };
                path.windows(2).map(why).chain([(first, Dependency::Rw)]).collect()
            }
            _ => return None,
        };
        let is_shown = |link: &Link| link.micro_ops.is_some() || link.why == Dependency::Process;
        let mut links = <dyn Explain>::links(self, &steps);
        for link in links.iter_mut().filter(|link| self.is_list && link.why == Dependency::Rw) {
            link.micro_ops = self.missed(link.from, link.to, [key_anomaly.key, key_anomaly.value]);
        }
        links.iter().all(is_shown).then_some(links)
    }

    /// What is wrong, and how the transactions show it.
    fn words(&self, key_anomaly: &KeyAnomaly, key: &str) -> (String, String) {
        let (value, all) = (self.show(key_anomaly.value), &key_anomaly.transactions);
        let [first, other] = [0, all.len() - 1].map(|at| self.timeline.full_name(all[at]));
        let read = |how| format!("a transaction read {value} from key {key}{how}");
        let read_from = |how| (read(how), format!("{first} read it from {other}"));
        let unseen = format!("a transaction did not see {value} in key {key}");
        let missed = |although| (format!("{unseen}, although {although}"), format!("{first} missed {other}"));
        match key_anomaly.phenomenon {
            Phenomenon::AbortedRead => {
                let writer = self.timeline.operations.get(self.timeline.position(all[all.len() - 1]));
                let (damage, proof) = read_from(", although its writer had failed");
                (damage + &quoted_error(&writer), proof)
            }
            Phenomenon::IntermediateRead => read_from(", which its writer had changed itself"),
            Phenomenon::GarbageRead => (read(", which none had written"), first),
            Phenomenon::FutureRead => (read(" before it wrote that"), first),
            Phenomenon::FracturedRead => missed("it saw another write of its writer"),
            Phenomenon::CausalityViolation => missed("one that it depends on had written it"),
            Phenomenon::DirtyUpdate => (
                format!("key {key} was updated on top of {value}, although its writer had failed"),
                format!("{first} after {other}"),
            ),
            Phenomenon::IncompatibleOrder => (
                format!("two reads contradict each other on the order of key {key}"),
                format!("{first} and {other} read lists of which neither is a prefix of the other"),
            ),
            Phenomenon::DuplicateElements => {
                (format!("element {value} is twice in key {key}, but was appended once"), first)
            }
            Phenomenon::CyclicVersions(_) => {
                let place = format!("directly after the element that {other} had appended before it");
                (
                    format!("elements of key {key} are out of order"),
                    format!("{first} read {value}, but not {place}"),
                )
            }
            Phenomenon::LostUpdate => (
                format!("an update of key {key} was lost"),
                format!(
                    "{first} and {other} both found {value}, and each replaced it without seeing the other"
                ),
            ),
            _ => (
                format!("a transaction contradicts its own reads and writes of key {key}"),
                format!("{first} read {value} in the end"),
            ),
        }
    }

    pub(super) fn key(&self, key: ValueId) -> String {
        self.values().str(key).map_or_else(|| self.show(key), str::to_owned)
    }

    pub(super) fn show(&self, value: ValueId) -> String {
        show_value(self.values(), value)
    }

    /// The evidence that a value of a register is the later one.
    fn shown_by(&self, link: &Link, later: &str) -> String {
        let Some(witnesses) = link.witnesses else { return String::new() };
        let [a, b] = witnesses.map(|witness| self.timeline.number(witness));
        if link.why == Dependency::WwCausal {
            let path = self.path(witnesses[0], witnesses[1]).unwrap_or_default();
            let between = path.get(1..path.len().saturating_sub(1)).unwrap_or_default();
            let between = joined(between.iter().map(|transaction| self.timeline.number(*transaction)), ", ");
            let between = if between.is_empty() { between } else { format!(" by way of {between}") };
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
        let had = Vec::from_iter(self.micro_ops(from).filter(|micro_op| micro_op.is_write != why.is_anti()));
        self.writes(to).find_map(|write| {
            let mut of_key = had.iter().filter(|had| had.key == write.key && had.value != write.value);
            of_key.find_map(|had| Some(([*had, write], self.witnesses([*had, write], why, to)?)))
        })
    }

    /// The transactions that show the order of two values of a register; `None` when this dependency has none,
    /// `Some(None)` when it needs no witnesses.
    fn witnesses(&self, pair: [MicroOp; 2], why: Dependency, to: u32) -> Option<Option<[u32; 2]>> {
        let (key, [earlier, later]) = (pair[0].key, pair.map(|micro_op| micro_op.value));
        let has_read = || self.reads(to).any(|read| (read.key, read.value) == (key, earlier));
        if why.order() == Order::Data && (self.is_initial(key, earlier) || has_read()) {
            return Some(None);
        }
        let at = self.keys.iter().position(|name| *name == key)?;
        let accessors = |value: ValueId| {
            let accesses = self.accesses[at].iter().filter(move |access| access.value == value);
            accesses.map(|access| access.transaction()).take(MAX_ACCESSORS)
        };
        if why == Dependency::WwCausal {
            let writer = accessors(earlier).next()?;
            return accessors(later).find(|b| self.path(writer, *b).is_some()).map(|b| Some([writer, b]));
        }
        let shows = |a: u32, b: u32| match why.order() {
            Order::Data => self.read_from(a, b).is_some(),
            Order::Process => a < b && self.timeline.process(a) == self.timeline.process(b),
            Order::Realtime => self.timeline.next_in_time[a as usize] <= b,
        };
        let after = |a: u32| accessors(later).find(|b| *b != a && shows(a, *b));
        accessors(earlier).find_map(|a| Some(Some([a, after(a)?])))
    }

    /// A write of one transaction that another one read, and that read.
    fn read_from(&self, writer: u32, reader: u32) -> Option<[MicroOp; 2]> {
        let wrote: Vec<MicroOp> = self.writes(writer).collect();
        self.reads(reader).find_map(|read| {
            let seen = if self.is_list { self.values().elements(read.value) } else { &[read.value] };
            // The latest element that was read is the most informative.
            let mut writes = seen.iter().rev().map(|&value| MicroOp { is_write: true, value, ..read });
            Some([writes.find(|write| wrote.contains(write))?, read])
        })
    }

    /// A read of a list without an element that another transaction appended, and that append: of a key and an element, if
    /// possible.
    fn missed(&self, reader: u32, writer: u32, [key, element]: [ValueId; 2]) -> Option<[MicroOp; 2]> {
        let reads: Vec<MicroOp> = self.reads(reader).collect();
        let pairs = self.writes(writer).filter_map(|write| {
            let mut of_key = reads.iter().filter(|read| read.key == write.key);
            Some([*of_key.find(|read| !self.values().elements(read.value).contains(&write.value))?, write])
        });
        pairs.min_by_key(|[_, write]| (write.key != key, write.value != element))
    }

    /// Writes of two transactions to the same key, as close to each other as possible.
    fn written_after(&self, earlier: u32, later: u32) -> Option<[MicroOp; 2]> {
        let later: Vec<MicroOp> = self.writes(later).collect();
        let pairs = self.writes(earlier).rev().flat_map(|one| later.iter().map(move |other| [one, *other]));
        let of_one_key = pairs.filter(|[one, other]| one.key == other.key);
        of_one_key.min_by_key(|[one, other]| self.distance(one.key, one.value, other.value))
    }

    /// The distance between two elements in the longest list that was read.
    fn distance(&self, key: ValueId, one: ValueId, other: ValueId) -> usize {
        let Some(at) = self.keys.iter().position(|name| *name == key) else { return usize::MAX };
        let (longest, _) = self.longest_read(at).unwrap_or_default();
        let place = |element: ValueId| longest.iter().position(|other| *other == element);
        match (place(one), place(other)) {
            (Some(one), Some(other)) if one < other => other - one,
            (Some(one), None) => longest.len() - one,
            _ => usize::MAX,
        }
    }

    /// A short form of a value. The end of a list shows what its reader saw and missed.
    fn brief(&self, value: ValueId) -> String {
        let list = self.values().elements(value);
        if !self.is_list || list.len() <= MAX_ELEMENTS {
            return self.show(value);
        }
        let end = &list[list.len() - MAX_ELEMENTS..];
        format!("[…,{}]", joined(end.iter().map(|element| self.show(*element)), ","))
    }

    /// A short path from a transaction to one that had seen it, including both: through reads, and through earlier
    /// transactions of its process.
    fn path(&self, from: u32, to: u32) -> Option<Vec<u32>> {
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
        let writer = |read: MicroOp| {
            let key = self.keys.iter().position(|name| *name == read.key)?;
            let value = if self.is_list { *self.values().elements(read.value).last()? } else { read.value };
            let write =
                self.accesses[key].iter().find(|access| access.is_write() && access.value == value)?;
            Some(write.transaction())
        };
        let of_process = |other: &u32| self.timeline.process(*other) == self.timeline.process(transaction);
        let before =
            (0..transaction).filter(of_process).rfind(|at| self.timeline.outcome(*at) == Outcome::Ok);
        self.reads(transaction).filter_map(writer).filter(|at| *at != transaction).chain(before).collect()
    }
}
