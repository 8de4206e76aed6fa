//! Looks for an order of registers with unique values, at a cost that does not depend on the number of processes.
//!
//! Operations are taken in the order of their completions. Each first demands what has to precede it: the previous
//! operation of its process; for a read, its write; for a write, all reads of the value that it replaces. So a stale
//! read moves back to its value.
//!
//! Demands that form a cycle show that some writes were taken in the wrong order. That combination is remembered as a
//! *conflict*, and the latest of its writes is undone, as in conflict-directed backjumping (Prosser, 1993).
//!
//! The case that needs it: 24,000 simulated operations of 4,090 processes, which the later steps did not decide in 13 s.
//!
//! Guarantees: an order that was found explains every result, because the model replays it. If none is found, nothing
//! is proven.

use internal::lists::distinct;
use rustc_hash::FxHashMap;

use super::access::Accesses;
use super::{Place, Prefix, Problem};
use crate::linearizable::numbers::Transitions;
use crate::meter::{ALLOCATION_BYTES, Limit, Meter};

/// The work for each operation after which the search gives up. A replicated log needs less than a tenth of it.
const WORK_PER_OPERATION: usize = 100;
/// The memory for an operation in all tables, including their spare room.
const BYTES_PER_OPERATION: usize = 256;

/// Two writes of one key, in the order in which they were taken.
type Choice = (Place, Place);
/// A key, and the write of its value; `None` for the initial one.
type Version = (u32, Option<Place>);

/// Whether an order of all operations was found.
pub(super) fn exists(problem: &Problem<'_>, accesses: &Accesses, meter: &Meter) -> Result<bool, Limit> {
    if accesses.is_versioned || accesses.keys().count() < problem.keys.len() {
        return Ok(false);
    }

    let mut meter = meter.holding((problem.len() * BYTES_PER_OPERATION) as u64)?;
    let mut search = Search::new(problem, accesses);
    let mut goals: Vec<_> = problem.items().filter(|(_, item)| item.call.is_certain()).collect();
    goals.sort_by_key(|(_, item)| item.call.end_or_never());

    while let Some((goal, _)) = goals.get(search.goal) {
        match search.take_with_demands(*goal) {
            Ok(()) => search.goal += 1,
            Err(conflict) if conflict.is_empty() => return Ok(false),
            Err(conflict) => search.avoid(&conflict),
        }

        meter.check(search.conflict_bytes as u64)?;
        if search.work > WORK_PER_OPERATION * problem.len() {
            return Ok(false);
        }
    }
    Ok(search.explained_results() == Some(goals.len()))
}

/// An operation of the order, with what is needed to undo it.
struct Taken {
    place: Place,
    previous_holder: Option<Place>,
    goal: usize,
}

/// An operation that has to come first, and the choices from which that follows.
struct Demand(Place, Vec<Choice>);

struct Search<'a> {
    problem: &'a Problem<'a>,
    /// The write that each read has returned.
    sources: FxHashMap<Place, Place>,
    readers: FxHashMap<Version, Vec<Place>>,
    order: Vec<Taken>,
    /// For each process, the positions of its operations in the order.
    positions: Vec<Vec<usize>>,
    /// The last write of each key.
    holders: Vec<Option<Place>>,
    /// Choices that cannot all be made, by each write that makes one of them.
    conflicts: FxHashMap<Place, Vec<Vec<Choice>>>,
    conflict_bytes: usize,
    /// The number of the next completion.
    goal: usize,
    work: usize,
}

impl<'a> Search<'a> {
    fn new(problem: &'a Problem<'a>, accesses: &Accesses) -> Self {
        let mut sources = FxHashMap::default();
        let mut readers = FxHashMap::<Version, Vec<Place>>::default();
        for key in accesses.keys() {
            for (read, name) in key.all.iter().filter_map(|access| Some((access.place, access.read?))) {
                let source = key.writers.get(&name).copied();
                sources.extend(source.map(|write| (read, write)));
                readers.entry((problem.item(read).key, source)).or_default().push(read);
            }
        }

        Self {
            problem,
            sources,
            readers,
            order: Vec::new(),
            positions: vec![Vec::new(); problem.sessions.len()],
            holders: vec![None; problem.keys.len()],
            conflicts: FxHashMap::default(),
            conflict_bytes: 0,
            goal: 0,
            work: 0,
        }
    }

    /// An operation that is not taken yet comes after all that are.
    fn position(&self, place: Place) -> usize {
        self.positions[place.session as usize].get(place.index as usize).copied().unwrap_or(usize::MAX)
    }

    fn is_left(&self, place: Place) -> bool {
        self.position(place) == usize::MAX
    }

    /// Fails with the choices behind a cycle of demands.
    fn take_with_demands(&mut self, goal: Place) -> Result<(), Vec<Choice>> {
        let mut path = vec![Demand(goal, Vec::new())];
        let mut depths = FxHashMap::default();

        while let Some(&Demand(place, _)) = path.last().filter(|_| self.is_left(goal)) {
            self.work += 1 + self.conflicts.get(&place).map_or(0, Vec::len);
            depths.insert(place, path.len());

            let Some(demand) = self.demand(place) else {
                self.take(place);
                path.pop();
                continue;
            };

            let cycle = depths.get(&demand.0);
            path.push(demand);
            if let Some(&depth) = cycle {
                return Err(distinct(path.drain(depth..).flat_map(|Demand(_, choices)| choices)));
            }
        }
        Ok(())
    }

    fn demand(&self, place: Place) -> Option<Demand> {
        let previous = place.index.checked_sub(1).map(|index| Place { index, ..place });
        let mut known = previous.into_iter().chain(self.sources.get(&place).copied());
        if let Some(first) = known.find(|first| self.is_left(*first)) {
            return Some(Demand(first, Vec::new()));
        }

        let item = Some(self.problem.item(place)).filter(|item| !item.is_pure)?;
        self.rival(place).or_else(|| {
            // The last read of a process demands its earlier ones.
            let holder = self.holders[item.key as usize];
            let read = self
                .readers
                .get(&(item.key, holder))?
                .iter()
                .rfind(|read| **read != place && self.is_left(**read))?;
            Some(Demand(*read, Vec::from_iter(holder.map(|holder| (holder, place)))))
        })
    }

    /// The write that has to precede this one, so that no conflict is repeated.
    fn rival(&self, write: Place) -> Option<Demand> {
        let would_hold = |&(first, second): &Choice| match first == write {
            true => self.is_left(second),
            false => self.position(first) < self.position(second),
        };
        let conflict = self.conflicts.get(&write)?.iter().find(|conflict| conflict.iter().all(would_hold))?;

        // Any of them would do. Only the earliest is tried, so an order can be missed.
        let (own, others): (Vec<Choice>, _) = conflict.iter().partition(|(first, _)| *first == write);
        let (_, rival) = own.into_iter().min_by_key(|(_, second)| self.problem.item(*second).call.start)?;
        Some(Demand(rival, others))
    }

    fn take(&mut self, place: Place) {
        let item = self.problem.item(place);
        let holder = &mut self.holders[item.key as usize];

        self.positions[place.session as usize].push(self.order.len());
        self.order.push(Taken { place, previous_holder: *holder, goal: self.goal });
        if !item.is_pure {
            *holder = Some(place);
        }
    }

    /// Remembers a conflict, and undoes the order back to its latest choice.
    fn avoid(&mut self, conflict: &[Choice]) {
        let mut latest = 0;
        for write in distinct(conflict.iter().map(|(first, _)| *first)) {
            self.conflicts.entry(write).or_default().push(conflict.to_vec());
            self.conflict_bytes += size_of_val(conflict) + 2 * size_of::<Vec<Choice>>() + ALLOCATION_BYTES;
            latest = latest.max(self.position(write));
        }

        for Taken { place, previous_holder, goal } in self.order.drain(latest..).rev() {
            self.positions[place.session as usize].pop();
            self.holders[self.problem.item(place).key as usize] = previous_holder;
            self.goal = goal;
        }
    }

    /// The number of completed operations in the order; `None` if the model rejects one.
    fn explained_results(&self) -> Option<usize> {
        let transitions =
            Transitions::new(self.problem.object, self.problem.len(), self.problem.sessions.len());
        let mut prefix = Prefix::initial(self.problem, &transitions);

        for Taken { place, .. } in &self.order {
            // The writes of an assumed initial state are done already.
            if place.index >= prefix.done[place.session as usize] {
                let item = self.problem.item(*place);
                let state = &mut prefix.states[item.key as usize];
                *state = transitions.next(*state, item.call.op)?;
                prefix.certain += usize::from(item.call.is_certain());
            }
        }
        Some(prefix.certain)
    }
}
