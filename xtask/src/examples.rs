//! Linters and type checkers for what is written in Python and Go: the examples, and the clients and servers of tests.

use std::path::Path;
use std::process::Command;

use anyhow::ensure;

use crate::bounded;
use crate::files::entries;
use crate::process::execute;
use crate::python::{LINTERS, Tools};

const PYTHON: [&str; 6] =
    ["bench/images", "examples", "tests/clients", "tests/runs/tls", "tests/zoo", "xtask/src/reference"];
/// One folder per system. Their files have the same names, so each is checked alone.
const SYSTEMS: &str = "targets/systems";

/// Validates all descriptions and campaigns against their schemas, and lints and type-checks the programs in Python.
pub(crate) fn check_python(root: &Path) -> anyhow::Result<()> {
    let tools = Tools::install(root, LINTERS)?;
    execute(tools.command("python").arg("xtask/src/reference/validate.py"))?;

    let tool =
        |name: &str, options: &[&str], paths: &[&str]| execute(tools.command(name).args(options).args(paths));

    let all = [&PYTHON[..], &[SYSTEMS, "tests/runs/commands"]].concat();
    tool("ruff", &["check", "--no-cache"], &all)?;
    tool("ruff", &["format", "--no-cache", "--diff"], &all)?;
    let strict = ["--strict", "--cache-dir=target/mypy"];
    tool("mypy", &strict, &PYTHON)?;
    for folder in entries(&root.join(SYSTEMS))? {
        if entries(&folder)?.iter().any(|file| file.extension().is_some_and(|name| name == "py")) {
            // The drivers of the systems are not installed here.
            tool("mypy", &strict, &["--ignore-missing-imports", &folder.display().to_string()])?;
        }
    }
    Ok(())
}

pub(crate) fn has_go() -> bool {
    bounded::printed(Command::new("go").arg("version")).is_ok()
}

/// Checks the format of the programs in Go, and lints the examples. The program of dqlite needs a library for that.
pub(crate) fn check_go(root: &Path) -> anyhow::Result<()> {
    let difference = bounded::printed(
        Command::new("gofmt").args(["-d", "examples", SYSTEMS, "bench/mistakes"]).current_dir(root),
    )?;
    ensure!(difference.is_empty(), "gofmt -d:\n{difference}");

    for module in entries(&root.join("examples"))?.iter().filter(|folder| folder.join("go.mod").exists()) {
        execute(Command::new("go").args(["vet", "./..."]).current_dir(module))?;
    }
    Ok(())
}
