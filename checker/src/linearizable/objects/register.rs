//! The register as a recorded object: `read`, `write`, `cas` and `delete`, which writes the absent value.

use history::{Nanos, Operations, ValueId};
use rustc_hash::{FxHashMap, FxHashSet};

use super::super::calls::Call;
use super::super::noun::Noun;
use super::super::object::{Case, Contrast, Object, Removal, Rename, Shape, Shortcut};
use super::{Parsed, Row, any_of, specified_by};
use crate::meter::Poller;
use crate::model::{Effect, Model, Register, RegisterOp, RegisterRet};
use crate::text::show_value;

mod clusters;

pub(super) type RegisterCall = Call<RegisterOp, RegisterRet>;

/// The result of a decision without a search.
type Found = Shortcut<RegisterOp, RegisterRet>;

/// A register per key. A read of an unwritten or deleted register returns `null`, which can be expected but not written.
#[derive(Debug)]
pub(crate) struct RegisterObject<'a>(pub &'a Operations);

impl RegisterObject<'_> {
    pub(super) fn show(&self, value: ValueId) -> String {
        show_value(self.0.values(), value)
    }
}

impl Object for RegisterObject<'_> {
    specified_by!(Register);

    #[inline(always)]
    fn parse(&self, row: &Row) -> Parsed<Self> {
        Ok(match row.function() {
            "read" => (RegisterOp::Read, Ok(RegisterRet::Read(row.output))),
            "write" => {
                let value = Some(row.input).filter(|value| !value.is_absent());
                (RegisterOp::Write(row.takes(value, "a value other than null")?), Ok(RegisterRet::Written))
            }
            "delete" => (RegisterOp::Write(ValueId::ABSENT), Ok(RegisterRet::Written)),
            "cas" => {
                let pair = row.tuple(row.input).filter(|[_, new]| !new.is_absent());
                let [expected, new] =
                    row.takes(pair, "a pair [expected, new] whose second value is not null")?;
                (RegisterOp::Cas { expected, new }, swapped(row))
            }
            _ => return Err(row.unknown("register", "`read`, `write`, `cas` and `delete`")),
        })
    }

    /// Leaves out operations that cannot matter, and gives writes of unknown outcome that were read an end.
    fn simplify(&self, calls: &mut Vec<RegisterCall>, start: &Register) {
        if calls.iter().all(RegisterCall::is_certain) {
            return;
        }
        let are_costly = has_costly_mismatches(calls);
        if are_costly {
            leave_out_fitting_mismatches(calls, start.0);
        }
        let mut removable = self.removable(calls).into_iter();
        calls.retain(|call| removable.next() != Some(Removal::Alone) || call.is_certain());
        if are_costly {
            leave_out_equivalent_writes(calls);
        }
        if !calls.iter().any(is_cas) {
            give_ends(calls, start.0);
        }
    }

    /// Decides simplified calls if no search is needed.
    fn shortcut(&self, calls: &[RegisterCall], _poller: &mut Poller<'_>) -> Option<Found> {
        clusters::from_nowhere(calls).or_else(|| clusters::decide(calls))
    }

    /// Reads and mismatches change nothing. A write can be left out when no operation needs its value: only blind
    /// writes and operations of unknown outcome can follow it then, and they are also possible without it. A
    /// mismatch needs the *absence* of a value, so it forbids that for writes that began before its end.
    fn removable(&self, calls: &[RegisterCall]) -> Vec<Removal> {
        let observed: FxHashSet<ValueId> = calls.iter().filter_map(observes).collect();
        let last_mismatch =
            calls.iter().filter(|call| is_mismatch(call)).map(RegisterCall::end_or_never).max();
        let is_unseen = |call: &RegisterCall| {
            last_mismatch.is_none_or(|last| call.start > last)
                && written(call).is_some_and(|value| !observed.contains(&value))
        };
        let is_pure = |call: &RegisterCall| Register::effect(&call.op, call.ret.as_ref()) == Effect::Pure;
        calls.iter().map(|call| Removal::alone_if(is_pure(call) || is_unseen(call))).collect()
    }

    fn any_start(&self, calls: &[RegisterCall]) -> Vec<Register> {
        let mut values: Vec<ValueId> = calls.iter().filter_map(observes).collect();
        values.extend(calls.iter().filter(|call| is_mismatch(call)).filter_map(expected));
        values.push(OTHER);
        values.sort_unstable();
        values.dedup();
        values.into_iter().map(Register).collect()
    }

    fn rename_state(state: &mut Register, new: &mut Rename<'_>) {
        state.0 = new(state.0);
    }

    fn rename_call(op: &mut RegisterOp, ret: &mut Option<RegisterRet>, new: &mut Rename<'_>) {
        match op {
            RegisterOp::Read => {}
            RegisterOp::Write(value) => *value = new(*value),
            RegisterOp::Cas { expected, new: value } => (*expected, *value) = (new(*expected), new(*value)),
        }
        if let Some(RegisterRet::Read(value)) = ret {
            *value = new(*value);
        }
    }

    fn noun(&self) -> Noun {
        Noun::Register
    }

    fn show_states(&self, states: &[Register]) -> String {
        any_of("held", states.iter().map(|state| self.show(state.0)))
    }

    fn show_call(&self, call: &RegisterCall) -> String {
        let show = |value| self.show(value);
        let invocation = match call.op {
            RegisterOp::Read => "read".to_owned(),
            RegisterOp::Write(ValueId::ABSENT) => "delete".to_owned(),
            RegisterOp::Write(value) => format!("write {}", show(value)),
            RegisterOp::Cas { expected, new } => format!("cas {} to {}", show(expected), show(new)),
        };
        match call.ret {
            Some(RegisterRet::Read(value)) => format!("{invocation} {}", show(value)),
            Some(RegisterRet::Swapped(true)) => format!("{invocation} (matched)"),
            Some(RegisterRet::Swapped(false)) => format!("{invocation} (not matched)"),
            Some(RegisterRet::Written) | None => invocation,
        }
    }

    fn contrast(&self, case: &Case<'_, Self>, contrast: &mut Contrast) {
        contrast.seen = Some(observes(case.failing).into_iter().collect());
        match (case.failing.op, case.failing.ret) {
            (_, Some(RegisterRet::Read(value))) => contrast.result = format!("returned {}", self.show(value)),
            (RegisterOp::Cas { expected, new }, Some(RegisterRet::Swapped(matched))) => {
                let verb = if matched { "accepted" } else { "refused" };
                contrast.result = match expected {
                    ValueId::ABSENT => format!("{verb} its creation with the value {}", self.show(new)),
                    _ => {
                        format!("{verb} a compare-and-set from {} to {}", self.show(expected), self.show(new))
                    }
                };
                // It matched a value that had been replaced.
                contrast.title = matched.then_some("lost update");
            }
            _ => {}
        }
    }
}

/// A value that does not occur in the history.
const OTHER: ValueId = ValueId(u32::MAX >> 1);

/// The result of a compare-and-set.
pub(super) fn swapped(row: &Row) -> Result<RegisterRet, Shape> {
    row.values.bool(row.output).map(RegisterRet::Swapped).ok_or("true (it matched) or false")
}

/// The value that the register holds after the call has changed it.
fn written(call: &RegisterCall) -> Option<ValueId> {
    match (call.op, call.ret) {
        (RegisterOp::Write(value), _) => Some(value),
        (RegisterOp::Cas { .. }, Some(RegisterRet::Swapped(false))) | (RegisterOp::Read, _) => None,
        (RegisterOp::Cas { new, .. }, _) => Some(new),
    }
}

/// The value that the register must hold for the call to have its result or, if its outcome is unknown, any
/// effect.
fn observes(call: &RegisterCall) -> Option<ValueId> {
    match (call.op, call.ret) {
        (RegisterOp::Read, Some(RegisterRet::Read(value))) => Some(value),
        (RegisterOp::Cas { .. }, Some(RegisterRet::Swapped(false))) => None,
        (RegisterOp::Cas { expected, .. }, _) => Some(expected),
        _ => None,
    }
}

fn expected(call: &RegisterCall) -> Option<ValueId> {
    match call.op {
        RegisterOp::Cas { expected, .. } => Some(expected),
        _ => None,
    }
}

fn is_cas(call: &RegisterCall) -> bool {
    matches!(call.op, RegisterOp::Cas { .. })
}

fn is_mismatch(call: &RegisterCall) -> bool {
    call.ret == Some(RegisterRet::Swapped(false))
}

/// A write of unknown outcome whose value was read took effect by the end of the first such read, if no other
/// operation writes that value. With a compare-and-set, the value could come from elsewhere, so there must be
/// none.
fn give_ends(calls: &mut [RegisterCall], start: ValueId) {
    let pending = FxHashSet::from_iter(calls.iter().filter(|call| !call.is_certain()).filter_map(written));
    let is_concerned = |call: &&RegisterCall| {
        written(call).or_else(|| observes(call)).is_some_and(|value| pending.contains(&value))
    };
    let sources = sources(&Vec::from_iter(calls.iter().filter(is_concerned).cloned()), start);
    for call in calls.iter_mut().filter(|call| !call.is_certain()) {
        let only = written(call).map(|value| &sources[&value]).filter(|source| source.writes == 1);
        let read = only.and_then(|source| source.over.flatten());
        if let Some(read) = read.filter(|read| *read >= call.start) {
            call.happens_by(read.min(call.end_or_never()));
        }
    }
}

/// The least share of calls that write different values with unknown outcome.
const FEWEST: usize = 32;

/// Whether leaving out mismatches is worth its time. Pending operations with equal values are equivalent, and the search only counts
/// them.
fn has_costly_mismatches(calls: &[RegisterCall]) -> bool {
    let unknown = calls.iter().filter(|call| !call.is_certain());
    let values: FxHashSet<ValueId> = unknown.filter_map(written).collect();
    values.len() * FEWEST > calls.len()
}

/// Leaves out mismatches that fit into every order of the other calls, from a register that holds `start`. One fits if
/// * nothing can have written the expected value before it was invoked, or
/// * another value was there at a moment that is certainly within its duration, or
/// * another value was there after the last write of the expected one, and before the mismatch ended.
///
/// A compare-and-set that did not match says only that at some moment of its duration the register held something else than it
/// expected. Results of other operations often show that already. It is then left out: with many clients and unknown outcomes it would
/// otherwise keep every write relevant that may have replaced the expected value.
///
/// The case that needs it: 5 clients whose operations have an unknown outcome in a quarter of all cases, and whose values repeat
/// in one of 64. 1,500 operations on one key are undecided after 9 s without it, and decided in 0.2 s with it (without
/// optimization).
fn leave_out_fitting_mismatches(calls: &mut Vec<RegisterCall>, start: ValueId) {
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
fn leave_out_equivalent_writes(calls: &mut Vec<RegisterCall>) {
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
    let mut sources = FxHashMap::from_iter([(start, Source { first: None, over: Some(None), writes: 1 })]);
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
fn has_result(call: &RegisterCall) -> bool {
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
