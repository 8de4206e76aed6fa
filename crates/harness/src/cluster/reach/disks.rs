//! Whether disk faults have reached the data of each role.
//!
//! A role may be idle under some workload. But one that stores its data beside its disk is untested, however
//! much the other roles use theirs.

use std::collections::BTreeMap;
use std::time::{Instant, SystemTime};

use history::{Caveat, Nanos, Role, Roles};
use nemesis::Nemesis;

use super::Unreached;
use super::storage::Storage;
use crate::cluster::RunCluster;

#[derive(Debug, Default)]
pub(super) struct Disks(Vec<(Role, Storage)>);

impl Disks {
    pub(super) fn of(cluster: &RunCluster, since: SystemTime) -> Self {
        let of_role = |role: &Role| (role.clone(), Storage::of(cluster, &role.nodes, since));
        Self(cluster.roles.all().iter().map(of_role).collect())
    }

    pub(super) fn unreached_by(&self, nemesis: &Nemesis, roles: &Roles) -> Option<Unreached> {
        let aimed = nemesis.aim().and_then(|aim| aim.role(roles));

        // Also a role without volumes, which disk faults skip.
        let mut meant = self.0.iter().filter(|(role, _)| aimed.is_none_or(|aimed| aimed == role));
        if let Some((role, unreached)) =
            meant.find_map(|(role, storage)| Some((role, storage.unreached_in_containers()?)))
        {
            return Some(in_role(role, unreached));
        }

        let is_hit = |role: &Role| role.keeps_data && aimed.is_none_or(|aimed| aimed == role);
        let hit: Vec<_> = self.0.iter().filter(|(role, _)| is_hit(role)).collect();

        let misplaced = hit.iter().find(|(_, storage)| storage.is_misplaced());
        if misplaced.is_none() && hit.iter().any(|(_, storage)| storage.unreached_by(nemesis).is_none()) {
            return None;
        }
        let Some((role, storage)) = misplaced.or(hit.first()) else {
            return Some(Unreached { cause: "no role keeps data".to_owned(), fix: "give {data} to a role" });
        };

        Some(in_role(role, storage.unreached_by(nemesis)?))
    }

    /// `now` is the time on the clock of the run.
    pub(super) fn losses(&self, now: Nanos) -> impl Iterator<Item = Caveat> {
        let instant = Instant::now();

        let mut by_text: BTreeMap<String, Vec<Nanos>> = BTreeMap::new();
        for (role, storage) in &self.0 {
            for (time, detail) in storage.losses() {
                by_text.entry(about(role, detail)).or_default().push(now - Nanos::from(instant - time));
            }
        }
        by_text.into_iter().map(|(detail, times)| Caveat::PowerLoss { times, detail })
    }

    pub(super) fn exemptions(&self) -> impl Iterator<Item = Caveat> {
        self.0
            .iter()
            .filter_map(|(role, storage)| Some(Caveat::Remark { detail: about(role, storage.exemptions()?) }))
    }

    /// Names the files that disk faults have missed.
    pub(super) fn remarks(&self) -> impl Iterator<Item = Caveat> {
        self.0.iter().filter_map(|(role, storage)| {
            let sentence = match role.keeps_data {
                true => storage.remark()?,
                false => format!(
                    "Disk faults skipped it as a role without data, but it changed {}.",
                    storage.changed()?
                ),
            };
            Some(Caveat::gap(about(role, sentence)))
        })
    }
}

fn in_role(role: &Role, mut unreached: Unreached) -> Unreached {
    if !role.name.is_empty() {
        unreached.cause = format!("in the role `{}`, {}", role.name, unreached.cause);
    }
    unreached
}

fn about(role: &Role, sentence: String) -> String {
    if role.name.is_empty() { sentence } else { format!("Role `{}`: {sentence}", role.name) }
}
