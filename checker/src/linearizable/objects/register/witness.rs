//! Completes an order of all writes and reads by the compare-and-sets that did not match.
//!
//! Such an operation needs a moment of its duration at which the register held another value than it expected. If there is none, a
//! write of unknown outcome that was not observed may have taken effect just then, between two clusters of operations. The complete
//! order is checked from its beginning, so a wrong guess is never a witness.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

use history::{Nanos, ValueId};
use rustc_hash::{FxHashMap, FxHashSet};

use super::{RegisterCall, expected, is_mismatch, written};
use crate::model::{Model, Register, RegisterOp};

/// Whether the order of the calls that take effect can be completed to one that explains all calls.
pub(super) fn exists(order: &[&RegisterCall], calls: &[RegisterCall]) -> bool {
    let mismatches = by_start(calls.iter().filter(|call| is_mismatch(call)).collect());
    let mut places = Places::of(order, spare(calls, order, &mismatches));
    let Some(placed) = mismatches.iter().map(|call| places.find(call)).collect::<Option<Vec<_>>>() else {
        return false;
    };
    let mut between: Vec<(Position, &RegisterCall)> = placed.into_iter().zip(mismatches).collect();
    // A spare write comes before the mismatches that need it.
    between.extend(places.used.iter().map(|(gap, write)| ((*gap, true), *write)));
    between.sort_by_key(|(position, call)| (*position, is_mismatch(call)));
    explains(order, between)
}

/// Writes of unknown outcome that no other call needs, by their starts.
fn spare<'a>(
    calls: &'a [RegisterCall],
    order: &[&RegisterCall],
    mismatches: &[&RegisterCall],
) -> VecDeque<&'a RegisterCall> {
    if mismatches.is_empty() {
        return VecDeque::new();
    }
    let excluded: FxHashSet<ValueId> = mismatches.iter().filter_map(|call| expected(call)).collect();
    let used: FxHashSet<u32> =
        order.iter().filter(|call| !call.is_certain()).map(|call| call.position).collect();
    let is_spare = |call: &&RegisterCall| {
        matches!(call.op, RegisterOp::Write(value) if !excluded.contains(&value))
            && !call.is_certain()
            && !used.contains(&call.position)
    };
    by_start(calls.iter().filter(is_spare).collect()).into()
}

fn by_start(mut calls: Vec<&RegisterCall>) -> Vec<&RegisterCall> {
    calls.sort_unstable_by_key(|call| (call.start, call.position));
    calls
}

/// A gap of the order, and whether it is after the spare write there.
type Position = (u32, bool);

/// What is possible between two calls of the order.
#[derive(Debug, Clone, Copy)]
struct Gap {
    /// The latest start of the calls before it.
    latest_start: Nanos,
    /// The earliest end of the calls after it.
    earliest_end: Nanos,
    /// What the register holds.
    value: ValueId,
    /// The last gap up to which it holds that.
    until: u32,
}

/// The gaps of an order, and what was placed there.
struct Places<'a> {
    order: &'a [&'a RegisterCall],
    gaps: Vec<Gap>,
    spare: VecDeque<&'a RegisterCall>,
    used: FxHashMap<u32, &'a RegisterCall>,
    /// The ends of the placed calls.
    placed: BinaryHeap<Reverse<(Nanos, Position)>>,
    /// The latest position of a call that ended before the current one began.
    least: Position,
}

impl<'a> Places<'a> {
    fn of(order: &'a [&'a RegisterCall], spare: VecDeque<&'a RegisterCall>) -> Self {
        let last = Gap {
            latest_start: Nanos(0),
            earliest_end: Nanos(u64::MAX),
            value: ValueId::ABSENT,
            until: order.len() as u32,
        };
        let mut gaps = vec![last; order.len() + 1];
        for (at, call) in order.iter().enumerate() {
            gaps[at + 1].latest_start = gaps[at].latest_start.max(call.start);
            gaps[at + 1].value = written(call).unwrap_or(gaps[at].value);
        }
        for (at, call) in order.iter().enumerate().rev() {
            gaps[at].earliest_end = gaps[at + 1].earliest_end.min(call.end_or_never());
            gaps[at].until =
                if gaps[at].value == gaps[at + 1].value { gaps[at + 1].until } else { at as u32 };
        }
        Self { order, gaps, spare, used: FxHashMap::default(), placed: BinaryHeap::new(), least: (0, false) }
    }

    /// Places a mismatch. They are placed in the order of their starts.
    fn find(&mut self, call: &RegisterCall) -> Option<Position> {
        while let Some(Reverse((_, position))) = self.placed.peek().filter(|placed| placed.0.0 < call.start) {
            self.least = self.least.max(*position);
            self.placed.pop();
        }
        let first = self.gaps.partition_point(|gap| gap.earliest_end < call.start) as u32;
        let last = self.gaps.partition_point(|gap| gap.latest_start <= call.end_or_never()) as u32 - 1;
        let position = self.from(self.least.max((first, false)), last, call)?;
        self.placed.push(Reverse((call.end_or_never(), position)));
        Some(position)
    }

    fn from(&mut self, position: Position, last: u32, call: &RegisterCall) -> Option<Position> {
        let gap = *self.gaps.get(position.0 as usize)?;
        if position.0 > last || gap.until > last && Some(gap.value) == expected(call) {
            None
        } else if position.1 || Some(gap.value) != expected(call) {
            Some(position)
        } else if gap.until < last {
            Some((gap.until + 1, false))
        } else {
            self.write_at(gap.until, call.end_or_never()).then_some((gap.until, true))
        }
    }

    /// Whether a spare write that began by `end` can take effect in a gap, unobserved.
    fn write_at(&mut self, at: u32, end: Nanos) -> bool {
        if let Some(write) = self.used.get(&at) {
            return write.start <= end;
        }
        let next = self.order.get(at as usize);
        let is_free = next.is_none_or(|next| matches!(next.op, RegisterOp::Write(_)));
        let latest = self.gaps[at as usize].earliest_end.min(end);
        let write = self.spare.pop_front_if(|write| is_free && write.start <= latest);
        write.is_some_and(|write| self.used.insert(at, write).is_none())
    }
}

/// Whether all results are correct in the order with the calls between, and no call comes after one that began later than it
/// ended.
fn explains(order: &[&RegisterCall], between: Vec<(Position, &RegisterCall)>) -> bool {
    let mut between = between.into_iter().peekable();
    let (mut state, mut latest_start) = (Register::default(), Nanos(0));
    let mut takes_effect = |call: &RegisterCall| {
        latest_start = latest_start.max(call.start);
        let next = state.step(&call.op, call.ret.as_ref());
        state = next.unwrap_or(state);
        next.is_some() && latest_start <= call.end_or_never()
    };
    (0..=order.len()).all(|gap| {
        let in_gap = std::iter::from_fn(|| between.next_if(|((at, _), _)| *at as usize == gap));
        in_gap.map(|(_, call)| call).chain(order.get(gap).copied()).all(&mut takes_effect)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::RegisterRet;

    #[test]
    fn order_against_a_result_or_real_time_is_no_witness() {
        let call = |op, ret, time| RegisterCall::new(0, op, Some(ret), Nanos(time), Some(Nanos(time)));
        let write = call(RegisterOp::Write(ValueId::TRUE), RegisterRet::Written, 5);
        for (value, time, expected) in
            [(ValueId::TRUE, 5, true), (ValueId::TRUE, 4, false), (ValueId::FALSE, 5, false)]
        {
            let read = call(RegisterOp::Read, RegisterRet::Read(value), time);
            assert_eq!(explains(&[&write, &read], Vec::new()), expected);
            assert_eq!(explains(&[&write], vec![((1, false), &read)]), expected);
        }
    }
}
