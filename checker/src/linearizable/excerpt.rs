//! Chooses the few operations to show of a long proof with a user's model.
//!
//! Nothing is known about the functions of such a model, so `shrink` has to keep every change since the
//! beginning. The excerpt is taken from one legal order of all operations but the failing one. It begins with
//! the last operation after which the failing result was possible, and keeps the later ones that rule it out.
//!
//! From the state in which it begins, an excerpt is illegal, and legal without the failing operation. It is
//! not a relaxation: the whole core remains the proof, and the explanation says so.

use internal::lists::Order;
use rustc_hash::FxHashSet;

use super::numbers::{Numbered, NumberedCall, State};
use super::search::{Answer, judge};
use super::shrink::Core;
use super::time_slices::{TimeSlice, inside};
use crate::delta_debugging::reduce;
use crate::meter::Meter;

/// A core of up to so many operations is shown whole.
const SHORT_CORE: usize = 3;

/// In how many earlier states the failing operation is tried. A program of the user may answer each question.
const MAX_EARLIER_STATES: usize = 1000;

/// The steps of a search or a reduction, and the additional ones for each operation.
const STEPS: u64 = 50_000;
const STEPS_PER_CALL: u64 = 64;

pub(super) struct Excerpt {
    /// The calls in their legal order, and then the failing one.
    pub core: Core,
    /// The state after all other calls of the whole core, in that order.
    pub last_state: State,
    /// Whether the failing call returned what was right earlier, without changing the state.
    pub is_stale: bool,
}

/// `None` if the core is short, or if no order of the other calls is found within the limits.
pub(super) fn excerpt(object: &dyn Numbered, core: &Core, meter: &mut Meter) -> Option<Excerpt> {
    if core.calls.len() <= SHORT_CORE {
        return None;
    }
    let failing = &core.calls[core.failing];
    let mut others = inside(object, &core.calls, TimeSlice { after: None, last: failing.end()? });
    others.retain(|call| call.position != failing.position);

    let order = legal_order(object, others, meter)?;
    let mut states = vec![object.initial()];
    for call in &order {
        states.push(object.next(*states.last()?, call.op)?);
    }

    let earlier = (0..states.len()).rev().take(MAX_EARLIER_STATES);
    let last_possible = earlier
        .take_while(|_| meter.check_time().is_ok())
        .find(|at| object.next(states[*at], failing.op).is_some());

    let source = match last_possible {
        Some(possible) => (0..possible).rfind(|at| states[*at] != states[possible]),
        None => order.iter().rposition(|call| call.ended_before(failing.start)),
    };
    let first = source.unwrap_or(0);
    let mut start = states[first];
    let mut calls = order[first..].to_vec();

    // A result that was never possible contradicts any choice of calls, so a reduction would leave none.
    if last_possible.is_some() {
        let later = calls.split_off(usize::from(source.is_some()));
        let needed = fewest(later, calls.len(), meter, &|later, meter| {
            let mut all = [&calls, later].concat();
            let is_consistent = is_legal(object, &all, start, meter) == Some(true);
            all.push(failing.clone());
            is_consistent && is_legal(object, &all, start, meter) == Some(false)
        });

        // A result that was given twice is clear without the operation before, which may be long ago.
        if let (Some(source), [twin]) = (source, &needed[..])
            && twin.op == failing.op
            && object.next(states[source + 1], twin.op).is_some()
        {
            start = states[source + 1];
            calls.clear();
        }
        calls.extend(needed);
    }
    calls.push(failing.clone());

    Some(Excerpt {
        core: Core { failing: calls.len() - 1, calls, starts: vec![start], from_any_state: false },
        last_state: *states.last()?,
        is_stale: last_possible.is_some_and(|at| object.next(states[at], failing.op) == Some(states[at])),
    })
}

fn step_limit(calls: usize) -> u64 {
    STEPS + STEPS_PER_CALL * calls as u64
}

fn is_legal(object: &dyn Numbered, calls: &[NumberedCall], start: State, meter: &mut Meter) -> Option<bool> {
    let answer = judge(object, calls, start, step_limit(calls.len()), meter).ok()?;
    Some(matches!(answer, Answer::Legal))
}

/// Leaves out calls, late ones first, while the rest is enough. Each test also searches `other_calls`.
fn fewest(
    calls: Vec<NumberedCall>,
    other_calls: usize,
    meter: &mut Meter,
    is_enough: &dyn Fn(&[NumberedCall], &mut Meter) -> bool,
) -> Vec<NumberedCall> {
    let last_step = meter.steps() + step_limit(calls.len() + other_calls);
    reduce(calls, Vec::len, |calls, range| {
        if meter.steps() > last_step || meter.check_time().is_err() {
            return Err(());
        }
        let mut rest = calls.clone();
        rest.drain(calls.len() - range.end..calls.len() - range.start);
        Ok(is_enough(&rest, meter).then_some(rest))
    })
}

/// A configuration of the search for an order.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Configuration {
    /// The first call, by the times of the returns, that has not taken effect.
    next: usize,
    /// The later calls that have, ascending.
    early: Vec<usize>,
    state: State,
}

impl Configuration {
    fn after(&self, call: usize, state: State) -> Self {
        let mut early = self.early.clone();
        early.insert(early.partition_point(|other| *other < call), call);

        let done = early.iter().zip(self.next..).take_while(|(call, next)| *call == next).count();
        early.drain(..done);
        Self { next: self.next + done, early, state }
    }
}

/// One order that explains the results, by a depth-first search. The main search does not record its order.
fn legal_order(
    object: &dyn Numbered,
    calls: Vec<NumberedCall>,
    meter: &mut Meter,
) -> Option<Vec<NumberedCall>> {
    // Each pending call doubles the configurations, and few of them are needed.
    let (mut calls, pending): (Vec<_>, Vec<_>) = calls.into_iter().partition(NumberedCall::is_certain);
    let completed = calls.len();
    let needed = fewest(pending, completed, meter, &|pending, meter| {
        is_legal(object, &[&calls, pending].concat(), object.initial(), meter) == Some(true)
    });
    calls.extend(needed);
    calls.order_by_key(NumberedCall::end_or_never);

    // Each configuration on the path, with the call that was last tried in it.
    let initial = Configuration { next: 0, early: Vec::new(), state: object.initial() };
    let mut path: Vec<(Configuration, Option<usize>)> = vec![(initial, None)];
    let mut visited = FxHashSet::default();

    for _ in 0..step_limit(calls.len()) {
        meter.check_time().ok()?;
        let (here, tried) = path.last_mut()?;
        if here.next >= completed {
            return Some(path.iter().filter_map(|(_, call)| Some(calls[(*call)?].clone())).collect());
        }

        let deadline = calls[here.next].end_or_never();
        let is_open = |at: &usize| calls[*at].start <= deadline && here.early.binary_search(at).is_err();
        *tried = (tried.map_or(here.next, |tried| tried + 1)..calls.len()).find(is_open);
        let Some(call) = *tried else {
            path.pop();
            continue;
        };

        let state = object.next(here.state, calls[call].op);
        if let Some(state) = state.filter(|state| call < completed || *state != here.state) {
            let after = here.after(call, state);
            if visited.insert(after.clone()) {
                path.push((after, None));
            }
        }
    }
    None
}
