//! The links between the tested clients and the nodes. A driver that routes may use any of them, so a fault hits them all.
//!
//! What a fault held is discarded before the link is restored, so that an operation that takes effect later was sent by the client.

use std::time::{Duration, Instant};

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
    /// From the clients to each node, and back.
    requests: Vec<Link>,
    replies: Vec<Link>,
}

impl ClientLink {
    pub(super) fn of(cluster: &RunCluster) -> Self {
        let requests =
            Vec::from_iter(cluster.serving.iter().map(|node| Link::new(Endpoint::Clients, node.clone())));
        let replies = requests.iter().map(Link::reversed).collect();
        Self { links: cluster.links.clone(), requests, replies }
    }

    /// Nothing arrives during the operations, and their connections stay open.
    pub(super) async fn hanging<T>(&self, operations: impl Future<Output = T>) -> T {
        self.impose(HOLDS, &self.requests, Rule::HOLD);
        let answers = operations.await;
        self.restore().await;
        answers
    }

    /// The connections of the operations are reset before their requests arrive.
    pub(super) async fn losing_requests<T>(&self, limit: Duration, operations: impl Future<Output = T>) -> T {
        let before = self.stats(&self.requests);
        self.impose(HOLDS, &self.requests, Rule::HOLD);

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
        let before = self.stats(&self.replies).bytes_in;
        self.delay_replies(FOREVER);

        let interfere = async {
            if self.until(&self.replies, limit, |now| now.bytes_in > before).await {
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
        self.impose(HOLDS, &self.replies, Rule::late(delay, Duration::ZERO));
    }

    /// Discards what is under way in both directions, without notice to the client. New connections work. Returns whether there was
    /// a connection.
    pub(super) async fn discard(&self) -> bool {
        let before = self.stats(&self.requests).halved;
        self.impose(CUTS, &self.requests, Rule::HALF_OPEN);
        let is_done = self.until(&self.requests, LIMIT, |stats| stats.halved > before).await;
        self.links.lift(HOLDS);
        is_done
    }

    pub(super) fn reset(&self) {
        self.requests.iter().for_each(|link| self.links.reset(link));
    }

    /// Resets the client's connections, so that nothing that is held arrives later, and then lets everything pass.
    pub(super) async fn restore(&self) {
        let opened = self.stats(&self.requests).connections;
        self.reset();
        self.until(&self.requests, LIMIT, |stats| stats.ended >= opened).await;
        self.links.heal_all();
    }

    fn impose(&self, fault: FaultId, direction: &[Link], rule: Rule) {
        direction.iter().for_each(|link| self.links.impose(fault, link, rule));
    }

    /// The sums of the counters that the faults look at.
    fn stats(&self, direction: &[Link]) -> LinkStats {
        let all = self.links.stats();
        let mut sum = LinkStats::default();
        for one in direction.iter().filter_map(|link| all.get(link)) {
            sum.bytes_in += one.bytes_in;
            sum.waited += one.waited;
            sum.halved += one.halved;
            sum.connections += one.connections;
            sum.ended += one.ended;
        }
        sum
    }

    /// Waits for a condition of the counters; returns whether it held in time.
    async fn until(
        &self,
        direction: &[Link],
        limit: Duration,
        condition: impl Fn(LinkStats) -> bool,
    ) -> bool {
        holds_by(Instant::now() + limit, PERIOD, async || condition(self.stats(direction))).await
    }
}
