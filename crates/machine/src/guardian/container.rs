//! Makes a child of the guardian enter a container image: `docs/design/images.md`.
//!
//! The child mounts everything with the rights of the guardian, and only then enters a user namespace with one account. So
//! the program has no say over its mounts, its host name or its network, also as root. This is not a sandbox.

mod groups;
mod kernel;
mod mounts;

use std::ffi::CString;
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::path::{Path, PathBuf};

use history::NodeId;
use rustix::fs::Mode;
use rustix::io::Errno;
use rustix::mount::{
    MountFlags, MountPropagationFlags, UnmountFlags, mount, mount_bind, mount_change, unmount,
};
use rustix::process::{chdir, pivot_root, umask};
use rustix::thread::{ThreadNameSpaceType, UnshareFlags, move_into_thread_name_spaces};
use serde::{Deserialize, Serialize};

pub(super) use self::mounts::{add_mounts, remove_mounts};
use super::{Context, sys};
use crate::disk::tree;

/// The error of a command whose node has ended before the command could join it.
pub(super) const NODE_HAS_ENDED: &str = "its node has ended";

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
    pub domainname: Option<String>,
    /// What `/etc/hosts` has at each start.
    pub hosts: String,
    /// Whether its standard input stays open, without data.
    pub has_input: bool,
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

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContainerMount {
    /// A file or folder of this machine; `None` for a folder in memory, which is empty at every start.
    pub source: Option<PathBuf>,
    pub target: PathBuf,
    pub is_read_only: bool,
    /// The other node in whose data directory the source is.
    pub owner: Option<NodeId>,
}

impl Container {
    /// Where its processes see the run directory.
    pub const RUN: &str = internal::cluster::RUN_IN_CONTAINER;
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

        if let Some(name) = &self.domainname {
            rustix::system::setdomainname(name.as_bytes()).context("cannot set the domain name")?;
        }
        if self.has_input {
            open_endless_input().context("cannot open standard input")?;
        }

        let root = self.mount_root()?;
        let mounts = self.detached_mounts()?;

        // With `chroot` the disks of other nodes would stay mounted here, and their power failures would never end.
        let changed = chdir(&root)
            .and_then(|()| pivot_root(".", "."))
            .and_then(|()| unmount(".", UnmountFlags::DETACH));
        changed.context("cannot change the root directory")?;

        // From here on no link of the image leads out of it.
        mounts::attach_all(&mounts)?;
        mounts::furnish()?;
        self.protect_kernel()?;

        umask(Mode::from_raw_mode(SERVER_UMASK));
        let (uid, gid) = self.account;
        sys::leave_as(UnshareFlags::NEWUSER, uid, gid).context("cannot enter a user namespace")?;
        self.finish()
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
        self.finish()
    }

    fn finish(&self) -> Result<(), String> {
        // Where filters are forbidden, only an entrypoint that changes its groups fails, with a message of its own.
        let _ = groups::ignore_changes();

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
}

/// A pipe that is open for reading and writing never ends.
fn open_endless_input() -> io::Result<()> {
    let (pipe, _writer) = io::pipe()?;
    let both_ends =
        File::options().read(true).write(true).open(format!("/proc/self/fd/{}", pipe.as_raw_fd()))?;
    Ok(rustix::stdio::dup2_stdin(both_ends)?)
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
