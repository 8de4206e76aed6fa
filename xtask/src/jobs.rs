//! Lints the CI jobs in `deploy/`, which are also the templates of `shakedown new --ci`.

use std::path::Path;
use std::process::Command;

use anyhow::Context;

use crate::process::execute;
use crate::python::{LINTERS, Tools};

const ACTIONLINT: &str = "github.com/rhysd/actionlint/cmd/actionlint@v1.7.12";
/// That release is older than this runner.
const NEWER_RUNNER: &str = r#"label "ubuntu-26\.04" is unknown"#;

pub(crate) fn check_script_and_gitlab(root: &Path) -> anyhow::Result<()> {
    let tools = Tools::install(root, LINTERS)?;
    execute(
        tools.command("check-jsonschema").args(["--builtin-schema=vendor.gitlab-ci", "deploy/gitlab-ci.yml"]),
    )?;
    execute(tools.command("shellcheck").arg("deploy/shakedown.sh"))
        .context("this needs the package shellcheck")
}

/// Needs Go.
pub(crate) fn check_github(root: &Path) -> anyhow::Result<()> {
    execute(
        Command::new("go")
            .args(["run", ACTIONLINT, "-ignore", NEWER_RUNNER, "deploy/github.yml", "deploy/release.yml"])
            .current_dir(root),
    )
}
