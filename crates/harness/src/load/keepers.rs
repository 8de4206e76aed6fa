//! The clients of [kept keys](workloads::kept). Unlike workers they have no times of their own: whichever is free gets the next
//! operation that is due, so that a request which hangs delays no other.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use history::NodeId;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use workloads::kept::{KeeperKind, KeptOperation};

use super::home::Home;
use super::stop::Stop;
use super::{Load, Session};

/// How often free keepers look for an operation while none ends.
const POLL_PERIOD: Duration = Duration::from_millis(15);
/// How long a fault waits at most until the keepers have begun their writes.
const HURRY_LIMIT: Duration = Duration::from_millis(5);
/// The longest time over which these are spread.
const LONGEST_SPREAD: Duration = Duration::from_millis(50);

struct Keeper {
    session: Session,
    home: Home,
    kind: KeeperKind,
}

impl Keeper {
    fn new(load: &Arc<Load>, number: u32) -> Self {
        let nodes = &load.client_nodes;
        let home = Home::new(nodes, load.seed, number, true, load.election_timeout, load.start);
        let process = load.first_process + load.workers + number;

        Self {
            session: Session::open(load.clone(), process, home.node().clone(), true).listening(true),
            home,
            kind: if number < load.pinned_keepers() { KeeperKind::Pinned } else { KeeperKind::Moving },
        }
    }

    async fn perform(mut self, load: &Load, operation: KeptOperation) -> Self {
        let clock = load.recorder.clock;
        let is_read = operation.request.is_read();

        let node = &load.client_nodes[operation.node];
        let is_visit = node != self.home.node();
        if is_visit {
            self.session.go_to(node.clone());
        }

        let turn = load.operations.turn().await;
        let completion = self.session.perform(operation.request.clone().into(), clock.now(), false).await;
        load.kept.lock().end(operation, &completion, clock.now());
        drop(turn);

        if is_visit {
            self.session.go_to(self.home.node().clone());
        } else if self.kind != KeeperKind::Pinned {
            self.kind = if is_read || completion.is_ok() { KeeperKind::Moving } else { KeeperKind::Refused };
            if let Some(pause) = self.session.choose_node(&completion, &mut self.home, clock.now()) {
                sleep(pause).await;
            }
        }
        self
    }
}

impl Load {
    /// Runs all keepers until the end of the load, or until `stop`.
    pub(super) async fn keep_keys(self: Arc<Self>, stop: Stop) {
        let clock = self.recorder.clock;
        let mut free = VecDeque::from_iter((0..self.keepers).map(|number| Keeper::new(&self, number)));
        let mut busy = FuturesUnordered::new();

        while self.keepers > 0 && clock.now() < self.end && !stop.is_load_over() {
            // The one that has waited longest comes first, so that the nodes share the rate.
            for keeper in std::mem::take(&mut free) {
                let node = self.position(keeper.session.node()).filter(|_| !self.operations.are_paused());
                match node.and_then(|node| self.kept.lock().begin(node, keeper.kind, clock.now())) {
                    Some(operation) => busy.push(keeper.perform(&self, operation)),
                    None => free.push_back(keeper),
                }
            }
            self.keepers_began.notify_waiters();

            tokio::select! {
                biased;
                Some(keeper) = busy.next() => free.push_back(keeper),
                _ = timeout(POLL_PERIOD, self.keepers_needed.notified()) => {}
            }
        }
        busy.count().await;
    }

    /// See [`nemesis::Cluster::open_writes`].
    pub(crate) async fn open_writes(&self, may_wait: bool) {
        let writers = self.keepers - self.pinned_keepers();
        if !may_wait {
            return self.hurry(writers).await;
        }

        // Writes that begin together are all at one stage. The rare one is replicated, but not known to be.
        let spacing = self.kept.lock().write_time().min(LONGEST_SPREAD) / writers.max(1);
        let mut next = Instant::now();
        for _ in 0..writers {
            // Even a timer that has expired takes a millisecond.
            if next > Instant::now() + Duration::from_millis(1) {
                sleep_until(next).await;
            }
            self.hurry(1).await;
            next += spacing;
        }
    }

    /// One for each node, if that leaves any to follow the leader.
    fn pinned_keepers(&self) -> u32 {
        let nodes = self.client_nodes.len() as u32;
        if self.keepers > nodes { nodes } else { 0 }
    }

    async fn hurry(&self, writes: u32) {
        if writes == 0 {
            return;
        }
        let began = self.keepers_began.notified();
        self.kept.lock().hurry(writes);
        self.keepers_needed.notify_one();
        _ = timeout(HURRY_LIMIT, began).await;
    }

    pub(crate) fn set_leader(&self, leader: Option<&NodeId>) {
        self.kept.lock().set_leader(leader.and_then(|leader| self.position(leader)));
        self.keepers_needed.notify_one();
    }

    pub(crate) fn owed_reads(&self, node: &NodeId) -> usize {
        self.position(node).filter(|_| self.keepers > 0).map_or(0, |node| self.kept.lock().owed_reads(node))
    }
}
