//! Finds the packages in one place of which the new build has replaced the version of the old one.
//!
//! The old version is gone, so it cannot be compared. The CI job marks when the old build had ended, and the times of the files then
//! show what the new one wrote. Without that mark, the lists of requirements in the two checkouts decide.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::{Roots, contents, loaders};
use crate::files;

/// The file beside the old description that `deploy/shakedown.sh` writes after the build.
pub(in crate::plan) const BUILT_MARK: &str = ".shakedown-built";

/// The files that list packages among other things.
const MANIFESTS: [&str; 8] = [
    "Pipfile",
    "environment.yml",
    "package-lock.json",
    "package.json",
    "pnpm-lock.yaml",
    "pyproject.toml",
    "setup.cfg",
    "setup.py",
];
/// Unless it is a manifest, a file with such an ending does not say what a build installs.
const SOURCE_ENDINGS: [&str; 9] = ["cjs", "cql", "js", "md", "mjs", "py", "rst", "sql", "ts"];

/// The seconds and nanoseconds of a time of the file system.
type ChangeTime = (i64, i64);

/// What is known about the packages that the new build has installed.
pub(in crate::plan) enum Installation {
    /// Both checkouts ask for the same. A build may still write equal files again.
    Equal,
    /// It has written whatever is younger.
    After(ChangeTime),
    /// The words of each line that the requirements of only one checkout have.
    Listed(BTreeSet<Vec<String>>),
    /// Such a line does not name its package.
    Unnamed,
}

impl Installation {
    /// `roots` are those of the old build, and `here` is the folder of its description.
    pub(in crate::plan) fn of(roots: &Roots, here: &Path) -> Self {
        let old = manifests(roots);
        let new = manifests(&Roots { own: roots.other.clone(), other: roots.own.clone() });

        if let Some(built) = change_time(&here.join(BUILT_MARK)) {
            // A version can also be in a Makefile, or in any file that the build reads.
            let mut others = contents::upper_files(roots);
            others.retain(|file| !is_manifest(file) && !contents::has_ending(file, &SOURCE_ENDINGS));
            let is_equal = old == new && !others.iter().any(|file| roots.differ_at(file));
            return if is_equal { Self::Equal } else { Self::After(built) };
        }

        let mut lines = BTreeSet::new();
        for (file, line) in old.symmetric_difference(&new) {
            if is_list(file) && !line.starts_with(char::is_alphabetic) {
                return Self::Unnamed;
            }
            lines.insert(words(line));
        }
        if lines.is_empty() { Self::Equal } else { Self::Listed(lines) }
    }

    /// The names of those that it has replaced, among a package in a folder and the others there that this one needs.
    pub(in crate::plan) fn replaced(&self, folder: &Path, package: &str) -> Vec<String> {
        match self {
            Self::Equal => Vec::new(),
            Self::Unnamed => vec![package.to_owned()],
            Self::After(built) => {
                let mut needed = needed_by(folder, package);
                needed.retain(|_, files| files.iter().any(|file| change_time(file) > Some(*built)));
                needed.into_keys().collect()
            }
            Self::Listed(lines) => {
                let is_listed = |name: &str| {
                    let name = words(name);
                    !name.is_empty()
                        && lines.iter().any(|line| line.windows(name.len()).any(|part| part == name))
                };
                let mut listed = modules_by_distribution(folder);
                listed.retain(|distribution, _| is_listed(distribution));

                let needed = needed_by(folder, package).into_keys();
                needed
                    .filter(|name| is_listed(name) || listed.values().any(|modules| modules.contains(name)))
                    .collect()
            }
        }
    }
}

/// A package and those in its folder that it imports, however indirectly, each with its files.
fn needed_by(folder: &Path, package: &str) -> BTreeMap<String, Vec<PathBuf>> {
    let mut needed = BTreeMap::new();
    let mut open = vec![package.to_owned()];

    while let Some(name) = open.pop() {
        if needed.contains_key(&name) {
            continue;
        }
        let named = Some(folder.join(&name)).filter(|path| path.exists());
        let files = match named.or_else(|| loaders::python_module(&name, &[folder.to_owned()])) {
            Some(path) if path.is_dir() => contents::below(&path, Path::new(""), true),
            other => Vec::from_iter(other),
        };

        for file in &files {
            let Some(text) = contents::script(file) else { continue };
            if contents::has_ending(file, &["py"]) {
                open.extend(loaders::python_imports(&text).into_iter().map(str::to_owned));
            } else {
                let names =
                    loaders::node_imports(&text).into_iter().filter(|name| !name.starts_with(['.', '/']));
                let found =
                    names.filter_map(|name| loaders::node_package(name, folder, &[folder.to_owned()]));
                open.extend(found.map(|(name, _)| name));
            }
        }
        needed.insert(name, files);
    }

    needed.retain(|_, files| !files.is_empty());
    needed
}

/// What pip installs under a name, such as the module `yaml` for `PyYAML`:
/// <https://packaging.python.org/en/latest/specifications/recording-installed-packages/>
fn modules_by_distribution(folder: &Path) -> BTreeMap<String, BTreeSet<String>> {
    let of_record = |about: PathBuf| {
        let (name, _) = files::name(&about).strip_suffix(".dist-info")?.split_once('-')?;
        let record = std::fs::read_to_string(about.join("RECORD")).ok()?;
        let modules = record.lines().filter_map(|line| line.split(['/', '.', ',']).next());
        Some((name.to_owned(), modules.map(str::to_owned).collect()))
    };
    files::folders(folder).filter_map(of_record).collect()
}

/// The lines of the manifests of a checkout without comments and options, each after its file.
fn manifests(roots: &Roots) -> BTreeSet<(PathBuf, String)> {
    let mut all = BTreeSet::new();
    for file in contents::upper_files(roots).into_iter().filter(|file| is_manifest(file)) {
        let text = std::fs::read_to_string(roots.own.join(&file)).unwrap_or_default();
        let lines = text.lines().filter_map(|line| Some(line.split(" #").next()?.trim()));
        let meant =
            lines.filter(|line| !line.is_empty() && !line.starts_with('#') && !line.starts_with("--"));
        all.extend(meant.map(|line| (file.clone(), line.to_owned())));
    }
    all
}

fn is_manifest(file: &Path) -> bool {
    is_list(file) || MANIFESTS.contains(&files::name(file)) || contents::has_ending(file, &["lock"])
}

/// Whether each line of a file is a requirement, as in `requirements/base.txt`.
fn is_list(file: &Path) -> bool {
    let path = file.to_string_lossy();
    contents::has_ending(file, &["in", "txt"])
        && (path.contains("requirements") || path.contains("constraints"))
}

/// Installers ignore the case and the punctuation of a name.
fn words(text: &str) -> Vec<String> {
    let parts = text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
    parts.map(str::to_lowercase).collect()
}

/// An installer may give a file the time of modification that it has in its archive, but cannot set this one.
fn change_time(file: &Path) -> Option<ChangeTime> {
    file.metadata().ok().map(|about| (about.ctime(), about.ctime_nsec()))
}
