//! The table `[explore]`: the configurations with which a system keeps its promises.

use std::collections::BTreeMap;

use internal::lists::distinct;
use serde::Deserialize;

use super::System;
use crate::Explored;

/// What `campaign --explore` may vary. List only what leaves the promises of the system intact, such as thresholds and
/// modes. An exploration varies no other value or size, and none that its setting sets. With `--value` it varies no
/// values, and with `--nodes` no sizes.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Explore {
    /// Alternatives for entries of the description's `values`, such as `{ snapshot_entries = ["50", "10000"] }`.
    pub(super) values: BTreeMap<String, Vec<String>>,
    /// Numbers of nodes, such as `[3, 5]`. With roles, those of the role that serves clients.
    pub(super) nodes: Vec<usize>,
}

impl System {
    pub(super) fn check_explore(&self) -> Result<(), String> {
        let Explore { values, nodes } = &self.description.explore;
        if let Some(unknown) = values.keys().find(|name| !self.description.values.contains_key(*name)) {
            return Err(format!("explore.values: `{unknown}` needs a value in [values]"));
        }

        let most = crate::NODE_LIMIT;
        match nodes.iter().all(|count| (1..=most).contains(count)) {
            true => Ok(()),
            false => Err(format!("explore.nodes: each number must be from 1 to {most}")),
        }
    }

    /// Each list of values begins with the usual one.
    pub(super) fn open_choices(&self) -> Explored {
        let table = &self.description.explore;
        let is_set = |name: &String| self.setting().is_some_and(|setting| setting.values.contains_key(name));

        let open = table.values.iter().filter(|(name, _)| !is_set(name));
        let with_usual = |(name, others): (&String, &Vec<String>)| {
            let usual = &self.description.values[name];
            let others = distinct(others.iter().filter(|other| *other != usual));
            (name.clone(), [usual].into_iter().chain(others).cloned().collect())
        };
        Explored { values: open.map(with_usual).collect(), nodes: table.nodes.clone() }
    }
}
