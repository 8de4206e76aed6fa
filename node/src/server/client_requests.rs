//! Client requests in the driver: from the queue to the core, and from the core's response to the reply.

use tokio::sync::oneshot;
use tokio::time::Instant;

use super::driver::Driver;
use super::request::{Operation, Query, Reply, Request};
use crate::codec::Codec;
use crate::machine::{Action, Proposal};
use crate::raft::{Change, Input, NodeId, RequestId, Response};

impl Driver {
    /// Starts a request, or answers it at once if it needs no quorum.
    pub(super) fn admit(&mut self, Request { operation, reply }: Request) {
        let answer = match operation {
            Operation::Write(action) => return self.propose(action, reply),
            Operation::Read(query) => {
                self.counters.reads += 1;
                let request = self.waiters.add(Some(query), reply);
                return self.inputs.push(Input::Read { request });
            }
            Operation::Change(change) => match self.without_address(&change) {
                Some(id) => Reply::NoAddress(id),
                None => {
                    let request = self.waiters.add(None, reply);
                    return self.inputs.push(Input::Change { request, change });
                }
            },
            Operation::Transfer(to) => {
                let request = self.waiters.add(None, reply);
                return self.inputs.push(Input::Transfer { request, to });
            }
            Operation::ReadLocal(query) => {
                self.counters.local_reads += 1;
                self.execute_query(&query)
            }
            // The watch ends when its reply is dropped.
            Operation::Watch(_) if self.is_stopping => return,
            Operation::Watch(watch) => {
                return self.watchers.add(watch, reply, &self.machine, self.core.status().applied);
            }
            Operation::Members => Reply::Report(self.members_report()),
            Operation::Status => Reply::Report(self.status_report()),
            Operation::Metrics(load) => Reply::Metrics(self.metrics_page(&self.metrics, &load)),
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
        let request = self.waiters.add(None, reply);
        self.inputs.push(Input::Propose { request, command });
    }

    /// A node to add whose address is unknown.
    fn without_address(&self, change: &Change) -> Option<NodeId> {
        let mut unknown =
            change.add.iter().filter(|(id, address)| address.is_none() && !self.peers.knows(**id));
        unknown.next().map(|(id, _)| *id)
    }

    /// Answers a request that the core has completed.
    pub(super) fn respond(&mut self, request: RequestId, response: Response) {
        let Some(waiter) = self.waiters.take(request) else {
            return;
        };
        let reply = match (response, &waiter.query) {
            (Response::ReadReady, Some(query)) => self.execute_query(query),
            #[cfg(feature = "mutants")]
            (Response::Appended(index), _) => self.acknowledge_early(index),
            (response, _) => Reply::Core(response),
        };
        waiter.reply(reply);
    }

    fn execute_query(&self, query: &Query) -> Reply {
        match query {
            Query::Key(key) => {
                Reply::Value { found: self.machine.get(key), revision: self.machine.revision() }
            }
            Query::Prefix(prefix) => {
                let listing = self.machine.listing(prefix);
                Reply::Listing { listing, revision: self.machine.revision() }
            }
        }
    }

    /// The response of mutant B6 before the entry is committed.
    #[cfg(feature = "mutants")]
    fn acknowledge_early(&self, index: crate::raft::Index) -> Reply {
        let entry = self.core.log().get(index).expect("invariant: the entry has just been appended");
        let crate::raft::Payload::Command(command) = &entry.payload else {
            unreachable!("invariant: clients propose commands")
        };
        let position = crate::raft::LogPosition { term: entry.term, index };
        let proposal = Proposal::decode(command.clone());
        let proposal = proposal.expect("invariant: proposals were encoded by this version");
        Reply::Applied(self.machine.predict(position, proposal))
    }
}
