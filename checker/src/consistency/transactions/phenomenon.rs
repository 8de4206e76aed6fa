//! The anomalies of transactions, with the names of Adya's thesis and of Elle, and the models that forbid them.

use history::ValueId;
use rustc_hash::FxHashSet;

use super::Isolation;
use crate::cycles::{Cycle, Order};

/// An anomaly in a history.
///
/// Cycles consist of *dependencies* from one transaction to another: `ww`, the second wrote the next version of
/// a key; `wr`, the second read a version that the first wrote; `rw`, the second wrote the version after the
/// one that the first read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Phenomenon {
    /// A cycle of dependencies.
    Cycle(Cycle, Order),
    /// G1a: a transaction read a write of a failed transaction.
    AbortedRead,
    /// G1b: a transaction read a value that its writer replaced within the same transaction.
    IntermediateRead,
    /// A transaction updated a version of a failed transaction.
    DirtyUpdate,
    /// Two reads of a list, neither of which is a prefix of the other.
    IncompatibleOrder,
    /// A list contains an element twice that was appended once.
    DuplicateElements,
    /// A transaction read a value that was never written.
    GarbageRead,
    /// A transaction read its own later write.
    FutureRead,
    /// A transaction contradicts its own earlier reads or writes.
    Internal,
    /// A transaction saw only a part of the writes of another one.
    FracturedRead,
    /// A transaction read a version although it had seen, through others, a transaction that replaced it.
    CausalityViolation,
    /// Two transactions read the same version of a key and both replaced it.
    LostUpdate,
    /// The versions of a key have no order, or not the one in which their transaction wrote them.
    CyclicVersions(Order),
    /// No order of all transactions explains every read under the rules of this model.
    NoOrder(Isolation),
}

impl Phenomenon {
    /// All of them but [`Self::NoOrder`], which depends on the model. For the manual; not part of the public API.
    #[doc(hidden)]
    pub fn all() -> impl Iterator<Item = Self> {
        let without_order = [
            Self::DuplicateElements,
            Self::AbortedRead,
            Self::IntermediateRead,
            Self::DirtyUpdate,
            Self::IncompatibleOrder,
            Self::GarbageRead,
            Self::FutureRead,
            Self::Internal,
            Self::FracturedRead,
            Self::CausalityViolation,
            Self::LostUpdate,
        ];
        let with_order = |order| {
            let cycles = [Cycle::G0, Cycle::G1c, Cycle::GSingle, Cycle::GNonadjacent, Cycle::G2Item];
            cycles.map(|cycle| Self::Cycle(cycle, order)).into_iter().chain([Self::CyclicVersions(order)])
        };

        let orders = [Order::Data, Order::Process, Order::Realtime];
        without_order.into_iter().chain(orders.into_iter().flat_map(with_order))
    }

    /// The kind of the anomaly in verdicts.
    pub fn name(self) -> String {
        let name = match self {
            Self::Cycle(cycle, order) => return cycle.kind(order),
            Self::CyclicVersions(order) => return ["cyclic-versions", order.suffix()].concat(),
            Self::NoOrder(_) => "no-order",
            Self::AbortedRead => "G1a",
            Self::IntermediateRead => "G1b",
            Self::DirtyUpdate => "dirty-update",
            Self::IncompatibleOrder => "incompatible-order",
            Self::DuplicateElements => "duplicate-elements",
            Self::GarbageRead => "garbage-read",
            Self::FutureRead => "future-read",
            Self::Internal => "internal",
            Self::FracturedRead => "fractured-read",
            Self::CausalityViolation => "causality-violation",
            Self::LostUpdate => "lost-update",
        };
        name.to_owned()
    }

    /// What clients see of an anomaly that a cycle proves.
    pub(super) fn damage(self) -> &'static str {
        match self {
            Self::Cycle(cycle, order) => cycle.damage(order),
            Self::FracturedRead => "a transaction saw only a part of another one",
            Self::CausalityViolation => "a transaction missed a write, but saw something that depends on it",
            _ => "the versions of a key have no order",
        }
    }

    /// The weakest models that forbid it; all stronger models forbid it as well.
    pub fn weakest_forbidding(self) -> &'static [Isolation] {
        use Isolation as I;
        match self {
            Self::Cycle(cycle, order) => forbidding_cycle(cycle, order),
            Self::DuplicateElements => &[I::ReadUncommitted],
            Self::AbortedRead
            | Self::IntermediateRead
            | Self::DirtyUpdate
            | Self::IncompatibleOrder
            | Self::GarbageRead
            | Self::FutureRead
            | Self::CyclicVersions(Order::Data) => &[I::ReadCommitted],
            Self::Internal => &[I::ReadAtomic],
            Self::FracturedRead => &[I::ReadAtomic, I::RepeatableRead],
            Self::CausalityViolation | Self::CyclicVersions(Order::Process) => &[I::Causal],
            Self::LostUpdate => &[I::SnapshotIsolation, I::RepeatableRead],
            Self::CyclicVersions(Order::Realtime) => &[I::StrongSnapshotIsolation],
            // The models that forbid read skew, or write skew, with the same order.
            Self::NoOrder(model) if model.has_snapshots() => forbidding_cycle(Cycle::GSingle, model.order()),
            Self::NoOrder(I::Causal) => &[I::RepeatableRead],
            Self::NoOrder(model) => forbidding_cycle(Cycle::G2Item, model.order()),
        }
    }

    /// Whether a model forbids it.
    pub fn is_forbidden_by(self, model: Isolation) -> bool {
        self.weakest_forbidding().iter().any(|weakest| model.implies(*weakest))
    }
}

fn forbidding_cycle(cycle: Cycle, order: Order) -> &'static [Isolation] {
    use Isolation as I;
    match (cycle, order) {
        (Cycle::G0, Order::Data) => &[I::ReadUncommitted],
        (Cycle::G1c, Order::Data) => &[I::ReadCommitted],
        (Cycle::GSingle | Cycle::GNonadjacent, Order::Data) => &[I::SnapshotIsolation, I::RepeatableRead],
        (Cycle::G2Item, Order::Data) => &[I::RepeatableRead],
        (Cycle::G0 | Cycle::G1c, Order::Process) => &[I::Causal],
        (Cycle::GSingle | Cycle::GNonadjacent, Order::Process) => &[I::StrongSessionSnapshotIsolation],
        (Cycle::G2Item, Order::Process) => &[I::StrongSessionSerializable],
        (Cycle::G2Item, Order::Realtime) => &[I::StrictSerializable],
        (_, Order::Realtime) => &[I::StrongSnapshotIsolation],
    }
}

/// The maximum number of explained anomalies per phenomenon.
const KEPT: usize = 2;

/// An anomaly that a single key shows, without cycles. The first transaction is the one with the impossible result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct KeyAnomaly {
    pub phenomenon: Phenomenon,
    pub key: ValueId,
    /// The value or element that proves it.
    pub value: ValueId,
    pub transactions: Vec<u32>,
}

/// The first anomalies of single keys.
#[derive(Debug, Default)]
pub(super) struct KeyAnomalies {
    pub kept: Vec<KeyAnomaly>,
    /// The keys of all of them.
    pub keys: FxHashSet<(Phenomenon, ValueId)>,
    /// Accesses that prove nothing, because several transactions wrote the same value to the key.
    pub ambiguous: usize,
}

impl KeyAnomalies {
    pub(super) fn add(&mut self, phenomenon: Phenomenon, key: ValueId, value: ValueId, transactions: &[u32]) {
        self.keys.insert((phenomenon, key));
        if self.kept.iter().filter(|kept| kept.phenomenon == phenomenon).count() < KEPT {
            self.kept.push(KeyAnomaly { phenomenon, key, value, transactions: transactions.to_vec() });
        }
    }

    /// Adds the anomalies of later keys.
    pub(super) fn append(&mut self, later: &Self) {
        later.kept.iter().for_each(|one| self.add(one.phenomenon, one.key, one.value, &one.transactions));
        self.keys.extend(&later.keys);
        self.ambiguous += later.ambiguous;
    }
}
