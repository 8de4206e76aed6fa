//! The progress line during the load: the time of the run, operations, active faults, and what the load waits for.

use std::sync::atomic::Ordering;
use std::time::Duration;

use internal::text::count;
use tokio::sync::watch;

use crate::progress::Progress;
use crate::recorder::{LiveCounts, Recorder};

/// The times of a load that has just begun.
#[derive(Debug, Clone, Copy)]
pub(super) struct LoadTimes {
    pub(super) expected: Duration,
    pub(super) latest: Duration,
    /// What the run usually takes after its load.
    pub(super) closing: Duration,
}

impl LoadTimes {
    /// `about 26 s` for a load that began at `start`. Once the load is overdue, only its limit is known.
    fn end_of_run(self, start: Duration, now: Duration) -> String {
        let (words, load) = match now - start <= self.expected + OVERDUE {
            true => ("about", self.expected),
            false => ("at most", self.latest),
        };
        format!("{words} {} s", (start + load + self.closing).as_secs_f64().ceil())
    }
}

/// A load is overdue so long after its expected end.
const OVERDUE: Duration = Duration::from_secs(1);

/// Shows the load until the task is aborted. `awaited` has a clause while the load is extended.
pub(super) async fn show(
    progress: Progress,
    recorder: Recorder,
    times: LoadTimes,
    awaited: watch::Receiver<Option<String>>,
) {
    let start = Duration::from(recorder.clock.now());

    // The first tick is immediate.
    let mut ticks = tokio::time::interval(progress.period());
    ticks.tick().await;

    loop {
        ticks.tick().await;

        let now = Duration::from(recorder.clock.now());
        let end = times.end_of_run(start, now);
        let counted = counted(&recorder.counts);
        let awaited = awaited.borrow().as_ref().map(|clause| format!("  ({clause})")).unwrap_or_default();

        let text =
            format!("{:>5.1} s of {end}  {counted}{awaited}{}", now.as_secs_f64(), progress.active_faults());
        progress.update("Running", &text);
    }
}

fn counted(counts: &LiveCounts) -> String {
    let get = |counter: &std::sync::atomic::AtomicU64| counter.load(Ordering::Relaxed);
    let [ok, fail, info, faults] = [&counts.ok, &counts.fail, &counts.info, &counts.faults].map(get);
    format!("{ok} ok  {fail} fail  {info} info  {}", count(faults as usize, "fault"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overdue_load_shows_its_limit() {
        let seconds = Duration::from_secs;
        let times = LoadTimes { expected: seconds(30), latest: seconds(130), closing: seconds(4) };
        let shown = [20, 100].map(|now| times.end_of_run(seconds(1), seconds(now)));
        assert_eq!(shown, ["about 35 s", "at most 135 s"]);
    }
}
