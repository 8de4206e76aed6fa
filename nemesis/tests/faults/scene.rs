//! Three real processes that send bytes to each other through attributed links, and the requests of a test to them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU32;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use async_trait::async_trait;
use history::FaultPhase::*;
use history::{FaultPhase, Framing, NodeId, RunEvent, ScheduledFault};
use machine::links::{ANY_PORT, Endpoint, Link, LinkStats, Links, Unattributed};
use machine::process::Processes;
use machine::procfs::{Identity, TaskCount};
use nemesis::queue::{Demands, Queue, Setting, Timing};
use nemesis::runner::{Part, Rules, Summary, run};
use nemesis::scripts::Scripts;
use nemesis::{Cluster, CustomFault, Nemesis, NodeStatus, Operation, RequestError};
use tokio::io::AsyncWriteExt;
use tokio::sync::watch;

use crate::common::cluster::{TestHost, has_disks, has_switch, role_arguments};
use crate::common::{LIMIT, eventually, holds, n, own_address, within};
pub(crate) use crate::events::*;
pub(crate) use crate::rules::{KEEP_QUORUM, ON_TIME};
use crate::{MESSAGE, PREAMBLE, READ};

pub(crate) const NODES: usize = 3;
const ELECTION_TIMEOUT: Duration = Duration::from_millis(100);
/// The interval at which a node sends a byte to each peer.
pub(crate) const BEAT: Duration = Duration::from_millis(5);
/// The port of nodes with network namespaces.
const SWITCHED_PORT: u16 = 20_010;
/// The time of a fault whose effect does not matter.
pub(crate) const A_WHILE: Duration = Duration::from_millis(200);
/// The same for a fault that repeats its steps, or waits for an event.
pub(crate) const A_LONG_WHILE: Duration = Duration::from_secs(2);
/// Longer than any test runs.
pub(crate) const FOR_EVER: Duration = Duration::from_secs(3600);

/// The test double of a system under test: real processes and links, and a leader that the test appoints.
pub(crate) struct FakeCluster {
    pub(crate) processes: Arc<Processes>,
    pub(crate) links: Links,
    pub(crate) upstreams: BTreeMap<NodeId, SocketAddr>,
    pub(crate) directory: PathBuf,
    /// Requests for the leader wait for this lock.
    pub(crate) election: tokio::sync::Mutex<()>,
    pub(crate) delay_halvings: AtomicU32,
    behaviour: Mutex<Behaviour>,
}

/// What the system reports and does, which a test can change at any time.
#[derive(Default)]
pub(crate) struct Behaviour {
    pub(crate) leader: Option<NodeId>,
    pub(crate) upgrade: Option<nemesis::UpgradePasses>,
    pub(crate) offers_transfer: bool,
    /// The reported status of every node.
    pub(crate) status: Option<NodeStatus>,
    /// The nodes that say that they lead, if not all have the same status.
    pub(crate) claimants: Option<Vec<NodeId>>,
    pub(crate) applied: BTreeMap<NodeId, u64>,
    /// The time of the next write; `None` if writes are refused. Later ones take no time.
    pub(crate) next_write: Option<Duration>,
    /// The members; `None` for a system without changes of members.
    pub(crate) members: Option<BTreeSet<NodeId>>,
    /// Whether it confirms removals without making them.
    pub(crate) is_stubborn: bool,
    /// Whether the others refuse operations.
    pub(crate) only_leader_changes: bool,
    /// The nodes that list only themselves while all nodes run.
    pub(crate) lonely: Vec<NodeId>,
    /// Whether the next node that is waited for exits meanwhile.
    pub(crate) ends_late: bool,
    /// How many more processes of n1 exit when they are asked for the members.
    pub(crate) exits_when_asked: usize,
    /// Whether a node answers only while all nodes run.
    pub(crate) needs_all: bool,
    /// A node that fails its readiness check although it runs.
    pub(crate) unready: Option<NodeId>,
    pub(crate) change_limit: Option<Duration>,
    /// Where all who wait for a node meet first.
    pub(crate) meeting: Option<Arc<tokio::sync::Barrier>>,
    /// Whether it refuses operations.
    pub(crate) is_busy: bool,
    /// Whether it does not answer operations instead.
    pub(crate) is_silent: bool,
    /// How many more answers say that a node still catches up.
    pub(crate) lagging_answers: usize,
    /// Whether the reads that are sent to its nodes are lost.
    pub(crate) loses_reads: bool,
    pub(crate) custom: Option<CustomFault>,
    pub(crate) keeps_quorum: bool,
    /// The quorum, if it is not a majority.
    pub(crate) min_up: Option<usize>,
    /// The node that does not catch up.
    pub(crate) behind: Option<NodeId>,
    /// The number of requests for the leader.
    pub(crate) asked: usize,
    /// Instead of the usual one.
    pub(crate) election_timeout: Option<Duration>,
}

impl FakeCluster {
    pub(crate) fn system(&self) -> MutexGuard<'_, Behaviour> {
        self.behaviour.lock().unwrap()
    }

    /// The main process of a node that runs.
    pub(crate) fn process(&self, node: usize) -> Identity {
        self.processes.identity(&n(node)).expect("it runs")
    }

    pub(crate) fn tasks(&self, node: usize) -> TaskCount {
        TaskCount::of(&self.processes.tree(&n(node)))
    }

    /// Waits until no task of any node is stopped. One reading is not enough: these nodes have clocks, and a traced task
    /// looks paused from the moment at which the guardian has collected its trap until it is continued.
    pub(crate) async fn all_resumed(&self) {
        for node in 1..=NODES {
            eventually("no task is stopped", || self.tasks(node).none_stopped()).await;
        }
    }

    /// Ends a node past the nemesis.
    pub(crate) async fn crash(&self, node: &NodeId) {
        let process = self.processes.identity(node).unwrap();
        assert!(process.signal(rustix::process::Signal::KILL));
        self.processes.ended(node, process).await.unwrap();
    }

    /// A system refuses a change that it has made already. A file tells a node about its removal, upon which it exits.
    fn set_member(&self, node: &NodeId, joins: bool) -> Result<(), String> {
        let change = |all: &mut BTreeSet<_>| if joins { all.insert(node.clone()) } else { all.remove(node) };
        if !self.with_members(change)? {
            return Err(format!("nothing changes for {node}"));
        }
        let farewell = self.directory.join(format!("{node}.farewell"));
        if joins { std::fs::remove_file(farewell) } else { std::fs::write(farewell, "") }.unwrap();
        Ok(())
    }

    fn with_members<T>(&self, change: impl FnOnce(&mut BTreeSet<NodeId>) -> T) -> Result<T, String> {
        self.system().members.as_mut().map(change).ok_or_else(|| "no membership here".to_owned())
    }
}

#[async_trait]
impl Cluster for FakeCluster {
    fn processes(&self) -> &Processes {
        &self.processes
    }

    fn links(&self) -> &Links {
        &self.links
    }

    fn directory(&self) -> &Path {
        &self.directory
    }

    fn address(&self, node: &NodeId) -> Option<SocketAddr> {
        self.upstreams.get(node).copied()
    }

    fn upgrade_passes(&self) -> Option<nemesis::UpgradePasses> {
        self.system().upgrade.clone()
    }

    fn offers_transfer(&self, _node: &NodeId) -> bool {
        self.system().offers_transfer
    }

    fn custom_fault(&self, _name: &str, _node: &NodeId) -> Option<CustomFault> {
        self.system().custom.clone()
    }

    async fn operate(&self, operation: &Operation, node: &NodeId) -> Result<String, RequestError> {
        if self.system().is_silent {
            return Err(RequestError::Unanswered("timeout".to_owned()));
        }
        if self.system().is_busy {
            return Err(RequestError::Refused("the system is busy".to_owned()));
        }
        let leads = self.system().leader.as_ref() == Some(node);
        if self.system().only_leader_changes && !leads {
            return Err(RequestError::Refused("not the leader".to_owned()));
        }
        let done = match operation {
            Operation::Transfer(to) => {
                self.system().leader = Some(to.clone());
                Ok(format!("{node} was asked"))
            }
            Operation::Add(node) => self.set_member(node, true).map(|()| format!("{node} is added")),
            Operation::Remove(node) if self.system().is_stubborn => Ok(format!("{node} is removed")),
            Operation::Remove(node) => self.set_member(node, false).map(|()| format!("{node} is removed")),
            Operation::Promote(node) => Ok(format!("{node} votes")),
            Operation::Named(name) => Ok(format!("{node} did {name}")),
        };
        done.map_err(RequestError::Refused)
    }

    async fn read(&self, node: &NodeId) {
        if !self.system().loses_reads
            && let Ok(mut stream) = tokio::net::TcpStream::connect(self.upstreams[node]).await
        {
            // A node that has ended reads nothing.
            let _ = stream.write_all(&[READ]).await;
        }
    }

    async fn is_whole(&self, _node: &NodeId) -> bool {
        let left = &mut self.system().lagging_answers;
        std::mem::replace(left, left.saturating_sub(1)) == 0
    }

    fn offers_membership(&self) -> bool {
        self.system().members.is_some()
    }

    async fn members(&self, asked: &NodeId) -> Result<BTreeSet<NodeId>, RequestError> {
        let members = self.with_members(|members| members.clone()).map_err(RequestError::Refused)?;
        if *asked == n(1) && self.processes.is_active(asked) && self.system().exits_when_asked > 0 {
            self.system().exits_when_asked -= 1;
            self.crash(asked).await;
            return Err(RequestError::Unanswered(format!("{asked} closed the connection")));
        }
        if self.system().lonely.contains(asked) && (1..=NODES).all(|i| self.processes.is_active(&n(i))) {
            Ok([asked.clone()].into())
        } else if self.processes.is_active(asked) && members.contains(asked) {
            Ok(members)
        } else {
            Err(RequestError::Unanswered(format!("{asked} does not answer")))
        }
    }

    async fn prepare_join(&self, node: &NodeId, members: &BTreeSet<NodeId>) {
        // The process treats them as names of tests, and has none with these names.
        let members = members.iter().map(|member| format!("joins-{member}"));
        self.processes.set_arguments(node, role_arguments("node").into_iter().chain(members).collect());
    }

    fn data(&self, node: &NodeId) -> PathBuf {
        self.directory.join(format!("{node}.data"))
    }

    async fn settle(&self, nodes: &[NodeId], _limit: Duration) -> Result<(), String> {
        let behind = self.system().behind.clone();
        let down = nodes.iter().find(|node| !self.processes.is_active(node) || behind.as_ref() == Some(node));
        down.map_or(Ok(()), |down| Err(format!("{down} does not answer")))
    }

    fn change_limit(&self) -> Duration {
        self.system().change_limit.unwrap_or(LIMIT)
    }

    fn election_timeout(&self) -> Duration {
        self.system().election_timeout.unwrap_or(ELECTION_TIMEOUT)
    }

    async fn leader(&self) -> Option<NodeId> {
        self.system().asked += 1;
        drop(self.election.lock().await);
        self.system().leader.clone()
    }

    async fn status(&self, node: &NodeId) -> Option<NodeStatus> {
        let system = self.system();
        let claim =
            |claimants: &Vec<NodeId>| NodeStatus { leads: claimants.contains(node), uncommitted: None };
        system.claimants.as_ref().map(claim).or(system.status)
    }

    async fn applied(&self, node: &NodeId) -> Option<u64> {
        self.system().applied.get(node).copied()
    }

    fn reports_progress(&self, node: &NodeId) -> bool {
        self.system().applied.contains_key(node)
    }

    fn roles(&self) -> history::Roles {
        let mut roles = history::Roles::uniform(self.processes.nodes()).all().to_vec();
        roles[0].min_up = self.system().min_up;
        history::Roles::new(roles)
    }

    fn keeps_quorum(&self) -> bool {
        self.system().keeps_quorum
    }

    async fn accepts_write(&self, _node: &NodeId) -> bool {
        let Some(time) = self.system().next_write.as_mut().map(std::mem::take) else { return false };
        tokio::time::sleep(time).await;
        true
    }

    fn can_overwrite(&self) -> bool {
        true
    }

    fn delay_halvings(&self) -> Option<&AtomicU32> {
        Some(&self.delay_halvings)
    }

    async fn wait_ready(&self, node: &NodeId, _limit: Duration) -> Result<(), String> {
        let upstream = self.upstreams[node];
        // The kernel accepts connections for a stopped process, which answers nothing.
        let answers = async || {
            !self.processes.is_paused(node) && tokio::net::TcpStream::connect(upstream).await.is_ok()
        };
        let meeting = self.system().meeting.clone();
        if let Some(meeting) = meeting {
            meeting.wait().await;
        }
        if self.system().needs_all && (1..=NODES).any(|i| self.processes.identity(&n(i)).is_none()) {
            return Err(format!("{node} waits for the others"));
        }
        if self.system().unready.as_ref() == Some(node) {
            return Err("it is not ready".to_owned());
        }
        if std::mem::take(&mut self.system().ends_late) {
            self.crash(node).await;
        }
        let connected = async {
            while self.processes.identity(node).is_some() && !answers().await {
                tokio::time::sleep(BEAT).await;
            }
        };
        tokio::time::timeout(LIMIT, connected).await.map_err(|_| format!("{upstream} does not answer"))
    }
}

pub(crate) type Run = tokio::task::JoinHandle<Summary>;

#[derive(derive_more::Deref)]
pub(crate) struct Scene {
    pub(crate) host: TestHost,
    #[deref(forward)]
    pub(crate) cluster: Arc<FakeCluster>,
    pub(crate) stop: watch::Sender<bool>,
}

impl Scene {
    pub(crate) async fn new() -> Self {
        Self::not_started().await.start().await
    }

    async fn start(self) -> Self {
        for i in 1..=NODES {
            self.processes.launch(&n(i)).await.unwrap();
        }
        self.flows().await;
        self
    }

    /// The same with simulated disks; `None`, with a message, when this machine does not support them.
    pub(crate) async fn with_disks() -> Option<Self> {
        if !has_disks().await {
            return None;
        }
        let scene = Self::not_started().await;
        for i in 1..=NODES {
            scene.host.add_disk(&n(i), machine::disk::Promises::Ordered);
        }
        Some(scene.start().await)
    }

    /// A system without changes of members.
    pub(crate) async fn without_membership() -> Self {
        let scene = Self::new().await;
        scene.system().members = None;
        scene
    }

    /// The same with a switch; `None`, with a message, when this machine does not support it.
    pub(crate) async fn switched() -> Option<Self> {
        if !has_switch().await {
            return None;
        }
        let host = TestHost::new();
        let nodes: Vec<NodeId> = (1..=NODES).map(n).collect();
        let links = Links::switched(&host.processes, &nodes, 7).await.unwrap();
        let real = |node| SocketAddr::from((links.address(node).unwrap(), SWITCHED_PORT));
        let mut upstreams = BTreeMap::new();
        for node in &nodes {
            let peers: Vec<SocketAddr> = nodes.iter().filter(|peer| *peer != node).map(real).collect();
            host.add_beating(node, real(node), &peers).await;
            upstreams.insert(node.clone(), links.listen_past(ANY_PORT, real(node)).await.unwrap());
        }
        Some(Self::of(host, links, upstreams).start().await)
    }

    pub(crate) async fn not_started() -> Self {
        let host = TestHost::new();
        let links = Links::new(host.processes.registry().clone()).unwrap();
        let header_bytes = MESSAGE.len() - 1;
        links.set_framing(Framing { preamble_bytes: PREAMBLE.len(), header_bytes });
        let upstreams: BTreeMap<NodeId, SocketAddr> = (1..=NODES).map(|i| (n(i), own_address())).collect();
        let mut proxies = BTreeMap::new();
        for (node, upstream) in &upstreams {
            let proxy =
                links.listen_attributed(ANY_PORT, node, *upstream, Unattributed::IsRefused).await.unwrap();
            proxies.insert(node.clone(), proxy);
        }
        for node in upstreams.keys() {
            let peers: Vec<SocketAddr> =
                proxies.iter().filter(|(peer, _)| *peer != node).map(|(_, proxy)| *proxy).collect();
            host.add_beating(node, upstreams[node], &peers).await;
            let areas = [machine::clock::Area::Wall, machine::clock::Area::Monotonic];
            host.processes.give_clock(node, &host.path(&format!("{node}.clock")), &areas).unwrap();
        }
        Self::of(host, links, upstreams)
    }

    fn of(host: TestHost, links: Links, upstreams: BTreeMap<NodeId, SocketAddr>) -> Self {
        let members = Some(upstreams.keys().cloned().collect());
        let cluster = FakeCluster {
            processes: host.processes.clone(),
            links,
            upstreams,
            directory: host.directory.path().to_owned(),
            election: tokio::sync::Mutex::default(),
            delay_halvings: AtomicU32::new(0),
            behaviour: Mutex::new(Behaviour { leader: Some(n(1)), members, ..Behaviour::default() }),
        };
        Self { host, cluster: Arc::new(cluster), stop: watch::Sender::new(false) }
    }

    /// Waits until further bytes flow over every link between nodes.
    pub(crate) async fn flows(&self) {
        let before = self.links.stats();
        let flows = |(link, stats): &(&Link, &LinkStats)| {
            link.source != Endpoint::Clients
                && stats.bytes_out > before.get(link).map_or(0, |old| old.bytes_out)
        };
        if !holds(|| self.links.stats().iter().filter(flows).count() >= 6).await {
            let logs: Vec<_> = (1..=NODES).map(|i| self.host.output(&n(i))).collect();
            let (links, unattributed) = (self.links.stats(), self.links.unattributed());
            panic!("bytes do not flow over all six links: {links:#?}, {unattributed:#?}, {logs:#?}");
        }
    }

    pub(crate) fn run(&self, faults: &[ScheduledFault]) -> Run {
        self.run_with(faults, Rules::default())
    }

    pub(crate) fn run_with(&self, faults: &[ScheduledFault], rules: Rules) -> Run {
        let (faults, cluster) = (faults.to_vec(), self.cluster.clone());
        let (sink, stop) = (self.host.sink.clone(), self.stop.subscribe());
        tokio::spawn(async move {
            run(Part { schedule: &faults, ..Part::default() }, cluster, sink, stop, rules).await
        })
    }

    /// Waits for the end of a run, which must heal all its faults; returns the events that the test has not read.
    pub(crate) async fn finish(&mut self, run: Run) -> Vec<RunEvent> {
        assert_eq!(within(run).await.unwrap().unhealed, [""; 0]);
        self.host.unread()
    }

    /// Runs faults to their end; returns all recorded events.
    pub(crate) async fn run_whole(&mut self, faults: &[ScheduledFault]) -> Vec<RunEvent> {
        self.finish(self.run(faults)).await
    }

    /// Runs faults of which none may fail, and that must leave a whole cluster; returns all recorded events.
    pub(crate) async fn run_well(&mut self, faults: &[ScheduledFault]) -> Vec<RunEvent> {
        let events = self.run_whole(faults).await;
        assert_eq!(first_failure(&events), None, "{faults:?}: {events:#?}");
        self.flows().await;
        events
    }

    /// Starts a run with one fault that stays active; returns its evidence too.
    pub(crate) async fn begin(&mut self, kind: impl ToString, selector: &str) -> (Run, String) {
        let run = self.run(&[for_ever(kind, selector)]);
        (run, self.phase(0, Verified).await)
    }

    /// Stops a run, after which the cluster must be whole; returns all recorded events.
    pub(crate) async fn end(&mut self, run: Run) -> Vec<RunEvent> {
        self.stop.send_replace(true);
        assert_eq!(within(run).await.unwrap().unhealed, [""; 0]);
        self.stop.send_replace(false);
        self.flows().await;
        self.host.all_events().to_vec()
    }

    /// Lets the next start of a node wait for its answer until [`Self::release_start`].
    pub(crate) fn hold_start(&self) {
        self.system().meeting = Some(tokio::sync::Barrier::new(2).into());
    }

    pub(crate) async fn wait_for_held_start(&self) {
        let is_awaited = |meeting: &Arc<_>| Arc::strong_count(meeting) > 1;
        eventually("a start waits", || self.system().meeting.as_ref().is_some_and(is_awaited)).await;
    }

    pub(crate) async fn release_start(&self) {
        let meeting = self.system().meeting.take().expect("a start is held");
        within(meeting.wait()).await;
    }

    /// Waits until a fault reaches a phase; returns its detail.
    pub(crate) async fn phase(&mut self, index: u32, wanted: FaultPhase) -> String {
        let is_it = |event: &RunEvent| matches!(event, RunEvent::Fault { fault, phase, .. } if (*fault, *phase) == (index, wanted));
        match self.host.next_event(is_it).await {
            RunEvent::Fault { detail, .. } => detail,
            other => panic!("{other:?}"),
        }
    }

    /// The same, for a detail that must contain some words.
    pub(crate) async fn reports(&mut self, index: u32, wanted: FaultPhase, words: &str) {
        let detail = self.phase(index, wanted).await;
        assert!(detail.contains(words), "{detail:?} lacks {words:?}");
    }
}

impl TestHost {
    pub(crate) async fn add_beating(&self, node: &NodeId, listen: SocketAddr, peers: &[SocketAddr]) {
        std::fs::create_dir_all(self.path(&format!("{node}.data"))).unwrap();
        self.add_peer(node, "node", listen, peers).await;
    }
}

/// The log message of a node whose older version refuses the downgrade.
pub(crate) const REFUSAL: &str = "older than its data";

/// An executable shell script for the nemesis `command`.
pub(crate) fn script(scene: &Scene, text: &str) -> String {
    format!("command:{}", scene.host.script("command.sh", text))
}

pub(crate) fn fault(at: Duration, duration: Duration, kind: impl ToString, selector: &str) -> ScheduledFault {
    let (kind, selector) = (kind.to_string(), selector.to_owned());
    ScheduledFault { at: at.into(), duration: duration.into(), kind, selector, seed: 11 }
}

pub(crate) fn at_once(kind: impl ToString, selector: &str) -> ScheduledFault {
    fault(Duration::ZERO, A_WHILE, kind, selector)
}

pub(crate) fn for_long(kind: impl ToString, selector: &str) -> ScheduledFault {
    fault(Duration::ZERO, A_LONG_WHILE, kind, selector)
}

pub(crate) fn for_ever(kind: impl ToString, selector: &str) -> ScheduledFault {
    fault(Duration::ZERO, FOR_EVER, kind, selector)
}

/// The schedule of some faults for a scene.
pub(crate) fn plan(nemeses: &[Nemesis], seed: u64, seconds: u64, timing: Timing) -> Vec<ScheduledFault> {
    let setting = Setting {
        seed,
        time_limit: Duration::from_secs(seconds),
        election_timeout: ELECTION_TIMEOUT,
        nodes: NODES,
        roles: history::Roles::uniform((1..=NODES).map(history::NodeId::numbered).collect()),
        offers: std::collections::BTreeMap::new(),
        has_leader: true,
        cuts_clients: true,
        shows_steps: false,
        timing,
        rotates: false,
        scripts: Scripts::default(),
        custom: nemesis::queue::CustomLimits::default(),
    };
    Queue::new(nemeses, &setting, &Demands::default()).forecast(Duration::ZERO).faults
}

pub(crate) fn scenario(script: &str, duration: Duration) -> ScheduledFault {
    fault(Duration::ZERO, duration, "scenario:a", script)
}
