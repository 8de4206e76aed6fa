//! Heals faults early that leave clients without any service.
//!
//! While no client is served, further faults test nothing. So if the active faults have taken the majority, and no
//! operation has succeeded for a while, they are healed before another one begins. Scripts are left alone: their steps
//! belong together. So is a cluster that is kept idle on purpose.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use history::Nanos;
use tokio::sync::watch;

use crate::schedule::Quorum;
use crate::selection::quorum::{is_idle, is_left_after};
use crate::{Cluster, EventSink};

/// The time without a successful operation, in election timeouts.
const SILENCE_TIMEOUTS: u32 = 3;

/// What a schedule respects while it is executed.
#[derive(Debug, Clone, Default)]
pub struct Rules {
    /// Whether faults may take the majority away.
    pub quorum: Quorum,
    /// The end of the last operation that succeeded; `None` if faults last as planned although no client is served.
    pub served: Option<Served>,
}

impl From<Quorum> for Rules {
    fn from(quorum: Quorum) -> Self {
        Self { quorum, served: None }
    }
}

/// The time at which a client was last served. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct Served(Arc<AtomicU64>);

impl Served {
    /// An operation succeeded.
    pub fn at(&self, time: Nanos) {
        self.0.fetch_max(time.0, Ordering::Relaxed);
    }

    fn last(&self) -> Nanos {
        Nanos(self.0.load(Ordering::Relaxed))
    }
}

/// The faults that can be healed early.
#[derive(Debug, Default)]
pub(super) struct EarlyHeal {
    active: watch::Sender<usize>,
    /// How often their healing was requested.
    requests: watch::Sender<u64>,
}

/// One of them, from its injection to the end of its healing.
pub(super) struct HealableFault<'a> {
    early_heal: &'a EarlyHeal,
    requests: watch::Receiver<u64>,
}

impl EarlyHeal {
    pub(super) fn begin(&self) -> HealableFault<'_> {
        self.active.send_modify(|active| *active += 1);
        HealableFault { early_heal: self, requests: self.requests.subscribe() }
    }

    /// Heals the active faults if they leave no service. The caller keeps other faults from beginning meanwhile.
    pub(super) async fn bring(&self, served: &Served, cluster: &dyn Cluster, sink: &EventSink) {
        let silence = sink.now().0.saturating_sub(served.last().0);
        let limit = Nanos::from(SILENCE_TIMEOUTS * cluster.election_timeout());
        if silence < limit.0 || is_idle(cluster) || is_left_after(cluster, &[], &[]) {
            return;
        }
        self.requests.send_modify(|requests| *requests += 1);
        let mut active = self.active.subscribe();
        // The sender lives as long as this.
        let _none = active.wait_for(|active| *active == 0).await;
    }
}

impl HealableFault<'_> {
    /// Whether it has to be healed.
    pub(super) fn is_over(&self) -> bool {
        self.requests.has_changed().unwrap_or(false)
    }
}

impl Drop for HealableFault<'_> {
    fn drop(&mut self) {
        self.early_heal.active.send_modify(|active| *active -= 1);
    }
}
