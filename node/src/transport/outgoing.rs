//! The sending side: one task per peer that connects, sends, and reconnects.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use super::wire::{Hello, REJECTION_BYTES, handshake, put_frame};
use super::{MAX_BACKOFF, MIN_BACKOFF, PEER_QUEUE_MESSAGES, STALL_LIMIT};
use crate::events::{EventLog, Throttle};
use crate::identity::Identity;
use crate::raft::{Message, NodeId};
use crate::wal::ClusterId;

/// The number of encoded bytes after which a write starts.
const MAX_WRITE_BYTES: usize = 1 << 20;

/// The task that sends to one peer.
pub(crate) struct Peer {
    me: NodeId,
    identity: Identity,
    peer: NodeId,
    address: SocketAddr,
    queue: mpsc::Receiver<Message>,
    log: EventLog,
    log_throttle: Throttle,
    /// The other cluster that the peer has named in a rejection.
    other_cluster: Option<ClusterId>,
}

/// Why a connection was closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Closed,
    NoProgress,
    ShuttingDown,
    /// The peer belongs to this other cluster.
    OtherCluster(ClusterId),
}

impl End {
    fn reason(self) -> &'static str {
        match self {
            Self::Closed => "closed by the peer",
            Self::NoProgress => "no progress",
            Self::ShuttingDown => "shutting down",
            Self::OtherCluster(_) => "of another cluster",
        }
    }
}

impl Peer {
    /// Creates a queue and the task that sends its messages.
    pub(crate) fn new(
        me: NodeId,
        identity: Identity,
        peer: NodeId,
        address: SocketAddr,
        log: EventLog,
    ) -> (mpsc::Sender<Message>, Self) {
        let (sender, queue) = mpsc::channel(PEER_QUEUE_MESSAGES);
        let log_throttle = Throttle::default();
        (sender, Self { me, identity, peer, address, queue, log, log_throttle, other_cluster: None })
    }

    /// Runs until the sender of its queue is dropped.
    pub(crate) async fn run(mut self) {
        let cluster = self.identity.known().await;
        self.drop_queued();
        let mut backoff = MIN_BACKOFF;
        while !self.queue.is_closed() {
            match self.dial(cluster).await {
                Ok(stream) => {
                    let since = Instant::now();
                    let end = self.serve(stream).await;
                    self.report(since, end);
                    if since.elapsed() >= STALL_LIMIT {
                        backoff = MIN_BACKOFF;
                    }
                }
                // Old messages would delay new ones, and the leader sends missing entries again.
                Err(_) => self.drop_queued(),
            }
            sleep(backoff).await;
            backoff = next_backoff(backoff);
        }
    }

    async fn dial(&self, cluster: ClusterId) -> io::Result<TcpStream> {
        let hello = handshake(Hello { cluster, from: self.me, to: self.peer });
        let dialled = timeout(STALL_LIMIT, async {
            let mut stream = TcpStream::connect(self.address).await?;
            stream.set_nodelay(true)?;
            stream.write_all(&hello).await?;
            io::Result::Ok(stream)
        });
        dialled.await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
    }

    /// Sends messages until the connection ends.
    async fn serve(&mut self, mut stream: TcpStream) -> End {
        let mut batch = Vec::new();
        let mut buffer = Vec::new();
        let (mut reader, mut writer) = stream.split();
        let mut rejection = [0; REJECTION_BYTES];
        loop {
            tokio::select! {
                // The peer sends nothing on this connection except for a rejection, so any read ends it.
                read = reader.read(&mut rejection) => return match read {
                    Ok(REJECTION_BYTES) => End::OtherCluster(ClusterId(u64::from_le_bytes(rejection))),
                    _ => End::Closed,
                },
                received = self.queue.recv_many(&mut batch, PEER_QUEUE_MESSAGES) => if received == 0 {
                    return End::ShuttingDown;
                },
            }
            for message in batch.drain(..) {
                put_frame(&mut buffer, &message);
                if buffer.len() >= MAX_WRITE_BYTES && !flush(&mut writer, &mut buffer).await {
                    return End::NoProgress;
                }
            }
            if !flush(&mut writer, &mut buffer).await {
                return End::NoProgress;
            }
        }
    }

    /// Logs the end of a connection. A peer of another cluster, which closes every connection at once, is
    /// logged once.
    fn report(&mut self, since: Instant, end: End) {
        let peer = self.peer.as_str();
        match end {
            End::OtherCluster(cluster) if self.other_cluster != Some(cluster) => {
                self.other_cluster = Some(cluster);
                let own = self.identity.get().map(|own| own.to_string());
                let detail = "one of the two has the data directory, or the addresses, of another cluster";
                let fields =
                    json!({ "peer": peer, "of": cluster.to_string(), "cluster": own, "detail": detail });
                self.log.warn("refused-by-another-cluster", fields);
            }
            _ if self.other_cluster.is_some() && since.elapsed() < STALL_LIMIT => {}
            _ if self.log_throttle.allows() => {
                self.other_cluster = None;
                let (after_ms, reason) = (since.elapsed().as_millis() as u64, end.reason());
                self.log.info(
                    "peer-disconnected",
                    json!({ "peer": peer, "after_ms": after_ms, "reason": reason }),
                );
            }
            _ => {}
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

fn next_backoff(backoff: Duration) -> Duration {
    (backoff * 2).min(MAX_BACKOFF)
}
