//! The node that a client uses, and its pause after a refusal.
//!
//! A client that is refused again and again tests nothing, and uses up the rate. So it goes on to other nodes until one serves it,
//! always as a new process: the guarantees of a session hold on one node only. Clients that ignore hints about the leader stay
//! longer, because a node that does not know its successor yet may still answer them.
//!
//! A refusal that names another node (`leader_hint` in a description) sends the client there at once.
//!
//! Later a client tries its own node again. Otherwise a node that has lost its clients would not be tested any more, not even
//! when it starts to serve as a cluster of its own.

use std::time::Duration;

use history::{Nanos, NodeId};
use internal::lists::Order;
use workloads::Rng;

/// The pause after the first refusal. It doubles with each further one.
const FIRST_PAUSE: Duration = Duration::from_millis(10);
const LONGEST_PAUSE: Duration = Duration::from_millis(200);
/// The refusals in a row after which a client leaves its node.
const REFUSALS: u32 = 2;
/// The hints in a row that a client follows. Outdated ones can form a cycle.
const MOST_HINTS: u32 = 3;
/// How long a client that ignores hints about the leader stays with a node that served it, in election timeouts.
const LOYAL_TIMEOUTS: u32 = 3;
/// How long a client stays away from its own node at first, in election timeouts. It doubles after a visit in vain.
const ABSENT_TIMEOUTS: u32 = 3;
const MOST_DOUBLINGS: u32 = 3;
/// Separates the random numbers of these orders from those of templates.
const ORDER_STREAM: u64 = 0x6f72_6465;

pub(crate) struct Home {
    /// Its own node, and the others in an order of its own, so that clients that leave a node together do not stay together.
    nodes: Vec<NodeId>,
    /// The position of its present node.
    at: usize,
    election_timeout: Duration,
    /// How long it stays with a node that served it, and when that ends.
    loyalty: Duration,
    stays_until: Nanos,
    /// The refusals since the last success, and those by the present node.
    refusals: u32,
    refusals_here: u32,
    /// How often it has left its own node since that served it, and when it returns.
    departures: u32,
    returns_at: Nanos,
    /// The hints that it has followed without success, and the position at which it got the first one.
    hints: u32,
    hinted_from: Option<usize>,
}

impl Home {
    /// For a worker that begins with its own share of the `nodes`.
    pub(crate) fn new(
        nodes: &[NodeId],
        seed: u64,
        worker: u32,
        follows_hints: bool,
        election_timeout: Duration,
        now: Nanos,
    ) -> Self {
        let first = worker as usize % nodes.len();
        let mut order: Vec<usize> = (0..nodes.len()).collect();
        order.order_by_key(|node| {
            (*node != first, Rng::of(seed ^ ORDER_STREAM, worker, *node as u64).below(u64::MAX))
        });
        let nodes = order.into_iter().map(|node| nodes[node].clone()).collect();
        let loyalty = if follows_hints { Duration::ZERO } else { LOYAL_TIMEOUTS * election_timeout };
        Self {
            nodes,
            at: 0,
            election_timeout,
            loyalty,
            stays_until: now + loyalty.into(),
            refusals: 0,
            refusals_here: 0,
            departures: 0,
            returns_at: now,
            hints: 0,
            hinted_from: None,
        }
    }

    pub(crate) fn node(&self) -> &NodeId {
        &self.nodes[self.at]
    }

    /// An operation succeeded. Returns whether the client goes back to its own node.
    pub(crate) fn served(&mut self, now: Nanos) -> bool {
        (self.stays_until, self.refusals, self.refusals_here) = (now + self.loyalty.into(), 0, 0);
        self.hints = 0;
        self.hinted_from = None;
        if self.at == 0 {
            self.departures = 0;
        }
        let returns = self.at != 0 && now >= self.returns_at;
        if returns {
            // One refusal ends the visit, and the client comes back here.
            self.nodes.swap(1, self.at);
            (self.at, self.stays_until, self.refusals_here) = (0, now, REFUSALS - 1);
        }
        returns
    }

    /// An operation did not succeed. Returns the pause, and whether the client leaves its node.
    pub(crate) fn refused(&mut self, now: Nanos) -> (Duration, bool) {
        let pause = self.count_refusal();
        let leaves = self.nodes.len() > 1 && self.refusals_here >= REFUSALS && now >= self.stays_until;
        if leaves {
            // Hints that led nowhere are a detour, so that every node is still tried.
            let last_in_order = self.hinted_from.take().unwrap_or(self.at);
            self.hints = 0;
            self.move_to((last_in_order + 1) % self.nodes.len(), now);
        }
        (pause, leaves)
    }

    /// The same for a refusal that names a node.
    pub(crate) fn redirected(&mut self, node: &NodeId, now: Nanos) -> (Duration, bool) {
        let position = self.nodes.iter().position(|known| known == node);
        let Some(position) = position.filter(|position| *position != self.at && self.hints < MOST_HINTS)
        else {
            return self.refused(now);
        };

        let pause = self.count_refusal();
        self.hints += 1;
        self.hinted_from.get_or_insert(self.at);
        self.stays_until = now;
        self.move_to(position, now);

        (if self.refusals == 1 { Duration::ZERO } else { pause }, true)
    }

    /// Returns the pause after it.
    fn count_refusal(&mut self) -> Duration {
        let pause = FIRST_PAUSE.saturating_mul(1 << self.refusals.min(u32::BITS / 2)).min(LONGEST_PAUSE);
        self.refusals += 1;
        self.refusals_here += 1;
        pause
    }

    fn move_to(&mut self, position: usize, now: Nanos) {
        if self.at == 0 {
            let timeouts = ABSENT_TIMEOUTS << self.departures.min(MOST_DOUBLINGS);
            self.returns_at = now + (timeouts * self.election_timeout).into();
            self.departures += 1;
        }
        self.at = position;
        self.refusals_here = 0;
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn nodes() -> Vec<NodeId> {
        (1..=5).map(NodeId::numbered).collect()
    }

    const TIMEOUT: Duration = Duration::from_millis(200);

    fn millis(time: u64) -> Nanos {
        Nanos::from_millis(time)
    }

    #[test]
    fn refused_client_visits_every_node_and_pauses_longer_each_time() {
        let mut home = Home::new(&nodes(), 1, 7, true, TIMEOUT, millis(0));
        assert_eq!(home.node(), &NodeId::numbered(3));
        let mut visited = BTreeSet::new();
        let mut pauses = Vec::new();
        for _ in 0..5 {
            visited.insert(home.node().clone());
            let (first, stays) = home.refused(millis(1));
            let (second, leaves) = home.refused(millis(1));
            assert_eq!((stays, leaves), (false, true));
            pauses.extend([first, second].map(|pause| pause.as_millis()));
        }
        assert_eq!(visited, nodes().into_iter().collect());
        assert_eq!(pauses, [10, 20, 40, 80, 160, 200, 200, 200, 200, 200]);
        home.served(millis(2));
        assert_eq!(home.refused(millis(3)), (FIRST_PAUSE, false));
    }

    #[test]
    fn loyal_client_stays_while_its_node_served_it_lately() {
        let mut home = Home::new(&nodes(), 1, 0, false, TIMEOUT, millis(0));
        home.served(millis(1000));
        let leaves = [1100, 1300, 1599, 1600, 1700, 1800].map(|now| home.refused(millis(now)).1);
        assert_eq!(leaves, [false, false, false, true, false, true], "other nodes have never served it");
    }

    #[test]
    fn client_visits_its_own_node_less_and_less_often_until_that_serves_it() {
        for follows_hints in [true, false] {
            let mut home = Home::new(&nodes(), 1, 0, follows_hints, TIMEOUT, millis(0));
            let (own, serving) = (home.nodes[0].clone(), home.nodes[3].clone());
            let (mut visits, mut refusals) = (Vec::new(), 0);
            for now in (1000..30_000).step_by(100) {
                while *home.node() != serving && (*home.node() != own || now < 20_000) {
                    home.refused(millis(now));
                    refusals += 1;
                }
                if home.served(millis(now)) {
                    visits.push(now);
                }
            }
            assert_eq!(visits, [1600, 2900, 5400, 10_300, 15_200, 20_100]);
            assert_eq!((home.node(), refusals), (&own, 3 * 2 + 5));
        }
    }

    #[test]
    fn clients_that_leave_a_node_together_go_different_ways() {
        let next = |worker| {
            let mut home = Home::new(&nodes(), 1, worker, true, TIMEOUT, millis(0));
            while !home.refused(millis(1)).1 {}
            home.node().clone()
        };
        let of_first: BTreeSet<NodeId> = (0..60).step_by(5).map(next).collect();
        assert_eq!(of_first.len(), 4, "{of_first:?}");
    }

    #[test]
    fn client_follows_a_hint_at_once_but_only_to_one_of_its_nodes() {
        let nodes = nodes();
        let mut home = Home::new(&nodes[..3], 1, 0, false, TIMEOUT, millis(0));
        assert_eq!(home.redirected(&nodes[2], millis(1)), (Duration::ZERO, true));
        assert!(!home.served(millis(2)));

        assert_eq!(home.redirected(&nodes[4], millis(3)), (FIRST_PAUSE, false));
        assert_eq!(home.node(), &nodes[2]);
    }

    #[test]
    fn outdated_hints_do_not_keep_a_client_from_the_leader() {
        let nodes = nodes();
        for worker in 0..20 {
            let mut home = Home::new(&nodes, 1, worker, true, TIMEOUT, millis(0));
            let arrives = (0..40).any(|now| {
                let named = if *home.node() == nodes[0] { &nodes[1] } else { &nodes[0] };
                home.redirected(named, millis(now));
                *home.node() == nodes[4]
            });
            assert!(arrives, "{worker}");
        }
    }

    #[test]
    fn client_of_a_single_node_stays() {
        let mut home = Home::new(&nodes()[..1], 1, 3, true, TIMEOUT, millis(0));
        assert!((0..100).all(|now| !home.refused(millis(now)).1));
    }
}
