//! Compose files: their services, as far as these can run without an engine.
//!
//! Docker Compose resolves the YAML, with its variables, anchors, includes and profiles. This module reads only
//! the JSON that `docker compose config` prints. Each key is supported, ignored with a note, or refused by name.
//!
//! Values of the environment can be secrets, so no message and no `Debug` output has a value of the file
//! other than names and paths.
//!
//! Start reading at [`Project::select`], then `service`.

mod health;
mod keys;
mod mounts;
mod network;
mod program;
mod remarks;
mod service;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde_json::{Map, Value};

use self::keys::Keys;
use self::remarks::Remarks;
use crate::Service;

/// The largest saved output.
const SAVED_LIMIT_MIB: u64 = 16;
/// The keys of the top level, beside extensions.
const TOP_KEYS: [&str; 7] = ["name", "version", "services", "networks", "volumes", "configs", "secrets"];

/// The names that `docker compose up` finds by itself, and those of the file that it then adds, in the order of its preference
/// (`cli/options.go` in compose-go).
const DEFAULT_NAMES: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
const OVERRIDE_NAMES: [&str; 4] = [
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
];

/// A resolved Compose file.
#[derive(Clone, derive_more::Debug)]
pub struct Project {
    /// Where relative paths begin.
    folder: PathBuf,
    #[debug(skip)]
    top: Map<String, Value>,
    /// The variables that the file uses, and that had no value.
    unset_variables: Vec<String>,
}

/// The services that are to run.
#[derive(Debug, Clone)]
pub struct Selection {
    /// One for each container, in the order of their names. Replicas have the same name.
    pub services: Vec<Service>,
    /// How they differ from the containers of an engine, a line each.
    pub notes: Vec<String>,
}

/// Whether a path has the ending of a Compose file, or of its saved output.
pub fn is_file_name(path: &Path) -> bool {
    path.extension().is_some_and(|ending| ["yaml", "yml", "json"].iter().any(|known| ending == *known))
}

/// The file that `docker compose up` would merge into this one.
pub fn override_of(file: &Path) -> Option<PathBuf> {
    DEFAULT_NAMES.iter().find(|name| file.ends_with(name))?;
    OVERRIDE_NAMES.iter().map(|name| file.with_file_name(name)).find(|file| file.is_file())
}

impl Project {
    /// Reads Compose files, of which later ones override earlier ones. A single file whose name ends in `.json` is the saved
    /// output of `docker compose config --format json`.
    ///
    /// # Errors
    /// What is wrong, without the path.
    pub fn read(files: &[PathBuf]) -> Result<Self, String> {
        let (path, others) = files.split_first().ok_or("name at least one file")?;

        // Compose finds `.env` and the name of the project by the folder of a link, not by that of its target.
        let folder = path.parent().filter(|folder| *folder != Path::new("")).unwrap_or(Path::new("."));
        let folder = folder.canonicalize().map_err(|error| error.to_string())?;
        let path = folder.join(path.file_name().unwrap_or_default());

        if others.is_empty() && path.extension().is_some_and(|ending| ending == "json") {
            let text =
                internal::files::read_text(&path, SAVED_LIMIT_MIB).map_err(|error| error.to_string())?;
            return Self::parse(&text, folder);
        }

        let resolved = program::resolve(&[&[path], others].concat())?;
        Ok(Self { unset_variables: resolved.unset_variables, ..Self::parse(&resolved.json, folder)? })
    }

    fn parse(json: &str, folder: PathBuf) -> Result<Self, String> {
        const EXPECTED: &str = "expected the output of `docker compose config --format json`";

        // The output is a Compose file again, so each `$` in it is doubled.
        let top: Value =
            serde_json::from_str(&json.replace("$$", "$")).map_err(|error| format!("{error}; {EXPECTED}"))?;

        let Value::Object(top) = top else { return Err(EXPECTED.to_owned()) };
        let project = Self { folder, top, unset_variables: Vec::new() };
        if project.service_names().is_empty() {
            return Err(format!("it has no services outside of profiles; {EXPECTED}"));
        }
        Ok(project)
    }

    /// The name of the file, or else that of its folder.
    pub fn name(&self) -> &str {
        self.top.get("name").and_then(Value::as_str).unwrap_or_default()
    }

    pub fn service_names(&self) -> Vec<&str> {
        self.section("services").map(|(name, _)| name.as_str()).collect()
    }

    /// The image of each service, also of those that [`Self::select`] refuses. For services that are built in the
    /// same way it is the same text.
    pub fn images(&self) -> BTreeMap<&str, String> {
        let image = |service: &Value| service.get("image").unwrap_or(&service["build"]).to_string();
        self.section("services").map(|(name, service)| (name.as_str(), image(service))).collect()
    }

    /// The services other than `skipped`, without their dependencies on these.
    ///
    /// # Errors
    /// All keys that are refused, a line each.
    pub fn select(&self, skipped: &[&str]) -> Result<Selection, Vec<String>> {
        let mut remarks = Remarks::default();
        for key in self.top.keys().filter(|key| !TOP_KEYS.contains(&key.as_str()) && !keys::is_extension(key))
        {
            remarks.refuse("the top level", key, keys::UNKNOWN);
        }

        let mut services = Vec::new();
        for (name, keys) in self.section("services").filter(|(name, _)| !skipped.contains(&name.as_str())) {
            services.extend(service::containers(self, Keys::of(name, keys, &mut remarks)));
        }

        // Compose has checked the names, so a missing service is skipped, optional, or has no replicas.
        let names: BTreeSet<String> = services.iter().map(|service| service.name.clone()).collect();
        for service in &mut services {
            service.depends_on.retain(|(name, _)| names.contains(name));
        }
        for name in never_started(&services) {
            remarks.refuse(name, "depends_on", "leads to a cycle");
        }

        mounts::find_shared(&mut services, &mut remarks);
        network::refuse_equal_addresses(&services, &mut remarks);
        self.note_networks(&mut remarks);
        if !self.unset_variables.is_empty() {
            remarks.note(format!(
                "these variables are not set, and count as empty: {}",
                self.unset_variables.join(", ")
            ));
        }
        Ok(Selection { services, notes: remarks.into_notes()? })
    }

    fn note_networks(&self, remarks: &mut Remarks) {
        if self.section("networks").count() > 1 {
            remarks.note("all networks become one".to_owned());
        }
    }

    /// The entries of a key of the top level.
    fn section(&self, key: &str) -> impl Iterator<Item = (&String, &Value)> {
        self.top.get(key).and_then(Value::as_object).into_iter().flatten()
    }

    /// What the top level says about a volume, a config or a secret.
    fn definition(&self, section: &str, name: &str) -> &Value {
        self.top.get(section).map_or(&Value::Null, |entries| &entries[name])
    }
}

/// The services that would wait for ever. Compose refuses them too, but its saved output can be edited.
fn never_started(services: &[Service]) -> BTreeSet<&str> {
    let mut waiting: BTreeSet<&str> = services.iter().map(|service| service.name.as_str()).collect();
    loop {
        let can_start = |service: &&Service| {
            waiting.contains(service.name.as_str())
                && service.depends_on.iter().all(|(name, _)| !waiting.contains(name.as_str()))
        };
        let Some(next) = services.iter().find(can_start) else { return waiting };
        waiting.remove(next.name.as_str());
    }
}

#[cfg(test)]
mod tests;
