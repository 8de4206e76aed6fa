//! Errors of the write-ahead log, with the next step for the operator.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

use crate::raft::NodeId;

/// Why the write-ahead log cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum WalError {
    /// An operation of the operating system failed.
    #[error("cannot {operation} {}: {source}; check the disk and the permissions", path.display())]
    Io {
        /// The failed operation.
        operation: &'static str,
        /// The file.
        path: PathBuf,
        /// The error of the system.
        source: io::Error,
    },
    /// Another process uses the directory.
    #[error("{} is locked by another process; stop it, or give this node another data directory", path.display())]
    Locked {
        /// The lock file.
        path: PathBuf,
    },
    /// A file was written by another node, or by another version of this server.
    #[error("{} {reason}", path.display())]
    Foreign {
        /// The file.
        path: PathBuf,
        /// Which of the two, and what to do.
        reason: String,
    },
    /// Durable data is damaged or missing.
    #[error(
        "{} is corrupt at offset {offset}: {reason}; data that this node acknowledged may be lost", path.display()
    )]
    Corrupt {
        /// The segment.
        path: PathBuf,
        /// Where the damage begins.
        offset: u64,
        /// What is wrong there.
        reason: String,
    },
}

/// Adds the failed operation and the file to an error of the system, for messages such as "cannot open {path}".
pub(crate) fn cannot(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> WalError {
    move |source| WalError::Io { operation, path: path.to_owned(), source }
}

/// An error for corrupt data at `offset`.
pub(crate) fn corrupt(path: &Path, offset: u64, reason: impl fmt::Display) -> WalError {
    WalError::Corrupt { path: path.to_owned(), offset, reason: reason.to_string() }
}

/// Compares the format version and the node in the header of a file with those of this server.
pub(super) fn check_origin(
    path: &Path,
    (found, owner): (u32, Option<NodeId>),
    (version, id): (u32, NodeId),
) -> Result<(), WalError> {
    let reason = if found != version {
        format!("has format version {found}, this server reads version {version}; use a matching server")
    } else if owner != Some(id) {
        let owner = owner.as_ref().map_or("unknown", NodeId::as_str);
        format!("belongs to node {owner}, not to {id}; give each node its own data directory")
    } else {
        return Ok(());
    };
    Err(WalError::Foreign { path: path.to_owned(), reason })
}
