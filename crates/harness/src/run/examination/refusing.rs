//! Nodes that answer with errors after a fault under which they may exit. They are restarted, and their errors are recorded.
//!
//! If requests have failed through the other nodes too, the question is whether these could have served. No description says that
//! of a shard, or of a primary without failover. So the nodes are ended, as they were allowed to end themselves, and the others are asked.

use history::{Caveat, Nanos, NodeId};

use super::wait::Expired;
use super::{Examination, ExaminedRole, ExaminedSystem, Observation};

impl<S: ExaminedSystem> Examination<'_, S> {
    /// A node that may exit under a fault may also refuse all work until it is restarted. It may not hang.
    pub(super) async fn excuse(&self, node: &NodeId, anomaly: &str) -> bool {
        if !self.system.may_have_exited(node) {
            return false;
        }
        let Some(error) = self.system.error_of(node).await else { return false };

        self.note_errors(node, anomaly, error).await;
        true
    }

    pub(super) async fn note_errors(&self, node: &NodeId, anomaly: &str, error: String) {
        let time = self.system.now();
        let caveat =
            Caveat::ErrorsAfterFault { time, node: node.clone(), anomaly: anomaly.to_owned(), error };
        self.system.record(Observation::Caveat(caveat)).await;

        let excused = &mut self.found.lock().excused;
        if !excused.contains(node) {
            excused.push(node.clone());
        }
    }

    /// Returns whether there were any. One at a time, so that the quorum stays.
    pub(super) async fn restart_excused(&self) -> bool {
        let excused = std::mem::take(&mut self.found.lock().excused);
        for node in &excused {
            self.system.while_down(std::slice::from_ref(node), async {}).await;
        }
        !excused.is_empty()
    }

    /// Restarts them, and records the failures that have lasted until `time`, and whether the others serve without them.
    pub(super) async fn restart_after_outage(
        &self,
        failures: Vec<Caveat>,
        time: Nanos,
        others_serve: impl Future<Output = Result<(), Expired>>,
    ) {
        let nodes = self.found.lock().excused.clone();
        let is_left = |node: &&NodeId| self.system.is_member(node) && !nodes.contains(node);
        let has_quorum = |role: &ExaminedRole| role.nodes.iter().filter(is_left).count() >= role.quorum;
        let is_reached = self.system.client_nodes().iter().any(|node| is_left(&node));

        let served = if is_reached && self.system.roles().iter().all(has_quorum) {
            self.found.lock().excused.clear();
            self.system.while_down(&nodes, Box::pin(others_serve)).await
        } else {
            self.restart_excused().await;
            Err(Expired::Stuck)
        };
        self.found.lock().has_violation |= served.is_ok();

        // The fact comes first, because the run is also judged while it goes on.
        let mut caveats = vec![Caveat::WithoutNodes { time, nodes, others_served: served.is_ok() }];
        caveats.extend((served == Err(Expired::Starved)).then(|| self.starved_service()));
        for caveat in caveats.into_iter().chain(failures) {
            self.system.record(Observation::Caveat(caveat)).await;
        }
    }
}
