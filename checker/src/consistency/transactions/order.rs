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

use history::Outcome;

use super::Isolation;
use super::log::Log;
use crate::cycles::{Dependencies, Edges, Order};
use crate::meter::{Limit, Meter};

pub(super) use search::Search;

mod explanation;
mod search;
mod sequence;

/// The steps per transaction of a search that is not needed for the verdict.
const STEPS_PER_TRANSACTION: u64 = 128;

/// The transactions that are visible to a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Visibility {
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
pub(crate) struct Model {
    pub visibility: Visibility,
    /// The order that must be kept beside data dependencies.
    pub order: Order,
}

impl Model {
    /// The requirements of causal consistency or of a stronger model. The others are decided without a search.
    pub(super) fn of(isolation: Isolation) -> Self {
        let visibility = match isolation {
            // Without predicates repeatable read and serializability are equivalent.
            _ if isolation.implies(Isolation::RepeatableRead) => Visibility::Everything,
            _ if isolation.has_snapshots() => Visibility::Snapshot,
            _ => Visibility::Causes,
        };
        Self { visibility, order: isolation.order() }
    }

    /// The number of bits that distinguish the events of a transaction.
    fn shift(self) -> u32 {
        u32::from(self.visibility == Visibility::Snapshot)
    }
}

/// The transactions to be ordered, and what is known about them.
pub(crate) struct Facts<'a> {
    log: &'a Log<'a>,
    /// The source of each access.
    sources: &'a [u32],
    /// Edges from transactions to those that read from them. Both took effect: only acknowledged transactions have reads, and a
    /// failed one is no source.
    known: Dependencies<'a>,
    /// For every transaction whether it took effect: it was acknowledged, or another one read from it.
    happened: Vec<bool>,
}

impl<'a> Facts<'a> {
    pub(super) fn new(
        log: &'a Log,
        sources: &'a [u32],
        reads: Edges,
        meter: &mut Meter,
    ) -> Result<Self, Limit> {
        let known = Dependencies::new(&log.timeline, reads, meter)?;
        let happened = |transaction: u32| match log.timeline.outcome(transaction) {
            Outcome::Info => !known.arrows(transaction).is_empty(),
            outcome => outcome == Outcome::Ok,
        };
        Ok(Self { log, sources, happened: (0..log.timeline.len() as u32).map(happened).collect(), known })
    }

    /// Prepares a search. Unless the verdict needs it, it gets only a few steps.
    pub(super) fn search(
        &self,
        model: Isolation,
        is_needed: bool,
        meter: &Meter,
    ) -> Result<Search<'_>, Limit> {
        let max_steps = if is_needed { u64::MAX } else { STEPS_PER_TRANSACTION * self.happened.len() as u64 };
        Search::new(self, Model::of(model), max_steps, meter)
    }
}

/// Why a search ended without an order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::From)]
pub(crate) enum Stop {
    /// There is no order.
    Impossible,
    #[from]
    Limit(Limit),
}

/// A transaction read a version, so another writer of the key comes before that version or after the reader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Constraint {
    pub key: u32,
    /// The transaction that wrote the version, or [`INITIAL`](super::registers::INITIAL).
    pub source: u32,
    /// The other writer.
    pub writer: u32,
    /// [`NONE`](sequence::NONE) for two writers of a key that must not overlap.
    pub reader: u32,
}
