//! Starts services again that fail during the first start, if they have a restart policy.
//!
//! Many Compose files let an application fail until its database is there. Such an exit is tolerated. A service
//! that keeps failing is not ready within its `start_timeout`.

use std::sync::atomic::Ordering;
use std::time::Duration;

use history::NodeId;
use machine::guardian::ExitClass;

use super::RunCluster;

/// The pause before a node or a job that has failed is started again.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Failures are tolerated until this is dropped.
pub(super) struct Retries<'a>(&'a RunCluster);

impl<'a> Retries<'a> {
    pub(super) fn begin(cluster: &'a RunCluster) -> Self {
        cluster.is_retrying.store(true, Ordering::Relaxed);
        cluster.retried_nodes().for_each(|node| cluster.processes.tolerate_failures(node));
        Self(cluster)
    }

    /// Starts the nodes that have failed, and returns only with the error of a node that stays down.
    pub(super) async fn supervise(&self) -> anyhow::Result<!> {
        let cluster = self.0;

        // Without these, every wait of the start is one for a node, and looks for exits itself.
        if cluster.jobs.is_empty()
            && !cluster.nodes.iter().any(|node| cluster.processes.has_restart_policy(node))
        {
            return std::future::pending().await;
        }

        loop {
            tokio::time::sleep(RETRY_PAUSE).await;
            cluster.all_alive()?;

            for node in cluster.nodes.iter().filter(|node| cluster.awaits_retry(node)) {
                cluster.launch_node(node).await?;
            }
        }
    }
}

impl Drop for Retries<'_> {
    fn drop(&mut self) {
        let cluster = self.0;
        cluster.retried_nodes().for_each(|node| cluster.processes.stop_tolerating_failures(node));
        cluster.is_retrying.store(false, Ordering::Relaxed);
    }
}

impl RunCluster {
    pub(super) fn retried_nodes(&self) -> impl Iterator<Item = &NodeId> {
        self.nodes
            .iter()
            .filter(|node| self.planned[node].first_start.is_retried && !self.processes.is_absent(node))
    }

    /// Whether a node has ended, and will be started again.
    pub(super) fn awaits_retry(&self, node: &NodeId) -> bool {
        if self.processes.has_completed(node) {
            return true;
        }
        let last_exit = self.processes.last_end(node).map(|(_, status)| status.class());

        self.is_retrying.load(Ordering::Relaxed)
            && self.planned[node].first_start.is_retried
            && !self.processes.is_running(node)
            && last_exit == Some(ExitClass::Failure)
    }
}
