//! From started processes to a cluster that serves requests: all nodes listen, the cluster is initialized once, every node is
//! ready, and a first write is acknowledged.

use std::collections::BTreeMap;
use std::fs;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::{Instant, SystemTime};

use anyhow::{Context, bail};
use history::NodeId;
use nemesis::guardian::{ExitStatus, SpawnCommand};
use nemesis::procfs::{self, Identity};
use parking_lot::Mutex;
use targets::maelstrom::ReadError;
use targets::system::System;
use targets::{ClientOptions, Target};
use workloads::outcome::UNREADABLE;
use workloads::template::Observed;
use workloads::{Completion, Feature, Invocation, Reads, Request, Step, Transcript, Workload};

use super::{OWN_KEY, Program, RunCluster, WRITE_PAUSE};
use crate::plan::{Net, Plan, binary};
use crate::run::client_test::arguments;
use crate::run::client_test::object::Object;
use crate::run::logs;

/// The processes whose logs had the text that says that a node is ready, and what was in these logs then.
#[derive(Debug, Default)]
pub(super) struct ReadyLogs(Mutex<BTreeMap<NodeId, Found>>);

/// The process of a node that has written the text, and its logs then.
type Found = (Option<Identity>, Vec<Beginning>);

/// A log as it was at some time.
struct Log {
    bytes: Vec<u8>,
    modified: Option<SystemTime>,
}

impl Log {
    fn read(path: &Path) -> Self {
        // In this order, a line that is written meanwhile makes the log longer than what was read.
        let bytes = fs::read(path).unwrap_or_default();
        Self { bytes, modified: fs::metadata(path).and_then(|about| about.modified()).ok() }
    }
}

/// What a log began with. Servers empty or rename the logs of earlier processes, so its length alone does not identify it.
#[derive(Debug)]
struct Beginning {
    length: usize,
    hash: u64,
    modified: Option<SystemTime>,
}

impl Beginning {
    fn of(log: &Log) -> Self {
        Self { length: log.bytes.len(), hash: hash(&log.bytes), modified: log.modified }
    }

    /// Whether it is still there. A log that has the same length after a change was written anew, perhaps with the same text.
    fn is_in(&self, log: &Log) -> bool {
        let is_longer = log.bytes.len() > self.length;
        log.bytes.get(..self.length).is_some_and(|beginning| hash(beginning) == self.hash)
            && (is_longer || log.modified == self.modified)
    }
}

fn hash(bytes: &[u8]) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(bytes)
}

impl ReadyLogs {
    /// Whether a process has written the text, behind the place where that of an earlier process was found.
    fn found(&self, node: &NodeId, process: Identity, files: &[PathBuf], text: &str) -> bool {
        let mut found = self.0.lock();
        let (known, earlier) = found.entry(node.clone()).or_default();
        if *known == Some(process) {
            return true;
        }
        let logs: Vec<Log> = files.iter().map(|file| Log::read(file)).collect();
        earlier.retain(|beginning| logs.iter().any(|log| beginning.is_in(log)));
        let text = logs::plain(text.as_bytes());
        let has_text = |log: &Log| {
            let beginnings = earlier.iter().filter(|beginning| beginning.is_in(log));
            let from = beginnings.map(|beginning| beginning.length).max().unwrap_or(0);
            logs::plain(&log.bytes[from..]).contains(&text)
        };
        let is_found = logs.iter().any(has_text);
        if is_found {
            (*known, *earlier) = (Some(process), logs.iter().map(Beginning::of).collect());
        }
        is_found
    }
}

impl RunCluster {
    /// Waits until a write was committed.
    pub(crate) async fn ready(&self) -> anyhow::Result<()> {
        let limit = self.target.start_timeout();
        let deadline = Instant::now() + limit;
        if self.target.system().is_some() || self.links.are_routed() {
            self.initialize(deadline).await?;
        }
        for node in self.nodes.iter().cycle() {
            let Err(why) = self.write_through(node).await else { return Ok(()) };
            self.all_alive()?;
            // A program that answers something else than the protocol demands does so again.
            let is_wrong = format!("{node}: {UNREADABLE}: ");
            if let Some(reason) = why.strip_prefix(&is_wrong).filter(|_| self.links.are_routed()) {
                bail!("{node}: {reason}");
            }
            if Instant::now() > deadline {
                if self.may_need_a_write(node).await {
                    return Ok(());
                }
                let (limit, next, log) = (limit.as_secs(), self.next_step(), self.log_end(node));
                let request = if self.links.are_routed() { "request" } else { "write" };
                bail!(
                    "no {request} succeeded within {limit} s after the start. The last attempt, through {why}\n{next}. {log}"
                );
            }
            tokio::time::sleep(WRITE_PAUSE).await;
        }
        unreachable!("invariant: the loop ends at its deadline")
    }

    /// Whether a Maelstrom program responds to the first read with an error that a write of the load could
    /// end.
    async fn may_need_a_write(&self, node: &NodeId) -> bool {
        let Some(read) = self.own_requests.last().filter(|_| self.links.are_routed()) else { return false };
        let mut client = self.client(&self.own_options(node));
        client.invoke(read).await.is_ok() || ReadError::of(&client.transcript(read)).is_some()
    }

    /// What to do when all nodes run, but no write succeeds.
    fn next_step(&self) -> String {
        let Some(system) = self.target.system() else {
            return "To do: look for the cause in the logs of all nodes".to_owned();
        };
        let system = arguments(system);
        format!(
            "To do: `shakedown try {system}` tests the client; `start_timeout` gives a slow start more time"
        )
    }

    /// Waits for all nodes to listen, runs the command that initializes the cluster, and waits for all nodes to be ready.
    pub(crate) async fn initialize(&self, deadline: Instant) -> anyhow::Result<()> {
        let first = &self.nodes[0];
        if let Some(words) =
            self.target.system().and_then(|system| system.initialization(&self.launches[first]))
        {
            for node in &self.nodes {
                let is_listening = async || self.listens(node);
                self.until(node, deadline, is_listening).await?;
            }
            self.run_once(&words, deadline).await?;
        }
        for node in &self.nodes {
            self.until(node, deadline, async || self.is_ready(node).await).await?;
        }
        Ok(())
    }

    /// Waits for a condition of a node that is part of being ready.
    async fn until(
        &self,
        node: &NodeId,
        deadline: Instant,
        condition: impl AsyncFn() -> bool,
    ) -> anyhow::Result<()> {
        while !condition().await {
            self.all_alive()?;
            if Instant::now() > deadline {
                let limit = self.target.start_timeout().as_secs();
                let why = self.why_not_ready(node);
                let option = if self.target.system().is_some() { " (start_timeout)" } else { "" };
                let instead = self.wrong_address(node).map(|why| format!(". {why}")).unwrap_or_default();
                bail!("{node}: {why} after {limit} s{option}{instead}; {}", self.log_end(node));
            }
            tokio::time::sleep(WRITE_PAUSE).await;
        }
        Ok(())
    }

    /// Runs the command that initializes the cluster, on the network of the nodes and with their environment.
    async fn run_once(&self, words: &[String], deadline: Instant) -> anyhow::Result<()> {
        let name = &words[0];
        let program = binary::located(name).with_context(|| format!("init: there is no program {name}"))?;
        let program = Program::of_description(&program);
        let log = self.paths.dir.join("init.log");
        let arguments = [&program.words, &words[1..]].concat();
        let command = SpawnCommand {
            environment: self.environment(self.command(&self.launches[&self.nodes[0]]).env),
            directory: self.paths.dir.clone(),
            stdout: log.clone(),
            stderr: log.clone(),
            is_outlived: true,
            ..SpawnCommand::new(self.processes.open(&program.executable).await?, arguments)
        };
        let limit = deadline.saturating_duration_since(Instant::now());
        // With a switch this is the host of the clients, which reaches every port of the nodes.
        let host = NodeId(nemesis::Endpoint::Clients.to_string());
        let seconds = self.target.start_timeout().as_secs();
        let ended = match self.processes.execute(&host, command, limit).await? {
            Some(ExitStatus::Code(0)) => return Ok(()),
            Some(status) => format!("ended with {status}"),
            None => format!("took longer than `start_timeout` allows ({seconds} s)"),
        };
        bail!("init: {name} {ended}. init.log:\n{}", logs::both_ends(&log))
    }

    /// Whether a node serves requests.
    pub(super) async fn is_ready(&self, node: &NodeId) -> bool {
        if let Some(has_started) = self.links.has_started(node) {
            return has_started;
        }
        self.processes.is_running(node)
            && (self.target.system().is_none() || self.listens(node) && self.missing_text(node).is_none())
            && self.probe.is_ready(self.direct[node]).await
    }

    /// The text that a node has to write to a log before it is ready, until it has.
    fn missing_text(&self, node: &NodeId) -> Option<&str> {
        let system = self.target.system()?;
        let text = system.ready_log()?;
        let process = self.processes.identity(node);
        let is_found = |process| {
            let files = logs::of_node(&self.paths, node, Some(system));
            tokio::task::block_in_place(|| self.ready_logs.found(node, process, &files, text))
        };
        (!process.is_some_and(is_found)).then_some(text)
    }

    fn why_not_ready(&self, node: &NodeId) -> String {
        if let Some(missing) = self.links.missing_answer(node) {
            return missing;
        }
        match self.missing_text(node) {
            _ if self.processes.is_external(node) => format!("{} does not answer", self.direct[node]),
            _ if !self.listens(node) => "it does not listen on its port".to_owned(),
            Some(text) => format!("no log has the text `{text}`"),
            None => "it is not ready".to_owned(),
        }
    }

    /// Where the node of a description listens instead of its address, and what to change.
    fn wrong_address(&self, node: &NodeId) -> Option<String> {
        if self.target.system().is_none() || self.listens(node) {
            return None;
        }
        let port = self.launches[node].client_listen.port();
        let found = procfs::listening_addresses(&self.processes.tree(node));

        if let Some(address) = found.iter().find(|address| address.port() == port) {
            return Some(format!("It listens on {address}: make it listen on `{{ip}}`"));
        }
        let all: Vec<String> = found.iter().map(SocketAddr::to_string).collect();
        (!all.is_empty()).then(|| format!("It listens on {}, but `port` is {port}", all.join(", ")))
    }

    /// A sentence with a following space, if a common mistake explains why a node exited at its start.
    pub(super) fn advice_after_exit(&self, node: &NodeId) -> String {
        if self.target.system().is_none() {
            return String::new();
        }
        if matches!(self.processes.last_end(node), Some((_, ExitStatus::Code(0)))) {
            return "Keep the server in the foreground: switch off its daemon mode, and in a script start it \
                    with `exec`, without `&`. "
                .to_owned();
        }

        // Without a switch, the first node takes such an address from all others.
        let occupied = self.nodes.iter().filter(|_| !self.links.are_switched()).find_map(|other| {
            let own = self.launches[other].client_listen;
            let mut found = procfs::listening_addresses(&self.processes.tree(other)).into_iter();
            let shared = found
                .find(|address| address.port() == own.port() && address.ip().to_canonical() != own.ip())?;
            Some(format!(
                "{other} listens on {shared}, which all nodes share: make them listen on `{{ip}}`. "
            ))
        });
        occupied.unwrap_or_default()
    }

    /// Whether a node listens on its port for clients.
    fn listens(&self, node: &NodeId) -> bool {
        self.processes.is_external(node)
            || self.processes.identity(node).is_some()
                && self.links.is_listening(self.launches[node].client_listen)
    }

    pub(crate) async fn write_through(&self, node: &NodeId) -> Result<(), String> {
        match self.own_requests.last() {
            Some(request) => self.attempt(node, request).await,
            None => Ok(()),
        }
    }

    /// Performs a request through one node.
    pub(super) async fn attempt(&self, node: &NodeId, request: &Request) -> Result<(), String> {
        let renewed = self.renewed(request);
        let (mut client, request) =
            (self.client(&self.own_options(node)), renewed.as_ref().unwrap_or(request));
        match client.invoke(request).await {
            Completion::Ok(_) => Ok(()),
            Completion::Fail(why) | Completion::Info(why) => {
                let transcript = client.transcript(request);
                // Maelstrom programs are only read, and may have no data yet.
                if self.links.are_routed() && ReadError::of(&transcript) == Some(ReadError::KeyDoesNotExist) {
                    return Ok(());
                }
                Err(Self::failure(node, &why, transcript))
            }
        }
    }

    /// One of the harness's requests to a user's function with a new `{unique}`: a system may refuse a number that it has seen.
    fn renewed(&self, request: &Request) -> Option<Request> {
        let at =
            self.own_requests.iter().position(|own| own == request && matches!(own, Request::Own { .. }))?;
        requests_of_own_key(&*self.target, self.attempts.fetch_add(1, Ordering::Relaxed)).into_iter().nth(at)
    }

    pub(super) fn own_options(&self, node: &NodeId) -> ClientOptions {
        let (home, endpoints) = (node.clone(), self.endpoints.clone());
        ClientOptions { home, endpoints, reads: Reads::Linearizable, isolation: None, follow_hints: true }
    }

    /// Why a request did not succeed, with what was sent and received if the client can show it.
    pub(crate) fn failure(node: &NodeId, why: &str, Transcript { sent, received }: Transcript) -> String {
        let lines = [("→", sent), ("←", received)].into_iter().filter(|(_, text)| !text.is_empty());
        let lines = lines.map(|(direction, text)| format!("\n{direction} {}", logs::shown(&text)));
        format!("{node}: {why}{}", lines.collect::<String>())
    }

    /// The leader, or why no node counts as one. It waits until every node was asked, and for an election.
    pub(crate) async fn find_leader(&self) -> Result<NodeId, String> {
        let elected = Instant::now() + 2 * self.target.election_timeout();
        loop {
            if let Some((leader, _)) = self.leadership().await {
                return Ok(leader);
            }
            let why = |(node, address): (_, &SocketAddr)| {
                Some(format!("{node}: {}", self.probe.why_no_leader(*address)?))
            };
            let reasons: Vec<String> = self.direct.iter().filter_map(why).collect();
            let are_asked = self.leader_programs.is_some() || reasons.len() == self.nodes.len();
            if are_asked && Instant::now() > elected {
                return Err(reasons.join("\n"));
            }
            tokio::time::sleep(WRITE_PAUSE).await;
        }
    }
}

/// The requests of the harness. What clients wrote stays as it is.
pub(super) fn own_requests(plan: &Plan) -> Vec<Request> {
    match plan.net() {
        Net::Router => reading_request(&*plan.workload, plan.target.offers()).into_iter().collect(),
        Net::Links | Net::Switch => requests_of_own_key(&*plan.target, 0),
    }
}

/// A request of the workload that changes nothing, for a program that answers only those.
fn reading_request(workload: &dyn Workload, offered: &[Feature]) -> Option<Request> {
    /// Enough for every kind of operation to occur.
    const OPERATIONS: u64 = 1000;
    (0..OPERATIONS).find_map(|i| {
        let template = workload.template(0, 0, 1, i);
        match Observed::default().resolve(&template)?.for_target(offered) {
            Invocation::Request(request) if request.is_read() => Some(request),
            _ => None,
        }
    })
}

/// A read and a write that need a quorum, on a key that no workload uses. There are none for a system whose only functions concern one
/// object.
fn requests_of_own_key(target: &dyn Target, attempt: u64) -> Vec<Request> {
    let has = |feature| target.offers().contains(&feature);
    let both = |object: Object| vec![object.read(OWN_KEY), object.write(OWN_KEY, 1)];
    let append = Request::transaction(vec![Step::Append { key: OWN_KEY.to_owned(), element: 1 }]);
    let built_in = [
        (Feature::Registers, both(Object::Register)),
        (Feature::Transactions, both(Object::Transactions)),
        (Feature::Lists, vec![Object::Transactions.read(OWN_KEY), append]),
        (Feature::Queues, both(Object::Queue)),
        (Feature::MessageQueues, both(Object::MessageQueue)),
        (Feature::Logs, both(Object::Log)),
        (Feature::Set, vec![Request::ReadAll]),
    ];
    let own = target.system().map(System::own_workloads).unwrap_or_default();
    // The client of a workload without keys ignores that of the harness.
    let without_keys: Vec<&str> =
        own.iter().filter(|own| own.keys.is_none()).flat_map(|own| own.functions()).collect();
    let is_apart = |request: &Request| request.is_read() || !without_keys.contains(&request.function());
    if let Some((_, requests)) =
        built_in.into_iter().find(|(feature, requests)| has(*feature) && requests.iter().all(is_apart))
    {
        return requests;
    }
    let requests = own.iter().flat_map(|workload| workload.requests_on(OWN_KEY, attempt));
    requests.filter(|request| request.features().iter().all(|feature| has(*feature))).take(2).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a process is ready by what its log has.
    fn is_ready(logs: &ReadyLogs, pid: i32, files: &[PathBuf]) -> bool {
        logs.found(&NodeId::numbered(1), Identity { pid, start_time: 1 }, files, "listening on 80")
    }

    #[test]
    fn text_of_an_earlier_process_does_not_count() {
        let dir = tempfile::tempdir().unwrap();
        let (log, logs) = ([dir.path().join("stdout.log")], ReadyLogs::default());
        let found = |pid| is_ready(&logs, pid, &log);
        assert!(!found(1));
        fs::write(&log[0], "starting\nlistening on 80\n").unwrap();
        assert!(found(1) && found(1) && !found(2));
        fs::write(&log[0], "starting\nlistening on 80\nstarting\nlistening on 80\n").unwrap();
        assert!(found(2));
    }

    #[test]
    fn text_is_found_in_colours_and_after_a_log_was_renamed_or_emptied() {
        let dir = tempfile::tempdir().unwrap();
        let (files, logs) =
            (["server.log", "server.log.1"].map(|file| dir.path().join(file)), ReadyLogs::default());
        let found = |pid| is_ready(&logs, pid, &files);
        fs::write(&files[0], "\x1b[2m12:00\x1b[0m \x1b[32mlistening\x1b[0m on \x1b[1m80\x1b[0m, first\n")
            .unwrap();
        assert!(found(1));
        fs::rename(&files[0], &files[1]).unwrap();
        assert!(!found(2));
        fs::write(&files[0], "listening on 80, second\n").unwrap();
        assert!(found(2));
        fs::write(&files[0], "starting\n").unwrap();
        assert!(!found(3));
        fs::write(&files[0], "listening on 80, second\nand more\n").unwrap();
        assert!(found(3));
        // The same text again.
        let log = fs::File::options().append(true).open(&files[0]).unwrap();
        assert!(!found(4));
        log.set_modified(SystemTime::UNIX_EPOCH).unwrap();
        assert!(found(4));
    }
}
