//! The cluster as faults see it.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU32;
use std::sync::{Arc, Weak};
use std::time::Duration;

use history::{Caveat, NodeId, Roles};
use internal::cluster::Reply;
use machine::Answer;
use machine::links::Links;
use machine::process::{Age, Processes};
use machine::wait::Deadline;
use nemesis::{Cluster, CustomFault, KeyStep, LeaderSource, NewJob, NodeStatus, Operation, async_trait};
use targets::{Membership, NodeProcess, Peer};
use workloads::Request;
use workloads::commands::Commands;

use super::{KeyClient, RunCluster, WRITE_PAUSE};
use crate::recorder::stall::Patience;

impl RunCluster {
    /// `None` before and after the load.
    pub(super) fn key_client(&self) -> Option<Arc<dyn KeyClient>> {
        self.key_client.lock().as_ref().and_then(Weak::upgrade)
    }

    /// The addresses of a node for membership changes.
    pub(super) fn peer(&self, node: &NodeId) -> Result<Peer, String> {
        let client = self.address(node).ok_or_else(|| format!("{node} is not a node of this cluster"))?;
        Ok(Peer {
            client,
            address: self.launches[node].peers[node],
            node: node.clone(),
            inside: self.inside(node).cloned(),
        })
    }

    fn membership(&self, node: &NodeId) -> Result<&dyn Membership, &'static str> {
        self.membership_of(node).ok_or("this target offers no membership changes")
    }

    /// Waits until a node has applied so much; returns how much it has.
    async fn applies(&self, node: &NodeId, wanted: u64, deadline: Deadline) -> Result<u64, String> {
        loop {
            let replica = self.probe_of(node).replica(self.direct[node]).await;
            if let Some(replica) = replica.filter(|replica| replica.applied >= wanted) {
                return Ok(replica.applied);
            }
            if deadline.is_over() {
                let log = self.log_end(node);
                return Err(format!("{node} has not applied {wanted}; {log}"));
            }
            tokio::time::sleep(WRITE_PAUSE).await;
        }
    }
}

#[async_trait]
impl Cluster for RunCluster {
    fn roles(&self) -> Roles {
        self.present_roles()
    }

    fn colocated(&self, node: &NodeId) -> Vec<NodeId> {
        let Some(position) = self.roles.serving_nodes().iter().position(|main| main == node) else {
            return Vec::new();
        };

        let same_index = self.roles.all().iter().filter_map(|role| role.nodes.get(position));
        let others = same_index.filter(|other| *other != node);
        others.filter(|other| self.part_of(other).properties().is_colocated).cloned().collect()
    }

    fn client_nodes(&self) -> Vec<NodeId> {
        let mut used = self.links.used_by_commands();
        used.retain(|node| !self.role_of(node).has_spared_links);

        let has_clients = self.commands.as_ref().is_some_and(Commands::are_clients);
        if has_clients && !used.is_empty() { used } else { self.serving.clone() }
    }

    fn expects_timeouts(&self) -> bool {
        self.commands.as_ref().is_some_and(|commands| commands.expects_faults)
    }

    fn is_own_outage(&self, fault: &str) -> bool {
        self.own_outage.as_ref().is_some_and(|outage| outage.to_string() == fault)
    }

    fn clock_offset(&self) -> Option<Duration> {
        self.target.properties().clock_offset
    }

    fn processes(&self) -> &Processes {
        &self.processes
    }

    fn links(&self) -> &Links {
        &self.links
    }

    fn directory(&self) -> &Path {
        &self.paths.dir
    }

    fn address(&self, node: &NodeId) -> Option<SocketAddr> {
        self.direct.get(node).map(|first| self.hosts.current(node, *first))
    }

    fn upgrade_passes(&self) -> Option<nemesis::UpgradePasses> {
        self.upgrade.clone()
    }

    fn new_jobs(&self) -> Vec<NewJob> {
        self.due_jobs()
    }

    async fn run_new_job(&self, job: &NodeId) -> Result<(), String> {
        self.upgrade_job(job).await.map_err(|error| format!("with the new build, {error:#}"))
    }

    fn next_added_nodes(&self, age: Age) -> Option<Vec<NodeId>> {
        self.next_nodes_of(age)
    }

    async fn prepare_added_nodes(&self, nodes: &[NodeId]) -> Result<(), String> {
        self.prepare_later_start(nodes).await.map_err(|error| format!("{error:#}"))
    }

    fn removed_nodes(&self, age: Age) -> Vec<NodeId> {
        self.nodes_only_in(if age == Age::New { Age::Old } else { Age::New }, false)
    }

    async fn while_clients_rest(&self, restart: Answer<'_, ()>) {
        self.with_rest(restart).await;
    }

    fn offers_transfer(&self, node: &NodeId) -> bool {
        self.control_of(node).offers_transfer()
    }

    fn custom_fault(&self, name: &str, node: &NodeId) -> Option<CustomFault> {
        let data = &self.launches[node].data;
        let process = self.processes.identity(node).map(|identity| NodeProcess { pid: identity.pid, data });
        if process.is_none() && !self.processes.is_external(node) {
            return None;
        }
        self.control_of(node).fault_commands(name, node, self.address(node)?, process)
    }

    async fn operate(&self, operation: &Operation, node: &NodeId) -> Reply<String> {
        let operator = self.operator_of(node).ok_or("this target offers no operations");
        let asked = &self.peer(node)?;
        match operation {
            Operation::Transfer(to) => operator?.transfer(asked, &self.peer(to)?).await,
            Operation::Named(name) => {
                let nodes = self.peers(&Vec::from_iter(self.launches[node].peers.keys().cloned()));
                operator?.operate(name, asked, &nodes).await
            }
            Operation::Add(node) => {
                self.changed_members.lock().insert(node.clone(), false);
                let answer = self.membership(&asked.node)?.add(asked, &self.peer(node)?).await;
                self.changed_members.lock().insert(node.clone(), answer.is_ok());
                answer
            }
            Operation::Remove(node) => {
                self.changed_members.lock().insert(node.clone(), false);
                self.membership(&asked.node)?.remove(asked, &self.peer(node)?).await
            }
            Operation::Promote(node) => self.membership(&asked.node)?.promote(asked, &self.peer(node)?).await,
        }
    }

    async fn read(&self, node: &NodeId) {
        // Taking an element from a queue changes it.
        let takes = |request: &&Request| matches!(request, Request::Dequeue { .. } | Request::Deliver(_));
        let read = self.own_requests.first().filter(|request| !takes(request));
        let Some(read) = read else { return };

        // Another role gets requests only from the nodes that serve.
        let is_serving = self.serving.contains(node);
        for asked in self.serving.iter().filter(|asked| !is_serving || *asked == node) {
            let _refused = self.attempt(asked, read).await;
        }
    }

    async fn use_keys(&self, step: KeyStep, node: &NodeId, resumes: bool) -> Result<usize, String> {
        let client = self.key_client().ok_or("the load is over")?;
        let task = tokio::spawn(client.perform(step, node.clone(), resumes));
        let served = task.await.map_err(|error| error.to_string())??;
        if served > 0 || matches!(step, KeyStep::WriteNew | KeyStep::ReadNew) {
            return Ok(served);
        }

        // The workload has nothing for this step. So the node only has to serve, and the workers get time to use it.
        // One that waits for an earlier request is free again after its timeout.
        let wanted = self.own_requests.iter().filter(|request| step != KeyStep::Read || request.is_read());
        let requests = Vec::from_iter(wanted);
        for request in &requests {
            let served = self.attempt(node, request).await;
            served.map_err(|failure| failure.message.lines().take(1).collect::<String>())?;
        }
        tokio::time::sleep((self.election_timeout() / 2).min(self.request_timeout())).await;
        Ok(requests.len())
    }

    fn begin_keys(&self, step: KeyStep, node: &NodeId) {
        self.key_client().into_iter().for_each(|client| client.begin(step, node.clone()));
    }

    fn has_keys(&self) -> bool {
        self.key_client().is_some_and(|client| client.has_keys())
    }

    async fn open_writes(&self, may_wait: bool) {
        if let Some(client) = self.key_client() {
            client.open_writes(may_wait).await;
        }
    }

    fn owed_reads(&self, node: &NodeId) -> usize {
        self.key_client().map_or(0, |client| client.owed_reads(node))
    }

    async fn accepts_write(&self, node: &NodeId) -> bool {
        self.write_unlinked(node).await
    }

    fn can_overwrite(&self) -> bool {
        matches!(self.own_write(), Some(Request::Write { .. }))
    }

    fn leader_source(&self, role: &str) -> LeaderSource {
        self.source_of_leader(role)
    }

    async fn is_only_writer(&self, node: &NodeId) -> bool {
        self.refuse_writes_beside(node).await
    }

    fn survives_wrong_bytes(&self) -> bool {
        self.target.properties().survives_wrong_bytes
    }

    async fn is_whole(&self, node: &NodeId) -> bool {
        match self.direct.get(node) {
            Some(address) => self.probe_of(node).is_intact(*address).await,
            None => false,
        }
    }

    async fn applied(&self, node: &NodeId) -> Option<u64> {
        Some(self.probe_of(node).replica(*self.direct.get(node)?).await?.applied)
    }

    fn reports_progress(&self, node: &NodeId) -> bool {
        self.reports_of(self.role_of(node)).progress
    }

    fn keeps_quorum(&self) -> bool {
        self.keeps_quorum
    }

    async fn is_healthy(&self, node: &NodeId) -> bool {
        self.health_of(node).await.is_none_or(|health| health.is_ok())
    }

    fn delay_halvings(&self) -> Option<&AtomicU32> {
        Some(&self.delay_halvings)
    }

    fn offers_membership(&self) -> bool {
        self.nodes.iter().any(|node| self.membership_of(node).is_some())
    }

    fn can_remove(&self, node: &NodeId) -> bool {
        self.membership_of(node).is_some()
    }

    async fn members(&self, asked: &NodeId) -> Reply<BTreeSet<NodeId>> {
        let nodes =
            self.role_of(asked).nodes.iter().map(|node| self.peer(node)).collect::<Result<Vec<_>, _>>()?;
        self.membership(asked)?.members(&self.peer(asked)?, &nodes).await
    }

    fn lists_linearizably(&self) -> bool {
        let mut offered = self.nodes.iter().filter_map(|node| self.membership_of(node));
        self.offers_membership() && offered.all(Membership::lists_linearizably)
    }

    async fn prepare_join(&self, node: &NodeId, members: &BTreeSet<NodeId>) {
        self.plan_rejoin(node, members).await;
    }

    async fn request_join(&self, node: &NodeId) -> Reply<()> {
        self.send_rejoin(node).await
    }

    fn complete_join(&self, node: &NodeId) {
        self.launcher.set_started(node);
    }

    fn refill(&self, node: &NodeId) -> nemesis::Refill {
        self.launcher.refill(&self.launches[node])
    }

    fn data(&self, node: &NodeId) -> PathBuf {
        self.launches[node].data.clone()
    }

    /// Waits until each of some nodes has applied what the furthest of their role has when a write of the harness's own was
    /// acknowledged.
    async fn settle(&self, nodes: &[NodeId], limit: Duration) -> Result<(), String> {
        let deadline = Deadline::after(limit);
        self.recovery(limit).await.map_err(|error| format!("requests were not answered: {error}"))?;
        let role = nodes.first().map(|node| self.role_of(node));
        let Some(role) = role.filter(|role| self.reports_of(role).progress) else { return Ok(()) };

        let mut furthest = 0;
        for node in role.nodes.iter().filter(|node| self.processes.is_active(node)) {
            furthest = furthest.max(self.applies(node, 0, deadline).await?);
        }
        for node in nodes {
            self.applies(node, furthest, deadline).await?;
        }
        Ok(())
    }

    fn slowest_failover(&self) -> Option<Duration> {
        *self.slowest_failover.lock()
    }

    fn election_timeout(&self) -> Duration {
        self.target.election_timeout()
    }

    fn request_timeout(&self) -> Duration {
        self.target.request_timeout()
    }

    async fn leader(&self) -> Option<NodeId> {
        self.known_leader(&self.followed_role().name)
    }

    async fn leader_of(&self, role: &str) -> Option<NodeId> {
        self.known_leader(role)
    }

    async fn leaders_of(&self, role: &str) -> Vec<NodeId> {
        self.known_leaders(role)
    }

    async fn serves_failed_keys(&self) -> bool {
        Self::serves_failed_keys(self).await
    }

    async fn status(&self, node: &NodeId) -> Option<NodeStatus> {
        let address = *self.direct.get(node)?;
        let leads = self.leadership_of(node).await?.leads;
        Some(NodeStatus { leads, uncommitted: self.probe_of(node).uncommitted(address).await })
    }

    async fn wait_ready(&self, node: &NodeId, limit: Duration) -> Result<(), String> {
        self.peer(node)?;
        let start_timeout = self.part_of(node).start_timeout();
        let key = if start_timeout >= limit { " (`start_timeout`)" } else { "" };
        let limit = limit.max(start_timeout);
        let mut patience = Patience::new(limit);
        while !self.is_ready(node).await {
            if !self.processes.is_running(node) {
                return Err(format!("it has ended. {}", self.last_words(node)));
            }
            if patience.is_over() {
                let why = self.why_not_ready(node).await;
                return Err(format!("{why} after {} s{key}; {}", limit.as_secs(), self.log_end(node)));
            }
            tokio::time::sleep(WRITE_PAUSE).await;
        }
        Ok(())
    }

    async fn excuses_errors(&self, node: &NodeId) -> bool {
        let Some(error) = self.readiness_error(node).await else { return false };

        let anomaly = "restart-failed".to_owned();
        self.sink.caveat(Caveat::ErrorsAfterFault {
            time: self.sink.now(),
            node: node.clone(),
            anomaly,
            error,
        });
        true
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::TcpListener;

    use nemesis::RequestError;

    use super::*;

    /// The answer of etcd to a request to add a member, by a server that says `answer` to everything, or nothing.
    async fn added(answer: Option<&'static str>) -> RequestError {
        let server = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = server.local_addr().unwrap();
        let serving = std::thread::spawn(move || {
            let (mut stream, _) = server.accept().unwrap();
            assert!(stream.read(&mut [0; 4096]).unwrap() > 0);
            match answer {
                Some(answer) => stream.write_all(answer.as_bytes()).unwrap(),
                // Returns when the client gives up.
                None => _ = stream.read_to_end(&mut Vec::new()).unwrap(),
            }
        });
        let peer = Peer { node: NodeId::numbered(1), address, client: address, inside: None };
        let membership = targets::find("etcd").unwrap().control().membership().unwrap();
        let error = membership.add(&peer, &peer).await.unwrap_err();
        // The client closes its connection in another task.
        tokio::task::spawn_blocking(move || serving.join().unwrap()).await.unwrap();
        error
    }

    #[tokio::test]
    async fn silence_is_no_refusal() {
        let refusal = "HTTP/1.1 503 Service Unavailable\r\nContent-Length: 18\r\n\r\nunhealthy cluster\n";
        let refused = added(Some(refusal)).await;
        assert!(
            matches!(&refused, RequestError::Refused(reason) if reason.contains("unhealthy")),
            "{refused:?}"
        );
        let silent = added(None).await;
        assert!(matches!(silent, RequestError::Unanswered(_)), "{silent:?}");
    }
}
