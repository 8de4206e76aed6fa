//! The cluster of a run: real processes, started by the guardian, behind links that the nemesis controls.
//!
//! This is the only place that combines what the target knows (arguments, leader, requests) with what the nemesis knows
//! (processes, links).

mod interface;
mod leader;
mod network;
pub(super) mod node_client;
pub(super) mod reach;
mod ready;
mod replicas;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use history::{NodeId, RunPaths};
use nemesis::guardian::{Account, NodeSignal, OpenExecutable, SpawnCommand};
use nemesis::links::{Latency, Messaging};
use nemesis::procfs::Image;
use nemesis::{Area, Disk, EventSink, Kind, Links, Processes, Upgrade};
use parking_lot::Mutex;
use targets::maelstrom::services::services;
use targets::program::ClientPrograms;
use targets::system::{StopSignal, System};
use targets::{
    ClientOptions, Executable, Launch, Membership, NodeCommand, Operator, Peering, StatusProbe, Target,
    maelstrom,
};
use tokio::sync::watch;
use workloads::{Client, Request};

use self::leader::Claims;
use self::network::{AddressBlock, ListenAddresses, Network};
use self::ready::{ReadyLogs, own_requests};
use super::logs::{self, RunLogs};
use super::short_path::ShortPath;
use crate::files;
use crate::plan::binary::{Binaries, interpreter};
use crate::plan::{NODE_LIMIT, Net, Options, Plan, guardian};
use crate::run::stall::Patience;

const WRITE_PAUSE: Duration = Duration::from_millis(20);
/// The key for writes of the harness, which no workload uses.
pub(super) const OWN_KEY: &str = "shakedown";
/// The environment variable that identifies all processes of a run.
const RUN_VARIABLE: &str = "SHAKEDOWN_RUN_DIR";
/// The interpreter of the launchers of targets.
const SHELL: &str = "/bin/sh";

pub(crate) struct RunCluster {
    pub(crate) target: Arc<dyn Target>,
    pub(crate) processes: Arc<Processes>,
    pub(crate) links: Links,
    /// The addresses for clients, through the links.
    pub(crate) endpoints: BTreeMap<NodeId, SocketAddr>,
    pub(crate) nodes: Vec<NodeId>,
    /// The addresses for the harness, which bypass the links.
    direct: BTreeMap<NodeId, SocketAddr>,
    probe: Arc<dyn StatusProbe>,
    pub(crate) logs: RunLogs,
    ready_logs: ReadyLogs,
    /// The programs that perform the operations of clients, if the target has them.
    pub(crate) programs: Option<ClientPrograms>,
    /// Others that only tell whether a node leads, past the links.
    leader_programs: Option<ClientPrograms>,
    /// The last known leader.
    leader: watch::Sender<Option<NodeId>>,
    claims: Mutex<Claims>,
    upgrade: Option<Upgrade>,
    operator: Option<Box<dyn Operator>>,
    membership: Option<Box<dyn Membership>>,
    launches: BTreeMap<NodeId, Launch>,
    /// The name of the program and the arguments that all nodes have.
    program: Vec<String>,
    extra_args: Vec<String>,
    /// The requests of the harness: one that reads, and then one that writes if there is one.
    own_requests: Vec<Request>,
    /// How many of them went to functions of the user.
    attempts: AtomicU64,
    /// The clocks that faults change.
    clocks: Vec<Area>,
    paths: RunPaths,
    short_path: ShortPath,
    /// Kept, so that no other run uses them.
    addresses: AddressBlock,
}

impl RunCluster {
    /// Starts the guardian, the links and every node. The nodes may not be ready yet.
    pub(crate) async fn start(
        plan: &Plan,
        binaries: &Binaries,
        paths: &RunPaths,
        sink: &EventSink,
    ) -> anyhow::Result<Arc<Self>> {
        let (target, system, nodes) = (plan.target.shared(), plan.target.system(), plan.node_ids());
        nodes.iter().try_for_each(|node| files::create_folder(&paths.node(node).join("data")))?;
        let mut guardian = guardian()?;
        guardian.env(RUN_VARIABLE, &paths.dir);
        let processes = Processes::start(guardian, sink.clone())?;

        let program = Program::of(&*target, binaries);
        let executable = open(&processes, &program.executable).await?;
        let mut upgrade = None;
        if let Some(path) = binaries.upgrade.clone() {
            let (to, refusals) = (open(&processes, &path).await?, target.properties().downgrade_refusals);
            let image =
                Image::of_file(&path).with_context(|| format!("cannot inspect {}", path.display()))?;
            upgrade = Some(Upgrade { from: executable, to, image, path, refusals });
        }
        let addresses = AddressBlock::claim()?;
        let links = links(plan, &processes, paths, sink).await?;
        let network = match system.and_then(System::addresses) {
            Some(listed) => Network::of_running(&nodes, listed).await?,
            None => Network::open(&*target, &nodes, &links, &addresses).await?,
        };
        let launches = launches(plan, &network, paths);
        let advertised = &launches[&nodes[0]].peers;
        let names_leader = system.is_some_and(System::client_names_leader);
        let programs_at = |endpoints| system?.client_programs(endpoints, advertised, &paths.dir);
        let leader_programs = if names_leader { programs_at(&network.direct) } else { None };
        let programs = programs_at(&network.endpoints);
        let probe = match system {
            Some(system) => {
                let pair = |(node, asked): (&NodeId, &SocketAddr)| (*asked, advertised[node].ip());
                system.probe(targets::map_of(network.direct.iter().map(pair)))
            }
            None => target.status_probe(),
        };
        let with_secrets =
            |word: &String| system.map_or_else(|| word.clone(), |system| system.with_secrets(word));
        let cluster = Self {
            launches,
            probe: probe.into(),
            operator: target.operator(),
            membership: target.membership(),
            target,
            processes,
            links,
            logs: RunLogs::new(paths, plan.target.shared()),
            ready_logs: ReadyLogs::default(),
            programs,
            leader_programs,
            endpoints: network.endpoints,
            nodes,
            direct: network.direct,
            leader: watch::Sender::new(None),
            claims: Mutex::default(),
            upgrade,
            program: program.words,
            extra_args: plan.options.node_args.iter().map(with_secrets).collect(),
            own_requests: own_requests(plan),
            attempts: AtomicU64::new(0),
            clocks: plan.nemesis.iter().filter_map(|nemesis| nemesis.kind().clock()).collect(),
            paths: paths.clone(),
            // The built-in targets have no sockets in their directories.
            short_path: if system.is_some() { ShortPath::to(paths) } else { ShortPath::unchanged(paths) },
            addresses,
        };
        cluster.launch_all(plan, executable).await?;
        Ok(Arc::new(cluster))
    }

    async fn launch_all(&self, plan: &Plan, executable: OpenExecutable) -> anyhow::Result<()> {
        if self.target.executable() == Executable::Running {
            self.nodes.iter().for_each(|node| self.processes.add_external(node.clone()));
            return Ok(());
        }
        let disks = plan.needs_disks();
        let promises = plan.options.disk.as_deref().copied().unwrap_or_default();
        for (node, launch) in &self.launches {
            let directory = self.paths.node(node);
            let command = self.command(launch);
            command.files.iter().try_for_each(|(name, text)| files::write(&directory.join(name), text))?;
            let command = SpawnCommand {
                environment: self.environment(command.env),
                stdout: directory.join("stdout.log"),
                stderr: directory.join("stderr.log"),
                directory,
                account: self.target.properties().refuses_root.then_some(Account::Disguised),
                is_piped: self.links.are_routed(),
                ..SpawnCommand::new(executable, self.arguments(command.args))
            };
            let clock = command.directory.join("clock");
            self.processes.add(node.clone(), command);
            self.processes.set_stop(node, stop(&*self.target));
            if disks {
                let backing = self.paths.node(node).join("disk");
                // The mount would hide the files of the description that are in the data directory.
                std::fs::rename(&launch.data, &backing)
                    .with_context(|| format!("cannot create {}", backing.display()))?;
                files::create_folder(&launch.data)?;
                self.processes.set_disk(node, Disk::new(launch.data.clone(), backing, promises));
            }
            if !self.clocks.is_empty() {
                let given =
                    std::path::absolute(&clock).and_then(|path| self.processes.give_clock(node, &path));
                given.with_context(|| format!("cannot write {}", clock.display()))?;
            }
        }
        for node in &self.nodes {
            self.logs.keep(&self.processes, node).await?;
            self.processes.launch(node).await.with_context(|| format!("cannot start node {node}"))?;
        }
        Ok(())
    }

    fn command(&self, launch: &Launch) -> NodeCommand {
        let data = self.short_path.paths.node(&launch.node).join("data");
        self.target.command(&Launch { data, ..launch.clone() })
    }

    /// All arguments of a node, starting with the program name.
    fn arguments(&self, arguments: Vec<String>) -> Vec<String> {
        self.program.iter().cloned().chain(arguments).chain(self.extra_args.clone()).collect()
    }

    /// The environment of a node: minimal, and the same on every machine, unless the target adds to it.
    fn environment(&self, more: BTreeMap<String, String>) -> Vec<(String, String)> {
        let path = std::env::var("PATH").unwrap_or_else(|_| "/usr/local/bin:/usr/bin:/bin".into());
        let dir = self.paths.dir.display().to_string();
        let home = self.short_path.paths.dir.display().to_string();
        let usual = [("PATH", &*path), ("HOME", &home), ("LANG", "C.UTF-8"), ("TZ", "UTC")];
        // Programs use the first of two variables with the same name, or the last.
        let mut all = targets::map_of(usual.map(|(name, value)| (name.to_owned(), value.to_owned())));
        all.extend(more.into_iter().chain([(RUN_VARIABLE.to_owned(), dir)]));
        all.into_iter().collect()
    }

    pub(crate) fn client(&self, options: &ClientOptions) -> Box<dyn Client> {
        client(&*self.target, self.programs.as_ref(), options)
    }

    /// Starts the client programs of all workers, if the target has such programs.
    pub(crate) async fn prepare_clients(&self, workers: u32) -> anyhow::Result<()> {
        let Some(programs) = &self.programs else { return Ok(()) };
        let each = (workers as usize).div_ceil(self.nodes.len());
        for node in &self.nodes {
            programs.prepare(node, each).await.map_err(anyhow::Error::msg)?;
        }
        Ok(())
    }

    /// The functions of the requests that [`Self::recovery`] sends, if these are not a read and a write.
    pub(crate) fn asked(&self) -> Option<Vec<String>> {
        let functions = self.own_requests.iter().map(|request| request.function().to_owned());
        (functions.len() != 2).then(|| functions.collect())
    }

    /// A request that reads, or takes from, what no workload uses.
    pub(crate) fn own_read(&self) -> Option<&Request> {
        self.own_requests.first()
    }

    /// The time until a read and then a write are answered, or at the limit the last error of each node. The read comes
    /// first, because a leader must also serve reads if nothing is written.
    pub(crate) async fn recovery(&self, limit: Duration) -> Result<Duration, String> {
        let start = Instant::now();
        let mut patience = Patience::new(limit);

        // The write goes first to the node that served the read: each silent node uses up a part of the limit.
        let mut at = 0;
        for request in &self.own_requests {
            let mut errors = BTreeMap::new();
            while let Err(error) = self.attempt(&self.nodes[at], request).await {
                errors.insert(at, error);
                if patience.is_over() && errors.len() >= self.nodes.len().min(NODE_LIMIT) {
                    let errors: Vec<&str> =
                        errors.values().filter_map(|error| error.lines().next()).take(NODE_LIMIT).collect();
                    return Err(format!("`{}` failed through {}", request.function(), errors.join("; ")));
                }
                at = (at + 1) % self.nodes.len();
                tokio::time::sleep(WRITE_PAUSE).await;
            }
        }
        Ok(start.elapsed())
    }

    /// An error with the end of the log, if a node has ended or its program has made a mistake.
    pub(crate) fn all_alive(&self) -> anyhow::Result<()> {
        if let Some(mistake) = self.links.first_mistake() {
            bail!("node {mistake}");
        }
        let Some(node) = self.nodes.iter().find(|node| !self.processes.is_running(node)) else {
            return Ok(());
        };
        let status =
            self.processes.last_end(node).map_or("no status".into(), |(_, status)| status.to_string());
        bail!(
            "node {node} did not start: it ended with {status} before the test began. {}{}",
            self.advice_after_exit(node),
            self.last_words(node)
        )
    }

    /// What a node that has ended says about it.
    fn last_words(&self, node: &NodeId) -> String {
        logs::last_words(&self.paths, node, self.target.system())
    }

    fn log_end(&self, node: &NodeId) -> String {
        if self.processes.is_external(node) {
            return "its logs are not known here".to_owned();
        }
        logs::end(&self.paths, node, self.target.system())
    }
}

/// A client of a process, by a client program if the target has such programs.
fn client(
    target: &dyn Target,
    programs: Option<&ClientPrograms>,
    options: &ClientOptions,
) -> Box<dyn Client> {
    let client = match programs {
        Some(programs) => programs.client(&options.home),
        None => target.client(options),
    };
    match target.system() {
        Some(system) => system.separated(client),
        None => client,
    }
}

async fn links(
    plan: &Plan,
    processes: &Arc<Processes>,
    paths: &RunPaths,
    sink: &EventSink,
) -> anyhow::Result<Links> {
    let links = match plan.net() {
        Net::Router => Links::routed(processes, &plan.node_ids(), messaging(plan, paths), sink.clone())
            .context("cannot set up the router")?,
        Net::Links => Links::new(processes.registry().clone()).context("cannot set up links")?,
        Net::Switch => Links::switched(processes, &plan.node_ids(), plan.seed)
            .await
            .context("cannot set up the switch (--net switch; see `shakedown doctor`)")?,
    };
    if plan.has_faults(Kind::needs_framing)
        && let Some(framing) = plan.target.properties().framing
    {
        links.set_framing(framing);
    }
    Ok(links)
}

/// What nodes that exchange messages get beside them.
fn messaging(plan: &Plan, paths: &RunPaths) -> Messaging {
    let nodes = plan.node_ids();
    let Options { latency, latency_dist, topology, .. } = &plan.options;
    let topology = topology.as_deref().copied().unwrap_or_default();
    Messaging {
        seed: plan.seed,
        latency: Latency {
            mean: latency.as_deref().map_or(Duration::ZERO, |mean| mean.0),
            distribution: latency_dist.as_deref().copied().unwrap_or_default(),
        },
        services: services(plan.seed),
        journal: paths.messages(),
        greeting: maelstrom::greeting(plan.workload.name(), topology, &nodes),
    }
}

fn launches(plan: &Plan, network: &Network, paths: &RunPaths) -> BTreeMap<NodeId, Launch> {
    let loses_power = plan.needs_disks();
    let launch = |(node, listens): (&NodeId, &ListenAddresses)| {
        let launch = Launch {
            node: node.clone(),
            data: paths.node(node).join("data"),
            trace: paths.trace_plain(node),
            client_listen: listens.clients,
            peer_listen: listens.peers,
            peers: network.peers[node].clone(),
            mutant: plan.options.mutant.clone(),
            joins: None,
            loses_power,
        };
        (node.clone(), launch)
    };
    targets::map_of(network.listens.iter().map(launch))
}

fn stop(target: &dyn Target) -> NodeSignal {
    match target.system().map(System::stop_signal).unwrap_or_default() {
        StopSignal::Term => NodeSignal::Terminate,
        StopSignal::Int => NodeSignal::Interrupt,
        StopSignal::Quit => NodeSignal::Quit,
    }
}

async fn open(processes: &Processes, path: &Path) -> anyhow::Result<OpenExecutable> {
    processes.open(path).await.with_context(|| format!("cannot open {}", path.display()))
}

/// What the guardian executes.
struct Program {
    executable: PathBuf,
    /// The name of the program, and for nodes the arguments that all of them have.
    words: Vec<String>,
}

impl Program {
    /// The program of all nodes.
    fn of(target: &dyn Target, binaries: &Binaries) -> Self {
        let path = &binaries.target;
        if let Some(script) = target.properties().launcher {
            let words = ["sh", "-c", script, &path.to_string_lossy()].map(str::to_owned).to_vec();
            return Self { executable: SHELL.into(), words };
        }
        if target.system().is_some() || target.properties().peering == Peering::Messages {
            return Self::of_description(path);
        }
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        Self { executable: path.clone(), words: vec![name] }
    }

    /// A program of the user. The guardian executes files by descriptor, but a script may look for other
    /// files beside its own path, and an interpreter in a virtual environment finds its packages by the path with which it was started.
    fn of_description(path: &Path) -> Self {
        let mut words = interpreter(path).unwrap_or_default();
        let executable = words.first().map_or(path, Path::new).to_owned();
        words.push(path.to_string_lossy().into_owned());
        Self { executable, words }
    }
}
