//! The part of a plan whose workload is commands: the options, the folder of a template, and what does not go with them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, bail, ensure};
use serde::Serialize;
use targets::search::is_executable;
use targets::{Container, Target};
use workloads::commands::{AssertionMode, Commands, Prefix, Source, TEST};
use workloads::{Reads, Rng, Workload};

use super::arguments::Arguments;
use super::options::Time;
use super::{Named, Net, Options, Plan, containers, upgrade_commands};
use crate::exit::usage;
use crate::files;

/// The most entries of a template's folder.
const ENTRIES_LIMIT: usize = 1000;
/// The workers of a template by default: four for drivers, and one for the commands beside them.
const TEMPLATE_WORKERS: &str = "5";
/// Separates the choice of a template from the other choices of a seed.
const TEMPLATE_STREAM: u64 = 0x7465_6d70;

/// The name of a field is its key in `run.json`.
#[derive(Debug, Clone, Default, PartialEq, clap::Args, Serialize)]
pub struct CommandOptions {
    /// Run your own test as the workload, again and again: a line for `sh -c`, such as 'pytest -q'. It finds the nodes in
    /// SHAKEDOWN_ADDRESSES, and in PGHOST, DATABASE_URL, REDIS_URL or ETCDCTL_ENDPOINTS
    #[arg(long, value_name = "COMMAND")]
    #[serde(skip_serializing_if = "Option::is_none")]
    #[allow(clippy::doc_markdown, reason = "this text is printed as help")]
    pub(crate) test: Option<String>,
    /// The test is written for faults, so a failure during one is a violation too
    #[arg(long)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) expects_faults: bool,
    /// The exit statuses by which the test says that it could not tell, separated by commas
    #[arg(long, value_delimiter = ',', value_name = "STATUSES", value_parser = status)]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) inconclusive: Vec<String>,
    /// How long a command may run while no fault is active [default: 2m]
    #[arg(long, value_name = "TIME")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) test_timeout: Option<Named<Time>>,
    /// The JUnit file that the test writes, or a folder or pattern of such files. A failed test in it is a failure, whatever
    /// the exit status [default: the results in the output]
    #[arg(long, value_name = "PATH")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) test_junit: Option<String>,
    /// Check the assertions that nodes and commands report; a run without one is not valid
    #[arg(long = "assertions")]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) requires_assertions: bool,
}

fn status(text: &str) -> Result<String, String> {
    match text.trim().parse::<u8>() {
        Ok(status @ 1..) => Ok(status.to_string()),
        _ => Err("an exit status from 1 to 255".to_owned()),
    }
}

impl CommandOptions {
    /// The options as they are typed, each after a blank.
    pub(crate) fn command_line(&self) -> String {
        Arguments::from(Options { commands: self.clone(), ..Options::default() }).command_line()
    }

    /// The workload of `--test` in a folder, or else in the current one.
    pub fn shell(&self, folder: Option<&Path>) -> anyhow::Result<Option<Commands>> {
        let Some(line) = &self.test else { return Ok(None) };
        ensure!(!line.trim().is_empty(), usage("--test: name a command"));

        let folder = match folder.filter(|folder| folder.is_dir()) {
            Some(folder) => folder.to_owned(),
            None => std::env::current_dir().context("cannot find the current folder")?,
        };
        Ok(Some(Commands::of_shell(line, folder)))
    }

    /// The commands of a run, if its workload has any. `shell` is the result of [`Self::shell`].
    pub fn planned(
        &self,
        shell: Option<Commands>,
        (target, workload): (&dyn Target, &str),
        seed: u64,
    ) -> anyhow::Result<Option<Commands>> {
        let described =
            || target.configuration().command_workloads().into_iter().find(|one| one.name == workload);
        let Some(mut commands) = shell.or_else(described) else {
            let given = [
                ("--expects-faults", self.expects_faults),
                ("--inconclusive", !self.inconclusive.is_empty()),
                ("--test-timeout", self.test_timeout.is_some()),
                ("--test-junit", self.test_junit.is_some()),
            ];
            return match given.iter().find(|(_, is_given)| *is_given) {
                Some((option, _)) => {
                    Err(usage(format!("{option}: it needs --test, or a workload of commands")))
                }
                None => Ok(None),
            };
        };

        if let Source::Shell(_) = commands.source
            && let Some(folder) = upgrade_commands::beside_nodes(target, &commands.folder)
        {
            commands.folder = folder;
        }

        commands.expects_faults |= self.expects_faults;
        commands.junit = self.test_junit.clone().or(commands.junit);
        if !self.inconclusive.is_empty() {
            commands.inconclusive =
                self.inconclusive.iter().filter_map(|status| status.parse().ok()).collect();
        }
        if let Some(time) = self.test_timeout.as_deref() {
            commands.timeout_ms = time.0.as_millis() as u64;
            ensure!(commands.timeout_ms > 0, usage("--test-timeout: must be at least 1ms"));
        }
        if let Source::Template { folder, .. } = &commands.source {
            let wrong = |error| usage(format!("{}: commands: {error:#}", target.origin()));
            commands.source = template_of(target, &commands, folder, seed).map_err(wrong)?;
        }
        Ok(Some(commands))
    }
}

/// The workload of `--test`. A command line that repeats a run also names it.
pub(super) fn shell_workload(
    commands: &Commands,
    typed: Option<&str>,
) -> anyhow::Result<Named<dyn Workload>> {
    ensure!(typed.is_none_or(|name| name == TEST), usage("--test: it is the workload; leave --workload out"));
    Ok(Named::of_commands(commands))
}

pub(super) fn usual_workers(commands: &Commands) -> &'static str {
    if commands.is_template() { TEMPLATE_WORKERS } else { "1" }
}

/// The containers whose folders count as one; none for the folders of this machine.
struct Place(Vec<Arc<Container>>);

impl Place {
    /// The entries of a folder, each with its path on this machine.
    fn entries(&self, folder: &Path) -> BTreeMap<PathBuf, PathBuf> {
        if self.0.is_empty() {
            return files::entries(folder).into_iter().map(|path| (path.clone(), path)).collect();
        }
        let entries = self.0.iter().flat_map(|container| container.entries(folder));
        entries.map(|(name, stored)| (folder.join(name), stored)).collect()
    }
}

/// The template in a folder of the machine, or of the images if the commands are there.
pub(super) fn template_of(
    target: &dyn Target,
    commands: &Commands,
    folder: &Path,
    seed: u64,
) -> anyhow::Result<Source> {
    let place = Place(if commands.is_in_images { containers::of_target(target) } else { Vec::new() });
    template(&place, folder, seed)
}

/// The template in a folder, or one of those in its folders.
fn template(place: &Place, folder: &Path, seed: u64) -> anyhow::Result<Source> {
    ensure!(folder.is_dir() || !place.0.is_empty(), "{} is not a folder", folder.display());
    let mut found = vec![(folder.to_owned(), names_in(place, folder)?)];

    if found[0].1.is_empty() {
        let entries = place.entries(folder).into_iter();
        for (path, _) in entries.filter(|(path, stored)| stored.is_dir() && !is_helper(path)) {
            let names = names_in(place, &path)?;
            found.push((path, names));
        }
    }
    found.retain(|(_, names)| !names.is_empty());

    let drivers = "a name that begins with parallel_driver_, serial_driver_, singleton_driver_ or anytime_";
    let has_driver = |names: &[String]| names.iter().filter_map(|name| Prefix::of(name)).any(Prefix::is_load);
    ensure!(!found.is_empty(), "no file in {} has {drivers}", folder.display());
    if let Some((path, _)) = found.iter().find(|(_, names)| !has_driver(names)) {
        bail!("no file in {} has {drivers}", path.display());
    }

    let chosen = Rng::of(seed ^ TEMPLATE_STREAM, 0, 0).below(found.len() as u64);
    let (folder, names) = found.swap_remove(chosen as usize);
    Ok(Source::Template { folder, names })
}

fn is_helper(path: &Path) -> bool {
    files::name(path).starts_with("helper_")
}

/// The commands in a folder, sorted. A program with another name is a mistake: it would never run.
fn names_in(place: &Place, folder: &Path) -> anyhow::Result<Vec<String>> {
    let entries = place.entries(folder);
    ensure!(entries.len() <= ENTRIES_LIMIT, "{} has more than {ENTRIES_LIMIT} entries", folder.display());

    let mut names = Vec::new();
    for (path, stored) in entries.iter().filter(|(path, stored)| !stored.is_dir() && !is_helper(path)) {
        let name = files::name(path);
        match (Prefix::of(name), is_executable(stored)) {
            // Editors keep such copies, with the mode of the original.
            _ if name.ends_with('~') => {}
            (Some(_), true) => names.push(name.to_owned()),
            (Some(_), false) => bail!("{} is not executable; use `chmod +x`", path.display()),
            (None, true) if !name.starts_with('.') => eprintln!(
                "{:>12} {} has no prefix of a command, and is never run; `helper_` marks such a file",
                "note:",
                path.display()
            ),
            (None, _) => {}
        }
    }
    names.sort();
    Ok(names)
}

/// Rejects what does not go with commands.
pub(super) fn check(plan: &Plan) -> anyhow::Result<()> {
    let has_nodes = plan.starts_nodes() && plan.net() != Net::Router;
    ensure!(
        plan.assertions().is_none() || has_nodes || plan.commands.is_some(),
        "assertions: only commands, and servers that shakedown starts, can report them"
    );
    if plan.commands.is_none() {
        return Ok(());
    }

    ensure!(
        plan.net() != Net::Router,
        "--test: these nodes exchange messages, and have no address for a command"
    );
    let options = &plan.options;
    let of_operations = [
        ("--keys", !options.keys.is_empty()),
        ("--availability", options.availability.is_some()),
        ("--isolation", options.isolation.is_some()),
        ("--read-consistency", options.reads() != Reads::Linearizable),
    ];
    match of_operations.iter().find(|(_, is_given)| *is_given) {
        Some((option, _)) => {
            bail!("{option}: it has no effect, because commands make their own load and judge it")
        }
        None => Ok(()),
    }
}

impl Plan {
    /// Whether nodes and commands report assertions.
    pub(crate) fn assertions(&self) -> Option<AssertionMode> {
        let described = self.target.configuration().assertions(self.workload.name());
        self.options.commands.requires_assertions.then_some(AssertionMode::Required).or(described)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    /// A folder with these files. Those that end with `*` are executable.
    fn folder(names: &[&str]) -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        for name in names {
            let path = dir.path().join(name.trim_end_matches('*'));
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(&path, "").unwrap();
            let mode = if name.ends_with('*') { 0o755 } else { 0o644 };
            std::fs::set_permissions(&path, std::fs::Permissions::from_mode(mode)).unwrap();
        }
        dir
    }

    fn names(files: &[&str], seed: u64) -> String {
        let dir = folder(files);
        match template(&Place(Vec::new()), dir.path(), seed) {
            Ok(Source::Template { names, .. }) => names.join(" "),
            other => other.unwrap_err().to_string().replace(dir.path().to_str().unwrap(), "DIR"),
        }
    }

    #[test]
    fn template_has_the_executables_with_a_prefix() {
        let files =
            ["serial_driver_b*", "first_a*", "first_a~*", "helper_c*", "README.md", "helper_d/anytime_e*"];
        assert_eq!(names(&files, 1), "first_a serial_driver_b");
        assert_eq!(names(&["serial_driver_b"], 1), "DIR/serial_driver_b is not executable; use `chmod +x`");
        assert_eq!(names(&["anytime_a*"], 1), "anytime_a");
        assert!(
            names(&["finally_a*"], 1).starts_with("no file in DIR has a name that begins with parallel_")
        );
    }

    #[test]
    fn seed_chooses_one_of_several_templates() {
        let files = ["a/serial_driver_a*", "b/serial_driver_b*", "helper_c/serial_driver_c*"];
        let chosen = std::collections::BTreeSet::from_iter((0..20).map(|seed| names(&files, seed)));
        assert_eq!(Vec::from_iter(chosen), ["serial_driver_a", "serial_driver_b"]);
    }
}
