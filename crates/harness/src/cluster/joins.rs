//! Roles whose first node creates a cluster that the others join: at their first start, and after they have
//! lost their data.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{anyhow, bail};
use history::{NodeId, Role};
use internal::cluster::{Reply, RequestError};
use internal::lists::Order;
use machine::wait::Deadline;
use targets::{Joins, Launch, Peer};
use tokio::time::sleep;

use super::RunCluster;

/// The pause before a request or a question is repeated.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// The next node starts after this part of `start_timeout` at the latest, because some systems elect no leader
/// before all nodes run.
const PATIENCE_DIVISOR: u32 = 3;
/// How long a node without data waits for a leader to join, in election timeouts.
const LEADER_UNITS: u32 = 10;

impl RunCluster {
    /// Starts the nodes one by one. Each has a `start_timeout` of its own.
    pub(super) async fn launch_in_order(&self, role: &Role, joins: &dyn Joins) -> anyhow::Result<()> {
        let peers = self.peers(&role.nodes);
        let limit = self.part_of(&role.nodes[0]).start_timeout();
        let mut patience = limit / PATIENCE_DIVISOR;

        for (position, node) in role.nodes.iter().enumerate() {
            let deadline = Deadline::after(limit);
            self.launch_node(node).await?;
            self.until(node, deadline, async || self.listens(node)).await?;
            self.request_place(joins, &peers[..=position], deadline).await?;

            let began = Instant::now();
            let is_last = position + 1 == role.nodes.len();
            while !is_last && !self.admits_next(&role.nodes[..=position]).await {
                self.all_alive()?;
                if began.elapsed() >= patience {
                    patience = Duration::ZERO;
                    break;
                }
                sleep(RETRY_PAUSE).await;
            }
        }
        Ok(())
    }

    /// Repeats the request that makes the last of these nodes a member, until it succeeds.
    async fn request_place(
        &self,
        joins: &dyn Joins,
        peers: &[Peer],
        deadline: Deadline,
    ) -> anyhow::Result<()> {
        let (member, earlier) = peers.split_last().expect("invariant: a node was started");
        let earlier: Vec<NodeId> = earlier.iter().map(|peer| peer.node.clone()).collect();
        let node = &member.node;

        loop {
            let contact = self.leaders_among(&earlier).await.pop().or(earlier.first().cloned());
            let sent = match &contact {
                Some(contact) => {
                    joins.join(&self.peer(contact).map_err(|why| anyhow!(why))?, member, peers).await
                }
                None => joins.bootstrap(member).await,
            };
            let Err(error) = sent else { return Ok(()) };

            // A request without a response may have worked, and would be refused from then on.
            let is_unanswered = matches!(error, RequestError::Unanswered(_));
            let has_worked = match &contact {
                Some(contact) => is_unanswered && self.listed_by(contact).await.contains(node),
                None => self.leadership_of(node).await.is_some_and(|status| status.leads),
            };
            if has_worked {
                return Ok(());
            }

            self.all_alive()?;
            if deadline.is_over() {
                let key = if contact.is_some() { "join_request" } else { "bootstrap_request" };
                let log = self.log_end(contact.as_ref().unwrap_or(node));
                bail!("{node}: `{key}` did not succeed within `start_timeout`: {error}; {log}");
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Whether the nodes that were started so far are a cluster that another node can join.
    async fn admits_next(&self, started: &[NodeId]) -> bool {
        let newest = started.last().expect("invariant: a node was started");
        if !self.is_ready(newest).await {
            return false;
        }
        let has_status = self.control_of(newest).reports().leader;
        if has_status
            && (self.leaders_among(started).await.is_empty() || self.not_joined(started).await.is_some())
        {
            return false;
        }

        // Before `init` no write can succeed.
        let init = self.server(newest).and_then(|server| server.initialization(&self.launches[newest]));
        let can_write = self.role_of(newest).serves_clients && init.is_none();
        if !can_write || has_status && started.len() == 1 {
            return true;
        }

        // Only a write shows that the members can commit, as they have to for the next join.
        for node in started {
            if self.write_through(node).await.is_ok() {
                return true;
            }
        }
        false
    }

    /// Those that say that they lead, that of the highest term last.
    pub(super) async fn leaders_among(&self, nodes: &[NodeId]) -> Vec<NodeId> {
        let mut leaders = Vec::new();
        for node in nodes.iter().filter(|node| self.processes.is_active(node)).rev() {
            let status = self.leadership_of(node).await.filter(|status| status.leads);
            leaders.extend(status.map(|status| (status.term, node.clone())));
        }

        leaders.order_by_key(|(term, _)| *term);
        leaders.into_iter().map(|(_, node)| node).collect()
    }

    pub(super) fn peers(&self, nodes: &[NodeId]) -> Vec<Peer> {
        nodes.iter().filter_map(|node| self.peer(node).ok()).collect()
    }

    /// Makes the next start of a node that has lost its data a join.
    pub(super) async fn plan_rejoin(&self, node: &NodeId, members: &BTreeSet<NodeId>) {
        let others: Vec<NodeId> = members.iter().filter(|member| *member != node).cloned().collect();
        let contact = self.contact_among(&others).await;

        // The only node of a role has no cluster to join, and creates one again.
        let joins = contact.is_some().then(|| members.clone());
        self.launcher.set_next(Launch { joins, contact, ..self.launches[node].clone() });
    }

    /// The leader, because followers of many systems refuse joins; otherwise a node that runs.
    async fn contact_among(&self, nodes: &[NodeId]) -> Option<NodeId> {
        let first = nodes.first()?;
        let control = self.control_of(first);
        let needs_leader = control.joins().is_some() && control.reports().leader;

        let deadline = Instant::now() + self.part_of(first).election_timeout() * LEADER_UNITS;
        while needs_leader && Instant::now() < deadline {
            if let Some(leader) = self.leaders_among(nodes).await.pop() {
                return Some(leader);
            }
            sleep(RETRY_PAUSE).await;
        }
        Some(nodes.iter().find(|node| self.processes.is_active(node)).unwrap_or(first).clone())
    }

    /// Repeats for such a node what it was told at its first join.
    pub(super) async fn send_rejoin(&self, node: &NodeId) -> Reply<()> {
        let Some(joins) = self.control_of(node).joins() else { return Ok(()) };
        let launch = self.launcher.next(node);
        if !launch.is_empty {
            return Ok(());
        }

        let member = self.peer(node)?;
        let members = Vec::from_iter(launch.joins.unwrap_or_default());
        let others: Vec<NodeId> = members.iter().filter(|other| *other != node).cloned().collect();
        match self.contact_among(&others).await {
            Some(contact) => joins.rejoin(&self.peer(&contact)?, &member, &self.peers(&members)).await,
            None => joins.bootstrap(&member).await,
        }
    }
}
