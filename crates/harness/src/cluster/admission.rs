//! Tests TLS and the login at each serving node while the cluster gets ready. A wrong certificate or password
//! ends the run at once, with its cause.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use anyhow::{anyhow, bail};
use futures_util::future::{Either, select, try_join_all};
use history::NodeId;
use machine::wait::Deadline;
use parking_lot::Mutex;
use targets::access::NotAdmitted;

use super::RunCluster;

const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// The least time for the test after the nodes are ready.
const LAST_CHANCE: Duration = Duration::from_secs(5);

/// Why nodes have not admitted a client yet.
type Obstacles = Mutex<BTreeMap<NodeId, String>>;

impl RunCluster {
    /// `start` returns the time by which the cluster has to serve.
    pub(super) async fn admitted(
        &self,
        start: impl Future<Output = anyhow::Result<Deadline>>,
    ) -> anyhow::Result<Deadline> {
        let obstacles = Obstacles::default();
        let serving = self.nodes.iter().filter(|node| self.role_of(node).serves_clients);
        let admission = pin!(try_join_all(serving.map(|node| self.admit(node, &obstacles))));

        let error = match select(admission, pin!(start)).await {
            Either::Left((admitted, start)) => {
                admitted?;
                return start.await;
            }
            Either::Right((Ok(deadline), admission)) => {
                let limit = deadline.left().max(LAST_CHANCE);
                match Deadline::after(limit).allows(admission).await {
                    Some(admitted) => return admitted.map(|_| deadline),
                    None => anyhow!("not every node admitted a client in time"),
                }
            }
            Either::Right((Err(error), _)) => error,
        };

        // If a node has exited, that is the cause.
        let obstacle = obstacles.lock().pop_first().filter(|_| self.all_alive().is_ok());
        Err(match obstacle {
            Some((node, why)) => anyhow!("{error:#}\nThe last connection to {node}: {why}"),
            None => error,
        })
    }

    async fn admit(&self, node: &NodeId, obstacles: &Obstacles) -> anyhow::Result<()> {
        while let Err(obstacle) = self.clients.check_admission(node, self.direct[node]).await {
            match obstacle {
                NotAdmitted::Refused(why) => bail!("{node} at {}: {why}", self.shown_address(node)),
                NotAdmitted::Unavailable(why) => _ = obstacles.lock().insert(node.clone(), why),
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }

        obstacles.lock().remove(node);
        Ok(())
    }

    /// That of an existing node is as the user has it, so that it is removed if it is a secret.
    pub(super) fn shown_address(&self, node: &NodeId) -> String {
        self.planned[node].fixed_address().map_or_else(|| self.direct[node].to_string(), str::to_owned)
    }
}
