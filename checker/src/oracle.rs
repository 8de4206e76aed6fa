//! An independent oracle: tries every order of the operations of a small history.

use std::hash::Hash;

use history::{Operation, Outcome};
use rustc_hash::FxHashSet;
use serde_json::Value;

use crate::Spec;
use crate::plain::{empty, steps};
use crate::rows::Rows;

/// Whether some order explains the results of an object.
pub(crate) fn is_linearizable(spec: Spec, history: &Rows) -> bool {
    explains(history, &[empty(spec)], |operation, state| steps(spec, operation, state))
}

/// Whether some order explains all results, from any of some states; `steps` returns the possible states after an operation.
pub(crate) fn explains(
    history: &Rows,
    states: &[Value],
    steps: impl Fn(&Operation, &Value) -> Vec<Value>,
) -> bool {
    let did_not_fail = |operation: &&Operation| operation.outcome != Outcome::Fail;
    let operations: Vec<&Operation> = history.operations.iter().filter(did_not_fail).collect();
    let ends: Vec<_> = operations.iter().map(|operation| operation.effective_end()).collect();
    let precedes = |one: usize, other: usize| ends[one].is_some_and(|end| end < operations[other].call);
    let is_certain = |at: usize| ends[at].is_some();
    some_order(operations.len(), is_certain, precedes, states, |at, state| steps(operations[at], state))
}

/// Whether some order of `count` operations contains the certain ones, keeps to `precedes`, and leads through possible states.
pub(crate) fn some_order<S: Clone + Eq + Hash>(
    count: usize,
    is_certain: impl Fn(usize) -> bool,
    precedes: impl Fn(usize, usize) -> bool,
    states: &[S],
    steps: impl Fn(usize, &S) -> Vec<S>,
) -> bool {
    assert!(count <= 24, "the exhaustive oracle is for small histories");
    let set = |contains: &dyn Fn(usize) -> bool| (0..count).map(|at| u32::from(contains(at)) << at).sum();
    let earlier = (0..count).map(|at| set(&|other| precedes(other, at))).collect();
    let mut orders =
        Orders { certain: set(&is_certain), earlier, steps: &steps, failed: FxHashSet::default() };
    states.iter().any(|state| orders.any(0, state))
}

/// Sets of operations are bits.
struct Orders<'a, S> {
    certain: u32,
    /// For each operation those that precede it.
    earlier: Vec<u32>,
    steps: &'a dyn Fn(usize, &S) -> Vec<S>,
    /// The ordered operations and the states from which no order exists.
    failed: FxHashSet<(u32, S)>,
}

impl<S: Clone + Eq + Hash> Orders<'_, S> {
    /// Whether some order of the remaining operations explains their results.
    fn any(&mut self, done: u32, state: &S) -> bool {
        if self.certain & !done == 0 {
            return true;
        }
        if self.failed.contains(&(done, state.clone())) {
            return false;
        }
        let explained = (0..self.earlier.len()).any(|at| {
            let is_next = done >> at & 1 == 0 && self.earlier[at] & !done == 0;
            is_next && (self.steps)(at, state).iter().any(|next| self.any(done | 1 << at, next))
        });
        if !explained {
            self.failed.insert((done, state.clone()));
        }
        explained
    }
}
