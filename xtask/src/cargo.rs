//! Runs Cargo, and finds the programs that it builds.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::ensure;

use crate::files::root;
use crate::process::execute;

/// Cargo in the root of the workspace.
pub fn command() -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.current_dir(root());
    command
}

/// Runs Cargo with arguments that have no blanks in them.
pub fn run(arguments: &str) -> anyhow::Result<()> {
    execute(command().args(arguments.split(' ')).env("RUSTDOCFLAGS", "-D warnings"))
}

/// Builds with cargo and returns the programs of the package in a folder, which are anywhere: with `test` those of tests.
pub fn programs(folder: &str, arguments: &str) -> anyhow::Result<Vec<PathBuf>> {
    let manifest = root().join(folder).join("Cargo.toml");
    let mut command = command();
    command.args(arguments.split(' ')).args(["--release", "--message-format=json-render-diagnostics"]);
    let output = command.stderr(Stdio::inherit()).output()?;
    ensure!(output.status.success(), "cargo {arguments} failed");

    let are_tests = arguments.starts_with("test");
    let mut programs = Vec::new();
    for line in String::from_utf8(output.stdout)?.lines() {
        let message: serde_json::Value = serde_json::from_str(line)?;
        let is_meant = message["profile"]["test"] == are_tests
            && message["manifest_path"].as_str().map(Path::new) == Some(manifest.as_path());
        programs.extend(message["executable"].as_str().filter(|_| is_meant).map(PathBuf::from));
    }

    ensure!(!programs.is_empty(), "cargo {arguments} names no programs");
    Ok(programs)
}

/// Builds shakedown, and copies it to a folder where another build does not overwrite it.
pub fn build(work: &Path) -> anyhow::Result<PathBuf> {
    build_as(work, "shakedown", "")
}

pub fn build_with_mutants(work: &Path) -> anyhow::Result<PathBuf> {
    build_as(work, "shakedown-mutants", " --features mutants")
}

fn build_as(work: &Path, name: &str, features: &str) -> anyhow::Result<PathBuf> {
    let programs = programs("", &format!("build --package shakedown --bin shakedown{features}"))?;
    fs::create_dir_all(work)?;
    internal::executables::copy(&programs[0], &work.join(name))?;
    Ok(work.join(name))
}
