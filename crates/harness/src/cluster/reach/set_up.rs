//! What the set-up of a cluster has written outside `{data}` and `{state}`, in the places that are cheap to search.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use history::RunPaths;
use machine::procfs;

use super::no_data::NoData;
use super::storage::{canonical, changed_files, has_changed, own_entries, relative};
use crate::cluster::{COMMAND_TOOLS, RunCluster, assertions};
use crate::logs::output;
use crate::{digest, files};

/// So many entries are searched in a folder of the user, those near its top first.
const SEARCHED_ENTRIES: usize = 10_000;
/// A larger file is not a key, a token or an identifier.
const LARGEST_BYTES: u64 = 1 << 20;
/// The times of files come from a coarse clock.
const FILE_TIME_LAG: Duration = Duration::from_millis(10);

/// The digests of files.
pub(crate) type WrittenFiles = BTreeMap<PathBuf, Option<String>>;

impl RunCluster {
    /// The files that have changed since the first start began. `run` is the directory in the store.
    pub(crate) fn written_by_set_up(&self, began: SystemTime, run: &Path) -> WrittenFiles {
        if !self.has_set_up() {
            return WrittenFiles::new();
        }
        let since = began - FILE_TIME_LAG;
        let mut found = changed_files(&self.paths.dir, since, &self.own_entries());

        let configuration = self.target.configuration();
        for folder in [configuration.folder(), configuration.folder_of_nodes()].into_iter().flatten() {
            found.extend(near_top(folder, &canonical(run.to_owned())));
        }
        let temporary = ["/tmp".into(), "/var/tmp".into(), std::env::temp_dir()];
        found.extend(temporary.iter().flat_map(|folder: &PathBuf| files::entries(folder)));
        found.extend(self.named_by_set_up(run));
        if let Some(containers) = self.launcher.containers() {
            found.extend(changed_files(&containers.shared_volumes(), since, &[]));
        }

        let outputs = outputs();
        found.retain(|file| has_changed(file, since) && !outputs.contains(file));
        found.retain(|file| file.metadata().is_ok_and(|metadata| metadata.len() <= LARGEST_BYTES));

        for node in &self.nodes {
            let no_data = NoData::of(self, node);
            let directory = self.paths.node(node);
            found.retain(|file| {
                no_data.why(&relative(&relative(file, &directory), &self.paths.dir), file).is_none()
            });
        }
        found.into_iter().map(|file| (file.clone(), digest::of_file(&file).ok())).collect()
    }

    /// The files whose absolute path, or that of their folder, is in `init`, in its script or in `env`.
    fn named_by_set_up(&self, run: &Path) -> BTreeSet<PathBuf> {
        let mut texts = BTreeSet::new();
        for (node, launch) in &self.launches {
            let Some(server) = self.server(node) else { continue };
            let words = [server.initialization(launch), server.preparation(launch)];
            for word in words.into_iter().flatten().flatten() {
                texts.extend(small_text(word.as_ref()));
                texts.insert(word);
            }
            texts.extend(server.command(launch).env.into_values());
        }

        let skipped = [canonical(run.to_owned()), "/proc".into(), "/sys".into()];
        let named = texts.iter().flat_map(|text| absolute_paths(text)).map(canonical);
        named
            .filter(|path| !skipped.iter().any(|root| path.starts_with(root)))
            .flat_map(|path| [files::entries(&path), vec![path]].concat())
            .collect()
    }

    /// Whether no other cluster has this file.
    pub(crate) fn owns(&self, file: &Path) -> bool {
        file.starts_with(&self.paths.dir)
            || self
                .launcher
                .containers()
                .is_some_and(|containers| file.starts_with(containers.shared_volumes()))
    }

    /// What shakedown writes or sets back in the directory of the cluster.
    fn own_entries(&self) -> Vec<PathBuf> {
        let paths = &self.paths;
        let mut own = files::entries(&paths.dir);
        own.retain(|file| files::name(file).ends_with(".log"));

        own.extend([files::STATE_FOLDER, COMMAND_TOOLS, assertions::FOLDER].map(|name| paths.dir.join(name)));
        own.push(history::assertions::path(paths));
        own.extend(self.nodes.iter().flat_map(|node| own_entries(&paths.node(node))));
        own.extend(self.jobs.iter().flat_map(|job| output(paths, &job.id)));
        own
    }
}

/// The files that shakedown has open, and the output of the programs that have started it. The log of a CI job may be in any of
/// the searched places, and it grows at any time.
fn outputs() -> BTreeSet<PathBuf> {
    let parent = |pid: &i32| procfs::status(*pid).map(|status| status.ppid);
    let ancestors = std::iter::successors(parent(&procfs::own_pid()), parent);

    let of_ancestors = ancestors.flat_map(procfs::open_files).filter(|(number, _)| matches!(number, 1 | 2));
    of_ancestors.chain(procfs::open_files(procfs::own_pid())).map(|(_, file)| file).collect()
}

fn small_text(file: &Path) -> Option<String> {
    let is_small =
        file.metadata().is_ok_and(|metadata| metadata.is_file() && metadata.len() <= LARGEST_BYTES);
    is_small.then(|| std::fs::read_to_string(file).ok()).flatten()
}

fn absolute_paths(text: &str) -> impl Iterator<Item = PathBuf> {
    let parts = text.split(|letter: char| !letter.is_alphanumeric() && !"/._-+@".contains(letter));
    parts.filter(|part| part.starts_with('/')).map(PathBuf::from)
}

/// The files in a folder, without the store and other runs: these change all the time.
fn near_top(top: &Path, run: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut unread = VecDeque::from([top.to_owned()]);

    while let Some(folder) = unread.pop_front().filter(|_| found.len() < SEARCHED_ENTRIES) {
        found.extend(files::entries(&folder));

        let is_of_shakedown = |inner: &PathBuf| run.starts_with(inner) || RunPaths::new(inner).run().exists();
        unread.extend(files::folders(&folder).filter(|inner| !is_of_shakedown(inner)));
    }
    found
}
