//! The executables of targets.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::ensure;
use history::NodeId;
use nemesis::Kind;
use targets::search::is_executable;
use targets::system::Missing;
use targets::{Container, Executable, Node, NotFound, Start, Target};

use super::{NodeCounts, Plan, containers};
use crate::digest;
use crate::exit::{self, usage};

/// The longest first line of a script; the kernel reads 256 bytes.
const LINE_LIMIT_BYTES: u64 = 256;

#[derive(Debug, Clone)]
pub struct Binaries {
    /// The program that `--binary` and `upgrade` replace.
    pub(crate) target: PathBuf,
    /// The file or folder that is tested: that program, unless a script or an interpreter starts the server.
    pub tested: PathBuf,
    /// The program of each node that the run starts.
    pub of_nodes: BTreeMap<NodeId, PathBuf>,
    pub(crate) upgrade: Option<PathBuf>,
    /// The container of the main role, if it has one. The paths above are then the names of images.
    container: Option<Arc<Container>>,
    /// The containers that its nodes have after an upgrade.
    pub(crate) upgraded: BTreeMap<NodeId, Arc<Container>>,
}

impl Binaries {
    /// Finds all executables of a plan, or reports which one is missing.
    pub fn find(plan: &Plan) -> anyhow::Result<Self> {
        let container = plan.main_node().container().cloned();
        let mut upgraded = BTreeMap::new();
        let upgrade = match &plan.upgrade_to {
            Some(image) if container.is_some() => {
                upgraded = upgraded_containers(plan, image)?;
                Some(image.clone())
            }
            path => path.as_deref().map(|path| named(path, "--upgrade-to")).transpose()?,
        };

        let commands = plan.nemesis.iter().filter(|nemesis| nemesis.kind() == Kind::Command);
        for file in commands.filter_map(|nemesis| nemesis.argument()) {
            named(Path::new(file), "--faults command:FILE")?;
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

        let may_be_script = plan.main_node().process().start == Start::ByPath && container.is_none();
        if let Some(upgrade) = upgrade.as_ref().filter(|_| may_be_script) {
            let is_server = |server: &PathBuf| server.canonicalize().ok() == target.canonicalize().ok();
            ensure!(
                server.as_ref().is_none_or(is_server)
                    && interpreter(&target).or(interpreter(upgrade)).is_none(),
                usage(
                    "--faults upgrade: both builds must be executables that nodes start directly, without a script or an interpreter"
                )
            );
        }
        Ok(Self {
            tested: server.unwrap_or_else(|| target.clone()),
            target,
            of_nodes,
            upgrade,
            container,
            upgraded,
        })
    }

    pub(crate) fn tested_digest(&self) -> anyhow::Result<String> {
        self.container
            .as_deref()
            .map_or_else(|| digest::of_file(&self.tested), |container| Ok(digest_of(container)))
    }

    pub(crate) fn upgrade_digest(&self) -> anyhow::Result<Option<String>> {
        match self.upgraded.values().next() {
            Some(container) => Ok(Some(digest_of(container))),
            None => self.upgrade.as_deref().map(digest::of_file).transpose(),
        }
    }

    /// What stands for the version of an image: the beginning of its id, as engines show it.
    pub(crate) fn image_version(&self) -> Option<String> {
        const SHOWN_DIGITS: usize = 12;
        Some(format!("image {:.SHOWN_DIGITS$}", digest_of(self.container.as_deref()?)))
    }
}

fn digest_of(container: &Container) -> String {
    container.image.id.trim_start_matches("sha256:").to_owned()
}

/// The containers of the main role with another image. They keep their volumes, whichever that image declares.
fn upgraded_containers(plan: &Plan, image: &Path) -> anyhow::Result<BTreeMap<NodeId, Arc<Container>>> {
    let mut earlier = containers::image_ids(&*plan.target);
    let name = image.to_string_lossy();
    earlier.remove(&*name);

    let wrong = |reason| usage(format!("--upgrade-to: {reason}"));
    let target = plan.target.loaded(Some(&name), earlier).map_err(wrong)?;
    let others = NodeCounts::of(&plan.roles(), plan.nodes.len()).nodes(&*target).map_err(wrong)?;

    let serving = plan.roles().serving_nodes();
    let pairs = plan.nodes.iter().zip(others).filter(|(node, _)| serving.contains(&node.id));
    let upgraded = |(node, other): (&Node, Node)| {
        let mounts = node.container()?.mounts.clone();
        Some((node.id.clone(), Arc::new(Container { mounts, ..Container::clone(other.container()?) })))
    };
    Ok(pairs.filter_map(upgraded).collect())
}

/// Reports what a system needs and this machine does not have.
pub(crate) fn installed(target: &dyn Target) -> anyhow::Result<()> {
    target.missing().map_or(Ok(()), |missing| Err(not_installed(target, &missing)))
}

pub fn not_installed(target: &dyn Target, missing: &Missing) -> anyhow::Error {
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
