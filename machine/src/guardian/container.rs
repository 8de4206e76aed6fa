//! Makes a child of the guardian enter a container image: `docs/design/images.md`.
//!
//! The child mounts everything with the rights of the guardian, and only then enters a user namespace with one account. So
//! the program has no say over its mounts, its host name or its network, also as root. This is not a sandbox.

mod kernel;

use std::ffi::CString;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::fd::{AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use internal::lists::Order;
use rustix::fs::{CWD, Mode};
use rustix::io::Errno;
use rustix::mount::{
    FsMountFlags, FsOpenFlags, MountAttrFlags, MountFlags, MountPropagationFlags, MoveMountFlags,
    OpenTreeFlags, UnmountFlags, fsconfig_create, fsmount, fsopen, mount, mount_bind, mount_change,
    move_mount, open_tree, unmount,
};
use rustix::process::{chdir, pivot_root, umask};
use rustix::thread::{ThreadNameSpaceType, UnshareFlags, move_into_thread_name_spaces};
use serde::{Deserialize, Serialize};

use super::{Context, sys};
use crate::disk::tree;

/// The error of a command whose node has ended before the command could join it.
pub(super) const NODE_HAS_ENDED: &str = "its node has ended";
/// The devices that the OCI runtime specification promises, without terminals.
const DEVICES: [&str; 5] = ["/dev/null", "/dev/zero", "/dev/full", "/dev/random", "/dev/urandom"];
const DEVICE_LINKS: [(&str, &str); 4] = [
    ("/dev/fd", "/proc/self/fd"),
    ("/dev/stdin", "/proc/self/fd/0"),
    ("/dev/stdout", "/proc/self/fd/1"),
    ("/dev/stderr", "/proc/self/fd/2"),
];

/// The mask of new files, as in Docker.
const SERVER_UMASK: u32 = 0o022;
/// That of commands. A container has one account, so the bits for others mean nothing, and can mark a file.
const COMMAND_UMASK: u32 = 0o062;

/// The surroundings of a node that runs from an image.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Container {
    /// The files of the image, which are never written. `None` if [`Self::layer`] begins as a copy of them.
    pub image: Option<PathBuf>,
    /// A folder of this container alone, which outlives its processes.
    pub folder: PathBuf,
    pub mounts: Vec<ContainerMount>,
    pub hostname: String,
    /// The only user and group. Both stand for the calling account.
    pub account: (u32, u32),
    /// What the arguments of its node are added to. With neither, the container is only entered and left again.
    pub entrypoint: Vec<String>,
    /// The variables that a command does not have itself.
    pub environment: Vec<(String, String)>,
    pub directory: PathBuf,
    /// The run directory. Those of its folders that are mounted are at the same paths below [`Self::RUN`].
    pub run: PathBuf,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContainerMount {
    /// A file or folder of this machine; `None` for a folder in memory, which is empty at every start.
    pub source: Option<PathBuf>,
    pub target: PathBuf,
}

impl Container {
    /// Where its processes see the run directory.
    pub const RUN: &str = "/.shakedown";
    /// Where they see [`Self::label`].
    pub const LABEL: &str = "/.shakedown/image";

    /// The folder with the files that the container has written outside its mounts.
    pub fn layer(&self) -> PathBuf {
        self.folder.join("layer")
    }

    /// A file of its own, by which `/proc` shows that a process is in this container.
    pub fn label(&self) -> PathBuf {
        self.folder.join("image")
    }

    /// Whether a command has created a file with this mode: others may read it, and the group may not. Nothing else shows an
    /// ordinary user which process has written a file.
    pub fn is_mode_of_command(mode: u32) -> bool {
        mode & 0o044 == 0o044 & !COMMAND_UMASK
    }

    /// How its processes name a path that may be below the run directory.
    pub fn inner_path(&self, outer: &Path) -> PathBuf {
        match outer.strip_prefix(&self.run) {
            Ok(rest) if !rest.as_os_str().is_empty() && outer.is_absolute() => {
                Path::new(Self::RUN).join(rest)
            }
            _ => outer.to_owned(),
        }
    }

    /// The whole environment of a process that has these variables of its own.
    pub(crate) fn environment_with(&self, own: &[(String, String)]) -> Vec<(String, String)> {
        let is_replaced = |name: &String| own.iter().any(|(other, _)| other == name);
        let inherited = self.environment.iter().filter(|(name, _)| !is_replaced(name)).cloned();

        let translated = |(name, value): &(String, String)| {
            (name.clone(), self.inner_path(value.as_ref()).to_string_lossy().into_owned())
        };
        inherited.chain(own.iter().map(translated)).collect()
    }

    /// Creates its namespaces for the calling process, which is in the namespace of pids already.
    pub(super) fn create(&self) -> Result<(), String> {
        const STEP: &str = "cannot create the namespaces of a container";
        sys::leave(UnshareFlags::NEWNS | UnshareFlags::NEWUTS | UnshareFlags::NEWIPC).context(STEP)?;
        mount_change("/", MountPropagationFlags::PRIVATE | MountPropagationFlags::REC).context(STEP)?;
        rustix::system::sethostname(self.hostname.as_bytes()).context("cannot set the host name")?;

        let root = self.mount_root()?;
        let mounts = self.detached_mounts()?;

        // With `chroot` the disks of other nodes would stay mounted here, and their power failures would never end.
        let changed = chdir(&root)
            .and_then(|()| pivot_root(".", "."))
            .and_then(|()| unmount(".", UnmountFlags::DETACH));
        changed.context("cannot change the root directory")?;

        // From here on no link of the image leads out of it.
        for (source, target) in &mounts {
            attach(source, target).context(&format!("cannot mount {}", target.display()))?;
        }

        // In a sticky folder, `> /dev/null` fails because another account owns the device.
        fs::set_permissions("/dev", Permissions::from_mode(0o755))
            .context("cannot change the mode of /dev")?;
        for (link, target) in DEVICE_LINKS {
            symlink(target, link).context(&format!("cannot create {link}"))?;
        }

        self.protect_kernel()?;

        umask(Mode::from_raw_mode(SERVER_UMASK));
        let (uid, gid) = self.account;
        sys::leave_as(UnshareFlags::NEWUSER, uid, gid).context("cannot enter a user namespace")?;
        self.enter_directory()
    }

    /// Enters the namespaces of its running main process, apart from that of pids.
    pub(super) fn join(&self, main: BorrowedFd<'_>) -> Result<(), String> {
        let others = ThreadNameSpaceType::MOUNT
            | ThreadNameSpaceType::HOST_NAME_AND_NIS_DOMAIN_NAME
            | ThreadNameSpaceType::INTER_PROCESS_COMMUNICATION;

        // The user namespace is the last, because it takes away the right to enter the others.
        for namespaces in [others, ThreadNameSpaceType::USER] {
            match move_into_thread_name_spaces(main, namespaces) {
                Err(Errno::SRCH) => return Err(NODE_HAS_ENDED.to_owned()),
                entered => entered.context("cannot enter the container")?,
            }
        }

        umask(Mode::from_raw_mode(COMMAND_UMASK));
        self.enter_directory()
    }

    fn enter_directory(&self) -> Result<(), String> {
        let entered = fs::create_dir_all(&self.directory).and_then(|()| Ok(chdir(&self.directory)?));
        entered.context(&format!("cannot enter the working directory {}", self.directory.display()))
    }

    fn mount_root(&self) -> Result<PathBuf, String> {
        let root = self.folder.join("root");
        fs::create_dir_all(&root).context(&format!("cannot create {}", root.display()))?;

        match &self.image {
            Some(image) => self.mount_overlay(image, &root).context("cannot mount an overlay")?,
            None => mount_bind(self.layer(), &root).context("cannot mount the copy of the image")?,
        }
        Ok(root)
    }

    fn mount_overlay(&self, image: &Path, root: &Path) -> io::Result<()> {
        // A volatile overlay leaves a mark there that forbids the next mount.
        let work = self.folder.join("work");
        tree::remove(&work)?;
        fs::create_dir(&work)?;

        // Descriptors need no escapes for the commas and colons of paths.
        let folders = [File::open(image)?, File::open(self.layer())?, File::open(&work)?];
        let [lower, upper, work] =
            folders.each_ref().map(|folder| format!("/proc/self/fd/{}", folder.as_raw_fd()));

        // Without `volatile`, each exit of a node would sync the whole file system of the layer.
        let options =
            format!("userxattr,volatile,index=off,lowerdir={lower},upperdir={upper},workdir={work}");
        Ok(mount("overlay", root, "overlay", MountFlags::empty(), &*CString::new(options)?)?)
    }

    /// All mounts with their targets, outer ones first. They are made while the files of the machine can still be named.
    fn detached_mounts(&self) -> Result<Vec<(OwnedFd, PathBuf)>, String> {
        let of_machine =
            DEVICES.into_iter().chain(["/sys"]).map(|path| (Some(Path::new(path)), Path::new(path)));
        let in_memory = ["/dev", "/dev/shm"].map(|path| (None, Path::new(path)));
        let label = self.label();
        let own = self.mounts.iter().map(|mount| (mount.source.as_deref(), &*mount.target));
        let all = of_machine.chain(in_memory).chain([(Some(&*label), Path::new(Self::LABEL))]).chain(own);

        let mut mounts = vec![(new_file_system("proc").context("cannot mount /proc")?, "/proc".into())];
        for (source, target) in all {
            let flags = OpenTreeFlags::OPEN_TREE_CLONE
                | OpenTreeFlags::OPEN_TREE_CLOEXEC
                | OpenTreeFlags::AT_RECURSIVE;
            let mount =
                source.map_or_else(|| new_file_system("tmpfs"), |source| open_tree(CWD, source, flags));
            mounts.push((mount.context(&format!("cannot mount {}", target.display()))?, target.to_owned()));
        }

        mounts.order_by_key(|(_, target): &(_, PathBuf)| target.components().count());
        Ok(mounts)
    }
}

fn new_file_system(kind: &str) -> rustix::io::Result<OwnedFd> {
    let context = fsopen(kind, FsOpenFlags::FSOPEN_CLOEXEC)?;
    fsconfig_create(&context)?;

    // In a user namespace, a new /proc may have no fewer restrictions than that of the machine.
    let mut attributes = MountAttrFlags::MOUNT_ATTR_NOSUID | MountAttrFlags::MOUNT_ATTR_NODEV;
    attributes.set(MountAttrFlags::MOUNT_ATTR_NOEXEC, kind == "proc");
    fsmount(&context, FsMountFlags::FSMOUNT_CLOEXEC, attributes)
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

#[cfg(test)]
mod tests {
    use super::*;

    fn variables(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn own_variables_replace_those_of_the_image_and_get_inner_paths() {
        let environment = variables(&[("PATH", "/bin"), ("MODE", "a")]);
        let container = Container { environment, run: "/store/run".into(), ..Container::default() };
        let own = variables(&[
            ("MODE", "b/"),
            ("OUT", "/store/run/state"),
            ("RUN", "/store/run"),
            ("X", "/store/run2"),
        ]);

        let expected = [
            ("PATH", "/bin"),
            ("MODE", "b/"),
            ("OUT", "/.shakedown/state"),
            ("RUN", "/store/run"),
            ("X", "/store/run2"),
        ];
        assert_eq!(container.environment_with(&own), variables(&expected));
    }
}
