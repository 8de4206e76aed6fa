//! Clients of one node, for tests of the client itself.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use history::NodeId;
use nemesis::links::ANY_PORT;
use targets::program::ClientPrograms;
use targets::{ClientOptions, Target};
use tokio::net::TcpSocket;
use workloads::{Client, Reads};

use super::RunCluster;
use super::network::Side;
use super::programs;

/// Creates the clients of one node, one after the other. They use a client program of their own, if the target has such programs.
pub(crate) struct Connector {
    target: Arc<dyn Target>,
    options: ClientOptions,
    programs: Option<ClientPrograms>,
}

impl Connector {
    /// A new client, which does not connect yet.
    pub(crate) fn client(&self) -> anyhow::Result<Box<dyn Client>> {
        super::client(&*self.target, self.programs.as_ref(), &self.options).context("cannot create a client")
    }

    /// The time in which a client has to answer.
    pub(crate) fn timeout(&self) -> Duration {
        self.target.request_timeout()
    }

    /// See [`ClientPrograms::problems`].
    pub(crate) fn problems(&self) -> Vec<String> {
        self.programs.as_ref().map(ClientPrograms::problems).unwrap_or_default()
    }
}

/// An address of a node that refuses connections.
pub(crate) struct Refusal {
    address: SocketAddr,
    /// Bound, so that no other program can listen there.
    _socket: TcpSocket,
}

impl RunCluster {
    /// Connects clients with a node through the links. To a node that ran already, a link is opened for these clients.
    pub(crate) async fn linked(&self, node: &NodeId) -> anyhow::Result<Connector> {
        let mut endpoints = self.endpoints.clone();
        if self.processes.is_external(node) {
            let link = self.links.listen_clients(ANY_PORT, node, self.direct[node]).await;
            endpoints.insert(node.clone(), link.context("cannot open a link")?);
        }
        self.connector(&self.target, node, &endpoints).await
    }

    /// Connects clients of another run with a node that ran already.
    pub(crate) async fn of_another_run(
        &self,
        node: &NodeId,
        target: &Arc<dyn Target>,
    ) -> anyhow::Result<Connector> {
        self.connector(target, node, &self.direct).await
    }

    /// Connects clients with a node past the links, so that no fault affects them.
    pub(crate) async fn unlinked(&self, node: &NodeId) -> anyhow::Result<Connector> {
        self.connector(&self.target, node, &self.direct).await
    }

    /// Connects clients with an address that refuses connections, in place of the node.
    pub(crate) async fn refused(&self, node: &NodeId, refusal: &Refusal) -> anyhow::Result<Connector> {
        let mut endpoints = self.endpoints.clone();
        endpoints.insert(node.clone(), refusal.address);
        self.connector(&self.target, node, &endpoints).await
    }

    /// An address that refuses connections, with the port for clients.
    pub(crate) fn refusal(&self, node: &NodeId) -> anyhow::Result<Refusal> {
        // A client of nodes that ran already has no fixed port, and some ports need root.
        let port = if self.processes.is_external(node) { 0 } else { self.endpoints[node].port() };
        let address = SocketAddr::from((self.addresses.side(Side::Refusing, 0), port));
        let bind = || {
            let socket = TcpSocket::new_v4()?;
            socket.bind(address)?;
            Ok::<_, std::io::Error>(Refusal { address: socket.local_addr()?, _socket: socket })
        };
        bind().with_context(|| format!("cannot reserve {address}"))
    }

    /// Clients of one node, which reach all nodes at these addresses.
    async fn connector(
        &self,
        target: &Arc<dyn Target>,
        node: &NodeId,
        endpoints: &BTreeMap<NodeId, SocketAddr>,
    ) -> anyhow::Result<Connector> {
        let programs = programs(target, endpoints, &self.launches[node].peers, &self.paths);
        if let Some(programs) = &programs {
            programs.prepare(node, 1).await?;
        }
        let options = ClientOptions {
            home: node.clone(),
            endpoints: [(node.clone(), endpoints[node])].into(),
            reads: Reads::Linearizable,
            isolation: None,
            follow_hints: false,
        };
        Ok(Connector { target: target.clone(), options, programs })
    }
}
