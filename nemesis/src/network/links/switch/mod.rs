//! A packet network for nodes: each node lives in a network namespace with one virtual cable, and the other ends of all
//! cables are in the harness.
//!
//! The guardian creates the namespaces and returns a packet socket for each cable. A thread (`forward`) forwards the
//! frames and applies the [`crate::links::Rule`] of each link. Clients and harness share a host of their own, whose
//! packets are not affected: they connect by sockets that the guardian opens in its namespace.
//!
//! Guarantees: all packets between nodes pass the switch, for any protocol and port, because a namespace has no other
//! connection; rules apply at once; the checksums of TCP and UDP detect a corrupted packet, so that it never reaches a
//! program.
//!
//! It does not support IPv6, broadcast, multicast, other networks, or resets of connections.

mod forward;
mod frame;
mod packet_probe;
mod path;

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream as StdTcpStream};
use std::os::fd::OwnedFd;
use std::sync::{Arc, Mutex};

use history::NodeId;
use tokio::net::{TcpSocket, TcpStream, UdpSocket};
use tokio::sync::Mutex as AsyncMutex;
use tokio::task::JoinSet;

use crate::guardian::{GuardianError, Transport};
use crate::links::LinkView;
use crate::links::netlink::SockDiag;
use crate::links::series::OpenSeries;
use crate::rng::SeededRng;
use crate::{Endpoint, Link, Processes};
use forward::{Forwarding, Port};
use path::Path;

/// The network of all hosts; it is invisible outside of their namespaces.
const NETWORK: [u8; 3] = [10, 99, 0];
/// The number of client sockets that are opened at once.
const CLIENT_SOCKETS: usize = 32;
/// The host of the clients.
const CLIENTS: u8 = 254;

/// Why the switch cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum SwitchError {
    /// The guardian could not create the namespaces.
    #[error(transparent)]
    Guardian(#[from] GuardianError),
    /// A socket failed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// A running switch. It ends when it is dropped; the namespaces end with the guardian.
#[derive(Debug)]
pub(crate) struct Switch {
    processes: Arc<Processes>,
    hosts: BTreeMap<NodeId, Host>,
    /// The probes that are being sent, and the tasks that receive them.
    open_series: Arc<OpenSeries>,
    _receivers: JoinSet<()>,
    /// Open sockets of the clients' host that are not used yet.
    unused: AsyncMutex<Vec<OwnedFd>>,
    _forwarding: Forwarding,
}

/// A node at the switch.
#[derive(Debug)]
struct Host {
    address: Ipv4Addr,
    /// Lists the sockets of the node.
    diag: Arc<Mutex<SockDiag>>,
    /// Sends and receives probes.
    socket: Arc<UdpSocket>,
}

impl Switch {
    /// Attaches all nodes before they start; `view` returns the rules and counters of a link, and `seed` decides which
    /// packets are affected.
    pub(crate) async fn start(
        processes: Arc<Processes>,
        nodes: &[NodeId],
        seed: u64,
        view: impl Fn(&Link) -> LinkView,
    ) -> Result<Self, SwitchError> {
        let addresses: BTreeMap<NodeId, Ipv4Addr> =
            (1..CLIENTS).zip(nodes).map(|(host, node)| (node.clone(), address(host))).collect();
        assert_eq!(addresses.len(), nodes.len(), "invariant: clusters are small");
        let guardian = processes.guardian();
        let mut rng = SeededRng::new(seed);
        let (mut hosts, mut receivers) = (BTreeMap::new(), JoinSet::new());
        let open_series = Arc::<OpenSeries>::default();
        let mut ports = Vec::new();
        for (node, &address) in &addresses {
            let cable = guardian.attach(node, address).await?;
            let [socket] = guardian.sockets(node, Transport::Udp).await?;
            let socket = packet_probe::prepare(socket, address)?;
            receivers.spawn(packet_probe::receive(Arc::clone(&socket), Arc::clone(&open_series)));
            let [diag] = guardian.sockets(node, Transport::SockDiag).await?;
            let diag = Arc::new(Mutex::new(diag.into()));
            hosts.insert(node.clone(), Host { address, diag, socket });
            let mut path = |other: &NodeId| Path::new(view(&Link::new(node, other)), rng.seed());
            let paths = addresses.keys().map(|other| (other != node).then(|| path(other)));
            ports.push(Port { address, cable, paths: paths.chain([None]).collect() });
        }
        let cable = guardian.attach(&clients(), address(CLIENTS)).await?;
        let no_paths = (0..=addresses.len()).map(|_| None).collect();
        ports.push(Port { address: address(CLIENTS), cable, paths: no_paths });
        let forwarding = Forwarding::start(ports)?;
        let unused = AsyncMutex::default();
        Ok(Self { processes, hosts, open_series, _receivers: receivers, unused, _forwarding: forwarding })
    }

    /// The address of a node.
    pub(crate) fn address(&self, node: &NodeId) -> Option<Ipv4Addr> {
        self.hosts.get(node).map(|host| host.address)
    }

    /// Lists the sockets of the node with this address, if there is one.
    pub(crate) fn diag(&self, address: IpAddr) -> Option<&Arc<Mutex<SockDiag>>> {
        self.hosts.values().find(|host| host.address == address).map(|host| &host.diag)
    }

    /// Connects to a node like a client.
    pub(crate) async fn connect(&self, address: SocketAddr) -> io::Result<TcpStream> {
        let mut unused = self.unused.lock().await;
        if unused.is_empty() {
            let opened =
                self.processes.guardian().sockets::<CLIENT_SOCKETS>(&clients(), Transport::Tcp).await;
            unused.extend(opened.map_err(io::Error::other)?);
        }
        let socket = unused.pop().expect("invariant: some were opened");
        drop(unused);
        TcpSocket::from_std_stream(StdTcpStream::from(socket)).connect(address).await
    }
}

fn address(host: u8) -> Ipv4Addr {
    let [a, b, c] = NETWORK;
    Ipv4Addr::new(a, b, c, host)
}

fn clients() -> NodeId {
    NodeId(Endpoint::Clients.to_string())
}
