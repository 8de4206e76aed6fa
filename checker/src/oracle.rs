//! An independent oracle: tries every order of the operations of a small history.

use std::hash::Hash;

use history::{Operation, Outcome};
use rustc_hash::FxHashSet;
use serde_json::{Value, json};

use crate::Spec;
use crate::plain::{apply, empty};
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

/// All possible states after an operation with its recorded output. Unlike in [`apply`], versions and tokens
/// may increase by any amount, and a queue without an order may remove any element.
pub(crate) fn steps(spec: Spec, operation: &Operation, state: &Value) -> Vec<Value> {
    let (f, input) = (operation.f.as_str(), &operation.input);
    let known = operation.outcome == Outcome::Ok;
    let mut after = state.clone();
    let output = apply(spec, f, input, &mut after);
    match (spec, f) {
        (Spec::UnorderedQueue, "dequeue") if !known || !operation.output.is_null() => {
            let list = state.as_array().unwrap();
            let removed = (0..list.len()).filter(|at| !known || operation.output == list[*at]);
            let nexts = removed.map(|at| json!([&list[..at], &list[at + 1..]].concat()));
            nexts.chain((!known).then(|| state.clone())).collect()
        }
        (Spec::Set, "read") if known => {
            let sorted = |value: &Value| {
                let mut list: Vec<String> =
                    value.as_array().unwrap().iter().map(ToString::to_string).collect();
                list.sort();
                list
            };
            if sorted(state) == sorted(&operation.output) { vec![state.clone()] } else { vec![] }
        }
        (Spec::Mutex, "acquire") if known && operation.output.is_u64() => {
            let fits = state[0] == false && operation.output.as_u64() > state[1].as_u64();
            if fits { vec![json!([true, operation.output])] } else { vec![] }
        }
        (Spec::VersionedRegister, "write" | "cas") if !known || operation.output.is_u64() => {
            let version = state[1].as_u64().unwrap();
            let (matches, new) = if f == "cas" { (state[1] == input[0], &input[1]) } else { (true, input) };
            let mut nexts = if matches || known { vec![] } else { vec![state.clone()] };
            let possible = (version + 1..version + 13).filter(|_| matches).map(|next| json!(next));
            nexts.extend(
                possible.filter(|next| !known || *next == operation.output).map(|next| json!([new, next])),
            );
            nexts
        }
        _ if known && operation.output != output => vec![],
        _ => vec![after],
    }
}

/// The state of a lock or semaphore after an operation of a client, if it can have its output there. The node is the client,
/// and a state is the largest token with the client of each permit.
pub(crate) fn permits(
    (limit, is_shared): (usize, bool),
    operation: &Operation,
    state: &Value,
) -> Option<Value> {
    let client = json!(operation.node.as_ref().map(ToString::to_string));
    let mut holders = state[1].as_array().unwrap().clone();
    let output = operation.output.get("fence").unwrap_or(&operation.output);
    let is_held = if is_shared { holders.len() >= limit } else { !holders.is_empty() };
    if *output == false {
        return (is_held || operation.f == "release").then(|| state.clone());
    }
    let own = holders.iter().position(|holder| *holder == client);
    let is_possible = match operation.f.as_str() {
        "release" => own.map(|own| holders.remove(own)).is_some(),
        _ => holders.len() < limit && (is_shared || own.is_some() || holders.is_empty()),
    };
    if !is_possible {
        return (operation.outcome != Outcome::Ok).then(|| state.clone());
    }
    let mut token = state[0].as_u64().unwrap();
    if operation.f == "acquire" {
        let least = token + u64::from(holders.is_empty());
        let shown = output.as_u64().filter(|token| !is_shared && *token > 0);
        token = shown.unwrap_or(token);
        if shown.is_some_and(|shown| shown < least) {
            return None;
        }
        holders.push(client);
        holders.sort_by_key(ToString::to_string);
    }
    Some(json!([token, holders]))
}
