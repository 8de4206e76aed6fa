//! The graph of all transactions with their dependencies, the order of processes and of real time.
//!
//! The real-time order has a quadratic number of pairs, so it is not stored. Instead there is a *moment* for
//! every invocation. A moment has edges to its transaction and to the next moment, and an acknowledged
//! transaction has an edge to the first moment after its acknowledgement.

use history::{Outcome, Process};
use rustc_hash::FxHashMap;

use super::components::Graph;
use super::edges::{Arrow, Dependency, Edges, MAX_NODES};
use super::timeline::Timeline;
use crate::grouping::Groups;
use crate::meter::{Limit, Meter};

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
        let (next_of_process, next_in_time) = (next_of_process(timeline), timeline.next_in_time());
        Ok(Self { transactions, moments, arrows, next_of_process, next_in_time })
    }

    /// The edges of a transaction or a junction, without process and real-time order.
    pub(crate) fn arrows(&self, node: u32) -> &[Arrow] {
        &self.arrows[node as usize]
    }

    /// The next transaction of the same process.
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
