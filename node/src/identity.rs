//! The identity of the cluster that this node belongs to. It prevents nodes of two clusters from talking to
//! each other because of a wrong address or an old data directory.
//!
//! The cluster id is a hash of the founders' names and a token that all founders are given, so every founder
//! computes it on its own. A node that joins later takes the id of the first peer that connects to it; until
//! then it connects to no peer. The id is stored in the data directory before any message of a peer is
//! processed, and never changes. The names of the founders are stored with it: they are the voters until the
//! log contains other members, even if the node is restarted with other addresses.
//!
//! Clusters whose founders have the same names differ only by their tokens. A founder that returns with an
//! empty directory looks like a new one and has lost its vote and its log: remove it, and let it join as a
//! new member.

use std::collections::BTreeSet;

use tokio::sync::watch;

use crate::events::EventLog;
use crate::raft::{Membership, NodeId};
use crate::wal::{ClusterId, Folder, WalError, cluster_id};

/// The name and the cluster id of this node, shared by all connections to peers.
#[derive(Clone)]
pub(crate) struct Identity {
    pub(crate) node: NodeId,
    folder: Folder,
    known: watch::Sender<Option<ClusterId>>,
}

impl Identity {
    /// Loads the cluster id and the founders from the data directory. An empty directory is initialized for
    /// the cluster of these `founders`; a node that joins has none. If the directory belongs to a cluster, the
    /// argument is ignored.
    pub(crate) fn recover(
        node: NodeId,
        folder: Folder,
        founders: Membership,
        token: &str,
    ) -> Result<(Self, Membership), WalError> {
        let (known, founders) = match cluster_id::load(&folder)? {
            Some((cluster, names)) => (Some(cluster), Membership::of_voters(names)),
            None if founders.voters.is_empty() => (None, founders),
            None => {
                let founded = ClusterId::founded_by(&founders.voters, token);
                cluster_id::store(&folder, founded, &founders.voters)?;
                (Some(founded), founders)
            }
        };
        Ok((Self { node, folder, known: watch::Sender::new(known) }, founders))
    }

    pub(crate) fn log(&self) -> EventLog {
        EventLog(self.node)
    }

    pub(crate) fn cluster_id(&self) -> Option<ClusterId> {
        *self.known.borrow()
    }

    /// Waits until this node has a cluster id.
    pub(crate) async fn known(&self) -> ClusterId {
        let mut known = self.known.subscribe();
        let cluster = known.wait_for(Option::is_some).await.expect("invariant: the sender is in self");
        cluster.expect("invariant: it has been waited for")
    }

    /// The cluster id. A node without one takes and stores the `offered` id.
    ///
    /// Blocks on the disk: this happens once per data directory, and the node can do nothing else before.
    pub(crate) fn get_or_adopt(&self, offered: ClusterId) -> Result<ClusterId, WalError> {
        if let Some(cluster) = self.cluster_id() {
            return Ok(cluster);
        }
        cluster_id::store(&self.folder, offered, &BTreeSet::new())?;
        self.known.send_replace(Some(offered));
        Ok(offered)
    }
}
