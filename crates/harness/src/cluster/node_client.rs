//! Clients of one node, for tests of the client itself.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context;
use futures_util::future::try_join_all;
use history::NodeId;
use machine::links::ANY_PORT;
use targets::{ClientOptions, Clients, Routes, Target};
use tokio::net::TcpSocket;
use workloads::{Client, Completion, Request, Transcript};

use super::RunCluster;
use super::network::Side;

/// How long a request is repeated: elections take time, and reads may be stale.
pub(crate) const REPEAT_LIMIT: Duration = Duration::from_secs(5);
pub(crate) const PAUSE: Duration = Duration::from_millis(50);

/// An operation, from the request to its outcome.
pub(crate) struct Exchange {
    pub(crate) completion: Completion,
    pub(crate) transcript: Transcript,
    /// See [`Client::explanation`].
    pub(crate) explanation: Option<String>,
    /// The hint in a refusal, and the node that it names.
    pub(crate) leader_hint: Option<(String, Option<NodeId>)>,
    pub(crate) took: Duration,
    /// What was wrong with the client program itself.
    pub(crate) problem: Option<String>,
}

impl Exchange {
    pub(crate) fn is_ok(&self) -> bool {
        self.completion.is_ok()
    }
}

/// A client as a worker of a run has it: another one follows after an operation that did not succeed. It uses a client program of
/// its own, if the target has such programs.
pub(crate) struct NodeClient {
    target: Arc<dyn Target>,
    pub(crate) options: ClientOptions,
    clients: Arc<dyn Clients>,
    client: Option<Box<dyn Client>>,
}

impl NodeClient {
    pub(crate) async fn invoke(&mut self, request: &Request) -> Exchange {
        let mut client = self.client.take().unwrap_or_else(|| self.clients.client(&self.options));
        let known = self.clients.problems();

        let start = Instant::now();
        let completion = client.invoke(request).await;
        let took = start.elapsed();

        let mut transcript = client.transcript(request);
        if !self.target.properties().clients.declares_functions {
            transcript = summarized(request, &completion);
        }
        let explanation = client.explanation(request);
        let leader_hint = client.leader_hint().filter(|_| !completion.is_ok()).map(|hint| {
            let node = self.options.names.find(&hint);
            (hint, node)
        });

        let problem = self.clients.problems().into_iter().find(|problem| !known.contains(problem));
        self.client = completion.is_ok().then_some(client);
        Exchange { completion, transcript, explanation, leader_hint, took, problem }
    }

    /// Repeats a request until its exchange `is_done`, or for too long; returns the last exchange.
    pub(crate) async fn repeat(
        &mut self,
        request: &Request,
        is_done: &dyn Fn(&Exchange) -> bool,
    ) -> Exchange {
        let deadline = Instant::now() + REPEAT_LIMIT;
        loop {
            let exchange = self.invoke(request).await;
            if is_done(&exchange) || Instant::now() > deadline {
                return exchange;
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// The time in which it has to answer.
    pub(crate) fn timeout(&self) -> Duration {
        self.target.request_timeout()
    }

    /// Whether it took so long that a run kills it.
    pub(crate) fn is_too_late(&self, exchange: &Exchange) -> bool {
        exchange.took >= 2 * self.timeout()
    }
}

/// Built-in clients keep no transcript.
fn summarized(request: &Request, completion: &Completion) -> Transcript {
    let received = match completion {
        Completion::Ok(result) => result.to_string(),
        Completion::Fail(error) | Completion::Info(error) => error.clone(),
    };
    let sent = format!("{} {}", request.key().unwrap_or_default(), request.argument());
    Transcript { sent: sent.trim().to_owned(), received }
}

impl RunCluster {
    /// A client that reaches a node through the links. To a node that ran already, a link is opened for it.
    pub(crate) async fn linked(&self, node: &NodeId) -> anyhow::Result<NodeClient> {
        let mut endpoints = self.endpoints.clone();
        if self.processes.is_external(node) {
            let link = self.links.listen_clients(ANY_PORT, node, self.direct[node]).await;
            endpoints.insert(node.clone(), link.context("cannot open a link")?);
        }
        self.node_client(&self.target, node, &endpoints).await
    }

    /// A client past the links, so that no fault affects it. The target may be that of another run.
    pub(crate) async fn unlinked(&self, run: &Arc<dyn Target>, node: &NodeId) -> anyhow::Result<NodeClient> {
        self.node_client(&self.launcher.with_state(run.clone()), node, &self.direct).await
    }

    /// So many clients with an address that refuses connections in place of the node, and the socket that reserves this address.
    pub(crate) async fn refused(
        &self,
        node: &NodeId,
        count: usize,
    ) -> anyhow::Result<(Vec<NodeClient>, TcpSocket)> {
        // A client of nodes that ran already has no fixed port, and some ports need root.
        let port = if self.processes.is_external(node) { 0 } else { self.endpoints[node].port() };
        let address = SocketAddr::from((self.addresses.side(Side::Refusing, 0), port));
        // Bound, so that no other program can listen there.
        let socket = TcpSocket::new_v4().and_then(|socket| socket.bind(address).map(|()| socket));
        let socket = socket.with_context(|| format!("cannot reserve {address}"))?;
        let mut endpoints = self.endpoints.clone();
        endpoints.insert(node.clone(), socket.local_addr()?);

        let clients = (0..count).map(|_| self.node_client(&self.target, node, &endpoints));
        Ok((try_join_all(clients).await?, socket))
    }

    /// A client of one node, which reaches all nodes at these addresses.
    async fn node_client(
        &self,
        target: &Arc<dyn Target>,
        node: &NodeId,
        endpoints: &BTreeMap<NodeId, SocketAddr>,
    ) -> anyhow::Result<NodeClient> {
        let clients = self.prepared_clients(target, node, endpoints).await?;
        Ok(self.client_among(clients, target, node, endpoints[node]))
    }

    /// Starts the client program of a node, if the target has one.
    pub(super) async fn prepared_clients(
        &self,
        target: &Arc<dyn Target>,
        node: &NodeId,
        endpoints: &BTreeMap<NodeId, SocketAddr>,
    ) -> anyhow::Result<Arc<dyn Clients>> {
        let advertised = self.launches[node].cluster.clone();
        let clients = target.clients(&Routes {
            endpoints: endpoints.clone(),
            advertised,
            hosts: self.hosts.clone(),
            logs: self.paths.dir.clone(),
            containers: self.insides.clone(),
        });
        clients.prepare(node, 1).await.map_err(anyhow::Error::msg)?;
        Ok(clients)
    }

    /// One more of these clients. They share a program that can serve several at once.
    pub(super) fn client_among(
        &self,
        clients: Arc<dyn Clients>,
        target: &Arc<dyn Target>,
        node: &NodeId,
        address: SocketAddr,
    ) -> NodeClient {
        let endpoints = BTreeMap::from([(node.clone(), address)]);
        let options = ClientOptions { endpoints, follow_hints: false, ..self.own_options(node) };
        NodeClient { target: target.clone(), options, clients, client: None }
    }
}
