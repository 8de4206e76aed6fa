//! Messages between nodes over TCP, one connection per direction.
//!
//! Each node connects to every peer and sends only on the connections that it opened; it receives on the
//! connections that its peers opened. A connection starts with a handshake that names the cluster and both
//! nodes, followed by frames of length, checksum and message. The receiver sends nothing back, except for a
//! rejection if it belongs to another cluster.
//!
//! # Guarantees
//! Memory is bounded, whatever the network does. A received frame is complete and comes from the peer named
//! in the handshake. A connection that makes no progress is closed and opened again.
//!
//! # Limits
//! Delivery is not guaranteed. Messages are dropped when a queue is full or a connection breaks, and messages
//! on an old connection can arrive after newer ones on the next connection. Raft allows both.
//!
//! Start reading at `outgoing`, then `incoming`.

mod incoming;
mod outgoing;
#[cfg(test)]
mod tests;
mod wire;

pub(crate) use self::incoming::receive;
pub(crate) use self::outgoing::Peers;
#[cfg(test)]
pub(crate) use self::wire::put_frame;

use std::time::Duration;

/// The capacity of the queue for one peer; further messages are dropped.
const PEER_QUEUE_MESSAGES: usize = 1024;
/// The maximum frame size: one append of the default limit plus one entry with the largest key, value and
/// expected value.
const MAX_FRAME_BYTES: usize = 4 << 20;
/// The timeout for connecting, for the handshake, and for sending one batch.
const STALL_LIMIT: Duration = Duration::from_secs(1);
/// The first pause after a failed connection; doubled up to [`MAX_BACKOFF`].
const MIN_BACKOFF: Duration = Duration::from_millis(20);
const MAX_BACKOFF: Duration = Duration::from_millis(100);
