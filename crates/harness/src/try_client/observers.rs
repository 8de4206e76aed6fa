//! Other clients, one for each node, which no fault affects. They show what the operations of the tested client did.

use std::time::{Duration, Instant};

use anyhow::bail;
use history::NodeId;
use workloads::Completion;

use super::cases::Probe;
use super::{FIRST_NUMBER, holds_by};
use crate::cluster::RunCluster;
use crate::cluster::node_client::{NodeClient, PAUSE};
use crate::cluster::object::Object;

/// The pause between two reads.
pub(super) const PERIOD: Duration = Duration::from_millis(5);
/// The time limit for a node to show the first value.
const READABLE_LIMIT: Duration = Duration::from_secs(2);

pub(super) struct Observers {
    object: Object,
    clients: Vec<NodeClient>,
    /// The clients of nodes that do not show what is written, until the leader changes.
    left_out: Vec<NodeClient>,
}

impl Observers {
    pub(super) async fn start(cluster: &RunCluster, object: Object) -> anyhow::Result<Self> {
        let mut clients = Vec::new();
        for node in &cluster.serving {
            clients.push(cluster.unlinked(&cluster.target, node).await?);
        }
        Ok(Self { object, clients, left_out: Vec::new() })
    }

    pub(super) fn of(&mut self, node: &NodeId) -> &mut NodeClient {
        let mut all = self.clients.iter_mut().chain(&mut self.left_out);
        all.find(|client| client.options.home == *node).expect("invariant: every node has a client")
    }

    pub(super) async fn can_write_through(&mut self, node: &NodeId) -> bool {
        let request = self.object.write(&self.object.key(FIRST_NUMBER), FIRST_NUMBER);
        self.of(node).invoke(&request).await.is_ok()
    }

    /// Waits until a node accepts the first write; returns that node.
    pub(super) async fn writable(&mut self, cluster: &RunCluster, until: Instant) -> anyhow::Result<NodeId> {
        let request = self.object.write(&self.object.key(FIRST_NUMBER), FIRST_NUMBER);
        let mut last = String::new();
        loop {
            for client in self.clients.iter_mut().chain(&mut self.left_out) {
                let (exchange, node) = (client.invoke(&request).await, client.options.home.clone());
                let (Completion::Fail(why) | Completion::Info(why)) = exchange.completion else {
                    return Ok(node);
                };
                last = RunCluster::failure(&node, &why, exchange.transcript);
            }
            cluster.all_alive()?;
            if Instant::now() > until {
                bail!(
                    "all nodes run, but no write succeeded (start_timeout). The last attempt, through {last}"
                );
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Leaves out the nodes that never show the first value, such as replicas that answer no reads.
    pub(super) async fn retain_readable(&mut self, home: &NodeId) {
        let object = self.object;
        let deadline = Instant::now() + READABLE_LIMIT;
        let request = object.read(&object.key(FIRST_NUMBER));

        self.left_out.append(&mut self.clients);
        for mut client in std::mem::take(&mut self.left_out) {
            let is_home = client.options.home == *home;
            let mut has_value = false;

            // What one client takes from a queue, the others cannot see.
            if is_home || !object.is_taken() {
                let is_decided = async || {
                    let read = client.invoke(&request).await;
                    has_value = object.shows(&read, FIRST_NUMBER);
                    has_value || !is_home && !read.is_ok()
                };
                holds_by(deadline, PERIOD, is_decided).await;
            }

            if has_value { self.clients.push(client) } else { self.left_out.push(client) }
        }
    }

    pub(super) fn can_read(&self) -> bool {
        !self.clients.is_empty()
    }

    /// The number of effects that each node shows. Nodes that do not answer are left out.
    pub(super) async fn counts(&mut self, probe: &Probe) -> Vec<usize> {
        let mut all = Vec::new();
        for observer in &mut self.clients {
            if let Completion::Ok(result) = observer.invoke(&probe.read).await.completion {
                all.push(probe.count(&result));
            }
        }
        all
    }

    /// Waits until a node shows a value; returns whether one did.
    pub(super) async fn see(&mut self, key: &str, value: i64, limit: Duration) -> bool {
        let probe = Probe::of(self.object, key, value);
        let is_shown = async || self.counts(&probe).await.iter().any(|count| *count > 0);
        holds_by(Instant::now() + limit, PERIOD, is_shown).await
    }
}
