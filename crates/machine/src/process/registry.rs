//! Maps processes and sockets to nodes.
//!
//! [`crate::process::Processes`] updates it. Links use it to find the node that made a connection, and the audit to find the
//! nodes at both ends. A socket is known by its inode and found among the open descriptors of the nodes' processes.
//! This scan is needed for every accepted connection that must be attributed. An application makes many of
//! them during a fault, so the search starts where it is cheapest.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use history::NodeId;
use parking_lot::{Mutex, RwLock};

use crate::links::{Endpoint, SockDiag};
use crate::procfs::{self, Identity};

/// Neither a pid nor a session.
const NO_PROCESS: i32 = -1;
/// The number of descriptors that are tried before a scan.
const RECENT_DESCRIPTORS: usize = 48;

/// The shared table. Clones refer to the same table.
#[derive(Debug, Clone, Default)]
pub struct Registry {
    /// The process that adopts orphans of nodes; 0 if there is none.
    guardian: i32,
    mains: Arc<RwLock<Vec<(NodeId, i32)>>>,
    networks: Arc<RwLock<BTreeMap<NodeId, Arc<SockDiag>>>>,
    /// The pids and descriptors at which sockets were found, the latest first.
    recent: Arc<Mutex<Vec<(i32, i32)>>>,
    /// By the main process of a node: the commands that run inside it, or have ended with it.
    pub(super) commands: Arc<Mutex<BTreeMap<Identity, usize>>>,
}

impl Registry {
    pub(super) fn below(guardian: i32) -> Self {
        Self { guardian, ..Self::default() }
    }

    pub(super) fn set_main(&self, node: &NodeId, main: Option<i32>) {
        let mut mains = self.mains.write();
        mains.retain(|(other, _)| other != node);
        mains.extend(main.map(|main| (node.clone(), main)));
    }

    /// All processes of a node at this moment.
    pub fn tree(&self, node: &NodeId) -> BTreeSet<Identity> {
        let mains = self.mains.read().clone();
        let pids = Vec::from_iter(mains.iter().map(|(_, main)| *main));
        let own = mains.iter().find(|(other, _)| other == node);
        own.map(|(_, main)| procfs::tree(node, *main, self.guardian, &pids)).unwrap_or_default()
    }

    /// The node has a network of its own, whose sockets this lists.
    pub(crate) fn set_network(&self, node: &NodeId, network: Arc<SockDiag>) {
        self.networks.write().insert(node.clone(), network);
    }

    /// The inodes of the sockets that accept connections to an address, in the network of a node.
    pub(super) fn listening_sockets(&self, node: &NodeId, address: SocketAddr) -> io::Result<BTreeSet<u64>> {
        match self.networks.read().get(node) {
            Some(network) => network.listening_at(address),
            None => SockDiag::open()?.listening_at(address),
        }
    }

    /// The node that holds a socket.
    pub fn owner(&self, inode: u64) -> Option<NodeId> {
        let holds = |pid: i32| procfs::sockets(pid).contains(&inode);
        let mains = self.mains.read().clone();

        let has_holder = |main: i32| procfs::descendants(main).iter().any(|process| holds(process.pid));
        let by_main = self.holder_among(&mains, inode);
        if let Some((node, _)) = by_main.or_else(|| mains.iter().find(|(_, main)| has_holder(*main))) {
            return Some(node.clone());
        }

        // The search for adopted processes compares each child of the guardian with each node.
        self.sockets().find(|(socket, _)| *socket == inode).map(|(_, node)| node)
    }

    /// The main process that holds a socket. A new socket gets the lowest free descriptor, so a node that keeps
    /// reconnecting uses the same few.
    fn holder_among<'a>(&self, mains: &'a [(NodeId, i32)], inode: u64) -> Option<&'a (NodeId, i32)> {
        let main_with = |pid: i32| mains.iter().find(|(_, main)| *main == pid);
        let mut recent = self.recent.lock().clone();
        recent.retain(|(pid, _)| main_with(*pid).is_some());

        let is_there = |&(pid, descriptor): &(i32, i32)| procfs::socket_at(pid, descriptor) == Some(inode);
        let scan = || {
            // A node opens several connections at once, so the latest holder is the most likely one.
            let mut pids = Vec::from_iter(mains.iter().map(|(_, main)| *main));
            pids.sort_by_key(|pid| recent.first().is_none_or(|(latest, _)| latest != pid));
            pids.into_iter().find_map(|pid| Some((pid, procfs::descriptor_of_socket(pid, inode)?)))
        };
        let found @ (pid, _) = recent.iter().copied().find(is_there).or_else(scan)?;

        recent.retain(|other| *other != found);
        recent.insert(0, found);
        recent.truncate(RECENT_DESCRIPTORS);
        *self.recent.lock() = recent;
        main_with(pid)
    }

    /// Whether a program that the harness started itself holds a socket, such as `init` or a client program.
    /// It cannot be a node that has yet to be registered.
    pub(crate) fn is_of_own_program(&self, inode: u64) -> bool {
        let mut children = procfs::children(procfs::own_pid());

        // Without a guardian, nodes are among the children.
        let Some(guardian) = children.iter().position(|pid| *pid == self.guardian) else { return false };
        children.swap_remove(guardian);

        // The guardian runs `init` under the name of the clients, which have no main process.
        let clients = NodeId(Endpoint::Clients.to_string());
        let mut programs = procfs::strays(&clients, NO_PROCESS, self.guardian, &[]);
        programs.extend(procfs::strays(&crate::guardian::commands_host(), NO_PROCESS, self.guardian, &[]));

        programs.extend(procfs::with_descendants(children));
        programs.iter().any(|program| procfs::sockets(program.pid).contains(&inode))
    }

    /// All sockets of all nodes, by inode.
    pub fn owners(&self) -> HashMap<u64, NodeId> {
        self.sockets().collect()
    }

    fn sockets(&self) -> impl Iterator<Item = (u64, NodeId)> {
        let mains = self.mains.read().clone();
        mains.into_iter().flat_map(|(node, _)| {
            let sockets = self.tree(&node).into_iter().flat_map(|process| procfs::sockets(process.pid));
            sockets.map(move |inode| (inode, node.clone()))
        })
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::os::fd::OwnedFd;
    use std::os::unix::net::UnixStream;
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn socket_of_a_child_is_recognized_while_the_guardian_lives() {
        let (connection, socket) = UnixStream::pair().unwrap();
        let inode = rustix::fs::fstat(&socket).unwrap().st_ino;
        let mut program = Command::new("cat").stdin(OwnedFd::from(socket)).spawn().unwrap();
        let mut guardian = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();

        let registry = Registry::below(guardian.id().cast_signed());
        assert!(registry.is_of_own_program(inode));
        assert!(!registry.is_of_own_program(u64::MAX));

        guardian.wait().unwrap();
        assert!(!registry.is_of_own_program(inode), "it may be an orphan of the guardian");

        drop(connection);
        program.wait().unwrap();
    }

    #[test]
    fn init_is_an_own_program_but_an_unregistered_node_is_not() {
        for (host, expected) in [("clients", true), ("n1", false)] {
            let (connection, socket) = UnixStream::pair().unwrap();
            let inode = rustix::fs::fstat(&socket).unwrap().st_ino;

            // The shell stands in for the guardian, and its child holds the socket.
            let script = format!("{}={host} sh -c 'echo; read line'; true", procfs::NODE_VARIABLE);
            let mut guardian = Command::new("sh")
                .args(["-c", &script])
                .stdin(OwnedFd::from(socket))
                .stdout(Stdio::piped())
                .spawn()
                .unwrap();
            guardian.stdout.take().unwrap().read_exact(&mut [0]).unwrap();

            let registry = Registry::below(guardian.id().cast_signed());
            assert_eq!(registry.is_of_own_program(inode), expected, "{host}");

            drop(connection);
            guardian.wait().unwrap();
        }
    }

    #[test]
    fn recent_descriptor_counts_only_for_its_present_socket_and_node() {
        let (first, second) = UnixStream::pair().unwrap();
        let [old, new] = [&first, &second].map(|socket| rustix::fs::fstat(socket).unwrap().st_ino);
        let mains = [(NodeId::numbered(1), procfs::own_pid())];
        let registry = Registry::default();
        assert_eq!(registry.holder_among(&mains, old), Some(&mains[0]));

        let mut descriptor = OwnedFd::from(first);
        rustix::io::dup3(second, &mut descriptor, rustix::io::DupFlags::CLOEXEC).unwrap();
        assert_eq!(registry.holder_among(&mains, old), None);
        assert_eq!(registry.holder_among(&mains, new), Some(&mains[0]));
        assert_eq!(registry.holder_among(&[], new), None);
    }

    #[test]
    fn socket_of_a_registered_process_has_an_owner() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let inode = rustix::fs::fstat(&listener).unwrap().st_ino;
        let registry = Registry::default();
        assert_eq!(registry.owner(inode), None);
        let node = NodeId::numbered(1);
        registry.set_main(&node, Some(procfs::own_pid()));
        assert_eq!(registry.owner(inode), Some(node.clone()));
        assert_eq!(registry.owners().get(&inode), Some(&node));
    }
}
