//! How a command is started: its arguments, its environment, and the addresses by which it reaches the nodes.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, bail};
use history::{NodeId, RunPaths};
use internal::lists::distinct;
use internal::shell::quoted;
use machine::guardian::{self, OpenExecutable, SpawnCommand};
use machine::procfs::NODE_VARIABLE;
use regex_lite::{Captures, Regex};
use targets::search::located;
use targets::{Container, Node, Start, Target};
use workloads::commands::{Commands, Source};

use super::choice::Command;
use super::script::{self, Starter};
use crate::cluster::launcher::{Program, RUN_VARIABLE, SHELL};
use crate::cluster::{RunCluster, stop_faults};
use crate::plan::Plan;

/// The variables of tools that the advice names.
const KNOWN_VARIABLES: [&str; 4] = ["PGHOST", "DATABASE_URL", "REDIS_URL", "ETCDCTL_ENDPOINTS"];

pub(super) struct Launch {
    commands: Commands,
    target: Arc<dyn Target>,
    cluster: Arc<RunCluster>,
    /// The nodes in which commands run; empty if they run beside them.
    pub(super) inside: Vec<NodeId>,
    containers: BTreeMap<NodeId, Arc<Container>>,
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

        let role = commands.inside.as_deref().and_then(|role| cluster.roles.named(role));
        let mut inside = role.map(|role| role.nodes.clone()).unwrap_or_default();
        let containers =
            plan.nodes.iter().filter_map(|node| Some((node.id.clone(), node.container()?.clone())));
        let containers = BTreeMap::from_iter(containers);

        if let Source::Template { folder, names } = &commands.source
            && commands.is_in_images
        {
            if role.is_none() {
                inside = plan.node_ids();
            }
            let holds = |node: &NodeId, name: &String| has_file(containers.get(node), &folder.join(name));
            if let Some(name) = names.iter().find(|name| !inside.iter().any(|node| holds(node, name))) {
                bail!("no node in which commands run has {}", folder.join(name).display());
            }
            inside.retain(|node| names.iter().any(|name| holds(node, name)));
        }

        let starts_in_data = |node: &&Node| inside.contains(&node.id) && node.process().starts_in_data;

        let text = |(name, value): (std::ffi::OsString, std::ffi::OsString)| {
            Some((name.into_string().ok()?, value.into_string().ok()?))
        };
        let mut inherited = BTreeMap::from_iter(std::env::vars_os().filter_map(text));
        inherited.remove(NODE_VARIABLE);

        // A kill would lose what Python has buffered, and its output would not be in order with its errors.
        inherited.insert("PYTHONUNBUFFERED".to_owned(), "1".to_owned());
        inherited.insert(RUN_VARIABLE.to_owned(), shown(&paths.dir));
        inherited.insert(stop_faults::VARIABLE.to_owned(), shown(&stop_faults::program(&paths)));

        Ok(Self {
            commands: commands.clone(),
            target: plan.target.shared(),
            cluster: cluster.clone(),
            start_in_data: plan.nodes.iter().filter(starts_in_data).map(|node| node.id.clone()).collect(),
            inside,
            containers,
            serving: plan.client_nodes(),
            inherited,
            paths,
            placeholder: Regex::new(r"\$?\{(\w+)\}").expect("invariant: it is valid"),
        })
    }

    /// The nodes that an execution can be for, beginning with the one that its seed prefers.
    pub(super) fn nodes(&self, command: &Command, seed: u64) -> Vec<NodeId> {
        let mut nodes = if self.inside.is_empty() { self.serving.clone() } else { self.inside.clone() };
        if let Source::Template { folder, .. } = &self.commands.source
            && self.commands.is_in_images
        {
            nodes.retain(|node| has_file(self.containers.get(node), &folder.join(&command.name)));

            // A server may have the same image as the service for the commands, but not its variables and volumes.
            let is_for_commands = |node: &NodeId| self.cluster.role_of(node).is_spared;
            if nodes.iter().any(is_for_commands) {
                nodes.retain(is_for_commands);
            }
        }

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
        if self.container_of(node).is_some() {
            let variables = self.variables(placeholders, reached).into_iter();
            let is_wanted =
                |(name, value): &(String, String)| name.starts_with("SHAKEDOWN_") && !value.is_empty();

            // The variables of tools would replace those that the service was given for its own use.
            let mut environment = Vec::from_iter(variables.filter(is_wanted));
            let program = stop_faults::program(&RunPaths::new(guardian::Container::RUN));
            environment.push((stop_faults::VARIABLE.to_owned(), shown(&program)));
            return Ok(SpawnCommand { environment, ..SpawnCommand::new(OpenExecutable::default(), words) });
        }

        let name = &words[0];
        let path = if name.contains('/') { shown(&self.commands.folder.join(name)) } else { name.clone() };
        let path = located(&path).with_context(|| format!("there is no executable program {name}"))?;
        let program = Program::of(Start::ByPath, &path.components().collect::<PathBuf>());
        let executable = self.cluster.processes.open(&program.executable).await?;

        let mut environment = self.inherited.clone();
        bypass_proxies(&mut environment, &self.cluster.names_for_commands(&reached));
        for (name, value) in self.variables(placeholders, reached) {
            if value.is_empty() {
                environment.remove(&name)
            } else {
                environment.insert(name, value)
            };
        }

        let directory = self.directory(node);
        environment.insert("PWD".to_owned(), shown(&directory));

        Ok(SpawnCommand {
            environment: environment.into_iter().collect(),
            directory,
            ..SpawnCommand::new(executable, [&program.words, &words[1..]].concat())
        })
    }

    fn directory(&self, node: &NodeId) -> PathBuf {
        match self.start_in_data.contains(node) {
            true => self.paths.node(node).join("data"),
            false => self.commands.folder.clone(),
        }
    }

    /// Where an execution writes its JUnit results, as this process sees that.
    pub(super) fn junit_path(&self, node: &NodeId, seed: u64) -> Option<PathBuf> {
        let named = self.commands.junit.clone()?;
        let placeholders = self.placeholders(node, seed, &self.cluster.addresses_for_commands(None));
        let path = placeholders
            .iter()
            .fold(named, |path, (name, value)| path.replace(&format!("{{{name}}}"), value));
        let Some(container) = self.container_of(node) else { return Some(self.directory(node).join(path)) };

        // Of a container, only the folders of the run and the volumes can be seen from outside.
        let inner = container.directory.clone().unwrap_or_else(|| "/".into()).join(&path);
        let data = self.paths.node(node).join("data");
        let volumes = container.volumes().into_iter().rev().map(|(target, name)| (target, data.join(name)));
        let mut visible =
            [(Path::new(guardian::Container::RUN), self.paths.dir.clone())].into_iter().chain(volumes);
        let outer = visible.find_map(|(target, outer)| Some(outer.join(inner.strip_prefix(target).ok()?)));
        Some(outer.unwrap_or_else(|| self.commands.folder.join(path)))
    }

    /// A clause for JUnit results that are missing.
    pub(super) fn junit_advice(&self) -> &'static str {
        if self.has_containers() { "; in a container, write them below {state}" } else { "" }
    }

    pub(super) fn has_containers(&self) -> bool {
        self.inside.iter().any(|node| self.containers.contains_key(node))
    }

    /// The arguments of a command for some seed.
    pub(super) fn example(&self, command: &Command) -> Vec<String> {
        let reached = self.cluster.addresses_for_commands(None);
        self.words(command, &self.placeholders(&self.nodes(command, 0)[0], 0, &reached), &reached)
    }

    /// The words of a command, also those in a line for the shell.
    pub(super) fn typed_words(&self, command: &Command) -> Vec<String> {
        self.example(command).iter().flat_map(|word| word.split_whitespace()).map(str::to_owned).collect()
    }

    /// Fails if a command is a script that cannot start.
    pub(super) fn check_script(&self, command: &Command) -> anyhow::Result<()> {
        let node = &self.nodes(command, 0)[0];
        let container = self.container_of(node);
        let words = self.example(command);

        let mut words = Vec::from_iter(words.iter().map(String::as_str));
        let mut starter = if container.is_some() { Starter::Kernel } else { Starter::Harness };
        if let [shell, "-c", line, ..] = words[..]
            && script::is_shell(shell)
        {
            words = line.split_whitespace().collect();
            starter = Starter::Shell;
        }
        let (name, starter) = match words[..] {
            [shell, name, ..] if script::is_shell(shell) => (name, Starter::Named),
            [name, ..] if name.contains('/') => (name, starter),
            _ => return Ok(()),
        };

        let find = |path: &Path| match container {
            Some(container) => container.resolve(&container.directory.clone().unwrap_or_default().join(path)),
            None => Some(self.commands.folder.join(path)).filter(|path| path.exists()),
        };

        // An entrypoint may have installed the interpreter outside the image.
        let exists = |path: &Path| container.is_some() || path.exists();
        match find(name.as_ref()).and_then(|file| script::obstacle(&file, starter, &exists)) {
            Some(obstacle) => bail!("the script {name} cannot start: {obstacle}"),
            None => Ok(()),
        }
    }

    /// The container in which a command for a node runs.
    fn container_of(&self, node: &NodeId) -> Option<&Container> {
        self.containers.get(node).filter(|_| self.inside.contains(node)).map(|container| &**container)
    }

    /// The variables of an execution. An empty one is to be removed.
    fn variables(
        &self,
        placeholders: Vec<(&str, String)>,
        reached: BTreeMap<NodeId, SocketAddr>,
    ) -> Vec<(String, String)> {
        let is_variable = |name: &str| ["addresses", "seed", "state", "data"].contains(&name);
        let own = placeholders.into_iter().filter(|(name, _)| is_variable(name));

        let mut variables = self.target.tool_variables(&self.of_tools(reached));
        variables.extend(own.map(|(name, value)| (format!("SHAKEDOWN_{}", name.to_uppercase()), value)));
        variables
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
        let container = self.container_of(node);
        let paths = container.map_or_else(|| self.paths.clone(), |_| RunPaths::new(guardian::Container::RUN));

        let mut placeholders = vec![
            ("addresses", addresses.join(",")),
            ("ip", reached[node].ip().to_string()),
            ("host", reached[node].ip().to_string()),
            ("port", reached[node].port().to_string()),
            ("name", node.to_string()),
            ("index", (index0 + 1).to_string()),
            ("index0", index0.to_string()),
            ("seed", seed.to_string()),
            ("state", shown(&crate::files::state(&paths))),
        ];
        if self.inside.contains(node) {
            let directory = paths.node(node);
            let volume =
                container.and_then(|container| container.volumes().first().map(|(path, _)| shown(path)));
            let data = volume.unwrap_or_else(|| shown(&directory.join("data")));
            placeholders.extend([("data", data), ("dir", shown(&directory))]);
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
        let localhost = match self.cluster.links.are_switched() {
            true => "Only single servers and published ports are also at localhost",
            false => {
                "Nodes are not at localhost; with `--net switch`, a single server that the run starts is"
            }
        };
        format!(
            "The test may have a fixed address, and be talking to some other database: let it connect to the address in \
             {variables}. {localhost}"
        )
    }
}

/// Keeps requests for the nodes from an HTTP proxy. Programs differ in which of the two variables they read first.
fn bypass_proxies(environment: &mut BTreeMap<String, String>, names: &[String]) {
    let inherited = |name| environment.get(name).filter(|value| !value.is_empty()).cloned();
    let lower = inherited("no_proxy");
    let upper = inherited("NO_PROXY");

    for (name, old) in
        [("no_proxy", lower.as_ref().or(upper.as_ref())), ("NO_PROXY", upper.as_ref().or(lower.as_ref()))]
    {
        let value = match old.map(String::as_str) {
            // For curl, the star means all hosts only if it stands alone.
            Some("*") => "*".to_owned(),
            Some(old) => format!("{old},{}", names.join(",")),
            None => names.join(","),
        };
        environment.insert(name.to_owned(), value);
    }
}

fn has_file(container: Option<&Arc<Container>>, path: &Path) -> bool {
    container.is_some_and(|container| container.resolve(path).is_some())
}

fn shown(path: &Path) -> String {
    path.display().to_string()
}
