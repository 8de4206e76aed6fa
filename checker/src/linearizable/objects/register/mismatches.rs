//! Compare-and-sets that did not match, and that fit into every order of the other operations.
//!
//! Such an operation says only that at some moment of its duration the register held something else than it expected. Results of
//! other operations often show that already. It is then left out: with many clients and unknown outcomes it would otherwise keep
//! every write relevant that may have replaced the expected value.
//!
//! The case that needs it: 5 clients whose operations have an unknown outcome in a quarter of all cases, and whose values repeat
//! in one of 64. 1,500 operations on one key are undecided after 9 s without it, and decided in 0.2 s with it (without
//! optimization).

use history::{Nanos, ValueId};
use rustc_hash::{FxHashMap, FxHashSet};

use super::{OTHER, RegisterCall, expected, is_mismatch, observes, written};
use crate::model::RegisterOp;

/// The least share of calls that write different values with unknown outcome.
const FEWEST: usize = 32;

/// Whether leaving out mismatches is worth its time. Pending operations with equal values are equivalent, and the search only counts
/// them.
pub(super) fn are_costly(calls: &[RegisterCall]) -> bool {
    let unknown = calls.iter().filter(|call| !call.is_certain());
    let values: FxHashSet<ValueId> = unknown.filter_map(written).collect();
    values.len() * FEWEST > calls.len()
}

/// Leaves out mismatches that fit into every order of the other calls, from a register that holds `start`. One fits if
/// * nothing can have written the expected value before it was invoked, or
/// * another value was there at a moment that is certainly within its duration, or
/// * another value was there after the last write of the expected one, and before the mismatch ended.
pub(super) fn leave_out_fitting(calls: &mut Vec<RegisterCall>, start: ValueId) {
    if !calls.iter().any(is_mismatch) {
        return;
    }
    let (sources, shown) = (sources(calls, start), SeenValues::of(calls));
    let fits = |call: &RegisterCall| {
        let Some(excluded) = expected(call) else { return false };
        let Some(source) = sources.get(&excluded) else { return true };
        let is_later = source.first > Some(call.start);
        is_later
            || shown.latest(call.end_or_never(), excluded).is_some_and(|other| {
                other >= call.start || source.over.is_some_and(|over| over.is_none_or(|over| other > over))
            })
    };
    calls.retain(|call| !is_mismatch(call) || !fits(call));
}

/// Keeps only as many pending writes of unseen values as the mismatches can need, and gives all of them the same value.
///
/// Such a write matters only for a mismatch that takes effect before the next write, so no order needs more of them than there are
/// mismatches. Those that were invoked first can take the places of all others. A pending compare-and-set that writes an unseen
/// value can be replaced too, if enough writes were invoked before it.
pub(super) fn leave_out_equivalent(calls: &mut Vec<RegisterCall>) {
    let excluded: FxHashSet<ValueId> =
        calls.iter().filter(|call| is_mismatch(call)).filter_map(expected).collect();
    if excluded.is_empty() {
        return;
    }
    let needed = calls.iter().filter(|call| is_mismatch(call)).count();
    let observed: FxHashSet<ValueId> = calls.iter().filter_map(observes).collect();
    let is_unseen = |call: &RegisterCall| {
        let is_pending = !call.is_certain() && call.end().is_none();
        is_pending
            && written(call).is_some_and(|value| !observed.contains(&value) && !excluded.contains(&value))
    };
    let is_write = |call: &&RegisterCall| matches!(call.op, RegisterOp::Write(_)) && is_unseen(call);
    let mut starts: Vec<Nanos> = calls.iter().filter(is_write).map(|call| call.start).collect();
    starts.sort_unstable();
    let last = starts.get(needed - 1).copied();
    calls.retain_mut(|call| {
        if !is_unseen(call) {
            return true;
        }
        if let RegisterOp::Write(value) = &mut call.op {
            *value = OTHER;
            return last.is_none_or(|last| call.start <= last);
        }
        last.is_none_or(|last| call.start < last)
    });
}

/// Where a value comes from. The time `None` is the beginning of the history.
struct Source {
    /// The earliest moment at which it can have been there.
    first: Option<Nanos>,
    /// The end of the last write; `None` if it may be written at any later time.
    over: Option<Option<Nanos>>,
    writes: u32,
}

/// The sources of all values that were written, and of the initial one.
fn sources(calls: &[RegisterCall], start: ValueId) -> FxHashMap<ValueId, Source> {
    let mut sources: FxHashMap<ValueId, Source> = FxHashMap::default();
    sources.insert(start, Source { first: None, over: Some(None), writes: 1 });
    for call in calls {
        let Some(value) = written(call) else { continue };
        let end = call.end().filter(|_| call.is_certain()).map(Some);
        let source = sources.entry(value).or_insert(Source { first: Some(call.start), over: end, writes: 0 });
        source.first = source.first.min(Some(call.start));
        source.over = source.over.zip(end).map(|(one, other)| one.max(other));
        source.writes += 1;
    }
    // The only write of a value has taken effect when the value was observed, whatever its outcome.
    for call in calls.iter().filter(|call| has_result(call)) {
        if let (Some(value), Some(end)) = (observes(call), call.end())
            && let Some(source) = sources.get_mut(&value).filter(|source| source.writes == 1)
        {
            source.over = Some(source.over.map_or(Some(end), |over| over.min(Some(end))));
        }
    }
    sources
}

/// Whether it certainly has the effect that its result says. A compare-and-set without a result may not have matched.
pub(super) fn has_result(call: &RegisterCall) -> bool {
    call.is_certain() && (call.ret.is_some() || matches!(call.op, RegisterOp::Write(_)))
}

/// The values that completed operations have seen or written.
struct SeenValues(Vec<Latest>);

/// Of all operations up to one end, the latest start, and the latest of an operation with another value.
#[derive(Clone, Copy)]
struct Latest {
    end: Nanos,
    start: Nanos,
    value: ValueId,
    other: Option<Nanos>,
}

impl SeenValues {
    fn of(calls: &[RegisterCall]) -> Self {
        let shown = |call: &RegisterCall| Some((call.end()?, call.start, written(call).or(observes(call))?));
        let mut all: Vec<_> = calls.iter().filter(|call| has_result(call)).filter_map(shown).collect();
        all.sort_unstable();
        let mut latest: Vec<Latest> = Vec::with_capacity(all.len());
        for (end, start, value) in all {
            let next = match latest.last() {
                None => Latest { end, start, value, other: None },
                Some(last) if last.value == value => Latest { end, start: last.start.max(start), ..*last },
                Some(last) if start > last.start => Latest { end, start, value, other: Some(last.start) },
                Some(last) => Latest { end, other: last.other.max(Some(start)), ..*last },
            };
            latest.push(next);
        }
        Self(latest)
    }

    /// The latest start of an operation that ended by `end` and showed another value.
    fn latest(&self, end: Nanos, value: ValueId) -> Option<Nanos> {
        let until = self.0.partition_point(|latest| latest.end <= end);
        let latest = self.0[..until].last()?;
        if latest.value == value { latest.other } else { Some(latest.start) }
    }
}
