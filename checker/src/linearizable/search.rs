//! The search: is there an order of the operations that explains every result?
//!
//! It is depth-first over configurations of *open* operations (see [`Window`]) and just in time: an operation
//! takes effect only when a return requires it, in a sequence that ends with the returning operation (Lowe,
//! *Testing for Linearizability*). At every return, sequences are tried by length, longer ones only after all
//! continuations of the shorter ones have failed. Per return, configurations that a visited one dominates are
//! not visited again.
//!
//! The search is iterative, so a long history cannot overflow the call stack. It is deterministic and stops
//! within a few dozen steps of any limit. It does not record the order that it found: a valid history needs no
//! proof, and for an illegal one [`Answer::Illegal`] names the first return that no configuration survives.

use super::antichain::{Antichain, projected_bytes};
use super::bits::Bits;
use super::numbers::{Numbered, NumberedCall, State};
use super::problem::{Event, Problem};
use super::successors::Successors;
use super::window::{Candidate, Configuration, Window};
use crate::meter::{Limit, Meter};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Answer {
    /// Some order explains every result.
    Legal,
    /// No order does, not even for the history up to and including the return of this call.
    Illegal { call: usize },
}

/// Steps between two checks of time and memory; the memory estimate includes as many steps.
const STEPS_PER_CHECK: u64 = 64;

/// Steps for one check whether calls are illegal from a state. A check that exceeds them counts as legal.
const STEPS_PER_START: u64 = 2_000_000;

/// The call whose return no configuration survives, when no order explains the calls from any of the states; `None` also when a
/// search exceeds its steps. No search begins after the meter has counted `last_step`.
pub(super) fn failing_from(
    object: &dyn Numbered,
    calls: &[NumberedCall],
    starts: &[State],
    last_step: u64,
    meter: &mut Meter,
) -> Result<Option<usize>, Limit> {
    let mut failing = None;
    for start in starts {
        if meter.steps() > last_step {
            return Err(Limit::Steps);
        }
        let simple = object.simplified(calls, *start);
        match judge(object, &simple, *start, STEPS_PER_START, meter) {
            Ok(Answer::Illegal { call }) => {
                failing = failing.max(Some((simple[call].end(), simple[call].position)))
            }
            Ok(Answer::Legal) | Err(Limit::Steps) => return Ok(None),
            Err(limit) => return Err(limit),
        }
    }
    Ok(failing.and_then(|(_, position)| calls.iter().position(|call| call.position == position)))
}

/// Searches some calls with at most `steps` steps.
pub(super) fn judge(
    object: &dyn Numbered,
    calls: &[NumberedCall],
    start: State,
    steps: u64,
    meter: &mut Meter,
) -> Result<Answer, Limit> {
    meter.check_time()?;
    let states = object.states();
    let answer = search(&Problem::new(object, calls), start, steps, meter);
    object.forget_states(states);
    answer
}

pub(super) fn search(
    problem: &Problem<'_>,
    start: State,
    steps: u64,
    meter: &mut Meter,
) -> Result<Answer, Limit> {
    attempt(problem, start, steps, meter).answer
}

pub(super) struct Attempt {
    pub(super) answer: Result<Answer, Limit>,
    /// The call of the latest event that was reached. A search that meets a violation stays there, however many steps it has.
    pub(super) furthest: Option<usize>,
}

/// Searches with the narrowest sets of slots that fit the history. There are few widths, because the search is
/// compiled once for each width.
pub(super) fn attempt(problem: &Problem<'_>, start: State, steps: u64, meter: &mut Meter) -> Attempt {
    match problem.words() {
        1..=2 => Search::<[u64; 2]>::new(problem, start, steps, meter).run(),
        3..=8 => Search::<[u64; 8]>::new(problem, start, steps, meter).run(),
        _ => Search::<Vec<u64>>::new(problem, start, steps, meter).run(),
    }
}

/// A point for backtracking: a configuration before an event, and the length of the sequences to try there.
struct Branch<B> {
    at: usize,
    configuration: Configuration<B>,
    reach: u32,
}

struct Search<'a, B> {
    window: Window<'a, B>,
    branches: Vec<Branch<B>>,
    visited: Antichain<B>,
    successors: Successors<B>,
    spent: SearchCost<'a>,
    /// The latest event that was reached.
    furthest: usize,
}

struct SearchCost<'a> {
    meter: &'a mut Meter,
    steps: u64,
    /// The steps that the meter has already counted.
    counted: u64,
    next_check: u64,
    limit: u64,
}

impl<'a, B: Bits> Search<'a, B> {
    fn new(problem: &'a Problem<'a>, start: State, limit: u64, meter: &'a mut Meter) -> Self {
        let window = Window::new(problem);
        let branches = vec![Branch { at: 0, configuration: window.start(start), reach: 1 }];
        let visited = Antichain::with_capacity(problem.events.len() / 2);
        let spent = SearchCost { meter, steps: 0, counted: 0, next_check: 0, limit };
        Self { window, branches, visited, successors: Successors::default(), spent, furthest: 0 }
    }

    fn run(mut self) -> Attempt {
        let answer = self.decide();
        self.count_steps();
        let furthest = self.window.problem.events.get(self.furthest).map(|event| event.call as usize);
        Attempt { answer, furthest }
    }

    fn decide(&mut self) -> Result<Answer, Limit> {
        self.check_limits()?;
        while let Some(branch) = self.branches.pop() {
            self.window.move_to(branch.at);
            let mut place = Some((branch.configuration, branch.reach));
            while let Some((mut configuration, reach)) = place {
                let Some(event) = self.walk(&mut configuration)? else {
                    return Ok(Answer::Legal);
                };
                self.furthest = self.furthest.max(self.window.at);
                place = self.process_return(event, configuration, reach)?.map(|next| (next, 1));
            }
        }
        let event = self.window.problem.events[self.furthest];
        Ok(Answer::Illegal { call: event.call as usize })
    }

    /// Processes calls, and returns of linearized operations, up to a return whose operation has not taken
    /// effect.
    fn walk(&mut self, configuration: &mut Configuration<B>) -> Result<Option<Event>, Limit> {
        while let Some(event) = self.window.event() {
            self.spend_step()?;
            if !event.is_return() {
                self.window.advance();
                self.window.open_in(event, configuration);
            } else if configuration.masks.linearized.has(event.place) {
                self.window.advance();
                configuration.masks.forget(event.place);
            } else {
                return Ok(Some(event));
            }
        }
        Ok(None)
    }

    /// Linearizes operations until the returning one has taken effect; continues with the best configuration
    /// and keeps the others for backtracking. `None` when there is none.
    fn process_return(
        &mut self,
        event: Event,
        configuration: Configuration<B>,
        reach: u32,
    ) -> Result<Option<Configuration<B>>, Limit> {
        // Without a choice there are no sequences to compare.
        let returning = Candidate::Slot(event.place);
        let is_required = !configuration.masks.optional.has(event.place);
        if is_required && self.window.candidates(&configuration).eq([returning]) {
            self.spent.steps += 2;
            let Some(mut next) = self.window.linearize(&configuration, returning) else { return Ok(None) };

            self.window.advance();
            next.masks.forget(event.place);
            return Ok(self.visited.insert(&self.window, &next).then_some(next));
        }

        if self.extend(event.place, &configuration, reach)? {
            self.branches.push(Branch { at: self.window.at, configuration, reach: reach + 1 });
        }
        self.window.advance();
        let survivors = &mut self.successors.survivors;
        survivors.iter_mut().for_each(|survivor| survivor.masks.forget(event.place));
        survivors.sort_by_cached_key(|survivor| self.window.cost(survivor));
        survivors.retain(|survivor| self.visited.insert(&self.window, survivor));
        let mut rest = survivors.drain(..);
        let best = rest.next();
        let at = self.window.at;
        self.branches.extend(rest.rev().map(|configuration| Branch { at, configuration, reach: 1 }));
        Ok(best)
    }

    /// Finds the configurations in which the operation in `target` may return, by sequences of up to `reach`
    /// operations. `true` when there are longer sequences.
    ///
    /// Of a remote object, the last operation of the longest ones is the returning one: the others are needed only if that fails.
    fn extend(&mut self, target: u32, from: &Configuration<B>, reach: u32) -> Result<bool, Limit> {
        self.successors.begin();
        self.successors.add_source(&self.window, target, from.clone());
        let is_remote = self.window.problem.is_remote;
        let mut goes_on = false;
        for length in 1..=reach {
            self.successors.lengthen();
            while let Some(configuration) = self.successors.next_source() {
                self.spend_step()?;
                if is_remote && length == reach {
                    goes_on |= self.successors.end_with(&self.window, target, &configuration);
                } else {
                    self.spent.steps += self.successors.step_from(&self.window, target, &configuration);
                }
            }
        }
        Ok(goes_on || self.successors.has_frontier())
    }

    fn spend_step(&mut self) -> Result<(), Limit> {
        self.spent.steps += 1;
        if self.spent.steps < self.spent.next_check {
            return Ok(());
        }
        self.spent.steps += self.visited.take_compared();
        self.spent.next_check = self.spent.steps + STEPS_PER_CHECK;
        self.check_limits()
    }

    fn check_limits(&mut self) -> Result<(), Limit> {
        if self.spent.steps > self.spent.limit {
            return Err(Limit::Steps);
        }
        self.count_steps();
        self.spent.meter.check(self.projected_bytes())
    }

    /// Reports the steps since the last report to the meter.
    fn count_steps(&mut self) {
        self.spent.meter.count_steps(self.spent.steps - self.spent.counted);
        self.spent.counted = self.spent.steps;
    }

    fn projected_bytes(&self) -> u64 {
        let heap = B::heap_bytes(self.window.problem.words());
        let more = STEPS_PER_CHECK as usize + self.window.problem.slots + self.successors.survivors.len();
        let branches = projected_bytes::<Branch<B>>(self.branches.len(), self.branches.capacity(), more);
        let sets = self.visited.projected_bytes(more, heap) + self.successors.projected_bytes(more, heap);
        let problem = self.window.problem.projected_bytes(more);
        problem + branches + (2 * heap * (self.branches.len() + more)) as u64 + sets
    }
}
