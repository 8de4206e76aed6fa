//! Notices when the processes of a node call `sync` or `syncfs`.
//!
//! Linux passes neither call on to an ordinary FUSE file system (`fuse_sync_fs` in `fs/fuse/inode.c`), so they save nothing on a
//! simulated disk. A seccomp filter holds the caller until shakedown has noted the call; see `seccomp_unotify(2)`. The call then
//! proceeds as usual. [`super::unseen_sync`] tells whether a power failure has undone what it would have saved.

#![allow(unsafe_code, reason = "the notifications of seccomp have no safe wrapper")]

use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::sync::Arc;
use std::{fs, io};

use history::Clock;
use libc::{seccomp_notif, seccomp_notif_resp};
use procfs_core::process::MountInfos;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::retry_on_intr;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use super::Disk;
use crate::{procfs, seccomp};

const TYPE_OF_DISKS: &str = "fuse.shakedown";

/// Makes the calls of this process and its descendants wait for the returned listener.
pub(crate) fn hold() -> io::Result<OwnedFd> {
    let install = || {
        let calls = [libc::SYS_sync, libc::SYS_syncfs];
        seccomp::install(&calls, libc::SECCOMP_RET_USER_NOTIF, libc::SECCOMP_FILTER_FLAG_NEW_LISTENER)
    };

    let listener = match install() {
        // A process without `CAP_SYS_ADMIN` in its user namespace has to give up the privileges of setuid programs.
        Err(error) if error.raw_os_error() == Some(libc::EACCES) => {
            rustix::thread::set_no_new_privs(true)?;
            install()?
        }
        installed => installed?,
    };

    // SAFETY: with this flag the call returns a new descriptor.
    Ok(unsafe { OwnedFd::from_raw_fd(listener as i32) })
}

/// Notes each call on these disks, until the last process with the filter has exited.
pub(crate) fn watch(listener: OwnedFd, disks: Vec<Arc<Disk>>, clock: Clock) -> io::Result<()> {
    // SAFETY: the descriptor is owned, so it stays open and the same.
    let listener = unsafe { AsyncFd::register_with_interest(listener, Interest::READABLE) }?;

    tokio::spawn(async move {
        while let Ok(mut readiness) = listener.readable().await {
            // Without a waiting call, the request for one would block.
            match events(listener.get_ref()) {
                Ok(events) if events.contains(PollFlags::IN) => {
                    answer(listener.get_ref(), &disks, clock).await
                }
                Ok(events) if events.contains(PollFlags::HUP) => return,
                _ => readiness.clear_ready(),
            }
        }
    });
    Ok(())
}

fn events(listener: &OwnedFd) -> io::Result<PollFlags> {
    let mut source = [PollFd::new(listener, PollFlags::IN)];
    retry_on_intr(|| poll(&mut source, Some(&Timespec::default())))?;
    Ok(source[0].revents())
}

/// Both requests fail only if a signal has ended the wait of the caller.
async fn answer(listener: &OwnedFd, disks: &[Arc<Disk>], clock: Clock) {
    // SAFETY: the structure has only numbers, and the kernel demands that they are zero.
    let mut call: seccomp_notif = unsafe { std::mem::zeroed() };
    // SAFETY: the request writes one structure of this type.
    if unsafe { libc::ioctl(listener.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_RECV, &raw mut call) } != 0 {
        return;
    }

    let is_syncfs = libc::c_long::from(call.data.nr) == libc::SYS_syncfs;
    let is_of_other_disk =
        is_syncfs && is_on_simulated_disk(call.pid, call.data.args[0] as i32) == Some(false);
    for disk in disks.iter().filter(|_| !is_of_other_disk) {
        disk.note_sync(clock.now()).await;
    }

    let flags = libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32;
    let response = seccomp_notif_resp { id: call.id, val: 0, error: 0, flags };
    // SAFETY: the request reads one structure of this type.
    while unsafe { libc::ioctl(listener.as_raw_fd(), libc::SECCOMP_IOCTL_NOTIF_SEND, &raw const response) }
        != 0
        && io::Error::last_os_error().kind() == io::ErrorKind::Interrupted
    {}
}

/// `None` if the thread hides its descriptors. This process must not access a disk that it serves, so it reads only `/proc`.
fn is_on_simulated_disk(thread: u32, descriptor: i32) -> Option<bool> {
    let about_file = fs::read_to_string(format!("/proc/{thread}/fdinfo/{descriptor}")).ok()?;
    let id: i32 = about_file.lines().find_map(|line| line.strip_prefix("mnt_id:"))?.trim().parse().ok()?;

    let mounts: MountInfos = procfs::parsed(thread.cast_signed(), "mountinfo")?;
    Some(mounts.iter().find(|mount| mount.mnt_id == id)?.fs_type == TYPE_OF_DISKS)
}
