//! The sending side: one task per peer that connects, sends, and reconnects.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;

use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::wire::{Hello, REJECTION_BYTES, handshake, put_frame};
use super::{MAX_BACKOFF, MIN_BACKOFF, PEER_QUEUE_MESSAGES, STALL_LIMIT};
use crate::events::Throttle;
use crate::identity::Identity;
use crate::raft::{Membership, Message, NodeId};
use crate::wal::ClusterId;

/// The number of encoded bytes after which a write starts.
const MAX_WRITE_BYTES: usize = 1 << 20;

/// One outgoing queue per peer. Dropping it closes the connections.
pub(crate) struct Peers {
    pub(crate) identity: Identity,
    senders: BTreeMap<NodeId, mpsc::Sender<Message>>,
    /// The latest peer addresses from the log.
    logged_addresses: BTreeMap<NodeId, SocketAddr>,
    /// The peers that were logged because their address was unknown. It is in the log, but a leader sends that only to nodes
    /// that answer.
    unknown: BTreeSet<NodeId>,
    tasks: JoinSet<()>,
}

impl Peers {
    /// Connects to the `known` peers of the options, and to the other members of the recovered log: an
    /// address in the options is newer. Those may differ from node to node, for example if they are proxies.
    pub(crate) fn new(identity: Identity, known: Vec<(NodeId, SocketAddr)>, members: &Membership) -> Self {
        let mut peers = Self {
            identity,
            senders: BTreeMap::new(),
            logged_addresses: members.addresses.clone(),
            unknown: BTreeSet::new(),
            tasks: JoinSet::new(),
        };
        for (id, address) in known.into_iter().chain(members.addresses.clone()) {
            if !peers.knows_address(id) {
                peers.add(id, address);
            }
        }
        peers
    }

    /// Connects to members whose address in the log is new or has changed, and drops the connection to an old
    /// address.
    pub(crate) fn connect_changed(&mut self, members: &Membership) {
        for (&id, &address) in &members.addresses {
            if self.logged_addresses.insert(id, address) != Some(address) && id != self.identity.node {
                self.add(id, address);
            }
        }
    }

    fn add(&mut self, peer: NodeId, address: SocketAddr) {
        let (sender, queue) = mpsc::channel(PEER_QUEUE_MESSAGES);
        let (identity, log_throttle) = (self.identity.clone(), Throttle::default());
        self.senders.insert(peer, sender);
        self.tasks.spawn(Peer { identity, peer, address, queue, log_throttle, other_cluster: None }.run());
    }

    /// Queues a message; it is dropped if the queue is full or the address of the peer is unknown.
    pub(crate) fn send(&mut self, to: NodeId, message: Message) {
        if let Some(peer) = self.senders.get(&to) {
            let _ = peer.try_send(message);
        } else if self.unknown.insert(to) {
            let next_step = "if this node does not catch up, start it with that peer in --cluster";
            self.identity.log().warn("peer-without-address", json!({ "peer": to, "next_step": next_step }));
        }
    }

    pub(crate) fn knows_address(&self, id: NodeId) -> bool {
        id == self.identity.node || self.senders.contains_key(&id)
    }
}

/// The task that sends to one peer.
struct Peer {
    identity: Identity,
    peer: NodeId,
    address: SocketAddr,
    queue: mpsc::Receiver<Message>,
    log_throttle: Throttle,
    /// The other cluster that the peer has named in a rejection.
    other_cluster: Option<ClusterId>,
}

impl Peer {
    /// Runs until the sender of its queue is dropped.
    async fn run(mut self) {
        let cluster = self.identity.known().await;
        self.drop_queued();
        let mut backoff = MIN_BACKOFF;
        while !self.queue.is_closed() {
            match self.dial(cluster).await {
                Ok(stream) => {
                    let (since, other_cluster) = (Instant::now(), self.other_cluster);
                    let reason = self.serve(stream).await;
                    if self.other_cluster == other_cluster {
                        self.log_end(since, reason);
                    }
                    if since.elapsed() >= STALL_LIMIT {
                        backoff = MIN_BACKOFF;
                    }
                }
                // Old messages would delay new ones, and the leader sends missing entries again.
                Err(_) => self.drop_queued(),
            }
            sleep(backoff).await;
            backoff = (backoff * 2).min(MAX_BACKOFF);
        }
    }

    async fn dial(&self, cluster: ClusterId) -> io::Result<TcpStream> {
        let hello = handshake(Hello { cluster, from: self.identity.node, to: self.peer });
        let dialled = timeout(STALL_LIMIT, async {
            let mut stream = TcpStream::connect(self.address).await?;
            stream.set_nodelay(true)?;
            stream.write_all(&hello).await?;
            io::Result::Ok(stream)
        });
        dialled.await?
    }

    /// Sends messages until the connection ends, and returns the reason.
    async fn serve(&mut self, mut stream: TcpStream) -> &'static str {
        let mut batch = Vec::new();
        let mut buffer = Vec::new();
        let (mut reader, mut writer) = stream.split();
        let mut rejection = [0; REJECTION_BYTES];
        loop {
            tokio::select! {
                // The peer sends nothing on this connection except for a rejection, so any read ends it.
                read = reader.read(&mut rejection) => return match read {
                    Ok(REJECTION_BYTES) => {
                        self.log_rejection(ClusterId(u64::from_le_bytes(rejection)));
                        "of another cluster"
                    }
                    _ => "closed by the peer",
                },
                received = self.queue.recv_many(&mut batch, PEER_QUEUE_MESSAGES) => if received == 0 {
                    return "shutting down";
                },
            }
            let mut messages = batch.drain(..).peekable();
            while let Some(message) = messages.next() {
                put_frame(&mut buffer, &message);
                let is_due = messages.peek().is_none() || buffer.len() >= MAX_WRITE_BYTES;
                if is_due && !flush(&mut writer, &mut buffer).await {
                    return "no progress";
                }
            }
        }
    }

    /// Logs a peer of another cluster once, although it rejects every connection.
    fn log_rejection(&mut self, cluster: ClusterId) {
        if self.other_cluster.replace(cluster) != Some(cluster) {
            let (peer, own) = (self.peer, self.identity.cluster_id().map(|own| own.to_string()));
            let detail = "one of the two has the data directory, or the addresses, of another cluster";
            let fields = json!({ "peer": peer, "of": cluster.to_string(), "cluster": own, "detail": detail });
            self.identity.log().warn("refused-by-another-cluster", fields);
        }
    }

    /// Logs the end of a connection, unless a peer of another cluster has closed it at once.
    fn log_end(&mut self, since: Instant, reason: &str) {
        if (self.other_cluster.is_none() || since.elapsed() >= STALL_LIMIT) && self.log_throttle.allows() {
            self.other_cluster = None;
            let after_ms = since.elapsed().as_millis() as u64;
            let fields = json!({ "peer": self.peer, "after_ms": after_ms, "reason": reason });
            self.identity.log().info("peer-disconnected", fields);
        }
    }

    fn drop_queued(&mut self) {
        while self.queue.try_recv().is_ok() {}
    }
}

/// Writes and clears the buffer. Returns `false` if the connection failed or timed out.
async fn flush(writer: &mut (impl AsyncWriteExt + Unpin), buffer: &mut Vec<u8>) -> bool {
    let mut sent = 0;
    while sent < buffer.len() {
        match timeout(STALL_LIMIT, writer.write(&buffer[sent..])).await {
            Ok(Ok(count)) if count > 0 => sent += count,
            _ => return false,
        }
    }
    buffer.clear();
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{id, in_time, listen};
    use crate::transport::tests::{identity, message};

    /// A part of the batch may have been sent, so further bytes would not begin at a frame.
    #[tokio::test]
    async fn failed_write_ends_the_connection() {
        let directory = tempfile::tempdir().expect("a directory");
        let ((_listener, address), (sender, queue)) = (listen().await, mpsc::channel(1));
        let (identity, log_throttle) = (identity(&directory), Throttle::default());
        let mut peer = Peer { identity, peer: id("n2"), address, queue, log_throttle, other_cluster: None };
        let mut stream = peer.dial(ClusterId(7)).await.expect("a connection");
        // Writes fail from here on, and reads still wait.
        stream.shutdown().await.expect("an open connection");
        sender.try_send(message(1)).expect("room in the queue");
        drop(sender);
        assert_eq!(in_time(peer.serve(stream)).await, "no progress");
    }

    #[tokio::test]
    async fn flush_continues_after_partial_writes() {
        let (mut writer, mut reader) = tokio::io::duplex(3);
        let (mut buffer, mut received) = (b"abcdefgh".to_vec(), [0; 8]);
        let both = async { tokio::join!(flush(&mut writer, &mut buffer), reader.read_exact(&mut received)) };
        assert!(in_time(both).await.0);
        assert_eq!((&received, buffer.len()), (b"abcdefgh", 0));
    }
}
