//! How the roles of two builds differ, and whether an upgrade between them can be decided.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// How many packages of one folder a sentence names.
const MOST_PACKAGES: usize = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RoleChange {
    Changed,
    Unchanged,
    /// The baseline does not say what the role ran, so it has the new build from the beginning.
    Unreached,
    /// The same for a role with `once`, which thus never meets the data of the old build.
    UnreachedJob,
    Added,
    Removed,
}

/// The default stands for builds that were not compared.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Differences {
    /// By the name of the role, which is empty in a system without roles.
    pub roles: BTreeMap<String, RoleChange>,
    /// The packages that both builds load from one place, by that folder.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub shared_packages: BTreeMap<String, Vec<String>>,
    /// The path of code that belongs to one build, and that the other one loads too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub misplaced_code: Option<String>,
    /// The packages in one place of which each build needs another version, by that folder.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub replaced_packages: BTreeMap<String, Vec<String>>,
    /// The roles whose set-up, such as `init`, has a change that no job brings to the data of the old build.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub changed_set_ups: BTreeSet<String>,
}

impl Differences {
    pub fn is_unknown(&self) -> bool {
        self.roles.is_empty()
    }

    /// Whether both builds have the same code.
    pub fn are_none(&self) -> bool {
        let changes = [RoleChange::Changed, RoleChange::Added, RoleChange::Removed];
        let has_changed_role = self.roles.values().any(|change| changes.contains(change));
        let has_other_change = !self.replaced_packages.is_empty() || !self.changed_set_ups.is_empty();
        !self.is_unknown() && !has_changed_role && !has_other_change
    }

    /// Whether the new build may have a migration that the upgrade cannot run on the data of the old one.
    pub fn lacks_migration(&self) -> bool {
        self.named(RoleChange::UnreachedJob).is_some() || !self.changed_set_ups.is_empty()
    }

    /// Why no run can decide the upgrade, as clauses.
    pub fn obstacle(&self) -> Option<String> {
        let equal = self.are_none().then(|| "both builds run the same code".to_owned());
        let job = self.named(RoleChange::UnreachedJob).map(|roles| {
            format!(
                "the baseline does not reach {roles} with `once = true`, so name the description in the old checkout as \
                 the baseline"
            )
        });
        let misplaced = self.misplaced_code.as_ref().map(|path| {
            format!(
                "both builds load {path}, which is the code of only one, so keep each build in its own checkout, and name \
                 the description in the old one as the baseline, or let the command start `{{server}}`"
            )
        });

        let set_up = (!self.changed_set_ups.is_empty()).then(|| {
            let roles = quoted(self.changed_set_ups.iter()).map(|roles| format!(" of {roles}"));
            format!(
                "the `init` or another set-up script{} has changed, and an upgrade does not run it, so let a role with \
                 `once = true` make that change to the old data",
                roles.unwrap_or_default()
            )
        });
        let packages = (!self.replaced_packages.is_empty()).then(|| {
            format!(
                "both builds load {}, but each needs its own version, so let each build install its packages in its own \
                 checkout, for example in a virtual environment",
                Vec::from_iter(self.replaced_packages.iter().map(from_folder)).join(" and ")
            )
        });

        let all = Vec::from_iter([equal, job, set_up, packages, misplaced].into_iter().flatten());
        (!all.is_empty()).then(|| all.join("; "))
    }

    /// What the upgrade leaves out, and which roles it starts or stops, as clauses.
    pub fn notes(&self) -> Vec<String> {
        let labels = [
            (RoleChange::Unchanged, "unchanged"),
            (RoleChange::Unreached, "not reached by the baseline"),
            (RoleChange::Added, "only in the new build"),
            (RoleChange::Removed, "only in the baseline"),
        ];
        let of_roles = labels
            .into_iter()
            .filter(|(change, _)| *change != RoleChange::Unchanged || !self.are_none())
            .filter_map(|(change, label)| Some(format!("{label}: {}", self.named(change)?)));

        let shared =
            self.shared_packages.iter().filter(|(folder, _)| !self.replaced_packages.contains_key(*folder));
        of_roles.chain(shared.map(|packages| format!("both builds load {}", from_folder(packages)))).collect()
    }

    fn named(&self, wanted: RoleChange) -> Option<String> {
        let roles = self.roles.iter().filter(|(_, change)| **change == wanted).map(|(name, _)| name);
        quoted(roles.filter(|name| !self.changed_set_ups.contains(*name)))
    }
}

fn quoted<'a>(roles: impl Iterator<Item = &'a String>) -> Option<String> {
    let names = Vec::from_iter(roles.filter(|name| !name.is_empty()).map(|name| format!("`{name}`")));
    (!names.is_empty()).then(|| names.join(", "))
}

fn from_folder((folder, packages): (&String, &Vec<String>)) -> String {
    let (shown, rest) = packages.split_at(packages.len().min(MOST_PACKAGES));
    let more = if rest.is_empty() { String::new() } else { format!(" and {} more", rest.len()) };
    format!("{}{more} from {folder}", shown.join(", "))
}
