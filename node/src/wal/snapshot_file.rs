//! The snapshot file.
//!
//! It is written under a temporary name, synced and renamed, and the directory is synced, before the log is
//! compacted. So a file under its final name is complete, and damage in it is damage of durable data.

use std::path::{Path, PathBuf};

use bytes::{BufMut, Bytes};

use super::WalConfig;
use super::disk::Disk;
use super::error::{WalError, corrupt};
use super::folder::{Folder, TEMPORARY_SUFFIX};
use crate::codec::{Codec, DecodeError, codec};
use crate::mutant::mutant;
use crate::raft::{NodeId, Snapshot};

const MAGIC: u64 = u64::from_le_bytes(*b"SHKDNSNP");
const VERSION: u32 = 3;
pub(super) const SUFFIX: &str = ".snapshot";

/// Stores a snapshot durably and deletes older ones.
///
/// # Errors
/// If the disk fails.
pub(crate) fn save<D: Disk>(
    folder: &Folder<D>,
    config: WalConfig,
    snapshot: &Snapshot,
) -> Result<(), WalError> {
    if mutant!(config, E12)
        && let Some(before) = load(folder, config.id)?
    {
        let mixed = Snapshot { state: snapshot.state.clone(), ..before };
        folder.save(&path(folder, &mixed), &encode(config.id, &mixed))?;
    }
    let path = path(folder, snapshot);
    folder.save(&path, &encode(config.id, snapshot))?;
    stored(folder)?.iter().filter(|stored| **stored != path).try_for_each(|older| folder.remove(older))
}

fn path<D: Disk>(folder: &Folder<D>, snapshot: &Snapshot) -> PathBuf {
    folder.path(&format!("{:020}{SUFFIX}", snapshot.last.index.0))
}

/// Loads the newest snapshot, if there is one, and deletes older and unfinished ones.
///
/// # Errors
/// If it is damaged, belongs to another node or version, or cannot be read.
pub(super) fn load<D: Disk>(folder: &Folder<D>, id: NodeId) -> Result<Option<Snapshot>, WalError> {
    let unfinished = folder.ending_with(&format!("{SUFFIX}{TEMPORARY_SUFFIX}"))?;
    unfinished.iter().try_for_each(|path| folder.remove(path))?;
    let mut stored = stored(folder)?;
    let Some(path) = stored.pop() else {
        return Ok(None);
    };
    let snapshot = decode(&path, id, folder.read(&path)?)?;
    stored.iter().try_for_each(|older| folder.remove(older))?;
    Ok(Some(snapshot))
}

/// All snapshots, the newest last. Their names are zero-padded, so they sort by index.
fn stored<D: Disk>(folder: &Folder<D>) -> Result<Vec<PathBuf>, WalError> {
    let mut found = folder.ending_with(SUFFIX)?;
    found.sort();
    Ok(found)
}

codec!(Snapshot { last, members, members_since, state });

/// Magic, version, node and snapshot; then a checksum.
fn encode(id: NodeId, snapshot: &Snapshot) -> Vec<u8> {
    let mut out = Vec::with_capacity(snapshot.state.len() + 1024);
    out.put_u64_le(MAGIC);
    out.put_u32_le(VERSION);
    id.put(&mut out);
    snapshot.put(&mut out);
    out.put_u32_le(crc32fast::hash(&out));
    out
}

fn decode(path: &Path, id: NodeId, bytes: Bytes) -> Result<Snapshot, WalError> {
    let damaged = |reason: &dyn std::fmt::Display| corrupt(path, 0, reason);
    let Some(end) = bytes.len().checked_sub(4) else {
        return Err(damaged(&"the file ends inside its header"));
    };
    let (mut content, checksum) = (bytes.slice(..end), bytes.slice(end..));
    if checksum[..] != crc32fast::hash(&content).to_le_bytes() {
        return Err(damaged(&"the checksum does not match"));
    }
    let header = |input: &mut Bytes| {
        Ok::<_, DecodeError>((u64::read(input)?, u32::read(input)?, NodeId::read(input)?))
    };
    let (magic, version, owner) = header(&mut content).map_err(|error| damaged(&error))?;
    if magic != MAGIC {
        return Err(damaged(&"the file is not a snapshot"));
    }
    if version != VERSION {
        return Err(WalError::Version { path: path.to_owned(), found: version, expected: VERSION });
    }
    if owner != id {
        let (found, expected) = (owner.to_string(), id.to_string());
        return Err(WalError::Foreign { path: path.to_owned(), found, expected });
    }
    Snapshot::decode(content).map_err(|error| damaged(&error))
}
