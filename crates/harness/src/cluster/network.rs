//! The addresses of a cluster: where nodes listen, and where clients, peers and the harness reach them.
//!
//! Most targets can be told every address and port, so links listen on any port. A system with fixed ports is reached through
//! addresses of its own, one for each way, and with the same ports: a node's configuration and that of a client need no ports
//! that only the run knows.
//!
//! Every run has a block of loopback addresses of its own, so that concurrent runs, and lingering sockets of earlier ones, never
//! interfere. All of 127.0.0.0/8 is local on Linux. A run reserves 127.x.y.0/24 with a listening socket in it; node `i` gets
//! 127.x.y.i, and its ports are the same in every run.

use std::collections::BTreeMap;
use std::collections::hash_map::RandomState;
use std::hash::BuildHasher;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};

use anyhow::{Context, bail};
use history::NodeId;
use internal::cluster::moved_port;
use machine::links::{ANY_PORT, Links, Unattributed};
use nemesis::Nemesis;
use targets::access::{self, Hosts};
use targets::{Node, Peering, Ports, Transport};

use crate::plan::{Net, Plan};

/// The port of the socket that reserves a block, on its last address.
const CLAIM_PORT: u16 = 20_001;
const CLIENT_PORT: u16 = 20_010;
const PEER_PORT: u16 = 20_011;
/// The port in the addresses of a node that has none for clients.
pub(super) const NO_PORT: u16 = 0;
/// The maximum number of blocks that are tried.
const ATTEMPTS: u32 = 1000;

/// The addresses of one node for each of its peers.
type PeerAddresses = BTreeMap<NodeId, SocketAddr>;

#[derive(Default)]
pub(super) struct Network {
    pub(super) hosts: Hosts,
    pub(super) listens: BTreeMap<NodeId, ListenAddresses>,
    /// For clients, through the links.
    pub(super) endpoints: BTreeMap<NodeId, SocketAddr>,
    /// For the harness, which bypasses the links.
    pub(super) direct: BTreeMap<NodeId, SocketAddr>,
    /// For each node the addresses by which it reaches the others. Its own entry is the address on which it listens, unless all
    /// nodes use the same addresses.
    pub(super) peers: BTreeMap<NodeId, PeerAddresses>,
}

/// Whether a run on loopback has proxies. They cost CPU time, and only faults and commands use them.
///
/// A described system has them even without faults, because such a run is also the test of the ports in its description.
pub(super) fn needs_proxies(plan: &Plan) -> bool {
    let is_built_in = plan.nodes.iter().all(|node| matches!(node.transport, Transport::AnyPort(_)));
    let has_faults = !plan.nemesis.is_empty() || !plan.schedule.is_empty();
    plan.sweep.is_none() && (has_faults || plan.commands.is_some() || !is_built_in)
}

/// The addresses of one node.
struct NodeAddresses {
    listens: ListenAddresses,
    endpoint: SocketAddr,
    direct: SocketAddr,
    /// For peers, unless each of them has a link of its own.
    advertised: SocketAddr,
}

impl Network {
    /// Opens the links that the nodes and the clients of a plan need.
    pub(super) async fn of(plan: &Plan, links: &Links, block: &AddressBlock) -> anyhow::Result<Self> {
        let mut network = match plan.net() {
            Net::Links if !needs_proxies(plan) => {
                links.exclude_nodes();
                Self::without_links(&plan.nodes, block)?
            }
            _ => Self::open(&plan.nodes, links, block).await?,
        };

        // Only a proxy shows that commands use an existing cluster.
        if plan.commands.is_some() || plan.nemesis.iter().any(Nemesis::concerns_only_clients) {
            network.intercept_clients(links, block).await?;
        }
        Ok(network)
    }

    /// Opens the links of each node, as its transport needs them.
    pub(super) async fn open(nodes: &[Node], links: &Links, block: &AddressBlock) -> anyhow::Result<Self> {
        let mut network = Self::default();
        let mut advertised = PeerAddresses::new();
        for (position, Node { id, transport, .. }) in nodes.iter().enumerate() {
            let host = Host { node: id, position, links, block };
            let addresses = match transport {
                Transport::AnyPort(peering) => host.with_any_port(*peering).await?,
                Transport::FixedPorts(ports) => host.with_fixed_ports(ports).await?,
                Transport::Stdio => host.with_messages().await?,
                Transport::Address(address) => look_up(id, address, &mut network.hosts).await?,
            };

            network.listens.insert(id.clone(), addresses.listens);
            network.endpoints.insert(id.clone(), addresses.endpoint);
            network.direct.insert(id.clone(), addresses.direct);
            advertised.insert(id.clone(), addresses.advertised);
        }

        for source in nodes {
            let mut peers = advertised.clone();
            if source.transport == Transport::AnyPort(Peering::PerSource) && !links.are_switched() {
                for (node, address) in peers.iter_mut().filter(|(node, _)| **node != source.id) {
                    *address = links.listen_pair(&source.id, node, *address).await?;
                }
            }
            network.peers.insert(source.id.clone(), peers);
        }
        Ok(network)
    }

    /// Lets everyone connect to the nodes themselves, so that their data has no address of a proxy.
    pub(super) fn without_links(nodes: &[Node], block: &AddressBlock) -> anyhow::Result<Self> {
        let mut network = Self::default();
        for (position, node) in nodes.iter().enumerate() {
            let ip = block.side(Side::Own, position);
            node.fixed_ports().map(|ports| check_free(ip, ports)).transpose()?;

            let ports = node.fixed_ports().map_or([CLIENT_PORT, PEER_PORT], first_ports);
            let [clients, peers] = ports.map(|port| SocketAddr::from((ip, port)));
            network.listens.insert(node.id.clone(), ListenAddresses { clients, peers });
            network.endpoints.insert(node.id.clone(), clients);
        }

        let peers: PeerAddresses =
            network.listens.iter().map(|(node, own)| (node.clone(), own.peers)).collect();
        network.peers = nodes.iter().map(|node| (node.id.clone(), peers.clone())).collect();
        network.direct = network.endpoints.clone();
        Ok(network)
    }

    /// Puts proxies between the clients and the existing nodes.
    pub(super) async fn intercept_clients(
        &mut self,
        links: &Links,
        block: &AddressBlock,
    ) -> anyhow::Result<()> {
        for (position, node) in self.hosts.all().keys().enumerate() {
            let upstream = self.direct[node];
            let ip = block.side(Side::Clients, position);

            // A client program may assume the node's port, but that can be privileged or taken.
            let proxy = match links.listen_for_existing((ip, upstream.port()).into(), node, upstream).await {
                Ok(proxy) => proxy,
                Err(_) => links.listen_for_existing((ip, 0).into(), node, upstream).await?,
            };
            self.endpoints.insert(node.clone(), proxy);
        }
        Ok(())
    }
}

/// The addresses of an existing node. Nothing is between it and the clients.
async fn look_up(node: &NodeId, address: &str, hosts: &mut Hosts) -> anyhow::Result<NodeAddresses> {
    let host = access::Host::look_up(address).await;
    let host = host.with_context(|| format!("{node}: cannot look up {address}"))?;
    let at = host.address();
    hosts.insert(node.clone(), host);

    let listens = ListenAddresses { clients: at, peers: at };
    Ok(NodeAddresses { listens, endpoint: at, direct: at, advertised: at })
}

/// The place of one node in the network of a run.
struct Host<'a> {
    node: &'a NodeId,
    position: usize,
    links: &'a Links,
    block: &'a AddressBlock,
}

impl Host<'_> {
    fn at(&self, side: Side, port: u16) -> SocketAddr {
        (self.block.side(side, self.position), port).into()
    }

    /// Where this process offers a port of the node. On a switch a node may listen on port 80, which this process may not.
    fn outside(&self, side: Side, port: u16) -> SocketAddr {
        let is_denied = || {
            TcpListener::bind(self.at(Side::Own, port))
                .is_err_and(|error| error.kind() == ErrorKind::PermissionDenied)
        };
        let moved = moved_port(port).filter(|_| self.links.are_switched() && is_denied());
        self.at(side, moved.unwrap_or(port))
    }

    /// Where the node itself listens.
    fn own(&self, port: u16) -> SocketAddr {
        self.links.address(self.node).map_or_else(|| self.at(Side::Own, port), |ip| (ip, port).into())
    }

    /// The link of clients, to a port that the run chooses.
    async fn with_client_link(&self) -> anyhow::Result<NodeAddresses> {
        let Self { node, links, .. } = self;
        machine::doctor::require_tcp_diag()?;
        let listens = ListenAddresses { clients: self.own(CLIENT_PORT), peers: self.own(PEER_PORT) };

        let endpoint =
            links.listen_clients(self.at(Side::Clients, CLIENT_PORT), node, listens.clients).await?;
        let mut direct = listens.clients;
        if links.are_switched() {
            direct = links.listen_past(ANY_PORT, direct).await?;
        }
        Ok(NodeAddresses { listens, endpoint, direct, advertised: listens.peers })
    }

    async fn with_any_port(&self, peering: Peering) -> anyhow::Result<NodeAddresses> {
        let Self { node, links, .. } = self;
        let mut addresses = self.with_client_link().await?;
        if peering == Peering::Advertised && !links.are_switched() {
            let upstream = addresses.listens.peers;
            addresses.advertised =
                links.listen_attributed(ANY_PORT, node, upstream, Unattributed::IsRefused).await?;
        }
        Ok(addresses)
    }

    /// The router listens in place of the node.
    async fn with_messages(&self) -> anyhow::Result<NodeAddresses> {
        self.links.listen_messages(self.own(CLIENT_PORT), self.node).await?;
        self.with_client_link().await
    }

    async fn with_fixed_ports(&self, ports: &Ports) -> anyhow::Result<NodeAddresses> {
        let Self { node, links, .. } = self;
        let [client_port, peer_port] = first_ports(ports);
        let mut addresses = NodeAddresses {
            listens: ListenAddresses { clients: self.own(client_port), peers: self.own(peer_port) },
            endpoint: self.outside(Side::Clients, client_port),
            direct: self.own(client_port),
            advertised: self.own(peer_port),
        };

        if !links.are_switched() {
            check_free(self.block.side(Side::Own, self.position), ports)?;
        }
        for &port in &ports.clients {
            machine::doctor::require_tcp_diag()?;
            let opened = links.listen_clients(self.outside(Side::Clients, port), node, self.own(port)).await;
            opened.with_context(|| taken(port))?;
        }

        if links.are_switched() {
            // The harness is outside of the switch.
            for &port in ports.clients.iter().chain(&ports.status) {
                let opened = links.listen_past(self.outside(Side::Harness, port), self.own(port)).await;
                opened.with_context(|| taken(port))?;
            }
            addresses.direct = self.outside(Side::Harness, client_port);
        } else if ports.lack_proxies {
            links.exclude_nodes();
        } else {
            // The command that initializes the cluster connects here too, as a client.
            for &port in &ports.peers {
                let at = self.at(Side::Peers, port);
                let opened = links.listen_attributed(at, node, self.own(port), Unattributed::IsClient).await;
                opened.with_context(|| taken(port))?;
            }
            addresses.advertised = self.at(Side::Peers, peer_port);
        }
        Ok(addresses)
    }
}

/// The ports in the addresses for clients and for peers.
fn first_ports(ports: &Ports) -> [u16; 2] {
    let clients = ports.clients.first().copied().unwrap_or(NO_PORT);
    [clients, ports.peers.first().copied().unwrap_or(clients)]
}

/// Reports a port that a node could not use, before the node fails with a message of its own.
fn check_free(address: Ipv4Addr, ports: &Ports) -> anyhow::Result<()> {
    for port in ports.clients.iter().chain(&ports.peers) {
        if let Err(error) = TcpListener::bind((address, *port)) {
            bail!("{}: {error}", taken(*port));
        }
    }
    Ok(())
}

fn taken(port: u16) -> String {
    format!(
        "port {port} cannot be used: probably another program listens on it at all addresses (`ss -ltnp 'sport = :{port}'` shows \
         it); stop that program, or give the system another port"
    )
}

/// A reserved block; dropping it releases the block.
#[derive(Debug)]
pub(crate) struct AddressBlock {
    block: [u8; 2],
    _claim: TcpListener,
}

impl AddressBlock {
    pub(crate) fn claim() -> anyhow::Result<Self> {
        let mut last = None;
        for attempt in 0..ATTEMPTS {
            let drawn = RandomState::new().hash_one(attempt).to_le_bytes();
            // Other software uses 127.0.x.y.
            let block = [1 + drawn[0] % 254, drawn[1]];
            match TcpListener::bind((Ipv4Addr::new(127, block[0], block[1], 254), CLAIM_PORT)) {
                Ok(claim) => return Ok(Self { block, _claim: claim }),
                Err(error) => last = Some(error),
            }
        }
        let why = last.map(|error| error.to_string()).unwrap_or_default();
        bail!(
            "no loopback addresses are available ({why}); check that 127.0.0.0/8 is local, see `shakedown doctor`"
        )
    }

    /// One of the addresses by which the `i`-th node is reached.
    pub(crate) fn side(&self, side: Side, i: usize) -> Ipv4Addr {
        let host = u8::try_from(side as usize + i).expect("invariant: clusters are small");
        Ipv4Addr::new(127, self.block[0], self.block[1], host)
    }
}

/// The addresses of a node whose ports are fixed: each way to reach it has an address of its own, with the same ports. The number
/// is the last part of the first node's address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Side {
    /// Where it listens, without a switch.
    Own = 1,
    /// The links of other nodes.
    Peers = 51,
    /// The links of clients.
    Clients = 101,
    /// The harness, which bypasses the links.
    Harness = 151,
    /// Clients whose connections are refused.
    Refusing = 201,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ListenAddresses {
    pub(crate) clients: SocketAddr,
    pub(crate) peers: SocketAddr,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::arguments::tests::plan_of;

    #[test]
    fn built_in_target_has_proxies_only_with_faults() {
        let needs = |options| needs_proxies(&plan_of(options).unwrap());
        assert_eq!(["--faults=none", "--faults=kill"].map(needs), [false, true]);
    }

    #[test]
    fn blocks_of_two_runs_differ() {
        let (a, b) = (AddressBlock::claim().unwrap(), AddressBlock::claim().unwrap());
        assert_ne!(a.side(Side::Own, 0), b.side(Side::Own, 0));
        assert_ne!(a.side(Side::Own, 0), a.side(Side::Own, 1));
        assert!(a.side(Side::Own, 0).is_loopback());
    }
}
