//! The consistency models of transactions and the relations between them.
//!
//! Names and relations are those of Jepsen's map of consistency models, which is based on Adya, *Weak
//! Consistency* (1999), and Cerone, Bernardi and Gotsman, *A Framework for Transactional Consistency Models
//! with Atomic Visibility* (2015).

use strum::VariantArray;

use crate::cycles::Order;

/// A consistency model of transactions. None is stronger than one that follows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, derive_more::Display, VariantArray)]
#[display("{}", self.name())]
pub enum Isolation {
    /// PL-1: no dirty writes.
    ReadUncommitted,
    /// PL-2: only committed writes are read.
    ReadCommitted,
    /// A transaction is visible as a whole, or not at all.
    ReadAtomic,
    /// A transaction sees everything that the transactions visible to it saw, and everything that its session
    /// did before.
    Causal,
    /// PL-2.99: values that a transaction has read do not change.
    RepeatableRead,
    /// A transaction reads from one snapshot, and no update is lost.
    SnapshotIsolation,
    /// Snapshot isolation; a snapshot includes earlier transactions of its session.
    StrongSessionSnapshotIsolation,
    /// Snapshot isolation; a snapshot includes everything that was acknowledged before.
    StrongSnapshotIsolation,
    /// PL-3: there is one order of all transactions.
    Serializable,
    /// Serializable, in an order that keeps the order of every session.
    StrongSessionSerializable,
    /// Serializable, in an order that keeps real time.
    StrictSerializable,
}

impl Isolation {
    /// All of them, in the order of their definition.
    pub const ALL: [Self; Self::VARIANTS.len()] = *Self::VARIANTS.as_array().expect("invariant: same length");

    /// The name on the command line, in files and in messages.
    pub const fn name(self) -> &'static str {
        match self {
            Self::ReadUncommitted => "read-uncommitted",
            Self::ReadCommitted => "read-committed",
            Self::ReadAtomic => "read-atomic",
            Self::Causal => "causal",
            Self::RepeatableRead => "repeatable-read",
            Self::SnapshotIsolation => "snapshot-isolation",
            Self::StrongSessionSnapshotIsolation => "strong-session-snapshot-isolation",
            Self::StrongSnapshotIsolation => "strong-snapshot-isolation",
            Self::Serializable => "serializable",
            Self::StrongSessionSerializable => "strong-session-serializable",
            Self::StrictSerializable => "strict-serializable",
        }
    }

    /// What the model guarantees, in one line.
    pub const fn promise(self) -> &'static str {
        match self {
            Self::ReadUncommitted => "writes of different transactions are not interleaved",
            Self::ReadCommitted => "a transaction reads only what was committed",
            Self::ReadAtomic => "a transaction is visible as a whole, or not at all",
            Self::Causal => "causally related transactions are seen in their order",
            Self::RepeatableRead => "values that a transaction has read do not change before it ends",
            Self::SnapshotIsolation => "a transaction reads from one snapshot, and no update is lost",
            Self::StrongSessionSnapshotIsolation => {
                "snapshot isolation, and a snapshot includes earlier transactions of its session"
            }
            Self::StrongSnapshotIsolation => {
                "snapshot isolation, and a snapshot includes everything acknowledged before"
            }
            Self::Serializable => "there is one order of all transactions",
            Self::StrongSessionSerializable => {
                "there is one order of all transactions, which keeps the order of every process"
            }
            Self::StrictSerializable => "there is one order of all transactions, which keeps real time",
        }
    }

    /// The strongest models that are weaker than this one.
    const fn next_weaker(self) -> &'static [Self] {
        match self {
            Self::ReadUncommitted => &[],
            Self::ReadCommitted => &[Self::ReadUncommitted],
            Self::ReadAtomic | Self::RepeatableRead => &[Self::ReadCommitted],
            Self::Causal | Self::SnapshotIsolation => &[Self::ReadAtomic],
            Self::StrongSessionSnapshotIsolation => &[Self::SnapshotIsolation, Self::Causal],
            Self::StrongSnapshotIsolation => &[Self::StrongSessionSnapshotIsolation],
            Self::Serializable => &[Self::SnapshotIsolation, Self::RepeatableRead],
            Self::StrongSessionSerializable => &[Self::Serializable, Self::StrongSessionSnapshotIsolation],
            Self::StrictSerializable => &[Self::StrongSessionSerializable, Self::StrongSnapshotIsolation],
        }
    }

    /// The order that the model keeps beside the dependencies of the data.
    pub(super) fn order(self) -> Order {
        match self {
            _ if self.implies(Self::StrongSnapshotIsolation) => Order::Realtime,
            _ if self.implies(Self::Causal) => Order::Process,
            _ => Order::Data,
        }
    }

    /// Whether it is one of the variants of snapshot isolation.
    pub(super) fn has_snapshots(self) -> bool {
        self.implies(Self::SnapshotIsolation) && !self.implies(Self::RepeatableRead)
    }

    /// Whether every history that satisfies `self` also satisfies `other`.
    pub fn implies(self, other: Self) -> bool {
        self == other || self.next_weaker().iter().any(|weaker| weaker.implies(other))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strict_serializability_implies_every_model_and_read_uncommitted_none() {
        for model in Isolation::ALL {
            assert!(Isolation::StrictSerializable.implies(model), "{model:?}");
            assert!(model.implies(Isolation::ReadUncommitted), "{model:?}");
        }
    }

    #[test]
    fn serializability_allows_stale_reads_in_a_session() {
        assert!(!Isolation::Serializable.implies(Isolation::Causal));
        assert!(Isolation::StrongSessionSerializable.implies(Isolation::Causal));
        assert!(!Isolation::RepeatableRead.implies(Isolation::SnapshotIsolation));
    }

    #[test]
    fn models_are_listed_after_everything_that_they_imply() {
        for (at, model) in Isolation::ALL.into_iter().enumerate() {
            assert!(Isolation::ALL[at + 1..].iter().all(|later| !model.implies(*later)), "{model:?}");
        }
    }
}
