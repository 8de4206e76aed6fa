//! The inputs, effects and configuration of the core.

use bytes::Bytes;

use super::membership::{Change, ChangeError};
use super::message::Message;
use super::types::{
    Entry, HardState, Index, IoId, Jitter, LogPosition, Millis, NodeId, RequestId, Round, Snapshot, Term,
};

/// Limits of batches and queues.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Limits {
    /// Payload bytes in one append; a single entry may exceed it.
    pub append_bytes: usize,
    /// Unacknowledged appends per follower.
    pub inflight_messages: usize,
    /// Unacknowledged payload bytes per follower; the last append may exceed it.
    pub inflight_bytes: usize,
    /// Uncommitted proposals.
    pub pending_proposals: usize,
    /// Payload bytes of those proposals.
    pub pending_bytes: usize,
    /// Reads that wait for a heartbeat round.
    pub pending_reads: usize,
    /// Read rounds that wait for a majority.
    pub read_rounds: usize,
    /// Bytes of a snapshot in one message.
    pub chunk_bytes: usize,
    /// Entries covered by a snapshot that stay in the log for followers that are slightly behind.
    pub retained_entries: u64,
    /// Payload bytes of those entries; the oldest entries are dropped first.
    pub retained_bytes: usize,
    /// Entries covered by a snapshot that stay in a leader's log because an active follower needs them next.
    pub needed_entries: u64,
    /// Payload bytes of those entries; a follower that needs more gets a snapshot.
    pub needed_bytes: usize,
    /// Entries that a learner may lack when it becomes a voter.
    pub promotion_lag: u64,
}

impl Limits {
    pub const DEFAULT: Self = Self {
        append_bytes: 1 << 20,
        inflight_messages: 64,
        inflight_bytes: 4 << 20,
        pending_proposals: 10_000,
        pending_bytes: 64 << 20,
        pending_reads: 10_000,
        read_rounds: 4,
        chunk_bytes: 256 << 10,
        retained_entries: 4096,
        retained_bytes: 32 << 20,
        needed_entries: 500_000,
        needed_bytes: 128 << 20,
        promotion_lag: 256,
    };
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Config {
    pub id: NodeId,
    /// The interval between heartbeats of a leader.
    pub heartbeat: Millis,
    /// The minimum election timeout; the maximum is twice as long.
    pub election: Millis,
    pub limits: Limits,
    /// Whether leaders answer reads under a lease (see `reads`). This and `election` must be the same on all
    /// nodes.
    pub lease_reads: bool,
    pub mutant: Option<crate::mutant::Mutant>,
}

impl Config {
    pub fn new(id: NodeId, heartbeat: Millis, election: Millis) -> Self {
        Self { id, heartbeat, election, limits: Limits::DEFAULT, lease_reads: false, mutant: None }
    }
}

/// An event that the driver reports to the core.
#[derive(Clone, Debug)]
pub enum Input {
    /// Time has passed; checks all timeouts. Election timeouts that start before the next tick get the jitter.
    Tick(Jitter),
    /// A message arrived. Loss, delay, duplication and reordering are all allowed.
    Receive { from: NodeId, message: Message },
    /// This write and all earlier ones are durable.
    Persisted(IoId),
    /// Append a command to the log.
    Propose(RequestId, Bytes),
    /// A linearizable read.
    Read(RequestId),
    /// Change the members. Answered like a proposal, when the change is complete.
    Change(RequestId, Change),
    /// Transfer the leadership; by default to the active voter whose log matches furthest.
    Transfer(RequestId, Option<NodeId>),
    /// The encoded state machine as of the entry `applied`, for a new snapshot.
    Snapshot { applied: Index, state: Bytes },
    /// The snapshot of [`Effects::store`] that ends with this entry is durable.
    Stored(LogPosition),
}

/// One atomic write to stable storage.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Persist {
    /// Identifies the write in [`Input::Persisted`].
    pub io: IoId,
    /// New term and vote, if they changed.
    pub hard_state: Option<HardState>,
    /// Discard all stored entries: the log restarts after this entry, the last one of the stored snapshot.
    pub reset_after: Option<LogPosition>,
    /// Discard the stored entries from this index on, before appending.
    pub truncate_from: Option<Index>,
    /// Entries to append.
    pub entries: Vec<Entry>,
    /// Entries up to this index may be discarded: a durable snapshot covers them.
    pub compact_to: Option<Index>,
    /// The node has recovered from its data loss; storage may clear the damage mark.
    pub restored: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Store {
    pub snapshot: Snapshot,
    /// The leader that sent it, so that it may replace the applied state; `None` if this node made it.
    pub from: Option<NodeId>,
}

/// A committed entry, and the local request that waits for its result.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Committed {
    pub entry: Entry,
    /// The request of this node that proposed this entry (same index and term).
    pub request: Option<RequestId>,
}

/// The response to a request that does not end with an applied entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Response {
    /// The applied state is recent enough for the read.
    ReadReady,
    /// Rejected: this node is not the leader. Names the leader if it is known.
    NotLeader(Option<NodeId>),
    /// Rejected: too many requests are pending.
    Overloaded,
    /// The proposal may or may not be committed, possibly later.
    UnknownOutcome,
    /// No majority confirmed the read.
    NoQuorum,
    ChangeRejected(ChangeError),
    Transferred,
    /// The leadership transfer failed or timed out; this node still leads.
    NotTransferred,
    /// Mutant B6 acknowledges an entry that is appended here but not committed.
    #[cfg(feature = "mutants")]
    Appended(Index),
}

/// Why a leader regards its entries up to `index` as committed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Counted {
    pub term: Term,
    /// The new commit index.
    pub index: Index,
    /// The last index that each voter has stored, as far as the leader knows.
    pub stored: Vec<(NodeId, Index)>,
}

/// Why a leader answers reads.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ReadBasis {
    /// The heartbeats that a majority answered; `None` if the lease was valid.
    pub round: Option<Round>,
    /// The commit index when they were sent.
    pub index: Index,
    /// The number of reads.
    pub requests: usize,
}

/// What the driver must do, in the order of the fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Effects {
    /// Nothing to do: why entries are committed, for the protocol trace.
    pub counted: Option<Counted>,
    /// The same for reads.
    pub reads: Vec<ReadBasis>,
    /// Start this write.
    pub persist: Option<Persist>,
    /// Send these messages; they may be lost.
    pub messages: Vec<(NodeId, Message)>,
    /// Start storing this snapshot and report [`Input::Stored`] when it is durable. Only one snapshot is
    /// stored at a time.
    pub store: Option<Store>,
    /// Replace the state machine with this durable snapshot.
    pub install: Option<Snapshot>,
    /// Apply these entries.
    pub committed: Vec<Committed>,
    /// Answer these requests.
    pub responses: Vec<(RequestId, Response)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, derive_more::Display)]
#[display(rename_all = "kebab-case")]
pub enum RoleName {
    Follower,
    PreCandidate,
    Candidate,
    Leader,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Status {
    pub role: RoleName,
    pub term: Term,
    /// The leader of the current term, if known.
    pub leader: Option<NodeId>,
    /// Highest index known to be committed.
    pub commit: Index,
    /// Highest index passed to the state machine.
    pub applied: Index,
    pub last: LogPosition,
    /// The last compacted entry; a snapshot covers the log up to here.
    pub base: LogPosition,
    /// Whether the node lost data and has not recovered it yet.
    pub damaged: bool,
}
