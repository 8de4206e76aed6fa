//! Keeps a container from changing the kernel of the machine through `/proc` and `/sys`, as an engine does.
//!
//! Under root the account of a container is root for these files, whatever its number inside. Entrypoints try to tune the
//! kernel, and rely on being refused. The lists are those of Docker (`oci/defaults.go` in moby).

use std::ffi::OsString;
use std::fs;
use std::io;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

use rustix::io::Errno;
use rustix::mount::{MountFlags, mount, mount_bind, mount_remount};

use super::Container;
use crate::guardian::Context;

/// In a user namespace a remount must keep the restrictions that a mount has, so it asks for all. Without a flag for
/// access times, the kernel keeps those.
const RESTRICTED: MountFlags =
    MountFlags::RDONLY.union(MountFlags::NOSUID).union(MountFlags::NODEV).union(MountFlags::NOEXEC);

impl Container {
    /// What its processes can only read, besides all of `/sys`.
    pub const READ_ONLY_PATHS: [&str; 5] =
        ["/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"];

    /// What is empty for them. `*` stands for each entry of a folder.
    pub const MASKED_PATHS: [&str; 13] = [
        "/proc/acpi",
        "/proc/asound",
        "/proc/interrupts",
        "/proc/kcore",
        "/proc/keys",
        "/proc/latency_stats",
        "/proc/sched_debug",
        "/proc/scsi",
        "/proc/timer_list",
        "/proc/timer_stats",
        "/sys/devices/system/cpu/*/thermal_throttle",
        "/sys/devices/virtual/powercap",
        "/sys/firmware",
    ];

    /// Call it in the root of the container, when everything else is mounted.
    pub(super) fn protect_kernel(&self) -> Result<(), String> {
        let failed = |path: &Path| format!("cannot make {} read-only", path.display());

        // A remount changes one mount, and `mount_setattr`, which changes a tree, needs Linux 5.12.
        let table = fs::read("/proc/self/mountinfo").context("cannot list the mounts")?;
        let sys = fs::canonicalize("/sys").context("cannot find /sys")?;
        let is_own = |path: &Path| path != sys && self.mounts.iter().any(|mount| mount.target == path);
        for path in mount_points(&table).filter(|path| path.starts_with(&sys) && !is_own(path)) {
            remount_if_reachable(&path).context(&failed(&path))?;
        }

        for path in Self::READ_ONLY_PATHS.map(Path::new).into_iter().filter(|path| path.exists()) {
            mount_bind(path, path).and_then(|()| remount(path)).context(&failed(path))?;
        }

        for path in Self::MASKED_PATHS.into_iter().flat_map(expanded).filter(|path| path.exists()) {
            mask(&path).context(&format!("cannot mask {}", path.display()))?;
        }
        Ok(())
    }
}

/// With `BIND` only this mount changes, and not the file system, which the machine has too.
fn remount(path: &Path) -> rustix::io::Result<()> {
    mount_remount(path, MountFlags::BIND | RESTRICTED, "")
}

/// The table also has mounts that another one covers, and those in folders that only root can enter.
fn remount_if_reachable(path: &Path) -> io::Result<()> {
    match remount(path) {
        // The path leads into the covering mount.
        Err(Errno::INVAL) => Ok(()),
        Err(Errno::NOENT | Errno::ACCESS) if !path.exists() => Ok(()),
        result => Ok(result?),
    }
}

fn mask(path: &Path) -> rustix::io::Result<()> {
    if path.is_dir() {
        mount("tmpfs", path, "tmpfs", RESTRICTED, None)
    } else {
        mount_bind("/dev/null", path)
    }
}

fn expanded(pattern: &str) -> Vec<PathBuf> {
    let Some((folder, name)) = pattern.split_once("/*/") else { return vec![pattern.into()] };
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.map(|entry| entry.path().join(name)).collect()
}

/// The fifth field of each line: `proc_pid_mountinfo(5)`.
fn mount_points(table: &[u8]) -> impl Iterator<Item = PathBuf> {
    let fields =
        table.split(|byte| *byte == b'\n').filter_map(|line| line.split(|byte| *byte == b' ').nth(4));
    fields.map(unescaped)
}

/// A space, a tab, a line break and a backslash are written as a backslash and three octal digits.
fn unescaped(field: &[u8]) -> PathBuf {
    let mut parts = field.split(|byte| *byte == b'\\');
    let mut path = parts.next().unwrap_or_default().to_vec();
    for (digits, rest) in parts.filter_map(|part| part.split_at_checked(3)) {
        path.push(digits.iter().fold(0, |byte, digit| (byte << 3) | (digit & 7)));
        path.extend(rest);
    }
    OsString::from_vec(path).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mount_points_are_read_without_their_escapes() {
        let table = b"27 32 0:25 / /sys rw,relatime shared:7 - sysfs sysfs rw\n\
                      37 27 0:33 /a\\040b /sys/fs/cgroup/c\\040d\\134040 rw - cgroup cgroup rw,cpu\n";

        assert_eq!(
            Vec::from_iter(mount_points(table)),
            ["/sys", r"/sys/fs/cgroup/c d\040"].map(PathBuf::from)
        );
    }

    #[test]
    fn star_stands_for_each_entry_of_a_folder() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("cpu0")).unwrap();

        assert_eq!(expanded(&format!("{}/*/heat", dir.path().display())), [dir.path().join("cpu0/heat")]);
        assert_eq!(expanded("/proc/keys"), [Path::new("/proc/keys")]);
    }
}
