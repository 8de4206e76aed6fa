//! Whether a cluster serves again after a heal, by facts that do not depend on the user's test.

use std::time::{Duration, Instant};

use history::NodeId;
use machine::links::LinkService;
use nemesis::Cluster;
use targets::Readiness;

use super::RunCluster;
use super::network::NO_PORT;

impl RunCluster {
    /// What a probe objects to, as a clause. `asks_client` is whether shakedown's own client is one of them.
    pub(crate) async fn why_not_serving(&self, asks_client: bool) -> Option<String> {
        for node in &self.nodes {
            if let Some(why) = self.why_not_up(node).await {
                return Some(format!("{node}: {why}"));
            }
        }

        for role in self.present_roles().all().iter().filter(|role| self.reports_of(role).leader) {
            if self.leadership(role).await.is_none() {
                return Some("no node said that it leads".to_owned());
            }
        }

        // Followers may refuse reads, so one node is enough.
        let mut refusal = None;
        for node in self.serving.iter().filter(|_| asks_client) {
            let error = self.read_through(node).await.err()?;
            refusal = Some(format!("a read of shakedown failed through {}", error.lines().next()?));
        }
        refusal
    }

    /// A node that was started again, and has not passed its probe yet. One that only connects says no more than a link.
    pub(crate) fn unready_node(&self) -> Option<NodeId> {
        let has_probe = |node: &NodeId| {
            let awaits_line = matches!(self.described(node).readiness, Readiness::Listening { log: Some(_) });
            awaits_line || !self.probe_of(node).only_connects()
        };
        self.processes
            .restarting()
            .into_iter()
            .find(|node| self.processes.is_running(node) && has_probe(node))
    }

    /// A node that has crashed, or was removed, is not waited for.
    async fn why_not_up(&self, node: &NodeId) -> Option<String> {
        let processes = &self.processes;
        if !processes.is_running(node) {
            let is_due = processes.restart_pause(node).is_some() && !processes.has_completed(node);
            return is_due.then(|| "it was not started again yet".to_owned());
        }
        if !self.is_ready(node).await {
            return Some(self.why_not_ready(node).await);
        }

        // A proxy refuses connections for a moment longer than its node.
        let proxy = self.endpoints[node];
        let has_proxy = !self.links.are_switched() && !processes.is_external(node) && proxy.port() != NO_PORT;
        if has_proxy && !self.links.is_listening(proxy) {
            return Some("it does not listen on its port".to_owned());
        }

        let inside = self.inside(node).filter(|inside| !inside.container.is_adopted)?;
        let check = inside.container.health_check.as_ref()?;
        let error = inside.shell.run(&check.command, check.timeout).await.err()?;
        Some(format!("its health check fails ({error})"))
    }

    /// A worker that has not come back since a connection of it broke. Nothing calls a worker, so it has to connect by itself.
    pub(crate) fn unconnected_worker(&self) -> Option<&NodeId> {
        let services = self.links.services();

        let is_unconnected = |node: &&NodeId| {
            let own = services.iter().filter(|(link, _)| link.source.node() == Some(*node));
            let all = own.fold(LinkService::default(), |all, (_, service)| all.and(*service));
            all.is_lost() && self.processes.is_running(node)
        };
        let workers = self.roles.all().iter().filter(|role| self.roles.is_worker(role));
        workers.flat_map(|role| &role.nodes).find(is_unconnected)
    }

    /// The last request of any worker, or answer to it.
    pub(crate) fn last_traffic_of_workers(&self) -> Option<Instant> {
        let is_worker = |node: &NodeId| self.roles.of(node).is_some_and(|role| self.roles.is_worker(role));
        let own =
            self.links.services().into_iter().filter(|(link, _)| link.source.node().is_some_and(is_worker));
        own.filter_map(|(_, service)| service.request.max(service.answer)).max()
    }

    /// Whether a role has several nodes that report their leader.
    pub(crate) fn elects_leaders(&self) -> bool {
        self.roles.all().iter().any(|role| role.nodes.len() > 1 && self.reports_of(role).leader)
    }

    /// The time after a heal in which a node can cause another election. One takes up to two election timeouts.
    pub(crate) fn election_time(&self) -> Duration {
        const TIMEOUTS: u32 = 3;

        let has_peers = self.roles.all().iter().any(|role| role.nodes.len() > 1);
        if has_peers { TIMEOUTS * self.election_timeout() } else { Duration::ZERO }
    }
}
