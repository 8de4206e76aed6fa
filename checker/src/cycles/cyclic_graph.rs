//! The subgraph of strongly connected components, and views of it with only some dependencies.

use super::components::{BYTES_PER_NODE, Graph, components};
use super::edges::{Arrow, Dependency, bits};
use super::graph::Dependencies;
use crate::grouping::Groups;
use crate::meter::{Limit, Meter, Poller};

/// The approximate memory per node of the subgraph and the search in it, in bytes.
const BYTES_PER_MEMBER: usize = 64;

/// Marks nodes outside the subgraph.
const OUTSIDE: u32 = u32::MAX;

/// All strongly connected components with the edges inside them.
pub(crate) struct CyclicGraph {
    /// The nodes in the whole graph.
    names: Vec<u32>,
    arrows: Groups<Arrow>,
    /// The number of transactions, which are the first nodes of the whole graph.
    transactions: u32,
    /// Accounts for the memory of the subgraph.
    _meter: Meter,
}

impl CyclicGraph {
    /// The components with cycles; `None` when there are none.
    pub(crate) fn of(graph: &Dependencies, meter: &Meter) -> Result<Option<Self>, Limit> {
        let searching = meter.holding((graph.nodes() * BYTES_PER_NODE) as u64)?;
        let found = components(graph, &mut Poller::new(&searching))?;
        if found.all.is_empty() {
            return Ok(None);
        }
        let meter = meter.holding((found.all.len() * BYTES_PER_MEMBER) as u64)?;
        let mut places = vec![OUTSIDE; graph.nodes()];
        (0..).zip(&found.all).for_each(|(place, node)| places[*node as usize] = place);
        let mut arrows = Groups::empty();
        for (number, component) in found.iter().enumerate() {
            let inside = |arrow: Arrow| {
                let head = places[arrow.node() as usize];
                found.range(number).contains(&(head as usize)).then(|| Arrow::new(arrow.dependency(), head))
            };
            for node in component {
                let mut cursor = 0;
                arrows.push(std::iter::from_fn(|| graph.next_arrow(*node, &mut cursor)).filter_map(inside));
            }
        }
        Ok(Some(Self { names: found.all, arrows, transactions: graph.transactions, _meter: meter }))
    }

    /// A view with the edges of the `counted` dependencies only, one bit each. With `apart`, no dependency of
    /// the second set may directly follow one of the first set.
    pub(crate) fn view(&self, counted: u16, apart: Option<[u16; 2]>) -> View<'_> {
        View { cyclic_graph: self, counted: counted | bits(&[Dependency::Junction]), apart }
    }
}

/// The subgraph with some dependencies only.
///
/// With `apart`, every node has two states: it was reached by a dependency of the first set, or it was not.
/// Snapshot isolation, for example, allows a transaction to miss a write of another one, but forbids cycles
/// without two adjacent anti-dependencies.
pub(crate) struct View<'a> {
    cyclic_graph: &'a CyclicGraph,
    /// One bit for each dependency.
    counted: u16,
    apart: Option<[u16; 2]>,
}

impl View<'_> {
    /// Whether a state is that of a transaction.
    pub(crate) fn is_transaction(&self, state: u32) -> bool {
        self.name(state) < self.cyclic_graph.transactions
    }

    /// The node in the whole graph.
    pub(crate) fn name(&self, state: u32) -> u32 {
        self.cyclic_graph.names[self.place(state).0 as usize]
    }

    /// The node in the subgraph, and whether a dependency of the first set led there.
    fn place(&self, state: u32) -> (u32, bool) {
        if self.apart.is_some() { (state / 2, state % 2 == 1) } else { (state, false) }
    }

    /// Whether every path from `state` can also start from `other`, a state of the same node.
    pub(super) fn leads_on(&self, other: u32, state: u32) -> bool {
        let ((there, is_bound), (place, was_bound)) = (self.place(other), self.place(state));
        there == place && is_bound <= was_bound
    }

    /// The edges of a state.
    pub(crate) fn arrows(&self, state: u32) -> impl Iterator<Item = (Dependency, u32)> {
        let mut cursor = 0;
        std::iter::from_fn(move || self.next_arrow(state, &mut cursor))
    }

    /// The next edge of a state; `cursor` starts with 0.
    fn next_arrow(&self, state: u32, cursor: &mut u32) -> Option<(Dependency, u32)> {
        let (place, is_bound) = self.place(state);
        let [first, second] = self.apart.unwrap_or_default();
        for arrow in &self.cyclic_graph.arrows[place as usize][*cursor as usize..] {
            *cursor += 1;
            let dependency = arrow.dependency();
            let bit = bits(&[dependency]);
            if self.counted & bit == 0 || is_bound && second & bit != 0 {
                continue;
            }
            let binds = first & bit != 0 || is_bound && dependency == Dependency::Junction;
            let head = if self.apart.is_some() { 2 * arrow.node() + u32::from(binds) } else { arrow.node() };
            return Some((dependency, head));
        }
        None
    }
}

impl Graph for View<'_> {
    fn nodes(&self) -> usize {
        self.cyclic_graph.names.len() * if self.apart.is_some() { 2 } else { 1 }
    }

    fn next(&self, state: u32, cursor: &mut u32) -> Option<u32> {
        self.next_arrow(state, cursor).map(|(_, head)| head)
    }
}
