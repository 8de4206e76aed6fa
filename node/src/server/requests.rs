//! Client requests and replies, independent of HTTP, and their way through the driver: from the queue to the
//! core, and from the core's response to the reply.
//!
//! A watcher requests the changes from a revision on, gets a batch, and requests the next one. Nothing is
//! buffered for it: the changes stay in the bounded history, and a watcher that is too slow finds that its
//! next revision is compacted.

use std::time::Duration;

use serde_json::Value as Json;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::driver::Driver;
use crate::codec::Codec;
use crate::machine::{Action, Applied, Batch, Compacted, Listing, Proposal, Revision, Selection, Stored};
use crate::raft::{Change, Index, Input, NodeId, RequestId, Response};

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

/// The timeout of a request. A leader without a quorum fails its requests much earlier; this limit is for a
/// quorum that answers but cannot write.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The time after which a watcher gets an empty batch.
const WATCH_TIMEOUT: Duration = Duration::from_secs(1);

/// A client that waits for a reply.
pub(super) struct Waiting<T> {
    wanted: T,
    deadline: Instant,
    reply: oneshot::Sender<Reply>,
}

impl<T> Waiting<T> {
    /// Replies to the client if it is still connected.
    pub(crate) fn reply(self, reply: Reply) {
        let _ = self.reply.send(reply);
    }
}

impl Driver {
    /// Starts a request, or answers it at once if it needs no quorum.
    pub(super) fn admit(&mut self, Request { operation, reply }: Request) {
        let answer = match operation {
            Operation::Write(action) => return self.propose(action, reply),
            Operation::Read(query) => {
                self.counters.reads += 1;
                return self.submit(Some(query), reply, Input::Read);
            }
            Operation::Change(change) => match self.without_address(&change) {
                Some(id) => Reply::NoAddress(id),
                None => return self.submit(None, reply, |request| Input::Change(request, change)),
            },
            Operation::Transfer(to) => {
                return self.submit(None, reply, |request| Input::Transfer(request, to));
            }
            Operation::ReadLocal(query) => {
                self.counters.local_reads += 1;
                self.execute_query(&query)
            }
            // The watch ends when its reply is dropped.
            Operation::Watch(_) if self.is_stopping => return,
            Operation::Watch(watch) => {
                let now = Instant::now();
                let deadline = if watch.waits { now + WATCH_TIMEOUT } else { now };
                return self.poll_watcher(Waiting { wanted: watch, deadline, reply }, now);
            }
            Operation::Members => Reply::Report(self.members_report()),
            Operation::Status => Reply::Report(self.status_report()),
            Operation::Metrics(load) => Reply::Metrics(self.metrics_page(&load)),
            Operation::Log { from, to } => Reply::Report(self.log_report(from, to)),
            Operation::Hash => Reply::Report(self.hash_report()),
        };
        let _ = reply.send(answer);
    }

    fn propose(&mut self, action: Action, reply: oneshot::Sender<Reply>) {
        self.counters.proposals += 1;
        let command = Proposal { elapsed_ms: self.log_time.pass(Instant::now()), action }.encode();
        #[cfg(feature = "mutants")]
        if let Some(applied) = self.machine.earlier_result(&command) {
            return drop(reply.send(Reply::Applied(applied)));
        }
        self.submit(None, reply, |request| Input::Propose(request, command));
    }

    /// Passes a request to the core. A read has a query; a write is answered with the result of its entry.
    fn submit(
        &mut self,
        query: Option<Selection>,
        reply: oneshot::Sender<Reply>,
        input: impl FnOnce(RequestId) -> Input,
    ) {
        self.last_request.0 += 1;
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        self.waiters.insert(self.last_request, Waiting { wanted: query, deadline, reply });
        self.inputs.push(input(self.last_request));
    }

    /// Replies to requests that have timed out. The outcome of a write is then unknown.
    pub(super) fn expire_requests(&mut self, now: Instant) {
        while let Some(first) = self.waiters.first_entry().filter(|first| first.get().deadline <= now) {
            let waiter = first.remove();
            let response =
                if waiter.wanted.is_some() { Response::NoQuorum } else { Response::UnknownOutcome };
            waiter.reply(Reply::Core(response));
        }
    }

    /// Replies to watchers that have new changes or have timed out.
    pub(super) fn notify_watchers(&mut self, now: Instant) {
        std::mem::take(&mut self.watchers).into_iter().for_each(|watcher| self.poll_watcher(watcher, now));
    }

    /// Replies with the available changes, or lets the watcher wait until its deadline.
    fn poll_watcher(&mut self, mut watcher: Waiting<Watch>, now: Instant) {
        if watcher.reply.is_closed() {
            return;
        }
        let applied = self.core.status().applied;
        let next = watcher.wanted.next.unwrap_or(Revision::from(applied).next());
        match self.machine.data.history.batch(next, &watcher.wanted.selection, applied.into()) {
            Ok(batch) if batch.changes.is_empty() && now < watcher.deadline => {
                watcher.wanted.next = Some(batch.next);
                self.watchers.push(watcher);
            }
            Ok(batch) => watcher.reply(Reply::Changes { batch, applied }),
            Err(compacted) => watcher.reply(Reply::Compacted(compacted)),
        }
    }

    /// A node to add whose address is unknown.
    fn without_address(&self, change: &Change) -> Option<NodeId> {
        let mut unknown =
            change.add.iter().filter(|(id, address)| address.is_none() && !self.peers.knows_address(**id));
        unknown.next().map(|(id, _)| *id)
    }

    /// Answers a request that the core has completed.
    pub(super) fn respond(&mut self, request: RequestId, response: Response) {
        let Some(waiter) = self.waiters.remove(&request) else {
            return;
        };
        let reply = match (response, &waiter.wanted) {
            (Response::ReadReady, Some(query)) => self.execute_query(query),
            #[cfg(feature = "mutants")]
            (Response::Appended(index), _) => {
                let entry = self.core.log().get(index).expect("invariant: the entry has just been appended");
                Reply::Applied(self.machine.predict(entry))
            }
            (response, _) => Reply::Core(response),
        };
        waiter.reply(reply);
    }

    fn execute_query(&self, query: &Selection) -> Reply {
        let (keys, revision) = (&self.machine.data.keys, self.machine.data.revision);
        match query {
            Selection::Key(key) => Reply::Value { found: keys.get(key).cloned(), revision },
            Selection::Prefix(prefix) => Reply::Listing { listing: keys.listing(prefix), revision },
        }
    }
}
