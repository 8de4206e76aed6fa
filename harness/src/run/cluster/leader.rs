//! Which node leads, by the status of the nodes or by the client program.

use std::sync::Arc;
use std::time::Duration;

use history::{NodeId, RunEvent};
use nemesis::EventSink;
use targets::Leadership;

use super::RunCluster;

/// The time limit for a status request.
const PROBE_LIMIT: Duration = Duration::from_secs(1);
const LEADER_PERIOD: Duration = Duration::from_millis(50);

/// The nodes that say that they lead, in the order in which they began to.
#[derive(Debug, Default)]
pub(super) struct Claims(Vec<NodeId>);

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
        async move { probe.leadership(address).await }
    }

    /// Asks all nodes concurrently for the leader.
    pub(crate) async fn leadership(&self) -> Option<(NodeId, Leadership)> {
        let active = self.direct.keys().filter(|node| self.processes.is_active(node));
        let asked: Vec<_> =
            active.map(|node| (node.clone(), tokio::spawn(self.leadership_of(node)))).collect();

        // Of nodes that begin to lead together, such as the primaries of shards, the first one counts.
        let mut responses = Vec::new();
        for (node, response) in asked.into_iter().rev() {
            if let Ok(Ok(Some(response))) = tokio::time::timeout(PROBE_LIMIT, response).await {
                responses.push((node, response));
            }
        }
        self.claims.lock().leader(responses)
    }

    /// Records every leader change, and keeps the present leader for the nemesis, until it is aborted.
    pub(crate) async fn watch_leader(self: Arc<Self>, sink: EventSink) {
        let mut last = None;
        loop {
            let leader = self.leadership().await.map(|(node, answer)| (node, answer.term));
            if leader != last {
                let (node, term) = leader.clone().map_or((None, 0), |(node, term)| (Some(node), term));
                self.leader.send_replace(node.clone());
                sink.record(RunEvent::Leader { time: sink.now(), node, term }).await;
                last = leader;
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
