//! Depth-first search over the positions of all processes.
//!
//! A node consists of the number of completed operations of every process and the state of every key. Pure
//! operations are taken as soon as they are possible, because delaying them never helps. Others are tried in
//! the order of their invocations, because most histories are nearly linearizable. Dead ends are remembered as
//! numbers, positions and states, and compared exactly.

use super::nodes::Nodes;
use super::problem::{Item, Place, Problem};
use super::saturation::Saturation;
use crate::linearizable::bits::{Bits, WORD_BITS, slots};
use crate::linearizable::numbers::{Kind, State, Transitions};
use crate::meter::{Limit, Meter};

/// The furthest position that an order reached: the completed operations of every process, and the state of
/// every key.
#[derive(Debug)]
pub(super) struct Stuck {
    pub done: Vec<u32>,
    pub states: Vec<State>,
}

/// Searches for an order that explains every result; returns how far it came if there is none. With `steps`, fails with
/// [`Limit::Steps`] after as many steps.
pub(super) fn search(
    problem: &Problem<'_>,
    guide: Option<&Saturation>,
    steps: Option<u64>,
    meter: &mut Meter,
) -> Result<Option<Stuck>, Limit> {
    let mut search = Search::new(problem, guide);
    let answer = search.run(steps.unwrap_or(u64::MAX), meter);
    meter.check_memory(0)?;
    answer
}

/// An operation that can be undone.
struct Change {
    session: u32,
    /// The key, its previous state and the operation that had left it, if the operation changed the state.
    before: Option<(u32, State, Option<Place>)>,
}

/// The possible next operations of a node.
struct Frame {
    /// The number of changes when the node was entered.
    changes: usize,
    /// Sessions, each with the kind of its next operation: one of several if its outcome is unknown.
    moves: Vec<(u32, Kind)>,
    tried: usize,
}

/// The amount of work between two checks of the limits, and the maximum number of nodes.
const WORK_PER_CHECK: usize = 1 << 20;
const MAX_STRIDE: usize = 256;

struct Search<'a> {
    problem: &'a Problem<'a>,
    transitions: Transitions<'a>,
    guide: Option<&'a Saturation>,
    done: Vec<u32>,
    /// The sessions whose next operation is not pure, and those whose next one is pure.
    waiting: [Vec<u64>; 2],
    states: Vec<State>,
    /// The operation that left the state of every key.
    holders: Vec<Option<Place>>,
    changes: Vec<Change>,
    frames: Vec<Frame>,
    /// The number of certain operations that are not done.
    left: usize,
    furthest: Option<(usize, Stuck)>,
    dead_ends: Nodes,
}

impl<'a> Search<'a> {
    fn new(problem: &'a Problem<'a>, guide: Option<&'a Saturation>) -> Self {
        let certain = |session: &Vec<Item>| session.iter().filter(|item| item.call.is_certain()).count();
        let none = || Vec::empty(problem.sessions.len().div_ceil(WORD_BITS));
        let mut search = Self {
            problem,
            transitions: Transitions::new(problem.object, problem.len(), problem.sessions.len()),
            guide,
            done: vec![0; problem.sessions.len()],
            waiting: [none(), none()],
            states: vec![problem.object.initial(); problem.keys.len()],
            holders: vec![None; problem.keys.len()],
            changes: Vec::new(),
            frames: Vec::new(),
            left: problem.sessions.iter().map(certain).sum(),
            furthest: None,
            dead_ends: Nodes::new(problem.sessions.len() + problem.keys.len()),
        };
        (0..problem.sessions.len() as u32).for_each(|session| search.move_to(session, 0));
        search
    }

    fn run(&mut self, steps: u64, meter: &mut Meter) -> Result<Option<Stuck>, Limit> {
        // In every node, the predecessors of each process's next operation are checked.
        let (sessions, keys) = (self.problem.sessions.len(), self.problem.keys.len());
        let work_per_node = if self.guide.is_some() { sessions * sessions } else { sessions } + keys;
        let stride = (WORK_PER_CHECK / work_per_node.max(1)).clamp(1, MAX_STRIDE) as u64;
        let mut visited = 0_u64;
        meter.check_time()?;
        self.check_memory(meter)?;
        if self.enter() {
            return Ok(None);
        }
        loop {
            visited += 1;
            if visited.is_multiple_of(stride) {
                meter.count_steps(stride);
                meter.check_time()?;
                self.check_memory(meter)?;
            }
            if visited > steps {
                return Err(Limit::Steps);
            }
            let Some(frame) = self.frames.last_mut() else {
                let (_, stuck) = self.furthest.take().expect("invariant: the first node was a dead end");
                return Ok(Some(stuck));
            };
            let (floor, next) = (frame.changes, frame.moves.get(frame.tried).copied());
            frame.tried += 1;
            self.back_to(floor);
            match next {
                None => {
                    self.remember_furthest();
                    let node = self.node();
                    self.dead_ends.insert(&node);
                    self.frames.pop();
                    let floor = self.frames.last().map_or(0, |frame| frame.changes);
                    self.back_to(floor);
                }
                Some((session, kind)) => {
                    if self.take(session, kind) && self.enter() {
                        return Ok(None);
                    }
                }
            }
        }
    }

    /// Takes pure operations and opens the node, unless it is a known dead end; returns whether everything is
    /// done.
    fn enter(&mut self) -> bool {
        for word in 0..self.waiting[1].len() {
            // Taking an operation only changes what comes next in its own session.
            for session in slots(word, self.waiting[1][word]) {
                while let Some(item) = self.next(session).filter(|item| item.is_pure)
                    && self.take(session, item.call.op)
                {}
            }
        }
        if self.left == 0 {
            return true;
        }
        if !self.dead_ends.is_empty() {
            let node = self.node();
            if self.dead_ends.contains(&node) {
                return false;
            }
        }
        let moves = self.moves();
        self.frames.push(Frame { changes: self.changes.len(), moves, tried: 0 });
        false
    }

    /// Sets the number of completed operations of a session.
    fn move_to(&mut self, session: u32, done: u32) {
        self.done[session as usize] = done;
        let is_pure = self.next(session).map(|item| item.is_pure);
        self.waiting[0].set(session, is_pure == Some(false));
        self.waiting[1].set(session, is_pure == Some(true));
    }

    fn next(&self, session: u32) -> Option<&'a Item> {
        let session = session as usize;
        self.problem.sessions[session].get(self.done[session] as usize)
    }

    /// The next operations that are not pure: certain ones by invocation, then those of unknown outcome.
    fn moves(&self) -> Vec<(u32, Kind)> {
        let mut fronts: Vec<(bool, history::Nanos, u32)> = Vec::new();
        for session in self.waiting[0].iter().enumerate().flat_map(|(at, word)| slots(at, *word)) {
            let Some(item) = self.next(session) else { continue };
            fronts.push((!item.call.is_certain(), item.call.start, session));
        }
        fronts.sort_unstable();
        let mut moves = Vec::with_capacity(fronts.len());
        for (is_unknown, _, session) in fronts {
            let Some(item) = self.next(session) else { continue };
            let outcomes = || self.problem.object.outcomes(self.states[item.key as usize], item.call.op);
            match is_unknown.then(outcomes).flatten() {
                Some(kinds) => moves.extend(kinds.into_iter().map(|kind| (session, kind))),
                None => moves.push((session, item.call.op)),
            }
        }
        moves
    }

    /// Takes the next operation of a session, with its kind; returns whether that is possible.
    fn take(&mut self, session: u32, kind: Kind) -> bool {
        let Some(item) = self.next(session) else { return false };
        if self.guide.is_some_and(|guide| !guide.allows(&self.done, session)) {
            return false;
        }
        let state = self.states[item.key as usize];
        let Some(next) = self.transitions.next(state, kind) else { return false };
        let mut change = Change { session, before: None };
        if next != state {
            let (key, place) = (item.key as usize, Place { session, index: self.done[session as usize] });
            let awaited = |guide: &Saturation| {
                self.holders[key].is_some_and(|holder| guide.is_awaited(holder, &self.done, place))
            };
            if self.guide.is_some_and(awaited) {
                return false;
            }
            self.states[key] = next;
            change.before = Some((item.key, state, self.holders[key].replace(place)));
        }
        self.changes.push(change);
        self.move_to(session, self.done[session as usize] + 1);
        self.left -= usize::from(item.call.is_certain());
        true
    }

    fn back_to(&mut self, changes: usize) {
        while self.changes.len() > changes {
            let Some(change) = self.changes.pop() else { return };
            self.move_to(change.session, self.done[change.session as usize] - 1);
            let undone = self.next(change.session).expect("invariant: it was done");
            self.left += usize::from(undone.call.is_certain());
            if let Some((key, state, holder)) = change.before {
                (self.states[key as usize], self.holders[key as usize]) = (state, holder);
            }
        }
    }

    /// The positions and the states.
    fn node(&self) -> Vec<u32> {
        let mut node = Vec::with_capacity(self.done.len() + self.states.len());
        node.extend_from_slice(&self.done);
        node.extend(self.states.iter().map(|state| state.0));
        node
    }

    fn remember_furthest(&mut self) {
        if self.furthest.as_ref().is_none_or(|(left, _)| self.left < *left) {
            let stuck = Stuck { done: self.done.clone(), states: self.states.clone() };
            self.furthest = Some((self.left, stuck));
        }
    }

    fn check_memory(&self, meter: &mut Meter) -> Result<(), Limit> {
        let states = self.transitions.projected_bytes(MAX_STRIDE);
        let frames = self.frames.len() * (size_of::<Frame>() + 8 * self.done.len() + ALLOCATION_BYTES);
        let changes = self.changes.capacity() * size_of::<Change>();
        meter.check_memory(states + (self.dead_ends.bytes() + frames + changes) as u64)
    }
}

/// The overhead of the allocator per block.
const ALLOCATION_BYTES: usize = 16;
