//! The folder for the containers of one cluster. It is locked while it is in use, so that a later run can remove what a killed
//! one has left.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use machine::disk::tree;

use crate::files;
use crate::plan::containers::layers_folder;

/// A folder is locked within this time after its creation.
const LOCK_DELAY: Duration = Duration::from_secs(60);

pub(super) struct PrivateFolder {
    path: PathBuf,
    _lock: File,
}

impl PrivateFolder {
    pub(super) fn create() -> anyhow::Result<Self> {
        let parent = layers_folder()?;
        files::entries(&parent).iter().for_each(|other| remove_if_abandoned(other));

        let create = || {
            let path =
                tempfile::Builder::new().prefix("").permissions(owner_only()).tempdir_in(&parent)?.keep();
            let lock = File::open(&path)?;
            lock.lock()?;
            std::io::Result::Ok(Self { path, _lock: lock })
        };
        create().with_context(|| format!("cannot create a folder in {}", parent.display()))
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for PrivateFolder {
    fn drop(&mut self) {
        let _left_to_the_next_run = tree::remove(&self.path);
    }
}

fn owner_only() -> std::fs::Permissions {
    std::os::unix::fs::PermissionsExt::from_mode(0o700)
}

fn remove_if_abandoned(folder: &Path) {
    let Ok(lock) = File::open(folder) else { return };
    let age =
        lock.metadata().and_then(|metadata| metadata.modified()).ok().and_then(|time| time.elapsed().ok());

    if age.is_some_and(|age| age > LOCK_DELAY) && lock.try_lock().is_ok() {
        let _left_to_the_next_run = tree::remove(folder);
    }
}
