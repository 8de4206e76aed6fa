//! Maps processes and sockets to nodes.
//!
//! [`crate::Processes`] updates it. Links use it to find the node that made a connection, and the audit to find the
//! nodes at both ends. A socket is known by its inode and found among the open descriptors of the nodes' processes.
//! This scan is needed for every accepted connection that must be attributed, which is rare: connections between
//! servers are long-lived.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::SocketAddr;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use history::NodeId;

use crate::Endpoint;
use crate::process::procfs::{self, Identity};

/// The shared table. Clones refer to the same table.
#[derive(Debug, Clone, Default)]
pub struct Registry(Arc<RwLock<Known>>);

#[derive(Debug, Default)]
struct Known {
    guardian: Option<i32>,
    mains: BTreeMap<NodeId, i32>,
    lent: BTreeMap<SocketAddr, Endpoint>,
}

impl Registry {
    /// Sets the process that adopts orphans of nodes.
    pub fn set_guardian(&self, pid: i32) {
        self.write().guardian = Some(pid);
    }

    /// Sets or clears the main process of a node.
    pub fn set_main(&self, node: &NodeId, main: Option<i32>) {
        let mut known = self.write();
        match main {
            Some(pid) => known.mains.insert(node.clone(), pid),
            None => known.mains.remove(node),
        };
    }

    /// The main process of a node, while it runs.
    fn main(&self, node: &NodeId) -> Option<i32> {
        self.read().mains.get(node).copied()
    }

    /// All processes of a node at this moment.
    pub fn tree(&self, node: &NodeId) -> BTreeSet<Identity> {
        let guardian = self.read().guardian;
        match (self.main(node), guardian) {
            (Some(main), Some(guardian)) => procfs::tree(node, main, guardian),
            (Some(main), None) => {
                procfs::descendants(main).into_iter().chain(procfs::identity(main)).collect()
            }
            (None, _) => BTreeSet::new(),
        }
    }

    /// The node that holds a socket.
    pub fn owner(&self, inode: u64) -> Option<NodeId> {
        self.nodes().into_iter().find(|node| {
            let tree = self.tree(node);
            tree.iter().any(|process| procfs::sockets(process.pid).contains(&inode))
        })
    }

    /// All sockets of all nodes, by inode.
    pub fn owners(&self) -> HashMap<u64, NodeId> {
        let mut owners = HashMap::new();
        for node in self.nodes() {
            for process in self.tree(&node) {
                owners.extend(procfs::sockets(process.pid).into_iter().map(|inode| (inode, node.clone())));
            }
        }
        owners
    }

    /// Attributes connections from `address`, which belongs to the harness, to another endpoint until the loan is
    /// dropped. Probes travel in the name of a node this way.
    pub(crate) fn lend(&self, address: SocketAddr, endpoint: Endpoint) -> BorrowedAddress {
        self.write().lent.insert(address, endpoint);
        BorrowedAddress { registry: self.clone(), address }
    }

    /// The endpoint in whose name a connection of the harness travels.
    pub(crate) fn borrower(&self, address: SocketAddr) -> Option<Endpoint> {
        self.read().lent.get(&address).cloned()
    }

    fn nodes(&self) -> Vec<NodeId> {
        self.read().mains.keys().cloned().collect()
    }

    // Every change is a single operation, so the table is consistent after a panic.
    fn read(&self) -> RwLockReadGuard<'_, Known> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, Known> {
        self.0.write().unwrap_or_else(PoisonError::into_inner)
    }
}

/// An address of the harness that is attributed to another endpoint.
#[derive(Debug)]
pub(crate) struct BorrowedAddress {
    registry: Registry,
    address: SocketAddr,
}

impl Drop for BorrowedAddress {
    fn drop(&mut self) {
        self.registry.write().lent.remove(&self.address);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn socket_of_a_registered_process_has_an_owner() {
        use std::os::fd::AsRawFd;
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let target = std::fs::read_link(format!("/proc/self/fd/{}", listener.as_raw_fd())).unwrap();
        let inode = procfs::socket_inode(target.to_str().unwrap()).unwrap();
        let registry = Registry::default();
        assert_eq!(registry.owner(inode), None);
        let node = NodeId::numbered(1);
        registry.set_main(&node, Some(std::process::id().cast_signed()));
        assert_eq!(registry.owner(inode), Some(node.clone()));
        assert_eq!(registry.owners().get(&inode), Some(&node));
    }

    #[test]
    fn loan_ends_when_dropped() {
        let registry = Registry::default();
        let address: SocketAddr = "127.0.0.1:9".parse().unwrap();
        let loan = registry.lend(address, Endpoint::Clients);
        assert_eq!(registry.borrower(address), Some(Endpoint::Clients));
        drop(loan);
        assert_eq!(registry.borrower(address), None);
    }
}
