//! The link between the tested clients and their node.
//!
//! What a fault held is discarded before the link is restored, so that an operation that takes effect later was sent by the client.

use std::time::{Duration, Instant};

use history::NodeId;
use machine::links::{Endpoint, FaultId, Link, LinkStats, Links, Rule};

use super::holds_by;
use crate::cluster::RunCluster;

/// Longer than any client waits.
pub(super) const FOREVER: Duration = Duration::from_secs(3600);
/// The time in which a request follows the first bytes of a client.
pub(super) const REQUEST_FOLLOWS: Duration = Duration::from_millis(20);
/// The rule that delays or holds.
const HOLDS: FaultId = FaultId(0);
/// The rule that makes connections half-open.
const CUTS: FaultId = FaultId(1);
/// The time limit for connections to obey.
const LIMIT: Duration = Duration::from_secs(1);
/// The pause between two readings of the counters.
const PERIOD: Duration = Duration::from_millis(2);

pub(super) struct ClientLink {
    links: Links,
    /// From the client to the node.
    requests: Link,
}

impl ClientLink {
    pub(super) fn to(cluster: &RunCluster, node: &NodeId) -> Self {
        Self { links: cluster.links.clone(), requests: Link::new(Endpoint::Clients, node.clone()) }
    }

    /// Nothing arrives during the operations, and their connections stay open.
    pub(super) async fn hanging<T>(&self, operations: impl Future<Output = T>) -> T {
        self.links.impose(HOLDS, &self.requests, Rule::HOLD);
        let answers = operations.await;
        self.restore().await;
        answers
    }

    /// The connections of the operations are reset before their requests arrive.
    pub(super) async fn losing_requests<T>(&self, limit: Duration, operations: impl Future<Output = T>) -> T {
        let before = self.stats(&self.requests);
        self.links.impose(HOLDS, &self.requests, Rule::HOLD);

        let holds_something = |now: LinkStats| now.bytes_in > before.bytes_in || now.waited > before.waited;
        let interfere = async {
            if self.until(&self.requests, limit, holds_something).await {
                tokio::time::sleep(REQUEST_FOLLOWS).await;
                self.restore().await;
            }
        };
        let (answers, ()) = tokio::join!(operations, interfere);
        self.restore().await;
        answers
    }

    /// They are reset when the node has begun to reply.
    pub(super) async fn losing_replies<T>(&self, limit: Duration, operations: impl Future<Output = T>) -> T {
        let replies = self.requests.reversed();
        let before = self.stats(&replies).bytes_in;
        self.delay_replies(FOREVER);

        let interfere = async {
            if self.until(&replies, limit, |now| now.bytes_in > before).await {
                self.discard().await;
                self.reset();
            }
        };
        let (answers, ()) = tokio::join!(operations, interfere);
        self.restore().await;
        answers
    }

    /// Unlike a hold, this lets new connections through.
    pub(super) fn delay_replies(&self, delay: Duration) {
        self.links.impose(HOLDS, &self.requests.reversed(), Rule::late(delay, Duration::ZERO));
    }

    /// Discards what is under way in both directions, without notice to the client. New connections work. Returns whether there was
    /// a connection.
    pub(super) async fn discard(&self) -> bool {
        let before = self.stats(&self.requests).halved;
        self.links.impose(CUTS, &self.requests, Rule::HALF_OPEN);
        let is_done = self.until(&self.requests, LIMIT, |stats| stats.halved > before).await;
        self.links.lift(HOLDS);
        is_done
    }

    pub(super) fn reset(&self) {
        self.links.reset(&self.requests);
    }

    /// Resets the client's connections, so that nothing that is held arrives later, and then lets everything pass.
    pub(super) async fn restore(&self) {
        let opened = self.stats(&self.requests).connections;
        self.reset();
        self.until(&self.requests, LIMIT, |stats| stats.ended >= opened).await;
        self.links.heal_all();
    }

    fn stats(&self, direction: &Link) -> LinkStats {
        self.links.stats().get(direction).copied().unwrap_or_default()
    }

    /// Waits for a condition of the counters; returns whether it held in time.
    async fn until(&self, direction: &Link, limit: Duration, condition: impl Fn(LinkStats) -> bool) -> bool {
        holds_by(Instant::now() + limit, PERIOD, async || condition(self.stats(direction))).await
    }
}
