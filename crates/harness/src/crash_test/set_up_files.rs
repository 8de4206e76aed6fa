//! Notices when a repeated set-up overwrites a file that no crash state sets back, such as a key that `init` has stored.
//!
//! Such a change turns failures into doubts, so other writers must not count. A file is watched only if the first set-up has
//! written it and the rest of the recording has not, and only while a set-up runs.

use std::path::PathBuf;

use parking_lot::Mutex;

use super::failure::Failure;
use super::job::Job;
use crate::cluster::reach::WrittenFiles;
use crate::digest;

#[derive(Default)]
pub(super) struct SetUpFiles(Mutex<Watched>);

#[derive(Default)]
struct Watched {
    /// As they were before the running set-ups.
    files: WrittenFiles,
    running_set_ups: usize,
    changed: Option<PathBuf>,
}

impl Watched {
    fn compare(&mut self) {
        if self.running_set_ups > 0 && self.changed.is_none() {
            let changed = self.files.iter().find(|(file, before)| digest::of_file(file).ok() != **before);
            self.changed = changed.map(|(file, _)| file.clone());
        }
    }
}

/// A set-up that runs until this is dropped.
struct RunningSetUp<'a>(&'a SetUpFiles);

impl Drop for RunningSetUp<'_> {
    fn drop(&mut self) {
        let mut watched = self.0.0.lock();
        watched.compare();
        watched.running_set_ups -= 1;
    }
}

impl SetUpFiles {
    fn begin_set_up(&self) -> RunningSetUp<'_> {
        let mut watched = self.0.lock();
        if watched.running_set_ups == 0 {
            watched.files.iter_mut().for_each(|(file, before)| *before = digest::of_file(file).ok());
        }
        watched.running_set_ups += 1;
        RunningSetUp(self)
    }

    /// The set-up of another job may be under way.
    fn changed(&self) -> Option<PathBuf> {
        let mut watched = self.0.lock();
        watched.compare();
        watched.changed.clone()
    }
}

impl Job<'_> {
    /// Begins to watch what the first start has written, at the end of the recording.
    pub(super) fn watch_files(&self, written: WrittenFiles) {
        let unchanged = written.into_iter().filter(|(file, before)| digest::of_file(file).ok() == *before);
        let (own, common): (WrittenFiles, WrittenFiles) =
            unchanged.partition(|(file, _)| self.cluster.owns(file));

        self.set_up_files.0.lock().files = own;
        if self.is_first {
            self.shared.set_up_files.0.lock().files = common;
        }
    }

    /// Awaits a set-up. That of a later recording counts too, because it repeats the first one.
    pub(super) async fn watching_set_up<T>(&self, set_up: impl Future<Output = T>) -> T {
        let _running = [self.set_up_files.begin_set_up(), self.shared.set_up_files.begin_set_up()];
        set_up.await
    }

    /// The first file that a repeated set-up has changed, by its path from the folder in which `init` runs if it is there.
    pub(super) fn changed_by_set_up(&self) -> Option<String> {
        let file = self.set_up_files.changed().or_else(|| self.shared.set_up_files.changed())?;
        Some(file.strip_prefix(&self.paths.dir).unwrap_or(&file).display().to_string())
    }

    /// Whether such a file may explain these failures. It explains a forbidden line only if the nodes did not start or serve.
    pub(super) fn may_lack_set_up(&self, failures: &[Failure]) -> bool {
        failures.iter().any(Failure::is_outage) && self.changed_by_set_up().is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_change_during_a_set_up_counts() {
        let key = tempfile::NamedTempFile::new().unwrap();
        let files = SetUpFiles::default();
        files.0.lock().files.insert(key.path().to_owned(), None);

        std::fs::write(&key, "by an editor").unwrap();
        assert_eq!(files.changed(), None);

        let running = files.begin_set_up();
        std::fs::write(&key, "by an editor").unwrap();
        drop(running);
        assert_eq!(files.changed(), None);

        let _running = files.begin_set_up();
        std::fs::write(&key, "another key").unwrap();
        assert_eq!(files.changed().as_deref(), Some(key.path()));
    }
}
