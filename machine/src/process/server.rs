//! Tells the *server* of a node from its supervisors and helpers: it listens at the address for clients.
//!
//! Faults apply to all processes of a node, but only the server's reaction shows that they have reached it.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;

use history::NodeId;
use rustix::process::Signal;

use super::{NodeState, Processes};
use crate::disk::Usage;
use crate::procfs::{self, Identity};

/// Where the server of a node runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServerLocation {
    InNode,
    /// In a process that does not descend from the node's command, as with `docker run`.
    Outside,
    /// The node does not use TCP, or hides its descriptors.
    Unknown,
}

impl Processes {
    /// Begins to collect evidence about a node that is ready, and whose clients connect to `address`.
    pub fn begin_load(&self, node: &NodeId, address: SocketAddr) -> ServerLocation {
        self.modify(node, NodeState::set_ready);
        if let Some(usage) = self.disk_usage(node) {
            usage.begin_load();
        }
        if let Some(clock) = self.clock(node) {
            clock.require_reader();
        }

        let sockets = self.listening_sockets(node, address);
        if !self.holders(node, &sockets).is_empty() {
            self.modify(node, |state| state.server_address = Some(address));
            return ServerLocation::InNode;
        }

        let is_foreign = !sockets.is_subset(&procfs::sockets(procfs::own_pid()));
        let is_visible = self.tree(node).iter().all(|process| !procfs::open_files(process.pid).is_empty());
        if is_foreign && is_visible { ServerLocation::Outside } else { ServerLocation::Unknown }
    }

    /// Sends a signal that makes the server of a node print its stacks. It may exit then, as Go programs do.
    pub fn request_stacks(&self, node: &NodeId, signal: Signal) {
        self.tolerate_failures(node);

        // A launch script would die of the signal, and take the server with it.
        let servers = self.servers(node).filter(|servers| !servers.is_empty());
        for process in servers.unwrap_or_else(|| self.tree(node).into_iter().collect()) {
            let _has_ended = process.signal(signal);
        }
    }

    /// What a node has done with its simulated disk, if it has one.
    pub fn disk_usage(&self, node: &NodeId) -> Option<Arc<Usage>> {
        self.disk(node).map(|disk| Arc::clone(&disk.usage))
    }

    /// The processes that listen for clients at this moment; `None` if they cannot be told from the others.
    pub(crate) fn servers(&self, node: &NodeId) -> Option<Vec<Identity>> {
        let address = self.get(node, |state| state.server_address).ok()??;
        Some(self.holders(node, &self.listening_sockets(node, address)))
    }

    fn listening_sockets(&self, node: &NodeId, address: SocketAddr) -> BTreeSet<u64> {
        self.identity(node).map(|main| procfs::listening_sockets(main.pid, address)).unwrap_or_default()
    }

    fn holders(&self, node: &NodeId, sockets: &BTreeSet<u64>) -> Vec<Identity> {
        let holds_one = |process: &Identity| !procfs::sockets(process.pid).is_disjoint(sockets);
        self.tree(node).into_iter().filter(holds_one).collect()
    }
}
