//! Another build of the nodes' program, and whether a process runs it.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

use history::NodeId;

use crate::guardian::{Container, OpenExecutable};
use crate::procfs::Image;

/// Another executable for the nodes, which accepts the same arguments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Upgrade {
    pub from: OpenExecutable,
    pub to: OpenExecutable,
    /// The file of the new executable, by which `/proc` identifies it.
    pub file: Image,
    /// The path of the new executable, for messages.
    pub path: PathBuf,
    /// Its `argv[0]`, unless that is the name of an interpreter.
    pub name: Option<String>,
    /// The log messages of a node that refuses the downgrade to the old executable.
    pub refusals: &'static [&'static str],
    /// The other container of each node, if the builds are images.
    pub containers: BTreeMap<NodeId, Container>,
}

impl Upgrade {
    /// Whether the main process of a node runs the other build.
    pub fn is_run_by(&self, node: &NodeId, pid: i32) -> io::Result<bool> {
        match self.containers.get(node) {
            Some(container) => {
                let seen = format!("/proc/{pid}/root{}", Container::LABEL);
                Ok(Image::of_file(seen.as_ref())? == Image::of_file(&container.label())?)
            }
            None => Ok(Image::of_process(pid)? == self.file),
        }
    }
}
