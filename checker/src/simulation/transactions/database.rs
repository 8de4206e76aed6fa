//! The guarantees of simulated databases, and the bugs of some.

use std::str::FromStr;

use crate::Isolation;
use crate::simulation::{UnknownName, find};

history::named_enum! {
    /// How a simulated database isolates transactions.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
    pub enum Database {
        /// A transaction takes effect atomically between its invocation and its completion: no anomalies.
        #[default]
        StrictSerializable = "strict-serializable",
        /// Transactions that only read may be stale, but never older than their own session.
        StrongSessionSerializable = "strong-session-serializable",
        /// Transactions that only read may be stale.
        Serializable = "serializable",
        /// Reads see a snapshot of the start of the transaction; of two concurrent writers of a key one is refused. Write skew is
        /// possible.
        StrongSnapshotIsolation = "strong-snapshot-isolation",
        /// The snapshot may be older, but not older than the session.
        StrongSessionSnapshotIsolation = "strong-session-snapshot-isolation",
        /// The snapshot may be older.
        SnapshotIsolation = "snapshot-isolation",
        /// Two sites, each with snapshot isolation, that replicate with a delay (parallel snapshot isolation): long forks.
        Causal = "causal",
        /// Locks for writes; each read sees the data that is committed at its time. Updates get lost.
        ReadCommitted = "read-committed",
        /// Locks for writes; reads see everything, also aborted and intermediate writes.
        ReadUncommitted = "read-uncommitted",
        /// A bug: snapshot isolation without detection of write conflicts.
        LostUpdate = "lost-update",
        /// A bug: some reads go to a replica that lags behind.
        StaleReplica = "stale-replica",
        /// A bug: no isolation, and aborted writes stay.
        DirtyWrite = "dirty-write",
    }
}

/// When a transaction reads and writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scheme {
    /// All statements when it takes effect.
    AtOnce,
    /// It reads a snapshot of its invocation, and writes when it takes effect.
    Snapshot,
    /// Half of its statements are executed at its invocation, the others when it takes effect.
    Statements,
}

impl Database {
    /// The consistency model that the database claims; one with a bug does not keep it.
    pub fn claim(self) -> Isolation {
        match self {
            Self::StrictSerializable | Self::StaleReplica => Isolation::StrictSerializable,
            Self::StrongSessionSerializable => Isolation::StrongSessionSerializable,
            Self::Serializable => Isolation::Serializable,
            Self::StrongSnapshotIsolation => Isolation::StrongSnapshotIsolation,
            Self::StrongSessionSnapshotIsolation => Isolation::StrongSessionSnapshotIsolation,
            Self::SnapshotIsolation | Self::LostUpdate => Isolation::SnapshotIsolation,
            Self::Causal => Isolation::Causal,
            Self::ReadCommitted => Isolation::ReadCommitted,
            Self::ReadUncommitted | Self::DirtyWrite => Isolation::ReadUncommitted,
        }
    }

    pub(super) fn scheme(self) -> Scheme {
        match self.claim() {
            Isolation::ReadCommitted | Isolation::ReadUncommitted => Scheme::Statements,
            Isolation::StrictSerializable
            | Isolation::StrongSessionSerializable
            | Isolation::Serializable => Scheme::AtOnce,
            _ => Scheme::Snapshot,
        }
    }
}

impl FromStr for Database {
    type Err = UnknownName;

    fn from_str(name: &str) -> Result<Self, UnknownName> {
        find("isolation", &Self::ALL, name)
    }
}
