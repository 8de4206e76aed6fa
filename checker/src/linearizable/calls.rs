//! Operations as the search sees them, and their translation from recorded operations.

use std::hint::black_box;

use history::{Nanos, Operations, Outcome};

use super::numbers::NumberedCall;
use super::object::{CallOf, Object};
use crate::CheckError;
use crate::model::Effect;

/// One operation of a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Call<P, R> {
    /// The position in [`history::History::operations`].
    pub position: u32,
    pub op: P,
    /// What it observes if it takes effect; `None` when that is unknown.
    pub ret: Option<R>,
    pub start: Nanos,
    /// [`NEVER`] when it takes effect at any time after `start`, or not at all.
    end: Nanos,
    /// Whether it may have no effect between `start` and `end`: it may have taken effect before the history began, or
    /// never take effect.
    is_optional: bool,
}

/// The number of operations that are loaded into the processor's cache at once.
const PREFETCHED: usize = 32;

/// The end of an operation of unknown outcome.
const NEVER: Nanos = Nanos(u64::MAX);

impl<P, R> Call<P, R> {
    pub(crate) fn new(position: u32, op: P, ret: Option<R>, start: Nanos, end: Option<Nanos>) -> Self {
        Self { position, op, ret, start, end: end.unwrap_or(NEVER), is_optional: end.is_none() }
    }

    /// The same call with another input and output.
    pub(crate) fn with<Q, S>(&self, op: Q, ret: Option<S>) -> Call<Q, S> {
        let Self { position, start, end, is_optional, .. } = *self;
        Call { position, op, ret, start, end, is_optional }
    }

    /// The latest moment at which it can take effect; `None` when that is any time after `start`.
    pub(crate) fn end(&self) -> Option<Nanos> {
        (self.end != NEVER).then_some(self.end)
    }

    /// The end, where never is later than everything.
    pub(crate) fn end_or_never(&self) -> Nanos {
        self.end
    }

    /// Marks it as certain to take effect by a moment.
    pub(crate) fn happens_by(&mut self, end: Nanos) {
        (self.end, self.is_optional) = (end, false);
    }

    /// Marks it as pending: it takes effect at any time after `start`, or never.
    pub(crate) fn may_happen(&mut self) {
        (self.end, self.is_optional) = (NEVER, true);
    }

    /// Marks it as optional: it takes effect between `start` and `end`, or not at all within this history.
    pub(crate) fn make_optional(&mut self) {
        self.is_optional = true;
    }

    /// Whether it certainly takes effect.
    pub(crate) fn is_certain(&self) -> bool {
        !self.is_optional
    }

    /// Whether leaving it out could change the verdict, given its effect.
    pub(crate) fn matters(&self, effect: Effect) -> bool {
        self.is_certain() || effect != Effect::Pure
    }

    /// Whether it had certainly taken effect before a moment.
    pub(crate) fn ended_before(&self, moment: Nanos) -> bool {
        self.end < moment && self.is_certain()
    }
}

/// An operation as a call; `None` when it cannot change the verdict: a failed operation, or a read of unknown outcome.
///
/// # Errors
/// When it is not one of the object's.
#[inline(always)]
pub(crate) fn call_of<O: Object>(
    object: &O,
    operations: &Operations,
    at: usize,
) -> Result<Option<CallOf<O>>, CheckError> {
    let (op, ret) = object.translate(operations, at)?;
    let end = completion(operations, at)?;
    let matters = match operations.outcome(at) {
        Outcome::Ok => true,
        Outcome::Info => object.effect(&op, ret.as_ref()) != Effect::Pure,
        Outcome::Fail => false,
    };
    Ok(matters.then(|| Call::new(at as u32, op, ret, operations.call(at), end)))
}

/// The calls of operations that are known to be the object's.
pub(crate) fn calls_of<O: Object>(object: &O, operations: &Operations, positions: &[u32]) -> Vec<CallOf<O>> {
    let mut calls = Vec::with_capacity(positions.len());
    for chunk in positions.chunks(PREFETCHED) {
        let positions = chunk.iter().map(|at| *at as usize);
        // The operations of a key are far apart. Without a branch between the loads, the processor waits for all of them at once.
        for at in positions.clone() {
            black_box((operations.call(at), operations.ret(at), operations.outcome(at)));
            black_box((operations.function(at), operations.input(at), operations.output(at)));
        }
        for at in positions {
            if let Some(call) = call_of(object, operations, at).expect("invariant: `split` has translated it")
            {
                calls.push(call);
            }
        }
    }
    calls
}

pub(super) fn by_start(calls: &[NumberedCall]) -> Vec<&NumberedCall> {
    let mut by_start: Vec<&NumberedCall> = calls.iter().collect();
    by_start.sort_by_key(|call| (call.start, call.position));
    by_start
}

/// When an `ok` operation completed.
#[inline]
pub(crate) fn completion(operations: &Operations, at: usize) -> Result<Option<Nanos>, CheckError> {
    if operations.outcome(at) != Outcome::Ok {
        return Ok(None);
    }
    match operations.ret(at) {
        None => Err(CheckError::NoCompletion { index: operations.index(at) }),
        Some(end) if end < operations.call(at) => {
            Err(CheckError::EndsBeforeCall { index: operations.index(at) })
        }
        Some(end) => Ok(Some(end)),
    }
}
