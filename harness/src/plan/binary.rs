//! The executables of targets.

use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use anyhow::ensure;
use nemesis::Kind;
use targets::search::{find_in_path, is_executable};
use targets::system::{Missing, System};
use targets::{Executable, Target};

use super::{Net, Plan};
use crate::exit::{self, usage};

/// The longest first line of a script; the kernel reads 256 bytes.
const LINE_LIMIT_BYTES: u64 = 256;

/// A program in the search path, or else in the newest version of a directory with one folder per version.
pub(crate) fn find_installed(name: &str, versions: Option<&str>) -> Option<PathBuf> {
    find_in_path(name).or_else(|| {
        let number = |folder: &Path| folder.file_name()?.to_str()?.parse::<u32>().ok();
        let folders = std::fs::read_dir(versions?).ok()?.flatten().map(|entry| entry.path());
        let holds = |folder: &PathBuf| is_executable(&folder.join("bin").join(name));
        let newest = folders.filter(holds).max_by_key(|folder| number(folder))?;
        Some(newest.join("bin").join(name))
    })
}

/// A program that a command names: a path, or a name in the search path.
pub(crate) fn located(program: &str) -> Option<PathBuf> {
    match program.contains('/') {
        true => Some(PathBuf::from(program)).filter(|path| is_executable(path)),
        false => find_in_path(program),
    }
}

#[derive(Debug, Clone)]
pub(crate) struct Binaries {
    /// The program of a node.
    pub(crate) target: PathBuf,
    /// The file or folder that is tested: that program, unless a script or an interpreter starts the server.
    pub(crate) tested: PathBuf,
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
        let system = plan.target.system();
        let server = system.and_then(System::server_path);
        system.map_or(Ok(()), installed)?;
        let given = plan.binary.as_deref().filter(|_| server.is_none());
        let target = resolve(&*plan.target, given)?;
        if let Some(upgrade) = upgrade.as_ref().filter(|_| system.is_some() || plan.net() == Net::Router) {
            let is_server = |server: &PathBuf| server.canonicalize().ok() == target.canonicalize().ok();
            ensure!(
                server.as_ref().is_none_or(is_server)
                    && interpreter(&target).or(interpreter(upgrade)).is_none(),
                usage(
                    "--nemesis upgrade: both builds must be executables that nodes start directly, without a script or an interpreter"
                )
            );
        }
        Ok(Self { tested: server.unwrap_or_else(|| target.clone()), target, upgrade })
    }
}

/// Reports what a system needs and this machine does not have.
pub(crate) fn installed(system: &System) -> anyhow::Result<()> {
    system.missing().map_or(Ok(()), |missing| Err(not_installed(system, &missing)))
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

/// The executable of a target: the one of --binary, or the default of the target.
fn resolve(target: &dyn Target, given: Option<&Path>) -> anyhow::Result<PathBuf> {
    match (given, target.executable()) {
        (Some(path), _) => named(path, "--binary"),
        // The description is what is known of them.
        (None, Executable::Running) => {
            let description = target.system().map_or(Path::new(""), |system| &system.path);
            Ok(description.canonicalize()?)
        }
        (None, Executable::This) => Ok(std::env::current_exe()?),
        (None, Executable::Given(_)) => {
            Err(usage("name your program by its path, as in `shakedown run ./echo.py --workload echo`"))
        }
        (None, Executable::Named { program, place }) => {
            located(&program.to_string_lossy()).ok_or_else(|| missing(&program, &place))
        }
        (None, Executable::InPath { name, package, versions }) => find_installed(name, versions).ok_or_else(|| {
            let message = format!(
                "{name} not found in PATH: install {package} (`apt-get install {package}` on Debian), or name an executable with --binary PATH"
            );
            exit::with(exit::INFRASTRUCTURE, message)
        }),
    }
}

/// The message for a program that the file of a system names.
fn missing(program: &Path, place: &str) -> anyhow::Error {
    let shown = program.display();
    usage(match (program.is_file(), program.components().count() > 1) {
        (true, _) => {
            format!("{place}: {shown} is not executable: `chmod +x` it, or name its interpreter first")
        }
        (false, true) => {
            format!("{place}: {shown} does not exist; paths are relative to the folder of this file")
        }
        (false, false) => format!(
            "{place}: `{shown}` not found in PATH: install it, write its path (`./{shown}` for a file beside this one), or name an \
             executable with --binary PATH"
        ),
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
