//! The graph of all transactions with their dependencies, the order of processes and of real time.
//!
//! The real-time order has a quadratic number of pairs, so it is not stored. Instead there is a *moment* for
//! every invocation. A moment has edges to its transaction and to the next moment, and an acknowledged
//! transaction has an edge to the first moment after its acknowledgement.
//!
//! Transactions are numbered by the timestamps of their invocations.
//!
//! Dependencies are found key by key. A dependency on many transactions at once ("all later writers of this key")
//! would need a quadratic number of edges. Instead, such an edge leads to a *junction*, a node that is not a
//! transaction and has edges to these transactions.

use history::{Nanos, Operations, Outcome, Process};
use rustc_hash::FxHashMap;

use super::Order;
use crate::grouping::Groups;
use crate::meter::{Limit, Meter};
use crate::text::{Precision, number, who};

/// Why one transaction comes before another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, derive_more::TryFrom)]
#[try_from(repr)]
#[repr(u8)]
pub(crate) enum Dependency {
    /// It wrote the version directly before the other's version.
    Ww,
    /// The same, but the outcome of one of them is unknown: either it was committed, or an uncommitted version
    /// was read.
    WwUnknown,
    /// The same, but the other's version was never read. Only a store that loses no update places it there.
    WwUnseen,
    /// It wrote an earlier version than the other: a transaction that saw its effects read the other's version
    /// instead.
    WwAtomic,
    /// The same, shown by a process that accessed the earlier version first.
    WwProcess,
    /// The same, shown by a transaction that had seen this one through others and read the other's version.
    WwCausal,
    /// The same, shown by real time: the later version was first accessed after an access to the earlier one
    /// had ended.
    WwRealtime,
    /// The other read its version.
    Wr,
    /// The same, but the other had written the key before. That write need not come later; only the commit
    /// does.
    WrLate,
    /// It read the version directly before the other's version.
    Rw,
    /// The same, where the order of operations in a process shows the order of the versions.
    RwProcess,
    /// The same, where real time shows it.
    RwRealtime,
    /// The other is the next transaction of its process.
    Process,
    /// It was acknowledged before the other was invoked.
    Realtime,
    /// An edge from a junction; the reason is that of the edge to the junction.
    Junction,
}

impl Dependency {
    /// Whether the first transaction did not see a write of the second one.
    pub(crate) fn is_anti(self) -> bool {
        matches!(self, Self::Rw | Self::RwProcess | Self::RwRealtime)
    }

    /// The order that the dependency relies on, beside data.
    pub(crate) fn order(self) -> Order {
        use Dependency::{Junction, Rw, Wr, WrLate, Ww, WwAtomic, WwUnknown, WwUnseen};
        match self {
            Ww | WwUnknown | WwUnseen | WwAtomic | Wr | WrLate | Rw | Junction => Order::Data,
            Self::WwProcess | Self::WwCausal | Self::RwProcess | Self::Process => Order::Process,
            Self::WwRealtime | Self::RwRealtime | Self::Realtime => Order::Realtime,
        }
    }
}

/// A set of dependencies, one bit for each.
pub(crate) const fn bits(dependencies: &[Dependency]) -> u16 {
    let (mut all, mut at) = (0, 0);
    while at < dependencies.len() {
        all |= 1 << dependencies[at] as u16;
        at += 1;
    }
    all
}

/// The bits of an arrow for its head; the others hold the dependency.
const NODE_BITS: u32 = 28;

const MAX_NODES: usize = 1 << NODE_BITS;

/// The head of an edge, and its reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Arrow(u32);

impl Arrow {
    pub(super) fn new(dependency: Dependency, node: u32) -> Self {
        debug_assert!((node as usize) < MAX_NODES, "graphs with more nodes are refused");
        Self((dependency as u32) << NODE_BITS | node)
    }

    pub(crate) fn node(self) -> u32 {
        self.0 & (MAX_NODES as u32 - 1)
    }

    pub(crate) fn dependency(self) -> Dependency {
        Dependency::try_from((self.0 >> NODE_BITS) as u8).expect("invariant: made from a dependency")
    }
}

/// Edges in the order in which they were found.
#[derive(Debug, Clone)]
pub(crate) struct Edges {
    /// The number of nodes: first the transactions, then the junctions.
    pub nodes: u32,
    pub all: Vec<(u32, Arrow)>,
}

impl Edges {
    pub(crate) fn new(transactions: usize) -> Self {
        Self { nodes: transactions as u32, all: Vec::new() }
    }

    /// Adds an edge, unless it would lead from a transaction to itself.
    pub(crate) fn add(&mut self, from: u32, dependency: Dependency, to: u32) {
        if from != to {
            self.all.push((from, Arrow::new(dependency, to)));
        }
    }

    /// Adds the edges and junctions that were found later among the same transactions.
    pub(crate) fn followed_by(mut self, later: &Self, transactions: u32) -> Self {
        let junctions = self.nodes - transactions;
        let shift = |node| if node < transactions { 0 } else { junctions };
        self.all
            .extend(later.all.iter().map(|(from, to)| (from + shift(*from), Arrow(to.0 + shift(to.node())))));
        Self { nodes: later.nodes + junctions, ..self }
    }

    pub(crate) fn bytes(&self) -> u64 {
        (self.all.capacity() * size_of::<(u32, Arrow)>()) as u64
    }

    /// Adds junctions with one edge to one member each, linked in the order of the members; returns the first
    /// junction.
    pub(crate) fn chain(&mut self, members: impl Iterator<Item = u32>) -> u32 {
        let first = self.nodes;
        for member in members {
            let junction = self.nodes;
            self.nodes += 1;
            if junction > first {
                self.add(junction - 1, Dependency::Junction, junction);
            }
            self.add(junction, Dependency::Junction, member);
        }
        first
    }
}

/// Adds edges to all members of a list except the source itself.
pub(crate) struct Fan<'a> {
    /// Ascending.
    members: &'a [u32],
    /// The first junctions in ascending and in descending order of the members, created when needed.
    forwards: Option<u32>,
    backwards: Option<u32>,
}

/// Up to this many members get direct edges, because junctions would need more.
const DIRECT: usize = 2;

impl<'a> Fan<'a> {
    /// `members` ascend.
    pub(crate) fn new(members: &'a [u32]) -> Self {
        Self { members, forwards: None, backwards: None }
    }

    pub(crate) fn add(&mut self, edges: &mut Edges, from: u32, dependency: Dependency) {
        if self.members.len() <= DIRECT {
            self.members.iter().for_each(|member| edges.add(from, dependency, *member));
            return;
        }
        let members = self.members;
        let (before, after) = match members.binary_search(&from) {
            Ok(at) => (at, at + 1),
            Err(_) => (0, 0),
        };
        if after < members.len() {
            let first = *self.forwards.get_or_insert_with(|| edges.chain(members.iter().copied()));
            edges.add(from, dependency, first + after as u32);
        }
        if before > 0 {
            let first = *self.backwards.get_or_insert_with(|| edges.chain(members.iter().rev().copied()));
            edges.add(from, dependency, first + (members.len() - before) as u32);
        }
    }
}

/// No transaction.
const NONE: u32 = u32::MAX;

/// The nodes are the transactions, the junctions and the moments, in this order.
pub(crate) struct Dependencies<'a> {
    pub(super) transactions: u32,
    /// The node of the first moment.
    moments: u32,
    /// The edges of each transaction and junction.
    arrows: Groups<Arrow>,
    /// The next transaction of the same process, or [`NONE`].
    next_of_process: Vec<u32>,
    /// The first transaction that was invoked after this one was acknowledged.
    next_in_time: &'a [u32],
}

impl<'a> Dependencies<'a> {
    pub(crate) fn new(timeline: &'a Timeline, edges: Edges, meter: &mut Meter) -> Result<Self, Limit> {
        let (transactions, moments) = (timeline.len(), edges.nodes as usize);
        if moments + transactions > MAX_NODES || edges.all.len() > u32::MAX as usize {
            return Err(Limit::Memory);
        }
        let of_edges = edges.all.len() * size_of::<Arrow>() + moments * size_of::<u32>();
        meter.hold((of_edges + transactions * size_of::<u32>()) as u64)?;
        let arrows = Groups::new(moments, edges.all.iter().copied());
        drop(edges);
        let (transactions, moments) = (transactions as u32, moments as u32);
        let (next_of_process, next_in_time) = (next_of_process(timeline), &timeline.next_in_time);
        Ok(Self { transactions, moments, arrows, next_of_process, next_in_time })
    }

    /// The edges of a transaction or a junction, without process and real-time order.
    pub(crate) fn arrows(&self, node: u32) -> &[Arrow] {
        &self.arrows[node as usize]
    }

    pub(crate) fn next_of_process(&self, transaction: u32) -> Option<u32> {
        Some(self.next_of_process[transaction as usize]).filter(|next| *next != NONE)
    }

    pub(super) fn nodes(&self) -> usize {
        (self.moments + self.transactions) as usize
    }

    /// The edges of any node: the stored ones, then those of process and real-time order.
    #[inline(always)]
    pub(super) fn all_arrows(&self, node: u32) -> impl Iterator<Item = Arrow> {
        let to_moment = |why, of: u32| (of < self.transactions).then(|| Arrow::new(why, self.moments + of));
        let (stored, first, second) = match node.checked_sub(self.moments) {
            Some(transaction) => {
                let own = Arrow::new(Dependency::Junction, transaction);
                (&[][..], to_moment(Dependency::Junction, transaction + 1), Some(own))
            }
            None if node >= self.transactions => (self.arrows(node), None, None),
            None => {
                let of_process = self.next_of_process(node).map(|next| Arrow::new(Dependency::Process, next));
                let in_time = to_moment(Dependency::Realtime, self.next_in_time[node as usize]);
                (self.arrows(node), of_process, in_time)
            }
        };
        stored.iter().copied().chain(first).chain(second)
    }
}

/// For every transaction the next one of its process that did not fail.
fn next_of_process(timeline: &Timeline) -> Vec<u32> {
    // A process ends with a transaction of unknown outcome.
    let mut latest: FxHashMap<Process, u32> = FxHashMap::default();
    let mut next = vec![NONE; timeline.len()];
    for transaction in (0..timeline.len() as u32).filter(|transaction| !timeline.has_failed(*transaction)) {
        if let Some(before) = latest.get(&timeline.process(transaction)) {
            next[*before as usize] = transaction;
        }
        if timeline.outcome(transaction) == Outcome::Ok {
            latest.insert(timeline.process(transaction), transaction);
        }
    }
    next
}

/// Some operations of a history, sorted by their invocations.
pub(crate) struct Timeline<'a> {
    pub(crate) operations: &'a Operations,
    /// The position of each transaction in the history.
    positions: Vec<u32>,
    /// For every transaction the first one that was invoked after its acknowledgement, or [`Self::len`].
    pub(crate) next_in_time: Vec<u32>,
}

impl<'a> Timeline<'a> {
    /// Takes positions in the order of [`by_invocation`]; some may be missing.
    pub(crate) fn new(operations: &'a Operations, positions: Vec<u32>) -> Self {
        let next_in_time = next_in_time(operations, &positions);
        Self { operations, positions, next_in_time }
    }

    /// The number of transactions.
    pub(crate) fn len(&self) -> usize {
        self.positions.len()
    }

    /// The position of a transaction in the history.
    pub(crate) fn position(&self, transaction: u32) -> usize {
        self.positions[transaction as usize] as usize
    }

    pub(crate) fn outcome(&self, transaction: u32) -> Outcome {
        self.operations.outcome(self.position(transaction))
    }

    pub(crate) fn has_failed(&self, transaction: u32) -> bool {
        self.outcome(transaction) == Outcome::Fail
    }

    pub(crate) fn process(&self, transaction: u32) -> Process {
        self.operations.process(self.position(transaction))
    }

    pub(crate) fn index(&self, transaction: u32) -> u64 {
        self.operations.index(self.position(transaction))
    }

    /// The name of a transaction with its process: `#12 by process 3 (via n1)`.
    pub(crate) fn full_name(&self, transaction: u32) -> String {
        let row = self.operations.get(self.position(transaction));
        if row.is_assumed() { number(&row) } else { format!("{} by {}", number(&row), who(&row)) }
    }

    /// When a transaction ended, if the history says through which node it was executed.
    pub(crate) fn end_at_node(&self, transaction: u32) -> Option<String> {
        let row = self.operations.get(self.position(transaction));
        let end = row.ret.filter(|_| row.node.is_some())?;
        Some(Precision::of([]).show(end))
    }

    /// The time when the first was acknowledged, and the time when the second was invoked.
    pub(super) fn between(&self, first: u32, second: u32) -> [Nanos; 2] {
        let end = self.operations.ret(self.position(first)).unwrap_or_default();
        [end, self.operations.call(self.position(second))]
    }

    /// The name of a transaction: `#12`.
    pub(crate) fn number(&self, transaction: u32) -> String {
        number(&self.operations.get(self.position(transaction)))
    }
}

/// For every transaction the first one that was invoked after its acknowledgement.
fn next_in_time(operations: &Operations, positions: &[u32]) -> Vec<u32> {
    let next = |(transaction, position): (usize, &u32)| {
        let end = match operations.ret(*position as usize) {
            Some(end) if operations.outcome(*position as usize) == Outcome::Ok => end,
            _ => return positions.len() as u32,
        };
        let later = &positions[transaction..];
        let is_concurrent = |position: &u32| operations.call(*position as usize) <= end;
        // Most transactions overlap with few others, so the search starts nearby and doubles its steps.
        let mut far = 1;
        while later.get(far).is_some_and(is_concurrent) {
            far *= 2;
        }
        let (near, far) = (far / 2, far.min(later.len()));
        (transaction + near + later[near..far].partition_point(is_concurrent)) as u32
    };
    positions.iter().enumerate().map(next).collect()
}

/// The positions of operations, sorted by the timestamps of their invocations, which may differ from the order
/// of the file.
pub(crate) fn by_invocation(operations: &Operations) -> Vec<u32> {
    let len = u32::try_from(operations.len()).expect("invariant: fewer than 2^31 operations in a history");
    let mut positions: Vec<u32> = (0..len).collect();
    if !positions.is_sorted_by_key(|at| operations.call(*at as usize)) {
        positions.sort_by_cached_key(|&at| operations.call(at as usize).0);
    }
    positions
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// The transactions that can be reached through junctions.
    fn reached(edges: &Edges, transactions: u32, from: u32) -> BTreeSet<u32> {
        let heads = edges.all.iter().filter(|(tail, _)| *tail == from).map(|(_, arrow)| arrow.node());
        let behind =
            |head| if head < transactions { [head].into() } else { reached(edges, transactions, head) };
        heads.flat_map(behind).collect()
    }

    #[test]
    fn fan_reaches_all_members_except_its_source() {
        for size in 0..6 {
            let members: Vec<u32> = (0..size).map(|at| 2 * at + 1).collect();
            let mut edges = Edges::new(12);
            let mut fan = Fan::new(&members);
            (0..12).for_each(|from| fan.add(&mut edges, from, Dependency::Rw));
            for from in 0..12 {
                let others = members.iter().copied().filter(|member| *member != from).collect();
                assert_eq!(reached(&edges, 12, from), others, "{size} members, from {from}");
            }
            assert!(edges.all.len() <= 12 * 2 + 4 * members.len());
        }
    }

    #[test]
    fn arrow_keeps_head_and_reason() {
        for dependency in (0..=u8::MAX).flat_map(Dependency::try_from) {
            let arrow = Arrow::new(dependency, MAX_NODES as u32 - 1);
            assert_eq!((arrow.dependency(), arrow.node()), (dependency, MAX_NODES as u32 - 1));
        }
    }
}
