//! The Raft server of shakedown: a replicated key-value store with linearizable reads and writes over HTTP.
//!
//! * [`raft`] is the protocol: inputs in, effects out, no I/O.
//! * `wal` is the write-ahead log, which has its own thread.
//! * `transport` carries messages between nodes.
//! * `machine` is the replicated state.
//! * [`server`] drives all of them from one task; `http` is the API for clients.
//!
//! # What it guarantees
//! An acknowledged write survives the crash of any minority of the nodes, and a crash of all nodes if their
//! disks keep synced data. Reads are linearizable unless a client asks for `local`, or clocks drift more than
//! [`Options::lease_reads`] allows. An error response means that the request had no effect, unless it says
//! that the outcome is unknown.
//!
//! Members are added and removed at run time by joint consensus. Snapshots replace the beginning of the log.
//!
//! A write that has a sequence number in a client session is applied once, even if it is sent again
//! (`sessions`).
//!
//! # Limits
//! There is no authentication: peers and clients are trusted.
//!
//! Start reading at [`run`], then [`server`]. `codec`, `hash`, `machine` and `wal` are public only for the simulation in `tests`.

#![allow(
    rustdoc::private_intra_doc_links,
    reason = "the documentation of this internal crate includes private items"
)]

// For the modules that the unit tests share with `tests`.
#[cfg(test)]
extern crate self as node;

pub mod codec;
mod events;
#[cfg(test)]
mod formats;
pub mod hash;
mod http;
mod identity;
pub mod machine;
mod mutant;
mod options;
pub mod raft;
pub mod server;

#[cfg(test)]
mod testing;
mod transport;
pub mod wal;

pub use self::mutant::{Detector, Mutant, control_ids, mutant_ids};
pub use self::options::Options;

use self::server::Listeners;

/// An error that ends the node, with the next step for the operator.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct NodeError(String);

impl From<wal::WalError> for NodeError {
    fn from(error: wal::WalError) -> Self {
        Self(error.to_string())
    }
}

/// A snapshot is complete but cannot be decoded, usually because of another version.
impl From<codec::DecodeError> for NodeError {
    fn from(reason: codec::DecodeError) -> Self {
        Self(format!("the snapshot cannot be read: it {reason}; use a matching server, or replace the node"))
    }
}

/// Runs a node until it receives SIGTERM or SIGINT.
///
/// # Errors
/// If the node cannot start. A disk error at run time ends the process without returning.
pub fn run(options: Options) -> Result<(), NodeError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| NodeError(format!("cannot start the runtime: {error}")))?;
    runtime.block_on(async {
        let termination = server::termination()?;
        let listeners = Listeners::bind(options.client, options.peer).await?;
        server::serve(options, listeners, termination).await
    })
}
