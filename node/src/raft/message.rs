//! The messages between nodes.
//!
//! Every message carries the sender's current term, and a higher term makes the receiver step down (Raft,
//! section 5.1). The one exception are vote requests that arrive while the leader is active (thesis, section
//! 4.2.3).

use bytes::Bytes;

use super::membership::Membership;
use super::types::{Entry, Index, LogPosition, Nonce, Round, Term};

/// One message; the connection identifies the sender.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Message {
    /// The sender's current term.
    pub term: Term,
    pub body: Body,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Body {
    /// Asks whether the receiver would grant a vote in the next term. Changes no state at the receiver
    /// (thesis, section 9.6). `last` is the end of the candidate's log, as in a [`Body::Vote`].
    PreVote { last: LogPosition },
    /// Response to [`Body::PreVote`].
    PreVoteReply { granted: bool },
    /// `RequestVote`.
    Vote {
        last: LogPosition,
        /// Set if a leadership transfer started this election: voters grant their vote although the old
        /// leader is active (thesis, section 4.2.3).
        transferred: bool,
    },
    /// Response to [`Body::Vote`]. A granted vote is sent only after it is durable.
    VoteReply { granted: bool },
    /// `AppendEntries`.
    Append(Append),
    /// Response to [`Body::Append`].
    AppendReply(AppendReply),
    /// A heartbeat. Carries no entries and is answered without waiting for the disk.
    Heartbeat {
        /// The commit index, limited to the matching part of the receiver's log.
        commit: Index,
        /// The latest ReadIndex round.
        round: Round,
    },
    /// Response to [`Body::Heartbeat`]; confirms the leader in this term.
    HeartbeatReply { round: Round },
    /// `InstallSnapshot`: a chunk of a snapshot, for a follower that needs compacted entries.
    Chunk(Chunk),
    /// Response to [`Body::Chunk`] while the snapshot is incomplete. After the last chunk,
    /// [`AppendReply::Accepted`] reports that the snapshot is stored.
    ChunkReply {
        transfer: u64,
        /// Bytes received so far, which is the offset of the next chunk.
        received: u64,
    },
    /// Start an election at once; ends a leadership transfer (thesis, section 3.10).
    TimeoutNow,
    /// Response of a node that lost data, to heartbeats and instead of [`AppendReply::Accepted`]. The leader
    /// must not count this node (see `data_loss`).
    Damaged {
        /// Identifies the process that needs recovery.
        nonce: Nonce,
        /// The last matching durable index; `None` in responses to heartbeats.
        matched: Option<Index>,
    },
    /// The process that sent [`Body::Damaged`] has recovered everything that it may have acknowledged.
    Restored { nonce: Nonce },
    /// Response to a request of an older term. [`Message::term`] has the current one.
    Outdated,
}

impl Body {
    /// Whether the sender expects a response.
    pub(crate) fn is_request(&self) -> bool {
        matches!(
            self,
            Body::PreVote { .. }
                | Body::Vote { .. }
                | Body::Append(_)
                | Body::Heartbeat { .. }
                | Body::Chunk(_)
        )
    }
}

/// Entries for a follower, and the position of the entry before them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Append {
    /// The entry before the first one in `entries`; the receiver must have it.
    pub previous: LogPosition,
    /// Contiguous entries after `previous`.
    pub entries: Vec<Entry>,
    /// The leader's commit index.
    pub commit: Index,
}

/// A chunk of a snapshot. Every chunk describes the whole snapshot, so the transfer can start with any of
/// them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Chunk {
    /// The number of the transfer within the leader's term; chunks of different transfers are never combined.
    pub transfer: u64,
    /// The last entry that the snapshot includes.
    pub last: LogPosition,
    /// The members as of that entry.
    pub members: Membership,
    /// The index of the entry that set these members; 0 for the founders.
    pub members_since: Index,
    /// Size of the whole state in bytes.
    pub size_bytes: u64,
    /// CRC-32 of the whole state.
    pub checksum: u32,
    /// Byte offset of this chunk.
    pub offset: u64,
    pub data: Bytes,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum AppendReply {
    /// The follower's log matches the leader's up to this index and is durable.
    Accepted { matched: Index },
    /// The follower lacks `previous`.
    Rejected {
        previous: Index,
        /// The last position in the follower's log that can still match.
        hint: LogPosition,
    },
}
