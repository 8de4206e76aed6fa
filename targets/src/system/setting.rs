//! Settings: other values and options of a run, which the description of a system names.

use std::collections::BTreeMap;

use internal::spelling;

use super::System;
use super::file::{Description, Setting};
use crate::Configuration;
use crate::access::AccessOptions;

/// What a run chooses of a system.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Choice {
    /// One of the settings of its description.
    pub(super) setting: Option<String>,
    /// Replacements for its values, which override those of the setting.
    pub(super) values: BTreeMap<String, String>,
    /// The servers in place of those that the description names, by role. `None` stands for all that run the main role's.
    pub(super) servers: BTreeMap<Option<String>, std::path::PathBuf>,
    /// The description of another build, which says how the nodes start.
    pub(super) nodes_of: Option<std::path::PathBuf>,
    /// Whether this is that description.
    pub(super) only_starts_nodes: bool,
    /// Whether it is the description of a stored run.
    pub(super) is_stored: bool,
    pub(super) access: AccessOptions,
    /// Whether `[crashes]` applies.
    pub(super) is_sweep: bool,
    /// Whether the load is the command of `--test`.
    pub(super) has_test: bool,
    /// Set once its images are loaded.
    pub(super) images: Option<crate::ImageChoice>,
}

impl Description {
    /// The texts that `{value.NAME}` can stand for, with any setting.
    pub(super) fn all_values(&self) -> impl Iterator<Item = &String> {
        let of_settings = self.settings.values().flat_map(|setting| setting.values.values());
        let explored = self.explore.values.values().flatten();
        self.values.values().chain(self.crashes.values.values()).chain(of_settings).chain(explored)
    }
}

impl System {
    /// Checks that the chosen setting exists, and that settings change known values.
    pub(super) fn check_settings(&self) -> Result<(), String> {
        self.check_explore()?;
        let settings = &self.description.settings;
        let is_unknown = |key: &&String| !self.description.values.contains_key(*key);
        if let Some(unknown) = self.description.crashes.values.keys().find(is_unknown) {
            return Err(format!("crashes.values: `{unknown}` needs a value in [values]"));
        }
        for (name, setting) in settings {
            if let Some(unknown) = setting.values.keys().find(is_unknown) {
                return Err(format!("settings.{name}: `{unknown}` needs a value in [values]"));
            }
        }
        let Some(name) = self.choice.setting.as_deref().filter(|name| !settings.contains_key(*name)) else {
            return Ok(());
        };
        let known: Vec<&str> = settings.keys().map(String::as_str).collect();
        if known.is_empty() {
            return Err(format!("it has no settings, and so no `{name}`"));
        }
        Err(spelling::unknown("setting", name, &known, None))
    }

    pub(super) fn setting(&self) -> Option<&Setting> {
        self.description.settings.get(self.chosen_setting()?)
    }
}
