//! Errors of the write-ahead log, with the next step for the operator.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

use crate::raft::NodeId;

/// Why the write-ahead log cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum WalError {
    /// An operation of the operating system failed.
    #[error("cannot {operation} {}: {source}; check the disk and the permissions", path.display())]
    Io { operation: &'static str, path: PathBuf, source: io::Error },
    /// A file is in use by another process, or was written by another node or version of this server.
    #[error("{} {reason}", path.display())]
    Foreign { path: PathBuf, reason: String },
    /// Durable data is damaged or missing.
    #[error(
        "{} is corrupt at offset {offset}: {reason}; data that this node acknowledged may be lost", path.display()
    )]
    Corrupt { path: PathBuf, offset: u64, reason: String },
}

/// Adds the failed operation and the file to an error of the system, for messages such as "cannot open {path}".
pub(crate) fn cannot(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> WalError {
    move |source| WalError::Io { operation, path: path.to_owned(), source }
}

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
