//! The process of a node, as a description has it.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use history::{NodeId, RunPaths};
use internal::cluster::RUN_IN_CONTAINER;

use super::System;
use super::joins::Workdir;
use super::roles::BuiltIn;
use super::template::Values;
use crate::{
    Configuration, Container, Executable, FilePattern, Launch, NODE_LIMIT, NodeCommand, ProcessOptions,
    Server, Start,
};

impl Server for System {
    fn executable(&self) -> Executable {
        let loaded = self.own_container().map(|container| container.name.clone());
        if let Some(image) = loaded.or_else(|| self.image_names().next()) {
            return Executable::Image(image);
        }

        let program = match (self.built_in(), self.server()) {
            (Some(built_in), None) => return built_in.executable(),
            (Some(_), server) => server,
            (None, _) => self.command_words().into_iter().next(),
        };
        match program {
            Some(program) => Executable::Named { program: self.located(&program), place: self.place.clone() },
            None => Executable::Running(self.path.clone()),
        }
    }

    fn container(&self) -> Option<&Arc<Container>> {
        self.own_container()
    }

    fn process(&self) -> ProcessOptions {
        let built_in = self.built_in().map(Server::process);
        let of_image = self.own_container().and_then(|container| container.stop_signal);
        ProcessOptions {
            start: built_in.map_or(Start::ByPath, |options| options.start),
            stop_signal: self.description.stop_signal.or(of_image).unwrap_or_default(),
            stack_signal: self.description.stack_signal.or(built_in.and_then(|options| options.stack_signal)),
            restart: self.description.restart,
            refuses_root: self.description.refuses_root,
            needs_short_path: true,
            starts_in_data: self.description.workdir == Some(Workdir::Data),
            downgrade_refusals: built_in.unwrap_or_default().downgrade_refusals,
            version_variables: built_in.and_then(|options| options.version_variables),
        }
    }

    fn command(&self, launch: &Launch) -> NodeCommand {
        let values = self.of_node(launch);
        let words = self.description.command_of(launch);
        let args = match self.description.describes_container() {
            true => values.words(&words),
            false => self.words(&words, &values).into_iter().skip(1).collect(),
        };

        let env =
            self.description.env.iter().map(|(name, value)| (name.clone(), values.fill(value.get_ref())));
        let env = self.search_path().filter(|_| self.own_container().is_none()).into_iter().chain(env);
        let files = self.files.iter().map(|(path, template)| (path.clone(), values.fill(template)));
        let directory = (self.description.workdir == Some(Workdir::Here)).then(|| self.here.clone());
        let command = NodeCommand { args, env: env.collect(), files: files.collect(), directory };

        match self.description.role.built_in {
            Some(built_in) => built_in.command(launch, command),
            None => command,
        }
    }

    fn initialization(&self, launch: &Launch) -> Option<Vec<String>> {
        Some(self.command_line(&self.description.init, &self.of_node(launch)))
            .filter(|words| !words.is_empty())
    }

    fn preparation(&self, launch: &Launch) -> Option<Vec<String>> {
        Some(self.command_line(&self.description.role.preparation, &self.of_node(launch)))
            .filter(|words| !words.is_empty())
    }

    fn forbidden_log(&self) -> Vec<&str> {
        let built_in = self.built_in().map(Server::forbidden_log).unwrap_or_default();
        self.description.forbidden_log.iter().map(String::as_str).chain(built_in).collect()
    }

    fn allowed_log(&self) -> Vec<&str> {
        self.description.allowed_log.iter().map(String::as_str).collect()
    }

    fn scratch(&self) -> Vec<FilePattern> {
        let data = self.stored_data("data".as_ref());
        self.description.scratch.iter().map(|pattern| pattern.with_data(&data)).collect()
    }

    fn log_patterns(&self) -> Vec<String> {
        self.description.logs.iter().map(|pattern| Values::default().fill(pattern.get_ref())).collect()
    }

    fn own_logs(&self, node: &NodeId, directory: &Path, data: &Path) -> Vec<(String, PathBuf)> {
        let first_volume = self.stored_data(data);
        let mut values =
            self.common().of(node).with("dir", directory.display()).with("data", first_volume.display());
        values.texts.values_mut().for_each(|value| *value = glob::Pattern::escape(value));

        // `{dir}/data/` is another name of `{data}/`.
        let below_directory = format!("{}/data/", values.texts["dir"]);
        let [directory, data] = [directory, data].map(|path| glob::Pattern::escape(&path.to_string_lossy()));
        let stored = format!("{data}/");

        let mut logs = Vec::new();
        for (pattern, template) in self.log_patterns().into_iter().zip(&self.description.logs) {
            let mut filled = values.fill(template.get_ref()).replacen(&below_directory, &stored, 1);
            if let Some(container) = self.own_container().filter(|_| pattern.starts_with('/')) {
                let in_volume = container.stored_path(filled.as_ref(), data.as_ref());
                let path =
                    in_volume.unwrap_or_else(|| Container::log_path(filled.as_ref(), directory.as_ref()));
                filled = path.display().to_string();
            }

            let paths = glob::glob(&filled).into_iter().flatten().flatten();
            logs.extend(paths.filter(|path| path.is_file()).map(|path| (pattern.clone(), path)));
        }
        logs
    }
}

impl System {
    fn of_node(&self, launch: &Launch) -> Values {
        let directory = launch.data.parent().unwrap_or(&launch.data);
        let volumes = self.own_container().map(|container| container.volumes()).unwrap_or_default();
        let data = volumes.first().map_or(&*launch.data, |(path, _)| path);

        let mut values = self
            .common()
            .of(&launch.node)
            .with_first(launch)
            .with("ip", launch.client_listen.ip())
            .with("advertised", launch.peers[&launch.node].ip())
            .with("data", data.display())
            .with("dir", directory.display())
            .with("state", launch.state.display());
        let peers = &self.description.peers;
        let run = Some(&*launch.run);
        let one = |(node, address): (&NodeId, &SocketAddr)| {
            self.of_peer(node, *address, run).fill(peers.each.get_ref())
        };
        for (name, left_out) in [("peers", None), ("others", Some(&launch.node))] {
            let nodes = launch.members().filter(|(node, _)| Some(*node) != left_out).map(one).collect();
            values = values.with_list(name, nodes, &peers.join);
        }
        self.with_references_in(values.with("peers.count", launch.peers.len()), &launch.cluster, run)
    }

    /// The values of one entry in a list of nodes. `run` is the directory of the run, if there is one yet.
    pub(super) fn of_peer(&self, node: &NodeId, address: SocketAddr, run: Option<&Path>) -> Values {
        let values = self.common().of_other("peer", node, address.ip());

        let in_image = self.started().data_in_images.get(node).cloned();
        match in_image.or_else(|| Some(data_directory(run?, node))) {
            Some(data) => values.with("peer.data", data.display()),
            None => values,
        }
    }

    /// As the nodes without an image see it.
    pub(super) fn run_directory(&self) -> Option<&Path> {
        self.state.as_deref()?.parent()
    }

    /// `{data}` of all nodes that this role can have, if it runs from images.
    pub(super) fn data_of_containers(&self) -> impl Iterator<Item = (NodeId, PathBuf)> {
        (0..NODE_LIMIT).filter_map(|position| {
            let node = self.description.role.node(position);
            let volumes = self.containers.get(position).or(self.own_container())?.volumes();

            let usual = data_directory(RUN_IN_CONTAINER.as_ref(), &node);
            Some((node, volumes.first().map_or(usual, |(path, _)| path.into())))
        })
    }

    /// The built-in server that `from` names.
    fn built_in(&self) -> Option<&'static dyn Server> {
        self.description.role.built_in.map(BuiltIn::server)
    }
}

fn data_directory(run: &Path, node: &NodeId) -> PathBuf {
    RunPaths::new(run).node(node).join("data")
}
