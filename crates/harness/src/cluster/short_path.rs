//! A short path to the directory of a run, for its nodes.
//!
//! Servers create Unix sockets in their directories, and a socket's path has at most 107 bytes (unix(7)).
//! A symbolic link needs neither privileges nor namespaces.

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use history::{NodeId, RunPaths};
use tempfile::{Builder, TempPath};

/// The longest `{data}` that nodes get as it is. It leaves 34 bytes for the name of a socket.
const MOST_DATA_BYTES: usize = 72;

pub(super) struct ShortPath {
    /// The run as its nodes see it.
    pub(super) paths: RunPaths,
    pub(super) link: Option<TempPath>,
}

impl ShortPath {
    pub(super) fn unchanged(run: &RunPaths) -> Self {
        Self { paths: run.clone(), link: None }
    }

    /// Without a writable temporary folder the path stays long, which most servers accept.
    pub(super) fn to(run: &RunPaths, nodes: &[NodeId]) -> Self {
        let is_short = |run: &Path| nodes.iter().all(|node| has_short_data(run, node));
        if is_short(&run.dir) {
            return Self::unchanged(run);
        }

        let link_in = |folder: PathBuf| {
            let link = Builder::new().prefix("shakedown-").make_in(folder, |link| symlink(&run.dir, link));
            Some(link.ok()?.into_temp_path()).filter(|link| is_short(link))
        };
        match [std::env::temp_dir(), "/tmp".into(), "/dev/shm".into()].into_iter().find_map(link_in) {
            Some(link) => Self { paths: RunPaths::new(&*link), link: Some(link) },
            None => Self::unchanged(run),
        }
    }
}

fn has_short_data(run: &Path, node: &NodeId) -> bool {
    RunPaths::new(run).node(node).join("data").as_os_str().len() <= MOST_DATA_BYTES
}
