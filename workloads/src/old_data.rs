//! Whether a history shows that data from before an upgrade was read after it.
//!
//! The checks say whether the results were right. They also pass if every old value was overwritten before a client looked, so an
//! upgrade needs this evidence too. It is one result that the later operations cannot explain by themselves.

use std::collections::{HashMap, HashSet};

use history::{History, Nanos, Operation, Operations, Outcome};
use serde_json::Value;

use crate::Workload;

/// What a workload leaves in a system, and thus how a result shows old data.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Stored {
    /// Values or elements, which reads return as they were written.
    #[default]
    Values,
    /// The sum of the numbers that were added to each key.
    Sums,
    /// Accounts that are opened before the load. All money comes from them.
    Balances,
    /// One row for each key, which refuses all further ones.
    Rows,
    /// A state for each key, whose meaning only the check knows.
    States,
    /// Nothing that a client can read. It is enough that both builds have served the operations of one check.
    Nothing,
}

/// The time in which the nodes changed their build.
#[derive(Debug, Clone, Copy)]
pub struct UpgradeTime {
    pub began: Nanos,
    pub ended: Nanos,
}

/// A value and its key. Clients may return a number as a string, so both are compared as text.
type Item = (Option<String>, String);

/// One part of a workload of several is enough, but not one that stores nothing beside others that do.
pub fn was_read(workload: &dyn Workload, history: &History, time: UpgradeTime) -> bool {
    let Some(mut parts) = workload.split(history) else {
        return Course { operations: &history.operations, time }.shows(workload);
    };

    let stores = |part: &dyn Workload| part.properties().stored != Stored::Nothing;
    if parts.iter().any(|(part, _)| stores(*part)) {
        parts.retain(|(part, _)| stores(*part));
    }
    parts.iter().any(|(part, history)| was_read(*part, history, time))
}

struct Course<'a> {
    operations: &'a Operations,
    time: UpgradeTime,
}

impl Course<'_> {
    fn shows(&self, workload: &dyn Workload) -> bool {
        match workload.properties().stored {
            Stored::Values => self.returns_old_item(written, returned),
            Stored::Sums => self.returns_old_sum(),
            Stored::Balances => self.returns_balance(),
            Stored::Rows => self.refuses_for_old_row(),
            Stored::States => self.returns_old_state(&workload.own_readers()),
            Stored::Nothing => self.old().next().is_some() && self.late().next().is_some(),
        }
    }

    fn is_old(&self, at: usize) -> bool {
        let has_ended = self.operations.ret(at).is_some_and(|end| end < self.time.began);
        has_ended && self.operations.outcome(at) == Outcome::Ok
    }

    /// The operations that were acknowledged before the upgrade.
    fn old(&self) -> impl Iterator<Item = Operation> {
        self.such(|at| self.is_old(at))
    }

    /// Those that may have taken effect since it began.
    fn later(&self) -> impl Iterator<Item = Operation> {
        self.such(|at| !self.is_old(at) && self.operations.outcome(at) != Outcome::Fail)
    }

    /// The successful ones that began after it. The final reads come first, because they are the likeliest evidence.
    fn late(&self) -> impl Iterator<Item = Operation> {
        self.such(|at| {
            self.operations.call(at) >= self.time.ended && self.operations.outcome(at) == Outcome::Ok
        })
    }

    fn such(&self, is_such: impl Fn(usize) -> bool) -> impl Iterator<Item = Operation> {
        (0..self.operations.len()).rev().filter(move |at| is_such(*at)).map(|at| self.operations.get(at))
    }

    fn returns_old_item(
        &self,
        written: fn(&Operation) -> Vec<Item>,
        returned: fn(&Operation) -> Vec<Item>,
    ) -> bool {
        let mut old: HashSet<Item> = self.old().flat_map(|one| written(&one)).collect();
        for repeated in self.later().flat_map(|one| written(&one)) {
            old.remove(&repeated);
        }
        self.late().any(|one| returned(&one).iter().any(|item| old.contains(item)))
    }

    /// Only a final read counts, because an earlier one may lack later additions.
    fn returns_old_sum(&self) -> bool {
        let is_addition = |one: &Operation| one.f == "add";
        let old_keys: HashSet<_> = self.old().filter(is_addition).map(|add| add.key).collect();

        // The least and the greatest sum that each key could have without the old additions.
        let mut ranges: HashMap<Option<String>, (i64, i64)> = HashMap::new();
        for add in self.later().filter(is_addition) {
            let number = add.input.as_i64().unwrap_or_default();
            let certain = if add.outcome == Outcome::Ok { number } else { 0 };

            let (least, greatest) = ranges.entry(add.key).or_default();
            *least += number.min(certain);
            *greatest += number.max(certain);
        }

        self.late().filter(|one| one.is_final && old_keys.contains(&one.key)).any(|read| {
            let (least, greatest) = ranges.get(&read.key).copied().unwrap_or_default();
            read.output.as_i64().is_some_and(|sum| !(least..=greatest).contains(&sum))
        })
    }

    fn returns_balance(&self) -> bool {
        let has_money = |account: &Value| account[1].as_i64() > Some(0);
        self.old().next().is_some() && self.late().any(|one| elements(&one.output).iter().any(has_money))
    }

    fn refuses_for_old_row(&self) -> bool {
        let keys = self.unchanged_keys(|insert| insert.output != false);
        self.late().any(|insert| insert.output == false && keys.contains(&insert.key))
    }

    fn returns_old_state(&self, readers: &[&str]) -> bool {
        let is_change = |one: &Operation| {
            !one.is_final && one.output != false && one.f != "read" && !readers.contains(&one.f.as_str())
        };
        let mut keys = self.unchanged_keys(is_change);

        // A single object without arguments is a generator of identifiers: each result continues from the earlier ones.
        if self.old().next().is_some() && self.old().all(|one| one.key.is_none() && one.input.is_null()) {
            keys.insert(None);
        }

        let has_state = |one: Operation| keys.contains(&one.key) && !leaves(&one.output).is_empty();
        self.late().any(has_state)
            || self.returns_old_item(
                |one| if one.output == false { Vec::new() } else { items(one, leaves(&one.input)) },
                |one| items(one, leaves(&one.output)),
            )
    }

    /// The keys that were changed before the upgrade, and not since.
    fn unchanged_keys(&self, is_change: impl Fn(&Operation) -> bool) -> HashSet<Option<String>> {
        let mut keys: HashSet<_> = self.old().filter(&is_change).map(|one| one.key).collect();
        for change in self.later().filter(&is_change) {
            keys.remove(&change.key);
        }
        keys
    }
}

/// What an operation of a built-in workload writes.
fn written(operation: &Operation) -> Vec<Item> {
    let Operation { f, input, output, .. } = operation;
    match f.as_str() {
        "write" | "add" | "insert" | "broadcast" | "enqueue" | "publish" => items(operation, [input]),
        "cas" if *output != false => items(operation, [&input[1]]),
        "send" => vec![item(&input[0], &input[1])],
        "txn" => {
            let steps = elements(input).iter().filter(|step| step[0] != "r" && step[0] != "poll");
            steps.map(|step| item(&step[1], &step[2])).collect()
        }
        _ => Vec::new(),
    }
}

/// What it has read.
fn returned(operation: &Operation) -> Vec<Item> {
    let Operation { f, key, output, .. } = operation;
    match f.as_str() {
        // A watched register is read with its revision.
        "read" if key.is_some() && output.is_array() => items(operation, [&output[1]]),
        "read" | "dequeue" | "receive" | "requeue" => items(operation, elements(output)),
        "poll" => elements(output).iter().map(|message| item(&message[0], &message[2])).collect(),
        "txn" => {
            let reads = elements(output).iter().filter(|step| step[0] == "r");
            reads.flat_map(|step| elements(&step[2]).iter().map(|value| item(&step[1], value))).collect()
        }
        _ => Vec::new(),
    }
}

fn item(key: &Value, value: &Value) -> Item {
    (Some(text(key)), text(value))
}

fn items<'a>(operation: &Operation, values: impl IntoIterator<Item = &'a Value>) -> Vec<Item> {
    values.into_iter().map(|value| (operation.key.clone(), text(value))).collect()
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// The elements of a list, or else the value itself.
fn elements(value: &Value) -> &[Value] {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}

/// The numbers and strings in a value, apart from those that an empty system returns too.
fn leaves(value: &Value) -> Vec<&Value> {
    match value {
        Value::Array(parts) => parts.iter().flat_map(leaves).collect(),
        Value::Object(fields) => fields.values().flat_map(leaves).collect(),
        _ if value.is_null() || *value == false || *value == 0 || *value == "" => Vec::new(),
        _ => vec![value],
    }
}

#[cfg(test)]
mod tests;
