//! The names of existing nodes, and the IP addresses that they have at present.
//!
//! A run identifies a node by its first address, or by that of its proxy. Only a new connection asks where
//! that is now.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use history::NodeId;
use internal::lists::Order;
use parking_lot::Mutex;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

use super::is_local;

/// How long one of the several addresses of a name may take to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub struct Host {
    /// `HOST:PORT`, as the user has it.
    pub(crate) authority: String,
    first: SocketAddr,
    current: Mutex<SocketAddr>,
}

impl Host {
    pub async fn look_up(authority: &str) -> io::Result<Self> {
        let first = choose(&addresses(authority).await?).await;
        Ok(Self { authority: authority.to_owned(), first, current: Mutex::new(first) })
    }

    /// The new address, if the name has lost its present one. A name without any keeps it.
    pub async fn look_up_again(&self) -> Option<SocketAddr> {
        let found = addresses(&self.authority).await.ok()?;
        if found.contains(&self.address()) {
            return None;
        }

        let moved = choose(&found).await;
        *self.current.lock() = moved;
        Some(moved)
    }

    pub fn address(&self) -> SocketAddr {
        *self.current.lock()
    }

    /// Its name, or its IP address without brackets.
    pub(crate) fn name(&self) -> &str {
        host_of(&self.authority)
    }
}

/// The host of `HOST:PORT`, without brackets.
pub(crate) fn host_of(authority: &str) -> &str {
    authority.rsplit_once(':').map_or(authority, |(host, _)| host).trim_matches(['[', ']'])
}

async fn addresses(authority: &str) -> io::Result<Vec<SocketAddr>> {
    permitted(host_of(authority), lookup_host(authority).await?.collect())
}

/// At least one address, those of IPv4 first. `localhost` needs no consent, so it must stay on this machine.
fn permitted(name: &str, mut found: Vec<SocketAddr>) -> io::Result<Vec<SocketAddr>> {
    found.retain(|address| !is_local(name) || address.ip().to_canonical().is_loopback());
    found.order_by_key(SocketAddr::is_ipv6);

    if found.is_empty() {
        return Err(io::Error::other("it has no loopback address; name the other machine, and add --yes"));
    }
    Ok(found)
}

/// Many servers listen at only one of the addresses of their name.
async fn choose(found: &[SocketAddr]) -> SocketAddr {
    if found.len() > 1 {
        for address in found {
            if let Ok(Ok(_)) = timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await {
                return *address;
            }
        }
    }
    found[0]
}

/// Empty for nodes that shakedown starts. Clones see the same addresses.
#[derive(Debug, Clone, Default)]
pub struct Hosts {
    by_node: BTreeMap<NodeId, Arc<Host>>,
    preferred: Option<NodeId>,
}

impl Hosts {
    pub fn insert(&mut self, node: NodeId, host: Host) {
        self.by_node.insert(node, Arc::new(host));
    }

    pub fn all(&self) -> &BTreeMap<NodeId, Arc<Host>> {
        &self.by_node
    }

    /// Behind an ingress all nodes have one address. In the result it stands for this node.
    #[must_use]
    pub fn preferring(&self, node: &NodeId) -> Self {
        Self { preferred: Some(node.clone()), ..self.clone() }
    }

    /// Where a route to a node leads at present. That through a proxy does not change.
    pub fn current(&self, node: &NodeId, route: SocketAddr) -> SocketAddr {
        self.by_node.get(node).filter(|host| host.first == route).map_or(route, |host| host.address())
    }

    pub(crate) fn node_at(&self, route: SocketAddr) -> Option<&NodeId> {
        let is_there = |node: &&NodeId| self.by_node.get(*node).is_some_and(|host| host.first == route);
        self.preferred.iter().chain(self.by_node.keys()).find(is_there)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn localhost_cannot_lead_to_another_machine() {
        let remote = vec![SocketAddr::from(([192, 0, 2, 1], 80))];

        assert!(permitted("localhost", remote.clone()).is_err());
        assert_eq!(permitted("db.example", remote.clone()).unwrap(), remote);
    }
}
