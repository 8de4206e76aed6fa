//! The file that stores the cluster id of a data directory, and the founders if this node is one of them. It
//! is written once, as readable text.

use std::collections::BTreeSet;

use super::folder::{Folder, WalError, corrupt};
use crate::hash::{FNV_OFFSET_BASIS, fnv1a};
use crate::raft::NodeId;

const FILE: &str = "CLUSTER";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
#[display("{_0:016x}")]
pub(crate) struct ClusterId(pub u64);

impl ClusterId {
    /// The id of the cluster with these founders and this token: their FNV-1a hash.
    pub(crate) fn founded_by(founders: &BTreeSet<NodeId>, token: &str) -> Self {
        let names = founders.iter().fold(FNV_OFFSET_BASIS, |hash, founder| fnv1a(hash, &founder.to_bytes()));
        Self(fnv1a(names, token.as_bytes()))
    }
}

/// Whether the directory has a cluster id.
pub(super) fn is_member(folder: &Folder) -> Result<bool, WalError> {
    Ok(!folder.ending_with(FILE)?.is_empty())
}

/// Loads the cluster id and the founders; `None` for a new directory.
///
/// # Errors
/// If the file is damaged or cannot be read.
pub(crate) fn load(folder: &Folder) -> Result<Option<(ClusterId, BTreeSet<NodeId>)>, WalError> {
    let Some(path) = folder.ending_with(FILE)?.pop() else {
        return Ok(None);
    };
    let known = std::str::from_utf8(&folder.read(&path)?).ok().and_then(parse);
    known.map(Some).ok_or_else(|| corrupt(&path, 0, "the file has no valid cluster id"))
}

fn parse(stored: &str) -> Option<(ClusterId, BTreeSet<NodeId>)> {
    let (digits, rest) = stored.split_once(' ')?;
    let cluster = ClusterId(u64::from_str_radix(digits, 16).ok()?);
    // The last field is the checksum.
    let founders = rest.rsplit(' ').skip(1).map(NodeId::new).collect::<Option<_>>()?;
    (text(cluster, &founders) == stored).then_some((cluster, founders))
}

/// Stores the cluster id durably. `founders` is empty unless this node is one of them.
pub(crate) fn store(
    folder: &Folder,
    cluster: ClusterId,
    founders: &BTreeSet<NodeId>,
) -> Result<(), WalError> {
    folder.save(&folder.path(FILE), text(cluster, founders).as_bytes())
}

/// The file's content: the id, the founders, and a checksum of both.
fn text(cluster: ClusterId, founders: &BTreeSet<NodeId>) -> String {
    let names: String = founders.iter().map(|founder| format!(" {founder}")).collect();
    let checksum = crc32fast::hash(&[&cluster.0.to_le_bytes()[..], names.as_bytes()].concat());
    format!("{cluster}{names} {checksum:08x}\n")
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::wal::RealDisk;

    #[test]
    fn cluster_id_depends_on_the_set_of_founders_and_the_token() {
        let founded = |names: &[&str], token| {
            ClusterId::founded_by(&names.iter().filter_map(|name| NodeId::new(name)).collect(), token)
        };
        let blue = ClusterId(0x8633_9bff_4c04_dd1f);
        assert_eq!(founded(&["n1", "n2", "n3"], "blue"), blue);
        assert_eq!(founded(&["n3", "n1", "n2"], "blue"), blue);
        for (names, token) in
            [(&["n1", "n2", "n3"][..], ""), (&["n1", "n2"], "blue"), (&["n1", "n2", "n4"], "blue")]
        {
            assert_ne!(founded(names, token), blue, "{names:?} {token:?}");
        }
    }

    #[test]
    fn stored_cluster_id_round_trips_and_damage_is_detected() {
        let directory = tempfile::tempdir().expect("a directory");
        let folder = Folder::new(RealDisk, directory.path());
        assert_eq!(load(&folder).expect("an empty directory"), None);
        for names in [&[][..], &["n1", "n2"]] {
            let founders: BTreeSet<NodeId> = names.iter().filter_map(|name| NodeId::new(name)).collect();
            store(&folder, ClusterId(7), &founders).expect("a disk that works");
            assert_eq!(load(&folder).expect("a whole file"), Some((ClusterId(7), founders)));
            let path = folder.path(FILE);
            let whole = fs::read(&path).expect("a file");
            for position in 0..whole.len() {
                let mut damaged = whole.clone();
                damaged[position] ^= 1;
                fs::write(&path, damaged).expect("a file");
                assert!(matches!(load(&folder), Err(WalError::Corrupt { .. })), "byte {position}");
            }
            fs::write(&path, &whole[..whole.len() - 1]).expect("a file");
            assert!(matches!(load(&folder), Err(WalError::Corrupt { .. })));
        }
    }
}
