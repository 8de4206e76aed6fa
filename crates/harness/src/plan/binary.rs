//! The executables of targets.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::ensure;
use history::NodeId;
use nemesis::Kind;
use targets::search::{absolute_with_name, is_executable};
use targets::system::{Missing, is_description};
use targets::{Container, Executable, Node, NotFound, Target, by_role};

use super::Plan;
use super::build_digest::{self, Reach};
use super::upgrade::TwoBuilds;
use crate::digest;
use crate::exit::{self, usage};

/// The longest first line of a script; the kernel reads 256 bytes.
const LINE_LIMIT_BYTES: u64 = 256;

#[derive(Debug, Clone)]
pub struct Binaries {
    /// The program of the main role.
    pub(crate) target: PathBuf,
    /// The file or folder that is tested: that program, unless a script or an interpreter starts the server.
    pub tested: PathBuf,
    /// The program of each node that the run starts.
    pub of_nodes: BTreeMap<NodeId, PathBuf>,
    /// Those of them that `--binary` has named. No description leads to these.
    replaced: Vec<PathBuf>,
    /// The container of the main role, if it has one. The paths above are then the names of images.
    container: Option<Arc<Container>>,
    pub(crate) upgrade: Option<Arc<TwoBuilds>>,
}

impl Binaries {
    /// Finds all executables of a plan, or reports which one is missing.
    pub fn find(plan: &Plan) -> anyhow::Result<Self> {
        let commands = plan.nemesis.iter().filter(|nemesis| nemesis.kind() == Kind::Command);
        for file in commands.filter_map(|nemesis| nemesis.argument()) {
            named(Path::new(file), "--faults command:FILE")?;
        }

        let own = Self::of_one_build(plan, "--binary")?;
        Ok(Self { upgrade: TwoBuilds::of(plan, &own)?.map(Arc::new), ..own })
    }

    /// `option` is the one that has named the build.
    pub(super) fn of_one_build(plan: &Plan, option: &str) -> anyhow::Result<Self> {
        installed(&*plan.target)?;

        // Where a description names its server apart from the command, --binary has replaced that already.
        let mut replaced = BTreeMap::new();
        let programs = plan.binary.as_deref().filter(|build| !is_description(build));
        for (role, path) in programs.map(by_role).unwrap_or_default() {
            if plan.part(role).configuration().server_path().is_none() {
                replaced.insert(role, named(path, option)?);
            }
        }

        let executable = plan.target.provider().executable();
        let program = |node: &Node| {
            let own = node.server.as_ref().map_or_else(|| executable.clone(), |server| server.executable());
            let of_main_role = replaced.get(&None).filter(|_| own.is_same_program(&executable));
            replaced.get(&Some(node.role.as_str())).or(of_main_role).cloned().map_or_else(|| locate(&own), Ok)
        };

        let mut of_nodes = BTreeMap::new();
        for node in plan.nodes.iter().chain(&plan.target.jobs()).filter(|node| node.server.is_some()) {
            of_nodes.insert(node.id.clone(), program(node)?);
        }

        let target = program(plan.main_node())?;
        Ok(Self {
            tested: plan.target.configuration().server_path().unwrap_or_else(|| target.clone()),
            target,
            of_nodes,
            replaced: replaced.into_values().collect(),
            container: plan.main_node().container().cloned(),
            upgrade: None,
        })
    }

    /// The program with which each node and job starts first.
    pub(crate) fn of_first_starts(&self) -> BTreeMap<NodeId, PathBuf> {
        let Some(builds) = &self.upgrade else { return self.of_nodes.clone() };
        let mut programs = builds.new.binaries.of_nodes.clone();
        programs.extend(builds.old.binaries.of_nodes.clone());
        programs
    }

    /// How the two builds of a run differ, and why that leaves the upgrade undecided, a sentence each.
    pub fn upgrade_notes(&self) -> Vec<String> {
        let Some(builds) = &self.upgrade else { return Vec::new() };
        builds.lack().into_iter().chain(builds.note()).collect()
    }

    pub(crate) fn tested_digest(&self) -> anyhow::Result<String> {
        self.container
            .as_deref()
            .map_or_else(|| digest::of_file(&self.tested), |container| Ok(digest_of(container)))
    }

    /// The digest of all files of a described target, if its command says which these are.
    pub(crate) fn described_digest(&self, target: &dyn Target) -> anyhow::Result<Option<String>> {
        self.digest_within(target, Reach::Loaded)
    }

    /// The same with the files that its scripts only mention; `None` if there are none.
    pub(crate) fn wider_digest(&self, target: &dyn Target) -> anyhow::Result<Option<String>> {
        if build_digest::files(target, Reach::Loaded) == build_digest::files(target, Reach::Mentioned) {
            return Ok(None);
        }
        self.digest_within(target, Reach::Mentioned)
    }

    fn digest_within(&self, target: &dyn Target, reach: Reach) -> anyhow::Result<Option<String>> {
        let Some(mut all) = build_digest::of_target(target, reach)? else { return Ok(None) };
        for program in &self.replaced {
            all = digest::of_texts([&*all, &digest::of_file(program)?]);
        }
        Ok(Some(all))
    }

    /// What stands for the version of an image: the beginning of its id, as engines show it.
    pub(crate) fn image_version(&self) -> Option<String> {
        self.container.as_deref().map(version_of)
    }
}

pub(crate) fn version_of(container: &Container) -> String {
    const SHOWN_DIGITS: usize = 12;
    format!("image {:.SHOWN_DIGITS$}", digest_of(container))
}

fn digest_of(container: &Container) -> String {
    container.image.id.trim_start_matches("sha256:").to_owned()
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
    Ok(absolute_with_name(path)?)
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
    use crate::plan::arguments::tests::{description, plan_of};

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

    #[test]
    fn link_keeps_its_name_and_has_the_identity_of_its_content() {
        let dir = tempfile::tempdir().unwrap();
        let file = description(dir.path(), "command = ['true']\nport = 80");
        let [old, new] = ["old-server", "server"].map(|name| dir.path().join(name));
        std::os::unix::fs::symlink("/bin/cat", &old).unwrap();
        std::os::unix::fs::symlink("/bin/sh", &new).unwrap();

        let options =
            format!("--net=links --faults=none --binary={} --baseline={}", new.display(), old.display());
        let binaries = Binaries::find(&plan_of(&format!("{} {options}", file.display())).unwrap()).unwrap();

        let first = NodeId::numbered(1);
        assert_eq!([&binaries.of_first_starts()[&first], &binaries.of_nodes[&first]], [&old, &new]);
        assert_eq!(binaries.tested_digest().unwrap(), digest::of_file("/bin/sh".as_ref()).unwrap());
    }
}
