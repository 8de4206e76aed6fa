//! Turns the server of each node into what the guardian starts: executable, arguments, environment, disk and clock.

mod lacked;
pub(crate) mod toolchains;
mod upgrade;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;
use history::{NodeId, RunPaths};
use machine::disk::Disk;
use machine::guardian::{self, Account, NodeSignal, OpenExecutable, SpawnCommand};
use machine::process::{Age, Processes};
use parking_lot::Mutex;
use targets::{
    Container, Executable, Launch, Node, NodeCommand, Server, Start, StopSignal, Target, Transport,
};

use super::containers::{Containers, fill_volumes};
use super::host_names::HostNames;
use super::short_path::ShortPath;
use super::stop_faults;
use crate::files;
use crate::plan::binary::{Binaries, interpreter};
use crate::plan::{Plan, containers, version};

/// The environment variable that identifies all processes of a run.
pub(crate) const RUN_VARIABLE: &str = "SHAKEDOWN_RUN_DIR";
/// The interpreter of the launchers of targets.
pub(crate) const SHELL: &str = "/bin/sh";

pub(super) struct Launcher {
    processes: Arc<Processes>,
    /// Only the nodes that the run starts.
    nodes: BTreeMap<NodeId, StartedNode>,
    /// The same with the new build, for those that an upgrade concerns.
    newer: BTreeMap<NodeId, StartedNode>,
    /// How each of them starts the next time.
    next: Mutex<BTreeMap<NodeId, Launch>>,
    /// Those of `--node-arg`, with their secrets.
    extra_args: Vec<String>,
    /// The nodes that get them.
    main_nodes: Vec<NodeId>,
    /// Those of `--node-env`, for the nodes of all roles.
    extra_env: Vec<(String, String)>,
    /// For the nodes without an image.
    toolchains: Vec<(String, String)>,
    paths: RunPaths,
    short_path: ShortPath,
    /// The absolute path of the run, if its nodes may stop the faults.
    with_stop_faults: Option<RunPaths>,
    /// Set if any node runs from an image.
    containers: Option<Containers>,
    pub(super) host_names: HostNames,
}

struct StartedNode {
    server: Arc<dyn Server>,
    executable: OpenExecutable,
    /// See [`Program::words`].
    words: Vec<String>,
    is_piped: bool,
    /// The variables that depend on the version of its build.
    variables: Vec<(String, String)>,
}

/// The first frame of a backtrace tells two bugs with one message apart. What the user or the image has set decides.
fn ask_for_backtraces(variables: &mut BTreeMap<String, String>, container: Option<&Container>) {
    let given = |name: &str| variables.get(name).or_else(|| container?.environment.get(name)).cloned();
    let is_set_for_rust = given("RUST_BACKTRACE").or(given("RUST_LIB_BACKTRACE")).is_some();
    let options = given("UBSAN_OPTIONS").map(|options| format!(":{options}")).unwrap_or_default();

    // Later options replace earlier ones.
    variables.insert("UBSAN_OPTIONS".to_owned(), format!("print_stacktrace=1{options}"));
    if !is_set_for_rust {
        variables.insert("RUST_BACKTRACE".to_owned(), "1".to_owned());
        // Otherwise each error value would capture one, which slows a server down.
        variables.insert("RUST_LIB_BACKTRACE".to_owned(), "0".to_owned());
    }
}

impl Launcher {
    /// Opens each executable once, so that a new build during the run does not change the nodes.
    pub(super) async fn open(
        plan: &Plan,
        binaries: &Binaries,
        paths: &RunPaths,
        processes: &Arc<Processes>,
    ) -> anyhow::Result<Self> {
        let programs = binaries.of_first_starts();
        let nodes =
            started_nodes(&[&plan.nodes[..], &plan.target.jobs()].concat(), &programs, processes).await?;

        let configuration = plan.target.configuration();
        let variables = plan.options.node_env.iter();
        let needs_short_path = plan.nodes.iter().any(|node| node.process().needs_short_path);
        let later =
            binaries.upgrade.as_ref().map(|both| Plan { target: both.new.target.clone(), ..plan.clone() });
        let root = containers::check(plan)?.or(later.as_ref().map(containers::check).transpose()?.flatten());
        let containers = root.map(|root| Containers::new(paths, root)).transpose()?;
        let absolute = RunPaths::new(std::path::absolute(&paths.dir)?);

        let short_path = if needs_short_path {
            ShortPath::to(paths, &plan.node_ids())
        } else {
            ShortPath::unchanged(paths)
        };
        if let Some(link) = &short_path.link {
            // A run does not depend on it, and notices a lost guardian by itself.
            let _may_stay = processes.guardian().remove_if_abandoned(link).await;
        }

        Ok(Self {
            containers,
            host_names: HostNames::default(),
            processes: processes.clone(),
            nodes,
            newer: BTreeMap::new(),
            next: Mutex::default(),
            extra_args: plan.options.node_args.iter().map(|word| configuration.with_secrets(word)).collect(),
            main_nodes: plan.roles().serving_nodes(),
            extra_env: variables
                .map(|given| (given.name().to_owned(), configuration.with_secrets(given.value())))
                .collect(),
            toolchains: toolchains::of_user(),
            paths: paths.clone(),
            with_stop_faults: stop_faults::is_offered(plan).then_some(absolute),
            short_path,
        })
    }

    /// Gives plain programs the host names, before their first start.
    pub(super) async fn name_hosts(&self) -> anyhow::Result<()> {
        let lines = self.host_names.lines();

        // The mount outlives the name of the file.
        let file = tempfile::NamedTempFile::new_in(&self.paths.dir).context("cannot write the host names")?;
        files::write(
            file.path(),
            &format!("{lines}{}", std::fs::read_to_string("/etc/hosts").unwrap_or_default()),
        )?;
        std::fs::set_permissions(&file, PermissionsExt::from_mode(0o644))?;

        // A machine may allow a switch and no mounts. Plain programs then have only their addresses.
        let _has_no_names = self.processes.guardian().replace_hosts(file.path()).await;
        Ok(())
    }

    /// Writes the files of a node or a job, and returns what starts it.
    pub(super) fn prepare(&self, launch: &Launch) -> anyhow::Result<SpawnCommand> {
        self.prepare_with(&self.nodes[&launch.node], launch)
    }

    fn prepare_with(&self, started: &StartedNode, launch: &Launch) -> anyhow::Result<SpawnCommand> {
        let directory = self.paths.node(&launch.node);
        let command = self.command_with(started, launch);
        for (name, text) in command.files.iter().filter(|(name, _)| name.is_relative()) {
            files::write(&directory.join(name), text)?;
        }

        let container = started.server.container();
        if let Some(container) = container {
            fill_volumes(container, &launch.data)
                .with_context(|| format!("cannot create the volumes of {}", launch.node))?;
            self.lent_folders(&launch.node)
                .iter()
                .try_for_each(|path| files::create_folder(&launch.data.join(path)))?;
        }

        let options = started.server.process();
        Ok(SpawnCommand {
            container: container
                .map(|container| self.prepare_container(started, launch, container))
                .transpose()?,
            environment: self.environment_with(started, launch),
            stdout: directory.join("stdout.log"),
            stderr: directory.join("stderr.log"),
            directory: self.directory_with(started, launch),
            account: options.refuses_root.then_some(Account::Disguised),
            is_piped: started.is_piped,
            ..SpawnCommand::new(started.executable, self.arguments_with(started, launch))
        })
    }

    pub(super) fn directory(&self, launch: &Launch) -> PathBuf {
        self.directory_with(&self.nodes[&launch.node], launch)
    }

    /// The working directory.
    fn directory_with(&self, started: &StartedNode, launch: &Launch) -> PathBuf {
        let usual = match started.server.process().starts_in_data {
            true => launch.data.clone(),
            false => self.paths.node(&launch.node),
        };
        self.command_with(started, launch).directory.unwrap_or(usual)
    }

    /// The folders in the volumes of a node that other mounts show.
    fn lent_folders(&self, owner: &NodeId) -> Vec<PathBuf> {
        let containers = self.nodes.values().filter_map(|started| started.server.container());
        let lent = |mount: &images::Mount| match &mount.source {
            images::MountSource::OfNode { node, path } if *node == owner.0 => Some(path.clone()),
            _ => None,
        };
        containers.flat_map(|container| &container.mounts).filter_map(lent).collect()
    }

    fn prepare_container(
        &self,
        started: &StartedNode,
        launch: &Launch,
        container: &Container,
    ) -> anyhow::Result<guardian::Container> {
        let node = &launch.node;
        let starts_in_data = started.server.process().starts_in_data;
        let containers = self.containers.as_ref().expect("invariant: the plan has an image");

        let prepared = containers.prepare(
            node,
            container,
            &self.host_names,
            &self.command_with(started, launch).files,
            starts_in_data,
        );
        prepared.with_context(|| format!("cannot prepare the container of {node}"))
    }

    pub(super) fn containers(&self) -> Option<&Containers> {
        self.containers.as_ref()
    }

    /// Undoes what a node without a process has written to its image.
    pub(super) fn renew_layers(&self, node: &NodeId) -> anyhow::Result<()> {
        let renewed = self.containers.as_ref().map_or(Ok(()), |containers| containers.renewal(node)());
        renewed.with_context(|| format!("cannot reset the container of {node}"))
    }

    /// What gives a node that has lost its data the files of its first start.
    pub(super) fn refill(&self, launch: &Launch) -> nemesis::Refill {
        let given = self.files_in_data(launch);
        let lent = self.lent_folders(&launch.node);
        let container = self.nodes[&launch.node].server.container().cloned();
        let renew_layers = self.containers.as_ref().map(|containers| containers.renewal(&launch.node));

        Box::new(move |data| {
            given
                .iter()
                .try_for_each(|(name, text)| files::write(&data.join(name), text))
                .map_err(io::Error::other)?;
            container.iter().try_for_each(|container| fill_volumes(container, data))?;
            lent.iter().try_for_each(|path| std::fs::create_dir_all(data.join(path)))?;
            renew_layers.map_or(Ok(()), |renew| renew())
        })
    }

    /// Makes a node known to the nemesis. It does not start yet.
    pub(super) fn register(&self, plan: &Plan, launch: &Launch) -> anyhow::Result<()> {
        let node = &launch.node;
        let Some(started) = self.nodes.get(node) else {
            self.processes.add_external(node.clone());
            return Ok(());
        };

        let directory = self.paths.node(node);
        let options = started.server.process();
        let command = self.prepare(launch)?;
        self.next.lock().insert(node.clone(), launch.clone());
        self.processes.add(node.clone(), command);
        self.processes.set_stop(node, signal(options.stop_signal));
        if options.restart != targets::Restart::No {
            self.processes.restart_on_failure(node, options.restart == targets::Restart::Always);
        }

        if launch.loses_power {
            // The mount would hide the files of the description that are in the data directory.
            let backing = directory.join("disk");
            std::fs::rename(&launch.data, &backing)
                .with_context(|| format!("cannot create {}", backing.display()))?;
            files::create_folder(&launch.data)?;

            let promises = plan.options.disk.as_deref().copied().unwrap_or_default();
            self.processes.set_disk(node, Disk::new(launch.data.clone(), backing, promises));
        }

        let areas = internal::lists::distinct(plan.nemesis.iter().filter_map(|fault| fault.kind().clock()));
        if !areas.is_empty() {
            let clock = directory.join("clock");
            let given =
                std::path::absolute(&clock).and_then(|path| self.processes.give_clock(node, &path, &areas));
            given.with_context(|| format!("cannot write {}", clock.display()))?;
        }
        Ok(())
    }

    /// As the nodes see it.
    pub(super) fn run_directory(&self) -> &Path {
        &self.short_path.paths.dir
    }

    /// `{state}` outside containers. A server may store a path that it gets, so `init` and clients have the same as nodes.
    pub(super) fn state(&self) -> PathBuf {
        files::state(&self.short_path.paths)
    }

    pub(super) fn with_state(&self, target: Arc<dyn Target>) -> Arc<dyn Target> {
        target.with_state(&self.state()).unwrap_or(target)
    }

    pub(super) fn next(&self, node: &NodeId) -> Launch {
        self.next.lock()[node].clone()
    }

    /// Changes the arguments and the environment of a node from its next start on.
    pub(super) fn set_next(&self, launch: Launch) {
        self.processes.set_arguments(&launch.node, self.arguments(&launch));
        self.processes.set_environment(&launch.node, self.environment(&launch));
        if let Some(newer) = self.newer.get(&launch.node) {
            let arguments = self.arguments_with(newer, &launch);
            self.processes.set_new_command(&launch.node, arguments, self.environment_with(newer, &launch));
        }
        self.next.lock().insert(launch.node.clone(), launch);
    }

    /// Leaves out the arguments that only a node without data gets.
    pub(super) fn set_started(&self, node: &NodeId) {
        self.set_next(Launch { is_empty: false, ..self.next(node) });
    }

    /// The files of a node that are in its data directory, by their paths in it.
    pub(super) fn files_in_data(&self, launch: &Launch) -> Vec<(PathBuf, String)> {
        let files = self.command(launch).files.into_iter();
        files.filter_map(|(path, text)| Some((path.strip_prefix("data").ok()?.to_owned(), text))).collect()
    }

    /// All arguments of a started node, beginning with the program name.
    pub(super) fn arguments(&self, launch: &Launch) -> Vec<String> {
        self.arguments_with(&self.nodes[&launch.node], launch)
    }

    fn arguments_with(&self, started: &StartedNode, launch: &Launch) -> Vec<String> {
        let extra_args = if self.main_nodes.contains(&launch.node) { &self.extra_args[..] } else { &[] };
        [&started.words[..], &self.command_with(started, launch).args, extra_args].concat()
    }

    /// Its environment. Of the user's it has only the places of programs, toolchains and caches.
    pub(super) fn environment(&self, launch: &Launch) -> Vec<(String, String)> {
        self.environment_with(&self.nodes[&launch.node], launch)
    }

    fn environment_with(&self, started: &StartedNode, launch: &Launch) -> Vec<(String, String)> {
        let path = std::env::var("PATH").unwrap_or_else(|_| "/usr/local/bin:/usr/bin:/bin".into());
        let home = self.short_path.paths.dir.display().to_string();
        let usual = [("PATH", &*path), ("HOME", &home), ("LANG", "C.UTF-8"), ("TZ", "UTC")];

        // Programs use the first of two variables with the same name, or the last.
        let mut all = BTreeMap::from(usual.map(|(name, value)| (name.to_owned(), value.to_owned())));
        all.extend(self.toolchains.clone());

        // An image has its own.
        if started.server.container().is_some() {
            all.clear();
        }

        // Python buffers what it prints into a pipe, and a kill loses the buffer. Programs that send their messages that
        // way flush them, and rely on the buffer to keep the lines of their threads apart.
        if !started.is_piped {
            all.insert("PYTHONUNBUFFERED".to_owned(), "1".to_owned());
        }
        if let Some(run) = &self.with_stop_faults {
            let container = started.server.container();
            let seen = container.and(self.containers.as_ref()).map(Containers::seen);
            let program = stop_faults::program(seen.as_ref().unwrap_or(run));
            all.insert(stop_faults::VARIABLE.to_owned(), program.display().to_string());
        }
        all.extend(started.variables.clone());
        all.extend(self.command_with(started, launch).env);
        all.extend(self.extra_env.clone());
        ask_for_backtraces(&mut all, started.server.container().map(Arc::as_ref));
        all.insert(RUN_VARIABLE.to_owned(), self.paths.dir.display().to_string());
        all.into_iter().collect()
    }

    /// What the programs of the user lack that they have in a shell, for the `failure` of their first start. `None` if no node runs one.
    pub(super) fn advice_on_environment(&self, failure: &str) -> Option<String> {
        let next = self.next.lock().clone();
        let runs_users_program = |launch: &&Launch| {
            matches!(
                self.nodes[&launch.node].server.executable(),
                Executable::Named { .. } | Executable::Given(_)
            )
        };
        let names = |launch| BTreeSet::from_iter(self.environment(launch).into_iter().map(|(name, _)| name));
        let of_all = next.values().filter(runs_users_program).map(names).reduce(|all, own| &all & &own)?;

        let of_user = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
        Some(lacked::advice(&of_user.collect(), &of_all, failure))
    }

    /// The `files` of a node, as each of its builds has them.
    pub(super) fn files_of_all_builds(&self, launch: &Launch) -> Vec<(PathBuf, String)> {
        let builds = [&self.nodes, &self.newer].into_iter().filter_map(|nodes| nodes.get(&launch.node));
        builds.flat_map(|started| self.command_with(started, launch).files).collect()
    }

    pub(super) fn command(&self, launch: &Launch) -> NodeCommand {
        self.command_with(self.present(&launch.node), launch)
    }

    /// A node with the build of its next start.
    fn present(&self, node: &NodeId) -> &StartedNode {
        let is_upgraded = self.processes.age(node) == Some(Age::New);
        &(if is_upgraded { &self.newer } else { &self.nodes })[node]
    }

    fn command_with(&self, started: &StartedNode, launch: &Launch) -> NodeCommand {
        let server = &started.server;
        let seen = server.container().and(self.containers.as_ref()).map(Containers::seen);

        let run = seen.as_ref().unwrap_or(&self.short_path.paths);
        let data = run.node(&launch.node).join("data");
        server.command(&Launch { data, state: files::state(run), ..launch.clone() })
    }
}

fn signal(stop: StopSignal) -> NodeSignal {
    match stop {
        StopSignal::Term => NodeSignal::Terminate,
        StopSignal::Int => NodeSignal::Interrupt,
        StopSignal::Quit => NodeSignal::Quit,
    }
}

async fn started_nodes(
    nodes: &[Node],
    programs: &BTreeMap<NodeId, PathBuf>,
    processes: &Processes,
) -> anyhow::Result<BTreeMap<NodeId, StartedNode>> {
    let mut opened = BTreeMap::new();
    let mut started = BTreeMap::new();
    for node in nodes {
        let Some(server) = node.server.clone() else { continue };
        let Program { executable: path, words } = match server.container() {
            Some(container) => Program::of_image(container),
            None => Program::of(server.process().start, &programs[&node.id]),
        };
        if !opened.contains_key(&path) {
            let executable =
                processes.open(&path).await.with_context(|| format!("cannot open {}", path.display()))?;
            opened.insert(path.clone(), executable);
        }

        let is_piped = node.transport == Transport::Stdio;
        let executable = opened[&path];
        let variables = version_variables(&*server, &programs[&node.id]).await;
        started.insert(node.id.clone(), StartedNode { server, executable, words, is_piped, variables });
    }
    Ok(started)
}

async fn version_variables(server: &dyn Server, program: &Path) -> Vec<(String, String)> {
    let Some(variables) = server.process().version_variables else { return Vec::new() };
    if server.container().is_some() {
        return variables("");
    }

    let command = [program.display().to_string(), "--version".to_owned()];
    variables(&version::output(&command).await.unwrap_or_default())
}

/// What the guardian executes.
pub(crate) struct Program {
    pub(crate) executable: PathBuf,
    /// The name of the program, and the arguments of an interpreter.
    pub(crate) words: Vec<String>,
}

impl Program {
    /// The guardian finds the program in the container, and so the image stands for it.
    fn of_image(container: &Container) -> Self {
        Self { executable: container.image.root.clone(), words: Vec::new() }
    }

    pub(crate) fn of(start: Start, path: &Path) -> Self {
        match start {
            Start::ByName => {
                let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
                Self { executable: path.to_owned(), words: vec![name] }
            }
            // The guardian executes files by descriptor. But a script may look for files beside its own path, and
            // an interpreter in a virtual environment finds its packages by the path with which it was started.
            Start::ByPath => {
                let mut words = interpreter(path).unwrap_or_default();
                let executable = words.first().map_or(path, Path::new).to_owned();
                words.push(path.to_string_lossy().into_owned());
                Self { executable, words }
            }
            Start::Launcher(script) => {
                let words = ["sh", "-c", script, &path.to_string_lossy()].map(str::to_owned).to_vec();
                Self { executable: SHELL.into(), words }
            }
        }
    }
}
