//! The code that a role runs with one build, and how it differs from that of another build.
//!
//! An interpreter closes its source files, so a process does not show them. They are found as the interpreter finds them, beginning
//! at the command: see [`search`]. Files are compared by content, so the place of a build does not matter.

mod contents;
mod loaders;
mod replaced;
mod search;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

pub(super) use self::contents::{is_code, is_compiled, is_shell_script};
#[cfg(test)]
pub(super) use self::loaders::linked;
#[cfg(test)]
pub(super) use self::replaced::BUILT_MARK;
pub(super) use self::replaced::Installation;
pub(super) use self::search::{Entry, SEARCH_VARIABLES};
use super::build_digest::{INTERPRETERS, TOOLS};
use crate::files;

/// Folders that hold the files of many programs.
const COMMON_FOLDERS: [&str; 10] =
    ["/", "/home", "/opt", "/tmp", "/usr", "/usr/bin", "/usr/local", "/usr/local/bin", "/usr/sbin", "/var"];

/// Where a build is, and where the other one is. Either may be inside the other.
#[derive(Debug, Clone, Default)]
pub(super) struct Roots {
    pub(super) own: PathBuf,
    pub(super) other: PathBuf,
}

impl Roots {
    /// The paths without their common end: `v1` and `v2` of `v1/bin/kv` and `v2/bin/kv`.
    pub(super) fn of(own: &Path, other: &Path) -> [Self; 2] {
        let mut pairs = own.ancestors().zip(other.ancestors());
        let (own, other) =
            pairs.find(|(own, other)| own.file_name() != other.file_name()).unwrap_or((own, other));
        [(own, other), (other, own)].map(|(own, other)| Self { own: own.into(), other: other.into() })
    }

    /// The folder of the build, unless it has none of its own.
    fn home(&self) -> Option<&Path> {
        let folder = if self.own.is_dir() { &self.own } else { self.own.parent()? };
        (!COMMON_FOLDERS.iter().any(|common| folder == Path::new(common))).then_some(folder)
    }

    fn is_own(&self, path: &Path) -> bool {
        self.home().is_some_and(|home| path.starts_with(home)) && !self.is_of_other(path)
    }

    fn is_of_other(&self, path: &Path) -> bool {
        let is_nearer = !path.starts_with(&self.own) || !self.own.starts_with(&self.other);
        path.starts_with(&self.other) && is_nearer
    }

    /// Whether both builds have something at this relative path, and it differs.
    fn differ_at(&self, inner: &Path) -> bool {
        // Collecting the components leaves out the slash that an empty path adds.
        let digest =
            |root: &Path| contents::digest(&root.join(inner).components().collect::<PathBuf>(), root);
        digest(&self.own).zip(digest(&self.other)).is_some_and(|(own, other)| own != other)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Item {
    /// A program, a script, a library, or a folder of installed packages.
    Code,
    /// Any other file, such as a configuration.
    Data,
    /// A folder or a link. It counts only by what it leads to.
    Way,
}

/// The files that a role may load.
#[derive(Debug, Default)]
pub(super) struct Code {
    roots: Roots,
    items: BTreeMap<PathBuf, Item>,
    /// The items that lead to each item.
    users: BTreeMap<PathBuf, BTreeSet<PathBuf>>,
    /// What the command or an import names, and so is certain to be loaded.
    loaded: BTreeSet<PathBuf>,
    /// The names of the installed packages among them.
    packages: BTreeMap<PathBuf, String>,
    /// What the first process is certain to run, without a launch script that could decide otherwise.
    started: Vec<PathBuf>,
    /// The launch script, which is only certain to run itself.
    launcher: Option<PathBuf>,
}

/// What one build of a role has, and the other one lacks.
#[derive(Debug, Clone, Default)]
pub(crate) struct OwnCode {
    /// The file or folder of the whole build.
    pub(crate) root: PathBuf,
    /// Its differing code, and the scripts and folders that lead to it.
    pub(crate) proofs: BTreeSet<PathBuf>,
    /// One of them that the first process is certain to run.
    pub(crate) started: Option<PathBuf>,
    /// Whether its nodes have to show that they run it.
    pub(crate) needs_proof: bool,
    /// The files and folders of packages that differ, also those that are no code.
    pub(super) differing: BTreeSet<PathBuf>,
}

impl Code {
    pub(super) fn has_own_files(&self) -> bool {
        self.items.keys().any(|path| self.roots.is_own(path))
    }

    /// What each of two builds has for itself.
    pub(super) fn compare(both: &[Self; 2]) -> [OwnCode; 2] {
        let [old, new] = both;
        let [of_old, of_new] = [old.digests_beside(new), new.digests_beside(old)];
        [old.own(new, &of_old, &of_new), new.own(old, &of_new, &of_old)]
    }

    /// The digests of the files that the other build does not load too.
    fn digests_beside(&self, other: &Self) -> BTreeMap<&Path, String> {
        let unshared =
            self.items.iter().filter(|(path, item)| **item != Item::Way && !other.items.contains_key(*path));
        unshared.filter_map(|(path, _)| Some((&**path, contents::digest(path, &self.roots.own)?))).collect()
    }

    fn own(
        &self,
        other: &Self,
        digests: &BTreeMap<&Path, String>,
        others: &BTreeMap<&Path, String>,
    ) -> OwnCode {
        let others = BTreeSet::from_iter(others.values());
        let differing = digests.iter().filter(|(_, digest)| !others.contains(digest));
        let differing = Vec::from_iter(differing.map(|(path, _)| *path));

        let mut proofs = BTreeSet::new();
        let mut open =
            Vec::from_iter(differing.iter().copied().filter(|path| self.items[*path] == Item::Code));
        while let Some(path) = open.pop() {
            if proofs.insert(path.to_owned()) {
                open.extend(self.users.get(path).into_iter().flatten().map(PathBuf::as_path));
            }
        }

        let needs_proof = !proofs.is_empty();

        // A script of both builds can lead to different packages, but a process that runs it does not show to which.
        let mut started = self.started.iter().find(|path| proofs.contains(*path));
        started = started.or(self.launcher.as_ref().filter(|path| differing.contains(&path.as_path())));
        proofs.retain(|path| !other.items.contains_key(path));

        OwnCode {
            root: self.roots.own.clone(),
            proofs,
            needs_proof,
            started: started.cloned(),
            differing: differing.into_iter().map(Path::to_owned).collect(),
        }
    }

    /// The names of the packages that both builds load from one place, each after that folder.
    pub(super) fn shared_packages<'a>(
        &'a self,
        other: &'a Self,
    ) -> impl Iterator<Item = (&'a Path, &'a str)> {
        let shared = self.packages.iter().filter(|(path, _)| other.packages.contains_key(*path));
        shared
            .filter_map(|(path, name)| Some((path.ancestors().nth(name.split('/').count())?, name.as_str())))
    }

    /// The programs that both builds start from one place into which a build may install, as `go install` does. Each is after
    /// its folder.
    pub(super) fn shared_programs<'a>(
        &'a self,
        other: &'a Self,
    ) -> impl Iterator<Item = (&'a Path, &'a str)> {
        let is_shared = |path: &&PathBuf| {
            let name = files::name(path).trim_end_matches(|c: char| c.is_ascii_digit() || c == '.');
            let is_of_machine = ["/bin", "/sbin", "/usr"].iter().any(|folder| path.starts_with(folder))
                && !path.starts_with("/usr/local");
            let is_general = is_of_machine || INTERPRETERS.contains(&name) || TOOLS.contains(&name);
            !is_general && other.items.get(*path) == Some(&Item::Code) && !self.packages.contains_key(*path)
        };
        self.started.iter().filter(is_shared).filter_map(|path| Some((path.parent()?, files::name(path))))
    }

    /// What it loads although that is the code of one particular build: a file of the other one, or an installed copy that both load.
    pub(super) fn misplaced<'a>(&'a self, other: &'a Self) -> Option<&'a Path> {
        let roots = &self.roots;
        let is_of_other = |path: &&PathBuf| {
            roots.is_of_other(path)
                && path.strip_prefix(&roots.other).is_ok_and(|inner| roots.differ_at(inner))
        };
        if let Some(path) = self.loaded.iter().find(is_of_other) {
            return Some(path);
        }

        let is_outside = |path: &&PathBuf| !path.starts_with(&roots.own) && !path.starts_with(&roots.other);
        let shared = Vec::from_iter(self.loaded.intersection(&other.loaded).filter(is_outside));
        if shared.is_empty() || roots.home() != Some(&roots.own) {
            return None;
        }

        let sources = contents::sources(roots);
        let is_copy = |copy: &&PathBuf| {
            // An installation may rename a program, but not a package.
            let may_be_source = |source: &&PathBuf| {
                files::name(source) == files::name(copy) || copy.is_file() && source.is_file()
            };
            sources.iter().filter(may_be_source).any(|source| {
                contents::is_copy(copy, source)
                    && source.strip_prefix(&roots.own).is_ok_and(|inner| roots.differ_at(inner))
            })
        };
        shared.into_iter().find(is_copy).map(PathBuf::as_path)
    }
}
