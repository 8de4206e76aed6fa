//! Decides a stack without removes that found nothing by repeatedly removing bottom values.
//!
//! The *stay* of a value is the time between the end of its push and the start of its pop, when it is certainly
//! inside. Two rules split a history:
//!
//! * **Split.** At a time that no stay covers, the history before and the history after are independent: see
//!   [`cover`].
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

use super::super::spans::Span;
use super::super::{STEP, cover};
use super::stays::{Segment, Stays};
use super::tree::{TAKEN, Tree};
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
        cover::chain(stays, segment.begin + 1, segment.end - 1)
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
