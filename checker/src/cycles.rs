//! Dependency graphs and their cycles, shared by the checks of [transactions](crate::transactions) and of
//! [logs](crate::log()). [Session guarantees](crate::sessions) and [sequential consistency](crate::sequential()) have graphs of
//! their own, and use only [`components()`] and [`shortest_path`].
//!
//! A check finds the dependencies between transactions ([`Edges`]); this module adds the order of processes and
//! of real time ([`Dependencies`]). The strongly connected components form a [`CyclicGraph`], in which the check
//! searches for short cycles of the dependencies that it counts ([`short_cycle`]). [`Explain`] turns a cycle
//! into an anomaly with an explanation and the data for a drawing.
//!
//! This module does not know what transactions do, nor which cycles are forbidden.

mod components;
mod cyclic_graph;
mod edges;
mod explain;
mod graph;
mod proof;
mod search;

pub use proof::{Cycle, CycleReason, CycleStep, MicroOperation, Order, TransactionCycle, Versions};

pub(crate) use components::{Graph, components};
pub(crate) use cyclic_graph::{CyclicGraph, View};
pub(crate) use edges::{Dependency, Edges, Fan, bits};
pub(crate) use explain::{Explain, Link, MicroOp};
pub(crate) use graph::{Dependencies, Timeline, by_invocation};
pub(crate) use search::{Step, short_cycle, shortest_path};
