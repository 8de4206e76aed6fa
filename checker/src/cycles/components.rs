//! Strongly connected components, after Pearce, *A Space-Efficient Algorithm for Finding Strongly Connected
//! Components* (2016): one number per node, and no recursion.

use crate::grouping::Groups;
use crate::meter::{Limit, Poller};

/// Marks nodes of completed components.
const DONE: u32 = u32::MAX;

/// A node whose edges are being followed.
struct Frame<I> {
    node: u32,
    /// The heads of the edges that are left.
    heads: I,
    /// Whether no earlier node is known to be reachable from it.
    is_root: bool,
}

/// The memory of the search per node, in bytes, when few nodes are open.
pub(super) const BYTES_PER_NODE: usize = size_of::<u32>();

/// Finds the components of at least two nodes, in reverse topological order and in time linear in the number of edges. No
/// edge may lead from a node to itself. `heads` returns the heads of the edges of a node.
///
/// It starts with the last node: edges between transactions mostly lead forwards in time, so few nodes are open
/// at once.
pub(crate) fn components<I: Iterator<Item = u32>>(
    nodes: usize,
    heads: impl Fn(u32) -> I,
    poller: &mut Poller,
) -> Result<Groups<u32>, Limit> {
    // 0 for unvisited nodes; then the earliest node known to be reachable; finally `DONE`.
    let mut order = vec![0_u32; nodes];
    let mut visited = 0;
    let mut visit = |node: u32, order: &mut [u32]| {
        visited += 1;
        order[node as usize] = visited;
        Frame { node, heads: heads(node), is_root: true }
    };
    // Nodes of incomplete components.
    let mut waiting: Vec<u32> = Vec::new();
    let (mut frames, mut found) = (Vec::new(), Groups::empty());
    for root in (0..nodes as u32).rev() {
        if order[root as usize] == 0 {
            frames.push(visit(root, &mut order));
        }
        while let Some(frame) = frames.last_mut() {
            match frame.heads.next() {
                Some(head) if order[head as usize] == 0 => frames.push(visit(head, &mut order)),
                Some(head) => frame.reach(head, &mut order),
                None => {
                    let node = frame.node;
                    frame.leave(&mut order, &mut waiting, &mut found);
                    frames.pop();
                    if let Some(before) = frames.last_mut() {
                        before.reach(node, &mut order);
                    }
                    poller.spend(1)?;
                }
            }
        }
    }
    Ok(found)
}

impl<I> Frame<I> {
    /// Updates the earliest reachable node from the head of an edge.
    fn reach(&mut self, head: u32, order: &mut [u32]) {
        if order[head as usize] < order[self.node as usize] {
            order[self.node as usize] = order[head as usize];
            self.is_root = false;
        }
    }

    /// A root completes its component; other nodes wait for that.
    fn leave(&self, order: &mut [u32], waiting: &mut Vec<u32>, found: &mut Groups<u32>) {
        if !self.is_root {
            return waiting.push(self.node);
        }
        let own = std::mem::replace(&mut order[self.node as usize], DONE);
        let inner = waiting.iter().rev().take_while(|other| order[**other as usize] >= own).count();
        if inner > 0 {
            let first = waiting.len() - inner;
            waiting[first..].iter().for_each(|other| order[*other as usize] = DONE);
            found.push([self.node].into_iter().chain(waiting.drain(first..)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Budget;
    use crate::meter::Meter;

    const NODES: u32 = 4;

    /// A graph of four nodes, with one bit per possible edge.
    struct Small(u32);

    impl Small {
        fn has_edge(&self, from: u32, to: u32) -> bool {
            self.0 & 1 << (from * NODES + to) != 0
        }

        fn heads(&self, from: u32) -> impl Iterator<Item = u32> {
            (0..NODES).filter(move |to| self.has_edge(from, *to))
        }

        /// Whether a path exists, by trying paths of increasing length.
        fn reaches(&self, from: u32, to: u32, steps: u32) -> bool {
            self.has_edge(from, to)
                || steps > 0 && self.heads(from).any(|over| self.reaches(over, to, steps - 1))
        }
    }

    #[test]
    fn components_of_all_graphs_with_four_nodes_are_correct() {
        let meter = Meter::start(&Budget::default());
        // The bits of the diagonal would be edges from a node to itself.
        for edges in (0..1 << (NODES * NODES)).filter(|edges| edges & 0x8421 == 0) {
            let graph = Small(edges);
            let found =
                components(NODES as usize, |node| graph.heads(node), &mut Poller::new(&meter)).unwrap();
            for (a, b) in (0..NODES).flat_map(|a| (0..a).map(move |b| (a, b))) {
                let is_expected = graph.reaches(a, b, NODES) && graph.reaches(b, a, NODES);
                let is_found = found.iter().any(|component| component.contains(&a) && component.contains(&b));
                assert_eq!(is_found, is_expected, "edges {edges:#b}, nodes {a} and {b}");
            }
            assert!(found.iter().all(|component| component.len() > 1));
        }
    }
}
