//! Short histories of simulated objects for the tests of this crate, which can be shrunk. They are valid by construction, and use
//! every function of a model.
//!
//! A client invokes an operation in its first step, which takes effect in the second step and returns in the third. An
//! operation that its client abandons has an unknown outcome, and may take effect later. Tests draw the steps, or let
//! [`long`] draw them; [`corrupt`] makes most histories invalid.

use history::{Nanos, Operation, Outcome};
use proptest::prelude::*;
use serde_json::{Value, json};

use super::Random;
use crate::Spec;
use crate::plain::{empty, take_effect};
use crate::rows::{Rows, operation};

/// The first of the values that only one operation has.
const FIRST_UNIQUE: u64 = 10;

/// Clients with a roll below this abandon their operation.
const ABANDON: u8 = 40;

/// Which function is invoked, and two numbers for its argument.
pub(crate) type Draw = (u8, u8, u8);

/// One step of a client. The client after the last one lets an abandoned operation take effect.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Step {
    pub(crate) client: usize,
    pub(crate) draw: Draw,
    pub(crate) roll: u8,
}

#[derive(Clone, Copy)]
enum Stage {
    /// The next invocation is not before this time: it is later than the last return of the process.
    Idle(u64),
    Invoked(usize),
    Effected(usize),
}

/// An object and its clients.
pub(crate) struct StepSimulation {
    spec: Spec,
    pub(crate) state: Value,
    pub(crate) rows: Rows,
    stages: Vec<Stage>,
    processes: Vec<u32>,
    /// Abandoned operations that have not taken effect.
    pending: Vec<usize>,
    now: u64,
}

impl StepSimulation {
    pub(crate) fn new(spec: Spec, clients: usize) -> Self {
        Self {
            spec,
            state: empty(spec),
            rows: Rows::default(),
            stages: vec![Stage::Idle(0); clients],
            processes: (0..clients as u32).collect(),
            pending: Vec::new(),
            now: 0,
        }
    }

    pub(crate) fn step(&mut self, Step { client, draw, roll }: Step) {
        self.now += u64::from(roll % 3);
        let Some(stage) = self.stages.get(client).copied() else {
            if let Some(at) = self.pending.pop() {
                self.take_effect(at, roll);
            }
            return;
        };
        self.stages[client] = match stage {
            Stage::Idle(earliest) => {
                self.now = self.now.max(earliest);
                self.invoke(client, draw)
            }
            Stage::Invoked(at) if roll < ABANDON => self.abandon(client, Some(at)),
            Stage::Invoked(at) => {
                self.take_effect(at, roll);
                Stage::Effected(at)
            }
            Stage::Effected(_) if roll < ABANDON => self.abandon(client, None),
            Stage::Effected(at) => {
                let row = &mut self.rows.operations[at];
                (row.ret, row.outcome) = (Some(Nanos(self.now)), Outcome::Ok);
                Stage::Idle(self.now + 1)
            }
        };
    }

    fn invoke(&mut self, client: usize, draw: Draw) -> Stage {
        let at = self.rows.operations.len();
        let (f, input) = invocation(self.spec, draw, at, &self.state);
        let row = operation(at as u64, self.processes[client], f, input);
        self.rows.operations.push(Operation { call: Nanos(self.now), ..row });
        Stage::Invoked(at)
    }

    fn abandon(&mut self, client: usize, pending: Option<usize>) -> Stage {
        self.pending.extend(pending);
        self.processes[client] += self.processes.len() as u32;
        Stage::Idle(self.now)
    }

    fn take_effect(&mut self, at: usize, roll: u8) {
        let row = &mut self.rows.operations[at];
        row.output = take_effect(self.spec, &row.f, &row.input, &mut self.state, roll.into());
    }

    /// Completes all open operations.
    pub(crate) fn complete(&mut self) {
        for client in 0..self.stages.len() {
            while !matches!(self.stages[client], Stage::Idle(_)) {
                self.step(Step { client, draw: (0, 0, 0), roll: u8::MAX });
            }
        }
    }

    /// The history. Open operations have an unknown outcome.
    pub(crate) fn finish(mut self) -> Rows {
        let unknown = self.rows.operations.iter_mut().filter(|row| row.outcome == Outcome::Info);
        unknown.for_each(|row| row.output = Value::Null);
        self.rows
    }
}

/// The function and the argument of an invocation, which is the only one with the number `at`.
pub(crate) fn invocation(
    spec: Spec,
    (function, first, second): Draw,
    at: usize,
    state: &Value,
) -> (&'static str, Value) {
    let small = json!(first % 3);
    let text = |n: u8| json!(["a", "b", "ab"][usize::from(n % 3)]);
    let element = if second & 4 == 0 { json!(FIRST_UNIQUE + at as u64) } else { json!(second % 3) };
    // Half of the comparisons are with the present state.
    let expected = |other: Value, present: &Value| if second & 8 == 0 { other } else { present.clone() };
    match (spec, function % 4) {
        (Spec::Register | Spec::VersionedRegister | Spec::Counter, 0 | 1) => ("read", Value::Null),
        (Spec::Register | Spec::VersionedRegister, 2) => ("write", element),
        (Spec::Register, _) => ("cas", json!([expected(small, state), element])),
        (Spec::VersionedRegister, _) => ("cas", json!([expected(json!(first % 4), &state[1]), element])),
        (Spec::Kv, 0) => ("get", Value::Null),
        (Spec::Kv, 1) if second & 8 == 0 => ("put", text(first)),
        (Spec::Kv, 1) => ("delete", Value::Null),
        (Spec::Kv, 2) => ("append", text(first)),
        (Spec::Kv, _) => ("cas", json!([expected(text(first), state), text(second)])),
        (Spec::Set, 0) => ("add", element),
        (Spec::Set, 1) if second & 8 == 0 => ("remove", small),
        (Spec::Set, 2) if second & 8 == 0 => ("contains", small),
        (Spec::Set, _) => ("read", Value::Null),
        (Spec::Counter, _) => ("add", json!(i64::from(first % 4) - 1)),
        (Spec::Queue | Spec::UnorderedQueue, 0 | 1) => ("enqueue", element),
        (Spec::Queue | Spec::UnorderedQueue, _) => ("dequeue", Value::Null),
        (Spec::Stack, 0 | 1) => ("push", element),
        (Spec::Stack, _) => ("pop", Value::Null),
        (Spec::Mutex, 0 | 1) => ("acquire", Value::Null),
        (Spec::Mutex, _) => ("release", Value::Null),
        (Spec::AppendList, 0 | 1) => ("append", element),
        (Spec::AppendList, _) => ("read", Value::Null),
        (Spec::ListAppend | Spec::RwRegister, _) => panic!("{spec} is no single object"),
    }
}

/// The clients of small histories.
const CLIENTS: usize = 4;

/// Up to so many steps for [`play`].
pub(crate) fn script(most: usize) -> impl Strategy<Value = Vec<Step>> {
    let step = (0..=CLIENTS, any::<Draw>(), any::<u8>());
    proptest::collection::vec(step.prop_map(|(client, draw, roll)| Step { client, draw, roll }), 4..most)
}

/// Runs the steps of a small history. If the clients wait, all operations return that were not abandoned.
pub(crate) fn play(spec: Spec, steps: impl IntoIterator<Item = Step>, waits: bool) -> Rows {
    let mut simulation = StepSimulation::new(spec, CLIENTS);
    steps.into_iter().for_each(|step| simulation.step(step));
    if waits {
        simulation.complete();
    }
    simulation.finish()
}

/// The arguments of [`corrupt`], for histories that get a false result.
pub(crate) type Corruption = Option<(usize, usize)>;

pub(crate) fn corruption(probability: f64) -> impl Strategy<Value = Corruption> {
    proptest::option::weighted(probability, (0..20_usize, 0..20_usize))
}

pub(crate) fn corrupted(mut rows: Rows, corruption: Corruption) -> Rows {
    if let Some((which, whose)) = corruption {
        corrupt(&mut rows.operations, which, whose);
    }
    rows
}

/// The size of a test under `cargo test`, or with `SHAKEDOWN_FULL_SIZE`, which `cargo xtask ci` sets.
pub(crate) fn sized<T>(quick: T, full: T) -> T {
    if std::env::var_os("SHAKEDOWN_FULL_SIZE").is_some() { full } else { quick }
}

/// The configuration of property tests with one of these [sizes](sized), or with `SHAKEDOWN_CASES`.
pub(crate) fn cases(quick: u32, full: u32) -> ProptestConfig {
    let asked = std::env::var("SHAKEDOWN_CASES").ok().map(|cases| cases.parse().expect("a number of cases"));
    ProptestConfig {
        cases: asked.unwrap_or(sized(quick, full)),
        max_global_rejects: u32::MAX,
        failure_persistence: None,
        ..ProptestConfig::default()
    }
}

/// Random steps, with draws as `adjusted`, until all operations have returned. About one operation in
/// `abandoned_one_in` is abandoned, or none if that is 0.
pub(crate) fn long(
    spec: Spec,
    (clients, steps): (usize, usize),
    abandoned_one_in: u64,
    random: &mut Random,
    adjusted: impl Fn(Draw) -> Draw,
) -> Rows {
    let mut simulation = StepSimulation::new(spec, clients);
    for _ in 0..steps {
        let draw = adjusted((random.byte(), random.byte(), random.byte()));
        simulation.step(random.step(clients, abandoned_one_in, draw));
    }
    simulation.complete();
    simulation.finish()
}

/// Operations that follow each other, each by a process of its own: a list of `[function, argument, result, key]`. What is left out at
/// the end is `null`, and the result `"?"` is an unknown outcome.
pub(crate) fn sequence(operations: Value) -> Rows {
    let mut rows = Rows::default();
    for (at, written) in (0..).zip(operations.as_array().unwrap()) {
        let call = (written[0].as_str().unwrap(), written[1].clone());
        let outcome = if written[2] == "?" { Outcome::Info } else { Outcome::Ok };
        rows.push(at as u32, call, (outcome, written[2].clone()), (10 * at, 10 * at + 5));
        rows.last().key = written[3].as_str().map(str::to_owned);
    }
    rows
}

/// Replaces an observation by a different one of the same function, which may make the history invalid.
pub(crate) fn corrupt(rows: &mut [Operation], which: usize, whose: usize) {
    let observes =
        |row: &Operation| row.outcome == Outcome::Ok && (!row.output.is_null() || row.input.is_null());
    let observed: Vec<usize> = (0..rows.len()).filter(|at| observes(&rows[*at])).collect();
    let Some(&chosen) = observed.get(which % observed.len().max(1)) else { return };
    let differs = |row: &Operation| row.f == rows[chosen].f && row.output != rows[chosen].output;
    let others: Vec<usize> = observed.into_iter().filter(|at| differs(&rows[*at])).collect();
    if !others.is_empty() {
        rows[chosen].output = rows[others[whose % others.len()]].output.clone();
    }
}

impl Random {
    pub(crate) fn byte(&mut self) -> u8 {
        self.below(256) as u8
    }

    pub(crate) fn chance(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }

    /// A step of one of the clients.
    pub(crate) fn step(&mut self, clients: usize, abandoned_one_in: u64, draw: Draw) -> Step {
        let abandons = abandoned_one_in > 0 && self.below(2 * abandoned_one_in) == 0;
        let client = self.below(clients as u64 * 50 + 1) as usize / 50;
        Step { client, draw, roll: if abandons { 0 } else { self.byte().max(ABANDON) } }
    }
}
