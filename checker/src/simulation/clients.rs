//! Clients in simulated time: when operations are invoked, take effect and return, and which results are falsified.
//!
//! Guarantees: timestamps strictly grow, so equal ones never make events concurrent; an operation takes effect after its
//! invocation, and before its return unless its outcome is unknown; a client has one open operation at a time, and continues as a
//! new process after an unknown outcome.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use history::{Event, EventKind, Nanos, Process};
use serde_json::Value;

use super::{Random, Simulation, Summary, UNIT_NS, Violation};

const SHORTEST_NS: u64 = UNIT_NS / 5;
/// The difference to the longest one.
const SPREAD_NS: u64 = UNIT_NS * 8 / 5;
/// The latest effect of an operation of unknown outcome, in durations after its invocation.
const LATE_DURATIONS: u64 = 4;
/// The resolution of the share of unknown outcomes.
const SHARES: u64 = 1 << 30;
/// Violations that are so much earlier than usual are at the beginning.
pub(super) const EARLIEST: u64 = 2;
/// A violation may be postponed by this part of the history to find one that is less obvious.
const PATIENCE_PART: u64 = 50;

/// When an operation takes effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    /// Before it returns.
    Certain,
    /// Before or after its client gave up; the outcome is unknown to the client.
    Late,
    /// Never; the outcome is unknown to the client.
    Never,
}

/// The next invocation of a client.
pub(super) struct Turn {
    /// The number of the client, from 0. It stays the same when the client continues as a new process.
    pub client: usize,
    pub key: u64,
    /// The number of earlier invocations, for unique values.
    pub serial: u64,
    pub effect: Effect,
}

/// A false result and a description of the violation.
pub(super) type Falsified = (Value, &'static str);

/// Sequential objects with many keys.
pub(super) trait Model {
    type Call;

    /// The operation that a client invokes next.
    fn invoke(&mut self, turn: Turn, random: &mut Random) -> Self::Call;

    /// The function, the key if there is one for the whole operation, and the argument.
    fn describe(&self, call: &Self::Call) -> (&'static str, Option<String>, Value);

    /// Applies an operation; returns its result, or nothing if it was refused.
    fn take_effect(&mut self, call: &Self::Call, random: &mut Random) -> Option<Value>;

    /// A result that this operation certainly cannot have, if one is known. `times` are those of its invocation and its return;
    /// `obvious` permits one that checkers recognize easily.
    fn falsify(
        &self,
        call: &Self::Call,
        result: &Value,
        times: (u64, u64),
        obvious: bool,
    ) -> Option<Falsified>;

    /// An operation returned a true result.
    fn returned(&mut self, call: &Self::Call, result: &Value, times: (u64, u64));
}

/// An operation that has not returned or not taken effect.
struct Open<C> {
    client: usize,
    invocation: Event,
    effect: Effect,
    call: C,
    /// Its result, once it took effect.
    result: Option<Value>,
}

/// What happens at a point in time.
enum Step<C> {
    Invoke { client: usize },
    TakeEffect(Rc<RefCell<Open<C>>>),
    Complete(Rc<RefCell<Open<C>>>),
}

pub(super) struct Clients<'a, M: Model> {
    simulation: &'a Simulation,
    think_time: Nanos,
    model: M,
    random: Random,
    /// The future steps by time. The number keeps simultaneous steps in the order in which they were planned.
    agenda: BTreeMap<(u64, u64), Step<M::Call>>,
    planned: u64,
    /// The process that each client is.
    processes: Vec<Process>,
    next_process: u32,
    /// The remaining positions of violations: numbers of invocations, ascending.
    positions: VecDeque<u64>,
    summary: Summary,
}

impl<'a, M: Model> Clients<'a, M> {
    /// Clients whose violations are `earlier` than usual, by that many parts of [`EARLIEST`].
    pub(super) fn new(simulation: &'a Simulation, think_time: Nanos, model: M, earlier: u64) -> Self {
        Self {
            simulation,
            think_time,
            model,
            random: Random::new(simulation.seed),
            agenda: BTreeMap::new(),
            planned: 0,
            processes: (0..simulation.concurrency).map(Process).collect(),
            next_process: simulation.concurrency,
            positions: positions(simulation).map(|at| at * (EARLIEST - earlier) / EARLIEST).collect(),
            summary: Summary::default(),
        }
    }

    /// Starts all clients, and runs until all operations have returned.
    pub(super) fn run<E>(mut self, sink: &mut impl FnMut(Event) -> Result<(), E>) -> Result<Summary, E> {
        for client in 0..self.processes.len() {
            self.plan(0, Step::Invoke { client });
        }
        while let Some(((time, _), step)) = self.agenda.pop_first() {
            match step {
                Step::Invoke { .. } if self.summary.operations == self.simulation.operations => {}
                Step::Invoke { client } => sink(self.invoke(client, time))?,
                Step::TakeEffect(open) => {
                    let open = &mut *open.borrow_mut();
                    open.result = self.model.take_effect(&open.call, &mut self.random);
                }
                Step::Complete(open) => sink(self.complete(&open.borrow(), time))?,
            }
        }
        Ok(self.summary)
    }

    fn plan(&mut self, time: u64, step: Step<M::Call>) {
        self.planned += 1;
        self.agenda.insert((time, self.planned), step);
    }

    fn invoke(&mut self, client: usize, time: u64) -> Event {
        let (index, now) = self.stamp(time);
        let (key, effect) = (self.random.below(self.simulation.keys), self.draw_effect());
        let turn = Turn { client, key, serial: self.summary.operations, effect };
        let call = self.model.invoke(turn, &mut self.random);
        self.summary.operations += 1;
        self.summary.unknown += u64::from(effect != Effect::Certain);
        let (function, key, value) = self.model.describe(&call);
        let (f, process) = (function.to_owned(), self.processes[client]);
        let invocation = Event { index, time: now, process, f, key, value, ..Event::default() };
        let open = Open { client, invocation: invocation.clone(), effect, call, result: None };
        self.plan_operation(Rc::new(RefCell::new(open)), time, effect);
        invocation
    }

    fn draw_effect(&mut self) -> Effect {
        let share = self.random.below(SHARES) as f64 / SHARES as f64;
        match self.random.below(2) {
            _ if share * 100.0 >= self.simulation.unknown_percent => Effect::Certain,
            0 => Effect::Never,
            _ => Effect::Late,
        }
    }

    fn plan_operation(&mut self, open: Rc<RefCell<Open<M::Call>>>, time: u64, effect: Effect) {
        let duration = SHORTEST_NS + self.random.below(SPREAD_NS + 1);
        let latest = if effect == Effect::Late { LATE_DURATIONS * duration } else { duration };
        let delay = self.random.below(latest + 1);
        if effect != Effect::Never {
            self.plan(time + delay, Step::TakeEffect(Rc::clone(&open)));
        }
        self.plan(time + duration, Step::Complete(open));
    }

    fn complete(&mut self, open: &Open<M::Call>, time: u64) -> Event {
        let (index, now) = self.stamp(time);
        let (kind, value) = match &open.result {
            _ if open.effect != Effect::Certain => {
                self.processes[open.client] = Process(self.next_process);
                self.next_process += 1;
                (EventKind::Info, Value::Null)
            }
            Some(result) => (EventKind::Ok, self.recorded(open, result, now)),
            None => (EventKind::Fail, Value::Null),
        };
        let pause = self.random.below(2 * self.think_time.0 + 1);
        self.plan(time + pause, Step::Invoke { client: open.client });
        Event { index, time: now, kind, value, ..open.invocation.clone() }
    }

    /// The true result, or a false one where a violation is wanted.
    fn recorded(&mut self, open: &Open<M::Call>, result: &Value, now: Nanos) -> Value {
        let times = (open.invocation.time.0, now.0);
        let (invoked, patience) = (self.summary.operations, self.simulation.operations / PATIENCE_PART);
        let due = self.positions.front().filter(|at| invoked >= **at);
        let falsified =
            due.and_then(|at| self.model.falsify(&open.call, result, times, invoked >= at + patience));
        let Some((falsified, what)) = falsified else {
            self.model.returned(&open.call, result, times);
            return result.clone();
        };
        self.positions.pop_front();
        self.summary.violations.push(Violation { operation: open.invocation.index, what });
        falsified
    }

    /// The index and the timestamp of an event: the time, or the next unused timestamp after it.
    fn stamp(&mut self, time: u64) -> (u64, Nanos) {
        self.summary.span = Nanos(time.max(self.summary.span.0 + 1));
        self.summary.events += 1;
        (self.summary.events - 1, self.summary.span)
    }
}

/// The positions of violations: the middles of equal parts of the last 80 % of the history. A single one is at 60 %.
fn positions(simulation: &Simulation) -> impl Iterator<Item = u64> {
    let (operations, parts) = (simulation.operations, u64::from(simulation.violations));
    (0..parts).map(move |part| operations * (2 * parts + 8 * part + 4) / (10 * parts))
}
