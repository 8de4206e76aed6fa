//! Executes a schedule: every fault at its time, each with evidence, and none left at the end.
//!
//! Faults are resolved, injected and verified one at a time; afterwards they overlap. Overlapping faults add up: a link
//! opens when the last fault that holds it is healed, a paused node can be killed, and a restart and a pause of the
//! same node wait for each other. When the run is stopped, active faults are healed at once and the rest is skipped.
//!
//! The cluster can change between the choice of a fault and its injection: another node leads, a process exits, other
//! faults act. A fault that has lost its precondition is withdrawn and recorded as skipped, with the reason. This is no
//! failure.
//!
//! The runner makes no verdict: it records events.

mod catch;
mod lines;
mod record;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use history::{Nanos, RunEvent, ScheduledFault};
use tokio::sync::{Mutex, MutexGuard, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use crate::fault::Skip;
use crate::links::audit::audit_until;
use crate::recovery::heal_everything;
use crate::schedule::Quorum;
use crate::selection::quorum::{is_idle, is_left_after};
use crate::{Answer, Cluster, EventSink};
use record::{LOAD_IS_OVER, Record};

/// Faults are healed early after this time without a successful operation, in election timeouts.
const SILENCE_TIMEOUTS: u32 = 3;

/// What a schedule respects while it is executed.
#[derive(Debug, Clone, Default)]
pub struct Rules {
    /// Whether faults may take the majority away.
    pub quorum: Quorum,
    /// The end of the last operation that succeeded; `None` if faults last as planned although no client is served.
    pub served: Option<Served>,
}

/// The time at which a client was last served. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct Served(Arc<AtomicU64>);

impl Served {
    /// An operation succeeded.
    pub fn at(&self, time: Nanos) {
        self.0.fetch_max(time.0, Ordering::Relaxed);
    }
}

/// The result of a schedule.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Summary {
    /// What could not be healed at the end. Empty when the cluster is whole.
    pub unhealed: Vec<String>,
    /// The number of faults of the schedule that were started.
    pub begun: usize,
}

/// A schedule; or the rest of one, for a load that lasts longer than planned.
#[derive(Debug, Clone, Copy, Default)]
pub struct Part<'a> {
    /// The whole schedule.
    pub schedule: &'a [ScheduledFault],
    /// The number of its faults that were executed before.
    pub done: usize,
    /// The time since the schedule started.
    pub elapsed: Duration,
}

/// Executes a schedule until it is over or `stop` becomes true. Then heals everything and verifies that. Faults that the rules
/// forbid at the moment of their injection are skipped. Of a rest, faults whose time has not come when it is stopped are not
/// recorded: they were planned in case the load lasts that long.
pub fn run<'a>(
    Part { schedule, done, elapsed }: Part<'a>,
    cluster: Arc<dyn Cluster>,
    sink: EventSink,
    stop: watch::Receiver<bool>,
    rules: Rules,
) -> Answer<'a, Summary> {
    let (injection, early_heal) = (Mutex::default(), watch::Sender::default());
    let runner = Arc::new(Runner { cluster, sink, stop, rules, injection, early_heal });
    // The box compiles all faults in this crate and not in every program that awaits the result.
    Box::pin(async move {
        let (audits, ended) = oneshot::channel();
        let audit = tokio::spawn(audit_until(ended, runner.cluster.links().clone(), runner.sink.clone()));
        let begin = Instant::now();
        let mut lives = JoinSet::new();
        let mut begun = done;
        for (index, fault) in (0..).zip(schedule.iter().cloned()).skip(done) {
            let moment = begin + Duration::from(fault.at).saturating_sub(elapsed);
            if runner.stopped_before(moment).await && done > 0 {
                break;
            }
            begun += 1;
            lives.spawn(runner.clone().live(index, fault));
            // Collects finished tasks, because a long schedule has too many faults to keep.
            while let Some(ended) = lives.try_join_next() {
                ended.expect("invariant: a fault neither panics nor is aborted");
            }
        }
        lives.join_all().await;
        drop(audits);
        audit.await.expect("invariant: an audit does not panic");
        Summary { unhealed: heal_everything(&*runner.cluster, &runner.sink).await, begun }
    })
}

struct Runner {
    cluster: Arc<dyn Cluster>,
    sink: EventSink,
    stop: watch::Receiver<bool>,
    rules: Rules,
    /// Held by the fault that is being resolved, injected and verified.
    injection: Mutex<()>,
    /// Asks for an early heal. Each fault that allows one has a receiver, from its injection to the end of its healing.
    early_heal: watch::Sender<()>,
}

impl Runner {
    /// Executes one fault from its start to its heal.
    async fn live(self: Arc<Self>, index: u32, scheduled: ScheduledFault) {
        match scheduled.kind.parse() {
            Ok(nemesis) => {
                Record { runner: &self, cluster: &*self.cluster, index, nemesis, scheduled }.live().await
            }
            Err(error) => {
                let (time, detail) = (self.sink.now(), format!("fault {index}: {error}"));
                self.sink.record(RunEvent::Infrastructure { time, detail }).await;
            }
        }
    }

    /// Waits until no other fault is being injected.
    ///
    /// While no client is served, further faults test nothing. So if the active faults have taken the majority, and no
    /// operation has succeeded for a while, they are healed first. Scripts are left alone: their steps belong together.
    /// So is a cluster that is kept idle on purpose.
    async fn injection(&self) -> Result<MutexGuard<'_, ()>, Skip> {
        let (injection, cluster) = (self.injection.lock().await, &*self.cluster);
        let limit = Nanos::from(SILENCE_TIMEOUTS * cluster.election_timeout());
        let is_silent = |served: &Served| Nanos(served.0.load(Ordering::Relaxed)) + limit <= self.sink.now();
        let is_silent = self.rules.served.as_ref().is_some_and(is_silent);
        if is_silent && !is_idle(cluster) && !is_left_after(cluster, &[], &[]) {
            self.early_heal.send_replace(());
            self.early_heal.closed().await;
        }
        if self.is_stopped() { Err(Skip(LOAD_IS_OVER.to_owned())) } else { Ok(injection) }
    }

    /// Waits for a moment; returns early, with `true`, when the run is stopped.
    async fn stopped_before(&self, moment: Instant) -> bool {
        let mut stop = self.stop.clone();
        let stopped = async {
            if stop.wait_for(|&stop| stop).await.is_err() {
                // The run cannot be stopped any more.
                std::future::pending().await
            }
        };
        timeout_at(moment, stopped).await.is_ok()
    }

    fn is_stopped(&self) -> bool {
        *self.stop.borrow()
    }
}
