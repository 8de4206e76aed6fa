//! Depth-first search over the positions of all processes.
//!
//! A node consists of the number of completed operations of every process and the state of every key. Pure
//! operations are taken as soon as they are possible, because delaying them never helps. Others are tried in
//! the order of their invocations, because most histories are nearly linearizable. Dead ends are remembered as
//! numbers, positions and states, and compared exactly.

use super::nodes::Nodes;
use super::saturation::Saturation;
use super::{Item, Place, Prefix, Problem, explain};
use crate::Anomaly;
use crate::linearizable::bits::{Bits, WORD_BITS, slots};
use crate::linearizable::numbers::{Kind, State, Transitions};
use crate::meter::{ALLOCATION_BYTES, Limit, Meter};

/// Searches for an order that explains every result, with at most so many steps; explains how far it came if there is none.
pub(super) fn search(
    problem: &Problem<'_>,
    guide: Option<&Saturation>,
    steps: u64,
    meter: &mut Meter,
) -> Result<Option<Anomaly>, Limit> {
    let sessions = problem.sessions.len();
    let transitions = Transitions::new(problem.object, problem.len(), sessions);
    let mut search = Search {
        problem,
        prefix: Prefix::initial(problem, &transitions),
        transitions,
        guide,
        waiting: [(); 2].map(|()| Vec::empty(sessions.div_ceil(WORD_BITS))),
        changes: Vec::new(),
        frames: Vec::new(),
        certain: problem.items().filter(|(_, item)| item.call.is_certain()).count(),
        dead_ends: Nodes::new(sessions + problem.keys.len()),
    };
    (0..sessions as u32).for_each(|session| search.move_to(session, search.prefix.done[session as usize]));
    let furthest = search.run(steps, meter);
    meter.check_memory(0)?;
    Ok(furthest?.map(|furthest| explain::stuck(problem, &furthest)))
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
    prefix: Prefix,
    /// The sessions whose next operation is not pure, and those whose next one is pure.
    waiting: [Vec<u64>; 2],
    changes: Vec<Change>,
    frames: Vec<Frame>,
    /// The number of operations that certainly took effect.
    certain: usize,
    dead_ends: Nodes,
}

impl<'a> Search<'a> {
    /// Returns the longest prefix if there is no order.
    fn run(&mut self, steps: u64, meter: &mut Meter) -> Result<Option<Prefix>, Limit> {
        // In every node, the predecessors of each process's next operation are checked.
        let (sessions, keys) = (self.problem.sessions.len(), self.problem.keys.len());
        let work_per_node = if self.guide.is_some() { sessions * sessions } else { sessions } + keys;
        let stride = (WORK_PER_CHECK / work_per_node.max(1)).clamp(1, MAX_STRIDE) as u64;
        let (mut visited, mut furthest) = (0_u64, None::<Prefix>);
        self.check_limits(meter)?;
        if self.enter() {
            return Ok(None);
        }
        loop {
            visited += 1;
            if visited.is_multiple_of(stride) {
                meter.count_steps(stride);
                self.check_limits(meter)?;
            }
            if visited > steps {
                return Err(Limit::Steps);
            }
            let Some(frame) = self.frames.last_mut() else {
                return Ok(Some(furthest.expect("invariant: the first node was a dead end")));
            };
            let (floor, next) = (frame.changes, frame.moves.get(frame.tried).copied());
            frame.tried += 1;
            self.back_to(floor);
            let Some((session, kind)) = next else {
                if furthest.as_ref().is_none_or(|furthest| furthest.certain < self.prefix.certain) {
                    furthest = Some(self.prefix.clone());
                }
                self.dead_ends.insert(&self.prefix.node());
                self.frames.pop();
                continue;
            };
            if self.take(session, kind) && self.enter() {
                return Ok(None);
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
        let is_done = self.prefix.certain == self.certain;
        if !is_done && (self.dead_ends.is_empty() || !self.dead_ends.contains(&self.prefix.node())) {
            self.frames.push(Frame { changes: self.changes.len(), moves: self.moves(), tried: 0 });
        }
        is_done
    }

    /// Sets the number of completed operations of a session.
    fn move_to(&mut self, session: u32, done: u32) {
        self.prefix.done[session as usize] = done;
        let is_pure = self.next(session).map(|item| item.is_pure);
        self.waiting[0].set(session, is_pure == Some(false));
        self.waiting[1].set(session, is_pure == Some(true));
    }

    fn next(&self, session: u32) -> Option<&'a Item> {
        let session = session as usize;
        self.problem.sessions[session].get(self.prefix.done[session] as usize)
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
            let outcomes =
                || self.problem.object.outcomes(self.prefix.states[item.key as usize], item.call.op);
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
        if self.guide.is_some_and(|guide| !guide.allows(&self.prefix.done, session)) {
            return false;
        }
        let state = self.prefix.states[item.key as usize];
        let Some(next) = self.transitions.next(state, kind) else { return false };
        let mut change = Change { session, before: None };
        if next != state {
            let (key, place) = (item.key as usize, self.prefix.place(session as usize));
            if self.guide.is_some_and(|guide| guide.is_awaited(&self.prefix, key, place)) {
                return false;
            }
            self.prefix.states[key] = next;
            change.before = Some((item.key, state, self.prefix.holders[key].replace(place)));
        }
        self.changes.push(change);
        self.move_to(session, self.prefix.done[session as usize] + 1);
        self.prefix.certain += usize::from(item.call.is_certain());
        true
    }

    fn back_to(&mut self, changes: usize) {
        while self.changes.len() > changes {
            let Some(change) = self.changes.pop() else { return };
            self.move_to(change.session, self.prefix.done[change.session as usize] - 1);
            let undone = self.next(change.session).expect("invariant: it was done");
            self.prefix.certain -= usize::from(undone.call.is_certain());
            if let Some((key, state, holder)) = change.before {
                (self.prefix.states[key as usize], self.prefix.holders[key as usize]) = (state, holder);
            }
        }
    }

    fn check_limits(&self, meter: &mut Meter) -> Result<(), Limit> {
        let states = self.transitions.projected_bytes(MAX_STRIDE);
        let frames = self.frames.len() * (size_of::<Frame>() + 8 * self.prefix.done.len() + ALLOCATION_BYTES);
        let changes = self.changes.capacity() * size_of::<Change>();
        meter.check(states + (self.dead_ends.bytes() + frames + changes) as u64)
    }
}
