//! Starting a cluster: guardian, links, and nodes with the words before their arguments.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use history::{NodeId, RunPaths};
use nemesis::guardian::{Account, NodeSignal, OpenExecutable, SpawnCommand};
use nemesis::links::{Latency, Messaging};
use nemesis::procfs::Image;
use nemesis::{Disk, EventSink, Kind, Links, Processes, Upgrade};
use targets::maelstrom::services::services;
use targets::program::ClientPrograms;
use targets::system::{StopSignal, System};
use targets::{Executable, Launch, Peering, Target, maelstrom};
use tokio::sync::watch;

use super::RunCluster;
use super::network::{AddressBlock, Listens, Network};
use super::ready::{ReadyLogs, own_requests};
use crate::plan::binary::Binaries;
use crate::plan::guardian;
use crate::plan::{Net, Options, Plan};

/// The environment variable that identifies all processes of a run.
const RUN_VARIABLE: &str = "SHAKEDOWN_RUN_DIR";
/// The interpreter of the launchers of targets.
const SHELL: &str = "/bin/sh";
/// The longest first line of a script; the kernel reads 256 bytes.
const LINE_LIMIT_BYTES: u64 = 256;

impl RunCluster {
    /// Starts the guardian, the links and every node. The nodes may not be ready yet.
    pub(crate) async fn start(
        plan: &Plan,
        binaries: &Binaries,
        paths: &RunPaths,
        sink: &EventSink,
    ) -> anyhow::Result<Arc<Self>> {
        let target = plan.target.shared();
        let mut guardian = guardian()?;
        guardian.env(RUN_VARIABLE, &paths.dir);
        let processes = Processes::start(guardian, sink.clone())?;
        let program = Program::of(&*target, binaries);
        let executable = open(&processes, &program.executable).await?;
        let upgrade =
            upgrade(&processes, executable, binaries, target.properties().downgrade_refusals).await?;
        let addresses = AddressBlock::claim()?;
        let links = links(plan, &processes, paths, sink).await?;
        let nodes = plan.node_ids();
        let network = match target.system().and_then(System::addresses) {
            Some(listed) => Network::of_running(&nodes, listed).await?,
            None => Network::open(&*target, &nodes, &links, &addresses).await?,
        };
        let launches = launches(plan, &network, paths);
        let advertised = &launches[&nodes[0]].peers;
        let leader_programs = target
            .system()
            .is_some_and(System::client_names_leader)
            .then(|| programs(&target, &network.direct, advertised, paths));
        let programs = programs(&target, &network.endpoints, advertised, paths);
        let probe = match target.system() {
            Some(system) => {
                let pair = |(node, asked): (&NodeId, &SocketAddr)| (*asked, advertised[node].ip());
                system.probe(network.direct.iter().map(pair).collect())
            }
            None => target.status_probe(),
        };
        let cluster = Self {
            launches,
            probe: probe.context("cannot set up the status probe")?,
            operator: target.operator().transpose().context("cannot set up operations")?,
            membership: target.membership().transpose().context("cannot set up membership changes")?,
            target,
            processes,
            links,
            ready_logs: ReadyLogs::default(),
            programs,
            leader_programs: leader_programs.flatten(),
            endpoints: network.endpoints,
            nodes,
            direct: network.direct,
            leader: watch::Sender::new(None),
            upgrade,
            program: program.words,
            extra_args: plan.options.node_args.clone(),
            own_requests: own_requests(plan),
            clocks: plan.nemesis.iter().filter_map(|nemesis| nemesis.kind().clock()).collect(),
            paths: paths.clone(),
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
            let command = self.target.command(launch);
            write_files(&directory, &command.files)?;
            let command = SpawnCommand {
                executable,
                arguments: self.arguments(command.args),
                environment: self.environment(command.env),
                stdout: directory.join("stdout.log"),
                stderr: directory.join("stderr.log"),
                directory,
                account: self.target.properties().refuses_root.then_some(Account::Disguised),
                clock: None,
                is_outlived: false,
                is_piped: self.links.are_routed(),
            };
            let clock = command.directory.join("clock");
            self.processes.add(node.clone(), command);
            self.processes.set_stop(node, stop(&*self.target));
            if disks {
                let backing = self.paths.node(node).join("disk");
                std::fs::create_dir(&backing)
                    .with_context(|| format!("cannot create {}", backing.display()))?;
                self.processes.set_disk(node, Disk::new(launch.data.clone(), backing, promises));
            }
            if !self.clocks.is_empty() {
                let given =
                    std::path::absolute(&clock).and_then(|path| self.processes.give_clock(node, &path));
                given.with_context(|| format!("cannot write {}", clock.display()))?;
            }
        }
        for node in &self.nodes {
            self.processes.launch(node).await.with_context(|| format!("cannot start node {node}"))?;
        }
        Ok(())
    }

    /// All arguments of a node, starting with the program name.
    pub(super) fn arguments(&self, arguments: Vec<String>) -> Vec<String> {
        self.program.iter().cloned().chain(arguments).chain(self.extra_args.clone()).collect()
    }

    /// The environment of a node: minimal, and the same on every machine, unless the target adds to it.
    pub(super) fn environment(&self, more: BTreeMap<String, String>) -> Vec<(String, String)> {
        let path = std::env::var("PATH").unwrap_or_else(|_| "/usr/local/bin:/usr/bin:/bin".into());
        let own = |name: &str, value: String| (name.to_owned(), value);
        let dir = || self.paths.dir.display().to_string();
        let usual = [
            own("PATH", path),
            own("HOME", dir()),
            own("LANG", "C.UTF-8".to_owned()),
            own("TZ", "UTC".to_owned()),
        ];
        // Programs use the first of two variables with the same name, or the last.
        let all: BTreeMap<String, String> =
            usual.into_iter().chain(more).chain([own(RUN_VARIABLE, dir())]).collect();
        all.into_iter().collect()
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
            .await
            .context("cannot set up the router")?,
        Net::Links => Links::new(processes.registry().clone()).await.context("cannot set up links")?,
        Net::Switch => Links::switched(processes, &plan.node_ids(), plan.seed)
            .await
            .context("cannot set up the switch (--net switch; see `shakedown doctor`)")?,
    };
    if plan.has_faults(Kind::needs_framing)
        && let Some(framing) = plan.target.properties().framing
    {
        links.set_framing(framing).await.context("cannot set up links")?;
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
        greetings: maelstrom::greetings(plan.workload.name(), topology, &nodes),
    }
}

/// The start parameters of each node.
fn launches(plan: &Plan, network: &Network, paths: &RunPaths) -> BTreeMap<NodeId, Launch> {
    let loses_power = plan.needs_disks();
    let launch = |(node, listens): (&NodeId, &Listens)| {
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
    network.listens.iter().map(launch).collect()
}

/// The client programs of a target that has them, for nodes that they reach at `endpoints`, and that advertise other addresses.
pub(super) fn programs(
    target: &Arc<dyn Target>,
    endpoints: &BTreeMap<NodeId, SocketAddr>,
    advertised: &BTreeMap<NodeId, SocketAddr>,
    paths: &RunPaths,
) -> Option<ClientPrograms> {
    let first = endpoints.first_key_value()?.0.clone();
    let offer = target.system()?.offer().clone();
    let (shared, dir) = (target.clone(), paths.dir.clone());
    let (endpoints, advertised) = (endpoints.clone(), advertised.clone());
    let command = move |node: &NodeId| {
        let log = dir.join(format!("clients-{node}.log"));
        shared.system()?.client_program(node, &endpoints, &advertised, log)
    };
    command(&first)?;
    let command = move |node: &NodeId| command(node).expect("invariant: it does not depend on the node");
    Some(ClientPrograms::new(target.request_timeout(), offer, command))
}

/// Writes the files of a node that its target describes.
fn write_files(directory: &Path, files: &BTreeMap<PathBuf, String>) -> anyhow::Result<()> {
    for (name, text) in files {
        let path = directory.join(name);
        let folder = path.parent().unwrap_or(directory);
        let written = std::fs::create_dir_all(folder).and_then(|()| std::fs::write(&path, text));
        written.with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(())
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

/// The build that nodes are upgraded to, if the plan has one.
async fn upgrade(
    processes: &Processes,
    from: OpenExecutable,
    binaries: &Binaries,
    refusals: &'static [&'static str],
) -> anyhow::Result<Option<Upgrade>> {
    let Some(path) = binaries.upgrade.clone() else { return Ok(None) };
    let to = open(processes, &path).await?;
    let image = Image::of_file(&path).with_context(|| format!("cannot inspect {}", path.display()))?;
    Ok(Some(Upgrade { from, to, image, path, refusals }))
}

/// What the guardian executes.
pub(super) struct Program {
    pub(super) executable: PathBuf,
    /// The name of the program, and for nodes the arguments that all of them have.
    pub(super) words: Vec<String>,
}

impl Program {
    /// The program of all nodes.
    pub(super) fn of(target: &dyn Target, binaries: &Binaries) -> Self {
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
    pub(super) fn of_description(path: &Path) -> Self {
        let shown = path.to_string_lossy().into_owned();
        match interpreter(path) {
            Some((interpreter, argument)) => {
                let words = [interpreter.clone()].into_iter().chain(argument).chain([shown]).collect();
                Self { executable: interpreter.into(), words }
            }
            None => Self { executable: path.to_owned(), words: vec![shown] },
        }
    }
}

/// The interpreter in the first line of a script, and its argument.
fn interpreter(path: &Path) -> Option<(String, Option<String>)> {
    let mut line = String::new();
    BufReader::new(File::open(path).ok()?).take(LINE_LIMIT_BYTES).read_line(&mut line).ok()?;
    let line = line.strip_prefix("#!")?.trim();
    match line.split_once([' ', '\t']) {
        Some((interpreter, argument)) => Some((interpreter.to_owned(), Some(argument.trim().to_owned()))),
        None => (!line.is_empty()).then(|| (line.to_owned(), None)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_line_of_a_script_names_its_interpreter() {
        let dir = tempfile::tempdir().unwrap();
        let read = |text: &[u8]| {
            let path = dir.path().join("file");
            std::fs::write(&path, text).unwrap();
            interpreter(&path)
        };
        let text = |text: &str| text.to_owned();
        assert_eq!(read(b"#!/bin/sh\n"), Some((text("/bin/sh"), None)));
        assert_eq!(
            read(b"#! /usr/bin/env  -S python3 -u\nx"),
            Some((text("/usr/bin/env"), Some(text("-S python3 -u"))))
        );
        assert_eq!(read(b"\x7fELF\x02\xff"), None);
        assert_eq!(read(b"#!"), None);
    }
}
