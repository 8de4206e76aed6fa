//! Where the nodes have stored their data during the load: in `{data}`, or beside it.
//!
//! The nodes of a role are judged together, because some may rightly store nothing. Logs are the files
//! that the description names, and those that receive the output of a process. Names do not tell: the
//! write-ahead logs of many servers end in `.log`.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use history::NodeId;
use machine::disk::{FileUse, UNSEEN_SYNCS};
use machine::procfs;
use nemesis::{Kind, Nemesis};
use targets::Container;

use super::Unreached;
use crate::cluster::containers::{holds_no_data, is_of_command};
use crate::cluster::{RunCluster, logs};

/// The number of files that a message names.
const NAMED_FILES: usize = 4;
/// The same for a list that the user should check.
const LISTED_FILES: usize = 20;
/// The descriptors of standard output and standard error.
const OUTPUTS: [i32; 2] = [1, 2];
/// The entries of a node's directory that belong to shakedown.
pub(crate) const OWN_ENTRIES: [&str; 6] =
    ["data", "disk", "disk.removed", "clock", "stdout.exits", "stderr.exits"];
/// The names and extensions of files that only say that a server runs.
const LOCK_NAMES: [&str; 4] = ["pid", "pidfile", "lock", "lockfile"];

#[derive(Debug, Default)]
pub(super) struct Storage {
    /// The files in `{data}` that were written, by their path in it.
    written: Vec<(PathBuf, FileUse)>,
    /// The names in `{data}` that were lost in a directory without an fsync.
    lost_names: BTreeSet<PathBuf>,
    /// Whether simulated disks have recorded reads and fsyncs too.
    is_simulated: bool,
    /// The other files that have changed, by their path from the node's directory if they are in it.
    beside: BTreeSet<PathBuf>,
    /// Those that containers have changed outside their volumes, by their paths in there.
    escaped: BTreeSet<PathBuf>,
    /// The same for those that were taken for logs, caches and locks.
    exempted: BTreeSet<PathBuf>,
}

impl Storage {
    pub(super) fn of(cluster: &RunCluster, nodes: &[NodeId], since: SystemTime) -> Self {
        let mut storage = Self::default();
        nodes.iter().for_each(|node| storage.add(cluster, node, since));
        storage
    }

    /// Whether the nodes have stored something, but not in `{data}`.
    pub(super) fn is_misplaced(&self) -> bool {
        !self.beside.is_empty() && self.why_unused().is_some()
    }

    /// An image decides by itself where its data goes, so anything outside its volumes may be data.
    pub(super) fn unreached_in_containers(&self) -> Option<Unreached> {
        // A server has its data in one tree, which the first file stands for.
        let first = self.escaped.first()?;
        let top = first.ancestors().filter(|folder| folder.parent().is_some()).last()?;
        let files = BTreeSet::from_iter(self.escaped.iter().filter(|file| file.starts_with(top)).cloned());
        let folder =
            first.ancestors().skip(1).find(|folder| files.iter().all(|file| file.starts_with(folder)))?;

        let shown = names(&[folder.to_owned()].into());
        Some(Unreached {
            cause: format!(
                "the folder {shown} is on no simulated disk, and {} changed during the load",
                names(&self.escaped)
            ),
            fix: "add the folder to `volumes`; name logs in `logs`, and other files without data in `scratch`",
        })
    }

    /// The names of all files that have changed, if there are any.
    pub(super) fn changed(&self) -> Option<String> {
        let mut files = self.beside.clone();
        files.extend(self.written.iter().map(|(file, _)| Path::new("data").join(file)));
        (!files.is_empty()).then(|| names(&files))
    }

    /// The changed files that are not on simulated disks.
    pub(super) fn beside_disks(mut self) -> BTreeSet<PathBuf> {
        let unsimulated = self.written.iter().filter(|_| !self.is_simulated);
        self.beside.extend(unsimulated.map(|(file, _)| Path::new("data").join(file)));
        self.beside.extend(self.escaped);
        self.beside
    }

    fn add(&mut self, cluster: &RunCluster, node: &NodeId, since: SystemTime) {
        // The kernel names open files by their canonical paths.
        let canonical = |path: PathBuf| path.canonicalize().unwrap_or(path);
        let directory = canonical(cluster.paths.node(node));
        let data = directory.join("data");
        let tree = cluster.processes.tree(node);
        let container = cluster.planned[node].container();

        // The open files of a container have paths that mean something else here.
        let on_machine = tree.iter().filter(|_| container.is_none());
        let open = Vec::from_iter(on_machine.flat_map(|process| procfs::open_files(process.pid)));

        let mut logs = logs::of_node(&cluster.paths, node, cluster.server(node));
        logs.push(cluster.launches[node].trace.clone());
        let mut logs = BTreeSet::from_iter(logs.into_iter().map(canonical));
        logs.extend(open.iter().filter(|(number, _)| OUTPUTS.contains(number)).map(|(_, file)| file.clone()));
        let holds_data = |file: &Path| !logs.contains(file) && !is_lock(file);

        if let Some(usage) = cluster.processes.disk_usage(node) {
            self.is_simulated = true;
            let roots = [data, directory.join("disk")];
            let counts = |(file, used): &(PathBuf, FileUse)| {
                used.written && roots.iter().all(|root| holds_data(&root.join(file)))
            };
            self.written.extend(usage.files().into_iter().filter(counts));
            self.lost_names.extend(usage.unsynced_names().into_iter().filter(|name| !is_lock(name)));
        } else {
            let files = changed_files(&data, since, &[]).into_iter().filter(|file| holds_data(file));
            self.written.extend(files.map(|file| (relative(&file, &data), FileUse::default())));
        }

        // Of the rest of the machine only the files are known that the node has open.
        let own = OWN_ENTRIES.map(|name| directory.join(name));
        let skipped = [&directory, Path::new("/proc"), Path::new("/sys")];
        let is_elsewhere = |file: &PathBuf| !skipped.iter().any(|root| file.starts_with(root));
        let elsewhere = open.into_iter().map(|(_, file)| file).filter(is_elsewhere);
        let mut beside = changed_files(&directory, since, &own);
        beside.extend(elsewhere.filter(|file| has_changed(file, since)));
        beside.retain(|file| holds_data(file));

        if let Some((container, all)) =
            container.zip(cluster.launcher.containers()).filter(|(one, _)| !one.is_stateless)
        {
            let of_logs = Container::log_path("/".as_ref(), &directory);
            let beside_logs = beside.extract_if(.., |file| file.starts_with(&of_logs));
            let mut changed = Vec::from_iter(
                beside_logs.map(|file| (Path::new("/").join(relative(&file, &of_logs)), file)),
            );
            changed.extend(all.changed_files(node));

            for (inner, stored) in changed.into_iter().filter(|(_, stored)| !is_of_command(stored)) {
                let is_exempt = is_lock(&inner) || holds_no_data(container, &inner, &stored);
                if is_exempt {
                    self.exempted.insert(inner)
                } else {
                    self.escaped.insert(inner)
                };
            }
        }
        self.beside.extend(beside.iter().map(|file| relative(file, &directory)));
    }

    pub(super) fn unreached_by(&self, nemesis: &Nemesis) -> Option<Unreached> {
        if let Some(cause) = self.why_unused() {
            return Some(Unreached { cause, fix: "make the server keep its data in {data}" });
        }
        if !self.written.iter().any(|(file, _)| nemesis.affects_file(file)) {
            let cause = format!("the nodes wrote only {} in {{data}}", self.written_names());
            return Some(Unreached { cause, fix: "use a pattern that matches one of these paths" });
        }

        let is_synced = self.written.iter().any(|(_, used)| used.synced);
        (nemesis.kind() == Kind::SlowDisk && !is_synced).then(|| Unreached {
            cause: "no node called fsync on its data during the load".to_owned(),
            fix: "configure the server to call it, or leave out the fault",
        })
    }

    /// Names what disk faults have missed although `{data}` is used.
    pub(super) fn remark(&self) -> Option<String> {
        let is_split = self.why_unused().is_none() && !self.beside.is_empty();
        let files = names(&self.beside);
        is_split.then(|| format!("Disk faults did not affect what changed outside {{data}}: {files}."))
    }

    pub(super) fn exemptions(&self) -> Option<String> {
        let files = first_names(&self.exempted, LISTED_FILES);
        (!self.exempted.is_empty())
            .then(|| format!("Outside the volumes, these changed files were taken to hold no data: {files}."))
    }

    pub(super) fn loss_hint(&self) -> Option<String> {
        let is_synced =
            |file: &PathBuf| self.written.iter().any(|(other, used)| used.synced && other == file);
        let lost = self.written.iter().filter(|(file, used)| used.lost && !used.synced && !is_synced(file));
        let files = BTreeSet::from_iter(lost.map(|(file, _)| file.clone()));

        let loss = if !files.is_empty() {
            format!("discarded writes to {}, which got", names(&files))
        } else if !self.lost_names.is_empty() {
            format!("undid changes of {} in a directory that got", names(&self.lost_names))
        } else {
            return None;
        };
        Some(format!("A power failure {loss} no fsync during the load; {UNSEEN_SYNCS}."))
    }

    pub(super) fn why_unused(&self) -> Option<String> {
        const UNWRITTEN: &str = "no node wrote data to {data} during the load";
        if self.beside.is_empty() {
            return self.written.is_empty().then(|| UNWRITTEN.to_owned());
        }

        let beside = format!("while {} changed outside it", names(&self.beside));
        if self.written.is_empty() {
            return Some(format!("{UNWRITTEN}, {beside}"));
        }

        // This is how a log looks that the description does not name.
        let is_write_only =
            self.is_simulated && self.written.iter().all(|(_, used)| !used.synced && !used.read);
        let written = self.written_names();
        is_write_only.then(|| format!("the nodes neither fsynced nor read {written} in {{data}}, {beside}"))
    }

    fn written_names(&self) -> String {
        names(&self.written.iter().map(|(file, _)| file.clone()).collect())
    }
}

pub(super) fn is_lock(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    name.rsplit('.').next().is_some_and(|last| LOCK_NAMES.contains(&last))
}

fn has_changed(file: &Path, since: SystemTime) -> bool {
    let metadata = fs::symlink_metadata(file);
    metadata.is_ok_and(|metadata| metadata.is_file() && metadata.modified().is_ok_and(|time| time > since))
}

/// The changed files in a directory and below. The node runs, so entries can disappear meanwhile.
pub(super) fn changed_files(directory: &Path, since: SystemTime, skipped: &[PathBuf]) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    for entry in entries.filter(|entry| !skipped.contains(&entry.path())) {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            found.extend(changed_files(&entry.path(), since, skipped));
        } else if has_changed(&entry.path(), since) {
            found.push(entry.path());
        }
    }
    found
}

pub(super) fn relative(file: &Path, directory: &Path) -> PathBuf {
    file.strip_prefix(directory).unwrap_or(file).to_owned()
}

pub(super) fn names(files: &BTreeSet<PathBuf>) -> String {
    first_names(files, NAMED_FILES)
}

fn first_names(files: &BTreeSet<PathBuf>, limit: usize) -> String {
    let quoted = |file: &PathBuf| format!("`{}`", file.to_string_lossy().escape_debug());
    let named = Vec::from_iter(files.iter().take(limit).map(quoted)).join(", ");
    match files.len().saturating_sub(limit) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}
