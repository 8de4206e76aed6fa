//! Snapshots: log compaction, and replication to followers that need compacted entries.
//!
//! The driver encodes the applied state when the log is long enough. The snapshot is stored before the log is
//! compacted. A follower that needs compacted entries receives the stored snapshot in chunks, stores the
//! whole, and only then replaces its state and its log (Raft, section 7). Only one snapshot is stored at a
//! time, so an older one never replaces a newer one.

use bytes::{Bytes, BytesMut};

use super::message::{Body, Chunk};
use super::types::{Index, LogPosition, NodeId, Snapshot};
use super::{Core, Role, Store};
use crate::mutant::mutant;

/// The stored snapshot, and those that are being stored or received.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Snapshots {
    pub(super) latest: Option<Snapshot>,
    storing: Option<Store>,
    receiving: Option<Receiving>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Receiving {
    from: NodeId,
    chunk: Chunk,
    received: BytesMut,
}

impl Snapshots {
    pub(super) fn recovered(latest: Option<Snapshot>) -> Self {
        Self { latest, ..Self::default() }
    }

    /// The last index of the stored snapshot, 0 if there is none.
    pub(super) fn last_index(&self) -> Index {
        self.latest.as_ref().map_or(Index(0), |latest| latest.last.index)
    }
}

impl Receiving {
    fn is_same_transfer(&self, from: NodeId, chunk: &Chunk) -> bool {
        self.from == from && self.chunk.transfer == chunk.transfer && self.chunk.last == chunk.last
    }

    /// The snapshot, once all chunks have arrived. If the checksum is wrong, the received bytes are dropped.
    fn complete(&mut self) -> Option<Snapshot> {
        let Chunk { last, ref members, members_since, size_bytes, checksum, .. } = self.chunk;
        if (self.received.len() as u64) < size_bytes {
            return None;
        }
        let state = std::mem::take(&mut self.received).freeze();
        let is_whole = crc32fast::hash(&state) == checksum;
        is_whole.then(|| Snapshot { last, members: members.clone(), members_since, state })
    }
}

impl Core {
    /// The size of the stored snapshot, 0 if there is none.
    pub fn snapshot_bytes(&self) -> usize {
        self.snapshots.latest.as_ref().map_or(0, |snapshot| snapshot.state.len())
    }

    /// Stores a new snapshot that the driver has encoded.
    pub(super) fn snapshot(&mut self, applied: Index, state: Bytes) {
        assert!(applied <= self.applied, "invariant: what is in a snapshot was handed out for applying");
        let is_newer = applied > self.snapshots.last_index() && self.snapshots.storing.is_none();
        let named = if mutant!(self.config, E1) { applied.previous() } else { applied };
        if let Some(last) = self.log.position(named).filter(|_| is_newer) {
            let (members_since, members) = self.log.membership_at(applied).clone();
            self.store(Snapshot { last, members, members_since, state }, None);
        }
    }

    fn store(&mut self, snapshot: Snapshot, from: Option<NodeId>) {
        self.outbox.effects.store = Some(Store { snapshot: snapshot.clone(), from });
        self.snapshots.storing = Some(Store { snapshot, from });
    }

    /// A snapshot is durable: installs it if it is ahead of the state, and compacts the log.
    pub(super) fn stored(&mut self, last: LogPosition) {
        let storing = self.snapshots.storing.take();
        let Some(Store { snapshot, from }) = storing.filter(|storing| storing.snapshot.last == last) else {
            unreachable!("invariant: only what was handed out is stored");
        };
        if last.index > self.commit || (mutant!(self.config, E5) && from.is_some()) {
            self.install(&snapshot);
        }
        self.compact(last);
        self.snapshots.latest = Some(snapshot);
        if let Some(leader) = from.filter(|_| self.leader == from) {
            self.acknowledge(leader, last.index);
        }
    }

    /// Replaces the state by a snapshot that is ahead of the commit index. If the log has the last entry of
    /// the snapshot, it keeps the entries after that one; any other log conflicts with the leader's and is
    /// replaced. Storing may take so long that this node leads by then, with a commit index behind the
    /// snapshot.
    fn install(&mut self, snapshot: &Snapshot) {
        let last = snapshot.last;
        let ends_before = self.log.last_index() < last.index;
        if self.log.term_at(last.index) != Some(last.term) && (ends_before || !mutant!(self.config, E4)) {
            let leads = matches!(self.role, Role::Leader(_));
            assert!(!leads, "invariant: a leader has all committed entries");
            self.log.replace(snapshot);
        }
        self.commit = last.index;
        if !mutant!(self.config, E11) {
            self.applied = last.index;
        }
        self.outbox.effects.install = Some(snapshot.clone());
    }

    /// Drops the entries that the snapshot covers, except for the last ones.
    fn compact(&mut self, last: LogPosition) {
        let limits = &self.config.limits;
        let retained = self.log.count_back(last.index, limits.retained_entries, limits.retained_bytes);
        let retained = retained.max(self.entries_needed_by_followers(last.index));
        let to = Index(last.index.0 - retained).min(self.log.last_issued());
        let base = self.log.position(to).filter(|base| base.index > self.log.base().index);
        if let Some(base) = base {
            self.log.compact(base);
        }
        self.outbox.compact_to = Some(self.log.base().index);
    }

    /// How many of the entries up to `last` an active follower still needs. Without them, a follower that
    /// receives a large snapshot under load would need another snapshot after it, and so on.
    fn entries_needed_by_followers(&self, last: Index) -> u64 {
        let (limits, base) = (&self.config.limits, self.log.base().index);
        let after = self.active_followers().map(|(_, progress)| progress.resumes_after());
        let needed = after.filter(|after| *after >= base).map(|after| last.0.saturating_sub(after.0));
        let fits = |needed: &u64| {
            *needed <= limits.needed_entries
                && self.log.count_back(last, *needed, limits.needed_bytes) == *needed
        };
        needed.filter(fits).max().unwrap_or(0)
    }

    pub(super) fn on_chunk(&mut self, from: NodeId, chunk: Chunk) {
        self.follow(from);
        if chunk.last.index <= self.commit && !mutant!(self.config, E5) {
            return self.acknowledge(from, chunk.last.index);
        }
        if self.snapshots.storing.is_some() {
            return;
        }
        let receiving = match &mut self.snapshots.receiving {
            Some(receiving) if receiving.is_same_transfer(from, &chunk) => receiving,
            other => other.insert(Receiving { from, chunk: chunk.clone(), received: BytesMut::new() }),
        };
        if chunk.offset == receiving.received.len() as u64 {
            receiving.received.extend_from_slice(&chunk.data);
        }
        if let Some(snapshot) = receiving.complete() {
            self.snapshots.receiving = None;
            return self.store(snapshot, Some(from));
        }
        let (transfer, received) = (chunk.transfer, receiving.received.len() as u64);
        self.send(from, Body::ChunkReply { transfer, received });
    }

    pub(super) fn on_chunk_reply(&mut self, from: NodeId, transfer: u64, received: u64) {
        if let Some(progress) = self.role.progress(from) {
            progress.chunk_received(transfer, received);
        }
    }
}
