//! Histories of simulated objects: seeded, of any length, valid by construction, or with violations on request.
//!
//! Clients are always busy on a number of independent keys. An operation lasts between 0.2 and 1.8 units of [`UNIT_NS`] and takes
//! effect on a sequential object at one point in between, so the order of the effects is a linearization. An operation of unknown
//! outcome either never takes effect or does so up to four durations after its invocation, perhaps long after its client gave up.
//! Such a client continues as a new process.
//!
//! A violation is one false result, and nothing else: without violations the same seed gives the same history except for these
//! results. Most are right answers to an earlier operation, and each is certainly false, whatever the operations of unknown outcome
//! did; `Evidence` in `objects.rs` says why.
//!
//! | model | operations | violation |
//! |---|---|---|
//! | `register` | half reads, half writes of unique integers | stale read |
//! | `cas-register` | reads, writes, compare-and-sets of few values | stale read, or a value that was never written |
//! | `versioned-register` | reads, writes, compare-and-sets of the version | stale read |
//! | `kv` | get, put, append, cas, delete of short unique strings | stale get |
//! | `set` | add, remove, contains of elements with a short lifetime | lost or resurrected element |
//! | `counter` | half reads, half additions | impossible sum |
//! | `queue`, `stack`, `unordered-queue` | half insertions of unique integers, half removals | duplicate element |
//! | `mutex` | acquire with fencing tokens, release | duplicate token |
//! | `append-list` | half appends of unique integers, half reads | a read misses an appended element |
//! | `list-append`, `rw-register` | transactions on many keys, see `transactions` | a read misses an acknowledged write |
//!
//! The same [`Simulation`] gives the same events on every machine. Memory is bounded by concurrency, keys and values, not by the
//! length of the history. Only transactions end with `fail`, and no two timestamps are equal.
//!
//! The tests of this crate use the same objects with another schedule, `steps.rs`: short histories that can be shrunk.
//!
//! Start reading at [`simulate`], then `clients.rs`, then `objects.rs`.

mod clients;
mod objects;
#[cfg(test)]
mod steps;
#[cfg(test)]
pub(crate) mod tests;
mod transactions;

use std::fmt;
use std::str::FromStr;

use history::{Event, Nanos};

use crate::Spec;
use clients::{Clients, EARLIEST, Model};
use objects::Objects;
use transactions::Transactions;

#[cfg(test)]
pub(crate) use steps::{
    Draw, Step, StepSimulation, cases, corrupt, corrupted, corruption, invocation, long, play, script,
    sequence, sized,
};
pub use transactions::Database;

/// The mean duration of an operation, in nanoseconds.
pub const UNIT_NS: u64 = 1_000_000;
/// The longest history. Without pauses its timestamps are exact in every JSON parser.
pub const OPERATIONS_LIMIT: u64 = 1_000_000_000;
/// The maximum number of clients.
pub const CONCURRENCY_LIMIT: u32 = 1000;
/// The maximum number of independent objects, which are all in memory.
pub const KEYS_LIMIT: u64 = 1 << 20;
/// The maximum number of elements in use, of all sets together.
pub const POOL_LIMIT: u64 = 1 << 24;
/// The maximum mean pause of a client between two operations.
pub const THINK_TIME_LIMIT: Nanos = Nanos(1000 * UNIT_NS);
/// Histories with at most so many operations are simulated again if not all violations fit.
const SHORT_OPERATIONS: u64 = 1 << 14;

/// An object that can be simulated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, derive_more::Display)]
#[display("{}", self.name())]
pub enum SimulatedModel {
    /// The object of this name. A register gets reads and writes of unique values.
    Of(Spec),
    /// A register with reads, writes and compare-and-sets of few values.
    CasRegister,
}

impl SimulatedModel {
    /// Every model.
    pub const ALL: [Self; Spec::ALL.len() + 1] = {
        let mut all = [Self::CasRegister; Spec::ALL.len() + 1];
        let mut at = 0;
        while at < Spec::ALL.len() {
            all[at] = Self::Of(Spec::ALL[at]);
            at += 1;
        }
        all
    };

    /// The name on the command line and in the header of a history.
    pub fn name(self) -> &'static str {
        if self == Self::CasRegister { "cas-register" } else { self.spec().name() }
    }

    /// The model of its histories.
    pub fn spec(self) -> Spec {
        match self {
            Self::Of(spec) => spec,
            Self::CasRegister => Spec::Register,
        }
    }

    /// Whether an operation is a transaction on many keys.
    pub fn has_transactions(self) -> bool {
        self.spec().is_transactional()
    }

    /// The default of [`Simulation::values`]; `None` for models that do not use it.
    pub fn default_values(self) -> Option<u64> {
        match self {
            Self::CasRegister => Some(5),
            Self::Of(Spec::Set) => Some(20),
            Self::Of(_) => None,
        }
    }
}

impl FromStr for SimulatedModel {
    type Err = UnknownName;

    fn from_str(name: &str) -> Result<Self, UnknownName> {
        find("model", &Self::ALL, name)
    }
}

/// A name that no model or database has. The text lists those that there are.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct UnknownName(String);

fn find<T: Copy + fmt::Display>(what: &str, all: &[T], name: &str) -> Result<T, UnknownName> {
    let names: Vec<String> = all.iter().map(T::to_string).collect();
    let found = names.iter().position(|known| known == name).map(|at| all[at]);
    found.ok_or_else(|| UnknownName(format!("unknown {what} `{name}`; known are {}", names.join(", "))))
}

/// The parameters of a simulation.
#[derive(Debug, Clone, PartialEq)]
pub struct Simulation {
    /// The object.
    pub model: SimulatedModel,
    /// The number of operations.
    pub operations: u64,
    /// The number of clients.
    pub concurrency: u32,
    /// The number of independent objects. Every operation chooses one uniformly.
    pub keys: u64,
    /// The share of operations with an unknown outcome, in percent.
    pub unknown_percent: f64,
    /// The number of violations: one is at 60 % of the history, several are spread over its last 80 %.
    pub violations: u32,
    /// The number of values of a `cas-register`, or of elements of a `set` that are in use at the same time; see
    /// [`SimulatedModel::default_values`]. Other models do not use it.
    pub values: u64,
    /// The isolation of transactions. Objects without transactions do not use it.
    pub database: Database,
    /// The seed of all random numbers.
    pub seed: u64,
}

/// Why a simulation is invalid. The text begins with the parameter, as on the command line.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SimulationError(String);

impl Simulation {
    /// A small simulation without violations.
    pub fn new(model: SimulatedModel) -> Self {
        Self {
            model,
            operations: 10_000,
            concurrency: 10,
            keys: if model.has_transactions() { 10 } else { 1 },
            unknown_percent: 0.0,
            violations: 0,
            values: model.default_values().unwrap_or_default(),
            database: Database::default(),
            seed: 0,
        }
    }

    /// Validates the parameters.
    ///
    /// # Errors
    /// When a number is out of bounds.
    pub fn check(&self) -> Result<(), SimulationError> {
        let Self { operations, keys, violations, values, .. } = *self;
        within("operations", operations, 1, OPERATIONS_LIMIT)?;
        within("concurrency", self.concurrency, 1, CONCURRENCY_LIMIT)?;
        within("keys", keys, 1, KEYS_LIMIT)?;
        within("violations", violations.into(), 0, operations)?;
        within("unknown", self.unknown_percent, 0.0, 100.0)?;
        let has_anomalies = self.model.has_transactions() && self.database != Database::StrictSerializable;
        if violations > 0 && has_anomalies {
            return Err(SimulationError(format!(
                "violations {violations}: only possible with the isolation strict-serializable; the others have the anomalies \
                 that they allow"
            )));
        }
        if self.model.default_values().is_some() {
            within("values", values, 1, POOL_LIMIT)?;
            if keys * values > POOL_LIMIT {
                return Err(SimulationError(format!(
                    "keys {keys} with {values} values each: at most {POOL_LIMIT} values are possible together"
                )));
            }
        }
        Ok(())
    }
}

fn within<N: PartialOrd + fmt::Display>(
    what: &str,
    found: N,
    least: N,
    most: N,
) -> Result<(), SimulationError> {
    if (&least..=&most).contains(&&found) {
        return Ok(());
    }
    Err(SimulationError(format!("{what} {found}: must be between {least} and {most}")))
}

/// A summary of a simulated history.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Summary {
    /// The number of operations.
    pub operations: u64,
    /// The number of operations with an unknown outcome.
    pub unknown: u64,
    /// The number of events.
    pub events: u64,
    /// The timestamp of the last event.
    pub span: Nanos,
    /// The violations, in the order of the history. There are fewer than requested if too few operations are suitable.
    pub violations: Vec<Violation>,
}

/// A violation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The operation with a false result, by the index of its invocation.
    pub operation: u64,
    /// A description.
    pub what: &'static str,
}

/// Simulates clients that are always busy, like [`simulate_paced`] without pauses.
///
/// # Errors
/// When the sink refuses an event.
pub fn simulate<E>(simulation: &Simulation, sink: impl FnMut(Event) -> Result<(), E>) -> Result<Summary, E> {
    simulate_paced(simulation, Nanos(0), sink)
}

/// Simulates clients, and passes all events to the sink in the order of time. Clients pause between two operations, for `think_time`
/// on average and at most twice that.
///
/// # Errors
/// When the sink refuses an event.
///
/// # Panics
/// When [`Simulation::check`] refuses the simulation or the pause is longer than [`THINK_TIME_LIMIT`].
pub fn simulate_paced<E>(
    simulation: &Simulation,
    think_time: Nanos,
    sink: impl FnMut(Event) -> Result<(), E>,
) -> Result<Summary, E> {
    simulation.check().expect("invariant: the caller asks for a possible simulation");
    assert!(think_time <= THINK_TIME_LIMIT, "invariant: the caller asks for a possible pause");
    if simulation.model.has_transactions() {
        run(simulation, think_time, Transactions::new, sink)
    } else {
        run(simulation, think_time, Objects::new, sink)
    }
}

/// Runs the clients. If a short history has too few suitable operations after the usual positions of violations, these come
/// earlier.
fn run<M: Model, E>(
    simulation: &Simulation,
    think_time: Nanos,
    model: fn(&Simulation) -> M,
    mut sink: impl FnMut(Event) -> Result<(), E>,
) -> Result<Summary, E> {
    let clients = |earlier| Clients::new(simulation, think_time, model(simulation), earlier);
    let has_all = |earlier: &u64| {
        let Ok(summary) = clients(*earlier).run(&mut |_| Ok::<_, !>(()));
        summary.violations.len() == simulation.violations as usize
    };
    let can_retry = simulation.violations > 0 && simulation.operations <= SHORT_OPERATIONS;
    let earlier = if can_retry { (0..EARLIEST).find(has_all).unwrap_or(EARLIEST) } else { 0 };
    clients(earlier).run(&mut sink)
}

/// A generator of pseudo-random numbers (xorshift64*): a seed gives the same numbers on every machine.
pub(crate) struct Random(u64);

impl Random {
    pub(crate) fn new(seed: u64) -> Self {
        Self(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1)
    }

    /// A number below `bound`, which is at most 2^31.
    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        (self.0.wrapping_mul(0x2545_F491_4F6C_DD1D) >> 33) % bound
    }
}
