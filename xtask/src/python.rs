//! Tools from PyPI. They are installed below `target`: Debian's Python accepts packages only in a virtual environment.

use std::env;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;

use crate::process::execute;

pub(crate) const LINTERS: &str = ".ci/requirements.txt";
pub(crate) const LINKER: &str = ".ci/requirements-package.txt";

pub(crate) struct Tools {
    root: PathBuf,
    /// The value of `PATH` with which the tools are found, also by each other.
    search_path: OsString,
}

impl Tools {
    pub(crate) fn install(root: &Path, requirements: &str) -> anyhow::Result<Self> {
        let programs = root.join("target/python/bin");
        if !programs.join("pip").exists() {
            let create = ["-m", "venv", "target/python"];
            execute(Command::new("python3").args(create).current_dir(root))
                .context("install python3-venv")?;
        }

        let others = env::var_os("PATH").unwrap_or_default();
        let search_path = env::join_paths([programs].into_iter().chain(env::split_paths(&others)))?;
        let tools = Self { root: root.to_owned(), search_path };

        execute(tools.command("pip").args([
            "install",
            "--quiet",
            "--disable-pip-version-check",
            "-r",
            requirements,
        ]))?;
        Ok(tools)
    }

    /// A program that runs in the root of the workspace.
    pub(crate) fn command(&self, name: &str) -> Command {
        let mut command = Command::new(name);
        command.env("PATH", &self.search_path).current_dir(&self.root);
        command
    }
}
