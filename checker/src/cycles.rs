//! Dependency graphs and their cycles, shared by the checks of [transactions](crate::transactions) and of
//! [logs](crate::log()). [Session guarantees](crate::sessions) and [sequential consistency](crate::sequential()) have graphs of
//! their own, and use only [`components()`] and [`shortest_path`].
//!
//! A check finds the dependencies between transactions ([`Edges`]); this module adds the order of processes and
//! of real time ([`Dependencies`]). The strongly connected components form a [`CyclicGraph`], in which the check
//! searches for short cycles of the dependencies that it counts ([`short_cycle`]). [`Explain`] turns a cycle
//! into an anomaly with an explanation and the data for a drawing.
//!
//! Cycles are data ([`TransactionCycle`]), with their classes, so that they can be drawn from a verdict alone. The data contain the
//! same facts as the explanation, edge by edge, with the same limits on size. Micro-operations that a reason cites are never omitted.
//!
//! This module does not know what transactions do, nor which cycles are forbidden.

use history::{Nanos, Outcome, Process};
use serde::{Deserialize, Serialize};

mod components;
mod cyclic_graph;
mod explain;
mod graph;

pub(crate) use components::components;
pub(crate) use cyclic_graph::{CyclicGraph, Step, View, short_cycle, short_cycles, shortest_path, starts_in};
pub(crate) use explain::{Explain, Link, MicroOp};
pub(crate) use graph::{Dependencies, Dependency, Edges, Fan, Timeline, bits, by_invocation};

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

/// The class of a cycle, by its dependencies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Cycle {
    /// Dirty write: only `ww`.
    G0,
    /// Circular information flow: `ww` and `wr`.
    G1c,
    /// Read skew: exactly one `rw`, otherwise `ww` and `wr`.
    GSingle,
    /// Several `rw`, no two of them adjacent.
    GNonadjacent,
    /// Write skew: several `rw`, some of them adjacent.
    G2Item,
}

/// The order that a cycle relies on, beside data dependencies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Order {
    /// None.
    Data,
    /// The order of operations within a process.
    Process,
    /// The real-time order: one operation was acknowledged before another was invoked.
    Realtime,
}

impl Cycle {
    /// The kind of the anomaly in verdicts.
    pub(crate) fn kind(self, order: Order) -> String {
        let name = match self {
            Self::G0 => "G0",
            Self::G1c => "G1c",
            Self::GSingle => "G-single",
            Self::GNonadjacent => "G-nonadjacent",
            Self::G2Item => "G2-item",
        };
        [name, order.suffix()].concat()
    }

    /// What clients see of it.
    pub(crate) fn damage(self, order: Order) -> &'static str {
        match (self, order) {
            (Self::GSingle, Order::Process) => "a process missed what it had written or seen before",
            (Self::GSingle, Order::Realtime) => "a transaction missed a write that was acknowledged before",
            (_, Order::Process) => "transactions took effect against the order of their process",
            (_, Order::Realtime) => {
                "transactions took effect against the order in which they were acknowledged"
            }
            (Self::G0, Order::Data) => "transactions overwrote each other in opposite orders",
            (Self::G1c, Order::Data) => "transactions saw each other's writes in a circle",
            (Self::GSingle, Order::Data) => "a transaction missed a write, but saw something later",
            (Self::GNonadjacent, Order::Data) => "transactions saw writes in opposite orders",
            (Self::G2Item, Order::Data) => "transactions each missed what the other wrote",
        }
    }
}

impl Order {
    /// The suffix of the names of anomalies.
    pub(crate) const fn suffix(self) -> &'static str {
        match self {
            Self::Data => "",
            Self::Process => "-process",
            Self::Realtime => "-realtime",
        }
    }
}
