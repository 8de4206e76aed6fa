//! Pauses all tasks of nodes with `SIGSTOP`, and resumes them with `SIGCONT`.
//!
//! A paused node keeps its sockets, and the kernel continues to acknowledge packets: its peers see a node that is
//! connected and silent. Evidence: every task of the process tree is in state `T`. Healed: none is, or another fault
//! has killed and replaced the process.

use async_trait::async_trait;
use history::{NodeId, Role};
use internal::text::count;
use machine::process::{Running, unless_ended};
use machine::procfs::TaskCount;

use crate::Cluster;
use crate::faults::description::{Description, Need, Removes, resolve};
use crate::faults::fault::{Fault, FaultError, Request, Resolved, Scope, any_left};
use crate::faults::process::restart::{all_stopped, resume};
use crate::faults::selection::Victims;
use crate::terms::lists::list;

pub(crate) const PAUSE: Description = Description {
    needs: &[Need::Pausing],
    selectors: &["leader", "leader", "one", "minority"],
    removes: Removes::Chosen,
    is_fast: true,
    details: "The kernel still acknowledges TCP packets for a paused node. Verified by the state of every \
              task.",
    ..Description::new("pause", "pauses all tasks of nodes (SIGSTOP), and resumes them", resolve::<Pause>)
};

struct Pause {
    victims: Victims,
    paused: Running,
    traffic_before: Vec<Traffic>,
    /// What clients had sent to the victims before the signal.
    requested_before: usize,
}

pub(crate) struct Traffic {
    pub(crate) received: usize,
    sent: usize,
}

#[async_trait]
impl Fault for Pause {
    async fn resolve(request: &Request<'_>, cluster: &dyn Cluster) -> Resolved {
        let victims = Victims::active(request, cluster).await?;
        let scope = Scope::of_nodes(request, cluster, &victims.nodes, &victims.nodes);
        Ok((
            scope,
            Box::new(Self { victims, paused: Vec::new(), traffic_before: Vec::new(), requested_before: 0 }),
        ))
    }

    async fn inject(&mut self, cluster: &dyn Cluster) -> Result<(), FaultError> {
        self.requested_before = requested(cluster, &self.victims.nodes);

        // One by one, so that the heal resumes those that were paused before an error.
        for node in &self.victims.nodes {
            self.paused.extend(pause_all(cluster, std::slice::from_ref(node)).await?);
        }
        any_left(&self.paused, &self.victims.nodes)
    }

    async fn evidence(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        let mut evidence = Vec::new();
        for (node, _) in &self.paused {
            if let Some(TaskCount { stopped, processes, .. }) = all_stopped(cluster.processes(), node).await?
            {
                let noun = if processes == 1 { "process" } else { "processes" };
                evidence.push(format!("{node} ({} of {processes} {noun})", count(stopped, "task")));
            }
            self.traffic_before.push(traffic(cluster, node));
        }
        any_left(&evidence, &self.victims.nodes)?;
        self.victims.locks.clear();
        Ok(format!("stopped: {}", list(evidence)))
    }

    fn effect(&self, cluster: &dyn Cluster) -> Option<String> {
        let silent = self.paused.iter().zip(&self.traffic_before).filter_map(|((node, identity), before)| {
            let (after, processes) = (traffic(cluster, node), cluster.processes());
            let received = after.received - before.received;
            // The links also count what the node had sent before, and with a switch the acknowledgements of its kernel.
            let is_paused = processes.is_paused(node) && processes.identity(node) == Some(*identity);
            (received > 0 && (is_paused || after.sent == before.sent))
                .then(|| format!("{node} was sent {received} bytes and answered none"))
        });

        // A single busy client sends its request before the pause is verified, and then only waits.
        let was_asked = requested(cluster, &self.victims.nodes) > self.requested_before;
        Some(list(silent))
            .filter(|effects| !effects.is_empty())
            .or_else(|| interrupted_work(cluster, &self.paused))
            .or_else(|| was_asked.then(|| format!("a client was talking to {}", list(&self.victims.nodes))))
    }

    async fn heal(&mut self, cluster: &dyn Cluster) -> Result<String, FaultError> {
        self.victims.locks.clear();
        let mut healed = Vec::new();
        for (node, identity) in &self.paused {
            let _lock = cluster.processes().lock(node).await?;
            healed.push(resume(cluster.processes(), node, *identity).await?);
        }
        Ok(list(healed))
    }
}

/// Pauses those nodes that run, and returns their processes. A crashed node is restarted at the end of the run.
pub(super) async fn pause_all(cluster: &dyn Cluster, nodes: &[NodeId]) -> Result<Running, FaultError> {
    let mut paused = Vec::new();
    for (node, identity) in cluster.processes().running(nodes) {
        if unless_ended(cluster.processes().pause(&node).await)?.is_some() {
            paused.push((node, identity));
        }
    }
    Ok(paused)
}

/// The effect of stopping nodes that serve no clients. A worker gets no requests, and a switch does not count
/// connections, so it is enough that they took part. A role that others need, but never used, did not. The work
/// of any node can also be commands that run inside it.
pub(super) fn interrupted_work(cluster: &dyn Cluster, stopped: &Running) -> Option<String> {
    let roles = cluster.roles();
    let effects = stopped.iter().filter_map(|(node, process)| {
        if let commands @ 1.. = cluster.processes().commands_in(*process) {
            return Some(format!("{node} stopped {}", internal::text::count(commands, "command")));
        }

        // Commands inside other nodes may be the only users of the main role.
        let has_clients =
            |role: &Role| role.serves_clients && (roles.is_uniform() || requested(cluster, &role.nodes) > 0);
        let role = roles.of(node).filter(|role| !has_clients(role))?;
        let is_needed = roles.all().iter().any(|other| other.needs.contains(&role.name));
        let Traffic { received, sent } = traffic(cluster, node);

        match received + sent {
            0 if role.serves_clients => None,
            0 if is_needed && cluster.links().have_peer_traffic() => None,
            0 => Some(format!("{node} stopped its work")),
            bytes => Some(format!("{node} stopped its work, after {bytes} bytes on its links")),
        }
    });
    Some(list(effects)).filter(|effects| !effects.is_empty())
}

/// The bytes of clients that have arrived at some nodes so far.
fn requested(cluster: &dyn Cluster, nodes: &[NodeId]) -> usize {
    let is_victim = |node: &NodeId| nodes.contains(node);
    let is_request = |link: &machine::links::Link| {
        link.source.node().is_none() && link.destination.node().is_some_and(is_victim)
    };
    cluster.links().total(&is_request, |of| of.bytes_out)
}

/// The bytes on the links of a node so far.
pub(crate) fn traffic(cluster: &dyn Cluster, node: &NodeId) -> Traffic {
    let received = cluster.links().total(&|link| link.destination.node() == Some(node), |of| of.bytes_out);
    let sent = cluster.links().total(&|link| link.source.node() == Some(node), |of| of.bytes_in);
    Traffic { received, sent }
}
