//! The operations of every process as calls of an object, in order.

use history::{NameId, Operations, Outcome, Process};

use crate::CheckError;
use crate::grouping::Keyed;
use crate::linearizable::numbers::{Numbered, NumberedCall, State, Transitions};
use crate::model::Effect;

/// An operation by its process and its index there.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct Place {
    pub session: u32,
    pub index: u32,
}

/// One operation of a process.
#[derive(Clone)]
pub(super) struct Item {
    pub call: NumberedCall,
    /// The index of its key in [`Problem::keys`].
    pub key: u32,
    /// Whether it changes nothing wherever it is possible.
    pub is_pure: bool,
}

/// All processes of a history.
pub(super) struct Problem<'a> {
    pub object: &'a dyn Numbered,
    /// The whole history.
    pub operations: &'a Operations,
    /// The operations of every process, without those that cannot matter. One of unknown outcome is the last.
    pub sessions: Vec<Vec<Item>>,
    pub keys: Vec<NameId>,
}

impl<'a> Problem<'a> {
    pub(super) fn read(object: &'a dyn Numbered, operations: &'a Operations) -> Result<Self, CheckError> {
        let (mut sessions, mut keys) = (Keyed::<_, Vec<Item>>::new(), Keyed::<NameId>::new());
        for at in 0..operations.len() {
            let Some(call) = object.call(operations, at)? else { continue };
            let (key, is_pure) = (keys.number(operations.key(at)), object.effect(call.op) == Effect::Pure);
            sessions.entry(operations.process(at)).push(Item { call, key, is_pure });
            if operations.outcome(at) == Outcome::Info {
                sessions.numbers.remove(&operations.process(at));
            }
        }
        Ok(Self { object, operations, sessions: sessions.values, keys: keys.keys })
    }

    /// All operations, process by process.
    pub(super) fn items(&self) -> impl Iterator<Item = (Place, &Item)> {
        (0..).zip(&self.sessions).flat_map(|(session, items)| {
            (0..).zip(items).map(move |(index, item)| (Place { session, index }, item))
        })
    }

    pub(super) fn item(&self, place: Place) -> &Item {
        &self.sessions[place.session as usize][place.index as usize]
    }

    /// The operations of every key.
    pub(super) fn places_by_key(&self) -> Vec<Vec<Place>> {
        let mut places = vec![Vec::new(); self.keys.len()];
        self.items().for_each(|(place, item)| places[item.key as usize].push(place));
        places
    }

    /// The operations of one key, given their places.
    pub(super) fn of_key(&self, key: usize, places: &[Place]) -> Self {
        let item = |place: &Place| Item { key: 0, ..self.item(*place).clone() };
        let sessions = places.chunk_by(|one, other| one.session == other.session);
        let sessions = sessions.map(|places| places.iter().map(item).collect()).collect();
        Self { sessions, keys: vec![self.keys[key]], ..*self }
    }

    /// The session that writes the initial state. Its operations come before all others.
    pub(super) fn assumed(&self) -> Option<usize> {
        let is_assumed =
            |item: &Item| self.operations.process(item.call.position as usize) == Process::ASSUMED;
        self.sessions.iter().position(|items| items.first().is_some_and(is_assumed))
    }

    pub(super) fn len(&self) -> usize {
        self.sessions.iter().map(Vec::len).sum()
    }

    /// The memory that it uses, in bytes, including the object and the positions by key.
    pub(super) fn bytes(&self) -> u64 {
        let items: usize = self.sessions.iter().map(Vec::capacity).sum();
        let keys = self.keys.capacity() * size_of::<NameId>();
        (items * (size_of::<Item>() + 2 * size_of::<Place>()) + keys) as u64 + self.object.object_bytes()
    }
}

/// The beginning of an order.
#[derive(Clone)]
pub(super) struct Prefix {
    /// The number of completed operations of every process.
    pub done: Vec<u32>,
    /// The state of every key, and the operation that left it.
    pub states: Vec<State>,
    pub holders: Vec<Option<Place>>,
    /// The number of completed operations that certainly took effect.
    pub certain: usize,
}

impl Prefix {
    /// The prefix with nothing but the initial state.
    pub(super) fn initial(problem: &Problem, transitions: &Transitions) -> Self {
        let Problem { object, sessions, keys, .. } = problem;
        let (states, holders) = (vec![object.initial(); keys.len()], vec![None; keys.len()]);
        let mut prefix = Self { done: vec![0; sessions.len()], states, holders, certain: 0 };
        let Some(session) = problem.assumed() else { return prefix };
        for Item { call, key, .. } in sessions[session].iter().take_while(|item| item.call.is_certain()) {
            let key = *key as usize;
            let Some(state) = transitions.next(prefix.states[key], call.op) else { break };
            (prefix.states[key], prefix.holders[key]) = (state, Some(prefix.place(session)));
            prefix.done[session] += 1;
            prefix.certain += 1;
        }
        prefix
    }

    /// The next operation of a process.
    pub(super) fn place(&self, session: usize) -> Place {
        Place { session: session as u32, index: self.done[session] }
    }

    /// The positions and the states, which decide what can follow.
    pub(super) fn node(&self) -> Vec<u32> {
        self.done.iter().copied().chain(self.states.iter().map(|state| state.0)).collect()
    }
}
