//! The cluster of a run: real processes, started by the guardian, behind links that the nemesis controls.
//!
//! This is the only place that combines what the target knows (arguments, leader, requests) with what the nemesis knows
//! (processes, links).

mod admission;
pub(crate) mod assertions;
mod builds;
mod containers;
mod controls;
mod formation;
mod health;
mod host_names;
mod interface;
mod jobs;
mod joins;
pub(crate) mod launcher;
mod leader;
mod leader_lines;
pub(crate) mod lock;
pub(crate) mod logs;
mod lookups;
mod network;
pub(crate) mod node_client;
mod node_names;
pub(crate) mod object;
mod own_requests;
pub(crate) mod reach;
mod ready;
mod ready_logs;
mod recovery;
pub(crate) mod replicas;
mod rest;
pub(crate) mod restarts;
mod retries;
mod services;
mod shards;
mod shell;
mod short_path;
mod startup;
pub(crate) mod stop_faults;
mod terms;
pub(crate) mod varied_data;
mod writers;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use history::{NodeId, Roles, RunPaths};
use machine::links::{Latency, Links, Messaging};
use machine::process::{Age, Place, Processes};
use machine::{Answer, EventSink};
use nemesis::{KeyStep, Kind, Nemesis, UpgradePasses, async_trait};
use parking_lot::Mutex;
use rustix::process::Signal;
use targets::access::Hosts;
use targets::node_names::NodeNames;

use targets::{Clients, Inside, Launch, NODE_LIMIT, Node, Routes, Server, StackSignal, Target, maelstrom};
use tokio::task::JoinSet;
use workloads::Request;
use workloads::commands::Commands;

use self::assertions::Assertions;
use self::builds::NewBuild;
use self::controls::RoleControl;
use self::health::Health;
use self::launcher::{Launcher, RUN_VARIABLE};
use self::leader::KnownLeader;
use self::leader_lines::LeaderLines;
use self::logs::RunLogs;
use self::network::{AddressBlock, ListenAddresses, Network};
use self::own_requests::own_requests;
use self::ready_logs::ReadyLogs;
use self::rest::Rest;
use self::shell::NodeShell;
use self::stop_faults::StopFaults;
use self::varied_data::VariedData;
use self::writers::Writers;
use crate::files;
use crate::plan::binary::Binaries;
use crate::plan::upgrade::TwoBuilds;
use crate::plan::{Net, Options, Plan, guardian};
use crate::recorder::stall::Patience;

const WRITE_PAUSE: Duration = Duration::from_millis(20);
/// A check of health or readiness that fails later than this may have waited for the node in vain, as `curl -m 1` does.
pub(crate) const PROMPT_ERROR: Duration = Duration::from_millis(500);
/// The key for writes of the harness, which no workload uses.
pub(crate) const OWN_KEY: &str = "shakedown";
/// The folder with the programs that a run offers its nodes and commands, while they run.
pub(crate) const COMMAND_TOOLS: &str = "tools";

/// The kept keys of the load, as faults and scenarios use them.
#[async_trait]
pub(crate) trait KeyClient: Send + Sync {
    /// Performs a step of a scenario.
    ///
    /// Returns the number of operations, or the error of the first that did not succeed. It must not be cancelled: the
    /// process would be left with an open operation.
    ///
    /// An attempt that `resumes` leaves out what the ones before have served. Its values are new, because an earlier
    /// write may still take effect.
    async fn perform(self: Arc<Self>, step: KeyStep, node: NodeId, resumes: bool) -> Result<usize, String>;

    /// See [`nemesis::Cluster::begin_keys`].
    fn begin(self: Arc<Self>, step: KeyStep, node: NodeId);

    /// See [`nemesis::Cluster::has_keys`].
    fn has_keys(&self) -> bool;

    /// See [`nemesis::Cluster::open_writes`].
    async fn open_writes(&self, may_wait: bool);

    /// See [`nemesis::Cluster::owed_reads`].
    fn owed_reads(&self, node: &NodeId) -> usize;

    fn set_leader(&self, leader: Option<&NodeId>);

    /// The registers on which the load has failed last.
    fn failed_keys(&self) -> Vec<String>;

    /// Awaits some work while the load has no open operation.
    async fn with_paused_load(&self, work: Answer<'_, ()>);
}

pub(crate) struct RunCluster {
    pub(crate) target: Arc<dyn Target>,
    pub(crate) processes: Arc<Processes>,
    pub(crate) links: Links,
    /// The addresses for clients, through the links.
    pub(crate) endpoints: BTreeMap<NodeId, SocketAddr>,
    pub(crate) nodes: Vec<NodeId>,
    /// Those that clients send requests to.
    pub(crate) serving: Vec<NodeId>,
    pub(crate) roles: Roles,
    planned: BTreeMap<NodeId, Node>,
    jobs: Vec<Node>,
    /// Whether nodes that fail are [started again](retries).
    is_retrying: AtomicBool,
    /// The addresses for the harness, which bypass the links.
    direct: BTreeMap<NodeId, SocketAddr>,
    hosts: Hosts,
    _lookups: JoinSet<()>,
    controls: BTreeMap<NodeId, Arc<RoleControl>>,
    pub(crate) logs: RunLogs,
    ready_logs: ReadyLogs,
    pub(crate) clients: Arc<dyn Clients>,
    /// Set before the load, if values or names of keys are varied.
    pub(crate) data: OnceLock<VariedData>,
    /// Set during the load.
    pub(crate) key_client: Mutex<Option<Weak<dyn KeyClient>>>,
    /// By the name of the role.
    leaders: Mutex<BTreeMap<String, KnownLeader>>,
    /// The roles in which several nodes led before the first fault.
    shards: Mutex<BTreeMap<String, shards::Leaders>>,
    node_names: OnceLock<Arc<NodeNames>>,
    slowest_failover: Mutex<Option<Duration>>,
    /// The same, for roles whose logs show the leader.
    leader_lines: Mutex<BTreeMap<String, LeaderLines>>,
    writers: Writers,
    /// The members that the run has tried to change, and whether its last request has added them.
    pub(crate) changed_members: Mutex<BTreeMap<NodeId, bool>>,
    delay_halvings: AtomicU32,
    upgrade: Option<UpgradePasses>,
    /// The jobs that have succeeded with the new build.
    upgraded_jobs: Mutex<BTreeSet<NodeId>>,
    /// Whether the upgrade goes from the baseline to itself.
    repeats_baseline: bool,
    rest: Option<Rest>,
    sink: EventSink,
    new_build: Option<NewBuild>,
    launches: BTreeMap<NodeId, Launch>,
    launcher: Launcher,
    /// The nodes that run from an image.
    insides: BTreeMap<NodeId, Inside>,
    health: Health,
    /// The host of the clients runs one command at a time.
    init_lock: tokio::sync::Mutex<()>,
    /// The requests of the harness: one that reads, and then one that writes if there is one.
    own_requests: Vec<Request>,
    /// How many of them went to functions of the user.
    attempts: AtomicU64,
    pub(crate) paths: RunPaths,
    pub(crate) assertions: Option<Arc<Assertions>>,
    stop_faults: Option<StopFaults>,
    /// Set if the workload is commands.
    commands: Option<Commands>,
    pub(crate) own_outage: Option<Nemesis>,
    keeps_quorum: bool,
    /// Kept, so that no other run uses them.
    addresses: AddressBlock,
}

impl RunCluster {
    /// Starts the guardian and the links. The nodes start with [`Self::initialize`].
    pub(crate) async fn start(
        plan: &Plan,
        binaries: &Binaries,
        paths: &RunPaths,
        sink: &EventSink,
    ) -> anyhow::Result<Arc<Self>> {
        let (rest, repeats_baseline) = (Rest::of(plan), plan.repeats_baseline());

        // The cluster is set up with the build that it begins with, and has room for the nodes of both.
        let builds = binaries.upgrade.as_deref();
        let baseline = builds.filter(|_| plan.options.baseline.is_some());
        let on_baseline = baseline.map(|both| Plan {
            target: both.old.target.for_new_run(),
            nodes: both.all_nodes(),
            ..plan.clone()
        });
        let plan = on_baseline.as_ref().unwrap_or(plan);
        let roles = baseline.map_or_else(|| plan.roles(), TwoBuilds::all_roles);
        let jobs = builds.map_or_else(|| plan.target.jobs(), TwoBuilds::all_jobs);

        let nodes = plan.node_ids();
        nodes.iter().try_for_each(|node| files::create_folder(&paths.node(node).join("data")))?;
        files::create_folder(&files::state(paths))?;

        let mut guardian = guardian()?;
        guardian.env(RUN_VARIABLE, &paths.dir);
        let processes = Processes::start(guardian, sink.clone())?;
        let assertions = Assertions::start(plan, paths, &processes, sink)?;
        let mut launcher = Launcher::open(plan, binaries, paths, &processes).await?;
        let target = launcher.with_state(plan.target.shared());

        let addresses = AddressBlock::claim()?;
        let links = links(plan, &jobs, &processes, paths, sink).await?;
        links.follow_faults(sink.activity());
        processes.follow_links(&links);
        let stop_faults = stop_faults::is_offered(plan)
            .then(|| StopFaults::start(paths, sink, &links, target.start_timeout()))
            .transpose()?;

        let network = Network::of(plan, &links, &addresses).await?;
        launcher.host_names = services::host_names(plan, &jobs, &network, &links);
        if links.are_switched() {
            launcher.name_hosts().await?;
        }

        let insides = insides_of(&plan.nodes, &network, &processes);
        let routes = |endpoints: &BTreeMap<_, _>| Routes {
            endpoints: endpoints.clone(),
            advertised: network.peers[&nodes[0]].clone(),
            hosts: network.hosts.clone(),
            logs: paths.dir.clone(),
            containers: insides.clone(),
        };

        let new_build = builds.map(|both| {
            let containers = insides_of(&both.new.nodes, &network, &processes);
            let routes = Routes { containers, ..routes(&network.direct) };
            NewBuild::of(both, launcher.with_state(both.new.target.shared()), routes)
        });

        let mut cluster = Self {
            new_build,
            clients: target.clients(&routes(&network.endpoints)),
            controls: controls::open(&*target, &roles, &routes(&network.direct)),
            upgrade: builds.map(|_| plan.upgrade_passes()),
            upgraded_jobs: Mutex::default(),
            repeats_baseline,
            rest,
            sink: sink.clone(),
            launches: launches(plan, &roles, &network, paths, &launcher),
            _lookups: lookups::start(&network.hosts, &links),
            hosts: network.hosts,
            launcher,
            insides,
            health: Health::default(),
            init_lock: tokio::sync::Mutex::default(),
            target,
            processes,
            links,
            logs: RunLogs::new(paths, plan).with_later(builds.map_or(&[], |both| &both.new.nodes)),
            ready_logs: ReadyLogs::default(),
            endpoints: network.endpoints,
            nodes,
            serving: roles.serving_nodes(),
            roles,
            planned: plan.nodes.iter().map(|node| (node.id.clone(), node.clone())).collect(),
            jobs: plan.target.jobs(),
            is_retrying: AtomicBool::new(false),
            direct: network.direct,
            data: OnceLock::new(),
            key_client: Mutex::default(),
            leaders: Mutex::default(),
            shards: Mutex::default(),
            node_names: OnceLock::new(),
            slowest_failover: Mutex::default(),
            leader_lines: Mutex::default(),
            writers: Writers::default(),
            changed_members: Mutex::default(),
            delay_halvings: AtomicU32::new(0),
            own_requests: own_requests(plan),
            attempts: AtomicU64::new(0),
            paths: paths.clone(),
            assertions,
            stop_faults,
            commands: plan.commands.clone(),
            own_outage: plan.own_outage().cloned(),
            keeps_quorum: plan.keeps_existing_quorum(),
            addresses,
        };
        cluster.register_nodes(plan, builds).await?;
        Ok(Arc::new(cluster))
    }

    async fn register_nodes(&mut self, plan: &Plan, builds: Option<&TwoBuilds>) -> anyhow::Result<()> {
        for launch in self.launches.values() {
            self.launcher.register(plan, launch)?;
        }
        for node in self.nodes_only_in(Age::New, false) {
            self.processes.set_place(&node, Place::Absent);
        }
        if let Some(builds) = builds {
            Box::pin(self.launcher.add_new_build(builds)).await?;
        }
        Ok(())
    }

    /// Whether a node or a command has asked for a time without faults, and that is not over.
    pub(crate) fn is_suspended(&self) -> Option<tokio::sync::watch::Receiver<bool>> {
        self.stop_faults.as_ref().map(|stop_faults| stop_faults.is_suspended.clone())
    }

    pub(crate) fn server(&self, node: &NodeId) -> Option<&dyn Server> {
        self.described(node).server.as_deref()
    }

    /// Prepares the clients of all workers, so that their first requests are not slower than later ones.
    pub(crate) async fn prepare_clients(&self, workers: u32) -> anyhow::Result<()> {
        let each = (workers as usize).div_ceil(self.serving.len());
        for node in &self.serving {
            self.clients.prepare(node, each).await.map_err(anyhow::Error::msg)?;
        }
        Ok(())
    }

    /// The client address of each node for a command that runs inside a node, or beside them.
    pub(crate) fn addresses_for_commands(&self, inside: Option<&NodeId>) -> BTreeMap<NodeId, SocketAddr> {
        // Only roles have links from other nodes to their ports for clients.
        let source = inside.filter(|node| !self.planned[*node].role.is_empty());
        let address = |node: &NodeId| {
            let own = self.launches[node].client_listen;
            match source {
                _ if self.links.are_switched() || inside == Some(node) => own,
                Some(source) => SocketAddr::new(self.launches[source].cluster[node].ip(), own.port()),
                None => self.endpoints[node],
            }
        };
        self.nodes.iter().map(|node| (node.clone(), address(node))).collect()
    }

    /// The functions of the requests that [`Self::recovery`] sends, if these are not a read and a write.
    pub(crate) fn asked(&self) -> Option<Vec<String>> {
        let functions = self.own_requests.iter().map(|request| request.function().to_owned());
        (functions.len() != 2).then(|| functions.collect())
    }

    /// Whether the requests of the harness go to functions of the user, or there are none.
    pub(crate) fn probes_with_own_functions(&self) -> bool {
        self.own_requests.iter().all(|request| matches!(request, Request::Own { .. }))
    }

    /// Makes a running node print its stacks, if its description or its runtime says how. Returns whether it does.
    pub(crate) fn request_stacks(&self, node: &NodeId) -> bool {
        let signal = match self.process_options(node).stack_signal {
            Some(_) if self.processes.identity(node).is_none() => return false,
            None if self.processes.prints_stacks_at_quit(node) => Signal::QUIT,
            None => return false,
            Some(StackSignal::Quit) => Signal::QUIT,
            Some(StackSignal::Abrt) => Signal::ABORT,
            Some(StackSignal::Usr1) => Signal::USR1,
            Some(StackSignal::Usr2) => Signal::USR2,
        };
        self.processes.request_stacks(node, signal);
        true
    }

    pub(crate) fn own_requests(&self) -> &[Request] {
        &self.own_requests
    }

    /// The longest `start_timeout` of any node.
    pub(crate) fn longest_start(&self) -> Duration {
        self.nodes
            .iter()
            .map(|node| self.part_of(node).start_timeout())
            .fold(self.target.start_timeout(), Duration::max)
    }

    /// A request that reads, or takes from, what no workload uses.
    pub(crate) fn own_read(&self) -> Option<&Request> {
        self.own_requests.first()
    }

    /// Whether a read through a node gets no response.
    pub(crate) async fn leaves_read_waiting(&self, node: &NodeId) -> bool {
        let Some(read) = self.own_read() else { return false };
        self.is_silent_to(node, read).await
    }

    async fn is_silent_to(&self, node: &NodeId, request: &Request) -> bool {
        let began = Instant::now();
        let failure = self.attempt(node, request).await.err();
        failure.is_some_and(|failure| failure.is_silence || began.elapsed() >= self.target.request_timeout())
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
            while let Err(error) = self.attempt(&self.serving[at], request).await {
                errors.insert(at, error.message);
                if patience.is_over() && errors.len() >= self.serving.len().min(NODE_LIMIT) {
                    let errors: Vec<&str> =
                        errors.values().filter_map(|error| error.lines().next()).take(NODE_LIMIT).collect();
                    return Err(format!("`{}` failed through {}", request.function(), errors.join("; ")));
                }
                at = (at + 1) % self.serving.len();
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
        ensure!(!self.processes.guardian_died(), "the guardian ended before the test began");

        // A node that waits for another role does not run either, but has not ended.
        let starting = self.nodes.iter().filter(|node| self.is_starting(node));
        let mut down = starting.filter(|node| !self.processes.is_running(node) && !self.awaits_retry(node));
        let Some((node, (_, status))) = down.find_map(|node| Some((node, self.processes.last_end(node)?)))
        else {
            return Ok(());
        };
        bail!(
            "node {node} did not start: it ended with {status} before the test began. {}{}",
            self.advice_after_exit(node),
            self.last_words(node)
        )
    }

    /// What a node that has ended says about it.
    fn last_words(&self, node: &NodeId) -> String {
        logs::last_words(&self.paths, node, self.server(node))
    }

    fn log_end(&self, node: &NodeId) -> String {
        if self.processes.is_external(node) {
            return "its logs are not known here".to_owned();
        }
        logs::end(&self.paths, node, self.server(node))
    }
}

async fn links(
    plan: &Plan,
    jobs: &[Node],
    processes: &Arc<Processes>,
    paths: &RunPaths,
    sink: &EventSink,
) -> anyhow::Result<Links> {
    // Jobs run where commands do.
    let has_commands = plan.commands.is_some() || !jobs.is_empty();
    let links = match plan.net() {
        Net::Router => Links::routed(processes, &plan.node_ids(), messaging(plan, paths), sink.clone())
            .context("cannot set up the router")?,
        Net::Links => Links::new(processes.registry().clone()).context("cannot set up links")?,
        Net::Switch => Links::switched_for(
            processes,
            &plan.node_ids(),
            plan.seed,
            has_commands,
            &services::fixed_addresses(plan, jobs),
        )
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
        services: maelstrom::services::services(plan.seed),
        journal: paths.messages(),
        greeting: maelstrom::greeting(plan.workload.name(), topology, &nodes),
    }
}

fn insides_of(nodes: &[Node], network: &Network, processes: &Arc<Processes>) -> BTreeMap<NodeId, Inside> {
    let inside = |node: &Node| {
        let inside = Inside {
            container: node.container()?.clone(),
            address: network.listens[&node.id].clients,
            state: files::state(&RunPaths::new(machine::guardian::Container::RUN)),
            shell: Arc::new(NodeShell { processes: processes.clone(), node: node.id.clone() }),
        };
        Some((node.id.clone(), inside))
    };
    nodes.iter().filter_map(inside).collect()
}

fn launches(
    plan: &Plan,
    roles: &Roles,
    network: &Network,
    paths: &RunPaths,
    launcher: &Launcher,
) -> BTreeMap<NodeId, Launch> {
    let loses_power = plan.needs_disks();
    let launch = |(node, listens): (&NodeId, &ListenAddresses)| {
        let role = roles.of(node).expect("invariant: every node has a role");
        let cluster = &network.peers[node];

        let launch = Launch {
            node: node.clone(),
            data: paths.node(node).join("data"),
            state: launcher.state(),
            run: launcher.run_directory().to_owned(),
            trace: paths.trace_plain(node),
            client_listen: listens.clients,
            peer_listen: listens.peers,
            peers: role.nodes.iter().map(|peer| (peer.clone(), cluster[peer])).collect(),
            cluster: cluster.clone(),
            mutant: plan.options.mutant.clone(),
            joins: None,
            contact: None,
            is_empty: true,
            loses_power: loses_power && role.keeps_data,
            serves_commands: plan.commands.is_some(),
        };
        (node.clone(), launch)
    };
    network.listens.iter().map(launch).collect()
}
