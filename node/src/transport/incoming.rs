//! The receiving side: accepts connections of peers and forwards their messages to the driver.
//!
//! The newest connection of a peer replaces the older one, so connections do not accumulate if a peer
//! reconnects while the network holds the old connections open. A peer that sends faster than this node can
//! process is slowed down by TCP.

use std::collections::BTreeMap;
use std::io;
use std::io::ErrorKind::{ConnectionAborted, ConnectionReset, TimedOut, UnexpectedEof};

use bytes::BytesMut;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};

use super::wire::{self, FRAME_HEADER_BYTES, HANDSHAKE_BYTES, Hello, WireError};
use super::{MAX_BACKOFF, STALL_LIMIT};
use crate::events::Throttle;
use crate::identity::Identity;
use crate::raft::{Input, NodeId};
use crate::wal::ClusterId;

/// The maximum number of unfinished handshakes; further connections are closed at once.
const MAX_HANDSHAKES: usize = 64;
/// The maximum number of remembered peers of other clusters. Each is logged once; further ones are not
/// logged.
const MAX_FOREIGN_PEERS: usize = 64;
const READ_BUFFER_BYTES: usize = 64 << 10;

/// Accepts peers, and forwards the messages of all other nodes of the same cluster to `messages`. Whether the
/// sender is a member is up to the protocol core. Dropping the future closes the connections.
pub(crate) async fn receive(listener: TcpListener, identity: Identity, messages: mpsc::Sender<Input>) {
    let mut incoming = Incoming {
        identity,
        messages,
        log_throttle: Throttle::default(),
        foreign_peers: Vec::new(),
        handshakes: JoinSet::new(),
        readers: JoinSet::new(),
        current: BTreeMap::new(),
    };
    loop {
        tokio::select! {
            accepted = listener.accept() => incoming.accepted(accepted.map(|(stream, _)| stream)).await,
            Some(Ok(result)) = incoming.handshakes.join_next() => incoming.finish_handshake(result),
            Some(Ok(Err(reason))) = incoming.readers.join_next() => incoming.log_error(&reason),
        }
    }
}

struct Incoming {
    identity: Identity,
    messages: mpsc::Sender<Input>,
    log_throttle: Throttle,
    foreign_peers: Vec<(NodeId, ClusterId)>,
    handshakes: JoinSet<Result<(NodeId, TcpStream), WireError>>,
    readers: JoinSet<Result<(), WireError>>,
    current: BTreeMap<NodeId, AbortHandle>,
}

impl Incoming {
    async fn accepted(&mut self, accepted: io::Result<TcpStream>) {
        match accepted {
            Ok(stream) if self.handshakes.len() < MAX_HANDSHAKES => {
                self.handshakes.spawn(accept_handshake(stream, self.identity.clone()));
            }
            Ok(_) => {}
            // Usually there are no file descriptors left; an immediate retry would loop.
            Err(error) => {
                self.log_error(&error.into());
                sleep(MAX_BACKOFF).await;
            }
        }
    }

    fn finish_handshake(&mut self, result: Result<(NodeId, TcpStream), WireError>) {
        match result {
            Ok((from, stream)) => {
                let reader = self.readers.spawn(forward_messages(stream, from, self.messages.clone()));
                if let Some(older) = self.current.insert(from, reader) {
                    older.abort();
                }
            }
            Err(WireError::OtherCluster(from, cluster)) => self.log_foreign_peer(from, cluster),
            Err(reason) => self.log_error(&reason),
        }
    }

    /// Logs a peer of another cluster once, although it reconnects all the time.
    fn log_foreign_peer(&mut self, from: NodeId, cluster: ClusterId) {
        if self.foreign_peers.len() < MAX_FOREIGN_PEERS && !self.foreign_peers.contains(&(from, cluster)) {
            self.foreign_peers.push((from, cluster));
            let reason = WireError::OtherCluster(from, cluster).to_string();
            let own = self.identity.cluster_id().map(|own| own.to_string());
            self.identity.log().warn("peer-of-another-cluster", json!({ "reason": reason, "cluster": own }));
        }
    }

    fn log_error(&mut self, reason: &WireError) {
        if !is_disconnect(reason) && self.log_throttle.allows() {
            self.identity.log().warn("peer-connection-refused", json!({ "reason": reason.to_string() }));
        }
    }
}

/// Whether a peer has closed the connection or stopped sending, which is normal under faults.
fn is_disconnect(reason: &WireError) -> bool {
    let kinds = [UnexpectedEof, ConnectionReset, ConnectionAborted, TimedOut];
    matches!(reason, WireError::Io(error) if kinds.contains(&error.kind()))
}

async fn accept_handshake(
    mut stream: TcpStream,
    identity: Identity,
) -> Result<(NodeId, TcpStream), WireError> {
    let mut hello = [0; HANDSHAKE_BYTES];
    timeout(STALL_LIMIT, stream.read_exact(&mut hello)).await.map_err(io::Error::from)??;
    let Hello { cluster, from, to } = wire::read_handshake(hello)?;
    if to != identity.node {
        return Err(WireError::Invalid(format!("for node {to}")));
    }
    if from == identity.node {
        return Err(WireError::Invalid(format!("from {from}, which is this node")));
    }
    let own = identity.get_or_adopt(cluster).unwrap_or_else(|error| identity.log().storage_failed(&error));
    if own != cluster {
        // The peer may have disconnected; it will reconnect.
        let _ = stream.write_all(&own.0.to_le_bytes()).await;
        return Err(WireError::OtherCluster(from, cluster));
    }
    Ok((from, stream))
}

async fn forward_messages(
    stream: TcpStream,
    from: NodeId,
    messages: mpsc::Sender<Input>,
) -> Result<(), WireError> {
    let mut stream = BufReader::with_capacity(READ_BUFFER_BYTES, stream);
    loop {
        let mut header = [0; FRAME_HEADER_BYTES];
        stream.read_exact(&mut header).await?;
        let (length, checksum) = wire::read_frame_header(header)?;
        let mut body = BytesMut::zeroed(length);
        stream.read_exact(&mut body).await?;
        let message = wire::read_frame(body.freeze(), checksum)?;
        if messages.send(Input::Receive { from, message }).await.is_err() {
            return Ok(());
        }
    }
}

#[cfg(test)]
mod tests {
    use rustix::io::Errno;

    use super::*;

    #[test]
    fn lack_of_file_descriptors_is_not_taken_for_a_disconnect() {
        assert!(!is_disconnect(&WireError::Io(Errno::MFILE.into())));
        assert!(is_disconnect(&WireError::Io(Errno::CONNRESET.into())));
    }
}
