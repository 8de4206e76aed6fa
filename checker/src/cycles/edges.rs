//! Dependencies, found key by key.
//!
//! A dependency on many transactions at once ("all later writers of this key") would need a quadratic number of
//! edges. Instead, such an edge leads to a *junction*, a node that is not a transaction and has edges to these
//! transactions.

use super::proof::Order;

/// Why one transaction comes before another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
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
    const ALL: [Self; 15] = [
        Self::Ww,
        Self::WwUnknown,
        Self::WwUnseen,
        Self::WwAtomic,
        Self::WwProcess,
        Self::WwCausal,
        Self::WwRealtime,
        Self::Wr,
        Self::WrLate,
        Self::Rw,
        Self::RwProcess,
        Self::RwRealtime,
        Self::Process,
        Self::Realtime,
        Self::Junction,
    ];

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

/// The maximum number of nodes of a graph.
pub(super) const MAX_NODES: usize = 1 << NODE_BITS;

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
        Dependency::ALL[(self.0 >> NODE_BITS) as usize]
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
        for dependency in Dependency::ALL {
            let arrow = Arrow::new(dependency, MAX_NODES as u32 - 1);
            assert_eq!((arrow.dependency(), arrow.node()), (dependency, MAX_NODES as u32 - 1));
        }
    }
}
