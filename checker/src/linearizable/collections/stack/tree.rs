//! A segment tree over an array of numbers, which decrements ranges and extracts small numbers.

use std::ops::Range;

/// A node of a tree and its range of positions, which is not empty. A tree over `n` positions has `2n - 1`
/// nodes in preorder. Recursion is as deep as the tree, the logarithm of the number of positions.
#[derive(Debug, Clone, Copy)]
struct Node {
    at: usize,
    from: usize,
    to: usize,
}

impl Node {
    fn halves(self) -> [Self; 2] {
        let middle = self.from.midpoint(self.to);
        let right = self.at + 2 * (middle - self.from);
        [Self { at: self.at + 1, to: middle, ..self }, Self { at: right, from: middle, ..self }]
    }

    fn is_leaf(self) -> bool {
        self.to - self.from == 1
    }

    fn is_outside(self, range: &Range<usize>) -> bool {
        self.to <= range.start || range.end <= self.from
    }
}

/// Numbers by position. A number is the sum of the nodes on the path to its position. One of two halves is always zero, so the sum
/// down to a node is the smallest number below it.
pub(super) struct Tree {
    root: Node,
    nodes: Vec<i32>,
}

/// The number of a position that was extracted. It is larger than all others.
pub(super) const TAKEN: u32 = 1 << 30;

impl Tree {
    pub(super) fn new(positions: usize, number: impl Fn(usize) -> u32) -> Self {
        let root = Node { at: 0, from: 0, to: positions };
        let mut tree = Self { root, nodes: vec![0; (2 * positions).saturating_sub(1)] };
        if positions > 0 {
            tree.fill(root, &number);
        }
        tree
    }

    fn fill(&mut self, node: Node, number: &impl Fn(usize) -> u32) {
        if node.is_leaf() {
            self.nodes[node.at] = number(node.from).cast_signed();
            return;
        }
        node.halves().into_iter().for_each(|half| self.fill(half, number));
        self.lift(node);
    }

    /// Decrements the numbers of a range, extracts those that became zero, and passes on their positions.
    pub(super) fn lower(&mut self, range: &Range<usize>, taken: &mut impl FnMut(usize)) {
        self.lower_below(self.root, range, 0, taken);
    }

    /// Extracts the numbers in a range that are at most `limit`, and passes on their positions.
    pub(super) fn take(&mut self, range: &Range<usize>, limit: u32, taken: &mut impl FnMut(usize)) {
        self.take_below(self.root, range, limit.cast_signed(), taken);
    }

    /// The nodes above were subtracted from the `limit`.
    fn lower_below(&mut self, node: Node, range: &Range<usize>, limit: i32, taken: &mut impl FnMut(usize)) {
        if range.start <= node.from && node.to <= range.end {
            self.nodes[node.at] -= 1;
            self.take_below(node, range, limit, taken);
        } else if !node.is_outside(range) {
            let limit = limit - self.nodes[node.at];
            node.halves().into_iter().for_each(|half| self.lower_below(half, range, limit, taken));
            self.lift(node);
        }
    }

    fn take_below(&mut self, node: Node, range: &Range<usize>, limit: i32, taken: &mut impl FnMut(usize)) {
        if node.is_outside(range) || self.nodes[node.at] > limit {
            return;
        }
        if node.is_leaf() {
            self.nodes[node.at] = TAKEN.cast_signed();
            return taken(node.from);
        }
        let limit = limit - self.nodes[node.at];
        node.halves().into_iter().for_each(|half| self.take_below(half, range, limit, taken));
        self.lift(node);
    }

    /// Moves the common part of both halves to their node.
    fn lift(&mut self, node: Node) {
        let [left, right] = node.halves();
        let common = self.nodes[left.at].min(self.nodes[right.at]);
        self.nodes[left.at] -= common;
        self.nodes[right.at] -= common;
        self.nodes[node.at] += common;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_become_zero_once_and_in_order() {
        let mut depths = Tree::new(5, |position| [1, 2, TAKEN, 1, 1][position]);
        let mut zeros = Vec::new();
        depths.lower(&(0..2), &mut |position| zeros.push(position));
        assert_eq!(zeros, [0]);
        depths.lower(&(1..2), &mut |position| zeros.push(position));
        depths.lower(&(3..5), &mut |position| zeros.push(position));
        assert_eq!(zeros, [0, 1, 3, 4]);
    }

    #[test]
    fn keys_are_taken_once_and_only_within_range_and_limit() {
        let mut keys = Tree::new(5, |position| [5, 3, 9, 1, 4][position]);
        let mut positions = Vec::new();
        keys.take(&(0..3), 5, &mut |position| positions.push(position));
        assert_eq!(positions, [0, 1]);
        keys.take(&(0..5), 5, &mut |position| positions.push(position));
        assert_eq!(positions, [0, 1, 3, 4]);
    }
}
