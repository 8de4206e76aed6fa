//! The errors that end a node, with the next step for the operator.

use std::io;
use std::net::SocketAddr;

use crate::codec::DecodeError;
use crate::wal::WalError;

/// An error that ends the node.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// A listening address cannot be bound.
    #[error("cannot listen for {purpose} on {address}: {source}; is the port in use by another process?")]
    Bind {
        /// Clients or peers.
        purpose: &'static str,
        /// The address.
        address: SocketAddr,
        /// The error of the system.
        source: io::Error,
    },
    /// The options are invalid, for this reason.
    #[error("{0}")]
    Options(String),
    /// The write-ahead log cannot be used.
    #[error(transparent)]
    Storage(#[from] WalError),
    /// A snapshot is complete but cannot be decoded, usually because of another version.
    #[error("the snapshot cannot be read: it {reason}; use a matching server, or replace the node")]
    State {
        /// What is wrong with it.
        reason: String,
    },
    /// An operation of the operating system failed.
    #[error("cannot {operation}: {source}")]
    System {
        /// The failed operation.
        operation: &'static str,
        /// The error of the system.
        source: io::Error,
    },
}

impl From<DecodeError> for NodeError {
    fn from(error: DecodeError) -> Self {
        Self::State { reason: error.to_string() }
    }
}
