//! An unpacked image: its files, and how its author wants it to be run.

use std::fs;
use std::io::ErrorKind::{InvalidInput, NotADirectory, NotFound};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::account::Owners;
use crate::{HealthSettings, paths};

#[derive(Clone, derive_more::Debug)]
pub struct Image {
    /// `sha256:` and the digest of its configuration, as `docker images --no-trunc` shows it.
    pub id: String,
    /// The folder with its files. Nothing may write to it.
    pub root: PathBuf,
    pub config: Config,
    #[debug(skip)]
    pub(crate) owners: Arc<Owners>,
    /// A shared lock, which keeps the image in the cache.
    #[debug(skip)]
    pub(crate) _lock: Arc<fs::File>,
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
    pub health: HealthSettings,
    /// What runs a line of `CMD-SHELL`; empty for `/bin/sh -c`.
    pub shell: Vec<String>,
}

impl Image {
    /// Where this machine has a path of the image, if it exists. Symbolic links are followed inside the image.
    pub fn resolve(&self, inner: &Path) -> Option<PathBuf> {
        let path = self.root.join(self.without_links(inner)?);
        path.symlink_metadata().is_ok().then_some(path)
    }

    /// The absolute path inside the image to which a path leads. It need not exist. `None` means a cycle of links.
    pub fn canonical(&self, inner: &Path) -> Option<PathBuf> {
        Some(Path::new("/").join(self.without_links(inner)?))
    }

    /// The path inside the image of an executable file with this name, in the folders of a value of `PATH`.
    pub fn find_program(&self, name: &str, search_path: &str) -> Option<PathBuf> {
        let is_executable = |file: fs::Metadata| file.is_file() && file.mode() & 0o111 != 0;
        let mut paths = search_path.split(':').map(|folder| Path::new(folder).join(name));
        paths.find(|path| self.resolve(path).is_some_and(|path| path.metadata().is_ok_and(is_executable)))
    }

    /// Relative to the root.
    pub(crate) fn without_links(&self, inner: &Path) -> Option<PathBuf> {
        let read_link = |path: &Path| match fs::read_link(self.root.join(path)) {
            Ok(target) => Ok(Some(target)),
            Err(error) if matches!(error.kind(), InvalidInput | NotFound | NotADirectory) => Ok(None),
            Err(error) => Err(error),
        };
        paths::follow_links(inner, read_link).ok()
    }
}
