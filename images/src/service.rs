//! How to run an image: a service of a Compose file. What it leaves open is taken from the image.

use std::path::PathBuf;

use crate::HealthCheck;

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
    pub user: Option<String>,
    pub working_dir: Option<PathBuf>,
    pub mounts: Vec<Mount>,
    /// The sources of those mounts that the key `secrets` names.
    pub secret_files: Vec<PathBuf>,
    /// What it calls itself.
    pub hostname: Option<String>,
    /// All names by which other services reach it.
    pub host_names: Vec<String>,
    /// The TCP ports inside the container that it publishes, and then those that it exposes.
    pub ports: Vec<u16>,
    pub health_check: Option<HealthCheck>,
    /// As it is written, such as `SIGINT`.
    pub stop_signal: Option<String>,
    /// Whether it is started again when it fails.
    pub restarts: bool,
    /// The names of the services that it waits for at its first start.
    pub depends_on: Vec<(String, Condition)>,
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
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MountSource {
    /// A folder of this container alone, which begins with what the image has there.
    Volume,
    /// The same for a folder that all containers with this name for it share.
    Shared(String),
    /// A copy of a file or folder of this machine, by its absolute path. A path that does not exist is an empty folder.
    Copy { path: PathBuf, is_writable: bool },
    /// An empty folder in memory.
    Memory,
}
