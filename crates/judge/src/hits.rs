//! Which roles and links the faults of a load have hit: `hits` in `run.json` and `metrics.json`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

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
}
