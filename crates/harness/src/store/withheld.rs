//! `withheld.json`: what the published copy of a run lacks. Every such copy has the file, and no original has it.
//!
//! A command that needs a withheld file refuses the copy, because its verdict could be wrong without it.

use std::collections::BTreeSet;
use std::fmt;
use std::path::{Path, PathBuf};

use anyhow::ensure;
use history::RunPaths;
use serde::{Deserialize, Serialize};

use super::system_files::FOLDER;
use super::{Record, read_json, write_json};
use crate::exit::usage;
use crate::files;

pub(crate) const FILE: &str = "withheld.json";
const SCHEMA: u32 = 1;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, strum::Display)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Reason {
    #[strum(to_string = "is withheld, because it contains a secret")]
    Secret,
    #[strum(to_string = "is withheld, because the nodes got a secret")]
    SecretOfNodes,
    #[strum(to_string = "is withheld, because it contains a private key")]
    PrivateKey,
    #[strum(to_string = "is withheld, because git does not track it")]
    Untracked,
    #[strum(to_string = "is withheld, because it cannot be searched for secrets")]
    Unsearchable,
    #[strum(to_string = "has `[removed]` among the options, in place of a secret")]
    HiddenOption,
}

/// Why something is withheld.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Cause {
    pub(crate) reason: Reason,
    pub(crate) variables: BTreeSet<String>,
}

impl From<Reason> for Cause {
    fn from(reason: Reason) -> Self {
        Self { reason, variables: BTreeSet::new() }
    }
}

impl Cause {
    pub(crate) fn of(self, path: String) -> Withheld {
        Withheld { path, reason: self.reason, variables: self.variables }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Withheld {
    /// A file or folder, relative to the run directory.
    pub(crate) path: String,
    pub(crate) reason: Reason,
    /// The environment variables that have the secret, if any has.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) variables: BTreeSet<String>,
}

impl fmt::Display for Withheld {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "`{}` {}", self.path, self.reason)?;
        let names = Vec::from_iter(self.variables.iter().map(|name| format!("`{name}`")));
        if names.is_empty() { Ok(()) } else { write!(out, " from {}", names.join(", ")) }
    }
}

#[derive(Serialize, Deserialize)]
struct List {
    schema: u32,
    files: Vec<Withheld>,
}

pub(crate) fn is_published(run: &Path) -> bool {
    run.join(FILE).exists()
}

/// Nothing for an original.
pub(crate) fn read(run: &Path) -> anyhow::Result<Vec<Withheld>> {
    if !is_published(run) {
        return Ok(Vec::new());
    }
    read_json(&run.join(FILE)).map(|list: List| list.files)
}

pub(crate) fn write(run: &Path, files: Vec<Withheld>) -> anyhow::Result<()> {
    write_json(&run.join(FILE), &List { schema: SCHEMA, files })
}

/// Whether a file has operations, messages or the trace of a node. A check compares their values, so none can be hidden.
pub(crate) fn is_history(path: &Path) -> bool {
    ["history.jsonl", "messages.jsonl", "trace.jsonl"].contains(&files::name(path).trim_end_matches(".gz"))
}

/// Refuses a published copy that lacks something on which its verdict depends.
pub fn require_evidence(paths: &RunPaths) -> anyhow::Result<()> {
    let all = read(&paths.dir)?;
    if all.is_empty() {
        return Ok(());
    }

    // The model or the check of such a workload is a program of the user's.
    let record = Record::read(paths)?;
    let programs = if record.own_workload.is_some() { absent(paths, &record, &all) } else { Vec::new() };
    let is_recorded = |one: &&Withheld| !one.path.starts_with("findings/") && is_history(one.path.as_ref());

    match all.iter().find(is_recorded).or(programs.first().map(|(one, _)| *one)) {
        None => Ok(()),
        Some(one) => Err(usage(format!(
            "{} is a published copy, in which {one}; its report.html has the verdict. Use the original run, or repeat it",
            paths.dir.display()
        ))),
    }
}

/// Refuses a published copy whose repeat would have other options or files than the run had.
pub fn require_inputs(paths: &RunPaths, record: &Record, replaces_server: bool) -> anyhow::Result<()> {
    let all = read(&paths.dir)?;
    ensure!(
        all.iter().all(|one| one.reason != Reason::HiddenOption),
        usage(format!(
            "{} is a published copy, whose options lack a secret; put it in place of `[removed]`, and run: {}",
            paths.dir.display(),
            record.info.repro
        ))
    );

    // A server that was built is not tracked either.
    let mut absent = absent(paths, record, &all);
    if let Some(files) = record.files().filter(|_| replaces_server) {
        let description = std::fs::read_to_string(files.again(&paths.dir)).unwrap_or_default();
        let servers = servers(&description.parse().unwrap_or_default());
        absent.retain(|(_, place)| servers.iter().all(|server| server.file_name() != place.file_name()));
    }

    match absent.first() {
        None => Ok(()),
        Some((one, place)) => Err(usage(format!(
            "{} is a published copy, in which {one}; put the file at {}",
            paths.dir.display(),
            place.display()
        ))),
    }
}

/// What `--binary` can replace in a description: `server`, or else the first word of `command`, also of each role.
fn servers(description: &toml::Table) -> Vec<PathBuf> {
    let own = description.get("server").or_else(|| description.get("command")?.get(0));
    let roles =
        description.get("role").and_then(toml::Value::as_table).into_iter().flat_map(toml::Table::values);

    let of_roles = roles.filter_map(toml::Value::as_table).flat_map(servers);
    own.and_then(toml::Value::as_str).map(PathBuf::from).into_iter().chain(of_roles).collect()
}

/// The withheld files of the system that are neither at their original place nor put back, each with its place in the copy.
fn absent<'a>(paths: &RunPaths, record: &Record, all: &'a [Withheld]) -> Vec<(&'a Withheld, PathBuf)> {
    let has_originals = record.files().is_none_or(|files| !files.again(&paths.dir).starts_with(&paths.dir));
    let of_system = all.iter().filter(|one| !has_originals && Path::new(&one.path).starts_with(FOLDER));
    of_system.map(|one| (one, paths.dir.join(&one.path))).filter(|(_, place)| !place.exists()).collect()
}
