//! The basic types of the protocol: ids, terms, indices, entries, hard state.
//!
//! Every number has its own type, so that an index cannot be passed as a term.

use bytes::Bytes;
use serde::{Serialize, Serializer};

use super::membership::Membership;

/// An election period (Raft, section 5.1). Term 0 is the time before the first election.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Term(pub u64);

impl Term {
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

/// The index of a log entry. The first entry has index 1; 0 means "before the log".
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Index(pub u64);

impl Index {
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }

    /// The previous index; 0 for index 0.
    pub fn previous(self) -> Self {
        Self(self.0.saturating_sub(1))
    }
}

/// Milliseconds on the driver's monotonic clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Millis(pub u64);

impl Millis {
    pub fn plus(self, delta: Millis) -> Self {
        Self(self.0 + delta.0)
    }

    /// The time since `earlier`; zero if `earlier` is in the future.
    pub fn since(self, earlier: Millis) -> Millis {
        Self(self.0.saturating_sub(earlier.0))
    }
}

/// A fraction of the election timeout in units of 1/65536, drawn by the driver for every tick.
///
/// Election timeouts are randomized (Raft, section 5.2). The core is deterministic, so the driver supplies
/// the randomness.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Jitter(pub u16);

/// Identifies one client request at the driver; unique for the lifetime of a process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

/// The number of a ReadIndex heartbeat round within one term (thesis, section 6.4).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Round(pub u64);

/// The maximum length of a node name in bytes.
pub const NODE_ID_BYTES: usize = 16;

/// The name of a node, stored inline so that it is `Copy`, with the same bytes in memory, on disk and on the
/// wire.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Display, derive_more::Debug)]
#[debug("{self}")]
#[display("{}", self.as_str())]
pub struct NodeId([u8; NODE_ID_BYTES]);

impl NodeId {
    /// Accepts 1 to [`NODE_ID_BYTES`] ASCII letters, digits, `-`, `_` and `.`; returns `None` for any other
    /// name.
    pub fn new(name: &str) -> Option<Self> {
        let legal = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        if name.is_empty() || name.len() > NODE_ID_BYTES || !name.bytes().all(legal) {
            return None;
        }
        let mut bytes = [0; NODE_ID_BYTES];
        bytes[..name.len()].copy_from_slice(name.as_bytes());
        Some(Self(bytes))
    }

    /// The stored form: the name, padded with zero bytes.
    pub fn to_bytes(self) -> [u8; NODE_ID_BYTES] {
        self.0
    }

    /// Reads the stored form; `None` if the bytes are not a valid name.
    pub fn from_bytes(bytes: [u8; NODE_ID_BYTES]) -> Option<Self> {
        Self::new(std::str::from_utf8(&bytes).ok()?.trim_end_matches('\0'))
    }

    pub fn as_str(&self) -> &str {
        std::str::from_utf8(&self.0).expect("invariant: a node id is ASCII").trim_end_matches('\0')
    }
}

impl Serialize for NodeId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Payload {
    /// The first entry of a leader's term, with which entries of earlier terms are committed (Raft, section
    /// 8).
    Noop,
    /// A command of the state machine, opaque to the core.
    Command(Bytes),
    /// A membership that takes effect as soon as the entry is in a log.
    Members(Membership),
}

impl Payload {
    /// The payload size, for limits on batches and queues.
    pub fn size_bytes(&self) -> usize {
        match self {
            Payload::Noop | Payload::Members(_) => 0,
            Payload::Command(command) => command.len(),
        }
    }
}

/// One entry of the replicated log. Index and term together identify it in the whole cluster (Log Matching, section 5.3).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Entry {
    pub index: Index,
    /// The term of the leader that created it.
    pub term: Term,
    pub payload: Payload,
}

impl Entry {
    pub fn position(&self) -> LogPosition {
        LogPosition { term: self.term, index: self.index }
    }
}

/// The state machine after a log entry; replaces the log up to that entry.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Snapshot {
    /// The last included entry.
    pub last: LogPosition,
    /// The members as of that entry.
    pub members: Membership,
    /// The index of the entry that set these members; 0 for the founders.
    pub members_since: Index,
    /// The encoded state, opaque to the core.
    pub state: Bytes,
}

/// The end of a log, or the entry before an append. The order is the "at least as up-to-date" order of section 5.4.1:
/// the later term wins, then the longer log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogPosition {
    /// Term of the entry at `index`; compared first.
    pub term: Term,
    pub index: Index,
}

/// The state that must be durable before this node answers a vote request (Raft, figure 2, "persistent
/// state").
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct HardState {
    /// The latest term that this node has seen; never decreases.
    pub term: Term,
    /// The candidate that received this node's vote in `term`.
    pub vote: Option<NodeId>,
}

/// A random number that distinguishes the processes of one node across restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Nonce(pub u64);

/// Identifies one write to stable storage. Writes become durable in the order of `sequence`.
///
/// The sequence number prevents an ABA bug: "durable up to index i" must not apply to an entry that has
/// replaced the written one (etcd-io/raft `async_storage_writes_append_aba_race`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct IoId {
    /// Counts the writes of this process.
    pub sequence: u64,
    /// The node's term when the write was issued.
    pub term: Term,
    /// The last index of the log after the write.
    pub last: Index,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_id_round_trips_through_its_stored_form() {
        for name in ["n1", "a", "node-10_x.y", "0123456789abcdef"] {
            let id = NodeId::new(name).expect("legal name");
            assert_eq!(NodeId::from_bytes(id.to_bytes()), Some(id));
            assert_eq!(id.as_str(), name);
        }
    }

    #[test]
    fn node_id_rejects_invalid_names() {
        for name in ["", "has space", "0123456789abcdefg", "naïve", "a/b"] {
            assert_eq!(NodeId::new(name), None, "{name:?}");
        }
        assert_eq!(NodeId::from_bytes(*b"n1\0n2\0\0\0\0\0\0\0\0\0\0\0"), None);
    }

    #[test]
    fn later_term_is_more_up_to_date_than_longer_log() {
        let long = LogPosition { term: Term(1), index: Index(9) };
        let late = LogPosition { term: Term(2), index: Index(1) };
        assert!(late > long);
    }
}
