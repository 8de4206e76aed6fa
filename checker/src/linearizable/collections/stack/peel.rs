//! Decides a stack without removes that found nothing by repeatedly removing bottom values.
//!
//! The *stay* of a value is the time between the end of its push and the start of its pop, when it is certainly
//! inside. Two rules split a history:
//!
//! * **Split.** At a time that no stay covers, the history before and the history after are independent: see
//!   [`filled`](super::super::filled).
//! * **Peel.** Within a segment that stays cover completely, the stack is never empty, so one value is at the
//!   bottom throughout: its push began by the beginning of the segment, and its pop ended at the end or later.
//!   *Any* value with these two properties may be the bottom: in an order of the others, every earlier push can
//!   be moved to the beginning of the segment and every later pop to its end without changing the order,
//!   because no stay begins or ends outside.
//!
//! A segment without such a value is illegal (*stuck*). Values without a stay do not matter: they can be pushed
//! and popped at one moment. Both rules are exact, so the order in which they are applied does not matter.
//! Removing values only makes segments shorter, so an end that fits its segment continues to fit, and each is
//! found once: O(n log n) in total, with a list of segments instead of recursion.

use std::ops::Range;

use super::super::{STEP, Span, shortest_cover};
use crate::delta_debugging::reduce;
use crate::meter::{Limit, Poller};

/// Values whose stays cover a segment without a possible bottom value, if there are any.
pub(super) fn stuck(spans: &[Span], poller: &mut Poller<'_>) -> Result<Option<Vec<Span>>, Limit> {
    let stays = Stays::new(spans, poller)?;
    let mut peeling = Peeling::new(&stays);
    let stuck = peeling.next_stuck(poller)?;
    Ok(stuck.map(|segment| peeling.chain(segment).iter().map(|stay| spans[stays.span(*stay)]).collect()))
}

/// The maximum number of values examined by [`shrink`], in all attempts together: a fraction of a second.
const MAX_EXAMINED: usize = 1 << 20;

/// A smaller stuck set of values. When the time or the limit is reached it may not be minimal, but it is still a proof.
pub(super) fn shrink(values: Vec<Span>, poller: &mut Poller<'_>) -> Vec<Span> {
    let mut examined = 0;
    reduce(values, Vec::len, |values, range| {
        examined += values.len();
        let fewer = [&values[..range.start], &values[range.end..]].concat();
        if examined > MAX_EXAMINED { Err(Limit::Steps) } else { stuck(&fewer, poller) }
    })
}

/// The remaining values of a history.
pub(super) struct Peeling<'a> {
    stays: &'a Stays,
    segments: Vec<Segment>,
    /// For every position, how many remaining stays reach from it to the next one.
    depths: Tree,
    /// The starts of pushes that do not fit yet.
    push_starts: Tree,
    /// The ends of pops that do not fit yet, counted backwards from the last position.
    pop_ends: Tree,
    /// For every value, how many of its two ends allow it to be the bottom of its segment.
    fitting_ends: Vec<u8>,
    bottoms: Vec<usize>,
    zeros: Vec<u32>,
}

impl<'a> Peeling<'a> {
    pub(super) fn new(stays: &'a Stays) -> Self {
        let depths = stays.depths();
        let positions = stays.positions();
        let mut peeling = Self {
            stays,
            segments: Vec::new(),
            // The initial zeros are found here, not by the tree.
            depths: Tree::new(depths.len(), |at| if depths[at] == 0 { TAKEN } else { depths[at] }),
            push_starts: Tree::new(stays.len(), |stay| stays.push_starts[stay]),
            pop_ends: Tree::new(stays.len(), |stay| positions - stays.pop_ends[stay]),
            fitting_ends: vec![0; stays.len()],
            bottoms: Vec::new(),
            zeros: (0..).zip(depths).filter(|(_, depth)| *depth == 0).map(|(position, _)| position).collect(),
        };
        peeling.split(Segment { begin: 0, end: positions.saturating_sub(1) });
        peeling
    }

    /// The next stuck segment. Segments that are not stuck are split on the way.
    pub(super) fn next_stuck(&mut self, poller: &mut Poller<'_>) -> Result<Option<Segment>, Limit> {
        while let Some(segment) = self.segments.pop() {
            poller.spend(STEP)?;
            self.find_bottoms(segment);
            if self.bottoms.is_empty() {
                return Ok(Some(segment));
            }
            while let Some(stay) = self.bottoms.pop() {
                poller.spend(STEP)?;
                self.take_out(stay);
            }
            self.split(segment);
        }
        Ok(None)
    }

    /// Continues without one value of a segment.
    pub(super) fn leave_out(&mut self, stay: usize, segment: Segment) {
        self.fitting_ends[stay] = 2;
        self.take_out(stay);
        self.split(segment);
    }

    /// The fewest stays that cover a stuck segment.
    pub(super) fn chain(&self, segment: Segment) -> Vec<usize> {
        let left = self.stays.within(segment).filter(|stay| self.fitting_ends[*stay] < 2);
        let stays = left.map(|stay| (self.stays.begins[stay], self.stays.ends[stay], stay));
        shortest_cover(stays, segment.begin + 1, segment.end - 1)
    }

    fn take_out(&mut self, stay: usize) {
        let (from, to) = (self.stays.begins[stay] as usize, self.stays.ends[stay] as usize);
        self.depths.lower(&(from..to), &mut |position| self.zeros.push(position as u32));
    }

    fn find_bottoms(&mut self, segment: Segment) {
        let range = self.stays.within(segment);
        let after_end = self.stays.positions() - segment.end - 1;
        let Self { push_starts, pop_ends, fitting_ends, bottoms, .. } = self;
        let mut fits = |stay: usize| {
            fitting_ends[stay] += 1;
            if fitting_ends[stay] == 2 {
                bottoms.push(stay);
            }
        };
        push_starts.take(&range, segment.begin, &mut fits);
        pop_ends.take(&range, after_end, &mut fits);
    }

    /// Keeps the segments between the uncovered positions.
    fn split(&mut self, segment: Segment) {
        self.zeros.sort_unstable();
        let mut begin = segment.begin;
        for zero in self.zeros.drain(..).chain([segment.end]) {
            if begin < zero {
                self.segments.push(Segment { begin, end: zero });
            }
            begin = zero + 1;
        }
    }
}

/// A time at which a stay begins (`true`) or ends, and the span. At equal timestamps ends come first, because
/// the pop and the push are concurrent. So every mark has a unique position.
type Mark = (u64, bool, u32);

/// When each value is certainly inside the stack, as positions in the order of time: in columns, sorted by their beginning.
#[derive(Debug, Default)]
pub(super) struct Stays {
    spans: Vec<u32>,
    /// The position of the beginning: the end of the push.
    begins: Vec<u32>,
    /// The position of the end: the start of the pop.
    ends: Vec<u32>,
    /// The first position that is not before the start of the push.
    push_starts: Vec<u32>,
    /// The first position after the end of the pop.
    pop_ends: Vec<u32>,
}

/// The positions at which a maximal run of overlapping stays begins and ends.
#[derive(Debug, Clone, Copy)]
pub(super) struct Segment {
    begin: u32,
    end: u32,
}

impl Stays {
    pub(super) fn new(spans: &[Span], poller: &mut Poller<'_>) -> Result<Self, Limit> {
        let marks = marks(spans, poller)?;
        let mut ends = vec![0; spans.len()];
        for (position, (_, begins, at)) in (0..).zip(&marks) {
            if !begins {
                ends[*at as usize] = position;
            }
        }
        let mut stays = Self::with_capacity(marks.len() / 2);
        for (position, (_, begins, at)) in (0..).zip(&marks) {
            poller.spend(STEP)?;
            if *begins {
                let (span, end) = (&spans[*at as usize], ends[*at as usize]);
                stays.spans.push(*at);
                stays.begins.push(position);
                stays.ends.push(end);
                stays.push_starts.push(first_position(&marks, position, |time| time >= span.insert_start));
                stays.pop_ends.push(first_position(&marks, end, |time| time > span.remove_end));
            }
        }
        Ok(stays)
    }

    fn with_capacity(stays: usize) -> Self {
        let room = || Vec::with_capacity(stays);
        Self { spans: room(), begins: room(), ends: room(), push_starts: room(), pop_ends: room() }
    }

    /// The index of the span of a stay.
    pub(super) fn span(&self, stay: usize) -> usize {
        self.spans[stay] as usize
    }

    fn len(&self) -> usize {
        self.spans.len()
    }

    /// The number of positions: two for each stay.
    fn positions(&self) -> u32 {
        u32::try_from(2 * self.len()).expect("invariant: places fit into 32 bits")
    }

    /// For every position, how many stays reach from it to the next one.
    fn depths(&self) -> Vec<u32> {
        let mut begun = 0;
        let depth = |position| {
            begun += u32::from(self.begins.get(begun as usize) == Some(&position));
            // At all other positions so far a stay has ended.
            begun - (position + 1 - begun)
        };
        (0..self.positions()).map(depth).collect()
    }

    fn within(&self, segment: Segment) -> Range<usize> {
        let before = |position| self.begins.partition_point(|begin| *begin < position);
        before(segment.begin)..before(segment.end)
    }
}

fn marks(spans: &[Span], poller: &mut Poller<'_>) -> Result<Vec<Mark>, Limit> {
    let stays = spans.iter().filter(|span| span.is_inside()).count();
    let mut marks: Vec<Mark> = Vec::with_capacity(2 * stays);
    for (at, span) in (0..).zip(spans).filter(|(_, span)| span.is_inside()) {
        marks.extend([(span.insert_end, true, at), (span.remove_start, false, at)]);
    }
    poller.check()?;
    marks.sort();
    poller.check()?;
    Ok(marks)
}

/// The first position whose time fulfils a monotonic condition. The search starts at `near` and doubles its
/// steps, because operations are short.
fn first_position(marks: &[Mark], near: u32, holds: impl Fn(u64) -> bool) -> u32 {
    let near = near as usize;
    let holds_at = |position: usize| marks.get(position).is_none_or(|mark| holds(mark.0));
    let (mut from, mut to, mut step) = (near, near, 1);
    while !holds_at(to) {
        (from, to) = (to + 1, to + step);
        step *= 2;
    }
    while to <= near && from > 0 && holds_at(from - 1) {
        (from, to) = (from.saturating_sub(step), from - 1);
        step *= 2;
    }
    let to = to.min(marks.len());
    let found = from + marks[from..to].partition_point(|mark| !holds(mark.0));
    u32::try_from(found).expect("invariant: places fit into 32 bits")
}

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

/// A segment tree over an array of numbers, which decrements ranges and extracts small numbers.
///
/// Numbers by position. A number is the sum of the nodes on the path to its position. One of two halves is always zero, so the sum
/// down to a node is the smallest number below it.
struct Tree {
    root: Node,
    nodes: Vec<i32>,
}

/// The number of a position that was extracted. It is larger than all others.
const TAKEN: u32 = 1 << 30;

impl Tree {
    fn new(positions: usize, number: impl Fn(usize) -> u32) -> Self {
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
    fn lower(&mut self, range: &Range<usize>, taken: &mut impl FnMut(usize)) {
        self.lower_below(self.root, range, 0, taken);
    }

    /// Extracts the numbers in a range that are at most `limit`, and passes on their positions.
    fn take(&mut self, range: &Range<usize>, limit: u32, taken: &mut impl FnMut(usize)) {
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
