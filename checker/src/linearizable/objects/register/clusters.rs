//! Decides registers with unique written values, in O(n log n).
//!
//! The write of a value and the reads of it form a *cluster*: in every order that explains the results they are adjacent. So are the
//! compare-and-set that replaced the value, and the operations on the value that this one wrote; they belong to the same cluster.
//! Cluster A cannot come before cluster B when an operation of B ended before one of A began. The history is illegal if two clusters
//! exclude both of their orders, otherwise all clusters have an order.
//!
//! The *zone* of a cluster lies between its earliest end and its latest start; it is *forward* when they are in this order. Checking
//! neighbours is enough: two forward zones must not overlap, and a backward zone must not lie inside a forward one. Source: Gibbons
//! and Korach, *Testing Shared Memories*, SIAM J. Comput. 26 (1997), section 4, for reads and writes.
//!
//! Operations without an effect on that are left out first: compare-and-sets that did not match, and operations of unknown outcome
//! whose value was not observed. [`has_witness`] looks for places for the former, with the help of the latter. If it
//! finds none, nothing is proven.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

use history::{Nanos, ValueId};
use rustc_hash::{FxBuildHasher, FxHashMap, FxHashSet};

use super::{Found, OTHER, RegisterCall, expected, has_result, is_cas, is_mismatch, observes, written};
use crate::linearizable::object::Shortcut;
use crate::model::{Model, Register, RegisterOp};
use crate::verdicts::order::TimeSpan;

/// An observation that is impossible because no operation that began before its end writes that value. This
/// holds for every register.
pub(super) fn from_nowhere(calls: &[RegisterCall]) -> Option<Found> {
    let mut first_write: FxHashMap<ValueId, Nanos> = for_values_of(calls);
    for call in calls {
        if let Some(value) = written(call).filter(|value| observes(call) != Some(*value)) {
            let first = first_write.entry(value).or_insert(call.start);
            *first = call.start.min(*first);
        }
    }
    let is_impossible = |call: &&RegisterCall| {
        let value = observes(call).filter(|value| *value != ValueId::ABSENT && call.is_certain());
        value.is_some_and(|value| first_write.get(&value).is_none_or(|first| call.end_or_never() < *first))
    };
    calls.iter().find(is_impossible).map(|call| Shortcut::Illegal(vec![call.clone()]))
}

/// Decides the calls, none of which is [`from_nowhere`]; `None` when a value is written twice, or the witness is not found.
pub(super) fn decide(calls: &[RegisterCall]) -> Option<Found> {
    let mut values = Values::of(calls)?;
    values.mark_effective()?;
    let has_cas = calls.iter().any(is_cas);
    if has_cas {
        values.link()?;
    }
    let zones = values.zones()?;
    for is_early in [true, false] {
        let moments = match moments(&zones, is_early) {
            Ok(moments) => moments,
            Err([one, other]) => {
                let ends = [(one, other), (other, one)].map(|(at, rival)| {
                    let late = values.first_after(at, zones[rival].end());
                    [zones[at].earliest_end.1, late.unwrap_or(zones[at].latest_start.1)]
                });
                return Some(values.proof([one, other], &ends.concat()));
            }
        };
        if !has_cas {
            return Some(Shortcut::Legal);
        }
        let order = values.order(&ranks(moments))?;
        if let Some((cluster, pair)) = values.disorder(&order) {
            return Some(values.proof([cluster; 2], &pair));
        }
        let order: Vec<&RegisterCall> = order.iter().map(|at| &calls[*at as usize]).collect();
        if has_witness(&order, calls) {
            return Some(Shortcut::Legal);
        }
    }
    None
}

/// A map with room for the values of the calls, of which about half are writes.
fn for_values_of<V>(calls: &[RegisterCall]) -> FxHashMap<ValueId, V> {
    FxHashMap::with_capacity_and_hasher(calls.len() / 2, FxBuildHasher)
}

/// A written value, or the initial one.
#[derive(Debug, Clone, Copy, Default)]
struct Value {
    /// The operation that wrote it.
    writer: Option<u32>,
    /// The compare-and-set that replaced it.
    next: Option<u32>,
    /// Its cluster, and the number of values before it there. Blind writes begin a cluster.
    place: Option<(u32, u32)>,
}

struct Values<'a> {
    calls: &'a [RegisterCall],
    of: FxHashMap<ValueId, Value>,
    /// The number of clusters. The first one begins with the initial value.
    clusters: u32,
    /// Whether each call takes effect, and observes or changes the value, in every order.
    is_effective: Vec<bool>,
}

/// No call.
const NONE: u32 = u32::MAX;

/// When a cluster has to begin and to end, with the calls that say so. The time `None` is the beginning of the history.
#[derive(Debug, Clone, Copy)]
struct Zone {
    earliest_end: (Option<Nanos>, u32),
    latest_start: (Nanos, u32),
}

impl Zone {
    fn end(&self) -> Option<Nanos> {
        self.earliest_end.0
    }

    fn start(&self) -> Option<Nanos> {
        Some(self.latest_start.0)
    }
}

impl<'a> Values<'a> {
    fn of(calls: &'a [RegisterCall]) -> Option<Self> {
        if calls.iter().any(|call| call.is_certain() && !has_result(call)) {
            return None;
        }
        let (mut of, mut clusters) = (for_values_of(calls), 1);
        of.insert(ValueId::ABSENT, Value { place: Some((0, 0)), ..Value::default() });
        for (at, call) in (0..).zip(calls) {
            let Some(value) = written(call).filter(|value| *value != OTHER) else { continue };
            let place = observes(call).is_none().then_some((clusters, 0));
            clusters += u32::from(place.is_some());
            if of.insert(value, Value { writer: Some(at), next: None, place }).is_some() {
                return None;
            }
        }
        Some(Self { calls, of, clusters, is_effective: vec![false; calls.len()] })
    }

    /// An operation of unknown outcome took effect if a completed one observed its value, or another one of unknown outcome that
    /// took effect for this reason.
    fn mark_effective(&mut self) -> Option<()> {
        let is_sure = |call: &RegisterCall| has_result(call) && !is_mismatch(call);
        if self.calls.iter().all(is_sure) {
            self.is_effective.fill(true);
            return Some(());
        }
        let mut found: Vec<u32> =
            (0..).zip(self.calls).filter(|(_, call)| is_sure(call)).map(|(at, _)| at).collect();
        while let Some(at) = found.pop() {
            if std::mem::replace(&mut self.is_effective[at as usize], true) {
                continue;
            }
            if let Some(value) = observes(&self.calls[at as usize]) {
                found.extend(self.of.get(&value)?.writer);
            }
        }
        Some(())
    }

    /// The calls that take effect, with their numbers.
    fn effective(&self) -> impl Iterator<Item = (u32, &'a RegisterCall)> {
        (0..).zip(self.calls).filter(|(at, _)| self.is_effective[*at as usize])
    }

    /// Links every value to the compare-and-set that replaced it, and continues the clusters by the values that these wrote.
    fn link(&mut self) -> Option<()> {
        for (at, call) in (0..).zip(self.calls) {
            if self.is_effective[at as usize]
                && written(call).is_some()
                && let Some(value) = observes(call)
                && self.of.get_mut(&value)?.next.replace(at).is_some()
            {
                return None;
            }
        }
        let begins = |call: &RegisterCall| written(call).filter(|_| observes(call).is_none());
        let firsts: Vec<ValueId> = self.effective().filter_map(|(_, call)| begins(call)).collect();
        for first in firsts.into_iter().chain([ValueId::ABSENT]) {
            let mut last = *self.of.get(&first)?;
            while let Some(next) = last.next.and_then(|at| written(&self.calls[at as usize])) {
                let place = last.place.map(|(cluster, level)| (cluster, level + 1));
                let next = self.of.get_mut(&next)?;
                next.place = place;
                last = *next;
            }
        }
        Some(())
    }

    fn zones(&self) -> Option<Vec<Zone>> {
        let unbounded = Zone { earliest_end: (Some(Nanos(u64::MAX)), NONE), latest_start: (Nanos(0), 0) };
        let mut zones = vec![unbounded; self.clusters as usize];
        zones[0].earliest_end.0 = None;
        let mut begun = 0;
        for (at, call) in (0..).zip(self.calls) {
            // Blind writes began their clusters in this order, so they need not be looked up.
            let begins = observes(call).is_none() && written(call).is_some_and(|value| value != OTHER);
            begun += usize::from(begins);
            if !self.is_effective[at as usize] {
                continue;
            }
            let zone = &mut zones[if begins { begun } else { self.place(call)?.0 as usize }];
            let end = Some(call.end_or_never());
            // Prefer the read on a tie: the end of a write of unknown outcome is derived from it.
            if end < zone.end() || end == zone.end() && written(call).is_none() {
                zone.earliest_end = (end, at);
            }
            zone.latest_start = zone.latest_start.max((call.start, at));
        }
        Some(zones)
    }

    fn place(&self, call: &RegisterCall) -> Option<(u32, u32)> {
        self.of.get(&written(call).or(observes(call))?)?.place
    }

    /// The calls that take effect, in the order of their clusters.
    fn order(&self, ranks: &[u32]) -> Option<Vec<u32>> {
        let key = |(at, call): (u32, &RegisterCall)| {
            let (cluster, level) = self.place(call)?;
            Some((ranks[cluster as usize], level, written(call).is_none(), call.start, at))
        };
        let mut keys = self.effective().map(key).collect::<Option<Vec<_>>>()?;
        keys.sort_unstable();
        Some(keys.into_iter().map(|key| key.4).collect())
    }

    /// Two calls that are in the wrong order within their cluster.
    fn disorder(&self, order: &[u32]) -> Option<(usize, [u32; 2])> {
        let mut earliest: Option<(u32, Nanos, u32)> = None;
        for at in order.iter().rev().copied() {
            let call = &self.calls[at as usize];
            let (cluster, _) = self.place(call)?;
            let later = earliest.filter(|later| later.0 == cluster);
            if let Some((_, _, other)) = later.filter(|later| later.1 < call.start) {
                return Some((cluster as usize, [at, other]));
            }
            let end = call.end_or_never();
            earliest = later.filter(|later| later.1 <= end).or(Some((cluster, end, at)));
        }
        None
    }

    /// The first call of a cluster that began after a moment. Later ones prove the same, far from the cause.
    fn first_after(&self, cluster: usize, moment: Option<Nanos>) -> Option<u32> {
        let mut later = self.effective().filter(|(_, call)| Some(call.start) > moment);
        let (at, _) =
            later.find(|(_, call)| self.place(call).is_some_and(|(of, _)| of as usize == cluster))?;
        Some(at)
    }

    /// The writes of two clusters, some named calls of them, and for every write of unknown outcome an operation that shows its
    /// effect.
    fn proof(&self, clusters: [usize; 2], named: &[u32]) -> Found {
        let mut shown: FxHashSet<ValueId> = FxHashSet::default();
        let mut is_needed = |call: &RegisterCall| {
            written(call).is_some()
                || observes(call).is_some_and(|value| {
                    let writer = self.of.get(&value).and_then(|value| value.writer);
                    writer.is_some_and(|at| !self.calls[at as usize].is_certain()) && shown.insert(value)
                })
        };
        let is_inside = |call: &RegisterCall| {
            self.place(call).is_some_and(|(cluster, _)| clusters.contains(&(cluster as usize)))
        };
        let calls =
            self.effective().filter(|(at, call)| is_inside(call) && (named.contains(at) || is_needed(call)));
        Shortcut::Illegal(calls.map(|(_, call)| call.clone()).collect())
    }
}

/// The time of a cluster in an order of all of them, whether it is forward, and its number.
type Moment = (Option<Nanos>, bool, usize);

/// The moments of all clusters, or two clusters that exclude both of their orders. Those whose position is not determined come as
/// early or as late as possible: mismatches may need a value for long, or for a short time only.
fn moments(zones: &[Zone], is_early: bool) -> Result<Vec<Moment>, [usize; 2]> {
    let (mut forward, backward): (Vec<usize>, Vec<usize>) =
        (0..zones.len()).partition(|at| zones[*at].end() < zones[*at].start());
    forward.sort_unstable_by_key(|at| (zones[*at].earliest_end, *at));
    let overlaps = forward.windows(2).filter(|pair| zones[pair[1]].end() < zones[pair[0]].start());
    if let Some(pair) = overlaps.min_by_key(|pair| conflict_seconds(zones[pair[0]], zones[pair[1]])) {
        return Err([pair[0], pair[1]]);
    }
    let mut moments: Vec<Moment> = forward.iter().map(|at| (zones[*at].end(), true, *at)).collect();
    let mut conflicts: Vec<[usize; 2]> = Vec::new();
    for at in backward {
        let zone = zones[at];
        let moment = if is_early { zone.start() } else { zone.end() };
        let before = forward.partition_point(|other| zones[*other].end() < moment);
        let around = forward[..before].last().copied().filter(|other| moment < zones[*other].start());
        match around {
            None => moments.push((moment, false, at)),
            Some(other) if is_early && zones[other].start() <= zone.end() => {
                moments.push((zones[other].start(), false, at));
            }
            Some(other) if !is_early && zone.start() <= zones[other].end() => {
                moments.push((zones[other].end(), false, at));
            }
            Some(other) => conflicts.push([other, at]),
        }
    }
    let first = conflicts.into_iter().min_by_key(|[outer, inner]| {
        (conflict_seconds(zones[*outer], zones[*inner]), zones[*inner].latest_start)
    });
    first.map_or(Ok(moments), Err)
}

/// How long the proof of a conflict is at most. The zone `later` begins within `earlier`.
fn conflict_seconds(earlier: Zone, later: Zone) -> Option<usize> {
    TimeSpan::around([earlier.end(), later.end(), earlier.start()].into_iter().flatten())
        .map(TimeSpan::seconds)
}

/// The position of each cluster in the order of the moments.
fn ranks(mut moments: Vec<Moment>) -> Vec<u32> {
    moments.sort_unstable();
    let mut ranks = vec![0; moments.len()];
    (0..).zip(moments).for_each(|(rank, (_, _, at))| ranks[at] = rank);
    ranks
}

/// Whether the order of the calls that take effect can be completed by the compare-and-sets that did not match, to one that
/// explains all calls.
///
/// Such an operation needs a moment of its duration at which the register held another value than it expected. If there is none, a
/// write of unknown outcome that was not observed may have taken effect just then, between two clusters of operations. The complete
/// order is checked from its beginning, so a wrong guess is never a witness.
fn has_witness(order: &[&RegisterCall], calls: &[RegisterCall]) -> bool {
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
