//! The documented bugs that `shakedown reproduce` shows. Each must be seen in its release, and not in its control.

#[cfg(test)]
mod page;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::time::Duration;

use anyhow::{bail, ensure};
use serde::Deserialize;

use crate::bounded;

const BUGS: &str = "crates/cli/src/reproduce/bugs.toml";
/// Most runs show the bug, so several in a row do not miss it by chance.
const ATTEMPTS: u64 = 5;
/// More than the longest load and the slowest start need.
const RUN_LIMIT: Duration = Duration::from_secs(900);

/// The exit code of a run that decided nothing, which is no mistake here.
const UNKNOWN: i32 = 3;
/// The exit code if a server is missing.
const INFRASTRUCTURE: i32 = 5;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// The bugs [default: all whose servers can be installed]
    pub(crate) names: Vec<String>,
    /// The seed of the first attempt
    #[arg(long, default_value_t = 1)]
    pub(crate) seed: u64,
    /// The build of shakedown to use [default: a new one]
    #[arg(long, value_name = "PATH")]
    pub(crate) binary: Option<PathBuf>,
}

#[derive(Debug, Deserialize)]
struct Known {
    bugs: BTreeMap<String, Bug>,
}

#[derive(Debug, Deserialize)]
struct Bug {
    fixed: Option<String>,
    control: Option<String>,
}

/// Runs those whose servers can be installed.
pub(crate) fn run(root: &Path, options: &Options) -> anyhow::Result<()> {
    let Options { names, seed, binary } = options;
    let Known { mut bugs } = toml::from_str(&fs::read_to_string(root.join(BUGS))?)?;
    for name in names {
        ensure!(bugs.contains_key(name), "there is no bug `{name}`; `shakedown reproduce` lists them");
    }
    bugs.retain(|name, _| names.is_empty() || names.contains(name));
    let (seed, store) = (*seed, root.join(format!("target/bugs/{seed}")));
    fs::create_dir_all(&store)?;
    let shakedown = binary.clone().map_or_else(|| crate::cargo::build(&store), Ok)?;
    let (all, are_right) = (bugs.len(), Mutex::new(BTreeMap::new()));
    crate::steps::in_parallel(bugs.into_iter(), |(name, bug)| {
        let reproduce = |options: &[&str], last: &str| {
            let mut command = Command::new(&shakedown);
            command.args(["reproduce", "--yes"]).args(options).arg(&name).arg("--out").arg(store.join(&name));
            bounded::output(command.arg(last), RUN_LIMIT)
        };
        // A server that cannot be had is left out. Any other failure is a mistake in the command.
        let is_installed = |options: &[&str]| {
            let output = reproduce(options, "--dry-run")?;
            let said = output.stderr;
            match output.status.code() {
                Some(0) => return Ok(true),
                Some(INFRASTRUCTURE) => println!("   not run: {name} {}: {}", options.concat(), said.trim()),
                _ => bail!("{name}: {}", said.trim()),
            }
            Ok(false)
        };
        if !is_installed(&[])? {
            return Ok(());
        }
        let mut is_seen = false;
        for seed in seed..seed + ATTEMPTS {
            is_seen = reproduce(&[], &format!("--seed={seed}"))?.status.success();
            println!("   {name} seed {seed}: {}", if is_seen { "seen" } else { "missed" });
            if is_seen {
                break;
            }
        }
        let mut is_clean = true;
        if bug.fixed.or(bug.control).is_some() && is_installed(&["--fixed"])? {
            let fixed = reproduce(&["--fixed"], &format!("--seed={seed}"))?.status;
            println!("   {name}, control: {fixed}");
            is_clean = matches!(fixed.code(), Some(0 | UNKNOWN));
        }
        are_right.lock().expect("no job panics").insert(name, is_seen && is_clean);
        Ok(())
    })?;
    let are_right = are_right.into_inner().expect("no job panicked");
    ensure!(!are_right.is_empty(), "no server could be installed");
    println!("   {} of {all} bugs were run", are_right.len());
    let wrong: Vec<String> =
        are_right.into_iter().filter(|(_, is_right)| !is_right).map(|(name, _)| name).collect();
    ensure!(wrong.is_empty(), "missed, or the control did not pass: {}", wrong.join(", "));
    Ok(())
}
