//! The leader's view of one follower, and its flow control.
//!
//! As in etcd, a follower is in one of three modes. *Probe*: one append at a time, until a position is found
//! at which both logs match. *Replicate*: a pipeline of appends, bounded in messages and bytes (thesis,
//! section 10.2.1). *Snapshot*: the follower needs compacted entries and gets a snapshot, chunk by chunk. No
//! mode has a timer: the empty append or empty chunk that follows a heartbeat reveals a lost message.

use std::collections::VecDeque;

use super::Limits;
use super::data_loss::Barrier;
use super::log::Log;
use super::message::{Append, Body, Chunk};
use super::types::{Index, Millis, Round, Snapshot};

/// How entries are sent to a follower.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Mode {
    /// Searches the last matching entry; `waiting` while an append is unacknowledged.
    Probe { waiting: bool },
    /// Sends appends without waiting for acknowledgements.
    Replicate,
    /// Sends a snapshot in place of compacted entries.
    Snapshot(Transfer),
}

/// A snapshot that is being sent.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Transfer {
    number: u64,
    snapshot: Snapshot,
    checksum: u32,
    /// Bytes that the follower has acknowledged.
    received: u64,
    /// Whether the next chunk was sent and is unacknowledged.
    waiting: bool,
}

impl Transfer {
    /// The next chunk, of at most `limit_bytes`.
    fn chunk(&self, limit_bytes: usize) -> Chunk {
        let size_bytes = self.snapshot.state.len();
        let from = usize::try_from(self.received).map_or(size_bytes, |from| from.min(size_bytes));
        let to = size_bytes.min(from + limit_bytes);
        Chunk {
            transfer: self.number,
            last: self.snapshot.last,
            members: self.snapshot.members.clone(),
            members_since: self.snapshot.members_since,
            size_bytes: size_bytes as u64,
            checksum: self.checksum,
            offset: from as u64,
            data: self.snapshot.state.slice(from..to),
        }
    }
}

/// The data that a leader replicates.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Source<'a> {
    pub(crate) log: &'a Log,
    pub(crate) commit: Index,
    /// Covers the compacted entries.
    pub(crate) snapshot: Option<&'a Snapshot>,
    pub(crate) limits: &'a Limits,
}

/// One append that has not been acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Inflight {
    last: Index,
    size_bytes: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Progress {
    /// Highest index known to be durable at the follower and equal to the leader's.
    pub(crate) matched: Index,
    /// The latest ReadIndex round that the follower has confirmed.
    pub(crate) confirmed: Round,
    /// When the last message from the follower arrived in this term.
    pub(crate) last_contact: Millis,
    /// Set once the follower has reported data loss.
    pub(crate) barrier: Option<Barrier>,
    next: Index,
    mode: Mode,
    inflight: VecDeque<Inflight>,
    inflight_bytes: usize,
    /// Whether an append went out since the last heartbeat.
    active: bool,
}

impl Progress {
    /// The initial state of a new leader, which assumes that the follower has the whole log (Raft, figure 2).
    pub(crate) fn new(last: Index, now: Millis) -> Self {
        Self {
            matched: Index(0),
            confirmed: Round(0),
            last_contact: now,
            barrier: None,
            next: last.next(),
            mode: Mode::Probe { waiting: false },
            inflight: VecDeque::new(),
            inflight_bytes: 0,
            active: false,
        }
    }

    /// The next message to send, if flow control allows one. `transfers` counts the snapshot transfers of
    /// this leader.
    pub(crate) fn next_message(&mut self, source: Source<'_>, transfers: &mut u64) -> Option<Body> {
        let Source { log, commit, limits, .. } = source;
        let is_full =
            self.inflight.len() >= limits.inflight_messages || self.inflight_bytes >= limits.inflight_bytes;
        let must_wait = match &mut self.mode {
            // These modes send one message, and then wait for its reply.
            Mode::Probe { waiting } | Mode::Snapshot(Transfer { waiting, .. }) => {
                std::mem::replace(waiting, true)
            }
            Mode::Replicate => self.next > log.last_index() || is_full,
        };
        if must_wait {
            return None;
        }
        self.active = true;
        if let Mode::Snapshot(transfer) = &self.mode {
            return Some(Body::Chunk(transfer.chunk(limits.chunk_bytes)));
        }
        let Some(previous) = log.position(self.next.previous()) else {
            *transfers += 1;
            self.begin_snapshot(source, *transfers);
            return self.next_message(source, transfers);
        };
        let entries = log.slice(self.next, limits.append_bytes);
        if self.mode == Mode::Replicate {
            let size_bytes = entries.iter().map(|entry| entry.payload.size_bytes()).sum();
            self.next.0 += entries.len() as u64;
            self.inflight.push_back(Inflight { last: self.next.previous(), size_bytes });
            self.inflight_bytes += size_bytes;
        }
        Some(Body::Append(Append { previous, entries, commit }))
    }

    fn begin_snapshot(&mut self, source: Source<'_>, number: u64) {
        let snapshot = source.snapshot.expect("invariant: a snapshot covers the compacted entries").clone();
        let checksum = crc32fast::hash(&snapshot.state);
        (self.inflight, self.inflight_bytes) = (VecDeque::new(), 0);
        self.mode = Mode::Snapshot(Transfer { number, snapshot, checksum, received: 0, waiting: false });
    }

    /// The message that follows a heartbeat: an empty append that reveals a lost append or repeats an
    /// unacknowledged probe, or an empty chunk that asks how much of a snapshot has arrived. It carries no
    /// data because the follower may be down.
    pub(crate) fn heartbeat_probe(&mut self, source: Source<'_>) -> Option<Body> {
        let is_idle = !std::mem::take(&mut self.active);
        let is_behind = self.matched < source.log.last_index();
        if !is_idle || !is_behind {
            return None;
        }
        if let Mode::Snapshot(transfer) = &self.mode {
            return Some(Body::Chunk(transfer.chunk(0)));
        }
        // The previous entry is compacted; the next message starts a snapshot.
        let Some(previous) = source.log.position(self.next.previous()) else {
            self.probe_from(self.next);
            return None;
        };
        Some(Body::Append(Append { previous, entries: Vec::new(), commit: source.commit }))
    }

    /// The follower has received this many bytes of the snapshot.
    pub(crate) fn chunk_received(&mut self, number: u64, received: u64) {
        if let Mode::Snapshot(transfer) = &mut self.mode
            && transfer.number == number
        {
            transfer.received = received;
            // The last chunk is acknowledged by an `AppendReply` when the snapshot is stored.
            transfer.waiting = received >= transfer.snapshot.state.len() as u64;
        }
    }

    /// The follower's log matches up to `matched`. Returns whether `matched` has advanced.
    pub(crate) fn accepted(&mut self, matched: Index) -> bool {
        while let Some(done) = self.inflight.pop_front_if(|append| append.last <= matched) {
            self.inflight_bytes -= done.size_bytes;
        }
        let has_advanced = matched > self.matched;
        self.matched = self.matched.max(matched);
        self.next = self.next.max(self.matched.next());
        match &self.mode {
            // An acknowledgement of an earlier append does not end the transfer.
            Mode::Snapshot(transfer) if self.matched < transfer.snapshot.last.index => {}
            Mode::Snapshot(_) => {
                self.next = self.matched.next();
                self.mode = Mode::Replicate;
            }
            Mode::Probe { .. } | Mode::Replicate => self.mode = Mode::Replicate,
        }
        has_advanced
    }

    /// The follower lacks `previous`; `hint` is the last entry that may match. Stale rejections are ignored.
    pub(crate) fn rejected(&mut self, previous: Index, hint: Index) {
        if !self.is_counted() {
            self.matched = Index(0);
        }
        let stale = match self.mode {
            Mode::Probe { .. } => previous != self.next.previous(),
            Mode::Replicate => previous <= self.matched,
            Mode::Snapshot(_) => true,
        };
        if stale {
            return;
        }
        self.probe_from(previous.min(hint.next()).max(self.matched.next()));
    }

    /// Forgets the appends in flight, and searches the last matching entry from `next` backwards.
    pub(crate) fn probe_from(&mut self, next: Index) {
        (self.next, self.mode, self.inflight_bytes) = (next, Mode::Probe { waiting: false }, 0);
        self.inflight.clear();
    }

    /// The follower has lost data: it is not counted until it has stored the barrier.
    pub(crate) fn reset_after_data_loss(&mut self, barrier: Barrier, last: Index) {
        (self.barrier, self.matched) = (Some(barrier), Index(0));
        self.probe_from(last.next());
    }

    /// Whether the follower's acknowledgements count. They do not while it recovers from data loss: an
    /// acknowledgement in flight may refer to the lost log.
    pub(crate) fn is_counted(&self) -> bool {
        self.barrier.is_none_or(|barrier| barrier.is_passed)
    }

    /// The matched index that counts for a commit.
    pub(crate) fn counted_index(&self) -> Index {
        if self.is_counted() { self.matched } else { Index(0) }
    }

    /// The entry after which replication resumes: the last matching one, or the last one of the snapshot that
    /// is being sent.
    pub(crate) fn resumes_after(&self) -> Index {
        match &self.mode {
            Mode::Snapshot(transfer) => transfer.snapshot.last.index,
            Mode::Probe { .. } | Mode::Replicate => self.matched,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::membership::Membership;
    use crate::raft::types::{LogPosition, Term};

    #[test]
    fn late_rejection_does_not_move_next_below_matched() {
        let mut progress = Progress::new(Index(9), Millis(0));
        progress.accepted(Index(7));
        progress.rejected(Index(5), Index(0));
        assert_eq!(progress.next, Index(10));
        progress.rejected(Index(9), Index(0));
        assert_eq!(progress.next, Index(8));
    }

    #[test]
    fn lost_chunk_is_sent_again_after_a_heartbeat_and_replies_of_other_transfers_are_ignored() {
        let last = LogPosition { term: Term(1), index: Index(6) };
        let (members, members_since, state) = (Membership::default(), Index(0), "0123456789".into());
        let snapshot = Snapshot { last, members, members_since, state };
        let log = Log::recovered(Some(&snapshot), Membership::default(), Vec::new());
        let limits = Limits { chunk_bytes: 4, ..Limits::DEFAULT };
        let source = Source { log: &log, commit: Index(0), snapshot: Some(&snapshot), limits: &limits };
        let mut progress = Progress::new(Index(6), Millis(0));
        progress.rejected(Index(6), Index(2));
        let Some(Body::Chunk(first)) = progress.next_message(source, &mut 7) else { panic!("a chunk") };
        progress.chunk_received(first.transfer + 1, 8);
        assert!(progress.heartbeat_probe(source).is_none(), "a chunk has just been sent");
        let Some(Body::Chunk(empty)) = progress.heartbeat_probe(source) else { panic!("an empty chunk") };
        assert_eq!((empty.transfer, empty.offset, empty.data.len()), (first.transfer, 0, 0));
        progress.chunk_received(first.transfer, 0);
        assert_eq!(progress.next_message(source, &mut 7), Some(Body::Chunk(first)));
    }
}
