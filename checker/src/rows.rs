//! Histories as rows that tests can modify, and events of runs.

use std::time::Duration;

use history::{FaultPhase, History, Nanos, NodeId, Operation, Outcome, Process, RunEvent, RunPhase};
use serde_json::Value;

use crate::text::joined;
use crate::{Budget, CheckOutcome, Finding};

/// Operations that are not stored in columns yet.
#[derive(Debug, Clone, Default)]
pub(crate) struct Rows {
    pub(crate) operations: Vec<Operation>,
}

impl Rows {
    pub(crate) fn history(&self) -> History {
        History { header: None, operations: self.operations.iter().cloned().collect() }
    }

    /// Appends an operation with its input, its outcome and output, and its times of invocation and completion.
    /// The output is kept only for `ok`.
    pub(crate) fn push(
        &mut self,
        process: u32,
        (f, input): (&str, Value),
        (outcome, output): (Outcome, Value),
        (call, ret): (u64, u64),
    ) {
        let mut row = operation(self.operations.len() as u64, process, f, input);
        row.output = if outcome == Outcome::Ok { output } else { Value::Null };
        (row.call, row.ret, row.outcome) = (Nanos(call), Some(Nanos(ret)), outcome);
        self.operations.push(row);
    }

    /// The operation that was appended last.
    pub(crate) fn last(&mut self) -> &mut Operation {
        self.operations.last_mut().expect("it was pushed")
    }

    /// Sorts and numbers the operations by their invocations.
    pub(crate) fn sorted(mut self) -> Self {
        self.operations.sort_by_key(|operation| (operation.call, operation.process));
        (0..).zip(&mut self.operations).for_each(|(index, operation)| operation.index = index);
        self
    }
}

impl Finding {
    /// The kinds of the anomalies, with commas between them.
    pub(crate) fn kinds(&self) -> String {
        joined(self.anomalies.iter().map(|anomaly| &anomaly.kind), ", ")
    }
}

/// An operation without a completion.
pub(crate) fn operation(index: u64, process: u32, f: &str, input: Value) -> Operation {
    let node = Some(NodeId::numbered(process as usize % 3 + 1));
    Operation { index, process: Process(process), node, f: f.to_owned(), input, ..Operation::default() }
}

/// A phase of a fault on one node.
pub(crate) fn fault(
    time: Nanos,
    (fault, kind): (u32, &str),
    phase: FaultPhase,
    (node, leaves_quorum): (usize, Option<bool>),
) -> RunEvent {
    let (kind, nodes, detail) = (kind.to_owned(), vec![NodeId::numbered(node)], String::new());
    RunEvent::Fault { time, fault, kind, phase, nodes, leaves_quorum, detail }
}

pub(crate) fn phase(millis: u64, phase: RunPhase) -> RunEvent {
    phase.event(Nanos::from_millis(millis))
}

/// The exit of a node with `signal 9`.
pub(crate) fn exited(millis: u64, node: usize, is_expected: bool) -> RunEvent {
    let (time, node) = (Nanos::from_millis(millis), NodeId::numbered(node));
    RunEvent::Exited { time, node, pid: 7, status: "signal 9".to_owned(), licensed: is_expected }
}

/// Asserts that a check is undecided without time and with little memory, and that it says which is missing.
pub(crate) fn assert_limits_are_named(memory_bytes: u64, check: impl Fn(&Budget) -> Vec<Finding>) {
    let time = Budget { time: Duration::ZERO, ..Budget::default() };
    let memory = Budget { memory_bytes, ..Budget::default() };
    for (budget, words) in [(time, "the time budget"), (memory, "the memory budget")] {
        for Finding { result, .. } in check(&budget) {
            assert_eq!(result.outcome, CheckOutcome::Unknown);
            assert!(result.note.as_ref().unwrap().contains(words), "{result:?}");
        }
    }
}
