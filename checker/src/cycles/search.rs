//! Searches for short cycles and paths.

use std::collections::VecDeque;
use std::hash::Hash;
use std::iter::{Rev, successors};
use std::vec::IntoIter;

use rustc_hash::FxHashMap;

use super::components::components;
use super::cyclic_graph::View;
use super::edges::Dependency;
use crate::meter::{Limit, Poller};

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

/// The nodes and edges of a path, given the node and the edge by which a search reached each node.
fn path<N: Copy + Eq + Hash, E: Copy>(by: &FxHashMap<N, (N, E)>, from: N, to: N) -> Rev<IntoIter<(N, E)>> {
    let backwards = successors(Some(by[&to]), |(node, _)| (*node != from).then(|| by[node]));
    Vec::from_iter(backwards).into_iter().rev()
}

/// A short cycle, if there is one: the shortest one through some transactions of the smallest component.
pub(crate) fn short_cycle(view: &View, poller: &mut Poller) -> Result<Option<Vec<Step>>, Limit> {
    let components = components(view, poller)?;
    let Some(smallest) = components.iter().min_by_key(|component| component.len()) else { return Ok(None) };
    let mut members = smallest.to_vec();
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
    Ok(Some(best.expect("invariant: a component has a cycle through each of its transactions")))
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
