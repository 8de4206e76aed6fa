//! Tries all orders of a few operations.
//!
//! This is the plain search of Wing and Gong with Lowe's memoization of (linearized operations, state), without
//! the rules of the window. It confirms the result of the main search independently, and finds what an explanation
//! needs: the longest legal prefix, and the states in which the failing operation can have taken effect.

use std::iter::successors;

use internal::lists::Order;
use rustc_hash::FxHashMap;

use super::numbers::{Numbered, NumberedCall, State, Transitions};

/// The maximum number of operations.
const MAX_CALLS: usize = u128::BITS as usize;

/// The maximum number of (linearized operations, state) pairs, about 10 MB.
const MAX_NODES: usize = 100_000;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Orders {
    /// An order explains every result.
    Explained,
    /// No order does.
    Stuck(Prefix),
}

/// The longest order of operations that explains their results.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Prefix {
    /// The operations, as indices of the calls.
    pub order: Vec<usize>,
    /// The states after these completed operations, possibly with some pending operations.
    pub states: Vec<State>,
    /// The operations that real time allows next; none of them can have its result.
    pub candidates: Vec<usize>,
}

/// Tries all orders from each of the states; `None` when there are too many. Of several longest prefixes, one
/// without the `failing` operation is preferred.
pub(super) fn orders(
    object: &dyn Numbered,
    calls: &[NumberedCall],
    starts: &[State],
    failing: usize,
) -> Option<Orders> {
    Some(Walk::through(object, calls, starts)?.conclude(failing))
}

/// What the others say about one operation.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Surroundings {
    /// The states in which it can have taken effect; none of them allows its result.
    pub states: Vec<State>,
    /// The operation that came last before it, except for those without an answer and without an effect.
    pub last: Option<usize>,
}

/// The states in which an operation can have taken effect, by the results of the others alone. They are unknown if there
/// are too many orders, or if the others contradict each other.
pub(super) fn surroundings(
    object: &dyn Numbered,
    calls: &[NumberedCall],
    starts: &[State],
    failing: usize,
) -> Surroundings {
    let one = &calls[failing];
    let others: Vec<NumberedCall> =
        calls.iter().filter(|call| call.position != one.position).cloned().collect();
    let Some(walk) = Walk::through(object, &others, starts) else { return Surroundings::default() };
    let can_end = walk.can_end();
    let is_before = |node: &Node, at: usize| node.done >> at & 1 == 1;
    let fits = |node: &Node| {
        let in_order = |(at, other): (usize, &NumberedCall)| match is_before(node, at) {
            true => other.start <= one.end_or_never(),
            false => !other.ended_before(one.start),
        };
        others.iter().enumerate().all(in_order) && object.next(node.state, one.op).is_none()
    };
    let mut places: Vec<usize> =
        (0..walk.nodes.len()).filter(|at| can_end[*at] && fits(&walk.nodes[*at])).collect();
    let step_to = |at: usize| walk.nodes[at].from.map(|(before, call)| (before, &others[call], at));
    let last = successors(places.last().and_then(|at| step_to(*at)), |(before, ..)| step_to(*before))
        .find(|(before, call, at)| call.is_certain() || walk.nodes[*before].state != walk.nodes[*at].state)
        .map(|(_, call, _)| call.position);
    places.order_by_key(|at| walk.nodes[*at].state.0);
    places.dedup_by_key(|at| walk.nodes[*at].state);
    Surroundings {
        states: places.into_iter().map(|at| walk.nodes[at].state).collect(),
        last: calls.iter().position(|call| Some(call.position) == last),
    }
}

struct Walk<'a> {
    transitions: Transitions<'a>,
    calls: &'a [NumberedCall],
    completed: u128,
    nodes: Vec<Node>,
    /// The node of every visited pair.
    visited: FxHashMap<(u128, State), usize>,
}

struct Node {
    done: u128,
    state: State,
    /// The previous node, and the call that led here.
    from: Option<(usize, usize)>,
}

impl<'a> Walk<'a> {
    /// All orders from each of the states; `None` when there are too many.
    fn through(object: &'a dyn Numbered, calls: &'a [NumberedCall], starts: &[State]) -> Option<Self> {
        if calls.len() > MAX_CALLS {
            return None;
        }
        let completed = (0..calls.len()).filter(|at| calls[*at].is_certain()).map(|at| 1 << at).sum();
        let transitions = Transitions::new(object, calls.len(), calls.len());
        let mut walk =
            Self { transitions, calls, completed, nodes: Vec::new(), visited: FxHashMap::default() };
        for start in starts {
            walk.add(0, *start, None);
        }
        let mut at = 0;
        while let Some(&Node { done, state, .. }) = walk.nodes.get(at) {
            if walk.nodes.len() > MAX_NODES {
                return None;
            }
            for call in walk.candidates(done) {
                if let Some(next) = walk.transitions.next(state, calls[call].op) {
                    walk.add(done | 1 << call, next, Some((at, call)));
                }
            }
            at += 1;
        }
        Some(walk)
    }

    /// For every node whether all other completed calls can follow.
    fn can_end(&self) -> Vec<bool> {
        let mut can_end = vec![false; self.nodes.len()];
        // Later calls belong to later nodes.
        for at in (0..self.nodes.len()).rev() {
            let Node { done, state, .. } = self.nodes[at];
            let follows = |call: usize| {
                let next = self.transitions.next(state, self.calls[call].op);
                next.is_some_and(|next| can_end[self.visited[&(done | 1 << call, next)]])
            };
            can_end[at] =
                done & self.completed == self.completed || self.candidates(done).into_iter().any(follows);
        }
        can_end
    }

    fn add(&mut self, done: u128, state: State, from: Option<(usize, usize)>) {
        self.visited.entry((done, state)).or_insert_with(|| {
            self.nodes.push(Node { done, state, from });
            self.nodes.len() - 1
        });
    }

    /// The calls that real time allows next: no remaining call returned before they were invoked. An optional
    /// call may be skipped, but cannot take effect after a later one was invoked.
    fn candidates(&self, done: u128) -> Vec<usize> {
        let calls = || self.calls.iter().enumerate();
        let (taken, left) = (|at: usize| done >> at & 1 == 1, |at: usize| done >> at & 1 == 0);
        let required = calls().filter(|(at, call)| left(*at) && call.is_certain());
        let first_end = required.map(|(_, call)| call.end_or_never()).min();
        let last_start = calls().filter(|(at, _)| taken(*at)).map(|(_, call)| call.start).max();
        let is_open = |call: &NumberedCall| {
            first_end.is_none_or(|end| call.start <= end)
                && last_start.is_none_or(|start| start <= call.end_or_never())
        };
        calls().filter(|(at, call)| left(*at) && is_open(call)).map(|(at, _)| at).collect()
    }

    fn conclude(self, failing: usize) -> Orders {
        let completed = |node: &Node| (node.done & self.completed).count_ones();
        let most = self.nodes.iter().map(completed).max().unwrap_or(0);
        if most == self.completed.count_ones() {
            return Orders::Explained;
        }
        // Nodes are sorted by length, so the first one uses the fewest pending operations.
        let is_best = |node: &Node| completed(node) == most;
        let without_failing =
            self.nodes.iter().position(|node| is_best(node) && node.done >> failing & 1 == 0);
        let best = without_failing.or_else(|| self.nodes.iter().position(is_best)).unwrap_or(0);
        let known = self.nodes[best].done & self.completed;
        let mut states: Vec<State> = Vec::new();
        for node in self.nodes.iter().filter(|node| node.done & self.completed == known) {
            if !states.contains(&node.state) {
                states.push(node.state);
            }
        }
        let backwards = successors(self.nodes[best].from, |(before, _)| self.nodes[*before].from);
        let mut order: Vec<usize> = backwards.map(|(_, call)| call).collect();
        order.reverse();
        Orders::Stuck(Prefix { order, states, candidates: self.candidates(self.nodes[best].done) })
    }
}
