//! Sets back what the nodes of a job start from: their disks, and `{state}`.
//!
//! `{state}` keeps its path, which a server may have stored. It is in the directory of the job, so no other job sees it.

use std::path::{Path, PathBuf};

use anyhow::Context;
use machine::disk::recording::{CrashState, Restored};
use machine::disk::tree;
use tempfile::TempDir;

use super::job::Job;
use super::recording::Recorded;
use super::trial::SecondStart;
use crate::{digest, files};

impl SecondStart {
    /// The first file of `{state}` that has lost the contents from the end of the recording.
    pub(super) fn overwritten_file(&self, recorded: &Recorded) -> anyhow::Result<Option<PathBuf>> {
        let contents = |copy: &TempDir, file: &Path| digest::of_file(&copy.path().join(file)).ok();
        let entries = tree::entries(recorded.state.path())?;

        let mut files = entries.into_iter().filter(|(_, metadata)| metadata.is_file()).map(|(file, _)| file);
        Ok(files.find(|file| contents(&recorded.state, file) != contents(&self.state, file)))
    }
}

/// No node may run.
impl Job<'_> {
    pub(super) async fn restore(&self, recorded: &Recorded, state: CrashState) -> anyhow::Result<Restored> {
        self.replace_state(recorded.state.path())?;
        Ok(recorded.disks.restore(&self.cluster.processes, state).await?)
    }

    pub(super) async fn restore_second_start(
        &self,
        recorded: &Recorded,
        start: &SecondStart,
        state: &Path,
    ) -> anyhow::Result<()> {
        self.replace_state(state)?;
        Ok(recorded
            .disks
            .restore_copy(&self.cluster.processes, start.data.path(), &start.undone_syncs)
            .await?)
    }

    pub(super) fn copy_state(&self) -> anyhow::Result<TempDir> {
        let copy = TempDir::new_in(&self.paths.dir)?;
        tree::copy_with_owners(&files::state(&self.paths), copy.path()).context("cannot copy {state}")?;
        Ok(copy)
    }

    fn replace_state(&self, copy: &Path) -> anyhow::Result<()> {
        let state = files::state(&self.paths);
        let replaced = tree::remove(&state).and_then(|()| tree::copy_with_owners(copy, &state));
        replaced.context("cannot set {state} back")
    }
}
