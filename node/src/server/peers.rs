//! The outgoing connections to all other nodes, from the options and from the log.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use tokio::sync::mpsc::Sender;
use tokio::task::JoinSet;

use crate::events::EventLog;
use crate::identity::Identity;
use crate::raft::{Membership, Message, NodeId};
use crate::transport::Peer;
use crate::wal::ClusterId;

/// One outgoing queue per peer. Dropping it closes the connections.
pub(crate) struct Peers {
    me: NodeId,
    identity: Identity,
    senders: BTreeMap<NodeId, Sender<Message>>,
    /// The latest peer addresses from the log.
    logged_addresses: BTreeMap<NodeId, SocketAddr>,
    tasks: JoinSet<()>,
    log: EventLog,
}

impl Peers {
    /// Connects to the peers in the options. The addresses may differ from node to node, for example if they
    /// are proxies.
    pub(crate) fn new(
        me: NodeId,
        identity: Identity,
        known: BTreeMap<NodeId, SocketAddr>,
        log: EventLog,
    ) -> Self {
        let (senders, logged_addresses) = (BTreeMap::new(), BTreeMap::new());
        let mut peers = Self { me, identity, senders, logged_addresses, tasks: JoinSet::new(), log };
        known.into_iter().for_each(|(id, address)| peers.add(id, address));
        peers
    }

    /// Connects to the members of the recovered log that are not in the options. For the others, the address
    /// in the options is newer.
    pub(crate) fn connect_recovered(&mut self, members: &Membership) {
        self.logged_addresses.clone_from(members.addresses());
        for (&id, &address) in members.addresses() {
            if !self.knows(id) {
                self.add(id, address);
            }
        }
    }

    /// Connects to members whose address in the log is new or has changed, and drops the connection to an old
    /// address.
    pub(crate) fn connect_changed(&mut self, members: &Membership) {
        for (&id, &address) in members.addresses() {
            if self.logged_addresses.insert(id, address) != Some(address) && id != self.me {
                self.add(id, address);
            }
        }
    }

    fn add(&mut self, id: NodeId, address: SocketAddr) {
        let (sender, peer) = Peer::new(self.me, self.identity.clone(), id, address, self.log);
        self.senders.insert(id, sender);
        self.tasks.spawn(peer.run());
    }

    /// Queues a message; it is dropped if the queue is full or the address of the peer is unknown.
    pub(crate) fn send(&self, to: NodeId, message: Message) {
        if let Some(peer) = self.senders.get(&to) {
            let _ = peer.try_send(message);
        }
    }

    /// The cluster id, if this node has one.
    pub(crate) fn cluster(&self) -> Option<ClusterId> {
        self.identity.get()
    }

    /// Whether the address of a node is known.
    pub(crate) fn knows(&self, id: NodeId) -> bool {
        id == self.me || self.senders.contains_key(&id)
    }
}
