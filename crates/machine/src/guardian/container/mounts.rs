//! The mounts of a container: those that Docker gives to all (`oci/defaults.go` in moby), and its own.

use std::fs::{self, File};
use std::io;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use internal::lists::Order;
use rustix::fs::{CWD, statvfs};
use rustix::mount::{
    FsMountFlags, FsOpenFlags, MountAttrFlags, MountFlags, MoveMountFlags, OpenTreeFlags, UnmountFlags,
    fsconfig_create, fsconfig_set_string, fsmount, fsopen, mount_bind, mount_remount, move_mount, open_tree,
    unmount,
};
use rustix::thread::{ThreadNameSpaceType, move_into_thread_name_spaces};

use super::{Container, ContainerMount};
use crate::guardian::{Context, sys};

const DEVICES: [&str; 5] = ["/dev/null", "/dev/zero", "/dev/full", "/dev/random", "/dev/urandom"];
const DEVICE_LINKS: [(&str, &str); 6] = [
    ("/dev/core", "/proc/kcore"),
    ("/dev/fd", "/proc/self/fd"),
    ("/dev/ptmx", "pts/ptmx"),
    ("/dev/stdin", "/proc/self/fd/0"),
    ("/dev/stdout", "/proc/self/fd/1"),
    ("/dev/stderr", "/proc/self/fd/2"),
];
/// What scripts use of process 1, which under Docker is the entrypoint: its output, and its variables.
const OF_FIRST_PROCESS: [&str; 2] = ["fd", "environ"];

/// A mount that is made while the files of the machine can still be named.
pub(super) struct Detached {
    mount: OwnedFd,
    target: PathBuf,
    is_read_only: bool,
}

impl Container {
    pub(super) fn detached_mounts(&self) -> Result<Vec<Detached>, String> {
        // An engine writes these at each start, so that lines which an entrypoint appends do not pile up.
        let written = |name: &str, text: &str| {
            let file = self.folder.join(name);
            fs::write(&file, text).and_then(|()| copy_of(&file))
        };

        let required = [
            ("/proc", new_file_system("proc", &[])),
            // A new one shows the interfaces of the node. An ordinary user gets it only with a network of its own.
            ("/sys", new_file_system("sysfs", &[]).or_else(|_| copy_of("/sys"))),
            // In a sticky folder, `> /dev/null` would fail because another account owns the device.
            ("/dev", new_file_system("tmpfs", &[("mode", "755")])),
            ("/dev/shm", new_file_system("tmpfs", &[])),
            ("/etc/hostname", written("hostname", &format!("{}\n", self.hostname))),
            ("/etc/hosts", written("hosts", &self.hosts)),
            (Self::LABEL, copy_of(self.label())),
        ];
        // A kernel or a CI container may lack these, and few servers need them.
        let optional = [
            ("/dev/tty", copy_of("/dev/tty")),
            ("/dev/pts", new_file_system("devpts", &[("ptmxmode", "0666"), ("mode", "0620")])),
            ("/dev/mqueue", new_file_system("mqueue", &[])),
            ("/sys/fs/cgroup", copy_of("/sys/fs/cgroup")),
        ];
        let usual = required.into_iter().chain(DEVICES.map(|device| (device, copy_of(device))));

        let mut mounts = Vec::new();
        for (target, mount) in usual.chain(optional.into_iter().filter(|(_, mount)| mount.is_ok())) {
            let mount = mount.context(&format!("cannot mount {target}"))?;
            mounts.push(Detached { mount, target: target.into(), is_read_only: false });
        }
        mounts.extend(detached(&self.mounts)?);
        Ok(mounts)
    }
}

fn detached(mounts: &[ContainerMount]) -> Result<Vec<Detached>, String> {
    let detach = |ContainerMount { source, target, is_read_only, .. }: &ContainerMount| {
        let mount = source.as_ref().map_or_else(|| new_file_system("tmpfs", &[]), copy_of);
        let mount = mount.context(&format!("cannot mount {}", target.display()))?;
        Ok(Detached { mount, target: target.clone(), is_read_only: *is_read_only })
    };
    mounts.iter().map(detach).collect()
}

/// Call it in the root of the container.
pub(super) fn attach_all(mounts: &[Detached]) -> Result<(), String> {
    let mut mounts = Vec::from_iter(mounts);
    mounts.order_by_key(|mount| mount.target.components().count());
    for Detached { mount, target, .. } in &mounts {
        attach(mount, target).context(&format!("cannot mount {}", target.display()))?;
    }

    // Only now, because inner mounts need their mount points.
    for Detached { target, .. } in mounts.iter().filter(|mount| mount.is_read_only) {
        make_read_only(target).context(&format!("cannot make {} read-only", target.display()))?;
    }
    Ok(())
}

/// Adds the links and files that an engine adds. The calling process becomes the entrypoint.
pub(super) fn furnish() -> Result<(), String> {
    for (link, target) in DEVICE_LINKS {
        symlink(target, link).context(&format!("cannot create {link}"))?;
    }

    // Programs tell by this file that they are in a container.
    File::create("/.dockerenv").context("cannot create /.dockerenv")?;

    for name in OF_FIRST_PROCESS {
        // A kernel that forbids this costs only the scripts that use it.
        let _ = mount_bind(format!("/proc/self/{name}"), format!("/proc/1/{name}"));
    }
    Ok(())
}

/// Removes mounts from the running container of a main process. This fails if one is in use.
pub(in crate::guardian) fn remove_mounts(
    main: BorrowedFd<'_>,
    mounts: &[ContainerMount],
) -> Result<(), String> {
    let mut targets = Vec::from_iter(mounts.iter().map(|mount| &mount.target));
    targets.order_by_key(|target| target.components().count());

    let remove = || {
        enter(main)?;
        targets.iter().rev().try_for_each(|target| unmount(*target, UnmountFlags::empty())).context("unmount")
    };
    sys::open_in_child(0, &|| remove().map(|()| Vec::new())).map(drop)
}

/// The reverse.
pub(in crate::guardian) fn add_mounts(main: BorrowedFd<'_>, mounts: &[ContainerMount]) -> Result<(), String> {
    let add = || {
        // An ordinary user can copy mounts only in a namespace of its own.
        sys::leave(rustix::thread::UnshareFlags::NEWNS).context("cannot create a mount namespace")?;
        let mounts = detached(mounts)?;
        enter(main)?;
        attach_all(&mounts)
    };
    sys::open_in_child(0, &|| add().map(|()| Vec::new())).map(drop)
}

fn enter(main: BorrowedFd<'_>) -> Result<(), String> {
    move_into_thread_name_spaces(main, ThreadNameSpaceType::MOUNT).context("cannot enter the container")
}

fn copy_of(source: impl AsRef<Path>) -> io::Result<OwnedFd> {
    let flags =
        OpenTreeFlags::OPEN_TREE_CLONE | OpenTreeFlags::OPEN_TREE_CLOEXEC | OpenTreeFlags::AT_RECURSIVE;
    Ok(open_tree(CWD, source.as_ref(), flags)?)
}

fn new_file_system(kind: &str, options: &[(&str, &str)]) -> io::Result<OwnedFd> {
    let context = fsopen(kind, FsOpenFlags::FSOPEN_CLOEXEC)?;
    options.iter().try_for_each(|(name, value)| fsconfig_set_string(&context, *name, *value))?;
    fsconfig_create(&context)?;

    // In a user namespace, a new /proc or /sys may have no fewer restrictions than that of the machine.
    let mut attributes = MountAttrFlags::MOUNT_ATTR_NOSUID;
    attributes.set(MountAttrFlags::MOUNT_ATTR_NODEV, kind != "devpts");
    attributes.set(MountAttrFlags::MOUNT_ATTR_NOEXEC, kind != "tmpfs");
    attributes.set(MountAttrFlags::MOUNT_ATTR_RDONLY, kind == "sysfs");
    Ok(fsmount(&context, FsMountFlags::FSMOUNT_CLOEXEC, attributes)?)
}

/// In a user namespace a remount must keep the restrictions that a mount has. `statvfs` has the same bits for them.
fn make_read_only(target: &Path) -> rustix::io::Result<()> {
    let present = MountFlags::from_bits_retain(statvfs(target)?.f_flag.bits() as u32);
    let kept = present & (MountFlags::NOSUID | MountFlags::NODEV | MountFlags::NOEXEC);
    mount_remount(target, MountFlags::BIND | MountFlags::RDONLY | kept, "")
}

/// Creates the mount point if the image lacks it.
fn attach(mount: &OwnedFd, target: &Path) -> io::Result<()> {
    if !target.exists() {
        // Some images have a link to a file that only a booted system has, such as /etc/resolv.conf.
        if target.is_symlink() {
            fs::remove_file(target)?;
        }

        let is_folder = rustix::fs::FileType::from_raw_mode(rustix::fs::fstat(mount)?.st_mode).is_dir();
        fs::create_dir_all(target.parent().filter(|_| !is_folder).unwrap_or(target))?;
        if !is_folder {
            File::create_new(target)?;
        }
    }

    let flags = MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH | MoveMountFlags::MOVE_MOUNT_T_SYMLINKS;
    Ok(move_mount(mount, "", CWD, target, flags)?)
}
