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
//! unknown ([`Advanced::TooHard`]).

use history::Nanos;
use rustc_hash::FxHashMap;

use super::antichain::Antichain;
use super::bits::{Bits, read_counter};
use super::numbers::{NumberedCall, Numbers, State};
use super::object::{CallOf, Object};
use super::problem::{Event, EventKind, Problem};
use super::successors::Successors;
use super::window::{Configuration, Window};

/// The maximum number of configurations after a return.
const MAX_CONFIGURATIONS: usize = 64;

/// The maximum number of configurations with the same state when that limit is exceeded.
const MAX_PER_STATE: usize = 4;

/// The maximum number of steps at a return before the frontier becomes incomplete.
const STEPS_PER_RETURN: u64 = 4_096;

/// A configuration between two moments, independent of slots.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct FrontierConfiguration<S> {
    pub state: S,
    /// For every open call, whether it has to take effect.
    pub obligations: Vec<Obligation>,
}

/// Whether an open call has to take effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Obligation {
    /// It must take effect before it returns.
    Required,
    /// It may.
    Optional,
    /// It has taken effect.
    Linearized,
}

/// The possible configurations at a moment.
#[derive(Debug, Clone)]
pub(super) struct Frontier<S> {
    pub configurations: Vec<FrontierConfiguration<S>>,
    /// Whether no other configuration is possible.
    pub is_complete: bool,
}

pub(super) enum Advanced<S> {
    /// The frontier at the new moment. Its obligations belong to these open calls, by number.
    Reached { frontier: Frontier<S>, open: Vec<usize> },
    /// No configuration survives the return of this call, so the history is illegal.
    Illegal { call: usize },
    /// The frontier was incomplete and no configuration survived, so the result is unknown.
    TooHard,
}

/// Processes every event before a moment. The obligations of the frontier belong to the first calls, which were open at
/// the previous moment; all other calls begin later.
pub(super) fn advance<O: Object>(
    object: &O,
    calls: &[CallOf<O>],
    frontier: &Frontier<O::State>,
    until: Nanos,
) -> Advanced<O::State> {
    let numbers = Numbers::new(object);
    let frontier = frontier.map(|state| numbers.state(state.clone()));
    let calls = numbers.calls(calls.to_vec());
    match advance_numbers(&Problem::new(&numbers, &calls), &frontier, until_event(&calls, until)) {
        Advanced::Reached { frontier, open } => {
            Advanced::Reached { frontier: frontier.map(|state| numbers.typed_state(*state)), open }
        }
        Advanced::Illegal { call } => Advanced::Illegal { call },
        Advanced::TooHard => Advanced::TooHard,
    }
}

/// The number of events before a moment.
fn until_event(calls: &[NumberedCall], until: Nanos) -> usize {
    let starts = calls.iter().filter(|call| call.start < until).count();
    starts + calls.iter().filter(|call| call.end_or_never() < until).count()
}

fn advance_numbers(problem: &Problem<'_>, frontier: &Frontier<State>, until: usize) -> Advanced<State> {
    match problem.words() {
        1..=2 => BreadthSearch::<[u64; 2]>::new(problem, frontier).run(until),
        3..=8 => BreadthSearch::<[u64; 8]>::new(problem, frontier).run(until),
        _ => BreadthSearch::<Vec<u64>>::new(problem, frontier).run(until),
    }
}

struct BreadthSearch<'a, B> {
    window: Window<'a, B>,
    configurations: Vec<Configuration<B>>,
    is_complete: bool,
    successors: Successors<B>,
}

impl<'a, B: Bits> BreadthSearch<'a, B> {
    fn new(problem: &'a Problem<'a>, frontier: &Frontier<State>) -> Self {
        let mut window = Window::<B>::new(problem);
        let carried = frontier.configurations.first().map_or(0, |saved| saved.obligations.len());
        // Calls that were open at the previous moment come first.
        let places = &problem.events[..carried];
        let configuration = |saved: &FrontierConfiguration<State>| {
            let mut configuration = window.start(saved.state);
            let masks = &mut configuration.masks;
            for event in places {
                match (event.kind, saved.obligations[event.call as usize]) {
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
        let configurations = frontier.configurations.iter().map(configuration).collect();
        window.move_to(carried);
        Self { window, configurations, is_complete: frontier.is_complete, successors: Successors::default() }
    }

    /// Processes the events before the one with the index `until`.
    fn run(mut self, until: usize) -> Advanced<State> {
        while let Some(event) = self.window.event().filter(|_| self.window.at < until) {
            if event.is_return() {
                self.process_return(event);
            } else {
                self.window.advance();
                self.configurations.iter_mut().for_each(|one| self.window.open_in(event, one));
            }
            if self.configurations.is_empty() {
                let call = event.call as usize;
                return if self.is_complete { Advanced::Illegal { call } } else { Advanced::TooHard };
            }
        }
        self.stop()
    }

    /// Replaces the configurations by all those in which the operation has returned.
    fn process_return(&mut self, event: Event) {
        self.successors.begin();
        let (done, waiting): (Vec<_>, Vec<_>) = self
            .configurations
            .drain(..)
            .partition(|configuration| configuration.masks.linearized.has(event.place));
        for configuration in waiting {
            self.successors.add_source(&self.window, event.place, configuration);
        }
        let mut steps = 0;
        while self.successors.has_frontier() {
            self.successors.lengthen();
            while let Some(configuration) = self.successors.next_source() {
                if steps >= STEPS_PER_RETURN {
                    self.is_complete = false;
                    break;
                }
                steps += 1 + self.successors.step_from(&self.window, event.place, &configuration);
            }
            if steps >= STEPS_PER_RETURN {
                self.is_complete &= !self.successors.has_frontier();
                break;
            }
        }
        self.window.advance();
        let mut survivors = done;
        survivors.append(&mut self.successors.survivors);
        survivors.iter_mut().for_each(|survivor| survivor.masks.forget(event.place));
        self.configurations = self.best(survivors);
    }

    /// The configurations that no other one dominates, within the limits.
    fn best(&mut self, mut configurations: Vec<Configuration<B>>) -> Vec<Configuration<B>> {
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
            self.is_complete = false;
        }
        configurations
    }

    /// The frontier at the moment that was reached.
    fn stop(&self) -> Advanced<State> {
        let (problem, at) = (self.window.problem, self.window.at);
        let is_open = |event: &&Event| {
            !event.is_return() && problem.operations[event.call as usize].returns as usize >= at
        };
        let mut places: Vec<Event> = problem.events[..at].iter().filter(is_open).copied().collect();
        let mut obligations: Vec<Vec<Obligation>> =
            self.configurations.iter().map(|one| obligations(problem, &places, one)).collect();
        // Calls that took effect in every configuration need no obligation.
        let is_settled: Vec<bool> = (0..places.len())
            .map(|at| obligations.iter().all(|obligations| obligations[at] == Obligation::Linearized))
            .collect();
        keep_unsettled(&mut places, &is_settled);
        obligations.iter_mut().for_each(|obligations| keep_unsettled(obligations, &is_settled));
        let configurations = self.configurations.iter().zip(obligations);
        let configurations = configurations
            .map(|(one, obligations)| FrontierConfiguration { state: one.state, obligations })
            .collect();
        let open = places.iter().map(|event| event.call as usize).collect();
        Advanced::Reached { frontier: Frontier { configurations, is_complete: self.is_complete }, open }
    }
}

/// The obligations of a configuration. Of equivalent pending operations, the first ones are counted as
/// linearized.
fn obligations<B: Bits>(
    problem: &Problem<'_>,
    places: &[Event],
    configuration: &Configuration<B>,
) -> Vec<Obligation> {
    let masks = &configuration.masks;
    let counter_word = |counter| masks.linearized.word(B::counter_word(problem.slot_words(), counter));
    let mut linearized: Vec<u16> = (0..problem.counters.len() as u32)
        .map(|counter| read_counter(counter_word(counter), counter))
        .collect();
    let mut obligation = |event: &Event| match event.kind {
        EventKind::Pending if linearized[event.place as usize] > 0 => {
            linearized[event.place as usize] -= 1;
            Obligation::Linearized
        }
        EventKind::Pending => Obligation::Optional,
        _ if masks.linearized.has(event.place) => Obligation::Linearized,
        _ if masks.optional.has(event.place) => Obligation::Optional,
        _ => Obligation::Required,
    };
    places.iter().map(&mut obligation).collect()
}

fn keep_unsettled<T>(list: &mut Vec<T>, is_settled: &[bool]) {
    let mut is_settled = is_settled.iter();
    list.retain(|_| is_settled.next() == Some(&false));
}

impl<S> Frontier<S> {
    /// A single configuration without open calls.
    pub(super) fn starting_with(state: S) -> Self {
        Self {
            configurations: vec![FrontierConfiguration { state, obligations: Vec::new() }],
            is_complete: true,
        }
    }

    /// The same frontier with other states.
    fn map<T>(&self, mut translate: impl FnMut(&S) -> T) -> Frontier<T> {
        let translate = |one: &FrontierConfiguration<S>| FrontierConfiguration {
            state: translate(&one.state),
            obligations: one.obligations.clone(),
        };
        let configurations = self.configurations.iter().map(translate).collect();
        Frontier { configurations, is_complete: self.is_complete }
    }
}
