//! From started processes to a cluster that serves requests: all nodes listen, the cluster is initialized once, every node is
//! ready, and a first write is acknowledged.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, bail};
use history::NodeId;
use machine::guardian::{ExitStatus, SpawnCommand};
use machine::procfs;
use machine::wait::Deadline;
use targets::search::located;
use targets::{ProbeFailure, Readiness, Situation, Start};

use super::launcher::Program;
use super::network::NO_PORT;
use super::{PROMPT_ERROR, RunCluster, WRITE_PAUSE, logs};
use crate::plan::typed_with_setting;

/// How a command that runs once has failed, if it has. Without a status it has reached the `start_timeout`.
pub(super) fn failure_of_command(status: Option<ExitStatus>, start_timeout: Duration) -> Option<String> {
    match status {
        Some(ExitStatus::Code(0)) => None,
        Some(status) => Some(format!("ended with {status}")),
        None => Some(format!("took longer than `start_timeout` allows ({} s)", start_timeout.as_secs())),
    }
}

impl RunCluster {
    /// Starts the nodes, and waits until a write was committed.
    pub(crate) async fn ready(&self) -> anyhow::Result<()> {
        let deadline = self.initialize().await?;

        for node in self.serving.iter().cycle() {
            let Err(failure) = self.write_through(node).await else { return Ok(()) };
            self.all_alive().map_err(|error| self.with_lacked_variables(error))?;

            match failure.kind {
                ProbeFailure::Malformed(_) => bail!("{}", failure.message),
                _ if !deadline.is_over() => tokio::time::sleep(WRITE_PAUSE).await,
                ProbeFailure::NoData | ProbeFailure::MayNeedWrite => return Ok(()),
                ProbeFailure::NotServing => return Err(self.not_serving(node, &failure.message)),
            }
        }
        unreachable!("invariant: the loop ends at its deadline")
    }

    /// The error when all nodes run, but no request has succeeded in time.
    fn not_serving(&self, node: &NodeId, last_attempt: &str) -> anyhow::Error {
        let request = if self.target.properties().serves_one_workload { "request" } else { "write" };
        let limit = self.target.start_timeout().as_secs();

        let hint = self.target.hint(Situation::NoWrite { arguments: &typed_with_setting(&*self.target) });
        let next = hint.as_deref().unwrap_or("look for the cause in the logs of all nodes");
        anyhow!(
            "no {request} succeeded within {limit} s after the start. The last attempt, through \
             {last_attempt}\nTo do: {next}. {}",
            self.log_end(node)
        )
    }

    /// Waits for a condition of a node that is part of being ready.
    pub(super) async fn until(
        &self,
        node: &NodeId,
        deadline: Deadline,
        condition: impl AsyncFn() -> bool,
    ) -> anyhow::Result<()> {
        while !condition().await {
            self.all_alive()?;
            if deadline.is_over() {
                let limit = self.part_of(node).start_timeout().as_secs();
                let why = self.why_not_ready(node).await;
                let option =
                    self.target.hint(Situation::SlowStart).map(|key| format!(" ({key})")).unwrap_or_default();
                let exited = self
                    .processes
                    .last_end(node)
                    .map(|(_, status)| format!("It was restarted, last after {status}"));
                let instead = exited
                    .or_else(|| self.wrong_address(node))
                    .map(|why| format!(". {why}"))
                    .unwrap_or_default();
                let buffering = self.buffering_hint(node).map(|hint| format!(". {hint}")).unwrap_or_default();
                bail!("{node}: {why} after {limit} s{option}{instead}{buffering}; {}", self.log_end(node));
            }
            tokio::time::sleep(WRITE_PAUSE).await;
        }
        Ok(())
    }

    /// Runs the command that initializes a role, on the network of the nodes and with the environment of one.
    pub(super) async fn run_once(
        &self,
        node: &NodeId,
        words: &[String],
        deadline: Deadline,
    ) -> anyhow::Result<()> {
        let (key, log_name) = match self.planned[node].role.as_str() {
            "" => ("init".to_owned(), "init.log".to_owned()),
            role => (format!("role.{role}.init"), format!("init-{role}.log")),
        };

        let name = &words[0];
        if let Some(inside) = self.insides.get(node)
            && let Some(words) = inside.container.own_command(&self.as_seen_from(inside, words))
        {
            let ended = inside.shell.run(&words, deadline.left()).await;
            let output = ended.map_err(|error| anyhow!("{key}: {error}"))?;
            return crate::files::write(&self.paths.dir.join(&log_name), &output);
        }

        let program = located(name).with_context(|| format!("{key}: there is no program {name}"))?;
        let program = Program::of(Start::ByPath, &program);
        let log = self.paths.dir.join(&log_name);
        let arguments = [&program.words, &words[1..]].concat();
        let command = SpawnCommand {
            environment: self.launcher.environment(&self.launches[node]),
            directory: self.paths.dir.clone(),
            stdout: log.clone(),
            stderr: log.clone(),
            is_outlived: true,
            ..SpawnCommand::new(self.processes.open(&program.executable).await?, arguments)
        };
        let limit = deadline.left();
        let _lock = self.init_lock.lock().await;
        // With a switch this is the host of the clients, which reaches every port of the nodes.
        let host = NodeId(machine::links::Endpoint::Clients.to_string());
        let status = self.processes.execute(&host, command, limit).await?;
        let Some(ended) = failure_of_command(status, self.part_of(node).start_timeout()) else {
            return Ok(());
        };
        bail!("{key}: {name} {ended}. {log_name}:\n{}", logs::both_ends(&log))
    }

    /// The words of a command with the path that `{state}` has in a container.
    fn as_seen_from(&self, inside: &targets::Inside, words: &[String]) -> Vec<String> {
        let outer = self.launcher.state().display().to_string();
        words.iter().map(|word| word.replace(&outer, &inside.state.to_string_lossy())).collect()
    }

    /// Whether a node serves requests.
    pub(super) async fn is_ready(&self, node: &NodeId) -> bool {
        if let Some(has_started) = self.links.has_started(node) {
            return has_started;
        }

        // A worker may have done its work before anybody looks.
        if self.processes.has_completed(node) && self.is_silent(node) {
            return true;
        }

        let has_to_listen = matches!(self.described(node).readiness, Readiness::Listening { .. });
        let is_ready = self.processes.is_running(node)
            && (!has_to_listen || self.listens(node))
            && self.missing_text(node).is_none()
            && self.is_up(node)
            && self.probe_of(node).is_ready(self.with_present_port(node, self.direct[node])).await;

        if is_ready {
            self.logs.note_processes(&self.processes, node);
        }
        is_ready
    }

    /// The text that a node has to write to a log before it is ready, until it has.
    fn missing_text(&self, node: &NodeId) -> Option<&str> {
        let Readiness::Listening { log: Some(text) } = &self.described(node).readiness else { return None };
        let process = self.processes.identity(node);
        let is_found = |process| {
            let files = logs::of_node(&self.paths, node, self.server(node));
            tokio::task::block_in_place(|| self.ready_logs.found(node, process, &files, text))
        };
        (!process.is_some_and(is_found)).then_some(text)
    }

    pub(super) async fn why_not_ready(&self, node: &NodeId) -> String {
        if let Some(missing) = self.links.missing_answer(node) {
            return missing;
        }

        let is_asked = self.listens(node) && self.missing_text(node).is_none();
        if is_asked && let Some(response) = self.probe_of(node).why_not_ready(self.direct[node]).await {
            return format!("it is not ready (the last attempt: {response})");
        }

        match self.missing_text(node) {
            _ if self.processes.is_external(node) => format!("{} does not answer", self.shown_address(node)),
            _ if let Some(time) = self.processes.server_exit(node) => {
                format!("its server stopped listening at {time} while its command went on; nothing listened")
            }
            _ if !self.listens(node) => "it does not listen on its port".to_owned(),
            Some(text) => format!("no log has the text `{text}`"),
            None => self.failed_health_check(node).unwrap_or_else(|| "it is not ready".to_owned()),
        }
    }

    /// Why a node is not ready, if it says so promptly and does not leave its clients waiting.
    pub(super) async fn readiness_error(&self, node: &NodeId) -> Option<String> {
        let began = Instant::now();
        let error = self.probe_of(node).why_not_ready(self.direct[node]).await?;
        if began.elapsed() >= PROMPT_ERROR.min(self.target.request_timeout()) {
            return None;
        }

        for request in self.own_requests.iter().filter(|_| self.serving.contains(node)) {
            if self.is_silent_to(node, request).await {
                return None;
            }
        }
        Some(error)
    }

    /// A possible cause, if the line that a node waits for may be in a buffer.
    fn buffering_hint(&self, node: &NodeId) -> Option<String> {
        let stdout = self.paths.node(node).join("stdout.log");
        let is_empty = stdout.metadata().is_ok_and(|file| file.len() == 0);
        (is_empty && self.missing_text(node).is_some())
            .then(|| format!("Its standard output is empty: {}", logs::BUFFERING))
    }

    /// Where a node with fixed ports listens instead of its address, and what to change.
    fn wrong_address(&self, node: &NodeId) -> Option<String> {
        if self.planned[node].fixed_ports().is_none() || self.listens(node) {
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
        if matches!(self.processes.last_end(node), Some((_, ExitStatus::Code(0))))
            && let Some(hint) = self.part_of(node).hint(Situation::EarlyExit)
        {
            return format!("{hint}. ");
        }

        if let Some(advice) = self.advice_on_account(node).or_else(|| self.advice_on_directory(node)) {
            return advice;
        }

        // Without a switch, the first node takes such an address from all others.
        let may_collide = self.planned[node].fixed_ports().is_some() && !self.links.are_switched();
        let occupied = self.nodes.iter().filter(|_| may_collide).find_map(|other| {
            let own = self.launches[other].client_listen;
            let mut found = procfs::listening_addresses(&self.processes.tree(other)).into_iter();
            let shared = found
                .find(|address| address.port() == own.port() && address.ip().to_canonical() != own.ip())?;
            Some(format!(
                "{other} listens on {shared}, which all nodes share: make them listen on `{{ip}}`. "
            ))
        });
        occupied.or_else(|| self.advice_on_order(node)).unwrap_or_default()
    }

    /// A container has one account, so an entrypoint cannot change to another, or give files to it.
    fn advice_on_account(&self, node: &NodeId) -> Option<String> {
        const CHANGES: [&str; 8] =
            ["chown", "gosu", "su-exec", "setpriv", "setuid", "setgid", "setgroups", "failed switching to"];
        let uid = self.insides.get(node)?.container.account.uid;

        let log = self.log_end(node);
        CHANGES.iter().any(|change| log.contains(change)).then(|| {
            format!("It runs as UID {uid}, and a container has no second account to change to; name the account of the server in `user`. ")
        })
    }

    /// `python3 -m app` and `npm start` look for the project in the working directory.
    fn advice_on_directory(&self, node: &NodeId) -> Option<String> {
        const NOT_FOUND: [&str; 6] = [
            "No module named",
            "Could not import module",
            "Cannot find module",
            "package.json",
            "go.mod",
            "`Cargo.toml`",
        ];
        let is_described = self.target.configuration().folder().is_some() && !self.insides.contains_key(node);
        if !is_described || self.launcher.command(&self.launches[node]).directory.is_some() {
            return None;
        }

        let log = self.log_end(node);
        NOT_FOUND.iter().any(|text| log.contains(text)).then(|| {
            "A node starts in a directory of its own; `workdir = \"{here}\"` starts it beside the description. ".to_owned()
        })
    }

    /// Whether a node listens on its port for clients. One without such a port only has to run.
    pub(super) fn listens(&self, node: &NodeId) -> bool {
        let address = self.with_present_port(node, self.launches[node].client_listen);
        self.processes.is_external(node)
            || self.processes.identity(node).is_some()
                && (address.port() == NO_PORT || self.links.is_listening(address))
    }

    /// The leader, or why no node counts as one. It waits until every node was asked, and for an election.
    pub(crate) async fn find_leader(&self) -> Result<NodeId, String> {
        let role = self.followed_role();
        let elected = Instant::now() + 2 * self.target.election_timeout();
        loop {
            if let Some((leader, _)) = self.leadership(role).await {
                return Ok(leader);
            }
            let why = |(node, address): (_, &SocketAddr)| {
                let reason = match self.control_of(node).leader_line() {
                    Some(line) => format!("no line of its logs matches `{}`", line.as_str()),
                    None => self.probe_of(node).why_no_leader(*address)?,
                };
                Some(format!("{node}: {reason}"))
            };
            let reasons: Vec<String> =
                role.nodes.iter().map(|node| (node, &self.direct[node])).filter_map(why).collect();
            let are_asked = !self.probe_of(&role.nodes[0]).has_reasons() || reasons.len() == role.nodes.len();
            if are_asked && Instant::now() > elected {
                return Err(reasons.join("\n"));
            }
            tokio::time::sleep(WRITE_PAUSE).await;
        }
    }
}
