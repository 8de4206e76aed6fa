//! Operations on files whose errors name the file.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anyhow::Context;
use history::RunPaths;
pub(crate) use judge::run::DATA_FOLDERS;

use crate::exit::usage;

/// The folder of a run, or of a finding, that is `{state}`.
pub(crate) const STATE_FOLDER: &str = "state";

/// The limit for plans, summaries and records. A campaign of 100,000 runs stays below it.
pub const RECORD_LIMIT_MIB: u64 = 256;

pub(crate) fn state(run: &RunPaths) -> PathBuf {
    run.dir.join(STATE_FOLDER)
}

/// Whether a path in a finding is among the files that its nodes start from.
pub(crate) fn is_started_from(path: &Path) -> bool {
    path.starts_with("nodes") || path.starts_with(STATE_FOLDER)
}

pub fn this_executable() -> anyhow::Result<PathBuf> {
    std::env::current_exe().context("cannot find this executable")
}

/// Everything in a folder; nothing if it cannot be read.
pub fn entries(folder: &Path) -> Vec<PathBuf> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

/// The folders among them, without links such as `latest`.
pub fn folders(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    entries(folder).into_iter().filter(|path| path.symlink_metadata().is_ok_and(|entry| entry.is_dir()))
}

/// The last part of a path; empty if it is not text.
pub fn name(path: &Path) -> &str {
    path.file_name().and_then(OsStr::to_str).unwrap_or_default()
}

pub fn modified(path: &Path) -> Option<SystemTime> {
    path.metadata().ok()?.modified().ok()
}

pub fn create_folder(path: &Path) -> anyhow::Result<()> {
    fs::create_dir_all(path).with_context(|| format!("cannot create {}", path.display()))
}

/// Reads a file that the user has named.
pub fn read_input(path: &Path, limit_mib: u64) -> anyhow::Result<String> {
    internal::files::read_text(path, limit_mib)
        .map_err(|error| usage(format!("cannot read {}: {error}", path.display())))
}

/// Writes a file, and creates its folder. If that fails, an existing file is unchanged.
pub fn write(path: &Path, text: &str) -> anyhow::Result<()> {
    replace(path, |file| file.write_all(text.as_bytes()))
}

/// Like [`write()`], for a file that later commands need. After a power failure it has either its old or its new content.
pub(crate) fn write_durably(path: &Path, text: &str) -> anyhow::Result<()> {
    let folders = Vec::from_iter(path.ancestors().skip(1).map(|folder| Path::new(".").join(folder)));
    let new_folders = folders.iter().take_while(|folder| !folder.exists()).count();
    replace(path, |file| file.write_all(text.as_bytes()).and_then(|()| file.sync_all()))?;

    // A name is a part of its folder (fsync(2)). Some file systems cannot sync one.
    for folder in folders.iter().take(new_folders + 1) {
        let _not_offered = File::open(folder).and_then(|folder| folder.sync_all());
    }
    Ok(())
}

fn replace(path: &Path, fill: impl FnOnce(&mut File) -> io::Result<()>) -> anyhow::Result<()> {
    let write = || {
        let folder = path.parent().unwrap_or(path);
        fs::create_dir_all(folder)?;

        // The user may have a file of any fixed name. The mode is that of any new file, to which the umask applies.
        let mut new =
            tempfile::Builder::new().permissions(fs::Permissions::from_mode(0o666)).tempfile_in(folder)?;
        fill(new.as_file_mut())?;
        new.persist(path).map(drop).map_err(io::Error::from)
    };
    write().with_context(|| format!("cannot write {}", path.display()))
}
