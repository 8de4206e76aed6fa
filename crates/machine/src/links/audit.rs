//! Finds connections between nodes that bypass the links: periodically during a run, which records each pair of nodes once.
//!
//! A connection is a bypass when its two ends belong to different nodes, or when one end belongs to a node and the
//! other end is the real address of another one (even while it waits in a backlog and has no owner yet). Connections
//! that exist only between two audits are not found; neither are UDP and unix sockets.

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use history::{NodeId, RunEvent};
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::EventSink;
use crate::links::Links;
use crate::links::netlink::{Connection, SockDiag, unmapped};

const INTERVAL: Duration = Duration::from_secs(2);

/// A connection from node to node without a link between them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, derive_more::Display)]
#[display("{from} ({local}) is connected with {to} ({remote}) directly")]
pub struct Bypass {
    /// The node at one end.
    pub from: NodeId,
    /// Its address.
    pub local: SocketAddr,
    /// The node at the other end, or the node with that address.
    pub to: NodeId,
    /// Its address.
    pub remote: SocketAddr,
}

impl Links {
    /// Lets nodes connect to each other directly: there are links between clients and nodes only.
    pub fn exclude_nodes(&self) {
        *self.0.upstreams.lock() = None;
    }

    /// Finds connections between nodes that bypass the links.
    ///
    /// # Errors
    /// When the kernel does not list its sockets.
    pub fn audit(&self) -> io::Result<Vec<Bypass>> {
        let Some(upstreams) = self.0.upstreams.lock().clone() else { return Ok(Vec::new()) };
        let ends = SockDiag::open()?.established()?;
        // Owners are read after the sockets: a socket that has closed meanwhile has no owner, and a new one is not listed.
        Ok(find(&ends, &self.0.registry.owners(), &upstreams))
    }
}

/// `upstreams` are the real addresses of the nodes.
fn find(
    ends: &[Connection],
    owners: &HashMap<u64, NodeId>,
    upstreams: &[(SocketAddr, NodeId)],
) -> Vec<Bypass> {
    let owner_by_ends: HashMap<(SocketAddr, SocketAddr), &NodeId> =
        ends.iter().filter_map(|end| Some(((end.local, end.remote), owners.get(&end.inode)?))).collect();
    let real = |remote| upstreams.iter().rfind(|(at, _)| unmapped(*at) == remote).map(|(_, node)| node);
    let mut found = Vec::new();
    for (&(local, remote), &from) in &owner_by_ends {
        let far_end = owner_by_ends.get(&(remote, local));
        // A connection with two known ends is reported from one of them only.
        if far_end.is_some() && local < remote {
            continue;
        }
        if let Some(to) = far_end.copied().or_else(|| real(remote)).filter(|&to| to != from) {
            let bypass = Bypass { from: from.clone(), local, to: to.clone(), remote };
            found.insert(found.partition_point(|other| *other < bypass), bypass);
        }
    }
    found
}

/// Records each pair of nodes with a bypass once, and each unattributed connection. The first audit is at once, and the
/// last one when the sender of `ended` is dropped.
pub async fn audit_until(mut ended: oneshot::Receiver<()>, links: Links, sink: EventSink) {
    let complain = |detail| sink.record(RunEvent::Infrastructure { time: sink.now(), detail });
    let (mut pairs, mut unattributed, mut is_last) = (Vec::new(), 0, false);
    loop {
        let audited = links.clone();
        // Reading all descriptors of all nodes takes milliseconds and must not block the links.
        let found = tokio::task::spawn_blocking(move || audited.audit()).await;
        match found.unwrap_or_else(|error| Err(io::Error::other(error))) {
            Ok(found) => {
                for bypass in found {
                    let (detail, pair) = (bypass.to_string(), (bypass.from, bypass.to));
                    if !pairs.contains(&pair) {
                        pairs.push(pair);
                        sink.record(RunEvent::Bypass { time: sink.now(), detail }).await;
                    }
                }
            }
            Err(error) => complain(format!("cannot audit connections: {error}")).await,
        }
        for detail in links.unattributed().split_off(unattributed) {
            unattributed += 1;
            complain(detail).await;
        }
        if is_last {
            return;
        }
        is_last = timeout(INTERVAL, &mut ended).await.is_ok();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_connection_between_two_nodes_is_a_bypass() {
        let [local, remote] = [40_000, 2_000].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
        let [from, to] = [1, 2].map(NodeId::numbered);
        let owners = [(1, from.clone()), (11, from.clone()), (2, to.clone())].into();
        let real = [(remote, to.clone())];
        let bypass = [Bypass { from, local, to, remote }];
        for (far_end, inode, upstreams, expected) in [
            ("another node", 2, &[][..], &bypass[..]),
            ("the harness", 99, &[], &[]),
            ("the same node", 11, &[], &[]),
            ("the backlog of a real address", 0, &real, &bypass),
        ] {
            let near = Connection { local, remote, inode: 1 };
            let far = Connection { local: remote, remote: local, inode };
            assert_eq!(find(&[near, far], &owners, upstreams), expected, "{far_end}");
        }
    }
}
