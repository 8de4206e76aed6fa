//! Linters and type checkers for what is written in Python, Go and Java: the examples, and the clients and servers of tests.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::ensure;

use crate::bounded;
use crate::files::entries;
use crate::process::execute;
use crate::python::{LINTERS, Tools};

const PYTHON: [&str; 7] = [
    "bench/images",
    "examples",
    "tests/clients",
    "tests/recordings",
    "tests/runs/tls",
    "tests/zoo",
    "xtask/src/reference",
];
/// One folder per system. Their files have the same names, so each is checked alone.
const SYSTEMS: &str = "targets/systems";
/// The same for the descriptions of known bugs.
const OF_BUGS: &str = "crates/cli/src/reproduce";

/// Validates all descriptions and campaigns against their schemas, and lints and type-checks the programs in Python.
pub(crate) fn check_python(root: &Path) -> anyhow::Result<()> {
    let tools = Tools::install(root, LINTERS)?;
    execute(tools.command("python").arg("xtask/src/reference/validate.py"))?;

    let tool =
        |name: &str, options: &[&str], paths: &[&str]| execute(tools.command(name).args(options).args(paths));

    let all = [&PYTHON[..], &[SYSTEMS, OF_BUGS, "tests/runs/commands"]].concat();
    tool("ruff", &["check", "--no-cache"], &all)?;
    tool("ruff", &["format", "--no-cache", "--diff"], &all)?;
    let strict = ["--strict", "--cache-dir=target/mypy"];
    tool("mypy", &strict, &PYTHON)?;
    for folder in folders_with(root, "py")? {
        // The drivers of the systems are not installed here.
        tool("mypy", &strict, &["--ignore-missing-imports", &folder.display().to_string()])?;
    }
    Ok(())
}

/// The folders of systems that have a file with this extension.
fn folders_with(root: &Path, extension: &str) -> anyhow::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for folder in [entries(&root.join(SYSTEMS))?, entries(&root.join(OF_BUGS))?].concat() {
        let is_wanted = |file: &PathBuf| file.extension().is_some_and(|name| name == extension);
        if folder.is_dir() && entries(&folder)?.iter().any(is_wanted) {
            found.push(folder);
        }
    }
    Ok(found)
}

pub(crate) fn has_maven() -> bool {
    bounded::printed(Command::new("mvn").arg("--version")).is_ok()
}

/// Compiles the client programs in Java against their drivers, with all warnings as errors.
pub(crate) fn check_java(root: &Path) -> anyhow::Result<()> {
    for folder in folders_with(root, "java")? {
        let work = root.join("target/java").join(folder.file_name().unwrap_or_default());

        let mut download = Command::new("mvn");
        download.args(["-q", "dependency:copy-dependencies", "-f"]).arg(folder.join("pom.xml"));
        execute(download.arg(format!("-DoutputDirectory={}", work.display())))?;

        // The drivers name annotations and further archives that they do not bring.
        let mut compile = Command::new("javac");
        compile.args(["-Xlint:all,-classfile,-path", "-Werror", "-proc:none", "-cp", "*", "-d", "."]);
        execute(compile.arg(folder.join("Client.java")).current_dir(&work))?;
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
