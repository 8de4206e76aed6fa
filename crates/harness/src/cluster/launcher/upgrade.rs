//! Gives nodes their second build.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use history::{NodeId, RunInfo};
use images::{Mount, MountSource};
use machine::guardian::{self, Account, SpawnCommand};
use machine::process::{self, Upgrade, version_words};
use targets::{Container, Launch, Node};

use super::{Launcher, StartedNode, signal, started_nodes};
use crate::cluster::containers::fill_volumes;
use crate::plan::upgrade::{Build, OwnCode, TwoBuilds};
use crate::plan::{binary, version};

impl Launcher {
    /// The nodes are registered with the old build.
    pub(in crate::cluster) async fn add_new_build(&mut self, builds: &TwoBuilds) -> anyhow::Result<()> {
        let nodes = Vec::from_iter(builds.upgraded.iter().filter_map(|node| builds.new.node(node)));
        self.newer = started_nodes(&nodes, &builds.new.binaries.of_nodes, &self.processes).await?;

        let mut versions = BTreeMap::new();
        for node in nodes.iter().filter(|node| builds.new.nodes.contains(node)) {
            if !versions.contains_key(&node.role) {
                let both = tokio::join!(printed(&builds.old, node), printed(&builds.new, node));
                versions.insert(&node.role, both);
            }

            let (old, new) = &versions[&node.role];
            self.processes.set_upgrade(&node.id, self.upgrade_of(node, builds, [old, new])?);
        }
        Ok(())
    }

    pub(in crate::cluster) fn has_new_build(&self, node: &NodeId) -> bool {
        self.newer.contains_key(node)
    }

    /// What starts a job with the new build; `None` if it has only one.
    pub(in crate::cluster) fn prepare_new(&self, launch: &Launch) -> anyhow::Result<Option<SpawnCommand>> {
        self.newer.get(&launch.node).map(|newer| self.prepare_with(newer, launch)).transpose()
    }

    fn upgrade_of(&self, node: &Node, builds: &TwoBuilds, versions: [&str; 2]) -> anyhow::Result<Upgrade> {
        let launch = self.next(&node.id);
        let older = &self.nodes[&node.id];
        let newer = &self.newer[&node.id];
        let usual = self.processes.next_command(&node.id).expect("invariant: the node is registered");

        let container = newer.server.container().map(|new| {
            let old = older.server.container().map(|old| &**old);
            let mounts = kept_mounts(&node.id, old, new, builds.are_checkouts);
            Arc::new(Container { mounts, ..Container::clone(new) })
        });
        if let Some(container) = &container {
            fill_volumes(
                container,
                &self.paths.node(&node.id).join(if launch.loses_power { "disk" } else { "data" }),
            )?;
        }

        let options = newer.server.process();
        let command = SpawnCommand {
            container: container
                .map(|container| self.prepare_container(newer, &launch, &container))
                .transpose()?,
            environment: self.environment_with(newer, &launch),
            directory: self.directory_with(newer, &launch),
            account: options.refuses_root.then_some(Account::Disguised),
            ..SpawnCommand::new(newer.executable, self.arguments_with(newer, &launch))
        };

        let [of_old, of_new] = versions;
        let [old_in_data, new_in_data] = self.changed_files_in_data(builds, &launch);
        let [old_code, new_code] = builds.code.get(&node.role).cloned().unwrap_or_default();
        let old = process::Build {
            written: self.differing_files(older, newer, &launch),
            written_in_data: old_in_data,
            data: launch.data.clone(),
            ..described(&builds.old, node, usual.container.as_ref(), old_code, [of_old, of_new])
        };
        let new = process::Build {
            written: self.differing_files(newer, older, &launch),
            written_in_data: new_in_data,
            data: launch.data.clone(),
            ..described(&builds.new, node, command.container.as_ref(), new_code, [of_new, of_old])
        };
        Ok(Upgrade { old, new, command, refusals: older.server.process().downgrade_refusals })
    }

    /// The files in the data directory that the two descriptions give different texts, for the old and the new build. The server may
    /// keep its state in such a file, so the place of the checkout alone is no reason to replace it.
    fn changed_files_in_data(&self, builds: &TwoBuilds, launch: &Launch) -> [Vec<(PathBuf, String)>; 2] {
        let files =
            [&self.nodes, &self.newer].map(|nodes| self.command_with(&nodes[&launch.node], launch).files);
        let places = [&builds.old, &builds.new].map(|build| {
            build.target.configuration().folder_of_nodes().unwrap_or("/".as_ref()).display().to_string()
        });

        let parts =
            |age: usize, name: &PathBuf| Some(Vec::from_iter(files[age].get(name)?.split(&places[age])));
        [0, 1].map(|age| {
            let changed = files[age]
                .iter()
                .filter(|(name, _)| builds.are_checkouts && parts(0, name) != parts(1, name));
            changed
                .filter_map(|(name, text)| Some((name.strip_prefix("data").ok()?.to_owned(), text.clone())))
                .collect()
        })
    }

    /// The server may have changed the others, and those in its data directory.
    fn differing_files(
        &self,
        own: &StartedNode,
        other: &StartedNode,
        launch: &Launch,
    ) -> Vec<(PathBuf, String)> {
        let others = self.command_with(other, launch).files;
        let mut files = self.command_with(own, launch).files;
        files.retain(|name, text| {
            name.is_relative() && !name.starts_with("data") && others.get(name) != Some(text)
        });

        let directory = self.paths.node(&launch.node);
        files.into_iter().map(|(name, text)| (directory.join(name), text)).collect()
    }
}

/// The mounts of a node with a new image. It keeps its volumes, whichever that image declares.
///
/// A description of its own also decides the other mounts, and can move a volume to another path.
fn kept_mounts(node: &NodeId, old: Option<&Container>, new: &Container, is_described: bool) -> Vec<Mount> {
    let Some(old) = old else { return new.mounts.clone() };
    if !is_described {
        return old.mounts.clone();
    }

    let lacks = |container: &Container, target: &std::path::Path| {
        container.mounts.iter().all(|mount| mount.target != target)
    };
    let mut moved = old.volumes().into_iter().filter(|(target, _)| lacks(new, target));

    let mut mounts = new.mounts.clone();
    for mount in
        mounts.iter_mut().filter(|mount| mount.source == MountSource::Volume && lacks(old, &mount.target))
    {
        if let Some((_, name)) = moved.next() {
            mount.source = MountSource::OfNode { node: node.0.clone(), path: name.into() };
        }
    }
    mounts.extend(moved.map(|(target, _)| Mount::volume(target.to_owned())));
    mounts
}

fn same_in(build: &Build, node: &Node) -> Node {
    build.node(&node.id).expect("invariant: both builds have an upgraded node")
}

async fn printed(build: &Build, node: &Node) -> String {
    let node = same_in(build, node);
    match node.container() {
        Some(container) => binary::version_of(container),
        None => version::printed(build.part_of(&node), &build.binaries.of_nodes[&node.id])
            .await
            .unwrap_or_default(),
    }
}

/// `versions` are what this build and the other one have printed.
fn described(
    build: &Build,
    node: &Node,
    container: Option<&guardian::Container>,
    code: OwnCode,
    [own, other]: [&str; 2],
) -> process::Build {
    let node = same_in(build, node);
    let words = version_words(own).filter(|word| version_words(other).all(|theirs| theirs != *word));
    let version_words = Vec::from_iter(words.map(str::to_owned));
    let shown = Some(version::shown(own))
        .filter(|shown| *shown != version::shown(other) && shown != RunInfo::UNKNOWN_VERSION);
    let name = version_words.first().map(String::as_str).or(shown.as_deref()).filter(|_| container.is_none());

    // The program of a checkout is often an interpreter that both builds have.
    let path = build.path_of(&node);
    let is_named_by_root = container.is_none() && code.root.is_dir() && !path.starts_with(&code.root);
    let place = if is_named_by_root { &code.root } else { &path };

    process::Build {
        name: name.map_or_else(|| place.display().to_string(), str::to_owned),
        path: container.map_or(code.root, guardian::Container::label),
        proofs: Arc::new(code.proofs),
        started: code.started,
        is_evident: !code.needs_proof,
        stop: signal(node.process().stop_signal),
        version_words,
        ..process::Build::default()
    }
}
