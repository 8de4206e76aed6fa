//! The switch: nodes in separate network namespaces are connected only by it, and it applies the rules to their
//! packets.

use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::Stdio;
use std::time::Duration;

use machine::disk::Promises;
use machine::links::{ANY_PORT, Endpoint, Link, Links, Noise, Rule, SeriesProbe};
use tokio::io::AsyncReadExt;

use crate::common::cluster::{
    TestHost, has_disks, has_role, has_switch, is_alone, role_command, serve_peers,
};
use crate::common::{FAULT, LIMIT, eventually, forth, n, within};

const PORT: u16 = 20_010;
const GREETING: &[u8; 6] = b"hello\n";
/// The size of a block between two peers.
const BLOCK_BYTES: usize = 16 << 10;
/// The number of packets of a probe, and how long to wait for those that are lost.
const PROBES: usize = 200;
const WAIT: Duration = Duration::from_secs(1);
/// A delay that no probe has by chance.
const DELAY: Duration = Duration::from_millis(200);

/// The process of a node: greets its clients, and sends predictable bytes to its peer. It logs the number of received
/// blocks, and of damaged ones.
#[test]
fn talker_process() {
    if has_role("switch::talker") {
        serve_peers(talk, hear);
    }
}

/// No part of it can be mistaken for another.
fn block(number: u32) -> Vec<u8> {
    (0..BLOCK_BYTES as u32 / 4)
        .flat_map(|word| (number * 7919 + word).wrapping_mul(2_654_435_761).to_be_bytes())
        .collect()
}

fn talk(mut stream: TcpStream) -> std::io::Result<()> {
    (0..).try_for_each(|number| {
        std::thread::sleep(Duration::from_millis(1));
        stream.write_all(&block(number))
    })
}

fn hear(mut stream: TcpStream) {
    // The client may have closed already.
    let _ = stream.write_all(GREETING);
    let mut received = vec![0; BLOCK_BYTES];
    for number in 0.. {
        if stream.read_exact(&mut received).is_err() {
            return;
        }
        println!("{}", if received == block(number) { "block" } else { "damaged" });
    }
}

/// Two nodes with a switch.
struct Scene {
    host: TestHost,
    links: Links,
}

impl Scene {
    /// `None`, with a message, when this machine does not support a switch.
    async fn new() -> Option<Self> {
        if !has_switch().await {
            return None;
        }
        let host = TestHost::new();
        let links = Links::switched(&host.processes, &[n(1), n(2)], 7).await.unwrap();
        for i in [1, 2] {
            host.add_peer(&n(i), "switch::talker", address(&links, i), &[address(&links, 3 - i)]).await;
        }
        Some(Self { host, links })
    }

    /// The same with running nodes.
    async fn talking() -> Option<Self> {
        let scene = Self::new().await?;
        for i in [1, 2] {
            scene.host.processes.launch(&n(i)).await.unwrap();
        }
        scene.talks_on().await;
        Some(scene)
    }

    fn blocks(&self, i: usize) -> usize {
        self.host.output(&n(i)).matches("block\n").count()
    }

    /// Waits until both nodes have received more.
    async fn talks_on(&self) {
        let before = [1, 2].map(|i| self.blocks(i));
        eventually("both nodes hear each other", || self.blocks(1) > before[0] && self.blocks(2) > before[1])
            .await;
    }
}

fn address(links: &Links, node: usize) -> SocketAddr {
    (links.address(&n(node)).unwrap(), PORT).into()
}

fn noisy(noise: Noise) -> Rule {
    Rule { noise, ..Rule::OPEN }
}

/// Waits for all packets, unless the rule of the link loses some.
async fn probe(links: &Links, link: &Link) -> SeriesProbe {
    let Rule { held, noise, .. } = links.rule(link);
    let wait = if held || noise.loss + noise.corruption > 0 { WAIT } else { LIMIT };
    links.probe_series(link, PROBES, wait).await.unwrap().unwrap()
}

#[tokio::test]
async fn nodes_reach_each_other_only_through_the_switch() {
    let Some(scene) = Scene::talking().await else { return };
    // A packet is counted after it has arrived.
    let carried = |link: Link| scene.links.stats()[&link].bytes_out > BLOCK_BYTES;
    eventually("both directions are counted", || carried(forth()) && carried(forth().reversed())).await;
    let pid = scene.host.processes.identity(&n(1)).unwrap().pid;
    assert_eq!(interfaces(&pid.to_string()), ["lo", "eth0"]);
    let elsewhere = [interfaces("self"), interfaces(&scene.host.processes.guardian().pid().to_string())];
    assert!(elsewhere.iter().flatten().all(|name| !name.starts_with("host")), "the machine sees no cable");
}

/// The names of the network interfaces of a process.
fn interfaces(pid: &str) -> Vec<String> {
    let seen = fs::read_to_string(format!("/proc/{pid}/net/dev")).unwrap();
    let rows = seen.lines().skip(2).filter_map(|line| line.split_once(':'));
    rows.map(|(name, _)| name.trim().to_owned()).collect()
}

#[tokio::test]
async fn clients_and_harness_reach_a_node_from_loopback() {
    let Some(scene) = Scene::talking().await else { return };
    let node = address(&scene.links, 1);
    let client = scene.links.listen_clients(ANY_PORT, &n(1), node).await.unwrap();
    let past = scene.links.listen_past(ANY_PORT, node).await.unwrap();
    let greeting = async |address: SocketAddr| {
        let mut greeting = [0; GREETING.len()];
        let mut stream = tokio::net::TcpStream::connect(address).await?;
        stream.read_exact(&mut greeting).await.map(|_| greeting)
    };
    assert!(client.ip().is_loopback() && past.ip().is_loopback());
    assert_eq!(within(greeting(client)).await.unwrap(), *GREETING);
    for link in Link::both(Endpoint::Clients, n(1)) {
        scene.links.impose(FAULT, &link, Rule::HOLD);
    }
    assert!(tokio::time::timeout(WAIT, greeting(client)).await.is_err(), "clients are cut off");
    assert_eq!(within(greeting(past)).await.unwrap(), *GREETING);
}

/// The table of all sockets of the machine, in `/proc`, takes milliseconds to read.
#[tokio::test]
async fn whether_a_node_listens_costs_little_processor_time() {
    const LOOKS: u32 = 100;
    const MOST: Duration = Duration::from_millis(1);
    let Some(scene) = Scene::new().await else { return };
    let is_listening = |i| scene.links.is_listening(address(&scene.links, i));
    scene.host.processes.launch(&n(1)).await.unwrap();
    eventually("n1 listens", || is_listening(1)).await;
    let before = processor_time();
    assert!((0..LOOKS).all(|_| !is_listening(2)));
    let used = processor_time() - before;
    assert!(used < MOST * LOOKS, "{used:?}");
}

/// The processor time of this thread, which is the first number.
fn processor_time() -> Duration {
    let numbers = fs::read_to_string("/proc/thread-self/schedstat").unwrap();
    Duration::from_nanos(numbers.split(' ').next().unwrap().parse().unwrap())
}

#[tokio::test]
async fn cut_stops_one_direction_until_it_is_lifted() {
    let Some(scene) = Scene::talking().await else { return };
    for rule in [Rule::HOLD, noisy(Noise { loss: 100, ..Noise::NONE })] {
        scene.links.impose(FAULT, &forth(), rule);
        assert_eq!(probe(&scene.links, &forth()).await.lost, PROBES);
        assert_eq!(probe(&scene.links, &forth().reversed()).await.lost, 0);
        assert_eq!(scene.links.probe(&forth(), WAIT).await.unwrap(), None);
        scene.links.lift(FAULT);
        assert!(scene.links.probe(&forth(), LIMIT).await.unwrap().is_some());
        scene.talks_on().await;
    }
    let stats = &scene.links.stats()[&forth()];
    assert!(stats.bytes_held > 0 && stats.packets_hit > 0, "{stats:?}");
}

#[tokio::test]
async fn packets_are_lost_duplicated_reordered_and_delayed_as_configured() {
    let Some(scene) = Scene::new().await else { return };
    assert!(probe(&scene.links, &forth()).await.is_clean());
    let third = 33;
    let with = async |rule: Rule| {
        scene.links.impose(FAULT, &forth(), rule);
        probe(&scene.links, &forth()).await
    };
    let part = PROBES / 5..PROBES / 2;
    let lossy = with(noisy(Noise { loss: third, ..Noise::NONE })).await;
    assert!(part.contains(&lossy.lost) && lossy.repeated + lossy.reordered + lossy.damaged == 0, "{lossy:?}");
    let double = with(noisy(Noise { duplication: third, ..Noise::NONE })).await;
    assert!(part.contains(&double.repeated) && double.lost + double.damaged == 0, "{double:?}");
    let mixed = with(noisy(Noise { reordering: third, ..Noise::NONE })).await;
    assert!(mixed.reordered > 0 && mixed.lost + mixed.repeated + mixed.damaged == 0, "{mixed:?}");
    let late = with(Rule::late(DELAY, DELAY)).await;
    assert!(late.is_clean() && late.fastest.unwrap() >= DELAY, "{late:?}");
}

#[tokio::test]
async fn corrupted_packets_are_dropped_by_the_kernel() {
    let Some(scene) = Scene::talking().await else { return };
    let corrupt = |percent| {
        let noise = Noise { corruption: percent, ..Noise::NONE };
        for link in Link::both(n(1), n(2)) {
            scene.links.impose(FAULT, &link, noisy(noise));
        }
    };
    corrupt(25);
    // Probes have no checksums.
    let shown = probe(&scene.links, &forth()).await;
    assert!(shown.damaged > PROBES / 10, "{shown:?}");
    // With more loss TCP sometimes pauses for half a minute, because its timeouts double.
    corrupt(5);
    let hit = || scene.links.stats()[&forth()].packets_hit;
    eventually("many packets of the nodes are corrupted", || hit() > 100).await;
    scene.talks_on().await;
    scene.links.lift(FAULT);
    scene.talks_on().await;
    for i in [1, 2] {
        let log = scene.host.output(&n(i));
        assert!(!log.contains("damaged"), "{log}");
    }
}

#[tokio::test]
async fn disks_work_with_a_switch() {
    if !has_disks().await {
        return;
    }
    let Some(scene) = Scene::new().await else { return };
    scene.host.add_shell(&n(3), "echo inside > n3.data/file; cat /proc/net/dev; sleep 3600").await.unwrap();
    let backing = scene.host.add_disk(&n(3), Promises::Ordered);
    for i in 1..=3 {
        scene.host.processes.launch(&n(i)).await.unwrap();
    }
    scene.talks_on().await;
    let written = || fs::read_to_string(backing.join("file")).unwrap_or_default();
    eventually("the disk is written to", || written() == "inside\n").await;
}

/// An orchestrator with a node at a switch. Its parent, a test, kills it.
#[tokio::test(flavor = "multi_thread")]
async fn orchestrator_process() {
    if has_role("switch::orchestrator") {
        let host = TestHost::new();
        let _links = Links::switched(&host.processes, &[n(1)], 0).await.unwrap();
        let identity = host.start_shell(&n(1), "sleep 7711 & (setsid sleep 7712 &) ; exec sleep 7713").await;
        fs::write(std::env::var("REPORT").unwrap(), identity.pid.to_string()).unwrap();
        std::future::pending().await
    }
}

/// The network namespaces that a process holds open. A guardian has those of the hosts, and that of the far ends of their cables.
fn held_namespaces(pid: &str) -> Vec<String> {
    let held = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    let targets = held.filter_map(|entry| fs::read_link(entry.path()).ok()?.to_str().map(str::to_owned));
    targets.filter(|target| target.starts_with("net:")).collect()
}

/// The network namespace of a process.
fn namespace(pid: &str) -> Option<String> {
    Some(fs::read_link(format!("/proc/{pid}/ns/net")).ok()?.to_str()?.to_owned())
}

/// Whether a process runs in one of these network namespaces, or holds one open.
fn anybody_is_in(namespaces: &[String]) -> bool {
    let pids = fs::read_dir("/proc").unwrap().flatten().flat_map(|entry| entry.file_name().into_string());
    let mut used = pids.flat_map(|pid| held_namespaces(&pid).into_iter().chain(namespace(&pid)));
    used.any(|namespace| namespaces.contains(&namespace))
}

#[tokio::test]
async fn killed_orchestrator_leaves_no_namespace() {
    if !has_switch().await || !is_alone("switch::killed_orchestrator_leaves_no_namespace") {
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let report = directory.path().join("report");
    let mut command = role_command("switch::orchestrator");
    let mut orchestrator = command.env("REPORT", &report).stdout(Stdio::null()).spawn().unwrap();
    eventually("the node runs", || report.exists() && !fs::read_to_string(&report).unwrap().is_empty()).await;
    let node = fs::read_to_string(&report).unwrap();
    let guardian = machine::procfs::children(orchestrator.id().cast_signed())[0].to_string();
    let namespaces = held_namespaces(&guardian);
    assert!(namespaces.contains(&namespace(&node).unwrap()) && namespaces.len() >= 3);
    assert!(!namespaces.contains(&namespace("self").unwrap()));
    assert!(anybody_is_in(&namespaces));
    orchestrator.kill().unwrap();
    orchestrator.wait().unwrap();
    eventually("the namespaces are gone", || !anybody_is_in(&namespaces)).await;
}
