//! The snapshot file.
//!
//! It is written under a temporary name, synced and renamed, and the directory is synced, before the log is
//! compacted. So a file under its final name is complete, and damage in it is damage of durable data.

use std::path::{Path, PathBuf};

use bytes::{BufMut, Bytes};

use super::WalConfig;
use super::folder::{Folder, TEMPORARY_SUFFIX, WalError, check_origin, corrupt};
use crate::codec::{Codec, codec, ends_with_checksum};
use crate::mutant::mutant;
use crate::raft::{NodeId, Snapshot};

const MAGIC: u64 = u64::from_le_bytes(*b"SHKDNSNP");
const VERSION: u32 = 3;
pub(super) const SUFFIX: &str = ".snapshot";

/// Stores a snapshot durably and deletes older ones.
pub(crate) fn save(folder: &Folder, config: WalConfig, snapshot: &Snapshot) -> Result<(), WalError> {
    if mutant!(config, E12)
        && let Some(before) = load(folder, config.id)?
    {
        write(folder, config.id, &Snapshot { state: snapshot.state.clone(), ..before })?;
    }
    let path = write(folder, config.id, snapshot)?;
    folder.remove(folder.ending_with(SUFFIX)?.into_iter().filter(|stored| *stored != path))
}

/// Loads the newest snapshot, if there is one, and deletes older and unfinished ones.
///
/// # Errors
/// If it is damaged, belongs to another node or version, or cannot be read.
pub(super) fn load(folder: &Folder, id: NodeId) -> Result<Option<Snapshot>, WalError> {
    folder.remove(folder.ending_with(&format!("{SUFFIX}{TEMPORARY_SUFFIX}"))?)?;
    // The names are zero-padded, so they sort by index.
    let mut stored = folder.ending_with(SUFFIX)?;
    let Some(path) = stored.pop() else {
        return Ok(None);
    };
    let snapshot = decode(&path, id, folder.read(&path)?)?;
    folder.remove(stored)?;
    Ok(Some(snapshot))
}

type Header = (u64, u32, NodeId);

codec!(Header: [magic, version, node] { (magic, version, node) });
codec!(Snapshot { last, members, members_since, state });

/// Writes the header, the snapshot, and a checksum of both.
fn write(folder: &Folder, id: NodeId, snapshot: &Snapshot) -> Result<PathBuf, WalError> {
    let mut out = Vec::with_capacity(snapshot.state.len() + 1024);
    (MAGIC, VERSION, id).put(&mut out);
    snapshot.put(&mut out);
    out.put_u32_le(crc32fast::hash(&out));
    let path = folder.path(&format!("{:020}{SUFFIX}", snapshot.last.index.0));
    folder.save(&path, &out).map(|()| path)
}

fn decode(path: &Path, id: NodeId, bytes: Bytes) -> Result<Snapshot, WalError> {
    let damaged = |reason: &dyn std::fmt::Display| corrupt(path, 0, reason);
    let Some(end) = bytes.len().checked_sub(4) else {
        return Err(damaged(&"the file ends inside its header"));
    };
    if !ends_with_checksum(&bytes) {
        return Err(damaged(&"the checksum does not match"));
    }
    let mut content = bytes.slice(..end);
    let (magic, version, owner) = Header::read(&mut content).map_err(|error| damaged(&error))?;
    if magic != MAGIC {
        return Err(damaged(&"the file is not a snapshot"));
    }
    check_origin(path, (version, Some(owner)), (VERSION, id))?;
    Snapshot::decode(content).map_err(|error| damaged(&error))
}
