//! Plays steps on a real file system in a loop image, and cuts its power.
//!
//! A copy of the image has what the device has, without the page cache: the state after a power failure.

#![allow(unsafe_code, reason = "namespaces and sync_file_range have no safe wrapper")]

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::PathBuf;
use std::process::Command;
use std::thread;
use std::time::Duration;

use rustix::fs::{FallocateFlags, fallocate, syncfs};
use rustix::mount::{MountPropagationFlags, mount_change};
use rustix::thread::{UnshareFlags, unshare_unsafe};

use super::steps::{self, State, Step};

/// The pause after a step: more than a tick of the clock for file times, and long enough to finish the writes that it
/// has begun. The copy of an image that is being written would be no state of the disk.
const PAUSE: Duration = Duration::from_millis(15);

pub(super) struct Real {
    folder: tempfile::TempDir,
    /// Whether it pauses between steps too. Otherwise the writes of one step are still under way during the next.
    pub(super) pauses: bool,
}

/// `O_DIRECT` needs aligned memory.
#[repr(align(4096))]
struct Page([u8; 4096]);

impl Real {
    /// `None`, with a message, if this machine cannot mount such an image. The mounts are private to the calling thread.
    pub(super) fn new(system: &str) -> Option<Self> {
        let real = Self { folder: tempfile::tempdir().unwrap(), pauses: true };
        let options = match system {
            // Small images would get small blocks, and be initialized in the background.
            "ext4" => "-b 4096 -E lazy_itable_init=0,lazy_journal_init=0",
            _ => "",
        };
        let create = format!(
            "truncate -s 320M image; mkfs.{system} -q {options} image; fallocate --dig-holes image; \
             mkdir mount; mount -o loop image mount"
        );

        let created = enter_mount_namespace().and_then(|()| real.shell(&create));
        let reason = format!("mounting {system} needs root, mkfs.{system} and a loop device: {created:?}");
        internal::skip::is_available(created.is_ok(), &reason).then_some(real)
    }

    /// The state that a power failure after these steps leaves.
    pub(super) fn cut(&self, steps: &[Step]) -> State {
        let root = self.path(".");
        steps::create_first_files(&root);
        fs::write(self.path("../neighbour"), "").unwrap();
        syncfs(File::open(&root).unwrap()).unwrap();
        thread::sleep(PAUSE);

        for (position, step) in steps.iter().enumerate() {
            self.play(position, *step).unwrap_or_else(|error| panic!("{step:?} of {steps:?}: {error}"));
            if self.pauses || position + 1 == steps.len() {
                thread::sleep(PAUSE);
            }
        }
        let cut = "cp --sparse=always image copy; umount mount; mv copy image; mount -o loop image mount";
        self.shell(cut).unwrap();

        let state = steps::state(&root);
        fs::remove_dir_all(root).unwrap();
        state
    }

    fn play(&self, position: usize, step: Step) -> io::Result<()> {
        let open_with = |path, flags| File::options().write(true).custom_flags(flags).open(self.path(path));
        let open = |path| open_with(path, 0);
        let append = |path, data: &[u8]| {
            let mut file = File::options().append(true).open(self.path(path))?;
            file.write_all(data).map(|()| file)
        };
        let data = |length| steps::data(position, length);

        match step {
            Step::Rewrite(path, length) => fs::write(self.path(path), data(length)),
            Step::Append(path, length) => append(path, &data(length)).map(drop),
            Step::Write(path, offset, length) => open(path)?.write_all_at(&data(length), offset),
            Step::WriteSynced(path, offset, length) => {
                open_with(path, libc::O_DSYNC)?.write_all_at(&data(length), offset)
            }
            Step::WriteDirect(path) => open_with(path, libc::O_DIRECT)?.write_all(&Page([data(1)[0]; _]).0),
            Step::Clear(path) => open(path)?.write_all(&Page([0; _]).0),
            Step::Truncate(path, length) => open(path)?.set_len(length),
            Step::Allocate(path, length) => {
                let file = open(path)?;
                Ok(fallocate(&file, FallocateFlags::empty(), file.metadata()?.len(), length)?)
            }
            Step::Rename(from, to) => fs::rename(self.path(from), self.path(to)),
            Step::Link(old, new) => fs::hard_link(self.path(old), self.path(new)),
            Step::Remove(path) => fs::remove_file(self.path(path)),
            Step::MakeDirectory(path) => fs::create_dir(self.path(path)),
            Step::RemoveDirectory(path) => fs::remove_dir(self.path(path)),
            Step::Fsync(path) => File::open(self.path(path))?.sync_all(),
            Step::Fdatasync(path) => File::open(self.path(path))?.sync_data(),
            Step::WriteBack(path, offset) => write_back(&open(path)?, offset),
            Step::Commit => append("../neighbour", b"x")?.sync_all(),
        }
    }

    fn path(&self, path: &str) -> PathBuf {
        self.folder.path().join("mount/files").join(path).components().collect()
    }

    fn shell(&self, script: &str) -> io::Result<()> {
        let output = Command::new("sh").args(["-ec", script]).current_dir(&self.folder).output()?;
        let error = || io::Error::other(String::from_utf8_lossy(&output.stderr));
        if output.status.success() { Ok(()) } else { Err(error()) }
    }
}

impl Drop for Real {
    fn drop(&mut self) {
        let _may_not_be_mounted = self.shell("umount mount");
    }
}

fn enter_mount_namespace() -> io::Result<()> {
    // SAFETY: the thread keeps sharing its descriptors.
    unsafe { unshare_unsafe(UnshareFlags::NEWNS) }?;
    Ok(mount_change("/", MountPropagationFlags::PRIVATE | MountPropagationFlags::REC)?)
}

fn write_back(file: &File, offset: u64) -> io::Result<()> {
    let flags = libc::SYNC_FILE_RANGE_WRITE | libc::SYNC_FILE_RANGE_WAIT_AFTER;
    // SAFETY: the call gets only numbers.
    let result = unsafe { libc::sync_file_range(file.as_raw_fd(), offset.cast_signed(), 0, flags) };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}
