//! Clusters of our Raft server and of etcd, as processes that end with the benchmark, and their load generator: `bench/node`, a
//! program of its own that knows both protocols.

use std::env;
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::SERVER;
use crate::output;
use crate::system::version;
use xtask::cargo;

/// All nodes have the same ports, and loopback addresses of their own.
const CLIENT_PORT: u16 = 2379;
const PEER_PORT: u16 = 2380;
/// How long a node may take to say how it is.
const STATUS_LIMIT: Duration = Duration::from_secs(1);
/// How long a cluster may take until it is settled.
const SETTLE_LIMIT: Duration = Duration::from_secs(30);
const SETTLE_PAUSE: Duration = Duration::from_millis(20);

/// Keys of the load, and the size of their values.
pub(crate) const KEYS: u64 = 10_000;
pub(crate) const VALUE_BYTES: u64 = 256;

/// It is apart from the workspace, whose crates it shares nothing with, and so is what it is built into.
const MANIFEST: &str = "--manifest-path=bench/node/Cargo.toml";
const TARGET: &str = "--target-dir=target/bench/load-generator";
const GENERATOR: &str = "target/bench/load-generator/release/load-generator";

/// What differs between the servers.
#[derive(Debug)]
pub(crate) struct System {
    pub(crate) name: &'static str,
    /// What the generator has to speak.
    pub(crate) protocol: &'static str,
    /// The second byte of the addresses.
    network: u8,
    /// What to call a node with, and how each of the `{members}` is written. Timeouts, batches and snapshots are the defaults.
    arguments: &'static str,
    member: &'static str,
    /// The request for the status of a node, and where the answer says who it is, who leads, and what it has applied.
    status: &'static str,
    fields: [&'static str; 3],
}

pub(crate) const SHAKEDOWN: System = System {
    name: "shakedown",
    protocol: "http",
    network: 101,
    arguments: "node --id {name} --data {data} --client {client} --peer {peer} --cluster {members}",
    member: "{name}={peer}",
    status: "GET /status",
    fields: ["/id", "/leader", "/applied"],
};

pub(crate) const ETCD: System = System {
    name: "etcd",
    protocol: "grpc",
    network: 102,
    arguments: "--name {name} --data-dir {data} --listen-client-urls http://{client} --advertise-client-urls http://{client} \
                --listen-peer-urls http://{peer} --initial-advertise-peer-urls http://{peer} --initial-cluster {members} \
                --initial-cluster-state new --initial-cluster-token bench --logger zap --log-level error",
    member: "{name}=http://{peer}",
    status: "POST /v3/maintenance/status",
    fields: ["/header/member_id", "/leader", "/raftAppliedIndex"],
};

#[derive(Debug, Clone)]
pub(crate) struct Program {
    pub(crate) system: &'static System,
    pub(crate) path: PathBuf,
}

/// A cluster, whose processes and data end with it.
#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) program: Program,
    nodes: u8,
    processes: Vec<Process>,
    directory: TempDir,
}

impl Program {
    pub(crate) fn version(&self) -> anyhow::Result<String> {
        let said = version(Command::new(&self.path).arg("--version"));
        let said = said.with_context(|| format!("{} cannot be started", self.path.display()))?;
        Ok(said.replace(" Version:", ""))
    }
}

impl Cluster {
    /// A cluster that is not started, without data.
    fn prepare(program: &Program, work: &Path, nodes: u8) -> anyhow::Result<Self> {
        let directory = tempfile::tempdir_in(work).with_context(|| work.display().to_string())?;
        Ok(Self { program: program.clone(), nodes, processes: Vec::new(), directory })
    }

    /// Starts a cluster without data, and says how many seconds it took until a write was acknowledged.
    pub(crate) fn start(program: &Program, work: &Path, nodes: u8) -> anyhow::Result<(Self, f64)> {
        let mut cluster = Self::prepare(program, work, nodes)?;
        let probe = cluster.generator(0, &json!("first-write")).stdout(Stdio::piped()).spawn();
        let mut probe = Process(probe.context("cannot start the load generator")?);
        let output = probe.0.stdout.as_mut().context("invariant: the output was asked for")?;
        let mut lines = BufReader::new(output).lines();
        let _ready = lines.next().context("the load generator has ended")??;
        let begin = Instant::now();
        cluster.processes = (1..=nodes).map(|node| cluster.spawn(node)).collect::<Result<_, _>>()?;
        let _acknowledged = lines.next().context("the load generator has ended")??;
        Ok((cluster, begin.elapsed().as_secs_f64()))
    }

    /// Lets the load generator do a task, and returns column, value and unit of each figure. `observe` is called at intervals.
    pub(crate) fn run(
        &self,
        leader: usize,
        task: &Value,
        observe: impl FnMut(u32),
    ) -> anyhow::Result<Vec<(String, f64, String)>> {
        Ok(serde_json::from_str(&output(&mut self.generator(leader, task), observe)?)?)
    }

    /// The command of the load generator. `bench/node/src/main.rs` describes its argument.
    fn generator(&self, leader: usize, task: &Value) -> Command {
        let job = json!({
            "task": task,
            "protocol": self.program.system.protocol,
            "addresses": self.clients(),
            "processes": self.processes(),
            "leader": leader,
            "space": { "keys": KEYS, "value_bytes": VALUE_BYTES },
        });
        let mut command = Command::new(xtask::files::root().join(GENERATOR));
        command.arg(job.to_string());
        command
    }

    fn spawn(&self, node: u8) -> anyhow::Result<Process> {
        let mut command = Command::new(env::current_exe()?);
        command.arg(SERVER).arg(&self.program.path).args(self.arguments(node));
        xtask::process::spawn(&mut command, &self.log_of(node)).map(Process)
    }

    fn arguments(&self, node: u8) -> Vec<String> {
        let System { arguments, member, .. } = self.program.system;
        let members: Vec<String> = (1..=self.nodes).map(|node| self.fill_in(member, node)).collect();
        let words = arguments.split(' ').map(|word| self.fill_in(word, node));
        words.map(|word| word.replace("{members}", &members.join(","))).collect()
    }

    fn fill_in(&self, template: &str, node: u8) -> String {
        let name = format!("n{node}");
        template
            .replace("{data}", &self.directory.path().join(&name).display().to_string())
            .replace("{name}", &name)
            .replace("{client}", &self.address(node, CLIENT_PORT).to_string())
            .replace("{peer}", &self.address(node, PEER_PORT).to_string())
    }

    fn address(&self, node: u8, port: u16) -> SocketAddr {
        // Two benchmarks at the same time would be wrong, but should not meet.
        let process = (std::process::id() % 250 + 1) as u8;
        (Ipv4Addr::new(127, self.program.system.network, process, node), port).into()
    }

    fn log_of(&self, node: u8) -> PathBuf {
        self.directory.path().join(format!("n{node}.log"))
    }

    /// Where clients find the nodes.
    fn clients(&self) -> Vec<SocketAddr> {
        (1..=self.nodes).map(|node| self.address(node, CLIENT_PORT)).collect()
    }

    pub(crate) fn processes(&self) -> Vec<u32> {
        self.processes.iter().map(|process| process.0.id()).collect()
    }

    /// Waits until all nodes are up, agree on one leader, and have applied the same; says which one leads.
    pub(crate) fn settle(&mut self) -> anyhow::Result<usize> {
        let deadline = Instant::now() + SETTLE_LIMIT;
        loop {
            self.ensure_running()?;
            let status = |client| status(self.program.system, client).ok();
            let statuses: Option<Vec<Vec<Value>>> = self.clients().into_iter().map(status).collect();
            if let Some(leader) = statuses.as_deref().and_then(settled) {
                return Ok(leader);
            }
            ensure!(Instant::now() <= deadline, "{} does not settle", self.program.system.name);
            sleep(SETTLE_PAUSE);
        }
    }

    /// A node that has ended by itself is an error, with the end of what it said.
    fn ensure_running(&mut self) -> anyhow::Result<()> {
        let ended = |process: &mut Process| !matches!(process.0.try_wait(), Ok(None));
        if let Some(node) = self.processes.iter_mut().position(ended) {
            let log = fs::read_to_string(self.log_of(node as u8 + 1))?;
            bail!("node {} has ended: {}", node + 1, log.lines().last().unwrap_or_default());
        }
        Ok(())
    }

    /// Starts a node again that was killed.
    pub(crate) fn restart(&mut self, node: usize) -> anyhow::Result<()> {
        let status = self.processes[node].0.wait()?;
        ensure!(!status.success(), "the node was killed, but ended with success");
        self.processes[node] = self.spawn(node as u8 + 1)?;
        Ok(())
    }
}

/// A process that ends with this value.
#[derive(Debug)]
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Builds the load generator, which every [`Cluster`] needs.
pub(crate) fn build_generator() -> anyhow::Result<()> {
    cargo::run(&format!("build {MANIFEST} {TARGET} --release --quiet --locked"))
}

/// Asks a node who it is, who leads, and what it has applied. It is an error when it leaves out something, as etcd does when there is
/// no leader.
fn status(system: &System, client: SocketAddr) -> anyhow::Result<Vec<Value>> {
    let mut stream = TcpStream::connect_timeout(&client, STATUS_LIMIT)?;
    stream.set_read_timeout(Some(STATUS_LIMIT))?;
    // HTTP/1.0 has no chunks.
    write!(stream, "{} HTTP/1.0\r\nHost: bench\r\nContent-Length: 2\r\n\r\n{{}}", system.status)?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    let (_, body) = answer.split_once("\r\n\r\n").context("an answer without a body")?;
    let status: Value = serde_json::from_str(body)?;
    let fields = system.fields.iter().map(|field| status.pointer(field).cloned());
    fields.collect::<Option<_>>().with_context(|| format!("{client} said something else than its status"))
}

/// The leader, if all name the same, and all have applied the same.
fn settled(statuses: &[Vec<Value>]) -> Option<usize> {
    let agreed = &statuses.first()?[1..];
    let is_agreed = statuses.iter().all(|status| status[1..] == *agreed);
    statuses.iter().position(|status| is_agreed && status[0] == agreed[0])
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn cluster_is_settled_if_all_agree() {
        let settled = |statuses: Value| settled(&serde_json::from_value::<Vec<_>>(statuses).unwrap());
        let with = |third: Value| settled(json!([["n1", "n2", 7], ["n2", "n2", 7], third]));
        assert_eq!(with(json!(["n3", "n2", 7])), Some(1));
        assert_eq!(with(json!(["n3", "n2", 6])), None, "n3 is late");
        assert_eq!(with(json!(["n3", "n3", 7])), None, "there are two");
        assert_eq!(settled(json!([["n1", null, 7], ["n2", null, 7]])), None, "there is none");
    }

    #[test]
    fn both_servers_say_who_leads() {
        let ours = json!({ "id": "n1", "role": "leader", "leader": "n1", "applied": 7 });
        let theirs = json!({ "header": { "member_id": "17" }, "leader": "17", "raftAppliedIndex": "7" });
        let lonely = json!({ "header": { "member_id": "17" }, "raftAppliedIndex": "7" });
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let said = |system, answer: &Value| {
            std::thread::scope(|scope| {
                scope.spawn(|| {
                    let mut stream = listener.accept().unwrap().0;
                    // The request comes in pieces, and closing before the last would reset the connection.
                    BufReader::new(&stream).skip_until(b'}').unwrap();
                    write!(stream, "HTTP/1.0 200 OK\r\nServer: mock\r\n\r\n{answer}").unwrap();
                });
                status(system, listener.local_addr().unwrap()).ok()
            })
        };
        assert_eq!(said(&SHAKEDOWN, &ours), Some(vec![json!("n1"), json!("n1"), json!(7)]));
        assert_eq!(said(&ETCD, &theirs), Some(vec![json!("17"), json!("17"), json!("7")]));
        assert_eq!(said(&ETCD, &lonely), None);
    }

    #[test]
    fn every_node_gets_the_addresses_of_all_others() {
        let work = tempfile::tempdir().unwrap();
        for system in [&SHAKEDOWN, &ETCD] {
            let program = Program { system, path: "/bin/server".into() };
            let cluster = Cluster::prepare(&program, work.path(), 3).unwrap();
            let arguments = cluster.arguments(2).join(" ");
            assert!((1..=3).all(|node| arguments.contains(&cluster.address(node, PEER_PORT).to_string())));
            assert!(arguments.contains("/n2") && !arguments.contains("/n1"), "{arguments}");
            assert!(!arguments.contains('{'), "{arguments}");
        }
    }

    #[test]
    fn node_that_ends_is_quoted() {
        let work = tempfile::tempdir().unwrap();
        let program = Program { system: &SHAKEDOWN, path: "/bin/server".into() };
        let mut cluster = Cluster::prepare(&program, work.path(), 1).unwrap();
        fs::write(cluster.log_of(1), "begin\nno such disk\n").unwrap();
        cluster.processes.push(Process(Command::new("true").spawn().unwrap()));
        cluster.processes[0].0.wait().unwrap();
        assert_eq!(cluster.settle().unwrap_err().to_string(), "node 1 has ended: no such disk");
    }
}
