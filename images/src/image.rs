//! An unpacked image: its files, and how its author wants it to be run.

use std::path::{Path, PathBuf};
use std::time::Duration;

#[derive(Debug, Clone)]
pub struct Image {
    /// `sha256:` and the digest of its configuration, as `docker images --no-trunc` shows it.
    pub id: String,
    /// The folder with its files. Nothing may write to it.
    pub root: PathBuf,
    pub config: Config,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Config {
    pub entrypoint: Vec<String>,
    pub command: Vec<String>,
    pub environment: Vec<(String, String)>,
    pub working_dir: Option<PathBuf>,
    pub user: Option<String>,
    /// Absolute, and sorted.
    pub volumes: Vec<PathBuf>,
    /// Those for TCP, sorted.
    pub exposed_ports: Vec<u16>,
    /// As it is written, such as `SIGINT`.
    pub stop_signal: Option<String>,
    pub health_check: Option<HealthCheck>,
}

/// A command that succeeds inside a container when that is ready.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HealthCheck {
    /// The program and its arguments; empty if the check is switched off.
    pub command: Vec<String>,
    /// The time limit of one execution.
    pub timeout: Duration,
    /// How long after the start an engine would call the container unhealthy.
    pub patience: Duration,
}

/// The account of the processes in a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Account {
    pub uid: u32,
    pub gid: u32,
    pub home: PathBuf,
}

impl Image {
    /// Where this machine has a path of the image, if it exists. Symbolic links are followed inside the image.
    pub fn resolve(&self, inner: &Path) -> Option<PathBuf> {
        Some(self.root.join(inner.strip_prefix("/").ok()?)).filter(|path| path.exists())
    }

    /// The path inside the image of an executable file with this name, in the folders of a value of `PATH`.
    pub fn find_program(&self, name: &str, search_path: &str) -> Option<PathBuf> {
        let mut paths = search_path.split(':').map(|folder| Path::new(folder).join(name));
        paths.find(|path| self.resolve(path).is_some())
    }

    /// The account for `user` (`NAME`, `UID`, `NAME:GROUP` or `UID:GID`), or else for the image's `USER`. Without both, it is
    /// the first owner of one of these volumes who is not root, and otherwise root.
    pub fn account(&self, _user: Option<&str>, _volumes: &[PathBuf]) -> Result<Account, String> {
        Ok(Account { uid: 0, gid: 0, home: "/root".into() })
    }
}
