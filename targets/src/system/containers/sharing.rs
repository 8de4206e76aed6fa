//! Where a folder is that several services mount. It is always one folder.
//!
//! It is a volume of the one node among them that does more than hold commands, and the others mount it from there. Without
//! such a node it is a plain folder. This needs the images, because they tell which services only hold commands.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use images::{Mount, MountSource};
use internal::lists::{Order, distinct};

use super::templates::is_idle;
use crate::system::System;

/// Who has the better right to a folder.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Job,
    HoldsCommands,
    Server,
}

/// The mounts of one container.
struct Holder {
    node: String,
    rank: Rank,
    /// As they would be if it were alone.
    mounts: Vec<Mount>,
    /// As the Compose file has them.
    written: Vec<Mount>,
    /// The targets in the key `volumes` of its role.
    demanded: Vec<PathBuf>,
}

/// A bind mount or a named volume, by the positions of its holder and its mount.
struct Use {
    holder: usize,
    mount: usize,
    /// An absolute path, or the name of the volume.
    origin: PathBuf,
    plain: MountSource,
}

impl System {
    pub(super) fn share_folders(&mut self) {
        let mut holders = Vec::from_iter(self.each_role().flat_map(Self::holders));
        let plain = share(&mut holders);

        let of_others = self.other_roles.iter_mut().flat_map(|role| &mut role.containers);
        for (container, holder) in self.containers.iter_mut().chain(of_others).zip(holders) {
            Arc::make_mut(container).mounts = holder.mounts;
        }

        let note = format!("folders of several servers get no disk faults: {}", plain.join(", "));
        let notes = &mut self.description.role.notes;
        if !plain.is_empty() && !notes.contains(&note) {
            notes.push(note);
        }
    }

    fn holders(&self) -> impl Iterator<Item = Holder> {
        let role = &self.description.role;
        self.containers.iter().enumerate().map(|(position, container)| Holder {
            node: role.node(position).0,
            rank: match role.only_holds_commands || is_idle(container) && self.description.port.is_none() {
                _ if role.is_job() => Rank::Job,
                true => Rank::HoldsCommands,
                false => Rank::Server,
            },
            mounts: container.mounts.clone(),
            written: role.services.get(position).map(|service| service.mounts.clone()).unwrap_or_default(),
            demanded: self.description.volumes.iter().flatten().map(|path| path.get_ref().into()).collect(),
        })
    }
}

/// Returns the names of the folders for data that stay plain because servers share them.
fn share(holders: &mut [Holder]) -> Vec<String> {
    let uses = uses(holders);
    let mut owners: Vec<&Use> = Vec::new();
    let mut plain = Vec::new();

    for own in &uses {
        let holder = &holders[own.holder];
        let mount = &holder.mounts[own.mount];
        let is_rival = |other: &Use| {
            let rank = holders[other.holder].rank;
            let is_around = own.origin.starts_with(&other.origin) && rank > holder.rank;
            other.holder != own.holder
                && (is_around || other.origin.starts_with(&own.origin) && rank >= holder.rank)
        };
        let has_rival = uses.iter().any(is_rival);

        // With the key `volumes`, servers that share a folder ask for one each.
        if has_rival && holder.demanded.contains(&mount.target) {
            continue;
        }

        let is_for_data = !mount.is_read_only && !matches!(mount.source, MountSource::Copy { .. });
        let is_taken = owners.iter().any(|owner| own.origin.starts_with(&owner.origin));
        let is_owner = is_for_data && holder.rank > Rank::Job && !has_rival && !is_taken;
        if is_for_data && has_rival && holder.rank == Rank::Server {
            plain.extend(own.origin.file_name().map(|name| name.display().to_string()));
        }

        owners.extend(is_owner.then_some(own));
        holders[own.holder].mounts[own.mount].source =
            if is_owner { MountSource::Volume } else { own.plain.clone() };
    }

    owners.into_iter().for_each(|owner| lend(owner, &uses, holders));
    distinct(plain)
}

/// Outer folders come first.
fn uses(holders: &[Holder]) -> Vec<Use> {
    let mut uses = Vec::new();
    for (holder, Holder { mounts, written, .. }) in holders.iter().enumerate() {
        for Mount { target, source, .. } in written {
            let origin = match source {
                MountSource::Copy { path } => images::real_path(path),
                MountSource::Shared(name) => name.into(),
                _ => continue,
            };
            let mount = mounts.iter().position(|mount| mount.target == *target);
            uses.extend(mount.map(|mount| Use { holder, mount, origin, plain: source.clone() }));
        }
    }
    uses.order_by_key(|one| one.origin.components().count());
    uses
}

/// Shows a volume wherever its folder, a part of it, or a folder around it is mounted.
fn lend(owner: &Use, uses: &[Use], holders: &mut [Holder]) {
    let Holder { node, mounts, .. } = &holders[owner.holder];
    let node = node.clone();
    let mut volumes = crate::Container::volumes_among(&mounts[..=owner.mount]);
    let (_, name) = volumes.pop().expect("invariant: the mount of an owner is a volume");
    let lent = |rest: &Path| MountSource::OfNode {
        node: node.clone(),
        path: Path::new(&name).iter().chain(rest).collect(),
    };

    for other in uses {
        let mounts = &mut holders[other.holder].mounts;
        let mount = mounts[other.mount].clone();
        if mount.source == MountSource::Volume {
            continue;
        }

        if let Ok(rest) = other.origin.strip_prefix(&owner.origin) {
            mounts[other.mount].source = lent(rest);
        } else if let Ok(rest) = owner.origin.strip_prefix(&other.origin) {
            let target = mount.target.join(rest);
            let covers =
                |inner: &Mount| target.starts_with(&inner.target) && !mount.target.starts_with(&inner.target);
            if !mounts.iter().any(covers) {
                mounts.push(Mount { target, source: lent("".as_ref()), ..mount });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Rank::*;
    use super::*;

    /// The mounts of the nodes n0, n1, …, each of which has one empty folder at `/m`.
    fn shared(all: &[(Rank, &str)]) -> String {
        let holder = |(number, (rank, path)): (usize, &(Rank, &str))| {
            let mount = Mount::volume("/m".into());
            let written = Mount {
                source: MountSource::Copy { path: Path::new("/absent").join(path) },
                ..mount.clone()
            };
            Holder {
                node: format!("n{number}"),
                rank: *rank,
                mounts: vec![mount],
                written: vec![written],
                demanded: Vec::new(),
            }
        };
        let mut holders = Vec::from_iter(all.iter().enumerate().map(holder));
        share(&mut holders);

        let shown = |mount: &Mount| match &mount.source {
            MountSource::Volume => "disk".to_owned(),
            MountSource::OfNode { node, path } => {
                format!("{}={node}:{}", mount.target.display(), path.display())
            }
            _ => "plain".to_owned(),
        };
        Vec::from_iter(holders.iter().map(|holder| Vec::from_iter(holder.mounts.iter().map(shown)).join(" ")))
            .join(", ")
    }

    #[test]
    fn folder_is_on_the_disk_of_its_only_server() {
        assert_eq!(shared(&[(Job, "a"), (Server, "a"), (HoldsCommands, "a")]), "/m=n1:m, disk, /m=n1:m");
        assert_eq!(shared(&[(Server, "a"), (Server, "a"), (HoldsCommands, "a")]), "plain, plain, plain");
        assert_eq!(shared(&[(Server, "a"), (Server, "ab")]), "disk, disk");
    }

    #[test]
    fn folders_inside_each_other_stay_so() {
        assert_eq!(shared(&[(HoldsCommands, "a/wal"), (Server, "a")]), "/m=n1:m/wal, disk");
        assert_eq!(
            shared(&[(Server, "a/0"), (Server, "a/1"), (HoldsCommands, "a")]),
            "disk, disk, plain /m/0=n0:m /m/1=n1:m"
        );
    }
}
