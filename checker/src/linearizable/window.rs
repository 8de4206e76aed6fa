//! The open operations at one moment of a history, and the configurations that are possible there.
//!
//! A configuration is a state, the open operations that have taken effect (*linearized*), and those that need
//! not take effect (*optional*). All others are *required*: they must take effect before they return. Of
//! equivalent pending operations only the number of linearized ones is kept. The size of a configuration does
//! not depend on the length of the history.
//!
//! The rules, each proven by moving one operation in a complete order:
//! * **pure-greedy**: an operation that never changes the state takes effect as soon as its result is possible;
//! * **no change**: a required operation that would not change the state may take effect unobserved, so it
//!   becomes optional;
//! * **overwritten**: when a blind overwrite takes effect, every other open one may have taken effect directly
//!   before it, unobserved, so it becomes optional;
//! * **equivalence**: of two open operations with the same input and output that are both required or both
//!   optional, the one that returns first takes effect first: in an order with the reverse sequence they can be
//!   swapped, because both are open between the current moment and the position of the first;
//! * **dominance**: of two configurations with equal states, the one with no additional linearized effects and
//!   no additional required operations can reach everything that the other can.
//!
//! An operation of unknown outcome is optional from its call on and never returns. Source: Lowe, *Testing for
//! Linearizability* (configurations, just-in-time linearization).

use super::bits::{Bits, read_counter, slots};
use super::numbers::State;
use super::problem::{Event, EventKind, Operation, Problem};
use crate::model::Effect;

/// A state and the status of the open operations. Bits of unused slots are zero.
#[derive(Debug, Clone)]
pub(super) struct Configuration<B> {
    pub state: State,
    pub masks: Masks<B>,
}

/// The status of the open operations; a slot in neither set is required. `linearized` also contains the
/// counters.
#[derive(Debug, Clone)]
pub(super) struct Masks<B> {
    pub linearized: B,
    pub optional: B,
}

/// An operation that may take effect next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Candidate {
    Slot(u32),
    Counter(u32),
}

/// The open operations just before an event. The window moves along the history in both directions.
pub(super) struct Window<'a, B> {
    pub problem: &'a Problem<'a>,
    slot_words: usize,
    /// The index of the next event.
    pub at: usize,
    open: B,
    pure: B,
    overwrite: B,
    /// The operation in each slot.
    occupants: Vec<Operation>,
    /// For each slot, the open operations that are equivalent to its operation and return earlier.
    earlier_equivalents: Vec<B>,
    /// For each counter, how many of its operations were invoked.
    called: Vec<u16>,
}

impl<'a, B: Bits> Window<'a, B> {
    pub(super) fn new(problem: &'a Problem<'a>) -> Self {
        let words = problem.words();
        let empty = || B::empty(words);
        Self {
            problem,
            slot_words: problem.slot_words(),
            at: 0,
            open: empty(),
            pure: empty(),
            overwrite: empty(),
            occupants: vec![Operation::NONE; problem.slots],
            earlier_equivalents: vec![empty(); problem.slots],
            called: vec![0; problem.counters.len()],
        }
    }

    /// The configuration before the first event.
    pub(super) fn start(&self, state: State) -> Configuration<B> {
        let empty = || B::empty(self.problem.words());
        Configuration { state, masks: Masks { linearized: empty(), optional: empty() } }
    }

    pub(super) fn event(&self) -> Option<Event> {
        self.problem.events.get(self.at).copied()
    }

    /// Moves to the moment just before event `at`.
    pub(super) fn move_to(&mut self, at: usize) {
        while self.at > at {
            self.at -= 1;
            let event = self.problem.events[self.at];
            match event.kind {
                EventKind::Call => self.open.erase(event.place),
                EventKind::Return => self.put(event),
                EventKind::Pending => self.called[event.place as usize] -= 1,
            }
        }
        while self.at < at {
            let event = self.problem.events[self.at];
            match event.kind {
                EventKind::Call => self.put(event),
                EventKind::Return => self.open.erase(event.place),
                EventKind::Pending => self.called[event.place as usize] += 1,
            }
            self.at += 1;
        }
    }

    /// Processes the next event. After a return, configurations must release the slot: [`Masks::forget`].
    pub(super) fn advance(&mut self) {
        self.move_to(self.at + 1);
    }

    /// Opens a call that was just processed.
    pub(super) fn open_in(&self, event: Event, configuration: &mut Configuration<B>) {
        if event.kind == EventKind::Pending {
            return;
        }
        if self.occupants[event.place as usize].is_certain {
            self.settle_slot(configuration, event.place);
        } else {
            configuration.masks.optional.add(event.place);
        }
    }

    /// The operations that may take effect next and whose effect needs a branch.
    pub(super) fn candidates(&self, configuration: &Configuration<B>) -> impl Iterator<Item = Candidate> {
        let masks = &configuration.masks;
        let free = move |at| self.open.word(at) & !self.pure.word(at) & !masks.linearized.word(at);
        let in_slots = (0..self.slot_words).flat_map(move |at| slots(at, free(at)));
        let in_slots = in_slots.filter(move |slot| !self.has_earlier_equivalent(masks, *slot));
        let counters = 0..self.called.len() as u32;
        let in_counters = counters
            .filter(move |counter| self.linearized_count(masks, *counter) < self.called[*counter as usize]);
        in_slots.map(Candidate::Slot).chain(in_counters.map(Candidate::Counter))
    }

    /// Whether an equivalent operation, also required or also optional, returns earlier.
    fn has_earlier_equivalent(&self, masks: &Masks<B>, slot: u32) -> bool {
        let is_optional = masks.optional.has(slot);
        let equivalents = &self.earlier_equivalents[slot as usize];
        (0..self.slot_words).any(|at| {
            let optional = masks.optional.word(at);
            let same_obligation = if is_optional { optional } else { !optional };
            equivalents.word(at) & self.open.word(at) & !masks.linearized.word(at) & same_obligation != 0
        })
    }

    /// The configuration after the candidate took effect; `None` when that is impossible or changes nothing.
    pub(super) fn linearize(
        &self,
        configuration: &Configuration<B>,
        candidate: Candidate,
    ) -> Option<Configuration<B>> {
        let (operation, is_optional) = match candidate {
            Candidate::Slot(slot) => (self.occupants[slot as usize], configuration.masks.optional.has(slot)),
            Candidate::Counter(counter) => (self.problem.counters[counter as usize], true),
        };
        let state = self.problem.transitions.next(configuration.state, operation.kind)?;
        if is_optional && state == configuration.state {
            return None;
        }
        let mut next = Configuration { state, masks: configuration.masks.clone() };
        match candidate {
            Candidate::Slot(slot) => next.masks.linearized.add(slot),
            Candidate::Counter(counter) => next.masks.linearized.count_up(self.slot_words, counter),
        }
        if operation.effect == Effect::Overwrite {
            self.make_overwritten_optional(&mut next.masks);
        }
        self.settle(&mut next);
        Some(next)
    }

    /// Whether configuration `a` can reach everything that `b` can. Their states are equal.
    pub(super) fn dominates(&self, a: &Masks<B>, b: &Masks<B>) -> bool {
        let slots = (0..self.slot_words).all(|at| {
            let (open, pure) = (self.open.word(at), self.pure.word(at));
            let required = |masks: &Masks<B>| open & !masks.linearized.word(at) & !masks.optional.word(at);
            a.linearized.word(at) & !pure & !b.linearized.word(at) == 0 && required(a) & !required(b) == 0
        });
        slots
            && (0..self.called.len() as u32)
                .all(|counter| self.linearized_count(a, counter) <= self.linearized_count(b, counter))
    }

    /// The number of required operations, and behind it that of linearized effects. A configuration that dominates
    /// another never has a higher cost.
    pub(super) fn cost(&self, configuration: &Configuration<B>) -> u64 {
        let masks = &configuration.masks;
        let (mut required, mut linearized) = (0, 0);
        for at in 0..self.slot_words {
            let taken = masks.linearized.word(at);
            required += (self.open.word(at) & !taken & !masks.optional.word(at)).count_ones();
            linearized += (taken & !self.pure.word(at)).count_ones();
        }
        let counters =
            (0..self.called.len() as u32).map(|counter| u32::from(self.linearized_count(masks, counter)));
        u64::from(required) << 32 | u64::from(linearized + counters.sum::<u32>())
    }

    pub(super) fn linearized_count(&self, masks: &Masks<B>, counter: u32) -> u16 {
        read_counter(masks.linearized.word(B::counter_word(self.slot_words, counter)), counter)
    }

    fn put(&mut self, event: Event) {
        let operation = self.problem.operations[event.call as usize];
        self.occupants[event.place as usize] = operation;
        self.pure.set(event.place, operation.effect == Effect::Pure);
        self.overwrite.set(event.place, operation.effect == Effect::Overwrite);
        self.earlier_equivalents[event.place as usize] = B::empty(self.problem.words());
        self.order_equivalents(event.place, operation);
        self.open.add(event.place);
    }

    fn order_equivalents(&mut self, new: u32, operation: Operation) {
        for at in 0..self.slot_words {
            for other in slots(at, self.open.word(at)) {
                let equivalent = self.occupants[other as usize];
                self.earlier_equivalents[other as usize].erase(new);
                if equivalent.kind != operation.kind {
                    continue;
                }
                let (later, earlier) =
                    if equivalent.returns < operation.returns { (new, other) } else { (other, new) };
                self.earlier_equivalents[later as usize].add(earlier);
            }
        }
    }

    /// Makes all other open overwrites optional: they fit directly before the one that just took effect,
    /// unobserved.
    fn make_overwritten_optional(&self, masks: &mut Masks<B>) {
        for (at, word) in masks.optional.as_mut().iter_mut().enumerate().take(self.slot_words) {
            *word |= self.overwrite.word(at) & self.open.word(at) & !masks.linearized.word(at);
        }
    }

    /// Linearizes every operation that does not change the state.
    fn settle(&self, configuration: &mut Configuration<B>) {
        for at in 0..self.slot_words {
            let done = configuration.masks.linearized.word(at)
                | configuration.masks.optional.word(at) & !self.pure.word(at);
            for slot in slots(at, self.open.word(at) & !done) {
                self.settle_slot(configuration, slot);
            }
        }
    }

    fn settle_slot(&self, configuration: &mut Configuration<B>, slot: u32) {
        if self.problem.transitions.keeps(configuration.state, self.occupants[slot as usize].kind) {
            let masks = &mut configuration.masks;
            if self.pure.has(slot) { masks.linearized.add(slot) } else { masks.optional.add(slot) }
        }
    }
}

impl<B: Bits> Masks<B> {
    /// Releases the slot of an operation that returned.
    pub(super) fn forget(&mut self, slot: u32) {
        self.linearized.erase(slot);
        self.optional.erase(slot);
    }
}
