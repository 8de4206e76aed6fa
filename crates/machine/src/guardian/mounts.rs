//! Mounts that only the nodes can see.
//!
//! The guardian leaves the mount namespace of the machine before its first mount; as an ordinary user it does so in a
//! user namespace, in which it may mount. The nodes inherit the namespace. The mounts disappear with its last process,
//! so no cleanup is needed.
//!
//! If that is forbidden, a helper mounts. Such a mount is visible to all processes, and must be unmounted:
//! by the guardian when it exits, or by the orchestrator when the guardian was killed. Only when both are killed at the
//! same instant a dead mount remains below the run's directory; `fusermount3 -u` removes it.
//!
//! The orchestrator serves the file system: it holds the only descriptor of the device, so that no node waits for an
//! answer after the orchestrator has died.

use std::ffi::CString;
use std::fs::OpenOptions;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use rustix::mount::{
    MountFlags, MountPropagationFlags, UnmountFlags, mount, mount_bind, mount_change, unmount,
};
use rustix::process::{getegid, geteuid};
use rustix::thread::UnshareFlags;

use super::wire::{Mounter, receive_descriptor};
use super::{Context, sys};

const DEVICE: &str = "/dev/fuse";
/// The helper that distributions install for ordinary users (Debian: fuse3).
const HELPER: &str = "fusermount3";
const HELPER_OPTIONS: &str = "rw,nosuid,nodev,noatime,default_permissions,fsname=shakedown,subtype=shakedown";

#[derive(Default)]
pub(super) struct Mounts {
    /// The chosen mounter, after the first mount.
    mounter: Option<Mounter>,
    /// The mounts of the helper.
    pub(super) visible: Vec<PathBuf>,
}

impl Mounts {
    /// Mounts a file system; returns the device that serves it, and the mounter. The mounter of the first mount is used
    /// for all: the helper, if requested or if the guardian cannot mount.
    pub(super) fn mount(&mut self, target: &Path, by_helper: bool) -> Result<(OwnedFd, Mounter), String> {
        // A namespace is tried in a child process first, because a process cannot return from one.
        let try_namespace = || leave_namespace().and_then(|()| mount_here(target)).map(|_| Vec::new());
        let (device, mounter) = match self.mounter {
            Some(Mounter::Guardian) => (mount_here(target)?, Mounter::Guardian),
            None if !by_helper => match sys::open_in_child(0, &try_namespace) {
                Ok(_) => (leave_namespace().and_then(|()| mount_here(target))?, Mounter::Guardian),
                Err(reason) => {
                    (mount_by_helper(target).map_err(|e| format!("{reason}; {e}"))?, Mounter::Helper)
                }
            },
            Some(Mounter::Helper) | None => (mount_by_helper(target)?, Mounter::Helper),
        };
        self.mounter = Some(mounter);
        self.visible.extend((mounter == Mounter::Helper).then(|| target.to_owned()));
        Ok((device, mounter))
    }

    /// Unmounts a file system that is not in use.
    pub(super) fn unmount(&mut self, target: &Path) -> Result<(), String> {
        match self.visible.iter().position(|visible| visible == target) {
            Some(at) => execute(&["-u"], target, Stdio::null()).map(|()| _ = self.visible.remove(at)),
            None => unmount(target, UnmountFlags::NOFOLLOW).context("unmount"),
        }
    }
}

/// Mounts a file over `/etc/hosts`, for the guardian and its later children alone.
pub(super) fn replace_hosts(file: &Path) -> Result<(), String> {
    let replace =
        || leave_namespace().and_then(|()| mount_bind(file, "/etc/hosts").context("cannot mount /etc/hosts"));
    sys::open_in_child(0, &|| replace().map(|()| Vec::new()))?;
    replace()
}

fn mount_here(target: &Path) -> Result<OwnedFd, String> {
    let device = OpenOptions::new().read(true).write(true).open(DEVICE).context(DEVICE)?;
    let (fd, user, group) = (device.as_raw_fd(), geteuid().as_raw(), getegid().as_raw());
    let mut options = format!("fd={fd},rootmode=40000,user_id={user},group_id={group},default_permissions");
    if geteuid().is_root() {
        // For a node that runs as `nobody`. No process outside of the run sees this mount.
        options += ",allow_other";
    }
    let options = CString::new(options).expect("invariant: it has no zero byte");
    let flags = MountFlags::NOSUID | MountFlags::NODEV | MountFlags::NOATIME;
    mount("shakedown", target, "fuse.shakedown", flags, &*options).context("mount")?;
    Ok(device.into())
}

fn leave_namespace() -> Result<(), String> {
    const STEP: &str = "cannot create a mount namespace";
    sys::gain_privilege().and_then(|()| sys::leave(UnshareFlags::NEWNS)).context(STEP)?;
    // Further mounts are not propagated to other namespaces.
    mount_change("/", MountPropagationFlags::PRIVATE | MountPropagationFlags::REC).context(STEP)
}

/// The helper passes the device over the socket in `_FUSE_COMMFD`, and exits; the caller must unmount. (The option
/// `auto_unmount` has no effect without `allow_other`, which needs an administrator.)
fn mount_by_helper(target: &Path) -> Result<OwnedFd, String> {
    let (ours, theirs) = UnixStream::pair().context("a pair of sockets")?;
    execute(&["-o", HELPER_OPTIONS], target, OwnedFd::from(theirs).into())?;
    receive_descriptor(&ours).context(&format!("{HELPER} sent no device"))
}

/// Removes mounts of the helper even if they are in use.
pub(super) fn detach(targets: &[PathBuf]) {
    // This fails for those that are already unmounted.
    targets.iter().for_each(|target| _ = execute(&["-u", "-z", "-q"], target, Stdio::null()));
}

fn execute(options: &[&str], target: &Path, input: Stdio) -> Result<(), String> {
    let mut command = Command::new(HELPER);
    command.args(options).arg("--").arg(target).env("_FUSE_COMMFD", "0").stdin(input);
    let output = command.output().map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => format!("there is no {HELPER} (Debian: fuse3)"),
        _ => format!("cannot execute {HELPER}: {error}"),
    })?;
    if output.status.success() {
        return Ok(());
    }
    Err(format!("{HELPER}: {}", String::from_utf8_lossy(&output.stderr).trim()))
}
