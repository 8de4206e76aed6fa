//! Whether `{data}` has the whole state of the nodes. A crash state sets only that back, so any other file would
//! come from the future.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use history::NodeId;
use machine::process::ServerLocation;

use super::no_data::NoData;
use super::storage::{Storage, changed_files, names, own_entries, relative};
use crate::cluster::RunCluster;
use crate::digest;

/// The digests of files, by their node and their path from its directory.
pub(crate) type FileDigests = BTreeMap<(NodeId, PathBuf), Option<String>>;

/// The results are sentences with the cause and the fix.
impl RunCluster {
    /// Begins to collect the evidence. Fails if a server is not a process of its node.
    pub(crate) fn watch_storage(&self) -> Option<String> {
        self.launcher.containers().inspect(|containers| containers.remember_files());

        let mut outside = None;
        for (node, launch) in &self.launches {
            if self.processes.begin_load(node, launch.client_listen) == ServerLocation::Outside {
                outside = Some(node);
            }
        }
        outside.map(|node| {
            format!(
                "The process that listens for {node} does not descend from its command. Start the server directly, \
                 not through a daemon such as Docker or systemd."
            )
        })
    }

    pub(crate) fn unused_data(&self, since: SystemTime) -> Option<String> {
        let with_data = self.roles.all().iter().filter(|role| role.keeps_data);
        let causes: Option<Vec<_>> =
            with_data.map(|role| Storage::of(self, &role.nodes, since).why_unused()).collect();

        let cause = causes?.pop().unwrap_or_else(|| "no role keeps data".to_owned());
        Some(format!(
            "No crash state was tried: {cause}. Make the server keep its data in {{data}}. Name logs in `logs`, and other \
             files without data in `scratch`."
        ))
    }

    /// Looks at what the nodes have changed while they served.
    pub(crate) fn misplaced_data(&self, since: SystemTime) -> Option<String> {
        let changed =
            self.roles.all().iter().flat_map(|role| Storage::of(self, &role.nodes, since).beside_disks());
        refusal(&changed.collect())
    }

    /// A launch script may write the same configuration at every start, so across starts contents are compared.
    pub(crate) fn files_beside_data(&self) -> FileDigests {
        let mut all = FileDigests::new();
        for node in &self.nodes {
            let directory = self.paths.node(node);
            let no_data = NoData::of(self, node);
            for file in changed_files(&directory, UNIX_EPOCH, &own_entries(&directory)) {
                let path = relative(&file, &directory);
                if no_data.why(&path, &file).is_none() {
                    all.insert((node.clone(), path), digest::of_file(&file).ok());
                }
            }
        }
        all
    }

    pub(crate) fn changed_beside_data(&self, before: &FileDigests) -> Option<String> {
        let now = self.files_beside_data();
        let changed = now.iter().filter(|(file, digest)| before.get(file) != Some(digest));
        refusal(&changed.map(|((_, path), _)| path.clone()).collect())
    }

    /// Returns whether a file, by its path in `{data}`, holds no data of any node.
    pub(crate) fn without_data(&self) -> impl Fn(&str) -> bool + Sync + use<> {
        let all =
            Vec::from_iter(self.nodes.iter().map(|node| (NoData::of(self, node), self.stored_data(node))));
        move |path| {
            let name = Path::new("data").join(path);
            all.iter().any(|(no_data, stored)| no_data.why(&name, &stored.join(path)).is_some())
        }
    }

    /// Whether a file in the directory of a node is neither its data nor a log.
    pub(crate) fn is_configuration(&self, node: &NodeId, file: &Path) -> bool {
        let launch = &self.launches[node];
        match file.strip_prefix(&launch.data) {
            Ok(path) => self.launcher.files_in_data(launch).iter().any(|(given, _)| given == path),
            Err(_) if !file.starts_with(self.paths.node(node)) => false,
            Err(_) => file != launch.trace && !self.log_files(node).iter().any(|log| log == file),
        }
    }
}

fn refusal(changed: &BTreeSet<PathBuf>) -> Option<String> {
    (!changed.is_empty()).then(|| {
        format!(
            "No crash state was tried: the nodes changed {} outside {{data}}, which cannot be set back. Move data \
             into {{data}}, name logs in `logs`, and other files in `scratch`.",
            names(changed)
        )
    })
}
