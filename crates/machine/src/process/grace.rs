//! The *grace period* of a process that has outlived a fault which it need not survive.
//!
//! A process can take seconds to die: it prints its stacks or runs its shutdown hooks, and the kernel accepts
//! connections for it meanwhile. So its failures stay tolerated for [`GRACE`] after the heal, and the node is
//! restarted if it exits. Other faults go on. Nothing is tolerated of the next process of the node.

use std::ops::Range;
use std::time::Duration;

use history::NodeId;
use tokio::time::Instant;

use super::{NodeState, Processes};
use crate::procfs::Identity;

const GRACE: Duration = Duration::from_secs(5);

/// The time after a heal in which a process may still die of the fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Grace {
    pub process: Identity,
    pub end: Instant,
    /// Whether a task waits for its end.
    is_watched: bool,
}

impl NodeState {
    fn expose(&mut self, servers: Vec<Identity>) {
        self.grace = None;

        // The server may just have died of the previous fault. Without its identity, the heal would not restart the node.
        if !servers.is_empty() || self.tolerated.is_none() {
            self.exposed_servers = servers;
        }
    }
}

impl Processes {
    /// Tolerates failures of a node, because a fault begins that its server need not survive.
    pub fn expose(&self, node: &NodeId) {
        let servers = self.servers(node).unwrap_or_default();
        self.modify(node, |state| state.expose(servers));
        self.tolerate_failures(node);
    }

    /// Whether the server has exited since [`Self::expose`], although its supervisor may run on.
    pub fn has_lost_server(&self, node: &NodeId) -> bool {
        let servers = self.get(node, |state| state.exposed_servers.clone()).unwrap_or_default();
        !servers.is_empty() && !servers.iter().any(Identity::is_alive)
    }

    /// The same, if no supervisor has replaced it.
    pub fn lacks_server(&self, node: &NodeId) -> bool {
        self.has_lost_server(node) && self.servers(node).is_some_and(|servers| servers.is_empty())
    }

    /// Ends [`Self::expose`]: after a grace period if the process `exposed` still runs, or else at once.
    pub fn end_exposure(&self, node: &NodeId, exposed: Option<Identity>) {
        let is_tolerated = self.get(node, |state| state.tolerated.is_some()).unwrap_or(false);
        match exposed.filter(|_| is_tolerated && self.identity(node) == exposed) {
            Some(process) => {
                let grace = Grace { process, end: Instant::now() + GRACE, is_watched: false };
                self.modify(node, |state| {
                    state.grace = Some(grace);
                    state.survivor = Some((process, std::time::Instant::now()));
                });
            }
            None => self.stop_tolerating_failures(node),
        }
    }

    /// If the present process of a node has outlived a fault that it need not survive: from the heal to the end of its grace period.
    pub fn outlived_exposure(&self, node: &NodeId) -> Option<Range<std::time::Instant>> {
        let (survivor, healed) = self.get(node, |state| state.survivor).ok()??;
        (Some(survivor) == self.identity(node)).then(|| healed..healed + GRACE)
    }

    pub fn end_grace(&self, node: &NodeId) {
        if self.grace(node).is_some() {
            self.modify(node, |state| state.grace = None);
            self.stop_tolerating_failures(node);
        }
    }

    /// The grace period of a node, unless it is watched already. The caller waits for its end, restarts the node if
    /// necessary, and then calls [`Self::end_watching_grace`].
    pub fn begin_watching_grace(&self, node: &NodeId) -> Option<Grace> {
        let grace = self.grace(node).filter(|grace| !grace.is_watched)?;
        let grace = Grace { is_watched: true, ..grace };
        self.modify(node, |state| state.grace = Some(grace));
        self.state.send_modify(|state| state.grace_watchers += 1);
        Some(grace)
    }

    pub fn end_watching_grace(&self) {
        self.state.send_modify(|state| state.grace_watchers -= 1);
    }

    /// Waits until all grace periods are over, and the nodes that exited in them were restarted.
    pub async fn grace_periods_over(&self) {
        self.wait_for(&|state| state.grace_watchers == 0).await;
    }

    pub fn grace(&self, node: &NodeId) -> Option<Grace> {
        self.get(node, |state| state.grace).ok()?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_that_died_of_the_previous_fault_stays_exposed() {
        let [old, new] = [1, 2].map(|pid| Identity { pid, start_time: 0 });
        let exposed = |tolerated, listening: &[Identity]| {
            let mut state = NodeState::default();
            state.expose(vec![old]);
            state.tolerated = tolerated;
            state.expose(listening.to_vec());
            state.exposed_servers
        };

        assert_eq!(exposed(Some([0; 2]), &[]), [old]);
        assert_eq!(exposed(Some([0; 2]), &[new]), [new]);
        assert_eq!(exposed(None, &[]), []);
    }
}
