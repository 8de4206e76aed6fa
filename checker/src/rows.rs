//! Histories as rows that tests can modify, and events of faults.

use history::{FaultPhase, History, Nanos, NodeId, Operation, Outcome, Process, RunEvent};
use serde_json::Value;

use crate::Finding;
use crate::text::joined;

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
