//! The account with which a container runs.
//!
//! All unpacked files belong to the calling user. The owners that the layers state are kept beside them, because the owner of a
//! volume tells which account a server expects.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::Image;

/// The size of `/etc/passwd` and of `/etc/group`.
const TABLE_LIMIT_MIB: u64 = 4;

/// The account of the processes in a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Account {
    pub uid: u32,
    pub gid: u32,
    pub home: PathBuf,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Owner {
    pub(crate) uid: u32,
    pub(crate) gid: u32,
}

/// The folders that do not belong to root, by their path relative to the root, without links.
pub(crate) type Owners = BTreeMap<String, Owner>;

impl Image {
    /// The account for `user` (`NAME`, `UID`, `NAME:GROUP` or `UID:GID`), or else for the image's `USER`. Without both, it is
    /// the first owner of one of these volumes who is not root, and otherwise root.
    ///
    /// A volume that the image lacks has the owner of the nearest folder above it. A user without an entry in `/etc/passwd`
    /// has the home `/`, and the group of the volume or else 0.
    pub fn account(&self, user: Option<&str>, volumes: &[PathBuf]) -> Result<Account, String> {
        let users = self.table("/etc/passwd")?;
        let entries = || users.lines().filter_map(user_entry);
        let by_id = |Owner { uid, gid }| {
            let entry = entries().find(|(_, account)| account.uid == uid);
            entry.map_or(Account { uid, gid, home: "/".into() }, |(_, account)| account)
        };

        let Some(stated) = user.filter(|user| !user.is_empty()).or(self.config.user.as_deref()) else {
            return Ok(by_id(volumes.iter().find_map(|volume| self.owner(volume)).unwrap_or_default()));
        };

        let (name, group) = stated.split_once(':').unwrap_or((stated, ""));
        let named = entries().find(|(entry, _)| *entry == name);
        let account = match (number(name), named) {
            (Some(uid), _) => by_id(Owner { uid, gid: 0 }),
            (None, Some((_, account))) => account,
            (None, None) if matches!(name, "" | "root") => by_id(Owner::default()),
            (None, None) => return Err(unknown("user", name, "/etc/passwd")),
        };

        match group {
            "" => Ok(account),
            _ => Ok(Account { gid: self.group(group)?, ..account }),
        }
    }

    fn owner(&self, volume: &Path) -> Option<Owner> {
        let path = self.without_links(volume)?;
        let existing = path.ancestors().find(|folder| self.root.join(folder).exists())?;
        self.owners.get(&*existing.to_string_lossy()).copied()
    }

    fn group(&self, name: &str) -> Result<u32, String> {
        if let Some(gid) = number(name) {
            return Ok(gid);
        }

        let groups = self.table("/etc/group")?;
        let entry = groups.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        let gid = entry.and_then(|fields| number(fields.split(':').nth(1)?));
        gid.or((name == "root").then_some(0)).ok_or_else(|| unknown("group", name, "/etc/group"))
    }

    /// An image without the file has no entries.
    fn table(&self, inner: &str) -> Result<String, String> {
        let Some(path) = self.resolve(Path::new(inner)) else { return Ok(String::new()) };
        match internal::files::read(&path, TABLE_LIMIT_MIB) {
            Ok(bytes) => Ok(String::from_utf8_lossy(&bytes).into()),
            Err(error) => Err(format!("cannot read {inner} of the image: {error}")),
        }
    }
}

fn user_entry(line: &str) -> Option<(&str, Account)> {
    let [name, _, uid, gid, ref rest @ ..] = Vec::from_iter(line.split(':'))[..] else { return None };
    let home = rest.get(1).filter(|home| !home.is_empty()).unwrap_or(&"/");
    Some((name, Account { uid: number(uid)?, gid: number(gid)?, home: home.into() }))
}

/// Linux reserves the largest number for "no ID".
fn number(text: &str) -> Option<u32> {
    text.parse().ok().filter(|id| *id != u32::MAX)
}

fn unknown(kind: &str, name: &str, file: &str) -> String {
    format!("{file} of the image has no {kind} `{name}`; set `user` to a name from that file, or to a number")
}
