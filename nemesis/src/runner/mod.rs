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
//! The runner makes no verdict: it records events, and the tally counts how far the faults of each kind came.

mod catch;
mod early_heal;
mod lines;
mod record;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use history::{RunEvent, ScheduledFault};
use tokio::sync::{Mutex as AsyncMutex, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use crate::links::audit::PeriodicAudit;
use crate::recovery::heal_everything;
use crate::{Answer, Cluster, EventSink, Kind, Nemesis};
use early_heal::EarlyHeal;
pub use early_heal::{Rules, Served};
use record::Record;

const LIVES: &str = "invariant: a fault neither panics nor is aborted";

/// How many faults of one kind reached each step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Tally {
    /// Scheduled.
    pub planned: u32,
    /// Not tried, for a reason that was recorded.
    pub skipped: u32,
    /// Applied, and not skipped afterwards.
    pub injected: u32,
    /// Verified to be active.
    pub verified: u32,
    /// Observed to affect the system.
    pub effective: u32,
    /// Verified to be healed.
    pub healed: u32,
    /// Failed to be applied, verified or healed.
    pub failed: u32,
}

/// The result of a schedule.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Summary {
    /// How far the faults of each kind came.
    pub kinds: BTreeMap<Kind, Tally>,
    /// What could not be healed at the end. Empty when the cluster is whole.
    pub unhealed: Vec<String>,
    /// The number of faults of the schedule that were started.
    pub begun: usize,
}

/// Executes `schedule`, whose times count from this call, until it is over or `stop` becomes true. Then heals
/// everything and verifies that. Faults that the rules forbid at the moment of their injection are skipped.
pub fn run(
    schedule: &[ScheduledFault],
    cluster: Arc<dyn Cluster>,
    sink: EventSink,
    stop: watch::Receiver<bool>,
    rules: impl Into<Rules>,
) -> Answer<'_, Summary> {
    run_rest(Part { schedule, done: 0, elapsed: Duration::ZERO }, cluster, sink, stop, rules)
}

/// The rest of a schedule, for a load that lasts longer than planned.
#[derive(Debug, Clone, Copy)]
pub struct Part<'a> {
    /// The whole schedule.
    pub schedule: &'a [ScheduledFault],
    /// The number of its faults that were executed before.
    pub done: usize,
    /// The time since the schedule started.
    pub elapsed: Duration,
}

/// Executes the rest of a schedule, like [`run`]. Faults whose time has not come when it is stopped are not recorded:
/// they were planned in case the load lasts that long.
pub fn run_rest<'a>(
    part: Part<'a>,
    cluster: Arc<dyn Cluster>,
    sink: EventSink,
    stop: watch::Receiver<bool>,
    rules: impl Into<Rules>,
) -> Answer<'a, Summary> {
    // The box compiles all faults in this crate and not in every program that awaits the result.
    Box::pin(carry_out(part, cluster, sink, stop, rules.into()))
}

async fn carry_out(
    part: Part<'_>,
    cluster: Arc<dyn Cluster>,
    sink: EventSink,
    stop: watch::Receiver<bool>,
    rules: Rules,
) -> Summary {
    let Part { schedule, done, elapsed } = part;
    let audit = PeriodicAudit::start(cluster.links().clone(), sink.clone());
    let runner = Runner {
        cluster,
        sink,
        stop,
        rules,
        injection: Arc::default(),
        early_heal: Arc::default(),
        summary: Arc::default(),
    };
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
            ended.expect(LIVES);
        }
    }
    while let Some(ended) = lives.join_next().await {
        ended.expect(LIVES);
    }
    audit.finish().await;
    let unhealed = heal_everything(&*runner.cluster, &runner.sink).await;
    let kinds = runner.summary().kinds.clone();
    Summary { kinds, unhealed, begun }
}

#[derive(Clone)]
struct Runner {
    cluster: Arc<dyn Cluster>,
    sink: EventSink,
    stop: watch::Receiver<bool>,
    rules: Rules,
    /// Held by the fault that is being resolved, injected and verified.
    injection: Arc<AsyncMutex<()>>,
    early_heal: Arc<EarlyHeal>,
    summary: Arc<Mutex<Summary>>,
}

impl Runner {
    /// Executes one fault from its start to its heal.
    async fn live(self, index: u32, scheduled: ScheduledFault) {
        let nemesis = match scheduled.kind.parse::<Nemesis>() {
            Ok(nemesis) => nemesis,
            Err(error) => {
                let (time, detail) = (self.sink.now(), format!("fault {index}: {error}"));
                return self.sink.record(RunEvent::Infrastructure { time, detail }).await;
            }
        };
        let record = Record { runner: self, index, nemesis };
        record.count(|tally| tally.planned += 1);
        record.live(&scheduled).await;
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

    // Counters are whole after every single operation.
    fn summary(&self) -> MutexGuard<'_, Summary> {
        self.summary.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
