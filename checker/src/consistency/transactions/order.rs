//! Searches for an order of all transactions that explains every read of a register.
//!
//! Reads do not show the order in which a register was written. When a transaction read the version of one
//! writer, every other writer comes before that one or after the reader. Either other relations imply one of
//! the two, or both must be tried: for snapshot isolation and all stronger models the problem is NP-complete
//! (Papadimitriou, *The Serializability of Concurrent Database Updates*, 1979; Biswas and Enea, *On the
//! Complexity of Checking Transactional Consistency*, 2019).
//!
//! The search starts with a complete order, that of the invocations, and corrects it wherever it does not
//! explain a read. So it only makes choices that matter, and a correct history takes little more than one pass
//! over its keys. When both options of a choice contradict known relations, the latest choice that caused the
//! contradiction is undone, with only the relations that depend on it (Ginsberg, *Dynamic Backtracking*, 1993).
//!
//! Guarantees: an order that was found explains every read whose writer is known, and an answer that there is
//! none is certain. When the steps or the budget are exhausted there is no answer. Start reading at
//! [`Search::run`].

use super::Isolation;
use super::log::Log;
use crate::cycles::{Dependencies, Order};
use crate::meter::Limit;

pub(super) use search::Search;

mod backtracking;
mod core;
pub(super) mod explanation;
mod search;
mod sequence;

/// The transactions that are visible to a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Visibility {
    /// Those from which it reads, earlier ones of its process, and what is visible to these.
    Causes,
    /// All before a snapshot that is not later than its own commit. No other transaction commits a write of the
    /// same keys in between.
    Snapshot,
    /// All transactions before it.
    Everything,
}

/// The requirements of a model on the order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Model {
    pub visibility: Visibility,
    /// The order that must be kept beside data dependencies.
    pub order: Order,
}

impl Model {
    /// `None` for models that are decided without a search.
    pub(super) fn of(isolation: Isolation) -> Option<Self> {
        let visibility = match isolation {
            Isolation::ReadUncommitted | Isolation::ReadCommitted | Isolation::ReadAtomic => return None,
            Isolation::Causal => Visibility::Causes,
            Isolation::SnapshotIsolation
            | Isolation::StrongSessionSnapshotIsolation
            | Isolation::StrongSnapshotIsolation => Visibility::Snapshot,
            // Without predicates repeatable read and serializability are equivalent.
            Isolation::RepeatableRead
            | Isolation::Serializable
            | Isolation::StrongSessionSerializable
            | Isolation::StrictSerializable => Visibility::Everything,
        };
        Some(Self { visibility, order: isolation.order() })
    }

    /// The number of bits that distinguish the events of a transaction.
    fn shift(self) -> u32 {
        u32::from(self.visibility == Visibility::Snapshot)
    }
}

/// The transactions to be ordered, and what is known about them.
#[derive(Clone, Copy)]
pub(super) struct Facts<'a, 'h> {
    pub log: &'a Log<'h>,
    /// The source of each access.
    pub sources: &'a [u32],
    /// Edges from transactions to those that read from them.
    pub known: &'a Dependencies<'a>,
}

impl Facts<'_, '_> {
    /// For every transaction whether it took effect: it was acknowledged, or another one read from it.
    pub(super) fn happened(&self) -> Vec<bool> {
        let timeline = &self.log.timeline;
        let happened = |transaction: u32| match timeline.outcome(transaction) {
            history::Outcome::Ok => true,
            history::Outcome::Info => !self.known.arrows(transaction).is_empty(),
            history::Outcome::Fail => false,
        };
        (0..timeline.len() as u32).map(happened).collect()
    }
}

/// Why a search ended without an order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stop {
    /// There is no order.
    Impossible,
    Limit(Limit),
}

impl From<Limit> for Stop {
    fn from(limit: Limit) -> Self {
        Self::Limit(limit)
    }
}

/// A transaction read a version, so another writer of the key comes before that version or after the reader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Constraint {
    pub key: u32,
    /// The transaction that wrote the version, or [`INITIAL`](super::registers::INITIAL).
    pub source: u32,
    /// The other writer.
    pub writer: u32,
    /// [`NONE`](sequence::NONE) for two writers of a key that must not overlap.
    pub reader: u32,
}
