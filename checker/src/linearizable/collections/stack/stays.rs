//! The stays of values: when each is certainly inside a stack, as positions in the order of time.

use std::ops::Range;

use super::super::STEP;
use super::super::spans::Span;
use crate::meter::{Limit, Poller};

/// A time at which a stay begins (`true`) or ends, and the span. At equal timestamps ends come first, because
/// the pop and the push are concurrent. So every mark has a unique position.
type Mark = (u64, bool, u32);

/// All stays, sorted by their beginning, in columns.
#[derive(Debug, Default)]
pub(super) struct Stays {
    spans: Vec<u32>,
    /// The position of the beginning: the end of the push.
    pub(super) begins: Vec<u32>,
    /// The position of the end: the start of the pop.
    pub(super) ends: Vec<u32>,
    /// The first position that is not before the start of the push.
    pub(super) push_starts: Vec<u32>,
    /// The first position after the end of the pop.
    pub(super) pop_ends: Vec<u32>,
}

/// The positions at which a maximal run of overlapping stays begins and ends.
#[derive(Debug, Clone, Copy)]
pub(super) struct Segment {
    pub(super) begin: u32,
    pub(super) end: u32,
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

    pub(super) fn len(&self) -> usize {
        self.spans.len()
    }

    /// The number of positions: two for each stay.
    pub(super) fn positions(&self) -> u32 {
        u32::try_from(2 * self.len()).expect("invariant: places fit into 32 bits")
    }

    /// For every position, how many stays reach from it to the next one.
    pub(super) fn depths(&self) -> Vec<u32> {
        let mut begun = 0;
        let depth = |position| {
            begun += u32::from(self.begins.get(begun as usize) == Some(&position));
            // At all other positions so far a stay has ended.
            begun - (position + 1 - begun)
        };
        (0..self.positions()).map(depth).collect()
    }

    pub(super) fn within(&self, segment: Segment) -> Range<usize> {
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
