//! The bodies of status and debug responses.

use serde_json::{Value as Json, json};

use super::driver::Driver;
use crate::codec::Codec;
use crate::raft::{Entry, Index, Payload};

/// The maximum number of entries in one log report.
const MAX_LOG_ENTRIES: u64 = 1_000;
/// The payload bytes after which a log report ends: computing their checksums blocks the driver.
const MAX_LOG_BYTES: usize = 8 << 20;

impl Driver {
    /// The body of `GET /status`. Nodes with equal `applied` must have equal `applied_digest`.
    pub(super) fn status_report(&self) -> Json {
        let (status, config) = (self.core.status(), self.core.config());
        let peers = self.core.log().members().members().into_iter().filter(|id| *id != config.id);
        json!({
            "id": config.id,
            "cluster": self.peers.identity.cluster_id().map(|cluster| cluster.to_string()),
            "role": status.role.to_string(),
            "term": status.term.0,
            "leader": status.leader,
            "commit": status.commit.0,
            "applied": status.applied.0,
            "applied_digest": self.machine.digest(),
            "last_index": status.last.index.0,
            "revision": self.machine.data.revision.0,
            // The last compacted index.
            "snapshot_index": status.base.index.0,
            "damaged": status.damaged,
            "peers": peers.collect::<Vec<_>>(),
            "version": env!("CARGO_PKG_VERSION"),
            "mutant": config.mutant.map(|mutant| format!("{mutant:?}")),
        })
    }

    /// The body of `GET /members`.
    pub(super) fn members_report(&self) -> Json {
        let (log, commit) = (self.core.log(), self.core.status().commit);
        let members = log.members();
        json!({
            "voters": members.voters,
            // The old voters in a joint configuration, else empty.
            "outgoing": members.outgoing,
            "learners": members.learners,
            // Only of members that were added at run time.
            "addresses": members.addresses,
            // The entry that set these members; 0 for the founders.
            "index": log.members_since().0,
            "committed": log.members_since() <= commit,
        })
    }

    /// The body of `GET /debug/log`: the entries from `from` to `to`, as far as they are in the log and within
    /// the limits.
    pub(super) fn log_report(&self, from: Option<Index>, to: Option<Index>) -> Json {
        let (log, status) = (self.core.log(), self.core.status());
        let first = from.unwrap_or_default().max(log.base().index.next());
        let last = to.unwrap_or(log.last_index()).min(log.last_index());
        let (mut entries, mut next, mut size_bytes) = (Vec::new(), first, 0);
        while next <= last && next.0 - first.0 < MAX_LOG_ENTRIES && size_bytes < MAX_LOG_BYTES {
            let entry = log.get(next).expect("invariant: the log has all entries from its base to its end");
            size_bytes += entry.payload.size_bytes();
            entries.push(report(entry));
            next = next.next();
        }
        json!({
            "base": log.base().index.0,
            "last": log.last_index().0,
            "commit": status.commit.0,
            "entries": entries,
            "next": (next <= last).then_some(next.0),
        })
    }

    /// The body of `GET /debug/hash`. Nodes with equal `applied` have equal digests.
    pub(super) fn hash_report(&self) -> Json {
        let applied = self.core.status().applied;
        json!({
            "applied": applied.0,
            "state_digest": self.machine.state_digest(applied, self.core.log().members_at(applied)),
            "applied_digest": self.machine.digest(),
            "revision": self.machine.data.revision.0,
            "keys": self.machine.data.keys.count,
            "sessions": self.machine.sessions.count(),
        })
    }
}

/// An entry in `GET /debug/log`. Its checksum is equal on all nodes once it is committed.
fn report(entry: &Entry) -> Json {
    let kind = match &entry.payload {
        Payload::Noop => "noop",
        Payload::Command(_) => "command",
        Payload::Members(_) => "members",
    };
    json!({
        "index": entry.index.0,
        "term": entry.term.0,
        "kind": kind,
        "size_bytes": entry.payload.size_bytes(),
        "checksum": format!("{:08x}", crc32fast::hash(&entry.encode())),
    })
}
