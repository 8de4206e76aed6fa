//! What a check of consistency needs to have seen: an operation whose result depends on other operations.
//!
//! Any order explains a history in which only writes succeeded, or in which reads found nothing while no write
//! had succeeded. For the crates of shakedown; not part of the public API.

use history::{Operations, Outcome, Process, ValueId, Values};

use crate::Finding;

/// The functions of the models that change an object without returning anything about it.
const WRITES: [&str; 9] = ["write", "put", "append", "add", "remove", "delete", "enqueue", "push", "initial"];
/// Those that return `null` or an empty list if the object is empty.
const READS: [&str; 4] = ["read", "get", "dequeue", "pop"];

/// What the successful operations of a history have shown so far.
#[derive(Debug, Clone, Copy, Default)]
pub struct Observations {
    has_value: bool,
    has_empty_read: bool,
    has_write: bool,
}

impl Observations {
    /// Reads a history until it has evidence.
    pub fn of(operations: &Operations) -> Self {
        let mut seen = Self::default();
        for at in 0..operations.len() {
            if seen.are_enough() {
                break;
            }
            seen.add(operations, at);
        }
        seen
    }

    /// Adds a completed operation.
    pub(crate) fn add(&mut self, operations: &Operations, at: usize) {
        if operations.outcome(at) != Outcome::Ok || operations.process(at) == Process::ASSUMED {
            return;
        }

        let values = operations.values();
        let result = operations.output(at);
        match operations.names().get(operations.function(at)).unwrap_or_default() {
            "txn" if values.list(result).is_some() || result.is_absent() => {
                let steps = if result.is_absent() { operations.input(at) } else { result };
                values.elements(steps).iter().for_each(|step| self.add_step(values, *step));
            }
            function if READS.contains(&function) => self.add_read(values, result),
            function if WRITES.contains(&function) && result.is_absent() => self.has_write = true,
            _ => self.has_value = true,
        }
    }

    /// Adds a micro-operation `[function, key, value]`.
    fn add_step(&mut self, values: &Values, step: ValueId) {
        match *values.elements(step) {
            [function, _, value] if values.str(function) == Some("r") => self.add_read(values, value),
            [function, _, _] if matches!(values.str(function), Some("w" | "append")) => self.has_write = true,
            _ => self.has_value = true,
        }
    }

    fn add_read(&mut self, values: &Values, result: ValueId) {
        let is_empty = result.is_absent() || values.list(result) == Some(&[]);
        self.has_empty_read |= is_empty;
        self.has_value |= !is_empty;
    }

    fn are_enough(self) -> bool {
        self.has_value || self.has_empty_read && self.has_write
    }

    /// The finding, which is not tested if it is valid for want of an observation.
    pub fn qualify(self, finding: Finding) -> Finding {
        finding.unless_lacking((!self.are_enough()).then(|| "no operation observed a value".to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use history::Operation;
    use serde_json::{Value, json};

    use super::*;

    /// Of the operations `[function, result, outcome]`. Without an outcome they are `ok`.
    fn has_evidence(rows: &Value) -> bool {
        let operation = |(index, row): (u64, &Value)| Operation {
            index,
            f: row[0].as_str().unwrap().to_owned(),
            output: row[1].clone(),
            outcome: serde_json::from_value(row[2].clone()).unwrap_or(Outcome::Ok),
            ..Operation::default()
        };
        Observations::of(&(0..).zip(rows.as_array().unwrap()).map(operation).collect()).are_enough()
    }

    #[test]
    fn only_a_result_that_depends_on_other_operations_is_evidence() {
        for rows in [
            json!([["read", 1]]),
            json!([["put"], ["delete"], ["get"]]),
            json!([["cas", false]]),
            json!([["write", 7]]),
            json!([["acquire"]]),
            json!([["txn", [["r", "x", [1]]]]]),
            json!([["txn", [["w", "x", 1]]], ["txn", [["r", "x", null]]]]),
        ] {
            assert!(has_evidence(&rows), "{rows}");
        }
        for rows in [
            json!([]),
            json!([["write"], ["read", null, "fail"], ["cas", null, "info"]]),
            json!([["write", null, "info"], ["read"]]),
            json!([["enqueue"], ["enqueue"]]),
            json!([["txn", [["append", "x", 1]]]]),
            json!([["txn", [["r", "x", []]]]]),
        ] {
            assert!(!has_evidence(&rows), "{rows}");
        }
    }
}
