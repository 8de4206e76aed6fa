//! Keeps the tested client at a node that accepts writes.
//!
//! Many stores serve only through their leader, which can change at any time. A failure is a bug of the
//! client only if another client succeeds through the same node.

use std::time::Instant;

use anyhow::ensure;
use history::NodeId;
use machine::links::Endpoint;

use super::observers::Observers;
use super::output::Output;
use crate::cluster::RunCluster;
use crate::cluster::node_client::NodeClient;
use crate::cluster::object::Object;

/// How often the node of the tested client may stop accepting writes.
const MOST_INTERRUPTIONS: usize = 30;

/// The tested client, and the clients that observe it.
pub(super) struct Clients<'a> {
    pub(super) cluster: &'a RunCluster,
    pub(super) tested: NodeClient,
    pub(super) observers: Observers,
    output: &'a Output<'a>,
    interruptions: usize,
}

impl<'a> Clients<'a> {
    /// Waits for a node that accepts writes, and connects the tested client to it.
    pub(super) async fn start(
        cluster: &'a RunCluster,
        object: Object,
        deadline: Instant,
        output: &'a Output<'a>,
    ) -> anyhow::Result<Self> {
        let mut observers = Observers::start(cluster, object).await?;
        let home = observers.writable(cluster, deadline).await?;
        let tested = cluster.linked(&home).await?;
        Ok(Self { cluster, tested, observers, output, interruptions: 0 })
    }

    pub(super) fn home(&self) -> NodeId {
        self.tested.options.home.clone()
    }

    /// Returns whether the node of the tested client had stopped accepting writes. Afterwards the client has
    /// a node that accepts them.
    pub(super) async fn follow_leader(&mut self) -> anyhow::Result<bool> {
        let old = self.home();
        if self.observers.can_write_through(&old).await {
            return Ok(false);
        }

        self.interruptions += 1;
        ensure!(
            self.interruptions <= MOST_INTERRUPTIONS,
            "the cluster stopped accepting writes {MOST_INTERRUPTIONS} times without a fault, so the client \
             cannot be tested; look for leader changes in the logs of the nodes"
        );

        let deadline = Instant::now() + self.cluster.target.start_timeout();
        let new = self.observers.writable(self.cluster, deadline).await?;
        if new != old {
            self.output.line("Moved", &format!("to {new}, because {old} stopped accepting writes"));
            self.tested = self.cluster.linked(&new).await?;
        }
        self.observers.retain_readable(&new).await;
        Ok(true)
    }

    /// Whether the tested client has connected to an address that it was given. Only it uses the links.
    pub(super) fn uses_links(&self) -> bool {
        let links = self.cluster.links.stats();
        links.iter().any(|(link, stats)| link.source == Endpoint::Clients && stats.connections > 0)
    }
}
