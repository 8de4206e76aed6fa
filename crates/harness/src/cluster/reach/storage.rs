//! Where the nodes have stored their data during the load: in `{data}`, or beside it.
//!
//! The nodes of a role are judged together, because some may rightly store nothing. [`NoData`] says which files do not count.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Instant, SystemTime};

use history::NodeId;
use internal::output;
use machine::disk::{FileUse, Undone};
use machine::procfs;
use nemesis::{Kind, Nemesis};
use targets::{Container, Launch};
use walkdir::{DirEntry, WalkDir};

use super::Unreached;
use super::no_data::{Exemption, NoData, is_lock};
use crate::cluster::containers::is_of_command;
use crate::cluster::{RunCluster, assertions};
use crate::files;

/// The number of files that a message names.
const NAMED_FILES: usize = 4;
/// The same for a list that the user should check.
const LISTED_FILES: usize = 20;

/// The entries of a node's directory that belong to shakedown.
pub(crate) fn own_entries(directory: &Path) -> Vec<PathBuf> {
    let marks = ["stdout.log", "stderr.log"].map(|log| output::marks(&directory.join(log)));
    let others = ["data", "disk", "disk.removed", "clock"].map(|name| directory.join(name));
    others.into_iter().chain(marks.into_iter().flatten()).collect()
}

#[derive(Debug, Default)]
pub(super) struct Storage {
    /// The files in `{data}` that were written, by their path in it.
    written: Vec<(PathBuf, FileUse)>,
    /// The same for those in `scratch`. A fault can aim at them, but they do not show that the disk is used.
    written_scratch: Vec<PathBuf>,
    /// What the power failures have undone in `{data}`.
    undone: Vec<Undone>,
    /// Whether simulated disks have recorded reads and fsyncs too.
    is_simulated: bool,
    /// The other files that have changed, by their path from the node's directory if they are in it.
    beside: BTreeSet<PathBuf>,
    /// Those of them in `{state}` that no node has open. Any command may have changed them.
    in_state: BTreeSet<PathBuf>,
    /// Those that containers have changed outside their volumes, by their paths in there.
    escaped: BTreeSet<PathBuf>,
    /// The changed files outside `{data}` that are in `scratch`, or were taken for logs and caches.
    exempted: BTreeSet<PathBuf>,
    /// Those of them, but for caches, that were not last written by a start of their node.
    exempted_in_use: BTreeSet<PathBuf>,
}

/// Where a file outside `{data}` is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    Machine,
    State,
    Container,
}

impl Storage {
    pub(super) fn of(cluster: &RunCluster, nodes: &[NodeId], since: SystemTime) -> Self {
        let mut storage = Self::default();
        nodes.iter().for_each(|node| storage.add(cluster, node, since));
        storage
    }

    /// Whether the nodes have stored something, but not in `{data}`.
    pub(super) fn is_misplaced(&self) -> bool {
        !self.beside.is_empty() && self.why_unused().is_some() || self.why_scratch_may_be_data().is_some()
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

    /// The changed files that a crash state cannot set back.
    pub(super) fn beside_disks(mut self) -> BTreeSet<PathBuf> {
        self.beside.retain(|file| !self.in_state.contains(file));
        let unsimulated = self.written.iter().filter(|_| !self.is_simulated);
        self.beside.extend(unsimulated.map(|(file, _)| Path::new("data").join(file)));
        self.beside.extend(self.escaped);
        self.beside
    }

    fn add(&mut self, cluster: &RunCluster, node: &NodeId, since: SystemTime) {
        let no_data = NoData::of(cluster, node);
        self.add_written(cluster, node, since, &no_data);

        let usage = cluster.processes.disk_usage(node);
        for (place, name, stored) in changed_outside(cluster, node, since) {
            match no_data.why(&name, &stored) {
                Some(Exemption::Log | Exemption::Lock) => {}
                Some(Exemption::Cache) => _ = self.exempted.insert(name),
                Some(Exemption::Scratch | Exemption::LikelyLog) => {
                    let modified = stored.metadata().and_then(|metadata| metadata.modified()).ok();
                    let is_of_start = usage
                        .as_ref()
                        .zip(modified)
                        .is_some_and(|(usage, time)| usage.is_in_last_start(time));
                    self.exempted_in_use.extend((!is_of_start).then(|| name.clone()));
                    self.exempted.insert(name);
                }
                None if place == Place::Container => _ = self.escaped.insert(name),
                None => {
                    self.in_state.extend((place == Place::State).then(|| name.clone()));
                    self.beside.insert(name);
                }
            }
        }
    }

    fn add_written(&mut self, cluster: &RunCluster, node: &NodeId, since: SystemTime, no_data: &NoData) {
        let stored = cluster.stored_data(node);
        let mut written = Vec::new();

        if let Some(usage) = cluster.processes.disk_usage(node) {
            self.is_simulated = true;
            written.extend(usage.files().into_iter().filter(|(_, used)| used.written));
            self.undone.extend(usage.undone());
        } else {
            let files = changed_files(&stored, since, &[]);
            written.extend(files.iter().map(|file| (relative(file, &stored), FileUse::default())));
        }

        for (file, used) in written {
            match no_data.why(&Path::new("data").join(&file), &stored.join(&file)) {
                None => self.written.push((file, used)),
                Some(Exemption::Scratch) => self.written_scratch.push(file),
                Some(_) => {}
            }
        }
    }

    pub(super) fn unreached_by(&self, nemesis: &Nemesis) -> Option<Unreached> {
        if let Some(cause) = self.why_unused() {
            return Some(Unreached {
                cause,
                fix: "make the server keep its data in {data}; name logs in `logs`, and other files without data in `scratch`",
            });
        }
        if let Some(cause) = self.why_scratch_may_be_data() {
            return Some(Unreached {
                cause,
                fix: "make the server keep its data in {data}, and not in `scratch`; name logs in `logs`",
            });
        }

        let mut written = self.written.iter().map(|(file, _)| file).chain(&self.written_scratch);
        if !written.any(|file| nemesis.affects_file(file)) {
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
        (!self.exempted.is_empty()).then(|| {
            format!("Outside {{data}} and volumes, these changed files were taken to hold no data: {files}.")
        })
    }

    /// For each power failure that has undone changes which never got an fsync: its time, and sentences that name them.
    pub(super) fn losses(&self) -> Vec<(Instant, String)> {
        let written = |is_synced: bool| {
            let such = self.written.iter().filter(|(_, used)| used.synced == is_synced);
            BTreeSet::from_iter(such.map(|(file, _)| file.clone()))
        };
        let never_synced = &written(false) - &written(true);

        let describe = |undone: &Undone| {
            let files = &undone.files & &never_synced;
            let lost_names = BTreeSet::from_iter(undone.names.iter().filter(|name| !is_lock(name)).cloned());

            let loss = if !files.is_empty() {
                format!("discarded writes to {}, which got", names(&files))
            } else if !lost_names.is_empty() {
                format!("undid changes of {} in a directory that got", names(&lost_names))
            } else {
                return None;
            };
            let fact = format!("A power failure within the proof {loss} no fsync during the load.");

            // These can be the cause as well, so the others are not named alone.
            let synced_late = &undone.files - &never_synced;
            let further = match synced_late.is_empty() {
                true => String::new(),
                false => format!(
                    " It also discarded writes to {} whose fsync was still to come.",
                    names(&synced_late)
                ),
            };
            Some((undone.time, fact + &further))
        };
        self.undone.iter().filter_map(describe).collect()
    }

    pub(super) fn why_unused(&self) -> Option<String> {
        const UNWRITTEN: &str = "no node wrote data to {data} during the load";
        if self.beside.is_empty() {
            return self.written.is_empty().then(|| UNWRITTEN.to_owned());
        }

        if self.written.is_empty() {
            return Some(format!("{UNWRITTEN}, while {} changed outside it", names(&self.beside)));
        }

        self.why_only_a_log(&self.beside)
    }

    /// A crash test sets `{data}` back to see whether it has the data. A run cannot, so it does not rely on `scratch` alone.
    fn why_scratch_may_be_data(&self) -> Option<String> {
        self.why_only_a_log(&self.exempted_in_use)
    }

    /// This is how a log in `{data}` looks that the description does not name, if the data is in these other files.
    fn why_only_a_log(&self, others: &BTreeSet<PathBuf>) -> Option<String> {
        let is_write_only = self.is_simulated
            && !self.written.is_empty()
            && self.written.iter().all(|(_, used)| !used.synced && !used.read);

        (is_write_only && !others.is_empty()).then(|| {
            let written = self.written_names();
            format!(
                "the nodes neither fsynced nor read {written} in {{data}}, while {} changed outside it",
                names(others)
            )
        })
    }

    fn written_names(&self) -> String {
        names(&self.written.iter().map(|(file, _)| file.clone()).collect())
    }
}

/// The files outside `{data}` that a node may have changed: each with its name for the user, and its path on this machine.
fn changed_outside(cluster: &RunCluster, node: &NodeId, since: SystemTime) -> Vec<(Place, PathBuf, PathBuf)> {
    let directory = canonical(cluster.paths.node(node));
    let state = canonical(files::state(&cluster.paths));
    let name = |file: &Path| match file.strip_prefix(&state) {
        Ok(rest) => Path::new("{state}").join(rest),
        Err(_) => relative(file, &directory),
    };

    // Of the rest of the machine only the files are known that the node has open.
    let assertions = canonical(cluster.paths.dir.join(assertions::FOLDER));
    let skipped = [&directory, &assertions, Path::new("/proc"), Path::new("/sys")];
    let is_elsewhere = |file: &PathBuf| !skipped.iter().any(|root| file.starts_with(root));
    let elsewhere = open_files(cluster, node).into_iter().map(|(_, file)| file).filter(is_elsewhere);
    let mut on_machine = changed_files(&directory, since, &own_entries(&directory));

    // An upgrade writes the `files` of its build during the load.
    for (name, text) in cluster.launcher.files_of_all_builds(&cluster.launches[node]) {
        on_machine.retain(|file| {
            *file != directory.join(&name) || !fs::read(file).is_ok_and(|now| now == text.as_bytes())
        });
    }
    on_machine.extend(elsewhere.filter(|file| has_changed(file, since)));

    // Test commands change their state all the time.
    let mut all = Vec::new();
    if cluster.commands.is_none() && gets_state(cluster, node) {
        let closed = changed_files(&state, since, &on_machine);
        all.extend(closed.into_iter().map(|file| (Place::State, name(&file), file)));
    }

    let has_state = cluster.planned[node].container().is_some_and(|container| !container.is_stateless);
    if let Some(containers) = cluster.launcher.containers().filter(|_| has_state) {
        let of_logs = Container::log_path("/".as_ref(), &directory);
        let beside_logs = on_machine.extract_if(.., |file| file.starts_with(&of_logs));
        let mut changed =
            Vec::from_iter(beside_logs.map(|file| (Path::new("/").join(relative(&file, &of_logs)), file)));
        changed.extend(containers.changed_files(node));

        changed.retain(|(_, stored)| !is_of_command(stored));
        all.extend(changed.into_iter().map(|(inner, stored)| (Place::Container, inner, stored)));
    }

    all.extend(on_machine.into_iter().map(|file| (Place::Machine, name(&file), file)));
    all
}

/// Whether the arguments, the environment or the files of a node have the path of `{state}`.
fn gets_state(cluster: &RunCluster, node: &NodeId) -> bool {
    let launch = &cluster.launches[node];
    let with_other = Launch { state: PathBuf::new(), ..launch.clone() };
    cluster.server(node).is_some_and(|server| server.command(launch) != server.command(&with_other))
}

/// With their descriptors. The open files of a container have paths that mean something else here, and are left out.
pub(super) fn open_files(cluster: &RunCluster, node: &NodeId) -> Vec<(i32, PathBuf)> {
    if cluster.planned[node].container().is_some() {
        return Vec::new();
    }
    cluster.processes.tree(node).iter().flat_map(|process| procfs::open_files(process.pid)).collect()
}

/// The kernel names open files by such paths.
pub(super) fn canonical(path: PathBuf) -> PathBuf {
    path.canonicalize().unwrap_or(path)
}

pub(super) fn has_changed(file: &Path, since: SystemTime) -> bool {
    let metadata = fs::symlink_metadata(file);
    metadata.is_ok_and(|metadata| metadata.is_file() && metadata.modified().is_ok_and(|time| time > since))
}

/// The changed files in a directory and below. The node runs, so entries can disappear meanwhile.
pub(super) fn changed_files(directory: &Path, since: SystemTime, skipped: &[PathBuf]) -> Vec<PathBuf> {
    let walk = WalkDir::new(directory).min_depth(1).into_iter();
    let entries = walk.filter_entry(|entry| !skipped.iter().any(|one| one == entry.path())).flatten();
    entries.map(DirEntry::into_path).filter(|file| has_changed(file, since)).collect()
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notes_about_the_logs_of_a_node_are_not_its_files() {
        let dir = tempfile::tempdir().unwrap();
        let logs = ["stderr.log", "stdout.log"].map(|name| dir.path().join(name));
        for log in &logs {
            fs::write(log, "started\n").unwrap();
            [output::mark_exit, output::mark_stacks, output::mark_tolerance]
                .iter()
                .for_each(|mark| mark(log).unwrap());
        }

        let changed = changed_files(dir.path(), SystemTime::UNIX_EPOCH, &own_entries(dir.path()));
        assert_eq!(BTreeSet::from_iter(changed), logs.into());
    }
}
