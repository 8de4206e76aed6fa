//! The files of the nodes that run from images: their layers, volumes and copies.
//!
//! Only volumes and named logs are in the run directory. All else may hold secrets or be large, and is in a private folder
//! that is removed with the cluster.

mod changes;
mod copies;
mod folder;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;
use history::{NodeId, RunPaths};
use images::{Image, MountSource};
use machine::disk::tree;
use machine::doctor::Root;
use machine::guardian::{self, ContainerMount};
use parking_lot::Mutex;
use targets::Container;

use self::changes::Watched;
pub(super) use self::changes::is_of_command;
use self::copies::Copies;
use self::folder::PrivateFolder;
use super::host_names::HostNames;
use super::{COMMAND_TOOLS, assertions};
use crate::files;

/// Without a server that answers, a lookup of an unknown name fails at once.
const RESOLVER: &str = "nameserver 127.0.0.1\n";

pub(super) struct Containers {
    private: PrivateFolder,
    copies: Mutex<Copies>,
    root: Root,
    paths: RunPaths,
    /// Each node has one, and another for an upgrade.
    prepared: Mutex<BTreeMap<NodeId, Vec<Prepared>>>,
}

struct Prepared {
    image: Image,
    layer: PathBuf,
    /// The folders outside its volumes that it can write to.
    watched: Vec<Watched>,
}

impl Containers {
    pub(super) fn new(paths: &RunPaths, root: Root) -> anyhow::Result<Self> {
        let private = PrivateFolder::create()?;

        let paths = RunPaths::new(std::path::absolute(&paths.dir)?);
        let store = paths.dir.parent().unwrap_or(&paths.dir);
        let copies = Mutex::new(Copies::new(private.path().join("copies"), &[store, private.path()]));
        Ok(Self { private, copies, root, paths, prepared: Mutex::default() })
    }

    /// Creates all files of a container but its volumes. `given` are those of the key `files`.
    pub(super) fn prepare(
        &self,
        node: &NodeId,
        container: &Container,
        names: &HostNames,
        given: &BTreeMap<PathBuf, String>,
        starts_in_data: bool,
    ) -> anyhow::Result<guardian::Container> {
        let mut prepared = self.prepared.lock();
        let of_node = prepared.entry(node.clone()).or_default();
        let hostname = names.hostname(node);
        let own_directory = self.seen().node(node);
        let usual_directory = if starts_in_data { own_directory.join("data") } else { own_directory };

        let mut environment = BTreeMap::from([("HOSTNAME".to_owned(), hostname.clone())]);
        environment.extend(container.environment.clone());
        let mut started = guardian::Container {
            image: (self.root == Root::Overlay).then(|| container.image.root.clone()),
            folder: self.private.path().join(format!("{node}.{}", of_node.len())),
            mounts: Vec::new(),
            hostname,
            domainname: container.service.domainname.clone(),
            hosts: names.file(node),
            has_input: container.service.has_input,
            account: (container.account.uid, container.account.gid),
            entrypoint: container.entrypoint.clone(),
            environment: environment.into_iter().collect(),
            directory: container.directory.clone().unwrap_or(usual_directory),
            run: self.paths.dir.clone(),
        };

        files::write(&started.label(), &format!("{}\n", container.image.id))?;
        let layer = started.layer();
        renew_layer(&layer, &container.image, self.root)
            .with_context(|| format!("cannot create {}", layer.display()))?;

        let mut watched = vec![Watched::new(&layer, "/".as_ref())];
        started.mounts = self.usual_mounts(node, &started)?;
        started.mounts.extend(self.own_mounts(node, container, &mut watched)?);
        for (number, (target, text)) in given.iter().filter(|(path, _)| path.is_absolute()).enumerate() {
            let file = started.folder.join(format!("file-{number}"));
            copies::write_script_or_text(&file, text)?;
            started.mounts.push(mount(file, target));
        }

        let has_assertions = self.paths.dir.join(assertions::FOLDER).is_dir();
        if has_assertions && container.resolve(assertions::LIBRARY_PATH.as_ref()).is_some() {
            let library = started.folder.join("libvoidstar.so");
            std::fs::write(&library, assertions::LIBRARY)
                .with_context(|| format!("cannot write {}", library.display()))?;
            started.mounts.push(mount(library, assertions::LIBRARY_PATH));
        }

        of_node.push(Prepared { image: container.image.clone(), layer, watched });
        Ok(started)
    }

    /// The folder with the volumes that several services share.
    pub(super) fn shared_volumes(&self) -> PathBuf {
        self.private.path().join("shared")
    }

    /// The run as containers see it.
    pub(super) fn seen(&self) -> RunPaths {
        RunPaths::new(guardian::Container::RUN)
    }

    /// Those that every container has. It gets no other node's directory, because it would keep that node's disk mounted.
    fn usual_mounts(
        &self,
        node: &NodeId,
        started: &guardian::Container,
    ) -> anyhow::Result<Vec<ContainerMount>> {
        let resolver = started.folder.join("resolv.conf");
        files::write(&resolver, RESOLVER)?;
        let mut mounts = vec![mount(resolver, "/etc/resolv.conf")];

        let of_commands =
            [files::STATE_FOLDER, COMMAND_TOOLS, assertions::FOLDER].map(|name| self.paths.dir.join(name));
        for folder in of_commands.into_iter().filter(|folder| folder.is_dir()).chain([self.paths.node(node)])
        {
            mounts.push(mount(folder.clone(), started.inner_path(&folder)));
        }
        Ok(mounts)
    }

    fn own_mounts(
        &self,
        node: &NodeId,
        container: &Container,
        watched: &mut Vec<Watched>,
    ) -> anyhow::Result<Vec<ContainerMount>> {
        let directory = self.paths.node(node);
        let mut volumes = container.volumes().into_iter().map(|(_, name)| directory.join("data").join(name));
        let mut mounts = Vec::new();

        for inner in &container.log_folders {
            let logs = Container::log_path(inner, &directory);
            fill(&logs, &container.image, inner)
                .with_context(|| format!("cannot create {}", logs.display()))?;
            mounts.push(mount(logs, inner));
        }

        for images::Mount { target, source, is_read_only } in &container.mounts {
            let is_watched =
                !is_read_only && matches!(source, MountSource::Shared(_) | MountSource::Copy { .. });
            let mut owner = None;
            let source = match source {
                MountSource::Volume => volumes.next(),
                MountSource::OfNode { node, path } => {
                    Some(self.paths.node(owner.insert(NodeId(node.clone()))).join("data").join(path))
                }
                MountSource::Memory => None,
                MountSource::Shared(name) => {
                    let shared = self.shared_volumes().join(name.replace('/', "%"));
                    fill(&shared, &container.image, target)
                        .with_context(|| format!("cannot create the volume {name}"))?;
                    Some(shared)
                }
                MountSource::Copy { path } => Some(self.copies.lock().of(path)?),
            };
            watched.extend(source.iter().filter(|_| is_watched).map(|source| Watched::new(source, target)));

            let owner = owner.filter(|owner| owner != node);
            mounts.push(ContainerMount {
                source,
                target: target.clone(),
                is_read_only: *is_read_only,
                owner,
            });
        }
        Ok(mounts)
    }

    /// Returns what undoes all changes in the layers of a node that has no process.
    pub(super) fn renewal(&self, node: &NodeId) -> impl FnOnce() -> io::Result<()> + Send + use<> {
        let prepared = self.prepared.lock();
        let of_node = prepared.get(node).into_iter().flatten();
        let layers = Vec::from_iter(of_node.map(|one| (one.layer.clone(), one.image.clone())));

        let root = self.root;
        move || layers.iter().try_for_each(|(layer, image)| renew_layer(layer, image, root))
    }

    /// Notes the files that the containers have written so far. An entrypoint writes the same ones again at each start.
    pub(super) fn remember_files(&self) {
        let mut prepared = self.prepared.lock();
        prepared.values_mut().flatten().flat_map(|one| &mut one.watched).for_each(Watched::remember);
    }

    /// The files outside its volumes that a node has changed since then: their paths in the container, and on this machine.
    pub(super) fn changed_files(&self, node: &NodeId) -> Vec<(PathBuf, PathBuf)> {
        let prepared = self.prepared.lock();

        // The container of an upgrade had not started then, so all of its files would be new.
        let first = prepared.get(node).and_then(|all| all.first());
        first.into_iter().flat_map(|one| &one.watched).flat_map(Watched::changes).collect()
    }
}

fn mount(source: PathBuf, target: impl Into<PathBuf>) -> ContainerMount {
    ContainerMount { source: Some(source), target: target.into(), ..ContainerMount::default() }
}

fn renew_layer(layer: &Path, image: &Image, root: Root) -> io::Result<()> {
    tree::remove(layer)?;
    match root {
        Root::Overlay => std::fs::create_dir_all(layer),
        Root::Copy => tree::copy(&image.root, layer),
    }
}

/// Gives the volumes of a container in a data directory what the image has at their paths.
pub(super) fn fill_volumes(container: &Arc<Container>, data: &Path) -> io::Result<()> {
    container
        .volumes()
        .into_iter()
        .try_for_each(|(target, name)| fill(&data.join(name), &container.image, target))
}

/// Creates a folder with the contents of one in an image, unless it exists.
fn fill(folder: &Path, image: &Image, inner: &Path) -> io::Result<()> {
    match image.resolve(inner).filter(|original| original.is_dir() && !folder.exists()) {
        Some(original) => tree::copy(&original, folder),
        None => std::fs::create_dir_all(folder),
    }
}
