//! How the roles of two builds differ, and whether an upgrade between them can be decided.

use std::collections::BTreeMap;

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
}

impl Differences {
    pub fn is_unknown(&self) -> bool {
        self.roles.is_empty()
    }

    /// Whether the upgrade would change no role.
    pub fn are_none(&self) -> bool {
        let changes = [RoleChange::Changed, RoleChange::Added, RoleChange::Removed];
        !self.is_unknown() && !self.roles.values().any(|change| changes.contains(change))
    }

    pub fn has_unreached_job(&self) -> bool {
        self.named(RoleChange::UnreachedJob).is_some()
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

        let all = Vec::from_iter([equal, job, misplaced].into_iter().flatten());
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

        let of_folder = |(folder, names): (&String, &Vec<String>)| {
            let (shown, rest) = names.split_at(names.len().min(MOST_PACKAGES));
            let more = if rest.is_empty() { String::new() } else { format!(" and {} more", rest.len()) };
            format!("both builds load {}{more} from {folder}", shown.join(", "))
        };
        of_roles.chain(self.shared_packages.iter().map(of_folder)).collect()
    }

    fn named(&self, wanted: RoleChange) -> Option<String> {
        let roles = self.roles.iter().filter(|(name, change)| **change == wanted && !name.is_empty());
        let names = Vec::from_iter(roles.map(|(name, _)| format!("`{name}`")));
        (!names.is_empty()).then(|| names.join(", "))
    }
}
