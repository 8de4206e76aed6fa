//! A table of limited size for what calls do to states.

use std::cell::Cell;

use super::{CHANGED, Kind, Numbered, State};

/// What calls do to states, as far as it is remembered.
pub(crate) struct Transitions<'a> {
    object: &'a dyn Numbered,
    table: Box<[Cell<CachedTransition>]>,
}

#[derive(Debug, Clone, Copy)]
struct CachedTransition {
    state: State,
    kind: Kind,
    after: u32,
}

/// [`CachedTransition::after`] of a call that cannot have its result.
const IMPOSSIBLE: u32 = u32::MAX;

/// No call has this kind.
const EMPTY: CachedTransition = CachedTransition { state: State(0), kind: Kind(u32::MAX), after: 0 };

/// The number of remembered transitions: at most so many for each call, and for each open call.
const PER_CALL: usize = 4;
const PER_OPEN_CALL: usize = 32;

/// The number for which memory does not matter.
const FEW: usize = 512;

impl<'a> Transitions<'a> {
    /// For a number of calls, of which some are open at once.
    pub(crate) fn new(object: &'a dyn Numbered, calls: usize, open: usize) -> Self {
        let size = (calls * PER_CALL).min(FEW.max(open * PER_OPEN_CALL)).next_power_of_two();
        Self { object, table: vec![Cell::new(EMPTY); size].into_boxed_slice() }
    }

    /// The state after a call; `None` when that is impossible.
    pub(crate) fn next(&self, state: State, kind: Kind) -> Option<State> {
        let place = self.place(state, kind);
        let known = place.get();
        let is_known = known.state == state && known.kind == kind && known.after != CHANGED.0;
        let after = if is_known { known.after } else { self.look_up(place, state, kind, true) };
        (after != IMPOSSIBLE).then_some(State(after))
    }

    /// Whether a call is possible and changes nothing.
    pub(crate) fn keeps(&self, state: State, kind: Kind) -> bool {
        let place = self.place(state, kind);
        let known = place.get();
        let is_known = known.state == state && known.kind == kind;
        let after = if is_known { known.after } else { self.look_up(place, state, kind, false) };
        after == state.0
    }

    /// Calls that are open at the same time mostly have similar kinds, so their places are close to each other.
    fn place(&self, State(state): State, Kind(kind): Kind) -> &Cell<CachedTransition> {
        &self.table[(state.wrapping_mul(0x9E37_79B1) ^ kind) as usize & (self.table.len() - 1)]
    }

    #[cold]
    fn look_up(&self, place: &Cell<CachedTransition>, state: State, kind: Kind, is_wanted: bool) -> u32 {
        let after = self.object.step(state, kind, is_wanted).map_or(IMPOSSIBLE, |after| after.0);
        place.set(CachedTransition { state, kind, after });
        after
    }

    /// The memory after `more` further states, in bytes.
    pub(crate) fn projected_bytes(&self, more: usize) -> u64 {
        size_of_val(&*self.table) as u64 + self.object.projected_bytes(more)
    }
}
