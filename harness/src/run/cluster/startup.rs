//! The first start of the nodes. A role starts when those of its `after` are ready, and independent roles
//! start at the same time: they may wait for each other in ways that the description does not tell.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::Context;
use futures_util::future::try_join_all;
use history::{NodeId, Role};
use targets::Readiness;
use tokio::sync::watch;

use super::RunCluster;

/// How long a node has to run at its first start if nothing shows that it is ready. Otherwise a mistake in
/// its command would count as a crash during the load.
const SILENT_START: Duration = Duration::from_secs(1);

impl RunCluster {
    /// Starts all roles, and waits until they are ready. Returns the time by which the cluster has to serve.
    pub(crate) async fn initialize(&self) -> anyhow::Result<Instant> {
        self.admitted(Box::pin(self.start_roles())).await
    }

    async fn start_roles(&self) -> anyhow::Result<Instant> {
        let ready = watch::Sender::new(BTreeSet::new());

        let starts = self.roles.all().iter().map(|role| self.start_in_turn(role, &ready));
        let deadlines = try_join_all(starts).await?;
        Ok(deadlines.into_iter().max().expect("invariant: there is a role"))
    }

    /// `ready` has the names of the roles that are ready. Returns the end of the role's `start_timeout`.
    async fn start_in_turn(
        &self,
        role: &Role,
        ready: &watch::Sender<BTreeSet<String>>,
    ) -> anyhow::Result<Instant> {
        ready.subscribe().wait_for(|ready| role.after.iter().all(|name| ready.contains(name))).await?;

        let deadline = self.launch_role(role).await?;
        self.initialize_role(role, deadline).await?;

        ready.send_modify(|ready| _ = ready.insert(role.name.clone()));
        Ok(deadline)
    }

    /// Starts the processes of a role. Returns the time by which they have to be ready.
    async fn launch_role(&self, role: &Role) -> anyhow::Result<Instant> {
        if let Some(joins) = self.control_of(&role.nodes[0]).joins() {
            self.launch_in_order(role, joins).await?;
        } else {
            for node in role.nodes.iter().filter(|node| self.server(node).is_some()) {
                self.launch_node(node).await?;
            }
        }
        Ok(Instant::now() + self.part_of(&role.nodes[0]).start_timeout())
    }

    pub(super) async fn launch_node(&self, node: &NodeId) -> anyhow::Result<()> {
        self.logs.keep(&self.processes, node).await?;
        self.processes.launch(node).await.with_context(|| format!("cannot start node {node}"))?;
        self.launcher.set_started(node);
        Ok(())
    }

    /// Whether a node has neither a port nor a log line by which it is ready.
    fn is_silent(&self, node: &NodeId) -> bool {
        let node = &self.planned[node];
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
    async fn initialize_role(&self, role: &Role, deadline: Instant) -> anyhow::Result<()> {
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
