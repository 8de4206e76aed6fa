//! The files of a system that is described by a file: a run keeps them, so that it can be repeated when they have changed.
//!
//! Small files are copied to `target/` in the run directory. Larger ones and folders, such as a server or `node_modules`, become
//! links to the originals.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use anyhow::Context;
use serde::{Deserialize, Serialize};
use targets::system::System;

use crate::digest;

/// The folder in the run directory.
const FOLDER: &str = "target";
/// The most bytes of a file that is copied.
const COPIED_BYTES: u64 = 4 << 20;

/// The files of a system, as `run.json` names them.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct SystemFiles {
    /// The path of the description.
    target_file: PathBuf,
    /// The SHA-256 digests of all files, by their path beside the description. Folders have none.
    target_files: BTreeMap<PathBuf, String>,
}

impl SystemFiles {
    /// Those of a system at present.
    pub(crate) fn of(system: &System) -> anyhow::Result<Self> {
        let names = system.kept_files();
        let target_file = system.here.join(&names[0]);
        let target_files = digests(&system.here, names.into_iter())?;
        Ok(Self { target_file, target_files })
    }

    /// What identifies them.
    pub(crate) fn digest(&self) -> String {
        self.target_files.values().map(String::as_str).collect()
    }

    /// Copies them to a run directory.
    pub(crate) fn keep(&self, run: &Path) -> anyhow::Result<()> {
        let here = self.target_file.parent().unwrap_or(Path::new("/"));
        for name in self.target_files.keys() {
            let (from, to) = (here.join(name), run.join(FOLDER).join(name));
            let copy = || {
                fs::create_dir_all(to.parent().unwrap_or(run))?;
                let metadata = fs::metadata(&from)?;
                match metadata.is_file() && metadata.len() <= COPIED_BYTES {
                    true => fs::copy(&from, &to).map(|_| ()),
                    false => symlink(&from, &to),
                }
            };
            copy().with_context(|| format!("cannot keep {} in the run directory", from.display()))?;
        }
        Ok(())
    }

    /// The description for repeating a run: the original if nothing has changed, else the copy.
    pub(crate) fn again(&self, run: &Path) -> PathBuf {
        let here = self.target_file.parent().unwrap_or(Path::new("/"));
        let now = digests(here, self.target_files.keys().cloned());
        if now.is_ok_and(|now| now == self.target_files) {
            return self.target_file.clone();
        }
        run.join(FOLDER).join(self.target_file.file_name().unwrap_or_default())
    }

    /// The description for repeating a run on a cluster that runs already: the original, because the cluster is not that of then either.
    pub(crate) fn at_present(&self, run: &Path) -> PathBuf {
        if self.target_file.is_file() { self.target_file.clone() } else { self.again(run) }
    }
}

fn digests(here: &Path, names: impl Iterator<Item = PathBuf>) -> anyhow::Result<BTreeMap<PathBuf, String>> {
    let digest = |name: PathBuf| {
        let path = here.join(&name);
        let digest = if path.is_dir() { String::new() } else { digest::of_file(&path)? };
        Ok((name, digest))
    };
    names.map(digest).collect::<anyhow::Result<Vec<_>>>().map(targets::map_of)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_files_are_taken_from_the_run_directory() {
        let (original, run) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        fs::create_dir(original.path().join("lib")).unwrap();
        let script = original.path().join("lib/start.sh");
        fs::write(&script, "first").unwrap();
        let target_file = original.path().join("kv.toml");
        fs::write(&target_file, "").unwrap();
        let names = ["kv.toml", "lib/start.sh"].map(PathBuf::from);
        let target_files = digests(original.path(), names.into_iter()).unwrap();
        let files = SystemFiles { target_file: target_file.clone(), target_files };
        files.keep(run.path()).unwrap();
        assert_eq!(files.again(run.path()), target_file);
        fs::write(&script, "second").unwrap();
        assert_eq!(files.again(run.path()), run.path().join("target/kv.toml"));
        assert_eq!(files.at_present(run.path()), target_file);
        assert_eq!(fs::read_to_string(run.path().join("target/lib/start.sh")).unwrap(), "first");
    }
}
