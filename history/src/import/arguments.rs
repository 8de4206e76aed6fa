//! Takes arguments from completions, if the invocations do not have them.
//!
//! Some clients choose the value during the operation: they invoke `write nil` and complete `write 5`. Others receive the value
//! with a version: they invoke `write "v1"` and complete `write {:value "v1", :version 1}`, and their reads return that map. In
//! both cases the value of the completion is the argument.
//!
//! An argument is replaced only if it is missing, or if reads and matching compare-and-sets observe values of completions and
//! never arguments. So `nil`, `true`, `"OK"`, a revision or a new total do not replace arguments. Operations that failed or have
//! an unknown outcome keep their arguments, with one exception: if a value was observed that no other operation can have written,
//! it becomes the argument of an operation with an unknown outcome whose argument is missing or is part of that value.

use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::Value;

use crate::{NameId, Nanos, Operations, Outcome, ValueId};

/// Functions that write values, and functions that observe them.
struct Family {
    writers: &'static [&'static str],
    observers: &'static [&'static str],
    /// Whether observers return a list of values.
    has_elements: bool,
}

const FAMILIES: [Family; 4] = [
    Family { writers: &["write", "put", "cas"], observers: &["read", "get"], has_elements: false },
    Family { writers: &["add", "append", "remove"], observers: &["read"], has_elements: true },
    Family { writers: &["enqueue"], observers: &["dequeue"], has_elements: false },
    Family { writers: &["push"], observers: &["pop"], has_elements: false },
];

/// A value of a key.
type Keyed = (NameId, ValueId);

/// Takes arguments from completions where possible. [`read_history_with`](super::read_history_with) calls this for the formats of
/// other tools. It has to be called again for merged histories, because one history may read values of another.
pub fn adopt_completions(operations: &mut Operations) {
    for family in &FAMILIES {
        let (writers, cas) = (ids(operations, family.writers), operations.names().find("cas"));
        Adoption { operations, writers, cas, observed: FxHashMap::default(), is_versioned: true }.run(family);
    }
}

fn ids(operations: &Operations, functions: &[&str]) -> Vec<NameId> {
    functions.iter().filter_map(|name| operations.names().find(name)).collect()
}

/// Whether an operation completed with a value other than an acknowledgement.
fn has_result(operations: &Operations, at: usize) -> bool {
    let (values, output) = (operations.values(), operations.output(at));
    let is_acknowledgement = values.str(output).is_some_and(|text| text.eq_ignore_ascii_case("ok"));
    operations.is_ok(at) && !(output.is_absent() || values.bool(output).is_some() || is_acknowledgement)
}

/// Replaces the arguments of one family of functions.
struct Adoption<'a> {
    operations: &'a mut Operations,
    writers: Vec<NameId>,
    cas: Option<NameId>,
    /// The observed values, and the end of the first operation that observed each of them.
    observed: FxHashMap<Keyed, Nanos>,
    /// Whether reads return `[value, version]`. The completion of a compare-and-set is then its version.
    is_versioned: bool,
}

impl Adoption<'_> {
    fn run(mut self, family: &Family) {
        let writers = (0..self.operations.len()).filter(|at| self.is_writer(*at));
        let candidates = writers.filter(|at| self.is_unknown(*at) || has_result(self.operations, *at));
        let (completed, unknown): (Vec<_>, Vec<_>) = candidates.partition(|at| self.operations.is_ok(*at));
        if completed.is_empty() && unknown.is_empty() || self.observe(family).is_none() {
            return;
        }
        let mut with_argument = completed.clone();
        with_argument.retain(|at| !self.operations.input(*at).is_absent());
        let observes_completions = self.observes_completions(&with_argument);
        // If completions of a function have another meaning when there is an argument, they have it without an argument too.
        let other_results: FxHashSet<NameId> =
            with_argument.iter().map(|at| self.operations.function(*at)).collect();
        for at in completed {
            let is_argument = observes_completions || !other_results.contains(&self.operations.function(at));
            if let Some(argument) = is_argument.then(|| self.completed_argument(at)).flatten() {
                self.replace_argument(at, argument);
            } else if self.is_cas(at) && !self.is_versioned {
                self.replace_argument(at, self.operations.input(at));
            }
        }
        self.assign_unexplained_values(observes_completions);
        // Missing arguments whose values were not observed become unique values.
        for at in unknown {
            if self.is_unknown(at) {
                let unique = format!("unknown value of operation {}", self.operations.index(at));
                let unique = self.operations.interned.values.intern(&unique.into());
                self.set_written(at, unique);
            }
        }
    }

    /// Collects the observed values. `None` when the observers return a total instead of elements. Completions then have that total
    /// too.
    fn observe(&mut self, family: &Family) -> Option<()> {
        let operations = &*self.operations;
        let (values, observers) = (operations.values(), ids(operations, family.observers));
        let is_observer = |at: &usize| observers.contains(&operations.function(*at));
        for at in operations.with_outcome(Outcome::Ok).filter(is_observer) {
            let output = operations.output(at);
            let Some(ret) = operations.ret(at).filter(|_| !output.is_absent()) else { continue };
            let list = values.list(output);
            self.is_versioned &= matches!(list, Some(&[_, version]) if values.integer(version).is_some());
            for value in if family.has_elements { list? } else { std::slice::from_ref(&output) } {
                let first = self.observed.entry((operations.key(at), *value)).or_insert(ret);
                *first = ret.min(*first);
            }
        }
        Some(())
    }

    /// Whether reads observe the values of completions, and never those of arguments.
    fn observes_completions(&self, completed: &[usize]) -> bool {
        let operations = &*self.operations;
        let expected = |at: usize| Some((operations.key(at), self.expected(at)?));
        let matched: FxHashSet<Keyed> = operations.with_outcome(Outcome::Ok).filter_map(expected).collect();
        let is_argument_observed = |at: usize| {
            let keyed = self.written(at).map(|value| (operations.key(at), value));
            keyed.is_some_and(|keyed| self.observed.contains_key(&keyed) || matched.contains(&keyed))
        };
        let is_result_observed = |at: &usize| {
            let (key, result) = (operations.key(*at), operations.output(*at));
            let pair = operations.values().list(result).filter(|_| self.is_cas(*at)).unwrap_or_default();
            // A compare-and-set may compare revisions.
            let is_number = operations.values().integer(result).is_some();
            pair.iter().chain([&result]).any(|value| self.observed.contains_key(&(key, *value)))
                || !is_number && matched.contains(&(key, result))
        };
        let has_argument_in_result = |at: &usize| self.contains_argument(*at, operations.output(*at));
        !(0..operations.len()).any(is_argument_observed)
            && (completed.iter().any(is_result_observed)
                || completed.iter().any(has_argument_in_result) && self.observes_unknown_writes())
    }

    /// Whether a value was observed that contains the argument of an operation with an unknown outcome.
    fn observes_unknown_writes(&self) -> bool {
        let operations = &*self.operations;
        operations.with_outcome(Outcome::Info).any(|at| {
            let mut of_key = self.observed.keys().filter(|(key, _)| *key == operations.key(at));
            of_key.any(|(_, value)| self.contains_argument(at, *value))
        })
    }

    fn is_cas(&self, at: usize) -> bool {
        Some(self.operations.function(at)) == self.cas
    }

    fn is_writer(&self, at: usize) -> bool {
        self.writers.contains(&self.operations.function(at))
    }

    /// The value that a compare-and-set expects, if it is known.
    fn expected(&self, at: usize) -> Option<ValueId> {
        let input = self.operations.input(at);
        if self.is_cas(at) { self.operations.values().elements(input).first().copied() } else { None }
    }

    /// The value that an operation writes, if its argument has one.
    fn written(&self, at: usize) -> Option<ValueId> {
        let input = self.operations.input(at);
        let value = if self.is_cas(at) { *self.operations.values().list(input)?.get(1)? } else { input };
        (self.is_writer(at) && !value.is_absent()).then_some(value)
    }

    /// The argument in a completion. That of a compare-and-set has both values, or only the new one.
    fn completed_argument(&mut self, at: usize) -> Option<ValueId> {
        let (input, result) = (self.operations.input(at), self.operations.output(at));
        if !self.is_cas(at) {
            return Some(result);
        }
        let is_new_value = self.observed.contains_key(&(self.operations.key(at), result))
            || self.contains_argument(at, result);
        match self.operations.values().list(input) {
            Some(&[expected, _]) if is_new_value => {
                Some(self.operations.interned.values.intern_list(&[expected, result]))
            }
            _ => self.operations.values().list(result).filter(|pair| pair.len() == 2).map(|_| result),
        }
    }

    /// Replaces the argument of an operation, and its result by that of a successful write or compare-and-set.
    fn replace_argument(&mut self, at: usize, argument: ValueId) {
        let has_matched = self.operations.is_ok(at) && self.is_cas(at);
        let result = if has_matched { ValueId::TRUE } else { ValueId::ABSENT };
        self.operations.replace_values(at, argument, result);
    }

    /// Whether a value is a map or a list that contains the argument of an operation.
    fn contains_argument(&self, at: usize, value: ValueId) -> bool {
        let values = self.operations.values();
        let argument = self.written(at).and_then(|argument| values.get(argument));
        match (values.get(value), argument) {
            (Some(Value::Object(entries)), Some(argument)) => entries.values().any(|part| *part == argument),
            (Some(Value::Array(items)), Some(argument)) => items.contains(&argument),
            _ => false,
        }
    }

    /// Assigns observed values that no other operation can have written to operations with an unknown outcome.
    fn assign_unexplained_values(&mut self, observes_completions: bool) {
        let operations = &*self.operations;
        let mut unknown: FxHashMap<NameId, Vec<usize>> = FxHashMap::default();
        for at in operations.with_outcome(Outcome::Info).filter(|at| self.is_writer(*at)) {
            if observes_completions || self.is_unknown(at) {
                unknown.entry(operations.key(at)).or_default().push(at);
            }
        }
        if unknown.is_empty() {
            return;
        }
        for (first, (key, value)) in self.unexplained() {
            let Some(candidates) = unknown.get_mut(&key) else { continue };
            let fits = |at: &usize| {
                let is_possible =
                    self.operations.input(*at).is_absent() || self.contains_argument(*at, value);
                self.operations.call(*at) <= first && is_possible
            };
            if let Some(found) = candidates.iter().position(fits) {
                self.set_written(candidates.remove(found), value);
            }
        }
    }

    /// The observed values that are not in any argument, in the order of their first observation.
    fn unexplained(&self) -> Vec<(Nanos, Keyed)> {
        let keyed = |at| Some((self.operations.key(at), self.written(at)?));
        let known: FxHashSet<Keyed> = (0..self.operations.len()).filter_map(keyed).collect();
        let observed = self.observed.iter().filter(|(keyed, _)| !known.contains(keyed));
        let mut unexplained: Vec<(Nanos, Keyed)> = observed.map(|(keyed, first)| (*first, *keyed)).collect();
        unexplained.sort();
        unexplained
    }

    /// Whether the argument of a writer is missing in both the invocation and the completion.
    fn is_unknown(&self, at: usize) -> bool {
        !self.operations.is_ok(at) && self.operations.input(at).is_absent()
    }

    /// Sets the value that an operation writes.
    fn set_written(&mut self, at: usize, value: ValueId) {
        let expected = self.expected(at);
        let pair = expected.map(|expected| self.operations.interned.values.intern_list(&[expected, value]));
        if self.is_cas(at) && expected.is_none() {
            // The expected value is unknown too, so the operation may have matched any value.
            self.operations.rename(at, "write");
        }
        self.replace_argument(at, pair.unwrap_or(value));
    }
}
