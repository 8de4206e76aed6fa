//! Which node of each role leads, by the status of the nodes, by their logs, or by the client program.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use history::{NodeId, Role, RunEntry, RunEvent};
use machine::EventSink;
use targets::{Leadership, StatusFields};

use super::RunCluster;

/// The time limit for a status request.
const PROBE_LIMIT: Duration = Duration::from_secs(1);
const LEADER_PERIOD: Duration = Duration::from_millis(50);

#[derive(Debug, Default)]
pub(super) struct KnownLeader {
    /// Those that were recorded last. Only a role with shards has several.
    nodes: Vec<NodeId>,
    claims: Claims,
}

/// The nodes that say that they lead, in the order in which they began to.
#[derive(Debug, Default)]
struct Claims(Vec<NodeId>);

impl Claims {
    /// The leader among the nodes that have responded: that of the highest term. Without terms it is the one that began
    /// to lead last, because an isolated leader does not learn of its successor.
    fn leader(&mut self, responses: Vec<(NodeId, Leadership)>) -> Option<(NodeId, Leadership)> {
        // A silent node keeps its place. Otherwise an old leader would seem new after a pause.
        for (node, response) in &responses {
            if !response.leads {
                self.0.retain(|claimant| claimant != node);
            } else if !self.0.contains(node) {
                self.0.push(node.clone());
            }
        }

        let leading = responses.into_iter().filter(|(_, response)| response.leads);
        leading.max_by_key(|(node, response)| {
            (response.term, self.0.iter().position(|claimant| claimant == node))
        })
    }
}

impl RunCluster {
    /// Asks one node whether it leads.
    pub(super) fn leadership_of(&self, node: &NodeId) -> impl Future<Output = Option<Leadership>> + use<> {
        let probe = self.probe_of(node).clone();
        let address = self.direct[node];
        let logged = self.logged_leadership(node);
        async move {
            match logged {
                Some(leadership) => Some(leadership),
                None => probe.leadership(address).await,
            }
        }
    }

    pub(crate) fn reports_of(&self, role: &Role) -> StatusFields {
        let reported = self.control_of(&role.nodes[0]).reports();
        StatusFields { progress: reported.progress && self.are_comparable(role), ..reported }
    }

    /// The role whose leader is meant where no role is named: the one nearest to the clients that reports one.
    pub(crate) fn followed_role(&self) -> &Role {
        let main = self.role_of(&self.serving[0]);
        let mut nearest = [main].into_iter().chain(self.roles.needed_by(main)).chain(self.roles.all());
        nearest.find(|role| self.reports_of(role).leader).unwrap_or(main)
    }

    /// The record of a leader or a replica of a role.
    pub(crate) fn entry_of(&self, role: &Role, event: RunEvent) -> RunEntry {
        let mut entry = RunEntry::from(event);
        entry.other_role = (role.name != self.followed_role().name).then(|| role.name.clone());
        entry
    }

    pub(crate) fn note_failover(&self, time: Duration) {
        let mut slowest = self.slowest_failover.lock();
        *slowest = Some(time).max(*slowest);
    }

    pub(super) fn known_leader(&self, role: &str) -> Option<NodeId> {
        self.known_leaders(role).pop()
    }

    pub(super) fn known_leaders(&self, role: &str) -> Vec<NodeId> {
        self.leaders.lock().get(role).map(|known| known.nodes.clone()).unwrap_or_default()
    }

    /// Whether several nodes have said that they lead, and none of them has denied it since.
    pub(super) fn has_several_claims(&self, role: &Role) -> bool {
        self.leaders.lock().get(&role.name).is_some_and(|known| known.claims.0.len() > 1)
    }

    /// The leader of a role; with shards, one of them.
    pub(crate) async fn leadership(&self, role: &Role) -> Option<(NodeId, Leadership)> {
        let responses = self.responses(role).await;
        self.leaders.lock().entry(role.name.clone()).or_default().claims.leader(responses)
    }

    /// All nodes of a role that say that they lead, in its order.
    pub(super) async fn claimants(&self, role: &Role) -> Vec<NodeId> {
        let responses = self.responses(role).await.into_iter().rev();
        responses.filter(|(_, response)| response.leads).map(|(node, _)| node).collect()
    }

    /// Asks all nodes of a role concurrently whether they lead.
    async fn responses(&self, role: &Role) -> Vec<(NodeId, Leadership)> {
        let active = role.nodes.iter().filter(|node| self.processes.is_active(node));
        let asked: Vec<_> =
            active.map(|node| (node.clone(), tokio::spawn(self.leadership_of(node)))).collect();

        // Of nodes that begin to lead together, such as the primaries of shards, the first one counts.
        let mut responses = Vec::new();
        for (node, response) in asked.into_iter().rev() {
            if let Ok(Ok(Some(response))) = tokio::time::timeout(PROBE_LIMIT, response).await {
                responses.push((node, response));
            }
        }
        responses
    }

    /// Records every leader change, and keeps the present leaders for the nemesis, until it is aborted.
    pub(crate) async fn watch_leader(self: Arc<Self>, sink: EventSink) {
        let is_watched = |role: &&Role| *role == self.followed_role() || self.reports_of(role).leader;
        let watched = self.roles.all().iter().filter(is_watched);
        let watchers = Vec::from_iter(watched.map(|role| self.watch_leader_of(role, &sink)));
        join_all(watchers).await;
    }

    async fn watch_leader_of(&self, role: &Role, sink: &EventSink) {
        if self.shards_of(&role.name).is_some() {
            return self.watch_leaders_of(role, sink).await;
        }

        let mut last = None;
        loop {
            let leader = self.leadership(role).await.map(|(node, answer)| (node, answer.term));
            if leader != last {
                let (node, term) = leader.clone().map_or((None, 0), |(node, term)| (Some(node), term));
                self.leaders.lock().entry(role.name.clone()).or_default().nodes =
                    Vec::from_iter(node.clone());
                if let Some(client) = self.key_client().filter(|_| role.serves_clients) {
                    client.set_leader(node.as_ref());
                }
                sink.record_entry(self.entry_of(role, RunEvent::Leader { time: sink.now(), node, term }))
                    .await;
                last = leader;
            }
            tokio::time::sleep(LEADER_PERIOD).await;
        }
    }

    async fn watch_leaders_of(&self, role: &Role, sink: &EventSink) {
        loop {
            let nodes = self.claimants(role).await;
            if nodes != self.known_leaders(&role.name) {
                self.leaders.lock().entry(role.name.clone()).or_default().nodes.clone_from(&nodes);
                sink.record_entry(self.entry_of(role, RunEvent::Leaders { time: sink.now(), nodes })).await;
            }
            tokio::time::sleep(LEADER_PERIOD).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The leader when nodes respond with (number, leads, term).
    fn leader(claims: &mut Claims, responses: &[(usize, bool, u64)]) -> String {
        let responses =
            responses.iter().map(|&(node, leads, term)| (NodeId::numbered(node), Leadership { leads, term }));
        claims.leader(responses.collect()).unwrap().0.0
    }

    #[test]
    fn without_terms_the_node_that_began_to_lead_last_is_the_leader() {
        let claims = &mut Claims::default();
        assert_eq!(leader(claims, &[(1, true, 0), (2, false, 0)]), "n1");
        assert_eq!(leader(claims, &[(1, true, 0), (2, true, 0)]), "n2");
        assert_eq!(leader(claims, &[(2, true, 0)]), "n2");
        assert_eq!(leader(claims, &[(1, true, 0), (2, true, 0)]), "n2", "n1 was only paused");
        assert_eq!(leader(claims, &[(1, false, 0), (2, true, 0)]), "n2");
        assert_eq!(leader(claims, &[(1, true, 0), (2, true, 0)]), "n1");
    }

    #[test]
    fn term_counts_before_the_order() {
        let claims = &mut Claims::default();
        assert_eq!(leader(claims, &[(1, true, 5)]), "n1");
        assert_eq!(leader(claims, &[(1, true, 5), (2, true, 4)]), "n1");
    }
}
