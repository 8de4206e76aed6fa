//! Notices nodes that run, but have not joined their cluster. A run would then test one node, or report the
//! missing replication as a bug of the system.
//!
//! Several leaders alone prove nothing: shards and multi-primary systems have them too.

use std::collections::BTreeSet;

use anyhow::bail;
use history::{NodeId, Role};
use internal::cluster::Reply;
use machine::wait::Deadline;
use targets::{ReportedStatus, Terms};
use workloads::{Completion, Request};

use super::RunCluster;
use super::joins::RETRY_PAUSE;

pub(super) struct NotJoined {
    node: NodeId,
    /// A clause.
    evidence: String,
}

impl RunCluster {
    /// Waits until nothing shows a node outside of its cluster. A node that stays outside is an error if the
    /// description says that its nodes form one cluster. Otherwise broken replication looks the same, so the
    /// run goes on, and this returns a sentence for each such role.
    pub(crate) async fn verify_joins(&self) -> anyhow::Result<Vec<String>> {
        let mut doubts = Vec::new();
        for role in self.present_roles().all().iter().filter(|role| role.nodes.len() > 1) {
            let Some(NotJoined { node, evidence }) = self.stays_outside(role).await? else { continue };

            let control = self.control_of(&node);
            let advice = "Check the addresses and arguments with which it joins";
            if self.is_one_cluster(&node) || control.member_list().is_some() {
                let log = self.log_end(&node);
                bail!("{node} did not join the cluster within `start_timeout`: {evidence}. {advice}; {log}");
            }
            doubts.push(format!(
                "Node {node} had not joined the cluster before the load: {evidence}. {advice}."
            ));
        }
        Ok(doubts)
    }

    /// The response of a node to `[status]`, and in a second line what it means; `None` without that table.
    pub(crate) async fn understood_status(&self, node: &NodeId) -> Option<String> {
        self.probe_of(node).explanation(*self.direct.get(node)?).await
    }

    async fn stays_outside(&self, role: &Role) -> anyhow::Result<Option<NotJoined>> {
        let first = &role.nodes[0];
        if self.processes.is_external(first) {
            return Ok(None);
        }

        let deadline = Deadline::after(self.part_of(first).start_timeout());
        while let Some(found) = self.not_joined(&role.nodes).await {
            self.all_alive()?;
            if deadline.is_over() {
                return Ok(Some(found));
            }

            // Some followers learn of a commit only with the next entry.
            if let [leader] = &self.leaders_among(&role.nodes).await[..]
                && role.serves_clients
            {
                let _refused = self.write_through(leader).await;
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        Ok(None)
    }

    fn is_one_cluster(&self, node: &NodeId) -> bool {
        let control = self.control_of(node);
        control.joins().is_some() || control.terms() == Some(Terms::Raft)
    }

    /// One of some nodes of a role that is not in the cluster of the others at this moment.
    pub(super) async fn not_joined(&self, nodes: &[NodeId]) -> Option<NotJoined> {
        let mut statuses = Vec::new();
        for node in nodes {
            let status = self.probe_of(node).reported(self.direct[node]).await;
            statuses.extend(status.map(|status| (node, status)));
        }
        let leaders: Vec<_> = statuses.iter().filter(|(_, status)| status.leads).collect();

        let asked = leaders.first().map_or(&nodes[0], |(leader, _)| *leader);
        let listed = self.listed_by(asked).await;
        let is_missing = |node: &&NodeId| !listed.is_empty() && *node != asked && !listed.contains(node);
        if let Some(node) = nodes.iter().find(is_missing) {
            let names: Vec<&str> = listed.iter().map(|member| member.0.as_str()).collect();
            let evidence = format!("{asked} lists only {} as members", names.join(", "));
            return Some(NotJoined { node: node.clone(), evidence });
        }

        match leaders[..] {
            [] => None,
            [(leader, leading)] => statuses.iter().find_map(|(node, status)| {
                let shares_terms = self.control_of(node).terms() == Some(Terms::Raft)
                    || self.is_one_cluster(node) && status.term == Some(0);
                let evidence = why_not_following(status, leader, leading, shares_terms)?;
                Some(NotJoined { node: (*node).clone(), evidence })
            }),
            _ => self.separate_leader(leaders.iter().map(|(leader, _)| *leader).collect()).await,
        }
    }

    /// The members that a node lists; empty if it cannot be asked, or calls them by unknown names.
    pub(super) async fn listed_by(&self, asked: &NodeId) -> BTreeSet<NodeId> {
        self.member_list_of(asked).await.and_then(Result::ok).unwrap_or_default()
    }

    /// `None` if the node has no request for it.
    pub(crate) async fn member_list_of(&self, asked: &NodeId) -> Option<Reply<BTreeSet<NodeId>>> {
        let list = self.control_of(asked).member_list()?;
        let contact = self.peer(asked).ok()?;
        Some(list.members(&contact, &self.peers(&self.role_of(asked).nodes)).await)
    }

    /// One of several leaders that has a cluster of its own. It responds to a read of the harness's key with
    /// something else than the others, whereas the leader of another shard refuses or forwards the read.
    async fn separate_leader(&self, leaders: Vec<&NodeId>) -> Option<NotJoined> {
        let first = leaders[0];
        let expected = self.own_value(first).await;

        for other in &leaders[1..] {
            let why = match (&expected, self.own_value(other).await) {
                (Some(expected), Some(value)) if *expected == value => continue,
                (Some(_), Some(_)) => ", and a write through one of them cannot be read through the other",
                _ if self.control_of(first).terms() == Some(Terms::Raft) => "",
                _ => continue,
            };
            let evidence = format!("{first} and {other} both say that they lead{why}");
            return Some(NotJoined { node: (*other).clone(), evidence });
        }
        None
    }

    async fn own_value(&self, node: &NodeId) -> Option<serde_json::Value> {
        let is_served =
            |read: &&Request| matches!(read, Request::Read { .. }) && self.role_of(node).serves_clients;
        let read = self.own_read().filter(is_served)?;

        match self.clients.client(&self.own_options(node)).invoke(read).await {
            Completion::Ok(value) => Some(value),
            _ => None,
        }
    }
}

/// Why a node has never heard from the only leader. `shares_terms` is whether it would then have its term.
fn why_not_following(
    own: &ReportedStatus,
    leader: &NodeId,
    leading: &ReportedStatus,
    shares_terms: bool,
) -> Option<String> {
    let has_applied = own.applied.is_some_and(|applied| applied > 0);
    if let Some((term, current)) = own.term.zip(leading.term)
        && shares_terms
    {
        let is_outside = term != current && !has_applied;
        return is_outside
            .then(|| format!("its term is {term}, and that of the leader {leader} is {current}"));
    }

    let reached = leading.applied.filter(|reached| *reached > 0 && own.applied == Some(0))?;
    Some(format!("it has applied nothing, and the leader {leader} is at {reached}"))
}
