//! Which roles and links the faults of a load have hit: `hits` in `run.json` and `metrics.json`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::faults::fault_name;

/// Only runs of systems with roles, and runs with aimed faults, have it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Hits {
    /// Each role; without roles, each node.
    pub roles: Vec<HitRow>,
    /// Each link between them, or with the clients, that carried traffic during the load.
    pub links: Vec<HitRow>,
}

/// A role or a link.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct HitRow {
    /// As a fault names it: `db`, `api -> db`.
    pub name: String,
    /// The number of faults of each kind; empty if it was not hit.
    pub faults: BTreeMap<String, usize>,
}

impl Hits {
    /// The names of the roles and links that no fault has hit.
    pub fn missed(&self) -> Vec<&str> {
        let rows = self.roles.iter().chain(&self.links);
        rows.filter(|row| row.faults.is_empty()).map(|row| row.name.as_str()).collect()
    }

    /// The heading, the caption and the rows of each table.
    pub(crate) fn tables(&self, has_roles: bool) -> [(&str, &str, &[HitRow]); 2] {
        [
            (
                if has_roles { "Role" } else { "Node" },
                "Verified process, disk and clock faults.",
                &self.roles,
            ),
            ("Link", "Links with traffic, and the faults that disturbed it.", &self.links),
        ]
    }
}

impl HitRow {
    /// `2 kill, 1 pause`.
    pub(crate) fn counts(&self) -> String {
        let counts = self.faults.iter().map(|(kind, count)| format!("{count}\u{a0}{}", fault_name(kind)));
        counts.collect::<Vec<_>>().join(", ")
    }
}
