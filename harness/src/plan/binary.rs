//! The executables of targets.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use anyhow::ensure;
use history::NodeId;
use nemesis::Kind;
use targets::search::is_executable;
use targets::system::Missing;
use targets::{Executable, NotFound, Start, Target};

use super::Plan;
use crate::exit::{self, usage};

/// The longest first line of a script; the kernel reads 256 bytes.
const LINE_LIMIT_BYTES: u64 = 256;

#[derive(Debug, Clone)]
pub(crate) struct Binaries {
    /// The program that `--binary` and `upgrade` replace.
    pub(crate) target: PathBuf,
    /// The file or folder that is tested: that program, unless a script or an interpreter starts the server.
    pub(crate) tested: PathBuf,
    /// The program of each node that the run starts.
    pub(crate) of_nodes: BTreeMap<NodeId, PathBuf>,
    pub(crate) upgrade: Option<PathBuf>,
}

impl Binaries {
    /// Finds all executables of a plan, or reports which one is missing.
    pub(crate) fn find(plan: &Plan) -> anyhow::Result<Self> {
        let upgrade = plan.upgrade_to.as_deref().map(|path| named(path, "--upgrade-to")).transpose()?;
        let commands = plan.nemesis.iter().filter(|nemesis| nemesis.kind() == Kind::Command);
        for file in commands.filter_map(|nemesis| nemesis.argument()) {
            named(Path::new(file), "--nemesis command:FILE")?;
        }
        installed(&*plan.target)?;

        // Where a description names its server apart from the command, --binary has replaced that already.
        let server = plan.target.configuration().server_path();
        let executable = plan.target.provider().executable();
        let target = match plan.binary.as_deref().filter(|_| server.is_none()) {
            Some(path) => named(path, "--binary")?,
            None => locate(&executable)?,
        };

        let mut of_nodes = BTreeMap::new();
        for node in plan.nodes.iter().chain(&plan.target.jobs()) {
            let Some(own) = node.server.as_ref().map(|server| server.executable()) else { continue };
            let path = if own.is_same_program(&executable) { target.clone() } else { locate(&own)? };
            of_nodes.insert(node.id.clone(), path);
        }

        let may_be_script = plan.main_node().process().start == Start::ByPath;
        if let Some(upgrade) = upgrade.as_ref().filter(|_| may_be_script) {
            let is_server = |server: &PathBuf| server.canonicalize().ok() == target.canonicalize().ok();
            ensure!(
                server.as_ref().is_none_or(is_server)
                    && interpreter(&target).or(interpreter(upgrade)).is_none(),
                usage(
                    "--nemesis upgrade: both builds must be executables that nodes start directly, without a script or an interpreter"
                )
            );
        }
        Ok(Self { tested: server.unwrap_or_else(|| target.clone()), target, of_nodes, upgrade })
    }
}

/// Reports what a system needs and this machine does not have.
pub(crate) fn installed(target: &dyn Target) -> anyhow::Result<()> {
    target.missing().map_or(Ok(()), |missing| Err(not_installed(target, &missing)))
}

pub(crate) fn not_installed(target: &dyn Target, missing: &Missing) -> anyhow::Error {
    exit::with(exit::INFRASTRUCTURE, format!("{}: {missing}", target.name()))
}

/// The executable that an option names.
fn named(path: &Path, option: &str) -> anyhow::Result<PathBuf> {
    let why = if path.exists() { "is not an executable file" } else { "does not exist" };
    ensure!(is_executable(path), usage(format!("{} {why}; check {option}", path.display())));
    Ok(path.canonicalize()?)
}

fn locate(executable: &Executable) -> anyhow::Result<PathBuf> {
    executable.locate().map_err(|error| match error {
        NotFound::Misnamed(message) => usage(message),
        NotFound::NotInstalled(message) => exit::with(exit::INFRASTRUCTURE, message),
        NotFound::Io(error) => error.into(),
    })
}

/// The interpreter in the first line of a script, and its argument.
pub(crate) fn interpreter(path: &Path) -> Option<Vec<String>> {
    let mut line = String::new();
    BufReader::new(File::open(path).ok()?).take(LINE_LIMIT_BYTES).read_line(&mut line).ok()?;
    let line = line.strip_prefix("#!")?.trim();
    (!line.is_empty()).then(|| line.splitn(2, [' ', '\t']).map(|word| word.trim().to_owned()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_line_of_a_script_names_its_interpreter() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let read = |text: &[u8]| {
            std::fs::write(&file, text).unwrap();
            interpreter(file.path())
        };
        assert_eq!(read(b"#!/bin/sh\n").unwrap(), ["/bin/sh"]);
        assert_eq!(read(b"#! /usr/bin/env  -S python3 -u\nx").unwrap(), ["/usr/bin/env", "-S python3 -u"]);
        assert_eq!(read(b"\x7fELF\x02\xff"), None);
        assert_eq!(read(b"#!"), None);
    }
}
