//! Histories as rows that tests can modify, and events of runs.

use checker::{Requirements, Verdict};
use history::{FaultPhase, History, Nanos, NodeId, Operation, Outcome, Process, RunEvent, RunInfo, RunPhase};
use serde_json::Value;

use crate::{Assessment, Case, Evidence, decide};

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

pub(crate) fn replica(node: usize, applied: u64, digest: &str) -> RunEvent {
    RunEvent::Replica { time: Nanos(0), node: NodeId::numbered(node), applied, digest: digest.to_owned() }
}

/// The verdict on a run without checks of its history.
pub(crate) fn verdict(
    info: &RunInfo,
    history: &History,
    events: &[RunEvent],
    required: &Requirements,
) -> Verdict {
    let assessment = Assessment { counts: required.clone(), ..Assessment::default() };
    decide(&Case { assessment, ..Case::new(Evidence::new(info, history, events)) }).render()
}
