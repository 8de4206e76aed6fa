//! Reduces a history that no order explains to a few operations that prove it.
//!
//! Every step is a relaxation: it maps legal histories to legal histories. So a result that is still illegal
//! proves that the whole history is.
//! * Operations after the first return that no configuration survives are left out, and open ones may never
//!   take effect.
//! * Operations that change nothing are left out.
//! * Effects that no other operation depends on ([`Numbered::removable`]) are left out, never observed ones.
//! * The past is left out: all operations that ended before a moment are removed, those open at that moment may
//!   have taken effect before, and the rest must be illegal from *every* state.
//!
//! Operations are removed by [delta debugging](crate::delta_debugging). The meter limits the time and a number of steps limits the
//! effort; when either is used up, the smallest core so far is the result.

use std::ops::Range;

use history::Nanos;
use rustc_hash::FxHashSet;

use super::numbers::{Numbered, NumberedCall, State};
use super::object::Removal;
use super::orders::{Orders, orders};
use super::partition::IllegalPart;
use super::search::{Answer, failing_from, judge};
use super::time_slices::{TimeSlice, inside};
use crate::delta_debugging::reduce;
use crate::meter::{Limit, Meter};

/// How many more operations a core from the beginning may have than one without the past.
const MAX_PROLOGUE: usize = 3;

/// Steps for the question whether a violation shows without reads. They are few, because a program of the user may answer each.
const STEPS_WITHOUT_READS: u64 = 20_000;

/// Steps for all checks of one violation, about a second. Steps, not time, so that the core is the same on
/// every machine.
const STEPS_PER_VIOLATION: u64 = 40_000_000;

/// Operations that no order explains.
#[derive(Clone)]
pub(crate) struct Core {
    pub calls: Vec<NumberedCall>,
    /// The states before them; none of them explains the results.
    pub starts: Vec<State>,
    /// Whether the past was left out, so that `starts` covers every state.
    pub from_any_state: bool,
    /// The index of the operation whose return no configuration survives.
    pub failing: usize,
}

/// Finds a small core within the illegal part.
///
/// A core without the past is tried first, because it is short. It then guides the reduction of all calls from
/// the beginning, which explains better: it includes the writes of the values.
pub(super) fn shrink(
    object: &dyn Numbered,
    calls: &[NumberedCall],
    illegal_part: &IllegalPart,
    meter: &mut Meter,
) -> Core {
    let illegal = match illegal_part {
        IllegalPart::Calls(proof) => proof.clone(),
        IllegalPart::TimeSlice(slice) => inside(object, calls, TimeSlice { after: None, ..*slice }),
    };
    let certain = (0..illegal.len()).filter(|at| illegal[*at].is_certain());
    let failing = certain.max_by_key(|at| illegal[*at].end()).unwrap_or(0);
    let whole = Core { calls: illegal, starts: vec![object.initial()], from_any_state: false, failing };
    let last_step = meter.steps().saturating_add(STEPS_PER_VIOLATION);
    let mut shrinker = Shrinker { object, meter, last_step };
    let recent = match illegal_part {
        IllegalPart::TimeSlice(slice) if slice.after.is_some() => shrinker.without_past(calls, *slice),
        _ => shrinker.forget_past(&whole.calls),
    };
    let mut best = if let Ok(Some(recent)) = recent {
        let recent = shrinker.reduce(recent);
        let full = shrinker.guided(&whole, &recent).map(|guided| shrinker.reduce(guided));
        full.filter(|full| full.calls.len() <= recent.calls.len() + MAX_PROLOGUE).unwrap_or(recent)
    } else {
        shrinker.reduce(whole.clone())
    };
    if shrinker.confirm(&mut best) { best } else { whole }
}

/// The calls without those that change nothing, and their illegal part; `None` if an order explains them, or if the object does not ask for
/// it.
pub(super) fn without_reads(
    object: &dyn Numbered,
    calls: &[NumberedCall],
    meter: &mut Meter,
) -> Option<(Vec<NumberedCall>, IllegalPart)> {
    if !object.prefers_changes() {
        return None;
    }
    let mut removable = object.removable(calls).into_iter();
    let mut changes = calls.to_vec();
    changes.retain(|_| removable.next() == Some(Removal::Kept));
    let answer = judge(object, &changes, object.initial(), STEPS_WITHOUT_READS, meter);
    let Ok(Answer::Illegal { call }) = answer else { return None };
    let part = IllegalPart::until(&changes[call]);
    Some((changes, part))
}

struct Shrinker<'a> {
    object: &'a dyn Numbered,
    meter: &'a mut Meter,
    last_step: u64,
}

impl Shrinker<'_> {
    fn find_failing(&mut self, calls: &[NumberedCall], starts: &[State]) -> Result<Option<usize>, Limit> {
        failing_from(self.object, calls, starts, self.last_step, self.meter)
    }

    /// The whole core without all removable calls that are not part of `recent`; `None` when that is not
    /// illegal.
    fn guided(&mut self, whole: &Core, recent: &Core) -> Option<Core> {
        let is_guide = |call: &NumberedCall| recent.calls.iter().any(|guide| guide.position == call.position);
        let mut calls = whole.calls.clone();
        loop {
            let before = calls.len();
            let mut removable = self.object.removable(&calls).into_iter();
            calls.retain(|call| removable.next() != Some(Removal::Alone) || is_guide(call));
            if calls.len() == before {
                let failing = self.find_failing(&calls, &whole.starts).ok()??;
                return Some(Core { calls, failing, starts: whole.starts.clone(), ..*whole });
            }
        }
    }

    /// Leaves out operations while the rest stays illegal.
    fn reduce(&mut self, core: Core) -> Core {
        let removable = self.object.removable(&core.calls);
        let parts = |(core, _): &(Core, Vec<Removal>)| core.calls.len();
        let (core, _) = reduce((core, removable), parts, |(core, removable), range| {
            let calls = without(&core.calls, removable, range);
            let failing = if calls.is_empty() { None } else { self.find_failing(&calls, &core.starts)? };
            Ok::<_, Limit>(failing.map(|failing| {
                let removable = self.object.removable(&calls);
                (Core { calls, failing, starts: core.starts.clone(), ..*core }, removable)
            }))
        });
        core
    }

    /// The shortest recent part that is illegal from every state. Leaving out more can only make a history
    /// easier to explain, so the moment is found by doubling and then by binary search.
    fn forget_past(&mut self, calls: &[NumberedCall]) -> Result<Option<Core>, Limit> {
        let mut ends: Vec<Nanos> = calls.iter().filter_map(NumberedCall::end).collect();
        ends.sort_unstable();
        ends.dedup();
        ends.reverse();
        let recent = |kept: usize| TimeSlice { after: Some(ends[kept]), last: Nanos(u64::MAX) };
        let (mut kept, mut found) = (1, None);
        while found.is_none() && kept < ends.len() {
            found = self.without_past(calls, recent(kept))?;
            kept *= 2;
        }
        let Some(mut core) = found else { return Ok(None) };
        let (mut too_few, mut enough) = (kept / 4, kept / 2);
        while enough - too_few > 1 {
            let middle = usize::midpoint(too_few, enough);
            match self.without_past(calls, recent(middle))? {
                Some(smaller) => (core, enough) = (smaller, middle),
                None => too_few = middle,
            }
        }
        Ok(Some(core))
    }

    /// A core of the calls within a slice, when they are illegal from every state.
    fn without_past(&mut self, calls: &[NumberedCall], slice: TimeSlice) -> Result<Option<Core>, Limit> {
        let calls = inside(self.object, calls, slice);
        let starts = self.object.any_start(&calls);
        let failing = self.find_failing(&calls, &starts)?;
        Ok(failing.map(|failing| Core { calls, starts, from_any_state: true, failing }))
    }

    /// Whether the core is illegal, confirmed by an independent search if it is small enough for that. Updates
    /// the failing operation.
    fn confirm(&mut self, core: &mut Core) -> bool {
        let failing = self.find_failing(&core.calls, &core.starts);
        if let Ok(Some(failing)) = failing {
            core.failing = failing;
        }
        match orders(self.object, &core.calls, &core.starts, core.failing) {
            Some(found) => matches!(found, Orders::Stuck(_)),
            None => matches!(failing, Ok(Some(_))),
        }
    }
}

/// The calls without the removable ones in a range and those that have to be removed together with them; empty if there
/// are none.
fn without(calls: &[NumberedCall], removable: &[Removal], range: Range<usize>) -> Vec<NumberedCall> {
    let in_range = &removable[range.clone()];
    if in_range.iter().all(|removal| *removal == Removal::Kept) {
        return Vec::new();
    }
    let together: FxHashSet<Removal> =
        in_range.iter().filter(|removal| matches!(removal, Removal::Together(_))).copied().collect();
    let goes = |at: usize| match removable[at] {
        Removal::Kept => false,
        Removal::Alone => range.contains(&at),
        group => together.contains(&group),
    };
    let kept = calls.iter().enumerate().filter(|(at, _)| !goes(*at));
    kept.map(|(_, call)| call.clone()).collect()
}
