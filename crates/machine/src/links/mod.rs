//! Links: TCP proxies on loopback by which faults control the traffic between nodes and clients.
//!
//! A link is one *data direction* over all connections of a pair, whichever side opened them; the pair is two nodes, or
//! a node and the clients. A rule holds the bytes of a link, adds latency, limits the bandwidth, delays the ends of
//! streams, makes connections half-open, or loses, repeats and reorders single messages if their [`Framing`] is known.
//! The connections of a pair can be reset and closed, also in place of a reply, and a reply can come late.
//!
//! Guarantees:
//! * Rules apply at once, also to existing connections, in the middle of a stream.
//! * No byte of a surviving stream is dropped or reordered; rules about messages drop and reorder whole messages.
//! * While any direction of a pair is held, no new connections of the pair are established.
//! * Overlapping faults add up: a link opens when the last of them is healed.
//!
//! With a switch ([`Links::switched`]) the links between nodes are directions of a packet network instead, and obey the
//! same rules; held packets are dropped. Clients still reach the nodes through proxies. The same holds for programs that talk over
//! their standard input and output ([`Links::routed`]): a router passes on their messages.
//!
//! Limits of a proxy: it cannot drop or reorder packets, lose a handshake (the client connects, and then nothing
//! arrives), let a connection time out because of missing keepalives, or carry UDP. Between nodes it accepts and resets
//! connections to a node that does not listen. Connections that bypass the links are found by [`Links::audit`], not
//! prevented.

mod audit;
mod connections;
mod endpoint;
mod entrance;
mod messages;
pub(crate) mod netlink;
mod probe;
mod proxy;
mod pump;
mod replies;
mod router;
mod rule;
mod series;
pub(crate) mod switch;
mod table;

use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, OnceLock};

use futures_util::FutureExt;
use history::{Framing, NodeId};
use parking_lot::Mutex;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

pub use self::switch::{Addresses, vacant_subnets};
use crate::process::{Processes, Registry};
use entrance::Listener;
use proxy::{Attribution, Proxy, Upstream};
use router::Network;
use switch::Switch;
use table::Table;

pub use audit::{Bypass, audit_until};
pub(crate) use connections::WeakLinks;
pub use connections::{LinkService, RoundTrip, Silent};
pub use endpoint::{CLIENTS, Endpoint, Link};
pub use entrance::{Entrances, MemoryStream};
pub use netlink::SockDiag;
pub use probe::ProbeEnds;
pub use proxy::Unattributed;
pub use replies::ReplyProbe;
pub use router::{Distribution, Latency, Messaging, Service};
pub use rule::{FaultId, Noise, Odds, Rule};
pub use series::SeriesProbe;
pub use table::{Contacts, LinkStats};

/// Any free port of loopback, for listeners.
pub const ANY_PORT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// All links of a cluster. Clones refer to the same links; listeners and connections are closed when the last one is
/// dropped.
#[derive(Clone, derive_more::Debug)]
pub struct Links(#[debug(skip)] Arc<Inner>);

struct Inner {
    table: Arc<Table>,
    /// The switch between the nodes, unless they are on loopback.
    switch: Option<Arc<Switch>>,
    /// The router between the nodes, if they talk over their standard input and output.
    router: Option<Arc<Network>>,
    registry: Registry,
    diag: Arc<SockDiag>,
    probes: Mutex<HashMap<Link, probe::Slot>>,
    /// The framing of messages, if it is known.
    framing: OnceLock<Framing>,
    /// The real addresses behind the proxies; `None` if nodes may connect to each other directly.
    upstreams: Mutex<Option<Vec<(SocketAddr, NodeId)>>>,
    tasks: Mutex<JoinSet<()>>,
}

impl Links {
    /// Creates an empty set of links; `registry` maps processes to nodes.
    ///
    /// # Errors
    /// When `NETLINK_SOCK_DIAG` cannot be used.
    pub fn new(registry: Registry) -> io::Result<Self> {
        Self::with(registry, Table::default(), None, None)
    }

    /// The same with a switch between the nodes, each of which gets a network namespace of its own. They reach each
    /// other at [`Links::address`], and must not have been started. `seed` decides which packets are affected.
    ///
    /// # Errors
    /// When this machine does not allow it.
    pub async fn switched(processes: &Arc<Processes>, nodes: &[NodeId], seed: u64) -> io::Result<Self> {
        Self::switched_for(processes, nodes, seed, false, &Addresses::new()).await
    }

    /// The same, if wanted with a host for the commands of a workload. They reach the nodes at [`Links::address`] too, and the
    /// rules for the links of clients apply to their packets.
    pub async fn switched_for(
        processes: &Arc<Processes>,
        nodes: &[NodeId],
        seed: u64,
        has_commands: bool,
        fixed: &Addresses,
    ) -> io::Result<Self> {
        let table = Table::default();
        let switch = Switch::start(Arc::clone(processes), nodes, seed, has_commands, fixed, &table).await?;
        Self::with(processes.registry().clone(), table, Some(Arc::new(switch)), None)
    }

    fn with(
        registry: Registry,
        table: Table,
        switch: Option<Arc<Switch>>,
        router: Option<Arc<Network>>,
    ) -> io::Result<Self> {
        let (table, diag) = (Arc::new(table), Arc::new(SockDiag::open()?));
        let upstreams = Mutex::new(Some(Vec::new()));
        let (probes, framing, tasks) = Default::default();
        let inner = Inner { table, switch, router, registry, diag, probes, framing, upstreams, tasks };
        Ok(Self(Arc::new(inner)))
    }

    /// Sets the framing of messages for listeners that are opened later. Has no effect when it is already set.
    pub fn set_framing(&self, framing: Framing) {
        self.0.framing.get_or_init(|| framing);
    }

    /// Opens the address at which only `source` reaches `destination`.
    pub async fn listen_pair(
        &self,
        source: &NodeId,
        destination: &NodeId,
        upstream: SocketAddr,
    ) -> io::Result<SocketAddr> {
        self.listen(ANY_PORT, destination, upstream, Attribution::Always(source.into())).await
    }

    /// Opens the address `at` at which every other node reaches `destination`; the source is found when a connection is
    /// accepted.
    pub async fn listen_attributed(
        &self,
        at: SocketAddr,
        destination: &NodeId,
        upstream: SocketAddr,
        unattributed: Unattributed,
    ) -> io::Result<SocketAddr> {
        self.listen(at, destination, upstream, Attribution::ByProcess(unattributed)).await
    }

    /// Opens the address `at` at which clients reach `destination`. If it has a port, it refuses connections while the node
    /// does not listen.
    pub async fn listen_clients(
        &self,
        at: SocketAddr,
        destination: &NodeId,
        upstream: SocketAddr,
    ) -> io::Result<SocketAddr> {
        self.listen(at, destination, upstream, Attribution::Always(Endpoint::Clients)).await
    }

    /// Opens the address `at` at which clients reach a node that may be on another machine. It never refuses
    /// connections, because only the sockets of this machine are known.
    pub async fn listen_for_existing(
        &self,
        at: SocketAddr,
        destination: &NodeId,
        upstream: SocketAddr,
    ) -> io::Result<SocketAddr> {
        self.redirect(destination, upstream);
        self.listen_clients(at, destination, upstream).await
    }

    /// Sends new connections of a node's proxies to the address that the node has moved to.
    pub fn redirect(&self, node: &NodeId, upstream: SocketAddr) {
        self.0.table.existing.lock().insert(node.clone(), upstream);
    }

    /// Opens the address `at` at which a node is reached without the links, and so without any fault.
    pub async fn listen_past(&self, at: SocketAddr, upstream: SocketAddr) -> io::Result<SocketAddr> {
        let relay = |mut client: TcpStream, upstream: Upstream| async move {
            // A failure at one end closes the other.
            if let Ok(mut node) = upstream.connect().await {
                let _ = copy_bidirectional(&mut client, &mut node).await;
            }
        };
        let upstream = self.upstream(upstream);
        self.serve_each(at, move |client| relay(client, upstream.clone())).await
    }

    /// Lets commands reach a port of a node at `localhost`, if they have a network of their own.
    pub async fn publish(&self, port: u16, upstream: SocketAddr) -> io::Result<()> {
        if let Some(switch) = self.0.switch.clone() {
            let serve = switch.publish(port, upstream).await?;
            self.0.tasks.lock().spawn(serve);
        }
        Ok(())
    }

    /// The address of a node in the network of the switch, if there is one: other nodes reach it there, at any port.
    pub fn address(&self, node: &NodeId) -> Option<Ipv4Addr> {
        self.0.switch.as_ref()?.address(node)
    }

    /// Whether a node listens at its real address; also true when that cannot be found out.
    pub fn is_listening(&self, upstream: SocketAddr) -> bool {
        self.upstream(upstream).is_listening()
    }

    /// Whether what is held is lost, as with a switch or a router, and not delivered later.
    pub fn lose_what_is_held(&self) -> bool {
        self.0.switch.is_some() || self.0.router.is_some()
    }

    pub fn are_routed(&self) -> bool {
        self.0.router.is_some()
    }

    /// Whether single messages can be affected.
    pub fn know_messages(&self) -> bool {
        self.0.framing.get().is_some() || self.0.router.is_some()
    }

    pub fn are_switched(&self) -> bool {
        self.0.switch.is_some()
    }

    fn upstream(&self, address: SocketAddr) -> Upstream {
        let diag = self.0.switch.as_ref().and_then(|switch| switch.diag(address.ip()));
        let switch = self.0.switch.clone().filter(|_| diag.is_some());
        Upstream { address, switch, diag: Arc::clone(diag.unwrap_or(&self.0.diag)) }
    }

    async fn listen(
        &self,
        at: SocketAddr,
        node: &NodeId,
        upstream: SocketAddr,
        attribution: Attribution,
    ) -> io::Result<SocketAddr> {
        if let Some(upstreams) = &mut *self.0.upstreams.lock() {
            upstreams.push((upstream, node.clone()));
        }
        let is_for_clients = matches!(attribution, Attribution::Always(Endpoint::Clients));
        let listener = Listener::bind(at, is_for_clients.then_some(self.entrances())).await?;
        let address = listener.address;

        // While the listener is closed, the kernel may assign an ephemeral port to another socket.
        let is_existing = self.0.table.existing.lock().contains_key(node);
        let refuses = at.port() != 0 && !is_existing && is_for_clients;
        let proxy = Proxy {
            refuses,
            destination: node.clone(),
            upstream: self.upstream(upstream),
            attribution,
            framing: self.0.framing.get().copied(),
            table: Arc::clone(&self.0.table),
            registry: self.0.registry.clone(),
            diag: Arc::clone(&self.0.diag),
        };
        self.spawn(Arc::new(proxy).serve(listener));
        Ok(address)
    }

    /// Opens an address, and serves every connection in a task of its own.
    async fn serve_each<F: Future<Output = ()> + Send + 'static>(
        &self,
        at: SocketAddr,
        serve: impl Fn(TcpStream) -> F + Send + 'static,
    ) -> io::Result<SocketAddr> {
        let (listener, address) = bind(at).await?;
        self.spawn(async move {
            let mut connections = JoinSet::new();
            loop {
                match listener.accept().await {
                    Ok((stream, _)) => _ = connections.spawn(serve(stream).boxed()),
                    Err(error) => proxy::rest_after(&error).await,
                }
                while connections.try_join_next().is_some() {}
            }
        });
        Ok(address)
    }

    /// Runs a task until the links are dropped.
    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.0.tasks.lock().spawn(task.boxed());
    }
}

async fn bind(at: SocketAddr) -> io::Result<(TcpListener, SocketAddr)> {
    let listener = TcpListener::bind(at).await?;
    let address = listener.local_addr()?;
    Ok((listener, address))
}
