//! The first start of the nodes and jobs. Each starts when the [`Milestone`]s that it awaits are reached, which
//! is the one rule for `after` and for `depends_on`. All others start at the same time: they may wait for each
//! other in ways that the description does not tell.

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use futures_util::future::{Either, select, try_join, try_join_all};
use history::{NodeId, Role};
use machine::guardian::ExitStatus;
use machine::wait::Deadline;
use targets::{Milestone, Node, Readiness};
use tokio::sync::{Mutex, watch};

use super::RunCluster;
use super::retries::Retries;

/// How long a node has to run at its first start if nothing shows that it is ready. Otherwise a mistake in
/// its command would count as a crash during the load.
const SILENT_START: Duration = Duration::from_secs(1);

/// The milestones that have been reached.
#[derive(Default)]
struct Progress(watch::Sender<BTreeSet<Milestone>>);

impl Progress {
    fn reach(&self, milestone: Milestone) {
        self.0.send_modify(|reached| _ = reached.insert(milestone));
    }

    async fn wait_for(&self, milestone: &Milestone) {
        let mut changes = self.0.subscribe();
        changes.wait_for(|reached| reached.contains(milestone)).await.expect("invariant: this is the sender");
    }
}

impl RunCluster {
    /// Starts all roles, and waits until they are ready. Returns the time by which the cluster has to serve.
    pub(crate) async fn initialize(&self) -> anyhow::Result<Deadline> {
        self.start_all().await.map_err(|error| self.with_lacked_variables(error))
    }

    /// The same for nodes that have started before, and so lack no variable.
    pub(super) async fn start_all(&self) -> anyhow::Result<Deadline> {
        self.admitted(Box::pin(self.start_with_retries())).await
    }

    /// Adds them to the message about a failed first start. An error with a type or a cause is one of the machine.
    pub(super) fn with_lacked_variables(&self, error: anyhow::Error) -> anyhow::Error {
        let message = error.downcast_ref::<String>().filter(|_| error.source().is_none());
        match message.and_then(|message| self.launcher.advice_on_environment(message)) {
            Some(advice) => anyhow!("{}.\n{advice}", error.to_string().trim_end().trim_end_matches('.')),
            None => error,
        }
    }

    async fn start_with_retries(&self) -> anyhow::Result<Deadline> {
        let retries = Retries::begin(self);
        match select(pin!(self.start_roles()), pin!(retries.supervise())).await {
            Either::Left((deadline, _)) => deadline,
            Either::Right((Err(error), _)) => Err(error),
        }
    }

    async fn start_roles(&self) -> anyhow::Result<Deadline> {
        let progress = Progress::default();

        let present = self.present_roles();
        let roles = present.all().iter().map(|role| self.start_role(role, &progress));
        let jobs = self.jobs.chunk_by(|one, next| one.role == next.role);
        let jobs = jobs.map(|jobs| self.run_jobs(jobs, &progress));
        let (deadlines, _) = try_join(try_join_all(roles), try_join_all(jobs)).await?;

        // The time of a job is no part of the time that the cluster has to serve.
        let after_jobs = (!self.jobs.is_empty()).then(|| Deadline::after(self.target.start_timeout()));
        let last = deadlines.into_iter().chain(after_jobs).max_by_key(Deadline::left);
        let deadline = last.expect("invariant: there is a role");

        self.until_stable(deadline).await?;
        Ok(deadline)
    }

    /// Returns the end of the role's `start_timeout`.
    async fn start_role(&self, role: &Role, progress: &Progress) -> anyhow::Result<Deadline> {
        self.launch_role(role, progress).await?;

        let deadline = Deadline::after(self.part_of(&role.nodes[0]).start_timeout());
        self.initialize_role(role, deadline).await?;

        progress.reach(Milestone::RoleReady(role.name.clone()));
        Ok(deadline)
    }

    /// Starts a role in a cluster that runs. The upgrade decides when, so only the order of its own nodes is left.
    pub(super) async fn start_role_later(&self, role: &Role) -> anyhow::Result<()> {
        let is_own =
            |milestone: &&Milestone| role.nodes.iter().any(|node| milestone.concerns(&self.planned[node]));
        let awaited = role.nodes.iter().flat_map(|node| &self.planned[node].first_start.awaits);

        let progress = Progress::default();
        for milestone in awaited.filter(|milestone| !is_own(milestone)) {
            progress.reach(match milestone {
                Milestone::Ready(node) => Milestone::Started(node.clone()),
                other => other.clone(),
            });
        }
        self.start_role(role, &progress).await.map(drop)
    }

    /// Runs the jobs of one role.
    async fn run_jobs(&self, jobs: &[Node], progress: &Progress) -> anyhow::Result<()> {
        let run = async |job: &Node| {
            self.wait_for_all(&job.first_start.awaits, progress).await?;
            progress.reach(Milestone::Started(job.id.clone()));

            self.run_job(job).await?;
            progress.reach(Milestone::Completed(job.id.clone()));
            anyhow::Ok(())
        };
        try_join_all(jobs.iter().map(run)).await?;

        progress.reach(Milestone::RoleReady(jobs[0].role.clone()));
        Ok(())
    }

    async fn wait_for_all(&self, milestones: &[Milestone], progress: &Progress) -> anyhow::Result<()> {
        for milestone in milestones {
            let Milestone::Ready(node) = milestone else {
                progress.wait_for(milestone).await;
                continue;
            };

            // Its role asks it only when all nodes of that role run, and one of those may be waiting here.
            progress.wait_for(&Milestone::Started(node.clone())).await;
            let deadline = Deadline::after(self.part_of(node).start_timeout());
            self.until(node, deadline, async || self.is_ready(node).await).await?;
        }
        Ok(())
    }

    /// Starts the processes of a role.
    async fn launch_role(&self, role: &Role, progress: &Progress) -> anyhow::Result<()> {
        let awaited = |node: &NodeId| &self.planned[node].first_start.awaits;

        // Nodes that join have an order of their own.
        if let Some(joins) = self.control_of(&role.nodes[0]).joins() {
            let mut of_others: Vec<Milestone> = role.nodes.iter().flat_map(awaited).cloned().collect();
            of_others.retain(|milestone| {
                !matches!(milestone, Milestone::Started(node) | Milestone::Ready(node) if role.nodes.contains(node))
            });

            self.wait_for_all(&of_others, progress).await?;
            self.launch_in_order(role, joins).await?;
            for node in &role.nodes {
                self.run_hooks(node).await?;
                progress.reach(Milestone::Started(node.clone()));
            }
            return Ok(());
        }

        // The lock is fair, so nodes that await the same start in their order.
        let launching = Mutex::new(());
        let launch = async |node: &NodeId| {
            self.wait_for_all(awaited(node), progress).await?;

            let lock = launching.lock().await;
            self.launch_node(node).await?;
            drop(lock);

            self.run_hooks(node).await?;
            progress.reach(Milestone::Started(node.clone()));
            anyhow::Ok(())
        };

        let started = role.nodes.iter().filter(|node| self.server(node).is_some());
        try_join_all(started.map(launch)).await.map(drop)
    }

    /// Waits until the nodes that may fail during the start are ready, and have kept their processes for a while.
    async fn until_stable(&self, deadline: Deadline) -> anyhow::Result<()> {
        let nodes: Vec<&NodeId> = self.retried_nodes().collect();
        if nodes.is_empty() {
            return Ok(());
        }

        loop {
            let processes: Vec<_> = nodes.iter().map(|node| self.processes.identity(node)).collect();
            tokio::time::sleep(SILENT_START).await;
            for node in &nodes {
                self.until(node, deadline, async || self.is_ready(node).await).await?;
            }

            let has_failed =
                |node| self.processes.last_end(node).is_some_and(|(_, status)| status != ExitStatus::Code(0));
            let mut pairs = nodes.iter().zip(processes).filter(|(node, _)| has_failed(node));
            let Some((node, _)) = pairs.find(|(node, before)| self.processes.identity(node) != *before)
            else {
                return Ok(());
            };
            ensure!(
                !deadline.is_over(),
                "node {node} did not start: it kept failing for as long as `start_timeout` allows. {}",
                self.last_words(node)
            );
        }
    }

    pub(super) async fn launch_node(&self, node: &NodeId) -> anyhow::Result<()> {
        if let Some(launch) = self.launches.get(node) {
            self.logs.note_variables(
                node,
                &self.launcher.directory(launch),
                &self.launcher.environment(launch),
            );
        }
        self.logs.keep(&self.processes, node).await?;
        self.processes.launch(node).await.with_context(|| format!("cannot start node {node}"))?;
        self.launcher.set_started(node);
        Ok(())
    }

    /// Whether a node has neither a port nor a log line by which it is ready.
    pub(super) fn is_silent(&self, node: &NodeId) -> bool {
        let node = self.described(node);
        node.readiness == Readiness::Listening { log: None }
            && node.fixed_ports().is_some_and(|ports| ports.clients.is_empty() && ports.status.is_empty())
    }

    /// A sentence with a following space, if a node may have started before a role that it uses.
    pub(super) fn advice_on_order(&self, node: &NodeId) -> Option<String> {
        let role = self.role_of(node);
        let is_earlier = |name: &&String| {
            self.roles.named(name).is_some_and(|other| !self.roles.needed_by(other).contains(&role))
        };
        let name = role.needs.iter().filter(is_earlier).find(|name| !role.after.contains(name))?;
        Some(format!("If it needs `{name}` at its start, add that to `after` of [role.{}]. ", role.name))
    }

    /// Waits for all nodes to listen, runs the command that initializes them, and waits for them to be ready.
    async fn initialize_role(&self, role: &Role, deadline: Deadline) -> anyhow::Result<()> {
        let first = &role.nodes[0];
        let server = self.server(first);
        let launch = &self.launches[first];

        if self.is_silent(first) {
            tokio::time::sleep(SILENT_START).await;
        }

        if let Some(words) = server.and_then(|server| server.initialization(launch)) {
            for node in &role.nodes {
                self.until(node, deadline, async || self.listens(node)).await?;
            }
            self.run_once(first, &words, deadline).await?;
        }

        for node in role.nodes.iter().filter(|node| self.planned[node].readiness != Readiness::FirstWrite) {
            self.until(node, deadline, async || self.is_ready(node).await).await?;
        }

        if let Some(words) = server.and_then(|server| server.preparation(launch)) {
            self.run_once(first, &words, deadline).await?;
        }
        Ok(())
    }
}
