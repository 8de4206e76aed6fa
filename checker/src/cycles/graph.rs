//! The graph of all transactions with their dependencies, the order of processes and of real time.
//!
//! The real-time order has a quadratic number of pairs, so it is not stored. Instead there is a *moment* for
//! every invocation. A moment has edges to its transaction and to the next moment, and an acknowledged
//! transaction has an edge to the first moment after its acknowledgement.
//!
//! Transactions are numbered by the timestamps of their invocations.

use history::{Nanos, Operations, Outcome, Process};
use rustc_hash::FxHashMap;

use super::components::Graph;
use super::edges::{Arrow, Dependency, Edges, MAX_NODES};
use crate::grouping::Groups;
use crate::meter::{Limit, Meter};
use crate::sorting::sort_by_number;
use crate::text::{Precision, number, who};

/// No transaction.
const NONE: u32 = u32::MAX;

/// The nodes are the transactions, the junctions and the moments, in this order.
pub(crate) struct Dependencies<'a> {
    pub(super) transactions: u32,
    /// The node of the first moment.
    moments: u32,
    /// The edges of each transaction and junction.
    arrows: Groups<Arrow>,
    /// The next transaction of the same process, or [`NONE`].
    next_of_process: Vec<u32>,
    /// The first transaction that was invoked after this one was acknowledged.
    next_in_time: &'a [u32],
}

impl<'a> Dependencies<'a> {
    pub(crate) fn new(timeline: &'a Timeline, edges: Edges, meter: &mut Meter) -> Result<Self, Limit> {
        let (transactions, moments) = (timeline.len(), edges.nodes as usize);
        if moments + transactions > MAX_NODES || edges.all.len() > u32::MAX as usize {
            return Err(Limit::Memory);
        }
        let of_edges = edges.all.len() * size_of::<Arrow>() + moments * size_of::<u32>();
        meter.hold((of_edges + transactions * size_of::<u32>()) as u64)?;
        let arrows = Groups::new(moments, edges.all.iter().copied());
        drop(edges);
        let (transactions, moments) = (transactions as u32, moments as u32);
        let (next_of_process, next_in_time) = (next_of_process(timeline), &timeline.next_in_time);
        Ok(Self { transactions, moments, arrows, next_of_process, next_in_time })
    }

    /// The edges of a transaction or a junction, without process and real-time order.
    pub(crate) fn arrows(&self, node: u32) -> &[Arrow] {
        &self.arrows[node as usize]
    }

    pub(crate) fn next_of_process(&self, transaction: u32) -> Option<u32> {
        Some(self.next_of_process[transaction as usize]).filter(|next| *next != NONE)
    }

    /// The next edge of a node; `cursor` starts with 0.
    #[inline(always)]
    pub(super) fn next_arrow(&self, node: u32, cursor: &mut u32) -> Option<Arrow> {
        let at = *cursor as usize;
        *cursor += 1;
        if let Some(transaction) = node.checked_sub(self.moments) {
            let is_last = transaction + 1 == self.transactions;
            let head = *[node + 1, transaction].get(at + usize::from(is_last))?;
            return Some(Arrow::new(Dependency::Junction, head));
        }
        let arrows = self.arrows(node);
        if at < arrows.len() || node >= self.transactions {
            return arrows.get(at).copied();
        }
        let of_process = self.next_of_process(node).map(|next| Arrow::new(Dependency::Process, next));
        let next_in_time = Some(self.next_in_time[node as usize]).filter(|next| *next < self.transactions);
        let in_time = next_in_time.map(|next| Arrow::new(Dependency::Realtime, self.moments + next));
        of_process.into_iter().chain(in_time).nth(at - arrows.len())
    }
}

impl Graph for Dependencies<'_> {
    fn nodes(&self) -> usize {
        (self.moments + self.transactions) as usize
    }

    #[inline(always)]
    fn next(&self, node: u32, cursor: &mut u32) -> Option<u32> {
        self.next_arrow(node, cursor).map(Arrow::node)
    }
}

/// For every transaction the next one of its process that did not fail.
fn next_of_process(timeline: &Timeline) -> Vec<u32> {
    // A process ends with a transaction of unknown outcome.
    let mut latest: FxHashMap<Process, u32> = FxHashMap::default();
    let mut next = vec![NONE; timeline.len()];
    for transaction in (0..timeline.len() as u32).filter(|transaction| !timeline.has_failed(*transaction)) {
        if let Some(before) = latest.get(&timeline.process(transaction)) {
            next[*before as usize] = transaction;
        }
        if timeline.outcome(transaction) == Outcome::Ok {
            latest.insert(timeline.process(transaction), transaction);
        }
    }
    next
}

/// Some operations of a history, sorted by their invocations.
pub(crate) struct Timeline<'a> {
    pub(crate) operations: &'a Operations,
    /// The position of each transaction in the history.
    positions: Vec<u32>,
    /// For every transaction the first one that was invoked after its acknowledgement, or [`Self::len`].
    pub(crate) next_in_time: Vec<u32>,
}

impl<'a> Timeline<'a> {
    /// Takes positions in the order of [`by_invocation`]; some may be missing.
    pub(crate) fn new(operations: &'a Operations, positions: Vec<u32>) -> Self {
        let next_in_time = next_in_time(operations, &positions);
        Self { operations, positions, next_in_time }
    }

    /// The number of transactions.
    pub(crate) fn len(&self) -> usize {
        self.positions.len()
    }

    /// The position of a transaction in the history.
    pub(crate) fn position(&self, transaction: u32) -> usize {
        self.positions[transaction as usize] as usize
    }

    pub(crate) fn outcome(&self, transaction: u32) -> Outcome {
        self.operations.outcome(self.position(transaction))
    }

    pub(crate) fn has_failed(&self, transaction: u32) -> bool {
        self.outcome(transaction) == Outcome::Fail
    }

    pub(crate) fn process(&self, transaction: u32) -> Process {
        self.operations.process(self.position(transaction))
    }

    pub(crate) fn index(&self, transaction: u32) -> u64 {
        self.operations.index(self.position(transaction))
    }

    /// The name of a transaction with its process: `#12 by process 3 (via n1)`.
    pub(crate) fn full_name(&self, transaction: u32) -> String {
        let row = self.operations.get(self.position(transaction));
        if row.is_assumed() { number(&row) } else { format!("{} by {}", number(&row), who(&row)) }
    }

    /// When a transaction ended, if the history says through which node it was executed.
    pub(crate) fn end_at_node(&self, transaction: u32) -> Option<String> {
        let row = self.operations.get(self.position(transaction));
        let end = row.ret.filter(|_| row.node.is_some())?;
        Some(Precision::of([]).show(end))
    }

    /// The time when the first was acknowledged, and the time when the second was invoked.
    pub(super) fn between(&self, first: u32, second: u32) -> [Nanos; 2] {
        let end = self.operations.ret(self.position(first)).unwrap_or_default();
        [end, self.operations.call(self.position(second))]
    }

    /// The name of a transaction: `#12`.
    pub(crate) fn number(&self, transaction: u32) -> String {
        number(&self.operations.get(self.position(transaction)))
    }
}

/// For every transaction the first one that was invoked after its acknowledgement.
fn next_in_time(operations: &Operations, positions: &[u32]) -> Vec<u32> {
    let next = |(transaction, position): (usize, &u32)| {
        let end = match operations.ret(*position as usize) {
            Some(end) if operations.outcome(*position as usize) == Outcome::Ok => end,
            _ => return positions.len() as u32,
        };
        let later = &positions[transaction..];
        let is_concurrent = |position: &u32| operations.call(*position as usize) <= end;
        // Most transactions overlap with few others, so the search starts nearby and doubles its steps.
        let mut far = 1;
        while later.get(far).is_some_and(is_concurrent) {
            far *= 2;
        }
        let (near, far) = (far / 2, far.min(later.len()));
        (transaction + near + later[near..far].partition_point(is_concurrent)) as u32
    };
    positions.iter().enumerate().map(next).collect()
}

/// The positions of operations, sorted by the timestamps of their invocations, which may differ from the order
/// of the file.
pub(crate) fn by_invocation(operations: &Operations) -> Vec<u32> {
    let len = u32::try_from(operations.len()).expect("invariant: fewer than 2^31 operations in a history");
    let mut positions: Vec<u32> = (0..len).collect();
    if !positions.is_sorted_by_key(|at| operations.call(*at as usize)) {
        sort_by_number(&mut positions, |at| operations.call(at as usize).0);
    }
    positions
}
