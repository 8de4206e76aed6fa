//! Ends an attempt of `rerun --shrink` as soon as its files prove the kind of anomaly that it seeks.
//!
//! Unlike `--fail-fast` it ignores other kinds, and also ends the phases after the load.

use std::num::NonZeroUsize;
use std::time::Duration;

use checker::{Budget, Expect};
use history::{Clock, RunEvent, RunPaths};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

use super::stop::{Reason, Stop};
use crate::judge;

/// The shortest pause between two checks.
const PERIOD: Duration = Duration::from_millis(250);
/// The pause as a multiple of the time of the last check, so that the nodes keep most of the CPU.
const PAUSE_FACTOR: u32 = 3;
/// The time limit of one check. The end of the run waits for the last one.
const CHECK_LIMIT: Duration = Duration::from_secs(2);

/// The kinds that only the comparison of replicas can show.
pub(super) const REPLICA_KINDS: [&str; 2] = ["replicas-diverged", "replica-stuck"];

/// Checks the growing files of a run until they prove an anomaly of this kind.
pub(super) async fn watch(kind: String, paths: RunPaths, clock: Clock, stop: Stop) {
    let mut pause = PERIOD;
    loop {
        sleep(pause).await;

        let began = Instant::now();
        let expected = Expect::Violation(Some(kind.clone()));
        let paths = paths.clone();
        if spawn_blocking(move || is_proven(&expected, &paths, clock)).await.unwrap_or(false) {
            return stop.request(Reason::Reproduced);
        }
        pause = PERIOD.max(began.elapsed() * PAUSE_FACTOR);
    }
}

/// A check that fails proves nothing. The verdict of the whole run reports its error.
fn is_proven(expected: &Expect, paths: &RunPaths, clock: Clock) -> bool {
    history::threads::choose(NonZeroUsize::MIN);
    let budget = Budget { time: CHECK_LIMIT, ..Budget::default() };

    // Judged as if it ended now, the run loses nothing by the final reads that it still lacks.
    let end = RunEvent::Interrupted { time: clock.now() };
    let unrecorded = judge::Unrecorded { events: vec![end], caveats: Vec::new() };
    judge::run_as(paths, None, &budget, &unrecorded)
        .is_ok_and(|(checked, _)| expected.is_met_by(&checked.verdict))
}
