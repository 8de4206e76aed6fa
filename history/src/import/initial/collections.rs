//! The initial state of counters, sets and lists: what a read returned that ended before the first change of its key began, even if
//! that change failed.
//!
//! Without such a read they begin empty. A list that was later read without its first elements has no initial state, and neither has
//! one whose elements someone tried to append.

use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::Value;

use super::{InitialState, steps};
use crate::{Nanos, Operations, Outcome, ValueId};

/// The first change and the first read of a key.
#[derive(Default)]
struct Begin {
    changed: Option<Nanos>,
    /// End, position and result.
    read: Option<(Nanos, usize, ValueId)>,
    reads: Vec<ValueId>,
    added: Vec<ValueId>,
}

impl Begin {
    fn change(&mut self, call: Nanos, element: ValueId) {
        self.changed = Some(self.changed.map_or(call, |first| first.min(call)));
        self.added.push(element);
    }

    fn read(&mut self, ret: Nanos, at: usize, value: ValueId) {
        self.read = Some(self.read.map_or((ret, at, value), |first| first.min((ret, at, value))));
        self.reads.push(value);
    }

    /// The first read, if it shows an initial state.
    fn initial(&self, operations: &Operations, is_list: bool) -> Option<(Nanos, usize, ValueId)> {
        let values = operations.values();
        let (ret, at, value) =
            self.read.filter(|(ret, ..)| self.changed.is_none_or(|changed| *ret < changed))?;
        let elements = values.list(value).unwrap_or_default();
        let is_empty =
            value.is_absent() || values.integer(value) == Some(0) || values.list(value) == Some(&[]);
        let is_prefix = |read: &ValueId| values.list(*read).unwrap_or_default().starts_with(elements);
        let is_list_like = !is_list
            || self.reads.iter().all(is_prefix)
                && !elements.iter().any(|element| self.added.contains(element));
        (!is_empty && is_list_like).then_some((ret, at, value))
    }
}

/// The initial state of counters, sets and append-only lists.
pub(super) fn of_objects(operations: &Operations) -> InitialState {
    let mut keys: FxHashMap<ValueId, Begin> = FxHashMap::default();
    let mut is_list = false;
    for at in 0..operations.len() {
        let begin = keys.entry(ValueId(operations.key(at).0)).or_default();
        match operations.names().get(operations.function(at)).unwrap_or_default() {
            "read" => {
                let ret = operations.ret(at).filter(|_| operations.outcome(at) == Outcome::Ok);
                ret.into_iter().for_each(|ret| begin.read(ret, at, operations.output(at)));
            }
            function => {
                is_list |= function == "append";
                begin.change(operations.call(at), operations.input(at));
            }
        }
    }
    let names = operations.names();
    state(operations, &keys, is_list, |key| names.get(crate::NameId(key.0)).into())
}

/// Whether a read returned an element, or a sum, that the operations of the history cannot explain. The object may then not have been
/// empty at the beginning.
pub fn has_unexplained_state(operations: &Operations) -> bool {
    let values = operations.values();
    let is = |at: usize, name: &str| operations.names().get(operations.function(at)) == Some(name);
    let (mut added, mut sums) = (FxHashSet::default(), FxHashMap::<_, i64>::default());
    for at in (0..operations.len()).filter(|at| !is(*at, "read")) {
        let (key, input) = (operations.key(at), operations.input(at));
        for step in values.list(input).unwrap_or_default().iter().filter_map(|step| values.list(*step)) {
            added.extend(step.get(2).copied());
        }
        added.insert(input);
        let amount = values.integer(input).unwrap_or(0).max(0);
        sums.entry(key).and_modify(|sum| *sum = sum.saturating_add(amount)).or_insert(amount);
    }
    (0..operations.len()).filter(|at| operations.outcome(*at) == Outcome::Ok).any(|at| {
        let list = values.list(operations.output(at)).unwrap_or_default();
        let mut elements = list.iter().flat_map(|step| match values.list(*step) {
            Some(&[_, _, read]) => values.list(read).unwrap_or_default(),
            _ => std::slice::from_ref(step),
        });
        let sum = sums.get(&operations.key(at)).copied().unwrap_or(0);
        let is_sum = is(at, "read") && values.integer(operations.output(at)).is_some_and(|read| read > sum);
        is_sum || elements.any(|element| !added.contains(element))
    })
}

/// The initial lists of keys in transactions.
pub(super) fn of_transactions(operations: &Operations) -> InitialState {
    let values = operations.values();
    let mut keys: FxHashMap<ValueId, Begin> = FxHashMap::default();
    for at in 0..operations.len() {
        for (key, element) in steps(values, operations.input(at), "append") {
            keys.entry(key).or_default().change(operations.call(at), element);
        }
        let Some(ret) = operations.ret(at).filter(|_| operations.outcome(at) == Outcome::Ok) else {
            continue;
        };
        for (key, list) in steps(values, operations.output(at), "r") {
            keys.entry(key).or_default().read(ret, at, list);
        }
    }
    state(operations, &keys, true, |key| values.get(key).unwrap_or_default())
}

fn state(
    operations: &Operations,
    keys: &FxHashMap<ValueId, Begin>,
    is_list: bool,
    name: impl Fn(ValueId) -> Value,
) -> InitialState {
    let found = keys.iter().filter_map(|(key, begin)| Some((begin.initial(operations, is_list)?, *key)));
    let mut found: Vec<_> = found.collect();
    found.sort_unstable();
    let value = |id| operations.values().get(id).unwrap_or_default();
    found.into_iter().map(|((.., state), key)| (name(key), value(state))).collect()
}
