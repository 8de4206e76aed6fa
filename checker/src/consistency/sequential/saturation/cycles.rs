//! Cycles of the inferred order, and the evidence for its edges.

use rustc_hash::{FxHashMap, FxHashSet};

use super::{Edge, Node, Reason, Saturation};
use crate::cycles::shortest_path;
use crate::meter::Meter;

/// The maximum number of nodes from which short cycles are searched.
const MAX_STARTS: usize = 64;

impl Saturation {
    /// A cycle, if there is one; a short one if there is time.
    pub(in crate::consistency::sequential) fn cycle(&self, meter: &Meter) -> Option<Vec<Edge>> {
        let starts = self.unordered.iter().take(MAX_STARTS).take_while(|_| meter.check_time().is_ok());
        let cycles = starts.filter_map(|node| self.path(*node, *node, u32::MAX));
        cycles.min_by_key(Vec::len).or_else(|| self.any_cycle())
    }

    /// Every node in a cycle or after one has such a node as a predecessor, so following predecessors leads
    /// into a cycle.
    fn any_cycle(&self) -> Option<Vec<Edge>> {
        let mut into: FxHashMap<Node, Edge> = FxHashMap::default();
        let unordered: FxHashSet<Node> = self.unordered.iter().copied().collect();
        for node in &self.unordered {
            for edge in self.edges_from(*node).filter(|edge| unordered.contains(&edge.to)) {
                into.entry(edge.to).or_insert(edge);
            }
        }
        let mut node = *self.unordered.first()?;
        for _ in &self.unordered {
            node = into.get(&node)?.from;
        }
        let mut cycle = vec![into[&node]];
        while cycle[cycle.len() - 1].from != node {
            cycle.push(into[&cycle[cycle.len() - 1].from]);
        }
        cycle.reverse();
        Some(cycle)
    }

    /// The shortest path from one operation to another over edges that were added before `age`.
    fn path(&self, from: Node, to: Node, age: u32) -> Option<Vec<Edge>> {
        shortest_path(from, to, |node| {
            self.edges_from(node).filter(move |edge| edge.age < age).map(|edge| (edge, edge.to))
        })
    }

    /// The path between other operations from which an edge was inferred.
    pub(in crate::consistency::sequential) fn evidence_for(&self, edge: Edge) -> Vec<Edge> {
        match edge.reason {
            Reason::BeforeRead(read) => self.path(edge.from, read, edge.age).unwrap_or_default(),
            Reason::Overwrites(write) => self.path(write, edge.to, edge.age).unwrap_or_default(),
            _ => Vec::new(),
        }
    }
}
