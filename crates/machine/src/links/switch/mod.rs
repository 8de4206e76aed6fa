//! A packet network for nodes: each node lives in a network namespace with one virtual cable, and the other ends of all
//! cables are in the harness.
//!
//! The guardian creates the namespaces and returns a packet socket for each cable. A thread (`forward`) forwards the
//! frames and applies the [`crate::links::Rule`] of each link. The commands that set up a cluster have a host whose
//! packets are not affected. The commands of a workload have another one, whose packets obey the rules for the links of clients.
//!
//! The proxies of clients need no cable, because they apply those rules themselves. They connect by sockets in the namespace of the node,
//! from an address of their own. So a server does not take them for local, and their packets do not pass the switch.
//!
//! Guarantees: all packets between nodes pass the switch, for any protocol and port, because a namespace has no other
//! connection; rules apply at once; the checksums of TCP and UDP detect a corrupted packet, so that it never reaches a
//! program.
//!
//! It does not support IPv6, broadcast, multicast or other networks. It ends a connection only in place of a reply.
//!
//! Probes are datagrams between sockets in the namespaces of nodes. They have no checksum (RFC 768), so that corrupted
//! ones arrive too. Their payload repeats the label, so that a corruption is visible.

mod addresses;
mod backoff;
mod conversations;
mod forward;
mod frame;
mod published;
mod subnets;

use std::collections::{BTreeSet, HashMap};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream as StdTcpStream, UdpSocket as StdUdpSocket};
use std::os::fd::{AsRawFd, OwnedFd};
use std::sync::Arc;

use history::NodeId;
use parking_lot::Mutex;
use tokio::net::{TcpListener, TcpSocket, TcpStream, UdpSocket};
use tokio::sync::Mutex as AsyncMutex;
use tokio::task::JoinSet;

pub use self::addresses::Addresses;
pub(super) use self::backoff::Backoffs;
use self::frame::PROBE_PORT;
pub use self::subnets::vacant_subnets;
use super::table::Table;
use crate::guardian::commands_host;
use crate::links::netlink::SockDiag;
use crate::links::series::{LABEL_BYTES, Receiver, Series, read_label};
use crate::links::{Endpoint, Link};
use crate::process::Processes;
use crate::rng::SeededRng;
use forward::{Path, Port};

/// The number of sockets that are opened at once in a namespace.
const CLIENT_SOCKETS: usize = 16;
/// How often the label is repeated.
const LABELS: usize = 16;
const PROBE_BYTES: usize = LABEL_BYTES * LABELS;

/// A running switch. It ends when it is dropped; the namespaces end with the guardian.
#[derive(Debug)]
pub(super) struct Switch {
    processes: Arc<Processes>,
    hosts: Vec<Host>,
    /// The probes that are being sent, and the tasks that receive them.
    open_series: Arc<OpenSeries>,
    _receivers: JoinSet<()>,
    addresses: Addresses,
    /// Open sockets that are not used yet, by their host.
    unused: AsyncMutex<HashMap<NodeId, Vec<OwnedFd>>>,
    /// Held by the probe that listens at the TCP port of probes.
    pub(super) probe_port: AsyncMutex<()>,
    _forwarding: io::PipeWriter,
}

/// A node at the switch.
#[derive(Debug)]
struct Host {
    node: NodeId,
    address: Ipv4Addr,
    /// The address from which proxies connect to it.
    of_proxies: Ipv4Addr,
    /// Lists the sockets of the node.
    diag: Arc<SockDiag>,
    /// Sends and receives probes.
    socket: Arc<UdpSocket>,
}

impl Switch {
    /// Attaches all nodes before they start; `seed` decides which packets are affected.
    pub(super) async fn start(
        processes: Arc<Processes>,
        nodes: &[NodeId],
        seed: u64,
        has_commands: bool,
        fixed: &Addresses,
        table: &Table,
    ) -> io::Result<Self> {
        let sorted: BTreeSet<NodeId> = nodes.iter().cloned().collect();
        let guardian = processes.guardian();
        let mut rng = SeededRng::new(seed);
        let (mut hosts, mut receivers) = (Vec::new(), JoinSet::new());
        let open_series = Arc::<OpenSeries>::default();
        let addresses = addresses::assign(nodes, &[clients(), commands_host(), proxies()], fixed)?;
        let ips = |host: &NodeId| Vec::from_iter(addresses[host].iter().map(|address| address.ip));
        let mut ports = Vec::new();
        for node in &sorted {
            let address = addresses[node][0].ip;
            let of_proxies = addresses::beside(&addresses[&proxies()], addresses[node][0]);
            let [cable, socket, diag] = guardian.attach(node, &addresses[node], Some(of_proxies)).await?;
            let socket = prepare(socket, address)?;
            receivers.spawn(receive(Arc::clone(&socket), Arc::clone(&open_series)));

            let diag = Arc::new(SockDiag::from(diag));
            processes.registry().set_network(node, Arc::clone(&diag));
            hosts.push(Host { node: node.clone(), address, of_proxies, diag, socket });

            let mut path =
                |other: &NodeId| Path::new(table.views(&Link::new(node, other), false), rng.seed());
            let paths = sorted.iter().map(|other| (other != node).then(|| path(other)));
            ports.push(Port { addresses: ips(node), cable, paths: paths.chain([None]).collect() });
        }
        let [cable, ..] = guardian.attach(&clients(), &addresses[&clients()], None).await?;
        let no_paths = (0..=nodes.len()).map(|_| None).collect();
        ports.push(Port { addresses: ips(&clients()), cable, paths: no_paths });

        if has_commands {
            let mut path = |link: &Link| Some(Path::new(table.views(link, false), rng.seed()));
            let mut paths = Vec::new();
            for (node, port) in sorted.iter().zip(&mut ports) {
                let link = Link::new(Endpoint::Clients, node);
                paths.push(path(&link));
                port.paths.push(path(&link.reversed()));
            }
            paths.extend([None, None]);
            ports[nodes.len()].paths.push(None);

            let [cable, ..] = guardian.attach(&commands_host(), &addresses[&commands_host()], None).await?;
            ports.push(Port { addresses: ips(&commands_host()), cable, paths });
        }

        let forwarding = forward::start(ports)?;
        let unused = AsyncMutex::default();
        Ok(Self {
            processes,
            hosts,
            open_series,
            _receivers: receivers,
            addresses,
            unused,
            probe_port: AsyncMutex::default(),
            _forwarding: forwarding,
        })
    }

    pub(super) fn address(&self, node: &NodeId) -> Option<Ipv4Addr> {
        Some(self.addresses.get(node)?[0].ip)
    }

    /// Lists the sockets of the node with this address, if there is one.
    pub(super) fn diag(&self, address: IpAddr) -> Option<&Arc<SockDiag>> {
        self.hosts.iter().find(|host| host.address == address).map(|host| &host.diag)
    }

    /// Connects to a node like a client.
    pub(super) async fn connect(&self, address: SocketAddr) -> io::Result<TcpStream> {
        let host = self.hosts.iter().find(|host| host.address == address.ip());
        let host = host.ok_or(io::ErrorKind::HostUnreachable)?;
        let socket = self.socket(host.node.clone()).await?;

        // A port that `bind` has chosen could not be used again for a minute after the connection.
        turn_on(&socket, libc::IPPROTO_IP, libc::IP_BIND_ADDRESS_NO_PORT)?;
        socket.bind((host.of_proxies, 0).into())?;
        socket.connect(address).await
    }

    async fn socket(&self, host: NodeId) -> io::Result<TcpSocket> {
        let mut unused = self.unused.lock().await;
        let unused = unused.entry(host.clone()).or_default();
        if unused.is_empty() {
            unused.extend(self.processes.guardian().sockets::<CLIENT_SOCKETS>(&host).await?);
        }
        Ok(TcpSocket::from_std_stream(StdTcpStream::from(unused.pop().expect("invariant: some were opened"))))
    }

    /// A socket at the source of a link, and a listener for it at the destination.
    pub(super) async fn probe_sockets(&self, link: &Link) -> io::Result<(TcpSocket, TcpListener)> {
        let (from, to) = self.hosts_of(link)?;
        let [near] = self.processes.guardian().sockets(&from.node).await?;
        let [far] = self.processes.guardian().sockets(&to.node).await?;

        let far = TcpSocket::from_std_stream(far.into());
        far.set_reuseaddr(true)?;
        far.set_reuseport(true)?;
        far.bind((to.address, PROBE_PORT).into())?;
        Ok((TcpSocket::from_std_stream(near.into()), far.listen(1)?))
    }

    fn hosts_of(&self, link: &Link) -> io::Result<(&Host, &Host)> {
        let host = |end: &Endpoint| self.hosts.iter().find(|host| Some(&host.node) == end.node());
        let unknown = || io::Error::other(format!("{link} is not a link of the switch"));
        host(&link.source).zip(host(&link.destination)).ok_or_else(unknown)
    }

    /// Sends the next probe of a series over a link between nodes.
    pub(super) async fn send_probe(
        &self,
        link: &Link,
        series: &mut Series,
        receiver: &Receiver,
    ) -> io::Result<()> {
        self.open_series.lock().retain(|_, receiver| !receiver.0.is_closed());
        self.open_series.lock().insert(series.id, receiver.clone());
        let (from, to) = self.hosts_of(link)?;
        let number = series.next();
        from.socket.send_to(&series.label(number).repeat(LABELS), (to.address, PROBE_PORT)).await.map(drop)
    }
}

fn clients() -> NodeId {
    NodeId(Endpoint::Clients.to_string())
}

/// No node can have this name.
fn proxies() -> NodeId {
    NodeId("(proxies)".to_owned())
}

/// Prepares a socket for probes that is open in the network namespace of a node.
fn prepare(socket: OwnedFd, address: Ipv4Addr) -> io::Result<Arc<UdpSocket>> {
    turn_on(&socket, libc::SOL_SOCKET, libc::SO_NO_CHECK)?;
    rustix::net::bind(&socket, &SocketAddr::from((address, PROBE_PORT)))?;
    Ok(Arc::new(UdpSocket::from_std(StdUdpSocket::from(socket))?))
}

/// The receivers of series, by their ids.
type OpenSeries = Mutex<HashMap<u64, Receiver>>;

/// The label, and whether no bit was changed.
fn read(payload: &[u8]) -> Option<([u8; LABEL_BYTES], bool)> {
    let (labels, rest) = payload.as_chunks::<LABEL_BYTES>();
    let [first, second, third, ..] = labels else { return None };
    // A single changed bit affects at most one of them.
    let label = if first == second { first } else { third };
    let is_intact = labels.len() == LABELS && rest.is_empty() && labels.iter().all(|other| other == label);
    Some((*label, is_intact))
}

/// Receives probes until it is aborted.
async fn receive(socket: Arc<UdpSocket>, open: Arc<OpenSeries>) {
    let mut buffer = [0; PROBE_BYTES + 1];
    loop {
        // An error of one packet does not affect the next.
        let Ok(length) = socket.recv(&mut buffer).await else { continue };
        let Some((label, is_intact)) = read(&buffer[..length]) else { continue };
        let (series, number) = read_label(label);
        if let Some(receiver) = open.lock().get(&series) {
            receiver.receive(number, is_intact);
        }
    }
}

#[allow(unsafe_code, reason = "these options have no safe wrapper")]
fn turn_on(socket: &impl AsRawFd, level: libc::c_int, option: libc::c_int) -> io::Result<()> {
    let (yes, length) = (1, size_of::<libc::c_int>() as libc::socklen_t);
    let yes: *const libc::c_int = &raw const yes;
    // SAFETY: the value outlives the call and has the given length.
    let done = unsafe { libc::setsockopt(socket.as_raw_fd(), level, option, yes.cast(), length) };
    if done == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn label_survives_any_single_bit_flip() {
        let label = *b"1234567890abcdef";
        let whole = label.repeat(LABELS);
        assert_eq!(read(&whole), Some((label, true)));
        for bit in 0..PROBE_BYTES * 8 {
            let mut damaged = whole.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(read(&damaged), Some((label, false)), "bit {bit}");
        }
        assert_eq!(read(&whole[..PROBE_BYTES - 1]), Some((label, false)));
        assert_eq!(read(b"short"), None);
    }
}
