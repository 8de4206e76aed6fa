//! The subgraph of strongly connected components, views of it with only some dependencies, and searches for short cycles
//! and paths.

use std::collections::VecDeque;
use std::hash::Hash;
use std::iter::{Rev, successors};
use std::vec::IntoIter;

use internal::lists::Order;
use rustc_hash::{FxHashMap, FxHashSet};

use super::components::{BYTES_PER_NODE, components};
use super::graph::{Arrow, Dependencies, Dependency, bits};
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
        let heads = |node| graph.all_arrows(node).map(Arrow::node);
        let found = components(graph.nodes(), heads, &mut Poller::new(&searching))?;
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
            component.iter().for_each(|node| arrows.push(graph.all_arrows(*node).filter_map(inside)));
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
    pub(crate) fn states(&self) -> usize {
        self.cyclic_graph.names.len() * if self.apart.is_some() { 2 } else { 1 }
    }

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
    fn leads_on(&self, other: u32, state: u32) -> bool {
        let ((there, is_bound), (place, was_bound)) = (self.place(other), self.place(state));
        there == place && is_bound <= was_bound
    }

    /// The edges of a state.
    pub(crate) fn arrows(&self, state: u32) -> impl Iterator<Item = (Dependency, u32)> {
        let (place, is_bound) = self.place(state);
        let [first, second] = self.apart.unwrap_or_default();
        let counted = if is_bound { self.counted & !second } else { self.counted };
        let all = self.cyclic_graph.arrows[place as usize].iter();
        all.filter(move |arrow| counted & bits(&[arrow.dependency()]) != 0).map(move |arrow| {
            let dependency = arrow.dependency();
            let binds = first & bits(&[dependency]) != 0 || is_bound && dependency == Dependency::Junction;
            let head = if self.apart.is_some() { 2 * arrow.node() + u32::from(binds) } else { arrow.node() };
            (dependency, head)
        })
    }
}

/// The maximum number of transactions from which shorter cycles are searched.
const MAX_ROOTS: usize = 64;

/// The maximum number of states visited by these searches together.
const MAX_VISITED: usize = 1 << 20;

/// A transaction, and why it comes before the next one of its cycle.
pub(crate) type Step = (u32, Dependency);

/// The edges of a shortest path between two nodes of any graph, or of a cycle if they are the same. `next` returns the edges of
/// a node with their heads.
pub(crate) fn shortest_path<N: Copy + Eq + Hash, E: Copy, I: Iterator<Item = (E, N)>>(
    from: N,
    to: N,
    next: impl Fn(N) -> I,
) -> Option<Vec<E>> {
    let mut reached_by: FxHashMap<N, (N, E)> = FxHashMap::default();
    let mut open = VecDeque::from([from]);
    while !reached_by.contains_key(&to) {
        let node = open.pop_front()?;
        for (edge, head) in next(node) {
            reached_by.entry(head).or_insert_with(|| {
                open.push_back(head);
                (node, edge)
            });
        }
    }
    Some(path(&reached_by, from, to).map(|(_, edge)| edge).collect())
}

/// From how many nodes a short cycle is searched. Each search may visit all of a graph, so a large one gets fewer, but at least one.
pub(crate) fn starts_in(nodes: usize, most: usize) -> usize {
    const VISITS: usize = 100_000;
    (VISITS / nodes.max(1)).clamp(1, most)
}

/// The nodes and edges of a path, given the node and the edge by which a search reached each node.
fn path<N: Copy + Eq + Hash, E: Copy>(by: &FxHashMap<N, (N, E)>, from: N, to: N) -> Rev<IntoIter<(N, E)>> {
    let backwards = successors(Some(by[&to]), |(node, _)| (*node != from).then(|| by[node]));
    Vec::from_iter(backwards).into_iter().rev()
}

/// A short cycle, if there is one: the shortest one through some transactions of the smallest component.
pub(crate) fn short_cycle(view: &View, poller: &mut Poller) -> Result<Option<Vec<Step>>, Limit> {
    let components = components(view.states(), |state| view.arrows(state).map(|(_, head)| head), poller)?;
    let smallest = components.iter().min_by_key(|component| component.len());
    smallest.map(|component| cycle_in(view, component, poller)).transpose()
}

/// Calls `found` for every component of the graph without the `excluded` transactions, the smallest first, with a short cycle and with
/// its transactions. Those are excluded afterwards.
pub(crate) fn short_cycles(
    view: &View,
    excluded: &mut FxHashSet<u32>,
    poller: &mut Poller,
    found: &mut dyn FnMut(Vec<Step>, &[u32]),
) -> Result<(), Limit> {
    let heads =
        |state| view.arrows(state).map(|(_, head)| head).filter(|head| !excluded.contains(&view.name(*head)));
    let components = components(view.states(), heads, poller)?;
    let mut components = Vec::from_iter(components.iter());
    components.order_by_key(|component| component.len());

    for component in components {
        let states = component.iter().filter(|state| view.is_transaction(**state));
        let transactions = Vec::from_iter(states.map(|state| view.name(*state)));
        found(cycle_in(view, component, poller)?, &transactions);
        excluded.extend(transactions);
    }
    Ok(())
}

fn cycle_in(view: &View, component: &[u32], poller: &mut Poller) -> Result<Vec<Step>, Limit> {
    let mut members = component.to_vec();
    members.sort_unstable();
    let roots: Vec<u32> = members.iter().copied().filter(|state| view.is_transaction(*state)).collect();
    let mut search = Search { view, members: &members, seen: FxHashMap::default(), visited: 0 };
    let mut best: Option<Vec<Step>> = None;
    for root in roots.iter().step_by(roots.len().div_ceil(MAX_ROOTS).max(1)) {
        if best.is_some() && search.visited > MAX_VISITED {
            break;
        }
        if let Some(end) = search.around(*root, best.as_ref().map_or(usize::MAX, Vec::len), poller)? {
            let steps = path(&search.seen, *root, end).filter(|(_, why)| *why != Dependency::Junction);
            best = Some(steps.map(|(state, why)| (view.name(state), why)).collect());
        }
    }
    Ok(best.expect("invariant: a component has a cycle through each of its transactions"))
}

struct Search<'a> {
    view: &'a View<'a>,
    /// The states of the component, ascending.
    members: &'a [u32],
    /// For every visited state the previous state and the dependency.
    seen: FxHashMap<u32, Step>,
    visited: usize,
}

impl Search<'_> {
    /// Finds a path from a state back to it, breadth-first, with fewer than `limit` dependencies; returns the
    /// state at which it ends. Edges from junctions have length 0.
    fn around(&mut self, root: u32, limit: usize, poller: &mut Poller) -> Result<Option<u32>, Limit> {
        self.seen.clear();
        let (mut near, mut far) = (Vec::new(), Vec::new());
        self.expand(root, &mut near, &mut far);
        for _ in 1..limit {
            std::mem::swap(&mut near, &mut far);
            if near.is_empty() {
                break;
            }
            while let Some((state, step)) = near.pop() {
                if self.seen.contains_key(&state) || self.members.binary_search(&state).is_err() {
                    continue;
                }
                self.seen.insert(state, step);
                if self.view.leads_on(state, root) {
                    return Ok(Some(state));
                }
                poller.spend(1)?;
                self.expand(state, &mut near, &mut far);
            }
        }
        Ok(None)
    }

    fn expand(&mut self, state: u32, near: &mut Vec<(u32, Step)>, far: &mut Vec<(u32, Step)>) {
        for (dependency, head) in self.view.arrows(state) {
            let reached = if dependency == Dependency::Junction { &mut *near } else { &mut *far };
            reached.push((head, (state, dependency)));
            self.visited += 1;
        }
    }
}
