//! How a command is started: its arguments, its environment, and the addresses by which it reaches the nodes.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;
use history::{NodeId, RunPaths};
use internal::lists::distinct;
use nemesis::guardian::SpawnCommand;
use nemesis::procfs::NODE_VARIABLE;
use regex_lite::{Captures, Regex};
use targets::search::located;
use targets::{Node, Start, Target};
use workloads::commands::{Commands, Source};

use super::choice::Command;
use crate::files;
use crate::plan::Plan;
use crate::run::cluster::RunCluster;
use crate::run::cluster::launcher::{Program, RUN_VARIABLE, SHELL};
use crate::shell::quoted;

/// The folder of a run in which commands keep their state.
const STATE: &str = "state";
/// The variables of tools that the advice names.
const KNOWN_VARIABLES: [&str; 3] = ["PGHOST", "DATABASE_URL", "ETCDCTL_ENDPOINTS"];

pub(super) struct Launch {
    commands: Commands,
    target: Arc<dyn Target>,
    cluster: Arc<RunCluster>,
    /// The nodes in which commands run; empty if they run beside them.
    pub(super) inside: Vec<NodeId>,
    /// Those of them whose `workdir` is their data directory, which then is that of the commands too.
    start_in_data: Vec<NodeId>,
    /// The nodes whose addresses they get.
    serving: Vec<NodeId>,
    /// The environment of this process, without what each execution gets anew.
    inherited: BTreeMap<String, String>,
    paths: RunPaths,
    /// A placeholder in a line for the shell, or a variable of the shell that looks like one.
    placeholder: Regex,
}

impl Launch {
    pub(super) fn new(plan: &Plan, commands: &Commands, cluster: &Arc<RunCluster>) -> anyhow::Result<Self> {
        let paths = RunPaths::new(std::path::absolute(&cluster.paths.dir)?);
        files::create_folder(&paths.dir.join(STATE))?;

        let role = commands.inside.as_deref().and_then(|role| cluster.roles.named(role));
        let inside = role.map(|role| role.nodes.clone()).unwrap_or_default();
        let starts_in_data = |node: &&Node| inside.contains(&node.id) && node.process().starts_in_data;

        let text = |(name, value): (std::ffi::OsString, std::ffi::OsString)| {
            Some((name.into_string().ok()?, value.into_string().ok()?))
        };
        let mut inherited = BTreeMap::from_iter(std::env::vars_os().filter_map(text));
        inherited.remove(NODE_VARIABLE);

        // A kill would lose what Python has buffered, and its output would not be in order with its errors.
        inherited.insert("PYTHONUNBUFFERED".to_owned(), "1".to_owned());
        inherited.insert(RUN_VARIABLE.to_owned(), shown(&paths.dir));

        Ok(Self {
            commands: commands.clone(),
            target: plan.target.shared(),
            cluster: cluster.clone(),
            start_in_data: plan.nodes.iter().filter(starts_in_data).map(|node| node.id.clone()).collect(),
            inside,
            serving: plan.client_nodes(),
            inherited,
            paths,
            placeholder: Regex::new(r"\$?\{(\w+)\}").expect("invariant: it is valid"),
        })
    }

    /// The nodes that an execution can be for, beginning with the one that its seed prefers.
    pub(super) fn nodes(&self, seed: u64) -> Vec<NodeId> {
        let mut nodes = if self.inside.is_empty() { self.serving.clone() } else { self.inside.clone() };
        let first = (seed % nodes.len() as u64) as usize;
        nodes.rotate_left(first);
        nodes
    }

    /// What the guardian starts for an execution. `node` is the one that it runs in, or else the one for `{ip}`.
    pub(super) async fn spawn_command(
        &self,
        command: &Command,
        node: &NodeId,
        seed: u64,
    ) -> anyhow::Result<SpawnCommand> {
        let reached = self.cluster.addresses_for_commands(self.inside.contains(node).then_some(node));
        let placeholders = self.placeholders(node, seed, &reached);

        let words = self.words(command, &placeholders, &reached);
        let name = &words[0];
        let path = if name.contains('/') { shown(&self.commands.folder.join(name)) } else { name.clone() };
        let path = located(&path).with_context(|| format!("there is no executable program {name}"))?;
        let program = Program::of(Start::ByPath, &path.components().collect::<PathBuf>());
        let executable = self.cluster.processes.open(&program.executable).await?;

        let mut environment = self.inherited.clone();
        for (name, value) in self.target.tool_variables(&self.of_tools(reached)) {
            if value.is_empty() {
                environment.remove(&name)
            } else {
                environment.insert(name, value)
            };
        }
        let is_variable = |name: &str| ["addresses", "seed", "state", "data"].contains(&name);
        let own = placeholders.into_iter().filter(|(name, _)| is_variable(name));
        environment.extend(own.map(|(name, value)| (format!("SHAKEDOWN_{}", name.to_uppercase()), value)));

        let directory = match self.start_in_data.contains(node) {
            true => self.paths.node(node).join("data"),
            false => self.commands.folder.clone(),
        };
        environment.insert("PWD".to_owned(), shown(&directory));

        Ok(SpawnCommand {
            environment: environment.into_iter().collect(),
            directory,
            ..SpawnCommand::new(executable, [&program.words, &words[1..]].concat())
        })
    }

    /// Leaves out the nodes that `--clients` excludes. The variables of a role do not depend on it.
    fn of_tools(&self, mut reached: BTreeMap<NodeId, SocketAddr>) -> BTreeMap<NodeId, SocketAddr> {
        if self.target.parts().is_empty() {
            reached.retain(|node, _| self.serving.contains(node));
        }
        reached
    }

    fn placeholders(
        &self,
        node: &NodeId,
        seed: u64,
        reached: &BTreeMap<NodeId, SocketAddr>,
    ) -> Vec<(&'static str, String)> {
        let addresses = Vec::from_iter(self.serving.iter().map(|node| reached[node].to_string()));
        let role = self.cluster.roles.of(node).expect("invariant: every node has a role");
        let index0 = role.nodes.iter().position(|other| other == node).unwrap_or_default();

        let mut placeholders = vec![
            ("addresses", addresses.join(",")),
            ("ip", reached[node].ip().to_string()),
            ("host", reached[node].ip().to_string()),
            ("port", reached[node].port().to_string()),
            ("name", node.to_string()),
            ("index", (index0 + 1).to_string()),
            ("index0", index0.to_string()),
            ("seed", seed.to_string()),
            ("state", shown(&self.paths.dir.join(STATE))),
        ];
        if self.inside.contains(node) {
            let directory = self.paths.node(node);
            placeholders.extend([("data", shown(&directory.join("data"))), ("dir", shown(&directory))]);
        }
        placeholders
    }

    fn words(
        &self,
        command: &Command,
        placeholders: &[(&str, String)],
        reached: &BTreeMap<NodeId, SocketAddr>,
    ) -> Vec<String> {
        match &self.commands.source {
            Source::Shell(line) => vec![SHELL.to_owned(), "-c".to_owned(), self.filled(line, placeholders)],
            Source::Keys(_) => self.target.configuration().step_words(
                (&self.commands.name, command.step),
                placeholders,
                reached,
            ),
            Source::Template { folder, .. } => vec![shown(&folder.join(&command.name))],
        }
    }

    /// A line for the shell with the values of its placeholders. All other braces belong to the shell.
    fn filled(&self, line: &str, placeholders: &[(&str, String)]) -> String {
        let value = |found: &Captures<'_>| {
            let known = placeholders.iter().find(|(name, _)| *name == &found[1]);
            match known.filter(|_| !found[0].starts_with('$')) {
                Some(("state", path)) => quoted(path),
                Some((_, value)) => value.clone(),
                None => found[0].to_owned(),
            }
        };
        self.placeholder.replace_all(line, value).into_owned()
    }

    /// What to do about commands that reach no node.
    pub(super) fn advice(&self) -> String {
        let of_tools = self.target.tool_variables(&self.cluster.addresses_for_commands(None));
        let of_tools =
            of_tools.iter().map(|(name, _)| name.as_str()).filter(|name| KNOWN_VARIABLES.contains(name));
        let variables = distinct(["SHAKEDOWN_ADDRESSES"].into_iter().chain(of_tools)).join(" or ");
        format!(
            "The test may be talking to some other database; let it connect to the address in {variables}"
        )
    }
}

fn shown(path: &Path) -> String {
    path.display().to_string()
}
