//! How to run an image: a service of a Compose file. What it leaves open is taken from the image.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use internal::cluster::HostAddress;

use crate::HealthSettings;

#[derive(Clone, Default, PartialEq, Eq, derive_more::Debug)]
pub struct Service {
    pub name: String,
    /// As it is written; see [`Source::of`](crate::Source::of).
    pub image: String,
    /// Whether `docker compose build` makes the image. Nothing here does.
    pub is_built: bool,
    /// If it is set, the command of the image does not apply either.
    #[debug(skip)]
    pub entrypoint: Option<Vec<String>>,
    /// Compose may have put secrets into both.
    #[debug(skip)]
    pub command: Option<Vec<String>>,
    /// The values can be secrets.
    #[debug(skip)]
    pub environment: Vec<(String, String)>,
    /// The variables of the image that it does not get.
    pub unset_variables: Vec<String>,
    /// Whether its standard input stays open.
    pub has_input: bool,
    pub user: Option<String>,
    pub working_dir: Option<PathBuf>,
    pub mounts: Vec<Mount>,
    /// The sources of those mounts that the key `secrets` names.
    pub secret_files: Vec<PathBuf>,
    /// What it calls itself.
    pub hostname: Option<String>,
    pub domainname: Option<String>,
    /// All names by which other services reach it.
    pub host_names: Vec<String>,
    /// Its fixed addresses.
    pub addresses: Vec<HostAddress>,
    /// Further entries of its own `/etc/hosts`.
    pub extra_hosts: Vec<(String, IpAddr)>,
    /// The TCP ports inside the container that it publishes, and then those that it exposes.
    pub ports: Vec<u16>,
    /// The ports at `localhost`, each with the one inside the container.
    pub published_ports: Vec<(u16, u16)>,
    pub health: HealthSettings,
    #[debug(skip)]
    pub post_start: Vec<Hook>,
    /// As it is written, such as `SIGINT`.
    pub stop_signal: Option<String>,
    pub restart: Restart,
    /// Whether it is marked as excluded from faults.
    pub is_spared: bool,
    /// The names of the services that it waits for at its first start.
    pub depends_on: Vec<(String, Condition)>,
}

/// A command that runs in a container after its first start. It can have secrets.
#[derive(Clone, PartialEq, Eq)]
pub struct Hook {
    pub command: Vec<String>,
    pub environment: Vec<(String, String)>,
    pub working_dir: Option<PathBuf>,
}

/// What happens when a node exits by itself.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Restart {
    #[default]
    No,
    OnFailure,
    Always,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Condition {
    Started,
    Healthy,
    /// It has exited with status 0.
    Completed,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mount {
    /// An absolute path in the container.
    pub target: PathBuf,
    pub source: MountSource,
    pub is_read_only: bool,
}

impl Mount {
    pub fn volume(target: PathBuf) -> Self {
        Self { target, source: MountSource::Volume, is_read_only: false }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MountSource {
    /// A folder in the data directory of its node, which begins with what the image has there.
    Volume,
    /// The same for a folder that all containers with this name for it share.
    Shared(String),
    /// The one copy that a run has of a file or folder of this machine, by its absolute path. A path that does not exist is an
    /// empty folder.
    Copy { path: PathBuf },
    /// A volume of another mount, by its node and its path in that node's data directory.
    OfNode { node: String, path: PathBuf },
    /// An empty folder in memory.
    Memory,
}

/// A path without links, as far as it exists.
pub fn real_path(path: &Path) -> PathBuf {
    let resolved = |existing: &Path| {
        Some(existing.canonicalize().ok()?.iter().chain(path.strip_prefix(existing).ok()?).collect())
    };
    path.ancestors().find_map(resolved).unwrap_or_else(|| path.to_owned())
}
