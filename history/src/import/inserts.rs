//! Recognizes workloads of Jepsen in which a `write` adds an element and a `read` returns all of them.
//!
//! | workload | `write` | `read` | becomes |
//! |---|---|---|---|
//! | `causal-reverse`, `comments` | `4` | `[4 5]` | `insert 4`, `read` |
//! | `sequential` | `7`, in several parts | `7` -> `[7 ["7_1" "7_0"]]`, newest part first | `insert-parts 7`, `read-parts 7` |
//!
//! They are not registers: no read of a register returns a list of values that were written one by one.

use rustc_hash::FxHashSet;

use crate::{NameId, Operations, Outcome};

/// Renames the functions of such a history.
pub fn rename_inserts(operations: &mut Operations) {
    let names = ["write", "read"].map(|name| operations.names().find(name));
    let [Some(write), Some(read)] = names else { return };
    let is_other = |at: usize| ![write, read].contains(&operations.function(at));
    if (0..operations.len()).any(is_other) {
        return;
    }
    let functions = match () {
        () if reads_everything(operations, write) => ["insert", "read"],
        () if reads_parts(operations, write) => ["insert-parts", "read-parts"],
        () => return,
    };
    for at in 0..operations.len() {
        let is_read = operations.function(at) == read;
        operations.rename(at, functions[usize::from(is_read)]);
    }
}

/// Whether reads return lists of written elements, and never a written value itself.
fn reads_everything(operations: &Operations, write: NameId) -> bool {
    let values = operations.values();
    let is_list = |at| operations.input(at).is_absent() && values.list(operations.output(at)).is_some();
    if !results(operations, write).all(is_list) {
        return false;
    }
    let writes = (0..operations.len()).filter(|at| operations.function(*at) == write);
    // The writes of a versioned register return a version, and its reads a value with one.
    let is_pair = |at| values.elements(operations.output(at)).len() == 2;
    let has_version = |at| values.integer(operations.output(at)).is_some();
    if results(operations, write).all(is_pair) && writes.clone().any(has_version) {
        return false;
    }
    let written: FxHashSet<_> = writes.map(|at| (operations.key(at), operations.input(at))).collect();
    let has_elements = |at| {
        let list = values.elements(operations.output(at));
        !list.is_empty() && list.iter().all(|element| written.contains(&(operations.key(at), *element)))
    };
    written.iter().all(|(_, value)| values.list(*value).is_none())
        && results(operations, write).any(has_elements)
}

/// Whether reads have an argument, and return it with a list of its parts.
fn reads_parts(operations: &Operations, write: NameId) -> bool {
    let is_of_parts = |at: usize| {
        let values = operations.values();
        let Some(&[argument, parts]) = values.list(operations.output(at)) else { return false };
        argument == operations.input(at) && !argument.is_absent() && values.list(parts).is_some()
    };
    let mut results = results(operations, write).peekable();
    results.peek().is_some() && results.all(is_of_parts)
}

/// The reads with a result.
fn results(operations: &Operations, write: NameId) -> impl Iterator<Item = usize> {
    let has_result =
        move |at: &usize| operations.function(*at) != write && !operations.output(*at).is_absent();
    operations.with_outcome(Outcome::Ok).filter(has_result)
}
