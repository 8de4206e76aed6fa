//! The files to which sanitizers write their reports if their option `log_path` is set: `PATH.PID`.
//!
//! A clean build writes none, so no pattern in `logs` is needed. In the folder of a node, such a file is known by its name and its
//! content, however the option was set. Elsewhere it is found by the variables of the node's processes.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use history::{NodeId, RunPaths};
use walkdir::WalkDir;

use crate::files;
use crate::logs::{plain, sanitizer};

/// How much of a file is searched for the beginning of a report.
const START_BYTES: u64 = 4096;

/// The values of `log_path` that the nodes of a run have, and their processes.
#[derive(Debug)]
pub(super) struct LogPaths {
    run: RunPaths,
    /// Older files are of other runs.
    pub(super) began: SystemTime,
    paths: BTreeMap<NodeId, BTreeSet<PathBuf>>,
    owners: BTreeMap<i32, NodeId>,
}

impl LogPaths {
    pub(super) fn new(run: &RunPaths) -> Self {
        Self { run: run.clone(), began: SystemTime::now(), paths: BTreeMap::new(), owners: BTreeMap::new() }
    }

    /// Notes a running process. One that has ended, or that belongs to another user, shows no variables.
    pub(super) fn add_process(&mut self, node: &NodeId, pid: i32) {
        self.owners.insert(pid, node.clone());

        let process = Path::new("/proc").join(pid.to_string());
        let variables = std::fs::read(process.join("environ")).unwrap_or_default();
        let Ok(directory) = process.join("cwd").read_link() else { return };
        for (name, value) in
            String::from_utf8_lossy(&variables).split('\0').filter_map(|pair| pair.split_once('='))
        {
            self.add_variable(node, &directory, name, value);
        }
    }

    /// `directory` is the working directory of the node.
    pub(super) fn add_variable(&mut self, node: &NodeId, directory: &Path, name: &str, options: &str) {
        if !name.ends_with("SAN_OPTIONS") && name != "GORACE" {
            return;
        }

        // The last one counts. A value ends at a separator unless it is quoted (`sanitizer_flag_parser.cpp`).
        let Some((_, rest)) = options.rsplit_once("log_path=") else { return };
        let path = match rest.strip_prefix(['"', '\'']) {
            Some(quoted) => quoted.split(['"', '\'']).next(),
            None => rest.split([' ', ',', ':', '\n', '\t']).next(),
        };
        if let Some(path) = path.filter(|path| !["", "stdout", "stderr"].contains(path)) {
            let path = self.in_run(&directory.join(path)).unwrap_or_else(|| directory.join(path));
            self.paths.entry(node.clone()).or_default().insert(path);
        }
    }

    /// A node may know the run's directory by a link.
    fn in_run(&self, path: &Path) -> Option<PathBuf> {
        let real = path.parent()?.canonicalize().ok()?.join(path.file_name()?);
        Some(self.run.dir.join(real.strip_prefix(self.run.dir.canonicalize().ok()?).ok()?))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.paths.is_empty()
    }

    /// The files that the node has written so far. `stored` is where this process finds its data.
    pub(super) fn of_node(&self, node: &NodeId, stored: &Path) -> Vec<PathBuf> {
        let run = &self.run;
        let data = run.node(node).join(files::DATA_FOLDERS[0]);
        let in_store =
            |path: &PathBuf| path.strip_prefix(&data).map_or_else(|_| path.clone(), |rest| stored.join(rest));
        let written =
            self.paths.get(node).into_iter().flatten().flat_map(|path| self.written(&in_store(path)));

        let is_own = |(file, pid): &(PathBuf, i32)| {
            file.starts_with(run.node(node)) || self.owners.get(pid) == Some(node)
        };
        written.filter(is_own).map(|(file, _)| file).collect()
    }

    /// A sentence for each report outside the nodes' folders whose process is not known. Another run may share that path.
    pub(super) fn unattributed(&self) -> Vec<String> {
        let run = &self.run;
        let shared =
            BTreeSet::from_iter(self.paths.values().flatten().filter(|path| !path.starts_with(run.nodes())));
        let written = shared.into_iter().flat_map(|path| self.written(path));

        let sentence = |(file, _): (PathBuf, i32)| {
            format!(
                "{} has the report of a sanitizer, and it is unknown whether a node of this run wrote it. Begin `log_path` with `{{dir}}/`.",
                file.display()
            )
        };
        written
            .filter(|(file, pid)| !self.owners.contains_key(pid) && has_report(file))
            .map(sentence)
            .collect()
    }

    /// Whether a pattern of `logs` is meant for such files, so that a clean build leaves it without a match.
    pub(super) fn are_meant_by(&self, pattern: &str) -> bool {
        let Ok(pattern) = glob::Pattern::new(pattern.rsplit('/').next().unwrap_or(pattern)) else {
            return false;
        };
        let is_meant = |path: &PathBuf| {
            let name = files::name(path);
            pattern.as_str().starts_with(name) && pattern.matches(&format!("{name}.1234"))
        };
        self.paths.values().flatten().any(is_meant)
    }

    /// The files of a `log_path` that have changed since the run began, with their processes.
    fn written(&self, path: &Path) -> Vec<(PathBuf, i32)> {
        let beginning = format!("{}.", files::name(path));
        let is_new = |file: &PathBuf| files::modified(file).is_some_and(|time| time >= self.began);

        let beside = path.parent().map(files::entries).unwrap_or_default().into_iter();
        let named = beside.filter(|file| files::name(file).starts_with(&beginning) && is_new(file));
        named.filter_map(|file| pid_in(files::name(&file)).map(|pid| (file, pid))).collect()
    }
}

/// The reports anywhere in the folder of a node. `stored` is the one of its two data folders that has the files.
pub(super) fn in_folder(directory: &Path, stored: &Path) -> Vec<PathBuf> {
    let is_other_data = |path: &Path| {
        path != stored && files::DATA_FOLDERS.iter().any(|folder| path == directory.join(folder))
    };
    let entries = WalkDir::new(directory).sort_by_file_name().into_iter();
    let entries = entries.filter_entry(|entry| !is_other_data(entry.path())).flatten();

    let named =
        entries.filter(|entry| entry.file_type().is_file() && pid_in(files::name(entry.path())).is_some());
    named.map(walkdir::DirEntry::into_path).filter(|file| has_report(file)).collect()
}

/// The option `log_suffix` adds an ending after the pid.
fn pid_in(name: &str) -> Option<i32> {
    let (_, rest) = name.split_once('.')?;
    rest.rsplit('.').take(2).find_map(|part| part.parse().ok())
}

fn has_report(file: &Path) -> bool {
    let mut start = Vec::new();
    let is_read = File::open(file).and_then(|file| file.take(START_BYTES).read_to_end(&mut start)).is_ok();
    is_read && plain(&start).lines().any(sanitizer::is_header)
}

#[cfg(test)]
mod tests {
    use super::*;

    const REPORT: &str = "kv.c:27:29: runtime error: signed integer overflow\n";

    #[test]
    fn file_in_the_folder_of_a_node_is_known_by_its_name_and_content() {
        let dir = tempfile::tempdir().unwrap();
        for (name, text) in
            [("a/ubsan.12", REPORT), ("data/s.kv.7.txt", REPORT), ("data/wal.3", "k=1"), ("notes", REPORT)]
        {
            files::write(&dir.path().join(name), text).unwrap();
        }

        let found = in_folder(dir.path(), &dir.path().join("data"));
        assert_eq!(found, ["a/ubsan.12", "data/s.kv.7.txt"].map(|name| dir.path().join(name)));
    }

    #[test]
    fn file_in_a_shared_folder_belongs_to_the_node_with_its_pid() {
        let dir = tempfile::tempdir().unwrap();
        let run = RunPaths::new(dir.path().join("run"));
        let nodes = [1, 2].map(NodeId::numbered);

        let mut paths = LogPaths {
            began: SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(9),
            ..LogPaths::new(&run)
        };
        for (pid, node) in (1..).zip(&nodes) {
            paths.add_variable(
                node,
                dir.path(),
                "TSAN_OPTIONS",
                "exitcode=0:log_path='race log' verbosity=0",
            );
            paths.owners.insert(pid, node.clone());
        }
        for pid in [2, 3, 4] {
            files::write(&dir.path().join(format!("race log.{pid}")), REPORT).unwrap();
        }
        File::open(dir.path().join("race log.4")).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();

        let found = nodes.map(|node| paths.of_node(&node, dir.path()));
        assert_eq!(found, [Vec::new(), vec![dir.path().join("race log.2")]]);
        let [unknown] = &paths.unattributed()[..] else { panic!("an old report is not of this run") };
        assert!(unknown.contains("race log.3"));
        assert!(paths.are_meant_by("{dir}/race log.*") && !paths.are_meant_by("{dir}/log/*"));
    }
}
