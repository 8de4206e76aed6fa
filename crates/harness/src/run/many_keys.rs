//! `--vary many-keys`: writes keys before the load, and reads each of them through every node after the last restart.
//!
//! The writes end after a fixed time, so a slow system gets fewer keys, and their final reads take about as long on any
//! system. All these operations are in the history, and only the checks of the workload judge them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use history::{Nanos, Operations, Outcome};
use workloads::durability::Written;
use workloads::kept::is_kept;
use workloads::shape::{MOST_FILLED, filling_template, is_one_of_many};
use workloads::{Request, Variation};

use crate::load::final_reads::only_readable_keys;
use crate::load::home::Home;
use crate::load::stop::Stop;
use crate::load::{Load, Session, join};
use crate::plan::Plan;

/// The time for the writes as a part of `--time-limit`, and its limit.
const TIME_DIVISOR: u32 = 3;
const LONGEST_TIME: Duration = Duration::from_secs(60);
const SHORTEST_TIME: Duration = Duration::from_millis(1500);
/// What the last restart, the check and the report take.
const CLOSING_TIME: Duration = Duration::from_secs(15);

/// What was done before the load.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Filled {
    /// The acknowledged writes.
    pub(super) keys: u64,
    /// The first process number that the load may use.
    pub(super) next_process: u32,
}

/// How long a plan writes keys before its load at most.
pub(super) fn filling_time(plan: &Plan) -> Duration {
    if !plan.varies(Variation::ManyKeys) {
        return Duration::ZERO;
    }
    LONGEST_TIME.min(plan.time_limit() / TIME_DIVISOR)
}

/// The same for a run that has `taken` some time, and must read the keys through each node before its campaign ends.
pub(super) fn fitting_time(plan: &Plan, taken: Duration) -> Duration {
    let spare = plan.time_left(taken + plan.load_time() + plan.extension() + CLOSING_TIME);

    // One pass writes them, and one is for reads that are slower than writes.
    let passes = 2 + plan.roles().serving_nodes().len() as u32;
    filling_time(plan).min(SHORTEST_TIME.max(spare / passes))
}

/// Lets all workers write new keys as fast as the system takes them.
pub(super) async fn fill(load: Arc<Load>, time: Duration, stop: &Stop) -> anyhow::Result<Filled> {
    let end = load.start + time.into();
    let filling = Arc::new(Filling { load, end, next: AtomicU64::new(0), stop: stop.clone() });

    let workers = (0..filling.load.clients()).map(|worker| {
        let filling = filling.clone();
        async move { Ok(filling.write(worker).await) }
    });
    let parts = join(workers.collect(), "a worker panicked").await?;

    let next_process = parts.iter().map(|part| part.next_process).max().unwrap_or(0);
    Ok(Filled {
        keys: parts.iter().map(|part| part.keys).sum(),
        next_process: next_process.next_multiple_of(filling.load.process_stride),
    })
}

struct Filling {
    load: Arc<Load>,
    end: Nanos,
    /// The number of the next key.
    next: AtomicU64,
    stop: Stop,
}

impl Filling {
    async fn write(&self, worker: u32) -> Filled {
        let load = &self.load;
        let clock = load.recorder.clock;
        let mut home =
            Home::new(&load.client_nodes, load.seed, worker, true, load.election_timeout, load.start);
        let mut session = Session::open(load.clone(), worker, home.node().clone(), true);

        let mut keys = 0;
        while clock.now() < self.end && !self.stop.is_load_over() {
            let number = self.next.fetch_add(1, Ordering::Relaxed);
            if number >= MOST_FILLED {
                break;
            }
            let Some((_, completion)) = session.perform_once(&filling_template(number)).await else {
                continue;
            };

            keys += u64::from(completion.is_ok());
            if let Some(pause) = session.choose_node(&completion, &mut home, clock.now()) {
                tokio::time::sleep(pause).await;
            }
        }
        Filled { keys, next_process: session.process() + 1 }
    }
}

/// The final reads of the many keys and the kept keys that clients have tried to change.
pub(super) fn changed(operations: &Operations) -> Vec<Written> {
    let changes = operations.iter().filter(|operation| operation.f != "read");
    let mut keys = BTreeSet::from_iter(
        changes.filter_map(|change| change.key).filter(|key| is_one_of_many(key) || is_kept(key)),
    );
    if let Some(readable) = only_readable_keys(operations) {
        keys.retain(|key| readable.contains(key));
    }

    // As after a write that failed, one response of each node is enough, whatever it says.
    keys.into_iter()
        .map(|key| Written { read: Request::Read { key }.into(), outcome: Outcome::Fail })
        .collect()
}
