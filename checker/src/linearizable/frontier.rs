//! Breadth-first search: carries all possible configurations from one moment to a later one.
//!
//! The search in `search` is depth-first and backtracks, so it needs the whole history. This one advances all
//! configurations together, and keeps nothing of the time before the current moment but a *frontier*: for each
//! configuration its state and its obligation for every open operation. So 100,000 operations need less than 100 kB
//! (`stream/tests.rs`). The rules are those of [`Window`]. The algorithm is Lowe's just-in-time linearization as a
//! breadth-first search over an antichain of configurations.
//!
//! When a moment has too many configurations, or too many sequences lead to a return, only the best
//! configurations are kept and the frontier is no longer *complete*. A surviving configuration is still a
//! witness that the history is legal so far. When none survives from an incomplete frontier, the result is
//! unknown.

use history::Nanos;
use rustc_hash::FxHashMap;

use super::antichain::Antichain;
use super::bits::Bits;
use super::numbers::{Numbered, NumberedCall, State};
use super::problem::{Event, EventKind, Problem};
use super::successors::Successors;
use super::window::{Configuration, Masks, Window};

/// The maximum number of configurations after a return.
const MAX_CONFIGURATIONS: usize = 64;

/// The maximum number of configurations with the same state when that limit is exceeded.
const MAX_PER_STATE: usize = 4;

/// The maximum number of steps at a return before the frontier becomes incomplete.
const STEPS_PER_RETURN: u64 = 4_096;

/// Whether an open call has to take effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Obligation {
    /// It must take effect before it returns.
    Required,
    /// It may.
    Optional,
    /// It has taken effect.
    Linearized,
}

/// The possible configurations at a moment, independent of slots. Their states depend on the object, so the caller keeps them.
pub(super) struct Frontier {
    /// For every configuration and every open call, whether the call has to take effect.
    obligations: Vec<Vec<Obligation>>,
    /// Whether no other configuration is possible.
    pub is_complete: bool,
}

/// The states of the configurations at the new moment and the calls that are open there, or the call whose return no configuration
/// survives. Calls are given by number.
type Advanced = Result<(Vec<State>, Vec<usize>), usize>;

impl Frontier {
    /// A single configuration without open calls.
    pub(super) fn initial() -> Self {
        Self { obligations: vec![Vec::new()], is_complete: true }
    }

    /// Processes every event before a moment. The obligations belong to the first calls, which were open at the previous moment; all
    /// other calls begin later.
    pub(super) fn advance(
        &mut self,
        object: &dyn Numbered,
        calls: &[NumberedCall],
        states: &[State],
        until: Nanos,
    ) -> Advanced {
        let times = calls.iter().flat_map(|call| [call.start, call.end_or_never()]);
        let (problem, events) = (Problem::new(object, calls), times.filter(|time| *time < until).count());
        match problem.words() {
            1..=2 => BreadthSearch::<[u64; 2]>::new(&problem, self, states).run(events),
            3..=8 => BreadthSearch::<[u64; 8]>::new(&problem, self, states).run(events),
            _ => BreadthSearch::<Vec<u64>>::new(&problem, self, states).run(events),
        }
    }

    /// Whether a call has taken effect in some configuration.
    pub(super) fn has_linearized(&self, call: usize) -> bool {
        self.obligations.iter().any(|obligations| obligations.get(call) == Some(&Obligation::Linearized))
    }

    /// Removes the obligations of some open calls.
    pub(super) fn remove(&mut self, is_removed: &[bool]) {
        for obligations in &mut self.obligations {
            let mut is_removed = is_removed.iter();
            obligations.retain(|_| is_removed.next() == Some(&false));
        }
    }

    /// Adds open calls that have not taken effect in any configuration, and need not.
    pub(super) fn add_optional(&mut self, calls: usize) {
        self.obligations.iter_mut().for_each(|all| all.resize(all.len() + calls, Obligation::Optional));
    }

    pub(super) fn bytes(&self) -> usize {
        self.obligations.iter().map(|all| size_of_val(all) + size_of_val(&all[..])).sum()
    }
}

struct BreadthSearch<'a, B> {
    window: Window<'a, B>,
    configurations: Vec<Configuration<B>>,
    frontier: &'a mut Frontier,
    successors: Successors<B>,
}

impl<'a, B: Bits> BreadthSearch<'a, B> {
    fn new(problem: &'a Problem<'a>, frontier: &'a mut Frontier, states: &[State]) -> Self {
        let mut window = Window::<B>::new(problem);
        let carried = frontier.obligations[0].len();
        // Calls that were open at the previous moment come first.
        let places = &problem.events[..carried];
        let configuration = |(state, obligations): (&State, &Vec<Obligation>)| {
            let mut configuration = window.start(*state);
            let masks = &mut configuration.masks;
            for event in places {
                match (event.kind, obligations[event.call as usize]) {
                    (EventKind::Pending, Obligation::Linearized) => {
                        masks.linearized.count_up(problem.slot_words(), event.place);
                    }
                    (EventKind::Pending, _) | (_, Obligation::Required) => {}
                    (_, Obligation::Linearized) => masks.linearized.add(event.place),
                    (_, Obligation::Optional) => masks.optional.add(event.place),
                }
            }
            configuration
        };
        let configurations = states.iter().zip(&frontier.obligations).map(configuration).collect();
        window.move_to(carried);
        Self { window, configurations, frontier, successors: Successors::default() }
    }

    /// Processes the events before the one with the index `until`.
    fn run(mut self, until: usize) -> Advanced {
        while let Some(event) = self.window.event().filter(|_| self.window.at < until) {
            if event.is_return() {
                self.process_return(event);
            } else {
                self.window.advance();
                self.configurations.iter_mut().for_each(|one| self.window.open_in(event, one));
            }
            if self.configurations.is_empty() {
                return Err(event.call as usize);
            }
        }
        Ok(self.stop())
    }

    /// Replaces the configurations by all those in which the operation has returned.
    fn process_return(&mut self, event: Event) {
        self.successors.begin();
        let is_waiting = |one: &mut Configuration<B>| !one.masks.linearized.has(event.place);
        for configuration in self.configurations.extract_if(.., is_waiting) {
            self.successors.add_source(&self.window, event.place, configuration);
        }
        let mut steps = 0;
        while self.successors.has_frontier() && steps < STEPS_PER_RETURN {
            self.successors.lengthen();
            while let Some(configuration) = self.successors.next_source() {
                if steps >= STEPS_PER_RETURN {
                    self.frontier.is_complete = false;
                    break;
                }
                steps += 1 + self.successors.step_from(&self.window, event.place, &configuration);
            }
        }
        self.frontier.is_complete &= !self.successors.has_frontier();
        self.window.advance();
        self.configurations.append(&mut self.successors.survivors);
        self.configurations.iter_mut().for_each(|survivor| survivor.masks.forget(event.place));
        self.keep_best();
    }

    /// Keeps the configurations that no other one dominates, within the limits.
    fn keep_best(&mut self) {
        let configurations = &mut self.configurations;
        configurations.sort_by_cached_key(|configuration| self.window.cost(configuration));
        let mut visited: Antichain<B> = Antichain::default();
        configurations.retain(|one| visited.insert(&self.window, one));
        if configurations.len() > MAX_CONFIGURATIONS {
            let mut per_state: FxHashMap<State, usize> = FxHashMap::default();
            configurations.retain(|one| {
                let per_state = per_state.entry(one.state).or_insert(0);
                *per_state += 1;
                *per_state <= MAX_PER_STATE
            });
            configurations.truncate(MAX_CONFIGURATIONS);
            self.frontier.is_complete = false;
        }
    }

    /// Makes the frontier that of the moment that was reached.
    fn stop(self) -> (Vec<State>, Vec<usize>) {
        let (problem, at) = (self.window.problem, self.window.at);
        let is_open = |event: &&Event| {
            !event.is_return() && problem.operations[event.call as usize].returns as usize >= at
        };
        let places: Vec<Event> = problem.events[..at].iter().filter(is_open).copied().collect();
        let all = Vec::from_iter(self.configurations.iter().map(|one| self.obligations(&places, &one.masks)));
        // Calls that took effect in every configuration need no obligation.
        let is_settled = |at: usize| all.iter().all(|obligations| obligations[at] == Obligation::Linearized);
        let is_settled: Vec<bool> = (0..places.len()).map(is_settled).collect();
        self.frontier.obligations = all;
        self.frontier.remove(&is_settled);
        let open = (0..places.len()).filter(|at| !is_settled[*at]).map(|at| places[at].call as usize);
        (self.configurations.iter().map(|one| one.state).collect(), open.collect())
    }

    /// The obligations of a configuration. Of equivalent pending operations, the first ones are counted as
    /// linearized.
    fn obligations(&self, places: &[Event], masks: &Masks<B>) -> Vec<Obligation> {
        let counters = 0..self.window.problem.counters.len() as u32;
        let mut linearized: Vec<u16> = counters.map(|at| self.window.linearized_count(masks, at)).collect();
        let obligation = |event: &Event| match event.kind {
            EventKind::Pending if linearized[event.place as usize] > 0 => {
                linearized[event.place as usize] -= 1;
                Obligation::Linearized
            }
            EventKind::Pending => Obligation::Optional,
            _ if masks.linearized.has(event.place) => Obligation::Linearized,
            _ if masks.optional.has(event.place) => Obligation::Optional,
            _ => Obligation::Required,
        };
        places.iter().map(obligation).collect()
    }
}
