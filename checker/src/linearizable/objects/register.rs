//! The register as a recorded object: `read`, `write`, `cas` and `delete`, which writes the absent value.

use history::{Nanos, Operations, ValueId, Values};
use rustc_hash::{FxHashMap, FxHashSet};

use super::super::calls::Call;
use super::super::object::{Case, Contrast, Object, Removal, Rename, Shape, Shortcut};
use super::{any_of, function, malformed_input, specified_by, unknown_function};
use crate::CheckError;
use crate::meter::Poller;
use crate::model::{Effect, Model, Register, RegisterOp, RegisterRet};
use crate::text::show_value;

mod clusters;
mod mismatches;
mod witness;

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

    fn op(&self, operations: &Operations, at: usize) -> Result<RegisterOp, CheckError> {
        let (input, malformed) = (operations.input(at), |shape| Err(malformed_input(operations, at, shape)));
        match function(operations, at) {
            "read" => Ok(RegisterOp::Read),
            "write" if input.is_absent() => malformed("a value other than null"),
            "write" => Ok(RegisterOp::Write(input)),
            "delete" => Ok(RegisterOp::Write(ValueId::ABSENT)),
            "cas" => match operations.values().list(input) {
                Some(&[expected, new]) if !new.is_absent() => Ok(RegisterOp::Cas { expected, new }),
                _ => malformed("a pair [expected, new] whose second value is not null"),
            },
            _ => Err(unknown_function(operations, at, "register", "`read`, `write`, `cas` and `delete`")),
        }
    }

    fn ret(&self, op: &RegisterOp, output: ValueId, values: &Values) -> Result<RegisterRet, Shape> {
        match op {
            RegisterOp::Read => Ok(RegisterRet::Read(output)),
            RegisterOp::Write(_) => Ok(RegisterRet::Written),
            RegisterOp::Cas { .. } => matched(output, values).map(RegisterRet::Swapped),
        }
    }

    /// Leaves out operations that cannot matter, and gives writes of unknown outcome that were read an end.
    fn simplify(&self, calls: &mut Vec<RegisterCall>, start: &Register) {
        if calls.iter().all(RegisterCall::is_certain) {
            return;
        }
        let are_costly = mismatches::are_costly(calls);
        if are_costly {
            mismatches::leave_out_fitting(calls, start.0);
        }
        let mut removable = self.removable(calls).into_iter();
        calls.retain(|call| removable.next() != Some(Removal::Alone) || call.is_certain());
        if are_costly {
            mismatches::leave_out_equivalent(calls);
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

    fn noun(&self) -> &'static str {
        "register"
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
                let verb = if matched { "replaced" } else { "did not replace" };
                contrast.result = format!("{verb} {} by {}", self.show(expected), self.show(new));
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
pub(crate) fn matched(output: ValueId, values: &Values) -> Result<bool, Shape> {
    values.bool(output).ok_or("true (it matched) or false")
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
    let mut first_reads: FxHashMap<ValueId, Nanos> = FxHashMap::default();
    let mut writers: FxHashMap<ValueId, u32> = FxHashMap::default();
    writers.insert(start, 1);
    for call in calls.iter() {
        if let (Some(value), Some(end), true) = (observes(call), call.end(), call.is_certain()) {
            first_reads.entry(value).and_modify(|at| *at = end.min(*at)).or_insert(end);
        }
        if let Some(value) = written(call) {
            *writers.entry(value).or_insert(0) += 1;
        }
    }
    for call in calls.iter_mut().filter(|call| !call.is_certain()) {
        let value = written(call).filter(|value| writers.get(value) == Some(&1));
        let read = value.and_then(|value| first_reads.get(&value).copied());
        if let Some(read) = read.filter(|read| *read >= call.start) {
            call.happens_by(read.min(call.end_or_never()));
        }
    }
}
