//! The lock as a recorded object: `acquire` and `release`.

use history::ValueId;

use super::super::noun::Noun;
use super::super::object::{CallOf, Case, Contrast, Object};
use super::{Parsed, Row, any_of, specified_by, unsigned};
use crate::CheckError;
use crate::model::{Mutex, MutexOp, MutexRet};

/// A lock per key. A refused operation returns `false`.
#[derive(Debug)]
pub(crate) struct MutexObject;

impl Object for MutexObject {
    specified_by!(Mutex);

    fn parse(&self, row: &Row) -> Parsed<Self> {
        let (op, Row { output, values, .. }) = (op(row)?, *row);
        let is_plain = output.is_absent() || output == ValueId::TRUE;
        let ret = match (op, unsigned(values, output)) {
            _ if output == ValueId::FALSE => Ok(MutexRet::Refused),
            (MutexOp::Release, _) => Ok(MutexRet::Released),
            (MutexOp::Acquire, token) if is_plain || token.is_some() => Ok(MutexRet::Acquired(token)),
            _ if values.get(output).is_some_and(|output| output.is_object()) => {
                Err("no map as a mutex, but `--model` fenced-mutex, reentrant-mutex and semaphore:N do")
            }
            _ => Err("a fencing token (a positive integer), null, or false (it was refused)"),
        };
        Ok((op, ret))
    }

    /// Two changes of unknown outcome in a row cancel each other, apart from using up a token. So an order needs at most one before each other
    /// call, and the earliest ones can stand in for all.
    fn simplify(&self, calls: &mut Vec<CallOf<Self>>, _start: &Mutex) {
        let is_unknown = |call: &CallOf<Self>| call.ret.is_none() && call.end().is_none();
        let others = calls.iter().filter(|call| !is_unknown(call)).count();

        for op in [MutexOp::Acquire, MutexOp::Release] {
            let is_meant = |call: &CallOf<Self>| is_unknown(call) && call.op == op;
            let mut starts =
                Vec::from_iter(calls.iter().filter(|call| is_meant(call)).map(|call| call.start));
            if others < starts.len() {
                let last = *starts.select_nth_unstable(others).1;
                calls.retain(|call| !is_meant(call) || call.start <= last);
            }
        }
    }

    /// Free and held, without a token: everything that a larger token allows is also allowed by a smaller one.
    /// Acquires of unknown outcome may have used tokens, so the smallest observed token is no lower bound.
    fn any_start(&self, _calls: &[CallOf<Self>]) -> Vec<Mutex> {
        [false, true].map(|is_held| Mutex { is_held, token: 0 }).to_vec()
    }

    fn noun(&self) -> Noun {
        Noun::Other("lock")
    }

    fn show_states(&self, states: &[Mutex]) -> String {
        let show = |state: &Mutex| {
            let held = if state.is_held { "held" } else { "free" };
            match state.token {
                0 => held.to_owned(),
                token => format!("{held} (last token {token})"),
            }
        };
        any_of("was", states.iter().map(show))
    }

    fn show_call(&self, call: &CallOf<Self>) -> String {
        match (call.op, call.ret) {
            (MutexOp::Acquire, Some(MutexRet::Acquired(Some(token)))) => format!("acquire (token {token})"),
            (MutexOp::Acquire, Some(MutexRet::Refused)) => "acquire (refused)".to_owned(),
            (MutexOp::Acquire, _) => "acquire".to_owned(),
            (MutexOp::Release, Some(MutexRet::Refused)) => "release (refused)".to_owned(),
            (MutexOp::Release, _) => "release".to_owned(),
        }
    }

    fn contrast(&self, case: &Case<'_, Self>, contrast: &mut Contrast) {
        let is_held = case.states.iter().all(|state| state.is_held);
        describe(case.failing.op, case.failing.ret, is_held, contrast);
        if let Some(MutexRet::Acquired(Some(own))) = case.failing.ret
            && let Some(token) = case.states.iter().map(|state| state.token).min()
            && !is_held
            && own <= token
        {
            contrast.instead = Some(format!("token {token} had been issued before"));
        }
    }
}

pub(super) fn op(row: &Row) -> Result<MutexOp, CheckError> {
    match row.function() {
        "acquire" => Ok(MutexOp::Acquire),
        "release" => Ok(MutexOp::Release),
        _ => Err(row.unknown("lock", "`acquire` and `release`")),
    }
}

/// Names an impossible result of a lock that was held, or free.
pub(super) fn describe(op: MutexOp, ret: Option<MutexRet>, is_held: bool, contrast: &mut Contrast) {
    let (result, title) = match (op, ret) {
        (MutexOp::Acquire, Some(MutexRet::Refused)) => ("could not be acquired", "wrong refusal"),
        (MutexOp::Release, Some(MutexRet::Refused)) => ("could not be released", "wrong refusal"),
        (MutexOp::Acquire, _) => ("was acquired", if is_held { "two holders" } else { "old token" }),
        (MutexOp::Release, _) => ("was released", "release of a free lock"),
    };
    (contrast.result, contrast.title) = (result.to_owned(), Some(title));
    if let Some(MutexRet::Acquired(Some(token))) = ret {
        contrast.result += &format!(" with token {token}");
    }
}
