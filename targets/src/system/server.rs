//! The process of a node, as a description has it.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use history::NodeId;

use super::System;
use super::joins::Workdir;
use super::roles::BuiltIn;
use super::template::Values;
use crate::{Configuration, Executable, Launch, NodeCommand, ProcessOptions, Server, Start};

impl Server for System {
    fn executable(&self) -> Executable {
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

    fn process(&self) -> ProcessOptions {
        let built_in = self.built_in().map(Server::process);
        ProcessOptions {
            start: built_in.map_or(Start::ByPath, |options| options.start),
            stop_signal: self.description.stop_signal,
            stack_signal: self.description.stack_signal.or(built_in.and_then(|options| options.stack_signal)),
            restart: self.description.restart,
            refuses_root: self.description.refuses_root,
            needs_short_path: true,
            starts_in_data: self.description.workdir == Workdir::Data,
            downgrade_refusals: built_in.unwrap_or_default().downgrade_refusals,
        }
    }

    fn command(&self, launch: &Launch) -> NodeCommand {
        let values = self.of_node(launch);
        let args = self.words(&self.description.command_of(launch), &values).into_iter().skip(1);
        let env =
            self.description.env.iter().map(|(name, value)| (name.clone(), values.fill(value.get_ref())));
        let env = self.search_path().into_iter().chain(env);
        let files = self.files.iter().map(|(path, template)| (path.clone(), values.fill(template)));
        let command = NodeCommand { args: args.collect(), env: env.collect(), files: files.collect() };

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

    fn log_patterns(&self) -> Vec<String> {
        self.description.logs.iter().map(|pattern| Values::default().fill(pattern.get_ref())).collect()
    }

    fn own_logs(&self, node: &NodeId, directory: &Path, data: &Path) -> Vec<(String, PathBuf)> {
        let mut values = self.common().of(node).with("dir", directory.display()).with("data", data.display());
        values.texts.values_mut().for_each(|value| *value = glob::Pattern::escape(value));

        // `{dir}/data/` is another name of `{data}/`.
        let below_directory = format!("{}/data/", values.texts["dir"]);
        let stored = format!("{}/", values.texts["data"]);

        let mut logs = Vec::new();
        for (pattern, template) in self.log_patterns().into_iter().zip(&self.description.logs) {
            let filled = values.fill(template.get_ref()).replacen(&below_directory, &stored, 1);
            let paths = glob::glob(&filled).into_iter().flatten().flatten();
            logs.extend(paths.filter(|path| path.is_file()).map(|path| (pattern.clone(), path)));
        }
        logs
    }
}

impl System {
    fn of_node(&self, launch: &Launch) -> Values {
        let directory = launch.data.parent().unwrap_or(&launch.data);
        let mut values = self
            .common()
            .of(&launch.node)
            .with_first(launch)
            .with("ip", launch.client_listen.ip())
            .with("advertised", launch.peers[&launch.node].ip())
            .with("data", launch.data.display())
            .with("dir", directory.display());
        let peers = &self.description.peers;
        let one =
            |(node, address): (&NodeId, &SocketAddr)| self.of_peer(node, *address).fill(peers.each.get_ref());
        for (name, left_out) in [("peers", None), ("others", Some(&launch.node))] {
            let nodes = launch.members().filter(|(node, _)| Some(*node) != left_out).map(one).collect();
            values = values.with_list(name, nodes, &peers.join);
        }
        self.with_references(values.with("peers.count", launch.peers.len()), &launch.cluster)
    }

    /// The values of one entry in a list of nodes.
    pub(super) fn of_peer(&self, node: &NodeId, address: SocketAddr) -> Values {
        self.common().of_other("peer", node, address.ip())
    }

    /// The built-in server that `from` names.
    fn built_in(&self) -> Option<&'static dyn Server> {
        self.description.role.built_in.map(BuiltIn::server)
    }
}
