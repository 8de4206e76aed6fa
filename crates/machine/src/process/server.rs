//! Tells the *server* of a node from its supervisors and helpers: it listens at the address for clients.
//!
//! Faults apply to all processes of a node, but only the server's reaction shows that they have reached it.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read};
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
            self.note_listeners(node);
            return ServerLocation::InNode;
        }

        // A server that has just died no longer holds its sockets either.
        let sockets = self.listening_sockets(node, address);
        let is_foreign = !sockets.is_subset(&procfs::sockets(procfs::own_pid()));
        let is_visible = self.tree(node).iter().all(|process| !procfs::open_files(process.pid).is_empty());
        if is_foreign && is_visible { ServerLocation::Outside } else { ServerLocation::Unknown }
    }

    /// Sends a signal that makes the server of a node print its stacks. It may exit then, as Go programs do.
    pub fn request_stacks(&self, node: &NodeId, signal: Signal) {
        self.tolerate_failures(node);
        for log in self.get(node, |state| state.logs().map(std::path::Path::to_owned)).into_iter().flatten() {
            let _only_for_hints = internal::output::mark_stacks(&log);
        }

        // A launch script would die of the signal, and take the server with it.
        let servers = self.servers(node).filter(|servers| !servers.is_empty());
        for process in servers.unwrap_or_else(|| self.tree(node).into_iter().collect()) {
            let _has_ended = process.signal(signal);
        }
    }

    /// Whether the server of a node is certain to be a program in Go, or a JVM. Any other one may just die of SIGQUIT.
    pub fn prints_stacks_at_quit(&self, node: &NodeId) -> bool {
        let servers = self.servers(node).unwrap_or_default();
        !servers.is_empty() && servers.iter().all(|server| is_go_or_java(server).unwrap_or(false))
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

    pub(super) fn listening_sockets(&self, node: &NodeId, address: SocketAddr) -> BTreeSet<u64> {
        self.identity(node)
            .and_then(|_| self.registry().listening_sockets(node, address).ok())
            .unwrap_or_default()
    }

    pub(super) fn holders(&self, node: &NodeId, sockets: &BTreeSet<u64>) -> Vec<Identity> {
        let holds_one = |process: &Identity| !procfs::sockets(process.pid).is_disjoint(sockets);
        self.tree(node).into_iter().filter(holds_one).collect()
    }
}

fn is_go_or_java(process: &Identity) -> io::Result<bool> {
    // The type and the name of the ELF note with the build id, and how far Go's own tools read for it.
    const GO_NOTE: &[u8] = b"\x04\0\0\0Go\0\0";
    const HEAD_BYTES: u64 = 32 << 10;

    let executable = format!("/proc/{}/exe", process.pid);
    if fs::read_link(&executable)?.ends_with("java") {
        return Ok(fs::read_to_string(format!("/proc/{}/maps", process.pid))?.contains("/libjvm.so"));
    }

    let mut head = Vec::new();
    File::open(executable)?.take(HEAD_BYTES).read_to_end(&mut head)?;
    Ok(head.windows(GO_NOTE.len()).any(|bytes| bytes == GO_NOTE))
}
