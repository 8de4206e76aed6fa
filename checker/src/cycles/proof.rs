//! Cycles of transactions as data, so that they can be drawn from a verdict alone.
//!
//! The data contain the same facts as the explanation, edge by edge, with the same limits on size.
//! Micro-operations that a reason cites are never omitted.

use history::{Nanos, Outcome, Process};
use serde::{Deserialize, Serialize};

use super::edges::Dependency;
use super::explain::{Explain, Link, MicroOp};
use crate::sorting::sort_by_key;

/// The maximum number of transactions of a cycle.
const MAX_STEPS: usize = 24;
/// The maximum number of micro-operations per transaction.
const MAX_MICRO_OPERATIONS: usize = 8;

/// Transactions of which each comes before the next one, and the last one before the first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransactionCycle {
    /// The transactions, in the order of the cycle.
    pub steps: Vec<CycleStep>,
    /// The number of omitted steps between the last step and the first.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub omitted: usize,
}

/// A transaction, and why it comes before the next one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CycleStep {
    /// The index of its invocation.
    pub operation: u64,
    /// Its process.
    pub process: Process,
    /// `info` when the outcome is unknown, except for what others read.
    pub outcome: Outcome,
    /// Its micro-operations, in order.
    pub micro_operations: Vec<MicroOperation>,
    /// The number of omitted micro-operations.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub omitted: usize,
    /// Why it comes before the next transaction.
    pub reason: CycleReason,
}

/// A read or a write within a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MicroOperation {
    /// `r`, `w` or `append`, `send` or `poll`, as in histories.
    pub f: String,
    /// The key.
    pub key: String,
    /// The value that was written or read, shortened; of a long list the end.
    pub value: String,
    /// Whether a reason of the cycle cites it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_cited: bool,
}

/// Why a transaction comes before the next one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "lowercase")]
pub enum CycleReason {
    /// Both wrote the key, the next one later.
    Ww(Versions),
    /// The next one read its write.
    Wr(Versions),
    /// It read a version that the next one replaced.
    Rw(Versions),
    /// It had completed when its process began the next one.
    Process,
    /// It was acknowledged before the next one was invoked.
    Realtime {
        /// When it was acknowledged.
        end: Nanos,
        /// When the next one was invoked.
        call: Nanos,
    },
}

/// The accesses of two transactions to one key.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Versions {
    /// The key.
    pub key: String,
    /// The value that the first one wrote or read.
    pub first: String,
    /// The value that the next one wrote or read.
    pub next: String,
    /// The indices of two transactions that show the order of the values, if the two themselves do not.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub witnesses: Vec<u64>,
}

fn is_zero(number: &usize) -> bool {
    *number == 0
}

/// A cycle as data. Every link starts with the transaction at which the previous one ends.
pub(super) fn proof(explainer: &impl Explain, links: &[Link]) -> TransactionCycle {
    let before = links.iter().cycle().skip(links.len().saturating_sub(1));
    let steps = links.iter().zip(before).take(MAX_STEPS).map(|(link, before)| {
        let cited = [before.micro_ops.map(|[_, next]| next), link.micro_ops.map(|[first, _]| first)];
        step(explainer, link, cited)
    });
    TransactionCycle { steps: steps.collect(), omitted: links.len().saturating_sub(MAX_STEPS) }
}

fn step(explainer: &impl Explain, link: &Link, cited: [Option<MicroOp>; 2]) -> CycleStep {
    let micro_ops = explainer.micro_ops(link.from);
    let place = |cited: &MicroOp| micro_ops.iter().position(|micro_op| micro_op == cited);
    let cited: Vec<usize> = cited.iter().flatten().filter_map(place).collect();
    let mut kept: Vec<usize> = (0..micro_ops.len()).collect();
    sort_by_key(&mut kept, |at| !cited.contains(at));
    kept.truncate(MAX_MICRO_OPERATIONS);
    kept.sort_unstable();
    let micro_operation = |at: &usize| MicroOperation {
        is_cited: cited.contains(at),
        ..explainer.micro_operation(micro_ops[*at])
    };
    let timeline = explainer.timeline();
    CycleStep {
        operation: timeline.index(link.from),
        process: timeline.process(link.from),
        outcome: timeline.outcome(link.from),
        omitted: micro_ops.len() - kept.len(),
        micro_operations: kept.iter().map(micro_operation).collect(),
        reason: reason(explainer, link),
    }
}

fn reason(explainer: &impl Explain, link: &Link) -> CycleReason {
    let timeline = explainer.timeline();
    let versions = || {
        let Some(micro_ops) = link.micro_ops else { return Versions::default() };
        let [first, next] = micro_ops.map(|micro_op| explainer.micro_operation(micro_op));
        let witnesses = link.witnesses.iter().flatten().map(|witness| timeline.index(*witness)).collect();
        Versions { key: first.key, first: first.value, next: next.value, witnesses }
    };
    match link.why {
        Dependency::Process => CycleReason::Process,
        Dependency::Realtime => {
            let [end, call] = timeline.between(link.from, link.to);
            CycleReason::Realtime { end, call }
        }
        Dependency::Wr | Dependency::WrLate => CycleReason::Wr(versions()),
        why if why.is_anti() => CycleReason::Rw(versions()),
        _ => CycleReason::Ww(versions()),
    }
}
