//! Client requests and replies, independent of HTTP.

use serde_json::Value as Json;
use tokio::sync::oneshot;

use crate::machine::{Action, Applied, Batch, Compacted, Listing, Revision, Selection, Stored};
use crate::raft::{Change, Index, NodeId, Response};

#[derive(Debug)]
pub(crate) struct Request {
    pub(crate) operation: Operation,
    /// Receives the reply; closed if the client has disconnected.
    pub(crate) reply: oneshot::Sender<Reply>,
}

#[derive(Debug)]
pub(crate) enum Operation {
    /// A write to the state machine.
    Write(Action),
    /// A linearizable read.
    Read(Selection),
    /// A read of the state that this node has applied, which may be stale.
    ReadLocal(Selection),
    Status,
    /// The members in the log of this node.
    Members,
    Change(Change),
    Transfer(Option<NodeId>),
    /// The next changes that a watcher has not seen.
    Watch(Watch),
    /// The metrics of this node, with those that other tasks count.
    Metrics(HttpLoad),
    /// Entries in the log of this node; by default from the first one in the log to the last.
    Log {
        from: Option<Index>,
        to: Option<Index>,
    },
    /// The digests of the applied state.
    Hash,
}

/// The current work of the HTTP server.
#[derive(Debug)]
pub(crate) struct HttpLoad {
    pub(crate) connections: usize,
    pub(crate) requests: usize,
    pub(crate) watchers: usize,
}

/// The next request of a watcher.
#[derive(Debug)]
pub(crate) struct Watch {
    pub(crate) selection: Selection,
    /// The first revision to return; by default the next one.
    pub(crate) next: Option<Revision>,
    /// Whether to wait for a limited time if there is no change yet.
    pub(crate) waits: bool,
}

#[derive(Debug)]
pub(crate) enum Reply {
    /// The write was committed and applied, with this result.
    Applied(Applied),
    /// The core rejected the request, or completed it without an entry.
    Core(Response),
    /// The membership change was rejected: the address of this node is unknown.
    NoAddress(NodeId),
    /// The value of a key, and the revision of the state.
    Value { found: Option<Stored>, revision: Revision },
    /// Keys with their values, and the revision of the state.
    Listing { listing: Listing, revision: Revision },
    /// Changes, and the last applied index of this node.
    Changes { batch: Batch, applied: Index },
    /// The history no longer has the changes that a watcher needs next.
    Compacted(Compacted),
    /// Status, members, log or digests of this node, or the end of a membership change.
    Report(Json),
    /// The metrics of this node, for Prometheus.
    Metrics(String),
}
