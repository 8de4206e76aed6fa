//! States and calls as numbers, so that searches and explanations are independent of the object and compiled only once.
//!
//! Equal states have equal numbers, and so do equal inputs with equal outputs: the *kind* of a call. What a call of a
//! kind does to a state is computed once and then remembered in a table of limited size.

use std::cell::{Cell, RefCell};
use std::hash::{BuildHasher, Hash};

use hashbrown::HashTable;
use history::{NameId, Operations, ValueId};
use rustc_hash::FxBuildHasher;

use super::antichain::{KEPT_CAPACITY, projected_bytes};
use super::calls::{Call, call_of, calls_of};
use super::noun::Noun;
use super::object::{CallOf, Case, Contrast, Object, Removal, Shortcut, Step};
use super::pieces;
use super::shrink::Core;
use crate::CheckError;
use crate::meter::Poller;
use crate::model::Effect;

/// The number of a state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct State(pub u32);

/// Stands for a changed state whose number was not asked for.
const CHANGED: State = State(u32::MAX - 1);

/// The number of an input with its output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Kind(pub u32);

/// A call whose input and output have a number.
pub(crate) type NumberedCall = Call<Kind, ()>;

/// The calls of a partition for a search.
pub(crate) struct Prepared {
    /// Simplified.
    pub calls: Vec<NumberedCall>,
    /// See [`Object::likely`].
    pub likely: Option<Vec<NumberedCall>>,
}

/// Any object, independent of its types.
pub(crate) trait AnyObject: Sync {
    /// The object with numbers, for one thread.
    fn numbered(&self) -> Box<dyn Numbered + Send + '_>;
}

impl<O: Object> AnyObject for O {
    fn numbered(&self) -> Box<dyn Numbered + Send + '_> {
        Box::new(Numbers::new(self))
    }
}

/// An object whose states and calls have numbers. Its methods are those of [`Object`].
pub(crate) trait Numbered {
    fn is_remote(&self) -> bool;

    fn object_bytes(&self) -> u64;

    /// The memory of all numbers after `more` further states, in bytes, at the peak of a reallocation.
    fn projected_bytes(&self, more: usize) -> u64;

    /// The part of its key that an operation concerns.
    ///
    /// # Errors
    /// When the operation is not one of the object's.
    fn part(&self, operations: &Operations, at: usize) -> Result<(NameId, ValueId), CheckError>;

    /// An operation as a call; `None` when it cannot change the verdict.
    ///
    /// # Errors
    /// When the operation is not one of the object's.
    fn call(&self, operations: &Operations, at: usize) -> Result<Option<NumberedCall>, CheckError>;

    /// The simplified calls of operations that are known to be the object's. With `poller`, first tries to decide them
    /// without a search.
    fn prepare(
        &self,
        operations: &Operations,
        positions: &[u32],
        poller: Option<&mut Poller<'_>>,
    ) -> Result<Prepared, Shortcut<Kind, ()>>;

    fn initial(&self) -> State;

    /// As [`Self::next`], but a changed state is [`CHANGED`] unless its number `is_wanted`.
    fn step(&self, state: State, kind: Kind, is_wanted: bool) -> Option<State>;

    /// The state after a call of a kind; `None` when that is impossible.
    fn next(&self, state: State, kind: Kind) -> Option<State> {
        self.step(state, kind, true)
    }

    /// The kinds that a call of unknown outcome can have in a state; `None` when it keeps its kind.
    fn outcomes(&self, state: State, kind: Kind) -> Option<Vec<Kind>>;

    fn effect(&self, kind: Kind) -> Effect;

    /// The number of states so far.
    fn states(&self) -> usize;

    /// Forgets all states but the first ones.
    fn forget_states(&self, kept: usize);

    /// Forgets all states and calls.
    fn forget(&self);

    /// Simplifies calls that begin in a state.
    fn simplified(&self, calls: &[NumberedCall], start: State) -> Vec<NumberedCall>;

    fn removable(&self, calls: &[NumberedCall]) -> Vec<Removal>;

    fn prefers_changes(&self) -> bool;

    fn is_opaque(&self) -> bool;

    fn any_start(&self, calls: &[NumberedCall]) -> Vec<State>;

    fn show_states(&self, states: &[State]) -> String;

    fn show_call(&self, call: &NumberedCall) -> String;

    fn noun(&self) -> Noun;

    /// What contradicts the failing call of a core, which can have taken effect in these states.
    fn contrast(&self, core: &Core, states: &[State]) -> Contrast;
}

/// The number of calls up to which it is worth to try the order of their returns first.
const FEW: usize = 1000;

/// The calls that certainly take effect, in the order in which they returned.
pub(crate) fn as_returned<P, R>(calls: &[Call<P, R>]) -> impl Iterator<Item = &Call<P, R>> {
    // With pairs, one sorting routine serves all objects.
    let certain = (0..calls.len()).filter(|at| calls[*at].is_certain());
    let mut returned = Vec::with_capacity(calls.len());
    returned.extend(certain.map(|at| (calls[at].end_or_never(), at)));
    returned.sort();
    returned.into_iter().map(|(_, at)| &calls[at])
}

/// The numbers of an object's states and calls.
pub(crate) struct Numbers<'a, O: Object> {
    object: &'a O,
    kinds: RefCell<Table<Step<O>>>,
    states: RefCell<Table<O::State>>,
    /// The heap memory of the largest state, in bytes.
    largest: Cell<usize>,
}

impl<'a, O: Object> Numbers<'a, O> {
    pub(crate) fn new(object: &'a O) -> Self {
        Self { object, kinds: RefCell::default(), states: RefCell::default(), largest: Cell::new(0) }
    }

    pub(crate) fn state(&self, state: O::State) -> State {
        self.add(&mut self.states.borrow_mut(), state)
    }

    fn add(&self, states: &mut Table<O::State>, state: O::State) -> State {
        self.largest.set(self.largest.get().max(self.object.heap_bytes(&state)));
        State(states.number(state))
    }

    /// The states with some numbers.
    pub(crate) fn typed_states(&self, states: &[State]) -> Vec<O::State> {
        states.iter().map(|state| self.states.borrow().get(state.0).clone()).collect()
    }

    fn number(&self, call: CallOf<O>) -> NumberedCall {
        let mut numbered = call.with(Kind(0), None);
        numbered.op = Kind(self.kinds.borrow_mut().number((call.op, call.ret)));
        numbered
    }

    pub(crate) fn calls(&self, calls: Vec<CallOf<O>>) -> Vec<NumberedCall> {
        calls.into_iter().map(|call| self.number(call)).collect()
    }

    /// Whether the results are those of the order in which the calls returned, when pending ones have no effect. That decides most
    /// keys with few operations, faster than a search.
    fn is_legal_as_returned(&self, calls: &[CallOf<O>]) -> bool {
        let after = |state, call: &CallOf<O>| self.object.step(&state, &call.op, call.ret.as_ref());
        calls.len() <= FEW && as_returned(calls).try_fold(self.object.initial(), after).is_some()
    }

    fn typed(&self, calls: &[NumberedCall]) -> Vec<CallOf<O>> {
        let kinds = self.kinds.borrow();
        let typed = |call: &NumberedCall| {
            let (op, ret) = kinds.get(call.op.0);
            call.with(op.clone(), ret.clone())
        };
        calls.iter().map(typed).collect()
    }
}

impl<O: Object> Numbered for Numbers<'_, O> {
    fn is_remote(&self) -> bool {
        self.object.is_remote()
    }

    fn object_bytes(&self) -> u64 {
        self.object.bytes()
    }

    fn projected_bytes(&self, more: usize) -> u64 {
        let states = self.states.borrow();
        let owned = (states.len() + more) * self.largest.get();
        self.kinds.borrow().projected_bytes(0) + states.projected_bytes(more) + owned as u64
    }

    fn part(&self, operations: &Operations, at: usize) -> Result<(NameId, ValueId), CheckError> {
        self.object.translate(operations, at)?;
        Ok(self.object.part(operations, at))
    }

    fn call(&self, operations: &Operations, at: usize) -> Result<Option<NumberedCall>, CheckError> {
        Ok(call_of(self.object, operations, at)?.map(|call| self.number(call)))
    }

    fn prepare(
        &self,
        operations: &Operations,
        positions: &[u32],
        mut poller: Option<&mut Poller<'_>>,
    ) -> Result<Prepared, Shortcut<Kind, ()>> {
        let chunks =
            positions.chunks(pieces::OPERATIONS).map(|chunk| calls_of(self.object, operations, chunk));
        if chunks.len() > 1
            && poller.as_mut().is_some_and(|poller| pieces::are_legal(self.object, chunks, poller))
        {
            return Err(Shortcut::Legal);
        }
        let mut calls = calls_of(self.object, operations, positions);
        self.object.simplify(&mut calls, &self.object.initial());
        let mut likely = None;
        if let Some(poller) = poller {
            match self.object.shortcut(&calls, poller) {
                Some(Shortcut::Legal) => return Err(Shortcut::Legal),
                Some(Shortcut::Illegal(proof)) => return Err(Shortcut::Illegal(self.calls(proof))),
                None => likely = self.object.likely(&calls),
            }
            if self.is_legal_as_returned(likely.as_ref().unwrap_or(&calls)) {
                return Err(Shortcut::Legal);
            }
        }
        Ok(Prepared { likely: likely.map(|calls| self.calls(calls)), calls: self.calls(calls) })
    }

    fn initial(&self) -> State {
        self.state(self.object.initial())
    }

    fn step(&self, State(state): State, Kind(kind): Kind, is_wanted: bool) -> Option<State> {
        let (kinds, mut states) = (self.kinds.borrow(), self.states.borrow_mut());
        let ((op, ret), before) = (kinds.get(kind), states.get(state));
        Some(match self.object.step(before, op, ret.as_ref())? {
            after if after == *before => State(state),
            after if is_wanted => self.add(&mut states, after),
            _ => CHANGED,
        })
    }

    fn outcomes(&self, State(state): State, Kind(kind): Kind) -> Option<Vec<Kind>> {
        let mut kinds = self.kinds.borrow_mut();
        let (op, ret) = kinds.get(kind);
        let results = self.object.results(self.states.borrow().get(state), op).filter(|_| ret.is_none())?;
        let op = op.clone();
        Some(results.into_iter().map(|ret| Kind(kinds.number((op.clone(), Some(ret))))).collect())
    }

    fn effect(&self, Kind(kind): Kind) -> Effect {
        let kinds = self.kinds.borrow();
        let (op, ret) = kinds.get(kind);
        self.object.effect(op, ret.as_ref())
    }

    fn states(&self) -> usize {
        self.states.borrow().len()
    }

    fn forget_states(&self, kept: usize) {
        self.states.borrow_mut().truncate(kept);
    }

    fn forget(&self) {
        self.kinds.borrow_mut().clear();
        self.states.borrow_mut().clear();
        self.largest.set(0);
    }

    fn simplified(&self, calls: &[NumberedCall], start: State) -> Vec<NumberedCall> {
        if calls.iter().all(NumberedCall::is_certain) {
            return calls.to_vec();
        }
        let mut typed = self.typed(calls);
        self.object.simplify(&mut typed, self.states.borrow().get(start.0));
        self.calls(typed)
    }

    fn removable(&self, calls: &[NumberedCall]) -> Vec<Removal> {
        self.object.removable(&self.typed(calls))
    }

    fn is_opaque(&self) -> bool {
        self.object.is_opaque()
    }

    fn prefers_changes(&self) -> bool {
        self.object.prefers_changes()
    }

    fn any_start(&self, calls: &[NumberedCall]) -> Vec<State> {
        self.object.any_start(&self.typed(calls)).into_iter().map(|state| self.state(state)).collect()
    }

    fn show_states(&self, states: &[State]) -> String {
        self.object.show_states(&self.typed_states(states))
    }

    fn show_call(&self, call: &NumberedCall) -> String {
        self.object.show_call(&self.typed(std::slice::from_ref(call))[0])
    }

    fn noun(&self) -> Noun {
        self.object.noun()
    }

    fn contrast(&self, core: &Core, states: &[State]) -> Contrast {
        let (calls, states) = (self.typed(&core.calls), self.typed_states(states));
        let case = Case { core: &calls, failing: &calls[core.failing], states: &states };
        let result = format!("completed {}", self.object.show_call(case.failing));
        let instead = (!states.is_empty()).then(|| self.object.show_states(&states));
        let mut contrast = Contrast { result, instead, ..Contrast::default() };
        self.object.contrast(&case, &mut contrast);
        contrast
    }
}

/// Different values of any type by number, each with its hash.
pub(crate) struct Table<T> {
    values: Vec<(u64, T)>,
    numbers: HashTable<u32>,
}

impl<T> Default for Table<T> {
    fn default() -> Self {
        Self { values: Vec::new(), numbers: HashTable::new() }
    }
}

impl<T: Eq + Hash> Table<T> {
    fn len(&self) -> usize {
        self.values.len()
    }

    pub(crate) fn get(&self, number: u32) -> &T {
        &self.values[number as usize].1
    }

    /// The number of a value, which is new if no equal value has one.
    pub(crate) fn number(&mut self, value: T) -> u32 {
        let Self { values, numbers } = self;
        let hash = FxBuildHasher.hash_one(&value);
        let is_it = |number: &u32| {
            let (known_hash, known) = &values[*number as usize];
            *known_hash == hash && *known == value
        };
        if let Some(number) = numbers.find(hash, is_it) {
            return *number;
        }
        let new = u32::try_from(values.len()).expect("invariant: the memory budget ends before 2^32 values");
        // With `dyn`, the growth of the table is compiled once for all types.
        let hash_of: &dyn Fn(&u32) -> u64 = &|number| values[*number as usize].0;
        numbers.insert_unique(hash, new, hash_of);
        values.push((hash, value));
        new
    }

    /// Forgets all values; keeps the allocations unless they are large.
    fn clear(&mut self) {
        if self.values.capacity() > KEPT_CAPACITY {
            *self = Self::default();
        }
        self.values.clear();
        self.numbers.clear();
    }

    /// Forgets all values but the first ones.
    fn truncate(&mut self, len: usize) {
        for (number, (hash, _)) in (0_u32..).zip(&self.values).skip(len) {
            if let Ok(entry) = self.numbers.find_entry(*hash, |known| *known == number) {
                entry.remove();
            }
        }
        self.values.truncate(len);
    }

    /// The memory after `more` further values, in bytes, at the peak of a reallocation.
    fn projected_bytes(&self, more: usize) -> u64 {
        projected_bytes::<(u64, T)>(self.values.len(), self.values.capacity(), more)
            + projected_bytes::<(u32, u8)>(self.numbers.len(), self.numbers.capacity(), more)
    }
}

/// What calls do to states, as far as a table of limited size remembers it.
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
const FEW_TRANSITIONS: usize = 512;

impl<'a> Transitions<'a> {
    /// For a number of calls, of which some are open at once.
    pub(crate) fn new(object: &'a dyn Numbered, calls: usize, open: usize) -> Self {
        let size = (calls * PER_CALL).min(FEW_TRANSITIONS.max(open * PER_OPEN_CALL)).next_power_of_two();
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
