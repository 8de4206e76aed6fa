//! The two builds of a node in a run with an upgrade, and the proof of which one it has run.
//!
//! That a build was asked for proves nothing, because a launch script may start another server. Neither does a file that is equal in
//! both builds, unless it loads one that differs.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use history::{NodeBuild, NodeId};

use super::tolerated::Downgrade;
use super::{NodeState, ProcessError, Processes};
use crate::guardian::{Container, NodeSignal, SpawnCommand};
use crate::procfs::{self, Image};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Age {
    #[default]
    Old,
    New,
}

/// A node begins with the old build, whose command is its usual one.
#[derive(Debug, Clone)]
pub struct Upgrade {
    pub old: Build,
    pub new: Build,
    /// Its executable, arguments, environment, directory, account and container replace those of the usual command.
    pub command: SpawnCommand,
    /// The log messages of a node that refuses to go back to the old build.
    pub refusals: &'static [&'static str],
}

#[derive(Debug, Clone, Default)]
pub struct Build {
    /// For messages.
    pub name: String,
    /// The file or folder of the whole build, without symbolic links. Of an image, the label of its container.
    pub path: PathBuf,
    /// Its code that the other build lacks, and the scripts and folders that lead to that code.
    pub proofs: Arc<BTreeSet<PathBuf>>,
    /// Such a file that the command runs without a launch script.
    pub started: Option<PathBuf>,
    /// Whether the builds differ at most in what starts a node, which is known without a proof.
    pub is_evident: bool,
    pub stop: NodeSignal,
    /// The words that its command `version` prints, and that of the other build does not.
    pub version_words: Vec<String>,
    /// The files of the node whose text depends on the build.
    pub written: Vec<(PathBuf, String)>,
    /// The same for those in its data directory, by their paths in it.
    pub written_in_data: Vec<(PathBuf, String)>,
    pub data: PathBuf,
}

/// What a node has done with one build.
#[derive(Debug, Clone, Default)]
pub struct BuildUse {
    pub starts: u32,
    /// How a process has shown that it ran this build: `executes /usr/bin/etcd`.
    pub proof: Option<String>,
    /// A file of the other build that a process has used instead. Nothing counts as a proof then.
    pub wrong_file: Option<PathBuf>,
}

#[derive(Debug)]
pub(super) struct Builds {
    pub(super) upgrade: Upgrade,
    /// That of the next start.
    pub(super) age: Age,
    /// That of the last start, and the lengths of the logs before it.
    started: (Age, [u64; 2]),
    uses: [BuildUse; 2],
}

impl Upgrade {
    fn build(&self, age: Age) -> &Build {
        if age == Age::New { &self.new } else { &self.old }
    }

    /// Whether a file is code of the other build that differs in this one. One build may be in a folder of the other.
    fn is_of_other(&self, age: Age, how: Use, file: &Path) -> bool {
        let own = self.build(age);
        let other = self.build(if age == Age::New { Age::Old } else { Age::New });
        if other.proofs.contains(file) {
            return file.is_file();
        }

        let is_own = file.starts_with(&own.path) && own.path.starts_with(&other.path);
        let inner = file.strip_prefix(&other.path).ok().filter(|_| !is_own && how != Use::Opened);
        inner.is_some_and(|inner| differ(file, &own.path.join(inner).components().collect::<PathBuf>()))
    }
}

fn write_all(folder: &Path, files: &[(PathBuf, String)]) -> io::Result<()> {
    for (name, text) in files {
        let path = folder.join(name);
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        fs::write(path, text)?;
    }
    Ok(())
}

/// Whether both files exist, and have different contents.
fn differ(one: &Path, other: &Path) -> bool {
    let size = |file: &Path| file.metadata().ok().filter(fs::Metadata::is_file).map(|about| about.len());
    let Some((size, other_size)) = size(one).zip(size(other)) else { return false };
    size != other_size || fs::read(one).ok() != fs::read(other).ok()
}

impl Processes {
    pub fn set_upgrade(&self, node: &NodeId, upgrade: Upgrade) {
        let builds = Builds { upgrade, age: Age::Old, started: Default::default(), uses: Default::default() };
        self.modify(node, |state| state.builds = Some(builds));
    }

    /// Sets the arguments and the environment of the next starts with the new build.
    pub fn set_new_command(&self, node: &NodeId, arguments: Vec<String>, environment: Vec<(String, String)>) {
        self.modify(node, |state| {
            let Some(builds) = &mut state.builds else { return };
            builds.upgrade.command.arguments = arguments;
            builds.upgrade.command.environment = environment;
        });
    }

    /// The command of the next start of a node.
    pub fn next_command(&self, node: &NodeId) -> Option<SpawnCommand> {
        self.get(node, NodeState::next_command).ok()
    }

    /// The build of the next start; `None` if the node has only one.
    pub fn age(&self, node: &NodeId) -> Option<Age> {
        self.of_builds(node, |builds| builds.age)
    }

    pub fn build_name(&self, node: &NodeId, age: Age) -> Option<String> {
        self.of_builds(node, |builds| builds.upgrade.build(age).name.clone())
    }

    pub fn build_use(&self, node: &NodeId, age: Age) -> BuildUse {
        self.of_builds(node, |builds| builds.uses[age as usize].clone()).unwrap_or_default()
    }

    /// Chooses the build for the next starts of a node without a process.
    ///
    /// # Errors
    /// When a file of the node cannot be written.
    pub async fn set_age(&self, node: &NodeId, age: Age) -> Result<(), ProcessError> {
        let failed = |error| ProcessError::Start(node.clone(), error);
        let other =
            self.of_builds(node, |builds| (builds.age != age).then(|| builds.upgrade.build(age).clone()));
        let Some(Build { written_in_data, data, .. }) = other.flatten() else { return Ok(()) };

        let mut written = Ok(());
        self.modify(node, |state| written = state.set_age(age));
        written.map_err(failed)?;

        if written_in_data.is_empty() || self.disk(node).is_none() {
            return write_all(&data, &written_in_data).map_err(failed);
        }
        self.offline(node, move |disk| write_all(&disk.directory, &written_in_data)).await
    }

    /// Looks for a proof that the processes of a node run the build with which they were started, and remembers it.
    pub fn prove_build(&self, node: &NodeId) {
        let Some(main) = self.identity(node) else { return };
        let last_start = self.of_builds(node, |builds| (builds.upgrade.clone(), builds.started));
        let Some((upgrade, (age, log_starts))) = last_start else { return };
        let Ok(command) = self.get(node, |state| state.command_of(age)) else { return };
        let build = upgrade.build(age);

        let mut wrong_file = None;
        let proof = if command.container.is_some() {
            proof_by_label(build, main.pid)
        } else {
            // The folder of a build may also hold the run.
            let run = command.stdout.ancestors().nth(3).and_then(|run| run.canonicalize().ok());
            let mut used = Vec::from_iter(self.tree(node).iter().flat_map(|process| files_of(process.pid)));
            used.retain(|(_, file)| run.iter().all(|run| !file.starts_with(run)));

            let is_wrong = |(how, file): &&(Use, PathBuf)| upgrade.is_of_other(age, *how, file);
            wrong_file = used.iter().find(is_wrong).map(|(_, file)| file.clone());

            let own = used.iter().filter(|(_, file)| build.proofs.contains(file)).min();
            let mut logs = [&command.stdout, &command.stderr].into_iter().zip(log_starts);
            own.map(|(how, file)| format!("{how} {}", file.display()))
                .or_else(|| Some(format!("{} {}", Use::Named, build.started.as_ref()?.display())))
                .or_else(|| logs.find_map(|(log, start)| proof_by_version(build, log, start)))
                .or_else(|| build.is_evident.then(|| "has no code that the other build lacks".to_owned()))
        };

        self.modify(node, |state| {
            let Some(builds) = state.builds.as_mut().filter(|_| state.running == Some(main)) else { return };
            let used = &mut builds.uses[age as usize];
            used.wrong_file = used.wrong_file.take().or(wrong_file);
            used.proof = proof.or(used.proof.take()).filter(|_| used.wrong_file.is_none());
        });
    }

    fn of_builds<T>(&self, node: &NodeId, get: impl FnOnce(&Builds) -> T) -> Option<T> {
        self.state.borrow().nodes.get(node)?.builds.as_ref().map(get)
    }
}

impl NodeState {
    /// The command of its next start.
    pub(super) fn next_command(&self) -> SpawnCommand {
        self.command_of(self.builds.as_ref().map_or(Age::Old, |builds| builds.age))
    }

    fn command_of(&self, age: Age) -> SpawnCommand {
        let Some(builds) = self.builds.as_ref().filter(|_| age == Age::New) else {
            return self.command.clone();
        };

        let SpawnCommand { executable, arguments, mut environment, directory, account, container, .. } =
            builds.upgrade.command.clone();
        if self.clock.is_some() {
            super::disable_leak_check(&mut environment);
        }
        SpawnCommand {
            executable,
            arguments,
            environment,
            directory,
            account,
            container,
            ..self.command.clone()
        }
    }

    pub(super) fn set_age(&mut self, age: Age) -> io::Result<()> {
        let begins = self.log_lengths();
        let Some(builds) = self.builds.as_mut().filter(|builds| builds.age != age) else { return Ok(()) };

        builds.age = age;
        self.downgrade = if age == Age::Old { Downgrade::Tried { begins } } else { Downgrade::None };

        let build = builds.upgrade.build(age);
        self.stop = build.stop;
        write_all(Path::new(""), &build.written)
    }

    pub(super) fn count_start_of_build(&mut self) {
        let log_starts = self.log_lengths();
        let Some(builds) = &mut self.builds else { return };

        builds.started = (builds.age, log_starts);
        builds.uses[builds.age as usize].starts += 1;
    }

    pub(super) fn started_build(&self) -> Option<NodeBuild> {
        let builds = self.builds.as_ref()?;
        let (age, _) = builds.started;
        Some(NodeBuild::new(age == Age::New, builds.upgrade.build(age).name.clone()))
    }
}

/// Two images may have the same files, but each container has a label of its own.
fn proof_by_label(build: &Build, pid: i32) -> Option<String> {
    let seen = Image::of_file(format!("/proc/{pid}/root{}", Container::LABEL).as_ref()).ok()?;
    (seen == Image::of_file(&build.path).ok()?).then(|| format!("runs in a container of {}", build.name))
}

/// How a process uses a file, the best proof first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
enum Use {
    #[display("executes")]
    Executed,
    #[display("has loaded")]
    Mapped,
    #[display("has opened")]
    Opened,
    #[display("was started with")]
    Named,
    #[display("works in")]
    Directory,
}

fn files_of(pid: i32) -> Vec<(Use, PathBuf)> {
    let process = PathBuf::from(format!("/proc/{pid}"));
    let executed = process.join("exe").canonicalize().ok().map(|file| (Use::Executed, file));

    let mapped = procfs::mapped_files(pid).into_iter().map(|file| (Use::Mapped, file));
    let open = procfs::open_files(pid).into_iter().map(|(_, file)| (Use::Opened, file));
    let directory = process.join("cwd").canonicalize().ok().map(|folder| (Use::Directory, folder));

    // An argument can be an option with a value, or a search path such as `classes:lib/*`.
    let mut words = procfs::texts(pid, "cmdline");

    // A launch script can give such a path in a variable instead.
    let is_search_path = |entry: &String| entry.starts_with("PYTHONPATH=") || entry.starts_with("CLASSPATH=");
    words.extend(procfs::texts(pid, "environ").into_iter().filter(is_search_path));

    let parts = words.iter().flat_map(|word| word.split(['=', ':', ','])).filter(|part| !part.is_empty());
    let paths = parts.map(|part| process.join("cwd").join(part.trim_end_matches("/*")));

    // The interpreter of a virtual environment is a link to one that both builds use.
    let as_link = |path: &Path| Some(path.parent()?.canonicalize().ok()?.join(path.file_name()?));
    let named = paths.flat_map(|path| [path.canonicalize().ok(), as_link(&path)]).flatten();

    let named = named.map(|file| (Use::Named, file));
    executed.into_iter().chain(mapped).chain(open).chain(named).chain(directory).collect()
}

fn proof_by_version(build: &Build, log: &Path, start: u64) -> Option<String> {
    let mut file = File::open(log).ok()?;
    file.seek(SeekFrom::Start(start)).ok()?;

    BufReader::new(file).split(b'\n').map_while(Result::ok).find_map(|line| {
        let line = String::from_utf8_lossy(&line);
        let word = version_words(&line).find(|word| build.version_words.iter().any(|own| own == word))?;
        Some(format!("has logged the version {word}"))
    })
}

/// The words of a text that look like versions: `3.5.22` in `etcd version: v3.5.22.`.
pub fn version_words(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && !".-".contains(c));
    let words = words.map(|word| word.trim_start_matches('v').trim_end_matches('.'));
    words.filter(|word| word.starts_with(|c: char| c.is_ascii_digit()) && word.contains('.'))
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::process::Stdio;

    use super::*;

    #[test]
    fn only_differing_code_is_that_of_the_other_build() {
        let dir = tempfile::tempdir().unwrap();
        let new = dir.path();
        let old = &new.join("old");
        fs::create_dir(old).unwrap();
        for (name, of_old, of_new) in [("equal.so", "1", "1"), ("kv.so", "1", "2")] {
            fs::write(old.join(name), of_old).unwrap();
            fs::write(new.join(name), of_new).unwrap();
        }
        fs::write(new.join("tool"), "").unwrap();

        let build = |path: &Path| Build { path: path.into(), ..Build::default() };
        let upgrade =
            Upgrade { old: build(old), new: build(new), command: SpawnCommand::default(), refusals: &[] };
        let wrong = |file: &str| {
            [Age::Old, Age::New].map(|age| upgrade.is_of_other(age, Use::Mapped, &new.join(file)))
        };

        assert_eq!(wrong("kv.so"), [true, false]);
        assert_eq!(wrong("old/kv.so"), [false, true]);
        assert_eq!([wrong("equal.so"), wrong("old/equal.so"), wrong("tool")], [[false; 2]; 3]);
    }

    #[test]
    fn process_is_started_with_the_folders_of_its_search_path() {
        let dir = tempfile::tempdir().unwrap();
        let mut command = std::process::Command::new("cat");
        command.env("PYTHONPATH", dir.path()).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();

        // Its answer shows that the program has replaced the forked process.
        child.stdin.as_mut().unwrap().write_all(b"a").unwrap();
        child.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        let used = files_of(child.id() as i32);
        child.wait().unwrap();

        assert!(used.contains(&(Use::Named, dir.path().canonicalize().unwrap())), "{used:?}");
    }

    #[test]
    fn version_counts_only_as_a_whole_word_of_the_last_start() {
        let build = Build { version_words: vec!["3.5.2".to_owned()], ..Build::default() };
        let log = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&log, "version v3.5.2.\nversion 3.5.22, 13.5.2\n").unwrap();

        assert_eq!(proof_by_version(&build, log.path(), 0).unwrap(), "has logged the version 3.5.2");
        assert_eq!(proof_by_version(&build, log.path(), 16), None);
    }
}
