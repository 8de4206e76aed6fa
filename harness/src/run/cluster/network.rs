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
use std::net::{Ipv4Addr, SocketAddr, TcpListener};

use anyhow::{Context, bail};
use history::NodeId;
use nemesis::Links;
use nemesis::links::{ANY_PORT, Unattributed};
use targets::system::Ports;
use targets::{Peering, Target};

/// The port of the socket that reserves a block, on its last address.
const CLAIM_PORT: u16 = 20_001;
const CLIENT_PORT: u16 = 20_010;
const PEER_PORT: u16 = 20_011;
/// The maximum number of blocks that are tried.
const ATTEMPTS: u32 = 1000;

/// The addresses of one node for each of its peers.
type PeerAddresses = BTreeMap<NodeId, SocketAddr>;

#[derive(Default)]
pub(super) struct Network {
    pub(super) listens: BTreeMap<NodeId, ListenAddresses>,
    /// For clients, through the links.
    pub(super) endpoints: BTreeMap<NodeId, SocketAddr>,
    /// For the harness, which bypasses the links.
    pub(super) direct: BTreeMap<NodeId, SocketAddr>,
    /// For each node the addresses by which it reaches the others. Its own entry is the address on which it listens, unless all
    /// nodes use the same addresses.
    pub(super) peers: BTreeMap<NodeId, PeerAddresses>,
}

impl Network {
    pub(super) async fn open(
        target: &dyn Target,
        nodes: &[NodeId],
        links: &Links,
        block: &AddressBlock,
    ) -> anyhow::Result<Self> {
        let ports = target.system().map(|system| &system.ports);
        let fixed = ports.map(|ports| (ports.clients[0], *ports.peers.first().unwrap_or(&ports.clients[0])));
        let (clients, peers) = fixed.unwrap_or((CLIENT_PORT, PEER_PORT));
        let mut network = Self::default();
        for (i, node) in nodes.iter().enumerate() {
            let host = links.address(node).unwrap_or_else(|| block.side(Side::Own, i));
            let listens = ListenAddresses { clients: (host, clients).into(), peers: (host, peers).into() };
            network.listens.insert(node.clone(), listens);
        }
        match ports {
            Some(ports) => network.open_fixed(ports, links, block).await?,
            None => network.open_free(target.properties().peering, links, block).await?,
        }
        Ok(network)
    }

    /// The addresses of nodes that run already. Nothing is between them and the clients.
    pub(super) async fn of_running(nodes: &[NodeId], listed: &[String]) -> anyhow::Result<Self> {
        let mut network = Self::default();
        for (node, address) in nodes.iter().zip(listed) {
            let found = tokio::net::lookup_host(address).await;
            let found = found.with_context(|| format!("{node}: cannot look up {address}"))?;
            // `localhost` has two addresses, and many servers listen only at that of IPv4.
            let found = found.min_by_key(SocketAddr::is_ipv6);
            let at = found.with_context(|| format!("{node}: {address} has no IP address"))?;
            network.listens.insert(node.clone(), ListenAddresses { clients: at, peers: at });
            network.direct.insert(node.clone(), at);
        }
        network.endpoints = network.direct.clone();
        network.share(network.direct.clone());
        Ok(network)
    }

    /// For a target that accepts every address.
    async fn open_free(
        &mut self,
        peering: Peering,
        links: &Links,
        block: &AddressBlock,
    ) -> anyhow::Result<()> {
        for (i, (node, listens)) in self.listens.iter().enumerate() {
            if peering == Peering::Messages {
                links.listen_messages(listens.clients, node).await?;
            }
            let at = SocketAddr::from((block.side(Side::Clients, i), listens.clients.port()));
            let clients = links.listen_clients(at, node, listens.clients).await?;
            self.endpoints.insert(node.clone(), clients);
            let direct = match links.are_switched() {
                false => listens.clients,
                true => links.listen_past(ANY_PORT, listens.clients).await?,
            };
            self.direct.insert(node.clone(), direct);
        }
        let mut shared = PeerAddresses::new();
        for (node, &ListenAddresses { peers, .. }) in &self.listens {
            let address = match peering == Peering::Advertised && !links.are_switched() {
                true => links.listen_attributed(ANY_PORT, node, peers, Unattributed::IsRefused).await?,
                false => peers,
            };
            shared.insert(node.clone(), address);
        }
        self.share(shared);
        if peering == Peering::PerSource && !links.are_switched() {
            // A link for each ordered pair of nodes.
            for (source, peers) in &mut self.peers {
                for (node, address) in peers.iter_mut().filter(|(node, _)| *node != source) {
                    *address = links.listen_pair(source, node, *address).await?;
                }
            }
        }
        Ok(())
    }

    /// For a system whose ports are fixed.
    async fn open_fixed(&mut self, ports: &Ports, links: &Links, block: &AddressBlock) -> anyhow::Result<()> {
        let is_linked = !links.are_switched() && !ports.peers.is_empty();
        let mut shared = BTreeMap::new();
        for (i, (node, listens)) in self.listens.iter().enumerate() {
            let own = listens.clients.ip();
            let at = |side, port| SocketAddr::from((block.side(side, i), port));
            if !links.are_switched() {
                check_free(block.side(Side::Own, i), ports)?;
            }
            for port in &ports.clients {
                let opened = links.listen_clients(at(Side::Clients, *port), node, (own, *port).into()).await;
                opened.with_context(|| taken(*port))?;
            }
            for port in ports.clients.iter().chain(&ports.status).filter(|_| links.are_switched()) {
                let opened = links.listen_past(at(Side::Harness, *port), (own, *port).into()).await;
                opened.with_context(|| taken(*port))?;
            }
            for port in ports.peers.iter().filter(|_| is_linked) {
                // The command that initializes the cluster connects here too.
                let (upstream, others) = ((own, *port).into(), Unattributed::IsClient);
                let opened = links.listen_attributed(at(Side::Peers, *port), node, upstream, others).await;
                opened.with_context(|| taken(*port))?;
            }
            self.endpoints.insert(node.clone(), at(Side::Clients, ports.clients[0]));
            let direct =
                if links.are_switched() { at(Side::Harness, ports.clients[0]) } else { listens.clients };
            self.direct.insert(node.clone(), direct);
            let advertised = if is_linked { at(Side::Peers, ports.peers[0]) } else { listens.peers };
            shared.insert(node.clone(), advertised);
        }
        if !links.are_switched() && !is_linked {
            links.exclude_nodes();
        }
        self.share(shared);
        Ok(())
    }

    /// Gives all nodes the same addresses.
    fn share(&mut self, addresses: PeerAddresses) {
        self.peers = targets::map_of(self.listens.keys().map(|node| (node.clone(), addresses.clone())));
    }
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

    #[test]
    fn blocks_of_two_runs_differ() {
        let (a, b) = (AddressBlock::claim().unwrap(), AddressBlock::claim().unwrap());
        assert_ne!(a.side(Side::Own, 0), b.side(Side::Own, 0));
        assert_ne!(a.side(Side::Own, 0), a.side(Side::Own, 1));
        assert!(a.side(Side::Own, 0).is_loopback());
    }
}
