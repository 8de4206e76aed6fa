//! Simulated disks that can lose power and fail: a FUSE file system over a backing directory.
//!
//! * [`Disk`] is one of them. The guardian mounts it in a mount namespace that only the nodes share and that disappears
//!   with the last process of the run; this process serves it.
//! * `filesystem` passes requests on, `inodes` has the files, `image` tracks the saved contents of each,
//!   `journal` the saved names and sizes, `failure` has the active faults, and `corruption` the corrupt bytes.
//! * `usage` records whether the node uses the disk at all.
//! * `sync_calls` notices the calls that FUSE does not pass on, and `unseen_sync` has what they would have saved.
//! * [`recording`] logs all changes, and builds the states that a crash could have left from the log.
//!
//! In a power failure the processes are killed first. Then the disk is unmounted, so that the kernel writes mapped
//! pages; unsaved changes are undone in the backing files; and the disk is mounted again. [`Promises`] defines what is
//! saved without an fsync.

mod corruption;
mod failure;
mod filesystem;
mod image;
mod inodes;
mod journal;
#[cfg(test)]
mod model_tests;
pub mod recording;
pub(crate) mod sync_calls;
pub mod tree;
mod unseen_sync;
pub(crate) mod unsupported;
mod usage;
mod xattr;

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use fuser::{Config, Session, SessionACL};
use history::Nanos;
use regex_lite::Regex;
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;

use crate::guardian::{Guardian, GuardianError, Mounter};
use crate::rng::SeededRng;
use crate::shortage::Resource;
use filesystem::{DiskFilesystem, Purpose};
use usage::Access;

pub use corruption::{Corruption, Form};
pub(crate) use failure::Pace;
pub use failure::{Failure, Failures, Files, Operation, PROBE_FILE};
pub use image::Loss;
pub use inodes::Inodes;
pub use unsupported::UNSUPPORTED_CALLS;
pub use usage::{FileUse, Undone, Usage};

/// The time limit for the kernel to release a disk.
const UNMOUNT_LIMIT: Duration = Duration::from_secs(10);
/// The time between two attempts to unmount a busy disk.
const BUSY_PAUSE: Duration = Duration::from_millis(20);

#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct DiskError(String);

/// What a disk saves without an fsync.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, strum::Display, strum::VariantArray)]
#[strum(serialize_all = "kebab-case")]
pub enum Promises {
    /// Like ext4 in ordered mode: changes of names and sizes are saved in their order, and an fsync saves all of them.
    /// A file that replaces another brings its size, and its data with a later commit.
    #[default]
    Ordered,
    /// Nothing: a created, moved or removed name needs an fsync of its directory, or of the file itself, and so does a
    /// change of the size.
    Strict,
}

impl std::str::FromStr for Promises {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        internal::text::parse_variant(name)
    }
}

#[derive(Debug, Default)]
pub struct Disk {
    /// Its path for processes of the run.
    pub mount_point: PathBuf,
    backing: PathBuf,
    promises: Promises,
    by_helper: bool,
    pub failures: Arc<Failures>,
    pub usage: Arc<Usage>,
    purpose: parking_lot::Mutex<Purpose>,
    mounted: Mutex<Option<Mounted>>,
    /// See [`Self::undone_sync`].
    undone_sync: parking_lot::Mutex<Option<Nanos>>,
}

#[derive(Debug)]
struct Mounted {
    inodes: Arc<Inodes>,
    session: JoinHandle<io::Result<()>>,
    by: Mounter,
}

impl Disk {
    /// A disk at `mount_point` with its files in `backing`; both must exist.
    pub fn new(mount_point: PathBuf, backing: PathBuf, promises: Promises) -> Self {
        Self { mount_point, backing, promises, ..Self::default() }
    }

    /// Makes `fusermount3` mount it even if the guardian could.
    #[must_use]
    pub fn mounted_by_helper(self) -> Self {
        Self { by_helper: true, ..self }
    }

    pub(crate) async fn mounter(&self) -> Option<Mounter> {
        self.mounted.lock().await.as_ref().map(|mounted| mounted.by)
    }

    /// Prepares it for a new process of the node, and mounts it if necessary.
    ///
    /// # Errors
    /// When the machine does not allow it.
    pub async fn mount(&self, guardian: &Guardian) -> Result<(), DiskError> {
        let mut mounted = self.mounted.lock().await;
        self.usage.node_starts();
        match &*mounted {
            Some(present) => present.inodes.images().iter().for_each(|(_, image)| image.lock().forgive()),
            None => *mounted = Some(self.begin(guardian, self.inodes()?).await?),
        }
        Ok(())
    }

    /// Mounts it for another container that has one of its folders.
    pub(crate) async fn provide(&self, guardian: &Guardian) -> Result<(), DiskError> {
        let mut mounted = self.mounted.lock().await;
        if mounted.is_none() {
            *mounted = Some(self.begin(guardian, self.inodes()?).await?);
        }
        Ok(())
    }

    /// Saves all that it has received, as `sync` would.
    pub async fn save(&self) {
        if let Some(mounted) = &*self.mounted.lock().await {
            save_files(&mounted.inodes);
        }
    }

    /// A process has called `sync` or `syncfs`, which saves nothing.
    async fn note_sync(&self, time: Nanos) {
        let mounted = self.mounted.lock().await;
        if let Purpose::Recording(log) = &*self.purpose.lock() {
            log.note_sync(time);
        }
        if let Some(mounted) = &*mounted {
            mounted.inodes.note_sync(time);
        }
    }

    /// The time of the last call of `sync` or `syncfs` from before which a power failure has undone changes.
    pub fn undone_sync(&self) -> Option<Nanos> {
        *self.undone_sync.lock()
    }

    pub(crate) fn set_undone_sync(&self, time: Option<Nanos>) {
        *self.undone_sync.lock() = time;
    }

    async fn begin(&self, guardian: &Guardian, inodes: Arc<Inodes>) -> Result<Mounted, DiskError> {
        let mut filesystem = DiskFilesystem::new(Arc::clone(&inodes), Arc::clone(&self.failures));
        filesystem.purpose = self.purpose.lock().clone();
        let mounted = guardian.mount(&self.mount_point, self.by_helper).await;
        let (device, by) = mounted.map_err(|source| self.mount_error(source))?;
        return_large_buffers();

        // A separate thread serves the kernel. The mount has already decided which accounts can use the disk.
        let serve = || serve(Session::from_fd(filesystem, device, SessionACL::All, Config::default())?);
        let session = blocking(serve).await.map_err(|source| self.io(source))?;
        Ok(Mounted { inodes, session, by })
    }

    fn inodes(&self) -> Result<Arc<Inodes>, DiskError> {
        let inodes = Inodes::open(&self.backing, self.promises);
        let mut inodes = inodes.map_err(|source| self.io(source))?;
        inodes.usage = Arc::clone(&self.usage);
        Ok(Arc::new(inodes))
    }

    /// Chooses settled data that can be corrupted, in a file with a matching path; `None` when there is none.
    pub async fn choose_corruption(
        &self,
        form: Form,
        files: Option<Regex>,
        seed: u64,
    ) -> Result<Option<Corruption>, DiskError> {
        let mounted = self.mounted.lock().await;
        let Some(inodes) = mounted.as_ref().map(|mounted| Arc::clone(&mounted.inodes)) else {
            return Ok(None);
        };
        let choose = move || Corruption::choose(&inodes, form, files.as_ref(), &mut SeededRng::new(seed));
        blocking(choose).await.map_err(|source| self.io(source))
    }

    /// Unmounts the disk, so that the kernel writes and forgets all pages, changes the backing files, and mounts it
    /// again. No file may be open.
    ///
    /// # Errors
    /// When it cannot be unmounted, because it is in use, or a backing file cannot be changed.
    pub(crate) async fn offline<T: Send + 'static>(
        &self,
        guardian: &Guardian,
        change: impl FnOnce(&Inodes) -> io::Result<T> + Send + 'static,
    ) -> Result<T, DiskError> {
        let mut mounted = self.mounted.lock().await;
        let inodes = self.unmount(guardian, &mut mounted).await?.map_or_else(|| self.inodes(), Ok)?;

        let changed = blocking(move || change(&inodes)).await.map_err(|source| self.io(source))?;
        *mounted = Some(self.begin(guardian, self.inodes()?).await?);
        Ok(changed)
    }

    /// Returns the files, if it was mounted.
    async fn unmount(
        &self,
        guardian: &Guardian,
        mounted: &mut Option<Mounted>,
    ) -> Result<Option<Arc<Inodes>>, DiskError> {
        if mounted.is_some() {
            self.unmount_when_free(guardian).await.map_err(|source| self.mount_error(source))?;
        }
        let Some(Mounted { inodes, session, .. }) = mounted.take() else { return Ok(None) };

        // The kernel ends the session when the last copy of the mount is gone.
        let ended =
            tokio::time::timeout(UNMOUNT_LIMIT, blocking(move || ended_by_unmount(join(session)))).await;
        let ended = ended.unwrap_or_else(|_| {
            Err(io::Error::other(format!(
                "it is still in use {} s after its unmount. A node with a mount namespace of its own keeps the disks \
                 of the others mounted; start the nodes without one, or leave out disk faults",
                UNMOUNT_LIMIT.as_secs()
            )))
        });
        ended.map_err(|source| self.io(source))?;
        Ok(Some(inodes))
    }

    /// A disk can be busy for a moment after its processes have exited. A program that reads their entries in `/proc` holds
    /// references to their mappings and open files.
    async fn unmount_when_free(&self, guardian: &Guardian) -> Result<(), GuardianError> {
        let deadline = tokio::time::Instant::now() + UNMOUNT_LIMIT;

        // The helper gives its reason only as text.
        let is_busy = |error: &GuardianError| error.to_string().contains("busy");
        loop {
            match guardian.unmount(&self.mount_point).await {
                Err(error) if is_busy(&error) && tokio::time::Instant::now() < deadline => {
                    tokio::time::sleep(BUSY_PAUSE).await;
                }
                result => return result,
            }
        }
    }

    /// Moves the files to the mount point, where they are expected after the run. All processes must have exited.
    pub(crate) fn settle(&self) -> io::Result<()> {
        tree::remove(&Inodes::trash_of(&self.backing))?;
        fs::rename(&self.backing, &self.mount_point)
    }

    fn io(&self, source: io::Error) -> DiskError {
        DiskError(format!("the disk at {}: {source}", self.backing.display()))
    }

    fn mount_error(&self, source: GuardianError) -> DiskError {
        DiskError(format!("cannot mount or unmount {}: {source}", self.mount_point.display()))
    }
}

/// A session starts a further thread. If it gets none, `Session::spawn` would keep the device open, and requests would wait for ever.
fn serve(session: Session<DiskFilesystem>) -> io::Result<JoinHandle<io::Result<()>>> {
    let note = |error: &io::Error| Resource::refused_by(error).into_iter().for_each(Resource::note);
    thread::Builder::new()
        .name("disk".into())
        .spawn(move || session.run().inspect_err(note))
        .inspect_err(note)
}

fn join(session: JoinHandle<io::Result<()>>) -> io::Result<()> {
    session.join().map_err(|_| io::Error::other("its thread panicked"))?
}

fn save_files(inodes: &Inodes) {
    inodes.journal.save_all();
    inodes.images().iter().for_each(|(_, image)| image.lock().settle());
}

/// Applies a power failure to an unmounted disk: unsaved changes are lost, as decided by the seed, or all of them without one.
pub(crate) fn cut_files(inodes: &Inodes, seed: Option<u64>) -> io::Result<Loss> {
    Ok(cut_with_sync(inodes, seed)?.0)
}

/// The same, with the new [`Disk::undone_sync`] if there is one.
pub(crate) fn cut_with_sync(inodes: &Inodes, seed: Option<u64>) -> io::Result<(Loss, Option<Nanos>)> {
    let at_risk = inodes.at_risk();

    let mut rng = seed.map(SeededRng::new);
    let undone = cut_journal(inodes, rng.as_mut())?;
    let contents = cut_contents(inodes, rng.as_mut())?;

    let sync = at_risk.and_then(|at_risk| at_risk.undone_by(&undone, !contents.is_none()));
    Ok((Loss { names: undone.len() as u64, ..contents }, sync))
}

/// Returns the calls that it has undone.
fn cut_journal(inodes: &Inodes, rng: Option<&mut SeededRng>) -> io::Result<BTreeSet<u64>> {
    let journal = &inodes.journal;
    let lost = match rng.map(|rng| (rng.below(4), rng)) {
        Some((0, _)) => BTreeSet::new(),
        Some((1, rng)) => journal.draw_unsaved(rng),
        _ => journal.unsaved(),
    };
    journal.cut(inodes, &lost)
}

fn cut_contents(inodes: &Inodes, mut rng: Option<&mut SeededRng>) -> io::Result<Loss> {
    let mut loss = Loss::default();
    for (number, _) in inodes.images().into_iter().filter(|(_, image)| !image.lock().is_clean()) {
        let Some(inode) = inodes.existing(number)? else { continue };
        let lost = inode.image().cut(inode.file()?, rng.as_deref_mut())?;
        if !lost.is_none() {
            inodes.record(number, &inode, Access::Loss);
        }
        loss += lost;
    }
    Ok(loss)
}

/// A read of the device that overlaps the unmount gets `ECONNABORTED` instead of `ENODEV` (`fuse_dev_do_read` in Linux), and `fuser`
/// takes only the latter for the normal end. No data is affected: the kernel has written all pages by then.
fn ended_by_unmount(end: io::Result<()>) -> io::Result<()> {
    end.or_else(|error| if error.kind() == io::ErrorKind::ConnectionAborted { Ok(()) } else { Err(error) })
}

/// Runs a function that waits for a disk.
pub async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    // With the result in a slot, all callers share one type of task.
    let result = Arc::new(parking_lot::Mutex::new(None));
    let slot = Arc::clone(&result);
    spawn_blocking(Box::new(move || *slot.lock() = Some(work())) as Box<dyn FnOnce() + Send>).await?;
    result.lock().take().expect("invariant: the task has ended")
}

/// `fuser` allocates 16 MiB for each mount, and touches little of it. After the first `free`, glibc would take such
/// blocks from its arenas, where they are zeroed and stay resident; see `M_MMAP_THRESHOLD` in `mallopt(3)`.
#[allow(unsafe_code, reason = "mallopt has no safe wrapper")]
fn return_large_buffers() {
    // SAFETY: the calls take the lock of the allocator, and only change where later blocks come from.
    #[cfg(target_env = "gnu")]
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, 4 << 20);
        libc::mallopt(libc::M_TRIM_THRESHOLD, 8 << 20);
    }
}

#[cfg(test)]
mod tests {
    use rustix::io::Errno;

    use super::*;

    #[test]
    fn only_an_aborted_read_is_a_normal_end_of_a_session() {
        assert!(ended_by_unmount(Err(Errno::CONNABORTED.into())).is_ok());
        assert!(ended_by_unmount(Err(Errno::IO.into())).is_err());
    }
}
